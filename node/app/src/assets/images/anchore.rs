//! Images: submission, listing, deletion.

use crate::Context;
use crate::assets::archives;
use crate::assets::images;
use crate::assets::images::ancestors;
use crate::assets::images::submission;
use crate::assets::images::{
    Ancestor, AncestorBasis, Deletion, DeletionOutcome, ImageFilter, ImageView, NewImage, Source,
    gap_count, is_imported, is_outdated,
};
use crate::assets::imports;
use crate::assets::imports::anchore::{named, new_image};
use crate::error::AppError;
use crate::findings::vulnerabilities;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use kedge_api::anchore::ancestors::{ImageAncestor, ImageAncestorBasis};
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, AnalysisArchiveSource, AnalysisCompleteness, AnalysisStatus,
    AnchoreImage, AnchoreImageList, DeleteImage, DeleteImageQuery, DeleteImageResponse,
    DeleteImagesAsync, DeleteImagesQuery, DeleteStatus, DockerfileMode, GetImage,
    GetImageAncestors, ImageAnalysisRequest, ImageContent, ImageContentMetadata, ImageDetail,
    ImageSource, ImageStatus, ImageStatusFilter, ListImages, ListImagesQuery, Operations,
    RegistryDigestSource, RegistryTagSource,
};
use kedge_api::anchore::imports::ImageImportManifest;
use kedge_api::kedge::findings::convert::not_checked;
use kedge_model::image::{AnalysisResult, AnalysisState, Image, ImageTag};
use kedge_model::limits::IMAGE_TAGS_MAX;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_images)
        .add(add_image)
        .add(delete_images_async)
        .add(get_image)
        .add(delete_image)
        .add(get_image_ancestors)
}

pub(crate) const fn analysis_status(state: AnalysisState) -> AnalysisStatus {
    match state {
        AnalysisState::NotAnalyzed => AnalysisStatus::NotAnalyzed,
        AnalysisState::Analyzing => AnalysisStatus::Analyzing,
        AnalysisState::Analyzed => AnalysisStatus::Analyzed,
        AnalysisState::Failed => AnalysisStatus::AnalysisFailed,
    }
}

pub(crate) const fn analysis_state(status: AnalysisStatus) -> AnalysisState {
    match status {
        AnalysisStatus::NotAnalyzed => AnalysisState::NotAnalyzed,
        AnalysisStatus::Analyzing => AnalysisState::Analyzing,
        AnalysisStatus::Analyzed => AnalysisState::Analyzed,
        AnalysisStatus::AnalysisFailed => AnalysisState::Failed,
    }
}

fn completeness(result: &AnalysisResult) -> AnalysisCompleteness {
    match gap_count(result) {
        0 => AnalysisCompleteness::Complete,
        _ => AnalysisCompleteness::Degraded,
    }
}

fn content(image: &Image) -> Option<ImageContent> {
    let result = image.result.as_ref()?;
    let text = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    let mode = match image.dockerfile {
        Some(_) => DockerfileMode::Actual,
        None => DockerfileMode::Guessed,
    };
    Some(ImageContent {
        metadata: ImageContentMetadata {
            arch: text(&image.platform.architecture),
            distro: text(&result.distro),
            distro_version: text(&result.distro_version),
            extended_support: None,
            dockerfile_mode: Some(mode),
            image_size: Some(result.size_bytes),
            layer_count: Some(u64::from(result.layer_count)),
        },
    })
}

fn detail(image: &Image, seen: &ImageTag, dockerfile: Option<&String>) -> ImageDetail {
    ImageDetail {
        full_tag: seen.full_tag(),
        full_digest: format!("{}/{}@{}", seen.registry, seen.repository, image.digest),
        account_name: image.account.0.clone(),
        image_id: image.image_id.map(|id| id.hex()).unwrap_or_default(),
        registry: seen.registry.clone(),
        repo: seen.repository.clone(),
        tag: seen.tag.clone(),
        image_digest: image.digest,
        dockerfile: dockerfile.cloned(),
        tag_detected_at: seen.detected_at,
        created_at: image.created_at,
        last_updated: image.last_updated,
    }
}

pub(crate) fn anchore_image(view: ImageView) -> AnchoreImage {
    let image = &view.image;
    // Up to half a megabyte: not once for each of thousands of tags.
    let dockerfiles = std::iter::repeat_n(view.dockerfile.as_ref(), IMAGE_TAGS_MAX);
    let dockerfiles = dockerfiles.chain(std::iter::repeat(None));
    let details = view.tags.iter().zip(dockerfiles).map(|(seen, text)| detail(image, seen, text));
    let pulled = image.result.as_ref().filter(|result| !is_imported(result));
    AnchoreImage {
        image_digest: image.digest,
        parent_digest: image.parent_digest,
        account_name: image.account.0.clone(),
        image_status: ImageStatus::Active,
        analysis_status: analysis_status(image.analysis),
        analysis_status_detail: None,
        kedge_analysis_completeness: image.result.as_ref().map(completeness),
        kedge_analysis_problem_count: image.result.as_ref().map(gap_count),
        kedge_analyzer_version: pulled.map(|result| result.catalogers.clone()),
        kedge_analysis_outdated: image.result.as_ref().map(is_outdated),
        kedge_not_checked: None,
        kedge_verdict: None,
        kedge_running: None,
        image_content: content(image),
        image_detail: details.collect(),
        kedge_more_tags: Some(view.more_tags).filter(|count| *count > 0),
        annotations: image.annotations.iter().cloned().collect(),
        created_at: image.created_at,
        last_updated: image.last_updated,
    }
}

/// Returns the registry source of a request and its Dockerfile.
fn registry_source(
    image_type: Option<&str>,
    source: Option<ImageSource>,
) -> Result<(Source, Option<String>), AppError> {
    let bad = |text: &str| AppError::Malformed(text.to_owned());
    if image_type.is_some_and(|kind| kind != "docker") {
        return Err(bad("'image_type' must be docker"));
    }
    match source.ok_or_else(|| bad("'source' is a required property"))? {
        ImageSource { tag: Some(tag), digest: None, archive: None, import: None } => {
            let RegistryTagSource { pull_string, dockerfile } = tag;
            Ok((Source::Tag { pull_string }, dockerfile))
        }
        ImageSource { tag: None, digest: Some(digest), archive: None, import: None } => {
            let RegistryDigestSource { pull_string, tag, creation_timestamp_override, dockerfile } =
                digest;
            let created_at = creation_timestamp_override;
            Ok((Source::Digest { pull_string, tag, created_at }, dockerfile))
        }
        ImageSource { tag: None, digest: None, archive: None, import: None } => {
            Err(bad("'source' must have one of tag, digest, archive, import"))
        }
        ImageSource { .. } => Err(bad("only one of the properties of 'source' may be set")),
    }
}

async fn list_images(
    cx: &Context,
    caller: &Identity,
    ListImages { query }: ListImages,
) -> Result<Serialized<AnchoreImageList>, AppError> {
    let ListImagesQuery {
        image_id,
        history,
        full_tag,
        image_status,
        analysis_status,
        analyzed_since,
    } = query;
    let filter = ImageFilter {
        image_id,
        history: history.unwrap_or(false),
        full_tag,
        deleting: image_status == Some(ImageStatusFilter::Deleting),
        analysis: analysis_status.map(analysis_state),
        analyzed_since,
    };
    let views = images::list_images(cx, caller, &filter).await?;
    let items = move || views.into_iter().map(anchore_image).collect();
    large(move || Ok(AnchoreImageList { items: items() })).await
}

async fn add_image(
    cx: &Context,
    caller: &Identity,
    AddImage { query, body }: AddImage,
) -> Result<AnchoreImage, AppError> {
    let AddImageQuery { force, auto_subscribe, kedge_platforms: platforms } = query;
    let ImageAnalysisRequest { image_type, annotations, source } = body;
    let force = force.unwrap_or(false);
    let annotations = annotations.unwrap_or_default().into_iter().collect();
    if let Some(ImageSource { tag: None, digest: None, archive: Some(archive), import: None }) =
        &source
    {
        let AnalysisArchiveSource { digest } = archive;
        return Ok(anchore_image(archives::restore_image(cx, caller, digest).await?));
    }
    if let Some(ImageSource { tag: None, digest: None, archive: None, import: Some(import) }) =
        &source
    {
        let ImageImportManifest {
            contents,
            tags,
            digest,
            parent_digest,
            local_image_id: _,
            operation_uuid: id,
        } = import;
        let new = new_image(digest, parent_digest.as_deref(), tags);
        let new = crate::assets::imports::NewImage { annotations, force, ..new };
        let sent = named(contents);
        let view = imports::finish_image_import(cx, caller, id, &sent, &new).await?;
        return Ok(anchore_image(view));
    }
    let (source, dockerfile) = registry_source(image_type.as_deref(), source)?;
    let watches_tag = auto_subscribe.unwrap_or(false);
    let new = NewImage { source, dockerfile, annotations, force, platforms, watches_tag };
    Ok(anchore_image(submission::add_image(cx, caller, &new).await?))
}

fn deletion(deletion: Deletion) -> DeleteImageResponse {
    let (status, detail) = match deletion.outcome {
        DeletionOutcome::NotFound => (DeleteStatus::NotFound, None),
        DeletionOutcome::Deleting => (DeleteStatus::Deleting, None),
        DeletionOutcome::Failed(reason) => (DeleteStatus::DeleteFailed, Some(reason)),
    };
    DeleteImageResponse { image_digest: deletion.digest, status, detail }
}

async fn delete_images_async(
    cx: &Context,
    caller: &Identity,
    DeleteImagesAsync { query }: DeleteImagesAsync,
) -> Result<Vec<DeleteImageResponse>, AppError> {
    let DeleteImagesQuery { image_digests, force } = query;
    let force = force.unwrap_or(false);
    let deletions = images::delete_images(cx, caller, &image_digests, force).await?;
    Ok(deletions.into_iter().map(deletion).collect())
}

async fn get_image(
    cx: &Context,
    caller: &Identity,
    GetImage { image_digest: digest }: GetImage,
) -> Result<AnchoreImage, AppError> {
    let view = images::get_image(cx, caller, &digest).await?;
    // The image is known without its documents. Without the field nobody takes it for complete.
    let gaps = match vulnerabilities::analysis_gaps(cx, &view.image).await {
        Ok(gaps) => Some(gaps),
        Err(error) => {
            tracing::warn!(%error, "failed to determine the image's analysis gaps");
            None
        }
    };
    let gaps = gaps.filter(|_| view.image.result.is_some());
    let kedge_not_checked = gaps.map(|gaps| not_checked(&gaps));
    Ok(AnchoreImage { kedge_not_checked, ..anchore_image(view) })
}

async fn delete_image(
    cx: &Context,
    caller: &Identity,
    DeleteImage { image_digest: digest, query }: DeleteImage,
) -> Result<DeleteImageResponse, AppError> {
    let DeleteImageQuery { force } = query;
    let force = force.unwrap_or(false);
    let deletions = images::delete_images(cx, caller, std::slice::from_ref(&digest), force).await?;
    let none = Deletion { digest, outcome: DeletionOutcome::NotFound };
    Ok(deletion(deletions.into_iter().next().unwrap_or(none)))
}

fn image_ancestor(ancestor: Ancestor) -> ImageAncestor {
    ImageAncestor {
        image_digest: ancestor.digest,
        parent_digest: ancestor.parent_digest,
        tags: ancestor.tags,
        layers: ancestor.layers.iter().map(ToString::to_string).collect(),
        user_marked_base: ancestor.is_marked,
        chosen_base_image: ancestor.is_base,
        kedge_basis: match ancestor.basis {
            AncestorBasis::Stated => ImageAncestorBasis::Stated,
            AncestorBasis::Layers => ImageAncestorBasis::Layers,
        },
    }
}

async fn get_image_ancestors(
    cx: &Context,
    caller: &Identity,
    GetImageAncestors { image_digest: digest }: GetImageAncestors,
) -> Result<Vec<ImageAncestor>, AppError> {
    let ancestors = ancestors::ancestors(cx, caller, &digest).await?;
    Ok(ancestors.into_iter().map(image_ancestor).collect())
}
