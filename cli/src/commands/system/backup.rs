//! `kedgectl system backup`.

use super::passphrase::{PassphraseArgs, passphrase};
use super::{repair, verify};
use crate::Session;
use crate::exit::Failure;
use crate::receive::receive;
use crate::text;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::backup::{BACKUP_BODY_BYTES_MAX, BackupBase, BackupRequest, CreateBackup};
use kedge_artifact::digest::Digest;
use kedge_backup::Contents;
use kedge_client::{Error, Request};
use kedge_fetch::Draft;
use std::path::{Path, PathBuf};

/// Owners that are named for each lost document.
const OWNERS_MAX: usize = 3;

const BACKUP_HELP: &str = "\
The backup is consistent at one log index, encrypted with the passphrase, and verified after it is
written. It cannot be read or restored without the passphrase, so store the passphrase separately.";

/// Back up the cluster to an encrypted file
#[derive(Debug, clap::Args)]
#[command(after_help = BACKUP_HELP)]
pub(crate) struct BackupArgs {
    /// Output file; it must not exist
    #[arg(short = 'o', long, value_name = "FILE")]
    output: PathBuf,
    /// Create an incremental backup based on this backup file; both must use the same passphrase
    #[arg(long, value_name = "FILE")]
    base: Option<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

pub(super) async fn run(session: &Session, args: BackupArgs) -> Result<(), Failure> {
    let path = args.output.as_path();
    if path.exists() {
        return Err(Failure::error(format!("{} already exists", path.display())));
    }
    let text = args.passphrase.read(session)?;
    let base = match &args.base {
        None => None,
        Some(base) => Some(base_of(session, base, &text).await?),
    };
    let request =
        BackupRequest { passphrase: Secret::new(text.clone()), base, allow_incomplete: true };
    let failed = |error: std::io::Error| Failure::file(path, &error);
    let mut draft = Draft::next_to(path, Draft::PRIVATE).map_err(failed)?;
    let contents = write(session, request, &mut draft, path, &text).await?;
    draft.publish_new().map_err(failed)?;
    if !contents.lost.is_empty() {
        return Err(report_incomplete(session, path, &contents).await);
    }

    let size = std::fs::metadata(path).map_or(0, |metadata| metadata.len());
    session.ui.finished(
        "Backed up",
        &format!(
            "{} ({}, log index {}, {})",
            path.display(),
            text::bytes(size),
            contents.header.index,
            text::count(contents.here.len(), "blob")
        ),
    );
    Ok(())
}

async fn report_incomplete(session: &Session, path: &Path, contents: &Contents) -> Failure {
    let listed = async { repair::list(&session.client()?).await };
    let known = listed.await.unwrap_or_default();

    for digest in contents.lost.iter().copied().map(Digest::from_bytes) {
        let owners = known.iter().filter(|it| it.digest == digest).flat_map(|it| &it.owners);
        let names: Vec<&str> = owners.map(|owner| owner.object.as_str()).take(OWNERS_MAX).collect();
        session.ui.warn(&format!("lost document {}: {}", digest.short(), names.join(", ")));
    }
    verify::incomplete(path, contents).hint(
        "the file has all other data; keep your earlier backups, and run 'kedgectl system repair'",
    )
}

async fn base_of(session: &Session, path: &Path, text: &str) -> Result<BackupBase, Failure> {
    let contents = verify::contents_of(session, path, text).await?;
    let mut digests: Vec<_> = contents.blobs().into_iter().collect();
    digests.sort_unstable();
    let blobs = STANDARD.encode(digests.concat());
    if blobs.len() + 4_096 > BACKUP_BODY_BYTES_MAX {
        let what = format!(
            "the base backup has too many blobs for an incremental backup (request size limit: \
             {BACKUP_BODY_BYTES_MAX} bytes); create a full backup"
        );
        return Err(Failure::error(what));
    }
    Ok(BackupBase { backup: contents.header.backup.to_string(), blobs })
}

/// Streams the backup to a file and reads it back, so a truncated stream never looks complete.
async fn write(
    session: &Session,
    mut request: BackupRequest,
    draft: &mut Draft,
    path: &Path,
    text: &str,
) -> Result<Contents, Failure> {
    let client = session.client()?;
    let stage = session.ui.stage("Backing up");
    let start = async |request: &BackupRequest| {
        client.download(Request::new(CreateBackup {}).with_json(request)?).await
    };
    let response = match start(&request).await {
        // Older nodes reject the field.
        Err(Error::Refused(refusal)) if refusal.message.contains("allow_incomplete") => {
            request.allow_incomplete = false;
            start(&request).await?
        }
        started => started?,
    };
    receive(response, &mut *draft, path, &stage, "backup").await?;
    drop(stage);
    verify::contents_of_draft(session, draft.path(), path, text).await
}

/// Decrypts and reads a whole backup file on a blocking thread.
pub(super) async fn read_through(path: PathBuf, text: String) -> Result<Contents, Failure> {
    let read = move || {
        let file = std::fs::File::open(&path).map_err(|error| Failure::file(&path, &error))?;
        let file = std::io::BufReader::with_capacity(256 * 1024, file);
        kedge_backup::contents(file, &passphrase(&text)?)
            .map_err(|error| Failure::error(format!("{}: {error}", path.display())).code("backup"))
    };
    tokio::task::spawn_blocking(read).await.map_err(Failure::error)?
}
