//! Assets: images, sources and uploaded SBOMs, with the attributes that findings are filtered by.

use super::current::current_sources;
use crate::checks::inputs::analysis_key;
use crate::checks::names::{self, Names, repository_part};
use crate::checks::vex::extended_support;
use crate::estate::facts::Facts;
use crate::estate::stored_verdict::{self, StoredVerdict};
use crate::images::results::gap_count;
use crate::images::version::is_outdated;
use crate::limits::WAIVER_REPOSITORIES_MAX;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::image_products;
use kedge_assess::Name;
use kedge_matcher::name_hashes;
use kedge_model::asset::StoredAsset;
use kedge_model::exception::Scope;
use kedge_model::image::{AnalysisState, Image};
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{image, source};
use kedge_storage::kv::View;
use std::borrow::Cow;
use std::collections::BTreeSet;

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
    /// See [`StoredAsset::digest`].
    pub digest: Digest,
    /// The UUID of a source or SBOM.
    pub(super) source_id: Option<String>,
    /// The distinct names without their tag or version, sorted.
    pub(super) repositories: Vec<String>,
    pub(super) annotations: Vec<(String, String)>,
    pub added_at: Timestamp,
    pub(in crate::estate) platform: Platform,
    /// Number of tags that point to the image now.
    tag_count: usize,
    /// The former tags under which the image still runs.
    running_tags: Vec<String>,
    /// The position of [`Self::name`] among the names.
    name_index: usize,
    /// For example `debian:12`; empty if no distribution was detected.
    pub distro: String,
    /// Whether a newer analyzer may find more packages.
    pub is_outdated: bool,
    /// The error of a failed analysis.
    pub(super) failure: Option<String>,
    /// Whether a tag points to the image and it is not retired, or this is a current version of the
    /// source or SBOM.
    pub is_latest: bool,
    /// Whether a tag points to the image, but newer builds have replaced it.
    pub is_superseded: bool,
    /// Whether a tag points to the image, but it has retired without a successor.
    pub is_inactive: bool,
    /// See [`crate::usage`].
    pub is_in_use: bool,
    /// The verdicts of the active policy, sorted by name. Some may be under names that the asset
    /// only runs with.
    pub(crate) verdicts: Vec<StoredVerdict>,
    /// The position of [`Self::verdict`] among them.
    verdict_index: Option<usize>,
    pub(crate) analysis_key: u64,
    pub(in crate::estate) has_unread_files: bool,
    /// Number of gaps in the analysis.
    pub(super) gap_count: u32,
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
    /// The repositories of the current names, or else of the former names, sorted.
    waiver_repositories: Vec<String>,
    /// VEX statements may refer to an image by its index.
    pub(super) parent: Digest,
    /// The value of the annotation [`crate::checks::vex::EXTENDED_SUPPORT`].
    pub(super) extended_support: Option<bool>,
}

impl Asset {
    pub(in crate::estate) fn of_image(image: &Image, facts: &Facts) -> Self {
        let all: Vec<String> = facts.tags.iter().chain(&facts.old_tags).cloned().collect();
        let repositories: BTreeSet<&str> = all.iter().map(|name| repository_part(name)).collect();
        let repositories = repositories.into_iter().map(str::to_owned).collect();
        let name_index = all.iter().position(|name| name == facts.name()).unwrap_or_default();

        let mut asset = Self::new(image, all, repositories);
        let inputs = &mut asset.inputs;
        inputs.has_documents = inputs.content != facts.content;
        inputs.content = facts.content;
        inputs.parent = image.parent_digest;
        inputs.extended_support = extended_support(image);
        inputs.waiver_repositories =
            facts.names().repositories().iter().map(Name::full_repository).collect();

        let failure = image.failure.as_ref().map_or("the analysis failed", |it| &it.message);
        Self {
            annotations: image.annotations.clone(),
            platform: image.platform.clone(),
            tag_count: facts.tags.len(),
            running_tags: facts.running_tags.clone(),
            name_index,
            distro: facts.distro.clone(),
            is_outdated: image.result.as_ref().is_some_and(is_outdated),
            failure: (image.analysis == AnalysisState::Failed).then(|| failure.to_owned()),
            is_latest: facts.is_current() && !facts.is_retired(),
            is_superseded: facts.is_current() && facts.is_superseded,
            is_inactive: facts.is_current() && facts.is_inactive,
            is_in_use: facts.is_in_use,
            analysis_key: facts
                .content
                .map_or(0, |content| analysis_key(image, content, facts.is_looked_up)),
            ..asset
        }
        .with_verdicts(facts.verdicts.clone())
    }

    /// Converts all sources and SBOMs of an account, without their verdicts.
    pub(super) fn of_sources(sources: &[Source], supersedes: bool) -> Vec<Self> {
        let latest = current_sources(sources, supersedes);
        let convert = |source: &Source| Self {
            kind: if source.name.is_repository() { AssetKind::Source } else { AssetKind::Sbom },
            source_id: Some(source.id.clone()),
            is_latest: latest.contains(&source.id),
            analysis_key: analysis_key(source, source.result.sbom_content, false),
            ..Self::new(
                source,
                vec![source.name.to_string()],
                vec![names::of_source(source).full_repository()],
            )
        };
        sources.iter().map(convert).collect()
    }

    fn new(stored: &dyn StoredAsset, names: Vec<String>, repositories: Vec<String>) -> Self {
        let digest = stored.digest();
        Self {
            kind: AssetKind::Image,
            digest,
            source_id: None,
            annotations: Vec::new(),
            added_at: stored.added_at(),
            platform: Platform::default(),
            tag_count: 0,
            running_tags: Vec::new(),
            name_index: 0,
            distro: String::new(),
            is_outdated: false,
            failure: None,
            is_latest: false,
            is_superseded: false,
            is_inactive: false,
            is_in_use: false,
            verdicts: Vec::new(),
            verdict_index: None,
            analysis_key: 0,
            has_unread_files: stored.result().is_some_and(|result| gap_count(result) > 0),
            gap_count: stored.result().map_or(0, gap_count),
            inputs: AssetInputs {
                content: stored.result().map(|result| result.sbom_content),
                has_documents: false,
                names,
                waiver_repositories: repositories.clone(),
                parent: digest,
                extended_support: None,
            },
            repositories,
        }
    }

    /// `verdicts` is sorted by name.
    pub(super) fn with_verdicts(self, verdicts: Vec<StoredVerdict>) -> Self {
        let listed = stored_verdict::listed(&verdicts, self.names());
        let verdict_index = verdicts.iter().position(|verdict| Some(verdict) == listed);
        Self { verdicts, verdict_index, ..self }
    }

    /// Reads the asset's row. Returns `None` if it was deleted.
    pub(crate) fn load(
        &self,
        view: &dyn View,
        account: &AccountName,
    ) -> Result<Option<Box<dyn StoredAsset>>, StateError> {
        Ok(match &self.source_id {
            Some(id) => source::get(view, account, id)?.map(|source| Box::new(source) as _),
            None => image::brief(view, account, &self.digest)?.map(|image| Box::new(image) as _),
        })
    }

    /// Returns true if the asset is in the default scope. Lists add an image as soon as it runs.
    #[must_use]
    pub const fn is_current(&self) -> bool {
        self.is_latest || self.is_in_use
    }

    #[must_use]
    pub const fn is_retired(&self) -> bool {
        self.is_superseded || self.is_inactive
    }

    #[must_use]
    pub fn is_image(&self) -> bool {
        self.kind == AssetKind::Image
    }

    #[must_use]
    pub const fn is_analyzed(&self) -> bool {
        self.inputs.content.is_some()
    }

    /// Returns the repository of [`Self::name`], or the name of an uploaded SBOM.
    #[must_use]
    pub fn repository(&self) -> &str {
        match self.repositories.as_slice() {
            [only] => only,
            _ => repository_part(self.name()),
        }
    }

    /// Returns the worst stored verdict under the asset's own names.
    #[must_use]
    pub fn verdict(&self) -> Option<&StoredVerdict> {
        self.verdicts.get(self.verdict_index?)
    }

    /// Returns the verdict if it is the only one under any name.
    #[must_use]
    pub fn only_verdict(&self) -> Option<&StoredVerdict> {
        self.verdict().filter(|_| self.verdicts.len() == 1)
    }

    #[must_use]
    pub fn verdict_under(&self, name: &str) -> Option<&StoredVerdict> {
        stored_verdict::find(&self.verdicts, name)
    }

    /// Returns the worst stored verdict under any of `names`.
    #[must_use]
    pub fn worst_verdict(&self, names: &[String]) -> Option<&StoredVerdict> {
        stored_verdict::worst(&self.verdicts, names.iter().map(String::as_str))
    }

    /// Returns the names that [`Self::verdict`] depends on.
    #[must_use]
    pub fn verdict_names(&self) -> Vec<String> {
        self.evaluated(self.names().own().into_iter().map(str::to_owned).collect())
    }

    /// Of very many names, only some have a verdict. Returns these.
    #[must_use]
    pub fn evaluated(&self, mut names: Vec<String>) -> Vec<String> {
        if names.len() > IMAGE_TAGS_MAX {
            names.retain(|name| self.verdict_under(name).is_some());
        }
        names
    }

    #[must_use]
    pub fn names(&self) -> Names<'_> {
        let (current, former) = self.inputs.names.split_at(self.tag_count);
        Names { current, former, running: &self.running_tags }
    }

    /// Returns the repositories that a waiver must cover to close a finding in lists.
    pub(crate) fn waiver_repositories(&self) -> &[String] {
        &self.inputs.waiver_repositories
    }

    pub(crate) const fn has_documents(&self) -> bool {
        self.inputs.has_documents
    }

    /// Returns a copy that is in only one of its repositories.
    pub(super) fn only_in(&self, repository: &str) -> Self {
        Self { repositories: vec![repository.to_owned()], ..self.clone() }
    }

    /// Returns a copy whose [`Self::name`] is another of its names.
    pub(super) fn displayed_as(&self, name: &str) -> Self {
        let position = self.inputs.names.iter().position(|own| own == name);
        Self { name_index: position.unwrap_or(self.name_index), ..self.clone() }
    }

    /// Returns the distinct repositories by their claim to the asset: first those of its current names,
    /// oldest first, and then those of its former names.
    pub(super) fn repositories_by_claim(&self) -> Vec<&str> {
        let Names { current, former, running } = self.names();
        let names = running.iter().chain(current.iter().rev()).chain(former.iter().rev());

        let mut repositories = Vec::new();
        for repository in names.map(|name| repository_part(name)) {
            if !repositories.contains(&repository) {
                repositories.push(repository);
            }
        }
        repositories
    }

    /// Returns the image's digest, or the UUID of the source or SBOM.
    #[must_use]
    pub fn id(&self) -> String {
        self.source_id.clone().unwrap_or_else(|| self.digest.to_string())
    }

    /// Returns the name under which lists show the asset. For the exception, see `open_name`.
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

    /// Returns [`Self::waiver_repositories`] as an exception names them. Only an exception for any
    /// repository applies to an image that is in very many.
    pub(super) fn exception_names(&self) -> Vec<String> {
        let own = self.waiver_repositories();
        if own.is_empty() || own.len() > WAIVER_REPOSITORIES_MAX {
            return vec!["/".to_owned()];
        }

        let host = if self.kind == AssetKind::Sbom { "/" } else { "" };
        own.iter().map(|name| format!("{host}{name}")).collect()
    }

    /// Returns the [`name_hashes`] by which a statement can refer to the asset's names and digests.
    pub(super) fn product_hashes(&self) -> Vec<u64> {
        let mut products = vec![self.digest.to_string(), self.inputs.parent.to_string()];
        for name in &self.repositories {
            let split = name.split_once('/').filter(|_| self.kind != AssetKind::Sbom);
            let (host, repository) = split.unwrap_or(("", name));
            products.extend(image_products(host, repository, None, Some(&self.digest)));
        }
        products.iter().flat_map(|name| name_hashes(name)).collect()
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
