//! Signatures and documents that a registry holds for an image, before verification.

use crate::digest::Digest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The media type of the Sigstore bundles that cosign 3 writes.
pub const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
pub const DSSE_ENVELOPE: &str = "application/vnd.dsse.envelope.v1+json";
pub const IN_TOTO: &str = "application/vnd.in-toto+json";
pub const SIMPLE_SIGNING: &str = "application/vnd.dev.cosign.simplesigning.v1+json";

/// Everything that is attached to an image, or to an index that is proven to list the image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Discovery {
    pub attachments: Vec<Attachment>,
    /// The content of the attachments that have a [`Format`], by [`Attachment::digest`]. Also the
    /// manifests that were read, so that a later discovery need not pull them again.
    pub contents: BTreeMap<Digest, Vec<u8>>,
}

/// One layer of an attached manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// The image manifest or index that the layer is attached to.
    pub subject: Digest,
    pub origin: Origin,
    /// The attached manifest.
    pub manifest: Digest,
    /// The layer's digest, or the manifest's digest if the manifest was not read.
    pub digest: Digest,
    /// The layer's media type, or the artifact type if the manifest was not read.
    pub media_type: String,
    /// The layer's annotations. cosign 2 keeps the signature and the certificate here.
    pub annotations: BTreeMap<String, String>,
    /// Why the content is unavailable, for example because it exceeds the size limit.
    pub problem: Option<String>,
}

/// How an attachment was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// The referrers API or its fallback tag.
    Referrer,
    /// A tag that ends in `.sig`, `.att` or `.sbom`.
    CosignTag,
    /// A BuildKit attestation manifest in this index. A signature of the index covers it.
    Index(Digest),
}

/// The formats that can be verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A Sigstore bundle of any version.
    Bundle,
    /// The payload of a cosign 2 signature.
    SimpleSigning,
    /// A DSSE envelope.
    Envelope,
    /// An in-toto statement without a signature of its own.
    Statement,
}

impl Format {
    #[must_use]
    pub fn of(media_type: &str) -> Option<Self> {
        match media_type {
            SIMPLE_SIGNING => Some(Self::SimpleSigning),
            DSSE_ENVELOPE => Some(Self::Envelope),
            IN_TOTO => Some(Self::Statement),
            _ if media_type.starts_with("application/vnd.dev.sigstore.bundle") => {
                Some(Self::Bundle)
            }
            _ => None,
        }
    }
}
