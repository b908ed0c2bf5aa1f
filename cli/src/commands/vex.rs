//! `kedgectl vex`: manages VEX documents, which apply to all images of an account.

use crate::Session;
use crate::commands::image::digest;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::output::list::{Column, ListOutput, column, wide};
use crate::text;
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::anchore::annotations::{
    GetImageCyclonedxJson, GetImageCyclonedxXml, GetImageOpenvex,
};
use kedge_api::kedge::vex::{
    AddVexDocument, AddVexQuery, DeleteVexDocument, GetVexDocument, ListVexDocuments,
    UnusableStatements, VexDocument,
};
use kedge_client::Request;
use std::path::PathBuf;

const NOTES: &str = "\
Findings that a document marks as not affected or fixed are excluded from 'image vuln' and from
policy verdicts. They remain visible in 'image explain'.";

/// Manage VEX documents
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum VexCommand {
    /// Add or replace a document
    Add(AddArgs),
    /// List documents
    List(ListOutput),
    /// Print a document
    Get(NameArgs),
    /// Export all VEX statements for an image as one document
    Export(ExportArgs),
    /// Remove a document and stop applying its statements
    Delete(NameArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// VEX document, or - for standard input
    file: PathBuf,
    /// Document name (default: the file name)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Document name
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Image tag or digest
    image: String,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "openvex")]
    format: ExportFormat,
    /// Write to this file instead of standard output
    #[arg(short = 'f', long, value_name = "FILE")]
    file: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ExportFormat {
    Openvex,
    CyclonedxJson,
    CyclonedxXml,
}

pub(crate) async fn run(session: &Session, command: VexCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        VexCommand::Add(args) => add(session, args).await?,
        VexCommand::List(output) => {
            let list = client.call(ListVexDocuments {}).await?;
            output.list(session.out, "VexDocumentList", &list.documents, &columns())?;
        }
        VexCommand::Get(args) => {
            session.out.print(&client.bytes(GetVexDocument { name: args.name }).await?)?
        }
        VexCommand::Export(args) => {
            let image_digest = digest(session, &client, &args.image).await?;
            let document = match args.format {
                ExportFormat::Openvex => client.bytes(GetImageOpenvex { image_digest }).await?,
                ExportFormat::CyclonedxJson => {
                    client.bytes(GetImageCyclonedxJson { image_digest }).await?
                }
                ExportFormat::CyclonedxXml => {
                    client.bytes(GetImageCyclonedxXml { image_digest }).await?
                }
            };
            match args.file {
                Some(path) => {
                    std::fs::write(&path, document)
                        .map_err(|error| Failure::file(&path, &error))?;
                }
                None => session.out.print(&document)?,
            }
        }
        VexCommand::Delete(args) => {
            session.confirm(&format!("remove the VEX document {}?", args.name))?;
            client.send(DeleteVexDocument { name: args.name.clone() }).await?;
            session.ui.note(&format!("removed VEX document {}", args.name));
        }
    }
    Ok(Exit::Ok)
}

async fn add(session: &Session, args: AddArgs) -> Result<(), Failure> {
    let own = args.file.file_name().map(|name| name.to_string_lossy().into_owned());
    let name = args.name.or(own.filter(|name| name != "-"));
    let name = name.ok_or_else(|| Failure::usage("the document needs a name; pass --name"))?;
    let request = Request::new(AddVexDocument { query: AddVexQuery { name } })
        .with_body("application/json", input::text(&args.file)?);
    let client = session.client()?;
    let added: VexDocument = client.json(&client.fetch(request).await?.bytes)?;
    let facts = vec![
        ("name", added.name.as_str().into()),
        ("author", added.author.as_str().into()),
        ("statements", added.statement_count.to_string().into()),
        (
            "usable",
            added.usable_statement_count.map(|count| count.to_string()).unwrap_or_default().into(),
        ),
        ("digest", added.digest.to_string().into()),
    ];
    for UnusableStatements { reason, count, example } in added.unusable_statements.iter().flatten()
    {
        let reason = reason.replace('_', " ");
        let count = text::count_u64(*count, "statement");
        session.ui.warn(&format!("{count} cannot apply to anything: {reason} ('{example}')"));
    }
    super::waiver::warn_if_pending(session.ui, added.pending_approval.as_deref());
    args.output.object(session.out, "VexDocument", &added, facts)
}

fn columns() -> [Column<VexDocument>; 7] {
    [
        column("NAME", |row| row.name.as_str().into()),
        column("AUTHOR", |row| row.author.as_str().into()),
        column("STATEMENTS", |row| row.statement_count.to_string().into()),
        column("USABLE", |row| match row.usable_statement_count {
            Some(count) => count.to_string().into(),
            None => "".into(),
        }),
        column("UPDATED", |row| text::age(row.last_updated).into()),
        wide("BY", |row| row.added_by.as_str().into()),
        wide("DIGEST", |row| row.digest.to_string().into()),
    ]
}
