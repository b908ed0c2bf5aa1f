//! An image's relationships to other artifacts, and their package differences.

use super::{digest, head};
use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::parse;
use futures::future::join_all;
use futures::join;
use kedge_api::anchore::images::{AnchoreImage, GetImage};
use kedge_api::anchore::relationships::{
    AddArtifactRelationship, ArtifactReference, ArtifactRelationship, DeleteArtifactRelationships,
    DeleteRelationshipsQuery, GetRelationshipSbomDiff, ListArtifactRelationships,
    ListRelationshipsQuery, RelatedType, RelationshipType,
};
use kedge_api::anchore::sources::{GetSource, ListSources, Source};
use kedge_api::kedge::images::{SearchImages, SearchImagesQuery};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Maximum number of relationships listed. Each needs a lookup for the related artifact's name.
const ROWS: usize = 50;
/// Maximum number of images, and of source repositories, offered for selection.
const OFFERED: usize = 100;

fn source_name(source: &Source) -> String {
    format!("{}/{}@{}", source.host, source.repository_name, source.revision)
}

fn tag_of(image: &AnchoreImage) -> String {
    image.name().map_or_else(|| image.image_digest.to_string(), str::to_owned)
}

/// Returns the related artifact's name and page, if it still exists.
async fn named(visit: &Visit, side: &ArtifactReference) -> Value {
    let id = encode(&side.artifact_id);
    let (name, place) = match side.artifact_type {
        RelatedType::Image => {
            let found =
                visit.client.call(GetImage { image_digest: side.artifact_id.clone() }).await;
            (found.ok().map(|image| tag_of(&image)), "images")
        }
        RelatedType::Source => {
            let found = visit.client.call(GetSource { source_id: side.artifact_id.clone() }).await;
            (found.ok().map(|found| source_name(&found.source)), "sources")
        }
    };
    let path = name.is_some().then(|| format!("{}/{place}/{id}", crate::BASE));
    context! { name => name.as_deref().unwrap_or(&side.artifact_id), path }
}

/// Describes a relationship from this image's perspective.
async fn row(visit: &Visit, own: &str, found: &ArtifactRelationship) -> Value {
    let is_source = found.source.artifact_id == own;
    let other = if is_source { &found.target } else { &found.source };
    let contains = is_source == (found.relationship_type == RelationshipType::Contains);
    context! {
        id => found.relationship_id.as_deref(),
        contains,
        other => named(visit, other).await,
        comment => found.comment.as_deref(),
        created_at => found.created_at.as_deref(),
    }
}

/// Compares the packages of both artifacts, with this image first.
async fn difference(visit: &Visit, own: &str, all: &[ArtifactRelationship]) -> Content {
    let wanted = visit.query("difference").unwrap_or_default();
    let Some(found) = all.iter().find(|it| it.relationship_id.as_deref() == Some(wanted)) else {
        return Ok(Value::from(()));
    };
    let relationship_id = wanted.to_owned();
    let packages = visit.client.call(GetRelationshipSbomDiff { relationship_id }).await?;
    let is_source = found.source.artifact_id == own;
    let (mut here, mut there) = (packages.source_only, packages.target_only);
    let mut changed: Vec<_> =
        packages.source_modified.into_iter().map(|it| (it.source, it.target)).collect();
    if !is_source {
        std::mem::swap(&mut here, &mut there);
        changed.iter_mut().for_each(|(own, other)| std::mem::swap(own, other));
    }
    let other = if is_source { &found.target } else { &found.source };
    Ok(context! {
        other => named(visit, other).await,
        here => Serde(here),
        there => Serde(there),
        changed => Serde(changed),
        same => packages.both_unmodified.len(),
    })
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (image, head) = head(&visit, "relationships").await?;
    let own = &image.image_digest.to_string();
    let query = ListRelationshipsQuery { artifact_id: Some(own.to_owned()), artifact_type: None };
    let newest = SearchImagesQuery { limit: Some(OFFERED), ..Default::default() };
    let (found, images, sources) = join!(
        visit.client.call(ListArtifactRelationships { query }),
        visit.client.call(SearchImages { query: newest }),
        visit.client.call(ListSources {}),
    );
    let found = found?;
    let images = if_allowed(images)?.unwrap_or_default().images;
    let images = images.iter().filter(|other| other.image_digest != image.image_digest);
    let images =
        images.map(|it| context! { id => it.image_digest.to_string(), name => tag_of(it) });
    let sources = if_allowed(sources)?.map(|sources| sources.items).unwrap_or_default();
    let sources = sources.iter().take(OFFERED);
    let sources = sources.map(|it| context! { id => it.uuid.as_str(), name => source_name(it) });
    let rows = join_all(found.iter().take(ROWS).map(|found| row(&visit, own, found))).await;
    Ok(context! {
        difference => difference(&visit, own, &found).await?,
        more => found.len() - rows.len(),
        relationships => rows,
        images => images.collect::<Vec<Value>>(),
        sources => sources.collect::<Vec<Value>>(),
        ..head
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let place = format!("/images/{}/relationships", visit.segment("digest"));
    match form.action() {
        "add" => {
            let (kind, id) = form.text("other").split_once(' ').unwrap_or_default();
            let body = ArtifactRelationship {
                source: ArtifactReference {
                    artifact_id: digest(&visit),
                    artifact_type: RelatedType::Image,
                },
                target: ArtifactReference {
                    artifact_id: id.to_owned(),
                    artifact_type: parse::variant("other", kind)?,
                },
                relationship_type: parse::variant("relationship", form.text("relationship"))?,
                comment: form.optional("comment"),
                relationship_id: None,
                created_at: None,
                user_metadata: None,
            };
            visit.client.send(AddArtifactRelationship { body }).await?;
            Ok(format!("{place}?done=added"))
        }
        "delete" => {
            let query =
                DeleteRelationshipsQuery { relationship_ids: vec![form.text("id").to_owned()] };
            visit.client.send(DeleteArtifactRelationships { query }).await?;
            Ok(format!("{place}?done=deleted"))
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
