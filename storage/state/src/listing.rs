//! Image listings, with the tags to show for each image.
//!
//! The cost of listing by tag depends on the number of matching images, not on the size of the
//! account.

use crate::image;
use crate::row::{self, StateError, at};
use crate::tag::{self, TagName};
use crate::version::{self, OLDER_TAGS_SINCE};
use kedge_artifact::digest::Digest;
use kedge_model::image::{Image, ImageTag};
use kedge_model::limits::LISTED_TAGS_MAX;
use kedge_model::tokens::AccountName;
use kedge_storage::kv::View;
use std::collections::HashMap;

/// Selects the images to list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListingFilter {
    /// Only images with this tag.
    pub tag: Option<TagName>,
    /// Only images with this image ID.
    pub image_id: Option<Digest>,
    /// Include images that a tag pointed to earlier.
    pub history: bool,
}

/// One image in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedImage {
    /// The image as stored in its row, without overflow tags.
    pub image: Image,
    /// The tags to show, newest first.
    pub tags: Vec<ImageTag>,
    /// Number of older tags omitted to keep the listing short.
    pub more_tags: u64,
}

/// Returns an account's images that match the filter and `keeps`, newest first.
pub fn select(
    view: &dyn View,
    account: &AccountName,
    filter: &ListingFilter,
    keeps: impl Fn(&Image) -> bool,
) -> Result<Vec<ListedImage>, StateError> {
    let mut images = candidates(view, account, filter)?;
    images.retain(|image| filter.image_id.is_none_or(|id| image.image_id == Some(id)));
    images.sort_by_key(|image| std::cmp::Reverse((image.created_at, image.digest)));
    let parents = images.iter().map(|image| (image.digest, image.parent_digest)).collect();
    let mut tags = Tags { view, filter, parents, left: LISTED_TAGS_MAX };
    let mut listed = Vec::new();
    for image in images {
        if !keeps(&image) {
            continue;
        }
        let (tags, more_tags) = tags.of(&image)?;
        if !tags.is_empty() {
            listed.push(ListedImage { image, tags, more_tags });
        }
    }
    Ok(listed)
}

/// Lists image rows with every tag that they ever had.
pub fn with_tags(view: &dyn View, images: Vec<Image>) -> Result<Vec<ListedImage>, StateError> {
    list(view, images, true)
}

/// Lists image rows with the tags that currently point to them.
pub fn with_current_tags(
    view: &dyn View,
    images: Vec<Image>,
) -> Result<Vec<ListedImage>, StateError> {
    list(view, images, false)
}

fn list(
    view: &dyn View,
    images: Vec<Image>,
    history: bool,
) -> Result<Vec<ListedImage>, StateError> {
    let filter = ListingFilter { history, ..ListingFilter::default() };
    let mut tags = Tags { view, filter: &filter, parents: HashMap::new(), left: LISTED_TAGS_MAX };
    let listed = images.into_iter().map(|image| {
        let (tags, more_tags) = tags.of(&image)?;
        Ok(ListedImage { image, tags, more_tags })
    });
    listed.collect()
}

/// Returns the rows of all images that may match the filter.
fn candidates(
    view: &dyn View,
    account: &AccountName,
    filter: &ListingFilter,
) -> Result<Vec<Image>, StateError> {
    // Older cluster versions truncate tag histories, so only the images list all their tags.
    if filter.tag.is_some() && version::level(view)? < OLDER_TAGS_SINCE {
        return image::list(view, account);
    }
    let digests = match (&filter.tag, filter.image_id) {
        (None, None) => return image::list(view, account),
        (Some(tag), _) => named(view, account, tag, filter.history)?,
        (None, Some(id)) => image::digests_by_id(view, account, &id)?,
    };
    let images = digests.iter().map(|digest| row::get(view, at::image(account, digest)));
    images.filter_map(Result::transpose).collect()
}

/// Returns a tag's current image. If history is requested or the tag names an image index, returns
/// every image that the tag has pointed to.
fn named(
    view: &dyn View,
    account: &AccountName,
    name: &TagName,
    history: bool,
) -> Result<Vec<Digest>, StateError> {
    let tag = tag::tag(view, account, &name.0, &name.1, &name.2)?;
    let Some((newest, _)) = tag.and_then(|tag| tag.history.first().copied()) else {
        return Ok(Vec::new());
    };
    if !history && parent(view, account, newest)? == newest {
        return Ok(vec![newest]);
    }
    tag::named(view, account, name)
}

/// Returns the digest of an image's index, or its own digest if it has none.
fn parent(view: &dyn View, account: &AccountName, digest: Digest) -> Result<Digest, StateError> {
    let image = row::get::<Image>(view, at::image(account, &digest))?;
    Ok(image.map_or(digest, |image| image.parent_digest))
}

/// Finds the tags to show.
struct Tags<'a> {
    view: &'a dyn View,
    filter: &'a ListingFilter,
    parents: HashMap<Digest, Digest>,
    /// Remaining number of overflow tags that the listing may show.
    left: u64,
}

impl Tags<'_> {
    /// Returns the tags to show for an image, and the number of older tags omitted.
    fn of(&mut self, image: &Image) -> Result<(Vec<ImageTag>, u64), StateError> {
        if let Some(name) = &self.filter.tag {
            let seen = tag::seen_as(self.view, image, name)?;
            return Ok((self.shown(image, seen)?, 0));
        }
        let mut tags = self.shown(image, image.tags.iter().cloned())?;
        let older = tag::older_tag_count(self.view, image)?;
        // Even if all of an image's newest tags have moved, an older tag may still point to it.
        if older > self.left && !tags.is_empty() {
            return Ok((tags, older));
        }
        if older > 0 {
            self.left = self.left.saturating_sub(older);
            tags.extend(self.shown(image, tag::older_tags(self.view, image)?)?);
        }
        Ok((tags, 0))
    }

    fn shown(
        &self,
        image: &Image,
        tags: impl IntoIterator<Item = ImageTag>,
    ) -> Result<Vec<ImageTag>, StateError> {
        let mut shown = Vec::new();
        for seen in tags {
            if self.filter.history || self.points(&seen, image)? {
                shown.push(seen);
            }
        }
        Ok(shown)
    }

    /// Returns true if a tag currently points to the image. A tag on an index points to all images
    /// of the index.
    fn points(&self, seen: &ImageTag, image: &Image) -> Result<bool, StateError> {
        let (account, registry) = (&image.account, &seen.registry);
        let tag = tag::tag(self.view, account, registry, &seen.repository, &seen.tag)?;
        let Some((newest, _)) = tag.and_then(|tag| tag.history.first().copied()) else {
            return Ok(false);
        };
        if newest == image.digest {
            return Ok(true);
        }
        let parent = match self.parents.get(&newest) {
            Some(parent) => *parent,
            None => parent(self.view, account, newest)?,
        };
        Ok(parent == image.parent_digest)
    }
}
