//! The fields of OCI manifests and indexes that describe attachments.

use kedge_artifact::digest::Digest;
use serde::Deserialize;
use std::collections::BTreeMap;

pub(crate) const EMPTY: &str = "application/vnd.oci.empty.v1+json";
pub(crate) const IMAGE_CONFIG: &str = "application/vnd.oci.image.config.v1+json";

/// A manifest or an index. Go programs write `null` for an empty list.
#[derive(Deserialize)]
pub(crate) struct Document {
    pub(crate) manifests: Option<Vec<Entry>>,
    pub(crate) layers: Option<Vec<Entry>>,
}

impl Document {
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

/// An unvalidated descriptor, so that an unsupported entry does not hide the other entries.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry {
    pub(crate) digest: String,
    #[serde(default)]
    pub(crate) size: i64,
    #[serde(default)]
    pub(crate) media_type: String,
    pub(crate) artifact_type: Option<String>,
    pub(crate) annotations: Option<BTreeMap<String, String>>,
}

impl Entry {
    pub(crate) fn sha256(&self) -> Option<Digest> {
        self.digest.parse().ok()
    }

    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        self.annotations.as_ref()?.get(name).map(String::as_str)
    }
}

/// Returns one of cosign's tags, or the referrers fallback tag if `suffix` is empty.
pub(crate) fn attachment_tag(subject: Digest, suffix: &str) -> String {
    format!("sha256-{}{suffix}", subject.hex())
}
