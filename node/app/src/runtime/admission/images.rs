//! The images behind a name. Nobody knows yet on which machine a pod will run, so all of an index count.

use super::change;
use crate::Context;
use crate::assets::images;
use crate::assets::images::is_single_manifest;
use crate::assets::images::submission;
use crate::error::AppError;
use crate::limits::{ADMISSION_NAMES_MAX, ADMISSION_WAIT, JOB_LOOK_INTERVAL};
use crate::runtime::admission::judge;
use crate::text::untagged;
use kedge_actors::registries::lookup::ResolvedImage;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::admission::Change;
use kedge_model::command::AddImage;
use kedge_model::image::{AnalysisState, Image};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::account::AccountKey;
use kedge_state::image;
use quick_cache::sync::Cache;
use std::sync::Arc;
use tokio::time::timeout;

/// The images of a digest, as their registry said: that never changes.
pub(super) struct Indexes(Cache<(AccountKey, Digest), Arc<Vec<ResolvedImage>>>);

impl Default for Indexes {
    fn default() -> Self {
        Self(Cache::new(ADMISSION_NAMES_MAX))
    }
}

/// The images that a name means.
#[derive(Default)]
pub(super) struct Members {
    /// Those that are analysed, or will be; that of the node's platform first.
    pub(super) digests: Vec<Digest>,
    /// Why there may be others.
    pub(super) missing: Option<String>,
    /// Whether the name is that of an index with several.
    pub(super) is_index: bool,
}

impl Members {
    pub(super) fn one(digest: Digest) -> Self {
        Self { digests: vec![digest], ..Self::default() }
    }
}

fn is_submitted(image: &Image) -> bool {
    image.result.is_some() || image.analysis != AnalysisState::Failed
}

/// The images of `written`, whose digest is `now`. Those that nobody has added are submitted, except
/// in a dry run.
pub(super) async fn members_of_name(
    cx: &Context,
    account: &AccountName,
    written: &Reference,
    now: Digest,
    is_dry_run: bool,
) -> Result<Members, AppError> {
    let known = cx.handle().read(|view| image::brief(view, account, &now))?;
    if known.as_ref().is_some_and(|image| is_submitted(image) && is_single_manifest(image)) {
        return Ok(Members::one(now));
    }
    let reference = Reference { digest: Some(now), ..written.clone() };
    let images = match resolved(cx, account, reference, now).await {
        Ok(images) => images,
        Err(error) => return members_without_registry(cx, account, now, error).await,
    };
    let digests: Vec<Digest> = images.iter().map(|image| image.digest).collect();
    let mut members = Members { digests, missing: None, is_index: images.len() > 1 };
    if is_dry_run {
        return Ok(members);
    }
    // The first comes last, also when it is known: it is the one that people mean by the tag.
    let mut tag: Option<String> = None;
    for (index, image) in images.iter().enumerate().rev() {
        let is_repeated = index == 0 && tag.is_some();
        if !is_repeated && is_digest_submitted(cx, account, &image.digest)? {
            continue;
        }
        let name = match tag.take() {
            Some(name) => name,
            None => tag_of(cx, account, written, now).await.unwrap_or_else(|| untagged(&now)),
        };
        tag = Some(name.clone());
        if let Err(error) = submit_admitted(cx, account, written, name, image).await {
            members.missing = Some(error.to_string());
            members.digests.retain(|digest| *digest != image.digest);
        }
    }
    Ok(members)
}

/// What is known of an index whose registry does not answer: enough to stop it, not to let it pass.
async fn members_without_registry(
    cx: &Context,
    account: &AccountName,
    index: Digest,
    error: AppError,
) -> Result<Members, AppError> {
    if is_digest_submitted(cx, account, &index)? {
        let missing = Some(format!(
            "the SBOM was imported without a manifest, and the registry cannot confirm that \
             it covers all platforms: {error}"
        ));
        return Ok(Members { missing, ..Members::one(index) });
    }
    let known = images::image_of_index(cx, account, index).await.ok();
    let Some(known) = known.filter(|known| known.result.is_some()) else { return Err(error) };
    let missing = Some(format!("failed to look up the image's other platforms: {error}"));
    Ok(Members { missing, ..Members::one(known.digest) })
}

/// Whether an image is analysed, or will be.
fn is_digest_submitted(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<bool, AppError> {
    let known = cx.handle().read(|view| image::brief(view, account, digest))?;
    Ok(known.as_ref().is_some_and(is_submitted))
}

/// The tag that is written, if it means this digest now: `app:1@sha256:OLD` must not move it back.
async fn tag_of(
    cx: &Context,
    account: &AccountName,
    written: &Reference,
    digest: Digest,
) -> Option<String> {
    let tag = written.tag.clone()?;
    if written.digest.is_none() {
        return Some(tag);
    }
    let by_tag = Reference { digest: None, ..written.clone() };
    (judge::digest_now(cx, account, &by_tag).await.ok()? == digest).then_some(tag)
}

/// Asks the registry once for all replicas. That goes on when a question has no more time: with many
/// platforms the next one would not get further.
async fn resolved(
    cx: &Context,
    account: &AccountName,
    reference: Reference,
    digest: Digest,
) -> Result<Arc<Vec<ResolvedImage>>, AppError> {
    let key = (cx.account_key(account)?, digest);
    if let Some(known) = cx.runtime.admission.indexes.0.get(&key) {
        return Ok(known);
    }
    let cx = cx.clone();
    let asking = kedge_task::spawn(async move {
        let asking = resolve_all(&cx, &key.0.name, &reference);
        let asking = cx.runtime.admission.indexes.0.get_or_insert_async(&key, asking);
        timeout(ADMISSION_WAIT, asking).await
    });
    match asking.await {
        Ok(Ok(found)) => found,
        Ok(Err(_)) => {
            Err(AppError::refused(504, "registry_unreachable", "the registry request timed out"))
        }
        Err(error) => Err(AppError::internal(error.to_string())),
    }
}

async fn resolve_all(
    cx: &Context,
    account: &AccountName,
    reference: &Reference,
) -> Result<Arc<Vec<ResolvedImage>>, AppError> {
    let mut found = cx.system().registries().resolve_for_linux(account, reference).await?;
    if found.is_empty() {
        return Err(AppError::invalid("the index has no images"));
    }
    found.sort_by_key(|image| image.platform.architecture != cx.platform.architecture);
    Ok(Arc::new(found))
}

async fn submit_admitted(
    cx: &Context,
    account: &AccountName,
    reference: &Reference,
    tag: String,
    image: &ResolvedImage,
) -> Result<(), AppError> {
    submission::check_size(cx, image)?;
    let command = AddImage {
        account: account.clone(),
        digest: image.digest,
        parent_digest: image.parent_digest,
        image_id: Some(image.image_id),
        registry: reference.registry.clone(),
        repository: reference.repository.clone(),
        tag,
        platform: image.platform.clone(),
        annotations: Vec::new(),
        dockerfile: None,
        force: false,
        created_at: None,
    };
    let caller = Caller::Node(cx.system().node());
    cx.propose(caller, change(Change::Analyze(Box::new(command)))).await?;
    Ok(())
}

/// Waits until an image is analysed. The inner error says why it cannot be.
pub(super) async fn analysed(
    cx: &Context,
    account: &AccountName,
    digest: Digest,
) -> Result<Result<Image, String>, AppError> {
    let mut events = cx.handle().events();
    loop {
        let found = cx.handle().read(|view| image::get(view, account, &digest))?;
        let Some(image) = found else {
            return Ok(Err("the image was deleted during the review".to_owned()));
        };
        if image.result.is_some() {
            return Ok(Ok(image));
        }
        if image.analysis == AnalysisState::Failed {
            let told = image.failure.map_or_else(String::new, |failure| failure.message);
            return Ok(Err(format!("image analysis failed: {told}")));
        }
        // Events are hints: a look from time to time finds what one missed.
        let _ = timeout(JOB_LOOK_INTERVAL, events.recv()).await;
    }
}
