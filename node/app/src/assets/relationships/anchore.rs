//! What images and source repositories have to do with each other.

use crate::Context;
use crate::assets::content::type_word;
use crate::assets::relationships;
use crate::error::AppError;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use kedge_api::anchore::relationships::{
    AddArtifactRelationship, ArtifactReference, ArtifactRelationship, DeleteArtifactRelationships,
    DeleteRelationshipsQuery, GetArtifactRelationship, GetRelationshipSbomDiff,
    ListArtifactRelationships, ListRelationshipsQuery, ModifiedPackage, Operations, RelatedPackage,
    RelatedType, RelationshipSbomDiff, RelationshipType,
};
use kedge_artifact::package::Package;
use kedge_artifact::time::Timestamp;
use kedge_model::relationship::{Kind, Relation, Relationship, Side};
use kedge_model::tokens::AccountName;
use serde_json::{Value, json};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_artifact_relationships)
        .add(add_artifact_relationship)
        .add(delete_artifact_relationships)
        .add(get_artifact_relationship)
        .add(get_relationship_sbom_diff)
}

const fn kind(kind: RelatedType) -> Kind {
    match kind {
        RelatedType::Source => Kind::Source,
        RelatedType::Image => Kind::Image,
    }
}

fn side(given: ArtifactReference) -> Side {
    let ArtifactReference { artifact_id, artifact_type } = given;
    Side { kind: kind(artifact_type), id: artifact_id }
}

fn reference(side: Side) -> ArtifactReference {
    let artifact_type = match side.kind {
        Kind::Source => RelatedType::Source,
        Kind::Image => RelatedType::Image,
    };
    ArtifactReference { artifact_id: side.id, artifact_type }
}

fn relationship(row: Relationship) -> ArtifactRelationship {
    ArtifactRelationship {
        relationship_id: Some(row.id),
        created_at: Some(row.created_at.to_string()),
        source: reference(row.source),
        target: reference(row.target),
        relationship_type: match row.relation {
            Relation::Contains => RelationshipType::Contains,
            Relation::ContainedBy => RelationshipType::ContainedBy,
        },
        comment: Some(row.comment).filter(|text| !text.is_empty()),
        user_metadata: serde_json::from_str(&row.metadata).ok(),
    }
}

async fn list_artifact_relationships(
    cx: &Context,
    caller: &Identity,
    ListArtifactRelationships { query }: ListArtifactRelationships,
) -> Result<Serialized<Vec<ArtifactRelationship>>, AppError> {
    let ListRelationshipsQuery { artifact_type, artifact_id } = query;
    let wanted = artifact_type.map(kind);
    let rows = relationships::list_relationships(cx, caller, wanted, artifact_id).await?;
    large(move || Ok(rows.into_iter().map(relationship).collect::<Vec<_>>())).await
}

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
        account: AccountName::from(""),
        id: String::new(),
        source: side(source),
        target: side(target),
        relation: match relationship_type {
            RelationshipType::Contains => Relation::Contains,
            RelationshipType::ContainedBy => Relation::ContainedBy,
        },
        comment: comment.unwrap_or_default(),
        metadata: metadata.map(|value| value.to_string()).unwrap_or_default(),
        created_at: Timestamp(0),
    };
    Ok(relationship(relationships::add_relationship(cx, caller, new).await?))
}

async fn delete_artifact_relationships(
    cx: &Context,
    caller: &Identity,
    DeleteArtifactRelationships { query }: DeleteArtifactRelationships,
) -> Result<Value, AppError> {
    let DeleteRelationshipsQuery { relationship_ids } = query;
    let deleted = json!({"deleted": relationship_ids});
    relationships::delete_relationships(cx, caller, relationship_ids).await?;
    Ok(deleted)
}

async fn get_artifact_relationship(
    cx: &Context,
    caller: &Identity,
    GetArtifactRelationship { relationship_id: id }: GetArtifactRelationship,
) -> Result<ArtifactRelationship, AppError> {
    Ok(relationship(relationships::get_relationship(cx, caller, &id)?))
}

fn package(package: Package) -> RelatedPackage {
    RelatedPackage {
        location: package.locations.into_iter().next().map(|it| it.path).unwrap_or_default(),
        name: package.name,
        version: package.version,
        licenses: package.licenses,
        metadata_type: type_word(package.kind).to_owned(),
        purl: package.purl,
    }
}

async fn get_relationship_sbom_diff(
    cx: &Context,
    caller: &Identity,
    GetRelationshipSbomDiff { relationship_id: id }: GetRelationshipSbomDiff,
) -> Result<Serialized<RelationshipSbomDiff>, AppError> {
    let found = relationships::relationship_difference(cx, caller, &id).await?;
    let all = |packages: Vec<Package>| packages.into_iter().map(package).collect();
    let modified =
        |(source, target)| ModifiedPackage { source: package(source), target: package(target) };
    large(move || {
        Ok(RelationshipSbomDiff {
            source_only: all(found.source_only),
            target_only: all(found.target_only),
            source_modified: found.modified.into_iter().map(modified).collect(),
            both_unmodified: all(found.same),
        })
    })
    .await
}
