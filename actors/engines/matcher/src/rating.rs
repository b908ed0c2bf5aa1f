//! Severities for findings whose own records are unrated.
//!
//! Debian and Alpine leave most vulnerabilities unrated, so a severity policy would pass them all.
//! The first of these sources that has a rating decides: osv.dev's record for Alpine, NVD's record,
//! and the records of language ecosystems. A scan that fetches them in this order can therefore
//! stop early, and still get the severity that a complete database gives.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Scope, Severity, SeverityRank, Ssvc, VulnerabilityStatus,
};
use kedge_artifact::finding::PackageFinding;
use kedge_artifact::problem::Problem;

use crate::cache::{self, AdvisoryCache};
use crate::dedupe::Draft;
use crate::limits::SEVERITY_LOOKUPS_MAX;
use crate::severity;

const NVD: &str = "nvd";

/// The combined data of all records for one CVE.
#[derive(Debug, Default)]
pub(crate) struct Assessment {
    /// The ratings in NVD's record, which include those of the CNA and of CISA.
    nvd: Vec<Severity>,
    others: Vec<Severity>,
    ssvc: Ssvc,
    is_rejected: bool,
}

/// A CVE that was looked up, and whether a finding needed its rating from NVD.
pub(crate) type RatingLookup = (Arc<str>, bool);

/// Looks up ratings by CVE while one SBOM is matched.
pub(crate) struct Ratings<'a> {
    source: &'a dyn AdvisorySource,
    shelf: &'a AdvisoryCache,
    /// All lookups so far.
    known: HashMap<Arc<str>, bool>,
    /// The lookups since this field was last taken.
    pub(crate) recent: Vec<RatingLookup>,
    pub(crate) problems: BTreeSet<Problem>,
}

impl<'a> Ratings<'a> {
    pub(crate) fn new(source: &'a dyn AdvisorySource, shelf: &'a AdvisoryCache) -> Self {
        Self { source, shelf, known: HashMap::new(), recent: Vec::new(), problems: BTreeSet::new() }
    }

    /// Returns true if a finding needed the CVE's rating from NVD.
    pub(crate) fn needs_nvd(&self, cve: &str) -> bool {
        self.known.get(cve) == Some(&true)
    }

    /// Counts the lookups of shared findings as if they were made again. Returns false and counts
    /// none if they may exceed the limit.
    pub(crate) fn repeat(&mut self, lookups: &[RatingLookup]) -> bool {
        let fits = self.known.len() + lookups.len() <= SEVERITY_LOOKUPS_MAX;
        if fits {
            for (cve, needs_nvd) in lookups {
                *self.known.entry(Arc::clone(cve)).or_default() |= needs_nvd;
            }
        }
        fits
    }

    fn record(&mut self, cve: &str, needs_nvd: bool) {
        let cve: Arc<str> = cve.into();
        *self.known.entry(Arc::clone(&cve)).or_default() |= needs_nvd;
        self.recent.push((cve, needs_nvd));
    }

    /// Adds the severities of other records for the finding's CVEs. An unrated finding gets the
    /// highest rating within a rating scheme, such as CVSS 3.1. A finding that has only a
    /// qualitative vendor rating keeps that severity, but also gets NVD's scores, because policies
    /// need them.
    pub(crate) fn fill_in(&mut self, finding: &mut PackageFinding) {
        let is_rated = finding.severity != SeverityRank::Unknown;
        if is_rated && finding.severities.iter().any(|statement| statement.score.is_some()) {
            return;
        }

        let mut lent: Vec<Severity> = Vec::new();
        let mut deciding: Vec<Severity> = Vec::new();
        for cve in &finding.cves {
            let Some(assessment) = self.of(cve) else { continue };
            lent.extend(assessment.nvd.iter().chain(&assessment.others).cloned());
            if !is_rated {
                deciding.extend(self.deciding(cve, &finding.scope, &assessment));
            }
        }
        if is_rated {
            lent.retain(|statement| statement.source == NVD && statement.score.is_some());
        }

        for ratings in [&mut lent, &mut deciding] {
            ratings.sort_by_key(|statement| Reverse(severity::rank(statement)));
        }
        finding.severities.extend(lent);
        finding.severity = severity::decide(&mut finding.severities);

        let rank = severity::decide(&mut deciding);
        if let Some(first) = deciding.into_iter().next() {
            finding.severities.retain(|statement| *statement != first);
            finding.severities.insert(0, first);
            finding.severity = rank;
        }
    }

    /// Returns the ratings of the first source that rates the CVE.
    fn deciding(&mut self, cve: &str, scope: &Scope, assessment: &Assessment) -> Vec<Severity> {
        if matches!(scope, Scope::Distro { id, .. } if id == "alpine") {
            let mut ratings = self.read(&format!("ALPINE-{cve}")).others.clone();
            severity::decide(&mut ratings);

            // osv.dev copies its vector from NVD's record, which also names the vector's author.
            if let Some(copy) = ratings.first() {
                let original = assessment.nvd.iter().find(|it| it.value == copy.value);
                return vec![original.unwrap_or(copy).clone()];
            }
        }

        self.record(cve, true);
        if assessment.nvd.is_empty() { assessment.others.clone() } else { assessment.nvd.clone() }
    }

    fn of(&mut self, cve: &str) -> Option<Arc<Assessment>> {
        if self.known.len() >= SEVERITY_LOOKUPS_MAX && !self.known.contains_key(cve) {
            let message = format!(
                "exceeded the limit of {SEVERITY_LOOKUPS_MAX} severity lookups: the remaining \
                 CVEs have unknown severity"
            );
            self.problems.insert(Problem::degraded("severity_lookups_truncated", "", message));
            return None;
        }

        self.record(cve, false);
        Some(self.read(cve))
    }

    pub(crate) fn ssvc(&mut self, cves: &[String]) -> Ssvc {
        cves.iter().map(|cve| self.read(cve).ssvc).reduce(Ssvc::worse).unwrap_or_default()
    }

    /// Returns true if the finding has CVEs and all of them were rejected. Other feeds may still
    /// list a CVE after NVD has rejected it.
    pub(crate) fn is_rejected(&mut self, draft: &Draft) -> bool {
        if let Some(known) = draft.is_rejected.get() {
            return *known;
        }

        let finding = &draft.finding;
        let is_rejected = !finding.is_malware()
            && !finding.cves.is_empty()
            && finding.cves.iter().all(|cve| self.read(cve).is_rejected);

        // A failed read must be reported for each SBOM.
        if self.problems.is_empty() {
            let _ = draft.is_rejected.set(is_rejected);
        }
        is_rejected
    }

    fn read(&mut self, cve: &str) -> Arc<Assessment> {
        let (source, problems) = (self.source, &mut self.problems);
        self.shelf.ratings(cve, || match source.by_id(cve) {
            Ok(records) => {
                let is_rejected = is_rejected(cve, &records);
                let (nvd, others): (Vec<_>, _) =
                    records.into_iter().partition(|it| it.vulnerability.driver == NVD);
                let ssvc = nvd.iter().map(|it| it.vulnerability.ssvc).max().unwrap_or_default();

                let nvd = statements(nvd);
                (Assessment { nvd, others: statements(others), ssvc, is_rejected }, true)
            }
            Err(error) => {
                let code = "advisory_data_unreadable";
                problems.insert(Problem::error(code, cve, error.to_string()));
                (Assessment::default(), false)
            }
        })
    }
}

/// Only NVD is authoritative: a distribution may still mark a republished CVE as rejected.
fn is_rejected(cve: &str, records: &[Advisory]) -> bool {
    records.iter().map(|advisory| &advisory.vulnerability).any(|record| {
        record.id == cve && record.driver == NVD && record.status == VulnerabilityStatus::Rejected
    })
}

/// Returns the severities from records that apply to all distributions.
fn statements(records: Vec<Advisory>) -> Vec<Severity> {
    let statements = records.into_iter().filter(is_universal);
    let statements = statements.flat_map(|advisory| advisory.vulnerability.severities);
    statements.filter(|statement| severity::rank(statement) != SeverityRank::Unknown).collect()
}

/// A distribution's rating applies only to its own builds.
fn is_universal(advisory: &Advisory) -> bool {
    let own = |scope: &Scope| matches!(scope, Scope::Distro { .. });
    cache::is_active(&advisory.vulnerability)
        && !advisory.affected.iter().any(|row| own(&row.scope))
}
