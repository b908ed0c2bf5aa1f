//! Repairs *lost* blobs, which no node has, from the sources that a node can reach by itself.

use crate::limits::REPAIR_ANALYSES_MAX;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{DocumentError, Shared, blocking};
use crate::services::Services;
use kedge_artifact::digest::Digest;
use kedge_cluster::blobs::{CollectError, Recovery, References};
use kedge_model::command::Command;
use kedge_model::loss::Change;
use kedge_state::loss::{self, Object, Owner};
use kedge_state::{evaluation, image};
use kedge_storage::blobs::BlobDigest;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

/// The effect of one repair step.
#[derive(Debug, Default)]
pub struct RepairOutcome {
    /// Local copies that were replaced with a peer's.
    pub fetched_count: u64,
    pub errors: Vec<String>,
    pub is_sync_requested: bool,
}

pub struct Repairs<'a>(pub(crate) &'a Services);

fn unlisted(error: CollectError) -> Fault {
    Fault::transient("unavailable", 503, format!("failed to list the stored documents: {error}"))
}

impl Repairs<'_> {
    fn references(&self) -> Arc<dyn References> {
        Arc::new(self.0.shared.handle.clone())
    }

    pub async fn lost(&self) -> Result<BTreeSet<Digest>, Fault> {
        let blobs = self.0.shared.handle.peer_blobs();
        let lost = blobs.lost(&self.references()).await.map_err(unlisted)?;
        Ok(lost.iter().map(|digest| Digest::from_bytes(*digest.as_bytes())).collect())
    }

    pub async fn owners(&self, digests: BTreeSet<Digest>) -> Result<Vec<Owner>, Fault> {
        let handle = self.0.shared.handle.clone();
        Ok(blocking(move || Ok(handle.read(|view| loss::owners(view, &digests)))).await??)
    }

    /// Verifies every blob of this node, and replaces corrupt and missing ones with a peer's copy.
    pub async fn use_peers(&self) -> Result<RepairOutcome, Fault> {
        let blobs = self.0.shared.handle.peer_blobs();
        let mut outcome = RepairOutcome::default();
        let mut has_changed = false;
        for digest in blobs.expected(&self.references()).await.map_err(unlisted)? {
            // Each further request to an unavailable peer would wait for its timeout.
            if !outcome.errors.is_empty() {
                has_changed |= !blobs.is_intact(digest).await;
                continue;
            }

            let recovered = blobs.recover(digest).await;
            has_changed |= !matches!(recovered, Ok(Recovery::Intact));
            match recovered {
                Ok(Recovery::Fetched) => outcome.fetched_count += 1,
                Ok(Recovery::Intact | Recovery::Lost) => {}
                Err(error) => outcome.errors.push(error.to_string()),
            }
        }

        if has_changed {
            self.0.matcher.close().await;
        }
        Ok(outcome)
    }

    pub async fn use_backups(&self) -> Result<RepairOutcome, Fault> {
        let lost = self.lost().await?.iter().map(|digest| *digest.as_bytes()).collect();
        let errors = self.0.backups.restore_blobs(lost).await;
        let errors = errors.unwrap_or_else(|error| vec![format!("scheduled backups: {error}")]);
        Ok(RepairOutcome { errors, ..RepairOutcome::default() })
    }

    /// Stores a file that has the content of a lost blob.
    pub async fn use_file(&self, path: PathBuf) -> Result<(), Fault> {
        let handle = self.0.shared.handle.clone();
        let copy = move || {
            let mut writer = handle.blobs().writer()?;
            let copied =
                std::fs::File::open(path).and_then(|mut it| std::io::copy(&mut it, &mut writer));
            Ok(copied.map(|_| writer))
        };
        let writer = blocking(copy).await?;
        let writer =
            writer.map_err(|error| Fault::transient("internal", 500, error.to_string()))?;

        let stored = self.0.shared.handle.peer_blobs().restore(writer).await;
        Ok(stored.map(drop).map_err(DocumentError::from)?)
    }

    /// Analyzes and evaluates images again, and requests a sync if feed data is lost.
    pub async fn recreate(&self) -> Result<RepairOutcome, Fault> {
        let mut outcome = RepairOutcome::default();
        let mut analyzed_count = 0;
        for owner in self.owners(self.lost().await?).await? {
            // Only the user has an image's Dockerfile.
            if let Object::Image(image) = &owner.object
                && owner.lost.iter().any(|digest| Some(*digest) != image.dockerfile)
                && analyzed_count < REPAIR_ANALYSES_MAX
            {
                match self.0.reanalysis.recreate(image).await {
                    Ok(()) => analyzed_count += 1,
                    Err(error) => {
                        outcome.errors.push(format!("analysis of {}: {error}", image.digest))
                    }
                }
            }

            outcome.is_sync_requested |= owner.object == Object::ActiveFeeds;
            outcome.errors.extend(self.recompute(&owner).await.err().map(|error| error.message));
        }

        if outcome.is_sync_requested {
            self.0.matcher.close().await;
            self.0.shared.propose(Command::SyncFeeds { force: false }).await?;
        }
        Ok(outcome)
    }

    /// Looks up attachments again, or evaluates an image again if its latest verdict is lost.
    async fn recompute(&self, Owner { account, object, .. }: &Owner) -> Result<(), Fault> {
        let Services { shared, evaluator, .. } = self.0;
        let image = |digest| shared.handle.read(|view| image::get(view, account, digest));

        if let Object::Attachments(digest) = object
            && let Some(image) = image(digest)?
        {
            evaluator.signatures.refresh(&image).await?;
        }
        if let Object::Verdict(verdict) = object
            && let Some(image) = image(&verdict.digest)?
        {
            let (tag, policy) = (&verdict.tag, &verdict.policy);
            let latest = shared
                .handle
                .read(|view| evaluation::latest(view, account, &image.digest, tag, policy))?;
            if latest.as_ref() == Some(verdict) {
                let memory = evaluator.memory_budget();
                // The owners of any other lost document are reported separately.
                let _ = evaluator.evaluate(&image, tag, Some(policy), true, &memory).await;
            }
        }
        Ok(())
    }
}

/// Forgets that a blob was dropped once it is stored again, so that another loss is reported.
pub(crate) async fn forget_restored(shared: &Shared) -> Result<(), Fault> {
    for digest in shared.handle.read(loss::dropped)? {
        if shared.handle.peer_blobs().is_intact(BlobDigest::new(*digest.as_bytes())).await {
            shared.propose(Change::Forget(digest).into()).await?;
        }
    }
    Ok(())
}
