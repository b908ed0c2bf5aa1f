//! Assets: images, sources and uploaded SBOMs, with the attributes that findings are filtered by.

use crate::checks::vex::EXTENDED_SUPPORT;
use crate::estate::facts::Facts;
use crate::images::results::gap_count;
use crate::images::version::is_outdated;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Action;
use kedge_model::exception::Scope;
use kedge_model::image::{AnalysisState, Image};
use kedge_model::source::{Build, Source};
use kedge_version::Scheme;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap};

const MAIN_BRANCHES: [&str; 2] = ["main", "master"];

/// A shorter text would match the IDs of unrelated assets.
const ID_PREFIX_CHARS_MIN: usize = 8;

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
    pub added_at: Timestamp,
    pub(super) platform: Platform,
    /// Number of tags that point to the image now.
    tag_count: usize,
    /// The position of [`Self::name`] among the names.
    name_index: usize,
    /// For example `debian:12`; empty if no distribution was detected.
    pub distro: String,
    /// Whether a newer analyzer may find more packages.
    pub is_outdated: bool,
    /// The error of a failed analysis.
    pub(super) failure: Option<String>,
    /// Whether a tag points to the image, or this is a current version of the source or SBOM.
    pub is_latest: bool,
    pub verdict: Option<Action>,
    pub(super) has_unread_files: bool,
    pub(super) inputs: AssetInputs,
}

/// The properties of an asset that affect its findings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AssetInputs {
    /// Identifies the SBOM and the attached documents; `None` before analysis.
    pub(super) content: Option<Digest>,
    pub(super) has_documents: bool,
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
        let mut asset = Self::new(image, names);
        asset.inputs.has_documents = asset.inputs.content != facts.content;
        asset.inputs.content = facts.content;
        Self {
            is_latest: facts.is_current(),
            verdict: facts.verdict.or(facts.former_verdict),
            tag_count: facts.tags.len(),
            name_index: stable_name(if facts.is_current() { &facts.tags } else { &facts.old_tags }),
            distro: facts.distro.clone(),
            is_outdated: image.result.as_ref().is_some_and(is_outdated),
            ..asset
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
            name_index: 0,
            distro: String::new(),
            is_outdated: false,
            failure: (image.analysis == AnalysisState::Failed).then(|| {
                image.failure.as_ref().map_or("the analysis failed", |it| &it.message).to_owned()
            }),
            is_latest: false,
            verdict: None,
            has_unread_files: image.result.as_ref().is_some_and(|result| gap_count(result) > 0),
            inputs: AssetInputs {
                content: image.result.as_ref().map(|result| result.sbom_content),
                has_documents: false,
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

    /// Returns the name under which every list shows the asset.
    #[must_use]
    pub fn name(&self) -> &str {
        self.inputs.names.get(self.name_index).map_or("", String::as_str)
    }

    /// Returns the longest name, which has the most exact tag, such as 11.0.12 beside 11.
    pub(super) fn exact_name(&self) -> &str {
        self.inputs.names.iter().max_by_key(|name| name.len()).map_or("", String::as_str)
    }

    /// Returns the names whose tags point to the image now.
    #[must_use]
    pub fn tags(&self) -> &[String] {
        &self.inputs.names[..self.tag_count]
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.inputs.names.iter().any(|own| own == name)
    }

    /// Returns true if any name contains `text`, which must be lowercase.
    pub(super) fn has_name_with(&self, text: &str) -> bool {
        self.inputs.names.iter().any(|name| name.to_lowercase().contains(text))
    }

    /// Returns true if any name contains the lowercase `text`, or if the ID starts with it.
    #[must_use]
    pub fn matches_text(&self, text: &str) -> bool {
        let prefix = text.strip_prefix("sha256:").unwrap_or(text);
        let is_id = prefix.len() >= ID_PREFIX_CHARS_MIN
            && prefix.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        self.has_name_with(text)
            || (is_id && self.id().trim_start_matches("sha256:").starts_with(prefix))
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

/// Returns the position of an image's name among its tags, which are sorted newest first. The oldest
/// tag is the name, so that another tag does not rename the image. `latest` and the placeholders of
/// untagged images come last, and a version such as `11` yields to `11.0.12`.
fn stable_name(tags: &[String]) -> usize {
    let is_specific = |name: &String| {
        let tag = name.rsplit(':').next().unwrap_or_default();
        tag != "latest" && !tag.starts_with("sha256-")
    };
    let mut index = tags.iter().rposition(is_specific).unwrap_or(tags.len().saturating_sub(1));
    let extends = |name: &str, shorter: &str| {
        name.strip_prefix(shorter).is_some_and(|rest| rest.starts_with(['.', '-']))
    };
    while let Some(longer) = tags.iter().rposition(|name| extends(name, &tags[index])) {
        index = longer;
    }
    index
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_keeps_the_name_of_its_first_specific_tag() {
        for (newest_first, expected) in [
            (&["prod", "2.1", "latest"][..], "2.1"),
            (&["latest", "sha256-0123456789ab"], "sha256-0123456789ab"),
            (&["stable", "11.0.12", "11.0", "11"], "11.0.12"),
            (&["110", "11"], "11"),
        ] {
            let tags: Vec<String> = newest_first.iter().map(|it| format!("r:5/a:{it}")).collect();
            assert_eq!(tags[stable_name(&tags)], format!("r:5/a:{expected}"));
        }
        assert_eq!(stable_name(&[]), 0);
    }
}
