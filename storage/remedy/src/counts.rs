//! Counts of findings.

use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

/// Finding counts by severity, fix availability and known exploitation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingCounts {
    pub critical: u64,
    pub high: u64,
    pub medium: u64,
    pub low: u64,
    pub negligible: u64,
    pub unknown: u64,
    /// Number of findings that have a fix.
    pub fixable: u64,
    /// Number of known exploited findings. Null while the `kev` feed has no data.
    pub known_exploited: Option<u64>,
}
