//! Notification endpoints, with their event selectors and schedules.

use crate::event::{EventLevel, EventRecord};
use crate::tokens::AccountName;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EndpointKind {
    Webhook,
    Smtp,
    Slack,
    Teams,
    Jira,
    GitHub,
}

impl EndpointKind {
    pub const ALL: [Self; 6] =
        [Self::Webhook, Self::Smtp, Self::Slack, Self::Teams, Self::Jira, Self::GitHub];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Smtp => "smtp",
            Self::Slack => "slack",
            Self::Teams => "teams",
            Self::Jira => "jira",
            Self::GitHub => "github",
        }
    }

    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == name)
    }
}

/// Whether an endpoint type is enabled system-wide. Types are enabled by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KindState {
    pub kind: EndpointKind,
    pub is_enabled: bool,
    pub last_updated: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    pub account: AccountName,
    /// A UUID.
    pub id: String,
    /// Display name.
    pub description: String,
    /// URLs that contain a secret are truncated here.
    pub target: Target,
    /// Passwords, keys and full URLs, encrypted with the account's data key.
    pub sealed: Vec<u8>,
    pub verify_tls: bool,
    pub is_enabled: bool,
    /// An endpoint without selectors receives nothing.
    pub selectors: Vec<Selector>,
    pub pace: Pace,
    /// Empty for the default.
    pub title_template: String,
    /// Template of the text, or of a webhook's entire body; empty for the default.
    pub body_template: String,
    /// Base URL for links in messages; empty for no links.
    pub console_url: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

impl Endpoint {
    /// Returns true for chat, email, trackers and pagers. Other webhooks get every event, because a
    /// program reads them.
    #[must_use]
    pub const fn is_for_people(&self) -> bool {
        !matches!(self.target, Target::Webhook { .. }) || self.tracks_incidents()
    }

    /// Returns true for chat and email.
    #[must_use]
    pub const fn is_chat_or_email(&self) -> bool {
        self.is_for_people() && !self.tracks_incidents()
    }

    /// Returns true if a custom template renders the title or the body. It may read only the first topic, or
    /// only the topics of one type.
    #[must_use]
    pub const fn has_template(&self) -> bool {
        !self.title_template.is_empty() || !self.body_template.is_empty()
    }

    /// Returns true if each message opens an incident or issue that kedge can close.
    #[must_use]
    pub const fn tracks_incidents(&self) -> bool {
        match &self.target {
            Target::Jira(_) | Target::GitHub(_) => true,
            // A custom body chooses its own incident key.
            Target::Webhook { preset, .. } => {
                matches!(preset, Preset::PagerDuty | Preset::Opsgenie | Preset::Jsm)
                    && self.body_template.is_empty()
            }
            Target::Smtp(_) | Target::Slack { .. } | Target::Teams { .. } => false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// See [`EndpointKind::Webhook`].
    Webhook {
        url: String,
        /// User name for basic authentication; may be empty.
        user: String,
        preset: Preset,
    },
    /// See [`EndpointKind::Smtp`].
    Smtp(Mail),
    /// See [`EndpointKind::Slack`].
    Slack { url: String },
    /// See [`EndpointKind::Teams`].
    Teams { url: String },
    /// See [`EndpointKind::Jira`].
    Jira(Jira),
    /// See [`EndpointKind::GitHub`].
    GitHub(GitHub),
}

impl Target {
    #[must_use]
    pub const fn kind(&self) -> EndpointKind {
        match self {
            Self::Webhook { .. } => EndpointKind::Webhook,
            Self::Smtp(_) => EndpointKind::Smtp,
            Self::Slack { .. } => EndpointKind::Slack,
            Self::Teams { .. } => EndpointKind::Teams,
            Self::Jira(_) => EndpointKind::Jira,
            Self::GitHub(_) => EndpointKind::GitHub,
        }
    }
}

/// The payload format of a webhook.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Preset {
    /// JSON, signed according to Standard Webhooks.
    #[default]
    Plain,
    /// PagerDuty's Events API, version 2.
    PagerDuty,
    /// Opsgenie's Alert API.
    Opsgenie,
    /// Lines in the Common Event Format, for a SIEM.
    Cef,
    /// CEF as syslog messages, not over HTTP.
    Syslog,
    /// Jira Service Management's integration events, which have Opsgenie's format.
    Jsm,
}

impl Preset {
    pub const ALL: [Self; 6] =
        [Self::Plain, Self::PagerDuty, Self::Opsgenie, Self::Jsm, Self::Cef, Self::Syslog];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::PagerDuty => "pagerduty",
            Self::Opsgenie => "opsgenie",
            Self::Jsm => "jsm",
            Self::Cef => "cef",
            Self::Syslog => "syslog",
        }
    }

    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|preset| preset.as_str() == name)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mail {
    pub host: String,
    /// Port 465 uses implicit TLS; other ports use STARTTLS.
    pub port: u16,
    /// Empty for no authentication.
    pub user: String,
    pub uses_tls: bool,
    pub from: String,
    /// Comma-separated recipients.
    pub to: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Jira {
    pub url: String,
    /// Empty for a token that requires no user name.
    pub user: String,
    pub project: String,
    pub issue_type: String,
    pub priority: String,
    pub assignee: String,
    pub labels: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GitHub {
    pub url: String,
    pub user: String,
    pub owner: String,
    pub repository: String,
    pub milestone: Option<u32>,
    pub labels: Vec<String>,
    pub assignees: Vec<String>,
}

/// Selects the events that an endpoint receives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// A UUID.
    pub id: String,
    /// Also selects events of other accounts. Only allowed in the admin account.
    pub is_global: bool,
    pub level: Option<EventLevel>,
    /// `*` matches all.
    pub resource_kind: String,
    /// Event type pattern; `*` matches any text.
    pub event: String,
    pub condition: Condition,
}

/// Errors, changed results, alerts, upcoming expirations, requests for approval and reviews.
const DEFAULT_EVENTS: [(&str, Option<EventLevel>); 8] = [
    ("*", Some(EventLevel::Error)),
    (crate::source::VERDICT_EVENT, None),
    (super::IMAGE_VERDICT_EVENT, None),
    ("user.checks.tag.vulnerabilities.update", None),
    ("user.alert.*", None),
    ("user.*.expiring", None),
    ("user.*.requested", None),
    (crate::waiver::REVIEW_EVENT, None),
];

/// The endpoints of the oldest releases have only this many of the default events.
const DEFAULT_EVENTS_MIN: usize = 5;

impl Selector {
    /// Returns the selectors of an endpoint whose events were not chosen, without IDs.
    pub fn defaults() -> impl Iterator<Item = Self> {
        DEFAULT_EVENTS.into_iter().map(|(event, level)| Self {
            id: String::new(),
            is_global: false,
            level,
            resource_kind: "*".to_owned(),
            event: event.to_owned(),
            condition: Condition::default(),
        })
    }

    /// Returns true if these selectors were not chosen.
    #[must_use]
    pub fn are_defaults(selectors: &[Self]) -> bool {
        let is_default = |it: &Self| {
            Self::defaults().any(|default| *it == Self { id: it.id.clone(), ..default })
        };
        selectors.len() >= DEFAULT_EVENTS_MIN && selectors.iter().all(is_default)
    }

    /// Returns true if the event matches, ignoring [`Selector::condition`].
    #[must_use]
    pub fn matches(&self, event: &EventRecord) -> bool {
        let is_of_kind = self.resource_kind == "*" || self.resource_kind == event.resource_kind;
        let is_of_level = self.level.is_none_or(|level| level == event.level);
        is_of_kind && is_of_level && wildcard(&self.event, &event.kind)
    }
}

/// Additional conditions. If any condition other than `labels` is set, the endpoint receives only
/// the matching vulnerabilities that are new or have become worse.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// Minimum severity.
    pub severity: Option<SeverityRank>,
    pub only_exploited: bool,
    pub only_fixable: bool,
    pub only_running: bool,
    /// Requires one of these image annotations, as `key=value`.
    pub labels: Vec<String>,
}

impl Condition {
    #[must_use]
    pub const fn filters_vulnerabilities(&self) -> bool {
        self.severity.is_some() || self.only_exploited || self.only_fixable || self.only_running
    }

    #[must_use]
    pub fn matches(&self, fact: &super::VulnerabilityFact) -> bool {
        self.severity.is_none_or(|severity| fact.severity >= severity)
            && (!self.only_exploited || fact.is_exploited)
            && (!self.only_fixable || fact.has_fix)
    }
}

/// How often an endpoint receives messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pace {
    pub rhythm: Rhythm,
    /// Send time of a daily or weekly digest, in minutes after midnight UTC.
    pub at_minute: u16,
    /// Start and end of quiet hours, in minutes after midnight UTC.
    pub quiet: Option<(u16, u16)>,
    /// Daily limit; 0 for none. Further events are merged into one message on the next day.
    pub messages_a_day: u32,
}

/// How events are batched into messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rhythm {
    /// One message per cause.
    #[default]
    Cause,
    /// One message per event, for machine consumers.
    Event,
    Hour,
    Day,
    /// Weeks start on Monday.
    Week,
}

impl Rhythm {
    pub const ALL: [Self; 5] = [Self::Cause, Self::Event, Self::Hour, Self::Day, Self::Week];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Cause => "cause",
            Self::Event => "event",
            Self::Hour => "hour",
            Self::Day => "day",
            Self::Week => "week",
        }
    }

    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|rhythm| rhythm.as_str() == name)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointState {
    /// The day that `message_count` refers to, in days since 1970-01-01.
    pub day: i64,
    /// Messages started on that day.
    pub message_count: u32,
    pub unsent_count: u32,
    pub open: Vec<OpenDelivery>,
    /// Consecutive failed attempts.
    pub failure_count: u32,
    /// No attempts are made before this time.
    pub rests_until: Timestamp,
    pub last: Option<LastAnswer>,
}

/// A delivery that is still collecting events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenDelivery {
    pub account: AccountName,
    /// The key by which events are grouped.
    pub group: String,
    pub number: u64,
}

/// An endpoint's latest response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastAnswer {
    pub at: Timestamp,
    pub is_taken: bool,
    pub text: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_those_of_the_contract() {
        let matches = |pattern| wildcard(pattern, "user.image.analysis.failed");
        for pattern in
            ["*", "user.*", "*.failed", "user.*.analysis.*", "user.image.analysis.failed"]
        {
            assert!(matches(pattern), "{pattern}");
        }
        for pattern in ["", "user", "system.*", "*.completed", "user.image.analysis", "*x*"] {
            assert!(!matches(pattern), "{pattern}");
        }
    }
}
