//! `image check` and `image fix`.

use super::baseline::{Comparison, FormerIds, former_ids};
use super::names::{is_foreign, name_to_evaluate};
use super::tag::{GatedImage, GatedImages};
use super::{find_named, first_sync};
use crate::Session;
use crate::anchorectl;
use crate::commands::fix_plan::{self, PlanFlags};
use crate::commands::policy;
use crate::commands::scan::render::action_cell;
use crate::environment;
use crate::exit::{Exit, Failure};
use crate::gate::{self, AllowedGaps};
use crate::not_checked::{from_api_or_unknown, repeats_gap};
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::output::table::{Cell, plain};
use crate::text;
use clap::Args;
use kedge_api::anchore::checks::{
    CheckQuery, FinalActionReason, GetImagePolicyCheckByDigest, PolicyAction, PolicyEvaluation,
    PolicyEvaluationFinding, PolicyEvaluationProblem, PolicyEvaluationResult, PolicyStatus,
};
use kedge_api::anchore::images::AnchoreImage;
use kedge_api::kedge::findings::{
    Finding, FindingsQuery, GetImageFindings, ImageFindings, convert,
};
use kedge_api::kedge::fix_plan::{FixPlanQuery, GetImageFixPlan};
use kedge_artifact::finding_identity::FindingIdentity;
use kedge_artifact::not_checked::NotChecked;
use kedge_assess::Evidence;
use kedge_client::Client;
use kedge_policy::Action;
use kedge_policy::evaluation::with_cve;
use serde_json::{Value, json};
use std::cmp::Reverse;

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Image tag or digest
    image: String,
    /// List the policy findings
    #[arg(long)]
    detail: bool,
    /// List previous verdicts and the inputs that changed for each
    #[arg(long)]
    history: bool,
    /// Policy name or ID (default: the active policy)
    #[arg(short = 'p', long, value_name = "POLICY")]
    policy: Option<String>,
    /// Tag to evaluate the image under
    #[arg(short = 't', long, value_name = "TAG")]
    tag: Option<String>,
    /// Exit with code 2 if the image fails the policy. For a tag, adds and checks the image that it has
    /// in the registry now, for every platform
    #[arg(short = 'f', long, alias = "fail-based-on-results")]
    gate: bool,
    /// Let the gate pass if this analyzed image has every vulnerability that stops the image
    #[arg(long, value_name = "IMAGE", conflicts_with = "history")]
    baseline: Option<String>,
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
    let tag = match args.tag.unwrap_or_else(|| name_to_evaluate(&name, &image)) {
        name if name.starts_with("sha256:") => None,
        name => Some(name),
    };
    let request = plan_request(image.image_digest.to_string(), tag, args.flags.policy.clone());
    fix_plan::show(session, &args.flags, client.call(request)).await
}

fn plan_request(
    image_digest: String,
    tag: Option<String>,
    policy_id: Option<String>,
) -> GetImageFixPlan {
    GetImageFixPlan { image_digest, query: FixPlanQuery { tag, policy_id } }
}

/// The evaluation of one image.
struct Checked {
    subject: GatedImage,
    evaluation: PolicyEvaluation,
    /// The evaluation's status, or the status in comparison with the baseline.
    status: PolicyStatus,
    /// The lines that report the comparison.
    comparison: Vec<String>,
}

pub(crate) async fn run(session: &Session, args: CheckArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let gate = args.accepted.policy_gate(args.gate)?;
    let (image, name) = find_named(session, &client, &args.image).await?;
    let policy_id = policy::optional_id(&client, args.policy.as_deref()).await?;
    let tag = match &args.tag {
        Some(tag) if anchorectl::is_invoked() && !tag.contains([':', '/']) => {
            full_tag(&image, tag)?
        }
        Some(tag) => tag.clone(),
        None => name_to_evaluate(&name, &image),
    };
    let stored_digest = image.image_digest;
    let query = CheckQuery {
        interactive: is_foreign(&tag, &image).then_some(true),
        tag,
        detail: Some(args.detail || args.baseline.is_some()),
        history: args.history.then_some(true),
        policy_id: policy_id.clone(),
        kedge_passive: None,
        kedge_allow_incomplete: args.accepted.query_parameter(),
        base_digest: None,
    };

    let GatedImages { images, gaps: tag_gaps } = if gate.is_set() {
        GatedImages::resolve(session, &client, &name, image).await?
    } else {
        GatedImages::only(image)
    };

    let stage = session.ui.stage("Evaluating");
    let mut all = Vec::new();
    for subject in images {
        // Another image of the tag may have been added under another name.
        let has_tag = subject.image.image_detail.iter().any(|it| it.full_tag == query.tag);
        let is_foreign = subject.image.image_digest != stored_digest && !has_tag;
        let digest = subject.image.image_digest.to_string();
        let query = CheckQuery {
            tag: query.tag.replace(&stored_digest.to_string(), &digest),
            interactive: query.interactive.or(is_foreign.then_some(true)),
            ..query.clone()
        };

        let mut checked =
            check_subject(session, &client, subject, query, args.baseline.as_deref()).await?;
        add_gaps(&mut checked.evaluation, &tag_gaps);
        all.push(checked);
    }
    drop(stage);

    let mut assets = Vec::new();
    for checked in &all {
        assets.push(evidence(checked.status, gaps(latest(&checked.evaluation)?)));
    }

    // The first of the worst results is shown.
    let rank = |asset: &Evidence| Reverse((asset.action, !asset.verdict_gaps.is_empty()));
    let shown = all.iter().zip(&assets).min_by_key(|(_, asset)| rank(asset));
    if let Some((checked, asset)) = shown {
        report(session, &client, &args, checked, &asset.verdict_gaps).await?;
    }
    for checked in all.iter().filter(|_| all.len() > 1) {
        session.ui.note(&format!("{}: {}", checked.subject.platform, status(checked.status)));
    }

    gate::exit(&gate.decide(&assets))
}

/// The gates of a node's checks fail only on a stop, so they do not need to tell `warn` from `go`.
pub(crate) fn evidence(status: PolicyStatus, verdict_gaps: Vec<NotChecked>) -> Evidence {
    let action = match status {
        PolicyStatus::Pass => Action::Go,
        PolicyStatus::Fail => Action::Stop,
    };
    Evidence { action: Some(action), verdict_gaps, ..Evidence::default() }
}

async fn check_subject(
    session: &Session,
    client: &Client,
    subject: GatedImage,
    query: CheckQuery,
    baseline: Option<&str>,
) -> Result<Checked, Failure> {
    let mut evaluation = check(client, &subject.image, query.clone()).await?;
    let result = latest(&evaluation)?;
    let Some(name) = baseline else {
        let status = result.status;
        return Ok(Checked { subject, evaluation, status, comparison: Vec::new() });
    };

    // The baseline is evaluated under the image's tag, so that the same rules and exceptions apply.
    let (earlier, baseline_gaps) = find_baseline(session, client, name, &subject.platform).await?;
    let query =
        CheckQuery { tag: evaluation.evaluated_tag.clone(), interactive: Some(true), ..query };
    let before = check(client, &earlier, query).await?;

    let comparison = compare(client, &subject.image, result, &earlier, latest(&before)?).await?;
    let status = comparison.status;
    let comparison = comparison_lines(&comparison);

    if result.status == PolicyStatus::Fail {
        add_gaps(&mut evaluation, &baseline_gaps);
    }
    Ok(Checked { subject, evaluation, status, comparison })
}

/// Adds gaps that the node does not know of, so that every output format shows them.
fn add_gaps(evaluation: &mut PolicyEvaluation, added: &[NotChecked]) {
    if let Some(result) = evaluation.evaluations.first_mut().filter(|_| !added.is_empty()) {
        result.kedge_not_checked = Some(convert::not_checked(&[&gaps(result), added].concat()));
    }
}

async fn report(
    session: &Session,
    client: &Client,
    args: &CheckArgs,
    checked: &Checked,
    gaps: &[NotChecked],
) -> Result<(), Failure> {
    let Checked { subject: GatedImage { image, .. }, evaluation, status, comparison } = checked;

    write(session, args, image, evaluation)?;
    warn_about_problems(session, &latest(evaluation)?.evaluation_problems, gaps);
    for gap in gaps {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    first_sync::warn(session, client, gaps).await;

    // The node's plan would also require the fixes for unchanged findings.
    if *status == PolicyStatus::Fail
        && args.baseline.is_none()
        && !args.history
        && args.output.has_table()
    {
        let pinned = format!("{}@{}", evaluation.evaluated_tag, image.image_digest);
        let name = if checked.subject.platform.is_empty() { &args.image } else { &pinned };
        let policy_id = args.policy.as_ref().map(|_| evaluation.policy_id.clone());

        let mut command = vec!["image", "fix", name];
        command.extend(args.tag.iter().flat_map(|tag| ["--tag", tag]));
        command.extend(policy_id.iter().flat_map(|id| ["--policy", id]));
        let tag = Some(evaluation.evaluated_tag.clone());
        let request = plan_request(image.image_digest.to_string(), tag, policy_id.clone());
        fix_plan::suggest(session, &command, client.call(request)).await;
    }

    for line in comparison {
        session.ui.note(line);
    }
    Ok(())
}

/// Returns the baseline's image for a platform. If the account has none, returns the image that `name`
/// selects, with a gap if the right one may exist.
async fn find_baseline(
    session: &Session,
    client: &Client,
    name: &str,
    platform: &str,
) -> Result<(AnchoreImage, Vec<NotChecked>), Failure> {
    let (image, _) = find_named(session, client, name).await?;
    if platform.is_empty() {
        return Ok((image, Vec::new()));
    }

    let index = image.parent_digest.to_string();
    let GatedImages { images, gaps } =
        GatedImages::resolve(session, client, &index, image.clone()).await?;
    Ok(match images.into_iter().find(|it| it.platform == platform) {
        Some(sibling) => (sibling.image, Vec::new()),
        None => (image, gaps),
    })
}

async fn compare<'a>(
    client: &Client,
    image: &AnchoreImage,
    result: &'a PolicyEvaluationResult,
    baseline: &AnchoreImage,
    baseline_result: &PolicyEvaluationResult,
) -> Result<Comparison<'a>, Failure> {
    let comparison = Comparison::of(result, baseline_result, &FormerIds::new());
    if comparison.new.is_empty() || comparison.fixed_count == 0 {
        return Ok(comparison);
    }

    // A policy result has neither aliases nor source packages.
    let request = |image: &AnchoreImage| GetImageFindings {
        image_digest: image.image_digest.to_string(),
        query: FindingsQuery::default(),
    };
    let before = client.call(request(baseline)).await?;
    let after = client.call(request(image)).await?;

    Ok(Comparison::of(
        result,
        baseline_result,
        &former_ids(&identities(&before), &identities(&after)),
    ))
}

fn identities(image: &ImageFindings) -> Vec<FindingIdentity<'_>> {
    let suppressed = image.suppressed.iter().map(|suppressed| &suppressed.finding);
    image.findings.iter().chain(suppressed).filter_map(Finding::identity).collect()
}

fn comparison_lines(comparison: &Comparison<'_>) -> Vec<String> {
    let Comparison { new, unchanged_count, fixed_count, .. } = comparison;
    let lines =
        new.iter().map(|it| format!("new: {}", with_cve(it.kedge_cve.as_deref(), &it.message)));

    let summary = format!(
        "compared with the baseline: {} ({} new, {fixed_count} fixed, {unchanged_count} unchanged)",
        status(comparison.status),
        new.len()
    );
    lines.chain([summary]).collect()
}

pub(crate) fn warn_about_problems(
    session: &Session,
    problems: &[PolicyEvaluationProblem],
    gaps: &[NotChecked],
) {
    for problem in problems.iter().filter(|it| !repeats_gap(&it.details, gaps)) {
        session.ui.warn(&format!("{}: {}", problem.problem_type, problem.details));
    }
}

pub(super) fn latest(evaluation: &PolicyEvaluation) -> Result<&PolicyEvaluationResult, Failure> {
    evaluation.evaluations.first().ok_or_else(|| Failure::error("the node returned no evaluation"))
}

/// Completes a tag without a repository. The policy's mappings depend on the repository.
fn full_tag(image: &AnchoreImage, tag: &str) -> Result<String, Failure> {
    let mut matching = image.image_detail.iter().filter(|detail| detail.tag == tag);
    match (matching.next(), matching.next()) {
        (Some(detail), None) => Ok(detail.full_tag.clone()),
        _ => Err(Failure::usage(format!("{tag} does not select one tag of the image"))
            .hint("pass --tag REGISTRY/REPOSITORY:TAG")),
    }
}

fn findings(result: &PolicyEvaluationResult) -> &[PolicyEvaluationFinding] {
    result.details.as_ref().map_or(&[][..], |details| &details.findings)
}

fn write(
    session: &Session,
    args: &CheckArgs,
    image: &AnchoreImage,
    evaluation: &PolicyEvaluation,
) -> Result<(), Failure> {
    let result = latest(evaluation)?;
    let mut output = args.output.with_response(evaluation)?;
    if output.is_anchorectl_text() {
        session.out.print(anchorectl_text(evaluation, result).as_bytes())?;
    } else if anchorectl::is_invoked() {
        output = output.with_anchorectl_json(&anchorectl_json(image, evaluation)?)?;
    }
    if args.history {
        output.list(
            session.out,
            "PolicyEvaluationResultList",
            &evaluation.evaluations,
            &history_columns(),
        )?;
    } else if args.detail {
        output.list(session.out, "PolicyFindingList", findings(result), &columns())?;
        session.ui.note(&headline(evaluation, result));
    } else if !output.is_anchorectl_text() {
        show(session, &output, evaluation, result)?;
    }
    Ok(())
}

/// Scripts search these lines, so gaps get a line of their own. That line omits the gaps' messages,
/// which can contain words such as `pass` or `fail`.
fn anchorectl_text(evaluation: &PolicyEvaluation, result: &PolicyEvaluationResult) -> String {
    let incomplete = match gaps(result).len() {
        0 => String::new(),
        count => format!("INCOMPLETE: {} not checked\n", text::count(count, "part")),
    };
    format!(
        "Tag: {}\nDigest: {}\nPolicy ID: {}\nLast Evaluation: {}\nEvaluation: {}\n\
         Final Action: {}\nReason: {}\n{incomplete}",
        plain(&evaluation.evaluated_tag),
        evaluation.image_digest,
        plain(&evaluation.policy_id),
        result.evaluation_time,
        status(result.status),
        action(result.final_action),
        json!(result.final_action_reason).as_str().unwrap_or_default()
    )
}

/// AnchoreCTL 5.27 prints the API's `details.findings`. For DefectDojo, `details` is the list of
/// findings, and their fields have other names.
fn anchorectl_json(image: &AnchoreImage, evaluation: &PolicyEvaluation) -> Result<Value, Failure> {
    match environment::get(environment::CHECK_DETAILS).as_deref() {
        Some("findings") => return Ok(json!(evaluation)),
        Some("list") | None => {}
        Some(other) => {
            let name = environment::CHECK_DETAILS;
            return Err(Failure::usage(format!("{name} is '{other}'; expected findings or list")));
        }
    }

    let detail = |finding: &PolicyEvaluationFinding| {
        let mut row = json!(finding);
        row["description"] = json!(finding.message);
        row["status"] = json!(finding.action);
        row["trigger_name"] = json!(finding.trigger);
        row["tag"] = json!(evaluation.evaluated_tag);
        row["image_id"] = json!(super::image_id(image));
        row
    };
    let mut document = json!(evaluation);
    for (index, result) in evaluation.evaluations.iter().enumerate() {
        document["evaluations"][index]["details"] = findings(result).iter().map(detail).collect();
    }
    Ok(document)
}

pub(super) fn gaps(result: &PolicyEvaluationResult) -> Vec<NotChecked> {
    from_api_or_unknown(result.kedge_not_checked.clone())
}

async fn check(
    client: &Client,
    image: &AnchoreImage,
    query: CheckQuery,
) -> Result<PolicyEvaluation, Failure> {
    let image_digest = image.image_digest.to_string();
    Ok(client.call(GetImagePolicyCheckByDigest { image_digest, query }).await?)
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

pub(super) fn headline(evaluation: &PolicyEvaluation, result: &PolicyEvaluationResult) -> String {
    format!(
        "evaluation {} ({}), policy {}, tag {}, evaluated {}",
        qualified_status(result.status, &gaps(result)),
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
    let mut facts = vec![
        ("evaluation", action_cell(qualified_status(result.status, &gaps(result)))),
        ("action", action_cell(action(result.final_action))),
        ("reason", reason.into()),
        ("findings", result.number_of_findings.to_string().into()),
        ("policy", evaluation.policy_id.as_str().into()),
        ("tag", evaluation.evaluated_tag.as_str().into()),
        ("digest", evaluation.image_digest.to_string().into()),
        ("evaluated", text::age(result.evaluation_time).into()),
    ];
    facts.extend(gap_codes(&gaps(result)));
    output.object(session.out, "PolicyEvaluation", evaluation, facts)
}

/// Returns the fact that names the gaps, for reports that lack the warnings.
pub(crate) fn gap_codes(gaps: &[NotChecked]) -> Option<(&'static str, Cell)> {
    let codes: Vec<&str> = gaps.iter().map(|gap| gap.code.as_str()).collect();
    (!codes.is_empty()).then(|| ("not checked", codes.join(", ").into()))
}

/// Returns the status for people, who must not read "pass" if a gate would not pass.
pub(crate) const fn qualified_status(verdict: PolicyStatus, gaps: &[NotChecked]) -> &'static str {
    match verdict {
        PolicyStatus::Pass if !gaps.is_empty() => "incomplete",
        PolicyStatus::Pass | PolicyStatus::Fail => status(verdict),
    }
}

pub(crate) fn columns() -> [Column<PolicyEvaluationFinding>; 7] {
    [
        column("ACTION", |row| action_cell(action(row.action))),
        whole("GATE", |row| row.gate.as_str().into()),
        whole("TRIGGER", |row| row.trigger.as_str().into()),
        wraps("CHECK", |row: &PolicyEvaluationFinding| row.message.as_str().into())
            .for_people(|row| with_cve(row.kedge_cve.as_deref(), &row.message).into()),
        wraps("ALLOWLIST", |row| {
            row.allowlist_match.as_ref().map_or("", |entry| entry.name.as_str()).into()
        }),
        wide("TRIGGER ID", |row| row.trigger_id.as_str().into()),
        wide("RECOMMENDATION", |row| row.recommendation.as_str().into()),
    ]
}

fn history_columns() -> [Column<PolicyEvaluationResult>; 6] {
    [
        whole("EVALUATED", |row| row.evaluation_time.to_string().into()),
        column("EVALUATION", |row| action_cell(status(row.status))),
        column("ACTION", |row| action_cell(action(row.final_action))),
        column("FINDINGS", |row| row.number_of_findings.to_string().into()),
        wraps("CHANGED", |row| row.kedge_changed.as_deref().unwrap_or_default().join(", ").into()),
        wide("ADMITTED", |row| {
            row.kedge_admitted_at.map(|at| at.to_string()).unwrap_or_default().into()
        }),
    ]
}
