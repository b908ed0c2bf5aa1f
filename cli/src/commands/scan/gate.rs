//! Collects the evidence for the gate of a scan, and reports the result of the gate.

use super::accepted::path_of;
use super::data::Query;
use super::gaps::Gaps;
use super::render::Outcome;
use super::reports::{GateReport, Violation};
use super::{ScanArgs, document, summary};
use crate::exit::{Exit, Failure};
use crate::limits::VIOLATIONS_MAX;
use crate::{Session, gate, text};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NOTHING_TO_CHECK, not_checked};
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;
use kedge_artifact::unidentified::Unidentified;
use kedge_assess::{Evidence, Gate, GateResult, Rating};
use kedge_feeds::age::DATA_OUTDATED;
use kedge_policy::evaluation::{FinalReason, PolicyFinding};
use kedge_policy::{Action, Evaluation};

/// The expiry that a hint proposes for an accepted gap.
const PROPOSED_ACCEPTANCE_MS: i64 = 90 * 86_400_000;

/// The results of a scan that its gate reads.
pub(super) struct ScanResults<'a> {
    pub(super) query: &'a Query<'a>,
    pub(super) matches: &'a Matches,
    pub(super) gaps: &'a Gaps,
    pub(super) evaluation: Option<&'a Evaluation>,
    /// The software that fails `--fail-on-unidentified`.
    pub(super) rejected: &'a [Unidentified<'a>],
    pub(super) has_baseline: bool,
}

impl ScanResults<'_> {
    /// Returns `None` if the scan has no gate.
    pub(super) fn decide(&self) -> Option<GateReport> {
        let gate = Some(self.query.args.gate()).filter(Gate::is_set)?;

        let result = gate.decide(&[self.evidence()]);
        let noun = if self.has_baseline { "new finding" } else { "finding" };
        Some(GateReport::new(result, noun, self.violations(&gate)))
    }

    fn evidence(&self) -> Evidence {
        let Self { query, matches, gaps, evaluation, rejected, .. } = *self;

        // An unread file can hide a secret or an executable, but missing vulnerability data cannot.
        let is_about_contents = |gap: &&Problem| {
            !matches.problems.contains(gap)
                && ![DATA_OUTDATED, NOTHING_TO_CHECK].contains(&&*gap.code)
        };

        let mut verdict_gaps =
            not_checked(gaps.open_problems().filter(|gap| self.affects_verdict(gap)));
        verdict_gaps.extend(gaps.of_policy.iter().cloned());

        Evidence {
            findings: matches.findings.iter().map(Rating::from).collect(),
            secret_count: document::secrets(query.content).map_or(0, |found| found.len()),
            unidentified: summary::unidentified_names(rejected),
            action: evaluation.map(|evaluation| evaluation.final_action),
            content_gaps: not_checked(gaps.open_problems().filter(is_about_contents)),
            finding_gaps: not_checked(gaps.open_problems()),
            verdict_gaps,
        }
    }

    /// The evaluation knows the gaps of the SBOM and its matches, but not those of the scan itself.
    fn affects_verdict(&self, gap: &Problem) -> bool {
        let Some((policy, evaluation)) = self.query.policy.zip(self.evaluation) else {
            return false;
        };

        if !self.query.content.notes.contains(gap) {
            return evaluation.not_checked.iter().flatten().any(|known| known.code == gap.code);
        }
        evaluation.final_action_reason == FinalReason::PolicyEvaluation
            && (gap.code != DATA_OUTDATED || policy.document().needs_advisories())
    }

    /// Returns what fails the gate, apart from the findings, which every report lists.
    fn violations(&self, gate: &Gate) -> Vec<Violation> {
        let secrets = document::secrets(self.query.content).filter(|_| gate.secrets);
        let secrets = secrets.into_iter().flatten().map(|secret| Violation {
            rule: format!("secret/{}", secret.rule),
            message: format!("secret {} in {}:{}", secret.rule, secret.path, secret.line),
            path: secret.path,
            line: secret.line,
        });

        let unidentified = self.rejected.iter().map(|item| Violation {
            rule: format!("unidentified/{}", item.kind.as_str()),
            message: format!("unidentified software: {}", item.name),
            path: item.path.to_owned(),
            line: 1,
        });

        let of_policy = self.evaluation.zip(gate.policy);
        let of_policy = of_policy.into_iter().flat_map(|(it, least)| policy_violations(it, least));

        secrets.chain(of_policy).chain(unidentified).take(VIOLATIONS_MAX).collect()
    }
}

fn policy_violations(evaluation: &Evaluation, least: Action) -> Vec<Violation> {
    let violation =
        |rule: String, message: String| Violation { rule, message, path: String::new(), line: 1 };

    match evaluation.final_action_reason {
        FinalReason::Allowlisted => Vec::new(),
        FinalReason::Denylisted => {
            let message = "the image is on the policy's list of denied images";
            vec![violation("policy/denied".to_owned(), message.to_owned())]
        }
        FinalReason::PolicyEvaluation => {
            let fails = |result: &&PolicyFinding| result.action >= least && !result.names_finding();
            let results = evaluation.findings.iter().filter(fails);
            results
                .map(|it| {
                    violation(format!("policy/{}/{}", it.gate, it.trigger), it.message.clone())
                })
                .collect()
        }
    }
}

/// Prints the result of the gate, and returns the exit status.
pub(super) fn exit(
    session: &Session,
    args: &ScanArgs,
    outcome: &Outcome<'_>,
) -> Result<Exit, Failure> {
    let Some(report) = outcome.gate else { return Ok(Exit::Ok) };

    match &report.result {
        GateResult::Passed => {
            session.ui.note(&passed_line(args, outcome));
            Ok(Exit::Ok)
        }
        GateResult::Failed { .. } => {
            session.ui.note(report.explanation.as_deref().unwrap_or_default());
            Ok(args.trivy.failed_gate())
        }
        GateResult::Incomplete { gaps } => {
            propose_acceptance(session, args, outcome);
            Err(if args.prints_gaps() {
                gate::incomplete(gaps, |gap| gap.code.clone())
            } else {
                gate::incomplete(gaps, ToString::to_string)
            })
        }
    }
}

fn passed_line(args: &ScanArgs, outcome: &Outcome<'_>) -> String {
    let findings = outcome.matches.findings.iter();
    let unrated = findings.filter(|it| it.severity == SeverityRank::Unknown).count();

    let mut line = format!("gate passed with {}", text::count(unrated, "unrated finding"));
    if let count @ 1.. = accepted_gap_count(&args.gate(), outcome.gaps) {
        line += &format!(" and {}", text::count(count, "accepted gap"));
    }
    if args.fail_on.is_some() && unrated > 0 {
        line += "; --fail-on unknown counts unrated findings";
    }
    line
}

/// A gap that does not concern the selected gates is not accepted.
fn accepted_gap_count(gate: &Gate, gaps: &Gaps) -> usize {
    let of_scan =
        gaps.each.iter().filter(|gap| gap.excuse.is_some() || gate.accepts(&gap.problem.code));
    let of_policy = gaps.of_policy.iter().filter(|gap| gate.accepts(&gap.code));

    of_scan.count() + of_policy.count()
}

/// Shows the line that would accept the first gap in a file.
fn propose_acceptance(session: &Session, args: &ScanArgs, outcome: &Outcome<'_>) {
    let gate = args.gate();
    let mut refused = outcome.gaps.open_problems().filter(|gap| !gate.accepts(&gap.code));
    let Some(gap) = refused.find(|gap| path_of(&gap.place) != gap.place) else { return };

    // A pattern has no spaces, and `#` starts the reason.
    let path = globset::escape(path_of(&gap.place)).replace([' ', '#'], "?");
    let until = text::date(Timestamp(text::now().0 + PROPOSED_ACCEPTANCE_MS));
    session.ui.note("to accept one gap, add a line like this to .kedgeignore:");
    session.ui.note(&format!("  {} path={path} until={until}  # REASON", gap.code));
}
