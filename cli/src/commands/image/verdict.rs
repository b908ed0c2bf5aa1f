//! `image check` and `image fix`.

use super::{find_named, first_sync};
use crate::Session;
use crate::commands::fix::{self, PlanFlags};
use crate::commands::scan::render::action_cell;
use crate::environment;
use crate::exit::{Exit, Failure};
use crate::not_checked::{AllowedGaps, from_api, repeats_gap};
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::text;
use clap::Args;
use kedge_api::anchore::checks::{
    CheckQuery, FinalActionReason, GetImagePolicyCheckByDigest, PolicyAction, PolicyEvaluation,
    PolicyEvaluationFinding, PolicyEvaluationResult, PolicyStatus,
};
use kedge_api::kedge::fix_plan::{FixPlanQuery, GetImageFixPlan};
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::reference::Reference;

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Image tag or digest
    image: String,
    /// List the policy findings
    #[arg(long)]
    detail: bool,
    /// List previous verdicts and the inputs that changed for each
    #[arg(long, conflicts_with = "detail")]
    history: bool,
    /// Policy ID (default: the active policy)
    #[arg(long, value_name = "ID")]
    policy: Option<String>,
    /// Tag to evaluate the image under
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    /// Exit with code 2 if the image fails the policy
    #[arg(long, alias = "fail-based-on-results")]
    gate: bool,
    #[command(flatten)]
    accepted: AllowedGaps,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct FixArgs {
    /// Image tag or digest
    image: String,
    /// Tag to evaluate the image under
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    #[command(flatten)]
    flags: PlanFlags,
}

pub(crate) async fn fix(session: &Session, args: FixArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let (image, name) = find_named(session, &client, &args.image).await?;
    let first = image.image_detail.first().map(|detail| detail.full_tag.clone());
    let tag = args.tag.unwrap_or_else(|| tag_to_evaluate(&name, &first));
    let request = plan_request(image.image_digest.to_string(), tag, args.flags.policy.clone());
    fix::show(session, &args.flags, client.call(request)).await
}

fn plan_request(image_digest: String, tag: String, policy_id: Option<String>) -> GetImageFixPlan {
    let tag = Some(tag).filter(|tag| !tag.is_empty());
    GetImageFixPlan { image_digest, query: FixPlanQuery { tag, policy_id } }
}

pub(crate) async fn run(session: &Session, args: CheckArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let (image, name) = find_named(session, &client, &args.image).await?;
    let tag = match &args.tag {
        Some(tag) => tag.clone(),
        None => tag_to_evaluate(&name, &image.image_detail.first().map(|d| d.full_tag.clone())),
    };
    let query = CheckQuery {
        tag: tag.clone(),
        detail: Some(args.detail),
        history: args.history.then_some(true),
        policy_id: args.policy.clone(),
        kedge_allow_incomplete: Some(true),
        interactive: None,
        base_digest: None,
    };
    let stage = session.ui.stage("Evaluating");
    let image_digest = image.image_digest.to_string();
    let evaluation = client.call(GetImagePolicyCheckByDigest { image_digest, query }).await?;
    drop(stage);
    let Some(result) = evaluation.evaluations.first() else {
        return Err(Failure::error("the node returned no evaluation"));
    };
    if args.detail {
        let findings = result.details.as_ref().map_or(&[][..], |details| &details.findings);
        args.output.list(session.out, "PolicyFindingList", findings, &columns())?;
        session.ui.note(&headline(&evaluation, result));
    } else if args.history {
        let (rows, columns) = (&evaluation.evaluations, history_columns());
        args.output.list(session.out, "PolicyEvaluationResultList", rows, &columns)?;
    } else {
        show(session, &args.output, &evaluation, result)?;
    }
    let gaps = gaps(result);
    for problem in result.evaluation_problems.iter().filter(|it| !repeats_gap(&it.details, &gaps)) {
        session.ui.warn(&format!("{}: {}", problem.problem_type, problem.details));
    }
    for gap in &gaps {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    first_sync::warn(session, &client, &gaps).await;
    if result.status == PolicyStatus::Fail && !args.history && args.output.has_table() {
        let mut command = vec!["image", "fix", &args.image];
        command.extend(args.tag.iter().flat_map(|tag| ["--tag", tag]));
        command.extend(args.policy.iter().flat_map(|id| ["--policy", id]));
        let request = plan_request(image.image_digest.to_string(), tag, args.policy.clone());
        fix::suggest(session, &command, client.call(request)).await;
    }
    if !environment::is_gate_enabled(args.gate)? {
        return Ok(Exit::Ok);
    }
    if result.status == PolicyStatus::Fail {
        return Ok(Exit::GateFailed);
    }
    args.accepted.check_gaps(&gaps).map(|()| Exit::Ok)
}

/// Returns the gaps of a verdict. Nodes that run the first kedge release report gaps only as
/// problems.
fn gaps(result: &PolicyEvaluationResult) -> Vec<NotChecked> {
    if let Some(gaps) = &result.kedge_not_checked {
        return from_api(gaps.clone());
    }
    if result.final_action_reason != FinalActionReason::PolicyEvaluation {
        return Vec::new();
    }
    let problems = result.evaluation_problems.iter();
    kedge_policy::evaluation::gaps_of(
        problems.map(|p| (p.problem_type.as_str(), p.details.as_str())),
    )
}

/// Returns the tag from the command line, or else the image's first tag.
fn tag_to_evaluate(typed: &str, first: &Option<String>) -> String {
    // A bare digest parses as a reference with the repository `sha256`.
    let typed: Option<Reference> = typed.parse().ok().filter(|_| !typed.starts_with("sha256:"));
    let typed = typed.and_then(|reference| {
        let tag = reference.tag.as_ref().filter(|_| reference.digest.is_none())?;
        Some(format!("{}:{tag}", reference.name()))
    });
    typed.or_else(|| first.clone()).unwrap_or_default()
}

const fn status(status: PolicyStatus) -> &'static str {
    match status {
        PolicyStatus::Pass => "pass",
        PolicyStatus::Fail => "fail",
    }
}

const fn action(action: PolicyAction) -> &'static str {
    match action {
        PolicyAction::Go => "go",
        PolicyAction::Warn => "warn",
        PolicyAction::Stop => "stop",
    }
}

fn headline(evaluation: &PolicyEvaluation, result: &PolicyEvaluationResult) -> String {
    format!(
        "evaluation {} ({}), policy {}, tag {}, evaluated {}",
        status(result.status),
        action(result.final_action),
        evaluation.policy_id,
        evaluation.evaluated_tag,
        text::age(result.evaluation_time)
    )
}

fn show(
    session: &Session,
    output: &ListOutput,
    evaluation: &PolicyEvaluation,
    result: &PolicyEvaluationResult,
) -> Result<(), Failure> {
    let reason = match result.final_action_reason {
        FinalActionReason::PolicyEvaluation => "policy evaluation",
        FinalActionReason::Allowlisted => "on the list of allowed images",
        FinalActionReason::Denylisted => "on the list of denied images",
    };
    let facts = vec![
        ("evaluation", action_cell(status(result.status))),
        ("action", action_cell(action(result.final_action))),
        ("reason", reason.into()),
        ("findings", result.number_of_findings.to_string().into()),
        ("policy", evaluation.policy_id.as_str().into()),
        ("tag", evaluation.evaluated_tag.as_str().into()),
        ("digest", evaluation.image_digest.to_string().into()),
        ("evaluated", text::age(result.evaluation_time).into()),
    ];
    output.object(session.out, "PolicyEvaluation", evaluation, facts)
}

fn columns() -> [Column<PolicyEvaluationFinding>; 7] {
    [
        column("ACTION", |row| action_cell(action(row.action))),
        whole("GATE", |row| row.gate.as_str().into()),
        whole("TRIGGER", |row| row.trigger.as_str().into()),
        wraps("CHECK", |row| row.message.as_str().into()),
        wraps("ALLOWLIST", |row| {
            row.allowlist_match.as_ref().map_or("", |entry| entry.name.as_str()).into()
        }),
        wide("TRIGGER ID", |row| row.trigger_id.as_str().into()),
        wide("RECOMMENDATION", |row| row.recommendation.as_str().into()),
    ]
}

fn history_columns() -> [Column<PolicyEvaluationResult>; 5] {
    [
        whole("EVALUATED", |row| row.evaluation_time.to_string().into()),
        column("EVALUATION", |row| action_cell(status(row.status))),
        column("ACTION", |row| action_cell(action(row.final_action))),
        column("FINDINGS", |row| row.number_of_findings.to_string().into()),
        wraps("CHANGED", |row| row.kedge_changed.as_deref().unwrap_or_default().join(", ").into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::tag_to_evaluate;

    #[test]
    fn the_given_tag_is_evaluated() {
        let first = Some("q.io/a:1".to_owned());
        assert_eq!(tag_to_evaluate("q.io/a:2", &first), "q.io/a:2");
        let digest = format!("sha256:{}", "0".repeat(64));
        assert_eq!(tag_to_evaluate(&format!("q.io/a@{digest}"), &first), "q.io/a:1");
        assert_eq!(tag_to_evaluate(&digest, &first), "q.io/a:1");
    }
}
