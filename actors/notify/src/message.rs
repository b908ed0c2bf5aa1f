//! The message data that templates and webhooks receive.

use crate::limits::TITLE_CHARS_MAX;
use kedge_model::notification::{Delivery, Topic as Row, Vulnerability as Found};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The message ID. It is the same for every delivery attempt, so that receivers can drop
    /// duplicates.
    pub id: String,
    /// One-line summary.
    pub title: String,
    /// `info`, `error`, or the highest severity of its vulnerabilities.
    pub severity: String,
    /// The account that owns the endpoint.
    pub account: String,
    /// Time of the first event, in RFC 3339 format.
    pub created_at: String,
    /// Console link; empty if the console URL is unknown.
    pub url: String,
    /// The events, grouped by type.
    pub topics: Vec<Topic>,
    /// Number of omitted events.
    pub more_events: u32,
}

/// Events of one type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// Event type, as listed by `GET /v2/event-types`.
    pub event: String,
    /// One-line summary.
    pub title: String,
    /// `info` or `error`.
    pub level: String,
    /// Message of the first event.
    pub message: String,
    /// Resource type, such as `image_tag` or `registry`.
    pub resource_type: String,
    /// Number of events, or of affected images for vulnerability events.
    pub count: u32,
    /// The first affected resources.
    pub resources: Vec<Resource>,
    /// Number of omitted resources.
    pub more_resources: u32,
    /// Details of the first event.
    pub details: BTreeMap<String, String>,
    /// The most severe new vulnerabilities, in descending order.
    pub vulnerabilities: Vec<Vulnerability>,
    /// True if vulnerabilities were omitted.
    pub more_vulnerabilities: bool,
}

/// The subject of an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resource {
    pub account: String,
    pub id: String,
    /// Additional information; may be empty.
    pub note: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vulnerability {
    pub id: String,
    /// `critical` to `unknown`.
    pub severity: String,
    pub known_exploited: bool,
    pub fix_available: bool,
    /// Number of images in which the vulnerability is new or worse.
    pub images: u32,
    /// Console link to the affected images; empty if the console URL is unknown.
    pub url: String,
}

/// Formats a count, such as `1 image` or `2 images`.
fn counted(count: u32, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

fn vulnerability(found: &Found, console: &str) -> Vulnerability {
    // Link only plain IDs, so that an unusual ID cannot change the link's target.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':');
    let url = match console.is_empty() || !found.id.chars().all(is_plain) {
        true => String::new(),
        false => format!("{console}/console/vulnerabilities/{}", found.id),
    };
    Vulnerability {
        id: found.id.clone(),
        severity: found.severity.as_str().to_owned(),
        known_exploited: found.is_exploited,
        fix_available: found.has_fix,
        images: found.image_count,
        url,
    }
}

fn title(row: &Row, message: &str) -> String {
    let images = counted(row.count, "image");
    match &row.vulnerabilities[..] {
        [] if row.count == 1 => {
            let id = row.resources.first().map_or("", |resource| &resource.id);
            // A UUID means nothing to a reader.
            let is_uuid = id.len() == 36 && id.matches('-').count() == 4;
            let is_redundant = id.is_empty() || is_uuid || message.contains(id);
            if is_redundant { message.to_owned() } else { format!("{message}: {id}") }
        }
        [] => format!("{message} ({} times)", row.count),
        [one] if !row.has_more => {
            let exploited = if one.is_exploited { ", known exploited" } else { "" };
            format!("{} ({}{exploited}) in {images}", one.id, one.severity.as_str())
        }
        [worst, ..] => {
            let more = if row.has_more { "over " } else { "" };
            let count = row.vulnerabilities.len();
            let exploited = if worst.is_exploited { ", known exploited" } else { "" };
            let worst = format!("{} ({}{exploited})", worst.id, worst.severity.as_str());
            format!("{more}{count} new or worse vulnerabilities in {images}, worst: {worst}")
        }
    }
}

fn topic(row: &Row, console: &str) -> Topic {
    let resources: Vec<Resource> = row
        .resources
        .iter()
        .map(|it| Resource {
            account: it.account.0.clone(),
            id: it.id.clone(),
            note: it.note.clone(),
        })
        .collect();
    let message = kedge_model::message::render(&row.message);
    Topic {
        event: row.event.clone(),
        title: title(row, &message),
        level: row.level.as_str().to_owned(),
        message,
        resource_type: row.resource_kind.clone(),
        count: row.count,
        more_resources: row.count.saturating_sub(u32::try_from(resources.len()).unwrap_or(0)),
        resources,
        details: row.details.iter().cloned().collect(),
        vulnerabilities: row.vulnerabilities.iter().map(|it| vulnerability(it, console)).collect(),
        more_vulnerabilities: row.has_more,
    }
}

impl Message {
    /// Builds the message for a delivery. `console` is the console URL, or empty if unknown.
    #[must_use]
    pub fn of(delivery: &Delivery, console: &str) -> Self {
        let console = console.trim_end_matches('/');
        let topics: Vec<Topic> = delivery.topics.iter().map(|row| topic(row, console)).collect();
        let found = delivery.topics.iter().flat_map(|row| &row.vulnerabilities);
        let severity = found.map(|found| found.severity).max().map_or_else(
            || {
                let level = delivery.topics.iter().map(|row| row.level).max();
                level.map_or("info", |level| level.as_str())
            },
            |severity| severity.as_str(),
        );
        let title = match &topics[..] {
            [one] => one.title.clone(),
            [first, rest @ ..] => format!(
                "{}, and {} more",
                first.title,
                counted(u32::try_from(rest.len()).unwrap_or(0), "topic")
            ),
            [] => String::new(),
        };
        let url = match (console.is_empty(), &topics[..]) {
            (true, _) => String::new(),
            (false, [one])
                if one.vulnerabilities.len() == 1 && !one.vulnerabilities[0].url.is_empty() =>
            {
                one.vulnerabilities[0].url.clone()
            }
            (false, _) => format!("{console}/console/notifications/{}", delivery.key()),
        };
        Self {
            id: delivery.key(),
            title: line(&title, TITLE_CHARS_MAX),
            severity: severity.to_owned(),
            account: delivery.account.0.clone(),
            created_at: delivery.created_at.to_string(),
            url,
            topics,
            more_events: delivery.more_count,
        }
    }
}

/// Replaces control characters with spaces and truncates the text with an ellipsis.
pub(crate) fn line(text: &str, chars_max: usize) -> String {
    let mut plain = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut line: String = plain.by_ref().take(chars_max).collect();
    if plain.next().is_some() {
        line.pop();
        line.push('…');
    }
    line
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use kedge_artifact::advisory::SeverityRank;
    use kedge_artifact::time::Timestamp;
    use kedge_model::event::EventLevel;
    use kedge_model::notification::DeliveryState;

    fn found(id: &str, severity: SeverityRank, is_exploited: bool, image_count: u32) -> Found {
        Found { id: id.into(), severity, is_exploited, has_fix: is_exploited, image_count }
    }

    /// Returns a delivery with one vulnerability in 5,000 images and another in one image.
    pub(crate) fn delivery() -> Delivery {
        let topic = Row {
            event: "user.checks.tag.vulnerabilities.update".into(),
            level: EventLevel::Info,
            message: "vulnerabilities of the image changed with new data".into(),
            resource_kind: "image_tag".into(),
            count: 5_000,
            resources: vec![kedge_model::notification::Resource {
                account: "shop".into(),
                id: "registry.example/shop/web:1".into(),
                note: String::new(),
            }],
            details: vec![("image_digest".into(), "sha256:00".into())],
            vulnerabilities: vec![
                found("CVE-2031-1", SeverityRank::Critical, true, 5_000),
                found("CVE-2031-2", SeverityRank::Low, false, 1),
            ],
            has_more: false,
        };
        Delivery {
            account: "shop".into(),
            number: 7,
            endpoint: String::new(),
            state: DeliveryState::Open,
            due_at: Timestamp(0),
            topics: vec![topic],
            more_count: 0,
            created_at: Timestamp(1_900_000_000_000),
            attempt_count: 0,
            tried_at: None,
            last: None,
        }
    }

    pub(crate) fn message() -> Message {
        Message::of(&delivery(), "https://kedge.example/")
    }

    #[test]
    fn titles_summarize_the_events() {
        let titled = |change: fn(&mut Row)| {
            let mut delivery = delivery();
            change(&mut delivery.topics[0]);
            let message = Message::of(&delivery, "https://kedge.example");
            (message.title, message.url)
        };
        let (title, url) = titled(|topic| topic.vulnerabilities.truncate(1));
        assert_eq!(title, "CVE-2031-1 (critical, known exploited) in 5000 images");
        assert_eq!(url, "https://kedge.example/console/vulnerabilities/CVE-2031-1");
        let (title, _) = titled(|topic| {
            topic.vulnerabilities.clear();
            topic.count = 1;
            topic.message = "the login does not work".into();
        });
        assert_eq!(title, "the login does not work: registry.example/shop/web:1");
        assert_eq!(message().severity, "critical");
        assert_eq!(Message::of(&delivery(), "").url, "");
    }

    #[test]
    fn a_line_is_one_line() {
        assert_eq!(line("a\nb", 9), "a b");
        assert_eq!(line("abcdef", 3), "ab…");
    }
}
