//! An account's VEX documents, whose statements apply to all its images.

use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, Reads, Repeat};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

// A name may contain slashes.
operations! {
    ApiFamily::Kedge;

    /// List VEX documents, sorted by name
    ListVexDocuments: GET "/kedge/v1/vex", InAccount(Permission::ListVulnAnnotations)
        => VexDocumentList;

    /// Add or replace a VEX document in OpenVEX, CSAF or CycloneDX JSON format
    AddVexDocument: POST "/kedge/v1/vex", InAccount(Permission::CreateVulnAnnotation),
        query: AddVexQuery, raw_body(Body::JsonObject) => VexDocument,
        .repeat(Repeat::Idempotent);

    /// Download a VEX document as it was uploaded
    GetVexDocument: GET "/kedge/v1/vex/{name}", InAccount(Permission::GetVulnAnnotation),
        path(name: String) => Value,
        .tail();

    /// Delete a VEX document; its statements no longer apply
    DeleteVexDocument: DELETE "/kedge/v1/vex/{name}", InAccount(Permission::DeleteVulnAnnotation),
        path(name: String),
        .tail().reads(Reads::Nothing).status(204);
}

/// Maximum size of a document, in bytes. The largest published document is 108 MB and growing.
pub const VEX_BODY_BYTES_MAX: usize = 256 << 20;

/// Query of `POST /kedge/v1/vex`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct AddVexQuery {
    /// Document name. An existing document with this name is replaced.
    pub name: String,
}

/// Metadata of a VEX document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VexDocument {
    pub name: String,
    pub author: String,
    pub statement_count: u32,
    /// Number of statements that can apply to a finding. Omitted if the document cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usable_statement_count: Option<u64>,
    /// Reasons why the remaining statements cannot apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unusable_statements: Option<Vec<UnusableStatements>>,
    /// SHA-256 of the document.
    #[cfg_attr(test, schema(value_type = String))]
    pub digest: Digest,
    /// Time at which the document was added or replaced.
    pub last_updated: Timestamp,
    /// User who added or replaced the document.
    pub added_by: String,
    /// The ID of the waiver, if a change to it awaits approval and has no effect yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_approval: Option<String>,
}

/// Statements that can never apply to a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UnusableStatements {
    /// `no_package_url` (the product has neither a package URL nor a SHA-256 digest),
    /// `malformed_package_url` or `version_range` (a package URL must specify one version or none).
    pub reason: String,
    /// Number of statements.
    pub count: u64,
    /// Product name from one of these statements.
    pub example: String,
}

/// Response of `GET /kedge/v1/vex`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VexDocumentList {
    pub documents: Vec<VexDocument>,
}
