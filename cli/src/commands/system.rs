//! `kedgectl system`: node status, backups and diagnostics.
//!
//! `backup`, `verify` and `restore` work with encrypted backup files and share `passphrase`.
//! `backups` covers the scheduled backups that nodes create, and `support` covers support bundles
//! and log levels. `repair` replaces lost documents.

mod backup;
mod backups;
mod passphrase;
mod repair;
mod restore;
mod smoke_tests;
mod support;
mod verify;

use crate::Session;
use crate::commands::parameter;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, spare, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::feeds::GetSystemFeeds;
use kedge_api::anchore::system::{GetServiceDetail, ListServices, Readyz, Service, VersionCheck};
use kedge_client::Client;
use std::time::{Duration, Instant};

/// Polling interval while waiting for a node.
const POLL: Duration = Duration::from_millis(500);

/// Check node status, back up and restore, and collect diagnostics
#[derive(Debug, Subcommand)]
pub(crate) enum SystemCommand {
    /// Show versions and service health
    Status(ListOutput),
    /// List the services of all nodes
    Services(ListOutput),
    /// Wait until a node is ready for requests
    Wait(WaitArgs),
    #[command(subcommand)]
    SmokeTests(smoke_tests::SmokeTestsCommand),
    Backup(backup::BackupArgs),
    Verify(verify::VerifyArgs),
    Restore(restore::RestoreArgs),
    Repair(repair::RepairArgs),
    #[command(subcommand)]
    Backups(backups::BackupsCommand),
    SupportBundle(support::BundleArgs),
    Logging(support::LoggingArgs),
    #[command(subcommand, visible_alias = "parameters")]
    Parameter(parameter::ParameterCommand),
}

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Maximum time to wait, such as 90s, 30m or 1h
    #[arg(long, value_name = "TIME", default_value = "2m", allow_negative_numbers = true, value_parser = text::timeout)]
    timeout: Duration,
    /// Also wait until the first feed sync or import has finished. Requires credentials
    #[arg(long)]
    feeds: bool,
}

pub(crate) async fn run(session: &Session, command: SystemCommand) -> Result<Exit, Failure> {
    match command {
        SystemCommand::Backup(args) => backup::run(session, args).await?,
        SystemCommand::Verify(args) => verify::run(session, args).await?,
        SystemCommand::Restore(args) => restore::run(session, args).await?,
        SystemCommand::Repair(args) => repair::run(session, args).await?,
        SystemCommand::Backups(command) => backups::run(session, command).await?,
        SystemCommand::SupportBundle(args) => support::bundle(session, args).await?,
        SystemCommand::Logging(args) => support::logging(session, args).await?,
        SystemCommand::Parameter(command) => parameter::run(session, command).await?,
        SystemCommand::Status(output) => {
            let client = session.client()?;
            let version = client.call(VersionCheck {}).await?;
            let status = client.call(GetServiceDetail {}).await?;
            session.ui.note(&format!(
                "{} version {}, API {}, store schema {}",
                client.node(),
                version.service.version,
                version.api.version,
                version.db.schema_version
            ));
            let output = output.with_response(&status)?;
            output.list(session.out, "ServiceList", &status.service_states, &columns())?;
            let down = status.service_states.iter().filter(|service| !service.status).count();
            if down > 0 {
                let what = format!("{} down", text::count(down, "service"));
                return Err(Failure::new(Exit::Unavailable, what).code("service_down"));
            }
        }
        SystemCommand::Services(output) => {
            let client = session.client()?;
            let rows = client.call(ListServices {}).await?;
            output.list(session.out, "ServiceList", &rows, &columns())?;
        }
        SystemCommand::SmokeTests(command) => smoke_tests::run(session, command).await?,
        SystemCommand::Wait(args) => wait(session, &args).await?,
    }
    Ok(Exit::Ok)
}

async fn wait(session: &Session, args: &WaitArgs) -> Result<(), Failure> {
    let begun = Instant::now();
    // The loop below does the retrying.
    let client = session.client()?.without_retries();
    let stage = session.ui.stage(&format!("Waiting for {}", client.node()));
    while let Some(reason) = why_not_ready(&client, args.feeds).await? {
        let left = args.timeout.saturating_sub(begun.elapsed());
        if left.is_zero() {
            let what = format!("{} is not ready: {reason}", client.node());
            return Err(Failure::new(Exit::TimedOut, what).code("timeout"));
        }
        stage.detail(&reason);
        tokio::time::sleep(POLL.min(left)).await;
    }
    stage.done("Ready", client.node());
    Ok(())
}

/// Returns `None` if the node is ready, and an error if waiting cannot help.
pub(crate) async fn why_not_ready(
    client: &Client,
    needs_feeds: bool,
) -> Result<Option<String>, Failure> {
    if let Err(error) = client.send(Readyz {}).await {
        return Ok(Some(Failure::from(error).message));
    }
    if !needs_feeds {
        return Ok(None);
    }
    let feeds = client.call(GetSystemFeeds {}).await;
    match feeds.map_err(Failure::from) {
        Ok(feeds) if feeds.iter().any(|feed| feed.last_full_sync.is_some()) => Ok(None),
        Ok(_) => Ok(Some("no feed sync has finished yet; see 'kedgectl feed status'".to_owned())),
        Err(failure) if failure.exit == Exit::Unavailable => Ok(Some(failure.message)),
        Err(failure) => Err(failure),
    }
}

fn columns() -> [Column<Service>; 6] {
    [
        column("SERVICE", |row| row.service_name.as_str().into()),
        whole("NODE", |row| row.host_id.as_str().into()),
        whole("STATUS", |row| {
            if row.status { Cell::toned("up", Tone::Good) } else { Cell::toned("down", Tone::Bad) }
        }),
        spare("VERSION", |row| row.version.as_str().into()),
        wraps("MESSAGE", |row| row.status_message.as_str().into()),
        wide("ADDRESS", |row| row.base_url.as_str().into()),
    ]
}
