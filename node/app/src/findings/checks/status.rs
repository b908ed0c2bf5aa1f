//! The status of a check in Anchore's API. Clients of that API read only the status, and not the gaps.

use kedge_assess::{Evidence, Gate, GateResult};
use kedge_policy::evaluation::{EvaluationProblem, FEED_GAPS};
use kedge_policy::{Action, Evaluation};

/// Turns an incomplete verdict into a stop, unless the client reads the gaps itself.
pub(crate) fn fail_if_incomplete(evaluation: &mut Evaluation, allow_incomplete: Option<bool>) {
    if allow_incomplete == Some(true) {
        return;
    }
    let GateResult::Incomplete { gaps } = Gate::of_policy().decide(&[Evidence::from(&*evaluation)])
    else {
        return;
    };

    let problem = match gaps.iter().find(|gap| FEED_GAPS.contains(&gap.code.as_str())) {
        Some(gap) => EvaluationProblem::error(
            "FeedsNotSyncedError",
            format!(
                "vulnerability rules cannot be evaluated until a feed has data ({}); check \
                 'kedgectl feed status', wait with 'kedgectl system wait --feeds' and check again",
                gap.message
            ),
        ),
        None => EvaluationProblem::error(
            "EvidenceMissingError",
            format!(
                "the policy cannot be evaluated completely: {}; close the gap, or allowlist the \
                 finding 'evaluation_error' of each STOP rule that has it",
                gaps[0]
            ),
        ),
    };

    evaluation.passed = false;
    evaluation.final_action = Action::Stop;
    evaluation.problems.push(problem);
}
