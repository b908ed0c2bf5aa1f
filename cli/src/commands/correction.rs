//! `kedgectl correction`: manages rules that change package metadata before matching.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::corrections::{
    AddCorrection, CORRECTION_TYPE, Correction, CorrectionFieldMatch, CorrectionMatch,
    DeleteCorrectionByUuid, GetCorrections,
};

const NOTES: &str = "\
Fields to match: package, version, purl, cpes, type, location, origin, license, implementation-version,
specification-version. Fields to replace: purl, cpes, package, version. Corrections do not change SBOMs
or package lists.";

/// Correct package names and versions before vulnerability matching
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum CorrectionCommand {
    /// Add a correction
    #[command(after_help = NOTES)]
    Add(AddArgs),
    /// List corrections in the order they are applied
    List(ListOutput),
    /// Delete a correction
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Package type: os, java, npm, python, gem, go, …
    #[arg(long = "type", value_name = "TYPE")]
    kind: String,
    /// Field value that a package must have (repeatable)
    #[arg(long = "match", value_name = "FIELD=VALUE", required = true, value_parser = field)]
    fields: Vec<CorrectionFieldMatch>,
    /// Field value to set (repeatable)
    #[arg(long, value_name = "FIELD=VALUE", required = true, value_parser = field)]
    replace: Vec<CorrectionFieldMatch>,
    /// Reason for the correction
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Correction ID, as shown by 'correction list'
    id: String,
}

fn field(text: &str) -> Result<CorrectionFieldMatch, String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or_else(|| format!("'{text}': expected FIELD=VALUE"))?;
    Ok(CorrectionFieldMatch { field_name: name.to_owned(), field_value: value.to_owned() })
}

pub(crate) async fn run(session: &Session, command: CorrectionCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        CorrectionCommand::Add(args) => {
            let correction = Correction {
                kind: CORRECTION_TYPE.to_owned(),
                description: args.description,
                matches: CorrectionMatch { kind: args.kind, field_matches: args.fields },
                replace: args.replace,
                ..Correction::default()
            };
            let made = client.call(AddCorrection { body: correction }).await?;
            let facts = vec![
                ("id", made.uuid.as_deref().unwrap_or_default().into()),
                ("packages", packages(&made).into()),
                ("replace", pairs(&made.replace).into()),
            ];
            args.output.object(session.out, "Correction", &made, facts)?;
        }
        CorrectionCommand::List(output) => {
            let list = client.call(GetCorrections { query: Default::default() }).await?;
            output.list(session.out, "CorrectionList", &list, &columns())?;
        }
        CorrectionCommand::Delete(args) => {
            client.send(DeleteCorrectionByUuid { uuid: args.id.clone() }).await?;
            session.ui.note(&format!("deleted correction {}", args.id));
        }
    }
    Ok(Exit::Ok)
}

fn pairs(fields: &[CorrectionFieldMatch]) -> String {
    let pairs = fields.iter().map(|it| format!("{}={}", it.field_name, it.field_value));
    pairs.collect::<Vec<_>>().join(", ")
}

fn packages(correction: &Correction) -> String {
    format!("{}: {}", correction.matches.kind, pairs(&correction.matches.field_matches))
}

fn columns() -> [Column<Correction>; 5] {
    [
        column("ID", |row| row.uuid.as_deref().unwrap_or_default().into()),
        column("PACKAGES", |row| packages(row).into()),
        column("REPLACE", |row| pairs(&row.replace).into()),
        column("UPDATED", |row| {
            row.last_updated.as_deref().map(text::ago_text).unwrap_or_default().into()
        }),
        wide("DESCRIPTION", |row| row.description.as_deref().unwrap_or_default().into()),
    ]
}
