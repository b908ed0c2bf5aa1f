//! `kedgectl annotation`: manages VEX statements about the vulnerabilities of one image.

use crate::Session;
use crate::commands::image::digest;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, spare, whole, wide};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::annotations::{
    AnnotationsQuery, CreateImageVulnAnnotation, DeleteImageVulnAnnotation,
    ListImageVulnAnnotations, PackageIdentifier, PackageVulnerabilityAnnotation,
    VulnerabilityAnnotation,
};
use kedge_api::kedge::findings::{Finding, GetImageFindings};
use kedge_client::Client;
use std::collections::BTreeSet;

const NOTES: &str = "\
Findings marked not_affected or fixed are excluded from 'image vuln' and from policy verdicts. An
annotation carries over to the tag's next image until the package version changes. To accept a risk
in many images at once, use 'kedgectl exception'.";

/// Manage VEX annotations on an image's vulnerabilities
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum AnnotationCommand {
    /// Annotate a vulnerability in an image, for example as a false positive
    #[command(after_help = NOTES)]
    Add(Box<AddArgs>),
    /// List an image's annotations
    List(ListArgs),
    /// Delete an annotation
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Image tag or digest
    image: String,
    /// Vulnerability ID
    vulnerability: String,
    /// Apply only to packages with this name (default: the whole image)
    #[arg(long, value_name = "NAME")]
    package: Option<String>,
    /// VEX status: not_affected, affected, fixed, under_investigation
    #[arg(long, value_name = "STATUS")]
    status: String,
    /// OpenVEX justification for the not_affected status
    #[arg(long, value_name = "JUSTIFICATION")]
    justification: Option<String>,
    /// Impact of the vulnerability on this image
    #[arg(long, value_name = "TEXT")]
    impact: Option<String>,
    /// Remediation that is planned or taken
    #[arg(long, value_name = "TEXT")]
    action: Option<String>,
    /// Notes on the status
    #[arg(long, value_name = "TEXT")]
    notes: Option<String>,
    /// Expiry as a duration (90d) or date (2030-01-31) (default: never)
    #[arg(long, alias = "until", value_name = "TIME")]
    expires: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Image tag or digest
    image: String,
    /// Filter by vulnerability ID
    #[arg(long, value_name = "ID")]
    vulnerability: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Image tag or digest
    image: String,
    /// Annotation ID, as shown by 'annotation list'
    id: String,
}

pub(crate) async fn run(session: &Session, command: AnnotationCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        AnnotationCommand::Add(args) => add(session, *args).await?,
        AnnotationCommand::List(args) => {
            let image_digest = digest(session, &client, &args.image).await?;
            let query =
                AnnotationsQuery { vulnerability_id: args.vulnerability, ..Default::default() };
            let found = client.call(ListImageVulnAnnotations { image_digest, query }).await?;
            args.output.list(session.out, "AnnotationList", &found.items, &columns())?;
        }
        AnnotationCommand::Delete(args) => {
            let image_digest = digest(session, &client, &args.image).await?;
            let vuln_annotation_uuid = args.id.clone();
            client.send(DeleteImageVulnAnnotation { image_digest, vuln_annotation_uuid }).await?;
            session.ui.note(&format!("deleted annotation {}", args.id));
        }
    }
    Ok(Exit::Ok)
}

/// Returns the image's packages called `name` that have the vulnerability, even if it is
/// suppressed.
async fn packages(
    client: &Client,
    image: &str,
    vulnerability: &str,
    name: &str,
) -> Result<Vec<PackageIdentifier>, Failure> {
    let operation = GetImageFindings { image_digest: image.to_owned(), query: Default::default() };
    let found = client.call(operation).await?;
    let suppressed = found.suppressed.into_iter().map(|it| it.finding);
    let own = found.findings.into_iter().chain(suppressed).filter(|it| it.package.name == name);
    let is_about = |finding: &Finding| {
        let ids = finding.aliases.iter().chain(&finding.cves).chain([&finding.vulnerability]);
        ids.into_iter().any(|id| id.eq_ignore_ascii_case(vulnerability))
    };
    let packages: BTreeSet<(String, String, String)> = own
        .filter(is_about)
        .map(|it| (it.package.name, it.package.version, it.package.kind))
        .collect();
    if packages.is_empty() {
        let text = format!("{vulnerability} was not found in package {name} in this image");
        return Err(
            Failure::not_found(text).hint("list the image's findings with 'kedgectl image vuln'")
        );
    }
    let named = |(name, version, kind)| PackageIdentifier { name, version, kind };
    Ok(packages.into_iter().map(named).collect())
}

async fn add(session: &Session, args: AddArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let image = digest(session, &client, &args.image).await?;
    let until = args.expires.as_deref().map(text::until).transpose().map_err(Failure::usage)?;
    let annotation = VulnerabilityAnnotation {
        vulnerability_id: args.vulnerability.clone(),
        status: args.status,
        justification: args.justification,
        impact_statement: args.impact,
        action_statement: args.action,
        status_notes: args.notes,
        kedge_expires_at: until,
        ..VulnerabilityAnnotation::default()
    };
    let packages = match &args.package {
        Some(name) => {
            let found = packages(&client, &image, &args.vulnerability, name).await?;
            found.into_iter().map(Some).collect()
        }
        None => vec![None],
    };
    let mut made: Vec<PackageVulnerabilityAnnotation> = Vec::new();
    for package_identifier in packages {
        let body =
            PackageVulnerabilityAnnotation { annotation: annotation.clone(), package_identifier };
        let operation = CreateImageVulnAnnotation { image_digest: image.clone(), body };
        made.push(client.call(operation).await?);
    }
    args.output.list(session.out, "AnnotationList", &made, &columns())
}

fn columns() -> [Column<PackageVulnerabilityAnnotation>; 8] {
    [
        column("ID", |row| row.annotation.uuid.as_deref().unwrap_or_default().into()),
        whole("VULNERABILITY", |row| row.annotation.vulnerability_id.as_str().into()),
        column("PACKAGE", |row| match &row.package_identifier {
            Some(package) => format!("{} {}", package.name, package.version).into(),
            None => "any".into(),
        }),
        whole("STATUS", |row| row.annotation.status.as_str().into()),
        column("EXPIRES", |row| {
            row.annotation.kedge_expires_at.as_deref().unwrap_or("never").into()
        }),
        spare("AUTHOR", |row| row.annotation.author.as_deref().unwrap_or_default().into()),
        wide("JUSTIFICATION", |row| {
            row.annotation.justification.as_deref().unwrap_or_default().into()
        }),
        wide("CARRIED FROM", |row| {
            row.annotation.kedge_carried_from.as_deref().unwrap_or_default().into()
        }),
    ]
}
