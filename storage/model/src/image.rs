//! Images and tags.

pub mod family;

use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    pub account: AccountName,
    /// Digest of the platform's manifest, which identifies the image.
    pub digest: Digest,
    /// Digest of the image index, or of the manifest itself.
    pub parent_digest: Digest,
    /// Digest of the configuration, known once resolved.
    pub image_id: Option<Digest>,
    /// Tags, newest first. The row holds only the newest `IMAGE_TAGS_MAX` tags, so image lists and
    /// command responses have only these. `kedge_state::image::get` returns all tags.
    pub tags: Vec<ImageTag>,
    pub analysis: AnalysisState,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// When the last successful analysis ended.
    pub analyzed_at: Option<Timestamp>,
    /// User-defined key-value pairs, sorted by key.
    pub annotations: Vec<(String, String)>,
    /// Blob of the Dockerfile the user gave.
    pub dockerfile: Option<Digest>,
    pub platform: Platform,
    pub result: Option<AnalysisResult>,
    pub failure: Option<Failure>,
}

impl Image {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        let made = self.result.iter().flat_map(AnalysisResult::blobs);
        self.dockerfile.into_iter().chain(made).collect()
    }
}

/// A tag of an image, with the time at which the tag was first seen on that image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageTag {
    /// Registry host, with its port if any.
    pub registry: String,
    pub repository: String,
    pub tag: String,
    pub detected_at: Timestamp,
}

impl ImageTag {
    /// Compares tags, ignoring `detected_at`.
    #[must_use]
    pub fn is_same_tag(&self, other: &Self) -> bool {
        self.tag == other.tag
            && self.repository == other.repository
            && self.registry == other.registry
    }

    /// `registry/repository:tag`.
    #[must_use]
    pub fn full_tag(&self) -> String {
        format!("{}/{}:{}", self.registry, self.repository, self.tag)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AnalysisState {
    NotAnalyzed,
    Analyzing,
    Analyzed,
    /// Permanently failed; `failure` has the cause.
    Failed,
}

impl AnalysisState {
    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NotAnalyzed => "not_analyzed",
            Self::Analyzing => "analyzing",
            Self::Analyzed => "analyzed",
            Self::Failed => "analysis_failed",
        }
    }
}

/// The result of an analysis: blob references, and summary fields for lists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
// The module `family` wraps the derived encoding.
#[serde(remote = "Self")]
pub struct AnalysisResult {
    /// Blob of the native SBOM (zstd).
    pub sbom: Digest,
    /// Digest of the uncompressed SBOM, against which results are recorded.
    pub sbom_content: Digest,
    /// Blob of the file list (zstd, codec).
    pub files: Digest,
    /// Blob of the manifest as the registry sent it.
    pub manifest: Digest,
    /// Blob of the configuration as the registry sent it.
    pub config: Digest,
    /// Digest of the configuration: the image ID.
    pub image_id: Digest,
    /// Version of the set of catalogers.
    pub catalogers: String,
    /// Sum of the layer blobs in bytes.
    pub size_bytes: u64,
    pub layer_count: u32,
    /// `ID` of the distribution; empty if none was recognized.
    pub distro: String,
    /// `VERSION_ID` of the distribution.
    pub distro_version: String,
    pub package_counts: Vec<(PackageKind, u32)>,
    /// Files in the squashed image.
    pub file_count: u64,
    /// Number of SBOM problems that may hide packages. If nonzero, the analysis is degraded.
    pub problem_count: u32,
    /// If set, `sbom` and `files` may be deltas.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub family: Option<Box<family::Membership>>,
}

impl AnalysisResult {
    /// Returns true for an uploaded SBOM. In the analysis of a pulled image, `catalogers` starts with
    /// the release, a plus sign and 12 hex digits. The state machine depends on this rule.
    #[must_use]
    pub fn is_imported(&self) -> bool {
        let Some((release, build)) = self.catalogers.split_once('+') else { return true };
        let is_release =
            release.starts_with(|c: char| c.is_ascii_digit()) && !release.contains(' ');
        let digit_count = build.bytes().take_while(u8::is_ascii_hexdigit).count();
        !(is_release && digit_count == 12)
    }

    /// Returns all blobs that are needed to read the result.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        let own = [self.sbom, self.files, self.manifest, self.config];
        let bases = self.family.iter().flat_map(|family| [family.sbom.blob, family.files.blob]);
        own.into_iter().chain(bases.filter(|base| !own.contains(base))).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Stable code.
    pub code: String,
    /// Human-readable; contains no secrets.
    pub message: String,
}

/// A tag's current and previous images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tag {
    /// Registry host, with its port if any.
    pub registry: String,
    pub repository: String,
    pub tag: String,
    /// Digests with the time that the tag moved to them, newest first; at most `TAG_HISTORY_MAX`.
    pub history: Vec<(Digest, Timestamp)>,
}

/// A tag that does not fit in the image's row. The row key identifies the tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OlderTag {
    /// Higher for newer entries.
    pub order: u64,
    pub detected_at: Timestamp,
}

/// A history entry that does not fit in the tag's row. The row key identifies the image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OlderDigest {
    /// Higher for newer entries.
    pub order: u64,
    pub since: Timestamp,
}
