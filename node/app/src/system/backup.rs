//! Backups: a stream of sealed bytes, made by this node while it goes on working.

pub(crate) mod kedge;

use crate::Context;
use crate::access::audit;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_cluster::offline::BackupError;
use kedge_cluster::offline::backup::{
    Backup, BackupSummary, Base, Passphrase, backup as write_backup, pieces,
};
use kedge_model::permission::Permission;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Receiver;
use tokio::task::JoinHandle;

pub(crate) use kedge_actors::backups::{BackupStatus, StoredBackup};

/// Pieces of some 64 KiB that may wait for a slow client.
const PIECES_WAITING: usize = 16;

/// What is asked for.
#[derive(Debug)]
pub(crate) struct BackupOrder {
    /// Seals the backup.
    pub passphrase: String,
    /// Id of an earlier backup, and the digests of its blobs one after the other.
    pub base: Option<(String, Vec<u8>)>,
}

/// A backup that is being made.
#[derive(Debug)]
pub(crate) struct BackupStream {
    first: Option<Vec<u8>>,
    pieces: Receiver<Vec<u8>>,
    task: Option<JoinHandle<Result<BackupSummary, BackupError>>>,
    _place: OwnedSemaphorePermit,
}

impl BackupStream {
    /// The next bytes; `None` after the last ones. An error means that what came so far is no
    /// backup.
    pub(crate) async fn next(&mut self) -> Option<Result<Vec<u8>, String>> {
        if let Some(piece) = self.first.take() {
            return Some(Ok(piece));
        }
        if let Some(piece) = self.pieces.recv().await {
            return Some(Ok(piece));
        }
        match outcome(self.task.take()?).await {
            Ok(made) => {
                let BackupSummary { backup, index, blobs_count, blob_bytes, .. } = made;
                tracing::info!(%backup, index, blobs_count, blob_bytes, "backup created");
                None
            }
            Err(error) => {
                tracing::error!(%error, "backup failed");
                Some(Err(error.to_string()))
            }
        }
    }
}

async fn outcome(
    task: JoinHandle<Result<BackupSummary, BackupError>>,
) -> Result<BackupSummary, BackupError> {
    task.await.unwrap_or_else(|error| Err(BackupError::Stopped(error.to_string())))
}

fn base_of(base: Option<(String, Vec<u8>)>) -> Result<Option<Base>, AppError> {
    let Some((id, digests)) = base else { return Ok(None) };
    let backup =
        id.parse().map_err(|_| AppError::invalid("base.backup must be 32 hexadecimal digits"))?;
    let (whole, rest) = digests.as_chunks::<32>();
    if !rest.is_empty() {
        return Err(AppError::invalid("base.blobs must be digests of 32 bytes each"));
    }
    Ok(Some(Base { backup, blobs: whole.iter().copied().collect() }))
}

/// Scheduled backups, as the place where they are kept tells.
///
/// # Errors
/// 403, 502 when the place does not answer.
pub(crate) async fn scheduled_backups(
    cx: &Context,
    caller: &Identity,
) -> Result<BackupStatus, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    Ok(cx.system().backups().status().await?)
}

/// Makes a scheduled backup now, on this node.
///
/// # Errors
/// 403, 409 when there is no place for them, 502 and 503 when it failed.
pub(crate) async fn run_scheduled_backup(
    cx: &Context,
    caller: &Identity,
) -> Result<BackupStatus, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    tracing::info!(user = caller.user, "scheduled backup requested");
    let name = cx.system().backups().make().await?;
    audit::record_action(cx, caller, &name).await;
    scheduled_backups(cx, caller).await
}

/// Restores the newest scheduled backup on the side and deletes the result.
///
/// # Errors
/// 403, 409 when there is no place for them, 502 when it cannot be restored.
pub(crate) async fn test_scheduled_backup(
    cx: &Context,
    caller: &Identity,
) -> Result<BackupStatus, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    cx.system().backups().restore_newest().await?;
    audit::record_action(cx, caller, "test restore of the newest backup").await;
    scheduled_backups(cx, caller).await
}

/// Begins a backup of the whole cluster. What fails before its first byte is answered here.
///
/// # Errors
/// 400 for a bad passphrase or base, 403, 503 while another backup is made, and when this node
/// cannot make one.
pub(crate) async fn create_backup(
    cx: &Context,
    caller: &Identity,
    order: BackupOrder,
) -> Result<BackupStream, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let passphrase = Passphrase::new(order.passphrase.into_bytes())
        .map_err(|error| AppError::invalid(error.to_string()))?;
    let what = Backup { passphrase, base: base_of(order.base)? };
    let place = cx.system().backups().begin()?;
    tracing::info!(user = caller.user, base = what.base.is_some(), "backup requested");
    let kind = if what.base.is_some() { "incremental" } else { "full" };
    let (writer, mut pieces) = pieces(PIECES_WAITING);
    let handle = cx.handle().clone();
    let task = kedge_task::spawn(async move { write_backup(&handle, what, writer).await });
    let Some(first) = pieces.recv().await else {
        let why = match outcome(task).await {
            Ok(_) => "the backup is empty".to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::error!(error = why, "backup failed");
        let text = "failed to create a backup; see this node's log for the cause";
        return Err(AppError::refused(500, "backup_failed", text));
    };
    // Before the first byte leaves: an aborted download has disclosed data too.
    audit::record_action(cx, caller, &format!("download of a backup ({kind})")).await;
    Ok(BackupStream { first: Some(first), pieces, task: Some(task), _place: place })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bases_are_checked() {
        let id = "ab".repeat(16);
        let base = base_of(Some((id.clone(), vec![7; 64]))).unwrap().unwrap();
        assert_eq!((base.backup.to_string(), base.blobs.len()), (id.clone(), 1));
        assert_eq!(base_of(None).unwrap(), None);
        assert!(base_of(Some((id, vec![7; 33]))).is_err());
        assert!(base_of(Some(("ab".to_owned(), Vec::new()))).is_err());
    }
}
