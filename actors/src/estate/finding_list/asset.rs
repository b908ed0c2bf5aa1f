//! Assets: images, sources and uploaded SBOMs, with the attributes that findings are filtered by.

use crate::checks::vex::EXTENDED_SUPPORT;
use crate::estate::facts::Facts;
use crate::images::results::gap_count;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Action;
use kedge_model::exception::Scope;
use kedge_model::image::Image;
use kedge_model::source::{Build, Source};
use kedge_version::Scheme;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap};

const MAIN_BRANCHES: [&str; 2] = ["main", "master"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AssetKind {
    Image,
    Source,
    Sbom,
}

/// Anything that has an SBOM, or an image that is about to have one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Asset {
    pub kind: AssetKind,
    /// For a source or SBOM, the digest of [`Source::as_image`].
    pub digest: Digest,
    /// The UUID of a source or SBOM.
    pub(super) source_id: Option<String>,
    /// The distinct names without their tag or version, sorted.
    pub(super) repositories: Vec<String>,
    pub(super) annotations: Vec<(String, String)>,
    pub(super) added_at: Timestamp,
    pub(super) platform: Platform,
    /// Number of tags that point to the image now.
    tag_count: usize,
    /// Whether a tag points to the image, or this is a current version of the source or SBOM.
    pub is_latest: bool,
    pub verdict: Option<Action>,
    pub(super) has_unread_files: bool,
    pub(super) inputs: AssetInputs,
}

/// The properties of an asset that affect its findings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AssetInputs {
    /// Digest of the SBOM; `None` before analysis.
    pub(super) content: Option<Digest>,
    /// Current names, then former names. Exceptions and VEX statements may refer to either.
    names: Vec<String>,
    /// VEX statements may refer to an image by its index.
    pub(super) parent: Digest,
    /// The value of the annotation [`EXTENDED_SUPPORT`].
    pub(super) extended_support: Option<String>,
}

/// Returns the IDs of the current assets among all sources and SBOMs of an account.
pub(crate) fn current_sources(sources: &[Source]) -> BTreeSet<String> {
    let mut by_name: HashMap<_, Vec<&Source>> = HashMap::new();
    for source in sources {
        by_name.entry((&source.name.host, &source.name.repository)).or_default().push(source);
    }
    by_name.into_values().flat_map(latest_versions).cloned().collect()
}

impl Asset {
    pub(in crate::estate) fn of_image(image: &Image, facts: &Facts) -> Self {
        let names = facts.tags.iter().chain(&facts.old_tags).cloned().collect();
        Self {
            is_latest: facts.is_current(),
            verdict: facts.verdict,
            tag_count: facts.tags.len(),
            ..Self::new(image, names)
        }
    }

    /// Converts all sources and SBOMs of an account, without their verdicts.
    pub(super) fn of_sources(sources: &[Source]) -> Vec<Self> {
        let latest = current_sources(sources);
        let convert = |source: &Source| Self {
            kind: if source.name.is_repository() { AssetKind::Source } else { AssetKind::Sbom },
            source_id: Some(source.id.clone()),
            is_latest: latest.contains(&source.id),
            repositories: vec![repository_of(source)],
            ..Self::new(&source.as_image(), vec![source.name.to_string()])
        };
        sources.iter().map(convert).collect()
    }

    fn new(image: &Image, names: Vec<String>) -> Self {
        let support = image.annotations.iter().find(|(key, _)| key == EXTENDED_SUPPORT);
        let repositories: BTreeSet<&str> =
            names.iter().filter_map(|tag| Some(tag.rsplit_once(':')?.0)).collect();
        Self {
            kind: AssetKind::Image,
            digest: image.digest,
            source_id: None,
            repositories: repositories.into_iter().map(str::to_owned).collect(),
            annotations: image.annotations.clone(),
            added_at: image.created_at,
            platform: image.platform.clone(),
            tag_count: 0,
            is_latest: false,
            verdict: None,
            has_unread_files: image.result.as_ref().is_some_and(|result| gap_count(result) > 0),
            inputs: AssetInputs {
                content: image.result.as_ref().map(|result| result.sbom_content),
                names,
                parent: image.parent_digest,
                extended_support: support.map(|(_, value)| value.clone()),
            },
        }
    }

    /// Returns the image's digest, or the UUID of the source or SBOM.
    #[must_use]
    pub fn id(&self) -> String {
        self.source_id.clone().unwrap_or_else(|| self.digest.to_string())
    }

    #[must_use]
    pub fn name(&self) -> &str {
        self.inputs.names.first().map_or("", String::as_str)
    }

    /// Returns the longest name, which has the most exact tag, such as 11.0.12 beside 11.
    #[must_use]
    pub fn exact_name(&self) -> &str {
        self.inputs.names.iter().max_by_key(|name| name.len()).map_or("", String::as_str)
    }

    /// Returns the names whose tags point to the image now.
    pub(super) fn tags(&self) -> &[String] {
        &self.inputs.names[..self.tag_count]
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.inputs.names.iter().any(|own| own == name)
    }

    /// Returns true if any name contains `text`, which must be lowercase.
    pub(super) fn has_name_with(&self, text: &str) -> bool {
        self.inputs.names.iter().any(|name| name.to_lowercase().contains(text))
    }

    /// Returns true if a repository, with or without its host, matches the lowercase pattern.
    pub(super) fn is_in_repository(&self, pattern: &str) -> bool {
        self.repositories.iter().any(|name| {
            // Team rules test every asset against many patterns, and image names are lowercase.
            let name = match name.is_ascii() && !name.bytes().any(|it| it.is_ascii_uppercase()) {
                true => Cow::Borrowed(name.as_str()),
                false => Cow::Owned(name.to_lowercase()),
            };
            let path = name.split_once('/').filter(|_| self.kind != AssetKind::Sbom);
            wildcard(pattern, &name) || path.is_some_and(|(_, path)| wildcard(pattern, path))
        })
    }

    /// Returns the repository names with which an exception matches the asset.
    pub(in crate::estate) fn exception_repositories(&self) -> impl Iterator<Item = String> {
        let host = if self.kind == AssetKind::Sbom { "/" } else { "" };
        self.repositories.iter().map(move |name| format!("{host}{name}"))
    }

    /// Returns false if an exception with this scope cannot apply to the asset.
    pub(super) fn may_be_in(&self, scope: &Scope) -> bool {
        match scope {
            Scope::Account => true,
            Scope::Image(digest) => *digest == self.digest,
            Scope::Repository(name) => self
                .repositories
                .iter()
                .any(|own| own == name || name.strip_prefix('/') == Some(own)),
        }
    }
}

/// Returns the IDs of the current versions of one source or SBOM: the last upload, and the highest
/// version of an SBOM or the last upload from a source's main branch. A later upload of an old
/// release or of a feature branch must not hide the findings of the version in use.
fn latest_versions(mut versions: Vec<&Source>) -> impl Iterator<Item = &String> {
    versions.sort_by_key(|source| (source.last_updated, &source.id));
    let is_main = |build: &Build| {
        MAIN_BRANCHES.contains(&build.branch.strip_prefix("refs/heads/").unwrap_or(&build.branch))
    };
    let main = versions.iter().rfind(|source| source.builds.iter().any(is_main));
    let sboms = versions.iter().filter(|source| !source.name.is_repository());
    let highest = sboms.max_by(|a, b| {
        Scheme::Fuzzy.compare(&a.name.revision, &b.name.revision).unwrap_or(Ordering::Equal)
    });
    [versions.last(), main, highest]
        .map(Option::<&&Source>::copied)
        .into_iter()
        .flatten()
        .map(|it| &it.id)
}

fn repository_of(source: &Source) -> String {
    let name = &source.name;
    match name.is_repository() {
        true => format!("{}/{}", name.host, name.repository),
        false => name.repository.clone(),
    }
}
