//! Tracks which enrichment data (KEV, EPSS, NVD, end of life) is available. If the data is missing,
//! results such as "not exploited" and "no score" are meaningless.

use crate::finding::Matches;
use crate::problem::Problem;
use crate::sbom::Sbom;
use serde::{Deserialize, Serialize};

/// Code of the gap for missing KEV data.
pub const KEV_MISSING: &str = "kev_data_missing";

/// Code of the gap for severities that a pending feed may set.
pub const RATINGS_MISSING: &str = "ratings_missing";

/// Message of the `KEV_MISSING` gap.
pub const KEV_MISSING_TEXT: &str = "CISA KEV data is missing, so known exploited vulnerabilities cannot be identified; run \
     'kedgectl feed sync kev', or 'kedgectl db update' for local scans";

/// The enrichment data that a generation has. All false if it was not recorded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrichment {
    pub kev: bool,
    pub epss: bool,
    /// NVD records with their CVSS scores.
    pub nvd: bool,
    pub end_of_life: bool,
}

impl Matches {
    /// Returns true if Alpine's packages were matched. Its feed lists only fixes, so their known exploited
    /// vulnerabilities without a fix come from KEV and NVD.
    #[must_use]
    pub fn has_alpine_packages(&self) -> bool {
        self.coverage.iter().any(|coverage| coverage.scope.starts_with("alpine:"))
    }

    /// Returns true if the KEV catalog can change the findings.
    #[must_use]
    pub fn needs_kev(&self) -> bool {
        !self.findings.is_empty() || self.has_alpine_packages()
    }

    /// Returns a gap if the findings need KEV data, and there is none.
    #[must_use]
    pub fn exploited_unknown(&self) -> Option<Problem> {
        let is_unknown = self.needs_kev() && !self.enrichment.kev;
        is_unknown.then(|| Problem::error(KEV_MISSING, "", KEV_MISSING_TEXT))
    }

    /// Returns the problems to report with these findings, including missing KEV data.
    #[must_use]
    pub fn gaps(&self, sbom: &Sbom) -> Vec<Problem> {
        let found = self.problems.iter().chain(&sbom.problems).cloned();
        found.chain(self.exploited_unknown()).chain(sbom.nothing_to_check()).collect()
    }
}
