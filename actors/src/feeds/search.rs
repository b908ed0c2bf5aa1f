//! Searches the active vulnerability data, independently of any image.

use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Affected, Epss, Kev, RangeKind, Scope, SeverityRank, Vulnerability,
};
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Dataset, DatasetError};
use kedge_feeds::published::is_published;
use kedge_matcher::{ecosystem_of, scheme_of};
use kedge_version::Scheme;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A search query. `ids`, `package` and `kev` locate records; the other fields filter them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Search {
    /// IDs or aliases.
    pub ids: Vec<String>,
    /// A package name, as spelled in its scope.
    pub package: Option<String>,
    /// The package's kind, which limits the scopes.
    pub kind: Option<PackageKind>,
    /// The distribution of an OS package. Has no effect if the data has none with this ID.
    pub distribution: Option<String>,
    /// A version that the record must affect.
    pub version: Option<String>,
    /// A scope (`debian:12`), or all releases of a distribution (`debian`).
    pub scope: Option<String>,
    /// Minimum severity.
    pub severity: Option<SeverityRank>,
    /// Whether the vulnerability must be, or must not be, known exploited.
    pub kev: Option<bool>,
    /// Minimum exploitation probability, from 0 to 1.
    pub epss: Option<f64>,
    /// Earliest publication or modification time.
    pub since: Option<Timestamp>,
}

/// A record with the ratings of its CVEs.
#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    pub advisory: Advisory,
    /// The record's highest severity rating.
    pub severity: SeverityRank,
    /// The highest EPSS score among its CVEs.
    pub epss: Option<Epss>,
    /// The KEV entry of one of its CVEs, if any.
    pub kev: Option<Kev>,
}

/// A record's sort key: ID and driver.
type RecordKey = (String, String);

impl Search {
    /// Returns true if the query can locate records without reading all of them.
    #[must_use]
    pub fn is_anchored(&self) -> bool {
        !self.ids.is_empty() || self.package.is_some() || self.kev == Some(true)
    }

    fn has_scope(&self, row: &Affected) -> bool {
        let Some(wanted) = &self.scope else { return true };
        let is_distro =
            matches!(&row.scope, Scope::Distro { id, .. } if id.eq_ignore_ascii_case(wanted));
        is_distro || row.scope.label().eq_ignore_ascii_case(wanted)
    }

    /// `distribution` is [`Self::distribution`] if the data has it.
    fn has_package(&self, row: &Affected, distribution: Option<&String>) -> bool {
        let has_kind = self.kind.is_none_or(|kind| match (&row.scope, ecosystem_of(kind)) {
            (scope, Some(ecosystem)) => scope == ecosystem,
            (Scope::Distro { id, .. }, None) => {
                kind.is_os()
                    && scheme(row) == scheme_of(kind)
                    && distribution.is_none_or(|it| it == id)
            }
            (Scope::Cpe, None) => !kind.is_os(),
            (Scope::Ecosystem { .. }, None) => false,
        });
        has_kind && self.version.as_ref().is_none_or(|version| affects(row, version))
    }

    fn keeps(&self, record: &Record) -> bool {
        let vulnerability = &record.advisory.vulnerability;
        let changed = vulnerability.modified.max(vulnerability.published);
        self.severity.is_none_or(|least| record.severity >= least)
            && self.kev.is_none_or(|wanted| record.kev.is_some() == wanted)
            && self.epss.is_none_or(|least| record.epss.is_some_and(|epss| epss.score >= least))
            && self.since.is_none_or(|since| changed.is_some_and(|at| at >= since))
    }

    /// Returns the records that `ids`, `package` and `kev` locate, without duplicates.
    fn candidates(&self, data: &Dataset) -> Result<BTreeMap<RecordKey, Advisory>, DatasetError> {
        let mut found: BTreeMap<RecordKey, Advisory> = BTreeMap::new();
        let mut add = |vulnerability: &Vulnerability, rows: Vec<Affected>| {
            let place = (vulnerability.id.clone(), vulnerability.driver.clone());
            let empty = || Advisory { vulnerability: vulnerability.clone(), affected: Vec::new() };
            found.entry(place).or_insert_with(empty).affected.extend(rows);
        };
        if let Some(package) = &self.package {
            for hit in data.search_package(package)? {
                // Package registry listings are not vulnerabilities.
                let is_wanted = !is_published(&hit.affected)
                    && (self.ids.is_empty()
                        || self.ids.iter().any(|id| names(&hit.vulnerability, id)));
                if is_wanted {
                    add(&hit.vulnerability, vec![hit.affected]);
                }
            }
            return Ok(found);
        }
        let exploited = || data.kev_entries().keys().cloned().collect();
        let ids: Vec<String> = if self.ids.is_empty() { exploited() } else { self.ids.clone() };
        for id in ids {
            for advisory in data.search(&id)? {
                let place =
                    (advisory.vulnerability.id.clone(), advisory.vulnerability.driver.clone());
                found.insert(place, advisory);
            }
        }
        Ok(found)
    }

    /// Returns up to `limit` records after `after`, and whether more follow.
    fn run(
        &self,
        data: &Dataset,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> Result<(Vec<Record>, bool), DatasetError> {
        let has_distribution = |wanted: &&String| {
            let mut scopes = data.parts().iter().flat_map(|part| &part.scopes);
            scopes.any(|it| matches!(&it.scope, Scope::Distro { id, .. } if id == *wanted))
        };
        let distribution = self.distribution.as_ref().filter(has_distribution);
        let is_filtered = self.scope.is_some() || self.package.is_some();

        let mut records = Vec::new();
        for (place, mut advisory) in self.candidates(data)? {
            if after.is_some_and(|after| place <= *after) {
                continue;
            }
            advisory
                .affected
                .retain(|row| self.has_scope(row) && self.has_package(row, distribution));
            if is_filtered && advisory.affected.is_empty() {
                continue;
            }
            let record = rated(advisory, data);
            if !self.keeps(&record) {
                continue;
            }
            if records.len() == limit {
                return Ok((records, true));
            }
            records.push(record);
        }
        Ok((records, false))
    }
}

fn scheme(row: &Affected) -> Scheme {
    kedge_feeds::version_scheme(&row.scope, RangeKind::Ecosystem)
}

/// Returns true if a row lists a version as affected, or if the version cannot be compared.
#[must_use]
pub fn affects(row: &Affected, version: &str) -> bool {
    kedge_matcher::may_affect(row, scheme(row), version)
}

fn names(vulnerability: &Vulnerability, id: &str) -> bool {
    let ids = vulnerability.aliases.iter().chain(&vulnerability.upstream);
    ids.chain([&vulnerability.id]).any(|known| known.eq_ignore_ascii_case(id))
}

fn rated(advisory: Advisory, data: &Dataset) -> Record {
    let vulnerability = &advisory.vulnerability;
    let ids = vulnerability.aliases.iter().chain(&vulnerability.upstream);
    let cves: Vec<&String> =
        ids.chain([&vulnerability.id]).filter(|id| id.starts_with("CVE-")).collect();
    let scores = cves.iter().filter_map(|cve| data.epss(cve));
    let epss = scores.max_by(|a, b| a.score.total_cmp(&b.score));
    let kev = cves.iter().find_map(|cve| data.kev(cve));
    let severity = vulnerability.severities.iter().map(|severity| severity.rank).max();
    Record { severity: severity.unwrap_or_default(), epss, kev, advisory }
}

/// Runs a search on a blocking thread.
pub(super) async fn search(
    data: Arc<Dataset>,
    search: Search,
    after: Option<RecordKey>,
    limit: usize,
) -> Result<(Vec<Record>, bool), Fault> {
    let run =
        move || Ok(search.run(&data, after.as_ref(), limit).map_err(|error| error.to_string()));
    blocking(run).await?.map_err(|what| Fault::permanent("feed_generation_unreadable", 500, what))
}
