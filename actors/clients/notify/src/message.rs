//! The message data that templates and webhooks receive.

use crate::asset::{
    ASSET, AssetDetails, AssetFinding, AssetLookup, FIXES_DETAIL, Fix, IMAGE_DIGEST, IMAGE_TAG,
};
use crate::limits::{ASSET_FINDINGS_MAX, ASSET_RULES_MAX, TITLE_CHARS_MAX};
use crate::note::AssetNote;
use crate::repeats::remove_repeats;
use crate::title::{counted, title};
use kedge_artifact::digest::Digest;
use kedge_model::alert::CLOSED_EVENT;
use kedge_model::limits::TOPIC_RELEASES_MAX;
use kedge_model::notification::{
    CLOSES_DETAIL, Delivery, Endpoint, ISSUE_DETAIL, RELEASE_DETAIL, Resource as StoredResource,
    Topic as Row, Vulnerability as Found,
};
use kedge_model::ticket;
use kedge_model::tokens::AccountName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use url::form_urlencoded::byte_serialize;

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
    /// The first affected supported releases, as `NAME@VERSION`.
    #[serde(default)]
    pub releases: Vec<String>,
    /// True if releases were omitted.
    #[serde(default)]
    pub more_releases: bool,
    /// The steps that fix a ticket's findings.
    #[serde(default)]
    pub fixes: Vec<Fix>,
}

/// The subject of an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resource {
    pub account: String,
    pub id: String,
    /// Additional information; may be empty.
    pub note: String,
    /// A tag if `id` is the digest of an image that has one, and otherwise `id`. An image that
    /// its tag has left is marked as an earlier build.
    pub name: String,
    /// The digest of an image that the event identifies by tag or digest; empty if unknown.
    #[serde(default)]
    pub image_digest: String,
    /// Console link; empty if there is none.
    pub url: String,
    /// Whether the image is running; `None` if unknown.
    pub running: Option<bool>,
    /// The most urgent of the findings that the event is about.
    pub findings: Vec<AssetFinding>,
    /// Number of omitted findings.
    pub more_findings: usize,
    /// `gate/trigger` of the policy rules that stop the image.
    pub failed_rules: Vec<String>,
    /// Number of omitted rules.
    pub more_failed_rules: usize,
    /// The first required steps of a blocked image's fix plan.
    #[serde(default)]
    pub fixes: Vec<Fix>,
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

/// Returns the console page of a resource, or `None` if it has none.
fn resource_path(row: &Row, id: &str, name: &str) -> Option<String> {
    let encode = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
    match row.resource_kind.as_str() {
        _ if id.is_empty() || row.event.ends_with(".deleted") => None,
        // The tag may since have moved, so a digest is the better link.
        IMAGE_DIGEST => Some(format!("asset?name={}", encode(id))),
        IMAGE_TAG if id.parse::<Digest>().is_ok() => Some(format!("asset?name={}", encode(id))),
        IMAGE_TAG | ASSET | "source" => Some(format!("asset?name={}", encode(name))),
        "decision" => Some(format!("decisions/{}", encode(id))),
        "waiver" => Some(format!("waivers?text={}", encode(id))),
        _ => None,
    }
}

/// Converts stored topics.
struct TopicBuilder<'a> {
    account: &'a AccountName,
    console: &'a str,
    assets: &'a AssetLookup,
}

impl TopicBuilder<'_> {
    fn resource(&self, row: &Row, stored: &StoredResource) -> Resource {
        let key = (row.event.clone(), stored.account.clone(), stored.id.clone());
        let note = AssetNote::decode(&stored.note).filter(|_| row.resource_kind == ASSET);
        let details = note.as_ref().map(AssetNote::details);
        let AssetDetails { digest, name, is_running, mut findings, mut failed_rules, fixes } =
            details.or_else(|| self.assets.get(&key).cloned()).unwrap_or_default();
        let name = name.unwrap_or_else(|| stored.id.clone());
        // The console would look for the resource in the reader's own account.
        let has_link = !self.console.is_empty() && stored.account == *self.account;
        // An earlier build of a tag has another name, and only its digest leads to it.
        let image_digest = digest.map(|digest| digest.to_string()).unwrap_or_default();
        let id = if digest.is_some() && name != stored.id { &image_digest } else { &stored.id };
        let path = resource_path(row, id, &name).filter(|_| has_link);
        let finding_count = note.as_ref().map_or(findings.len(), |it| it.finding_count as usize);
        findings.truncate(ASSET_FINDINGS_MAX);
        let more_findings = finding_count.saturating_sub(findings.len());
        let more_failed_rules = failed_rules.len().saturating_sub(ASSET_RULES_MAX);
        failed_rules.truncate(ASSET_RULES_MAX);
        Resource {
            account: stored.account.0.clone(),
            id: stored.id.clone(),
            note: note.map_or_else(|| stored.note.clone(), |note| note.text()),
            name,
            image_digest,
            url: path.map(|path| format!("{}/console/{path}", self.console)).unwrap_or_default(),
            running: is_running,
            findings,
            more_findings,
            failed_rules,
            more_failed_rules,
            fixes,
        }
    }

    fn topic(&self, row: &Row) -> Topic {
        let resources: Vec<Resource> =
            row.resources.iter().map(|it| self.resource(row, it)).collect();
        let vulnerabilities = row.vulnerabilities.iter().map(|it| vulnerability(it, self.console));
        let mut details: BTreeMap<String, String> = row.details.iter().cloned().collect();
        let fixes = details.remove(FIXES_DETAIL).and_then(|it| serde_json::from_str(&it).ok());

        details.remove(RELEASE_DETAIL);
        let releases = row.details.iter().filter(|(key, _)| key == RELEASE_DETAIL);
        let mut releases = releases.map(|(_, name)| name.clone());

        let topic = Topic {
            releases: releases.by_ref().take(TOPIC_RELEASES_MAX).collect(),
            more_releases: releases.next().is_some(),
            event: row.event.clone(),
            title: String::new(),
            level: row.level.as_str().to_owned(),
            message: kedge_model::message::render(&row.message),
            resource_type: row.resource_kind.clone(),
            count: row.count,
            more_resources: row.count.saturating_sub(u32::try_from(resources.len()).unwrap_or(0)),
            resources,
            details,
            fixes: fixes.unwrap_or_default(),
            vulnerabilities: vulnerabilities.collect(),
            more_vulnerabilities: row.has_more,
        };
        Topic { title: title(&topic), ..topic }
    }
}

fn topics(delivery: &Delivery, console: &str, assets: &AssetLookup) -> Vec<Topic> {
    let console = console.trim_end_matches('/');
    let builder = TopicBuilder { account: &delivery.account, console, assets };
    delivery.topics.iter().map(|row| builder.topic(row)).collect()
}

/// Returns the link to a topic's only vulnerability or resource.
fn single_url(topic: &Topic) -> Option<&String> {
    let url = match (&topic.vulnerabilities[..], &topic.resources[..]) {
        ([one], _) => &one.url,
        (_, [one]) if topic.count == 1 => &one.url,
        _ => return None,
    };
    Some(url).filter(|url| !url.is_empty())
}

/// The incident or issue that a message closes.
pub(crate) struct Closing<'a> {
    /// The ID of the message that opened the incident.
    pub(crate) key: &'a str,
    /// Empty if unknown.
    pub(crate) issue_url: &'a str,
    /// Plain text for a comment.
    pub(crate) note: String,
    /// Only a ticket is reopened.
    pub(crate) is_reopening: bool,
}

impl Closing<'_> {
    pub(crate) const fn verb(&self) -> &'static str {
        if self.is_reopening { "reopen" } else { "close" }
    }
}

impl Message {
    /// Like [`Self::closing`], but also for the messages that close or reopen a ticket.
    pub(crate) fn issue_update(&self) -> Option<Closing<'_>> {
        let topic = self.topics.first()?;
        let is_reopening = topic.event == ticket::REOPENED_EVENT;
        if !is_reopening && topic.event != ticket::CLOSED_EVENT {
            return self.closing();
        }

        let issue_url = topic.details.get(ISSUE_DETAIL)?;
        let note = topic.details.get(ticket::COMMENT_DETAIL)?.clone();
        Some(Closing { key: &self.id, issue_url, note, is_reopening })
    }

    pub(crate) fn closing(&self) -> Option<Closing<'_>> {
        let topic = self.topics.first().filter(|topic| topic.event == CLOSED_EVENT)?;
        let key = topic.details.get(CLOSES_DETAIL)?;
        let issue_url = topic.details.get(ISSUE_DETAIL).map_or("", String::as_str);
        let reason = topic.details.get("reason").map(|it| format!(": {it}")).unwrap_or_default();
        let note =
            format!("The kedge alert for {} was closed{reason}", topic.resources.first()?.id);
        Some(Closing { key, issue_url, note, is_reopening: false })
    }

    /// Builds the message for a delivery. `console` is the console URL, or empty if unknown.
    #[must_use]
    pub fn of(delivery: &Delivery, console: &str) -> Self {
        Self::with_topics(delivery, console, topics(delivery, console, &AssetLookup::new()))
    }

    /// Like [`Self::of`], with details about the assets. Chat and email get each fact once, unless a
    /// custom template may look for it in another topic.
    #[must_use]
    pub fn for_endpoint(delivery: &Delivery, endpoint: &Endpoint, assets: &AssetLookup) -> Self {
        let mut topics = topics(delivery, &endpoint.console_url, assets);
        if endpoint.is_chat_or_email() && !endpoint.has_template() {
            remove_repeats(&mut topics);
        }
        Self::with_topics(delivery, &endpoint.console_url, topics)
    }

    fn with_topics(delivery: &Delivery, console: &str, topics: Vec<Topic>) -> Self {
        let console = console.trim_end_matches('/');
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
        let url = match topics.first().filter(|_| topics.len() == 1).and_then(single_url) {
            Some(url) => url.clone(),
            None if console.is_empty() => String::new(),
            None => format!("{console}/console/notifications/{}", delivery.key()),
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
    use crate::asset::FixCommand;
    use crate::template::{BODY, Markup, render};
    use kedge_artifact::advisory::SeverityRank;
    use kedge_artifact::time::Timestamp;
    use kedge_model::event::EventLevel;
    use kedge_model::notification::DeliveryState;
    use kedge_model::triage::{NEW_FINDINGS_EVENT, SENT_FINDINGS_EVENT, TICKET_EVENT};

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
            resources: vec![StoredResource {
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
        let (title, _) = titled(|topic| {
            topic.vulnerabilities.clear();
            topic.event = kedge_model::alert::OPENED_EVENT.into();
            (topic.count, topic.message) = (2, "tag failed".into());
        });
        assert_eq!(title, "tag failed (2 times)");
        assert_eq!(message().severity, "critical");
        assert_eq!(Message::of(&delivery(), "").url, "");
    }

    #[test]
    fn the_title_of_an_alert_names_the_image_and_the_cause() {
        let mut topic = message().topics.remove(0);
        topic.event = kedge_model::alert::OPENED_EVENT.into();
        topic.vulnerabilities.clear();
        topic.count = 1;
        topic.resources[0].name = "web:1".into();
        topic.resources[0].failed_rules.push("dockerfile/exposed_ports".into());
        assert_eq!(title(&topic), "web:1 is blocked by the rule dockerfile/exposed_ports");

        topic.count = 3;
        topic.resources[0].findings.push(AssetFinding {
            id: "CVE-2031-1".into(),
            severity: "high".into(),
            known_exploited: false,
            package: "django".into(),
            version: "3.2".into(),
            fixed_in: String::new(),
        });
        let expected = "web:1 is blocked by CVE-2031-1 (high), and 2 more images fail the policy";
        assert_eq!(title(&topic), expected);
    }

    fn body(message: &Message) -> String {
        render(("body_template", BODY), message, Markup::Plain).unwrap()
    }

    #[test]
    fn an_image_is_shown_with_its_name_findings_and_link() {
        let mut delivery = delivery();
        let topic = &mut delivery.topics[0];
        topic.vulnerabilities.clear();
        (topic.count, topic.message) = (1, "it failed".into());
        (topic.resource_kind, topic.resources[0].id) = (IMAGE_DIGEST.into(), "sha256:00".into());
        let finding = AssetFinding {
            id: "CVE-2031-1".into(),
            severity: "high".into(),
            known_exploited: true,
            package: "openssl".into(),
            version: "1.0".into(),
            fixed_in: "1.1".into(),
        };
        let details = AssetDetails {
            digest: None,
            name: Some("r.example/web:1".into()),
            is_running: Some(true),
            findings: vec![finding; ASSET_FINDINGS_MAX + 2],
            failed_rules: vec!["vulnerabilities/package".into()],
            fixes: vec![Fix {
                change: "Upgrade qs 1.0 → 1.1".into(),
                commands: vec![FixCommand {
                    label: "npm".into(),
                    text: "npm install qs@1.1".into(),
                }],
                ..Fix::default()
            }],
        };
        let key = (topic.event.clone(), "shop".into(), "sha256:00".to_owned());
        let assets = AssetLookup::from([(key, details)]);
        let console = "https://k.example";
        let message = Message::with_topics(&delivery, console, topics(&delivery, console, &assets));
        assert_eq!(message.title, "it failed: r.example/web:1");
        assert_eq!(message.url, "https://k.example/console/asset?name=sha256%3A00");
        let text = body(&message);
        for line in [
            "- r.example/web:1 (https://k.example/console/asset?name=sha256%3A00), running",
            "  - Stopped by: vulnerabilities/package",
            "  - CVE-2031-1 (high, known exploited) in openssl 1.0, fixed in 1.1",
            "  - and 2 more",
            "  - Fix: Upgrade qs 1.0 → 1.1",
            "    - npm: npm install qs@1.1",
        ] {
            assert!(text.lines().any(|it| it == line), "{line}: {text}");
        }
        let markdown = render(("body_template", BODY), &message, Markup::Markdown).unwrap();
        assert!(markdown.contains("`npm install qs@1.1`"), "{markdown}");
        let plain = body(&Message::of(&delivery, ""));
        assert!(plain.starts_with("- sha256:00\n") && !plain.contains("running"), "{plain}");
    }

    #[test]
    fn messages_about_findings_name_the_team_and_the_sender() {
        let notice = |event: &str, (key, value): (&str, &str)| {
            let mut delivery = delivery();
            let topic = &mut delivery.topics[0];
            (topic.event, topic.resource_kind, topic.count) = (event.into(), ASSET.into(), 3);
            topic.message = "findings from ann".into();
            topic.details = vec![(key.into(), value.into())];
            Message::of(&delivery, "https://k.example")
        };
        let rest = "vulnerabilities in 3 assets, worst: CVE-2031-1 (critical, known exploited)";
        let new = notice(NEW_FINDINGS_EVENT, ("view", "urgent"));
        assert_eq!(new.title, format!("View urgent: 2 new or worse {rest}"));
        let sent = notice(SENT_FINDINGS_EVENT, ("team", "shop"));
        assert_eq!(sent.title, format!("Team shop: 2 {rest}"));
        let ticket = notice(TICKET_EVENT, ("note", "before Friday"));
        assert_eq!(ticket.title, format!("Fix 2 {rest}"));
        let text = body(&ticket);
        assert!(text.starts_with("Findings from ann\nNote: before Friday\n"), "{text}");
        assert!(text.contains("Assets:\n") && text.contains("in 1 asset\n"), "{text}");
        assert!(text.contains("asset?name=registry.example%2Fshop%2Fweb%3A1"), "{text}");
    }

    #[test]
    fn a_decision_is_linked_only_in_its_own_account() {
        let mut delivery = delivery();
        let topic = &mut delivery.topics[0];
        topic.vulnerabilities.clear();
        (topic.resource_kind, topic.count) = ("decision".into(), 1);
        topic.resources[0].id = "12".into();
        let url = |delivery: &Delivery| Message::of(delivery, "https://k.example").url;
        assert_eq!(url(&delivery), "https://k.example/console/decisions/12");
        delivery.account = "admin".into();
        assert!(url(&delivery).contains("/console/notifications/"));
    }

    #[test]
    fn only_the_first_releases_are_named() {
        let mut delivery = delivery();
        let release = |minor| (RELEASE_DETAIL.to_owned(), format!("shop@1.{minor}"));
        delivery.topics[0].details.extend((0..=TOPIC_RELEASES_MAX).map(release));

        let text = body(&Message::of(&delivery, ""));
        let line =
            "\nSupported releases: shop@1.0, shop@1.1, shop@1.2, shop@1.3, shop@1.4, and more";
        assert!(text.ends_with(line), "{text}");
    }

    #[test]
    fn a_line_is_one_line() {
        assert_eq!(line("a\nb", 9), "a b");
        assert_eq!(line("abcdef", 3), "ab…");
    }
}
