//! Repository watches with all their settings, and push notifications from registries.

use crate::anchore::users::Secret;
use crate::routes::Access::{InAccount, Open};
use crate::routes::{ApiFamily, Body, ConcurrencyLimit, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List watched repositories and the result of their last check
    ListRepositories: GET "/kedge/v1/repositories", InAccount(Permission::ListSubscriptions)
        => RepositoryList;

    /// Create, update or preview a repository watch
    WatchRepository: POST "/kedge/v1/repositories", InAccount(Permission::CreateRepository),
        body: WatchRequest => WatchAnswer,
        .repeat(Repeat::Idempotent);

    /// Create the webhook URL for registry push notifications, replacing any previous URL
    CreateRegistryHook: POST "/kedge/v1/registry-hook", InAccount(Permission::CreateRepository)
        => RegistryHook;

    /// Delete the webhook URL and reject further registry push notifications
    DeleteRegistryHook: DELETE "/kedge/v1/registry-hook", InAccount(Permission::CreateRepository),
        .status(204);

    /// Receive a registry push notification and check the watched tags immediately
    RegistryNotice: POST "/kedge/v1/registry-notices", Open,
        query: NoticeQuery, raw_body(Body::JsonObject) => NoticeAnswer,
        .limit(ConcurrencyLimit::Monitoring).repeat(Repeat::Idempotent).unaudited();

    /// List the repositories in a registry's catalog that match a pattern
    ListCatalog: GET "/kedge/v1/repositories/catalog", InAccount(Permission::CreateRepository),
        query: CatalogQuery => Catalog;
}

/// Query of `GET /kedge/v1/repositories/catalog`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct CatalogQuery {
    /// A registry and an optional repository pattern, such as `registry.example.com/shop/*`. `*`
    /// matches any text, including slashes. The registry is optional if only one stored registry
    /// applies to the pattern.
    pub pattern: String,
}

/// Response of `GET /kedge/v1/repositories/catalog`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Catalog {
    /// Repositories, sorted by name.
    pub repositories: Vec<CatalogEntry>,
}

/// A repository in a registry's catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct CatalogEntry {
    /// Repository, including the registry.
    pub repository: String,
    /// Whether the account has a watch for the repository, active or paused.
    pub has_watch: bool,
}

/// Selects tags in a repository. An empty selection matches all tags.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TagSelection {
    /// Patterns of which at least one must match. `*` matches any text.
    pub include: Vec<String>,
    /// Patterns that exclude a tag.
    pub exclude: Vec<String>,
    /// Version range, such as `>=1.2, <2`. Tags that are not a version in this range are excluded.
    pub versions: String,
    /// Select only this many of the highest versions. 0 for all.
    pub newest: u32,
}

/// Body of `POST /kedge/v1/repositories`. Omitted fields are unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct WatchRequest {
    /// Repository, including the registry, such as `docker.io/library/alpine`.
    pub repository: String,
    /// Analyze tags again when they are updated. A new watch does by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follow_tags: Option<bool>,
    /// Skip the tags that already exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude_existing_tags: Option<bool>,
    /// Tags to watch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<TagSelection>,
    /// Platforms to analyze, as `os/architecture[/variant]`. Empty for the node's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platforms: Option<Vec<String>>,
    /// Estimate the tags and cost without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// A watched repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Repository {
    /// Repository, including the registry.
    pub repository: String,
    /// Whether the watch is active.
    pub active: bool,
    /// Whether tags are analyzed again when they are updated.
    pub follow_tags: bool,
    /// Tags to watch.
    pub tags: TagSelection,
    /// Whether tags that predate the watch are skipped.
    pub excludes_existing_tags: bool,
    /// Platforms to analyze. Empty for the node's default.
    pub platforms: Vec<String>,
    /// Registry entry whose credentials are used, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// Number of tags in the repository.
    pub tag_count: u32,
    /// Number of selected tags.
    pub selected_count: u32,
    /// Time of the last check, accurate to a few minutes. Omitted before the first check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_at: Option<Timestamp>,
    /// Code of the error that prevents the watch from working.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure_code: Option<String>,
    /// Human-readable description of the error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// ID of the subscription in `/v2/subscriptions/`.
    pub subscription_id: String,
}

/// Response of `GET /kedge/v1/repositories`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RepositoryList {
    /// Repositories, sorted by name.
    pub repositories: Vec<Repository>,
}

/// Response of `POST /kedge/v1/repositories`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WatchAnswer {
    /// Repository, including the registry.
    pub repository: String,
    /// Whether the watch is active.
    pub active: bool,
    /// ID of the subscription in `/v2/subscriptions/`.
    pub subscription_id: String,
    /// Estimated tags and cost. Present only for a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<WatchPreview>,
}

/// Estimated tags and cost of a watch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WatchPreview {
    /// Number of tags in the repository.
    pub tag_count: u64,
    /// Number of selected tags.
    pub selected_count: u64,
    /// The first few tags that would be analyzed.
    pub new_tags: Vec<String>,
    /// Number of tags that would be analyzed.
    pub new_count: u64,
    /// Upper estimate of the compressed download size in bytes, based on a sample of the images.
    pub download_bytes: u64,
    /// Number of registry requests per hour needed to check for changes.
    pub requests_per_hour: u64,
}

/// Response of `POST /kedge/v1/registry-hook`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegistryHook {
    /// URL for registry push notifications, including the secret. Returned only once.
    #[cfg_attr(test, schema(value_type = String))]
    pub url: Secret,
    /// The secret, for registries that send it in the `Authorization` header. Returned only once.
    #[cfg_attr(test, schema(value_type = String))]
    pub secret: Secret,
}

/// Query of `POST /kedge/v1/registry-notices`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct NoticeQuery {
    /// The secret, if it is not sent in the `Authorization` header.
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub secret: Option<Secret>,
}

/// Response of `POST /kedge/v1/registry-notices`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NoticeAnswer {
    /// Number of tags that are checked immediately.
    pub accepted: u64,
    /// Number of tags that are not watched.
    pub ignored: u64,
}
