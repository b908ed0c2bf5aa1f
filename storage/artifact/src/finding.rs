//! What the matcher found: a vulnerability in a package, and why.

use crate::advisory::{Epss, Fix, Kev, Link, Scope, Severity, SeverityRank};
use crate::enrichment::Enrichment;
use crate::package::{PackageId, PackageKind};
use crate::problem::Problem;
use crate::time::Timestamp;
use crate::vex::Remark;
use serde::{Deserialize, Serialize};

/// One vulnerability in one package.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// The id shown: the preferred record of the alias cluster.
    pub vulnerability: String,
    /// Every other id of the same vulnerability, sorted.
    pub aliases: Vec<String>,
    /// The CVE ids among id, aliases and upstream, sorted.
    pub cves: Vec<String>,
    /// The package.
    pub package: PackageId,
    /// Its kind.
    pub package_kind: PackageKind,
    /// Its name.
    pub package_name: String,
    /// Its version.
    pub package_version: String,
    /// Its purl.
    pub purl: String,
    /// Where it is.
    pub path: String,
    /// Severity by the rule of preference (vendor, then CVSS 4, 3.1, 3.0, 2).
    pub severity: SeverityRank,
    /// All statements about severity, the deciding one first.
    pub severities: Vec<Severity>,
    /// What to do.
    pub fix: Fix,
    /// The data it came from.
    pub scope: Scope,
    /// The driver that read the record.
    pub driver: String,
    /// One line about the vulnerability.
    pub summary: String,
    /// Longer text.
    pub details: String,
    /// Links, the advisory itself first.
    pub references: Vec<Link>,
    /// First published.
    pub published: Option<Timestamp>,
    /// Exploit prediction of the worst of `cves`.
    pub epss: Option<Epss>,
    /// Known exploited, when one of `cves` is.
    pub kev: Option<Kev>,
    /// How much it deserves to be dealt with first.
    pub risk: Risk,
    /// The newest statement about its exploitability here.
    pub vex: Option<Remark>,
    /// Why it matched.
    pub why: Why,
}

impl Finding {
    /// Whether it is about the vulnerability of this id, in any case: its own, an alias or a CVE.
    #[must_use]
    pub fn is_about(&self, id: &str) -> bool {
        let mut ids = self.aliases.iter().chain(&self.cves).chain([&self.vulnerability]);
        ids.any(|known| known.eq_ignore_ascii_case(id))
    }

    /// Returns true if the package is known malware.
    #[must_use]
    pub fn is_malware(&self) -> bool {
        self.aliases.iter().chain([&self.vulnerability]).any(|id| is_malware_id(id))
    }
}

/// Returns true for the ID of a record in OpenSSF's database of malicious packages.
#[must_use]
pub fn is_malware_id(id: &str) -> bool {
    id.starts_with("MAL-")
}

/// A score that orders findings, and the points that it is the sum of. `kedge-matcher` computes it
/// (its module `risk` has the formula).
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Risk {
    /// 0 to 100, with one decimal.
    pub score: f64,
    /// Points for what an attack would do: 0 to 50.
    pub severity: f64,
    /// Points for how likely an attack is: 0 to 40.
    pub exploitation: f64,
    /// Points for what can be done about it: 0 or 10.
    pub fix: f64,
}

/// The chain of reasoning behind a match, complete enough to check by hand.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Why {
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
    /// Id of the record whose row matched.
    pub record: String,
    /// Other records of the same vulnerability that matched too.
    pub related: Vec<String>,
    /// What was taken for granted of the package, for people: its group, when the archive does not
    /// tell it. Begins with `in doubt` when only a name speaks for it; empty when nothing was.
    #[serde(default)]
    pub assumed: String,
}

/// Which rule made a match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MatchRule {
    /// The package's own name in its distribution's feed.
    Distro,
    /// The source package's name in its distribution's feed.
    DistroSource,
    /// The package's name in its ecosystem's feed.
    Ecosystem,
    /// A CPE of the package, where no better data can exist.
    Cpe,
}

/// A match that was taken back, and by which rule.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Suppressed {
    /// What would have been found.
    pub finding: Finding,
    /// Stable code of the rule (`owned_by_os_package`, `not_affected`, `vex_not_affected`);
    /// `docs/guide/matching.md` lists them.
    pub rule: String,
    /// For people.
    pub reason: String,
}

/// Whether there was data to match one part of the SBOM against.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The scope that the packages needed; empty when none could be derived.
    pub scope: String,
    /// Packages of the SBOM in it.
    pub package_count: u32,
    /// When the data was fetched; `None`: there is no data, so nothing was checked.
    pub fetched: Option<Timestamp>,
}

/// The result of matching one SBOM against one generation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Matches {
    /// Generation of the advisory data.
    pub generation: String,
    /// Version of the matching rules.
    pub engine: String,
    /// Findings, sorted by (severity descending, vulnerability, package name, package id).
    pub findings: Vec<Finding>,
    /// Matches taken back, same order.
    pub suppressed: Vec<Suppressed>,
    /// What was checked against what.
    pub coverage: Vec<Coverage>,
    /// What could not be decided.
    pub problems: Vec<Problem>,
    /// Which data there was to rate the findings by.
    #[serde(default)]
    pub enrichment: Enrichment,
}

/// One reason why a vulnerability is not among the findings.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Reason {
    /// The sort of reason.
    pub kind: ReasonKind,
    /// The package that it is about; `None` when it is about the id, the data or all packages.
    pub package: Option<PackageId>,
    /// That package as people write it: `name version`, or empty.
    pub package_name: String,
    /// The data that says so (`debian:12`, `npm`), or empty.
    pub scope: String,
    /// The record that says so, or empty.
    pub record: String,
    /// For people.
    pub text: String,
}

/// Why a vulnerability is not reported, the strongest reason first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReasonKind {
    /// It is reported.
    Reported,
    /// The distribution or the maintainer says that the package is not affected.
    NotAffected,
    /// A VEX statement says so.
    Vex,
    /// Fixed in the installed version, or before.
    Fixed,
    /// Found, and taken back by another rule; `text` has its code.
    Suppressed,
    /// An OS package brought the package, and its distribution judges it.
    OwnedByOsPackage,
    /// Only development needs the package, and such packages were not to be matched.
    Development,
    /// The vendor has not decided.
    UnderInvestigation,
    /// The installed version is outside of the affected ranges.
    OutsideRanges,
    /// The row is about another module stream.
    OtherModule,
    /// The row is about another architecture.
    OtherArchitecture,
    /// The row is about another platform, or about an extension of other software.
    OtherPlatform,
    /// The source took the record back.
    Withdrawn,
    /// The CVE was rejected.
    Rejected,
    /// The package could not be matched: it has no version that can be compared, or no name that
    /// advisories know.
    NotMatched,
    /// There is no data for the package's distribution or ecosystem.
    NoData,
    /// The data knows the vulnerability, and nothing about it in the packages that are here.
    OtherPackages,
    /// There is no such package in the SBOM.
    NoSuchPackage,
    /// Nothing in the data has this id.
    UnknownId,
}
