//! The signed index of a published copy: a manifest of segments and an Ed25519 signature over it.

use super::ManifestError;
use super::remote::is_summarized;
use crate::bundle::{ExcludedFeed, PublicKey, SigningKey, left_out};
use crate::sync::{SyncError, segment};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_artifact::digest::Digest;
use kedge_feeds::dataset::{Dataset, Manifest, SegmentFile, Summary};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Prefix of the signed text, so that the signature cannot be reused for another purpose.
const CONTEXT: &str = "kedge feeds index 1\n";

#[derive(Serialize, Deserialize)]
struct Index {
    #[serde(default)]
    key_id: String,
    /// Base64. An index without it is untrusted, and not merely damaged.
    #[serde(default)]
    signature: String,
    /// JSON as a string, so that the signed bytes are preserved.
    manifest: String,
}

/// A generation that is ready to be published.
#[derive(Debug)]
pub struct Publication {
    /// The feeds that may be redistributed, as segments.
    pub dataset: Dataset,
    /// The feeds that may not be redistributed.
    pub left_out: Vec<ExcludedFeed>,
    pub(super) index: Vec<u8>,
    pub(super) summary: Vec<u8>,
    pub(super) summary_file: SegmentFile,
}

impl Publication {
    /// Verifies and signs a generation. A single file is split into segments in `scratch`.
    pub fn new(dataset: &Dataset, key: &SigningKey, scratch: &Path) -> Result<Self, SyncError> {
        let source = dataset.manifest();
        let left_out: Vec<ExcludedFeed> = source.drivers.iter().filter_map(left_out).collect();
        let mut entries = segment::of_generation(dataset, scratch)??;
        entries.retain(|entry| left_out.iter().all(|feed| feed.name != entry.driver));
        let dataset = Dataset::assemble(entries, source.missing.clone(), source.built)?;
        dataset.verify()?;

        let parts = dataset.parts().iter().filter(|it| is_summarized(&it.driver, &it.document));
        let summary = Summary::encode(&dataset, parts)?;
        let digest = Digest::of(&summary);
        let summary_file =
            SegmentFile { digest, bytes: summary.len() as u64, id: digest, index_offset: 0 };

        let manifest = Manifest { summary: Some(summary_file), ..dataset.manifest().clone() };
        let manifest = String::from_utf8_lossy(&manifest.to_json()).into_owned();
        let signature = STANDARD.encode(key.sign_text(&format!("{CONTEXT}{manifest}")));
        let index = serde_json::json!(Index { key_id: key.public().id(), signature, manifest });
        Ok(Self { dataset, left_out, index: index.to_string().into_bytes(), summary, summary_file })
    }
}

fn parse(bytes: &[u8]) -> Result<Index, String> {
    serde_json::from_slice(bytes).map_err(|error| format!("the index is invalid: {error}"))
}

/// Returns the manifest of an index without checking its signature.
pub(super) fn unverified(bytes: &[u8]) -> Option<Manifest> {
    Manifest::parse(parse(bytes).ok()?.manifest.as_bytes()).ok()
}

/// Returns the manifest of an index that one of `keys` has signed.
pub(super) fn verified(bytes: &[u8], keys: &[PublicKey]) -> Result<Manifest, ManifestError> {
    let Index { key_id, signature, manifest } = parse(bytes)?;
    let Some(key) = keys.iter().find(|key| key.id() == key_id) else {
        let id: String = key_id.chars().take(64).collect();
        return Err(ManifestError::Untrusted(format!(
            "the index is signed with the key {id}, which is not trusted here"
        )));
    };
    let signature = STANDARD.decode(signature).unwrap_or_default();
    if !key.verifies_text(&format!("{CONTEXT}{manifest}"), &signature) {
        return Err(ManifestError::Untrusted(
            "invalid index signature: the index was modified after publishing".into(),
        ));
    }
    Manifest::parse(manifest.as_bytes()).map_err(|error| error.to_string().into())
}
