//! `kedgectl notification`: manages endpoints (destinations) and the messages queued for them.
//!
//! `settings` converts the endpoint flags to an API request.

pub(crate) mod recipients;
mod settings;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, whole, wide, wraps};
use crate::output::table::Cell;
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::notifications::{
    AddNotificationTarget, DeleteNotificationTarget, GetNotification, ListMessagesQuery,
    ListNotificationTargets, ListNotifications, NotificationMessage, PreviewNotification,
    RenewNotificationSecret, SendAgainRequest, SendNotificationsAgain, Target,
    TestNotificationTarget, UpdateNotificationTarget,
};
use settings::{SettingsArgs, SettingsTarget};

/// Send notifications by email, Slack, Teams, Jira, GitHub or webhook
#[derive(Debug, Subcommand)]
pub(crate) enum NotificationCommand {
    /// List notification endpoints
    Endpoints(ListOutput),
    /// Show an endpoint, without its secrets
    Endpoint(NameArgs),
    /// Add an endpoint
    Add(Box<AddArgs>),
    /// Update an endpoint; omitted settings are unchanged
    Update(Box<UpdateArgs>),
    /// Send a test message to an endpoint
    Test(NameArgs),
    /// Preview an endpoint's message and the available template fields
    Preview(Box<PreviewArgs>),
    /// Rotate a webhook's signing secret; messages are also signed with the previous secret
    RenewSecret(NameArgs),
    /// Delete an endpoint and its pending messages
    Delete(NameArgs),
    /// List sent, pending and failed messages
    List(ListArgs),
    /// Show a message
    Get(ShowArgs),
    /// Resend messages that failed or were held after a restore
    Send(SendArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Endpoint name or ID
    endpoint: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Endpoint type: webhook, smtp, slack, teams, jira or github
    kind: String,
    /// Endpoint name
    name: String,
    #[command(flatten)]
    settings: SettingsArgs,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    /// Endpoint name or ID
    endpoint: String,
    /// New name
    #[arg(long, value_name = "NAME")]
    rename: Option<String>,
    /// Pause notifications to this endpoint
    #[arg(long, conflicts_with = "enable")]
    disable: bool,
    /// Resume notifications to this endpoint
    #[arg(long)]
    enable: bool,
    #[command(flatten)]
    settings: SettingsArgs,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct PreviewArgs {
    /// Endpoint name or ID
    endpoint: String,
    #[command(flatten)]
    settings: SettingsArgs,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Filter by state: open, sending, waiting, delivered, dead or held
    #[arg(long, value_name = "STATE")]
    state: Option<String>,
    /// Filter by endpoint
    #[arg(long, value_name = "NAME")]
    endpoint: Option<String>,
    /// Maximum number of results
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Message ID
    message: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// Message IDs
    #[arg(required_unless_present = "all")]
    messages: Vec<String>,
    /// Resend all failed and held messages of this endpoint
    #[arg(long, value_name = "ENDPOINT")]
    all: Option<String>,
}

async fn endpoints(session: &Session) -> Result<Vec<Target>, Failure> {
    Ok(session.client()?.call(ListNotificationTargets {}).await?.endpoints)
}

fn name(endpoint: &Target) -> &str {
    endpoint.configuration.description.as_deref().unwrap_or_default()
}

/// Looks up an endpoint by name or ID.
async fn resolve_endpoint(session: &Session, wanted: &str) -> Result<Target, Failure> {
    let mut found: Vec<Target> = endpoints(session).await?;
    found.retain(|endpoint| endpoint.id == wanted || name(endpoint) == wanted);
    if found.len() > 1 {
        let ids: Vec<String> = found.into_iter().map(|endpoint| endpoint.id).collect();
        let text = format!("several endpoints are named {wanted}; use an ID: {}", ids.join(", "));
        return Err(Failure::usage(text));
    }
    found.pop().ok_or_else(|| {
        let text = format!(
            "endpoint {wanted} not found; list endpoints with 'kedgectl notification \
                 endpoints'"
        );
        Failure::not_found(text)
    })
}

pub(crate) async fn run(session: &Session, command: NotificationCommand) -> Result<Exit, Failure> {
    match command {
        NotificationCommand::Endpoints(output) => list_endpoints(session, &output).await?,
        NotificationCommand::Endpoint(args) => {
            let endpoint = resolve_endpoint(session, &args.endpoint).await?;
            show(session, &args.output, &endpoint)?;
        }
        NotificationCommand::Add(args) => {
            let mut body = args.settings.request(session, SettingsTarget::New(&args.kind))?;
            body.kind = Some(args.kind);
            body.configuration.description = Some(args.name);
            let added = session.client()?.call(AddNotificationTarget { body }).await;
            let added = added.map_err(settings::to_failure)?;
            show(session, &args.output, &added)?;
        }
        NotificationCommand::Update(args) => {
            let known = resolve_endpoint(session, &args.endpoint).await?;
            let mut body = args.settings.request(session, SettingsTarget::Known(&known))?;
            body.configuration.description = args.rename;
            body.enabled = (args.enable || args.disable).then_some(args.enable);
            let operation = UpdateNotificationTarget { id: known.id, body };
            let changed = session.client()?.call(operation).await.map_err(settings::to_failure)?;
            show(session, &args.output, &changed)?;
        }
        NotificationCommand::Test(args) => return test(session, &args).await,
        NotificationCommand::Preview(args) => preview(session, *args).await?,
        NotificationCommand::RenewSecret(args) => {
            let id = resolve_endpoint(session, &args.endpoint).await?.id;
            let made = session.client()?.call(RenewNotificationSecret { id }).await?;
            let facts = vec![("signing secret", made.signing_secret.expose().into())];
            args.output.object(session.out, "SigningSecret", &made, facts)?;
        }
        NotificationCommand::Delete(args) => {
            let known = resolve_endpoint(session, &args.endpoint).await?;
            session
                .confirm(&format!("delete endpoint {} and its pending messages?", name(&known)))?;
            session.client()?.send(DeleteNotificationTarget { id: known.id.clone() }).await?;
            session.ui.note(&format!("deleted endpoint {}", name(&known)));
        }
        NotificationCommand::List(args) => list_messages(session, args).await?,
        NotificationCommand::Get(args) => {
            let found = session.client()?.call(GetNotification { id: args.message }).await?;
            args.output.object(session.out, "Notification", &found, message_facts(&found))?;
        }
        NotificationCommand::Send(args) => {
            let endpoint = match &args.all {
                Some(endpoint) => Some(resolve_endpoint(session, endpoint).await?.id),
                None => None,
            };
            let body = SendAgainRequest { ids: args.messages, endpoint };
            let sent = session.client()?.call(SendNotificationsAgain { body }).await?;
            let count = text::count(usize::try_from(sent.count).unwrap_or(usize::MAX), "message");
            session.ui.note(&format!("sending {count} again"));
        }
    }
    Ok(Exit::Ok)
}

async fn list_endpoints(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let columns = [
        column("NAME", |row: &Target| name(row).into()),
        whole("KIND", |row: &Target| row.kind.as_str().into()),
        wraps("AT", |row: &Target| at(row).into()),
        whole("STATUS", |row: &Target| status(row).into()),
        column("WAITING", |row: &Target| row.waiting.to_string().into()),
        wide("ID", |row: &Target| row.id.as_str().into()),
    ];
    let found = endpoints(session).await?;
    output.list(session.out, "NotificationEndpointList", &found, &columns)
}

fn at(endpoint: &Target) -> String {
    let configuration = &endpoint.configuration;
    configuration.url.clone().or_else(|| configuration.to.clone()).unwrap_or_default()
}

fn status(endpoint: &Target) -> &str {
    if endpoint.enabled { endpoint.status.as_str() } else { "off" }
}

fn show(session: &Session, output: &ListOutput, endpoint: &Target) -> Result<(), Failure> {
    let mut events: Vec<_> = endpoint.selectors.iter().map(settings::describe_selector).collect();
    if events.is_empty() {
        events.push("none (only the messages of its teams, saved views and tickets)".to_owned());
    }
    let response = endpoint.last_answer.as_deref().unwrap_or("- (tests do not change the status)");
    let mut facts: Vec<(&'static str, Cell)> = vec![
        ("endpoint", name(endpoint).into()),
        ("id", endpoint.id.as_str().into()),
        ("kind", endpoint.kind.as_str().into()),
        ("at", at(endpoint).into()),
        ("events", events.join("; ").into()),
        ("one message for each", endpoint.pace.every.clone().unwrap_or_default().into()),
        ("status", status(endpoint).into()),
        ("last response", response.into()),
    ];
    let oauth = endpoint.oauth.clone().unwrap_or_default();
    let jira = endpoint.jira.clone().unwrap_or_default();
    let settings = endpoint.configuration.clone();
    let server = settings.host.zip(settings.port).map(|(host, port)| format!("{host}:{port}"));
    let repository = settings.owner.zip(settings.repository);
    for (name, value) in [
        ("preset", endpoint.preset.clone()),
        ("SMTP server", server),
        ("from", settings.from),
        ("username", settings.username),
        ("project", settings.project_key),
        ("issue type", settings.issue_type),
        ("repository", repository.map(|(owner, name)| format!("{owner}/{name}"))),
        ("console URL", Some(endpoint.console_url.clone())),
        ("OAuth token URL", Some(oauth.token_url)),
        ("OAuth client ID", Some(oauth.client_id)),
        ("OAuth scope", Some(oauth.scope)),
        ("components", jira.components.map(|names| names.join(", "))),
        ("fields", jira.fields.map(|fields| fields.join("; "))),
        ("close transition", jira.close_transition),
    ] {
        facts.extend(value.filter(|it| !it.is_empty()).map(|it| (name, Cell::from(it))));
    }
    if let Some(secret) = &endpoint.signing_secret {
        facts.push(("signing secret, shown once", Secret::expose(secret).into()));
    }
    output.object(session.out, "NotificationEndpoint", endpoint, facts)
}

async fn test(session: &Session, args: &NameArgs) -> Result<Exit, Failure> {
    let id = resolve_endpoint(session, &args.endpoint).await?.id;
    let result = session.client()?.call(TestNotificationTarget { id }).await?;
    let facts = vec![
        ("test", result.status.as_str().into()),
        ("response", result.response.as_str().into()),
    ];
    args.output.object(session.out, "NotificationTest", &result, facts)?;
    Ok(if result.status == "success" { Exit::Ok } else { Exit::Error })
}

async fn preview(session: &Session, args: PreviewArgs) -> Result<(), Failure> {
    let known = resolve_endpoint(session, &args.endpoint).await?;
    let mut body = args.settings.request(session, SettingsTarget::Known(&known))?;
    body.id = Some(known.id);
    let made = session.client()?.call(PreviewNotification { body }).await?;
    let facts = vec![("title", made.title.as_str().into()), ("text", made.text.as_str().into())];
    args.output.object(session.out, "NotificationPreview", &made, facts)
}

async fn list_messages(session: &Session, args: ListArgs) -> Result<(), Failure> {
    let endpoint = match &args.endpoint {
        Some(endpoint) => Some(resolve_endpoint(session, endpoint).await?.id),
        None => None,
    };
    let mut found: Vec<NotificationMessage> = Vec::new();
    let mut after: Option<String> = None;
    loop {
        let query = ListMessagesQuery {
            state: args.state.clone(),
            endpoint: endpoint.clone(),
            after,
            limit: None,
        };
        let page = session.client()?.call(ListNotifications { query }).await?;
        found.extend(page.messages);
        after = page.next;
        if after.is_none() || found.len() >= args.limit as usize {
            break;
        }
    }
    found.truncate(args.limit as usize);
    let columns = [
        column("CREATED", |row: &NotificationMessage| row.created_at.as_str().into()),
        column("TO", |row: &NotificationMessage| {
            row.endpoint.as_deref().unwrap_or("deleted").into()
        }),
        whole("STATE", |row: &NotificationMessage| row.state.as_str().into()),
        wraps("TITLE", |row: &NotificationMessage| row.title.as_str().into()),
        wide("ATTEMPTS", |row: &NotificationMessage| row.attempts.to_string().into()),
        wide("RESPONSE", |row: &NotificationMessage| {
            row.answer.as_deref().unwrap_or_default().into()
        }),
        wide("ID", |row: &NotificationMessage| row.id.as_str().into()),
    ];
    args.output.list(session.out, "NotificationList", &found, &columns)
}

fn message_facts(message: &NotificationMessage) -> Vec<(&'static str, Cell)> {
    vec![
        ("message", message.id.as_str().into()),
        ("title", message.title.as_str().into()),
        ("to", message.endpoint.as_deref().unwrap_or("a deleted endpoint").into()),
        ("state", message.state.as_str().into()),
        ("attempts", message.attempts.to_string().into()),
        ("last response", message.answer.as_deref().unwrap_or_default().into()),
        ("next attempt", text::time_or(message.due_at, "").into()),
    ]
}
