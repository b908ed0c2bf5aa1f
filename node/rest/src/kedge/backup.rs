//! Backups.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{parse_json, read_body, take_caller};
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::kedge::backup::{
    BACKUP_BODY_BYTES_MAX, BackupBase, BackupRequest, CreateBackup, ListBackups, Operations,
    RunBackup, ScheduledBackup, ScheduledBackups, TestBackup,
};
use kedge_app::App;
use kedge_app::backup::{BackupOrder, BackupStatus, StoredBackup};
use kedge_app::identity::Identity;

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
    app: &App,
    caller: &Identity,
    _: ListBackups,
) -> Result<ScheduledBackups, Failure> {
    Ok(scheduled(app.scheduled_backups(caller).await?))
}

async fn run_backup(
    app: &App,
    caller: &Identity,
    _: RunBackup,
) -> Result<ScheduledBackups, Failure> {
    Ok(scheduled(app.run_scheduled_backup(caller).await?))
}

async fn test_backup(
    app: &App,
    caller: &Identity,
    _: TestBackup,
) -> Result<ScheduledBackups, Failure> {
    Ok(scheduled(app.test_scheduled_backup(caller).await?))
}

async fn create_backup(
    app: &App,
    mut request: Request,
    _: CreateBackup,
) -> Result<Response, Failure> {
    let caller = &take_caller(&mut request)?;
    let body = read_body(request, BACKUP_BODY_BYTES_MAX, "backup requests").await?;
    let BackupRequest { passphrase, base } = parse_json(&body)?;
    drop(body);
    let base = base.map(|BackupBase { backup, blobs }| {
        let blobs = STANDARD.decode(blobs);
        let blobs =
            blobs.map_err(|_| Failure::Malformed("base.blobs is not valid base64".to_owned()))?;
        Ok::<_, Failure>((backup, blobs))
    });
    let order = BackupOrder { passphrase: passphrase.into_text(), base: base.transpose()? };
    let stream = app.create_backup(caller, order).await?;
    // An error in the middle breaks the connection off, so that nobody takes a part for the whole.
    let pieces = futures::stream::unfold(Some(stream), |stream| async move {
        let mut stream = stream?;
        match stream.next().await? {
            Ok(piece) => Some((Ok(bytes::Bytes::from(piece)), Some(stream))),
            Err(error) => Some((Err(std::io::Error::other(error)), None)),
        }
    });
    let headers = [(CONTENT_TYPE, "application/octet-stream"), (CACHE_CONTROL, "no-store")];
    Ok((headers, Body::from_stream(pieces)).into_response())
}
