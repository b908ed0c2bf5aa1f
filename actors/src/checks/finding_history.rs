//! First-seen times and remediation targets for policy rules. The results must equal those of the
//! findings list (`estate::finding_list`).

use crate::checks::names;
use crate::images::results::Results;
use crate::limits::{EARLIER_SBOMS_MAX, NEW_REPOSITORY_MS};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::finding_identity::lineage;
use kedge_artifact::package::Package;
use kedge_artifact::time::Timestamp;
use kedge_assess::Name;
use kedge_model::asset::StoredAsset;
use kedge_model::deadline::{Deadline, DueFacts, Schedule};
use kedge_model::exposure::Exposure;
use kedge_model::first_seen::{FindingKey, PackageName, PackageNames, Seconds};
use kedge_model::image::Image;
use kedge_policy::facts::FindingHistory;
use kedge_state::row::StateError;
use kedge_state::{exposure, first_seen, image, listing};
use kedge_storage::kv::View;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct RepositoryHistory {
    /// The earliest time in any of the asset's repositories.
    first_seen: BTreeMap<FindingKey, Seconds>,
    schedule: Schedule,
    exposure: Exposure,
    /// When the asset was added, if its findings are not being recorded. Otherwise a finding
    /// without a sighting is new.
    untracked_since: Option<Timestamp>,
    package_names: PackageNames,
    /// The names of the asset's OS packages.
    installed: BTreeSet<String>,
}

impl RepositoryHistory {
    pub(super) fn read(
        view: &dyn View,
        asset: &dyn StoredAsset,
        now: Timestamp,
    ) -> Result<Self, StateError> {
        let account = asset.account();
        let names = names::all(view, asset)?;
        let repositories: BTreeSet<String> = names.iter().map(Name::full_repository).collect();

        let (mut earliest, mut is_tracked) = (BTreeMap::new(), false);
        for repository in &repositories {
            let sightings = first_seen::of_repository(view, account, repository)?;
            is_tracked |= sightings.is_some();
            for sighting in sightings.into_iter().flatten() {
                let known = earliest.entry(sighting.key).or_insert(sighting.first_seen);
                *known = sighting.first_seen.min(*known);
            }
        }
        // Only the findings of current assets are recorded.
        let brief = image::brief(view, account, &asset.digest())?;
        let listed = listing::with_current_tags(view, brief.into_iter().collect())?;
        is_tracked &= listed.iter().all(|listed| !listed.tags.is_empty());
        let is_new = asset.added_at() > now.plus_ms(-NEW_REPOSITORY_MS);

        let assessment = match exposure::mark(view, account, &asset.digest())? {
            Some(mark) => mark.assessment,
            None => exposure::settings(view, account)?
                .assess_unmarked(repositories.iter().map(String::as_str)),
        };
        Ok(Self {
            first_seen: earliest,
            schedule: exposure::schedule(view, account)?,
            exposure: assessment.exposure,
            untracked_since: (!is_tracked && !is_new).then_some(asset.added_at()),
            package_names: PackageNames::default(),
            installed: BTreeSet::new(),
        })
    }

    /// Loads the names that lead from a renamed package to its sightings. They are not part of the
    /// verdict key, because a name is recorded before any sighting that depends on it.
    pub(super) async fn load_package_names(
        &mut self,
        shared: &Shared,
        results: &Results,
        asset: &dyn StoredAsset,
    ) -> Result<(), Fault> {
        if self.first_seen.is_empty() {
            return Ok(());
        }

        let sbom = results.sbom(asset).await?;
        let os_packages = sbom.packages.iter().filter(|package| package.kind.is_os());
        self.installed = os_packages.map(|package| package.name.clone()).collect();
        if self.installed.is_empty() {
            return Ok(());
        }

        self.package_names =
            shared.handle.read(|view| first_seen::package_names(view, asset.account()))?;
        if !self.package_names.is_empty() {
            return Ok(());
        }

        // Before cluster version 23, sightings were recorded without names.
        for image in shared.handle.read(|view| earlier_images(view, asset))? {
            match results.sbom(&image).await {
                Ok(sbom) => {
                    self.package_names.extend(sbom.packages.iter().filter_map(recorded_name))
                }
                Err(error) if error.is_lost_document() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the line that represents this history in a verdict key. If a release changes the
    /// bytes, the cost is one re-evaluation.
    pub(super) fn key_line(&self) -> String {
        let first_seen: Vec<_> = self.first_seen.iter().collect();
        let bytes = match self.schedule {
            Schedule::BySeverity(targets) => {
                serde_json::to_vec(&(first_seen, targets, self.untracked_since))
            }
            Schedule::Bod2604 => {
                serde_json::to_vec(&(first_seen, self.exposure, self.untracked_since))
            }
        };
        format!("history {}\n", Digest::of(&bytes.expect("numbers always serialize")))
    }

    fn deadline(&self, finding: &Finding) -> Option<Deadline> {
        self.schedule.deadline(&self.due_facts(finding))
    }

    fn due_facts(&self, finding: &Finding) -> DueFacts {
        let is_attacked = finding.kev.is_some() || finding.is_malware();
        let is_unrated = finding.severity == SeverityRank::Unknown;

        DueFacts {
            severity: if is_attacked && is_unrated {
                SeverityRank::Critical
            } else {
                finding.severity
            },
            is_exploited: finding.kev.is_some(),
            is_malicious: finding.is_malware(),
            exposure: self.exposure,
            ssvc: finding.ssvc,
            listed_at: finding.kev.as_ref().map(|kev| kev.added),
        }
    }
}

/// Returns the name of an OS package with its lineage.
pub(crate) fn recorded_name(package: &Package) -> Option<PackageName> {
    let source = package.source.as_ref().map(|source| &source.name).filter(|name| !name.is_empty());

    package.kind.is_os().then(|| PackageName {
        lineage: lineage(package.kind, source.unwrap_or(&package.name)),
        name: package.name.clone(),
    })
}

/// Returns the last analyzed images that were added to the asset's repositories before it.
fn earlier_images(view: &dyn View, asset: &dyn StoredAsset) -> Result<Vec<Image>, StateError> {
    let names = names::all(view, asset)?;
    let repositories: BTreeSet<(&str, &str)> =
        names.iter().map(|name| (&*name.registry, &*name.repository)).collect();

    let mut images = Vec::new();
    for repository in repositories {
        images.extend(image::of_repository(view, asset.account(), repository)?);
    }

    images.retain(|image| image.result.is_some() && image.added_at() < asset.added_at());
    images.sort_by_key(|image| Reverse(image.added_at()));
    images.truncate(EARLIER_SBOMS_MAX);
    Ok(images)
}

impl FindingHistory for RepositoryHistory {
    fn first_seen(&self, finding: &Finding) -> Option<Timestamp> {
        let identity = finding.identity();
        let under = |key: FindingKey| self.first_seen.get(&key);

        // A fix plan also evaluates the packages of another base image, which replace the installed ones.
        let is_replaced = |name: &str| {
            !self.installed.contains(name) || !self.installed.contains(identity.package)
        };
        let inherited = || {
            let predecessors = self.package_names.predecessors(identity).into_iter();
            predecessors
                .filter(|(name, _)| is_replaced(name))
                .filter_map(|(_, key)| under(key))
                .min()
        };

        let recorded = under(FindingKey::of(identity))
            .or_else(|| FindingKey::under_other_ids(identity).filter_map(under).min())
            .or_else(inherited);

        let estimate = self.untracked_since.map(|at| at.max(finding.published.unwrap_or_default()));
        recorded.map(|at| Timestamp::from(*at)).or(estimate)
    }

    fn target_days(&self, finding: &Finding) -> Option<u32> {
        self.deadline(finding).map(|deadline| deadline.days)
    }

    fn latest_start(&self, finding: &Finding) -> Option<Timestamp> {
        self.deadline(finding)?.latest_start
    }

    fn explain_target(&self, finding: &Finding) -> Option<String> {
        let deadline = self.deadline(finding).filter(|_| self.schedule == Schedule::Bod2604)?;
        let start = self.first_seen(finding).or(deadline.latest_start);
        Some(self.schedule.explain(&self.due_facts(finding), start.map(|it| deadline.due_at(it))))
    }

    fn has_exploited_target(&self) -> bool {
        self.schedule.needs_kev()
    }
}
