//! Determines which earlier match results a new generation may change.
//!
//! This is broader than the user-facing difference. It also counts changed EPSS scores, and changed
//! severity ratings that findings take from other records.

use super::scores::Scores;
use super::{Dataset, DatasetError, difference, package_key};
use crate::limits::TOUCHED_IDS;
use crate::{names, text};
use kedge_artifact::advisory::{Advisory, Scope, Severity, Vulnerability, VulnerabilityStatus};
use std::collections::{BTreeSet, HashSet};

/// The packages whose match results may differ in another generation. The default is all packages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangedPackages {
    /// Keys ([`lookup_key`]) of the packages whose findings may change. `None` means all packages.
    pub packages: Option<HashSet<u64>>,
    /// The full and short names of the same packages.
    pub names: BTreeSet<String>,
}

impl ChangedPackages {
    /// Returns true if the results for any of these keys may have changed.
    #[must_use]
    pub fn any_of(&self, keys: impl IntoIterator<Item = u64>) -> bool {
        self.packages.as_ref().is_none_or(|touched| keys.into_iter().any(|k| touched.contains(&k)))
    }
}

/// Returns the lookup key of a package. Keys can collide, which only causes unnecessary work.
#[must_use]
pub fn lookup_key(scope: &Scope, package: &str) -> u64 {
    package_key(scope, &names::normalized(scope, package))
}

/// Compares two generations. EPSS scores are compared in whole percentage points.
pub fn touched(old: &Dataset, new: &Dataset) -> Result<ChangedPackages, DatasetError> {
    let all = ChangedPackages::default();
    let pending = |dataset: &Dataset| -> BTreeSet<String> {
        dataset.manifest().missing.iter().map(|missing| missing.driver.clone()).collect()
    };
    if old.coverage_all().keys().ne(new.coverage_all().keys()) || pending(old) != pending(new) {
        // The set of covered scopes changed, so packages are now looked up in different scopes.
        return Ok(all);
    }
    // Findings show ratings from records of other packages too.
    let mut rated = BTreeSet::new();
    let found = difference(old, new, &mut |change| {
        let records = [change.before, change.after];
        let [before, after] = records.map(ratings);
        // When a CVE is rejected, the findings from every record about that CVE are suppressed.
        let [was_rejected, is_rejected] = records.map(|record| {
            record.is_some_and(|it| it.vulnerability.status == VulnerabilityStatus::Rejected)
        });
        if (before != after || was_rejected != is_rejected) && rated.len() <= TOUCHED_IDS {
            records.into_iter().flatten().for_each(|record| rated.extend(ids(record)));
        }
    })?;
    rated.extend(rescored(old, new).take(TOUCHED_IDS + 1));
    if found.is_truncated || rated.len() > TOUCHED_IDS {
        return Ok(all);
    }
    let mut packages = Packages { new, keys: HashSet::new(), names: BTreeSet::new() };
    found.packages.keys().for_each(|(scope, package)| packages.add(scope, package));
    for id in &rated {
        for dataset in [old, new] {
            let records = dataset.records(id, true)?;
            let rows = records.iter().flat_map(|record| &record.affected);
            rows.for_each(|row| packages.add(&row.scope, &row.package));
        }
    }
    Ok(ChangedPackages { packages: Some(packages.keys), names: packages.names })
}

struct Packages<'a> {
    new: &'a Dataset,
    keys: HashSet<u64>,
    names: BTreeSet<String>,
}

impl Packages<'_> {
    fn add(&mut self, scope: &Scope, package: &str) {
        self.keys.insert(lookup_key(scope, package));
        self.keys.extend(scope.short_name(package).map(|short| lookup_key(scope, short)));
        let short = match scope {
            Scope::Cpe => package.rsplit(':').next(),
            Scope::Distro { .. } | Scope::Ecosystem { .. } => scope.short_name(package),
        };
        self.names.extend([Some(package), short].into_iter().flatten().map(str::to_owned));
        // A row that applies to every release affects the lookups in each of them.
        if let Scope::Distro { id, version, .. } = scope
            && version.is_empty()
        {
            let releases = self.new.coverage_all().keys();
            let own =
                |scope: &&Scope| matches!(scope, Scope::Distro { id: other, .. } if other == id);
            self.keys.extend(releases.filter(own).map(|scope| lookup_key(scope, package)));
        }
    }
}

/// Returns a record's severity ratings, or none if it is withdrawn or rejected.
fn ratings(record: Option<&Advisory>) -> &[Severity] {
    let record = record.map(|record| &record.vulnerability);
    let stands = |record: &&_| {
        let Vulnerability { withdrawn, status, .. } = record;
        withdrawn.is_none() && *status != VulnerabilityStatus::Rejected
    };
    record.filter(stands).map_or(&[], |record| &record.severities)
}

fn ids(record: &Advisory) -> impl Iterator<Item = String> + '_ {
    let record = &record.vulnerability;
    std::iter::once(&record.id).chain(&record.aliases).chain(&record.upstream).cloned()
}

/// Returns the CVEs whose EPSS values changed when expressed in whole percentage points.
fn rescored<'a>(old: &'a Dataset, new: &'a Dataset) -> impl Iterator<Item = String> + 'a {
    let (was, is) = (old.scores(), new.scores());
    let whole = |scores: &Scores, key| scores.get(key).map(|entry| entry.percentages());
    let moved = is.iter().filter(move |(key, entry)| whole(was, *key) != Some(entry.percentages()));
    let gone = was.iter().filter(move |(key, _)| is.get(*key).is_none());
    moved.chain(gone).map(|(key, _)| text::cve_of_key(key))
}
