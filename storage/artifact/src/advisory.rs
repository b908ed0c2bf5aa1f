//! Advisories in one normalized form for all feeds.
//!
//! An [`Advisory`] is a *record* ([`Vulnerability`]) with *rows* ([`Affected`]), each for one
//! package in one [`Scope`]. The matcher reads them through [`AdvisorySource`].

mod source;

pub use source::{AdvisorySource, Candidate, SourceError};

use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// One record of one feed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Vulnerability {
    /// The feed's own id: `CVE-2024-1`, `GHSA-…`, `ALSA-2024:1`, `PYSEC-…`.
    pub id: String,
    /// The driver that read it (`debian`, `osv`, `alpine`, …).
    pub driver: String,
    /// Other names of the same vulnerability.
    pub aliases: Vec<String>,
    /// IDs of the vulnerabilities that this record fixes or groups, such as the CVEs of an ALSA.
    /// They are not aliases of each other.
    pub upstream: Vec<String>,
    pub status: VulnerabilityStatus,
    pub published: Option<Timestamp>,
    pub modified: Option<Timestamp>,
    /// When the source withdrew the record. A withdrawn record never matches.
    pub withdrawn: Option<Timestamp>,
    pub summary: String,
    /// Full description, truncated at a limit.
    pub details: String,
    /// `CWE-79` and so on.
    pub cwes: Vec<String>,
    pub references: Vec<Link>,
    pub severities: Vec<Severity>,
    /// A dataset stores it after the other fields, because released formats lack it.
    #[serde(skip)]
    pub ssvc: Ssvc,
}

/// Two decision points of the Stakeholder-Specific Vulnerability Categorization. `None` is not rated.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Ssvc {
    pub is_automatable: Option<bool>,
    /// Whether the technical impact is total control.
    pub is_total: Option<bool>,
}

impl Ssvc {
    /// Returns the ratings of a finding with several CVEs. A missing rating is worse than a harmless one.
    #[must_use]
    pub fn worse(self, other: Self) -> Self {
        let worse = |one: Option<bool>, other: Option<bool>| match (one, other) {
            (Some(true), _) | (_, Some(true)) => Some(true),
            (Some(false), Some(false)) => Some(false),
            (None, _) | (_, None) => None,
        };

        Self {
            is_automatable: worse(self.is_automatable, other.is_automatable),
            is_total: worse(self.is_total, other.is_total),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VulnerabilityStatus {
    Active,
    Analyzing,
    Disputed,
    /// A rejected record never matches.
    Rejected,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub url: String,
    /// The source's link type (`ADVISORY`, `FIX`, `WEB`), or empty.
    pub kind: String,
}

/// One severity rating.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Severity {
    pub scheme: SeverityScheme,
    /// The vendor's label, or the CVSS vector.
    pub value: String,
    /// The origin of the rating (`debian`, `nvd`, `ghsa`).
    pub source: String,
    /// Base score of a CVSS vector.
    pub score: Option<f64>,
    /// The rating as a normalized rank.
    pub rank: SeverityRank,
}

impl Severity {
    /// Limits an erratum's rating to one of its CVEs. The stored format has no field for the CVE, so
    /// it follows the source until [`Vulnerability::ratings`] removes it.
    #[must_use]
    pub fn only_for(self, cve: &str) -> Self {
        Self { source: format!("{}#{cve}", self.source), ..self }
    }
}

impl Vulnerability {
    /// Returns the distinct ratings that apply to one CVE, or to any CVE of the record.
    #[must_use]
    pub fn ratings(&self, cve: Option<&str>) -> Vec<Severity> {
        let mut ratings = Vec::new();
        for stored in &self.severities {
            let mut rating = stored.clone();
            if let Some((source, rated)) = stored.source.split_once("#CVE-") {
                if cve.is_some_and(|cve| cve.strip_prefix("CVE-") != Some(rated)) {
                    continue;
                }
                rating.source.truncate(source.len());
            }

            if !ratings.contains(&rating) {
                ratings.push(rating);
            }
        }
        ratings
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SeverityScheme {
    /// A vendor's label.
    Word,
    Cvss2,
    Cvss30,
    Cvss31,
    Cvss40,
}

/// Normalized severity, lowest first.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum SeverityRank {
    #[default]
    Unknown,
    Negligible,
    Low,
    Medium,
    High,
    Critical,
}

impl SeverityRank {
    /// All ranks, lowest first.
    pub const ALL: [Self; 6] =
        [Self::Unknown, Self::Negligible, Self::Low, Self::Medium, Self::High, Self::Critical];

    /// Returns the severity that gates, filters and lists compare. A missing rating must not hide a
    /// known attack.
    #[must_use]
    pub const fn ranked(self, is_attacked: bool) -> Self {
        if is_attacked && matches!(self, Self::Unknown) { Self::Critical } else { self }
    }

    /// Returns the lowercase name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Negligible => "negligible",
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
            Self::Critical => "critical",
        }
    }

    /// Returns the capitalized name that the REST contract uses.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Negligible => "Negligible",
            Self::Low => "Low",
            Self::Medium => "Medium",
            Self::High => "High",
            Self::Critical => "Critical",
        }
    }

    /// Parses a name, ignoring case.
    #[must_use]
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|rank| rank.as_str().eq_ignore_ascii_case(word))
    }

    /// The qualitative rating of a CVSS 3 or 4 base score (FIRST, "Qualitative Severity Rating
    /// Scale"); a score of 0 is `Negligible` here.
    #[must_use]
    pub fn of_score(score: f64) -> Self {
        match score {
            s if s >= 9.0 => Self::Critical,
            s if s >= 7.0 => Self::High,
            s if s >= 4.0 => Self::Medium,
            s if s > 0.0 => Self::Low,
            _ => Self::Negligible,
        }
    }
}

impl fmt::Display for SeverityRank {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// One package that a vulnerability affects, or explicitly does not affect.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Affected {
    pub scope: Scope,
    /// The package name as used in the scope (see `Package::name`). `level` determines whether it
    /// is a source or binary name.
    pub package: String,
    /// Whether `package` names a source or a binary package.
    pub level: Level,
    pub verdict: Verdict,
    /// Version ranges. The row matches if any range contains the package's version.
    pub ranges: Vec<Range>,
    /// Individually listed versions (OSV `versions`).
    pub versions: Vec<String>,
    pub qualifiers: Qualifiers,
    pub fix: Fix,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// One release of one distribution.
    Distro {
        /// Lowercase ID of the feed's distribution: `debian`, `alpine`, `almalinux`, `rocky`.
        id: String,
        /// The feed's release name: `12`, `3.19` or `9`; `edge` or `sid` for rolling releases;
        /// empty for all releases.
        version: String,
        /// `eus`, `esm`, …; empty for the base channel.
        channel: String,
    },
    /// A language ecosystem by its lowercase OSV name: `pypi`, `npm`, `maven`, `go`, `crates.io`,
    /// `rubygems`, `nuget`, `packagist`, `hex`, …
    Ecosystem { name: String },
    /// Products identified by CPE (NVD), however they were installed. `Affected::package` is the
    /// CPE 2.3 `vendor:product`, lowercase and unescaped.
    Cpe,
}

impl Scope {
    /// Returns the label used in feed groups, indexes and the API: `debian:12`, `rhel:9.2+eus`,
    /// `npm`.
    #[must_use]
    pub fn label(&self) -> String {
        match self {
            Self::Distro { id, version, channel } if version.is_empty() && channel.is_empty() => {
                id.clone()
            }
            Self::Distro { id, version, channel } if channel.is_empty() => {
                format!("{id}:{version}")
            }
            Self::Distro { id, version, channel } => format!("{id}:{version}+{channel}"),
            Self::Ecosystem { name } => name.clone(),
            Self::Cpe => "cpe".to_owned(),
        }
    }

    /// Parses a [label](Scope::label). A name without a release is an ecosystem.
    #[must_use]
    pub fn of_label(label: &str) -> Self {
        match label.split_once(':') {
            Some((id, release)) => {
                let (version, channel) = release.split_once('+').unwrap_or((release, ""));
                Self::Distro { id: id.into(), version: version.into(), channel: channel.into() }
            }
            None if label == "cpe" => Self::Cpe,
            None => Self::Ecosystem { name: label.into() },
        }
    }

    /// Returns true if packages are also looked up by short name. A Java archive does not always
    /// declare its group, and then only its artifact name is known.
    #[must_use]
    pub fn has_short_names(&self) -> bool {
        matches!(self, Self::Ecosystem { name } if name == "maven")
    }

    /// Returns the short name, such as `log4j-core` for `org.apache.logging.log4j:log4j-core`.
    /// Returns `None` if the scope has no short names or the name is already short.
    #[must_use]
    pub fn short_name<'a>(&self, package: &'a str) -> Option<&'a str> {
        let (_, short) = package.split_once(':').filter(|_| self.has_short_names())?;
        Some(short)
    }

    /// Returns true for a short name, which several packages may share.
    #[must_use]
    pub fn is_short(&self, package: &str) -> bool {
        self.has_short_names() && !package.contains(':')
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// A distribution's source package (Debian tracker, Alpine secdb).
    Source,
    /// A distribution's binary package (RPM errata).
    Binary,
    /// A module or library of a language ecosystem.
    Module,
    /// A vendor's product (CPE).
    Product,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The ranges are affected.
    Affected,
    /// The package is explicitly not affected in the ranges. If there are no ranges, no version is
    /// affected.
    Unaffected,
    /// The vendor has not decided.
    UnderInvestigation,
}

/// A half-open interval of versions, in the order of the scope's scheme (OSV events).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// `Semver` if the feed declares SemVer ordering, regardless of the ecosystem.
    pub kind: RangeKind,
    /// First affected version; `None` or `0` means from the beginning.
    pub introduced: Option<String>,
    /// The first unaffected version.
    pub fixed: Option<String>,
    /// Last affected version, used if no fixed version is known.
    pub last_affected: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RangeKind {
    /// The scope's own scheme.
    Ecosystem,
    Semver,
}

/// Conditions in addition to the version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Qualifiers {
    /// CPU architectures; empty for all. Go modules use Go's names.
    pub architectures: Vec<String>,
    /// RPM module `name:stream`. `None`: unknown, matches all; `Some("")`: explicitly none.
    pub module: Option<String>,
    /// Go packages and symbols of the module that are vulnerable; empty for the whole module.
    pub imports: Vec<GoImport>,
    /// CPE `target_sw`: the software that the product extends (`wordpress`, `node.js`); empty for
    /// any.
    pub target_software: String,
    /// Platforms in the form `part:vendor:product:version`. At least one of them must also be
    /// present; NVD's configurations express this with an AND. Empty for any platform. For a Go
    /// module, this lists the affected operating systems by their Go names, such as `windows`.
    pub platforms: Vec<String>,
}

impl Qualifiers {
    /// The stored format has no field for a row's author, and a product has no RPM module.
    const VENDOR_MARK: &str = "#vendor";

    /// Marks a product's row as the vendor's own, in a record that also has NVD's analysis.
    pub fn mark_as_from_vendor(&mut self) {
        self.module = Some(Self::VENDOR_MARK.to_owned());
    }

    #[must_use]
    pub fn is_from_vendor(&self) -> bool {
        self.module.as_deref() == Some(Self::VENDOR_MARK)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoImport {
    pub path: String,
    /// Symbols; empty for all.
    pub symbols: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fix {
    pub state: FixState,
    pub versions: Vec<String>,
    /// The advisory that shipped the fix (`DSA-5000-1`); empty if none.
    pub advisory: String,
    pub available: Option<Timestamp>,
}

impl Default for Fix {
    fn default() -> Self {
        Self {
            state: FixState::Unknown,
            versions: Vec::new(),
            advisory: String::new(),
            available: None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FixState {
    Fixed,
    NotFixed,
    WontFix,
    /// Debian's `no-dsa` and `postponed`.
    Deferred,
    Unknown,
}

/// A record with its rows, as produced by a feed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Advisory {
    pub vulnerability: Vulnerability,
    pub affected: Vec<Affected>,
}

/// A FIRST EPSS score.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Epss {
    /// Probability of exploitation in the next 30 days, 0 to 1.
    pub score: f64,
    /// The fraction of all scored vulnerabilities whose score is lower or equal, 0 to 1.
    pub percentile: f64,
    pub date: Timestamp,
}

impl Epss {
    /// Returns the score and percentile in whole percent, as users and rules see them. The decimal
    /// places are dropped because they change daily for every vulnerability.
    #[must_use]
    pub fn percentages(&self) -> [u8; 2] {
        [self.score, self.percentile].map(|share| (share * 100.0).round() as u8)
    }
}

/// An entry of the CISA KEV catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kev {
    pub added: Timestamp,
    /// Due date for federal agencies.
    pub due: Option<Timestamp>,
    pub ransomware: bool,
    pub action: String,
}

/// The support dates of a distribution release.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EndOfLife {
    /// The distribution as [`Scope::Distro`] names it, or a product of endoflife.date.
    pub product: String,
    /// The release: `12`, `3.19`.
    pub release: String,
    /// End of regular updates.
    pub support_ends: Option<Timestamp>,
    /// End of all security updates.
    pub life_ends: Option<Timestamp>,
}
