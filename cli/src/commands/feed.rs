//! `kedgectl feed`: manages a node's vulnerability data.
//!
//! `driver` configures individual feeds. `generation` inspects and rolls back generations, the
//! immutable versions of the data.

mod driver;
pub(super) mod generation;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, wide};
use crate::output::table::{Cell, Tone};
use crate::receive::receive;
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::feeds::{FailedDriver, GetSystemFeeds};
use kedge_api::kedge::feeds::{
    ExportFeeds, FeedGeneration, ImportFeeds, ImportFeedsQuery, SyncDriversQuery, SyncFeedDrivers,
};
use kedge_artifact::time::Timestamp;
use kedge_client::Request;
use kedge_fetch::Draft;
use kedge_fetch::bundle::{self, SigningKey};
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Manage the vulnerability data of a node
#[derive(Debug, Subcommand)]
pub(crate) enum FeedCommand {
    /// List feeds with their groups and last sync time
    List(ListOutput),
    /// List drivers and their sync status
    #[command(hide = true)]
    Drivers(ListOutput),
    #[command(subcommand)]
    Driver(driver::DriverCommand),
    /// Show the active generation of data and any pending generation
    Status(ListOutput),
    /// Compare two generations
    Diff(generation::DiffArgs),
    /// Roll all nodes back to the previous generation, and keep it active until you run 'feed
    /// release'
    Rollback(ListOutput),
    /// End a rollback: activate the newest generation and resume updates
    Release(ListOutput),
    /// Sync feeds now and wait for the result
    Sync(SyncArgs),
    /// Import a generation from a file
    Import(ImportArgs),
    /// Export the active generation to a file, optionally signed
    Export(ExportArgs),
}

#[derive(Debug, Args)]
pub(crate) struct SyncArgs {
    /// Drivers to sync (default: all)
    #[arg(value_name = "DRIVER")]
    drivers: Vec<String>,
    /// Parse unchanged documents again, and accept feeds that have far fewer records than before
    #[arg(long)]
    force: bool,
    /// Has no effect, because this command always starts a sync
    #[arg(short = 'f', long, alias = "force_sync", hide = true)]
    force_sync: bool,
    /// Maximum time to wait, such as 90s or 30m (default: the node's limit)
    #[arg(short = 't', long, value_name = "TIME", allow_negative_numbers = true, value_parser = text::timeout)]
    timeout: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// File to import
    file: PathBuf,
    /// Import the file even if it is older than the active generation
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Output file
    file: PathBuf,
    /// Ed25519 signing key (PEM), as created by 'openssl genpkey -algorithm ed25519'
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Export only the changes since this earlier export, which must be active on the importing node;
    /// repeat it for a full export and its changes, oldest first
    #[arg(long, value_name = "FILE", requires = "key")]
    since: Vec<PathBuf>,
}

#[derive(Serialize)]
struct Row {
    feed: String,
    group: String,
    records: u64,
    enabled: bool,
    last_sync: Option<Timestamp>,
}

pub(crate) async fn run(session: &Session, command: FeedCommand) -> Result<Exit, Failure> {
    match command {
        FeedCommand::List(output) => list(session, &output).await?,
        FeedCommand::Drivers(output) => driver::list(session, &output).await?,
        FeedCommand::Driver(command) => driver::run(session, command).await?,
        FeedCommand::Status(output) => generation::status(session, &output).await?,
        FeedCommand::Diff(args) => generation::diff(session, &args).await?,
        FeedCommand::Rollback(output) => generation::roll_back(session, &output).await?,
        FeedCommand::Release(output) => generation::release(session, &output).await?,
        FeedCommand::Sync(SyncArgs { drivers, force, timeout, force_sync: _ }) => {
            let query = SyncDriversQuery { driver: drivers, force: force.then_some(true) };
            let stage = session.ui.stage("Syncing feeds");
            let (client, timeout) = (session.client()?, timeout.unwrap_or(Duration::MAX));
            let answer =
                tokio::time::timeout(timeout, client.call(SyncFeedDrivers { query })).await;
            let answer = answer.map_err(|_| {
                let what = format!("the feed sync did not finish within {} s", timeout.as_secs());
                Failure::new(Exit::TimedOut, what)
                    .code("timeout")
                    .hint("see 'kedgectl feed status'")
            })??;
            if answer.is_unfinished() {
                drop(stage);
                let failure = Failure::new(Exit::TimedOut, answer.message).code("timeout");
                return Err(failure.hint("see 'kedgectl feed status'"));
            }
            if !answer.kedge_failed.is_empty() {
                drop(stage);
                return Err(Failure::error(answer.message).code("feed_sync_failed"));
            }
            stage.done("Synced feeds", &answer.message);
        }
        FeedCommand::Import(args) => import(session, &args).await?,
        FeedCommand::Export(args) => export(session, &args).await?,
    }
    Ok(Exit::Ok)
}

async fn list(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let feeds = session.client()?.call(GetSystemFeeds {}).await?;
    let mut rows = Vec::new();
    for feed in &feeds {
        for group in &feed.groups {
            rows.push(Row {
                feed: feed.name.clone(),
                group: group.name.clone(),
                records: group.record_count,
                enabled: feed.enabled && group.enabled,
                last_sync: group.last_sync.or(feed.last_full_sync),
            });
        }
    }
    let columns = [
        column("FEED", |row: &Row| row.feed.as_str().into()),
        column("GROUP", |row: &Row| row.group.as_str().into()),
        column("RECORDS", |row: &Row| row.records.to_string().into()),
        column("SYNCED", |row: &Row| synced(row.last_sync)),
        wide("ENABLED", |row: &Row| if row.enabled { "yes".into() } else { "no".into() }),
    ];
    let output = output.with_response(&feeds)?.with_anchorectl_json(&feeds)?;
    output.list(session.out, "FeedList", &rows, &columns)?;
    for feed in &feeds {
        for driver in &feed.kedge_failed {
            let FailedDriver { name, reason } = driver;
            session.ui.warn(&format!("feed {name} failed and keeps its previous data: {reason}"));
        }
        if !feed.kedge_absent.is_empty() {
            let names = feed.kedge_absent.join(", ");
            session.ui.note(&format!("the mirror has no data for {names}"));
        }
    }
    Ok(())
}

fn synced(time: Option<Timestamp>) -> Cell {
    time.map_or_else(|| Cell::toned("never", Tone::Warn), |time| text::age(time).into())
}

async fn import(session: &Session, args: &ImportArgs) -> Result<(), Failure> {
    let path = args.file.as_path();
    let file = tokio::fs::File::open(path).await.map_err(|error| Failure::file(path, &error))?;
    let stage = session.ui.stage(&format!("Uploading {}", path.display()));
    let operation = ImportFeeds { query: ImportFeedsQuery { force: args.force.then_some(true) } };
    let generation =
        session.client()?.upload(operation, "application/octet-stream", file.into()).await?;
    stage.done("Imported", &headline(&generation));
    Ok(())
}

fn headline(generation: &FeedGeneration) -> String {
    format!(
        "generation {}, built {}, {}",
        generation.id.chars().take(12).collect::<String>(),
        text::age(generation.built_at),
        text::count_u64(generation.record_count, "record")
    )
}

/// Downloads to a temporary file and verifies that file before the export is written, so a
/// truncated download never looks complete.
async fn export(session: &Session, args: &ExportArgs) -> Result<(), Failure> {
    let path = args.file.as_path();
    let key = args.key.as_deref().map(signing_key).transpose()?;
    let stage = session.ui.stage("Downloading");
    let response = session.client()?.open(Request::new(ExportFeeds {})).await?;
    let failed = |error: std::io::Error| Failure::file(path, &error);
    let mut fresh = Draft::next_to(path, Draft::READABLE).map_err(failed)?;
    let count = receive(response, &mut fresh, path, &stage, "download").await?;
    kedge_fetch::open_file(fresh.path())
        .and_then(|dataset| dataset.verify())
        .map_err(|error| Failure::error(format!("the downloaded data is invalid: {error}")))?;
    let done = match key {
        Some(key) => {
            let dataset = kedge_fetch::open_file(fresh.path()).map_err(Failure::error)?;
            sign(session, &dataset, &args.since, &key, path)?;
            format!("{}, signed with {}", path.display(), key.public().id())
        }
        None => {
            fresh.publish().map_err(failed)?;
            format!("{} ({})", path.display(), text::bytes(count))
        }
    };
    stage.done("Exported", &done);
    Ok(())
}

pub(crate) fn signing_key(path: &Path) -> Result<SigningKey, Failure> {
    let pem = crate::input::text(path)?;
    SigningKey::from_pem(&pem)
        .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

/// Writes a signed bundle, with only the changes if `since` names earlier exports.
pub(crate) fn sign(
    session: &Session,
    dataset: &kedge_feeds::dataset::Dataset,
    since: &[PathBuf],
    key: &SigningKey,
    path: &Path,
) -> Result<(), Failure> {
    let mut base = None;
    for export in since {
        let opened = bundle::open_export(export, &key.public(), base.as_ref(), path);
        base = Some(opened.map_err(|error| {
            let place = export.display();
            if matches!(error, bundle::BundleError::Base { .. }) {
                let hint = "pass --since for the last full export and each later one, oldest first";
                return Failure::error(format!("--since {place} builds on another export"))
                    .hint(hint);
            }
            Failure::error(format!("--since {place}: {error}"))
        })?);
    }

    let written = bundle::write(dataset, base.as_ref(), key, path).map_err(Failure::error)?;
    for feed in written.left_out {
        session.ui.note(&format!("feed {} is omitted: {}", feed.name, feed.reason));
    }
    Ok(())
}
