//! The types of events that the product records, for `GET /v2/event-types`. The state machine
//! writes them; this table says what they mean.

use kedge_artifact::text::wildcard;
use std::collections::BTreeSet;

/// Names that are told in place of one that fits nothing.
const NEAREST: usize = 3;

/// One type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EventType {
    /// `category.subcategory.name`; the subcategory may hold dots.
    pub kind: &'static str,
    /// What it means.
    pub message: &'static str,
    /// What it is about.
    pub resource: &'static str,
}

const fn event(kind: &'static str, resource: &'static str, message: &'static str) -> EventType {
    EventType { kind, message, resource }
}

/// Every type, sorted.
pub(crate) const EVENT_TYPES: &[EventType] = &[
    event("system.account.deleting", "account", "An account is being deleted"),
    event(
        "system.analysis_archive.archived_image_deleted",
        "image_digest",
        "Images were deleted from the archive",
    ),
    event("system.analysis_archive.image_archived", "image_digest", "Images were archived"),
    event("system.backup.completed", "backup", "A scheduled backup completed"),
    event("system.backup.failed", "backup", "A scheduled backup or its test restore failed"),
    event("system.backup.tested", "backup", "A test restore of a scheduled backup succeeded"),
    event("system.cluster.authority.installed", "authority", "A new cluster CA was installed"),
    event("system.cluster.authority.retired", "authority", "A cluster CA was retired"),
    event("system.cluster.node.added", "node", "A node was added"),
    event("system.cluster.node.changed", "node", "A node's address or version changed"),
    event("system.cluster.node.demoted", "node", "A node was demoted"),
    event("system.cluster.node.draining", "node", "A node is draining"),
    event("system.cluster.node.promoted", "node", "A node was promoted"),
    event("system.cluster.node.removed", "node", "A node was removed"),
    event("system.cluster.node.returned", "node", "A node accepts jobs again"),
    event("system.cluster.token.created", "join_token", "A join token was created"),
    event("system.cluster.token.revoked", "join_token", "A join token was revoked"),
    event("system.cluster.version.raised", "cluster", "A cluster upgrade was finalized"),
    event("system.feeds.driver.updated", "feeds", "A feed's settings changed"),
    event("system.feeds.refresh.failed", "feeds", "Updating results after a feed sync failed"),
    event("system.feeds.rolled_back", "feeds", "Vulnerability data was rolled back"),
    event("system.feeds.sync.completed", "feeds", "New vulnerability data was activated"),
    event("system.feeds.sync.failed", "feeds", "A feed sync failed"),
    event(
        "system.image_analysis.policy_engine_load_failed",
        "image_digest",
        "A policy evaluation could not be completed",
    ),
    event(
        "system.image_analysis.registry_lookup_failed",
        "image_tag",
        "The registry lookup of a watched tag failed",
    ),
    event(
        "system.image_analysis.restored_from_archive",
        "image_digest",
        "An archived image was restored",
    ),
    event(
        "system.image_analysis.running_image_failed",
        "image_tag",
        "A running image cannot be analyzed",
    ),
    event(
        "system.repository.list_tags_fail",
        "repository",
        "Listing the tags of a watched repository failed",
    ),
    event(
        "system.repository.list_tags_recovered",
        "repository",
        "A watched repository is accessible again",
    ),
    event("user.admission.allowed", "workload", "A Kubernetes workload was admitted"),
    event("user.admission.blocked", "workload", "A Kubernetes workload was blocked"),
    event("user.admission.warned", "workload", "A Kubernetes workload was admitted with a warning"),
    event("user.alert.closed", "image_tag", "An alert was closed"),
    event("user.alert.opened", "image_tag", "A tag failed the active policy"),
    event(
        "user.checks.tag.policy_evaluation.update",
        "image_tag",
        "A tag's policy verdict changed",
    ),
    event(
        "user.checks.tag.vulnerabilities.update",
        "image_tag",
        "A tag's vulnerabilities changed after a feed update",
    ),
    event("user.exception.expiring", "exception", "An exception expires within a week"),
    event("user.image.analysis.completed", "image_digest", "An image was analyzed"),
    event("user.image.analysis.failed", "image_digest", "An image analysis failed"),
    event("user.image.deleted", "image_digest", "An image was deleted"),
    event("user.image.tag.added", "image_tag", "A watched repository has a new tag"),
    event("user.image.tag.deleted", "repository", "Watched tags were deleted from a registry"),
    event("user.image.tag.moved", "image_tag", "A watched tag moved to a different image"),
    event("user.integration.active", "integration", "An agent resumed reporting"),
    event("user.integration.inactive", "integration", "An agent has stopped reporting"),
    event("user.key.expiring", "api_key", "An API key expires within a week"),
    event(
        "user.notification.endpoint.failed",
        "notification_endpoint",
        "A notification endpoint is failing",
    ),
    event(
        "user.notification.endpoint.restored",
        "notification_endpoint",
        "A notification endpoint recovered",
    ),
    event(
        "user.notification.message.failed",
        "notification_endpoint",
        "A notification could not be delivered",
    ),
    event(
        "user.policy.active.content_change",
        "policy",
        "The content of the active policy changed",
    ),
    event("user.policy.active.updated", "policy", "Another policy was activated"),
    event("user.registry.login.failed", "registry", "A registry login failed"),
    event("user.registry.login.restored", "registry", "A registry login works again"),
    event(
        "user.registry.watches_without_login",
        "registry",
        "Registry credentials that watched repositories use were deleted",
    ),
    event("user.report.completed", "report", "A saved report completed"),
    event("user.report.failed", "report", "A saved report failed"),
    event(
        "user.report.skipped",
        "report",
        "A saved report was skipped because its previous run is still in progress",
    ),
    event(
        "user.source.import.completed",
        "source_id",
        "The packages of a source repository were imported",
    ),
];

/// Checks that a type, or a pattern in which `*` stands for any text, fits an event that there can be.
///
/// # Errors
/// Says that it fits none, and which are nearest.
pub(crate) fn check(pattern: &str) -> Result<(), String> {
    if EVENT_TYPES.iter().any(|known| wildcard(pattern, known.kind)) {
        return Ok(());
    }
    let shown: String = pattern.chars().take(80).collect();
    let near = nearest(&shown).join(", ");
    Err(format!(
        "unknown event type '{shown}'; similar types: {near} ('kedgectl event types' lists all)"
    ))
}

/// The types most like a text; for a pattern the groups of types.
fn nearest(text: &str) -> Vec<String> {
    let kinds = EVENT_TYPES.iter().map(|known| known.kind);
    let names: BTreeSet<String> = if text.contains('*') {
        let groups = kinds.flat_map(|kind| kind.match_indices('.').map(|(at, _)| &kind[..at]));
        groups.map(|group| format!("{group}.*")).collect()
    } else {
        kinds.map(str::to_owned).collect()
    };
    let likeness = |name: &String| strsim::normalized_damerau_levenshtein(text, name);
    let mut names: Vec<String> = names.into_iter().collect();
    names.sort_by(|a, b| likeness(b).total_cmp(&likeness(a)));
    names.truncate(NEAREST);
    names
}

/// What the first part of a type means.
pub(crate) fn category_description(category: &str) -> &'static str {
    match category {
        "user" => "Events about user resources",
        "system" => "Events about the system itself",
        _ => "",
    }
}

impl EventType {
    /// First part, middle parts, last part.
    pub(crate) fn parts(&self) -> (&'static str, &'static str, &'static str) {
        let (category, rest) = self.kind.split_once('.').unwrap_or((self.kind, ""));
        let (middle, name) = rest.rsplit_once('.').unwrap_or(("", rest));
        (category, middle, name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_that_no_event_has_is_refused_with_the_nearest() {
        for good in
            ["*", "user.alert.*", "user.*.expiring", "user.image.deleted", "system.cluster.*"]
        {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for (bad, near) in [
            ("user.imgae.*", "user.image.*"),
            ("user.image.delete", "user.image.deleted"),
            ("user.nonsense.*", "user."),
        ] {
            let error = check(bad).unwrap_err();
            assert!(error.contains(near), "{error}");
        }
    }

    #[test]
    fn the_table_is_sorted_and_has_three_parts_each() {
        assert!(EVENT_TYPES.is_sorted_by(|a, b| a.kind < b.kind));
        for kind in EVENT_TYPES {
            let (category, middle, name) = kind.parts();
            assert!(!category_description(category).is_empty(), "{}", kind.kind);
            assert!(!name.is_empty(), "{}", kind.kind);
            let _ = middle;
        }
        assert_eq!(
            event("a.b.c.d", "", "").parts(),
            ("a", "b.c", "d"),
            "the middle keeps its dots"
        );
    }
}
