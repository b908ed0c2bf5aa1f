//! `kedgectl context`: saved nodes.

use crate::Session;
use crate::context::Config;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, wide};
use crate::output::table::{Cell, Tone};
use clap::{Args, Subcommand};
use serde::Serialize;

/// Manage contexts (saved node URLs and credentials)
#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// List contexts
    List(ListOutput),
    /// Switch to a context
    Use(NameArgs),
    /// Remove a context and its saved credentials
    Delete(NameArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Context name
    name: String,
}

#[derive(Serialize)]
struct Row {
    name: String,
    current: bool,
    url: String,
    username: Option<String>,
    account: Option<String>,
    has_password: bool,
}

pub(crate) async fn run(session: &Session, command: ContextCommand) -> Result<Exit, Failure> {
    let mut config = Config::load()?;
    match command {
        ContextCommand::List(output) => list(session, &config, &output)?,
        ContextCommand::Use(args) => {
            require(&config, &args.name)?;
            config.current = Some(args.name.clone());
            config.save()?;
            session.ui.note(&format!("switched to context '{}'", args.name));
        }
        ContextCommand::Delete(args) => {
            require(&config, &args.name)?;
            if let Some(context) = config.contexts.remove(&args.name) {
                super::login::end_session(session, &context).await;
            }
            if config.current.as_ref() == Some(&args.name) {
                config.current = None;
            }
            config.save()?;
            session.ui.note(&format!("removed context '{}'", args.name));
        }
    }
    Ok(Exit::Ok)
}

fn require(config: &Config, name: &str) -> Result<(), Failure> {
    if config.contexts.contains_key(name) {
        return Ok(());
    }
    let names: Vec<&str> = config.contexts.keys().map(String::as_str).collect();
    Err(Failure::not_found(format!("context '{name}' not found"))
        .hint(format!("available contexts: {}", names.join(", "))))
}

fn list(session: &Session, config: &Config, output: &ListOutput) -> Result<(), Failure> {
    if let Ok(path) = Config::path()
        && Config::is_exposed(&path)
    {
        session.ui.warn(&format!(
            "{} is readable by other users; restrict it with chmod 600",
            path.display()
        ));
    }
    let rows: Vec<Row> = config
        .contexts
        .iter()
        .map(|(name, context)| Row {
            name: name.clone(),
            current: config.current.as_ref() == Some(name),
            url: context.url.clone(),
            username: context.username.clone(),
            account: context.account.clone(),
            has_password: context.password.is_some(),
        })
        .collect();
    let columns = [
        column("NAME", |row: &Row| row.name.as_str().into()),
        column(
            "CURRENT",
            |row: &Row| {
                if row.current { Cell::toned("*", Tone::Good) } else { "".into() }
            },
        ),
        column("URL", |row: &Row| row.url.as_str().into()),
        column("USER", |row: &Row| row.username.clone().unwrap_or_default().into()),
        wide("ACCOUNT", |row: &Row| row.account.clone().unwrap_or_default().into()),
        wide("LOGIN", |row: &Row| if row.has_password { "saved".into() } else { "".into() }),
    ];
    output.list(session.out, "ContextList", &rows, &columns)
}
