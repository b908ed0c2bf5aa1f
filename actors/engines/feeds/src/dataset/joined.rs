//! Joins, at read time, the rows that several documents of a distribution have for one package.
//!
//! Documents are fetched, parsed and replaced independently, so a parser cannot join their rows.

use super::{Dataset, DatasetError, RETIRED};
use kedge_artifact::advisory::{Advisory, Candidate, FixState, Scope};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Debian's advisory lists, and the more detailed tracker that is built from them.
const LISTS: &str = "debian-advisories";
const TRACKER: &str = "debian";

/// Returns the scope of rows that apply to every release of a distribution, if its feeds have such
/// rows (Alpine's rejections).
pub(super) fn every_release(scope: &Scope) -> Option<Scope> {
    match scope {
        Scope::Distro { id, version, .. } if id == "alpine" && !version.is_empty() => {
            Some(Scope::Distro { id: id.clone(), version: String::new(), channel: String::new() })
        }
        Scope::Distro { .. } | Scope::Ecosystem { .. } | Scope::Cpe => None,
    }
}

impl Dataset {
    /// Returns the rows of a package, including those that apply to every release. For the same ID,
    /// the release-specific row takes precedence.
    pub(super) fn joined(
        &self,
        scope: &Scope,
        package: &str,
        with_texts: bool,
    ) -> Result<Vec<Candidate>, DatasetError> {
        let mut rows = self.merge_debian_rows(scope, self.read_rows(scope, package, with_texts)?);
        if let Some(every) = every_release(scope) {
            let release_ids: BTreeSet<String> =
                rows.iter().map(|row| row.vulnerability.id.clone()).collect();
            let more = self.read_rows(&every, package, with_texts)?;
            rows.extend(
                more.into_iter().filter(|row| !release_ids.contains(&row.vulnerability.id)),
            );
        }
        Ok(rows)
    }

    /// Merges records with the same feed and ID, so that each vulnerability is listed once per
    /// release. Debian and Alpine have one record per package, SUSE has one per release, and
    /// osv.dev repeats records in the archives of several ecosystems.
    pub(super) fn merge_records(&self, records: Vec<Advisory>) -> Vec<Advisory> {
        let mut places: HashMap<(String, String), usize> = HashMap::new();
        let mut merge_records: Vec<Advisory> = Vec::new();
        for mut record in records {
            let is_from_lists = record.vulnerability.driver == LISTS;
            let had_rows = !record.affected.is_empty();
            record
                .affected
                .retain(|row| !is_from_lists || !self.feed_has_scope(TRACKER, &row.scope));
            if had_rows && record.affected.is_empty() {
                continue;
            }
            let key = (record.vulnerability.driver.clone(), record.vulnerability.id.clone());
            let Some(place) = places.get(&key) else {
                places.insert(key, merge_records.len());
                merge_records.push(record);
                continue;
            };
            let known = &mut merge_records[*place];
            if known.affected.starts_with(&record.affected) {
                continue;
            }
            known.affected.append(&mut record.affected);
            for severity in record.vulnerability.severities {
                if !known.vulnerability.severities.contains(&severity) {
                    known.vulnerability.severities.push(severity);
                }
            }
        }
        merge_records
    }

    /// Returns true if a scope has rows, but only ones that were kept after its tracker dropped it.
    /// Debian's advisory lists keep every release. Also true for an inactive stream of Red Hat.
    pub(super) fn has_only_history(&self, scope: &Scope) -> bool {
        if self.is_inactive_stream(scope) {
            return true;
        }

        let has_tracker = self.manifest().drivers.iter().any(|driver| driver.name == TRACKER);
        let parts = self.parts().iter();
        let mut parts =
            parts.filter(|part| part.scopes.iter().any(|count| count.scope == *scope)).peekable();

        parts.peek().is_some()
            && parts
                .all(|part| part.document.ends_with(RETIRED) || has_tracker && part.driver == LISTS)
    }

    fn feed_has_scope(&self, driver: &str, scope: &Scope) -> bool {
        let mut parts = self.parts().iter().filter(|part| part.driver == driver);
        parts.any(|part| part.scopes.iter().any(|count| count.scope == *scope))
    }

    /// Combines Debian's tracker and advisory lists. If the tracker covers the release, the lists
    /// only supply the date and advisory ID of each fix. If the tracker has dropped the release,
    /// the lists are the only source.
    pub(super) fn merge_debian_rows(&self, scope: &Scope, rows: Vec<Candidate>) -> Vec<Candidate> {
        let has_lists = rows.iter().any(|row| row.vulnerability.driver == LISTS);
        if !has_lists || !self.feed_has_scope(TRACKER, scope) {
            return rows;
        }
        let (lists, mut rows): (Vec<Candidate>, Vec<Candidate>) =
            rows.into_iter().partition(|row| row.vulnerability.driver == LISTS);
        let mut shipped = BTreeMap::new();
        for row in &lists {
            for version in &row.affected.fix.versions {
                let key = (row.vulnerability.id.as_str(), version.as_str());
                shipped.entry(key).or_insert(&row.affected.fix);
            }
        }
        for row in rows.iter_mut().filter(|row| row.affected.fix.state == FixState::Fixed) {
            let fix = &mut row.affected.fix;
            let Some(version) = fix.versions.first() else { continue };
            if let Some(known) = shipped.get(&(row.vulnerability.id.as_str(), version.as_str())) {
                fix.advisory.clone_from(&known.advisory);
                fix.available = known.available;
            }
        }
        rows
    }
}
