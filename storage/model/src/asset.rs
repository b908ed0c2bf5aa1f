//! The properties that stored images, sources and uploaded SBOMs have in common.

use crate::image::{AnalysisResult, Image};
use crate::source::Source;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;

#[derive(Debug, Clone, Copy)]
pub enum AssetRow<'a> {
    Image(&'a Image),
    /// A source repository or an uploaded SBOM.
    Source(&'a Source),
}

pub trait StoredAsset: Send + Sync {
    fn row(&self) -> AssetRow<'_>;

    fn account(&self) -> &AccountName {
        match self.row() {
            AssetRow::Image(image) => &image.account,
            AssetRow::Source(source) => &source.account,
        }
    }

    /// Identifies the asset in its account. Decisions store the digest of a source, so its
    /// computation must never change.
    fn digest(&self) -> Digest {
        match self.row() {
            AssetRow::Image(image) => image.digest,
            AssetRow::Source(source) => source_digest(&source.id),
        }
    }

    /// Returns `None` for an image that is not analyzed.
    fn result(&self) -> Option<&AnalysisResult> {
        match self.row() {
            AssetRow::Image(image) => image.result.as_ref(),
            AssetRow::Source(source) => Some(&source.result),
        }
    }

    fn added_at(&self) -> Timestamp {
        match self.row() {
            AssetRow::Image(image) => image.created_at,
            AssetRow::Source(source) => source.created_at,
        }
    }

    fn analyzed_at(&self) -> Option<Timestamp> {
        match self.row() {
            AssetRow::Image(image) => image.analyzed_at,
            AssetRow::Source(source) => Some(source.last_updated),
        }
    }

    fn image(&self) -> Option<&Image> {
        match self.row() {
            AssetRow::Image(image) => Some(image),
            AssetRow::Source(_) => None,
        }
    }
}

impl StoredAsset for Image {
    fn row(&self) -> AssetRow<'_> {
        AssetRow::Image(self)
    }
}

impl StoredAsset for Source {
    fn row(&self) -> AssetRow<'_> {
        AssetRow::Source(self)
    }
}

/// Returns [`StoredAsset::digest`] of the source with this ID.
pub(crate) fn source_digest(id: &str) -> Digest {
    Digest::of(format!("source\0{id}").as_bytes())
}
