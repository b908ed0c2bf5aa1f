//! Anchore API handlers for applications, versions and artifacts.

use super::find_artifact;
use super::platforms::with_added_platforms;
use super::{
    ArtifactName, Composition, find_application, find_version, list_versions, load_composition,
    put_application, put_version, results, teams, update_members, vulnerability_report,
};
use crate::Context;
use crate::assets::images::anchore::analysis_status;
use crate::assets::sources::anchore as sources;
use crate::error::AppError;
use crate::handler::{Handlers, Serialized, convert, large, unknown};
use crate::identity::Identity;
use kedge_api::anchore::applications as api;
use kedge_api::anchore::applications::{
    AddApplication, AddApplicationVersion, AddArtifactToApplicationVersion, DeleteApplication,
    DeleteApplicationVersion, GetApplication, GetApplicationVersion, GetApplicationVersionSbom,
    GetApplicationVersionVulnerabilities, GetApplicationVersions, GetApplications, ListArtifacts,
    Operations, RemoveArtifactFromApplicationVersion, UpdateApplication, UpdateApplicationVersion,
};
use kedge_model::application::{Application, Association, Change, Version};
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_state::application::{self as state, ArtifactTarget};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_applications)
        .add(add_application)
        .add(get_application)
        .add(update_application)
        .add(delete_application)
        .add(get_application_versions)
        .add(add_application_version)
        .add(get_application_version)
        .add(update_application_version)
        .add(delete_application_version)
        .add(list_artifacts)
        .add(add_artifact_to_application_version)
        .add(remove_artifact_from_application_version)
        .add(get_application_version_sbom)
        .add(get_application_version_vulnerabilities)
}

fn version_to_api(row: Version) -> api::ApplicationVersion {
    api::ApplicationVersion {
        application_version_id: row.id,
        application_id: row.application,
        version_name: row.name,
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

fn application_to_api(row: Application, versions: Option<Vec<Version>>) -> api::Application {
    api::Application {
        application_id: row.id,
        name: row.name,
        description: row.description,
        application_versions: versions.map(|all| all.into_iter().map(version_to_api).collect()),
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

async fn get_applications(
    cx: &Context,
    caller: &Identity,
    GetApplications { query }: GetApplications,
) -> Result<Vec<api::Application>, AppError> {
    let api::ApplicationsQuery { include_versions } = query;
    let with_versions = include_versions.unwrap_or(false);
    let all = cx.handle().read(|view| state::list(view, &caller.account))?;
    let mut applications = teams::permitted(cx, caller, Permission::GetApplication, all).await?;
    applications.sort_by(|a, b| a.name.cmp(&b.name));
    let to_api = |application: Application| {
        let versions = with_versions.then(|| list_versions(cx, &application)).transpose()?;
        Ok(application_to_api(application, versions))
    };
    applications.into_iter().map(to_api).collect()
}

async fn add_application(
    cx: &Context,
    caller: &Identity,
    AddApplication { body }: AddApplication,
) -> Result<api::Application, AppError> {
    let api::ApplicationRequest { name, description } = body;
    let name = name.ok_or_else(|| {
        // The API contract fixes this text.
        AppError::Malformed("'name' is a required property".to_owned())
    })?;
    let description = description.unwrap_or_default();
    let change = Change::Create { account: caller.account.clone(), name, description };
    Ok(application_to_api(put_application(cx, caller, change).await?, None))
}

async fn get_application(
    cx: &Context,
    caller: &Identity,
    GetApplication { application_id: id, query }: GetApplication,
) -> Result<api::Application, AppError> {
    let api::ApplicationsQuery { include_versions } = query;
    let with_versions = include_versions.unwrap_or(false);
    let application = find_application(cx, caller, &id).await?;
    let versions = with_versions.then(|| list_versions(cx, &application)).transpose()?;
    Ok(application_to_api(application, versions))
}

async fn update_application(
    cx: &Context,
    caller: &Identity,
    UpdateApplication { application_id: id, body }: UpdateApplication,
) -> Result<api::Application, AppError> {
    let api::ApplicationRequest { name, description } = body;
    let current = find_application(cx, caller, &id).await?;
    let change = Change::Update {
        account: current.account,
        id: current.id,
        name: name.unwrap_or(current.name),
        description: description.unwrap_or(current.description),
    };
    Ok(application_to_api(put_application(cx, caller, change).await?, None))
}

async fn delete_application(
    cx: &Context,
    caller: &Identity,
    DeleteApplication { application_id: id }: DeleteApplication,
) -> Result<(), AppError> {
    let Application { account, id, .. } = find_application(cx, caller, &id).await?;
    cx.change(caller.caller(), Change::Delete { account, id }).await?;
    Ok(())
}

async fn get_application_versions(
    cx: &Context,
    caller: &Identity,
    GetApplicationVersions { application_id: id }: GetApplicationVersions,
) -> Result<Vec<api::ApplicationVersion>, AppError> {
    let application = find_application(cx, caller, &id).await?;
    Ok(list_versions(cx, &application)?.into_iter().map(version_to_api).collect())
}

async fn add_application_version(
    cx: &Context,
    caller: &Identity,
    AddApplicationVersion { application_id: id, body }: AddApplicationVersion,
) -> Result<api::ApplicationVersion, AppError> {
    let api::ApplicationVersionRequest { version_name } = body;
    let Application { account, id, .. } = find_application(cx, caller, &id).await?;
    let change = Change::CreateVersion { account, application: id, name: version_name };
    put_version(cx, caller, change).await.map(version_to_api)
}

async fn get_application_version(
    cx: &Context,
    caller: &Identity,
    GetApplicationVersion {
        application_id: id,
        application_version_id: name,
    }: GetApplicationVersion,
) -> Result<api::ApplicationVersion, AppError> {
    let (_, version) = find_version(cx, caller, &id, &name).await?;
    Ok(version_to_api(version))
}

async fn update_application_version(
    cx: &Context,
    caller: &Identity,
    UpdateApplicationVersion {
        application_id: id,
        application_version_id: name,
        body,
    }: UpdateApplicationVersion,
) -> Result<api::ApplicationVersion, AppError> {
    let api::ApplicationVersionRequest { version_name } = body;
    let (_, Version { account, application, id, .. }) =
        find_version(cx, caller, &id, &name).await?;
    let change = Change::RenameVersion { account, application, id, name: version_name };
    put_version(cx, caller, change).await.map(version_to_api)
}

async fn delete_application_version(
    cx: &Context,
    caller: &Identity,
    DeleteApplicationVersion {
        application_id: id,
        application_version_id: name,
    }: DeleteApplicationVersion,
) -> Result<(), AppError> {
    let (_, Version { account, application, id, .. }) =
        find_version(cx, caller, &id, &name).await?;
    cx.change(caller.caller(), Change::DeleteVersion { account, application, id }).await?;
    Ok(())
}

fn association_to_api(row: &Association) -> api::ArtifactAssociationMetadata {
    let created_at = row.created_at;
    let (association_id, last_updated) = (row.id.clone(), created_at);
    api::ArtifactAssociationMetadata { association_id, created_at, last_updated }
}

fn image_to_api(row: &Image) -> api::ImageArtifact {
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    api::ImageArtifact {
        account_name: row.account.0.clone(),
        image_digest: row.digest,
        distro: row.result.as_ref().and_then(|result| text(&result.distro)),
        distro_version: row.result.as_ref().and_then(|result| text(&result.distro_version)),
        analysis_status: analysis_status(row.analysis).as_str().to_owned(),
        image_status: "active".to_owned(),
        analyzed_at: row.analyzed_at,
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

/// The artifact types that a query selects. A query without types selects all types.
#[derive(Clone, Copy)]
struct ArtifactTypes {
    images: bool,
    sources: bool,
}

const ARTIFACT_TYPES: [&str; 2] = ["source", "image"];

impl ArtifactTypes {
    fn parse(query: &api::ArtifactsQuery) -> Result<Self, AppError> {
        let api::ArtifactsQuery { artifact_types: names } = query;
        if names.iter().any(|name| !ARTIFACT_TYPES.contains(&name.as_str())) {
            return Err(unknown("artifact type", &ARTIFACT_TYPES));
        }
        let has = |kind: &str| names.is_empty() || names.iter().any(|name| name == kind);
        Ok(Self { images: has("image"), sources: has("source") })
    }
}

async fn list_artifacts(
    cx: &Context,
    caller: &Identity,
    ListArtifacts { application_id: id, application_version_id: name, query }: ListArtifacts,
) -> Result<api::ArtifactListResponse, AppError> {
    let types = ArtifactTypes::parse(&query)?;
    let composition = load_composition(cx, caller, &id, &name).await?;
    let mut response = api::ArtifactListResponse::default();
    for member in &composition.members {
        let artifact_association_metadata = association_to_api(&member.association);
        match &member.target {
            ArtifactTarget::Image(image) if types.images => {
                let image = image_to_api(image);
                let row = api::AssociatedImageArtifact { artifact_association_metadata, image };
                response.associated_image_artifacts.push(row);
            }
            ArtifactTarget::Source(source) if types.sources => {
                let source = sources::row(source);
                let row = api::AssociatedSourceArtifact { artifact_association_metadata, source };
                response.associated_source_artifacts.push(row);
            }
            ArtifactTarget::Image(_) | ArtifactTarget::Source(_) | ArtifactTarget::Missing => {}
        }
    }
    Ok(response)
}

fn parse_artifact_name(body: &api::ArtifactAssociationRequest) -> Result<ArtifactName, AppError> {
    let api::ArtifactAssociationRequest { artifact_type, artifact_keys } = body;
    let key = |name: &str| artifact_keys.get(name)?.as_str().map(str::to_owned);
    let name = match artifact_type {
        api::ArtifactType::Image => key("image_digest")
            .map(ArtifactName::Image)
            .or_else(|| key("tag").map(ArtifactName::Tag)),
        api::ArtifactType::Source => key("uuid").map(ArtifactName::Source),
    };
    name.ok_or_else(|| {
        let text = "'artifact_keys' must have the image_digest of an image or the uuid of a source";
        AppError::Malformed(text.to_owned())
    })
}

async fn add_artifact_to_application_version(
    cx: &Context,
    caller: &Identity,
    AddArtifactToApplicationVersion {
        application_id: id,
        application_version_id: name,
        body,
    }: AddArtifactToApplicationVersion,
) -> Result<api::ArtifactAssociationResponse, AppError> {
    let artifact = parse_artifact_name(&body)?;
    let add = std::slice::from_ref(&artifact);
    let composition = update_members(cx, caller, &id, &name, add, Vec::new()).await?;
    let added = find_artifact(cx, &composition.version, &artifact, None)?.id();
    let member = composition.members.iter().find(|member| member.association.id == added);
    let member = member.ok_or_else(|| {
        AppError::Malformed("no artifact was added to the application version".to_owned())
    })?;
    let (mut source, mut image) = (None, None);
    match &member.target {
        ArtifactTarget::Image(row) => image = Some(image_to_api(row)),
        ArtifactTarget::Source(row) => source = Some(sources::row(row)),
        ArtifactTarget::Missing => {}
    }
    let artifact_association_metadata = association_to_api(&member.association);
    Ok(api::ArtifactAssociationResponse { source, image, artifact_association_metadata })
}

async fn remove_artifact_from_application_version(
    cx: &Context,
    caller: &Identity,
    RemoveArtifactFromApplicationVersion {
        application_id: id,
        application_version_id: name,
        association_id: association,
    }: RemoveArtifactFromApplicationVersion,
) -> Result<(), AppError> {
    update_members(cx, caller, &id, &name, &[], vec![association]).await?;
    Ok(())
}

async fn get_application_version_sbom(
    cx: &Context,
    caller: &Identity,
    GetApplicationVersionSbom {
        application_id: id,
        application_version_id: name,
        query,
    }: GetApplicationVersionSbom,
) -> Result<Serialized<api::ApplicationVersionSbom>, AppError> {
    let types = ArtifactTypes::parse(&query)?;
    let composition = load_composition(cx, caller, &id, &name).await?;
    let composition = with_added_platforms(cx, composition).await?;
    let sboms = results::load_sboms(cx, &composition).await?;
    let created_at = cx.system().now();
    large(move || {
        let Composition { application, version, members } = composition;
        let (mut source_sboms, mut image_sboms) = (Vec::new(), Vec::new());
        for (member, sbom) in members.iter().zip(&sboms) {
            let Some(sbom) = sbom else { continue };
            let to_api = || convert(&**sbom);
            match member.target {
                ArtifactTarget::Image(_) if types.images => image_sboms.push(to_api()?),
                ArtifactTarget::Source(_) if types.sources => source_sboms.push(to_api()?),
                ArtifactTarget::Image(_) | ArtifactTarget::Source(_) | ArtifactTarget::Missing => {}
            }
        }
        Ok(api::ApplicationVersionSbom {
            application: application_to_api(application, None),
            application_version: version_to_api(version),
            created_at,
            source_sboms,
            image_sboms,
        })
    })
    .await
}

async fn get_application_version_vulnerabilities(
    cx: &Context,
    caller: &Identity,
    GetApplicationVersionVulnerabilities {
        application_id: id,
        application_version_id: name,
        query,
    }: GetApplicationVersionVulnerabilities,
) -> Result<Serialized<api::ApplicationVersionVulnerabilityReport>, AppError> {
    let api::VersionVulnerabilitiesQuery { will_not_fix } = query;
    let composition = load_composition(cx, caller, &id, &name).await?;
    let composition = with_added_platforms(cx, composition).await?;
    let findings = results::load_findings(cx, composition).await?;
    let include_wont_fix = will_not_fix.unwrap_or(false);
    large(move || Ok(vulnerability_report::build(&findings, include_wont_fix))).await
}
