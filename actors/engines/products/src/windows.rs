//! Windows versions, such as `10.0.20348.2700`. The *build* `10.0.20348` identifies a release, and
//! each cumulative update raises the *revision*.

use serde::Deserialize;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WindowsRelease {
    /// The release of `windows-server` at endoflife.date.
    pub name: String,
    pub build: String,
    /// The update of June 2021. Microsoft's earlier records name no fixed version.
    #[serde(default)]
    pub first_covered_revision: u32,
}

impl WindowsRelease {
    /// Returns `None` if the version belongs to another build or has no revision.
    #[must_use]
    pub fn revision(&self, version: &str) -> Option<u32> {
        let text = version.strip_prefix(&self.build)?.strip_prefix('.')?;

        // Zero is a placeholder for an unknown revision.
        text.parse().ok().filter(|_| !text.starts_with(['0', '+']))
    }

    #[must_use]
    pub fn version(&self, revision: u32) -> String {
        format!("{}.{revision}", self.build)
    }

    /// Returns the start of the ranges from Microsoft's records. NVD's own ranges have no start.
    #[must_use]
    pub fn range_start(&self) -> String {
        self.version(0)
    }
}
