//! Applications and their versions. A version groups images and sources, its *members*.
//!
//! This module looks up versions and changes their members. `results` combines the findings and
//! SBOMs of the members, and evaluates each member. `anchore` and `kedge` contain the handlers, and
//! `vulnerability_report` converts findings for the Anchore API.

pub(super) mod anchore;
mod export;
pub(super) mod kedge;
mod platforms;
mod results;
mod teams;
mod vulnerability_report;

use crate::Context;
use crate::assets::sboms::name_before_upgrade;
use crate::error::AppError;
use crate::findings::checks::image_names;
use crate::identity::Identity;
use kedge_actors::checks::names::{self, Name};
use kedge_artifact::digest::Digest;
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::reference::Reference;
use kedge_model::application::NAMED_IMAGE_LEVEL;
use kedge_model::application::{Answer, Application, Artifact, Association, Change, Version};
use kedge_model::asset::StoredAsset;
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::application::{self as state, ArtifactTarget};
use kedge_state::image;
use kedge_state::row::StateError;
use teams::OwnTeams;

/// An artifact of a version, and the image or source that it currently resolves to.
#[derive(Debug, Clone)]
struct Member {
    association: Association,
    target: ArtifactTarget,
    /// For an image, the names that it is released under. The first is displayed.
    tags: Vec<String>,
    /// Displayed instead, if it is set.
    earlier_name: Option<String>,
    /// The image's platform, if the association selects another image of the same index.
    other_platform: Option<String>,
    /// Why such a platform is missing.
    gaps: Vec<NotChecked>,
}

impl Member {
    /// Returns `None` if the member is missing or not analyzed.
    fn asset(&self) -> Option<Box<dyn StoredAsset>> {
        match &self.target {
            ArtifactTarget::Image(image) if image.result.is_some() => Some(image.clone()),
            ArtifactTarget::Source(source) => Some(source.clone()),
            ArtifactTarget::Image(_) | ArtifactTarget::Missing => None,
        }
    }

    /// Returns the name that selects the member's waivers, if it is in one repository.
    fn name(&self) -> Option<Name> {
        let mut names = self.tags.iter().map(|tag| Name::of_full_tag(tag));
        let first = names.next()?;
        names.all(|name| name.full_repository() == first.full_repository()).then_some(first)
    }

    /// Adds the platform to a tag that several platforms share.
    fn qualified(&self, tag: &str) -> String {
        self.other_platform
            .as_ref()
            .map_or_else(|| tag.to_owned(), |platform| format!("{tag}[{platform}]"))
    }

    fn display_name(&self) -> String {
        if let Some(tag) = self.earlier_name.as_ref().or(self.tags.first()) {
            return self.qualified(tag);
        }
        match (&self.association.artifact, &self.target) {
            (_, ArtifactTarget::Source(source)) => source.name.to_string(),
            (Artifact::Image(digest) | Artifact::NamedImage { digest, .. }, _) => {
                digest.to_string()
            }
            (Artifact::Source(name) | Artifact::Tag { tag: name, .. }, _) => name.clone(),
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
    /// An image digest, optionally after `registry/repository[:tag]@`, or a tag for its present image.
    Image(String),
    /// `registry/repository:tag`. The member follows the tag when it moves to another image.
    Tag(String),
    /// A source ID.
    Source(String),
}

fn not_found(subject: &str) -> AppError {
    Rejection::new(RejectionCode::ApplicationNotFound, format!("{subject} not found")).into()
}

fn tag_not_found(tag: &str) -> AppError {
    let message = format!("image {tag} not found; include its registry, or add the image first");
    Rejection::new(RejectionCode::ApplicationNotFound, message).into()
}

/// Returns an application's versions, newest first.
fn list_versions(cx: &Context, application: &Application) -> Result<Vec<Version>, AppError> {
    let Application { account, id, .. } = application;
    let mut all = cx.handle().read(|view| state::versions(view, account, id))?;
    all.sort_by_key(|version| std::cmp::Reverse((version.created_at, version.name.clone())));
    Ok(all)
}

/// Finds an application by ID or, failing that, by name. That of another team is reported as missing.
async fn find_application(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Application, AppError> {
    let all = cx.handle().read(|view| state::list(view, &caller.account))?;
    let by_id = all.iter().position(|candidate| candidate.id == name);
    let found = by_id.or_else(|| all.iter().position(|candidate| candidate.name == name));
    let found = Vec::from_iter(found.and_then(|index| all.into_iter().nth(index)));

    let mut permitted = teams::permitted(cx, caller, Permission::GetApplication, found).await?;
    permitted.pop().ok_or_else(|| not_found("application"))
}

/// Finds a version by ID or, failing that, by name. If neither matches, `latest` selects the newest
/// version.
async fn find_version(
    cx: &Context,
    caller: &Identity,
    application: &str,
    version: &str,
) -> Result<(Application, Version), AppError> {
    let application = find_application(cx, caller, application).await?;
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
    let (application, version) = find_version(cx, caller, application, version).await?;
    if !remove.is_empty() {
        teams::allow(cx, caller, Permission::DeleteApplication, &application).await?;
    }

    let own = OwnTeams::of(cx, caller, Permission::GetApplication).await?;
    let find = |name| find_artifact(cx, &version, name, own.as_ref());
    let artifacts: Vec<_> = add.iter().map(find).collect::<Result<_, _>>()?;

    let Version { account, application: application_id, id, .. } = version;
    let change = Change::Compose {
        account,
        application: application_id,
        id,
        add: artifacts.clone(),
        remove,
    };
    let version = put_version(cx, caller, change).await?;
    let composition = resolve_members(cx, application, version)?;

    // Record the platforms now, because a later index may list the same image.
    let mut added = composition.clone();
    added.members.retain(|member| artifacts.contains(&member.association.artifact));
    platforms::with_other_platforms(cx, added).await?;

    Ok(composition)
}

/// Parses `name` and checks that the artifact exists in the version's account, and belongs to `own`.
fn find_artifact(
    cx: &Context,
    version: &Version,
    name: &ArtifactName,
    own: Option<&OwnTeams>,
) -> Result<Artifact, AppError> {
    let invalid = |subject: &str, text: String| AppError::invalid(format!("{subject}: {text}"));
    let artifact = match name {
        ArtifactName::Image(text) if !text.contains("sha256:") && text.contains(':') => {
            let tag = find_artifact(cx, version, &ArtifactName::Tag(text.clone()), own)?;
            let target =
                cx.handle().read(|view| state::resolve_artifact(view, &version.account, &tag))?;
            let ArtifactTarget::Image(image) = target else { return Err(tag_not_found(text)) };
            image_artifact(cx, version, image.digest, text)?
        }
        ArtifactName::Image(text) => {
            let (tag, digest) = text.rsplit_once('@').unwrap_or(("", text));
            let digest = digest.parse::<Digest>();
            let digest = digest.map_err(|error| invalid("image_digest", error.to_string()))?;
            image_artifact(cx, version, digest, tag)?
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

    let target =
        cx.handle().read(|view| state::resolve_artifact(view, &version.account, &artifact))?;
    let is_foreign = own.is_some_and(|own| own.have(&target) == Some(false));
    match if is_foreign { ArtifactTarget::Missing } else { target } {
        ArtifactTarget::Missing => Err(match name {
            ArtifactName::Image(name) => not_found(&format!("image {name}")),
            ArtifactName::Tag(name) => tag_not_found(name),
            ArtifactName::Source(id) => not_found(&format!("source repository {id}")),
        }),
        ArtifactTarget::Image(_) | ArtifactTarget::Source(_) => Ok(artifact),
    }
}

/// `name` is empty, a tag that has pointed to the image, or the repository of such a tag.
fn image_artifact(
    cx: &Context,
    version: &Version,
    digest: Digest,
    name: &str,
) -> Result<Artifact, AppError> {
    if name.is_empty() {
        return Ok(Artifact::Image(digest));
    }

    let reference = format!("{name}@{digest}").parse::<Reference>();
    let reference = reference.map_err(|error| AppError::invalid(format!("images: {error}")))?;
    let stored = cx.handle().read(|view| image::get(view, &version.account, &digest))?;
    let known = stored.map(|image| image_names(cx, &image)).transpose()?.unwrap_or_default();

    let names = known.as_names().for_reference(&reference, &digest);
    if !names.iter().all(|name| known.current.contains(name) || known.former.contains(name)) {
        return Err(not_found(&format!("image {digest} with the name {name}")));
    }

    let level = cx.handle().read(kedge_state::version::level)?;
    if level < NAMED_IMAGE_LEVEL || names.len() > IMAGE_TAGS_MAX {
        return Ok(Artifact::Image(digest));
    }
    Ok(Artifact::NamedImage { digest, names })
}

async fn load_composition(
    cx: &Context,
    caller: &Identity,
    application: &str,
    version: &str,
) -> Result<Composition, AppError> {
    let (application, version) = find_version(cx, caller, application, version).await?;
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
            let tags = names::of_member(view, &association, &target)?;
            Ok::<_, StateError>(Member {
                association,
                target,
                tags,
                earlier_name: None,
                other_platform: None,
                gaps: Vec::new(),
            })
        };
        all.map(member).collect::<Result<Vec<_>, _>>()
    })?;

    for Member { association, target, earlier_name, .. } in &mut members {
        if let (Artifact::Image(_), ArtifactTarget::Image(image)) = (&association.artifact, target)
        {
            *earlier_name = name_before_upgrade(cx, image)?;
        }
    }

    members.sort_by_cached_key(|member| (member.display_name(), member.association.id.clone()));
    Ok(Composition { application, version, members })
}
