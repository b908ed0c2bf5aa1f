//! Summarizes the events of a message. A summary has the total counts, and names only the worst
//! vulnerabilities and the first resources.

use crate::apply::cut;
use kedge_model::event::EventRecord;
use kedge_model::limits::{
    TOPIC_RELEASES_MAX, TOPIC_RESOURCES_MAX, TOPIC_VULNERABILITIES_MAX, TOPICS_MAX,
};
use kedge_model::notification::{
    Delivery, RELEASE_DETAIL, Resource, Topic, Vulnerability, VulnerabilityFact,
};
use kedge_model::source::VERDICT_EVENT;
use kedge_model::triage::NEW_FINDINGS_EVENT;
use std::collections::BTreeSet;

/// Size limits for an event's ID, note and details. A message must fit in one row.
const ID_BYTES_MAX: usize = 160;
const NOTE_BYTES_MAX: usize = 100;
const DETAILS_BYTES_MAX: usize = 600;

/// Event type for a changed verdict.
pub(super) const VERDICT: &str = kedge_model::notification::IMAGE_VERDICT_EVENT;

/// Returns the note that distinguishes an event from others of its type.
fn note(event: &EventRecord) -> String {
    let detail = |name: &str| event.details.iter().find(|(key, _)| key == name);
    if [VERDICT, VERDICT_EVENT].contains(&event.kind.as_str())
        && let (Some((_, last)), Some((_, current))) = (detail("last"), detail("current"))
    {
        return format!("{last} -> {current}");
    }
    String::new()
}

/// Builds a topic from one event.
pub(super) fn of(event: &EventRecord, facts: &[VulnerabilityFact]) -> Topic {
    let mut room = DETAILS_BYTES_MAX;
    let details = event.details.iter().filter_map(|(key, value)| {
        let value = cut(value, room.saturating_sub(key.len()));
        room = room.saturating_sub(key.len() + value.len());
        (!value.is_empty()).then(|| (key.clone(), value))
    });
    let mut topic = Topic {
        event: event.kind.clone(),
        level: event.level,
        message: cut(&event.message, ID_BYTES_MAX * 2),
        resource_kind: event.resource_kind.clone(),
        count: 1,
        resources: vec![Resource {
            account: event.account.clone(),
            id: cut(&event.resource_id, ID_BYTES_MAX),
            note: cut(&note(event), NOTE_BYTES_MAX),
        }],
        details: details.collect(),
        vulnerabilities: Vec::new(),
        has_more: false,
    };
    let found = facts.iter().map(|fact| Vulnerability {
        id: cut(&fact.id, ID_BYTES_MAX),
        severity: fact.severity,
        is_exploited: fact.is_exploited,
        has_fix: fact.has_fix,
        image_count: 1,
    });
    add_vulnerabilities(&mut topic, found);
    topic
}

/// Merges vulnerabilities and keeps the worst. A vulnerability that was dropped is never added
/// again, so the counts of the kept vulnerabilities are complete.
fn add_vulnerabilities(topic: &mut Topic, found: impl Iterator<Item = Vulnerability>) {
    let known = &mut topic.vulnerabilities;
    for one in found {
        match known.iter_mut().find(|known| known.id == one.id) {
            Some(known) => {
                known.image_count += one.image_count;
                known.severity = known.severity.max(one.severity);
                known.is_exploited |= one.is_exploited;
                known.has_fix |= one.has_fix;
            }
            None => known.push(one),
        }
    }
    known.sort_by(|a, b| a.rank().cmp(&b.rank()));
    topic.has_more |= known.len() > TOPIC_VULNERABILITIES_MAX;
    known.truncate(TOPIC_VULNERABILITIES_MAX);
}

/// Merges the supported releases of two topics. One more than is shown indicates that there are others.
fn add_releases(topic: &mut Topic, details: Vec<(String, String)>) {
    let is_release = |(key, _): &(String, String)| key == RELEASE_DETAIL;
    let mut releases: BTreeSet<_> = details.into_iter().filter(is_release).collect();

    releases.extend(topic.details.extract_if(.., |detail| is_release(detail)));
    topic.details.extend(releases.into_iter().take(TOPIC_RELEASES_MAX + 1));
}

/// Adds a topic to a message.
pub(super) fn add(delivery: &mut Delivery, new: Topic) {
    // The message of such a topic names its team or view, which must not get another's findings.
    let is_notice = new.event == NEW_FINDINGS_EVENT;
    let is_same = |it: &Topic| it.event == new.event && (!is_notice || it.message == new.message);
    let Some(known) = delivery.topics.iter_mut().find(|known| is_same(known)) else {
        if delivery.topics.len() < TOPICS_MAX {
            delivery.topics.push(new);
        } else {
            delivery.more_count = delivery.more_count.saturating_add(new.count);
        }
        return;
    };
    known.count = known.count.saturating_add(new.count);
    known.level = known.level.max(new.level);
    if is_notice {
        known.has_more |= new.has_more;
        // The two topics may overlap, so their total is unknown.
        known.details.retain(|(key, _)| key != "findings");
    }
    add_releases(known, new.details);
    for resource in new.resources {
        let is_known = known
            .resources
            .iter()
            .any(|it| (&it.account, &it.id) == (&resource.account, &resource.id));
        if known.resources.len() < TOPIC_RESOURCES_MAX && !is_known {
            known.resources.push(resource);
        }
    }
    add_vulnerabilities(known, new.vulnerabilities.into_iter());
}
