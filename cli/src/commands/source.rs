//! `kedgectl source`: source repositories and other artifacts that a node knows only by their SBOM.

use crate::Session;
use crate::commands::classifiers::ClassifierFlags;
use crate::commands::fix::{self, PlanFlags};
use crate::commands::scan::registry::RegistryFlags;
use crate::commands::scan::render::action_cell;
use crate::commands::scan::severity;
use crate::commands::scan::target::{self, ResolvedTarget, TargetFlags};
use crate::environment;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::not_checked::{AllowedGaps, from_api};
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::output::table::Cell;
use crate::parts::Parts;
use crate::text;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::anchore::checks::PolicyStatus;
use kedge_api::anchore::images::VerdictAction;
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::sources::{
    CheckSourceQuery, DeleteSource, GetSource, GetSourcePolicyCheck, GetSourceSbomCyclonedxJson,
    GetSourceSbomNativeJson, GetSourceSbomSpdxJson, GetSourceVulnerabilities, ListSources, Source,
    SourceManifest,
};
use kedge_api::anchore::vulnerabilities::{ImagePackageVulnerability, NOT_CHECKED};
use kedge_api::kedge::fix_plan::{GetSourceFixPlan, SourceFixPlanQuery};
use kedge_api::kedge::imports::ImportSource;
use kedge_api::kedge::sources::{ListSourceVerdicts, SourceVerdict};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::enrichment::KEV_MISSING;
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
    Add(AddArgs),
    /// List source repositories
    List(ListOutput),
    /// Show a source repository and the builds that uploaded it
    Get(GetArgs),
    /// List the vulnerabilities of a source repository
    Vuln(VulnArgs),
    /// Evaluate a source repository against a policy
    Check(CheckArgs),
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
    /// Branch of the commit
    #[arg(long, value_name = "NAME")]
    branch: Option<String>,
    /// Author of the commit
    #[arg(long, value_name = "NAME")]
    author: Option<String>,
    /// Name of the CI workflow
    #[arg(long, value_name = "NAME")]
    workflow: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

/// Arguments of `kedgectl sbom upload`.
#[derive(Debug, Args)]
pub(crate) struct UploadArgs {
    /// SBOM in any supported format, or - for standard input
    file: PathBuf,
    /// Name of the product that the SBOM describes
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Version of the product
    #[arg(long, value_name = "VERSION", value_parser = NonEmptyStringValueParser::new())]
    version: String,
    /// Also add this VEX document to the account; it applies to every asset that its statements
    /// cover, until 'kedgectl vex delete NAME@VERSION'
    #[arg(long, value_name = "FILE")]
    vex: Option<PathBuf>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct VulnArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    /// Exit with code 2 if a vulnerability has this severity or higher
    #[arg(short = 'f', long, value_name = "SEVERITY", value_parser = severity)]
    fail_on: Option<SeverityRank>,
    #[command(flatten)]
    accepted: AllowedGaps,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    /// Policy ID (default: the active policy)
    #[arg(long, value_name = "ID")]
    policy: Option<String>,
    /// Exit with code 2 if the source fails the policy
    #[arg(long)]
    gate: bool,
    /// List the recorded changes of the verdict under the active policy
    #[arg(long, conflicts_with_all = ["policy", "gate"])]
    history: bool,
    #[command(flatten)]
    accepted: AllowedGaps,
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
    /// SBOM format
    #[arg(short = 'o', long = "output", value_name = "FORMAT", default_value = "native-json")]
    format: SbomFormat,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum SbomFormat {
    #[value(name = "native-json")]
    Native,
    #[value(name = "cyclonedx-json")]
    CycloneDx,
    #[value(name = "spdx-json")]
    Spdx,
}

pub(crate) async fn run(session: &Session, command: SourceCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        SourceCommand::Add(args) => add(session, &client, args).await?,
        SourceCommand::List(output) => {
            let list = client.call(ListSources {}).await?;
            output.list(session.out, "SourceList", &list.items, &columns())?;
        }
        SourceCommand::Get(args) => {
            let source_id = id(&client, &args.source).await?;
            let source = client.call(GetSource { source_id }).await?;
            show(session, &args.output, &source)?;
        }
        SourceCommand::Vuln(args) => return vuln(session, &client, &args).await,
        SourceCommand::Check(args) if args.history => history(session, &client, &args).await?,
        SourceCommand::Check(args) => return check(session, &client, &args).await,
        SourceCommand::Fix(FixArgs { source, flags }) => {
            let source_id = id(&client, &source).await?;
            let query = SourceFixPlanQuery { policy_id: flags.policy.clone() };
            let request = client.call(GetSourceFixPlan { source_id, query });
            return fix::show(session, &flags, request).await;
        }
        SourceCommand::Sbom(args) => {
            let source_id = id(&client, &args.source).await?;
            let document = match args.format {
                SbomFormat::Native => client.bytes(GetSourceSbomNativeJson { source_id }).await?,
                SbomFormat::CycloneDx => {
                    client.bytes(GetSourceSbomCyclonedxJson { source_id }).await?
                }
                SbomFormat::Spdx => client.bytes(GetSourceSbomSpdxJson { source_id }).await?,
            };
            session.out.print(&document)?;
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

/// Splits a source into host, repository and commit. As in image references, a host has a dot or a
/// port.
fn parts(text: &str) -> Result<(String, String, String), Failure> {
    let wrong = || {
        Failure::usage(format!("'{text}' is not HOST/REPOSITORY@COMMIT"))
            .hint("for example, github.com/acme/shop@4f2a9c1")
    };
    let (name, revision) = text.rsplit_once('@').ok_or_else(wrong)?;
    let is_host = |host: &str| host.contains(['.', ':']) || host == "localhost";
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

const FLAGS: TargetFlags = TargetFlags {
    platform: None,
    catalogers: None,
    exclude: Vec::new(),
    classifiers: ClassifierFlags::NONE,
    secrets: false,
    file_list: false,
    package_files: false,
    partial_pull: false,
    registry: RegistryFlags::DEFAULT,
};

async fn add(session: &Session, client: &Client, args: AddArgs) -> Result<(), Failure> {
    let (host, repository_name, revision) = parts(&args.source)?;
    let request = SourceImportMetadata {
        ci_workflow_name: args.workflow,
        branch_name: args.branch,
        change_author: args.author,
        host,
        repository_name,
        revision,
        ..SourceImportMetadata::default()
    };
    let sbom = match target::locate(&args.from)? {
        ResolvedTarget::Sbom(path, _) => input::document(&path)?,
        content @ ResolvedTarget::Content(_) => {
            let content = target::open(session.ui, content, &FLAGS).await?;
            // Reject an unrecognized file, because its empty SBOM would pass every gate.
            if content.notes.iter().any(|note| note.code == target::NOT_RECOGNIZED) {
                let what = format!("{} is not an SBOM, package list or known program", args.from);
                let hint = format!("to read it as an SBOM anyway, use --from sbom:{}", args.from);
                return Err(Failure::error(what).code(target::NOT_RECOGNIZED).hint(hint));
            }
            kedge_sbom::native::to_bytes(&content.sbom)
        }
    };
    let added = import(client, &request, sbom, args.vex.as_deref()).await?;
    show(session, &args.output, &added)
}

/// Uploads an SBOM as a source without a host.
pub(crate) async fn upload(session: &Session, args: UploadArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let request = SourceImportMetadata {
        repository_name: args.name,
        revision: args.version,
        ..SourceImportMetadata::default()
    };
    let sbom = input::document(&args.file)?;
    let added = import(&client, &request, sbom, args.vex.as_deref()).await?;
    if args.vex.is_some() {
        session.ui.note("the VEX document applies to the whole account; see 'kedgectl vex list'");
    }
    show(session, &args.output, &added)?;
    Ok(Exit::Ok)
}

async fn import(
    client: &Client,
    request: &SourceImportMetadata,
    sbom: Vec<u8>,
    vex: Option<&Path>,
) -> Result<SourceManifest, Failure> {
    let mut form = Parts::new()?;
    form.put("request", Some(serde_json::to_vec(request).map_err(Failure::error)?));
    form.put("sbom", Some(sbom));
    form.put("vex", vex.map(input::document).transpose()?);
    let (media_type, bytes) = form.finish();
    let upload = Request::new(ImportSource {}).with_body(&media_type, bytes);
    Ok(client.json(&client.fetch(upload).await?.bytes)?)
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

async fn vuln(session: &Session, client: &Client, args: &VulnArgs) -> Result<Exit, Failure> {
    let operation = GetSourceVulnerabilities {
        source_id: id(client, &args.source).await?,
        vuln_type: "all".to_owned(),
        query: Default::default(),
    };
    let answer = client.call(operation).await?;
    let mut rows = answer.vulnerabilities;
    rows.retain(|row| row.vuln != NOT_CHECKED);
    let rank = |row: &ImagePackageVulnerability| SeverityRank::parse(&row.severity);
    rows.sort_by_key(|row| std::cmp::Reverse(rank(row)));
    let columns = [
        column("VULNERABILITY", |row: &ImagePackageVulnerability| row.vuln.as_str().into()),
        whole("SEVERITY", |row| {
            Cell::severity(SeverityRank::parse(&row.severity).unwrap_or_default())
        }),
        wraps("NAME", |row| row.package_name.as_str().into()),
        wraps("INSTALLED", |row| row.package_version.as_str().into()),
        wraps("FIXED IN", |row| {
            Some(row.fix.as_str()).filter(|fix| *fix != kedge_api::NONE_TEXT).unwrap_or("").into()
        }),
        wide("PATH", |row| row.package_path.as_str().into()),
    ];
    args.output.list(session.out, "VulnerabilityList", &rows, &columns)?;
    let gaps = from_api(answer.kedge_not_checked.unwrap_or_default());
    for gap in &gaps {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    if let Some(count) = answer.kedge_accepted_count {
        let findings = text::count(count, "accepted finding");
        let command = format!("kedgectl finding list --asset {} --state accepted", args.source);
        session.ui.note(&format!("{findings} not listed; see '{command}'"));
    }
    let Some(least) = args.fail_on else { return Ok(Exit::Ok) };
    if rows.iter().any(|row| rank(row) >= Some(least)) {
        session.ui.note(&format!("gate failed: a vulnerability is at or above {least}"));
        return Ok(Exit::GateFailed);
    }
    // This gate depends only on severity, so missing KEV data does not affect it.
    let relevant = gaps.into_iter().filter(|gap| gap.code != KEV_MISSING);
    args.accepted.check_gaps(&relevant.collect::<Vec<_>>()).map(|()| Exit::Ok)
}

async fn check(session: &Session, client: &Client, args: &CheckArgs) -> Result<Exit, Failure> {
    let source_id = id(client, &args.source).await?;
    let query =
        CheckSourceQuery { policy_id: args.policy.clone(), kedge_allow_incomplete: Some(true) };
    let evaluation =
        client.call(GetSourcePolicyCheck { source_id: source_id.clone(), query }).await?;
    let status = if evaluation.status == PolicyStatus::Pass { "pass" } else { "fail" };
    let facts = vec![
        ("evaluation", action_cell(status)),
        ("findings", evaluation.number_of_findings.to_string().into()),
        ("policy", evaluation.policy.id.as_str().into()),
        ("evaluated", text::age(evaluation.evaluation_time).into()),
    ];
    args.output.object(session.out, "SourceEvaluation", &evaluation, facts)?;
    for finding in evaluation.findings.iter().filter(|_| args.output.is_plain()) {
        session.ui.note(&format!("{}/{}: {}", finding.gate, finding.trigger, finding.message));
    }
    let gaps = from_api(evaluation.kedge_not_checked);
    for gap in &gaps {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    if evaluation.status == PolicyStatus::Fail && args.output.has_table() {
        let mut command = vec!["source", "fix", &args.source];
        command.extend(args.policy.iter().flat_map(|id| ["--policy", id]));
        let query = SourceFixPlanQuery { policy_id: args.policy.clone() };
        fix::suggest(session, &command, client.call(GetSourceFixPlan { source_id, query })).await;
    }
    match (environment::is_gate_enabled(args.gate)?, evaluation.status) {
        (false, _) => Ok(Exit::Ok),
        (true, PolicyStatus::Fail) => Ok(Exit::GateFailed),
        (true, PolicyStatus::Pass) => args.accepted.check_gaps(&gaps).map(|()| Exit::Ok),
    }
}

async fn history(session: &Session, client: &Client, args: &CheckArgs) -> Result<(), Failure> {
    let source_id = id(client, &args.source).await?;
    let rows = client.call(ListSourceVerdicts { source_id }).await?.verdicts;
    if rows.is_empty() {
        session.ui.note(
            "no verdict is recorded yet; kedge records the first verdict about 15 s after an \
             upload, once it has vulnerability data. Without --history, this command shows the \
             current verdict but does not record it",
        );
    }
    let columns = [
        whole("SINCE", |row: &SourceVerdict| row.evaluated_at.to_string().into()),
        column("ACTION", |row| match row.action {
            _ if !row.mapped => "no rules".into(),
            VerdictAction::Go => action_cell("go"),
            VerdictAction::Warn => action_cell("warn"),
            VerdictAction::Stop => action_cell("stop"),
        }),
        column("STOPS", |row| row.stop_count.to_string().into()),
        column("WARNINGS", |row| row.warn_count.to_string().into()),
        wraps("CHANGED", |row| row.changed.join(", ").into()),
        wraps("NOT CHECKED", |row| row.not_checked.join(", ").into()),
        wide("POLICY", |row| row.policy_id.as_str().into()),
        wide("BLOCKED BY", |row| row.blocked_by.join(", ").into()),
    ];
    args.output.list(session.out, "SourceVerdictList", &rows, &columns)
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
