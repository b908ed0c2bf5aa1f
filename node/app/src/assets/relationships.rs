//! Relationships between images and sources, and the differences between their packages.

use crate::assets::content::package_type_name;
use crate::assets::{images, sources};
use crate::error::AppError;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::{Context, blocking};
use kedge_api::anchore::relationships::{
    AddArtifactRelationship, ArtifactReference, ArtifactRelationship, DeleteArtifactRelationships,
    DeleteRelationshipsQuery, GetArtifactRelationship, GetRelationshipSbomDiff,
    ListArtifactRelationships, ListRelationshipsQuery, ModifiedPackage, Operations, RelatedPackage,
    RelatedType, RelationshipSbomDiff, RelationshipType,
};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::relationship::{Answer, Change, Kind, Relation, Relationship, Side};
use kedge_state::relationship as state;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_artifact_relationships)
        .add(add_artifact_relationship)
        .add(delete_artifact_relationships)
        .add(get_artifact_relationship)
        .add(get_relationship_sbom_diff)
}

#[derive(Default)]
struct PackageDiff {
    source_only: Vec<Package>,
    target_only: Vec<Package>,
    /// Pairs of a source package and a target package that differ in version.
    modified: Vec<(Package, Package)>,
    same: Vec<Package>,
}

type PackagesByName<'a> = BTreeMap<(PackageKind, &'a str), BTreeMap<&'a str, &'a Package>>;

fn group_by_name(sbom: &Sbom) -> PackagesByName<'_> {
    let mut groups = PackagesByName::new();
    for package in &sbom.packages {
        let versions = groups.entry((package.kind, package.name.as_str())).or_default();
        versions.entry(&package.version).or_insert(package);
    }
    groups
}

/// Compares packages by kind, name and version. Versions of a package that only one side has are
/// paired in lexical order.
fn diff_packages(source: &Sbom, target: &Sbom) -> PackageDiff {
    let (load_source_sbom, target_packages) = (group_by_name(source), group_by_name(target));
    let mut diff = PackageDiff::default();
    for (name, versions) in &load_source_sbom {
        let others = target_packages.get(name).cloned().unwrap_or_default();
        let mut unmatched = others.iter().filter(|(version, _)| !versions.contains_key(*version));
        for (version, package) in versions {
            if others.contains_key(version) {
                diff.same.push((*package).clone());
            } else if let Some((_, other)) = unmatched.next() {
                diff.modified.push(((*package).clone(), (*other).clone()));
            } else {
                diff.source_only.push((*package).clone());
            }
        }
        diff.target_only.extend(unmatched.map(|(_, package)| (*package).clone()));
    }
    let added = target_packages.iter().filter(|(name, _)| !load_source_sbom.contains_key(*name));
    diff.target_only.extend(added.flat_map(|(_, versions)| versions.values().copied().cloned()));
    diff
}

const fn parse_kind(kind: RelatedType) -> Kind {
    match kind {
        RelatedType::Source => Kind::Source,
        RelatedType::Image => Kind::Image,
    }
}

fn parse_side(artifact: ArtifactReference) -> Side {
    let ArtifactReference { artifact_id, artifact_type } = artifact;
    Side { kind: parse_kind(artifact_type), id: artifact_id }
}

fn to_api_reference(side: Side) -> ArtifactReference {
    let artifact_type = match side.kind {
        Kind::Source => RelatedType::Source,
        Kind::Image => RelatedType::Image,
    };
    ArtifactReference { artifact_id: side.id, artifact_type }
}

fn to_api_relationship(row: Relationship) -> ArtifactRelationship {
    ArtifactRelationship {
        relationship_id: Some(row.id),
        created_at: Some(row.created_at.to_string()),
        source: to_api_reference(row.source),
        target: to_api_reference(row.target),
        relationship_type: match row.relation {
            Relation::Contains => RelationshipType::Contains,
            Relation::ContainedBy => RelationshipType::ContainedBy,
        },
        comment: Some(row.comment).filter(|text| !text.is_empty()),
        user_metadata: serde_json::from_str(&row.metadata).ok(),
    }
}

fn to_api_package(package: Package) -> RelatedPackage {
    RelatedPackage {
        location: package.locations.into_iter().next().map(|it| it.path).unwrap_or_default(),
        name: package.name,
        version: package.version,
        licenses: package.licenses,
        metadata_type: package_type_name(package.kind).to_owned(),
        purl: package.purl,
    }
}

fn find_relationship(cx: &Context, caller: &Identity, id: &str) -> Result<Relationship, AppError> {
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::RelationshipNotFound, "relationship not found");
    Ok(found.ok_or_else(missing)?)
}

async fn load_sbom(cx: &Context, caller: &Identity, side: &Side) -> Result<Arc<Sbom>, AppError> {
    match side.kind {
        Kind::Source => Ok(sources::load_source_sbom(cx, caller, &side.id).await?.1),
        Kind::Image => {
            let image = images::analyzed_image(cx, caller, &side.id, Permission::GetImage).await?;
            Ok(cx.system().results().sbom(&image).await?)
        }
    }
}

/// Lists the relationships in which either side matches the filters, newest first.
async fn list_artifact_relationships(
    cx: &Context,
    caller: &Identity,
    ListArtifactRelationships { query }: ListArtifactRelationships,
) -> Result<Serialized<Vec<ArtifactRelationship>>, AppError> {
    let ListRelationshipsQuery { artifact_type, artifact_id } = query;
    let account = caller.account.clone();
    let kind = artifact_type.map(parse_kind);
    let id = artifact_id.unwrap_or_default();
    let side = id.clone();
    let read = move |handle: &Handle| handle.read(|view| state::of_side(view, &account, &side));
    let mut rows = cx.read_blocking(read).await?;
    let matches =
        |side: &Side| kind.is_none_or(|kind| side.kind == kind) && (id.is_empty() || side.id == id);
    rows.retain(|row| matches(&row.source) || matches(&row.target));
    large(move || Ok(rows.into_iter().map(to_api_relationship).collect::<Vec<_>>())).await
}

/// Adds a relationship. Adding the same relationship again has no effect.
async fn add_artifact_relationship(
    cx: &Context,
    caller: &Identity,
    AddArtifactRelationship { body }: AddArtifactRelationship,
) -> Result<ArtifactRelationship, AppError> {
    let ArtifactRelationship {
        relationship_id: _,
        created_at: _,
        source,
        target,
        relationship_type,
        comment,
        user_metadata,
    } = body;
    let metadata = user_metadata.filter(|value| !value.is_null());
    let new = Relationship {
        account: caller.account.clone(),
        id: String::new(),
        source: parse_side(source),
        target: parse_side(target),
        relation: match relationship_type {
            RelationshipType::Contains => Relation::Contains,
            RelationshipType::ContainedBy => Relation::ContainedBy,
        },
        comment: comment.unwrap_or_default(),
        metadata: metadata.map(|value| value.to_string()).unwrap_or_default(),
        created_at: Timestamp(0),
    };
    match cx.change(caller.caller(), Change::Add(Box::new(new))).await? {
        Answer::Relationship(row) => Ok(to_api_relationship(*row)),
        Answer::Done => Err(AppError::unexpected("a relationship")),
    }
}

/// Deletes the relationships atomically.
async fn delete_artifact_relationships(
    cx: &Context,
    caller: &Identity,
    DeleteArtifactRelationships { query }: DeleteArtifactRelationships,
) -> Result<Value, AppError> {
    let DeleteRelationshipsQuery { relationship_ids } = query;
    let deleted = json!({"deleted": relationship_ids});
    let change = Change::Delete { account: caller.account.clone(), ids: relationship_ids };
    cx.change(caller.caller(), change).await?;
    Ok(deleted)
}

async fn get_artifact_relationship(
    cx: &Context,
    caller: &Identity,
    GetArtifactRelationship { relationship_id: id }: GetArtifactRelationship,
) -> Result<ArtifactRelationship, AppError> {
    find_relationship(cx, caller, &id).map(to_api_relationship)
}

async fn get_relationship_sbom_diff(
    cx: &Context,
    caller: &Identity,
    GetRelationshipSbomDiff { relationship_id: id }: GetRelationshipSbomDiff,
) -> Result<Serialized<RelationshipSbomDiff>, AppError> {
    let relationship = find_relationship(cx, caller, &id)?;
    let source = load_sbom(cx, caller, &relationship.source).await?;
    let target = load_sbom(cx, caller, &relationship.target).await?;
    let diff = blocking(move || diff_packages(&source, &target)).await?;
    let all = |packages: Vec<Package>| packages.into_iter().map(to_api_package).collect();
    let modified = |(source, target)| ModifiedPackage {
        source: to_api_package(source),
        target: to_api_package(target),
    };
    large(move || {
        Ok(RelationshipSbomDiff {
            source_only: all(diff.source_only),
            target_only: all(diff.target_only),
            source_modified: diff.modified.into_iter().map(modified).collect(),
            both_unmodified: all(diff.same),
        })
    })
    .await
}
