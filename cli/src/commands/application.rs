//! `kedgectl application`: groups images and sources into application versions and reports on them.

mod export;
mod gates;
mod record;
pub(crate) mod version;

use crate::Session;
use crate::anchorectl;
use crate::commands::image::names::named_digest;
use crate::commands::sbom::SbomFormat;
use crate::commands::source;
use crate::exit::{Exit, Failure};
use crate::output::Spec;
use crate::output::list::{Column, ListOutput, column, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::applications::{
    AddApplication, AddApplicationVersion, Application, ApplicationRequest,
    ApplicationVersionRequest, ArtifactsQuery, DeleteApplication, DeleteApplicationVersion,
    GetApplication, GetApplicationVersion, GetApplicationVersionSbom,
};
use kedge_api::kedge::applications::{
    ComposeVersion, CompositionRequest, GetVersionComposition, GetVersionPackages, GetVersionSbom,
    VersionComposition, VersionMember, VersionPackage, VersionSbomQuery,
};
use kedge_client::Client;
use std::str::FromStr;

const NOTES: &str = "\
Results reflect the version's current images and sources. VERSION defaults to the latest version.";

/// Group images and sources into application versions
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum ApplicationCommand {
    /// Create an application, or add images and sources to a version, creating it if needed
    #[command(after_help = NOTES)]
    Add(AddArgs),
    /// List applications and their versions
    List(record::ListArgs),
    /// List a version's images and sources
    Get(GetArgs),
    /// List a version's vulnerabilities, deduplicated
    Vuln(gates::VulnArgs),
    /// List a version's packages, deduplicated
    Packages(VersionArgs),
    /// Evaluate a version against a policy; the worst verdict of its artifacts applies
    Check(gates::CheckArgs),
    /// Export a version's SBOM and its matching VEX document as a ZIP file
    Export(export::ExportArgs),
    /// Export a merged SBOM for a version
    Sbom(SbomArgs),
    /// Export a version's VEX statements as OpenVEX
    Vex(export::VexArgs),
    /// Delete a version or a whole application; images and sources are kept
    Delete(DeleteArgs),
    /// Change an application's name or description
    Update(record::UpdateArgs),
    #[command(subcommand)]
    Version(version::VersionCommand),
    #[command(subcommand)]
    Artifact(version::ArtifactCommand),
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Names {
    /// Application name or ID
    application: String,
    /// Version name or ID
    #[arg(default_value = "latest")]
    version: String,
}

impl FromStr for Names {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.rsplit_once('@').filter(|(a, b)| !a.is_empty() && !b.is_empty());
        let (application, version) = parts.ok_or("expected APPLICATION@VERSION")?;
        Ok(Self { application: application.to_owned(), version: version.to_owned() })
    }
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    #[command(flatten)]
    names: Names,
    #[command(flatten)]
    list: record::ListArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Application name
    #[arg(required_unless_present = "input")]
    application: Option<String>,
    /// Version name (default: create only the application)
    version: Option<String>,
    /// Image to add by tag or digest, pinned to its current digest (repeatable)
    #[arg(long = "image", value_name = "IMAGE", requires = "version")]
    images: Vec<String>,
    /// Tag to add; the version follows the tag when it moves (repeatable)
    #[arg(long = "tag", value_name = "TAG", requires = "version")]
    tags: Vec<String>,
    /// Source to add, by name or ID (repeatable)
    #[arg(long = "source", value_name = "SOURCE", requires = "version")]
    sources: Vec<String>,
    /// Artifact to remove in the same update, by name, digest or ID (repeatable)
    #[arg(long = "remove", value_name = "NAME", requires = "version")]
    removed: Vec<String>,
    #[command(flatten)]
    details: record::Details,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct VersionArgs {
    #[command(flatten)]
    names: Names,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct SbomArgs {
    #[command(flatten)]
    names: Names,
    /// List the separate SBOMs of this artifact type instead of merging them (repeatable)
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',', value_parser = ["image", "source"], conflicts_with = "output")]
    types: Vec<String>,
    /// SBOM format (default: kedge-json; see 'kedgectl help formats'); FORMAT=FILE writes to a file
    /// (repeatable)
    #[arg(short = 'o', long, value_name = "FORMAT[=FILE]")]
    output: Vec<Spec<SbomFormat>>,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Application name or ID
    application: String,
    /// Version name or ID (default: the whole application)
    version: Option<String>,
}

pub(crate) async fn run(session: &Session, command: ApplicationCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        ApplicationCommand::Add(args) => add(session, &client, &args).await?,
        ApplicationCommand::List(args) => record::list(session, &client, None, &args).await?,
        ApplicationCommand::Update(args) => record::update(session, &client, args).await?,
        ApplicationCommand::Version(command) => {
            version::versions(session, &client, command).await?
        }
        ApplicationCommand::Artifact(command) => {
            version::artifacts(session, &client, command).await?
        }
        ApplicationCommand::Get(GetArgs { names, list })
            if list.include_versions.is_some()
                || anchorectl::is_invoked() && names.version == "latest" =>
        {
            record::list(session, &client, Some(names.application), &list).await?;
        }
        ApplicationCommand::Get(args) => {
            let Names { application, version } = args.names;
            let found = client.call(GetVersionComposition { application, version }).await?;
            show(session, &args.list.output, &found)?;
        }
        ApplicationCommand::Vuln(args) => return gates::vuln(session, &client, &args).await,
        ApplicationCommand::Packages(args) => {
            let Names { application, version } = args.names;
            let found = client.call(GetVersionPackages { application, version }).await?;
            let (out, rows) = (session.out, &found.packages);
            args.output.list_in(out, "VersionPackages", &found, rows, &packages())?;
        }
        ApplicationCommand::Check(args) => return gates::check(session, &client, &args).await,
        ApplicationCommand::Sbom(args) => sbom(session, &client, &args).await?,
        ApplicationCommand::Export(args) => export::export(session, &client, args).await?,
        ApplicationCommand::Vex(args) => export::vex(session, &client, args).await?,
        ApplicationCommand::Delete(args) => delete(session, &client, &args).await?,
    }
    Ok(Exit::Ok)
}

/// Creates the application and the version if they do not exist. Returns true if it created the
/// version.
async fn create_if_missing(
    session: &Session,
    client: &Client,
    Names { application, version }: &Names,
    description: &str,
) -> Result<bool, Failure> {
    let is_missing = |failure: &Failure| failure.exit == Exit::NotFound;
    let operation =
        GetApplication { application_id: application.clone(), query: Default::default() };
    let known = client.call(operation).await;
    if known.map_err(Failure::from).is_err_and(|failure| is_missing(&failure)) {
        let body = ApplicationRequest {
            name: Some(application.clone()),
            description: Some(description.to_owned()),
        };
        client.call(AddApplication { body }).await.map_err(|error| {
            let failure = Failure::from(error);
            if failure.code.as_deref() != Some("Conflict") {
                return failure;
            }
            failure.hint("the application may belong to another team; choose another name")
        })?;
        session.ui.note(&format!("created application {application}"));
    }
    let operation = GetApplicationVersion {
        application_id: application.clone(),
        application_version_id: version.clone(),
    };
    let known = client.call(operation).await.map_err(Failure::from);
    let is_new = known.is_err_and(|failure| is_missing(&failure));
    if is_new {
        let body = ApplicationVersionRequest { version_name: version.clone() };
        client.call(AddApplicationVersion { application_id: application.clone(), body }).await?;
        session.ui.note(&format!("created version {version}"));
    }
    Ok(is_new)
}

async fn add(session: &Session, client: &Client, args: &AddArgs) -> Result<(), Failure> {
    let request = args.details.request(args.application.clone())?;
    let Some((application, version)) = request.name.clone().zip(args.version.clone()) else {
        return record::add(session, client, request, &args.output).await;
    };
    let mut body = CompositionRequest { tags: args.tags.clone(), ..Default::default() };
    for image in &args.images {
        body.images.push(named_digest(session, client, image).await?);
    }
    for name in &args.sources {
        body.sources.push(source::id(client, name).await?);
    }

    let names = Names { application, version };
    let is_new =
        create_if_missing(session, client, &names, &request.description.unwrap_or_default())
            .await?;
    let composed = compose(client, names.clone(), body, &args.removed).await;

    // An empty version would replace the previous one as the latest.
    if is_new && composed.is_err() {
        let Names { application: application_id, version: application_version_id } = names;
        if client
            .send(DeleteApplicationVersion { application_id, application_version_id })
            .await
            .is_ok()
        {
            session.ui.note("deleted the new version, because its artifacts could not be added");
        }
    }
    show(session, &args.output, &composed?)
}

/// `removed` names the artifacts to remove.
async fn compose(
    client: &Client,
    Names { application, version }: Names,
    mut body: CompositionRequest,
    removed: &[String],
) -> Result<VersionComposition, Failure> {
    let operation =
        GetVersionComposition { application: application.clone(), version: version.clone() };
    let now = client.call(operation).await?;

    for name in removed {
        let is_it =
            |row: &&VersionMember| [&row.name, &row.id, &row.association_id].contains(&name);
        let row = now.members.iter().find(is_it);
        let missing = || Failure::not_found(format!("{name} is not part of this version"));
        body.remove.push(row.ok_or_else(missing)?.association_id.clone());
    }

    if body == CompositionRequest::default() {
        return Ok(now);
    }
    version::compose(client, ComposeVersion { application, version, body }).await
}

fn show(session: &Session, output: &ListOutput, found: &VersionComposition) -> Result<(), Failure> {
    output.list_in(session.out, "VersionComposition", found, &found.members, &members())?;
    let count = text::count(found.members.len(), "artifact");
    session.ui.note(&format!("{} {}: {count}", found.application, found.version));
    Ok(())
}

fn members() -> [Column<VersionMember>; 5] {
    [
        column("NAME", |row| row.name.as_str().into()),
        column("TYPE", |row| row.kind.as_str().into()),
        column("STATE", |row| match row.state.as_str() {
            "missing" => Cell::toned("missing", Tone::Bad),
            state => state.into(),
        }),
        wide("ID", |row| row.id.as_str().into()),
        wide("ASSOCIATION", |row| row.association_id.as_str().into()),
    ]
}

fn applications() -> [Column<Application>; 5] {
    [
        column("NAME", |row| row.name.as_str().into()),
        column("VERSIONS", |row| {
            let names =
                row.application_versions.iter().flatten().map(|it| it.version_name.as_str());
            names.collect::<Vec<_>>().join(", ").into()
        }),
        column("UPDATED", |row| text::age(row.last_updated).into()),
        wide("DESCRIPTION", |row| row.description.as_str().into()),
        wide("ID", |row| row.application_id.as_str().into()),
    ]
}

fn packages() -> [Column<VersionPackage>; 8] {
    [
        column("NAME", |row| row.name.as_str().into()),
        column("VERSION", |row| row.version.as_str().into()),
        column("TYPE", |row| row.kind.as_str().into()),
        column("IN", |row| text::count(row.members.len(), "artifact").into()),
        wide("LICENSES", |row| row.licenses.join(", ").into()),
        wide("ARTIFACTS", |row| row.members.join(", ").into()),
        wide("SPDX", |row| row.license.as_str().into()),
        wide("CATEGORY", |row| row.license_category.as_str().into()),
    ]
}

async fn sbom(session: &Session, client: &Client, args: &SbomArgs) -> Result<(), Failure> {
    // For kedgectl, '@' is part of an application's name.
    let combined =
        args.names.application.parse::<Names>().ok().filter(|_| anchorectl::is_invoked());
    let names = combined.unwrap_or_else(|| args.names.clone());
    if !args.types.is_empty() || anchorectl::is_invoked() && args.output.is_empty() {
        let Names { application: application_id, version: application_version_id } = names;
        let query = ArtifactsQuery { artifact_types: args.types.clone() };
        let operation = GetApplicationVersionSbom { application_id, application_version_id, query };
        return session.out.print(&client.bytes(operation).await?);
    }
    let default: [Spec<SbomFormat>; 1] = ["kedge-json".parse().map_err(Failure::error)?];
    for spec in if args.output.is_empty() { &default[..] } else { &args.output[..] } {
        let table =
            || Failure::usage("table is not an SBOM format; use 'kedgectl application packages'");
        let format = spec.format.document().ok_or_else(table)?;
        let Names { application, version } = names.clone();
        let query = VersionSbomQuery { format: Some(format.name().to_owned()) };
        let document = client.bytes(GetVersionSbom { application, version, query }).await?;
        session.out.write(spec, &document)?;
    }
    Ok(())
}

async fn delete(session: &Session, client: &Client, args: &DeleteArgs) -> Result<(), Failure> {
    let DeleteArgs { application, version } = args;
    let what = match version {
        Some(version) => format!("version {version} of {application}"),
        None => format!("application {application}"),
    };
    session.confirm(&format!("delete {what}?"))?;
    let application_id = application.clone();
    match version.clone() {
        Some(application_version_id) => {
            client.send(DeleteApplicationVersion { application_id, application_version_id }).await?
        }
        None => client.send(DeleteApplication { application_id }).await?,
    }
    session.ui.note(&format!("deleted {what}"));
    Ok(())
}
