//! `kedgectl vuln`: queries a node's vulnerability data and finds affected images.

use crate::Session;
use crate::commands::package::report_index_coverage;
use crate::commands::report::{ExportArgs, export};
use crate::commands::scan::severity;
use crate::exit::{Exit, Failure};
use crate::limits::LINKS_SHOWN;
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::output::table::{Cell, Tone, plain};
use crate::text;
use clap::{ArgAction, Args, Subcommand};
use kedge_api::anchore::images::VerdictAction;
use kedge_api::anchore::search::LookedAt;
use kedge_api::kedge::search::{
    AffectedPackage, PaginatedVulnerableImageList, VulnerabilityRecord, VulnerabilityRecordList,
    VulnerableImage, VulnerablePackage,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_client::{Client, Query, put};
use std::collections::BTreeSet;
use std::fmt::Write;

/// Search vulnerabilities and find affected images
#[derive(Debug, Subcommand)]
pub(crate) enum VulnCommand {
    Search(Box<SearchArgs>),
    /// Show the details of a vulnerability from all feeds
    Get(ShowArgs),
    /// List the images affected by a vulnerability
    Images(ImagesArgs),
    /// Export the findings of all images (same as 'report run vulnerabilities')
    Export(Box<ExportArgs>),
}

/// Search vulnerabilities by ID, package, purl or KEV status; other flags filter the results
#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// Vulnerability IDs or aliases
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// Package name, as spelled in its ecosystem
    #[arg(long, value_name = "NAME")]
    package: Option<String>,
    /// Package URL; the version is ignored
    #[arg(long, value_name = "PURL", conflicts_with = "package")]
    purl: Option<String>,
    /// Filter by scope, such as debian:12, npm, or debian for all releases
    #[arg(long, value_name = "SCOPE")]
    scope: Option<String>,
    /// Show only this severity or higher
    #[arg(long, value_name = "SEVERITY", value_parser = severity)]
    severity: Option<SeverityRank>,
    /// Show only known exploited vulnerabilities; =false excludes them
    #[arg(long, aliases = ["exploited", "known-exploited"], value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    kev: Option<bool>,
    /// Minimum EPSS score (0 to 1)
    #[arg(long, value_name = "SCORE")]
    epss: Option<f64>,
    /// Show only records published or changed since this time (RFC 3339)
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Maximum number of results
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Vulnerability ID or alias
    id: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ImagesArgs {
    /// Vulnerability ID or alias
    #[arg(required_unless_present = "kev")]
    id: Option<String>,
    /// Match only known exploited vulnerabilities; without an ID, match every known exploited
    /// vulnerability
    #[arg(long, aliases = ["exploited", "known-exploited"])]
    kev: bool,
    /// Include findings that the vendor will not fix
    #[arg(long)]
    all: bool,
    /// Filter by the latest verdict of the active policy
    #[arg(long, value_name = "ACTION", value_parser = ["go", "warn", "stop"])]
    verdict: Option<String>,
    /// Show only images that agents report as running
    #[arg(long)]
    running: bool,
    #[command(flatten)]
    output: ListOutput,
}

impl ImagesArgs {
    fn choice(&self) -> Query<'static> {
        let mut choice = Query::new();
        put(&mut choice, "known_exploited", self.kev.then_some(true));
        put(&mut choice, "vendor_only", Some(!self.all));
        put(&mut choice, "verdict", self.verdict.as_deref());
        put(&mut choice, "running", self.running.then_some(true));
        choice
    }
}

const BASE_PATH: [&str; 3] = ["kedge", "v1", "vulnerabilities"];

pub(crate) async fn run(session: &Session, command: VulnCommand) -> Result<Exit, Failure> {
    match command {
        VulnCommand::Search(args) => search(session, *args).await?,
        VulnCommand::Get(args) => show(session, &args).await?,
        VulnCommand::Export(args) => export(session, *args).await?,
        VulnCommand::Images(args) => {
            images(session, args.id.as_deref(), &args.choice(), &args.output).await?;
        }
    }
    Ok(Exit::Ok)
}

async fn search(session: &Session, args: SearchArgs) -> Result<(), Failure> {
    let mut query = Query::new();
    put(&mut query, "id", Some(args.ids.join(",")).filter(|ids| !ids.is_empty()));
    put(&mut query, "package", args.package);
    put(&mut query, "purl", args.purl);
    put(&mut query, "scope", args.scope);
    put(&mut query, "severity", args.severity);
    put(&mut query, "kev", args.kev);
    put(&mut query, "epss", args.epss);
    put(&mut query, "since", args.since);
    put(&mut query, "limit", Some(args.limit));
    let found: VulnerabilityRecordList = session.client()?.get(&BASE_PATH, query).await?;
    args.output.list(session.out, "VulnerabilityRecordList", &found.vulnerabilities, &columns())?;
    if found.next.is_some() {
        session.ui.note("more results are available; filter with --scope, --severity or --since");
    }
    if found.vulnerabilities.is_empty() {
        session.ui.note("no matching vulnerabilities");
    }
    Ok(())
}

async fn show(session: &Session, args: &ShowArgs) -> Result<(), Failure> {
    let mut query = Query::new();
    put(&mut query, "id", Some(&args.id));
    let found: VulnerabilityRecordList = session.client()?.get(&BASE_PATH, query).await?;
    if found.vulnerabilities.is_empty() {
        let what = format!("no feed in use has a record of {}", args.id);
        return Err(
            Failure::not_found(what).hint("list the available feeds with 'kedgectl feed list'")
        );
    }
    if !args.output.is_plain() {
        let rows = &found.vulnerabilities;
        return args.output.list(session.out, "VulnerabilityRecordList", rows, &columns());
    }
    let text: String = found.vulnerabilities.iter().map(format_record).collect();
    session.out.print(text.as_bytes())
}

fn format_record(record: &VulnerabilityRecord) -> String {
    let mut text = format!("{} ({})\n", plain(&record.id), plain(&record.driver));
    let mut line = |name: &str, value: &str| {
        if !value.is_empty() {
            let _ = writeln!(text, "  {name:<10} {}", plain(value));
        }
    };
    line("summary", &record.summary);
    line("severity", &record.severity);
    line("status", &record.status);
    line("also", &record.aliases.join(", "));
    line("about", &record.upstream.join(", "));
    line("published", record.published.as_deref().unwrap_or_default());
    if let Some(epss) = &record.epss {
        line("epss", &format!("{:.2}% in 30 days", epss.score * 100.0));
    }
    if let Some(kev) = &record.kev {
        line("exploited", &format!("known since {}: {}", kev.added, kev.action));
    }
    for row in &record.affected {
        line(&row.verdict.replace('_', " "), &affected(row));
    }
    for link in record.references.iter().take(LINKS_SHOWN) {
        line("see", link);
    }
    if let Some(more) = record.references.len().checked_sub(LINKS_SHOWN + 1) {
        line("see", &format!("{} more with -o json", more + 1));
    }
    text.push('\n');
    text
}

fn affected(row: &AffectedPackage) -> String {
    let versions = match row.versions.as_slice() {
        [] => "any version".to_owned(),
        versions => versions.join(" or "),
    };
    let fix = match row.fixed_in.as_slice() {
        [] => row.fix_state.replace('_', " "),
        versions => format!("fixed in {}", versions.join(", ")),
    };
    format!("{} in {}: {versions}; {fix}", row.package, row.scope)
}

/// Lists the affected images with their verdicts.
pub(crate) async fn images(
    session: &Session,
    id: Option<&str>,
    choice: &Query<'_>,
    output: &ListOutput,
) -> Result<(), Failure> {
    let client = session.client()?;
    let (mut rows, mut page) = (Vec::new(), "1".to_owned());
    let mut looked_at = LookedAt::default();
    while !page.is_empty() {
        let mut query = choice.clone();
        put(&mut query, "vulnerability_id", id);
        put(&mut query, "page", Some(&page));
        let found = images_page(session, &client, query).await?;
        rows.extend(found.images);
        (page, looked_at) = (found.next_page, found.looked_at);
    }
    let columns: [Column<VulnerableImage>; 8] = [
        column("TAG", |row| {
            let tag = row.image.tag_history.first().map(|tag| tag.full_tag.as_str());
            tag.unwrap_or(&row.image.image_digest).into()
        }),
        column("DIGEST", |row| text::short_digest(&row.image.image_digest).into()),
        column("VERDICT", |row| verdict(row.verdict)),
        wide("RUNNING", |row| row.running.map_or_else(String::new, |it| it.to_string()).into()),
        column("PACKAGES", |row| {
            let names = row.affected_packages.iter().map(|p| format!("{} {}", p.name, p.version));
            names.collect::<Vec<String>>().join(", ").into()
        }),
        wide("VULNERABILITIES", |row| {
            let ids = row.affected_packages.iter().map(|package| package.vulnerability_id.as_str());
            ids.collect::<BTreeSet<&str>>().into_iter().collect::<Vec<_>>().join(", ").into()
        }),
        column("FIXED IN", |row| {
            let fixes = row.affected_packages.iter().flat_map(|package| package.fix.clone());
            fixes.collect::<BTreeSet<String>>().into_iter().collect::<Vec<_>>().join(", ").into()
        }),
        whole("STATUS", |row| {
            let states: BTreeSet<&str> = row.affected_packages.iter().map(status).collect();
            states.into_iter().collect::<Vec<_>>().join(", ").into()
        }),
    ];
    output.list(session.out, "VulnerableImageList", &rows, &columns)?;
    if rows.is_empty() {
        session.ui.note(&match id {
            Some(id) if is_unknown(&client, id).await => {
                format!(
                    "no feed has a record of {id}, so no image was checked for it; check the ID"
                )
            }
            Some(id) => format!("{id} was not found in any analyzed image"),
            None => "no analyzed image has a known exploited vulnerability".to_owned(),
        });
    }
    report_index_coverage(session, looked_at);
    Ok(())
}

/// Requests a page that includes suppressed findings, if the node supports that.
async fn images_page(
    session: &Session,
    client: &Client,
    query: Query<'_>,
) -> Result<PaginatedVulnerableImageList, Failure> {
    const PARAMETER: &str = "include_suppressed";
    let place = ["kedge", "v1", "query", "images", "by-vulnerability"];
    let mut extended = query.clone();
    put(&mut extended, PARAMETER, Some(true));
    match client.get(&place, extended).await.map_err(Failure::from) {
        Err(failure) if failure.message.contains(PARAMETER) => {
            let page = client.get(&place, query).await?;
            session.ui.warn(
                "this node omits images with an exception or a VEX statement; upgrade the \
                     node to list them",
            );
            Ok(page)
        }
        page => page,
    }
}

/// Returns true if the node confirms that no feed has a record of the ID.
async fn is_unknown(client: &Client, id: &str) -> bool {
    let mut query = Query::new();
    put(&mut query, "id", Some(id));
    let found = client.get::<VulnerabilityRecordList>(&BASE_PATH, query).await;
    found.is_ok_and(|found| found.vulnerabilities.is_empty())
}

fn status(package: &VulnerablePackage) -> &'static str {
    match package.suppressed_by.as_deref() {
        None => "open",
        Some("accepted_risk") => "accepted",
        Some("vex_not_affected") => "not affected",
        Some(_) => "suppressed",
    }
}

fn verdict(action: Option<VerdictAction>) -> Cell {
    match action {
        Some(VerdictAction::Stop) => Cell::toned("stop", Tone::Bad),
        Some(VerdictAction::Warn) => Cell::toned("warn", Tone::Warn),
        Some(VerdictAction::Go) => Cell::toned("go", Tone::Good),
        None => "–".into(),
    }
}

fn columns() -> [Column<VulnerabilityRecord>; 8] {
    [
        column("ID", |row| row.id.as_str().into()),
        whole("SEVERITY", |row| {
            Cell::severity(SeverityRank::parse(&row.severity).unwrap_or_default())
        }),
        column("SOURCE", |row| row.driver.as_str().into()),
        column("RISK", |row| match (&row.kev, &row.epss) {
            (Some(_), _) => Cell::toned("KEV", Tone::Bad),
            (None, Some(epss)) => format!("{:.1}%", epss.score * 100.0).into(),
            (None, None) => "".into(),
        }),
        wraps("SUMMARY", |row| row.summary.as_str().into()),
        wide("ALSO", |row| row.aliases.join(" ").into()),
        wide("PUBLISHED", |row| row.published.clone().unwrap_or_default().into()),
        wide("AFFECTED", |row| {
            row.affected.iter().map(affected).collect::<Vec<_>>().join(" | ").into()
        }),
    ]
}
