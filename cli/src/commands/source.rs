//! `kedgectl source`: source repositories and other artifacts that a node knows only by their SBOM.

mod branch;
mod verdict;
mod vulnerabilities;

use crate::Session;
use crate::commands::application::{Names, version};
use crate::commands::contents::{self, TypeFlags};
use crate::commands::documents::{self, Artifact, SbomOutput, Selection};
use crate::commands::fix_plan::{self, PlanFlags};
use crate::commands::scan::target::{self, ResolvedTarget, TargetFlags};
use crate::exit::{Exit, Failure};
use crate::input;
use crate::output::Spec;
use crate::output::list::{Column, ListOutput, column, wide};
use crate::parts::Parts;
use crate::text;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::sources::{DeleteSource, GetSource, ListSources, Source, SourceManifest};
use kedge_api::kedge::findings::ExplainSourceVulnerability;
use kedge_api::kedge::fix_plan::{GetSourceFixPlan, SourceFixPlanQuery};
use kedge_api::kedge::imports::{ImportSource, ImportSourceQuery};
use kedge_client::{Client, Request};
use std::path::{Path, PathBuf};

const NOTES: &str = "\
SOURCE is HOST/REPOSITORY@COMMIT, or an ID from 'source list -o wide'. If the SBOM describes
something other than a repository, use NAME@VERSION, such as firmware@1.4.";

/// Upload SBOMs of source repositories and inspect the results
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum SourceCommand {
    /// Analyze a directory, Git repository or SBOM locally and upload the result
    #[command(after_help = NOTES)]
    Add(Box<AddArgs>),
    /// List source repositories
    List(ListOutput),
    /// Show a source repository and the builds that uploaded it
    Get(GetArgs),
    /// List the vulnerabilities of a source repository
    Vuln(vulnerabilities::VulnArgs),
    /// Explain why a vulnerability is or is not reported for a source repository
    Explain(ExplainArgs),
    /// List the packages of a source repository
    Content {
        #[command(flatten)]
        args: GetArgs,
        #[command(flatten)]
        types: TypeFlags,
    },
    /// Evaluate a source repository against a policy
    Check(verdict::CheckArgs),
    /// Show the changes that remove a source repository's findings, and the verdict after them
    Fix(FixArgs),
    /// Export the SBOM of a source repository
    Sbom(SbomArgs),
    /// Delete a source repository and its results
    Delete(NameArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// HOST/REPOSITORY@COMMIT, or NAME@VERSION if the SBOM does not describe a repository
    source: String,
    /// Directory, Git repository or SBOM, or - for an SBOM on standard input
    #[arg(long, value_name = "TARGET", default_value = ".")]
    from: String,
    /// VEX document to upload with the source
    #[arg(long, value_name = "FILE")]
    vex: Option<PathBuf>,
    /// Branch of the commit (default: that of the checkout or the CI job)
    #[arg(short = 'b', long, value_name = "NAME")]
    branch: Option<String>,
    /// Author of the commit
    #[arg(long, value_name = "NAME")]
    author: Option<String>,
    /// Name of the CI workflow
    #[arg(short = 'n', alias = "workflow-name", long, value_name = "NAME")]
    workflow: Option<String>,
    /// Time at which the CI workflow ran (RFC 3339)
    #[arg(short = 't', long, value_name = "TIME")]
    workflow_timestamp: Option<String>,
    /// Add the source to this application version, creating the version if needed
    #[arg(short = 'a', long, value_name = "APPLICATION@VERSION")]
    application: Option<Names>,
    /// Write a result after the analysis: source-metadata, sbom, sbomspdx, sbomcyclonedx, content,
    /// vulnerability, policy-evaluation, or all=DIR (repeatable)
    #[arg(short = 'g', long, value_name = "KEY[=FILE]", value_delimiter = ',')]
    get: Vec<Spec<Selection>>,
    /// Replace the stored SBOM of this commit even if the new one lacks some of its packages
    #[arg(short = 'f', long)]
    force: bool,
    /// Has no effect, because the analysis is complete when the upload returns
    #[arg(short = 'w', long = "wait", hide = true)]
    _wait: bool,
    #[command(flatten)]
    output: ListOutput,
}

/// Arguments of `kedgectl sbom upload`.
#[derive(Debug, Args)]
pub(crate) struct UploadArgs {
    /// SBOM in any supported format, or - for standard input
    #[arg(required_unless_present = "from")]
    file: Option<PathBuf>,
    /// Instead of FILE: an SBOM, or a directory or other target to generate one for
    #[arg(long, value_name = "TARGET", conflicts_with = "file")]
    from: Option<String>,
    /// Name of the product that the SBOM describes
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Version of the product
    #[arg(long, value_name = "VERSION", value_parser = NonEmptyStringValueParser::new())]
    version: String,
    /// Has no effect, because kedge treats all SBOMs alike
    #[arg(long = "type", value_name = "TYPE", hide = true)]
    kind: Option<String>,
    /// Also add this VEX document to the account; it applies to every asset that its statements
    /// cover, until 'kedgectl vex delete NAME@VERSION'
    #[arg(long, value_name = "FILE")]
    vex: Option<PathBuf>,
    /// Replace the stored SBOM of this version even if the new one lacks some of its packages
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    /// Has no effect, because a source can always be deleted
    #[arg(long = "force", hide = true)]
    _force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    /// CVE, GHSA or other advisory ID
    vulnerability: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct FixArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    #[command(flatten)]
    flags: PlanFlags,
}

#[derive(Debug, Args)]
pub(crate) struct SbomArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    #[command(flatten)]
    output: SbomOutput,
}

pub(crate) async fn run(session: &Session, command: SourceCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        SourceCommand::Add(args) => add(session, &client, *args).await?,
        SourceCommand::List(output) => {
            let list = client.call(ListSources {}).await?;
            output.with_response(&list)?.list(
                session.out,
                "SourceList",
                &list.items,
                &columns(),
            )?;
        }
        SourceCommand::Get(args) => {
            let source_id = id(&client, &args.source).await?;
            let source = client.call(GetSource { source_id }).await?;
            show(session, &args.output, &source)?;
        }
        SourceCommand::Vuln(args) => return vulnerabilities::run(session, &client, args).await,
        SourceCommand::Explain(ExplainArgs { source, vulnerability, output }) => {
            let source_id = id(&client, &source).await?;
            let answer =
                client.call(ExplainSourceVulnerability { source_id, vulnerability }).await?;
            return super::image::explain::show(session, &output, &answer, "source");
        }
        SourceCommand::Content { args, types } => {
            let source = Artifact::Source(id(&client, &args.source).await?);
            contents::list(session, &client, &source, types, &args.output).await?;
        }
        SourceCommand::Check(args) => return verdict::run(session, &client, &args).await,
        SourceCommand::Fix(FixArgs { source, flags }) => {
            let source_id = id(&client, &source).await?;
            let query = SourceFixPlanQuery { policy_id: flags.policy.clone() };
            let request = client.call(GetSourceFixPlan { source_id, query });
            return fix_plan::show(session, &flags, request).await;
        }
        SourceCommand::Sbom(args) => {
            let source_id = id(&client, &args.source).await?;
            args.output.write(session, &client, &Artifact::Source(source_id)).await?;
        }
        SourceCommand::Delete(args) => {
            let source_id = id(&client, &args.source).await?;
            session.confirm(&format!("delete {}?", args.source))?;
            client.send(DeleteSource { source_id, query: Default::default() }).await?;
            session.ui.note(&format!("deleted {}", args.source));
        }
    }
    Ok(Exit::Ok)
}

/// As in image references, a host has a dot or a port.
pub(crate) fn is_host(text: &str) -> bool {
    text.contains(['.', ':']) || text == "localhost"
}

/// Splits a source into host, repository and commit.
fn parts(text: &str) -> Result<(String, String, String), Failure> {
    let wrong = || {
        Failure::usage(format!("'{text}' is not HOST/REPOSITORY@COMMIT"))
            .hint("for example, github.com/acme/shop@4f2a9c1")
    };
    let (name, revision) = text.rsplit_once('@').ok_or_else(wrong)?;
    // Pipelines pass the URL of the Git server. For kedgectl, the scheme is part of stored names.
    let url = name.split_once("://").filter(|_| crate::anchorectl::is_invoked());
    let name = url.map_or(name, |(_, rest)| rest);
    let (host, repository) = match name.split_once('/') {
        Some((host, rest)) if is_host(host) => (host, rest),
        Some(_) | None => ("", name),
    };
    if repository.is_empty() || revision.is_empty() {
        return Err(wrong());
    }
    Ok((host.to_owned(), repository.to_owned(), revision.to_owned()))
}

/// Resolves a source's name or ID to its ID.
pub(crate) async fn id(client: &Client, text: &str) -> Result<String, Failure> {
    let Ok((host, repository, revision)) = parts(text) else { return Ok(text.to_owned()) };
    let list = client.call(ListSources {}).await?;
    let mut all = list.items.into_iter();
    let is_it = |row: &Source| {
        // The name of an uploaded SBOM may look like a repository with a host.
        // Its version may contain '@'.
        let is_sbom =
            row.host.is_empty() && text == format!("{}@{}", row.repository_name, row.revision);
        is_sbom
            || (row.host == host && row.repository_name == repository && row.revision == revision)
    };
    let missing = || {
        Failure::not_found(format!("source repository {text} not found"))
            .hint(format!("add it with 'kedgectl source add {text}'"))
    };
    Ok(all.find(is_it).ok_or_else(missing)?.uuid)
}

/// Like [`id`], but also accepts a commit that only one source has.
pub(crate) async fn id_or_commit(client: &Client, text: &str) -> Result<String, Failure> {
    let mut sources = client.call(ListSources {}).await?.items;
    sources.retain(|source| source.revision == text);
    match &sources[..] {
        [] => id(client, text).await,
        [source] => Ok(source.uuid.clone()),
        _ => Err(Failure::usage(format!("several sources have the commit {text}"))
            .hint("pass HOST/REPOSITORY@COMMIT")),
    }
}

async fn add(session: &Session, client: &Client, args: AddArgs) -> Result<(), Failure> {
    let (host, repository_name, revision) = parts(&args.source)?;
    let detect = || branch::detect(Path::new(args.from.trim_start_matches("dir:")), &revision);
    let branch_name = args.branch.or_else(|| (!host.is_empty()).then(detect)?);

    let request = SourceImportMetadata {
        ci_workflow_name: args.workflow,
        ci_workflow_execution_time: args.workflow_timestamp,
        branch_name,
        change_author: args.author,
        host,
        repository_name,
        revision,
        ..SourceImportMetadata::default()
    };
    let sbom = sbom_of(session, &args.from).await?;
    let added = import(session, client, &request, sbom, args.vex.as_deref(), args.force).await?;
    let source = Artifact::Source(added.source.uuid.clone());
    if let Some(names) = &args.application {
        version::associate(session, client, names, &source).await?;
    }
    if args.get.iter().all(|spec| spec.file.is_some()) {
        show(session, &args.output, &added)?;
    }
    documents::get(session, client, &source, "", &args.get).await
}

/// Reads the SBOM that `--from` names, or generates one for the target.
async fn sbom_of(session: &Session, from: &str) -> Result<Vec<u8>, Failure> {
    let content = match target::locate(from)? {
        ResolvedTarget::Sbom(path, _) => return input::document(&path),
        content @ ResolvedTarget::Content(_) => {
            target::open(session.ui, content, &TargetFlags::unset()).await?
        }
    };

    // Reject an unrecognized file, because its empty SBOM would pass every gate.
    if content.notes.iter().any(|note| note.code == target::NOT_RECOGNIZED) {
        let what = format!("{from} is not an SBOM, package list or known program");
        let hint = format!("to read it as an SBOM anyway, use --from sbom:{from}");
        return Err(Failure::error(what).code(target::NOT_RECOGNIZED).hint(hint));
    }
    Ok(kedge_sbom::native::to_bytes(&content.sbom))
}

/// Uploads an SBOM as a source without a host.
pub(crate) async fn upload(session: &Session, args: UploadArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    if args.kind.is_some() {
        session.ui.note("--type is not stored; policies select an SBOM by its name and version");
    }

    let request = SourceImportMetadata {
        repository_name: args.name,
        revision: args.version,
        ..SourceImportMetadata::default()
    };
    let sbom = match &args.file {
        Some(file) => input::document(file)?,
        None => sbom_of(session, args.from.as_deref().unwrap_or_default()).await?,
    };
    let added = import(session, &client, &request, sbom, args.vex.as_deref(), args.force).await?;
    if args.vex.is_some() {
        session.ui.note("the VEX document applies to the whole account; see 'kedgectl vex list'");
    }
    show(session, &args.output, &added)?;
    Ok(Exit::Ok)
}

async fn import(
    session: &Session,
    client: &Client,
    request: &SourceImportMetadata,
    sbom: Vec<u8>,
    vex: Option<&Path>,
    force: bool,
) -> Result<SourceManifest, Failure> {
    let mut form = Parts::new()?;
    form.put("request", Some(serde_json::to_vec(request).map_err(Failure::error)?));
    form.put("sbom", Some(sbom));
    form.put("vex", vex.map(input::document).transpose()?);
    let (media_type, bytes) = form.finish();
    let query = ImportSourceQuery { force: force.then_some(true) };
    let upload = Request::new(ImportSource { query }).with_body(&media_type, bytes);
    let source: SourceManifest = client.json(&client.fetch(upload).await?.bytes)?;
    super::waiver::warn_if_pending(session.ui, source.kedge_pending_approval.as_deref());
    Ok(source)
}

fn name(source: &Source) -> String {
    let Source { host, repository_name, revision, .. } = source;
    let slash = if host.is_empty() { "" } else { "/" };
    format!("{host}{slash}{repository_name}@{revision}")
}

fn show(session: &Session, output: &ListOutput, row: &SourceManifest) -> Result<(), Failure> {
    let newest = row.metadata_records.first();
    let branch = newest.and_then(|build| build.branch_name.as_deref()).unwrap_or_default();
    let facts = vec![
        ("source", name(&row.source).into()),
        ("id", row.source.uuid.as_str().into()),
        ("sbom by", row.kedge_generator.as_str().into()),
        ("branch", branch.into()),
        ("builds", row.metadata_records.len().to_string().into()),
        ("updated", text::age(row.source.last_updated).into()),
    ];
    output.object(session.out, "Source", row, facts)
}

fn columns() -> [Column<Source>; 5] {
    [
        column("HOST", |row| row.host.as_str().into()),
        column("REPOSITORY", |row| row.repository_name.as_str().into()),
        column("COMMIT", |row| row.revision.as_str().into()),
        column("UPDATED", |row| text::age(row.last_updated).into()),
        wide("ID", |row| row.uuid.as_str().into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::parts;

    #[test]
    fn names_have_a_host_or_none() {
        let read = |text: &str| parts(text).unwrap();
        let shop = ("github.com".into(), "acme/shop".into(), "4f".into());
        assert_eq!(read("github.com/acme/shop@4f"), shop);
        assert_eq!(
            read("acme/firmware@1.4"),
            (String::new(), "acme/firmware".into(), "1.4".into())
        );
        for bad in ["github.com/acme/shop", "@1", "a@", "q.io/@1"] {
            assert!(parts(bad).is_err(), "{bad}");
        }
    }
}
