//! A published copy as an OCI artifact. Its configuration is the signed index, and each segment is a
//! layer (OCI image-spec, `manifest.md`, "Guidelines for Artifact Usage").

use super::{ManifestError, Publication, SharedCopy, SharedError, failed, index};
use crate::bundle::PublicKey;
use crate::limits::INDEX_BYTES;
use futures::future::BoxFuture;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_feeds::dataset::{Manifest, SegmentFile};
use kedge_registry::{Client, Descriptor, Endpoint};
use serde::Deserialize;
use serde_json::json;
use std::ops::Range;

const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX_TYPE: &str = "application/vnd.kedge.feeds.index.v1+json";
const SEGMENT_TYPE: &str = "application/vnd.kedge.feeds.segment.v3";
const SUMMARY_TYPE: &str = "application/vnd.kedge.feeds.summary.v1";

#[derive(Deserialize)]
struct Artifact {
    config: Config,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    media_type: String,
    digest: Digest,
    size: u64,
}

/// A tag in a registry.
pub struct Repository {
    pub client: Client,
    /// How the registry is reached.
    pub endpoint: Endpoint,
    /// Repository and tag.
    pub reference: Reference,
    /// Trusted keys, one of which must have signed the index. Not needed for publishing.
    pub keys: Vec<PublicKey>,
}

impl Repository {
    /// The URL scheme for a registry in settings and flags.
    pub const SCHEME: &str = "oci://";

    /// Uploads the segments that the repository lacks, then updates the tag. Returns the number of
    /// bytes uploaded. On failure, the tag is unchanged.
    pub async fn publish(&self, publication: &Publication) -> Result<u64, SharedError> {
        let Self { client, endpoint, reference, .. } = self;
        let repository = &reference.repository;
        let push = async {
            let (mut layers, mut uploaded) = (Vec::new(), 0);
            for entry in publication.dataset.entries() {
                let Some(file) = entry.input.segment else { continue };
                layers.push(
                    json!({"mediaType": SEGMENT_TYPE, "digest": file.digest, "size": file.bytes}),
                );
                if !client.has_blob(endpoint, repository, file.digest).await? {
                    client.push_blob(endpoint, repository, entry.segment.to_bytes()?).await?;
                    uploaded += file.bytes;
                }
            }

            let SegmentFile { digest, bytes, .. } = publication.summary_file;
            layers.push(json!({"mediaType": SUMMARY_TYPE, "digest": digest, "size": bytes}));
            if !client.has_blob(endpoint, repository, digest).await? {
                client.push_blob(endpoint, repository, publication.summary.clone()).await?;
                uploaded += bytes;
            }

            let index = &publication.index;
            client.push_blob(endpoint, repository, index.clone()).await?;
            let config =
                json!({"mediaType": INDEX_TYPE, "digest": Digest::of(index), "size": index.len()});
            let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config, "layers": layers});
            client
                .push_manifest(endpoint, reference, MANIFEST_TYPE, manifest.to_string().into())
                .await?;
            Ok::<u64, Box<dyn std::error::Error + Send + Sync>>(uploaded)
        };
        push.await.map_err(|error| failed(self, error))
    }

    async fn blob(&self, digest: Digest, size: u64, limit: u64) -> Result<Vec<u8>, String> {
        let descriptor = Descriptor { digest, size, media_type: String::new() };
        let repository = &self.reference.repository;
        let bytes = self.client.blob_bytes(&self.endpoint, repository, &descriptor, limit).await;
        bytes.map(Vec::from).map_err(|error| error.to_string())
    }
}

impl SharedCopy for Repository {
    fn place(&self) -> String {
        format!("{}{}", Self::SCHEME, self.reference)
    }

    fn manifest(&self) -> BoxFuture<'_, Result<Manifest, ManifestError>> {
        Box::pin(async {
            let resolved = self.client.resolve(&self.endpoint, &self.reference).await;
            let artifact = serde_json::from_slice(&resolved.map_err(|it| it.to_string())?.bytes);
            let config = artifact.ok().map(|it: Artifact| it.config);
            let config = config.filter(|config| config.media_type == INDEX_TYPE);
            let config = config.ok_or("the tag was not created by 'kedgectl db publish'")?;
            index::verified(&self.blob(config.digest, config.size, INDEX_BYTES).await?, &self.keys)
        })
    }

    fn read(&self, file: SegmentFile, range: Range<u64>) -> BoxFuture<'_, Result<Vec<u8>, String>> {
        Box::pin(async move {
            if range == (0..file.bytes) {
                return self.blob(file.digest, file.bytes, file.bytes).await;
            }
            let repository = &self.reference.repository;
            let bytes =
                self.client.blob_range(&self.endpoint, repository, file.digest, range).await;
            bytes.map(Vec::from).map_err(|error| error.to_string())
        })
    }
}
