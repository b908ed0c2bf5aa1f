//! Whether a language package is the same as the package of that name in a public registry.
//!
//! The provenance is recorded in the package URL, so it survives conversion to every SBOM format.

use packageurl::PackageUrl;

const REPOSITORY: &str = "repository_url";

/// GitHub serves the commits of Git dependencies from this host, as archives.
const GITHUB_ARCHIVES: &str = "https://codeload.github.com/";

/// Where the code of a package comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Provenance {
    /// A registry, or an unknown place.
    Registry,
    /// A source tree: a Git dependency, an editable install or the scanned project. It may be the source
    /// of a public package, but it is not an artifact that was uploaded to the registry.
    Source,
    /// A workspace member or an editor extension, unrelated to a public package of the same name.
    Local,
}

impl Provenance {
    /// Returns the provenance that a package URL records.
    #[must_use]
    pub fn of(purl: &str) -> Self {
        let parsed = purl.contains("_url=").then(|| purl.parse::<PackageUrl<'_>>().ok());
        let Some(purl) = parsed.flatten() else { return Self::Registry };
        let qualifier = |key: &str| purl.qualifiers().get(key).map_or("", |value| value.as_ref());
        // Some generators add the upstream repository to registry packages, without a revision.
        let is_pinned = qualifier("vcs_url").rsplit_once('/').is_some_and(|(_, end)| {
            end.split_once('@').is_some_and(|(name, rev)| !name.is_empty() && !rev.is_empty())
        });
        match qualifier(REPOSITORY) {
            "local" => Self::Local,
            "source" => Self::Source,
            _ if is_pinned || qualifier("download_url").starts_with(GITHUB_ARCHIVES) => {
                Self::Source
            }
            _ => Self::Registry,
        }
    }

    /// Returns the value of the `repository_url` qualifier; empty for a registry.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Registry => "",
            Self::Source => "source",
            Self::Local => "local",
        }
    }

    /// Records the provenance in a package URL, unless the URL already records the same or a more
    /// local provenance. `Source` is more local than `Registry`, and `Local` is the most local.
    pub fn record(self, purl: &mut String) {
        if self > Self::of(purl)
            && let Ok(mut parsed) = purl.parse::<PackageUrl<'static>>()
            && parsed.add_qualifier(REPOSITORY, self.as_str()).is_ok()
        {
            *purl = parsed.to_string();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Provenance::{self, Local, Registry, Source};

    #[test]
    fn only_a_pinned_repository_is_a_git_dependency() {
        for (qualifiers, expected) in [
            ("", Registry),
            ("?repository_url=https://npm.example.com", Registry),
            ("?download_url=https://example.com/a.tgz", Registry),
            ("?vcs_url=git%2Bssh://git%40example.com/acme/a.git", Registry),
            ("?vcs_url=git%2Bhttps://example.com/acme/a.git%23packages/%40acme", Registry),
            ("?vcs_url=git%2Bhttps://example.com/acme/a.git%404f2a9c1", Source),
            ("?download_url=https://codeload.github.com/acme/a/tar.gz/4f2a9c1", Source),
            ("?repository_url=local", Local),
        ] {
            assert_eq!(
                Provenance::of(&format!("pkg:npm/a@1{qualifiers}")),
                expected,
                "{qualifiers}"
            );
        }
    }

    #[test]
    fn the_most_local_provenance_is_kept() {
        let mut purl = "pkg:npm/a@1".to_owned();
        for (provenance, expected) in [(Source, Source), (Local, Local), (Source, Local)] {
            provenance.record(&mut purl);
            assert_eq!(Provenance::of(&purl), expected);
        }
        assert_eq!(purl, "pkg:npm/a@1?repository_url=local");
    }
}
