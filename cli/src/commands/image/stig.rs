//! `image stig`: manages the STIG profile results that the `stig` policy gate evaluates.

use super::digest;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column};
use crate::parts::Parts;
use crate::{input, text};
use clap::{Args, Subcommand};
use kedge_api::anchore::stigs::{
    DeleteImageStig, GetImageStig, ListImageStig, PostImageStig, StigMetadataResponse,
};
use kedge_client::Request;
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(crate) enum StigCommand {
    /// Upload a result in HDF JSON, as produced by InSpec or MITRE SAF
    Add(AddArgs),
    /// List the results of an image
    List(ListArgs),
    /// Print a result as it was uploaded
    Get(OneArgs),
    /// Remove a result
    Delete(OneArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Image tag or digest
    image: String,
    /// Result file, or - for standard input
    file: PathBuf,
    /// Profile name, as referenced in policies
    #[arg(long, value_name = "NAME")]
    profile: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Image tag or digest
    image: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct OneArgs {
    /// Image tag or digest
    image: String,
    /// Result ID
    id: String,
}

pub(crate) async fn run(session: &Session, command: StigCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        StigCommand::Add(args) => add(session, args).await?,
        StigCommand::List(args) => {
            let image_digest = digest(session, &client, &args.image).await?;
            let list = client.call(ListImageStig { image_digest }).await?;
            args.output.list(session.out, "STIGMetadataResponseList", &list.items, &columns())?;
        }
        StigCommand::Get(args) => {
            let image_digest = digest(session, &client, &args.image).await?;
            let operation = GetImageStig { image_digest, evaluation_uuid: args.id };
            session.out.print(&client.bytes(operation).await?)?;
        }
        StigCommand::Delete(args) => {
            let image_digest = digest(session, &client, &args.image).await?;
            session.confirm(&format!("remove the STIG result {}?", args.id))?;
            client.send(DeleteImageStig { image_digest, evaluation_uuid: args.id.clone() }).await?;
            session.ui.note(&format!("removed STIG result {}", args.id));
        }
    }
    Ok(Exit::Ok)
}

async fn add(session: &Session, args: AddArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let image_digest = digest(session, &client, &args.image).await?;
    let mut parts = Parts::new()?;
    parts.put("stig_profile", Some(args.profile.into_bytes()));
    parts.put("file", Some(input::text(&args.file)?));
    let (media_type, bytes) = parts.finish();
    let request = Request::new(PostImageStig { image_digest }).with_body(&media_type, bytes);
    let added: StigMetadataResponse = client.json(&client.fetch(request).await?.bytes)?;
    let facts = vec![
        ("id", added.evaluation_uuid.as_str().into()),
        ("profile", added.stig_profile.as_str().into()),
        ("passed", added.kedge_passed.to_string().into()),
        ("failed", added.kedge_failed.to_string().into()),
        ("other", added.kedge_other.to_string().into()),
    ];
    args.output.object(session.out, "STIGMetadataResponse", &added, facts)
}

fn columns() -> [Column<StigMetadataResponse>; 6] {
    [
        column("ID", |row| row.evaluation_uuid.as_str().into()),
        column("PROFILE", |row| row.stig_profile.as_str().into()),
        column("PASSED", |row| row.kedge_passed.to_string().into()),
        column("FAILED", |row| row.kedge_failed.to_string().into()),
        column("OTHER", |row| row.kedge_other.to_string().into()),
        column("ADDED", |row| text::age(row.uploaded_at).into()),
    ]
}
