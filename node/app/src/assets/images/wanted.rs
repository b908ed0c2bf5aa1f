//! Which images a list shows.

use super::{ImageFilter, reference};
use crate::error::AppError;
use crate::text::time;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::image::{AnalysisState, Image};
use kedge_state::listing;

/// A filter, read.
pub(super) struct Wanted {
    /// What the state looks for.
    pub(super) images: listing::ListingFilter,
    /// Registry, repository and digest of a name with a digest; a tag beside it says nothing.
    pub(super) pinned: Option<(String, String, Digest)>,
    deleting: bool,
    analysis: Option<AnalysisState>,
    since: Option<Timestamp>,
}

impl Wanted {
    pub(super) fn read(filter: &ImageFilter) -> Result<Self, AppError> {
        let named = filter.full_tag.as_deref().map(|text| reference("full_tag", text));
        let (tag, pinned) = match named.transpose()? {
            None => (None, None),
            Some(Reference { registry, repository, tag, digest: None }) => {
                (tag.map(|tag| (registry, repository, tag)), None)
            }
            Some(Reference { registry, repository, digest: Some(digest), .. }) => {
                (None, Some((registry, repository, digest)))
            }
        };
        let image_id = filter.image_id.as_deref().map(|id| {
            let hex = id.strip_prefix("sha256:").unwrap_or(id);
            format!("sha256:{hex}").parse().map_err(|_| {
                AppError::invalid(
                    "image_id must be the digest of the image configuration (64 hex digits)",
                )
            })
        });
        let since = filter.analyzed_since.as_deref().map(|text| time("analyzed_since", text));
        Ok(Self {
            images: listing::ListingFilter {
                tag,
                image_id: image_id.transpose()?,
                history: filter.history,
            },
            pinned,
            deleting: filter.deleting,
            analysis: filter.analysis,
            since: since.transpose()?,
        })
    }

    /// Whether a certain image is looked for.
    pub(super) fn is_particular(&self) -> bool {
        self.images.tag.is_some() || self.images.image_id.is_some()
    }

    pub(super) fn keeps(&self, image: &Image) -> bool {
        !self.deleting
            && self.analysis.is_none_or(|state| image.analysis == state)
            && self.since.is_none_or(|since| image.analyzed_at.is_some_and(|at| at >= since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(filter: ImageFilter) -> Wanted {
        Wanted::read(&filter).unwrap()
    }

    #[test]
    fn a_filter_is_read() {
        let wanted = read(ImageFilter::default());
        assert_eq!(wanted.images, listing::ListingFilter::default());
        assert!(!wanted.is_particular());
        let wanted = read(ImageFilter { full_tag: Some("app:1".into()), ..Default::default() });
        let tag = ("docker.io".to_owned(), "library/app".to_owned(), "1".to_owned());
        assert_eq!(wanted.images.tag, Some(tag));
        assert!(wanted.is_particular());
        let id = Digest::of(b"id");
        for text in [id.hex(), id.to_string()] {
            let wanted = read(ImageFilter { image_id: Some(text), ..Default::default() });
            assert_eq!(wanted.images.image_id, Some(id));
            assert!(wanted.is_particular());
        }
    }

    #[test]
    fn malformed_filters_are_refused() {
        for bad in ["q.io/app@sha256:0", "", "UPPER"] {
            let filter = ImageFilter { full_tag: Some(bad.into()), ..Default::default() };
            assert!(Wanted::read(&filter).is_err(), "{bad}");
        }
        let filter = ImageFilter { image_id: Some("7".into()), ..Default::default() };
        assert!(Wanted::read(&filter).is_err());
    }
}
