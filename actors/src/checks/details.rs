//! The stored form of a verdict's details.
//!
//! A later verdict of an image differs from the first in a few findings, so it is stored as a delta
//! of the first. The form depends only on those two verdicts, so equal details have the same blob.

use crate::checks::evaluator::Evaluator;
use crate::limits::LARGE_VERDICT_BYTES;
use crate::runtime::delta;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{blocking, compress_sized, decompress};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Evaluation;
use kedge_model::{refresh, verdict};
use kedge_state::{evaluation, version};

/// Converts details to a blob.
pub(super) struct Packer {
    omits_time: bool,
    /// The name and the blob of the first verdict's details.
    base: Option<(Digest, Vec<u8>)>,
}

impl Packer {
    /// Blocks.
    pub(super) fn pack(self, details: &mut kedge_policy::Evaluation) -> Result<Vec<u8>, Fault> {
        let evaluated_at = details.evaluated_at;
        if self.omits_time {
            details.evaluated_at = Timestamp(0);
        }
        let json = serde_json::to_vec(details);
        details.evaluated_at = evaluated_at;

        let json = json.map_err(|error| Fault::permanent("internal", 500, error.to_string()))?;
        let relative = self.base.and_then(|(name, blob)| relative_to(name, blob, &json));
        Ok(relative.unwrap_or_else(|| compress_sized(&json)))
    }
}

/// Returns the base itself if it has the same content, or else a delta if that is much smaller.
fn relative_to(name: Digest, blob: Vec<u8>, json: &[u8]) -> Option<Vec<u8>> {
    let base = decompress(name, &blob).ok()?;
    if base == json {
        return Some(blob);
    }
    delta::encode(name.as_bytes(), &base, json, delta::budget(blob.len(), 0))
}

impl Evaluator {
    /// Returns the packer for the verdict that follows `latest`.
    pub(super) async fn packer(&self, latest: Option<&Evaluation>) -> Result<Packer, Fault> {
        let handle = &self.shared.handle;
        let level = handle.read(version::level)?;
        let mut packer = Packer { omits_time: level >= refresh::LEVEL, base: None };

        // If the image is deleted meanwhile, a verdict that follows `latest` is not stored.
        if let Some(Evaluation { account, digest, tag, policy, .. }) = latest
            && level >= verdict::LEVEL
            && let Some(first) =
                handle.read(|view| evaluation::first(view, account, digest, tag, policy))?
            && let Ok(blob) = self.shared.get_blob(first.details).await
        {
            // The size of a blob must show whether reading it takes much memory.
            packer.base = (blob.len() < LARGE_VERDICT_BYTES).then_some((first.details, blob));
        }
        Ok(packer)
    }

    /// Reads details from their blob.
    pub(super) async fn unpack(
        &self,
        name: Digest,
        blob: Vec<u8>,
    ) -> Result<kedge_policy::Evaluation, Fault> {
        let json = self.shared.unpack_document(name, blob).await?;
        let parse =
            move || serde_json::from_slice(&json).map(kedge_policy::Evaluation::without_secrets);
        blocking(move || Ok(parse())).await?.map_err(|error| {
            let text = format!("failed to parse stored evaluation: {error}");
            Fault::permanent("document_unreadable", 500, text)
        })
    }
}
