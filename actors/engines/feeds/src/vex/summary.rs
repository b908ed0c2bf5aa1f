//! Summarizes how much of a VEX document is usable. kedge can only match products that are
//! identified by package URL or image digest.

use packageurl::PackageUrl;
use serde::{Deserialize, Serialize};

/// Statistics of a VEX document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The author of the first statement that has one.
    pub author: String,
    pub statement_count: u64,
    /// Number of statements that can match a package or image.
    pub usable_count: u64,
    /// The remaining statements, grouped by reason.
    pub unusable: Vec<UnusableStatementGroup>,
    /// Whether a statement names an image by its repository.
    pub names_repositories: bool,
    /// Whether the products include images with different names.
    pub names_several_images: bool,
    /// Whether the statements come from attestations.
    pub is_attested: bool,
}

/// Statements that can never apply, for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnusableStatementGroup {
    pub reason: UnusableReason,
    pub count: u64,
    /// A product name from the first such statement.
    pub example: String,
}

/// The reason why a product name can never match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnusableReason {
    /// A CPE, a plain product name, a URL, or a digest other than SHA-256.
    NoPackageUrl,
    /// The name starts with `pkg:` but is not a valid package URL.
    MalformedPackageUrl,
    /// The version is a range, which a package URL cannot express.
    VersionRange,
}

impl UnusableReason {
    /// Returns the stable identifier.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoPackageUrl => "no_package_url",
            Self::MalformedPackageUrl => "malformed_package_url",
            Self::VersionRange => "version_range",
        }
    }

    /// Returns a description that completes the sentence "the product …".
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::NoPackageUrl => "has neither a package URL nor a SHA-256 digest",
            Self::MalformedPackageUrl => "has a malformed package URL",
            Self::VersionRange => "has a version range, which a package URL cannot express",
        }
    }
}

impl UnusableStatementGroup {
    /// Returns a human-readable description.
    #[must_use]
    pub fn text(&self) -> String {
        let Self { reason, count, example } = self;
        format!("{count} because the product {} ('{example}')", reason.text())
    }
}

/// The kind of a product or subcomponent name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NameKind {
    Package,
    /// An image, identified by repository.
    Repository,
    /// An image, identified by digest.
    Digest,
    /// A name that can never match.
    None(UnusableReason),
}

impl NameKind {
    pub(super) fn of(name: &str) -> Self {
        if name.starts_with("sha256:") {
            return Self::Digest;
        }
        if !name.starts_with("pkg:") {
            return Self::None(UnusableReason::NoPackageUrl);
        }
        // A range contains slashes, so the parser would treat it as part of the name.
        if name.contains("@vers:") || name.contains("@vers%3A") {
            return Self::None(UnusableReason::VersionRange);
        }
        match name.parse::<PackageUrl<'_>>() {
            Err(_) => Self::None(UnusableReason::MalformedPackageUrl),
            Ok(purl) if matches!(purl.ty(), "oci" | "docker") => Self::Repository,
            Ok(_) => Self::Package,
        }
    }
}

/// Returns the last segment of the repository in an image's package URL.
pub(super) fn short_name(product: &str) -> Option<String> {
    if !product.starts_with("pkg:oci/") && !product.starts_with("pkg:docker/") {
        return None;
    }
    product.parse::<PackageUrl<'_>>().ok()?.name().rsplit('/').next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_can_be_compared() {
        for (name, expect) in [
            ("pkg:npm/left@1", NameKind::Package),
            ("pkg:generic/anything", NameKind::Package),
            ("pkg:oci/app?repository_url=q.io/app", NameKind::Repository),
            ("sha256:00", NameKind::Digest),
            ("pkg:npm", NameKind::None(UnusableReason::MalformedPackageUrl)),
            ("pkg:npm/left@vers:npm/<1", NameKind::None(UnusableReason::VersionRange)),
            ("cpe:2.3:a:x:y:1:*:*:*:*:*:*:*", NameKind::None(UnusableReason::NoPackageUrl)),
            ("Our Product 7", NameKind::None(UnusableReason::NoPackageUrl)),
        ] {
            assert_eq!(NameKind::of(name), expect, "{name}");
        }
    }
}
