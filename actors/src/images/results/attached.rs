//! The verified documents that are attached to an image.
//!
//! They are applied when a result is read, and the stored SBOM never changes. Deleting a signer
//! therefore takes effect with the next read. Every cache key includes the documents.

use crate::images::imported::{encode_parsed, parse};
use crate::runtime::fault::Fault;
use crate::runtime::sandboxed::{Function, reserve_for};
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::attestation::Kind;
use kedge_artifact::digest::Digest;
use kedge_artifact::sbom::Sbom;
use kedge_model::asset::StoredAsset;
use kedge_model::signature::VerifiedDocument;
use kedge_sbom::attached::{self, UNREADABLE, USED};
use kedge_sbom::native;
use kedge_state::row::StateError;
use kedge_state::signature;
use kedge_storage::kv::View;
use std::sync::Arc;

/// An image's verified documents at one time.
#[derive(Debug, Clone, Default)]
pub(crate) struct AttachedDocuments(Vec<VerifiedDocument>);

impl AttachedDocuments {
    pub(crate) fn read(view: &dyn View, asset: &dyn StoredAsset) -> Result<Self, StateError> {
        signature::documents(view, asset.account(), &asset.digest()).map(Self)
    }

    pub(crate) fn of(shared: &Shared, asset: &dyn StoredAsset) -> Result<Self, StateError> {
        shared.handle.read(|view| Self::read(view, asset))
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &VerifiedDocument> {
        self.0.iter().filter(move |document| document.kind == kind)
    }

    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.of_kind(kind).next().is_some()
    }

    /// Combines a cache key with the documents. Without documents, the key is unchanged.
    pub(crate) fn key(&self, base: Digest) -> Digest {
        self.0.iter().fold(base, |key, VerifiedDocument { digest, subject, signers, .. }| {
            Digest::of(format!("{key} {digest} {subject} {}", signers.join(",")).as_bytes())
        })
    }

    /// Returns a copy of the image's own SBOM with the packages of the attached SBOMs.
    pub(super) async fn merge(
        &self,
        shared: &Shared,
        mut sbom: Arc<Sbom>,
    ) -> Result<Arc<Sbom>, Fault> {
        let documents: Vec<_> = self.of_kind(Kind::Sbom).cloned().collect();
        for VerifiedDocument { digest, blob, signers, .. } in documents {
            let parsed = parsed_sbom(shared, blob).await?;
            sbom = blocking(move || {
                attached::add(Arc::make_mut(&mut sbom), digest, &signers, parsed);
                Ok(sbom)
            })
            .await?;
        }
        Ok(sbom)
    }
}

/// Combines the digest of a stored SBOM with the documents that were merged into `sbom`. The image's
/// current documents may already be others.
pub(crate) fn merged_key(content: Digest, sbom: &Sbom) -> Digest {
    let merged = sbom.problems.iter().filter(|it| [USED, UNREADABLE].contains(&it.code.as_str()));
    merged.fold(content, |key, it| {
        Digest::of(format!("{key} {} {}", it.place, it.message).as_bytes())
    })
}

pub(crate) fn parse_attached_in_child(bytes: Vec<u8>) -> Vec<u8> {
    let sbom = attached::read(&bytes);
    drop(bytes);
    encode_parsed(sbom)
}

/// Returns the SBOM, or why the document cannot be parsed. Both outcomes are cached on disk.
async fn parsed_sbom(shared: &Shared, blob: Digest) -> Result<Result<Sbom, String>, Fault> {
    let options = shared.options.isolation.clone();
    let (version, memory) = (env!("CARGO_PKG_VERSION"), options.sbom_memory_mib);
    let key = format!("attached-sbom\0{blob}\0{version}\0{memory}");
    let (cache, name) = (shared.cache.clone(), key.clone());
    let decode = |bytes: Vec<u8>| match bytes.strip_prefix(b"!") {
        Some(cause) => Some(Err(String::from_utf8_lossy(cause).into_owned())),
        None => native::from_bytes(&bytes).ok().map(Ok),
    };
    if let Some(known) = blocking(move || Ok(cache.get(&name).and_then(decode))).await? {
        return Ok(known);
    }
    let (cache, bytes) = (shared.cache.clone(), shared.get_document(blob).await?);
    let _reserved = reserve_for(&options, &bytes).await;

    let read = move || match parse(Function::ParseAttachedSbom, &options, bytes) {
        Ok(sbom) => {
            cache.put(&key, &native::to_bytes(&sbom));
            Ok(Ok(sbom))
        }
        Err(fault) if fault.transient => Err(fault),
        Err(fault) => {
            let cause = fault.message.trim_start_matches("sbom: ");
            cache.put(&key, format!("!{cause}").as_bytes());
            Ok(Err(cause.to_owned()))
        }
    };
    blocking(move || Ok(read())).await?
}
