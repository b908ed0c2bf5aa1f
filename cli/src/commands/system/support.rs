//! `kedgectl system support-bundle` and `kedgectl system logging`.

use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, column};
use crate::receive::receive;
use crate::text;
use kedge_api::kedge::support::{
    GetLogFilters, GetSupportBundle, LogFilterRequest, NodeLogFilter, SetLogFilter,
    SupportBundleQuery,
};
use kedge_client::Request;
use kedge_fetch::Draft;
use std::path::PathBuf;
use std::time::Duration;

const BUNDLE_HELP: &str = "\
The ZIP archive contains the settings, recent logs, metrics and status of all nodes, and an
index.html for viewing them offline. Anything that looks like a password, key or token is redacted
before it leaves a node; image and host names are kept. Unreachable nodes are listed.

With --scan or --job, the bundle also contains the records of that scan or job, from any account,
and each node's related log lines.";

/// Collect diagnostics from all nodes into one file
#[derive(Debug, clap::Args)]
#[command(after_help = BUNDLE_HELP)]
pub(crate) struct BundleArgs {
    /// Output file
    #[arg(short = 'o', long, value_name = "FILE", default_value = "kedge-support.zip")]
    output: PathBuf,
    /// Include details of this scan, by Harbor scan ID or image digest
    #[arg(long, value_name = "ID", conflicts_with = "job")]
    scan: Option<String>,
    /// Include details of this job
    #[arg(long, value_name = "ID")]
    job: Option<u64>,
}

const LOGGING_HELP: &str = "\
A filter is a level (error, warn, info, debug, trace), or a list of module=level pairs.";

/// Show or change the nodes' log levels without a restart
#[derive(Debug, clap::Args)]
#[command(after_help = LOGGING_HELP)]
pub(crate) struct LoggingArgs {
    /// New log filter
    #[arg(value_name = "FILTER", conflicts_with = "reset")]
    filter: Option<String>,
    /// Restore the configured filter
    #[arg(long)]
    reset: bool,
    /// Apply only to this node, by ID or name
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Revert after this duration, such as 15m or 2h [default: at the next restart]
    #[arg(long = "for", value_name = "TIME", value_parser = text::duration, requires = "filter")]
    duration: Option<Duration>,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn bundle(session: &Session, args: BundleArgs) -> Result<(), Failure> {
    let path = args.output.as_path();
    let failed = |error: std::io::Error| Failure::file(path, &error);
    let client = session.client()?;
    let stage = session.ui.stage("Collecting from all nodes");
    let query =
        SupportBundleQuery { scan: args.scan.clone(), job: args.job.map(|job| job.to_string()) };
    let response = client.open(Request::new(GetSupportBundle { query })).await?;
    let mut draft = Draft::next_to(path, Draft::PRIVATE).map_err(failed)?;
    let count = receive(response, &mut draft, path, &stage, "support bundle download").await?;
    drop(stage);
    draft.publish().map_err(failed)?;
    session.ui.finished("Collected", &format!("{} ({})", path.display(), text::bytes(count)));
    let has_subject = args.scan.is_some() || args.job.is_some();
    if has_subject && !has_records(&std::fs::read(path).map_err(failed)?) {
        session.ui.warn(
            "the node is too old for --scan and --job: the bundle has no records of that scan \
             or job; upgrade the node, or connect to a newer one",
        );
    }
    session.ui.note("review index.html in the bundle before you share it");
    Ok(())
}

/// Returns true if the bundle has the file for a scan or job. ZIP lists file names uncompressed at
/// the end of the archive.
fn has_records(bundle: &[u8]) -> bool {
    let name = b"kedge-support/subject.json".as_slice();
    bundle.windows(name.len()).rev().any(|bytes| bytes == name)
}

pub(super) async fn logging(session: &Session, args: LoggingArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let list = match args.filter.is_some() || args.reset {
        false => client.call(GetLogFilters {}).await?,
        true => {
            let minutes = args.duration.map(|time| time.as_secs().div_ceil(60));
            let minutes = minutes.map(|minutes| u32::try_from(minutes).unwrap_or(u32::MAX));
            let body = LogFilterRequest { filter: args.filter, minutes, node: args.node.clone() };
            client.call(SetLogFilter { body }).await?
        }
    };
    args.output.list(session.out, "LogFilterList", &list.nodes, &columns())
}

fn columns() -> [Column<NodeLogFilter>; 3] {
    [
        column("NODE", |row| row.node.as_str().into()),
        column("NAME", |row| row.name.as_str().into()),
        column("FILTER", |row| {
            let error = || row.error.as_deref().unwrap_or_default();
            row.filter.as_deref().unwrap_or_else(error).into()
        }),
    ]
}
