//! Records: findings without the details of any one asset.

use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::Timestamp;
use kedge_model::first_seen::{FindingKey, Urgency};
use kedge_policy::fingerprint::RuleInput;
use kedge_version::Scheme;
use std::cmp::Ordering;

/// EPSS probabilities have five decimals. They are stored as integers so that records can be hashed.
const EPSS_SCALE: f64 = 100_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    Open,
    /// By an exception.
    Accepted,
    /// According to a VEX statement or an annotation.
    NotAffected,
    /// By a matching rule.
    Suppressed,
    /// In an older asset, and in no current asset of its repository.
    Fixed,
}

impl State {
    /// The states of a finding in its own asset, which excludes [`Self::Fixed`].
    pub const ALL: [Self; 4] = [Self::Open, Self::Accepted, Self::NotAffected, Self::Suppressed];

    #[must_use]
    pub fn of_rule(rule: &str) -> Self {
        match rule {
            "accepted_risk" => Self::Accepted,
            "vex_not_affected" | "vex_fixed" => Self::NotAffected,
            _ => Self::Suppressed,
        }
    }
}

/// A vulnerability in a package version, shared by the assets in which it has the same state. The
/// derived order breaks ties in lists, so that all nodes return the same pages.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Record {
    /// The CVE ID if the advisory has exactly one, and otherwise `advisory`.
    pub id: String,
    pub package: String,
    pub version: String,
    pub kind: PackageKind,
    pub advisory: String,
    /// All IDs except `id`, sorted.
    pub aliases: Vec<String>,
    pub severity: SeverityRank,
    pub is_exploited: bool,
    pub is_malicious: bool,
    /// The lowest later version with a fix; empty if there is none.
    pub fixed_in: String,
    pub state: State,
    /// Why the finding is not open.
    pub reason: String,
    pub(super) epss: Option<u32>,
    pub(super) cves: Vec<String>,
    pub(super) fix: FixState,
    pub(super) fixed_versions: Vec<String>,
    /// Risk score, multiplied by 10.
    pub(super) risk: u32,
    pub(super) published: Option<Timestamp>,
    /// Label of the advisory's scope, such as `debian:12`.
    pub(super) scope: String,
    /// Name of the version scheme.
    scheme: String,
    pub(super) rule_input: RuleInput,
}

/// The urgency of a finding. A greater value is more urgent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Priority {
    is_attacked: bool,
    is_running: bool,
    severity: SeverityRank,
    epss: Option<u32>,
}

/// A finding, and its suppression if it is not open.
pub(super) type Stated<'a> = (&'a Finding, Option<&'a Suppressed>);

pub(super) fn stated<'a>(
    open: &'a [Finding],
    suppressed: &'a [Suppressed],
) -> impl Iterator<Item = Stated<'a>> {
    let open = open.iter().map(|finding| (finding, None));
    open.chain(suppressed.iter().map(|it| (&it.finding, Some(it))))
}

impl Record {
    pub(super) fn new((finding, suppression): Stated<'_>) -> Self {
        let id = finding.display_id();
        let ids = finding.aliases.iter().chain(&finding.cves).chain([&finding.vulnerability]);
        let mut aliases: Vec<String> = ids.filter(|other| *other != id).cloned().collect();
        aliases.sort_unstable();
        aliases.dedup();
        let scheme = &finding.why.scheme;
        let fixed_in = finding.fix.versions.iter().min_by(|a, b| compare(scheme, a, b));
        Self {
            id: id.clone(),
            package: finding.package_name.clone(),
            version: finding.package_version.clone(),
            kind: finding.package_kind,
            advisory: finding.vulnerability.clone(),
            aliases,
            severity: finding.severity,
            is_exploited: finding.kev.is_some(),
            is_malicious: finding.is_malware(),
            fixed_in: fixed_in.cloned().unwrap_or_default(),
            state: suppression.map_or(State::Open, |it| State::of_rule(&it.rule)),
            reason: suppression.map(|it| it.reason.clone()).unwrap_or_default(),
            epss: finding.epss.map(|epss| (epss.score * EPSS_SCALE).round() as u32),
            cves: finding.cves.clone(),
            fix: finding.fix.state,
            fixed_versions: finding.fix.versions.clone(),
            risk: (finding.risk.score * 10.0).round() as u32,
            published: finding.published,
            scope: finding.scope.label(),
            scheme: scheme.clone(),
            rule_input: RuleInput::of(finding),
        }
    }

    /// Returns the probability of exploitation, from 0 to 1.
    #[must_use]
    pub fn epss(&self) -> Option<f64> {
        self.epss.map(|scaled| f64::from(scaled) / EPSS_SCALE)
    }

    pub(super) fn is_fixable(&self) -> bool {
        self.fix == FixState::Fixed
    }

    /// Returns `risk` if an upgrade fixes the finding, or if the package must be removed.
    pub(super) fn removable_risk(&self) -> u64 {
        if self.is_fixable() || self.is_malicious { self.risk.into() } else { 0 }
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(&self.aliases)
    }

    /// Returns the keys under which the finding may have been recorded before its ID changed.
    pub(super) fn former_keys(&self) -> impl Iterator<Item = FindingKey> {
        self.aliases.iter().map(|id| FindingKey::new(id, self.kind, &self.package))
    }

    pub(super) fn is_about(&self, id: &str) -> bool {
        self.ids().any(|own| own.eq_ignore_ascii_case(id))
    }

    /// Returns the severity for ranking. A missing rating must not hide a known attack.
    pub(super) fn ranked_severity(&self) -> SeverityRank {
        let is_unrated = self.severity == SeverityRank::Unknown;
        if is_unrated && self.is_attacked() { SeverityRank::Critical } else { self.severity }
    }

    pub(super) const fn is_attacked(&self) -> bool {
        self.is_exploited || self.is_malicious
    }

    pub(super) fn urgency(&self, is_running: bool) -> Urgency {
        let (is_exploited, is_fixable) = (self.is_attacked(), self.is_fixable());
        Urgency { severity: self.severity, is_exploited, is_fixable, is_running }
    }

    /// Returns the key of the row for this package version.
    pub(super) fn upgrade_key(&self) -> String {
        format!("{}/{}@{}", self.kind.as_str(), self.package, self.version)
    }

    /// Returns the key of the row for this finding, without the asset.
    pub(super) fn finding_key(&self) -> String {
        format!("{} {}", self.id, self.upgrade_key())
    }

    pub(super) fn priority(&self, is_running: bool) -> Priority {
        let (is_attacked, severity) = (self.is_attacked(), self.ranked_severity());
        Priority { is_attacked, is_running, severity, epss: self.epss }
    }

    /// Returns true if this record has a fix that is later than the version `other`.
    pub(super) fn is_fixed_after(&self, other: &str) -> bool {
        !self.fixed_in.is_empty()
            && (other.is_empty() || compare(&self.scheme, &self.fixed_in, other).is_gt())
    }

    /// Returns the path of one of the packages that have this record in an asset.
    pub(super) fn path_in<'a>(&self, matches: &'a Matches, copy: usize) -> Option<&'a str> {
        let all = stated(&matches.findings, &matches.suppressed);
        let mut same =
            all.filter(|it| it.0.vulnerability == self.advisory && Self::new(*it) == *self);
        same.nth(copy).map(|(finding, _)| finding.path.as_str())
    }
}

/// Compares two versions. Versions that are invalid in the scheme are compared as text.
fn compare(scheme: &str, a: &str, b: &str) -> Ordering {
    scheme.parse().unwrap_or(Scheme::Fuzzy).compare(a, b).unwrap_or_else(|_| a.cmp(b))
}
