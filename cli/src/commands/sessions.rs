//! `kedgectl session`.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, wide};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::sessions::{EndOneSession, ListSessions, SessionReport, SessionsQuery};

/// Manage browser sessions
#[derive(Debug, Subcommand)]
pub(crate) enum SessionCommand {
    /// List a user's active sessions
    List(ListArgs),
    /// End a session
    End(EndArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Username (default: you)
    username: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct EndArgs {
    /// Session ID, as shown by 'session list'
    id: String,
    /// User who owns the session (default: you)
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
}

pub(crate) async fn run(session: &Session, command: SessionCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        SessionCommand::List(args) => {
            let query = SessionsQuery { username: args.username };
            let list = client.call(ListSessions { query }).await?;
            let columns = [
                column("ID", |row: &SessionReport| row.id.as_str().into()),
                column("ADDRESS", |row: &SessionReport| row.address.as_str().into()),
                column("LAST USED", |row: &SessionReport| text::age(row.last_used_at).into()),
                column("BROWSER", |row: &SessionReport| row.user_agent.as_str().into()),
                wide("BEGAN", |row: &SessionReport| text::age(row.created_at).into()),
            ];
            args.output.list(session.out, "SessionList", &list.sessions, &columns)?;
        }
        SessionCommand::End(args) => {
            let query = SessionsQuery { username: args.username };
            client.send(EndOneSession { session_id: args.id, query }).await?;
            session.ui.note("ended the session");
        }
    }
    Ok(Exit::Ok)
}
