//! Turns a scan result into an exit code.

use super::render::{self, Outcome};
use super::{ScanArgs, document};
use crate::exit::{Exit, Failure};
use crate::{Session, text};
use kedge_artifact::advisory::SeverityRank;
use kedge_policy::evaluation::FinalReason;
use kedge_policy::{Action, Evaluation};

/// Applies the CI gates and returns the exit code.
pub(super) fn apply(
    session: &Session,
    args: &ScanArgs,
    outcome: &Outcome<'_>,
) -> Result<Exit, Failure> {
    let findings = &outcome.matches.findings;
    let mut failed = Vec::new();
    if let Some(least) = args.fail_on {
        let count = findings.iter().filter(|finding| finding.severity >= least).count();
        if count > 0 && least == SeverityRank::Unknown {
            failed.push(text::count(count, "finding"));
        } else if count > 0 {
            failed.push(format!("{} at or above {least}", text::count(count, "finding")));
        }
    }
    let exploited = findings.iter().filter(|finding| finding.kev.is_some()).count();
    if args.fail_on_kev && exploited > 0 {
        failed.push(format!("{} known to be exploited", text::count(exploited, "finding")));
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
    if !failed.is_empty() {
        session.ui.note(&format!("gate failed: {}", failed.join(", ")));
        return Ok(args.trivy.failed_gate());
    }
    // An image on the policy's list of allowed images passes regardless of gaps.
    let by_rules =
        |policy: &Evaluation| policy.final_action_reason == FinalReason::PolicyEvaluation;
    let policy_gates = args.fail_on_policy.is_some() && outcome.policy.is_some_and(by_rules);
    if args.fail_on.is_some() || args.fail_on_kev || policy_gates {
        args.accepted.check_gaps(outcome.gaps)?;
    } else if args.fail_on_secrets {
        // Check only the gaps from reading the target: an unread file can hide a secret, but
        // missing vulnerability data cannot.
        args.accepted.check_gaps(&render::gaps_of_content(outcome.content))?;
    }

    let unrated = findings.iter().filter(|it| it.severity == SeverityRank::Unknown).count();
    if args.fail_on.is_some() && unrated > 0 {
        let unrated = text::count(unrated, "unrated finding");
        session.ui.note(&format!("gate passed with {unrated}; --fail-on unknown counts them"));
    }
    Ok(Exit::Ok)
}
