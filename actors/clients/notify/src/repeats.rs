//! Removes the topics that only repeat a message's alerts. One change can open an alert, change a verdict
//! and add a finding, and the alert states all three.

use crate::message::{Resource, Topic};
use crate::title::title;
use kedge_model::alert::{CLOSED_EVENT, OPENED_EVENT};
use kedge_model::limits::TOPIC_RELEASES_MAX;
use kedge_model::notification::{IMAGE_VERDICT_EVENT, VULNERABILITIES_EVENT};
use kedge_model::triage::NEW_FINDINGS_EVENT;
use std::collections::BTreeSet;

/// Also puts the alerts first, so that they give the message its title.
pub(crate) fn remove_repeats(topics: &mut Vec<Topic>) {
    topics.sort_by_key(|topic| ![OPENED_EVENT, CLOSED_EVENT].contains(&topic.event.as_str()));

    let find = |event: &str| topics.iter().find(|topic| topic.event == event).cloned();
    let opened = find(OPENED_EVENT);
    let closed = find(CLOSED_EVENT);

    topics.retain_mut(|topic| {
        topic.event != IMAGE_VERDICT_EVENT
            || keep_other_verdicts(topic, opened.as_ref(), closed.as_ref())
    });

    let is_repeat = |topic: &mut Topic| {
        [VULNERABILITIES_EVENT, NEW_FINDINGS_EVENT].contains(&topic.event.as_str())
            && opened.as_ref().is_some_and(|alerts| repeats_findings(topic, alerts))
    };
    let repeats: Vec<Topic> = topics.extract_if(.., is_repeat).collect();
    if let Some(alerts) = topics.iter_mut().find(|topic| topic.event == OPENED_EVENT) {
        add_releases(alerts, repeats);
    }
}

/// An alert is about an image, but its vulnerability can also affect a release that has only an SBOM.
fn add_releases(alerts: &mut Topic, repeats: Vec<Topic>) {
    let mut releases: BTreeSet<String> = alerts.releases.drain(..).collect();
    for topic in repeats {
        releases.extend(topic.releases);
        alerts.more_releases |= topic.more_releases;
    }

    alerts.more_releases |= releases.len() > TOPIC_RELEASES_MAX;
    alerts.releases = releases.into_iter().take(TOPIC_RELEASES_MAX).collect();
}

/// A tag can name different images, and an image can have several names.
fn is_same_image(left: &Resource, right: &Resource) -> bool {
    let are_digests_known = !left.image_digest.is_empty() && !right.image_digest.is_empty();
    let is_same = if are_digests_known {
        left.image_digest == right.image_digest
    } else {
        left.id == right.id
    };
    is_same && left.account == right.account
}

/// Removes the verdicts that have opened or closed an alert, and returns true if others remain. A further
/// build of a failing line has no message about its alert.
fn keep_other_verdicts(
    verdicts: &mut Topic,
    opened: Option<&Topic>,
    closed: Option<&Topic>,
) -> bool {
    let is_long = verdicts.more_resources > 0;
    let has_alert = |verdict: &Resource| {
        let alerts = if verdict.note.ends_with("pass") { closed } else { opened };
        alerts.is_some_and(|alerts| {
            (is_long && alerts.more_resources > 0)
                || alerts
                    .resources
                    .iter()
                    .any(|it| it.id == verdict.id || is_same_image(it, verdict))
        })
    };

    // Of a long list, only the count can be compared.
    if is_long {
        let alert_count: u32 = opened.iter().chain(&closed).map(|alerts| alerts.count).sum();
        return verdicts.count > alert_count || !verdicts.resources.iter().all(has_alert);
    }

    // The details belong to the first verdict.
    if verdicts.resources.first().is_some_and(has_alert) {
        verdicts.details.clear();
    }
    verdicts.resources.retain(|verdict| !has_alert(verdict));
    verdicts.count = u32::try_from(verdicts.resources.len()).unwrap_or(u32::MAX);
    verdicts.title = title(verdicts);
    verdicts.count > 0
}

/// Returns true if the alerts name each vulnerability of a topic in each of its assets.
fn repeats_findings(topic: &Topic, alerts: &Topic) -> bool {
    let is_named = |asset: &Resource| {
        let alert = alerts.resources.iter().find(|alert| is_same_image(alert, asset));
        let names = |id: &String| alert.is_some_and(|it| it.findings.iter().any(|it| it.id == *id));
        topic.vulnerabilities.iter().all(|vulnerability| names(&vulnerability.id))
    };

    let is_complete = topic.more_resources == 0 && !topic.more_vulnerabilities;
    let has_warning = topic.details.contains_key("warning");
    is_complete
        && !has_warning
        && !topic.vulnerabilities.is_empty()
        && topic.resources.iter().all(is_named)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::asset::AssetFinding;
    use crate::message::tests::message;

    /// Returns the topics of new data that blocks one image, with the alert last.
    fn blocked_image() -> Vec<Topic> {
        let mut findings = Topic { count: 1, more_resources: 0, ..message().topics.remove(0) };
        findings.vulnerabilities.truncate(1);

        let topic = |event: &str| Topic {
            event: event.into(),
            vulnerabilities: Vec::new(),
            ..findings.clone()
        };
        let mut verdict = topic(IMAGE_VERDICT_EVENT);
        verdict.resources[0].note = "pass -> fail".into();

        let mut alert = topic(OPENED_EVENT);
        alert.resources[0].findings.push(AssetFinding {
            id: "CVE-2031-1".into(),
            severity: "critical".into(),
            known_exploited: true,
            package: "openssl".into(),
            version: "1.0".into(),
            fixed_in: String::new(),
        });
        vec![findings, verdict, alert]
    }

    fn remaining(change: fn(&mut [Topic])) -> Vec<String> {
        let mut topics = blocked_image();
        change(&mut topics);
        remove_repeats(&mut topics);
        topics.into_iter().map(|topic| topic.event).collect()
    }

    #[test]
    fn an_alert_replaces_its_verdict_and_its_finding() {
        assert_eq!(remaining(|_| {}), [OPENED_EVENT]);
    }

    #[test]
    fn findings_that_the_alert_does_not_name_remain() {
        let changes: [fn(&mut [Topic]); 3] = [
            |topics| topics[0].vulnerabilities[0].id = "CVE-2031-2".into(),
            |topics| topics[0].resources[0].id = "another:1".into(),
            |topics| topics[0].more_resources = 1,
        ];
        for change in changes {
            assert_eq!(remaining(change), [OPENED_EVENT, VULNERABILITIES_EVENT]);
        }
    }

    #[test]
    fn a_list_of_verdicts_keeps_only_the_images_without_an_alert() {
        let mut topics = blocked_image();
        let name = "another:1".to_owned();
        let other = Resource { id: name.clone(), name, ..topics[1].resources[0].clone() };
        topics[1].resources.push(other.clone());
        topics[1].count = 2;

        remove_repeats(&mut topics);
        assert_eq!(topics[1].resources, [other]);
        assert!(topics[1].title.ends_with(": another:1"), "{}", topics[1].title);
    }

    #[test]
    fn verdicts_without_an_alert_remain() {
        let changes: [fn(&mut [Topic]); 3] = [
            |topics| topics[1].resources[0].note = "fail -> pass".into(),
            |topics| topics[1].resources[0].id = "another:1".into(),
            |topics| (topics[1].count, topics[1].more_resources) = (2, 1),
        ];
        for change in changes {
            assert_eq!(remaining(change), [OPENED_EVENT, IMAGE_VERDICT_EVENT]);
        }
    }
}
