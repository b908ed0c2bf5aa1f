//! The name under which an asset is assessed.

use std::fmt;

/// Selects the mappings and the waivers that apply to an asset.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// The registry of an image or the host of a source. Empty for a standalone SBOM.
    pub registry: String,
    pub repository: String,
    /// The tag of an image, the revision of a source or the version of an SBOM.
    pub tag: String,
}

impl Name {
    #[must_use]
    pub fn new(registry: &str, repository: &str, tag: &str) -> Self {
        Self {
            registry: registry.to_owned(),
            repository: repository.to_owned(),
            tag: tag.to_owned(),
        }
    }

    /// Splits `REGISTRY/REPOSITORY:TAG`. A missing part is empty.
    #[must_use]
    pub fn of_full_tag(text: &str) -> Self {
        let (registry, rest) = text.split_once('/').unwrap_or(("", text));
        let (repository, tag) = rest.rsplit_once(':').unwrap_or((rest, ""));
        Self::new(registry, repository, tag)
    }

    /// Returns `REGISTRY/REPOSITORY`, or the name of a standalone SBOM.
    #[must_use]
    pub fn full_repository(&self) -> String {
        if self.registry.is_empty() {
            self.repository.clone()
        } else {
            format!("{}/{}", self.registry, self.repository)
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}:{}", self.registry, self.repository, self.tag)
    }
}
