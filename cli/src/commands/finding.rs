//! `kedgectl finding`: lists the findings of all images, sources and uploaded SBOMs on a node.

mod columns;
pub(crate) mod other_assets;
mod summary;

use crate::Session;
use crate::commands::image;
use crate::commands::scan::severity;
use crate::exit::{Exit, Failure};
use crate::output::list::ListOutput;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use clap::{ArgAction, Args, Subcommand};
use kedge_api::kedge::finding_list::{
    ALL_STATES, AssetKind, AssetScope, FINDING_PAGE_MAX, FindingGrouping, FindingOrder,
    FindingPage, ListFindings, ListFindingsQuery,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_client::Client;
use serde::de::DeserializeOwned;

/// List the findings of all images, sources and uploaded SBOMs
#[derive(Debug, Subcommand)]
pub(crate) enum FindingCommand {
    /// List findings by vulnerability, upgrade or asset, highest priority first
    List(Box<ListArgs>),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Search text, as for --text; a complete CVE or GHSA ID is used as --vulnerability
    #[arg(value_name = "TEXT", conflicts_with = "text")]
    search: Option<String>,
    /// Group the findings into one row for each of these units
    #[arg(long, value_name = "UNIT", default_value = "vulnerability", value_parser = choice::<FindingGrouping>(&["vulnerability", "upgrade", "asset", "finding"]))]
    group: FindingGrouping,
    /// Sort the rows (default: priority)
    #[arg(long, value_name = "ORDER", value_parser = choice::<FindingOrder>(&["priority", "severity", "epss", "findings", "name"]))]
    sort: Option<FindingOrder>,
    /// Maximum number of rows
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
    #[command(flatten)]
    findings: FindingFilters,
    #[command(flatten)]
    asset_filters: AssetFilters,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Finding filters")]
struct FindingFilters {
    /// Match any part of a vulnerability ID, alias, package name or asset name
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// Filter by vulnerability ID or alias
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    vulnerability: Option<String>,
    /// Filter by the whole package name
    #[arg(long, value_name = "NAME")]
    package: Option<String>,
    /// Filter by installed package version
    #[arg(long, value_name = "VERSION")]
    package_version: Option<String>,
    /// Filter by package type, such as deb or python
    #[arg(long, value_name = "TYPE")]
    package_type: Option<String>,
    /// Show only these severities
    #[arg(long, value_name = "SEVERITY,…", value_delimiter = ',', value_parser = severity)]
    severity: Vec<SeverityRank>,
    /// Show only this severity or higher, and unrated findings that are exploited or malicious
    #[arg(long, value_name = "SEVERITY", value_parser = severity)]
    min_severity: Option<SeverityRank>,
    /// Show only findings with at least this EPSS score (0 to 1)
    #[arg(long, value_name = "SCORE", value_parser = probability)]
    min_epss: Option<f64>,
    /// Show only known exploited vulnerabilities; =false excludes them
    #[arg(long, aliases = ["kev", "known-exploited"], value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    exploited: Option<bool>,
    /// Show only findings that have a fix; =false excludes them
    #[arg(long, alias = "only-fixed", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    fixable: Option<bool>,
    /// Show findings in these states (default: open)
    #[arg(long, value_name = "STATE,…", value_delimiter = ',', value_parser = ["open", "accepted", "not_affected", "suppressed", ALL_STATES])]
    state: Vec<String>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Asset filters")]
struct AssetFilters {
    /// Show only images that agents report as running; =false excludes them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    running: Option<bool>,
    /// Show only images that run in this cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Show only images that run in this Kubernetes namespace
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Filter by repository, with or without its host, or by SBOM name; * matches any text
    #[arg(long, value_name = "PATTERN")]
    repository: Option<String>,
    /// Show only one asset: an image tag or digest, or NAME@VERSION or the UUID of a source or SBOM
    #[arg(long, value_name = "ASSET")]
    asset: Option<String>,
    /// Filter by kind of asset
    #[arg(long, value_name = "KIND", value_parser = choice::<AssetKind>(&["image", "source", "sbom"]))]
    kind: Option<AssetKind>,
    /// Select current assets, or include older digests and versions (default: current)
    #[arg(long, value_name = "SCOPE", value_parser = choice::<AssetScope>(&["current", "all"]))]
    assets: Option<AssetScope>,
}

/// Parses one of the JSON names of an API enum.
fn choice<T>(names: &'static [&'static str]) -> impl TypedValueParser<Value = T>
where
    T: DeserializeOwned + Clone + Send + Sync + 'static,
{
    PossibleValuesParser::new(names.iter().copied())
        .try_map(|word| serde_json::from_value::<T>(word.into()))
}

/// Also rejects NaN, which a query cannot encode: the filter would be dropped.
fn probability(text: &str) -> Result<f64, String> {
    let score = text.parse().ok().filter(|score| (0.0..=1.0).contains(score));
    score.ok_or_else(|| "use a number from 0 to 1, such as 0.1 for 10%".to_owned())
}

pub(crate) async fn run(session: &Session, command: FindingCommand) -> Result<Exit, Failure> {
    match command {
        FindingCommand::List(args) => list(session, *args).await?,
    }
    Ok(Exit::Ok)
}

async fn list(session: &Session, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { search, group, sort, limit, output, mut findings, mut asset_filters } = args;
    let client = session.client()?;
    match search.as_deref().and_then(vulnerability_id) {
        Some(id) if findings.vulnerability.is_none() => findings.vulnerability = Some(id),
        _ => findings.text = findings.text.or(search),
    }
    if let Some(name) = asset_filters.asset.as_mut().filter(|name| !is_uuid(name)) {
        *name = match name.contains('@') && !name.contains("@sha256:") {
            true => super::source::id(&client, name).await?,
            false => image::digest(session, &client, name).await?,
        };
    }
    let query = ListFindingsQuery { group: Some(group), sort, ..query(findings, asset_filters) };
    let page = fetch(&client, &query, limit as usize).await?;
    output.list_in(session.out, "FindingList", &page, &page.rows, &columns::of(group))?;
    summary::report(session.ui, &query, &page);
    Ok(())
}

fn query(findings: FindingFilters, assets: AssetFilters) -> ListFindingsQuery {
    let is_all_states = findings.state.iter().any(|state| state == ALL_STATES);
    ListFindingsQuery {
        text: findings.text,
        vulnerability: findings.vulnerability,
        package: findings.package,
        package_version: findings.package_version,
        package_type: findings.package_type,
        severity: findings.severity.iter().map(|rank| rank.as_str().to_owned()).collect(),
        min_severity: findings.min_severity.map(|rank| rank.as_str().to_owned()),
        exploited: findings.exploited,
        min_epss: findings.min_epss,
        fixable: findings.fixable,
        state: if is_all_states { vec![ALL_STATES.to_owned()] } else { findings.state },
        running: assets.running,
        cluster: assets.cluster,
        namespace: assets.namespace,
        repository: assets.repository,
        asset: assets.asset,
        kind: assets.kind,
        assets: assets.assets,
        ..Default::default()
    }
}

/// Requests pages until `limit` rows are read. The counts are those of the first page.
async fn fetch(
    client: &Client,
    query: &ListFindingsQuery,
    limit: usize,
) -> Result<FindingPage, Failure> {
    let request = |offset, row_count: usize| {
        let limit = Some(row_count.min(FINDING_PAGE_MAX));
        client.call(ListFindings { query: ListFindingsQuery { offset, limit, ..query.clone() } })
    };
    let mut all = request(None, limit).await.map_err(|error| {
        let failure = Failure::from(error);
        match failure.exit == Exit::NotFound && query.asset.is_none() {
            true => failure.hint("if the node is older than kedgectl, upgrade the node"),
            false => failure,
        }
    })?;
    while all.next_offset.is_some() && all.rows.len() < limit {
        let mut page = request(all.next_offset, limit - all.rows.len()).await?;
        // Pages are selected by offset, so a change between two requests shifts the rows.
        if (page.row_count, page.states, &page.generation)
            != (all.row_count, all.states, &all.generation)
        {
            page.warnings.push(CHANGED.to_owned());
        }
        page.warnings.retain(|warning| !all.warnings.contains(warning));
        all.warnings.extend(page.warnings);
        all.next_offset = page.next_offset.filter(|_| !page.rows.is_empty());
        all.rows.extend(page.rows);
    }
    Ok(all)
}

const CHANGED: &str = "the findings changed while they were listed, so rows may be missing or \
                       repeated; run the command again";

/// Returns the standard spelling of a complete CVE or GHSA ID.
fn vulnerability_id(text: &str) -> Option<String> {
    let text = text.trim().to_ascii_lowercase();
    let is_number = |part: &str| part.len() >= 4 && part.bytes().all(|b| b.is_ascii_digit());
    let is_block = |part: &str| part.len() == 4 && part.bytes().all(|b| b.is_ascii_alphanumeric());
    match text.split('-').collect::<Vec<_>>()[..] {
        ["cve", year, number] if year.len() == 4 && is_number(year) && is_number(number) => {
            Some(format!("CVE-{year}-{number}"))
        }
        ["ghsa", first, second, third] if [first, second, third].into_iter().all(is_block) => {
            Some(format!("GHSA-{first}-{second}-{third}"))
        }
        _ => None,
    }
}

fn is_uuid(text: &str) -> bool {
    let lengths: Vec<usize> = text.split('-').map(str::len).collect();
    matches!(lengths[..], [8, 4, 4, 4, 12] | [32])
        && text.bytes().all(|b| b == b'-' || b.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_id_is_a_vulnerability() {
        assert_eq!(vulnerability_id(" cve-2021-44228").unwrap(), "CVE-2021-44228");
        assert_eq!(vulnerability_id("ghsa-JFH8-c2jp-5v3q").unwrap(), "GHSA-jfh8-c2jp-5v3q");
        for text in ["", "44228", "CVE-2021", "CVE-2021-44", "GHSA-jfh8", "cve-bin-tool"] {
            assert_eq!(vulnerability_id(text), None, "{text}");
        }
    }
}
