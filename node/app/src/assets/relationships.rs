//! What images and source repositories have to do with each other, and how their packages differ.

pub(crate) mod anchore;

use crate::Context;
use crate::assets::images;
use crate::assets::sources;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_cluster::Handle;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::relationship::{self, Kind, Relationship, Side};
use kedge_state::relationship as state;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Packages of the two sides of a relationship.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Difference {
    /// Only of the source.
    pub source_only: Vec<Package>,
    /// Only of the target.
    pub target_only: Vec<Package>,
    /// Of both, in other versions.
    pub modified: Vec<(Package, Package)>,
    /// Of both, in the same versions.
    pub same: Vec<Package>,
}

type ByName<'a> = BTreeMap<(PackageKind, &'a str), BTreeMap<&'a str, &'a Package>>;

fn by_name(sbom: &Sbom) -> ByName<'_> {
    let mut found = ByName::new();
    for package in &sbom.packages {
        let versions = found.entry((package.kind, package.name.as_str())).or_default();
        versions.entry(&package.version).or_insert(package);
    }
    found
}

/// Compares by kind, name and version. Versions that only one side has are paired in their order.
fn difference(source: &Sbom, target: &Sbom) -> Difference {
    let (ours, theirs) = (by_name(source), by_name(target));
    let mut found = Difference::default();
    for (name, versions) in &ours {
        let others = theirs.get(name).cloned().unwrap_or_default();
        let mut left = others.iter().filter(|(version, _)| !versions.contains_key(*version));
        for (version, package) in versions {
            if others.contains_key(version) {
                found.same.push((*package).clone());
            } else if let Some((_, other)) = left.next() {
                found.modified.push(((*package).clone(), (*other).clone()));
            } else {
                found.source_only.push((*package).clone());
            }
        }
        found.target_only.extend(left.map(|(_, package)| (*package).clone()));
    }
    let only = theirs.iter().filter(|(name, _)| !ours.contains_key(*name));
    found.target_only.extend(only.flat_map(|(_, versions)| versions.values().copied().cloned()));
    found
}

/// Relationships of the account, the newest first: of one image or source repository, of a type, or
/// all.
///
/// # Errors
/// 403.
pub(crate) async fn list_relationships(
    cx: &Context,
    caller: &Identity,
    kind: Option<Kind>,
    id: Option<String>,
) -> Result<Vec<Relationship>, AppError> {
    cx.allow(caller, Permission::ListArtifactRelationships)?;
    let account = caller.account.clone();
    let side = id.unwrap_or_default();
    let wanted = side.clone();
    let read = move |handle: &Handle| handle.read(|view| state::of_side(view, &account, &side));
    let mut found = cx.read_blocking(read).await?;
    let fits = |side: &Side| {
        kind.is_none_or(|kind| side.kind == kind) && (wanted.is_empty() || side.id == wanted)
    };
    found.retain(|row| fits(&row.source) || fits(&row.target));
    Ok(found)
}

/// One relationship.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_relationship(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Relationship, AppError> {
    cx.allow(caller, Permission::GetArtifactRelationship)?;
    relationship(cx, caller, id)
}

fn relationship(cx: &Context, caller: &Identity, id: &str) -> Result<Relationship, AppError> {
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::RelationshipNotFound, "relationship not found");
    Ok(found.ok_or_else(missing)?)
}

/// Adds a relationship. The same again changes nothing.
///
/// # Errors
/// 400, 403.
pub(crate) async fn add_relationship(
    cx: &Context,
    caller: &Identity,
    new: Relationship,
) -> Result<Relationship, AppError> {
    let new = Relationship { account: caller.account.clone(), ..new };
    match change_relationships(cx, caller, relationship::Change::Add(Box::new(new))).await? {
        relationship::Answer::Relationship(row) => Ok(*row),
        relationship::Answer::Done => Err(AppError::unexpected("a relationship")),
    }
}

/// Deletes relationships, all or none.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_relationships(
    cx: &Context,
    caller: &Identity,
    ids: Vec<String>,
) -> Result<(), AppError> {
    let account = caller.account.clone();
    change_relationships(cx, caller, relationship::Change::Delete { account, ids }).await?;
    Ok(())
}

/// How the packages of the two sides differ.
///
/// # Errors
/// 403, 404 when a side is not there or has no SBOM.
pub(crate) async fn relationship_difference(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Difference, AppError> {
    cx.allow(caller, Permission::GetArtifactRelationshipDiff)?;
    let known = relationship(cx, caller, id)?;
    let source = side_sbom(cx, caller, &known.source).await?;
    let target = side_sbom(cx, caller, &known.target).await?;
    crate::blocking(move || difference(&source, &target)).await
}

async fn side_sbom(cx: &Context, caller: &Identity, side: &Side) -> Result<Arc<Sbom>, AppError> {
    match side.kind {
        Kind::Source => Ok(sources::source_packages(cx, caller, &side.id).await?.1),
        Kind::Image => {
            let image = images::analyzed_image(cx, caller, &side.id, Permission::GetImage).await?;
            Ok(cx.system().results().sbom(&image).await?)
        }
    }
}

async fn change_relationships(
    cx: &Context,
    caller: &Identity,
    change: relationship::Change,
) -> Result<relationship::Answer, AppError> {
    let command = Command::Entity(Box::new(Change::Relationship(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let Answer::Relationship(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a relationship"))
}
