//! Applications, their versions and the artifacts of each version.

use crate::apply::{Result, Work, reject};
use crate::row::{self, Row, StateError, rows};
use crate::usage::released_indexes;
use crate::{image, source, tag, team_role};
use kedge_artifact::digest::Digest;
use kedge_model::application::{Answer, Application, Artifact, Association, Change, Version};
use kedge_model::image::Image;
use kedge_model::limits::{
    APPLICATION_ARTIFACTS_MAX, APPLICATION_DESCRIPTION_BYTES_MAX, APPLICATION_NAME_BYTES_MAX,
    APPLICATION_VERSIONS_MAX, APPLICATIONS_MAX, ARTIFACTS_CHANGED_MAX, IMAGE_TAGS_MAX,
    PAGE_ROWS_MAX,
};
use kedge_model::message::{self, Message};
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::source::Source;
use kedge_model::team_role::OWN_WORK_LEVEL;
use kedge_model::tokens::AccountName;
use kedge_model::uuid;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Application => Applications, 1, "application", [];
    Version => ApplicationVersions, 1, "application version", [];
    Association => ApplicationArtifacts, 1, "application artifact", [];
}

fn all(account: &AccountName) -> Key {
    Key::new(Keyspace::Applications).text(&account.0)
}

fn versions_of(account: &AccountName, application: &str) -> Key {
    Key::new(Keyspace::ApplicationVersions).text(&account.0).text(application)
}

pub(crate) fn parts_of(account: &AccountName, application: &str) -> Key {
    Key::new(Keyspace::ApplicationArtifacts).text(&account.0).text(application)
}

fn creators_of(account: &AccountName, application: &str) -> Key {
    Key::new(Keyspace::ApplicationCreators).text(&account.0).text(application)
}

type Read<T> = std::result::Result<T, StateError>;

pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Application>> {
    row::all(view, &all(account))
}

pub fn versions(view: &dyn View, account: &AccountName, application: &str) -> Read<Vec<Version>> {
    row::all(view, &versions_of(account, application))
}

pub fn artifacts(view: &dyn View, version: &Version) -> Read<Vec<Association>> {
    let Version { account, application, id, .. } = version;
    row::all(view, &parts_of(account, application).text(id))
}

/// Returns true if a user who was limited to this team, perhaps among others, created the application.
pub fn is_created_by(view: &dyn View, application: &Application, team: &str) -> Read<bool> {
    let marker = creators_of(&application.account, &application.id).text(team);
    Ok(view.get(&marker.build())?.is_some())
}

/// The current target of an artifact.
#[derive(Debug, Clone)]
pub enum ArtifactTarget {
    /// An image, with only its newest tag.
    Image(Box<Image>),
    Source(Box<Source>),
    /// The target was deleted, or the tag points to no known image.
    Missing,
}

/// Resolves an artifact to its current target.
pub fn resolve_artifact(
    view: &dyn View,
    account: &AccountName,
    artifact: &Artifact,
) -> Read<ArtifactTarget> {
    let image = |digest: &Digest| {
        let found = image::brief(view, account, digest)?;
        Ok(found.map_or(ArtifactTarget::Missing, |image| ArtifactTarget::Image(Box::new(image))))
    };
    match artifact {
        Artifact::Image(digest) | Artifact::NamedImage { digest, .. } => image(digest),
        Artifact::Tag { registry, repository, tag } => {
            let tag = tag::tag(view, account, registry, repository, tag)?;
            match tag.and_then(|tag| tag.history.first().copied()) {
                Some((digest, _)) => image(&digest),
                None => Ok(ArtifactTarget::Missing),
            }
        }
        Artifact::Source(id) => {
            let found = source::get(view, account, id)?;
            Ok(found
                .map_or(ArtifactTarget::Missing, |source| ArtifactTarget::Source(Box::new(source))))
        }
    }
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    if let Change::Compose { account, .. } | Change::RenameVersion { account, .. } = change {
        crate::retention::note_reference(work, account)?;
    }
    match change {
        Change::Create { account, name, description } => {
            let id = uuid::of(work.fresh(), work.at());
            let teams = team_role::allow(work, account, Permission::CreateApplication)?;
            for team in teams.unwrap_or_default() {
                row::mark(&mut work.txn, creators_of(account, &id).text(&team))?;
            }

            let (now, account) = (work.at(), account.clone());
            let (name, description) = (name.trim().to_owned(), description.clone());
            let made =
                Application { account, id, name, description, created_at: now, last_updated: now };
            put(work, made)
        }
        Change::Update { account, id, name, description } => {
            let known = existing(work, account, id)?;
            let (name, description) = (name.trim().to_owned(), description.clone());
            put(work, Application { name, description, last_updated: work.at(), ..known })
        }
        Change::Delete { account, id } => {
            existing(work, account, id)?;
            delete_all(work, &parts_of(account, id))?;
            delete_all(work, &versions_of(account, id))?;
            delete_all(work, &creators_of(account, id))?;
            delete_all(work, &crate::build::ends_of_support(account, id))?;
            delete_all(work, &released_indexes(account, id))?;
            row::delete(&mut work.txn, all(account).text(id))?;
            Ok(Answer::Done)
        }
        Change::CreateVersion { account, application, name } => {
            existing(work, account, application)?;
            let id = uuid::of(work.fresh(), work.at());
            let (now, account, application) = (work.at(), account.clone(), application.clone());
            let name = name.trim().to_owned();
            put_version(
                work,
                Version { account, application, id, name, created_at: now, last_updated: now },
            )
        }
        Change::RenameVersion { account, application, id, name } => {
            let known = existing_version(work, account, application, id)?;
            let name = name.trim().to_owned();
            put_version(work, Version { name, last_updated: work.at(), ..known })
        }
        Change::DeleteVersion { account, application, id } => {
            existing_version(work, account, application, id)?;
            delete_all(work, &parts_of(account, application).text(id))?;
            delete_all(work, &crate::build::ends_of_support(account, application).text(id))?;
            delete_all(work, &released_indexes(account, application).text(id))?;
            row::delete(&mut work.txn, versions_of(account, application).text(id))?;
            Ok(Answer::Done)
        }
        Change::Compose { account, application, id, add, remove } => {
            let known = existing_version(work, account, application, id)?;
            compose(work, known, add, remove)
        }
    }
}

fn not_found<T>(what: &str) -> Result<T> {
    reject(RejectionCode::ApplicationNotFound, message::application_part_not_found(&what))
}

fn existing(work: &Work<'_, '_>, account: &AccountName, id: &str) -> Result<Application> {
    match row::get(&work.txn, all(account).text(id))? {
        Some(known) => Ok(known),
        None => not_found("application"),
    }
}

pub(crate) fn existing_version(
    work: &Work<'_, '_>,
    account: &AccountName,
    application: &str,
    id: &str,
) -> Result<Version> {
    match row::get(&work.txn, versions_of(account, application).text(id))? {
        Some(known) => Ok(known),
        None => not_found("application version"),
    }
}

/// Deletes all rows under a prefix, page by page.
fn delete_all(work: &mut Work<'_, '_>, prefix: &Key) -> Result<()> {
    loop {
        let keys = row::keys(&work.txn, prefix, PAGE_ROWS_MAX)?;
        if keys.is_empty() {
            return Ok(());
        }
        for key in keys {
            work.txn.delete(key).map_err(StateError::from)?;
        }
    }
}

fn check_name(what: &str, name: &str) -> Result<()> {
    if (1..=APPLICATION_NAME_BYTES_MAX).contains(&name.len()) {
        return Ok(());
    }
    reject(
        RejectionCode::Limit,
        message::application_name_length(&what, &APPLICATION_NAME_BYTES_MAX),
    )
}

/// Rejects a duplicate name, or a new row that would exceed the limit.
fn check_unique<R: Row>(
    others: &[R],
    is_same: impl Fn(&R) -> bool,
    has_name: impl Fn(&R) -> bool,
    (most, limit, taken): (usize, &str, Message),
) -> Result<()> {
    if others.iter().any(|other| !is_same(other) && has_name(other)) {
        return reject(RejectionCode::ApplicationExists, taken);
    }
    if others.len() >= most && !others.iter().any(is_same) {
        return reject(RejectionCode::Limit, message::too_many_application_parts(&most, &limit));
    }
    Ok(())
}

fn put(work: &mut Work<'_, '_>, application: Application) -> Result<Answer> {
    let Application { account, id, name, description, .. } = &application;
    check_name("an application", name)?;
    if description.len() > APPLICATION_DESCRIPTION_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::application_description_too_long(&APPLICATION_DESCRIPTION_BYTES_MAX),
        );
    }
    check_unique(
        &list(&work.txn, account)?,
        |other| other.id == *id,
        |other| other.name == *name,
        // The contract fixes this text.
        (APPLICATIONS_MAX, "APPLICATIONS_MAX", message::application_exists()),
    )?;
    row::put(&mut work.txn, all(account).text(id), &application)?;
    Ok(Answer::Application(Box::new(application)))
}

fn put_version(work: &mut Work<'_, '_>, version: Version) -> Result<Answer> {
    let Version { account, application, id, name, .. } = &version;
    check_name("a version", name)?;
    // The contract fixes this text.
    let taken = message::application_version_exists();
    check_unique(
        &versions(&work.txn, account, application)?,
        |other| other.id == *id,
        |other| other.name == *name,
        (APPLICATION_VERSIONS_MAX, "APPLICATION_VERSIONS_MAX", taken),
    )?;
    row::put(&mut work.txn, versions_of(account, application).text(id), &version)?;
    Ok(Answer::Version(Box::new(version)))
}

/// Adds names to a released image, and never removes one, which could relax its verdict. An image
/// without names is evaluated under all of them.
fn with_names(known: &Artifact, added: &Artifact) -> Option<Artifact> {
    let (Artifact::NamedImage { digest, names }, Artifact::NamedImage { names: more, .. }) =
        (known, added)
    else {
        return None;
    };

    let mut all = names.clone();
    all.extend(more.iter().filter(|name| !names.contains(name)).cloned());
    if all.len() > IMAGE_TAGS_MAX {
        return Some(Artifact::Image(*digest));
    }
    Some(Artifact::NamedImage { digest: *digest, names: all })
}

fn compose(
    work: &mut Work<'_, '_>,
    version: Version,
    add: &[Artifact],
    remove: &[String],
) -> Result<Answer> {
    if add.len() + remove.len() > ARTIFACTS_CHANGED_MAX {
        return reject(
            RejectionCode::Limit,
            message::artifact_batch_too_large(&ARTIFACTS_CHANGED_MAX),
        );
    }
    let Version { account, application, id, .. } = &version;
    if !remove.is_empty() && work.knows(OWN_WORK_LEVEL) {
        team_role::allow(work, account, Permission::DeleteApplication)?;
    } else if !remove.is_empty() {
        work.allow(account, Permission::DeleteApplication)?;
    }
    let prefix = parts_of(account, application).text(id);
    let indexes = released_indexes(account, application).text(id);
    for id in remove {
        let key = prefix.clone().text(id);
        if row::get::<Association>(&work.txn, key.clone())?.is_none() {
            return not_found("artifact association");
        }
        row::delete(&mut work.txn, key)?;
        delete_all(work, &indexes.clone().text(id))?;
    }
    for artifact in add {
        let key = prefix.clone().text(&artifact.id());
        let association = match row::get::<Association>(&work.txn, key.clone())? {
            None => {
                Association { id: artifact.id(), artifact: artifact.clone(), created_at: work.at() }
            }
            Some(known) => match with_names(&known.artifact, artifact) {
                Some(artifact) => Association { artifact, ..known },
                None => continue,
            },
        };
        row::put(&mut work.txn, key, &association)?;
    }
    if row::keys(&work.txn, &prefix, APPLICATION_ARTIFACTS_MAX + 1)?.len()
        > APPLICATION_ARTIFACTS_MAX
    {
        return reject(
            RejectionCode::Limit,
            message::too_many_artifacts(&APPLICATION_ARTIFACTS_MAX),
        );
    }
    let version = Version { last_updated: work.at(), ..version };
    let key = versions_of(&version.account, &version.application).text(&version.id);
    row::put(&mut work.txn, key, &version)?;
    Ok(Answer::Version(Box::new(version)))
}
