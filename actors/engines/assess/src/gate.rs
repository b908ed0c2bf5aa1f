//! A *gate* is what a caller asks to enforce: thresholds, a policy, or both. [`Gate::decide`] is the
//! only place that decides whether assets pass. See `docs/decisions/066-one-gate.md`.

use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::enrichment::{KEV_MISSING, RATINGS_MISSING};
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::{NOTHING_TO_CHECK, NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_artifact::unidentified::UnidentifiedKind;
use kedge_policy::{Action, Evaluation};

/// In [`Gate::accepted`], stands for every code.
pub const ALL_GAPS: &str = "all";

/// The part of a finding that a gate reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rating {
    severity: SeverityRank,
    is_known_exploited: bool,
    /// Whether the finding's own feed has rated it, so that no other feed changes the severity.
    is_final: bool,
}

impl Rating {
    #[must_use]
    pub const fn new(severity: SeverityRank, is_known_exploited: bool) -> Self {
        Self { severity: severity.ranked(is_known_exploited), is_known_exploited, is_final: false }
    }

    /// Returns the severity that thresholds and filters compare.
    #[must_use]
    pub const fn severity(self) -> SeverityRank {
        self.severity
    }
}

impl From<&Finding> for Rating {
    fn from(finding: &Finding) -> Self {
        let own = finding.severities.first().filter(|rating| rating.source == finding.driver);
        let is_rated = own.is_some() && finding.severity != SeverityRank::Unknown;

        let rating = Self::new(finding.ranked_severity(), finding.kev.is_some());
        Self { is_final: is_rated || finding.cves.is_empty(), ..rating }
    }
}

/// The findings that fail a gate regardless of a policy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Threshold {
    /// The lowest severity that fails.
    pub severity: Option<SeverityRank>,
    pub known_exploited: bool,
}

impl Threshold {
    #[must_use]
    pub const fn is_set(self) -> bool {
        self.severity.is_some() || self.known_exploited
    }

    #[must_use]
    pub fn blocks(self, finding: impl Into<Rating>) -> bool {
        let rating = finding.into();
        self.is_reached_by(rating) || self.known_exploited && rating.is_known_exploited
    }

    fn is_reached_by(self, rating: Rating) -> bool {
        self.severity.is_some_and(|least| rating.severity >= least)
    }

    /// Returns true if the KEV catalog can change the result. An unrated finding in it is critical.
    pub fn needs_kev(self, findings: impl IntoIterator<Item = Rating>) -> bool {
        let is_unrated = |rating: Rating| rating.severity == SeverityRank::Unknown;
        self.known_exploited || self.severity.is_some() && findings.into_iter().any(is_unrated)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Gate {
    pub threshold: Threshold,
    pub secrets: bool,
    /// The kinds of unidentified software that fail.
    pub unidentified: Vec<UnidentifiedKind>,
    /// The mildest action of a policy that fails.
    pub policy: Option<Action>,
    /// The codes of the gaps that do not prevent a pass.
    pub accepted: Vec<String>,
}

/// What is known about one asset. A gate reads only the fields that it is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evidence {
    /// The findings that no waiver suppresses.
    pub findings: Vec<Rating>,
    pub secret_count: usize,
    /// The names of the unidentified software of the gate's kinds.
    pub unidentified: Vec<String>,
    /// The final action of the policy. `None` if the asset was not evaluated.
    pub action: Option<Action>,
    /// The gaps that can hide a secret or an executable.
    pub content_gaps: Vec<NotChecked>,
    /// The gaps that can hide a finding.
    pub finding_gaps: Vec<NotChecked>,
    /// The gaps that can hide a reason for a stricter action.
    pub verdict_gaps: Vec<NotChecked>,
}

impl From<&Evaluation> for Evidence {
    fn from(evaluation: &Evaluation) -> Self {
        Self {
            action: Some(evaluation.final_action),
            verdict_gaps: evaluation.not_checked(),
            ..Self::default()
        }
    }
}

/// Why a gate has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GateReason {
    Severity { least: SeverityRank, count: usize },
    KnownExploited { count: usize },
    Secrets { count: usize },
    Policy { action: Action },
    Unidentified { names: Vec<String> },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GateResult {
    Passed,
    /// `gaps` may hide further reasons.
    Failed {
        reasons: Vec<GateReason>,
        gaps: Vec<NotChecked>,
    },
    /// Nothing fails the gate, but the gaps may hide something that does.
    Incomplete {
        gaps: Vec<NotChecked>,
    },
}

impl Gate {
    /// Returns the gate of a policy check: a stop fails, and no gap is accepted.
    #[must_use]
    pub fn of_policy() -> Self {
        Self { policy: Some(Action::Stop), ..Self::default() }
    }

    /// Returns false if the gate enforces nothing.
    #[must_use]
    pub const fn is_set(&self) -> bool {
        self.threshold.is_set() || self.reads_contents() || self.policy.is_some()
    }

    /// Returns true if the gate needs complete vulnerability data, apart from its policy.
    #[must_use]
    pub fn reads_feeds(&self) -> bool {
        self.threshold.is_set() || self.unidentified.contains(&UnidentifiedKind::Package)
    }

    const fn reads_contents(&self) -> bool {
        self.secrets || !self.unidentified.is_empty()
    }

    #[must_use]
    pub fn accepts(&self, code: &str) -> bool {
        self.accepted.iter().any(|accepted| accepted == ALL_GAPS || accepted == code)
    }

    /// Decides whether all assets pass. An empty list is incomplete.
    #[must_use]
    pub fn decide(&self, assets: &[Evidence]) -> GateResult {
        let reasons = self.reasons(assets);

        let mut gaps: Vec<NotChecked> = Vec::new();
        for gap in assets.iter().flat_map(|asset| self.gaps(asset)) {
            if !gaps.contains(&gap) {
                gaps.push(gap);
            }
        }
        if assets.is_empty() && self.is_set() {
            gaps = nothing_to_check("there is no image, source or SBOM to check; add one");
        }
        gaps.retain(|gap| !self.accepts(&gap.code));

        if !reasons.is_empty() {
            GateResult::Failed { reasons, gaps }
        } else if !gaps.is_empty() {
            GateResult::Incomplete { gaps }
        } else {
            GateResult::Passed
        }
    }

    fn reasons(&self, assets: &[Evidence]) -> Vec<GateReason> {
        let findings = || assets.iter().flat_map(|asset| &asset.findings);
        let mut reasons = Vec::new();

        let count = findings().filter(|rating| self.threshold.is_reached_by(**rating)).count();
        if let Some(least) = self.threshold.severity.filter(|_| count > 0) {
            reasons.push(GateReason::Severity { least, count });
        }

        let count = findings().filter(|rating| rating.is_known_exploited).count();
        if self.threshold.known_exploited && count > 0 {
            reasons.push(GateReason::KnownExploited { count });
        }

        let count = assets.iter().map(|asset| asset.secret_count).sum();
        if self.secrets && count > 0 {
            reasons.push(GateReason::Secrets { count });
        }

        let strictest = assets.iter().filter_map(|asset| asset.action).max();
        if let Some((action, least)) = strictest.zip(self.policy)
            && action >= least
        {
            reasons.push(GateReason::Policy { action });
        }

        let names: Vec<String> = assets.iter().flat_map(|it| it.unidentified.clone()).collect();
        if !self.unidentified.is_empty() && !names.is_empty() {
            reasons.push(GateReason::Unidentified { names });
        }
        reasons
    }

    /// Returns one gap for each code that could hide a reason.
    fn gaps(&self, asset: &Evidence) -> Vec<NotChecked> {
        let mut candidates: Vec<&NotChecked> = Vec::new();
        if self.reads_feeds() {
            let needs_kev = self.threshold.needs_kev(asset.findings.iter().copied());
            let needs_ratings = self.threshold.severity.is_some()
                && asset.findings.iter().any(|rating| !rating.is_final);

            candidates.extend(asset.finding_gaps.iter().filter(|gap| match gap.code.as_str() {
                KEV_MISSING => needs_kev,
                RATINGS_MISSING => needs_ratings,
                _ => true,
            }));
        }
        if self.reads_contents() {
            candidates.extend(&asset.content_gaps);
        }
        if self.policy.is_some() {
            candidates.extend(&asset.verdict_gaps);
        }

        let mut gaps: Vec<NotChecked> = Vec::new();
        for candidate in candidates {
            if gaps.iter().all(|gap| gap.code != candidate.code) {
                gaps.push(candidate.clone());
            }
        }

        if self.policy.is_some() && asset.action.is_none() && asset.verdict_gaps.is_empty() {
            gaps.extend(nothing_to_check(
                "an asset has no verdict; add it, and wait for its analysis",
            ));
        }
        gaps
    }
}

fn nothing_to_check(message: &str) -> Vec<NotChecked> {
    not_checked([&Problem::error(NOTHING_TO_CHECK, "", message)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gaps(code: &str) -> Vec<NotChecked> {
        not_checked([&Problem::error(code, "", "why")])
    }

    fn fail_on(severity: SeverityRank) -> Gate {
        let threshold = Threshold { severity: Some(severity), known_exploited: false };
        Gate { threshold, ..Gate::default() }
    }

    fn with_finding(severity: SeverityRank, is_known_exploited: bool) -> Evidence {
        Evidence {
            findings: vec![Rating::new(severity, is_known_exploited)],
            ..Evidence::default()
        }
    }

    fn codes(result: &GateResult) -> Vec<&str> {
        let GateResult::Incomplete { gaps } = result else { panic!("{result:?}") };
        gaps.iter().map(|gap| gap.code.as_str()).collect()
    }

    #[test]
    fn an_empty_list_is_incomplete() {
        assert_eq!(codes(&fail_on(SeverityRank::High).decide(&[])), [NOTHING_TO_CHECK]);
        assert_eq!(codes(&Gate::of_policy().decide(&[])), [NOTHING_TO_CHECK]);
    }

    #[test]
    fn an_asset_without_a_verdict_does_not_pass_a_policy() {
        assert_eq!(codes(&Gate::of_policy().decide(&[Evidence::default()])), [NOTHING_TO_CHECK]);
    }

    #[test]
    fn an_unrated_finding_is_critical_only_if_it_is_known_exploited() {
        let gate = fail_on(SeverityRank::Critical);
        let reasons = vec![GateReason::Severity { least: SeverityRank::Critical, count: 1 }];

        let exploited = gate.decide(&[with_finding(SeverityRank::Unknown, true)]);
        assert_eq!(exploited, GateResult::Failed { reasons, gaps: Vec::new() });
        assert_eq!(gate.decide(&[with_finding(SeverityRank::Unknown, false)]), GateResult::Passed);
        assert_eq!(gate.decide(&[with_finding(SeverityRank::Medium, true)]), GateResult::Passed);
    }

    #[test]
    fn a_severity_gate_needs_the_kev_catalog_only_for_unrated_findings() {
        let decide = |severity| {
            let asset =
                Evidence { finding_gaps: gaps(KEV_MISSING), ..with_finding(severity, false) };
            fail_on(SeverityRank::High).decide(&[asset])
        };

        assert_eq!(decide(SeverityRank::Low), GateResult::Passed);
        assert_eq!(codes(&decide(SeverityRank::Unknown)), [KEV_MISSING]);
    }

    #[test]
    fn each_gate_counts_only_the_gaps_that_concern_it() {
        let assets = [Evidence {
            action: Some(Action::Go),
            content_gaps: gaps("content"),
            finding_gaps: gaps("finding"),
            verdict_gaps: gaps("verdict"),
            ..Evidence::default()
        }];

        assert_eq!(codes(&Gate { secrets: true, ..Gate::default() }.decide(&assets)), ["content"]);
        assert_eq!(codes(&fail_on(SeverityRank::Low).decide(&assets)), ["finding"]);
        assert_eq!(codes(&Gate::of_policy().decide(&assets)), ["verdict"]);
    }

    /// Returns every combination of a few flags.
    fn gates() -> Vec<Gate> {
        let mut gates = Vec::new();
        for severity in [None, Some(SeverityRank::High), Some(SeverityRank::Unknown)] {
            for policy in [None, Some(Action::Stop), Some(Action::Warn)] {
                for bits in 0..8 {
                    gates.push(Gate {
                        threshold: Threshold { severity, known_exploited: bits & 1 != 0 },
                        secrets: bits & 2 != 0,
                        unidentified: Vec::new(),
                        policy,
                        accepted: Vec::from_iter((bits & 4 != 0).then(|| ALL_GAPS.to_owned())),
                    });
                }
            }
        }
        gates
    }

    fn is_at_least_as_strict(gate: &Gate, other: &Gate) -> bool {
        fn covers<T: Ord>(least: Option<T>, other: Option<T>) -> bool {
            other.is_none_or(|other| least.is_some_and(|least| least <= other))
        }

        covers(gate.threshold.severity, other.threshold.severity)
            && covers(gate.policy, other.policy)
            && gate.threshold.known_exploited >= other.threshold.known_exploited
            && gate.secrets >= other.secrets
            && gate.accepted.len() <= other.accepted.len()
    }

    #[test]
    fn a_stricter_gate_never_passes_what_a_milder_one_stops() {
        let mut assets = vec![
            Evidence { secret_count: 1, ..Evidence::default() },
            Evidence { content_gaps: gaps("content"), ..Evidence::default() },
            Evidence { action: Some(Action::Warn), ..Evidence::default() },
        ];
        for severity in SeverityRank::ALL {
            assets.push(with_finding(severity, true));
            assets.push(Evidence {
                finding_gaps: gaps(KEV_MISSING),
                ..with_finding(severity, false)
            });
        }

        let gates = gates();
        for asset in assets {
            let asset = [Evidence { action: asset.action.or(Some(Action::Go)), ..asset }];
            let (passing, stopping): (Vec<&Gate>, Vec<&Gate>) =
                gates.iter().partition(|gate| gate.decide(&asset) == GateResult::Passed);

            for strict in passing {
                let milder = stopping.iter().find(|mild| is_at_least_as_strict(strict, mild));
                assert_eq!(milder, None, "{strict:?} passes {asset:?}");
            }
        }
    }

    #[test]
    fn missing_ratings_matter_only_if_a_severity_can_change_the_result() {
        let unrated = Evidence {
            finding_gaps: gaps(RATINGS_MISSING),
            ..with_finding(SeverityRank::Unknown, false)
        };
        let all_waived = Evidence { findings: Vec::new(), ..unrated.clone() };
        let rating = Rating { is_final: true, ..Rating::new(SeverityRank::Low, false) };
        let others_rated = Evidence { findings: vec![rating], ..unrated.clone() };

        let by_severity = fail_on(SeverityRank::High);
        assert_eq!(codes(&by_severity.decide(std::slice::from_ref(&unrated))), [RATINGS_MISSING]);
        assert_eq!(by_severity.decide(&[all_waived, others_rated]), GateResult::Passed);

        let threshold = Threshold { severity: None, known_exploited: true };
        assert_eq!(Gate { threshold, ..Gate::default() }.decide(&[unrated]), GateResult::Passed);
    }
}
