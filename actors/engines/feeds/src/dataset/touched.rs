//! Determines which earlier match results a new generation may change.
//!
//! This is broader than the user-facing difference. It also counts changed EPSS scores, and changed
//! severity ratings that findings take from other records.

use super::scores::Scores;
use super::{Dataset, DatasetError, difference};
use crate::limits::TOUCHED_IDS;
use crate::text;
use kedge_artifact::advisory::{Advisory, Scope, Severity, Vulnerability, VulnerabilityStatus};
use std::collections::BTreeSet;

/// Returns true if a change of the EPSS score and percentile, in whole percents, matters.
pub type ScoreFilter<'a> = &'a dyn Fn(Option<[u8; 2]>, Option<[u8; 2]>) -> bool;

/// Returns the full and short names of the packages whose match results may differ between two
/// generations, or `None` if those of any package may differ.
pub fn touched(
    old: &Dataset,
    new: &Dataset,
    matters: ScoreFilter<'_>,
) -> Result<Option<BTreeSet<String>>, DatasetError> {
    let has_same_support = |scope| old.has_only_history(scope) == new.has_only_history(scope);
    let has_same_gaps = old.manifest().missing == new.manifest().missing
        && new.coverage_all().keys().all(has_same_support);
    if old.coverage_all().keys().ne(new.coverage_all().keys()) || !has_same_gaps {
        // The set of covered scopes changed, so packages are now looked up in different scopes.
        return Ok(None);
    }
    // Findings show ratings from records of other packages too.
    let mut rated = BTreeSet::new();
    let found = difference(old, new, &mut |change| {
        let records = [change.before, change.after];
        let [before, after] =
            records.map(|it| (ratings(it), it.map(|it| it.vulnerability.ssvc).unwrap_or_default()));
        // When a CVE is rejected, the findings from every record about that CVE are suppressed.
        let [was_rejected, is_rejected] = records.map(|record| {
            record.is_some_and(|it| it.vulnerability.status == VulnerabilityStatus::Rejected)
        });
        if (before != after || was_rejected != is_rejected) && rated.len() <= TOUCHED_IDS {
            records.into_iter().flatten().for_each(|record| rated.extend(ids(record)));
        }
    })?;
    rated.extend(rescored(old, new, matters).take(TOUCHED_IDS + 1));
    if found.is_truncated || rated.len() > TOUCHED_IDS {
        return Ok(None);
    }
    let mut packages = BTreeSet::new();
    found.packages.keys().for_each(|(scope, package)| packages.extend(names(scope, package)));
    for id in &rated {
        for dataset in [old, new] {
            let records = dataset.records(id, true)?;
            let rows = records.iter().flat_map(|record| &record.affected);
            rows.for_each(|row| packages.extend(names(&row.scope, &row.package)));
        }
    }
    Ok(Some(packages))
}

fn names(scope: &Scope, package: &str) -> impl Iterator<Item = String> {
    let short = match scope {
        Scope::Cpe => package.rsplit(':').next(),
        Scope::Distro { .. } | Scope::Ecosystem { .. } => scope.short_name(package),
    };
    [Some(package), short].into_iter().flatten().map(str::to_owned)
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

/// Returns the CVEs whose EPSS values changed in a way that matters.
fn rescored<'a>(
    old: &'a Dataset,
    new: &'a Dataset,
    matters: ScoreFilter<'a>,
) -> impl Iterator<Item = String> + 'a {
    let (was, is) = (old.scores(), new.scores());
    let whole = |scores: &Scores, key| scores.get(key).map(|entry| entry.percentages());
    let moved =
        is.iter().filter(move |(key, entry)| matters(whole(was, *key), Some(entry.percentages())));
    let gone = was.iter().filter(move |(key, entry)| {
        is.get(*key).is_none() && matters(Some(entry.percentages()), None)
    });
    moved.chain(gone).map(|(key, _)| text::cve_of_key(key))
}
