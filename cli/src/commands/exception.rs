//! `kedgectl exception`: accepted risks, each with a reason, an owner and an optional expiry.

use crate::Session;
use crate::commands::vuln::list_images;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, spare, whole, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::exceptions::{
    DeleteException, Exception, ExceptionRequest, ExceptionSubject, ListExceptions,
    PreviewException, PutException,
};
use kedge_api::kedge::search::VulnerableImage;
use kedge_artifact::time::Timestamp;

const NOTES: &str = "\
Until an exception expires, its findings are excluded from 'image vuln' and from policy verdicts.
They remain visible in 'image explain'.";

/// Manage exceptions, which suppress findings as accepted risks
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum ExceptionCommand {
    /// Add an exception, or replace the one with the same vulnerability and scope
    #[command(after_help = NOTES)]
    Add(AddArgs),
    /// List exceptions, soonest expiry first
    List(ListOutput),
    /// Delete an exception, which restores its findings
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Vulnerability ID or alias
    vulnerability: String,
    /// Apply only to this package URL; omit the version to match all versions
    #[arg(long, value_name = "PURL")]
    package: Option<String>,
    /// Apply only to this image
    #[arg(long, value_name = "DIGEST", conflicts_with = "repository")]
    image: Option<String>,
    /// Apply only to images with a tag in this repository
    #[arg(long, value_name = "REGISTRY/REPOSITORY")]
    repository: Option<String>,
    /// Reason for accepting the risk
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Owner, a person or team (default: you)
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Expiry: 30d, 2030-06-30 or an RFC 3339 time (default: never)
    #[arg(long, alias = "until", value_name = "TIME", value_parser = expiry)]
    expires: Option<String>,
    /// List the affected images without adding the exception
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Exception ID, as shown by 'exception list'
    id: String,
}

/// Validates the expiry while the arguments are parsed, so that `--dry-run` fails like the real run.
pub(crate) fn expiry(argument: &str) -> Result<String, String> {
    let time = text::until(argument)?;
    match time.parse::<Timestamp>() {
        Ok(at) if at > text::now() => Ok(time),
        Ok(_) => Err(format!("{time} is in the past; pass a future time, such as 30d")),
        Err(_) => Err(format!("'{argument}' is too far in the future")),
    }
}

pub(crate) async fn run(session: &Session, command: ExceptionCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        ExceptionCommand::Add(args) => add(session, args).await?,
        ExceptionCommand::List(output) => {
            let list = client.call(ListExceptions {}).await?;
            output.list(session.out, "ExceptionList", &list.exceptions, &columns())?;
        }
        ExceptionCommand::Delete(args) => {
            client.send(DeleteException { id: args.id.clone() }).await?;
            session.ui.note(&format!("deleted exception {}", args.id));
        }
    }
    Ok(Exit::Ok)
}

async fn add(session: &Session, args: AddArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let subject = ExceptionSubject {
        vulnerability: args.vulnerability,
        package: args.package,
        image: args.image,
        repository: args.repository,
    };
    if args.dry_run {
        let found = client.call(PreviewException { body: subject }).await?;
        let mut columns = vec![
            column("IMAGE", |found: &VulnerableImage| {
                let tag = found.image.tag_history.first().map(|tag| tag.full_tag.as_str());
                tag.map_or_else(|| found.image.image_digest.to_string(), str::to_owned).into()
            }),
            column("PACKAGES", |found| {
                let names = found.affected_packages.iter();
                let names: Vec<String> =
                    names.map(|it| format!("{} {}", it.name, it.version)).collect();
                names.join(", ").into()
            }),
            wide("IMAGE DIGEST", |found| found.image.image_digest.to_string().into()),
        ];
        // The builds of one tag differ only in their digests.
        if session.out.terminal && args.output.is_plain() {
            columns.insert(1, whole("DIGEST", |found| found.image.image_digest.short().into()));
        }
        list_images(session, &args.output, "ExceptionPreview", &found.images, columns)?;

        if !found.sources.is_empty() {
            let (count, names) = (found.sources.len(), found.sources.join(", "));
            session.ui.note(&format!("affected sources and SBOMs: {count} ({names})"));
        }
        for warning in &found.warnings {
            session.ui.warn(warning);
        }
        if found.images.is_empty() && found.sources.is_empty() && found.warnings.is_empty() {
            session.ui.note("the exception would not match any current findings");
        }
        return Ok(());
    }
    let (reason, owner, expires_at) = (args.reason, args.owner, args.expires);
    let body = ExceptionRequest { subject, reason, owner, expires_at };
    let made = client.call(PutException { body }).await?;
    if made.subject.image.is_some() || made.subject.repository.is_some() {
        // The exception is already stored, so a failed preview must not fail the command.
        let preview = client.call(PreviewException { body: made.subject.clone() }).await;
        for warning in preview.map(|it| it.warnings).unwrap_or_default() {
            session.ui.warn(&warning);
        }
    }
    let facts = vec![
        ("id", made.id.as_str().into()),
        ("vulnerability", made.subject.vulnerability.as_str().into()),
        ("owner", made.owner.as_str().into()),
        ("expires", text::time_or(made.expires_at, "never").into()),
    ];
    args.output.object(session.out, "Exception", &made, facts)
}

fn scope(subject: &ExceptionSubject) -> String {
    let named = subject.image.as_ref().or(subject.repository.as_ref());
    named.cloned().unwrap_or_else(|| "all images".to_owned())
}

fn columns() -> [Column<Exception>; 8] {
    [
        column("ID", |row| row.id.as_str().into()),
        whole("VULNERABILITY", |row| row.subject.vulnerability.as_str().into()),
        column("PACKAGE", |row| row.subject.package.as_deref().unwrap_or("any").into()),
        column("SCOPE", |row| scope(&row.subject).into()),
        column("EXPIRES", |row| match (&row.expires_at, row.active) {
            (None, _) => "never".into(),
            (Some(end), true) => end.to_string().into(),
            (Some(_), false) => Cell::toned("expired", Tone::Dim),
        }),
        spare("OWNER", |row| row.owner.as_str().into()),
        wide("REASON", |row| row.reason.as_str().into()),
        wide("CREATED", |row| text::age(row.created_at).into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_is_a_future_time() {
        let at: Timestamp = expiry("721h").unwrap().parse().unwrap();
        assert_eq!(at.days_since(text::now()), 30);
        assert_eq!(expiry("2999-01-31").unwrap(), "2999-01-31T00:00:00Z");
        for bad in ["soon", "0d", "2001-01-01", "99999999999d"] {
            assert!(expiry(bad).is_err(), "{bad}");
        }
    }
}
