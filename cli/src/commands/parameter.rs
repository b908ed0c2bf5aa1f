//! `kedgectl system parameter`: a small cluster-wide key-value store.

use crate::Session;
use crate::exit::Failure;
use crate::input;
use crate::output::list::{Column, ListOutput, column};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::parameters::{
    DeleteParameter, GetParameter, ListParameters, ListParametersQuery, PARAMETER_BYTES_MAX,
    Parameter, PutParameter,
};
use kedge_client::Request;
use std::path::PathBuf;

/// Manage cluster-wide key-value parameters
#[derive(Debug, Subcommand)]
pub(crate) enum ParameterCommand {
    /// Print a parameter's value
    Get(GetArgs),
    Set(SetArgs),
    /// List parameter names and versions
    List(ListArgs),
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Parameter name
    name: String,
    /// Also print the version to standard error
    #[arg(long)]
    version: bool,
}

/// Set a parameter, optionally with compare-and-set
#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// Parameter name
    name: String,
    /// Value to set
    #[arg(required_unless_present = "file")]
    value: Option<String>,
    /// Read the value from a file, or - for standard input
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    file: Option<PathBuf>,
    /// Set only if the parameter has this version
    #[arg(long, value_name = "VERSION", value_parser = clap::value_parser!(u64).range(1..))]
    if_version: Option<u64>,
    /// Set only if the parameter does not exist
    #[arg(long, conflicts_with = "if_version")]
    if_absent: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List only names with this prefix
    #[arg(value_name = "PREFIX")]
    prefix: Option<String>,
    /// Maximum number of results
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
}

/// Delete a parameter
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Parameter name
    name: String,
    /// Delete only if the parameter has this version
    #[arg(long, value_name = "VERSION", value_parser = clap::value_parser!(u64).range(1..))]
    if_version: Option<u64>,
}

fn with_condition(request: Request, if_version: Option<u64>, if_absent: bool) -> Request {
    match if_version {
        Some(version) => request.with_header("if-match", format!("\"{version}\"")),
        None if if_absent => request.with_header("if-none-match", "*".to_owned()),
        None => request,
    }
}

pub(crate) async fn run(session: &Session, command: ParameterCommand) -> Result<(), Failure> {
    match command {
        ParameterCommand::Get(args) => get(session, &args).await,
        ParameterCommand::Set(args) => set(session, args).await,
        ParameterCommand::List(args) => list(session, args).await,
        ParameterCommand::Delete(args) => delete(session, &args).await,
    }
}

async fn get(session: &Session, args: &GetArgs) -> Result<(), Failure> {
    let request = Request::new(GetParameter { name: args.name.clone() });
    let response = session.client()?.fetch(request).await?;
    session.out.print(&response.bytes)?;
    if session.out.terminal && !response.bytes.ends_with(b"\n") {
        session.out.print(b"\n")?;
    }
    if args.version {
        let tag = response.headers.get("etag").and_then(|tag| tag.to_str().ok());
        session.ui.note(&format!("version {}", tag.unwrap_or("unknown").trim_matches('"')));
    }
    Ok(())
}

async fn set(session: &Session, args: SetArgs) -> Result<(), Failure> {
    let value = match (args.value, &args.file) {
        (Some(value), _) => value.into_bytes(),
        (None, Some(file)) => input::text(file)?,
        (None, None) => return Err(Failure::usage("pass a value or --file")),
    };
    if value.len() > PARAMETER_BYTES_MAX {
        return Err(Failure::usage(format!(
            "the value is {} bytes (limit: {PARAMETER_BYTES_MAX})",
            value.len()
        )));
    }
    let request =
        Request::new(PutParameter { name: args.name }).with_body("application/octet-stream", value);
    let request = with_condition(request, args.if_version, args.if_absent);
    let client = session.client()?;
    let stored: Parameter = client.json(&client.fetch(request).await?.bytes)?;
    let facts = vec![
        ("name", stored.name.as_str().into()),
        ("version", stored.version.to_string().into()),
        ("bytes", stored.bytes.to_string().into()),
    ];
    args.output.object(session.out, "Parameter", &stored, facts)
}

async fn list(session: &Session, args: ListArgs) -> Result<(), Failure> {
    let query = ListParametersQuery { prefix: args.prefix, limit: Some(args.limit), after: None };
    let list = session.client()?.call(ListParameters { query }).await?;
    args.output.list(session.out, "ParameterList", &list.parameters, &columns())?;
    if list.next.is_some() {
        session.ui.note("more parameters are available; use a longer PREFIX");
    }
    Ok(())
}

async fn delete(session: &Session, args: &DeleteArgs) -> Result<(), Failure> {
    session.confirm(&format!("remove the parameter {}?", args.name))?;
    let request = Request::new(DeleteParameter { name: args.name.clone() });
    session.client()?.fetch(with_condition(request, args.if_version, false)).await?;
    session.ui.note(&format!("removed parameter {}", args.name));
    Ok(())
}

fn columns() -> [Column<Parameter>; 4] {
    [
        column("NAME", |row| row.name.as_str().into()),
        column("VERSION", |row| row.version.to_string().into()),
        column("BYTES", |row| row.bytes.to_string().into()),
        column("UPDATED", |row| text::age(row.last_updated).into()),
    ]
}
