//! Sends the weekly report by email.
//!
//! The settings are stored as a saved report with a reserved name, so that deliveries are scheduled,
//! recorded and announced like the runs of other reports.

use super::{content, pdf, wording};
use crate::Context;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::identity::Identity;
use crate::limits::{ECHO_CHARS_MAX, WEEKLY_EMAIL_KEEP_DAYS, WEEKLY_EMAIL_RETRY_DELAYS};
use crate::reporting::reports::kedge::run_to_api;
use crate::reporting::reports::schedule::begin_run;
use kedge_actors::reports::{self, Cell, Column, Head, Table};
use kedge_api::kedge::reports::ReportRun;
use kedge_api::kedge::weekly_report::{
    DeleteWeeklyEmail, GetWeeklyEmail, PutWeeklyEmail, SendWeeklyEmail, WeeklyEmail,
    WeeklyEmailRequest, WeeklyReport,
};
use kedge_model::notification::{Endpoint, EndpointKind, SendResult};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::report::{Change, Definition, Outcome, Report, Run};
use kedge_model::tokens::AccountName;
use kedge_notify::sender::read_recipients;
use kedge_notify::{Attachment, DeliveryOutcome, Email, RECIPIENT_REJECTED};
use kedge_state::{notification, report as state, version};

/// Users cannot save a report with a slash in its name.
pub(crate) const NAME: &str = "weekly/email";
/// The first cluster version in which every node can send the report.
const LEVEL: u32 = 14;
/// The names of the stored settings.
const RECIPIENTS: &str = "recipients";
const ENDPOINT: &str = "endpoint";

fn stored(cx: &Context, account: &AccountName) -> Result<Option<Report>, AppError> {
    Ok(cx.handle().read(|view| state::get(view, account, NAME))?)
}

fn required(cx: &Context, account: &AccountName) -> Result<Report, AppError> {
    let text = "the weekly report has no recipients; set them with 'kedgectl report weekly \
                schedule'";
    stored(cx, account)?.ok_or_else(|| AppError::not_found("report_not_found", text))
}

fn setting<'a>(report: &'a Report, name: &str) -> &'a str {
    let found = report.definition.filters.iter().find(|(own, _)| own == name);
    found.map_or("", |(_, value)| value.as_str())
}

fn describe(cx: &Context, account: &AccountName) -> Result<WeeklyEmail, AppError> {
    let Some(report) = stored(cx, account)? else { return Ok(WeeklyEmail::default()) };
    let runs = cx.handle().read(|view| state::runs(view, account))?;
    Ok(WeeklyEmail {
        recipients: setting(&report, RECIPIENTS).split(',').map(str::to_owned).collect(),
        schedule: (!report.schedule.is_empty())
            .then(|| reports::schedule_in_words(&report.schedule)),
        next_at: reports::next_run(&report),
        endpoint: Some(setting(&report, ENDPOINT).to_owned()),
        deliveries: runs.into_iter().filter(|run| run.report == NAME).map(run_to_api).collect(),
    })
}

pub(super) async fn get_weekly_email(
    cx: &Context,
    caller: &Identity,
    _: GetWeeklyEmail,
) -> Result<WeeklyEmail, AppError> {
    describe(cx, &caller.account)
}

/// Returns the ID of the email endpoint with this ID or name, or else of the only email endpoint.
fn choose_endpoint(
    cx: &Context,
    account: &AccountName,
    name: Option<&str>,
) -> Result<String, AppError> {
    let mut all = cx.handle().read(|view| notification::endpoints(view, account))?;
    all.retain(|it| it.target.kind() == EndpointKind::Smtp);
    all.retain(|it| name.is_none_or(|name| it.id == name || it.description == name));
    let text = match (all.as_slice(), name) {
        ([one], _) => return Ok(one.id.clone()),
        ([], None) => "the account has no email endpoint; add one under Settings, Notifications, \
                       or with 'kedgectl notification add smtp'"
            .to_owned(),
        ([], Some(name)) => {
            let name: String = name.chars().take(ECHO_CHARS_MAX).collect();
            format!("email endpoint '{name}' not found; run 'kedgectl notification list'")
        }
        (_, _) => "several email endpoints match; set endpoint to the ID of one".to_owned(),
    };
    Err(AppError::invalid(text))
}

pub(super) async fn put_weekly_email(
    cx: &Context,
    caller: &Identity,
    PutWeeklyEmail { body }: PutWeeklyEmail,
) -> Result<WeeklyEmail, AppError> {
    let WeeklyEmailRequest { schedule, recipients, endpoint } = body;
    // The email covers the whole account, and uses an endpoint's server for other recipients.
    for permission in [
        Permission::ListImages,
        Permission::ListSources,
        Permission::ListRuntimeInventories,
        Permission::UpdateNotificationEndpointConfiguration,
    ] {
        cx.allow(caller, permission)?;
    }
    let level = cx.handle().read(version::level)?;
    if level < LEVEL {
        let text = format!(
            "sending the weekly report requires cluster version {LEVEL}, but the cluster has \
             version {level}; finalize the upgrade first"
        );
        return Err(Rejection::new(RejectionCode::ClusterVersion, text).into());
    }
    let recipients = read_recipients(&recipients.join(",")).map_err(AppError::invalid)?;
    let schedule = reports::schedule(&schedule.unwrap_or_default())?;
    let filters = vec![
        (RECIPIENTS.to_owned(), recipients.join(",")),
        (ENDPOINT.to_owned(), choose_endpoint(cx, &caller.account, endpoint.as_deref())?),
    ];
    let change = Change::Put {
        account: caller.account.clone(),
        name: NAME.to_owned(),
        definition: Definition { template: NAME.to_owned(), filters, columns: Vec::new() },
        schedule: schedule.map_or_else(String::new, |schedule| schedule.to_string()),
        keep_days: WEEKLY_EMAIL_KEEP_DAYS,
    };
    cx.change(caller.caller(), change).await?;
    describe(cx, &caller.account)
}

pub(super) async fn delete_weekly_email(
    cx: &Context,
    caller: &Identity,
    _: DeleteWeeklyEmail,
) -> Result<(), AppError> {
    if let Some(Report { account, name, .. }) = stored(cx, &caller.account)? {
        cx.change(caller.caller(), Change::Delete { account, name }).await?;
    }
    Ok(())
}

pub(super) async fn send_weekly_email(
    cx: &Context,
    caller: &Identity,
    _: SendWeeklyEmail,
) -> Result<ReportRun, AppError> {
    let Report { account, name, .. } = required(cx, &caller.account)?;
    let begin = Change::Begin { account, name, is_scheduled: false };
    begin_run(cx, caller.caller(), begin).await.map(run_to_api)
}

fn text(report: &WeeklyReport, console_url: &str) -> String {
    let mut lines = vec![format!("{}.", report.headline), report.summary.clone(), String::new()];
    lines.extend(report.figures.iter().map(|it| {
        format!("- {}: {} ({})", it.label, wording::known(&it.findings), wording::figure_detail(it))
    }));
    if !report.upgrades.is_empty() {
        lines.extend([String::new(), "Recommended this week:".to_owned()]);
    }
    let upgrades = report.upgrades.iter();
    lines.extend(upgrades.map(|it| format!("- {}: fixes {}", it.title, wording::item_detail(it))));
    lines.extend([String::new(), report.coverage_notes.join(" "), String::new()]);
    lines.push("The attached PDF has the full report.".to_owned());
    if !console_url.is_empty() {
        lines.push(format!(
            "Current numbers: {}/console/reports/weekly",
            console_url.trim_end_matches('/')
        ));
    }
    lines.join("\n")
}

fn usable_endpoint(cx: &Context, settings: &Report) -> Result<Endpoint, AppError> {
    let (account, id) = (&settings.account, setting(settings, ENDPOINT));
    let Some(endpoint) = cx.handle().read(|view| notification::endpoint(view, account, id))? else {
        let text = "the email endpoint was deleted; choose another endpoint in the schedule";
        return Err(AppError::invalid(text));
    };
    if !notification::is_on(&cx.handle().read(notification::kinds)?, &endpoint) {
        let name = &endpoint.description;
        let text = format!("the email endpoint '{name}' is disabled; enable it or choose another");
        return Err(AppError::invalid(text));
    }
    Ok(endpoint)
}

/// Returns the recipients and the server's response. Each attempt reads the settings again, so that
/// a correction applies to the next retry.
async fn attempt(cx: &Context, run: &Run) -> Result<(String, DeliveryOutcome), AppError> {
    let settings = required(cx, &run.account)?;
    let endpoint = usable_endpoint(cx, &settings)?;
    let report = content::compute(cx, &Reader::of_account(cx, &run.account).await?).await?;
    let email = Email {
        key: format!("report_{}", run.id),
        recipients: setting(&settings, RECIPIENTS).to_owned(),
        subject: format!("Weekly report for {}: {}", report.account, report.headline),
        text: text(&report, &endpoint.console_url),
        attachment: Attachment {
            file_name: pdf::file_name(&report),
            media_type: pdf::MEDIA_TYPE,
            bytes: pdf::draw(&report),
        },
    };
    let outcome = cx.system().notifications().send_email(&endpoint, &email).await?;
    Ok((email.recipients, outcome))
}

/// Sends the report. A scheduled run retries transient failures. The stored result of a run lists
/// its recipients.
pub(crate) async fn deliver(cx: &Context, run: &Run) -> Result<Outcome, AppError> {
    let mut delays = WEEKLY_EMAIL_RETRY_DELAYS.into_iter();
    let (recipients, answer) = loop {
        let attempted = attempt(cx, run).await;
        let is_transient = match &attempted {
            Ok((_, outcome)) => matches!(outcome.result, SendResult::Failed { .. }),
            Err(error) => error.status() >= 500,
        };
        match delays.next().filter(|_| is_transient && run.is_scheduled) {
            Some(delay) => tokio::time::sleep(delay).await,
            None => break attempted?,
        }
    };
    if answer.result != SendResult::Delivered {
        return Ok(Outcome::Failed(format!("the email was not sent: {}", answer.text)));
    }
    if answer.text.contains(RECIPIENT_REJECTED) {
        return Ok(Outcome::Failed(format!("only some recipients got the email: {}", answer.text)));
    }
    let column = Column { name: "recipient".to_owned(), title: "Recipient".to_owned(), share: 1 };
    let head = Head { title: "Weekly report".to_owned(), facts: Vec::new(), columns: vec![column] };
    let rows = recipients.split(',').map(|address| vec![Cell::text(address)]).collect();
    let table = Table::of_rows(head, rows, vec![answer.text]);
    let (document, row_count) = cx.system().reports().store(table).await?;
    Ok(Outcome::Done { document, row_count })
}
