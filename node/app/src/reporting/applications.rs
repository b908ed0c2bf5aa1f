//! Applications: their versions, and what each is made of.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::application::{self, Application, Artifact, Association, Change, Version};
use kedge_model::command::entities;
use kedge_model::command::{Command, Response};
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::application as state;
use kedge_state::row::StateError;

mod results;

pub(crate) use kedge_actors::checks::joined::Vulnerability;
pub(crate) use kedge_state::application::ArtifactTarget;
pub(crate) use results::{JoinedFinding, MemberVerdict, VersionFindings, VersionVerdict};

/// An application with its versions, where they are asked for.
#[derive(Debug, Clone)]
pub(crate) struct ApplicationView {
    /// The application.
    pub application: Application,
    /// Its versions, the newest first.
    pub versions: Option<Vec<Version>>,
}

/// Something that a version is made of, as it is now.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    /// That it belongs to the version.
    pub association: Association,
    /// What it is.
    pub thing: ArtifactTarget,
}

impl Member {
    /// It as those see it who match and judge images.
    fn as_image(&self) -> Option<Image> {
        match &self.thing {
            ArtifactTarget::Image(image) => Some((**image).clone()),
            ArtifactTarget::Source(source) => Some(source.as_image()),
            ArtifactTarget::Missing => None,
        }
    }

    /// What people call it.
    pub(crate) fn name(&self) -> String {
        match (&self.association.artifact, &self.thing) {
            (Artifact::Tag { registry, repository, tag }, _) => {
                format!("{registry}/{repository}:{tag}")
            }
            (_, ArtifactTarget::Source(source)) => source.name.to_string(),
            (Artifact::Image(digest), ArtifactTarget::Image(image)) => match image.tags.first() {
                Some(seen) => seen.full_tag(),
                None => digest.to_string(),
            },
            (Artifact::Image(digest), ArtifactTarget::Missing) => digest.to_string(),
            (Artifact::Source(id), _) => id.clone(),
        }
    }

    /// Digest of the image, or id of the source repository; empty when it is missing.
    pub(crate) fn key(&self) -> String {
        match &self.thing {
            ArtifactTarget::Image(image) => image.digest.to_string(),
            ArtifactTarget::Source(source) => source.id.clone(),
            ArtifactTarget::Missing => String::new(),
        }
    }
}

/// A version with all that it is made of now.
#[derive(Debug, Clone)]
pub(crate) struct Composition {
    /// The application.
    pub application: Application,
    /// The version.
    pub version: Version,
    /// What it is made of.
    pub members: Vec<Member>,
}

/// Something that is to belong to a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ArtifactName {
    /// An image by its digest.
    Image(String),
    /// Whatever image a tag points to: `registry/repository:tag`.
    Tag(String),
    /// A source repository by its id.
    Source(String),
}

fn not_found(what: &str) -> AppError {
    Rejection::new(RejectionCode::ApplicationNotFound, format!("{what} not found")).into()
}

/// The applications of the account, by name.
///
/// # Errors
/// 403.
pub(crate) fn list_applications(
    cx: &Context,
    caller: &Identity,
    with_versions: bool,
) -> Result<Vec<ApplicationView>, AppError> {
    cx.allow(caller, Permission::GetApplication)?;
    let mut all = cx.handle().read(|view| state::list(view, &caller.account))?;
    all.sort_by(|a, b| a.name.cmp(&b.name));
    let view = |application: Application| {
        let versions = with_versions.then(|| versions_of(cx, &application)).transpose()?;
        Ok(ApplicationView { application, versions })
    };
    all.into_iter().map(view).collect()
}

fn versions_of(cx: &Context, application: &Application) -> Result<Vec<Version>, AppError> {
    let Application { account, id, .. } = application;
    let mut all = cx.handle().read(|view| state::versions(view, account, id))?;
    all.sort_by_key(|version| std::cmp::Reverse((version.created_at, version.name.clone())));
    Ok(all)
}

/// An application by its id or name.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_application(
    cx: &Context,
    caller: &Identity,
    name: &str,
    with_versions: bool,
) -> Result<ApplicationView, AppError> {
    cx.allow(caller, Permission::GetApplication)?;
    let all = cx.handle().read(|view| state::list(view, &caller.account))?;
    let by_id = all.iter().position(|known| known.id == name);
    let found = by_id.or_else(|| all.iter().position(|known| known.name == name));
    let application = found.and_then(|index| all.into_iter().nth(index));
    let application = application.ok_or_else(|| not_found("application"))?;
    let versions = with_versions.then(|| versions_of(cx, &application)).transpose()?;
    Ok(ApplicationView { application, versions })
}

/// A version by its id or name; `latest` is the newest.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_application_version(
    cx: &Context,
    caller: &Identity,
    (application, version): (&str, &str),
) -> Result<(Application, Version), AppError> {
    let ApplicationView { application, versions } = get_application(cx, caller, application, true)?;
    let versions = versions.unwrap_or_default();
    let by_id = versions.iter().position(|known| known.id == version);
    let found = by_id.or_else(|| versions.iter().position(|known| known.name == version));
    let newest = (version == "latest" && !versions.is_empty()).then_some(0);
    let version = found.or(newest).and_then(|index| versions.into_iter().nth(index));
    Ok((application, version.ok_or_else(|| not_found("application version"))?))
}

async fn change_application(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<application::Answer, AppError> {
    let command = Command::Entity(Box::new(entities::Change::Application(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let entities::Answer::Application(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("an application"))
}

async fn put_application(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Application, AppError> {
    match change_application(cx, caller, change).await? {
        application::Answer::Application(application) => Ok(*application),
        application::Answer::Version(_) | application::Answer::Done => {
            Err(AppError::unexpected("an application"))
        }
    }
}

async fn put_version(cx: &Context, caller: &Identity, change: Change) -> Result<Version, AppError> {
    match change_application(cx, caller, change).await? {
        application::Answer::Version(version) => Ok(*version),
        application::Answer::Application(_) | application::Answer::Done => {
            Err(AppError::unexpected("a version"))
        }
    }
}

/// Makes an application.
///
/// # Errors
/// 400 over a limit, 403, 409 when there is one of that name.
pub(crate) async fn create_application(
    cx: &Context,
    caller: &Identity,
    name: String,
    description: String,
) -> Result<Application, AppError> {
    let account = caller.account.clone();
    put_application(cx, caller, Change::Create { account, name, description }).await
}

/// Changes name and description; what is absent stays.
///
/// # Errors
/// 400 over a limit, 403, 404, 409 when another one has the name.
pub(crate) async fn update_application(
    cx: &Context,
    caller: &Identity,
    id: &str,
    (name, description): (Option<String>, Option<String>),
) -> Result<Application, AppError> {
    cx.allow(caller, Permission::UpdateApplication)?;
    let known = get_application(cx, caller, id, false)?.application;
    let name = name.unwrap_or(known.name);
    let description = description.unwrap_or(known.description);
    let (account, id) = (known.account, known.id);
    put_application(cx, caller, Change::Update { account, id, name, description }).await
}

/// Deletes an application with its versions. What they are made of stays.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_application(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteApplication)?;
    let known = get_application(cx, caller, id, false)?.application;
    let (account, id) = (known.account, known.id);
    change_application(cx, caller, Change::Delete { account, id }).await?;
    Ok(())
}

/// Makes a version.
///
/// # Errors
/// 400 over a limit, 403, 404, 409 when there is one of that name.
pub(crate) async fn create_application_version(
    cx: &Context,
    caller: &Identity,
    application: &str,
    name: String,
) -> Result<Version, AppError> {
    let known = get_application(cx, caller, application, false)?.application;
    let (account, application) = (known.account, known.id);
    put_version(cx, caller, Change::CreateVersion { account, application, name }).await
}

/// Renames a version.
///
/// # Errors
/// 400 over a limit, 403, 404, 409 when another one has the name.
pub(crate) async fn rename_application_version(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
    name: String,
) -> Result<Version, AppError> {
    let (_, known) = get_application_version(cx, caller, names)?;
    let Version { account, application, id, .. } = known;
    put_version(cx, caller, Change::RenameVersion { account, application, id, name }).await
}

/// Deletes a version. What it is made of stays.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_application_version(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
) -> Result<(), AppError> {
    let (_, known) = get_application_version(cx, caller, names)?;
    let Version { account, application, id, .. } = known;
    let change = Change::DeleteVersion { account, application, id };
    change_application(cx, caller, change).await?;
    Ok(())
}

/// Changes what a version is made of, all at once.
///
/// # Errors
/// 400 over a limit, 403, 404 when something is not there.
pub(crate) async fn compose(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
    (add, remove): (&[ArtifactName], Vec<String>),
) -> Result<Composition, AppError> {
    let (known, version) = get_application_version(cx, caller, names)?;
    let add = add.iter().map(|name| artifact(cx, &version, name)).collect::<Result<_, _>>()?;
    let Version { account, application, id, .. } = version;
    let change = Change::Compose { account, application, id, add, remove };
    let version = put_version(cx, caller, change).await?;
    composed(cx, known, version)
}

/// Something that is there, by its name.
fn artifact(cx: &Context, version: &Version, name: &ArtifactName) -> Result<Artifact, AppError> {
    let invalid = |what: &str, text: String| AppError::invalid(format!("{what}: {text}"));
    let artifact = match name {
        ArtifactName::Image(digest) => {
            let read = digest.parse::<Digest>();
            Artifact::Image(read.map_err(|error| invalid("image_digest", error.to_string()))?)
        }
        ArtifactName::Tag(text) => {
            let read = text.parse::<Reference>();
            let read = read.map_err(|error| invalid("tag", error.to_string()))?;
            let (registry, repository) = (read.registry, read.repository);
            let tag = read.tag.filter(|_| read.digest.is_none());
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

/// What a version is made of now.
///
/// # Errors
/// 403, 404.
pub(crate) fn composition(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
) -> Result<Composition, AppError> {
    let (application, version) = get_application_version(cx, caller, names)?;
    composed(cx, application, version)
}

fn composed(
    cx: &Context,
    application: Application,
    version: Version,
) -> Result<Composition, AppError> {
    let members = cx.handle().read(|view| {
        let all = state::artifacts(view, &version)?.into_iter();
        let member = |association: Association| {
            let thing = state::resolve_artifact(view, &version.account, &association.artifact)?;
            Ok::<_, StateError>(Member { association, thing })
        };
        all.map(member).collect::<Result<Vec<_>, _>>()
    });
    let mut members = members?;
    members.sort_by_cached_key(|member| (member.name(), member.association.id.clone()));
    Ok(Composition { application, version, members })
}
