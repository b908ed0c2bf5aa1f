//! The scanner adapter for Harbor. Harbor sends an image's digest and registry credentials, and
//! then polls for the report.
//!
//! A scan's ID encodes its target, so any node can serve the report any number of times. Only the
//! encrypted credentials are stored, until the image is analyzed. While the digest is unresolved,
//! each poll resumes the submission, even on another node.
//!
//! Only the registry lists all images of an index, because an image row stores only its newest
//! parent. An index's credentials therefore remain until they are pruned, and each node queries the
//! registry once before it reports.
//!
//! `adapter` contains the handlers. `target` parses a request, `lookups` resolves its digest, and
//! this module submits the images. `rating` assigns the severities that `report` formats.

pub mod adapter;
mod lookups;
mod rating;
mod report;
mod target;

pub(super) use lookups::Lookups;
pub(crate) use target::ScanId;

use crate::Context;
use crate::assets::images::is_single_manifest;
use crate::assets::images::submission;
use crate::error::AppError;
use crate::findings::checks;
use crate::findings::checks::stale_feeds::{self, Spared};
use crate::findings::checks::{CheckInput, MemoryBudget};
use crate::findings::vulnerabilities;
use crate::identity::Identity;
use crate::limits::{HARBOR_NAMES_MAX, SCAN_LIFE_MS, SCAN_POLL_INTERVAL_S, SCAN_REPORT_WAIT};
use kedge_actors::checks::names::Name;
use kedge_actors::registries::lookup::ResolvedImage;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::time::Timestamp;
use kedge_model::command::{AddImage, Command, Response};
use kedge_model::image::{AnalysisState, Image};
use kedge_model::scan::{Change, Scan};
use kedge_model::tokens::AccountName;
use kedge_state::{image, tag};
use rating::Rating;
use std::collections::HashSet;
use std::sync::Arc;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, timeout_at};

/// The source of the severities that are reported to Harbor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severities {
    /// Use the advisories' severities.
    #[default]
    Advisories,
    /// Report each reason why the policy stops an image as critical, and findings as at most high.
    Policy,
}

/// The results for one image of a scan.
struct ImageReport {
    matches: Arc<Matches>,
    not_checked: Vec<NotChecked>,
    rating: Rating,
}

/// Returns whether the scan was built from the current request. Only a stored scan has a timestamp.
fn is_new(scan: &Scan) -> bool {
    scan.created_at == Timestamp(0)
}

/// Resolves and submits a scan's images until the deadline. The next poll resumes the work, also
/// after a transient error within `SCAN_LIFE_MS`. Any other error ends the scan.
async fn advance_scan(
    cx: &Context,
    caller: &Identity,
    scan: &Scan,
    deadline: Instant,
) -> Result<(), AppError> {
    let submitted = timeout_at(deadline, submit_scan(cx, caller, scan)).await;
    let Ok(Err(error)) = submitted else { return Ok(()) };
    let is_permanent = matches!(&error, AppError::Fault(fault) if !fault.transient);
    let is_transient = error.status() >= 500 && error.status() != 501 && !is_permanent;
    let can_retry = is_new(scan) || cx.now() < scan.created_at.plus_ms(SCAN_LIFE_MS);
    if is_transient && can_retry {
        tracing::warn!(%error, image = %scan.digest, "failed to submit the scanned image, retrying");
        return Ok(());
    }
    let (account, digest) = (scan.account.clone(), scan.digest);
    cx.propose(caller.caller(), Change::End { account, digest }.into()).await?;
    Err(with_remedy(error, scan))
}

/// Harbor's scan log is the only place where its administrator sees the error.
fn with_remedy(error: AppError, scan: &Scan) -> AppError {
    let AppError::Fault(mut fault) = error else { return error };

    if fault.code == "registry_tls_failed" {
        let Scan { account, registry, .. } = scan;
        fault.message = format!(
            "{}; to trust the registry's CA, run: kedgectl --account {account} registry add \
             {registry} --registry-cacert FILE --validate=false",
            fault.message
        );
    }
    fault.into()
}

async fn submit_scan(cx: &Context, caller: &Identity, scan: &Scan) -> Result<(), AppError> {
    let found = lookups::resolve_images(cx, scan).await?;
    let is_index = found.iter().all(|image| image.digest != scan.digest);
    if found.is_empty() {
        return Err(AppError::invalid("the index has no images"));
    }
    let id = ScanId::from_scan(scan);
    let members: Arc<[Digest]> = found.iter().map(|image| image.digest).collect();
    for image in found {
        submission::check_size(cx, &image)?;
        // Polling for a report must not move the tag back from an index that was scanned later.
        if !is_new(scan) && is_scanned_as(cx, &scan.account, &image.digest, &id)? {
            continue;
        }
        if is_index {
            let member_scan = Scan { digest: image.digest, ..scan.clone() };
            cx.propose(caller.caller(), Change::Begin(member_scan).into()).await?;
        }
        add_image(cx, caller, &id, image).await?;
    }
    let key = (cx.account_key(&scan.account)?, scan.digest);
    cx.runtime.scan_lookups.members.insert(key, members);
    Ok(())
}

/// Returns whether the image has the scan's tag and is analyzed or queued.
fn is_scanned_as(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
    id: &ScanId,
) -> Result<bool, AppError> {
    let stored = cx.handle().read(|view| image::get(view, account, digest))?;
    let has_tag = |image: &Image| image.tags.iter().any(|tag| tag.full_tag() == id.full_tag());
    Ok(stored.is_some_and(|image| failure_message(&image).is_none() && has_tag(&image)))
}

async fn add_image(
    cx: &Context,
    caller: &Identity,
    id: &ScanId,
    image: ResolvedImage,
) -> Result<(), AppError> {
    let command = AddImage {
        account: caller.account.clone(),
        digest: image.digest,
        parent_digest: image.parent_digest,
        image_id: Some(image.image_id),
        registry: id.registry.clone(),
        repository: id.repository.clone(),
        tag: id.tag.clone(),
        platform: image.platform,
        annotations: Vec::new(),
        dockerfile: None,
        force: false,
        created_at: None,
    };
    let response = cx.propose(caller.caller(), Command::AddImage(Box::new(command))).await?;
    // No job needs the credentials of an analyzed image, but other nodes need them to verify an
    // import.
    if let Response::Image(image) = response
        && image.result.is_some()
        && image.analysis == AnalysisState::Analyzed
        && (image.digest != id.digest || is_single_manifest(&image))
    {
        let (account, digest) = (image.account, image.digest);
        cx.propose(caller.caller(), Change::End { account, digest }.into()).await?;
    }
    Ok(())
}

/// Adds the scan's tag to a stored image, because policy mappings select images by name.
async fn ensure_tag(
    cx: &Context,
    caller: &Identity,
    id: &ScanId,
    image: &Image,
) -> Result<(), AppError> {
    let name = (id.registry.clone(), id.repository.clone(), id.tag.clone());
    if cx.handle().read(|view| tag::seen_as(view, image, &name))?.is_some() {
        return Ok(());
    }
    let resolved = ResolvedImage {
        digest: image.digest,
        parent_digest: image.parent_digest,
        image_id: image.image_id.unwrap_or(image.digest),
        created_at: None,
        size_bytes: 0,
        platform: image.platform.clone(),
        notes: Vec::new(),
    };
    add_image(cx, caller, id, resolved).await
}

/// Returns the stored image with this digest, unless the digest may be that of an index.
fn single_image(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<Option<Image>, AppError> {
    let stored = cx.handle().read(|view| image::get(view, account, digest))?;
    Ok(stored.filter(is_single_manifest))
}

/// Returns the image with this digest, or all images of the index. Returns `None` if the digest is
/// unresolved or an image is missing.
fn scanned_images(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<Option<Vec<Image>>, AppError> {
    if let Some(image) = single_image(cx, account, digest)? {
        return Ok(Some(vec![image]));
    }
    let key = (cx.account_key(account)?, *digest);
    let Some(members) = cx.runtime.scan_lookups.members.get(&key) else { return Ok(None) };
    let mut images = Vec::with_capacity(members.len());
    for member in members.iter() {
        match cx.handle().read(|view| image::get(view, account, member))? {
            Some(image) => images.push(image),
            None => return Ok(None),
        }
    }
    Ok(Some(images))
}

/// Waits briefly for an analysis in progress. Harbor polls in whole seconds, and the scan occupies
/// one of its few workers in the meantime.
async fn await_analysis(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<(), AppError> {
    let deadline = Instant::now() + SCAN_REPORT_WAIT;
    let mut events = cx.handle().events();
    loop {
        let image = cx.handle().read(|view| image::get(view, account, digest))?;
        let is_in_progress = image
            .is_some_and(|image| image.result.is_none() && image.analysis != AnalysisState::Failed);
        if !is_in_progress {
            return Ok(());
        }
        // Events only trigger another read, so missed events are harmless.
        match timeout_at(deadline, events.recv()).await {
            Ok(Ok(_) | Err(RecvError::Lagged(_))) => {}
            Ok(Err(RecvError::Closed)) | Err(_) => return Ok(()),
        }
    }
}

/// Returns the number of seconds until Harbor's next poll, which grows with the analysis time.
fn poll_interval_s(cx: &Context, images: &[Image]) -> u32 {
    let since = images.iter().map(|image| image.created_at.0).min().unwrap_or_default();
    let interval_s = cx.now().0.saturating_sub(since).max(0) / 5_000;
    let (min, max) = (*SCAN_POLL_INTERVAL_S.start(), *SCAN_POLL_INTERVAL_S.end());
    u32::try_from(interval_s).unwrap_or(max).clamp(min, max)
}

/// Returns the scanned name, and the image's other names in that registry. Harbor keeps one report
/// for each digest, so a scan in one repository must not unblock the image in another.
fn report_names(cx: &Context, id: &ScanId, image: &Image) -> Result<Vec<String>, AppError> {
    let own = id.full_tag();
    let mut others = checks::image_names(cx, image)?.current;
    others.retain(|name| *name != own && Name::of_full_tag(name).registry == id.registry);

    // The first name in each repository precedes all further tags.
    let mut repositories = HashSet::from([id.repository.clone()]);
    others.sort_by_cached_key(|name| !repositories.insert(Name::of_full_tag(name).repository));
    Ok(std::iter::once(own).chain(others).take(HARBOR_NAMES_MAX).collect())
}

/// Matches and rates an analyzed image under one name, with the current vulnerability data.
async fn build_image_report(
    cx: &Context,
    caller: &Identity,
    tag: String,
    image: &Image,
    memory: &MemoryBudget,
) -> Result<ImageReport, AppError> {
    let digest = image.digest.to_string();
    let name = Name::of_full_tag(&tag);
    let (inventory, matches) =
        vulnerabilities::findings_under(cx, caller, &digest, Some(&name)).await?;
    let harbor = &cx.options().harbor;
    let mut rating = match harbor.severities {
        Severities::Advisories => rating::by_advisories(&matches.findings),
        Severities::Policy => {
            let input = CheckInput { tag, spared: Spared::AddedInTime, ..CheckInput::default() };
            let checked = checks::check_image(cx, caller, &digest, &input, memory).await?;
            let verdict = checked.evaluations.into_iter().next();
            let verdict = verdict.ok_or_else(|| AppError::unexpected("a verdict"))?;
            let found = Arc::clone(&matches);
            crate::blocking(move || rating::by_verdict(&found.findings, &verdict.detail)).await?
        }
    };
    if harbor.hide_wont_fix {
        rating::hide_wont_fix(&mut rating, &matches.findings);
    }

    let age = cx.system().evaluator().stale_feed(image).await?;
    let mut gaps = not_checked(matches.problems.iter().chain(&inventory.sbom.problems));
    gaps.extend(stale_feeds::gaps(cx, age.as_ref()));
    Ok(ImageReport { matches, not_checked: gaps, rating })
}

/// Returns the error message if the analysis failed and the image has no earlier result.
fn failure_message(image: &Image) -> Option<String> {
    if image.analysis != AnalysisState::Failed || image.result.is_some() {
        return None;
    }
    let reason =
        image.failure.as_ref().map_or("no reason was recorded", |failure| &failure.message);
    Some(format!("image analysis failed: {reason}"))
}
