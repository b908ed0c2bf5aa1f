//! `kedgectl application`: groups images and sources into application versions and reports on them.

use crate::Session;
use crate::commands::image::digest;
use crate::commands::sbom::SbomFormat;
use crate::commands::scan::render::action_cell;
use crate::commands::scan::severity;
use crate::commands::source;
use crate::environment;
use crate::exit::{Exit, Failure};
use crate::not_checked::from_api;
use crate::output::Spec;
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::applications::{
    AddApplication, AddApplicationVersion, Application, ApplicationRequest,
    ApplicationVersionRequest, ApplicationsQuery, DeleteApplication, DeleteApplicationVersion,
    GetApplication, GetApplicationVersion, GetApplications,
};
use kedge_api::kedge::applications::{
    ComposeVersion, CompositionRequest, GetVersionComposition, GetVersionFindings,
    GetVersionPackages, GetVersionSbom, GetVersionVerdict, GetVersionVex, VersionComposition,
    VersionFinding, VersionMember, VersionPackage, VersionSbomQuery, VersionVerdict,
    VersionVerdictQuery,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_client::Client;
use std::path::PathBuf;

const NOTES: &str = "\
Results reflect the version's current images and sources. VERSION defaults to the latest version.";

/// Group images and sources into application versions
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum ApplicationCommand {
    /// Add images and sources to a version, creating it if needed
    #[command(after_help = NOTES)]
    Add(AddArgs),
    /// List applications and their versions
    List(ListOutput),
    /// List a version's images and sources
    Get(VersionArgs),
    /// List a version's vulnerabilities, deduplicated
    Vuln(VulnArgs),
    /// List a version's packages, deduplicated
    Packages(VersionArgs),
    /// Evaluate a version against a policy; the worst verdict of its artifacts applies
    Check(CheckArgs),
    /// Export a merged SBOM for a version
    Sbom(SbomArgs),
    /// Export a version's VEX statements as OpenVEX
    Vex(VexArgs),
    /// Delete a version or a whole application; images and sources are kept
    Delete(DeleteArgs),
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Names {
    /// Application name or ID
    application: String,
    /// Version name or ID
    #[arg(default_value = "latest")]
    version: String,
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Application name
    application: String,
    /// Version name
    version: String,
    /// Image to add by tag or digest, pinned to its current digest (repeatable)
    #[arg(long = "image", value_name = "IMAGE")]
    images: Vec<String>,
    /// Tag to add; the version follows the tag when it moves (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Source to add, by name or ID (repeatable)
    #[arg(long = "source", value_name = "SOURCE")]
    sources: Vec<String>,
    /// Artifact to remove in the same update, by name, digest or ID (repeatable)
    #[arg(long = "remove", value_name = "NAME")]
    removed: Vec<String>,
    /// Description for a new application
    #[arg(long, value_name = "TEXT", default_value = "")]
    description: String,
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
pub(crate) struct VulnArgs {
    #[command(flatten)]
    names: Names,
    /// Show only this severity or higher
    #[arg(long, value_name = "SEVERITY", value_parser = severity)]
    severity: Option<SeverityRank>,
    /// Exit with code 2 if a vulnerability has this severity or higher
    #[arg(short = 'f', long, value_name = "SEVERITY", value_parser = severity)]
    fail_on: Option<SeverityRank>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    names: Names,
    /// Policy ID (default: the active policy)
    #[arg(long, value_name = "ID")]
    policy: Option<String>,
    /// Exit with code 2 if the version fails or was not checked completely
    #[arg(long)]
    gate: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct SbomArgs {
    #[command(flatten)]
    names: Names,
    /// SBOM format (see 'kedgectl help formats'); FORMAT=FILE writes to a file (repeatable)
    #[arg(
        short = 'o',
        long = "output",
        value_name = "FORMAT[=FILE]",
        default_value = "kedge-json"
    )]
    output: Vec<Spec<SbomFormat>>,
}

#[derive(Debug, Args)]
pub(crate) struct VexArgs {
    #[command(flatten)]
    names: Names,
    /// Write to this file instead of standard output
    #[arg(short = 'f', long, value_name = "FILE")]
    file: Option<PathBuf>,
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
        ApplicationCommand::List(output) => {
            let query = ApplicationsQuery { include_versions: Some(true) };
            let all = client.call(GetApplications { query }).await?;
            output.list(session.out, "ApplicationList", &all, &applications())?;
        }
        ApplicationCommand::Get(args) => {
            let Names { application, version } = args.names;
            let found = client.call(GetVersionComposition { application, version }).await?;
            show(session, &args.output, &found)?;
        }
        ApplicationCommand::Vuln(args) => return vuln(session, &client, &args).await,
        ApplicationCommand::Packages(args) => {
            let Names { application, version } = args.names;
            let found = client.call(GetVersionPackages { application, version }).await?;
            let (out, rows) = (session.out, &found.packages);
            args.output.list_in(out, "VersionPackages", &found, rows, &packages())?;
        }
        ApplicationCommand::Check(args) => return check(session, &client, &args).await,
        ApplicationCommand::Sbom(args) => sbom(session, &client, &args).await?,
        ApplicationCommand::Vex(args) => {
            let Names { application, version } = args.names;
            let document = client.bytes(GetVersionVex { application, version }).await?;
            match &args.file {
                Some(path) => {
                    std::fs::write(path, document).map_err(|error| Failure::file(path, &error))?;
                }
                None => session.out.print(&document)?,
            }
        }
        ApplicationCommand::Delete(args) => delete(session, &client, &args).await?,
    }
    Ok(Exit::Ok)
}

/// Creates the application and the version if they do not exist.
async fn create_if_missing(
    session: &Session,
    client: &Client,
    args: &AddArgs,
) -> Result<(), Failure> {
    let is_missing = |failure: &Failure| failure.exit == Exit::NotFound;
    let AddArgs { application, version, description, .. } = args;
    let operation =
        GetApplication { application_id: application.clone(), query: Default::default() };
    let known = client.call(operation).await;
    if known.map_err(Failure::from).is_err_and(|failure| is_missing(&failure)) {
        let body = ApplicationRequest {
            name: Some(application.clone()),
            description: Some(description.clone()),
        };
        client.call(AddApplication { body }).await?;
        session.ui.note(&format!("created application {application}"));
    }
    let operation = GetApplicationVersion {
        application_id: application.clone(),
        application_version_id: version.clone(),
    };
    let known = client.call(operation).await.map_err(Failure::from);
    if known.is_err_and(|failure| is_missing(&failure)) {
        let body = ApplicationVersionRequest { version_name: version.clone() };
        client.call(AddApplicationVersion { application_id: application.clone(), body }).await?;
        session.ui.note(&format!("created version {version}"));
    }
    Ok(())
}

async fn add(session: &Session, client: &Client, args: &AddArgs) -> Result<(), Failure> {
    let mut body = CompositionRequest { tags: args.tags.clone(), ..Default::default() };
    for image in &args.images {
        body.images.push(digest(session, client, image).await?);
    }
    for name in &args.sources {
        body.sources.push(source::id(client, name).await?);
    }
    create_if_missing(session, client, args).await?;
    let (application, version) = (args.application.clone(), args.version.clone());
    let operation =
        GetVersionComposition { application: application.clone(), version: version.clone() };
    let now = client.call(operation).await?;
    for name in &args.removed {
        let is_it =
            |row: &&VersionMember| [&row.name, &row.id, &row.association_id].contains(&name);
        let row = now.members.iter().find(is_it);
        let missing = || Failure::not_found(format!("{name} is not part of this version"));
        body.remove.push(row.ok_or_else(missing)?.association_id.clone());
    }
    let composed = if body == CompositionRequest::default() {
        now
    } else {
        client.call(ComposeVersion { application, version, body }).await?
    };
    show(session, &args.output, &composed)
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

fn packages() -> [Column<VersionPackage>; 6] {
    [
        column("NAME", |row| row.name.as_str().into()),
        column("VERSION", |row| row.version.as_str().into()),
        column("TYPE", |row| row.kind.as_str().into()),
        column("IN", |row| text::count(row.members.len(), "artifact").into()),
        wide("LICENSES", |row| row.licenses.join(", ").into()),
        wide("ARTIFACTS", |row| row.members.join(", ").into()),
    ]
}

fn rank(row: &VersionFinding) -> SeverityRank {
    SeverityRank::parse(&row.severity).unwrap_or_default()
}

async fn vuln(session: &Session, client: &Client, args: &VulnArgs) -> Result<Exit, Failure> {
    let stage = session.ui.stage("Fetching vulnerabilities");
    let Names { application, version } = args.names.clone();
    let mut found = client.call(GetVersionFindings { application, version }).await?;
    drop(stage);
    found.findings.retain(|row| args.severity.is_none_or(|least| rank(row) >= least));
    let columns = [
        column("VULNERABILITY", |row: &VersionFinding| row.vulnerability.as_str().into()),
        whole("SEVERITY", |row| Cell::severity(rank(row))),
        wraps("NAME", |row| row.package.as_str().into()),
        wraps("INSTALLED", |row| row.package_version.as_str().into()),
        wraps("FIXED IN", |row| row.fixes.join(", ").into()),
        whole("RISK", |row| match row.exploited {
            true => Cell::toned("KEV", Tone::Bad),
            false => "".into(),
        }),
        column("IN", |row| text::count(row.members.len(), "artifact").into()),
        wide("TYPE", |row| row.package_type.as_str().into()),
    ];
    args.output.list_in(session.out, "VersionFindings", &found, &found.findings, &columns)?;
    let mut is_whole = true;
    for row in &found.not_checked {
        let member = found.composition.members.get(row.member as usize);
        let name = member.map_or("", |member| member.name.as_str());
        is_whole = false;
        if row.gaps.is_empty() {
            let state = member.map_or("missing", |member| member.state.as_str());
            session.ui.warn(&format!("NOT CHECKED: {name} is {}", state.replace('_', " ")));
        }
        for gap in from_api(row.gaps.clone()) {
            session.ui.warn(&format!("NOT CHECKED: {name}: {gap}"));
        }
    }
    let Some(least) = args.fail_on else { return Ok(Exit::Ok) };
    if found.findings.iter().any(|row| rank(row) >= least) {
        session.ui.note(&format!("gate failed: a vulnerability is at or above {least}"));
        return Ok(Exit::GateFailed);
    }
    if is_whole {
        return Ok(Exit::Ok);
    }
    let what = "cannot evaluate the gate: part of the version was not checked";
    Err(Failure::error(what).code("scan_incomplete"))
}

async fn check(session: &Session, client: &Client, args: &CheckArgs) -> Result<Exit, Failure> {
    let Names { application, version } = args.names.clone();
    let query = VersionVerdictQuery { policy_id: args.policy.clone() };
    let stage = session.ui.stage("Evaluating");
    let evaluation = client.call(GetVersionVerdict { application, version, query }).await?;
    drop(stage);
    let rows: Vec<(VersionMember, Option<String>)> =
        evaluation.composition.members.iter().cloned().zip(actions(&evaluation)).collect();
    let columns = [
        column("NAME", |row: &(VersionMember, Option<String>)| row.0.name.as_str().into()),
        column("ACTION", |row| match &row.1 {
            Some(action) => action_cell(action),
            None => Cell::toned("not evaluated", Tone::Bad),
        }),
    ];
    args.output.list_in(session.out, "VersionVerdict", &evaluation, &rows, &columns)?;
    for (row, verdict) in evaluation.composition.members.iter().zip(&evaluation.verdicts) {
        for gap in from_api(verdict.not_checked.clone()) {
            session.ui.warn(&format!("NOT CHECKED: {}: {gap}", row.name));
        }
    }
    let action = evaluation.action.as_deref().unwrap_or("nothing to evaluate");
    let word = if evaluation.passed { "pass" } else { "fail" };
    let (application, version) =
        (&evaluation.composition.application, &evaluation.composition.version);
    session.ui.note(&format!("{application} {version}: {word} ({action})"));
    let is_gate = environment::is_gate_enabled(args.gate)?;
    Ok(if is_gate && !evaluation.passed { Exit::GateFailed } else { Exit::Ok })
}

fn actions(evaluation: &VersionVerdict) -> impl Iterator<Item = Option<String>> + '_ {
    evaluation.verdicts.iter().map(|row| row.action.clone())
}

async fn sbom(session: &Session, client: &Client, args: &SbomArgs) -> Result<(), Failure> {
    for spec in &args.output {
        let table =
            || Failure::usage("table is not an SBOM format; use 'kedgectl application packages'");
        let format = spec.format.document().ok_or_else(table)?;
        let Names { application, version } = args.names.clone();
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
