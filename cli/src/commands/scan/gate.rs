//! Turns a scan result into an exit code, and reports the result of the gate.

use super::accepted::path_of;
use super::render::Outcome;
use super::{ScanArgs, document, summary};
use crate::exit::{Exit, Failure};
use crate::{Session, text};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::time::Timestamp;
use kedge_artifact::unidentified::Unidentified;
use kedge_policy::evaluation::FinalReason;
use kedge_policy::{Action, Evaluation};

/// The expiry that a hint proposes for an accepted gap.
const PROPOSED_ACCEPTANCE_MS: i64 = 90 * 86_400_000;

/// Applies the CI gates and returns the exit code. `rejected` fails `--fail-on-unidentified`.
pub(super) fn apply(
    session: &Session,
    args: &ScanArgs,
    outcome: &Outcome<'_>,
    rejected: &[Unidentified<'_>],
) -> Result<Exit, Failure> {
    let has_vulnerability_gate =
        args.fail_on.is_some() || args.fail_on_kev || args.fail_on_policy.is_some();
    if !has_vulnerability_gate && !args.has_content_gate() {
        return Ok(Exit::Ok);
    }

    let mut failed = failures(args, outcome);
    if !rejected.is_empty() {
        failed.push(format!("unidentified software: {}", summary::unidentified_names(rejected)));
    }
    if !failed.is_empty() {
        session.ui.note(&format!("gate failed: {}", failed.join(", ")));
        return Ok(args.trivy.failed_gate());
    }

    let gaps = relevant_gaps(args, outcome);
    let checked = if args.prints_gaps() {
        args.accepted.check_printed_gaps(&gaps)
    } else {
        args.accepted.check_gaps(&gaps)
    };
    checked.inspect_err(|_| propose_acceptance(session, args, outcome))?;

    let findings = outcome.matches.findings.iter();
    let unrated = findings.filter(|it| it.severity == SeverityRank::Unknown).count();
    let mut line = format!("gate passed with {}", text::count(unrated, "unrated finding"));
    if let count @ 1.. = accepted_gap_count(args, outcome) {
        line += &format!(" and {}", text::count(count, "accepted gap"));
    }
    if args.fail_on.is_some() && unrated > 0 {
        line += "; --fail-on unknown counts unrated findings";
    }

    session.ui.note(&line);
    Ok(Exit::Ok)
}

/// A gap that does not concern the selected gates is not accepted.
fn accepted_gap_count(args: &ScanArgs, outcome: &Outcome<'_>) -> usize {
    let gaps = outcome.gaps.each.iter();
    let of_scan =
        gaps.filter(|gap| gap.excuse.is_some() || args.accepted.accepts(&gap.problem.code));
    let of_policy = outcome.gaps.of_policy.iter().filter(|gap| args.accepted.accepts(&gap.code));

    of_scan.count() + of_policy.count()
}

/// Returns the reason of each gate that fails.
fn failures(args: &ScanArgs, outcome: &Outcome<'_>) -> Vec<String> {
    let findings = &outcome.matches.findings;
    let noun = if outcome.changes.is_some() { "new finding" } else { "finding" };
    let mut failed = Vec::new();

    if let Some(least) = args.fail_on {
        let count = findings.iter().filter(|finding| finding.severity >= least).count();
        if count > 0 && least == SeverityRank::Unknown {
            failed.push(text::count(count, noun));
        } else if count > 0 {
            failed.push(format!("{} at or above {least}", text::count(count, noun)));
        }
    }

    let exploited = findings.iter().filter(|finding| finding.kev.is_some()).count();
    if args.fail_on_kev && exploited > 0 {
        failed.push(format!("{} known to be exploited", text::count(exploited, noun)));
    }

    let secrets = document::secrets(outcome.content).unwrap_or_default();
    if args.fail_on_secrets && !secrets.is_empty() {
        failed.push(text::count(secrets.len(), "secret"));
    }

    if let (Some(word), Some(policy)) = (&args.fail_on_policy, outcome.policy) {
        let least = Action::parse(word).unwrap_or(Action::Stop);
        if policy.final_action >= least {
            failed.push(format!("policy verdict is {}", policy.final_action.as_str()));
        }
    }
    failed
}

/// Returns the gaps without an excuse that could hide something from the selected gates.
fn relevant_gaps(args: &ScanArgs, outcome: &Outcome<'_>) -> Vec<NotChecked> {
    // An image on the policy's list of allowed images passes regardless of gaps.
    let by_rules =
        |policy: &Evaluation| policy.final_action_reason == FinalReason::PolicyEvaluation;
    let policy_gates = args.fail_on_policy.is_some() && outcome.policy.is_some_and(by_rules);

    if args.has_feed_gate() || policy_gates {
        return outcome.gaps.open();
    }

    // An unread file can hide a secret or an executable, but missing vulnerability data cannot.
    let open = outcome.gaps.open_problems().filter(|_| args.has_content_gate());
    not_checked(open.filter(|gap| !outcome.matches.problems.contains(gap)))
}

/// Shows the line that would accept the first gap in a file.
fn propose_acceptance(session: &Session, args: &ScanArgs, outcome: &Outcome<'_>) {
    let mut refused = outcome.gaps.open_problems().filter(|gap| !args.accepted.accepts(&gap.code));
    let Some(gap) = refused.find(|gap| path_of(&gap.place) != gap.place) else { return };

    // A pattern has no spaces, and `#` starts the reason.
    let path = globset::escape(path_of(&gap.place)).replace([' ', '#'], "?");
    let until = text::date(Timestamp(text::now().0 + PROPOSED_ACCEPTANCE_MS));
    session.ui.note("to accept one gap, add a line like this to .kedgeignore:");
    session.ui.note(&format!("  {} path={path} until={until}  # REASON", gap.code));
}
