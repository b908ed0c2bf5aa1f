//! One-line summaries of topics.

use crate::asset::ASSET;
use crate::message::{Topic, Vulnerability};
use kedge_artifact::advisory::SeverityRank;
use kedge_model::alert::OPENED_EVENT;
use kedge_model::triage::{SENT_FINDINGS_EVENT, TICKET_EVENT};
use kedge_model::waiver::REVIEW_EVENT;
use std::cmp::Reverse;

/// Formats a count, such as `1 image` or `2 images`.
pub(crate) fn counted(count: u32, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

/// Returns false if a user selected the topic's vulnerabilities, which may then be of any age.
pub(crate) fn is_news(topic: &Topic) -> bool {
    ![SENT_FINDINGS_EVENT, TICKET_EVENT, REVIEW_EVENT].contains(&topic.event.as_str())
}

pub(crate) fn title(topic: &Topic) -> String {
    let Some(worst) = topic.vulnerabilities.first() else {
        return of_alerts(topic).unwrap_or_else(|| of_event(topic));
    };
    let summary = of_vulnerabilities(topic, worst);
    match (topic.details.get("team"), topic.details.get("view")) {
        _ if topic.event == TICKET_EVENT => format!("Fix {summary}"),
        _ if topic.event == REVIEW_EVENT => format!("Review accepted risk: {summary}"),
        (Some(team), _) => format!("Team {team}: {summary}"),
        (None, Some(view)) => format!("View {view}: {summary}"),
        (None, None) => summary,
    }
}

/// Names the blocked images and the most urgent cause. Returns `None` if the cause is unknown, as in
/// the list of past messages.
fn of_alerts(topic: &Topic) -> Option<String> {
    let first = topic.resources.first().filter(|_| topic.event == OPENED_EVENT)?;

    let findings = topic.resources.iter().filter_map(|it| Some((it, it.findings.first()?)));
    let worst = findings.min_by_key(|(_, finding)| {
        let severity = SeverityRank::ALL.into_iter().find(|it| it.as_str() == finding.severity);
        Reverse((finding.known_exploited, severity))
    });

    let (resource, cause) = match worst {
        Some((resource, finding)) => {
            let exploited = if finding.known_exploited { ", known exploited" } else { "" };
            (resource, format!("{} ({}{exploited})", finding.id, finding.severity))
        }
        None => (first, format!("the rule {}", first.failed_rules.first()?)),
    };

    let title = format!("{} is blocked by {cause}", resource.name);
    match topic.count.saturating_sub(1) {
        0 => Some(title),
        1 => Some(format!("{title}, and 1 more image fails the policy")),
        more => Some(format!("{title}, and {more} more images fail the policy")),
    }
}

fn of_event(topic: &Topic) -> String {
    let message = &topic.message;
    let name = topic.resources.first().map_or("", |resource| &resource.name);
    if topic.count != 1 {
        return format!("{message} ({} times)", topic.count);
    }
    // A UUID means nothing to a reader.
    let is_uuid = name.len() == 36 && name.matches('-').count() == 4;
    let is_redundant = name.is_empty() || is_uuid || message.contains(name);
    if is_redundant { message.clone() } else { format!("{message}: {name}") }
}

fn of_vulnerabilities(topic: &Topic, worst: &Vulnerability) -> String {
    let place = match &topic.resources[..] {
        [one] if topic.count == 1 => one.name.clone(),
        _ if topic.resource_type == ASSET => counted(topic.count, "asset"),
        _ => counted(topic.count, "image"),
    };
    let exploited = if worst.known_exploited { ", known exploited" } else { "" };
    let worst = format!("{} ({}{exploited})", worst.id, worst.severity);
    let count = topic.vulnerabilities.len();
    if count == 1 && !topic.more_vulnerabilities {
        return format!("{worst} in {place}");
    }
    let more = if topic.more_vulnerabilities { "over " } else { "" };
    let new = if is_news(topic) { "new or worse " } else { "" };
    format!("{more}{count} {new}vulnerabilities in {place}, worst: {worst}")
}
