//! `kedgectl team`: teams, and the rules that assign assets to them.

mod members;
mod rule;

use crate::Session;
use crate::commands::notification::recipients::{Recipients, WithNames, with_names};
use crate::commands::scan::severity;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, whole, wraps};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::teams::{DeleteTeam, ListTeams, PutTeam, Team, TeamSettings};
use kedge_artifact::advisory::SeverityRank;
use kedge_client::Client;

/// Manage teams and the rules that assign assets to them
#[derive(Debug, Subcommand)]
pub(crate) enum TeamCommand {
    /// List teams with their number of current assets
    List(ListOutput),
    /// Set a team's description and notifications; omitted settings are unchanged
    Set(SetArgs),
    /// Delete the settings of a team that no rule names
    Delete {
        /// Team name
        name: String,
    },
    #[command(subcommand, visible_alias = "rules")]
    Rule(rule::RuleCommand),
    /// Grant a user or user group a role that is limited to a team's assets
    Grant(members::GrantArgs),
    /// Revoke a role in a team
    Revoke(members::RoleArgs),
    /// List the users and user groups that have a role in a team
    Members(members::MembersArgs),
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// Team name
    name: String,
    /// Description of the team
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    recipients: Recipients,
    /// Send only new findings of this severity or higher, and exploited ones (default: high)
    #[arg(long, value_name = "SEVERITY", value_parser = severity)]
    min_severity: Option<SeverityRank>,
}

pub(crate) async fn run(session: &Session, command: TeamCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        TeamCommand::List(output) => list(session, &client, &output).await?,
        TeamCommand::Set(args) => set(session, &client, args).await?,
        TeamCommand::Delete { name } => {
            session.confirm(&format!("delete team {name}?"))?;
            client.send(DeleteTeam { name: name.clone() }).await?;
            session.ui.note(&format!("deleted team {name}"));
        }
        TeamCommand::Rule(command) => rule::run(session, &client, command).await?,
        TeamCommand::Grant(args) => members::grant(session, &client, args).await?,
        TeamCommand::Revoke(args) => members::revoke(session, &client, args).await?,
        TeamCommand::Members(args) => members::list(session, &client, args).await?,
    }
    Ok(Exit::Ok)
}

async fn list(session: &Session, client: &Client, output: &ListOutput) -> Result<(), Failure> {
    let list = client.call(ListTeams {}).await?;
    let rows = with_names(session, list.teams.clone(), |team| &team.endpoints).await;
    output.list_in(session.out, "TeamList", &list, &rows, &columns())?;
    if list.unassigned_count > 0 {
        let count = text::count_u64(list.unassigned_count, "current asset");
        session.ui.note(&format!("{count} without a team; see 'kedgectl team rule add --help'"));
    }
    for warning in &list.warnings {
        session.ui.warn(warning);
    }
    Ok(())
}

async fn set(session: &Session, client: &Client, args: SetArgs) -> Result<(), Failure> {
    let SetArgs { name, description, recipients, min_severity } = args;
    let teams = client.call(ListTeams {}).await?.teams;
    let known = teams.into_iter().find(|team| team.name == name).unwrap_or_default();
    let min_severity = min_severity.map_or(known.min_severity, |rank| rank.as_str().to_owned());
    let body = TeamSettings {
        description: description.unwrap_or(known.description),
        endpoints: recipients.or(known.endpoints),
        min_severity: Some(min_severity).filter(|name| !name.is_empty()),
    };
    client.send(PutTeam { name: name.clone(), body }).await?;
    session.ui.note(&format!("saved team {name}"));
    if known.asset_count == 0 {
        session
            .ui
            .note("the team has no current assets; assign some with 'kedgectl team rule add'");
    }
    Ok(())
}

fn columns() -> [Column<WithNames<Team>>; 5] {
    [
        whole("TEAM", |row| row.item.name.as_str().into()),
        whole("ASSETS", |row| row.item.asset_count.to_string().into()),
        wraps("NOTIFIES", |row| row.endpoint_names.join(", ").into()),
        whole("MIN SEVERITY", |row| row.item.min_severity.as_str().into()),
        column("DESCRIPTION", |row| row.item.description.as_str().into()),
    ]
}
