//! Findings: vulnerabilities in packages, with the evidence for each match.

use crate::advisory::{Epss, Fix, Kev, Link, Scope, Severity, SeverityRank, Ssvc};
use crate::enrichment::Enrichment;
use crate::package::{PackageId, PackageKind};
use crate::problem::Problem;
use crate::time::Timestamp;
use crate::vex::Remark;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// One vulnerability in one package of an asset. It dereferences to its [`PackageFinding`], which
/// is copied on write.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    pub package: PackageId,
    pub path: String,
    /// The newest applicable VEX statement.
    pub vex: Option<Remark>,
    pub shared: Arc<PackageFinding>,
}

impl Finding {
    /// Compares findings in the order that [`Matches`] guarantees.
    #[must_use]
    pub fn order(&self, other: &Self) -> Ordering {
        let by_severity = other.severity.cmp(&self.severity);
        by_severity
            .then_with(|| self.vulnerability.cmp(&other.vulnerability))
            .then_with(|| self.package_name.cmp(&other.package_name))
            .then_with(|| self.package.cmp(&other.package))
    }
}

impl Deref for Finding {
    type Target = PackageFinding;

    fn deref(&self) -> &PackageFinding {
        &self.shared
    }
}

impl DerefMut for Finding {
    fn deref_mut(&mut self) -> &mut PackageFinding {
        Arc::make_mut(&mut self.shared)
    }
}

/// The part of a finding that is the same in every asset with the package.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PackageFinding {
    /// Of all records that are aliases of each other, the ID of the preferred record.
    pub vulnerability: String,
    /// Every other ID of the same vulnerability, sorted.
    pub aliases: Vec<String>,
    /// All CVE IDs among the finding's ID, its aliases and its upstream IDs, sorted.
    pub cves: Vec<String>,
    pub package_kind: PackageKind,
    pub package_name: String,
    pub package_version: String,
    pub purl: String,
    /// Severity of the preferred rating. The order of preference is vendor, then CVSS 4, 3.1, 3.0
    /// and 2.
    pub severity: SeverityRank,
    /// All ratings. The first rating determines `severity`.
    pub severities: Vec<Severity>,
    pub fix: Fix,
    pub scope: Scope,
    pub driver: String,
    pub summary: String,
    pub details: String,
    /// The advisory's own link comes first.
    pub references: Vec<Link>,
    pub published: Option<Timestamp>,
    /// The highest EPSS score among `cves`.
    pub epss: Option<Epss>,
    /// Set if any of `cves` is in the KEV catalog.
    pub kev: Option<Kev>,
    /// The worst ratings among `cves`.
    pub ssvc: Ssvc,
    pub risk: Risk,
    pub why: MatchEvidence,
}

impl PackageFinding {
    /// Returns the ID that lists and texts show.
    #[must_use]
    pub fn display_id(&self) -> &String {
        display_id(&self.vulnerability, &self.cves)
    }

    /// Returns [`Self::display_id`] if it is not the advisory's ID.
    #[must_use]
    pub fn other_display_id(&self) -> Option<String> {
        Some(self.display_id()).filter(|id| **id != self.vulnerability).cloned()
    }

    /// Returns true if `id` is the finding's ID, an alias or a CVE, ignoring case.
    #[must_use]
    pub fn is_about(&self, id: &str) -> bool {
        let mut ids = self.aliases.iter().chain(&self.cves).chain([&self.vulnerability]);
        ids.any(|known| known.eq_ignore_ascii_case(id))
    }

    /// See [`SeverityRank::ranked`].
    #[must_use]
    pub fn ranked_severity(&self) -> SeverityRank {
        self.severity.ranked(self.kev.is_some() || self.is_malware())
    }

    /// Returns true if the package is known malware.
    #[must_use]
    pub fn is_malware(&self) -> bool {
        self.aliases.iter().chain([&self.vulnerability]).any(|id| is_malware_id(id))
    }
}

/// Returns an advisory's CVE ID if it has exactly one, and otherwise its own ID.
#[must_use]
pub fn display_id<'a>(advisory: &'a String, cves: &'a [String]) -> &'a String {
    match cves {
        [cve] => cve,
        _ => advisory,
    }
}

/// Returns true for the ID of a record in OpenSSF's database of malicious packages.
#[must_use]
pub fn is_malware_id(id: &str) -> bool {
    id.starts_with("MAL-")
}

/// A score that ranks findings, with its components. The formula is in the `risk` module of
/// `kedge-matcher`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Risk {
    /// 0 to 100, with one decimal.
    pub score: f64,
    /// Points for impact: 0 to 50.
    pub severity: f64,
    /// Points for the likelihood of exploitation: 0 to 40.
    pub exploitation: f64,
    /// Points for an available fix: 0 or 10.
    pub fix: f64,
}

/// The evidence for a match, complete enough to verify by hand.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchEvidence {
    /// Which rule matched.
    pub rule: MatchRule,
    /// The name that was looked up.
    pub searched_name: String,
    /// The version that was compared.
    pub compared_version: String,
    /// Version scheme of the comparison (`deb`, `semver`, …).
    pub scheme: String,
    /// The range that contains the version, as text: `>= 1.0, < 1.2`.
    pub range: String,
    /// ID of the record whose row matched.
    pub record: String,
    /// Other records of the same vulnerability that matched too.
    pub related: Vec<String>,
    /// An assumption that the match makes about the package, such as a Maven group that the archive
    /// does not declare. Starts with `in doubt` if only a name supports the assumption. Empty if
    /// nothing was assumed.
    #[serde(default)]
    pub assumed: String,
    /// The source package of an OS package, whichever name the advisory lists. Empty for other packages.
    #[serde(default)]
    pub source_name: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MatchRule {
    /// The package's own name in its distribution's feed.
    Distro,
    /// The source package's name in its distribution's feed.
    DistroSource,
    /// The package's name in its ecosystem's feed.
    Ecosystem,
    /// A CPE of the package, used only where no better data can exist.
    Cpe,
}

/// A suppressed match, with the rule that suppressed it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Suppressed {
    pub finding: Finding,
    /// Stable code of the rule (`owned_by_os_package`, `not_affected`, `vex_not_affected`);
    /// `docs/reference/matching.md` lists them.
    pub rule: String,
    pub reason: String,
}

/// Whether advisory data existed for one part of the SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Empty if no scope could be derived.
    pub scope: String,
    pub package_count: u32,
    /// When the data was fetched. `None` means that there is no data and nothing was checked.
    pub fetched: Option<Timestamp>,
}

/// The result of matching one SBOM against one generation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Matches {
    pub generation: String,
    /// Version of the matching rules.
    pub engine: String,
    /// Findings, sorted by (severity descending, vulnerability, package name, package ID).
    pub findings: Vec<Finding>,
    /// In the same order as `findings`.
    pub suppressed: Vec<Suppressed>,
    pub coverage: Vec<Coverage>,
    pub problems: Vec<Problem>,
    /// The enrichment data that was available.
    #[serde(default)]
    pub enrichment: Enrichment,
}

/// One reason why a vulnerability is not among the findings.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Reason {
    pub kind: ReasonKind,
    /// `None` if the reason concerns the ID, the data or all packages.
    pub package: Option<PackageId>,
    /// `name version`, or empty.
    pub package_name: String,
    /// The scope of the evidence (`debian:12`, `npm`), or empty.
    pub scope: String,
    /// The record that is the evidence, or empty.
    pub record: String,
    pub text: String,
}

/// Why a vulnerability is not reported, strongest reason first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReasonKind {
    Reported,
    /// The distribution or maintainer states that the package is not affected.
    NotAffected,
    Vex,
    /// Fixed in or before the installed version.
    Fixed,
    /// Suppressed by another rule, whose code is in `text`.
    Suppressed,
    /// An OS package owns the package, so the distribution's advisories apply.
    OwnedByOsPackage,
    /// The package is a development dependency, and those were excluded.
    Development,
    /// The vendor has not decided.
    UnderInvestigation,
    /// The installed version is outside of the affected ranges.
    OutsideRanges,
    /// The row is for another module stream.
    OtherModule,
    OtherArchitecture,
    /// The row is for another platform, or for an extension of other software.
    OtherPlatform,
    Withdrawn,
    /// The CVE was rejected.
    Rejected,
    /// The package has no comparable version, or no name that advisories use.
    NotMatched,
    /// There is no data for the package's distribution or ecosystem.
    NoData,
    /// The vulnerability is known, but only for other packages.
    OtherPackages,
    NoSuchPackage,
    /// No record has this ID.
    UnknownId,
}
