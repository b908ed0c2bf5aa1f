//! `source check`.

use super::id;
use crate::commands::image::verdict::{
    columns, evidence, gap_codes, qualified_status, warn_about_problems,
};
use crate::commands::scan::render::action_cell;
use crate::commands::{fix_plan, policy};
use crate::exit::{Exit, Failure};
use crate::gate::{self, AllowedGaps};
use crate::not_checked::from_api;
use crate::output::list::{ListOutput, column, whole, wide, wraps};
use crate::{Session, text};
use clap::Args;
use kedge_api::anchore::checks::PolicyStatus;
use kedge_api::anchore::images::VerdictAction;
use kedge_api::anchore::sources::{CheckSourceQuery, GetSourcePolicyCheck};
use kedge_api::kedge::fix_plan::{GetSourceFixPlan, SourceFixPlanQuery};
use kedge_api::kedge::sources::{ListSourceVerdicts, SourceVerdict};
use kedge_client::Client;
use kedge_policy::evaluation::with_cve;

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    /// List the policy findings
    #[arg(long, conflicts_with = "history")]
    detail: bool,
    /// Policy name or ID (default: the active policy)
    #[arg(short = 'p', long, value_name = "POLICY")]
    policy: Option<String>,
    /// Exit with code 2 if the source fails the policy
    #[arg(short = 'f', long, alias = "fail-based-on-results")]
    gate: bool,
    /// List the recorded changes of the verdict under the active policy
    #[arg(long, conflicts_with_all = ["policy", "gate"])]
    history: bool,
    #[command(flatten)]
    accepted: AllowedGaps,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn run(
    session: &Session,
    client: &Client,
    args: &CheckArgs,
) -> Result<Exit, Failure> {
    if args.history {
        return history(session, client, args).await.map(|()| Exit::Ok);
    }
    check(session, client, args).await
}

async fn check(session: &Session, client: &Client, args: &CheckArgs) -> Result<Exit, Failure> {
    let source_id = id(client, &args.source).await?;
    let policy_id = policy::optional_id(client, args.policy.as_deref()).await?;
    let query = CheckSourceQuery {
        policy_id: policy_id.clone(),
        kedge_allow_incomplete: args.accepted.query_parameter(),
    };
    let evaluation =
        client.call(GetSourcePolicyCheck { source_id: source_id.clone(), query }).await?;
    let gaps = from_api(evaluation.kedge_not_checked.clone());
    let status = qualified_status(evaluation.status, &gaps);
    let mut facts = vec![
        ("evaluation", action_cell(status)),
        ("findings", evaluation.number_of_findings.to_string().into()),
        ("policy", evaluation.policy.id.as_str().into()),
        ("evaluated", text::age(evaluation.evaluation_time).into()),
    ];
    facts.extend(gap_codes(&gaps));

    if args.detail {
        let output = args.output.with_response(&evaluation)?;
        output.list(session.out, "PolicyFindingList", &evaluation.findings, &columns())?;
        session.ui.note(&format!("evaluation {status}, policy {}", evaluation.policy.id));
    } else {
        args.output.object(session.out, "SourceEvaluation", &evaluation, facts)?;
        for finding in evaluation.findings.iter().filter(|_| args.output.is_plain()) {
            let message = with_cve(finding.kedge_cve.as_deref(), &finding.message);
            session.ui.note(&format!("{}/{}: {message}", finding.gate, finding.trigger));
        }
    }

    warn_about_problems(session, &evaluation.evaluation_problems, &gaps);
    for gap in &gaps {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    if evaluation.status == PolicyStatus::Fail && args.output.has_table() {
        let mut command = vec!["source", "fix", &args.source];
        command.extend(policy_id.iter().flat_map(|id| ["--policy", id]));
        let query = SourceFixPlanQuery { policy_id: policy_id.clone() };
        fix_plan::suggest(session, &command, client.call(GetSourceFixPlan { source_id, query }))
            .await;
    }
    gate::exit(&args.accepted.policy_gate(args.gate)?.decide(&[evidence(evaluation.status, gaps)]))
}

async fn history(session: &Session, client: &Client, args: &CheckArgs) -> Result<(), Failure> {
    let source_id = id(client, &args.source).await?;
    let rows = client.call(ListSourceVerdicts { source_id }).await?.verdicts;
    if rows.is_empty() {
        session.ui.note(
            "no verdict is recorded yet; kedge records the first verdict shortly after an \
             upload, once it has vulnerability data. Without --history, this command shows the \
             current verdict but does not record it",
        );
    }
    let columns = [
        whole("SINCE", |row: &SourceVerdict| row.evaluated_at.to_string().into()),
        column("ACTION", |row| match row.action {
            _ if !row.mapped => "no rules".into(),
            VerdictAction::Go => action_cell("go"),
            VerdictAction::Warn => action_cell("warn"),
            VerdictAction::Stop => action_cell("stop"),
        }),
        column("STOPS", |row| row.stop_count.to_string().into()),
        column("WARNINGS", |row| row.warn_count.to_string().into()),
        wraps("CHANGED", |row| row.changed.join(", ").into()),
        wraps("NOT CHECKED", |row| row.not_checked.join(", ").into()),
        wide("POLICY", |row| row.policy_id.as_str().into()),
        wide("BLOCKED BY", |row| row.blocked_by.join(", ").into()),
    ];
    args.output.list(session.out, "SourceVerdictList", &rows, &columns)
}
