//! The expected state of an account, and the findings and verdicts that follow from it.

use super::advisories::{Advisory, Database, Finding, Package, advisories};
use kedge_testkit::image::Image;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) const VULNERABLE_VERSION: &str = "1.0";
pub(super) const FIXED_VERSION: &str = "2.0";

pub(super) const REPOSITORIES: [&str; 3] = ["staging/app", "prod/app", "tools/cli"];
pub(super) const LENIENT_TAG: &str = "dev";
/// Only `1.1` can be superseded, so it is twice as likely.
pub(super) const TAGS: [&str; 5] = ["1.0.1", "1.0.1", "1.0.2", "2.0", LENIENT_TAG];

pub(super) const SOURCE_HOST: &str = "git.example.com";
pub(super) const SOURCE_REPOSITORY: &str = "acme/shop";

/// Ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Go,
    Warn,
    Incomplete,
    Stop,
}

impl Verdict {
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::Warn => "warn",
            Self::Incomplete => "incomplete",
            Self::Stop => "stop",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) repository: &'static str,
    pub(super) tag: &'static str,
}

/// An image or a source.
#[derive(Clone, Default)]
pub(super) struct Asset {
    pub(super) id: String,
    pub(super) packages: Vec<Package>,
    /// `None` for a source.
    pub(super) image: Option<Arc<Image>>,
    /// Every name that the image has had.
    pub(super) names: BTreeSet<Name>,
    pub(super) admitted_names: BTreeSet<Name>,
    pub(super) added_hour: i64,
    /// The other image of its index, which always has the same tags.
    pub(super) other_platform: Option<usize>,
    pub(super) is_arm: bool,
    pub(super) has_extended_support: bool,
    /// The package that an annotation declares not affected.
    pub(super) annotated: Option<Package>,
    pub(super) was_annotated: bool,
}

impl Asset {
    /// By default, rules omit a finding that the vendor will not fix.
    fn can_fix(&self, advisory: &Advisory) -> bool {
        advisory.database != Database::Ubuntu || self.has_extended_support
    }

    pub(super) fn was_in(&self, repository: &str) -> bool {
        self.names.iter().any(|name| name.repository == repository)
    }

    pub(super) fn shares_repository(&self, other: &Self) -> bool {
        let is_shared = |name: &Name| other.was_in(name.repository);
        self.names.iter().any(is_shared) || self.image.is_none() && other.image.is_none()
    }
}

/// An application version, with indexes into [`World::images`] and [`World::sources`].
#[derive(Clone)]
pub(super) struct Release {
    pub(super) version: String,
    pub(super) name: Name,
    pub(super) image: usize,
    pub(super) source: usize,
    pub(super) is_supported: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Scope {
    Account,
    Repository(&'static str),
    Asset(String),
}

/// An exception, a decision or a VEX document.
#[derive(Debug, Clone)]
pub(super) struct Waiver {
    pub(super) vulnerability: String,
    /// `None` for all packages.
    pub(super) package: Option<Package>,
    pub(super) scope: Scope,
    /// The first hour in which it no longer applies.
    pub(super) expires: Option<i64>,
    /// The route that deletes it.
    pub(super) path: String,
}

/// A change that needs approval if the account requires it.
#[derive(Debug, Clone)]
pub(super) enum Hiding {
    Waiver(Waiver),
    /// An entry of [`World::corrections`].
    Correction(Package, String),
}

/// Stops high findings.
#[derive(Debug, Clone, Default)]
pub(super) struct Policy {
    /// Only warns for [`LENIENT_TAG`].
    pub(super) has_lenient_tag: bool,
    /// Has no mapping for `tools/cli` and for sources.
    pub(super) maps_only_apps: bool,
    /// An advisory ID, and the first hour in which the item no longer applies.
    pub(super) allowlist_item: Option<(String, i64)>,
    pub(super) denylisted: Option<String>,
}

pub(super) struct World {
    pub(super) registry: String,
    /// The number of hours by which the clock has been moved.
    pub(super) hour: i64,
    pub(super) advisories: Vec<Advisory>,
    pub(super) images: Vec<Asset>,
    /// Indexes into `images`. For an image index, this is the image for amd64.
    pub(super) tags: BTreeMap<Name, usize>,
    /// The distinct images that each tag has pointed to, on all platforms and newest first.
    pub(super) histories: BTreeMap<Name, Vec<usize>>,
    /// Oldest first.
    pub(super) sources: Vec<Asset>,
    pub(super) policy: Policy,
    pub(super) waivers: Vec<Waiver>,
    /// Packages that are declared to have the fixed version, with the route that deletes the rule.
    pub(super) corrections: Vec<(Package, String)>,
    pub(super) running: Option<(Name, usize)>,
    /// The last image of that workload, even if it has stopped or the agent is silent.
    pub(super) deployed: Option<(Name, usize)>,
    /// The image in the template of another workload.
    pub(super) declared: Option<(Name, usize)>,
    /// Whether an Ingress leads to the running workload.
    pub(super) has_ingress: bool,
    /// Whether the agent's last report is outdated.
    pub(super) is_silent: bool,
    /// Whether due dates depend on exposure.
    pub(super) has_preset: bool,
    /// The last admitted image of each repository.
    pub(super) admitted: BTreeMap<&'static str, usize>,
    pub(super) releases: Vec<Release>,
    pub(super) supersedes: bool,
    /// The pinned images, with the tags that pointed to them at the time.
    pub(super) pinned: BTreeMap<usize, Vec<Name>>,
    /// For a repository and an advisory's number, the first hour in which the finding was open.
    pub(super) first_seen: BTreeMap<(&'static str, usize), i64>,
    pub(super) requires_approval: bool,
    /// The changes that await approval, with the IDs of their waivers.
    pub(super) requests: Vec<(String, Hiding)>,
}

impl World {
    pub(super) fn new(registry: String) -> Self {
        Self {
            registry,
            hour: 0,
            advisories: advisories(),
            images: Vec::new(),
            tags: BTreeMap::new(),
            histories: BTreeMap::new(),
            sources: Vec::new(),
            policy: Policy::default(),
            waivers: Vec::new(),
            corrections: Vec::new(),
            running: None,
            deployed: None,
            declared: None,
            has_ingress: false,
            is_silent: false,
            has_preset: false,
            admitted: BTreeMap::new(),
            releases: Vec::new(),
            supersedes: false,
            pinned: BTreeMap::new(),
            first_seen: BTreeMap::new(),
            requires_approval: false,
            requests: Vec::new(),
        }
    }

    pub(super) fn hide(&mut self, change: Hiding) {
        match change {
            Hiding::Waiver(waiver) => {
                // An exception replaces an earlier one with the same subject.
                self.waivers.retain(|known| known.path != waiver.path);
                self.waivers.push(waiver);
            }
            Hiding::Correction(package, path) => self.corrections.push((package, path)),
        }
    }

    /// Returns the image and the other image of its index.
    pub(super) fn platforms(&self, image: usize) -> Vec<usize> {
        std::iter::once(image).chain(self.images[image].other_platform).collect()
    }

    /// Returns the names under which an image is in use. Only workloads are limited to one platform.
    fn used_names(&self, image: usize) -> Vec<Name> {
        let workloads = [self.deployed, self.declared].into_iter().flatten();
        let mut names: Vec<Name> =
            workloads.filter(|(_, index)| *index == image).map(|(name, _)| name).collect();

        for platform in self.platforms(image) {
            let asset = &self.images[platform];
            if self.admitted.values().any(|index| *index == platform) {
                names.extend(&asset.admitted_names);
            }

            match self.pinned.get(&platform) {
                Some(tags) if tags.is_empty() => names.extend(&asset.names),
                Some(tags) => names.extend(tags),
                None => {}
            }

            let releases =
                self.releases.iter().filter(|it| it.is_supported && it.image == platform);
            names.extend(releases.map(|release| release.name));
        }
        names
    }

    pub(super) fn is_in_use(&self, image: usize) -> bool {
        !self.used_names(image).is_empty()
    }

    pub(super) fn current_images(&self) -> Vec<usize> {
        (0..self.images.len()).filter(|image| self.is_current(*image)).collect()
    }

    pub(super) fn is_current(&self, image: usize) -> bool {
        self.is_in_use(image)
            || !(self.current_names(image).is_empty() || self.is_superseded(image))
    }

    pub(super) fn is_current_source(&self, source: usize) -> bool {
        source + 1 == self.sources.len()
            || self.releases.iter().any(|release| release.is_supported && release.source == source)
    }

    pub(super) fn is_superseded(&self, image: usize) -> bool {
        // A tag that has moved is its own line, and a build never replaces a later one.
        let only_image = |name: Name| {
            let mut history = self.histories.get(&name)?.clone();
            history.retain(|other| self.images[*other].is_arm == self.images[image].is_arm);
            let [only] = history[..] else { return None };
            self.current_names(only).contains(&name).then_some(only)
        };
        let is_later =
            |newer: usize| self.images[newer].added_hour >= self.images[image].added_hour;
        let is_replaced = |name: &Name| {
            name.tag == "1.0.1"
                && only_image(*name).is_some()
                && only_image(Name { tag: "1.0.2", ..*name }).is_some_and(is_later)
        };

        let names = self.current_names(image);
        self.supersedes
            && !self.is_in_use(image)
            && !names.is_empty()
            && names.iter().all(is_replaced)
    }

    /// A tag's alert is about its newest current image that fails, on any platform.
    pub(super) fn has_alert(&self, image: usize) -> bool {
        self.histories.iter().any(|(name, history)| {
            let fails = |index: &&usize| {
                self.is_current(**index)
                    && self.listed_names(**index).contains(name)
                    && self.image_verdict(**index, *name) == Verdict::Stop
            };
            history.iter().find(fails).is_some_and(|found| self.platforms(image).contains(found))
        })
    }

    pub(super) fn full(&self, Name { repository, tag }: Name) -> String {
        format!("{}/{repository}:{tag}", self.registry)
    }

    pub(super) fn current_names(&self, image: usize) -> Vec<Name> {
        let platforms = self.platforms(image);
        self.tags
            .iter()
            .filter(|(_, index)| platforms.contains(index))
            .map(|(name, _)| *name)
            .collect()
    }

    /// Also includes the names under which the image is in use. An image without a tag has its former names.
    pub(super) fn listed_names(&self, image: usize) -> Vec<Name> {
        let mut names = self.current_names(image);
        if names.is_empty() {
            names.extend(&self.images[image].names);
        }

        names.extend(self.used_names(image));
        names
    }

    pub(super) fn is_corrected(&self, package: Package) -> bool {
        self.corrections.iter().any(|(corrected, _)| *corrected == package)
    }

    /// Returns the findings that are open in a repository.
    pub(super) fn open(&self, asset: &Asset, repository: &str) -> Vec<Finding> {
        let is_waived = |finding: &Finding| {
            self.waivers.iter().any(|waiver| {
                let is_in_scope = match &waiver.scope {
                    Scope::Account => true,
                    Scope::Repository(name) => *name == repository,
                    Scope::Asset(id) => *id == asset.id,
                };
                let is_active = waiver.expires.is_none_or(|hour| self.hour < hour);
                let is_named = finding.advisory.is_called(&waiver.vulnerability)
                    && waiver.package.is_none_or(|package| package == finding.package);
                is_in_scope && is_active && is_named
            })
        };
        let finding = |advisory: &Advisory| {
            let package = *asset.packages.iter().find(|it| advisory.packages.contains(it))?;
            Some(Finding { advisory: *advisory, package })
        };

        let mut open: Vec<Finding> = self.advisories.iter().filter_map(finding).collect();
        open.retain(|it| !it.advisory.is_withdrawn && !self.is_corrected(it.package));
        open.retain(|it| asset.annotated != Some(it.package) && !is_waived(it));
        open
    }

    /// Returns the findings that are open under any listed name.
    pub(super) fn listed_findings(&self, image: usize) -> Vec<Finding> {
        let names = self.listed_names(image).into_iter();
        let mut open: Vec<Finding> =
            names.flat_map(|name| self.open(&self.images[image], name.repository)).collect();

        open.sort_by_key(|finding| finding.advisory.number);
        open.dedup_by_key(|finding| finding.advisory.number);
        open
    }

    /// Returns the numbers of the advisories that violate the policy's rule.
    pub(super) fn violations(&self, asset: &Asset, repository: &str) -> BTreeSet<usize> {
        let is_allowlisted = |advisory: &Advisory| {
            let item = self.policy.allowlist_item.as_ref();
            item.is_some_and(|(id, end)| *id == advisory.id() && self.hour < *end)
        };

        let open = self.open(asset, repository).into_iter().map(|finding| finding.advisory);
        open.filter(|it| it.is_high && asset.can_fix(it) && !is_allowlisted(it))
            .map(|advisory| advisory.number)
            .collect()
    }

    pub(super) fn verdict(&self, asset: &Asset, name: Name) -> Verdict {
        let Policy { has_lenient_tag, maps_only_apps, denylisted, .. } = &self.policy;
        if denylisted.as_ref() == Some(&asset.id) {
            return Verdict::Stop;
        }

        let is_lenient = *has_lenient_tag && name.tag == LENIENT_TAG;
        if *maps_only_apps && !name.repository.ends_with("/app") && !is_lenient {
            return Verdict::Incomplete;
        }

        if self.violations(asset, name.repository).is_empty() {
            Verdict::Go
        } else if is_lenient {
            Verdict::Warn
        } else {
            Verdict::Stop
        }
    }

    /// Returns the worst verdict of any member, on any platform.
    pub(super) fn release_verdict(&self, release: &Release) -> Verdict {
        let images = self.platforms(release.image).into_iter();
        let verdicts = images.map(|image| self.image_verdict(image, release.name));
        verdicts.fold(self.source_verdict(&self.sources[release.source]), Verdict::max)
    }

    pub(super) fn image_verdict(&self, image: usize, name: Name) -> Verdict {
        self.verdict(&self.images[image], name)
    }

    pub(super) fn source_verdict(&self, source: &Asset) -> Verdict {
        self.verdict(source, Name { repository: SOURCE_REPOSITORY, tag: "" })
    }

    pub(super) fn worst_verdict(&self, image: usize) -> Verdict {
        self.listed_names(image)
            .into_iter()
            .map(|name| self.image_verdict(image, name))
            .max()
            .unwrap()
    }
}
