//! Sends a message to an endpoint.

use crate::address::{check_hook, check_url};
use crate::kinds::{Hook, MessageText, github, jira, slack, teams, webhook};
use crate::limits::{CONNECT_TIMEOUT, RESPONSE_TIMEOUT};
use crate::message::Message;
use crate::request::{Request, send};
use crate::template::Markup;
use crate::texts::Texts;
use crate::{DeliveryOutcome, Email, Secrets, mail, smtp, syslog};
use kedge_artifact::time::Timestamp;
use kedge_egress::{Client, Options, Reach, Rules, Trust};
use kedge_model::notification::{Endpoint, Mail, Preset, SendResult, Target};

/// A rendered message for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preview {
    pub title: String,
    /// The message text, or the request body for a webhook.
    pub text: String,
}

/// Sends messages. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Sender {
    rules: Rules,
    strict: Client,
    trusting: Client,
}

/// Returns the content that an endpoint would receive, without secrets.
///
/// # Panics
/// Never: the placeholder URL is valid.
#[must_use]
pub fn preview(endpoint: &Endpoint, message: &Message, texts: Texts) -> Preview {
    let Texts { title, text, webhook_body, .. } = texts;
    let Target::Webhook { user, preset, .. } = &endpoint.target else {
        return Preview { title, text };
    };
    let secrets = Secrets::default();
    let hook = Hook {
        url: check_url("https://webhook.invalid").expect("the placeholder URL is valid"),
        user,
        preset: *preset,
        secrets: &secrets,
        now: Timestamp(0),
        own: webhook_body,
        text: &text,
    };
    let body = webhook(hook, message).body;
    let text = match serde_json::from_slice::<serde_json::Value>(&body) {
        Ok(document) => format!("{document:#}"),
        Err(_) => String::from_utf8_lossy(&body).into_owned(),
    };
    Preview { title, text }
}

/// Validates an endpoint's URL, email addresses and signing secret, which would otherwise fail only
/// on delivery.
pub fn check(endpoint: &Endpoint, secrets: &Secrets) -> Result<(), String> {
    let address = |text: &str| check_url(text).map(drop).map_err(|what| format!("url: {what}"));
    match &endpoint.target {
        Target::Webhook { preset, .. } => {
            check_hook(*preset, &secrets.url).map(drop).map_err(|what| format!("url: {what}"))?
        }
        Target::Slack { .. } | Target::Teams { .. } => address(&secrets.url)?,
        Target::Jira(target) => address(&target.url)?,
        Target::GitHub(target) => address(&target.url)?,
        Target::Smtp(target) => mail::check(target).map(drop)?,
    }
    if !secrets.signing.is_empty() {
        crate::read_secret(&secrets.signing)?;
    }
    Ok(())
}

/// Validates comma-separated email addresses and returns them without display names.
pub fn read_recipients(text: &str) -> Result<Vec<String>, String> {
    Ok(mail::recipients("recipients", text)?.into_iter().map(|it| it.address).collect())
}

impl Sender {
    /// Creates a sender that connects only to addresses that `rules` allow.
    pub fn new(rules: Rules) -> Result<Self, String> {
        let client = |trust| {
            let options = Options {
                user_agent: concat!("kedge/", env!("CARGO_PKG_VERSION")).to_owned(),
                reach: Reach::Guarded(rules.clone()),
                trust,
                connect_timeout: CONNECT_TIMEOUT,
                read_timeout: RESPONSE_TIMEOUT,
            };
            Client::new(&options).map_err(|error| error.to_string())
        };
        let (strict, trusting) =
            (client(Trust::Roots(Vec::new()))?, client(Trust::AnyCertificate)?);
        Ok(Self { rules, strict, trusting })
    }

    /// Makes one attempt to send a message with its rendered texts.
    pub async fn send(
        &self,
        (endpoint, secrets): (&Endpoint, &Secrets),
        message: &Message,
        texts: &Texts,
        now: Timestamp,
    ) -> DeliveryOutcome {
        let refused = |text: String| DeliveryOutcome { result: SendResult::Refused, text };
        if matches!(&endpoint.target, Target::Webhook { preset: Preset::Syslog, .. }) {
            return match syslog::check(&secrets.url) {
                Ok(url) => {
                    let frames = syslog::frames(message, texts.webhook_body.as_deref());
                    syslog::send(&self.rules, &url, endpoint.verify_tls, &frames).await
                }
                Err(what) => refused(what),
            };
        }
        let request = match self.request(endpoint, secrets, message, texts, now) {
            Ok(Some(request)) => request,
            Ok(None) => return self.mail(endpoint, secrets, message, texts, now).await,
            Err(what) => return refused(what),
        };
        let client = if endpoint.verify_tls { &self.strict } else { &self.trusting };
        send(client, &request, now).await
    }

    /// Makes one attempt to send an email through the server of an email endpoint.
    pub async fn send_email(
        &self,
        endpoint: &Endpoint,
        secrets: &Secrets,
        email: &Email,
        now: Timestamp,
    ) -> DeliveryOutcome {
        let refused = |text: String| DeliveryOutcome { result: SendResult::Refused, text };
        let Target::Smtp(server) = &endpoint.target else {
            return refused("not an email endpoint".to_owned());
        };
        let target = Mail { to: email.recipients.clone(), ..server.clone() };
        let (from, to) = match mail::check(&target) {
            Ok(people) => people,
            Err(text) => return refused(text),
        };
        let words = MessageText { title: email.subject.clone(), text: email.text.clone() };
        let html: Vec<String> = email.text.lines().map(|it| Markup::Html.escape(it)).collect();
        let attachment = Some(&email.attachment);
        let text = mail::compose(&from, &to, &email.key, now, &words, &html.join("\n"), attachment);
        let content = (&from, &to[..], text.as_str());
        smtp::send(&self.rules, (&target, secrets), endpoint.verify_tls, content).await
    }

    /// Builds the HTTP request, or returns `None` for an email endpoint.
    fn request(
        &self,
        endpoint: &Endpoint,
        secrets: &Secrets,
        message: &Message,
        texts: &Texts,
        now: Timestamp,
    ) -> Result<Option<Request>, String> {
        let words = texts.words();
        let (key, password) = (message.id.as_str(), secrets.password.as_str());
        Ok(Some(match &endpoint.target {
            Target::Webhook { user, preset, .. } => {
                let own = texts.webhook_body.clone();
                let (url, preset) = (check_url(&secrets.url)?, *preset);
                webhook(Hook { url, user, preset, secrets, now, own, text: &words.text }, message)
            }
            Target::Slack { .. } => slack(check_url(&secrets.url)?, &words),
            Target::Teams { .. } => teams(check_url(&secrets.url)?, &words, message),
            Target::Jira(target) => jira(&check_url(&target.url)?, target, password, key, &words),
            Target::GitHub(target) => {
                github(&check_url(&target.url)?, target, password, key, &words)
            }
            Target::Smtp(_) => return Ok(None),
        }))
    }

    async fn mail(
        &self,
        endpoint: &Endpoint,
        secrets: &Secrets,
        message: &Message,
        texts: &Texts,
        now: Timestamp,
    ) -> DeliveryOutcome {
        let Target::Smtp(target) = &endpoint.target else {
            return DeliveryOutcome {
                result: SendResult::Refused,
                text: "not an email endpoint".to_owned(),
            };
        };
        let refused = |text: String| DeliveryOutcome { result: SendResult::Refused, text };
        let (from, to) = match mail::check(target) {
            Ok(people) => people,
            Err(text) => return refused(text),
        };
        let text = mail::compose(&from, &to, &message.id, now, &texts.words(), &texts.html, None);
        let content = (&from, &to[..], text.as_str());
        smtp::send(&self.rules, (target, secrets), endpoint.verify_tls, content).await
    }
}

/// Returns the default URL of a preset's service.
#[must_use]
pub const fn default_url(preset: Preset) -> &'static str {
    match preset {
        Preset::Plain | Preset::Cef | Preset::Syslog => "",
        Preset::PagerDuty => "https://events.pagerduty.com/v2/enqueue",
        Preset::Opsgenie => "https://api.opsgenie.com/v2/alerts",
    }
}
