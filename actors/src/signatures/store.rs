//! Stores an image's attachments and their verification as blobs.

use super::Location;
use super::memory::Reservation;
use super::trust::Verifier;
use crate::limits::{ATTACHED_DOCUMENTS_MAX, SIGNATURE_CHUNK_BYTES};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{DocumentError, Shared, blocking, compress_sized};
use kedge_artifact::attachment::{Attachment, Discovery, Origin};
use kedge_artifact::attestation::{Attestation, Kind};
use kedge_artifact::digest::Digest;
use kedge_model::signature::{Attachments, Documents, VerifiedDocument};
use kedge_signature::{Document, Verification};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

type Contents = BTreeMap<Digest, Vec<u8>>;

/// The result of the last successful lookup at one location.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Listing {
    pub(super) location: Location,
    pub(super) attachments: Vec<Attachment>,
    /// Includes the manifests, so that the next lookup does not pull them again.
    pub(super) contents: Vec<Digest>,
}

/// An image's attachments at all locations.
#[derive(Default)]
pub(super) struct Collection {
    pub(super) listings: Vec<Listing>,
    pub(super) contents: Contents,
}

impl Collection {
    /// Merges the locations. An attached manifest that was copied to several counts once.
    pub(super) fn into_discovery(self) -> Discovery {
        let key = |it: &Attachment| {
            let index = if let Origin::Index(index) = it.origin { Some(index) } else { None };
            (it.subject, it.manifest, it.digest, index, it.problem.is_some())
        };
        let (mut attachments, mut seen) = (Vec::new(), HashSet::new());
        for mut listing in self.listings {
            listing.attachments.retain(|it| !seen.contains(&key(it)));
            seen.extend(listing.attachments.iter().map(key));
            attachments.append(&mut listing.attachments);
        }
        Discovery { attachments, contents: self.contents }
    }
}

pub(super) async fn read_json<T: DeserializeOwned + Send + 'static>(
    shared: &Shared,
    digest: Digest,
) -> Result<T, Fault> {
    let bytes = shared.get_document(digest).await?;
    let malformed =
        move |it: serde_json::Error| DocumentError::Malformed { digest, what: it.to_string() };
    Ok(blocking(move || serde_json::from_slice(&bytes).map_err(malformed)).await?)
}

pub(super) async fn load(
    shared: &Shared,
    stored: &Attachments,
    memory: &mut Reservation,
) -> Result<Collection, Fault> {
    memory.fit(stored).await;
    let mut contents = Contents::new();
    for &digest in &stored.contents {
        let chunk = unpack(&shared.get_document(digest).await?);
        let what = "an attachment is truncated".to_owned();
        contents.extend(chunk.ok_or(DocumentError::Malformed { digest, what })?);
    }
    Ok(Collection { listings: read_json(shared, stored.listing).await?, contents })
}

/// Compressed blobs that are not stored yet.
#[derive(Default)]
struct Batch(Vec<Vec<u8>>);

impl Batch {
    fn add(&mut self, bytes: &[u8]) -> Digest {
        let packed = compress_sized(bytes);
        let digest = Digest::of(&packed);
        if !self.0.contains(&packed) {
            self.0.push(packed);
        }
        digest
    }

    fn add_json(&mut self, value: &impl Serialize) -> Digest {
        self.add(&serde_json::to_vec(value).expect("all map keys are strings"))
    }
}

/// Verifies a collection and stores the result. `unchanged` has the collection's blobs if they are
/// already stored.
pub(super) async fn save(
    shared: &Shared,
    collection: Collection,
    unchanged: Option<Attachments>,
    verifier: Arc<Verifier>,
    trust_id: Digest,
) -> Result<(Attachments, Documents), Fault> {
    let (mut batch, listing, contents, discovery) = blocking(move || {
        let mut batch = Batch::default();
        let (listing, contents) = match unchanged {
            Some(stored) => (stored.listing, stored.contents),
            None => {
                let chunks = pack(&collection.contents).map(|it| batch.add(&it)).collect();
                (batch.add_json(&collection.listings), chunks)
            }
        };
        Ok((batch, listing, contents, collection.into_discovery()))
    })
    .await?;
    let Verification { mut attestations, mut documents, is_provisional } =
        Arc::clone(&verifier).verify(discovery, None).await?;
    let (batch, verification, documents) = blocking(move || {
        // An unrelated signer must not change the blob.
        attestations.trusted_signers.clear();
        keep_newest(&mut documents, &mut attestations.items);
        let to_row = |Document { digest, subject, kind, signers, signed_at, content }| {
            let (blob, signers) = (batch.add(&content), verifier.signer_ids(&signers));
            VerifiedDocument { kind, digest, subject, blob, signers, signed_at }
        };
        let documents = Documents(documents.into_iter().map(to_row).collect());
        let verification = batch.add_json(&attestations);
        Ok((batch, verification, documents))
    })
    .await?;
    shared.handle.put_blobs(batch.0).await.map_err(DocumentError::from)?;
    // A result that depends on the clock is never current, so the attachments are verified again.
    let trust_id = if is_provisional { Digest::of(b"provisional") } else { trust_id };
    Ok((Attachments { listing, contents, verification, trust_id }, documents))
}

/// Drops the documents beyond the limit, and notes that on their items. Without signing times, the
/// newest VEX document is unknown and could revoke the others, so none is used.
fn keep_newest(documents: &mut Vec<Document>, items: &mut [Attestation]) {
    let mut dropped = HashMap::new();
    for kind in [Kind::Sbom, Kind::Vex] {
        let mut all: Vec<&Document> = documents.iter().filter(|it| it.kind == kind).collect();
        all.sort_by_key(|it| Reverse(it.signed_at));
        let is_unordered = kind == Kind::Vex && all.iter().any(|it| it.signed_at.is_none());
        if all.len() > ATTACHED_DOCUMENTS_MAX {
            let kept_count = if is_unordered { 0 } else { ATTACHED_DOCUMENTS_MAX };
            dropped.extend(all[kept_count..].iter().map(|it| (it.digest, all.len())));
        }
    }
    documents.retain(|it| !dropped.contains_key(&it.digest));
    for item in items.iter_mut().filter(|it| it.is_verified()) {
        if let Some(count) = dropped.get(&item.digest) {
            item.reason = Some(format!(
                "not used: the image has {count} verified documents of this kind (limit: \
                 {ATTACHED_DOCUMENTS_MAX}); delete older ones from the registry"
            ));
        }
    }
}

/// Distributes contents over up to 256 chunks by digest, because a row cannot name thousands of
/// blobs. Each entry is a digest, a big-endian 64-bit length and the bytes. Empty chunks are kept,
/// so that the number of chunks shows the total size.
fn pack(contents: &Contents) -> impl Iterator<Item = Vec<u8>> {
    let total_bytes: usize = contents.values().map(Vec::len).sum();
    let count = (total_bytes / SIGNATURE_CHUNK_BYTES).next_power_of_two().min(256);
    let chunk = move |number: usize| {
        let mut chunk = Vec::new();
        let is_member = |digest: &Digest| usize::from(digest.as_bytes()[0]) % count == number;
        for (digest, bytes) in contents.iter().filter(|(digest, _)| is_member(digest)) {
            chunk.extend_from_slice(digest.as_bytes());
            chunk.extend_from_slice(&(bytes.len() as u64).to_be_bytes());
            chunk.extend_from_slice(bytes);
        }
        chunk
    };
    (0..count).map(chunk)
}

fn unpack(mut chunk: &[u8]) -> Option<Contents> {
    let mut contents = Contents::new();
    while !chunk.is_empty() {
        let (digest, rest) = chunk.split_first_chunk::<32>()?;
        let (length, rest) = rest.split_first_chunk::<8>()?;
        let (bytes, rest) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        contents.insert(Digest::from_bytes(*digest), bytes.to_vec());
        chunk = rest;
    }
    Some(contents)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;

    #[test]
    fn a_new_attachment_changes_one_chunk() {
        let entry = |byte: u8| (Digest::from_bytes([byte; 32]), vec![byte; 400_000]);
        let mut contents: Contents = (0..10).map(entry).collect();
        let before: Vec<_> = pack(&contents).collect();
        contents.extend([entry(10)]);
        let after: Vec<_> = pack(&contents).collect();
        assert_eq!((after.len(), after.iter().filter(|it| before.contains(it)).count()), (4, 3));
        assert!(after.iter().flat_map(|it| unpack(it).unwrap()).collect::<Contents>() == contents);
        let one = Contents::from([(Digest::of(b"large"), vec![0; 17 << 20])]);
        assert_eq!(pack(&one).count(), 32);
        assert!(unpack(&after[0][..100]).is_none());
    }

    #[test]
    fn too_many_vex_documents_are_used_only_if_the_newest_are_known() {
        let kept = |time: fn(u8) -> Option<Timestamp>| {
            let document = |number: u8| Document {
                digest: Digest::of(&[number]),
                subject: Digest::of(b"image"),
                kind: Kind::Vex,
                signers: Vec::new(),
                signed_at: time(number),
                content: vec![number],
            };
            let mut documents = (0..=ATTACHED_DOCUMENTS_MAX as u8).map(document).collect();
            keep_newest(&mut documents, &mut []);
            documents.first().map(|it| it.content[0])
        };
        assert_eq!(kept(|number| Some(Timestamp(number.into()))), Some(1));
        assert_eq!(kept(|_| None), None);
    }
}
