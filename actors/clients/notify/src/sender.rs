//! Sends a message to an endpoint.

use crate::address::{check_hook, check_url};
use crate::kinds::{GitHubApi, Hook, JiraApi, MessageText, slack, teams, webhook};
use crate::limits::{CONNECT_TIMEOUT, MAIL_TIMEOUT, RESPONSE_TIMEOUT};
use crate::mail::Mailbox;
use crate::message::Message;
use crate::oauth::TokenCache;
use crate::request::{call, pause};
use crate::smtp::Login;
use crate::template::Markup;
use crate::texts::Texts;
use crate::throttle::Throttle;
use crate::{DeliveryOutcome, Email, Secrets, mail, smtp, syslog};
use kedge_artifact::time::Timestamp;
use kedge_egress::{Client, Options, Reach, Rules, Trust};
use kedge_model::notification::{Endpoint, Mail, Preset, SendResult, Target};
use tokio::time::Instant;

/// A rendered message for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preview {
    pub title: String,
    /// The message text, or the request body for a webhook.
    pub text: String,
}

pub struct Sender {
    rules: Rules,
    strict: Client,
    trusting: Client,
    throttle: Throttle,
    tokens: TokenCache,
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
        endpoint_id: &endpoint.id,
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
    if let (Some(oauth), Target::Smtp(mail)) = (&secrets.oauth, &endpoint.target) {
        oauth.check(mail, &secrets.password)?;
    }
    if let Some(jira) = &secrets.jira {
        jira.check()?;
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
        Ok(Self {
            rules,
            strict,
            trusting,
            throttle: Throttle::default(),
            tokens: TokenCache::default(),
        })
    }

    /// Makes one attempt to send a message with its rendered texts.
    pub async fn send(
        &self,
        (endpoint, secrets): (&Endpoint, &Secrets),
        message: &Message,
        texts: &Texts,
        now: Timestamp,
    ) -> DeliveryOutcome {
        let attempt = self.attempt(endpoint, secrets, message, texts, now);
        Box::pin(attempt).await.unwrap_or_else(|failure| failure)
    }

    /// Makes one attempt to send an email through the server of an email endpoint.
    pub async fn send_email(
        &self,
        endpoint: &Endpoint,
        secrets: &Secrets,
        email: &Email,
        now: Timestamp,
    ) -> DeliveryOutcome {
        let Target::Smtp(server) = &endpoint.target else {
            return DeliveryOutcome::refused("not an email endpoint".to_owned());
        };
        let target = Mail { to: email.recipients.clone(), ..server.clone() };
        let (from, to) = match mail::check(&target) {
            Ok(people) => people,
            Err(text) => return DeliveryOutcome::refused(text),
        };
        let words = MessageText { title: email.subject.clone(), text: email.text.clone() };
        let html: Vec<String> = email.text.lines().map(|it| Markup::Html.escape(it)).collect();
        let attachment = Some(&email.attachment);
        let text = mail::compose(&from, &to, &email.key, now, &words, &html.join("\n"), attachment);
        self.mail(&target, secrets, endpoint.verify_tls, (&from, &to[..], text.as_str()), now).await
    }

    async fn attempt(
        &self,
        endpoint: &Endpoint,
        secrets: &Secrets,
        message: &Message,
        texts: &Texts,
        now: Timestamp,
    ) -> Result<DeliveryOutcome, DeliveryOutcome> {
        let (words, token, verify) =
            (texts.words(), secrets.password.as_str(), endpoint.verify_tls);
        let client = if verify { &self.strict } else { &self.trusting };
        let parse = |url: &str| check_url(url).map_err(DeliveryOutcome::refused);
        match &endpoint.target {
            Target::Webhook { preset: Preset::Syslog, .. } => {
                let url = syslog::check(&secrets.url).map_err(DeliveryOutcome::refused)?;
                let frames = syslog::frames(message, texts.webhook_body.as_deref());
                Ok(syslog::send(&self.rules, &url, verify, &frames).await)
            }
            Target::Webhook { user, preset, .. } => {
                let (url, own) = (parse(&secrets.url)?, texts.webhook_body.clone());
                let hook = Hook {
                    endpoint_id: &endpoint.id,
                    url,
                    user,
                    preset: *preset,
                    secrets,
                    now,
                    own,
                    text: &words.text,
                };
                Ok(call(client, &webhook(hook, message)).await?.outcome(now))
            }
            Target::Slack { .. } => {
                let mut permit = self.throttle.acquire(&[&secrets.url]).await?;
                permit.wait().await?;
                let response = call(client, &slack(parse(&secrets.url)?, &words)).await?;
                permit.pause(pause(&response.headers, now));
                Ok(response.outcome(now))
            }
            Target::Teams { .. } => {
                Ok(call(client, &teams(parse(&secrets.url)?, &words, message)).await?.outcome(now))
            }
            Target::Jira(target) => {
                let options = secrets.jira.clone().unwrap_or_default();
                let api = JiraApi { client, target, options, token, now };
                api.send(&parse(&target.url)?, message, &words).await
            }
            Target::GitHub(target) => {
                let permit = self.throttle.acquire(&[&target.url, token]).await?;
                let api = GitHubApi { client, target, token, permit, now };
                api.send(&parse(&target.url)?, message, &words).await
            }
            Target::Smtp(target) => {
                let (from, to) = mail::check(target).map_err(DeliveryOutcome::refused)?;
                let text = mail::compose(&from, &to, &message.id, now, &words, &texts.html, None);
                Ok(self.mail(target, secrets, verify, (&from, &to[..], text.as_str()), now).await)
            }
        }
    }

    async fn mail(
        &self,
        target: &Mail,
        secrets: &Secrets,
        verify: bool,
        content: (&Mailbox, &[Mailbox], &str),
        now: Timestamp,
    ) -> DeliveryOutcome {
        let (deadline, secret) = (Instant::now() + MAIL_TIMEOUT, secrets.password.as_str());
        let Some(oauth) = &secrets.oauth else {
            let login = Login::Password(secret);
            return smtp::send(&self.rules, target, login, verify, content, deadline).await;
        };
        let token = match self.tokens.get(&self.strict, oauth, secret, now).await {
            Ok(token) => token,
            Err(error) => {
                return DeliveryOutcome::failed(format!("failed to get an OAuth token: {error}"));
            }
        };
        let login = Login::Token(&token);
        let outcome = smtp::send(&self.rules, target, login, verify, content, deadline).await;
        if outcome.result != SendResult::Delivered {
            self.tokens.evict(oauth, secret);
        }
        outcome
    }
}

/// Returns true if messages to this target wait for each other because of a rate limit.
#[must_use]
pub const fn is_throttled(target: &Target) -> bool {
    matches!(target, Target::Slack { .. } | Target::GitHub(_))
}

/// Returns the default URL of a preset's service.
#[must_use]
pub const fn default_url(preset: Preset) -> &'static str {
    match preset {
        Preset::Plain | Preset::Cef | Preset::Syslog => "",
        Preset::PagerDuty => "https://events.pagerduty.com/v2/enqueue",
        Preset::Opsgenie => "https://api.opsgenie.com/v2/alerts",
        Preset::Jsm => "https://api.atlassian.com/jsm/ops/integration/v2/alerts",
    }
}
