//! `kedgectl system verify`: reads backups completely without restoring them.

use super::backup::read_through;
use super::passphrase::PassphraseArgs;
use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, column, wide};
use crate::output::table::Cell;
use crate::text;
use kedge_artifact::time::Timestamp;
use kedge_backup::{Contents, chain};
use serde::Serialize;
use std::collections::HashSet;
use std::path::{Path, PathBuf};

/// Verify the integrity of backups and that they form a complete chain
#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// Backup files: a full backup and any incremental backups based on it
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Serialize)]
struct BackupSummary {
    file: String,
    backup: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    base: Option<String>,
    cluster: String,
    index: u64,
    created_at: String,
    version: String,
    blobs_count: u64,
    blob_bytes: u64,
    earlier_blobs_count: u64,
    snapshot_bytes: u64,
}

/// Reads and verifies one backup.
pub(super) async fn contents_of(
    session: &Session,
    path: &Path,
    text: &str,
) -> Result<Contents, Failure> {
    contents_of_draft(session, path, path, text).await
}

/// Verifies a temporary file, and reports it under its final `path`.
pub(super) async fn contents_of_draft(
    session: &Session,
    draft: &Path,
    path: &Path,
    text: &str,
) -> Result<Contents, Failure> {
    let stage = session.ui.stage(&format!("Verifying {}", path.display()));
    let contents = read_through(draft.to_owned(), text.to_owned()).await?;
    let age = text::ago(Timestamp(contents.header.created_ms), text::now());
    stage.done("Verified", &format!("{}, created {age}", path.display()));
    Ok(contents)
}

pub(super) async fn run(session: &Session, args: VerifyArgs) -> Result<(), Failure> {
    let text = args.passphrase.read(session)?;
    let mut all = Vec::new();
    for path in &args.files {
        all.push(contents_of(session, path, &text).await?);
    }
    let rows: Vec<BackupSummary> =
        args.files.iter().zip(&all).map(|(path, contents)| verified(path, contents)).collect();
    args.output.list(session.out, "BackupList", &rows, &columns())?;
    check_chain(session, &all, &args.files)?;

    match args.files.iter().zip(&all).find(|(_, contents)| !contents.lost.is_empty()) {
        Some((path, contents)) => {
            Err(incomplete(path, contents).hint("it can be restored without them"))
        }
        None => Ok(()),
    }
}

pub(super) fn incomplete(path: &Path, contents: &Contents) -> Failure {
    let count = text::count(contents.lost.len(), "lost document");
    Failure::error(format!("{} is incomplete: it lacks {count}", path.display()))
        .code("backup_incomplete")
}

/// Checks that several files form a complete chain. A single incremental backup is valid but cannot
/// be restored alone, so it only gets a warning.
fn check_chain(session: &Session, all: &[Contents], files: &[PathBuf]) -> Result<(), Failure> {
    let headers: Vec<_> = all.iter().map(|contents| contents.header.clone()).collect();
    match chain(&headers).map_err(|error| error.describe(&headers, files)) {
        Ok(order) => {
            let here: HashSet<_> = all.iter().flat_map(|contents| &contents.here).collect();
            let newest = &all[order[0]];
            match newest.earlier.iter().filter(|digest| !here.contains(digest)).count() {
                0 => Ok(()),
                count => Err(Failure::error(format!(
                    "the given files lack {} that the newest backup needs",
                    text::count(count, "blob")
                ))),
            }
        }
        Err(error) if all.len() == 1 => {
            session.ui.warn(&format!("{error}; restoring needs both backups"));
            Ok(())
        }
        Err(error) => Err(Failure::error(error).code("backup_chain")),
    }
}

fn verified(path: &Path, contents: &Contents) -> BackupSummary {
    let header = &contents.header;
    BackupSummary {
        file: path.display().to_string(),
        backup: header.backup.to_string(),
        base: header.base.map(|base| base.to_string()),
        cluster: header.cluster.iter().map(|byte| format!("{byte:02x}")).collect(),
        index: header.index,
        created_at: Timestamp(header.created_ms).to_string(),
        version: header.version.clone(),
        blobs_count: contents.here.len() as u64,
        blob_bytes: contents.blob_bytes,
        earlier_blobs_count: contents.earlier.len() as u64,
        snapshot_bytes: contents.snapshot_bytes,
    }
}

fn columns() -> [Column<BackupSummary>; 11] {
    [
        column("FILE", |row| row.file.as_str().into()),
        column("MADE", |row| text::ago_text(&row.created_at).as_str().into()),
        column("INDEX", |row| row.index.to_string().as_str().into()),
        column("BLOBS", |row| row.blobs_count.to_string().as_str().into()),
        column("BYTES", |row| text::bytes(row.blob_bytes + row.snapshot_bytes).as_str().into()),
        column("EARLIER", |row| row.earlier_blobs_count.to_string().as_str().into()),
        column("BACKUP", |row| row.backup.as_str().into()),
        column("BASE", |row| Cell::new(row.base.as_deref().unwrap_or("-"))),
        wide("CLUSTER", |row| row.cluster.as_str().into()),
        wide("CREATED", |row| row.created_at.as_str().into()),
        wide("VERSION", |row| row.version.as_str().into()),
    ]
}
