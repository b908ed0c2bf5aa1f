//! `application version` and `application artifact`, which name a version as `APPLICATION@VERSION`.

use super::gates::warn_about_gaps;
use super::{DeleteArgs, Names, create_if_missing, delete, show};
use crate::Session;
use crate::commands::documents::Artifact;
use crate::commands::{image, source};
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, column, whole, wraps};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::applications::{
    AddApplicationVersion, ApplicationVersion, ApplicationVersionRequest, ArtifactsQuery,
    GetApplicationVersion, GetApplicationVersionVulnerabilities, GetApplicationVersions,
    ListArtifacts, UpdateApplicationVersion, VersionVulnerabilitiesQuery, VersionVulnerability,
};
use kedge_api::kedge::applications::{
    ComposeVersion, CompositionRequest, GetVersionComposition, GetVersionFindings,
    PutVersionSupport, VersionComposition, VersionSupport,
};
use kedge_client::Client;

/// Manage the versions of an application
#[derive(Debug, Subcommand)]
pub(crate) enum VersionCommand {
    /// Create a version
    Add(SelectedVersion),
    /// List the versions of an application
    List {
        /// Application name or ID
        application: String,
        #[command(flatten)]
        output: ListOutput,
    },
    /// Show a version
    Get(SelectedVersion),
    /// Rename a version
    Update {
        #[command(flatten)]
        selected: SelectedVersion,
        /// New name
        #[arg(long, value_name = "NAME")]
        name: String,
    },
    /// Mark a version as supported, so that its images stay current and retention keeps it
    Support {
        /// Application and version, by name or ID
        #[arg(value_name = "APPLICATION@VERSION")]
        names: Names,
        /// End the support instead, so that newer builds can supersede the images
        #[arg(long)]
        end: bool,
    },
    /// List a version's vulnerabilities with the affected packages
    Vuln {
        #[command(flatten)]
        selected: SelectedVersion,
        /// Include vulnerabilities that the vendor will not fix
        #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
        will_not_fix: Option<bool>,
    },
    /// Delete a version; images and sources are kept
    Delete {
        /// Version to delete
        #[arg(value_name = "APPLICATION@VERSION")]
        names: Names,
    },
}

/// Manage the images and sources of a version
#[derive(Debug, Subcommand)]
pub(crate) enum ArtifactCommand {
    /// Add an image or source to a version
    Add {
        #[command(flatten)]
        selected: SelectedVersion,
        /// Artifact type
        #[arg(value_name = "TYPE", value_parser = ["image", "source"])]
        kind: String,
        /// Image tag or digest, or the name, ID or commit of a source
        artifact: String,
    },
    /// List a version's images and sources
    List {
        #[command(flatten)]
        selected: SelectedVersion,
        /// Filter by artifact type (repeatable)
        #[arg(long = "type", value_name = "TYPE", value_delimiter = ',', value_parser = ["image", "source"])]
        types: Vec<String>,
    },
    /// Remove an image or source from a version
    Remove {
        #[command(flatten)]
        selected: SelectedVersion,
        /// Name, ID, digest or commit of the artifact
        artifact: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SelectedVersion {
    /// Application and version, by name or ID
    #[arg(value_name = "APPLICATION@VERSION")]
    names: Names,
    #[command(flatten)]
    output: ListOutput,
}

const COLUMNS: [Column<ApplicationVersion>; 3] = [
    column("VERSION", |row| row.version_name.as_str().into()),
    whole("ID", |row| row.application_version_id.as_str().into()),
    column("UPDATED", |row| text::age(row.last_updated).into()),
];

pub(super) async fn versions(
    session: &Session,
    client: &Client,
    command: VersionCommand,
) -> Result<(), Failure> {
    let (output, version) = match command {
        VersionCommand::Add(SelectedVersion { names, output }) => {
            let body = ApplicationVersionRequest { version_name: names.version };
            let operation = AddApplicationVersion { application_id: names.application, body };
            (output, client.call(operation).await?)
        }
        VersionCommand::Get(SelectedVersion { names, output }) => {
            let Names { application: application_id, version: application_version_id } = names;
            let operation = GetApplicationVersion { application_id, application_version_id };
            (output, client.call(operation).await?)
        }
        VersionCommand::Update { selected: SelectedVersion { names, output }, name } => {
            let Names { application: application_id, version: application_version_id } = names;
            let body = ApplicationVersionRequest { version_name: name };
            let operation =
                UpdateApplicationVersion { application_id, application_version_id, body };
            (output, client.call(operation).await?)
        }
        VersionCommand::List { application, output } => {
            let rows = client.call(GetApplicationVersions { application_id: application }).await?;
            return output.list(session.out, "ApplicationVersionList", &rows, &COLUMNS);
        }
        VersionCommand::Support { names, end } => {
            return support(session, client, names, !end).await;
        }
        VersionCommand::Vuln { selected, will_not_fix } => {
            return vulnerabilities(session, client, selected, will_not_fix).await;
        }
        VersionCommand::Delete { names: Names { application, version } } => {
            return delete(session, client, &DeleteArgs { application, version: Some(version) })
                .await;
        }
    };
    output.row(session.out, "ApplicationVersionList", &version, &COLUMNS)
}

async fn support(
    session: &Session,
    client: &Client,
    Names { application, version }: Names,
    supported: bool,
) -> Result<(), Failure> {
    let operation = PutVersionSupport {
        application: application.clone(),
        version: version.clone(),
        body: VersionSupport { supported },
    };
    client.call(operation).await?;

    let state = if supported { "supported" } else { "no longer supported" };
    session.ui.note(&format!("{application} {version} is {state}"));
    Ok(())
}

async fn vulnerabilities(
    session: &Session,
    client: &Client,
    selected: SelectedVersion,
    will_not_fix: Option<bool>,
) -> Result<(), Failure> {
    let Names { application, version } = selected.names;
    let operation = GetApplicationVersionVulnerabilities {
        application_id: application.clone(),
        application_version_id: version.clone(),
        query: VersionVulnerabilitiesQuery { will_not_fix },
    };
    let report = client.call(operation).await?;
    // The v2 report has no field for gaps.
    warn_about_gaps(session, &client.call(GetVersionFindings { application, version }).await?);
    let columns: [Column<VersionVulnerability>; 3] = [
        column("VULNERABILITY", |row| row.id.as_str().into()),
        whole("SEVERITY", |row| row.vendor_data.severity.as_str().into()),
        wraps("PACKAGES", |row| {
            let packages = row.matches.iter().map(|it| &it.location.package);
            let names = packages.map(|it| format!("{} {}", it.name, it.version));
            names.collect::<Vec<_>>().join(", ").into()
        }),
    ];
    let rows = &report.vulnerabilities;
    selected.output.list_in(session.out, "VersionVulnerabilities", &report, rows, &columns)
}

pub(super) async fn artifacts(
    session: &Session,
    client: &Client,
    command: ArtifactCommand,
) -> Result<(), Failure> {
    match command {
        ArtifactCommand::Add { selected, kind, artifact } => {
            let artifact = match kind.as_str() {
                "image" => {
                    Artifact::Image(image::names::named_digest(session, client, &artifact).await?)
                }
                _ => Artifact::Source(source::id_or_commit(client, &artifact).await?),
            };
            show(session, &selected.output, &attach(client, selected.names, artifact).await?)
        }
        ArtifactCommand::List { selected: SelectedVersion { names, output }, types } => {
            let Names { application, version } = names.clone();
            let mut found = client.call(GetVersionComposition { application, version }).await?;
            // A followed tag counts as an image.
            let is_selected =
                |kind: &str| types.iter().any(|it| (it == "source") == (kind == "source"));
            found.members.retain(|member| types.is_empty() || is_selected(&member.kind));
            let Names { application: application_id, version: application_version_id } = names;
            let query = ArtifactsQuery { artifact_types: types };
            let list = client
                .call(ListArtifacts { application_id, application_version_id, query })
                .await?;
            show(session, &output.with_response(&list)?.with_anchorectl_json(&list)?, &found)
        }
        ArtifactCommand::Remove { selected, artifact } => {
            let Names { application, version } = selected.names.clone();
            let mut members =
                client.call(GetVersionComposition { application, version }).await?.members;
            let commit = format!("@{artifact}");
            members.retain(|it| {
                [&it.name, &it.id, &it.association_id].contains(&&artifact)
                    || it.name.ends_with(&commit)
            });
            let [member] = &members[..] else {
                let what =
                    format!("{artifact} matches {} artifacts of this version", members.len());
                return Err(Failure::not_found(what)
                    .hint("pass an association from 'application artifact list -o wide'"));
            };
            let body = CompositionRequest {
                remove: vec![member.association_id.clone()],
                ..Default::default()
            };
            let Names { application, version } = selected.names;
            let composed = client.call(ComposeVersion { application, version, body }).await?;
            show(session, &selected.output, &composed)
        }
    }
}

async fn attach(
    client: &Client,
    Names { application, version }: Names,
    artifact: Artifact,
) -> Result<VersionComposition, Failure> {
    let mut body = CompositionRequest::default();
    match artifact {
        Artifact::Image(digest) => body.images.push(digest),
        Artifact::Source(id) => body.sources.push(id),
    }
    compose(client, ComposeVersion { application, version, body }).await
}

/// Nodes before 0.18.0 reject `NAME:TAG@DIGEST`, and get only the digests.
pub(super) async fn compose(
    client: &Client,
    ComposeVersion { application, version, mut body }: ComposeVersion,
) -> Result<VersionComposition, Failure> {
    let call = |body| {
        client.call(ComposeVersion {
            application: application.clone(),
            version: version.clone(),
            body,
        })
    };
    match call(body.clone()).await.map_err(Failure::from) {
        Err(failure) if failure.message.contains("image_digest: ") => {}
        result => return result,
    }

    for image in &mut body.images {
        image.drain(..image.rfind('@').map_or(0, |at| at + 1));
    }
    Ok(call(body).await?)
}

/// Adds an artifact to a version. Creates the application and the version if needed.
pub(crate) async fn associate(
    session: &Session,
    client: &Client,
    names: &Names,
    artifact: &Artifact,
) -> Result<(), Failure> {
    create_if_missing(session, client, names, "").await?;
    attach(client, names.clone(), artifact.clone()).await.map(drop)
}
