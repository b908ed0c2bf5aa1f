//! Retention of sources, application versions and expired exceptions.

use crate::routes::Access::InSystem;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Get the retention of sources, application versions and expired exceptions
    GetLifecycleRetention: GET "/kedge/v1/lifecycle/retention",
        InSystem(Permission::GetLifecyclePolicy) => LifecycleRetention;

    /// Set the retention of sources, application versions and expired exceptions
    SetLifecycleRetention: PUT "/kedge/v1/lifecycle/retention",
        InSystem(Permission::UpdateLifecyclePolicy), body: LifecycleRetention => LifecycleRetention;

    /// List the objects that retention settings would delete
    PreviewLifecycleRetention: POST "/kedge/v1/lifecycle/retention/preview",
        InSystem(Permission::GetLifecyclePolicy), body: LifecycleRetention => RetentionPreview;
}

/// Retention in all accounts. A value of 0, which is the default, keeps everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LifecycleRetention {
    /// Revisions to keep of each source repository or uploaded SBOM.
    pub source_revisions: u32,
    /// Versions to keep of each application. Versions that were marked as supported are always kept.
    pub application_versions: u32,
    /// Days to keep an exception after it has expired.
    pub expired_exception_days: u32,
}

/// The objects that retention settings would delete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RetentionPreview {
    /// Number of objects, including those that are not listed.
    pub total: u64,
    /// The first 10,000 objects.
    pub objects: Vec<ExpiredObject>,
    /// Number of further objects that are kept, because they are supported versions or belong to one.
    #[serde(default)]
    pub in_use_count: u64,
}

/// An object that is beyond its retention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ExpiredObject {
    /// Name of the account.
    pub account: String,
    /// `source`, `application_version` or `exception`.
    pub kind: String,
    /// `REPOSITORY@REVISION`, `APPLICATION@VERSION`, or an exception's vulnerability and ID.
    pub name: String,
}
