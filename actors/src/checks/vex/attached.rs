//! Loads the verified VEX documents that are attached to an image.

use super::{AddError, Statements, VexCache, decode_index, encode_index, index_sandboxed, key};
use crate::runtime::fault::Fault;
use crate::runtime::sandboxed::{Function, reserve_for};
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::attestation::Kind;
use kedge_artifact::digest::Digest;
use kedge_feeds::vex::Index;
use kedge_matcher::AttachedVex;
use kedge_model::signature::VerifiedDocument;
use std::sync::Arc;

impl VexCache {
    /// Adds the attached VEX documents to the result of [`Self::of_asset`].
    pub(crate) async fn load_attached(
        &self,
        shared: &Shared,
        mut statements: Arc<Statements>,
    ) -> Result<Arc<Statements>, Fault> {
        let vex: Vec<_> = statements.attached.of_kind(Kind::Vex).cloned().collect();
        for VerifiedDocument { kind: _, digest, subject, blob, signers, signed_at } in vex {
            let index = decode_index(self.attached_index(shared, subject, blob).await?);
            let document = AttachedVex {
                digest,
                subject,
                signers,
                signed_at,
                names_several_images: index
                    .as_ref()
                    .is_ok_and(|it| it.summary().names_several_images),
                statements: index.map(|index| Arc::new(index) as _),
            };

            let Statements { options, other_names, .. } = Arc::make_mut(&mut statements);
            other_names.iter_mut().for_each(|other| other.attached_vex.push(document.clone()));
            options.attached_vex.push(document);
        }
        Ok(statements)
    }

    /// Returns the encoded index or error. Both are cached on disk.
    async fn attached_index(
        &self,
        shared: &Shared,
        subject: Digest,
        blob: Digest,
    ) -> Result<Vec<u8>, Fault> {
        let name = format!("{}\0{subject}", key(blob));
        let cached = || {
            let (cache, name) = (shared.cache.clone(), name.clone());
            blocking(move || Ok(cache.get(&name)))
        };
        if let Some(known) = cached().await? {
            return Ok(known);
        }
        let _turn = self.reading.lock().await;
        if let Some(known) = cached().await? {
            return Ok(known);
        }
        let mut input = shared.get_document(blob).await?;
        input.extend(subject.as_bytes());
        let (cache, options) = (shared.cache.clone(), shared.options.isolation.clone());
        let _reserved = reserve_for(&options, &input).await;

        let index = move || {
            let output = match index_sandboxed(Function::IndexAttachedVex, &options, &input) {
                Ok(output) => output,
                Err(AddError::Fault(fault)) => return Err(fault),
                Err(error) => error.to_string().into_bytes(),
            };
            cache.put(&name, &output);
            Ok(output)
        };
        blocking(move || Ok(index())).await?
    }
}

/// The input is a document, followed by the digest of its subject.
pub(crate) fn index_attached_in_child(input: Vec<u8>) -> Vec<u8> {
    let Some((document, subject)) = input.split_last_chunk() else { return Vec::new() };
    let index = Index::build_attached(document, Digest::from_bytes(*subject));
    drop(input);
    encode_index(index.map_err(|error| error.to_string()))
}
