//! The catalog of event types, for `GET /v2/event-types`. The state machine records the events, and
//! this table describes them.

use kedge_artifact::text::wildcard;
use kedge_model::audit::{EVENT_PREFIX, class};
use std::collections::BTreeSet;

const SUGGESTIONS_MAX: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EventType {
    /// `category.subcategory.name`. The subcategory may contain dots.
    pub kind: &'static str,
    pub message: &'static str,
    /// The type of the affected resource.
    pub resource: &'static str,
}

const fn event(kind: &'static str, resource: &'static str, message: &'static str) -> EventType {
    EventType { kind, message, resource }
}

/// Must be sorted by `kind`.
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
        "user.checks.source.policy_evaluation.update",
        "source",
        "The policy verdict of a source or uploaded SBOM changed",
    ),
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
    event("user.decision.approved", "decision", "A decision was approved"),
    event("user.decision.created", "decision", "A decision on findings was made"),
    event("user.decision.edited", "decision", "A decision was edited or renewed"),
    event("user.decision.expired", "decision", "A decision has expired"),
    event("user.decision.expiring", "decision", "A decision expires within a week"),
    event("user.decision.rejected", "decision", "A request for approval was rejected"),
    event("user.decision.requested", "decision", "A decision awaits approval"),
    event("user.decision.revoked", "decision", "A decision was revoked"),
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
        "user.notification.messages.dropped",
        "notification_endpoint",
        "A notification endpoint missed messages during an outage",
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
    event("user.waiver.approved", "waiver", "A request to hide findings was approved"),
    event("user.waiver.rejected", "waiver", "A request to hide findings was rejected"),
    event("user.waiver.requested", "waiver", "A request to hide findings needs approval"),
    event("user.waiver.review", "waiver", "Facts about an accepted risk have changed"),
];

/// Checks that `pattern` matches at least one event type. `*` matches any text. The error suggests
/// similar types.
pub(crate) fn check(pattern: &str) -> Result<(), String> {
    let selects_operation = |pattern: &str| class::operations().any(|name| wildcard(pattern, name));
    if EVENT_TYPES.iter().any(|event_type| wildcard(pattern, event_type.kind))
        || pattern.strip_prefix(EVENT_PREFIX).is_some_and(selects_operation)
    {
        return Ok(());
    }
    let truncated: String = pattern.chars().take(80).collect();
    let similar = similar_types(&truncated).join(", ");
    Err(format!(
        "unknown event type '{truncated}'; similar types: {similar} ('kedgectl event types' lists all)"
    ))
}

/// Returns the types most similar to `text`, or groups such as `user.image.*` if it is a pattern.
fn similar_types(text: &str) -> Vec<String> {
    let kinds = EVENT_TYPES.iter().map(|event_type| event_type.kind);
    let names: BTreeSet<String> = if text.contains('*') {
        let groups = kinds.flat_map(|kind| kind.match_indices('.').map(|(at, _)| &kind[..at]));
        groups.map(|group| format!("{group}.*")).collect()
    } else {
        kinds.map(str::to_owned).collect()
    };
    let similarity = |name: &String| strsim::normalized_damerau_levenshtein(text, name);
    let mut names: Vec<String> = names.into_iter().collect();
    names.sort_by(|a, b| similarity(b).total_cmp(&similarity(a)));
    names.truncate(SUGGESTIONS_MAX);
    names
}

pub(crate) fn category_description(category: &str) -> &'static str {
    match category {
        "user" => "Events about user resources",
        "system" => "Events about the system itself",
        _ => "",
    }
}

impl EventType {
    /// Returns the category, subcategory and name.
    pub(crate) fn parts(&self) -> (&'static str, &'static str, &'static str) {
        let (category, rest) = self.kind.split_once('.').unwrap_or((self.kind, ""));
        let (subcategory, name) = rest.rsplit_once('.').unwrap_or(("", rest));
        (category, subcategory, name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_type_is_rejected_with_suggestions() {
        for good in
            ["*", "user.alert.*", "user.*.expiring", "user.image.deleted", "system.cluster.*"]
        {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for (bad, similar) in [
            ("user.imgae.*", "user.image.*"),
            ("user.image.delete", "user.image.deleted"),
            ("user.nonsense.*", "user."),
        ] {
            let error = check(bad).unwrap_err();
            assert!(error.contains(similar), "{error}");
        }
    }

    #[test]
    fn table_is_sorted_and_types_are_well_formed() {
        assert!(EVENT_TYPES.is_sorted_by(|a, b| a.kind < b.kind));
        for kind in EVENT_TYPES {
            let (category, _, name) = kind.parts();
            assert!(!category_description(category).is_empty(), "{}", kind.kind);
            assert!(!name.is_empty(), "{}", kind.kind);
        }
        assert_eq!(
            event("a.b.c.d", "", "").parts(),
            ("a", "b.c", "d"),
            "the subcategory keeps its dots"
        );
    }
}
