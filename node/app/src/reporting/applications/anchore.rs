//! Applications in the contract's shape.

use crate::Context;
use crate::assets::content::type_word;
use crate::assets::images::anchore::analysis_status;
use crate::assets::sources::anchore as sources;
use crate::error::AppError;
use crate::findings::vulnerabilities::anchore::scores;
use crate::findings::vulnerabilities::{cvss2_scores, cvss3_scores, is_nvd};
use crate::handler::{Handlers, Serialized, large, unknown};
use crate::identity::Identity;
use crate::reporting::applications;
use crate::reporting::applications::results;
use crate::reporting::applications::{
    ApplicationView, ArtifactName, ArtifactTarget, Composition, Member, VersionFindings,
};
use kedge_api::anchore::applications as api;
use kedge_api::anchore::applications::{
    AddApplication, AddApplicationVersion, AddArtifactToApplicationVersion, DeleteApplication,
    DeleteApplicationVersion, GetApplication, GetApplicationVersion, GetApplicationVersionSbom,
    GetApplicationVersionVulnerabilities, GetApplicationVersions, GetApplications, ListArtifacts,
    Operations, RemoveArtifactFromApplicationVersion, UpdateApplication, UpdateApplicationVersion,
};
use kedge_api::text_or_none;
use kedge_artifact::advisory::{FixState, Severity};
use kedge_model::application::{Application, Association, Version};
use kedge_model::image::Image;
use std::collections::HashMap;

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

pub(crate) fn version(row: Version) -> api::ApplicationVersion {
    api::ApplicationVersion {
        application_version_id: row.id,
        application_id: row.application,
        version_name: row.name,
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

pub(crate) fn application(row: Application, versions: Option<Vec<Version>>) -> api::Application {
    api::Application {
        application_id: row.id,
        name: row.name,
        description: row.description,
        application_versions: versions.map(|all| all.into_iter().map(version).collect()),
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

fn view(view: ApplicationView) -> api::Application {
    application(view.application, view.versions)
}

async fn get_applications(
    cx: &Context,
    caller: &Identity,
    GetApplications { query }: GetApplications,
) -> Result<Vec<api::Application>, AppError> {
    let api::ApplicationsQuery { include_versions } = query;
    let with_versions = include_versions.unwrap_or(false);
    let all = applications::list_applications(cx, caller, with_versions)?;
    Ok(all.into_iter().map(view).collect())
}

async fn add_application(
    cx: &Context,
    caller: &Identity,
    AddApplication { body }: AddApplication,
) -> Result<api::Application, AppError> {
    let api::ApplicationRequest { name, description } = body;
    let name = name.ok_or_else(|| {
        // The contract's words for a missing property.
        AppError::Malformed("'name' is a required property".to_owned())
    })?;
    let description = description.unwrap_or_default();
    let made = applications::create_application(cx, caller, name, description).await?;
    Ok(application(made, None))
}

async fn get_application(
    cx: &Context,
    caller: &Identity,
    GetApplication { application_id: id, query }: GetApplication,
) -> Result<api::Application, AppError> {
    let api::ApplicationsQuery { include_versions } = query;
    let with_versions = include_versions.unwrap_or(false);
    Ok(view(applications::get_application(cx, caller, &id, with_versions)?))
}

async fn update_application(
    cx: &Context,
    caller: &Identity,
    UpdateApplication { application_id: id, body }: UpdateApplication,
) -> Result<api::Application, AppError> {
    let api::ApplicationRequest { name, description } = body;
    let change = (name, description);
    Ok(application(applications::update_application(cx, caller, &id, change).await?, None))
}

async fn delete_application(
    cx: &Context,
    caller: &Identity,
    DeleteApplication { application_id: id }: DeleteApplication,
) -> Result<(), AppError> {
    applications::delete_application(cx, caller, &id).await?;
    Ok(())
}

async fn get_application_versions(
    cx: &Context,
    caller: &Identity,
    GetApplicationVersions { application_id: id }: GetApplicationVersions,
) -> Result<Vec<api::ApplicationVersion>, AppError> {
    let found = applications::get_application(cx, caller, &id, true)?;
    Ok(found.versions.unwrap_or_default().into_iter().map(version).collect())
}

async fn add_application_version(
    cx: &Context,
    caller: &Identity,
    AddApplicationVersion { application_id: id, body }: AddApplicationVersion,
) -> Result<api::ApplicationVersion, AppError> {
    let api::ApplicationVersionRequest { version_name } = body;
    let made = applications::create_application_version(cx, caller, &id, version_name).await?;
    Ok(version(made))
}

async fn get_application_version(
    cx: &Context,
    caller: &Identity,
    GetApplicationVersion {
        application_id: id,
        application_version_id: name,
    }: GetApplicationVersion,
) -> Result<api::ApplicationVersion, AppError> {
    Ok(version(applications::get_application_version(cx, caller, (&id, &name))?.1))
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
    let names = (id.as_str(), name.as_str());
    let renamed = applications::rename_application_version(cx, caller, names, version_name).await?;
    Ok(version(renamed))
}

async fn delete_application_version(
    cx: &Context,
    caller: &Identity,
    DeleteApplicationVersion {
        application_id: id,
        application_version_id: name,
    }: DeleteApplicationVersion,
) -> Result<(), AppError> {
    applications::delete_application_version(cx, caller, (&id, &name)).await?;
    Ok(())
}

fn association(row: &Association) -> api::ArtifactAssociationMetadata {
    let created_at = row.created_at;
    let (association_id, last_updated) = (row.id.clone(), created_at);
    api::ArtifactAssociationMetadata { association_id, created_at, last_updated }
}

fn image(row: &Image) -> api::ImageArtifact {
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    api::ImageArtifact {
        account_name: row.account.0.clone(),
        image_digest: row.digest,
        distro: row.result.as_ref().and_then(|made| text(&made.distro)),
        distro_version: row.result.as_ref().and_then(|made| text(&made.distro_version)),
        analysis_status: analysis_status(row.analysis).as_str().to_owned(),
        image_status: "active".to_owned(),
        analyzed_at: row.analyzed_at,
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

/// Which kinds of artifacts a query asks for.
#[derive(Clone, Copy)]
struct Kinds {
    images: bool,
    sources: bool,
}

const KINDS: [&str; 2] = ["source", "image"];

impl Kinds {
    fn read(query: &api::ArtifactsQuery) -> Result<Self, AppError> {
        let api::ArtifactsQuery { artifact_types: asked } = query;
        if asked.iter().any(|word| !KINDS.contains(&word.as_str())) {
            return Err(unknown("artifact type", &KINDS));
        }
        let has = |word: &str| asked.is_empty() || asked.iter().any(|known| known == word);
        Ok(Self { images: has("image"), sources: has("source") })
    }
}

async fn list_artifacts(
    cx: &Context,
    caller: &Identity,
    ListArtifacts { application_id: id, application_version_id: name, query }: ListArtifacts,
) -> Result<api::ArtifactListResponse, AppError> {
    let kinds = Kinds::read(&query)?;
    let composition = applications::composition(cx, caller, (&id, &name))?;
    let mut answer = api::ArtifactListResponse::default();
    for member in &composition.members {
        let artifact_association_metadata = association(&member.association);
        match &member.thing {
            ArtifactTarget::Image(found) if kinds.images => {
                let image = image(found);
                let row = api::AssociatedImageArtifact { artifact_association_metadata, image };
                answer.associated_image_artifacts.push(row);
            }
            ArtifactTarget::Source(found) if kinds.sources => {
                let source = sources::row(found);
                let row = api::AssociatedSourceArtifact { artifact_association_metadata, source };
                answer.associated_source_artifacts.push(row);
            }
            ArtifactTarget::Image(_) | ArtifactTarget::Source(_) | ArtifactTarget::Missing => {}
        }
    }
    Ok(answer)
}

/// What a request names.
fn artifact(body: &api::ArtifactAssociationRequest) -> Result<ArtifactName, AppError> {
    let api::ArtifactAssociationRequest { artifact_type, artifact_keys } = body;
    let key = |name: &str| artifact_keys.get(name)?.as_str().map(str::to_owned);
    let found = match artifact_type {
        api::ArtifactType::Image => key("image_digest")
            .map(ArtifactName::Image)
            .or_else(|| key("tag").map(ArtifactName::Tag)),
        api::ArtifactType::Source => key("uuid").map(ArtifactName::Source),
    };
    found.ok_or_else(|| {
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
    let wanted = artifact(&body)?;
    let add = std::slice::from_ref(&wanted);
    let composed = applications::compose(cx, caller, (&id, &name), (add, Vec::new())).await?;
    let is_it = |member: &&Member| match &wanted {
        ArtifactName::Image(name) | ArtifactName::Source(name) => member.key() == *name,
        ArtifactName::Tag(name) => member.name().ends_with(name.as_str()),
    };
    let member = composed.members.iter().find(is_it).or(composed.members.last());
    let member = member.ok_or_else(|| {
        AppError::Malformed("no artifact was added to the application version".to_owned())
    })?;
    let (mut source, mut found) = (None, None);
    match &member.thing {
        ArtifactTarget::Image(row) => found = Some(image(row)),
        ArtifactTarget::Source(row) => source = Some(sources::row(row)),
        ArtifactTarget::Missing => {}
    }
    let artifact_association_metadata = association(&member.association);
    Ok(api::ArtifactAssociationResponse { source, image: found, artifact_association_metadata })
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
    applications::compose(cx, caller, (&id, &name), (&[], vec![association])).await?;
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
    let kinds = Kinds::read(&query)?;
    let (composition, sboms) = results::application_sboms(cx, caller, (&id, &name)).await?;
    let created_at = cx.system().now();
    let answer = move || {
        let Composition { application: row, version: of, members } = composition;
        let (mut source_sboms, mut image_sboms) = (Vec::new(), Vec::new());
        for (member, sbom) in members.iter().zip(&sboms) {
            let Some(sbom) = sbom else { continue };
            let written = || crate::handler::convert(&**sbom);
            match member.thing {
                ArtifactTarget::Image(_) if kinds.images => image_sboms.push(written()?),
                ArtifactTarget::Source(_) if kinds.sources => source_sboms.push(written()?),
                ArtifactTarget::Image(_) | ArtifactTarget::Source(_) | ArtifactTarget::Missing => {}
            }
        }
        Ok(api::ApplicationVersionSbom {
            application: application(row, None),
            application_version: version(of),
            created_at,
            source_sboms,
            image_sboms,
        })
    };
    large(answer).await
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
    let found = results::application_findings(cx, caller, (&id, &name)).await?;
    let with_unfixed = will_not_fix.unwrap_or(false);
    large(move || Ok(report(&found, with_unfixed))).await
}

fn artifacts(members: &[Member]) -> api::VersionVulnerabilityReportArtifacts {
    let mut artifacts = api::VersionVulnerabilityReportArtifacts::default();
    for member in members {
        match &member.thing {
            ArtifactTarget::Image(image) => {
                let image_digest = image.digest;
                artifacts.images.push(api::VersionVulnerabilityReportImage { image_digest });
            }
            ArtifactTarget::Source(source) => {
                artifacts.sources.push(api::VersionVulnerabilityReportSource {
                    uuid: source.id.clone(),
                    host: source.name.host.clone(),
                    repository_name: source.name.repository.clone(),
                    revision: source.name.revision.clone(),
                });
            }
            ArtifactTarget::Missing => {}
        }
    }
    artifacts
}

fn cvss<'a>(all: impl Iterator<Item = &'a Severity> + Clone) -> api::VersionVulnerabilityCvss {
    api::VersionVulnerabilityCvss {
        cvss_v2: scores(all.clone().find_map(cvss2_scores)),
        cvss_v3: scores(all.clone().find_map(cvss3_scores)),
    }
}

fn report(
    found: &VersionFindings,
    with_unfixed: bool,
) -> api::ApplicationVersionVulnerabilityReport {
    let Composition { application, version, members } = &found.composition;
    let mut places: HashMap<&str, usize> = HashMap::new();
    let mut vulnerabilities: Vec<api::VersionVulnerability> = Vec::new();
    for (member, part) in members.iter().zip(&found.parts) {
        let kind =
            if matches!(member.thing, ArtifactTarget::Source(_)) { "source" } else { "image" };
        let key = member.key();
        for finding in part.iter().flat_map(|part| &part.findings) {
            let is_unfixed = finding.fix_state == FixState::WontFix;
            if is_unfixed && !with_unfixed {
                continue;
            }
            let known = &finding.vulnerability;
            let place = *places.entry(&known.id).or_insert_with(|| {
                vulnerabilities.push(vulnerability(known, is_unfixed));
                vulnerabilities.len() - 1
            });
            let row = &mut vulnerabilities[place];
            row.matches.push(api::VersionVulnerabilityMatch {
                fix: text_or_none(&finding.fixes.join(", ")),
                location: api::VersionVulnerabilityLocation {
                    artifact: api::VersionVulnerabilityArtifact {
                        id: key.clone(),
                        kind: kind.to_owned(),
                    },
                    package: api::VersionVulnerabilityPackage {
                        name: finding.package.clone(),
                        kind: type_word(finding.kind).to_owned(),
                        version: finding.version.clone(),
                        location: text_or_none(&finding.path),
                    },
                },
            });
        }
    }
    api::ApplicationVersionVulnerabilityReport {
        application: api::VersionVulnerabilityReportApplication {
            id: application.id.clone(),
            name: application.name.clone(),
            version_name: version.name.clone(),
            version_id: version.id.clone(),
            artifacts: artifacts(members),
        },
        vulnerabilities,
    }
}

fn vulnerability(
    known: &crate::reporting::applications::Vulnerability,
    will_not_fix: bool,
) -> api::VersionVulnerability {
    let severity = known.severity.title().to_owned();
    let of_nvd = known.severities.iter().filter(|severity| is_nvd(severity));
    let is_scored = of_nvd.clone().next().is_some();
    let nvd =
        known.cves.iter().take(usize::from(is_scored)).map(|cve| api::VersionVulnerabilityNvd {
            id: cve.clone(),
            cvss: cvss(of_nvd.clone()),
            description: known.summary.clone(),
            severity: severity.clone(),
            url: format!("https://nvd.nist.gov/vuln/detail/{cve}"),
        });
    api::VersionVulnerability {
        id: known.id.clone(),
        nvd: nvd.collect(),
        vendor_data: api::VersionVulnerabilityVendor {
            cvss: cvss(known.severities.iter().filter(|severity| !is_nvd(severity))),
            description: known.summary.clone(),
            severity: severity.clone(),
            url: known.url.clone(),
            feed: "vulnerabilities".to_owned(),
            group: known.scope.clone(),
            will_not_fix,
        },
        matches: Vec::new(),
    }
}
