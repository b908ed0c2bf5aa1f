//! Attaches a signed attestation to an image, in the layouts that cosign reads
//! (`specs/BUNDLE_SPEC.md` and `specs/ATTESTATION_SPEC.md` in cosign).

use crate::client::{Client, ResolvedManifest};
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::limits::{COSIGN_LAYERS_MAX, RETRY_WAIT_MAX, TAG_UPDATES_MAX};
use crate::manifest::MediaType;
use crate::oci::{EMPTY, IMAGE_CONFIG, attachment_tag};
use crate::referrers::{Repository, if_found};
use kedge_artifact::attachment::{BUNDLE, DSSE_ENVELOPE};
use kedge_artifact::digest::Digest;
use serde_json::{Value, json};
use tokio::time::Instant;

impl Client {
    /// Pushes a Sigstore bundle as a referrer of `subject`.
    ///
    /// # Errors
    /// [`Error::AuthFailed`] without permission to push.
    pub async fn attach_bundle(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        subject: &ResolvedManifest,
        predicate_type: &str,
        bundle: Vec<u8>,
    ) -> Result<(), Error> {
        let repository = Repository { client: self, endpoint, name: repository };
        let config = upload(repository, EMPTY, b"{}".to_vec()).await?;
        let layer = upload(repository, BUNDLE, bundle).await?;
        let media_type = MediaType::OciManifest.as_str();
        let annotations = json!({
            "dev.sigstore.bundle.content": "dsse-envelope",
            "dev.sigstore.bundle.predicateType": predicate_type,
            "org.opencontainers.image.created": format!("{:.0}", jiff::Timestamp::now()),
        });
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": media_type,
            "artifactType": BUNDLE,
            "config": config,
            "layers": [layer],
            "subject": describe(subject.media_type.as_str(), &subject.bytes),
            "annotations": annotations,
        });
        let bytes = manifest.to_string().into_bytes();
        let (digest, mut entry) = (Digest::of(&bytes), describe(media_type, &bytes));
        let reference = repository.reference(None, Some(digest));
        self.push_manifest(endpoint, &reference, media_type, bytes).await?;
        // The `OCI-Subject` response header is unreliable: ECR has sent it without having the API.
        let links = match repository.referrers(subject.digest).await {
            Err(Error::AuthFailed { .. }) => None,
            other => other?,
        };
        if links.is_some_and(|links| links.iter().any(|link| link.manifest == digest)) {
            return Ok(());
        }
        entry["artifactType"] = BUNDLE.into();
        entry["annotations"] = annotations;
        append(repository, subject.digest, MediaType::OciIndex, &entry).await
    }

    /// Appends a DSSE envelope to cosign's `.att` tag of `subject`.
    ///
    /// # Errors
    /// As [`Client::attach_bundle`].
    pub async fn attach_envelope(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        subject: Digest,
        predicate_type: &str,
        envelope: Vec<u8>,
    ) -> Result<(), Error> {
        let repository = Repository { client: self, endpoint, name: repository };
        let mut layer = upload(repository, DSSE_ENVELOPE, envelope).await?;
        // cosign requires the signature annotation, although the envelope holds the signature.
        layer["annotations"] =
            json!({"dev.cosignproject.cosign/signature": "", "predicateType": predicate_type});
        append(repository, subject, MediaType::OciManifest, &layer).await
    }
}

fn describe(media_type: &str, bytes: &[u8]) -> Value {
    json!({"mediaType": media_type, "digest": Digest::of(bytes), "size": bytes.len()})
}

async fn upload(
    repository: Repository<'_>,
    media_type: &str,
    bytes: Vec<u8>,
) -> Result<Value, Error> {
    let descriptor = describe(media_type, &bytes);
    repository.client.push_blob(repository.endpoint, repository.name, bytes).await?;
    Ok(descriptor)
}

/// Adds an entry to the fallback tag (an index) or to the `.att` tag (a manifest). Registries cannot
/// update a tag atomically, so the tag is read back, and written again if the entry is missing.
async fn append(
    repository: Repository<'_>,
    subject: Digest,
    kind: MediaType,
    entry: &Value,
) -> Result<(), Error> {
    let Repository { client, endpoint, name } = repository;
    let (suffix, field) = if kind.is_index() { ("", "manifests") } else { (".att", "layers") };
    let tag = attachment_tag(subject, suffix);
    let reference = repository.reference(Some(tag.clone()), None);
    for update_count in 0..=TAG_UPDATES_MAX {
        let started = Instant::now();
        // A mirror's copy may be stale. GitLab resolves a missing fallback tag to the subject.
        let current = if_found(client.fetch_manifest(endpoint, name, &tag, None).await)?;
        let (media_type, mut document) = match current.filter(|it| it.digest != subject) {
            Some(it) => (it.media_type, serde_json::from_slice(&it.bytes).unwrap_or_default()),
            None => (kind, json!({"schemaVersion": 2, "mediaType": kind.as_str(), field: []})),
        };
        let Some(entries) = document.get_mut(field).and_then(Value::as_array_mut) else {
            let what = format!("the tag has no list of {field}; delete the tag and try again");
            return Err(Error::ManifestUnsupported { reference: reference.to_string(), what });
        };
        if entries.iter().any(|other| other["digest"] == entry["digest"]) {
            return Ok(());
        }
        if update_count == TAG_UPDATES_MAX {
            break;
        }
        entries.push(entry.clone());
        repository.check_count(entries.len())?;
        if !kind.is_index() {
            let config = upload_config(repository, entries).await?;
            document["config"] = config;
        }
        let bytes = document.to_string().into_bytes();
        client.push_manifest(endpoint, &reference, media_type.as_str(), bytes).await?;
        // A client that read the tag before this write needs about as long to overwrite it. The
        // random factor separates clients that must write again.
        let delay = started.elapsed().max(client.shared().options.retry_base);
        let percent = 200 + getrandom::u32().unwrap_or_default() % 200;
        tokio::time::sleep((delay * percent / 100).min(RETRY_WAIT_MAX)).await;
    }
    let what = format!("the tag {tag} lacks the new attestation after {TAG_UPDATES_MAX} updates");
    Err(Error::NotARegistry { host: endpoint.host.clone(), what })
}

/// Uploads an image configuration that matches the layers of an `.att` tag.
async fn upload_config(repository: Repository<'_>, layers: &[Value]) -> Result<Value, Error> {
    if layers.len() > COSIGN_LAYERS_MAX {
        return Err(repository.too_large(COSIGN_LAYERS_MAX as u64, "attestations per cosign tag"));
    }
    let digests: Vec<&Value> = layers.iter().map(|layer| &layer["digest"]).collect();
    let rootfs = json!({"type": "layers", "diff_ids": digests});
    let config = json!({"architecture": "", "os": "", "config": {}, "rootfs": rootfs});
    upload(repository, IMAGE_CONFIG, config.to_string().into_bytes()).await
}
