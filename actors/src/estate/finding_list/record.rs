//! Records: findings without the details of any one asset.
//!
//! A record has three parts, which change independently: the [`Match`] comes from the advisories, the
//! [`Adjustment`] from statements, and the scores from EPSS.

use kedge_artifact::advisory::{Epss, FixState, SeverityRank, Ssvc};
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::finding_identity::FindingIdentity;
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{Remark, Status};
use kedge_matcher::risk;
use kedge_model::first_seen::Urgency;
use kedge_policy::fingerprint::RuleInput;
use kedge_version::Scheme;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::ops::Deref;
use std::sync::Arc;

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
    /// In an older asset, while the current assets of its repository were checked and lack it.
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

/// A vulnerability in a package version.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Match {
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
    pub(super) cves: Vec<String>,
    /// The advisory's own aliases, if it also groups CVEs that do not identify it.
    erratum_aliases: Option<Box<[String]>>,
    /// See [`FindingIdentity::source`].
    source_package: Box<str>,
    pub(super) fix: FixState,
    pub fixed_versions: Vec<String>,
    pub(super) published: Option<Timestamp>,
    /// Label of the advisory's scope, such as `debian:12`.
    pub scope: String,
    /// Name of the version scheme.
    scheme: String,
    /// The bits of the CVSS base score.
    cvss: Option<u64>,
    pub(super) ssvc: Ssvc,
    /// When the vulnerability entered the KEV catalog.
    pub(super) listed_at: Option<Timestamp>,
    /// See [`RuleInput::match_hash`].
    rule_hash: u64,
}

/// The state of a match after the matching rules and the statements.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Adjustment {
    pub(super) state: State,
    reason: String,
    /// The status of a statement that leaves the finding open.
    statement: Option<Status>,
    source: Option<Source>,
}

/// Identifies the statement that closes a finding.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Source {
    pub(super) document: String,
    pub(super) at: Option<Timestamp>,
    pub(super) status: Status,
}

/// A match, shared by the assets in which it has the same state. The derived order breaks ties in
/// lists, so that all nodes return the same pages.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record {
    pub(super) matched: Arc<Match>,
    pub state: State,
    /// Why the finding is not open.
    pub reason: String,
    statement: Option<Status>,
    pub(super) source: Option<Source>,
    pub(super) epss: Option<u32>,
    epss_percentages: Option<[u8; 2]>,
    /// Risk score, multiplied by 10.
    pub(super) risk: u32,
}

impl Deref for Record {
    type Target = Match;

    fn deref(&self) -> &Match {
        &self.matched
    }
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

impl Adjustment {
    /// `suppression` has the code of the rule and the reason.
    pub(super) fn new(remark: Option<&Remark>, suppression: Option<(&str, &str)>) -> Self {
        let Some((rule, reason)) = suppression else {
            let statement = remark.map(|remark| remark.status);
            return Self { state: State::Open, reason: String::new(), statement, source: None };
        };

        let state = State::of_rule(rule);
        let closing = remark.filter(|_| state != State::Suppressed);
        let source = closing.map(|it| Source {
            document: it.document.clone(),
            at: it.at,
            status: it.status,
        });
        Self { state, reason: reason.to_owned(), statement: None, source }
    }

    pub(super) fn of((finding, suppressed): Stated<'_>) -> Self {
        Self::new(finding.vex.as_ref(), suppressed.map(|it| (&*it.rule, &*it.reason)))
    }
}

impl Record {
    pub(super) fn new(stated: Stated<'_>) -> Self {
        let (finding, _) = stated;
        Self::rated(Arc::new(Match::of(finding)), Adjustment::of(stated), finding.epss)
    }

    pub(super) fn rated(matched: Arc<Match>, adjustment: Adjustment, epss: Option<Epss>) -> Self {
        let risk = risk::score(&risk::Facts {
            severity: matched.severity,
            cvss: matched.cvss.map(f64::from_bits),
            epss: epss.map(|epss| epss.score),
            is_exploited: matched.is_exploited,
            has_fix: matched.is_fixable(),
        });

        let Adjustment { state, reason, statement, source } = adjustment;
        Self {
            matched,
            state,
            reason,
            statement,
            source,
            epss: epss.map(|epss| (epss.score * EPSS_SCALE).round() as u32),
            epss_percentages: epss.map(|epss| epss.percentages()),
            risk: (risk.score * 10.0).round() as u32,
        }
    }

    pub(super) fn adjustment(&self) -> Adjustment {
        Adjustment {
            state: self.state,
            reason: self.reason.clone(),
            statement: self.statement,
            source: self.source.clone(),
        }
    }

    pub(super) fn rule_input(&self) -> RuleInput {
        let Self { matched, statement, epss_percentages, .. } = self;
        RuleInput { match_hash: matched.rule_hash, statement: *statement, epss: *epss_percentages }
    }

    /// Returns the probability of exploitation, from 0 to 1.
    #[must_use]
    pub fn epss(&self) -> Option<f64> {
        self.epss.map(|scaled| f64::from(scaled) / EPSS_SCALE)
    }

    /// Returns the path of one of the packages that have this record in an asset.
    pub(super) fn path_in<'a>(&self, matches: &'a Matches, copy: usize) -> Option<&'a str> {
        let all = stated(&matches.findings, &matches.suppressed);
        let mut same =
            all.filter(|it| it.0.vulnerability == self.advisory && Self::new(*it) == *self);
        same.nth(copy).map(|(finding, _)| finding.path.as_str())
    }
}

impl Match {
    pub(super) fn of(finding: &Finding) -> Self {
        let id = finding.display_id();
        let ids = finding.aliases.iter().chain(&finding.cves).chain([&finding.vulnerability]);
        let mut aliases: Vec<String> = ids.filter(|other| *other != id).cloned().collect();
        aliases.sort_unstable();
        aliases.dedup();

        let is_grouped =
            |cve: &String| *cve != finding.vulnerability && !finding.aliases.contains(cve);
        let source = finding.identity().source;
        let has_source = finding.package_kind.is_os() && source != finding.package_name;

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
            cves: finding.cves.clone(),
            erratum_aliases: finding
                .cves
                .iter()
                .any(is_grouped)
                .then(|| finding.aliases.as_slice().into()),
            source_package: if has_source { source.into() } else { Box::default() },
            fix: finding.fix.state,
            fixed_versions: finding.fix.versions.clone(),
            published: finding.published,
            scope: finding.scope.label(),
            scheme: scheme.clone(),
            cvss: risk::Facts::of(finding).cvss.map(f64::to_bits),
            ssvc: finding.ssvc,
            listed_at: finding.kev.as_ref().map(|kev| kev.added),
            rule_hash: RuleInput::match_hash(finding),
        }
    }

    pub(super) fn is_fixable(&self) -> bool {
        self.fix == FixState::Fixed
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(&self.aliases)
    }

    /// Returns the sorted IDs by which a statement is about the whole vulnerability.
    pub(super) fn identifying_ids(&self) -> Vec<String> {
        let mut ids: Vec<String> = match &self.erratum_aliases {
            Some(aliases) => aliases.iter().chain([&self.advisory]).cloned().collect(),
            None => self.ids().cloned().collect(),
        };
        ids.sort_unstable();
        ids
    }

    pub(super) fn identity(&self) -> FindingIdentity<'_> {
        FindingIdentity {
            advisory: &self.advisory,
            aliases: self.erratum_aliases.as_deref().unwrap_or(&self.aliases),
            cves: &self.cves,
            kind: self.kind,
            package: &self.package,
            source: &self.source_package,
        }
    }

    pub(super) fn is_about(&self, id: &str) -> bool {
        self.ids().any(|own| own.eq_ignore_ascii_case(id))
    }

    pub(super) const fn ranked_severity(&self) -> SeverityRank {
        self.severity.ranked(self.is_attacked())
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

    /// Returns true if this record has a fix that is later than the version `other`.
    pub(super) fn is_fixed_after(&self, other: &str) -> bool {
        !self.fixed_in.is_empty()
            && (other.is_empty() || compare(&self.scheme, &self.fixed_in, other).is_gt())
    }
}

/// Compares two versions. Versions that are invalid in the scheme are compared as text.
fn compare(scheme: &str, a: &str, b: &str) -> Ordering {
    scheme.parse().unwrap_or(Scheme::Fuzzy).compare(a, b).unwrap_or_else(|_| a.cmp(b))
}
