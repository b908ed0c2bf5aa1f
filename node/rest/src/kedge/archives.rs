//! What archive rules and lifecycle policies would do.

use crate::anchore::archives::{archive_transition, terms};
use crate::anchore::lifecycle::conditions;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::kedge::archives::{
    ArchivePreview, ArchivePreviewRequest, ExpiredImage, LifecyclePreview, Operations,
    PREVIEW_IMAGES_MAX, PlannedTransition, PreviewArchive, PreviewLifecycle,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_model::archive::Transition;
use kedge_model::image::ImageTag;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(preview_archive).add(preview_lifecycle)
}

async fn preview_archive(
    app: &App,
    caller: &Identity,
    PreviewArchive { body }: PreviewArchive,
) -> Result<ArchivePreview, Failure> {
    let ArchivePreviewRequest { rule } = body;
    let terms = rule.as_ref().map(terms).transpose()?;
    let planned = app.preview_archive(caller, terms).await?;
    let count = |transition| planned.iter().filter(|it| it.transition == transition).count() as u64;
    let (archive_count, delete_count) = (count(Transition::Archive), count(Transition::Delete));
    let images = planned.into_iter().take(PREVIEW_IMAGES_MAX).map(|it| PlannedTransition {
        image_digest: it.digest,
        tags: it.tags,
        transition: archive_transition(it.transition),
        rule_ids: it.rules.into_iter().filter(|id| !id.is_empty()).collect(),
        since: it.since,
    });
    Ok(ArchivePreview { archive_count, delete_count, images: images.collect() })
}

async fn preview_lifecycle(
    app: &App,
    caller: &Identity,
    PreviewLifecycle { body }: PreviewLifecycle,
) -> Result<LifecyclePreview, Failure> {
    let expired = app.preview_lifecycle(caller, conditions(&body)).await?;
    let delete_count = expired.len() as u64;
    let images = expired.into_iter().take(PREVIEW_IMAGES_MAX).map(|image| ExpiredImage {
        image_digest: image.digest,
        tags: image.tags.iter().map(ImageTag::full_tag).collect(),
        analyzed_at: image.analyzed_at,
        account_name: image.account.0,
    });
    Ok(LifecyclePreview { delete_count, images: images.collect() })
}
