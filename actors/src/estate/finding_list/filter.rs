//! The filters of a findings query.

use super::asset::AssetKind;
use super::cache::Cache;
use super::details::Origin;
use super::rating::Rating;
use super::record::{Record, State};
use super::sightings::FindingSet;
use super::table::Table;
use super::teams::Namespaces;
use crate::runtime::fault::Fault;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::exposure::Exposure;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Selects assets. The default selects all current assets.
#[derive(Debug, Clone, Default)]
pub struct AssetFilter {
    /// The number of running containers of each image. A running image is current even if no tag
    /// points to it.
    pub containers: Arc<HashMap<Digest, u64>>,
    /// Where images run, for the team rules. `None` uses those of the last query.
    pub namespaces: Option<Arc<Namespaces>>,
    /// Waits for the labels and base images of all images, even if no filter here needs them.
    pub needs_details: bool,
    /// Also matches the older images whose platform was not added again.
    pub needs_missing_platforms: bool,
    /// The only teams whose assets the caller may see; `None` for all assets.
    pub visible_teams: Option<Vec<String>>,
    /// Empty matches all.
    pub teams: Vec<String>,
    /// An image label or annotation, as `KEY` or `KEY=VALUE`.
    pub label: Option<String>,
    pub include_older: bool,
    /// Selects the superseded builds instead of the current assets.
    pub only_superseded: bool,
    /// Excludes sources and SBOMs, for a caller who may not list them.
    pub images_only: bool,
    pub kind: Option<AssetKind>,
    pub running: Option<bool>,
    pub exposure: Option<Exposure>,
    /// Restricts the result to these images.
    pub among: Option<HashSet<Digest>>,
    /// A name with or without its host, in which `*` matches any text.
    pub repository: Option<String>,
    /// See [`super::Asset::id`]. The assets need not be current. Empty matches all.
    pub ids: Vec<String>,
    /// Restricts the result to the images that are built on this image, also through other images.
    pub base: Option<Digest>,
    /// Requires `base` to be the direct base.
    pub is_base_direct: bool,
    /// Excludes the findings that this image also has, in any version of the package.
    pub absent_from: Option<Digest>,
}

/// Selects findings by their vulnerability and package. The default selects all open findings.
#[derive(Debug, Clone, Default)]
pub struct FindingFilter {
    /// Any part of an ID, a package name, an asset name, or the title of an exploited vulnerability.
    pub text: Option<String>,
    /// IDs or aliases, of which one must match. Empty matches all.
    pub vulnerabilities: Vec<String>,
    pub package: Option<String>,
    /// Also matches `package` in another case, or without its Maven group.
    pub is_package_loose: bool,
    pub package_version: Option<String>,
    /// Empty matches all.
    pub package_kinds: Vec<PackageKind>,
    /// Empty matches all.
    pub severities: Vec<SeverityRank>,
    pub min_severity: Option<SeverityRank>,
    /// Like `min_severity`, but known exploited and malicious findings always match.
    pub min_severity_unless_attacked: Option<SeverityRank>,
    pub exploited: Option<bool>,
    pub min_epss: Option<f64>,
    pub fixable: Option<bool>,
    pub origin: Option<Origin>,
    /// Bounds of the first-seen time. Only the lower bound is inclusive.
    pub seen_after: Option<Timestamp>,
    pub seen_before: Option<Timestamp>,
    pub overdue: Option<bool>,
    pub assignee: Option<String>,
    /// The ID of an active decision that covers the finding.
    pub decision: Option<u64>,
    /// Restricts the result to these findings.
    pub among: Option<Arc<FindingSet>>,
    /// Empty matches open findings. [`State::Fixed`] excludes all other states.
    pub states: Vec<State>,
}

impl AssetFilter {
    pub(super) fn select(&self, cache: &Cache) -> Numbers {
        let mut assets = self.select_without_teams(&cache.table);
        let requested = Some(&self.teams).filter(|teams| !teams.is_empty());
        for teams in self.visible_teams.iter().chain(requested) {
            assets &= cache.teams.assets(teams);
        }
        if let Some(exposure) = self.exposure {
            assets = cache.exposures.select(&assets, exposure);
        }
        if let Some(base) = &self.base {
            let base = cache.table.number(base);
            let built = base.map(|base| cache.details.built_on(base, self.is_base_direct));
            assets &= built.unwrap_or_default();
        }
        match &self.label {
            Some(label) => {
                cache.table.subset(&assets, |it| cache.details.label(it, label).is_some())
            }
            None => assets,
        }
    }

    /// Returns all assets of the teams that the caller may see.
    pub(super) fn visible(&self, cache: &Cache) -> Numbers {
        self.visible_teams.as_ref().map_or_else(|| cache.table.all(), |it| cache.teams.assets(it))
    }

    /// Fails if the result cannot be compared with `base` or `absent_from`.
    pub(super) fn check_images(&self, cache: &Cache) -> Result<(), Fault> {
        for (name, digest) in [("base", self.base), ("absent_from", self.absent_from)] {
            let Some(digest) = digest else { continue };
            let images = self.visible(cache) & &cache.table.sets.images;
            let Some(number) = cache.table.number(&digest).filter(|it| images.contains(*it)) else {
                let text = format!("{name}: image {digest} not found; run 'kedgectl image list'");
                return Err(Fault::permanent("image_not_found", 404, text));
            };
            if name == "absent_from" && !cache.table.checked.contains(number) {
                let text = format!("{name}: image {digest} is not checked yet; try again later");
                return Err(Fault::permanent("image_not_analyzed", 404, text));
            }
        }
        Ok(())
    }

    /// Returns the filter for all current assets of the account.
    pub(super) fn all_current(&self) -> Self {
        let (containers, namespaces) = (Arc::clone(&self.containers), self.namespaces.clone());
        Self { containers, namespaces, ..Self::default() }
    }

    /// Returns all current assets of the account.
    pub(super) fn current(&self, table: &Table) -> Numbers {
        self.all_current().select_without_teams(table)
    }

    fn select_without_teams(&self, table: &Table) -> Numbers {
        let (sets, running) = (&table.sets, self.running_assets(table));
        let with_id = |id: &String| match id.parse::<Digest>() {
            Ok(digest) => table.number(&digest).into_iter().collect::<Numbers>() & &sets.images,
            Err(_) => table.subset(&(&sets.all - &sets.images), |it| {
                it.source_id.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(id))
            }),
        };
        let mut assets = match self.ids.is_empty() {
            false => self.ids.iter().map(with_id).fold(Numbers::new(), |all, set| all | set),
            true if self.only_superseded => &sets.superseded - &running,
            true if self.include_older => table.all(),
            true => &sets.current | &running,
        };
        if self.images_only {
            assets &= &sets.images;
        }
        match self.running {
            Some(true) => assets &= running,
            Some(false) => assets -= running,
            None => {}
        }
        if let Some(among) = &self.among {
            assets &= among.iter().filter_map(|digest| table.number(digest)).collect::<Numbers>();
        }
        if let Some(kind) = self.kind {
            assets = table.subset(&assets, |asset| asset.kind == kind);
        }
        match self.repository.as_deref().map(str::to_lowercase) {
            Some(pattern) => table.subset(&assets, |asset| asset.is_in_repository(&pattern)),
            None => assets,
        }
    }

    pub(super) fn running_assets(&self, table: &Table) -> Numbers {
        table.numbers_of(&self.containers)
    }
}

impl FindingFilter {
    /// Applies the conditions that depend only on the record, except `text` and `states`.
    pub(super) fn matches(&self, rating: &Rating, record: &Record) -> bool {
        self.exploited.is_none_or(|exploited| exploited == rating.is_exploited)
            && self.fixable.is_none_or(|fixable| fixable == rating.is_fixable)
            && (self.severities.is_empty() || self.severities.contains(&rating.severity))
            && self.min_severity.is_none_or(|minimum| rating.ranked_severity >= minimum)
            && self
                .min_severity_unless_attacked
                .is_none_or(|minimum| rating.is_attacked || rating.severity >= minimum)
            && self.min_epss.is_none_or(|minimum| record.epss().is_some_and(|it| it >= minimum))
            && (self.vulnerabilities.is_empty()
                || self.vulnerabilities.iter().any(|id| record.is_about(id)))
            && self.package.as_ref().is_none_or(|name| self.is_package(name, &record.package))
            && self.package_version.as_ref().is_none_or(|version| *version == record.version)
            && (self.package_kinds.is_empty() || self.package_kinds.contains(&record.kind))
    }

    fn is_package(&self, name: &str, package: &str) -> bool {
        let artifact = || package.rsplit(':').next().unwrap_or(package);
        name == package
            || (self.is_package_loose
                && [package, artifact()].iter().any(|it| it.eq_ignore_ascii_case(name)))
    }

    pub(super) fn selects(&self, state: State) -> bool {
        if self.states.is_empty() { state == State::Open } else { self.states.contains(&state) }
    }
}
