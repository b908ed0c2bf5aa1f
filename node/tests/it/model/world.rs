//! The expected state of an account, and the findings and verdicts that follow from it.

use kedge_testkit::image::Image;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) const PACKAGES: [&str; 3] = ["alpha", "beta", "gamma"];
pub(super) const VULNERABLE_VERSION: &str = "1.0";
pub(super) const FIXED_VERSION: &str = "2.0";

pub(super) const REPOSITORIES: [&str; 3] = ["staging/app", "prod/app", "tools/cli"];
pub(super) const LENIENT_TAG: &str = "dev";
/// Only `1.1` can be superseded, so it is twice as likely.
pub(super) const TAGS: [&str; 5] = ["1.1", "1.1", "1.2", "2.0", LENIENT_TAG];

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

/// Each package has one advisory.
#[derive(Debug, Clone, Copy)]
pub(super) struct Advisory {
    pub(super) package: &'static str,
    pub(super) number: usize,
    pub(super) is_high: bool,
    pub(super) is_withdrawn: bool,
    pub(super) has_cve: bool,
}

impl Advisory {
    pub(super) fn id(&self) -> String {
        format!("GHSA-2222-3333-444{}", self.number + 2)
    }

    pub(super) fn cve(&self) -> String {
        format!("CVE-2030-700{}", self.number)
    }

    pub(super) fn displayed_id(&self) -> String {
        if self.has_cve { self.cve() } else { self.id() }
    }

    fn is_called(&self, id: &str) -> bool {
        id == self.id() || id == self.displayed_id()
    }
}

/// An image or a source.
#[derive(Clone)]
pub(super) struct Asset {
    pub(super) id: String,
    pub(super) packages: Vec<&'static str>,
    /// `None` for a source.
    pub(super) image: Option<Arc<Image>>,
    /// Every name that the image has had.
    pub(super) names: BTreeSet<Name>,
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
    Correction(&'static str, String),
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
    /// Indexes into `images`.
    pub(super) tags: BTreeMap<Name, usize>,
    /// The newest commit.
    pub(super) source: Option<Asset>,
    pub(super) policy: Policy,
    pub(super) waivers: Vec<Waiver>,
    /// Packages that are declared to have the fixed version, with the route that deletes the rule.
    pub(super) corrections: Vec<(&'static str, String)>,
    pub(super) running: Option<(Name, usize)>,
    /// The application's newest version and its member.
    pub(super) release: Option<(String, Name, usize)>,
    /// The members of all versions.
    pub(super) released: BTreeSet<usize>,
    pub(super) supersedes: bool,
    pub(super) pinned: BTreeSet<usize>,
    pub(super) requires_approval: bool,
    /// The changes that await approval, with the IDs of their waivers.
    pub(super) requests: Vec<(String, Hiding)>,
}

impl World {
    pub(super) fn new(registry: String) -> Self {
        let advisory = |(number, package)| Advisory {
            package,
            number,
            is_high: number < 2,
            is_withdrawn: false,
            has_cve: number == 0,
        };

        Self {
            registry,
            hour: 0,
            advisories: PACKAGES.into_iter().enumerate().map(advisory).collect(),
            images: Vec::new(),
            tags: BTreeMap::new(),
            source: None,
            policy: Policy::default(),
            waivers: Vec::new(),
            corrections: Vec::new(),
            running: None,
            release: None,
            released: BTreeSet::new(),
            supersedes: false,
            pinned: BTreeSet::new(),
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

    pub(super) fn is_superseded(&self, image: usize) -> bool {
        let is_replaced = |name: &Name| {
            name.tag == "1.1" && self.tags.contains_key(&Name { tag: "1.2", ..*name })
        };
        let is_running = self.running.is_some_and(|(_, index)| index == image);
        let is_kept = is_running || self.pinned.contains(&image) || self.released.contains(&image);

        let names = self.current_names(image);
        self.supersedes && !is_kept && !names.is_empty() && names.iter().all(is_replaced)
    }

    pub(super) fn full(&self, Name { repository, tag }: Name) -> String {
        format!("{}/{repository}:{tag}", self.registry)
    }

    pub(super) fn current_names(&self, image: usize) -> Vec<Name> {
        self.tags.iter().filter(|(_, index)| **index == image).map(|(name, _)| *name).collect()
    }

    /// Also includes the name under which the image runs. Empty if no tag points to the image.
    pub(super) fn listed_names(&self, image: usize) -> Vec<Name> {
        let mut names = self.current_names(image);
        let running = self.running.filter(|(_, index)| *index == image && !names.is_empty());
        names.extend(running.map(|(name, _)| name));
        names
    }

    /// Returns the findings that are open in a repository.
    pub(super) fn open(&self, asset: &Asset, repository: &str) -> Vec<Advisory> {
        let is_waived = |advisory: &Advisory| {
            self.waivers.iter().any(|waiver| {
                let is_in_scope = match &waiver.scope {
                    Scope::Account => true,
                    Scope::Repository(name) => *name == repository,
                    Scope::Asset(id) => *id == asset.id,
                };
                let is_active = waiver.expires.is_none_or(|hour| self.hour < hour);
                is_in_scope && is_active && advisory.is_called(&waiver.vulnerability)
            })
        };
        let is_corrected = |package| self.corrections.iter().any(|(name, _)| *name == package);

        let mut open = self.advisories.clone();
        open.retain(|it| asset.packages.contains(&it.package) && !it.is_withdrawn);
        open.retain(|it| !is_corrected(it.package) && !is_waived(it));
        open
    }

    /// Returns the displayed IDs of the findings that are open under any listed name.
    pub(super) fn listed_findings(&self, image: usize) -> BTreeSet<String> {
        let names = self.listed_names(image).into_iter();
        let open = names.flat_map(|name| self.open(&self.images[image], name.repository));
        open.map(|advisory| advisory.displayed_id()).collect()
    }

    pub(super) fn verdict(&self, asset: &Asset, name: Name) -> Verdict {
        let Policy { has_lenient_tag, maps_only_apps, allowlist_item, denylisted } = &self.policy;
        if denylisted.as_ref() == Some(&asset.id) {
            return Verdict::Stop;
        }

        let is_lenient = *has_lenient_tag && name.tag == LENIENT_TAG;
        if *maps_only_apps && !name.repository.ends_with("/app") && !is_lenient {
            return Verdict::Incomplete;
        }

        let is_allowlisted = |advisory: &Advisory| {
            allowlist_item
                .as_ref()
                .is_some_and(|(id, end)| *id == advisory.id() && self.hour < *end)
        };
        let open = self.open(asset, name.repository);
        match open.iter().any(|advisory| advisory.is_high && !is_allowlisted(advisory)) {
            false => Verdict::Go,
            true if is_lenient => Verdict::Warn,
            true => Verdict::Stop,
        }
    }

    pub(super) fn image_verdict(&self, image: usize, name: Name) -> Verdict {
        self.verdict(&self.images[image], name)
    }

    pub(super) fn source_verdict(&self, source: &Asset) -> Verdict {
        self.verdict(source, Name { repository: SOURCE_REPOSITORY, tag: "" })
    }

    /// Returns `None` if no tag points to the image.
    pub(super) fn worst_verdict(&self, image: usize) -> Option<Verdict> {
        self.listed_names(image).into_iter().map(|name| self.image_verdict(image, name)).max()
    }
}
