//! The parsed query of `GET /v2/images`.

use super::anchore::analysis_state;
use super::parse_reference;
use crate::error::AppError;
use crate::text::time;
use kedge_api::anchore::images::{ImageStatusFilter, ListImagesQuery};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::image::{AnalysisState, Image};
use kedge_state::listing;

pub(super) struct ImageFilter {
    /// The conditions that the state evaluates. `matches` evaluates the others.
    pub(super) listing: listing::ListingFilter,
    /// The registry, repository and digest, if `full_tag` has a digest. Its tag is then ignored.
    pub(super) pinned: Option<(String, String, Digest)>,
    /// Selects images that are being deleted. Deletion is immediate, so no image matches.
    deleting: bool,
    analysis: Option<AnalysisState>,
    since: Option<Timestamp>,
}

impl ImageFilter {
    pub(super) fn parse(query: ListImagesQuery) -> Result<Self, AppError> {
        let ListImagesQuery {
            image_id,
            history,
            full_tag,
            image_status,
            analysis_status,
            analyzed_since,
        } = query;
        let reference = full_tag.as_deref().map(|text| parse_reference("full_tag", text));
        let (tag, pinned) = match reference.transpose()? {
            None => (None, None),
            Some(Reference { registry, repository, tag, digest: None }) => {
                (tag.map(|tag| (registry, repository, tag)), None)
            }
            Some(Reference { registry, repository, digest: Some(digest), .. }) => {
                (None, Some((registry, repository, digest)))
            }
        };
        let image_id = image_id.as_deref().map(|id| {
            let hex = id.strip_prefix("sha256:").unwrap_or(id);
            format!("sha256:{hex}").parse().map_err(|_| {
                AppError::invalid(
                    "image_id must be the digest of the image configuration (64 hex digits)",
                )
            })
        });
        let since = analyzed_since.as_deref().map(|text| time("analyzed_since", text));
        Ok(Self {
            listing: listing::ListingFilter {
                tag,
                image_id: image_id.transpose()?,
                history: history.unwrap_or(false),
            },
            pinned,
            deleting: image_status == Some(ImageStatusFilter::Deleting),
            analysis: analysis_status.map(analysis_state),
            since: since.transpose()?,
        })
    }

    pub(super) fn has_tag_or_id(&self) -> bool {
        self.listing.tag.is_some() || self.listing.image_id.is_some()
    }

    pub(super) fn matches(&self, image: &Image) -> bool {
        !self.deleting
            && self.analysis.is_none_or(|state| image.analysis == state)
            && self.since.is_none_or(|since| image.analyzed_at.is_some_and(|at| at >= since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: ListImagesQuery) -> ImageFilter {
        ImageFilter::parse(query).unwrap()
    }

    #[test]
    fn parses_tags_and_image_ids() {
        let filter = parse(ListImagesQuery::default());
        assert_eq!(filter.listing, listing::ListingFilter::default());
        assert!(!filter.has_tag_or_id());
        let filter =
            parse(ListImagesQuery { full_tag: Some("app:1".into()), ..Default::default() });
        let tag = ("docker.io".to_owned(), "library/app".to_owned(), "1".to_owned());
        assert_eq!(filter.listing.tag, Some(tag));
        assert!(filter.has_tag_or_id());
        let id = Digest::of(b"id");
        for text in [id.hex(), id.to_string()] {
            let filter = parse(ListImagesQuery { image_id: Some(text), ..Default::default() });
            assert_eq!(filter.listing.image_id, Some(id));
            assert!(filter.has_tag_or_id());
        }
    }

    #[test]
    fn rejects_malformed_filters() {
        for bad in ["q.io/app@sha256:0", "", "UPPER"] {
            let query = ListImagesQuery { full_tag: Some(bad.into()), ..Default::default() };
            assert!(ImageFilter::parse(query).is_err(), "{bad}");
        }
        let query = ListImagesQuery { image_id: Some("7".into()), ..Default::default() };
        assert!(ImageFilter::parse(query).is_err());
    }
}
