//! `kedgectl vuln`: queries a node's vulnerability data and finds affected images.

use crate::Session;
use crate::commands::finding::other_assets;
use crate::commands::package::{next_page, report_index_coverage};
use crate::commands::report::{ExportArgs, export};
use crate::commands::scan::severity;
use crate::exit::{Exit, Failure};
use crate::limits::{ASSETS_SHOWN, LINKS_SHOWN};
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::output::table::{Cell, Tone, plain};
use crate::text;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgAction, Args, Subcommand};
use kedge_api::anchore::images::VerdictAction;
use kedge_api::anchore::search::LookedAt;
use kedge_api::kedge::search::{
    AffectedPackage, QueryByVulnerabilityQuery, QueryImagesByVulnerability, SearchVulnerabilities,
    SearchVulnerabilitiesQuery, VulnerabilityRecord, VulnerableImage, VulnerablePackage,
};
use kedge_api::kedge::teams::LIMITED_TO_TEAMS;
use kedge_artifact::advisory::SeverityRank;
use kedge_client::Client;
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
    /// Filter by the latest verdict of the active policy
    #[arg(long, value_name = "ACTION", value_parser = verdict_parser())]
    verdict: Option<VerdictAction>,
    /// Show only images that agents report as running
    #[arg(long)]
    running: bool,
    #[command(flatten)]
    output: ListOutput,
}

impl ImagesArgs {
    fn choice(&self) -> QueryByVulnerabilityQuery {
        QueryByVulnerabilityQuery {
            known_exploited: self.kev.then_some(true),
            vendor_only: Some(false),
            verdict: self.verdict,
            running: self.running.then_some(true),
            ..Default::default()
        }
    }
}

fn verdict_parser() -> impl TypedValueParser<Value = VerdictAction> {
    PossibleValuesParser::new(["go", "warn", "stop"])
        .try_map(|word| serde_json::from_value::<VerdictAction>(word.into()))
}

pub(crate) async fn run(session: &Session, command: VulnCommand) -> Result<Exit, Failure> {
    match command {
        VulnCommand::Search(args) => search(session, *args).await?,
        VulnCommand::Get(args) => show(session, &args).await?,
        VulnCommand::Export(args) => export(session, *args).await?,
        VulnCommand::Images(args) => {
            images(session, args.id.as_deref(), &args.choice(), &args.output).await?;
            // Only images run or have a verdict, so those filters exclude the other assets.
            if args.output.has_table() && !args.running && args.verdict.is_none() {
                other_assets::report(session, args.id.as_deref(), args.kev).await?;
            }
        }
    }
    Ok(Exit::Ok)
}

async fn search(session: &Session, args: SearchArgs) -> Result<(), Failure> {
    // A query cannot encode NaN or infinity, so the filter would be dropped.
    if args.epss.is_some_and(|epss| !epss.is_finite()) {
        return Err(Failure::usage("--epss must be between 0 and 1"));
    }
    let query = SearchVulnerabilitiesQuery {
        id: args.ids,
        package: args.package,
        purl: args.purl,
        scope: args.scope,
        severity: args.severity.map(|rank| rank.to_string()),
        kev: args.kev,
        epss: args.epss,
        since: args.since,
        limit: Some(args.limit as usize),
        after: None,
    };
    let found = session.client()?.call(SearchVulnerabilities { query }).await?;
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
    let query = SearchVulnerabilitiesQuery { id: vec![args.id.clone()], ..Default::default() };
    let found = session.client()?.call(SearchVulnerabilities { query }).await?;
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
    line("status", record.status.as_str());
    line("also", &record.aliases.join(", "));
    line("about", &record.upstream.join(", "));
    line("published", &text::time_or(record.published, ""));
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
    choice: &QueryByVulnerabilityQuery,
    output: &ListOutput,
) -> Result<(), Failure> {
    let client = session.client()?;
    let (mut rows, mut page) = (Vec::new(), Some(1));
    let mut looked_at = LookedAt::default();
    let mut warnings = BTreeSet::new();
    while page.is_some() {
        let vulnerability_id = id.map(str::to_owned);
        let query = QueryByVulnerabilityQuery {
            vulnerability_id,
            page,
            include_suppressed: Some(true),
            ..choice.clone()
        };
        let found = client.call(QueryImagesByVulnerability { query }).await;
        let found = found.map_err(|error| for_teams(error.into(), id))?;
        rows.extend(found.images);
        warnings.extend(found.warnings);
        page = next_page(&found.next_page)?;

        // A later page does not make up for the images that an earlier page lacked.
        if looked_at.indexed >= looked_at.images {
            looked_at = found.looked_at;
        }
    }
    let columns: [Column<VulnerableImage>; 8] = [
        column("TAG", |row| {
            let first = row.image.tag_history.first().map(|tag| tag.full_tag.as_str());
            let tag = row.image.kedge_name.as_deref().or(first);
            tag.map_or_else(|| row.image.image_digest.to_string(), str::to_owned).into()
        }),
        column("DIGEST", |row| row.image.image_digest.short().into()),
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
            // Different statuses follow the order of the packages.
            let mut states: Vec<&str> = row.affected_packages.iter().map(status).collect();
            if states.iter().all(|state| *state == states[0]) {
                states.truncate(1);
            }
            states.join(", ").into()
        }),
    ];
    list_images(session, output, "VulnerableImageList", &rows, columns.into())?;
    if rows.is_empty() {
        session.ui.note(&match id {
            Some(id) if is_unknown(&client, id).await => {
                format!(
                    "no feed has a record of {id}, so no image was checked for it; check the ID"
                )
            }
            _ if looked_at.indexed < looked_at.images => {
                "no matching image was found, but the search is incomplete".to_owned()
            }
            Some(id) => format!("{id} was not found in any analyzed image"),
            None => "no analyzed image has a known exploited vulnerability".to_owned(),
        });
    }
    report_index_coverage(session, looked_at);
    for warning in &warnings {
        session.ui.warn(warning);
    }
    Ok(())
}

/// Lists images, and marks those that are not current. Scripts read the columns, so only a terminal
/// gets another one.
pub(crate) fn list_images(
    session: &Session,
    output: &ListOutput,
    kind: &str,
    rows: &[VulnerableImage],
    mut columns: Vec<Column<VulnerableImage>>,
) -> Result<(), Failure> {
    let older: Vec<_> = rows.iter().filter(|row| row.current == Some(false)).collect();
    if !older.is_empty() && session.out.terminal && output.is_plain() {
        columns.push(whole("BUILD", |row| {
            if row.current == Some(false) {
                Cell::toned("older", Tone::Dim)
            } else {
                "current".into()
            }
        }));
    }
    output.list(session.out, kind, rows, &columns)?;

    if !older.is_empty() && output.has_table() {
        let mut digests: Vec<String> =
            older.iter().take(ASSETS_SHOWN).map(|row| row.image.image_digest.short()).collect();
        let more = older.len() - digests.len();
        digests.extend((more > 0).then(|| format!("and {more} more")));

        let builds = text::count(older.len(), "older build");
        session.ui.note(&format!(
            "includes {builds} that 'finding list' shows only with --assets all: {}",
            digests.join(", ")
        ));
    }
    Ok(())
}

/// Suggests the equivalent command to a user whose role is limited to teams.
fn for_teams(failure: Failure, id: Option<&str>) -> Failure {
    if !failure.message.contains(LIMITED_TO_TEAMS) {
        return failure;
    }

    let filter = id.map_or_else(
        || "--exploited".to_owned(),
        |id| format!("--vulnerability {}", text::shell(id)),
    );
    failure.hint(format!("search your teams with 'kedgectl finding list {filter} --group asset'"))
}

/// Returns true if the node confirms that no feed has a record of the ID.
async fn is_unknown(client: &Client, id: &str) -> bool {
    let query = SearchVulnerabilitiesQuery { id: vec![id.to_owned()], ..Default::default() };
    let found = client.call(SearchVulnerabilities { query }).await;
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

pub(crate) fn verdict(action: Option<VerdictAction>) -> Cell {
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
        wide("PUBLISHED", |row| text::time_or(row.published, "").into()),
        wide("AFFECTED", |row| {
            row.affected.iter().map(affected).collect::<Vec<_>>().join(" | ").into()
        }),
    ]
}
