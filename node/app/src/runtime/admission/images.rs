//! Resolves a reference to its images and submits them for analysis.
//!
//! A pod is not yet scheduled at admission, so every platform of an image index is evaluated.

use crate::Context;
use crate::assets::images;
use crate::assets::images::is_single_manifest;
use crate::assets::images::submission;
use crate::error::AppError;
use crate::limits::{ADMISSION_NAMES_MAX, ADMISSION_WAIT, JOB_POLL_INTERVAL};
use crate::runtime::admission::evaluate::resolve_digest;
use crate::text::untagged;
use kedge_actors::registries::lookup::{LinuxSelection, ResolvedImage};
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

/// The images that each digest resolves to. Entries never expire, because digests are immutable.
pub(super) struct IndexCache(Cache<(AccountKey, Digest), Arc<LinuxSelection>>);

impl Default for IndexCache {
    fn default() -> Self {
        Self(Cache::new(ADMISSION_NAMES_MAX))
    }
}

/// The images that a reference resolves to.
#[derive(Default)]
pub(super) struct Members {
    /// The images that are analyzed or queued. The image for this node's platform is first.
    pub(super) digests: Vec<Digest>,
    /// All images that the registry lists, if it was queried.
    pub(super) listed: Option<Arc<LinuxSelection>>,
    /// The reason why `digests` may be incomplete.
    pub(super) missing: Option<String>,
    /// Whether the reference resolves to an index with more than one image.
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

/// Returns the images of `written`, whose current digest is `current`. Submits those that have not
/// been added, except in a dry run.
pub(super) async fn resolve_members(
    cx: &Context,
    account: &AccountName,
    written: &Reference,
    current: Digest,
    is_dry_run: bool,
) -> Result<Members, AppError> {
    let stored = cx.handle().read(|view| image::brief(view, account, &current))?;
    if stored.as_ref().is_some_and(|image| is_submitted(image) && is_single_manifest(image)) {
        return Ok(Members::one(current));
    }
    let reference = Reference { digest: Some(current), ..written.clone() };
    let selection = match resolve_cached(cx, account, reference, current).await {
        Ok(selection) => selection,
        Err(error) => return members_without_registry(cx, account, current, error).await,
    };
    let (images, listed) = (&selection.images, Some(Arc::clone(&selection)));
    let digests: Vec<Digest> = images.iter().map(|image| image.digest).collect();
    let mut members = Members { digests, listed, missing: None, is_index: images.len() > 1 };
    if is_dry_run {
        return Ok(members);
    }
    // The tag must end up on the first image, so that image is submitted last, even if it is known.
    let mut tag: Option<String> = None;
    for (index, image) in images.iter().enumerate().rev() {
        let must_resubmit = index == 0 && tag.is_some();
        if !must_resubmit && is_digest_submitted(cx, account, &image.digest)? {
            continue;
        }
        let name = match tag.take() {
            Some(name) => name,
            None => current_tag(cx, account, written, current)
                .await
                .unwrap_or_else(|| untagged(&current)),
        };
        tag = Some(name.clone());
        if let Err(error) = submit_image(cx, account, written, name, image).await {
            members.missing = Some(error.to_string());
            members.digests.retain(|digest| *digest != image.digest);
        }
    }
    Ok(members)
}

/// Falls back to the stored image if the registry lookup fails. The result is marked as incomplete,
/// so it can fail a review but cannot pass it.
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
    let stored = images::image_of_index(cx, account, index).await.ok();
    let Some(stored) = stored.filter(|stored| stored.result.is_some()) else { return Err(error) };
    let missing = Some(format!("failed to look up the image's other platforms: {error}"));
    Ok(Members { missing, ..Members::one(stored.digest) })
}

/// Returns whether the image is analyzed or queued.
fn is_digest_submitted(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<bool, AppError> {
    let stored = cx.handle().read(|view| image::brief(view, account, digest))?;
    Ok(stored.as_ref().is_some_and(is_submitted))
}

/// Returns the reference's tag if it currently points to `digest`. A reference such as
/// `app:1@sha256:OLD` must not move the tag back.
async fn current_tag(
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
    (resolve_digest(cx, account, &by_tag).await.ok()? == digest).then_some(tag)
}

/// Queries the registry once for all replicas. The lookup continues after the review's deadline.
/// Otherwise, every review of an index with many platforms would time out at the same point.
async fn resolve_cached(
    cx: &Context,
    account: &AccountName,
    reference: Reference,
    digest: Digest,
) -> Result<Arc<LinuxSelection>, AppError> {
    let key = (cx.account_key(account)?, digest);
    if let Some(stored) = cx.runtime.admission.indexes.0.get(&key) {
        return Ok(stored);
    }
    let cx = cx.clone();
    let lookup = kedge_task::spawn(async move {
        let lookup = resolve_all(&cx, &key.0.name, &reference);
        let lookup = cx.runtime.admission.indexes.0.get_or_insert_async(&key, lookup);
        timeout(ADMISSION_WAIT, lookup).await
    });
    match lookup.await {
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
) -> Result<Arc<LinuxSelection>, AppError> {
    let mut found = cx.system().registries().resolve_for_linux(account, reference).await?;
    if found.images.is_empty() {
        return Err(AppError::invalid("the index has no images"));
    }
    found.images.sort_by_key(|image| image.platform.architecture != cx.platform.architecture);
    Ok(Arc::new(found))
}

async fn submit_image(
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
    cx.propose(caller, Change::Analyze(Box::new(command)).into()).await?;
    Ok(())
}

/// Waits until an image is analyzed. The inner error is the reason why it has no analysis.
pub(super) async fn wait_for_analysis(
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
            let reason = image.failure.map_or_else(String::new, |failure| failure.message);
            return Ok(Err(format!("image analysis failed: {reason}")));
        }
        // Events can be missed, so also poll.
        let _ = timeout(JOB_POLL_INTERVAL, events.recv()).await;
    }
}
