//! Scheduled backups, and encrypted backups that this node streams while it keeps serving requests.

use crate::Context;
use crate::access::audit;
use crate::error::AppError;
use crate::handler::{Handlers, Request, Response, parse_json};
use crate::identity::Identity;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::CACHE_CONTROL;
use kedge_actors::backups::{BackupStatus, StoredBackup};
use kedge_api::kedge::backup::{
    BACKUP_BODY_BYTES_MAX, BackupBase, BackupRequest, CreateBackup, ListBackups, Operations,
    RunBackup, ScheduledBackup, ScheduledBackups, TestBackup,
};
use kedge_cluster::offline::BackupError;
use kedge_cluster::offline::backup::{
    Backup, BackupSummary, Base, Passphrase, backup as write_backup, pieces,
};
use kedge_model::permission::Permission;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Receiver;
use tokio::task::JoinHandle;

/// The number of chunks, about 64 KiB each, that are buffered for a slow client.
const BUFFERED_CHUNKS_MAX: usize = 16;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(create_backup).add(list_backups).add(run_backup).add(test_backup)
}

/// The base of an incremental backup, decoded but not validated yet.
struct DecodedBase {
    id: String,
    /// The concatenated digests of the base's blobs.
    digests: Vec<u8>,
}

struct BackupStream {
    first: Option<Vec<u8>>,
    chunks: Receiver<Vec<u8>>,
    task: Option<JoinHandle<Result<BackupSummary, BackupError>>>,
    _permit: OwnedSemaphorePermit,
}

impl BackupStream {
    /// Returns the next chunk, or `None` at the end. After an error, the earlier chunks are not a
    /// valid backup.
    async fn next(&mut self) -> Option<Result<Vec<u8>, String>> {
        if let Some(chunk) = self.first.take() {
            return Some(Ok(chunk));
        }
        if let Some(chunk) = self.chunks.recv().await {
            return Some(Ok(chunk));
        }
        match join(self.task.take()?).await {
            Ok(summary) => {
                let BackupSummary { backup, index, blobs_count, blob_bytes, lost, .. } = summary;
                let lost_count = lost.len();
                tracing::info!(%backup, index, blobs_count, blob_bytes, lost_count, "backup created");
                None
            }
            Err(error) => {
                tracing::error!(%error, "backup failed");
                Some(Err(error.to_string()))
            }
        }
    }
}

async fn join(
    task: JoinHandle<Result<BackupSummary, BackupError>>,
) -> Result<BackupSummary, BackupError> {
    task.await.unwrap_or_else(|error| Err(BackupError::Stopped(error.to_string())))
}

fn parse_base(base: Option<DecodedBase>) -> Result<Option<Base>, AppError> {
    let Some(DecodedBase { id, digests }) = base else { return Ok(None) };
    let backup =
        id.parse().map_err(|_| AppError::invalid("base.backup must be 32 hexadecimal digits"))?;
    let (whole, rest) = digests.as_chunks::<32>();
    if !rest.is_empty() {
        return Err(AppError::invalid("base.blobs must be digests of 32 bytes each"));
    }
    Ok(Some(Base { backup, blobs: whole.iter().copied().collect() }))
}

fn api_backups(status: BackupStatus) -> ScheduledBackups {
    let backup = |kept: StoredBackup| ScheduledBackup {
        name: kept.name,
        created_at: kept.at,
        bytes: kept.bytes,
        restored_at: kept.restored_at,
        base: kept.base,
        base_missing: kept.is_base_missing,
        incomplete: kept.is_incomplete,
    };
    ScheduledBackups {
        to: Some(status.to).filter(|to| !to.is_empty()),
        interval_minutes: status.interval_minutes,
        backups: status.kept.into_iter().rev().map(backup).collect(),
        error: status.failure.map(|(_, error)| error),
    }
}

/// Reads the list of scheduled backups from their destination.
async fn scheduled_backups(cx: &Context, caller: &Identity) -> Result<ScheduledBackups, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    Ok(api_backups(cx.system().backups().status().await?))
}

async fn list_backups(
    cx: &Context,
    caller: &Identity,
    _: ListBackups,
) -> Result<ScheduledBackups, AppError> {
    scheduled_backups(cx, caller).await
}

async fn run_backup(
    cx: &Context,
    caller: &Identity,
    _: RunBackup,
) -> Result<ScheduledBackups, AppError> {
    tracing::info!(user = caller.user, "scheduled backup requested");
    let name = cx.system().backups().make().await?;
    audit::record_action(cx, caller, &name).await;
    scheduled_backups(cx, caller).await
}

async fn test_backup(
    cx: &Context,
    caller: &Identity,
    _: TestBackup,
) -> Result<ScheduledBackups, AppError> {
    cx.system().backups().restore_newest().await?;
    audit::record_action(cx, caller, "test restore of the newest backup").await;
    scheduled_backups(cx, caller).await
}

async fn create_backup(
    cx: &Context,
    mut request: Request,
    _: CreateBackup,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let body = request.read_body(BACKUP_BODY_BYTES_MAX, "backup requests").await?;
    let BackupRequest { passphrase, base, allow_incomplete } = parse_json(&body)?;
    drop(body);
    let base = base.map(|BackupBase { backup, blobs }| {
        let blobs = STANDARD.decode(blobs);
        let blobs =
            blobs.map_err(|_| AppError::Malformed("base.blobs is not valid base64".to_owned()))?;
        Ok::<_, AppError>(DecodedBase { id: backup, digests: blobs })
    });
    let base = base.transpose()?;
    cx.allow_system(caller, Permission::ManageCluster)?;
    let passphrase = Passphrase::new(passphrase.into_text().into_bytes())
        .map_err(|error| AppError::invalid(error.to_string()))?;
    let backup =
        Backup { passphrase, base: parse_base(base)?, may_be_incomplete: allow_incomplete };
    let stream = start_backup(cx, caller, backup).await?;
    // An error aborts the connection, so that a client cannot mistake a partial backup for a
    // complete backup.
    let chunks = futures::stream::unfold(Some(stream), |stream| async move {
        let mut stream = stream?;
        match stream.next().await? {
            Ok(chunk) => Some((Ok(bytes::Bytes::from(chunk)), Some(stream))),
            Err(error) => Some((Err(std::io::Error::other(error)), None)),
        }
    });
    Ok(Response::stream("application/octet-stream", chunks).with_header(CACHE_CONTROL, "no-store"))
}

/// Starts a backup and waits for its first chunk, so that an early failure gets an error response.
async fn start_backup(
    cx: &Context,
    caller: &Identity,
    backup: Backup,
) -> Result<BackupStream, AppError> {
    let permit = cx.system().backups().begin()?;
    tracing::info!(user = caller.user, base = backup.base.is_some(), "backup requested");
    let kind = if backup.base.is_some() { "incremental" } else { "full" };
    let (writer, mut chunks) = pieces(BUFFERED_CHUNKS_MAX);
    let handle = cx.handle().clone();
    let task = kedge_task::spawn(async move { write_backup(&handle, backup, writer).await });
    let Some(first) = chunks.recv().await else {
        let cause = match join(task).await {
            Ok(_) => "the backup is empty".to_owned(),
            Err(error @ BackupError::Lost { .. }) => {
                return Err(AppError::refused(500, "backup_failed", error.to_string()));
            }
            Err(error) => error.to_string(),
        };
        tracing::error!(error = cause, "backup failed");
        let text = "failed to create a backup; see this node's log for the cause";
        return Err(AppError::refused(500, "backup_failed", text));
    };
    // Record the download before the first byte is sent: an aborted download discloses data too.
    audit::record_action(cx, caller, &format!("download of a backup ({kind})")).await;
    Ok(BackupStream { first: Some(first), chunks, task: Some(task), _permit: permit })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bases_are_checked() {
        let id = "ab".repeat(16);
        let parse =
            |id: &str, digests| parse_base(Some(DecodedBase { id: id.to_owned(), digests }));
        let base = parse(&id, vec![7; 64]).unwrap().unwrap();
        assert_eq!((base.backup.to_string(), base.blobs.len()), (id.clone(), 1));
        assert_eq!(parse_base(None).unwrap(), None);
        assert!(parse(&id, vec![7; 33]).is_err());
        assert!(parse("ab", Vec::new()).is_err());
    }
}
