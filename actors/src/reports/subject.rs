//! The subject of a row: an image in the account, or a running image that was never added.

use crate::estate::{ImageFilter, ReportImage};
use kedge_artifact::reference::Reference;
use kedge_report::Cell;
use std::sync::Arc;

/// The note for a running image that was never added.
pub(super) const NOT_ADDED: &str = "running, but not analyzed because it was never added";

/// A running image that is not in the account.
#[derive(Debug, Clone)]
pub struct NotAdded {
    /// The reported name.
    pub name: String,
    /// The reported digest; may be empty.
    pub digest: String,
    pub container_count: u64,
}

impl NotAdded {
    /// Returns true if the image matches a filter. Like any unanalyzed image, it has no verdict or
    /// distribution.
    pub(super) fn fits(&self, filter: &ImageFilter) -> bool {
        let read = self.name.parse::<Reference>().ok();
        let full = read.as_ref().map_or_else(|| self.name.clone(), Reference::to_string);
        let full = full.to_lowercase();
        filter.verdict.is_none()
            && filter.distro.is_none()
            && filter.text.as_ref().is_none_or(|text| full.contains(&text.to_lowercase()))
            && (filter.registry.is_none()
                || filter.registry.as_ref() == read.as_ref().map(|it| &it.registry))
            && (filter.repository.is_none()
                || filter.repository.as_ref() == read.as_ref().map(|it| &it.repository))
    }
}

pub(super) enum Subject {
    Added(Arc<ReportImage>),
    NotAdded(NotAdded),
    /// The row is a note about the whole report.
    Report,
}

impl Subject {
    /// Returns a cell that is known only for images in the account.
    pub(super) fn of_added(&self, cell: impl Fn(&ReportImage) -> Cell) -> Cell {
        match self {
            Self::Added(image) => cell(image),
            Self::NotAdded(_) => Cell::Unknown,
            Self::Report => Cell::Absent,
        }
    }

    pub(super) fn name(&self) -> Cell {
        match self {
            Self::Added(image) => Cell::text(image.name()),
            Self::NotAdded(image) => Cell::text(image.name.as_str()),
            Self::Report => Cell::Absent,
        }
    }

    pub(super) fn digest(&self) -> Cell {
        match self {
            Self::Added(image) => Cell::text(image.id()),
            Self::NotAdded(image) if image.digest.is_empty() => Cell::Unknown,
            Self::NotAdded(image) => Cell::text(image.digest.as_str()),
            Self::Report => Cell::Absent,
        }
    }

    pub(super) fn distribution(&self) -> Cell {
        self.of_added(|image| match image.content {
            Some(_) => Cell::text(image.distro.as_str()),
            None => Cell::Unknown,
        })
    }
}
