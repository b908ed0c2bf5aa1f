//! Gaps, in the form that plans and API responses list them.

use kedge_artifact::not_checked;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

/// A kind of gap: content that could not be read, parsed or matched against advisory data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotChecked {
    /// Stable gap code.
    pub code: String,
    /// One-line description of what was not checked, where and why.
    pub message: String,
    /// Number of gaps of this kind.
    pub count: u64,
    /// The first few affected locations.
    pub places: Vec<String>,
}

impl From<&not_checked::NotChecked> for NotChecked {
    fn from(gap: &not_checked::NotChecked) -> Self {
        Self {
            code: gap.code.clone(),
            message: gap.message.clone(),
            count: gap.count as u64,
            places: gap.places.clone(),
        }
    }
}
