//! The flags that configure an endpoint. `choice` handles the flags that select events.

mod choice;
mod options;

pub(super) use choice::describe_selector;

use crate::Session;
use crate::exit::Failure;
use crate::input;
use clap::Args;
use kedge_api::anchore::notifications::NotificationConfiguration;
use kedge_api::kedge::notifications::{Pace, Target, TargetRequest};
use std::path::PathBuf;

/// Variable for an endpoint's secret, which is separate from the login password.
const SECRETS: [&str; 1] = ["KEDGE_NOTIFICATION_SECRET"];

#[derive(Debug, Default, Args)]
pub(crate) struct SettingsArgs {
    /// URL of the webhook, Jira or GitHub server; for Slack and Teams, prefer --secret-stdin
    #[arg(long, value_name = "URL", help_heading = "Endpoint")]
    address: Option<String>,
    /// Read the password, token or key (for Slack and Teams, the URL) from standard input
    #[arg(long, help_heading = "Endpoint")]
    secret_stdin: bool,
    /// Username for the endpoint
    #[arg(long, value_name = "NAME", help_heading = "Endpoint")]
    username: Option<String>,
    /// Webhook payload format: plain, pagerduty, opsgenie, jsm (Jira Service Management), cef or
    /// syslog
    #[arg(long, value_name = "FORMAT", help_heading = "Endpoint")]
    preset: Option<String>,
    /// SMTP server
    #[arg(long, value_name = "HOST", help_heading = "Endpoint")]
    host: Option<String>,
    /// SMTP port; 465 uses implicit TLS, other ports use STARTTLS
    #[arg(long, value_name = "PORT", help_heading = "Endpoint")]
    port: Option<u16>,
    /// Connect to the SMTP server without TLS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, help_heading = "Endpoint")]
    no_tls: Option<bool>,
    /// Sender email address
    #[arg(long, value_name = "ADDRESS", help_heading = "Endpoint")]
    from: Option<String>,
    /// Comma-separated recipient email addresses
    #[arg(long, value_name = "ADDRESSES", help_heading = "Endpoint")]
    to: Option<String>,
    /// Jira project key, or GitHub OWNER/REPOSITORY
    #[arg(long, value_name = "NAME", help_heading = "Endpoint")]
    project: Option<String>,
    /// Jira issue type
    #[arg(long, value_name = "NAME", help_heading = "Endpoint")]
    issue_type: Option<String>,
    /// Jira issue priority
    #[arg(long, value_name = "NAME", help_heading = "Endpoint")]
    priority: Option<String>,
    /// Issue assignee (repeatable for GitHub)
    #[arg(long, value_name = "NAME", help_heading = "Endpoint")]
    assignee: Vec<String>,
    /// Issue label (repeatable)
    #[arg(long, value_name = "LABEL", help_heading = "Endpoint")]
    label: Vec<String>,
    /// Skip verification of the endpoint's TLS certificate
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, help_heading = "Endpoint")]
    any_certificate: Option<bool>,
    #[command(flatten)]
    options: options::OptionArgs,
    /// Event type to send, or 'none'; * is a wildcard, and ':error' selects only failures (repeatable)
    #[arg(long, value_name = "TYPE[:LEVEL]", help_heading = "Events")]
    on: Vec<String>,
    /// Only new vulnerabilities of this severity or higher; 'any' clears the filter
    #[arg(long, value_name = "SEVERITY", help_heading = "Events")]
    severity: Option<String>,
    /// Only new vulnerabilities that are known to be exploited
    #[arg(long = "kev", aliases = ["exploited", "known-exploited"], value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, help_heading = "Events")]
    known_exploited: Option<bool>,
    /// Only new vulnerabilities with a fix
    #[arg(long = "only-fixed", alias = "fixable", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, help_heading = "Events")]
    fixable: Option<bool>,
    /// Report new vulnerabilities only for running images
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, help_heading = "Events")]
    running: Option<bool>,
    /// Only images with this annotation (repeatable)
    #[arg(long, value_name = "KEY=VALUE", help_heading = "Events")]
    annotation: Vec<String>,
    /// Include events from all accounts (admin account only)
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, help_heading = "Events")]
    all_accounts: Option<bool>,
    /// Send one message per cause, event, hour, day or week; 'cause' groups events with the same
    /// cause, such as one new vulnerability in many images
    #[arg(long, value_name = "UNIT", help_heading = "Frequency")]
    every: Option<String>,
    /// Time at which daily and weekly digests are sent, in UTC
    #[arg(long, value_name = "HH:MM", help_heading = "Frequency")]
    at: Option<String>,
    /// Quiet hours in UTC, during which only known exploited vulnerabilities are sent
    #[arg(long, value_name = "HH:MM-HH:MM", help_heading = "Frequency")]
    quiet_hours: Option<String>,
    /// Maximum messages per day; further events are combined into one message on the next day
    #[arg(long, value_name = "COUNT", help_heading = "Frequency")]
    messages_a_day: Option<u32>,
    /// Title template; '' restores the default
    #[arg(long, value_name = "TEMPLATE", help_heading = "Content")]
    title_template: Option<String>,
    /// File with the template for the text or the whole webhook body; an empty file restores the
    /// default
    #[arg(long, value_name = "FILE", help_heading = "Content")]
    body_template: Option<PathBuf>,
    /// Console URL for links (default: the node's URL)
    #[arg(long, value_name = "URL", help_heading = "Content")]
    console_url: Option<String>,
}

/// The endpoint that the flags apply to.
#[derive(Clone, Copy)]
pub(super) enum SettingsTarget<'a> {
    /// A new endpoint of this kind.
    New(&'a str),
    /// An existing endpoint, which keeps the settings that are not given.
    Known(&'a Target),
}

/// Maps an API property name to its flag.
fn flag(property: &str) -> Option<&'static str> {
    Some(match property {
        "url" => "--address",
        "username" => "--username",
        "oauth.token_url" => "--oauth-token-url",
        "oauth.client_id" => "--oauth-client-id",
        "host" => "--host",
        "port" => "--port",
        "from" => "--from",
        "to" => "--to",
        "password" | "access_token" => "--secret-stdin",
        "project_key" | "owner" | "repository" => "--project",
        "issue_type" => "--issue-type",
        _ => return None,
    })
}

/// Converts an API error so that it names the missing flag instead of the API property.
pub(super) fn to_failure(error: kedge_client::Error) -> Failure {
    let failure = Failure::from(error);
    if failure.message.starts_with("give the password again") {
        return Failure::usage(format!("{} (--secret-stdin)", failure.message));
    }
    let missing = failure.message.strip_prefix('\'');
    let missing = missing.and_then(|text| text.split_once("' is a required property"));
    let Some((flag, more)) = missing.and_then(|(name, more)| Some((flag(name)?, more))) else {
        return failure;
    };
    Failure::usage(format!("{flag} is missing{more}"))
}

/// Returns true if the URL of this kind of endpoint is itself the secret.
fn is_secret_address(kind: &str) -> bool {
    matches!(kind, "slack" | "teams")
}

impl SettingsArgs {
    /// Builds the create or update request, reading the secret if one is needed.
    pub(super) fn request(
        self,
        session: &Session,
        endpoint: SettingsTarget<'_>,
    ) -> Result<TargetRequest, Failure> {
        let (kind, pace, current_selectors) = match endpoint {
            SettingsTarget::New(kind) => (Some(kind), None, &[][..]),
            SettingsTarget::Known(endpoint) => {
                (None, Some(&endpoint.pace), &endpoint.selectors[..])
            }
        };
        let wants_secret = match kind {
            Some(kind) if is_secret_address(kind) => self.address.is_none(),
            Some(kind) => matches!(kind, "jira" | "github") || self.username.is_some(),
            None => false,
        };
        let mut secret = None;
        let has_key = matches!(self.preset.as_deref(), Some("pagerduty" | "opsgenie" | "jsm"));
        if wants_secret || self.secret_stdin || has_key {
            let question = "endpoint secret";
            secret = input::password(session.ui, self.secret_stdin, &SECRETS, question)?;
        }
        let template = self.body_template.as_deref().map(input::text).transpose()?;
        let template = template.map(String::from_utf8).transpose();
        let template =
            template.map_err(|_| Failure::usage("--body-template: the file is not valid UTF-8"))?;
        let mut request = TargetRequest {
            preset: self.preset.clone(),
            oauth: self.options.oauth()?,
            jira: self.options.jira(),
            selectors: self.selectors(current_selectors)?,
            pace: self.pace(pace),
            title_template: self.title_template.clone(),
            body_template: template,
            console_url: self.console_url.clone(),
            ..TargetRequest::default()
        };
        request.configuration = self.configuration();
        let kind = match endpoint {
            SettingsTarget::New(kind) => kind,
            SettingsTarget::Known(endpoint) => endpoint.kind.as_str(),
        };
        if is_secret_address(kind) && request.configuration.url.is_none() {
            request.configuration.url = secret.map(|secret| secret.expose().to_owned());
        } else {
            request.configuration.password = secret;
        }
        Ok(request)
    }

    fn configuration(self) -> NotificationConfiguration {
        let project = self.project;
        let repository = project.as_ref().and_then(|project| project.split_once('/'));
        let (owner, repository) = repository.unzip();
        let (owner, repository) = (owner.map(str::to_owned), repository.map(str::to_owned));
        let some = |all: &[String]| (!all.is_empty()).then(|| all.to_vec());
        NotificationConfiguration {
            verify_tls: self.any_certificate.map(|any| !any),
            url: self.address,
            username: self.username,
            host: self.host,
            port: self.port,
            use_tls: self.no_tls.map(|without| !without),
            from: self.from,
            to: self.to,
            project_key: project,
            issue_type: self.issue_type,
            priority: self.priority,
            assignee: self.assignee.first().cloned(),
            assignees: some(&self.assignee),
            labels: some(&self.label),
            owner,
            repository,
            ..NotificationConfiguration::default()
        }
    }

    /// Returns `None` if no frequency flag is set. The node replaces all frequency settings at
    /// once, so omitted settings are copied from `known`.
    fn pace(&self, known: Option<&Pace>) -> Option<Pace> {
        let texts = [&self.every, &self.at, &self.quiet_hours];
        let is_set = texts.iter().any(|text| text.is_some()) || self.messages_a_day.is_some();
        let known = known.cloned().unwrap_or_default();
        is_set.then(|| Pace {
            every: self.every.clone().or(known.every),
            at: self.at.clone().or(known.at),
            quiet: self.quiet_hours.clone().or(known.quiet),
            messages_a_day: self.messages_a_day.unwrap_or(known.messages_a_day),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_pace_settings_are_kept() {
        let known = Pace {
            every: Some("day".into()),
            at: Some("08:00".into()),
            quiet: Some("22:00-06:00".into()),
            messages_a_day: 5,
        };
        let args = SettingsArgs { messages_a_day: Some(20), ..SettingsArgs::default() };
        assert_eq!(args.pace(Some(&known)), Some(Pace { messages_a_day: 20, ..known.clone() }));
        assert_eq!(args.pace(None), Some(Pace { messages_a_day: 20, ..Pace::default() }));
        assert_eq!(SettingsArgs::default().pace(Some(&known)), None);
    }

    #[test]
    fn a_repository_of_github_is_named_with_its_owner() {
        let args = SettingsArgs { project: Some("corp/app".into()), ..SettingsArgs::default() };
        let made = args.configuration();
        assert_eq!(
            (made.owner.as_deref(), made.repository.as_deref()),
            (Some("corp"), Some("app"))
        );
    }
}
