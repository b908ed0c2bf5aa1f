//! First-seen times and remediation targets for policy rules. The results must equal those of the
//! findings list (`estate::finding_list`).

use crate::checks::names;
use crate::limits::NEW_REPOSITORY_MS;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::time::Timestamp;
use kedge_assess::Name;
use kedge_model::asset::StoredAsset;
use kedge_model::first_seen::{FindingKey, Seconds};
use kedge_model::triage::Targets;
use kedge_policy::facts::FindingHistory;
use kedge_state::row::StateError;
use kedge_state::{first_seen, image, listing, triage};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct RepositoryHistory {
    /// The earliest time in any of the asset's repositories.
    first_seen: BTreeMap<FindingKey, Seconds>,
    targets: Targets,
    /// When the asset was added, if its findings are not being recorded. Otherwise a finding
    /// without a sighting is new.
    untracked_since: Option<Timestamp>,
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
        Ok(Self {
            first_seen: earliest,
            targets: triage::settings(view, account)?.targets,
            untracked_since: (!is_tracked && !is_new).then_some(asset.added_at()),
        })
    }

    /// Returns the line that represents this history in a verdict key. If a release changes the
    /// bytes, the cost is one re-evaluation.
    pub(super) fn key_line(&self) -> String {
        let all = (self.first_seen.iter().collect::<Vec<_>>(), self.targets, self.untracked_since);
        let bytes = serde_json::to_vec(&all).expect("numbers always serialize");
        format!("history {}\n", Digest::of(&bytes))
    }
}

impl FindingHistory for RepositoryHistory {
    fn first_seen(&self, finding: &Finding) -> Option<Timestamp> {
        let recorded = |id: &String| {
            self.first_seen.get(&FindingKey::new(id, finding.package_kind, &finding.package_name))
        };
        // An advisory that just got its CVE ID is still recorded under its former ID.
        let aliases = finding.aliases.iter().chain(&finding.cves).chain([&finding.vulnerability]);
        let recorded =
            recorded(finding.display_id()).or_else(|| aliases.filter_map(recorded).min());

        let estimate = self.untracked_since.map(|at| at.max(finding.published.unwrap_or_default()));
        recorded.map(|at| Timestamp::from(*at)).or(estimate)
    }

    fn target_days(&self, finding: &Finding) -> Option<u32> {
        let is_attacked = finding.kev.is_some() || finding.is_malware();
        let is_unrated = finding.severity == SeverityRank::Unknown;
        let severity =
            if is_attacked && is_unrated { SeverityRank::Critical } else { finding.severity };
        self.targets.days(severity, is_attacked)
    }

    fn has_exploited_target(&self) -> bool {
        self.targets.exploited.is_some()
    }
}
