//! `kedgectl alert`: manages alerts for tags that fail the active policy.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::actions::{
    ActionPlan, ActionPlanResolution, ActionPlansQuery, AddActionPlan, GetActionPlans,
};
use kedge_api::kedge::alerts::{
    Alert, AlertStatus, AlertUpdate, GetAlert, ListAlerts, ListAlertsQuery, UpdateAlert,
};

const NOTES: &str = "\
An alert opens when a tag's image fails the active policy and closes automatically when it passes.
An alert that you close stays closed until the tag fails for a different reason.";

/// Manage alerts for tags that fail the active policy
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum AlertCommand {
    /// List alerts, newest first
    List(ListArgs),
    /// Show an alert
    Get(NameArgs),
    /// Assign an alert
    Assign(AssignArgs),
    /// Snooze an alert
    Snooze(SnoozeArgs),
    /// Close an alert with a reason
    Close(CloseArgs),
    /// Reopen a closed alert
    Open(NameArgs),
    /// Create an action plan for an alert's image
    Plan(Box<PlanArgs>),
    /// List action plans, newest first
    Plans(PlansArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Filter by state: due (open and not snoozed), open, snoozed, closed or all
    #[arg(long, default_value = "due")]
    state: String,
    /// Show only tags that contain this text
    #[arg(long, value_name = "TEXT")]
    tag: Option<String>,
    /// Filter by assignee
    #[arg(long, value_name = "NAME")]
    assignee: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Alert ID or image tag
    alert: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct AssignArgs {
    /// Alert ID or image tag
    alert: String,
    /// Person or team, or '' to unassign
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct SnoozeArgs {
    /// Alert ID or image tag
    alert: String,
    /// Duration (12h, 7d), end date (2030-01-31), or 'off' to end the snooze
    until: String,
}

#[derive(Debug, Args)]
pub(crate) struct CloseArgs {
    /// Alert ID or image tag
    alert: String,
    /// Reason for closing the alert
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

#[derive(Debug, Args)]
pub(crate) struct PlanArgs {
    /// Alert ID or image tag
    alert: String,
    /// Description of the action to take
    #[arg(long, value_name = "TEXT")]
    message: String,
    /// Message subject
    #[arg(long, value_name = "TEXT")]
    subject: Option<String>,
    /// Trigger ID of a related policy finding, as shown by 'image check' (repeatable)
    #[arg(long, value_name = "TRIGGER_ID")]
    finding: Vec<String>,
    /// Send the plan to this notification endpoint, such as slack/ID or jira/ID
    #[arg(long, value_name = "KIND/ID")]
    notify: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct PlansArgs {
    /// Filter by tag
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(session: &Session, command: AlertCommand) -> Result<Exit, Failure> {
    match command {
        AlertCommand::List(args) => {
            let alerts =
                find(session, &args.state, args.tag.as_deref(), args.assignee.as_deref()).await?;
            args.output.list(session.out, "AlertList", &alerts, &columns())?;
        }
        AlertCommand::Get(args) => {
            let alert = resolve_alert(session, &args.alert).await?;
            args.output.object(session.out, "Alert", &alert, facts(&alert))?;
        }
        AlertCommand::Assign(args) => {
            let assignee = Some(args.name.clone());
            let alert = change(session, &args.alert, AlertUpdate { assignee, ..none() }).await?;
            session.ui.note(&match args.name.as_str() {
                "" => format!("unassigned the alert for {}", alert.tag),
                name => format!("assigned the alert for {} to {name}", alert.tag),
            });
        }
        AlertCommand::Snooze(args) => {
            let until = match args.until.as_str() {
                "off" => String::new(),
                until => text::until(until).map_err(Failure::usage)?,
            };
            let update = AlertUpdate { snoozed_until: Some(until), ..none() };
            let alert = change(session, &args.alert, update).await?;
            let until = alert.snoozed_until.map(|until| format!("snoozed until {until}"));
            let state = until.unwrap_or_else(|| "no longer snoozed".to_owned());
            session.ui.note(&format!("the alert for {} is {state}", alert.tag));
        }
        AlertCommand::Close(args) => {
            let (state, reason) = (Some("closed".to_owned()), Some(args.reason));
            let update = AlertUpdate { state, reason, ..none() };
            let alert = change(session, &args.alert, update).await?;
            session.ui.note(&format!("closed the alert for {}", alert.tag));
        }
        AlertCommand::Open(args) => {
            let update = AlertUpdate { state: Some("open".to_owned()), ..none() };
            let alert = change(session, &args.alert, update).await?;
            args.output.object(session.out, "Alert", &alert, facts(&alert))?;
        }
        AlertCommand::Plan(args) => plan(session, *args).await?,
        AlertCommand::Plans(args) => {
            let query = ActionPlansQuery { image_tag: args.tag, ..Default::default() };
            let plans = session.client()?.call(GetActionPlans { query }).await?;
            args.output.list(session.out, "ActionPlanList", &plans, &plan_columns())?;
        }
    }
    Ok(Exit::Ok)
}

fn none() -> AlertUpdate {
    AlertUpdate::default()
}

async fn find(
    session: &Session,
    state: &str,
    tag: Option<&str>,
    assignee: Option<&str>,
) -> Result<Vec<Alert>, Failure> {
    let client = session.client()?;
    let mut alerts = Vec::new();
    for page in 1_u32.. {
        let query = ListAlertsQuery {
            state: Some(state.to_owned()),
            text: tag.map(str::to_owned),
            assignee: assignee.map(str::to_owned),
            page: Some(page),
            ..Default::default()
        };
        let found = client.call(ListAlerts { query }).await?;
        alerts.extend(found.alerts);
        if !found.has_more {
            break;
        }
    }
    Ok(alerts)
}

/// Looks up an alert by ID, or the newest alert for a tag.
async fn resolve_alert(session: &Session, name: &str) -> Result<Alert, Failure> {
    if !name.contains(['/', ':']) {
        return Ok(session.client()?.call(GetAlert { id: name.to_owned() }).await?);
    }
    let found = find(session, "all", Some(name), None).await?;
    let alert = found.into_iter().find(|alert| alert.tag.eq_ignore_ascii_case(name));
    alert.ok_or_else(|| {
        Failure::not_found(format!(
            "no alert found for {name}; list all alerts with 'kedgectl alert list --state all'"
        ))
    })
}

async fn change(session: &Session, name: &str, update: AlertUpdate) -> Result<Alert, Failure> {
    let id = resolve_alert(session, name).await?.id;
    Ok(session.client()?.call(UpdateAlert { id, body: update }).await?)
}

async fn plan(session: &Session, args: PlanArgs) -> Result<(), Failure> {
    let endpoint = args.notify.as_deref().map(|text| {
        let parts = text.split_once('/').map(|(kind, id)| (kind.to_owned(), id.to_owned()));
        parts.ok_or_else(|| Failure::usage(format!("--notify {text}: expected KIND/ID")))
    });
    let (endpoint, configuration_id) = endpoint.transpose()?.unwrap_or_default();
    let alert = resolve_alert(session, &args.alert).await?;
    let resolutions = match args.finding.is_empty() {
        true => Vec::new(),
        false => {
            let (trigger_ids, content) = (args.finding, args.message.clone());
            vec![ActionPlanResolution { trigger_ids, content }]
        }
    };
    let plan = ActionPlan {
        image_tag: alert.tag.clone(),
        image_digest: alert.image_digest.to_string(),
        policy_id: alert.policy_id,
        resolutions,
        subject: args.subject.unwrap_or_else(|| format!("{} fails the policy", alert.tag)),
        message: args.message,
        endpoint,
        configuration_id,
        ..ActionPlan::default()
    };
    let made = session.client()?.call(AddActionPlan { body: plan }).await?;
    let facts = vec![
        ("id", made.uuid.as_str().into()),
        ("tag", made.image_tag.as_str().into()),
        ("message", made.message.as_str().into()),
    ];
    args.output.object(session.out, "ActionPlan", &made, facts)
}

fn facts(alert: &Alert) -> Vec<(&'static str, Cell)> {
    let text = |text: &Option<String>| Cell::from(text.as_deref().unwrap_or("–"));
    vec![
        ("id", alert.id.as_str().into()),
        ("state", state(alert)),
        ("tag", alert.tag.as_str().into()),
        ("image", alert.image_digest.to_string().into()),
        ("policy", alert.policy_id.as_str().into()),
        ("violations", violations(alert)),
        ("since", alert.created_at.to_string().into()),
        ("assignee", text(&alert.assignee)),
        ("snoozed until", text::time_or(alert.snoozed_until, "–").into()),
        ("closed by", text(&alert.closed_by)),
        ("reason", text(&alert.closed_reason)),
    ]
}

fn violations(alert: &Alert) -> Cell {
    alert.violation_count.map_or_else(|| "?".to_owned(), |count| count.to_string()).into()
}

fn state(alert: &Alert) -> Cell {
    let tone = if alert.state == AlertStatus::Open { Tone::Bad } else { Tone::Dim };
    Cell::toned(alert.state.as_str(), tone)
}

fn columns() -> [Column<Alert>; 9] {
    [
        column("TAG", |row| row.tag.as_str().into()),
        whole("STATE", state),
        column("VIOLATIONS", violations),
        column("SINCE", |row| text::age(row.created_at).into()),
        column("ASSIGNEE", |row| row.assignee.as_deref().unwrap_or("–").into()),
        column("ID", |row| row.id.as_str().into()),
        wide("POLICY", |row| row.policy_id.as_str().into()),
        wide("SNOOZED UNTIL", |row| text::time_or(row.snoozed_until, "–").into()),
        wide("CLOSED", |row| row.closed_reason.as_deref().unwrap_or("–").into()),
    ]
}

fn plan_columns() -> [Column<ActionPlan>; 5] {
    [
        column("TAG", |row| row.image_tag.as_str().into()),
        column("SUBJECT", |row| row.subject.as_str().into()),
        wraps("MESSAGE", |row| row.message.as_str().into()),
        column("CREATED", |row| text::ago_text(&row.created_at).into()),
        wide("ID", |row| row.uuid.as_str().into()),
    ]
}
