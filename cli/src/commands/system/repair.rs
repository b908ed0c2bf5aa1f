//! `kedgectl system repair`: replaces corrupt and lost documents, trying one source after another.

use super::passphrase::{PassphraseArgs, passphrase};
use crate::Session;
use crate::exit::Failure;
use crate::limits::{REPAIR_SYNC_POLL_INTERVAL, REPAIR_SYNC_WAIT};
use crate::output::list::{Column, ListOutput, column, whole, wraps};
use crate::text;
use kedge_api::kedge::generations::GetFeedStatus;
use kedge_api::kedge::repairs::{
    DocumentOwner, DropDocuments, DropRequest, ListLostDocuments, LostDocument, RepairDocuments,
    RepairReport, RepairRequest, RepairSource, RestoreDocument,
};
use kedge_artifact::digest::Digest;
use kedge_backup::{Extractor, Passphrase};
use kedge_client::{Client, Request};
use serde::Serialize;
use std::io::BufReader;
use std::path::{Path, PathBuf};

const REPAIR_HELP: &str = "\
The node verifies all its documents. It replaces a damaged document from another node, a scheduled
backup, the files given with --from, or a new analysis, in this order. Exits with code 1 if documents
remain lost.";

/// Repair corrupt and lost documents, such as SBOMs, policies and verdicts
#[derive(Debug, clap::Args)]
#[command(after_help = REPAIR_HELP)]
pub(crate) struct RepairArgs {
    /// Also search this backup file (repeatable)
    #[arg(long, value_name = "FILE")]
    from: Vec<PathBuf>,
    /// Drop the documents that cannot be repaired, after confirmation; this can delete their owners
    #[arg(long)]
    drop: bool,
    /// Only list the documents that are known to be lost
    #[arg(long, conflicts_with_all = ["from", "drop"])]
    dry_run: bool,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Serialize)]
struct Row {
    digest: Digest,
    #[serde(flatten)]
    owner: DocumentOwner,
}

pub(super) async fn run(session: &Session, args: RepairArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let mut lost =
        if args.dry_run { list(&client).await? } else { repair(session, &client, &args).await? };
    show(session, &args.output, &lost)?;

    if args.drop && !lost.is_empty() {
        let count = text::count(lost.len(), "lost document");
        session.confirm(&format!("drop {count}, with the effects listed above?"))?;

        let body = DropRequest { digests: lost.iter().map(|document| document.digest).collect() };
        let report = client.call(DropDocuments { body }).await?;
        lost = remaining(session, &lost, report, "dropped");
    }
    if lost.is_empty() {
        session.ui.note("no documents are lost");
        return Ok(());
    }

    let failure = Failure::error(format!("documents that are still lost: {}", lost.len()))
        .code("documents_lost");
    Err(match (args.dry_run, args.drop) {
        (true, _) => failure.hint("run the command without --dry-run"),
        (_, false) => {
            failure.hint("pass an older backup with --from, or accept the loss with --drop")
        }
        (_, true) => failure,
    })
}

pub(super) async fn list(client: &Client) -> Result<Vec<LostDocument>, Failure> {
    Ok(client.call(ListLostDocuments {}).await?.documents)
}

/// Returns the documents that no source has.
async fn repair(
    session: &Session,
    client: &Client,
    args: &RepairArgs,
) -> Result<Vec<LostDocument>, Failure> {
    // A wrong argument should fail before the verification, which reads every document.
    let secret = if args.from.is_empty() {
        None
    } else {
        Some(passphrase(&args.passphrase.read(session)?)?)
    };
    for path in &args.from {
        std::fs::metadata(path).map_err(|error| Failure::file(path, &error))?;
    }

    let report = step(session, client, RepairSource::Peers, "Verifying all documents").await?;
    if report.fetched_count > 0 {
        let count = text::count_u64(report.fetched_count, "document");
        session.ui.note(&format!("{count} fetched from other nodes"));
    }
    if let Some(error) = report.errors.first() {
        let hint = "start the missing nodes or remove them from the cluster, then try again";
        return Err(Failure::error(error).code("documents_unavailable").hint(hint));
    }

    let mut lost = report.documents;
    if !lost.is_empty() {
        let report = step(session, client, RepairSource::Backups, "Searching the backups").await?;
        lost = remaining(session, &lost, report, "restored from scheduled backups");
    }
    for (path, secret) in args.from.iter().zip(secret.iter().cycle()) {
        if !lost.is_empty() {
            upload_from(session, client, path, secret.clone(), &lost).await?;
            let report = RepairReport { documents: list(client).await?, ..RepairReport::default() };
            lost = remaining(session, &lost, report, &format!("restored from {}", path.display()));
        }
    }
    recreate(session, client, lost).await
}

/// Repeats the request while it has an effect, because each analyzes a limited number of images.
async fn recreate(
    session: &Session,
    client: &Client,
    mut lost: Vec<LostDocument>,
) -> Result<Vec<LostDocument>, Failure> {
    while !lost.is_empty() {
        let mut report = step(session, client, RepairSource::Analysis, "Analyzing again").await?;
        if report.sync_requested {
            wait_for_sync(session, client).await?;
            report.documents = list(client).await?;
        }

        let is_unchanged = report.documents == lost;
        lost = remaining(session, &lost, report, "recreated");
        if is_unchanged {
            break;
        }
    }
    Ok(lost)
}

async fn step(
    session: &Session,
    client: &Client,
    source: RepairSource,
    label: &str,
) -> Result<RepairReport, Failure> {
    let _stage = session.ui.stage(label);
    let response =
        client.download(Request::new(RepairDocuments { body: RepairRequest { source } })).await?;
    response.json().await.map_err(Failure::error)
}

/// Reports the effect of a step, and returns the documents that are still lost.
fn remaining(
    session: &Session,
    before: &[LostDocument],
    report: RepairReport,
    effect: &str,
) -> Vec<LostDocument> {
    report.errors.iter().for_each(|error| session.ui.warn(error));

    let count = before.len().saturating_sub(report.documents.len());
    if count > 0 {
        session.ui.note(&format!("{} {effect}", text::count(count, "document")));
    }
    report.documents
}

async fn wait_for_sync(session: &Session, client: &Client) -> Result<(), Failure> {
    let _stage = session.ui.stage("Syncing the feeds");
    let deadline = tokio::time::Instant::now() + REPAIR_SYNC_WAIT;
    while client.call(GetFeedStatus {}).await?.is_syncing && tokio::time::Instant::now() < deadline
    {
        tokio::time::sleep(REPAIR_SYNC_POLL_INTERVAL).await;
    }
    Ok(())
}

async fn upload_from(
    session: &Session,
    client: &Client,
    path: &Path,
    secret: Passphrase,
    lost: &[LostDocument],
) -> Result<(), Failure> {
    let _stage = session.ui.stage(&format!("Searching {}", path.display()));
    let file = std::fs::File::open(path).map_err(|error| Failure::file(path, &error))?;
    let digests = lost.iter().map(|document| *document.digest.as_bytes()).collect();

    let (sender, mut found) = tokio::sync::mpsc::channel(1);
    let extracting = tokio::task::spawn_blocking(move || {
        let mut extractor = Extractor::open(BufReader::new(file), &secret, digests)?;
        let mut content = Vec::new();
        while let Some(digest) = extractor.copy_next(&mut content)?
            && sender.blocking_send((digest, std::mem::take(&mut content))).is_ok()
        {}
        Ok::<(), kedge_backup::ReadError>(())
    });

    while let Some((digest, content)) = found.recv().await {
        let operation = RestoreDocument { digest: Digest::from_bytes(digest).to_string() };
        client
            .download(Request::new(operation).with_body("application/octet-stream", content))
            .await?;
    }
    let extracted = extracting.await.map_err(Failure::error)?;
    extracted.map_err(|error| Failure::error(format!("{}: {error}", path.display())).code("backup"))
}

fn show(session: &Session, output: &ListOutput, lost: &[LostDocument]) -> Result<(), Failure> {
    let rows = lost.iter().flat_map(|LostDocument { digest, owners }| {
        owners.iter().map(|owner| Row { digest: *digest, owner: owner.clone() })
    });
    output.list(session.out, "LostDocumentList", &rows.collect::<Vec<_>>(), &columns())
}

fn columns() -> [Column<Row>; 4] {
    [
        whole("DOCUMENT", |row| row.digest.short().into()),
        column("ACCOUNT", |row| row.owner.account.as_deref().unwrap_or("-").into()),
        wraps("OWNER", |row| row.owner.object.as_str().into()),
        wraps("IF DROPPED", |row| row.owner.if_dropped.as_str().into()),
    ]
}
