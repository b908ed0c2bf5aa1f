//! `kedgectl finding`: lists and triages the findings of all images, sources and uploaded SBOMs.

mod bulk;
mod columns;
pub(crate) mod filters;
pub(crate) mod other_assets;
mod settings;
mod summary;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::ListOutput;
use clap::{Args, Subcommand};
use filters::{Filters, Layout};
use kedge_api::kedge::finding_list::{
    FINDING_PAGE_MAX, FindingGrouping, FindingPage, ListFindings, ListFindingsQuery,
};
use kedge_api::kedge::triage::ListViews;
use kedge_client::Client;

/// List and triage the findings of all images, sources and uploaded SBOMs
#[derive(Debug, Subcommand)]
pub(crate) enum FindingCommand {
    /// List findings by vulnerability, upgrade, asset or team, highest priority first
    List(Box<ListArgs>),
    /// Accept the risk of the selected findings; without --expires, the acceptance never expires
    Accept(Box<bulk::AcceptArgs>),
    /// Mark the selected findings as not affected
    NotAffected(Box<bulk::NotAffectedArgs>),
    /// Assign the selected findings
    Assign(Box<bulk::AssignArgs>),
    /// Create one ticket for the selected findings
    Ticket(Box<bulk::TicketArgs>),
    /// Send each team a message about its share of the selected findings
    Notify(Box<bulk::NotifyArgs>),
    /// Show or change the remediation targets and the approval setting
    Settings(settings::SettingsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    layout: Layout,
    /// Maximum number of rows
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
    #[command(flatten)]
    filters: Filters,
}

pub(crate) async fn run(session: &Session, command: FindingCommand) -> Result<Exit, Failure> {
    match command {
        FindingCommand::List(args) => list(session, *args).await?,
        FindingCommand::Accept(args) => bulk::decide(session, (*args).into()).await?,
        FindingCommand::NotAffected(args) => bulk::decide(session, (*args).into()).await?,
        FindingCommand::Assign(args) => bulk::decide(session, (*args).into()).await?,
        FindingCommand::Ticket(args) => bulk::decide(session, (*args).into()).await?,
        FindingCommand::Notify(args) => bulk::notify(session, *args).await?,
        FindingCommand::Settings(args) => settings::run(session, &args).await?,
    }
    Ok(Exit::Ok)
}

async fn list(session: &Session, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { layout: Layout { group, sort }, limit, output, filters } = args;
    let client = session.client()?;
    let mut query = filters.resolve(session, &client).await?;
    // The node applies the view, but the columns and totals also depend on it.
    let saved = saved_query(&client, query.view.as_deref()).await?;
    let group = group.or(saved.group).unwrap_or(FindingGrouping::Vulnerability);
    if query.state.is_empty() {
        query.state = saved.state;
    }
    query.vulnerability = query.vulnerability.or(saved.vulnerability);
    (query.group, query.sort) = (Some(group), sort);
    let page = fetch(&client, &query, limit as usize).await?;
    output.list_in(session.out, "FindingList", &page, &page.rows, &columns::of(group))?;
    summary::report(session.ui, &query, &page);
    Ok(())
}

/// Returns an empty query for an unknown view, which the request for findings then reports.
async fn saved_query(client: &Client, name: Option<&str>) -> Result<ListFindingsQuery, Failure> {
    let Some(name) = name else { return Ok(ListFindingsQuery::default()) };
    let views = client.call(ListViews {}).await?.views;
    let filter = views.iter().find(|view| view.name == name).map_or("", |view| &view.filter);
    ListFindingsQuery::from_filter(filter).map_err(|error| {
        Failure::error(format!("failed to parse saved view '{name}': {error}"))
            .hint("if kedgectl is older than the node, upgrade kedgectl")
    })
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
        let names_object =
            [&query.asset, &query.view, &query.application, &query.base, &query.absent_from]
                .iter()
                .any(|name| name.is_some());
        match failure.exit == Exit::NotFound && !names_object {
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
