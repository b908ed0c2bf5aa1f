//! `kedgectl view`: named findings filters that the whole account shares.

use crate::Session;
use crate::commands::finding::filters::{Filters, Layout, not_blank};
use crate::commands::notification::recipients::{Recipients, WithNames, with_names};
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, spare, whole, wide, wraps};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::finding_list::ListFindingsQuery;
use kedge_api::kedge::triage::{DeleteView, ListViews, PutView, SavedView, ViewRequest};
use kedge_client::Client;

/// Manage saved views of findings
#[derive(Debug, Subcommand)]
pub(crate) enum ViewCommand {
    /// List saved views
    List(ListOutput),
    /// Save filters as a view, or replace the filters of a view
    Save(Box<SaveArgs>),
    /// Delete a saved view
    Delete {
        /// View name
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    /// View name
    #[arg(value_parser = not_blank)]
    name: String,
    #[command(flatten)]
    recipients: Recipients,
    #[command(flatten)]
    layout: Layout,
    #[command(flatten)]
    filters: Filters,
}

pub(crate) async fn run(session: &Session, command: ViewCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        ViewCommand::List(output) => {
            let views = client.call(ListViews {}).await?.views;
            let rows = with_names(session, views, |view| &view.endpoints).await;
            output.list(session.out, "ViewList", &rows, &columns())?;
        }
        ViewCommand::Save(args) => save(session, &client, *args).await?,
        ViewCommand::Delete { name } => {
            session.confirm(&format!("delete view {name} for all users of the account?"))?;
            client.send(DeleteView { name: name.clone() }).await?;
            session.ui.note(&format!("deleted view {name}"));
        }
    }
    Ok(Exit::Ok)
}

async fn save(session: &Session, client: &Client, args: SaveArgs) -> Result<(), Failure> {
    let SaveArgs { name, recipients, layout: Layout { group, sort }, filters } = args;
    let query = ListFindingsQuery { group, sort, ..filters.resolve(session, client).await? };
    let known = client.call(ListViews {}).await?.views.into_iter().find(|view| view.name == name);
    let verb = if known.is_some() { "replaced" } else { "saved" };
    let endpoints = recipients.or(known.map(|view| view.endpoints).unwrap_or_default());
    let body = ViewRequest { filter: query.to_filter(), endpoints };
    let saved = client.call(PutView { name, body }).await?;
    let name = text::shell(&saved.name);
    session
        .ui
        .note(&format!("{verb} view {name}; list it with: kedgectl finding list --view {name}"));
    if !saved.endpoints.is_empty() {
        let count = text::count(saved.endpoints.len(), "notification endpoint");
        session.ui.note(&format!("its new findings are sent to {count}"));
    }
    Ok(())
}

fn columns() -> [Column<WithNames<SavedView>>; 5] {
    [
        whole("NAME", |row| row.item.name.as_str().into()),
        wraps("FILTER", |row| {
            let pairs = url::form_urlencoded::parse(row.item.filter.as_bytes());
            let words = pairs.map(|(name, value)| format!("{name}={value}"));
            words.collect::<Vec<_>>().join(" ").into()
        }),
        wraps("NOTIFIES", |row| row.endpoint_names.join(", ").into()),
        spare("UPDATED BY", |row| row.item.updated_by.as_str().into()),
        wide("UPDATED", |row| row.item.updated_at.to_string().into()),
    ]
}
