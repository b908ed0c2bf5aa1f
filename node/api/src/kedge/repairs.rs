//! Stored documents that no node has, and their repair.

use crate::routes::Access::InSystem;
use crate::routes::{ApiFamily, Body, Repeat, Timeout};
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// List the stored documents that no node has, with their owners
    ListLostDocuments: GET "/kedge/v1/system/lost-documents", InSystem(Permission::ManageCluster)
        => LostDocuments,
        .timeout(Timeout::Transfer);

    /// Repair documents from one source
    RepairDocuments: POST "/kedge/v1/system/repairs", InSystem(Permission::ManageCluster),
        body: RepairRequest => RepairReport,
        .timeout(Timeout::Transfer).repeat(Repeat::Idempotent);

    /// Upload the content of a lost document
    RestoreDocument: PUT "/kedge/v1/system/lost-documents/{digest}",
        InSystem(Permission::ManageCluster),
        path(digest: String), raw_body(Body::Bytes("application/octet-stream")),
        .status(204).timeout(Timeout::Transfer).repeat(Repeat::Never);

    /// Accept the loss of documents, and delete the objects that cannot work without them
    DropDocuments: POST "/kedge/v1/system/lost-documents/drop", InSystem(Permission::ManageCluster),
        body: DropRequest => RepairReport,
        .timeout(Timeout::Transfer).repeat(Repeat::Idempotent);
}

/// Response of `GET /kedge/v1/system/lost-documents`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LostDocuments {
    pub documents: Vec<LostDocument>,
}

/// A stored document that no node has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LostDocument {
    #[cfg_attr(test, schema(value_type = String))]
    pub digest: Digest,
    pub owners: Vec<DocumentOwner>,
}

/// An object that references a lost document.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DocumentOwner {
    /// Omitted for an object of the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// Description of the object, such as `policy strict`.
    pub object: String,
    /// What happens to the object if the document is dropped.
    pub if_dropped: String,
}

/// Body of `POST /kedge/v1/system/repairs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RepairRequest {
    pub source: RepairSource,
}

/// Where a repair gets documents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum RepairSource {
    /// Verify every document of this node, and fetch the corrupt and missing ones from other nodes.
    Peers,
    /// Search the scheduled backups.
    Backups,
    /// Analyze and evaluate images again, and sync the feeds.
    Analysis,
}

/// Body of `POST /kedge/v1/system/lost-documents/drop`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DropRequest {
    /// Digests of lost documents. A document that is not lost is unchanged.
    #[cfg_attr(test, schema(value_type = Vec<String>))]
    pub digests: Vec<Digest>,
}

/// The result of a repair.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RepairReport {
    /// Documents that were fetched from other nodes.
    pub fetched_count: u64,
    /// Whether a feed sync was requested. Its result is not part of this report.
    pub sync_requested: bool,
    /// The steps that failed.
    pub errors: Vec<String>,
    /// The documents that are still lost.
    pub documents: Vec<LostDocument>,
}
