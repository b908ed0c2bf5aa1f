//! Applications and their versions. A version groups images and sources, its *members*.
//!
//! This module looks up versions and changes their members. `results` combines the findings and
//! SBOMs of the members, and evaluates each member. `anchore` and `kedge` contain the handlers, and
//! `vulnerability_report` converts findings for the Anchore API.

pub(super) mod anchore;
pub(super) mod kedge;
mod results;
mod vulnerability_report;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::application::{Answer, Application, Artifact, Association, Change, Version};
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::application::{self as state, ArtifactTarget};
use kedge_state::row::StateError;

/// An artifact of a version, and the image or source that it currently resolves to.
#[derive(Debug, Clone)]
struct Member {
    association: Association,
    target: ArtifactTarget,
}

impl Member {
    /// Returns the member as an image, the form that matching and evaluation take.
    fn as_image(&self) -> Option<Image> {
        match &self.target {
            ArtifactTarget::Image(image) => Some((**image).clone()),
            ArtifactTarget::Source(source) => Some(source.as_image()),
            ArtifactTarget::Missing => None,
        }
    }

    fn display_name(&self) -> String {
        match (&self.association.artifact, &self.target) {
            (Artifact::Tag { registry, repository, tag }, _) => {
                format!("{registry}/{repository}:{tag}")
            }
            (_, ArtifactTarget::Source(source)) => source.name.to_string(),
            (Artifact::Image(digest), ArtifactTarget::Image(image)) => match image.tags.first() {
                Some(tag) => tag.full_tag(),
                None => digest.to_string(),
            },
            (Artifact::Image(digest), ArtifactTarget::Missing) => digest.to_string(),
            (Artifact::Source(id), _) => id.clone(),
        }
    }

    /// Returns the image's digest or the source's ID, or an empty string if the target is missing.
    fn key(&self) -> String {
        match &self.target {
            ArtifactTarget::Image(image) => image.digest.to_string(),
            ArtifactTarget::Source(source) => source.id.clone(),
            ArtifactTarget::Missing => String::new(),
        }
    }
}

/// A version with its current members.
#[derive(Debug, Clone)]
struct Composition {
    application: Application,
    version: Version,
    members: Vec<Member>,
}

/// An unvalidated reference to an artifact, from a request.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ArtifactName {
    /// An image digest.
    Image(String),
    /// `registry/repository:tag`. The member follows the tag when it moves to another image.
    Tag(String),
    /// A source ID.
    Source(String),
}

fn not_found(subject: &str) -> AppError {
    Rejection::new(RejectionCode::ApplicationNotFound, format!("{subject} not found")).into()
}

/// Returns an application's versions, newest first.
fn list_versions(cx: &Context, application: &Application) -> Result<Vec<Version>, AppError> {
    let Application { account, id, .. } = application;
    let mut all = cx.handle().read(|view| state::versions(view, account, id))?;
    all.sort_by_key(|version| std::cmp::Reverse((version.created_at, version.name.clone())));
    Ok(all)
}

/// Finds an application by ID or, failing that, by name.
fn find_application(cx: &Context, caller: &Identity, name: &str) -> Result<Application, AppError> {
    cx.allow(caller, Permission::GetApplication)?;
    let all = cx.handle().read(|view| state::list(view, &caller.account))?;
    let by_id = all.iter().position(|candidate| candidate.id == name);
    let found = by_id.or_else(|| all.iter().position(|candidate| candidate.name == name));
    let application = found.and_then(|index| all.into_iter().nth(index));
    application.ok_or_else(|| not_found("application"))
}

/// Finds a version by ID or, failing that, by name. If neither matches, `latest` selects the newest
/// version.
fn find_version(
    cx: &Context,
    caller: &Identity,
    application: &str,
    version: &str,
) -> Result<(Application, Version), AppError> {
    let application = find_application(cx, caller, application)?;
    let versions = list_versions(cx, &application)?;
    let by_id = versions.iter().position(|candidate| candidate.id == version);
    let found = by_id.or_else(|| versions.iter().position(|candidate| candidate.name == version));
    let newest = (version == "latest" && !versions.is_empty()).then_some(0);
    let version = found.or(newest).and_then(|index| versions.into_iter().nth(index));
    Ok((application, version.ok_or_else(|| not_found("application version"))?))
}

async fn put_application(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Application, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Application(application) => Ok(*application),
        Answer::Version(_) | Answer::Done => Err(AppError::unexpected("an application")),
    }
}

async fn put_version(cx: &Context, caller: &Identity, change: Change) -> Result<Version, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Version(version) => Ok(*version),
        Answer::Application(_) | Answer::Done => Err(AppError::unexpected("a version")),
    }
}

/// Adds and removes members atomically. `remove` contains association IDs.
async fn update_members(
    cx: &Context,
    caller: &Identity,
    application: &str,
    version: &str,
    add: &[ArtifactName],
    remove: Vec<String>,
) -> Result<Composition, AppError> {
    let (application, version) = find_version(cx, caller, application, version)?;
    let add = add.iter().map(|name| find_artifact(cx, &version, name)).collect::<Result<_, _>>()?;
    let Version { account, application: application_id, id, .. } = version;
    let change = Change::Compose { account, application: application_id, id, add, remove };
    let version = put_version(cx, caller, change).await?;
    resolve_members(cx, application, version)
}

/// Parses `name` and checks that the artifact exists in the version's account.
fn find_artifact(
    cx: &Context,
    version: &Version,
    name: &ArtifactName,
) -> Result<Artifact, AppError> {
    let invalid = |subject: &str, text: String| AppError::invalid(format!("{subject}: {text}"));
    let artifact = match name {
        ArtifactName::Image(digest) => {
            let digest = digest.parse::<Digest>();
            Artifact::Image(digest.map_err(|error| invalid("image_digest", error.to_string()))?)
        }
        ArtifactName::Tag(text) => {
            let reference = text.parse::<Reference>();
            let reference = reference.map_err(|error| invalid("tag", error.to_string()))?;
            let (registry, repository) = (reference.registry, reference.repository);
            let tag = reference.tag.filter(|_| reference.digest.is_none());
            let tag = tag.ok_or_else(|| invalid("tag", format!("'{text}' has no tag")))?;
            Artifact::Tag { registry, repository, tag }
        }
        ArtifactName::Source(id) => Artifact::Source(id.clone()),
    };
    match cx.handle().read(|view| state::resolve_artifact(view, &version.account, &artifact))? {
        ArtifactTarget::Missing => {
            let text = match name {
                ArtifactName::Image(name) | ArtifactName::Tag(name) => format!("image {name}"),
                ArtifactName::Source(id) => format!("source repository {id}"),
            };
            Err(not_found(&text))
        }
        ArtifactTarget::Image(_) | ArtifactTarget::Source(_) => Ok(artifact),
    }
}

fn load_composition(
    cx: &Context,
    caller: &Identity,
    application: &str,
    version: &str,
) -> Result<Composition, AppError> {
    let (application, version) = find_version(cx, caller, application, version)?;
    resolve_members(cx, application, version)
}

fn resolve_members(
    cx: &Context,
    application: Application,
    version: Version,
) -> Result<Composition, AppError> {
    let mut members = cx.handle().read(|view| {
        let all = state::artifacts(view, &version)?.into_iter();
        let member = |association: Association| {
            let target = state::resolve_artifact(view, &version.account, &association.artifact)?;
            Ok::<_, StateError>(Member { association, target })
        };
        all.map(member).collect::<Result<Vec<_>, _>>()
    })?;
    members.sort_by_cached_key(|member| (member.display_name(), member.association.id.clone()));
    Ok(Composition { application, version, members })
}
