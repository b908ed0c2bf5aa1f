//! The attributes by which image lists are filtered and sorted.

use crate::images::results::attached::AttachedDocuments;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Action;
use kedge_model::image::{AnalysisState, Image, ImageTag};
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_state::row::StateError;
use kedge_state::{evaluation, listing, signature, tag};
use kedge_storage::kv::View;

/// An image's attributes for filtering and sorting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Facts {
    pub(super) digest: Digest,
    pub(super) created_at: Timestamp,
    pub(super) analysis: AnalysisState,
    /// The latest verdict of the account's active policy, for the newest tag that has one.
    pub(super) verdict: Option<Action>,
    /// The verdict under a former tag, if no tag points to the image.
    pub(super) former_verdict: Option<Action>,
    /// For example `debian:12`; empty if no distribution was detected.
    pub(super) distro: String,
    /// Tags that point to the image, as `registry/repository:tag`, newest first.
    pub(super) tags: Vec<String>,
    /// Tags that previously pointed to the image, in the same format.
    pub(super) old_tags: Vec<String>,
    pub(super) annotations: Vec<(String, String)>,
    /// The key of the image's packages in the index; `None` before analysis.
    pub(super) content: Option<Digest>,
    /// Whether the image has attached documents that depend on the account's signers.
    pub(super) has_documents: bool,
}

/// Selects images. All conditions that are set must match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageFilter {
    pub registry: Option<String>,
    /// The repository, without the registry.
    pub repository: Option<String>,
    /// A case-insensitive substring of `registry/repository:tag`.
    pub text: Option<String>,
    pub analysis: Option<AnalysisState>,
    /// The verdict of the active policy.
    pub verdict: Option<Action>,
    /// The distribution, with a release (`debian:12`) or without (`debian`).
    pub distro: Option<String>,
    /// An annotation key, with an optional value.
    pub annotation: Option<(String, Option<String>)>,
    /// Also include images that no tag points to anymore, matched by their former tags.
    pub history: bool,
    /// Restricts the result to these digests.
    pub only: Option<Vec<Digest>>,
}

impl Facts {
    /// Reads the attributes, including those stored outside the image's row.
    pub(super) fn read(view: &dyn View, image: &Image, policy: &str) -> Result<Self, StateError> {
        let names = |listed: Vec<listing::ListedImage>| -> Vec<ImageTag> {
            listed.into_iter().flat_map(|image| image.tags).collect()
        };
        let current = names(listing::with_current_tags(view, vec![image.clone()])?);
        let count = image.tags.len() as u64 + tag::older_tag_count(view, image)?;
        let all = match count == current.len() as u64 {
            true => current.clone(),
            false => names(listing::with_tags(view, vec![image.clone()])?),
        };
        // `current` has the same order as `all`, without the tags that point elsewhere.
        let mut current = current.into_iter().peekable();
        let points = |seen: &ImageTag| current.next_if(|tag| tag.is_same_tag(seen)).is_some();
        let (tags, old_tags): (Vec<ImageTag>, Vec<ImageTag>) = all.into_iter().partition(points);
        let [tags, old_tags] = [tags, old_tags]
            .map(|tags| tags.iter().map(ImageTag::full_tag).collect::<Vec<String>>());
        // A tag that is added to an analyzed image has no verdict until the next evaluation.
        let latest = |tag: &String| {
            evaluation::latest(view, &image.account, &image.digest, tag, policy).transpose()
        };
        let verdict = tags.iter().take(IMAGE_TAGS_MAX).find_map(latest).transpose()?;
        let former = old_tags.first().filter(|_| tags.is_empty()).and_then(latest).transpose()?;
        // In earlier cluster versions, such a verdict does not follow changes to the policy.
        let is_maintained =
            former.is_some() && kedge_state::version::level(view)? >= kedge_model::refresh::LEVEL;
        let distro = image.result.as_ref().map(|result| {
            let version = Some(result.distro_version.as_str()).filter(|text| !text.is_empty());
            version.map_or_else(|| result.distro.clone(), |v| format!("{}:{v}", result.distro))
        });
        let has_documents =
            !signature::stored_documents(view, &image.account, &image.digest)?.0.is_empty();
        let attached = has_documents
            .then(|| AttachedDocuments::read(view, image))
            .transpose()?
            .unwrap_or_default();
        Ok(Self {
            digest: image.digest,
            created_at: image.created_at,
            analysis: image.analysis,
            verdict: verdict.map(|evaluation| evaluation.action),
            former_verdict: former.filter(|_| is_maintained).map(|evaluation| evaluation.action),
            distro: distro.unwrap_or_default(),
            tags,
            old_tags,
            annotations: image.annotations.clone(),
            content: image.result.as_ref().map(|result| attached.key(result.sbom_content)),
            has_documents,
        })
    }

    /// Returns true if a tag points to the image.
    pub(super) const fn is_current(&self) -> bool {
        !self.tags.is_empty()
    }

    /// Returns the image's first current tag, or else its first former tag.
    pub(super) fn name(&self) -> &str {
        self.tags.first().or(self.old_tags.first()).map_or("", String::as_str)
    }
}

impl ImageFilter {
    /// Lowercases the names for comparison.
    pub(crate) fn prepared(mut self) -> Self {
        for name in [&mut self.registry, &mut self.repository, &mut self.text] {
            *name = name.take().map(|text| text.to_lowercase());
        }
        self
    }

    /// Returns a substring that every matching name contains, or `None` if the filter does not
    /// restrict names.
    pub(super) fn part_of_name(&self) -> Option<String> {
        match (&self.registry, &self.repository, &self.text) {
            (Some(registry), Some(repository), _) => Some(format!("{registry}/{repository}:")),
            (None, Some(repository), _) => Some(format!("/{repository}:")),
            (_, None, Some(text)) => Some(text.clone()),
            (Some(registry), None, None) => Some(format!("{registry}/")),
            (None, None, None) => None,
        }
    }

    /// Returns true if the filter matches this lowercase name.
    pub(crate) fn matches_name(&self, name: &str) -> bool {
        let (registry, rest) = name.split_once('/').unwrap_or(("", name));
        let repository = rest.rsplit_once(':').map_or(rest, |(repository, _)| repository);
        self.registry.as_ref().is_none_or(|wanted| wanted == registry)
            && self.repository.as_ref().is_none_or(|wanted| wanted == repository)
            && self.text.as_ref().is_none_or(|text| name.contains(text.as_str()))
    }
}
