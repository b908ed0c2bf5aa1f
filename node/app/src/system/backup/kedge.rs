//! Backups.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Request, Response, parse_json};
use crate::identity::Identity;
use crate::system::backup;
use crate::system::backup::{BackupOrder, BackupStatus, StoredBackup};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::CACHE_CONTROL;
use kedge_api::kedge::backup::{
    BACKUP_BODY_BYTES_MAX, BackupBase, BackupRequest, CreateBackup, ListBackups, Operations,
    RunBackup, ScheduledBackup, ScheduledBackups, TestBackup,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(create_backup).add(list_backups).add(run_backup).add(test_backup)
}

fn scheduled(standing: BackupStatus) -> ScheduledBackups {
    let backup = |kept: StoredBackup| ScheduledBackup {
        name: kept.name,
        created_at: kept.at,
        bytes: kept.bytes,
        restored_at: kept.restored_at,
    };
    ScheduledBackups {
        to: Some(standing.to).filter(|to| !to.is_empty()),
        interval_minutes: standing.interval_minutes,
        backups: standing.kept.into_iter().rev().map(backup).collect(),
        error: standing.failure.map(|(_, error)| error),
    }
}

async fn list_backups(
    cx: &Context,
    caller: &Identity,
    _: ListBackups,
) -> Result<ScheduledBackups, AppError> {
    Ok(scheduled(backup::scheduled_backups(cx, caller).await?))
}

async fn run_backup(
    cx: &Context,
    caller: &Identity,
    _: RunBackup,
) -> Result<ScheduledBackups, AppError> {
    Ok(scheduled(backup::run_scheduled_backup(cx, caller).await?))
}

async fn test_backup(
    cx: &Context,
    caller: &Identity,
    _: TestBackup,
) -> Result<ScheduledBackups, AppError> {
    Ok(scheduled(backup::test_scheduled_backup(cx, caller).await?))
}

async fn create_backup(
    cx: &Context,
    mut request: Request,
    _: CreateBackup,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let body = request.read_body(BACKUP_BODY_BYTES_MAX, "backup requests").await?;
    let BackupRequest { passphrase, base } = parse_json(&body)?;
    drop(body);
    let base = base.map(|BackupBase { backup, blobs }| {
        let blobs = STANDARD.decode(blobs);
        let blobs =
            blobs.map_err(|_| AppError::Malformed("base.blobs is not valid base64".to_owned()))?;
        Ok::<_, AppError>((backup, blobs))
    });
    let order = BackupOrder { passphrase: passphrase.into_text(), base: base.transpose()? };
    let stream = backup::create_backup(cx, caller, order).await?;
    // An error in the middle breaks the connection off, so that nobody takes a part for the whole.
    let pieces = futures::stream::unfold(Some(stream), |stream| async move {
        let mut stream = stream?;
        match stream.next().await? {
            Ok(piece) => Some((Ok(bytes::Bytes::from(piece)), Some(stream))),
            Err(error) => Some((Err(std::io::Error::other(error)), None)),
        }
    });
    Ok(Response::stream("application/octet-stream", pieces).with_header(CACHE_CONTROL, "no-store"))
}
