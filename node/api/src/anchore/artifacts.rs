//! Analyzer results other than packages: secrets, regular expression matches and retrieved files.

use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Anchore;

    /// List secrets found in an image, by file
    ListSecretSearchResults: GET "/v2/images/{image_digest}/artifacts/secret-search",
        InAccount(Permission::GetImage),
        path(image_digest: String) => Vec<SecretSearchResult>;

    /// List lines that match the configured regular expressions, by file
    ListFileContentSearchResults: GET "/v2/images/{image_digest}/artifacts/file-content-search",
        InAccount(Permission::GetImage),
        path(image_digest: String) => Vec<FileContentSearchResult>;

    /// List files retrieved from an image
    ListRetrievedFiles: GET "/v2/images/{image_digest}/artifacts/retrieved-files",
        InAccount(Permission::GetImage),
        path(image_digest: String) => Vec<RetrievedFile>;
}

/// Secrets found in one file. The secret values are not stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SecretSearchResult {
    /// Absolute path.
    pub path: String,
    /// Matches, grouped by rule.
    pub matches: Vec<RegexContentMatch>,
}

/// Matches of the configured regular expressions in one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FileContentSearchResult {
    /// Absolute path.
    pub path: String,
    /// Matches, grouped by regular expression.
    pub matches: Vec<RegexContentMatch>,
}

/// Lines that match one regular expression.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RegexContentMatch {
    /// Name of the regular expression.
    pub name: String,
    pub regex: String,
    /// Line numbers, starting at 1.
    pub lines: Vec<u64>,
}

/// A file whose content was stored during analysis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RetrievedFile {
    /// Absolute path.
    pub path: String,
    /// Base64-encoded content.
    pub b64_content: String,
}
