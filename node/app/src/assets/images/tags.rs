//! Tags of images as flat rows, filtered, sorted and counted.

use super::ImageView;
use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::runtime::inventory::running;
use crate::text::time;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::image::{AnalysisState, Image};
use kedge_model::permission::Permission;
use kedge_state::listing;
use kedge_state::row::StateError;
use std::cmp::Ordering;
use std::collections::BTreeSet;

/// An image under one tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TagRow {
    /// The image.
    pub digest: Digest,
    /// Its index, or itself.
    pub parent_digest: Digest,
    /// Digest of its configuration.
    pub image_id: Option<Digest>,
    /// How far its analysis is.
    pub analysis: AnalysisState,
    /// `registry/repository:tag`.
    pub full_tag: String,
    /// When the image was added.
    pub created_at: Timestamp,
    /// When its analysis ended.
    pub analyzed_at: Option<Timestamp>,
    /// When the tag was first seen on it.
    pub detected_at: Timestamp,
}

/// A column to sort by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TagColumn {
    /// Digest of the image.
    Digest,
    /// Digest of its index.
    ParentDigest,
    /// Digest of its configuration.
    ImageId,
    /// How far its analysis is.
    Analysis,
    /// The tag.
    FullTag,
    /// When the image was added.
    CreatedAt,
    /// When its analysis ended.
    AnalyzedAt,
    /// When the tag was first seen on it.
    DetectedAt,
}

/// Which tags, and in which order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TagSearch {
    /// Only of images in these states; all when empty.
    pub analysis: Vec<AnalysisState>,
    /// Only analysed at or after this RFC 3339 time.
    pub analyzed_since: Option<String>,
    /// Only of this registry.
    pub registry: Option<String>,
    /// Only of this repository.
    pub repository: Option<String>,
    /// Only tags of this name.
    pub tag: Option<String>,
    /// Only images that run, or only those that do not.
    pub running: Option<bool>,
    /// Only with this text in digest or full name.
    pub text: Option<String>,
    /// Columns to sort by, and whether from the last to the first.
    pub order: Vec<(TagColumn, bool)>,
}

/// How many there are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TagCounts {
    /// Tags.
    pub tags: u64,
    /// Images by state: waiting, running, done, given up.
    pub images: [u64; 4],
}

impl TagRow {
    fn compare(&self, other: &Self, column: TagColumn) -> Ordering {
        match column {
            TagColumn::Digest => self.digest.cmp(&other.digest),
            TagColumn::ParentDigest => self.parent_digest.cmp(&other.parent_digest),
            TagColumn::ImageId => self.image_id.cmp(&other.image_id),
            TagColumn::Analysis => self.analysis.as_str().cmp(other.analysis.as_str()),
            TagColumn::FullTag => self.full_tag.cmp(&other.full_tag),
            TagColumn::CreatedAt => self.created_at.cmp(&other.created_at),
            TagColumn::AnalyzedAt => self.analyzed_at.cmp(&other.analyzed_at),
            TagColumn::DetectedAt => self.detected_at.cmp(&other.detected_at),
        }
    }
}

fn rows(view: ImageView, search: &TagSearch) -> Vec<TagRow> {
    let Image { digest, parent_digest, image_id, analysis, created_at, analyzed_at, .. } =
        view.image;
    let is = |wanted: &Option<String>, text: &str| wanted.as_ref().is_none_or(|it| it == text);
    let shown = view.tags.into_iter().filter(|seen| {
        is(&search.registry, &seen.registry)
            && is(&search.repository, &seen.repository)
            && is(&search.tag, &seen.tag)
    });
    let rows = shown.map(|seen| TagRow {
        digest,
        parent_digest,
        image_id,
        analysis,
        full_tag: seen.full_tag(),
        created_at,
        analyzed_at,
        detected_at: seen.detected_at,
    });
    let has = |text: &String, row: &TagRow| {
        row.full_tag.contains(text) || row.digest.to_string().contains(text)
    };
    rows.filter(|row| search.text.as_ref().is_none_or(|text| has(text, row))).collect()
}

/// Every tag of the account's images, also what tags pointed to before. Newest images first, unless
/// the search says otherwise.
///
/// # Errors
/// 400 for a malformed time, 403.
pub(crate) async fn image_tags(
    cx: &Context,
    caller: &Identity,
    search: TagSearch,
) -> Result<Vec<TagRow>, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    let since = search.analyzed_since.as_deref().map(|text| time("analyzed_since", text));
    let since = since.transpose()?;
    let running = match search.running {
        Some(_) => Some(running::running_counts(cx, caller).await?),
        None => None,
    };
    let account = caller.account.clone();
    cx.read_blocking(move |handle| {
        let keeps = |image: &Image| {
            let runs = running.as_ref().map(|running| running.contains_key(&image.digest));
            runs == search.running
                && (search.analysis.is_empty() || search.analysis.contains(&image.analysis))
                && since.is_none_or(|since| image.analyzed_at.is_some_and(|at| at >= since))
        };
        let wanted = listing::ListingFilter { history: true, ..Default::default() };
        let listed = handle.read(|view| listing::select(view, &account, &wanted, keeps))?;
        let mut found: Vec<TagRow> =
            listed.into_iter().flat_map(|row| rows(row.into(), &search)).collect();
        found.sort_by(|one, other| {
            let columns = search.order.iter().map(|(column, is_descending)| {
                let order = one.compare(other, *column);
                if *is_descending { order.reverse() } else { order }
            });
            columns.fold(Ordering::Equal, Ordering::then)
        });
        Ok::<_, StateError>(found)
    })
    .await
}

/// How many tags and images there are of a repository, a registry, or all.
///
/// # Errors
/// 403.
pub(crate) async fn image_counts(
    cx: &Context,
    caller: &Identity,
    registry: Option<String>,
    repository: Option<String>,
) -> Result<TagCounts, AppError> {
    let search = TagSearch { registry, repository, ..TagSearch::default() };
    let rows = image_tags(cx, caller, search).await?;
    let tags: BTreeSet<&str> = rows.iter().map(|row| row.full_tag.as_str()).collect();
    let images: BTreeSet<(Digest, AnalysisState)> =
        rows.iter().map(|row| (row.digest, row.analysis)).collect();
    let count = |state| images.iter().filter(|(_, known)| *known == state).count() as u64;
    Ok(TagCounts {
        tags: tags.len() as u64,
        images: [
            count(AnalysisState::NotAnalyzed),
            count(AnalysisState::Analyzing),
            count(AnalysisState::Analyzed),
            count(AnalysisState::Failed),
        ],
    })
}
