//! VEX statements, independent of the document format.
//!
//! `kedge-feeds` parses them from OpenVEX, CSAF and CycloneDX, and `kedge-matcher` applies them.
//! Products are compared as package URLs: a statement without a version covers all versions, and a
//! qualifier is compared only if both sides have it.

use crate::digest::Digest;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;

/// Code of the remark that identifies the application or image that an imported SBOM describes. The
/// remark's `place` is the package URL of that product. A statement about the product applies to
/// the whole SBOM.
pub const SBOM_DESCRIBES: &str = "sbom_describes";

/// Code of the remark about an attached statement for another product. Its place is the
/// vulnerability of the finding that remains.
pub const ATTACHED_VEX_NOT_APPLIED: &str = "attached_vex_not_applied";

/// One statement: these vulnerabilities, in these products, have this status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// The vulnerability's ID and aliases.
    pub vulnerabilities: Vec<String>,
    /// Package URLs or image digests (`sha256:…`).
    pub products: Vec<String>,
    /// Package URLs that restrict the statement to parts of the products; empty for the whole
    /// products.
    pub subcomponents: Vec<String>,
    pub status: Status,
    /// The document's justification for `NotAffected`, or empty.
    pub justification: String,
    /// The impact or action statement.
    pub text: String,
    pub author: String,
    /// The document's ID, or its upload name.
    pub document: String,
    /// The newest statement about the same subject wins.
    pub at: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    NotAffected,
    Affected,
    Fixed,
    UnderInvestigation,
    /// Affected, but an exception accepts the risk; `text` has the owner and reason. Never comes
    /// from a document.
    Accepted,
}

/// A [`Statement`] as applied to one finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remark {
    pub status: Status,
    /// The document's justification for `NotAffected`, or empty.
    pub justification: String,
    /// The impact or action statement.
    pub text: String,
    pub author: String,
    /// The document's ID, or its upload name.
    pub document: String,
    pub at: Option<Timestamp>,
}

impl Status {
    /// Ranks a status from least to most cautious.
    #[must_use]
    pub const fn caution(self) -> u8 {
        match self {
            Self::NotAffected => 0,
            Self::Fixed => 1,
            Self::UnderInvestigation => 2,
            Self::Affected => 3,
            Self::Accepted => 4,
        }
    }

    /// Returns the OpenVEX name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NotAffected => "not_affected",
            Self::Affected => "affected",
            Self::Fixed => "fixed",
            Self::UnderInvestigation => "under_investigation",
            Self::Accepted => "accepted",
        }
    }
}

/// A failure to read statements. Must never be treated as "no statements".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("failed to load VEX statements: {0}")]
pub struct StatementError(pub String);

/// Looks up statements by vulnerability.
pub trait StatementSource: Debug + Send + Sync {
    /// Returns the statements about a vulnerability by any of its IDs, ignoring case. An
    /// implementation may omit the products and subcomponents for which `is_known` returns false.
    /// It may also omit a statement if all its products or all its subcomponents were omitted.
    ///
    /// # Errors
    /// Fails if the statements are unreadable or there are too many. The caller must then use no
    /// statements at all, because a missing statement could contradict the others.
    fn about(
        &self,
        vulnerability: &str,
        is_known: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<Statement>, StatementError>;

    /// Returns false only if [`Self::about`] would succeed and return nothing. It is much faster.
    fn may_be_about(&self, _vulnerability: &str) -> bool {
        true
    }
}

impl StatementSource for Vec<Statement> {
    fn about(
        &self,
        vulnerability: &str,
        _: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<Statement>, StatementError> {
        let named = |id: &String| id.eq_ignore_ascii_case(vulnerability);
        let about = |statement: &&Statement| statement.vulnerabilities.iter().any(named);
        Ok(self.iter().filter(about).cloned().collect())
    }

    fn may_be_about(&self, vulnerability: &str) -> bool {
        let mut ids = self.iter().flat_map(|statement| &statement.vulnerabilities);
        ids.any(|id| id.eq_ignore_ascii_case(vulnerability))
    }
}

/// Returns the `oci` and `docker` package URLs (<https://github.com/package-url/purl-spec>) that
/// statements use to refer to an image. There are URLs with the digest and URLs with the tag.
#[must_use]
pub fn image_products(
    registry: &str,
    repository: &str,
    tag: Option<&str>,
    digest: Option<&Digest>,
) -> Vec<String> {
    let name = repository.rsplit('/').next().unwrap_or(repository);
    let digest = digest.map(ToString::to_string);
    let mut names = Vec::new();
    let place = format!("repository_url={registry}/{repository}");
    let tagged = tag.map(|tag| format!("&tag={tag}")).unwrap_or_default();
    match &digest {
        Some(digest) => names.push(format!("pkg:oci/{name}@{digest}?{place}{tagged}")),
        None => names.push(format!("pkg:oci/{name}?{place}{tagged}")),
    }
    for version in tag.into_iter().chain(digest.as_deref()) {
        names.push(format!("pkg:docker/{repository}@{version}?repository_url={registry}"));
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_have_several_names() {
        let digest = Digest::of(b"manifest");
        let names = image_products("ghcr.io", "team/app", Some("1.0"), Some(&digest));
        let expect = [
            format!("pkg:oci/app@{digest}?repository_url=ghcr.io/team/app&tag=1.0"),
            "pkg:docker/team/app@1.0?repository_url=ghcr.io".to_owned(),
            format!("pkg:docker/team/app@{digest}?repository_url=ghcr.io"),
        ];
        assert_eq!(names, expect);
        let untagged = image_products("docker.io", "library/nginx", None, None);
        assert_eq!(untagged, ["pkg:oci/nginx?repository_url=docker.io/library/nginx"]);
    }
}
