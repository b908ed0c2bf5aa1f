//! Status and results of an image's analyzers.

use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Get the status and results of an image's analyzers
    GetImageAnalyzers: GET "/kedge/v1/images/{image_digest}/analyzers",
        InAccount(Permission::GetImage),
        path(image_digest: String) => ImageAnalyzers;
}

/// Status and results of an image's analyzers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageAnalyzers {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Status of every available analyzer.
    pub analyzers: Vec<AnalyzerReport>,
    /// Secrets, sorted by path and line.
    pub secrets: Vec<SecretReport>,
    /// Accounts in `/etc/passwd`.
    pub accounts: Vec<AccountReport>,
}

states! {
    /// How much of an image an analyzer covered.
    AnalyzerState {
        Off = "off",
        NotRun = "not_run",
        Partial = "partial",
        Done = "done",
    }
}

/// Status of one analyzer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalyzerReport {
    pub name: String,
    #[cfg_attr(test, schema(inline))]
    pub state: AnalyzerState,
    /// Why the analyzer did not finish, and what it skipped.
    pub why: String,
}

/// A suspected secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SecretReport {
    /// Absolute path.
    pub path: String,
    /// Line number, starting at 1.
    pub line: u64,
    /// Name of the rule.
    pub rule: String,
    /// Digest of the value, for recognizing the same secret elsewhere. Null for a value that a
    /// person chose, because such a value could be guessed from its digest.
    pub fingerprint: Option<String>,
    /// Whether the value's embedded checksum or structure is valid.
    pub checked: bool,
    /// Layer that contains the secret.
    pub layer: Option<String>,
    /// Whether a later layer deletes or replaces the file. The secret remains in the image either
    /// way.
    pub removed: bool,
}

/// One line of `/etc/passwd`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccountReport {
    /// Login name.
    pub name: String,
    /// User ID.
    pub uid: String,
    /// Group ID.
    pub gid: String,
    /// Home directory.
    pub home: String,
    pub shell: String,
    /// Password state: `set`, `empty`, `locked` or `unknown`.
    pub password: String,
}
