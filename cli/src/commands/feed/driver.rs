//! `kedgectl feed driver`: settings and sync status of individual feeds.

use super::synced;
use crate::Session;
use crate::exit::Failure;
use crate::input;
use crate::output::list::{Column, ListOutput, column, spare, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::feeds::{
    FeedDriver, GetFeedDriver, ListFeedDrivers, PutFeedDriver, SetFeedDriverRequest,
};
use std::path::PathBuf;

/// Configure feed drivers on all nodes, without a restart
#[derive(Debug, Subcommand)]
pub(crate) enum DriverCommand {
    /// List drivers and their sync status
    List(ListOutput),
    /// Show a driver
    Get(ShowArgs),
    /// Enable a driver
    Enable(NameArgs),
    /// Disable a driver and stop using its data
    Disable(NameArgs),
    Set(Box<SetArgs>),
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Driver name
    driver: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Driver names
    #[arg(required = true, value_name = "DRIVER")]
    drivers: Vec<String>,
}

/// Change a driver's settings; an empty value restores the value from the configuration file
#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// Driver name
    driver: String,
    /// Clear all previous overrides
    #[arg(long)]
    reset: bool,
    /// Sync interval (90m, 6h, 1d) or cron expression in UTC
    #[arg(long, value_name = "WHEN")]
    schedule: Option<String>,
    /// URL to use instead of the upstream
    #[arg(long, value_name = "URL")]
    base_url: Option<String>,
    /// Proxy URL
    #[arg(long, value_name = "URL")]
    proxy: Option<String>,
    /// PEM file with CA certificates to trust for the feed
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Download rate limit; 0 means unlimited
    #[arg(long, value_name = "BYTES")]
    bytes_per_second: Option<u64>,
    /// File with the feed's access token, or - for standard input; an empty file removes the token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(session: &Session, command: DriverCommand) -> Result<(), Failure> {
    match command {
        DriverCommand::List(output) => list(session, &output).await,
        DriverCommand::Get(args) => {
            let driver = session.client()?.call(GetFeedDriver { driver: args.driver }).await?;
            show(session, &args.output, &driver)
        }
        DriverCommand::Enable(args) => switch(session, &args.drivers, true).await,
        DriverCommand::Disable(args) => switch(session, &args.drivers, false).await,
        DriverCommand::Set(args) => set(session, *args).await,
    }
}

async fn put(
    session: &Session,
    driver: &str,
    body: SetFeedDriverRequest,
) -> Result<FeedDriver, Failure> {
    Ok(session.client()?.call(PutFeedDriver { driver: driver.to_owned(), body }).await?)
}

async fn switch(session: &Session, drivers: &[String], enabled: bool) -> Result<(), Failure> {
    let settings =
        SetFeedDriverRequest { enabled: Some(enabled), ..SetFeedDriverRequest::default() };
    for driver in drivers {
        put(session, driver, settings.clone()).await?;
        let word = if enabled { "on" } else { "off; its data is removed at the next sync" };
        session.ui.note(&format!("{driver} is {word}"));
    }
    Ok(())
}

async fn set(session: &Session, args: SetArgs) -> Result<(), Failure> {
    let file = |path: Option<PathBuf>| -> Result<Option<String>, Failure> {
        let Some(path) = path else { return Ok(None) };
        let text = String::from_utf8(input::text(&path)?);
        let text =
            text.map_err(|_| Failure::usage(format!("{} is not valid UTF-8", path.display())))?;
        Ok(Some(text.trim().to_owned()))
    };
    let settings = SetFeedDriverRequest {
        reset: args.reset.then_some(true),
        enabled: None,
        schedule: args.schedule,
        base_url: args.base_url,
        proxy: args.proxy,
        ca_pem: file(args.ca)?,
        bytes_per_second: args.bytes_per_second,
        token: file(args.token_file)?.map(Secret::new),
        version: None,
    };
    if settings == SetFeedDriverRequest::default() {
        return Err(
            Failure::usage("no settings specified").hint("see 'kedgectl feed driver set --help'")
        );
    }
    let driver = put(session, &args.driver, settings).await?;
    show(session, &args.output, &driver)
}

fn state(row: &FeedDriver) -> Cell {
    match (&row.last_error, row.enabled) {
        (_, false) => Cell::toned("off", Tone::Dim),
        (Some(error), true) => Cell::toned(error.as_str(), Tone::Bad),
        (None, true) => "".into(),
    }
}

fn columns() -> [Column<FeedDriver>; 11] {
    [
        column("NAME", |row| row.name.as_str().into()),
        spare("SCHEDULE", |row| row.schedule.as_deref().unwrap_or("on request").into()),
        column("RECORDS", |row| row.record_count.to_string().into()),
        spare("CHANGE", |row| format!("{:+}", row.record_change).into()),
        column("SUCCEEDED", |row| synced(row.last_success)),
        wraps("PROBLEM", state),
        wide("TRIED", |row| synced(row.last_attempt)),
        wide("RECEIVED", |row| text::bytes(row.received_bytes).into()),
        wide("BASE URL", |row| row.base_url.as_str().into()),
        wide("LICENSE", |row| row.licence.as_str().into()),
        wide("SCOPES", |row| row.scopes.join(" ").into()),
    ]
}

pub(super) async fn list(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let list = session.client()?.call(ListFeedDrivers {}).await?;
    output.list(session.out, "FeedDriverList", &list.drivers, &columns())
}

fn show(session: &Session, output: &ListOutput, driver: &FeedDriver) -> Result<(), Failure> {
    let yes = |is: bool| if is { "yes" } else { "no" };
    let rate = driver.bytes_per_second.map(|rate| format!("{}/s", text::bytes(rate)));
    let facts = vec![
        ("name", driver.name.as_str().into()),
        ("description", driver.description.as_str().into()),
        ("license", driver.licence.as_str().into()),
        ("enabled", yes(driver.enabled).into()),
        ("schedule", driver.schedule.as_deref().unwrap_or("on request").into()),
        ("base url", driver.base_url.as_str().into()),
        ("proxy", driver.proxy.clone().unwrap_or_default().into()),
        ("custom ca", yes(driver.has_ca).into()),
        ("token", yes(driver.has_token).into()),
        ("rate limit", rate.unwrap_or_default().into()),
        ("records", format!("{} ({:+})", driver.record_count, driver.record_change).into()),
        ("succeeded", synced(driver.last_success)),
        ("tried", synced(driver.last_attempt)),
        ("received", text::bytes(driver.received_bytes).into()),
        ("problem", state(driver)),
        ("scopes", driver.scopes.join(" ").into()),
    ];
    output.object(session.out, "FeedDriver", driver, facts)
}
