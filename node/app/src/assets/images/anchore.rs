//! Image operations of the Anchore API.

use super::filter::ImageFilter;
use super::submission::{Source, Submission};
use super::{ImageView, existing_image, image_not_found, pinned_image};
use crate::Context;
use crate::assets::imports::anchore::part_digests;
use crate::assets::imports::{self, NewImage};
use crate::assets::{archives, images, subscriptions};
use crate::error::AppError;
use crate::findings::checks::image_names;
use crate::findings::vulnerabilities;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::limits::DELETE_IMAGES_MAX;
use kedge_actors::images::ancestors::{Ancestor, AncestorBasis};
use kedge_actors::images::results::gap_count;
use kedge_actors::images::version::is_outdated;
use kedge_api::anchore::ancestors::{ImageAncestor, ImageAncestorBasis};
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, AnalysisArchiveSource, AnalysisCompleteness, AnalysisStatus,
    AnchoreImage, AnchoreImageList, DeleteImage, DeleteImageQuery, DeleteImageResponse,
    DeleteImagesAsync, DeleteImagesQuery, DeleteStatus, DockerfileMode, GetImage,
    GetImageAncestors, ImageAnalysisRequest, ImageContent, ImageContentMetadata, ImageDetail,
    ImageSource, ImageStatus, ListImages, Operations, RegistryDigestSource, RegistryTagSource,
};
use kedge_api::anchore::imports::ImageImportManifest;
use kedge_api::kedge::findings::convert::not_checked;
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::digest::Digest;
use kedge_model::command::Command;
use kedge_model::image::{AnalysisResult, AnalysisState, Image, ImageTag};
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_state::row::StateError;
use kedge_state::{image, listing};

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

fn image_content(image: &Image) -> Option<ImageContent> {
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

fn image_detail(image: &Image, tag: &ImageTag, dockerfile: Option<&String>) -> ImageDetail {
    ImageDetail {
        full_tag: tag.full_tag(),
        full_digest: format!("{}/{}@{}", tag.registry, tag.repository, image.digest),
        account_name: image.account.0.clone(),
        image_id: image.image_id.map(|id| id.hex()).unwrap_or_default(),
        registry: tag.registry.clone(),
        repo: tag.repository.clone(),
        tag: tag.tag.clone(),
        image_digest: image.digest,
        dockerfile: dockerfile.cloned(),
        tag_detected_at: tag.detected_at,
        created_at: image.created_at,
        last_updated: image.last_updated,
    }
}

pub(crate) fn anchore_image(view: ImageView) -> AnchoreImage {
    let image = &view.image;
    // A Dockerfile can be half a megabyte, so it is not repeated for thousands of tags.
    let dockerfiles = std::iter::repeat_n(view.dockerfile.as_ref(), IMAGE_TAGS_MAX);
    let dockerfiles = dockerfiles.chain(std::iter::repeat(None));
    let details =
        view.tags.iter().zip(dockerfiles).map(|(tag, text)| image_detail(image, tag, text));
    let pulled = image.result.as_ref().filter(|result| !result.is_imported());
    AnchoreImage {
        image_digest: image.digest,
        parent_digest: image.parent_digest,
        account_name: image.account.0.clone(),
        image_status: ImageStatus::Active,
        analysis_status: analysis_status(image.analysis),
        analysis_status_detail: None,
        kedge_pending_approval: None,
        kedge_analysis_completeness: image.result.as_ref().map(completeness),
        kedge_analysis_problem_count: image.result.as_ref().map(gap_count),
        kedge_analyzer_version: pulled.map(|result| result.catalogers.clone()),
        kedge_analysis_outdated: image.result.as_ref().map(is_outdated),
        kedge_not_checked: None,
        kedge_name: view.other_name(),
        kedge_verdict: None,
        kedge_running: None,
        image_content: image_content(image),
        image_detail: details.collect(),
        kedge_more_tags: Some(view.more_tags).filter(|count| *count > 0),
        annotations: image
            .annotations
            .iter()
            .map(|(key, value)| (key.clone(), without_credentials(value).into_owned()))
            .collect(),
        created_at: image.created_at,
        last_updated: image.last_updated,
    }
}

/// Returns the registry source of a request and its Dockerfile.
fn registry_source(
    image_type: Option<&str>,
    source: Option<ImageSource>,
) -> Result<(Source, Option<String>), AppError> {
    let malformed = |text: &str| AppError::Malformed(text.to_owned());
    if image_type.is_some_and(|kind| kind != "docker") {
        return Err(malformed("'image_type' must be docker"));
    }
    match source.ok_or_else(|| malformed("'source' is a required property"))? {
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
            Err(malformed("'source' must have one of tag, digest, archive, import"))
        }
        ImageSource { .. } => Err(malformed("only one of the properties of 'source' may be set")),
    }
}

/// Lists images, newest first. Without `history`, lists only the current image of each tag.
async fn list_images(
    cx: &Context,
    caller: &Identity,
    ListImages { query }: ListImages,
) -> Result<Serialized<AnchoreImageList>, AppError> {
    let views = find_images(cx, caller, ImageFilter::parse(query)?).await?;
    large(move || Ok(AnchoreImageList { items: views.into_iter().map(anchore_image).collect() }))
        .await
}

async fn find_images(
    cx: &Context,
    caller: &Identity,
    filter: ImageFilter,
) -> Result<Vec<ImageView>, AppError> {
    if let Some((registry, repository, digest)) = &filter.pinned {
        let image =
            pinned_image(cx, &caller.account, registry.clone(), repository.clone(), *digest)
                .await?;
        let is_in_repository =
            |tag: &ImageTag| tag.registry == *registry && tag.repository == *repository;
        let has_other_id = filter.listing.image_id.is_some_and(|id| image.image_id != Some(id));
        if has_other_id || !image.tags.iter().any(is_in_repository) {
            return Err(image_not_found());
        }
        return Ok(if filter.matches(&image) { vec![ImageView::whole(image)] } else { Vec::new() });
    }
    let account = caller.account.clone();
    cx.read_blocking(move |handle| {
        let is_lookup = filter.has_tag_or_id();
        let mut listed = handle.read(|view| {
            let matches = |image: &Image| is_lookup || filter.matches(image);
            listing::select(view, &account, &filter.listing, matches)
        })?;
        if listed.is_empty() && is_lookup {
            // Clients rely on the 404 to detect that they must submit the image.
            return Err(AppError::not_found("image_not_found", "image data not found in DB"));
        }
        listed.retain(|listed| filter.matches(&listed.image));
        Ok(listed.into_iter().map(ImageView::from).collect())
    })
    .await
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
        // A role that is limited to teams can add images only from a registry.
        cx.allow(caller, Permission::CreateImage)?;
        let AnalysisArchiveSource { digest } = archive;
        let view = archives::restore_image(cx, caller, digest).await?;
        if auto_subscribe == Some(true) {
            watch_tags(cx, caller, &view).await?;
        }
        return Ok(anchore_image(view));
    }
    if let Some(ImageSource { tag: None, digest: None, archive: None, import: Some(import) }) =
        &source
    {
        cx.allow(caller, Permission::CreateImage)?;
        let ImageImportManifest {
            contents,
            tags,
            digest,
            parent_digest,
            local_image_id: _,
            operation_uuid: id,
        } = import;
        let non_empty = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let new = NewImage {
            digest: non_empty(digest),
            parent_digest: parent_digest.as_ref().and_then(non_empty),
            tags: tags.clone(),
            annotations,
            force,
            platform: None,
        };
        let view =
            imports::finish_image_import(cx, caller, id, &part_digests(contents), &new).await?;
        if auto_subscribe == Some(true) {
            watch_tags(cx, caller, &view).await?;
        }
        return imports::to_response(cx, view, None);
    }
    let (source, dockerfile) = registry_source(image_type.as_deref(), source)?;
    let submission = Submission::parse(&source, dockerfile.as_deref(), annotations)?;
    if auto_subscribe == Some(true) {
        cx.allow(caller, Permission::CreateImage)?;
    }
    let (image, gaps) = submission.submit(cx, caller, &platforms, force).await?;
    if auto_subscribe.unwrap_or(false) {
        subscriptions::watch_tag(cx, caller, submission.tag_name()).await?;
    }

    let kedge_not_checked = (!gaps.is_empty()).then(|| not_checked(&gaps));
    Ok(AnchoreImage { kedge_not_checked, ..anchore_image(submission.view(cx, image)?) })
}

/// Subscribes to the tags of an image that was not added from a registry.
async fn watch_tags(cx: &Context, caller: &Identity, view: &ImageView) -> Result<(), AppError> {
    let placeholder = crate::text::untagged(&view.image.digest);
    for seen in view.tags.iter().filter(|seen| seen.tag != placeholder) {
        let name = (seen.registry.clone(), seen.repository.clone(), seen.tag.clone());
        subscriptions::watch_tag(cx, caller, name).await?;
    }
    Ok(())
}

/// Deletes images and all their data, one at a time. Returns one result for each digest.
pub(crate) async fn delete_images(
    cx: &Context,
    caller: &Identity,
    digests: &[String],
    force: bool,
) -> Result<Vec<DeleteImageResponse>, AppError> {
    cx.allow(caller, Permission::DeleteImage)?;
    if digests.len() > DELETE_IMAGES_MAX {
        return Err(AppError::invalid(format!(
            "too many images in one request (limit: {DELETE_IMAGES_MAX})"
        )));
    }
    let mut deletions = Vec::with_capacity(digests.len());
    for digest in digests {
        deletions.push(delete_one(cx, caller, digest, force).await?);
    }
    Ok(deletions)
}

async fn delete_one(
    cx: &Context,
    caller: &Identity,
    text: &str,
    force: bool,
) -> Result<DeleteImageResponse, AppError> {
    let response =
        |status, detail| DeleteImageResponse { image_digest: text.to_owned(), status, detail };
    let Ok(digest) = text.parse::<Digest>() else {
        return Ok(response(DeleteStatus::NotFound, None));
    };
    let account = caller.account.clone();
    let digest = cx.handle().read(|view| match image::get(view, &account, &digest)? {
        Some(image) => Ok::<_, StateError>(image.digest),
        // As in other operations, the configuration digest also identifies an image.
        None => {
            let found = image::by_id(view, &account, &digest)?.into_iter().next();
            Ok(found.map_or(digest, |image| image.digest))
        }
    })?;
    let command = Command::DeleteImage { account, digest, force };
    match cx.propose(caller.caller(), command).await {
        Ok(_) => Ok(response(DeleteStatus::Deleting, None)),
        Err(AppError::Rejected(rejection)) if rejection.code == RejectionCode::ImageNotFound => {
            Ok(response(DeleteStatus::NotFound, None))
        }
        Err(AppError::Rejected(rejection)) if rejection.code == RejectionCode::ImageBusy => {
            Ok(response(DeleteStatus::DeleteFailed, Some(rejection.message)))
        }
        Err(error) => Err(error),
    }
}

async fn delete_images_async(
    cx: &Context,
    caller: &Identity,
    DeleteImagesAsync { query }: DeleteImagesAsync,
) -> Result<Vec<DeleteImageResponse>, AppError> {
    let DeleteImagesQuery { image_digests, force } = query;
    delete_images(cx, caller, &image_digests, force.unwrap_or(false)).await
}

async fn get_image(
    cx: &Context,
    caller: &Identity,
    GetImage { image_digest: digest }: GetImage,
) -> Result<AnchoreImage, AppError> {
    let view = images::get_image(cx, caller, &digest).await?;
    // The image is returned even if its documents are unavailable. The field is then omitted, so
    // that clients do not mistake the analysis for complete.
    let gaps = match vulnerabilities::analysis_gaps(cx, &view.image).await {
        Ok(gaps) => Some(gaps),
        Err(error) => {
            tracing::warn!(%error, "failed to determine the image's analysis gaps");
            None
        }
    };
    let gaps = gaps.filter(|_| view.image.result.is_some());
    let kedge_not_checked = gaps.map(|gaps| not_checked(&gaps));
    // The view also has the tags that have moved to other images.
    let names = image_names(cx, &view.image)?;
    let first = view.tags.first().map(|tag| tag.full_tag());
    let kedge_name =
        names.as_names().display().map(str::to_owned).filter(|it| Some(it) != first.as_ref());
    Ok(AnchoreImage { kedge_name, kedge_not_checked, ..anchore_image(view) })
}

async fn delete_image(
    cx: &Context,
    caller: &Identity,
    DeleteImage { image_digest: digest, query }: DeleteImage,
) -> Result<DeleteImageResponse, AppError> {
    let DeleteImageQuery { force } = query;
    let force = force.unwrap_or(false);
    let deletions = delete_images(cx, caller, std::slice::from_ref(&digest), force).await?;
    let not_found =
        DeleteImageResponse { image_digest: digest, status: DeleteStatus::NotFound, detail: None };
    Ok(deletions.into_iter().next().unwrap_or(not_found))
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

/// Returns the ancestors by ascending layer count, or an empty list before the image is analyzed.
async fn get_image_ancestors(
    cx: &Context,
    caller: &Identity,
    GetImageAncestors { image_digest: digest }: GetImageAncestors,
) -> Result<Vec<ImageAncestor>, AppError> {
    let image = existing_image(cx, caller, &digest, Permission::GetImage).await?;
    if image.result.is_none() {
        return Ok(Vec::new());
    }
    let ancestors = cx.system().results().ancestors(&image).await?;
    Ok(ancestors.into_iter().map(image_ancestor).collect())
}
