//! Compares an image with another image, such as the tag's previous image or the base image.

use super::{digest, head};
use crate::page::{Content, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::ancestors::ImageAncestor;
use kedge_api::anchore::images::{AnalysisStatus, AnchoreImage, GetImageAncestors};
use kedge_api::kedge::builds::GetImageBuild;
use kedge_api::kedge::changes::{GetImageChanges, ImageChangesQuery};
use kedge_api::kedge::images::{SearchImages, SearchImagesQuery};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Maximum number of images offered for comparison.
const OFFERED: usize = 50;

fn offer(digest: &str, label: &str, at: Option<&str>) -> Value {
    context! { digest, label, at }
}

/// Returns the candidates for comparison: other images in the repository, then
/// base images.
fn offers(
    own: &AnchoreImage,
    others: Vec<AnchoreImage>,
    ancestors: &[ImageAncestor],
) -> Vec<Value> {
    let mut all = Vec::new();
    for other in others.iter().filter(|other| other.image_digest != own.image_digest) {
        let tag = other.name();
        let digest = other.image_digest.to_string();
        all.push(offer(&digest, tag.unwrap_or(&digest), Some(&other.created_at.to_string())));
    }
    for ancestor in ancestors {
        let digest = ancestor.image_digest.to_string();
        all.push(offer(&digest, ancestor.tags.first().unwrap_or(&digest), None));
    }
    all
}

/// Returns the last image that was added before `own` with a tag that `is_related` to one of its tags.
fn added_before(
    own: &AnchoreImage,
    others: &[AnchoreImage],
    is_related: fn(&str, &str) -> bool,
) -> Option<String> {
    let is_candidate = |tag: &str| own.image_detail.iter().any(|it| is_related(tag, &it.tag));
    let has_tag = |it: &&AnchoreImage| it.image_detail.iter().any(|it| is_candidate(&it.tag));

    let earlier = others.iter().filter(|it| it.created_at < own.created_at).filter(has_tag);
    earlier.max_by_key(|it| it.created_at).map(|it| it.image_digest.to_string())
}

fn numbers(tag: &str) -> Vec<u64> {
    tag.split(|c: char| !c.is_ascii_digit()).filter_map(|part| part.parse().ok()).collect()
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (image, head) = head(&visit, "changes").await?;
    let repository = image.image_detail.first().map(|detail| detail.repo.clone());
    let query = SearchImagesQuery {
        repository,
        history: Some(true),
        analysis_status: Some(AnalysisStatus::Analyzed),
        limit: Some(OFFERED),
        ..Default::default()
    };
    let (others, build, ancestors) = join!(
        visit.client.call(SearchImages { query }),
        visit.client.call(GetImageBuild { image_digest: digest(&visit) }),
        visit.client.call(GetImageAncestors { image_digest: digest(&visit) }),
    );
    let others = others?.images;
    let ancestors = if_allowed(ancestors)?.unwrap_or_default();

    // The default is never a newer build, which would swap new and resolved findings.
    let from = visit.query_text("from").or_else(|| added_before(&image, &others, str::eq));
    let from = from.or(build?.previous);
    let from = from.or_else(|| added_before(&image, &others, |a, b| numbers(a) < numbers(b)));
    let from = from.or_else(|| ancestors.first().map(|it| it.image_digest.to_string()));

    let offers = offers(&image, others, &ancestors);
    let changes = match &from {
        Some(from) => {
            let query = ImageChangesQuery { from: from.clone() };
            Some(visit.client.call(GetImageChanges { image_digest: digest(&visit), query }).await?)
        }
        None => None,
    };
    Ok(context! { offers, from, changes => changes.map(Serde), ..head })
}
