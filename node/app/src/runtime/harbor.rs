//! Scans that Harbor asks for: it names an image, brings a login for it, and comes back for the report.
//!
//! A scan needs no record of its own. Its id says what it is about, so any node answers for it, as often
//! as it is asked. Only the login is kept, sealed, until the image is analysed; and while nobody knows
//! yet what the digest means, whoever asks for the report goes on where the node before was stopped.
//!
//! Only the registry knows the children of an index: an image row names one parent, the newest. So the
//! login of an index stays until it is pruned, and each node asks the registry once before it reports.

pub mod adapter;
mod lookups;
mod place;
mod rating;
pub(crate) mod report;

pub(crate) use lookups::Lookups;
pub(crate) use place::{ScanId, ScanRequest};
pub(crate) use rating::{Rating, Stop};

use crate::Context;
use crate::assets::images::is_single_manifest;
use crate::assets::images::submission;
use crate::error::AppError;
use crate::findings::checks;
use crate::findings::checks::{CheckInput, MemoryBudget};
use crate::findings::vulnerabilities;
use crate::identity::Identity;
use crate::limits::{SCAN_ASKED_AGAIN_S, SCAN_LIFE_MS, SCAN_REPORT_WAIT, SCAN_WAIT};
use kedge_actors::registries::lookup::ResolvedImage;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::time::Timestamp;
use kedge_model::command::{AddImage, Command, Response, entities};
use kedge_model::image::{AnalysisState, Image};
use kedge_model::permission::Permission;
use kedge_model::scan::{Change, Scan};
use kedge_model::tokens::AccountName;
use kedge_state::{feed, image, tag};
use std::sync::Arc;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, timeout_at};

/// What decides the severities that Harbor is told.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severities {
    /// The advisories.
    #[default]
    Advisories,
    /// The policy: what it stops or cannot judge is critical, and nothing else is.
    Policy,
}

/// How the images of a scan stand.
#[derive(Debug)]
pub(crate) enum Scanned {
    /// Not analysed yet: ask again after so many seconds.
    Waiting(u32),
    /// Analysed: one image, or those of an index.
    Ready(Vec<Image>),
}

/// What is told of one image.
pub(crate) struct ScanReport {
    /// The image.
    pub image: Image,
    /// Everything the matcher said.
    pub matches: Arc<Matches>,
    /// What was not looked at.
    pub not_checked: Vec<NotChecked>,
    /// The severities to tell.
    pub rating: Rating,
}

fn change(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Scan(change)))
}

/// A scan gets its time when it is stored, so the one built from Harbor's request has none.
fn is_new(scan: &Scan) -> bool {
    scan.created_at == Timestamp(0)
}

fn unknown() -> AppError {
    AppError::not_found("scan_not_found", "scan not found")
}

/// When the vulnerability data in use was built.
///
/// # Errors
/// When the state cannot be read.
pub(crate) fn data_built_at(cx: &Context) -> Result<Option<Timestamp>, AppError> {
    Ok(cx.handle().read(feed::state)?.active.map(|active| active.built_at))
}

/// Takes a scan on. An image that is analysed already is not pulled again.
///
/// # Errors
/// 400 for a malformed request, 403, and what the registry says within [`SCAN_WAIT`].
pub(crate) async fn begin_scan(
    cx: &Context,
    caller: &Identity,
    request: &ScanRequest,
) -> Result<ScanId, AppError> {
    // Waiting for a leader counts, too.
    let until = Instant::now() + SCAN_WAIT;
    cx.allow(caller, Permission::CreateImage)?;
    // It brings a login for a registry, and says where that is.
    cx.allow(caller, Permission::CreateRegistry)?;
    let asked = place::read(&cx.options().harbor, request)?;
    let id = ScanId::of(&asked);
    // Which images an index has, only the registry can say.
    let known = single_image(cx, &caller.account, &asked.digest)?;
    if let Some(image) = known.filter(|image| image.result.is_some()) {
        record_scanned(cx, caller, &id, &image).await?;
        return Ok(id);
    }
    let mut scan = Scan { account: caller.account.clone(), ..asked };
    let login = place::login(&request.authorization)?;
    scan.sealed_login = cx.system().registries().seal_login(&scan, &login)?;
    cx.propose(caller.caller(), change(Change::Begin(scan.clone()))).await?;
    cx.runtime.scan_lookups.forget(&scan);
    cx.runtime.scan_lookups.members.remove(&(cx.account_key(&scan.account)?, scan.digest));
    go_on(cx, caller, &scan, until).await?;
    Ok(id)
}

/// Finds out what a scan is about and submits it, as far as that is done in time; the next question
/// goes on.
async fn go_on(
    cx: &Context,
    caller: &Identity,
    scan: &Scan,
    until: Instant,
) -> Result<(), AppError> {
    let submitted = timeout_at(until, submit_scan(cx, caller, scan)).await;
    let Ok(Err(error)) = submitted else { return Ok(()) };
    let may_pass = error.status() >= 500 && error.status() != 501;
    let is_young = is_new(scan) || cx.now() < scan.created_at.plus_ms(SCAN_LIFE_MS);
    if may_pass && is_young {
        tracing::warn!(%error, image = %scan.digest, "failed to submit the scanned image, retrying");
        return Ok(());
    }
    let (account, digest) = (scan.account.clone(), scan.digest);
    cx.propose(caller.caller(), change(Change::End { account, digest })).await?;
    Err(error)
}

async fn submit_scan(cx: &Context, caller: &Identity, scan: &Scan) -> Result<(), AppError> {
    let found = lookups::look_up_scan(cx, scan).await?;
    let is_index = found.iter().all(|image| image.digest != scan.digest);
    if found.is_empty() {
        return Err(AppError::invalid("the index has no images"));
    }
    let id = ScanId::of(scan);
    let members: Arc<[Digest]> = found.iter().map(|image| image.digest).collect();
    for image in found {
        submission::check_size(cx, &image)?;
        // A report must not move the tag back from an index that was scanned since.
        if !is_new(scan) && is_scanned_as(cx, &scan.account, &image.digest, &id)? {
            continue;
        }
        if is_index {
            let of_image = Scan { digest: image.digest, ..scan.clone() };
            cx.propose(caller.caller(), change(Change::Begin(of_image))).await?;
        }
        add_scanned(cx, caller, &id, image).await?;
    }
    let key = (cx.account_key(&scan.account)?, scan.digest);
    cx.runtime.scan_lookups.members.insert(key, members);
    Ok(())
}

/// Returns true if the image has the scan's tag and is analyzed or queued.
fn is_scanned_as(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
    id: &ScanId,
) -> Result<bool, AppError> {
    let known = cx.handle().read(|view| image::get(view, account, digest))?;
    let has_tag = |image: &Image| image.tags.iter().any(|tag| tag.full_tag() == id.full_tag());
    Ok(known.is_some_and(|image| failure(&image).is_none() && has_tag(&image)))
}

async fn add_scanned(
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
    let answer = cx.propose(caller.caller(), Command::AddImage(Box::new(command))).await?;
    // No job needs the login of an analyzed image. Other nodes need it to verify an import.
    if let Response::Image(image) = answer
        && image.result.is_some()
        && image.analysis == AnalysisState::Analyzed
        && (image.digest != id.digest || is_single_manifest(&image))
    {
        let (account, digest) = (image.account, image.digest);
        cx.propose(caller.caller(), change(Change::End { account, digest })).await?;
    }
    Ok(())
}

/// Makes sure that a known image has the name under which it is scanned: policies go by it.
async fn record_scanned(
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
    };
    add_scanned(cx, caller, id, resolved).await
}

/// The stored image with this digest, unless the digest may be that of an index.
fn single_image(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<Option<Image>, AppError> {
    let known = cx.handle().read(|view| image::get(view, account, digest))?;
    Ok(known.filter(is_single_manifest))
}

/// The image with this digest, or all children of the index. `None` if any is unknown or missing.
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

/// Waits a moment for an analysis that is under way: Harbor asks in whole seconds, and one of its few
/// workers does nothing else meanwhile.
async fn await_analysis(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<(), AppError> {
    let until = Instant::now() + SCAN_REPORT_WAIT;
    let mut events = cx.handle().events();
    loop {
        let image = cx.handle().read(|view| image::get(view, account, digest))?;
        let is_under_way = image
            .is_some_and(|image| image.result.is_none() && image.analysis != AnalysisState::Failed);
        if !is_under_way {
            return Ok(());
        }
        // Events are hints; who missed some looks again.
        match timeout_at(until, events.recv()).await {
            Ok(Ok(_) | Err(RecvError::Lagged(_))) => {}
            Ok(Err(RecvError::Closed)) | Err(_) => return Ok(()),
        }
    }
}

/// How a scan stands.
///
/// # Errors
/// 403, 404 for one that never was, 500 when its image cannot be analysed.
pub(crate) async fn scanned(
    cx: &Context,
    caller: &Identity,
    id: &ScanId,
) -> Result<Scanned, AppError> {
    cx.allow(caller, Permission::GetImage)?;
    let account = &caller.account;
    await_analysis(cx, account, &id.digest).await?;
    let open = cx.handle().read(|view| kedge_state::scan::get(view, account, &id.digest))?;
    let Some(images) = scanned_images(cx, account, &id.digest)? else {
        // Another node accepted the scan, or the lookup did not finish within the request.
        go_on(cx, caller, &open.ok_or_else(unknown)?, Instant::now() + SCAN_WAIT).await?;
        return Ok(Scanned::Waiting(*SCAN_ASKED_AGAIN_S.start()));
    };
    if let Some(failure) = images.iter().find_map(failure) {
        return Err(AppError::refused(500, "analysis_failed", failure));
    }
    if images.iter().all(|image| image.result.is_some()) {
        return Ok(Scanned::Ready(images));
    }
    // The longer it has taken, the less a moment matters.
    let since = images.iter().map(|image| image.created_at.0).min().unwrap_or_default();
    let waited_s = cx.now().0.saturating_sub(since).max(0) / 5_000;
    let (least, most) = (*SCAN_ASKED_AGAIN_S.start(), *SCAN_ASKED_AGAIN_S.end());
    Ok(Scanned::Waiting(u32::try_from(waited_s).unwrap_or(most).clamp(least, most)))
}

/// What an analysed image is reported with: by the data in use, whenever it is asked for.
///
/// # Errors
/// 403, or when the data cannot be read.
pub(crate) async fn scan_report(
    cx: &Context,
    caller: &Identity,
    id: &ScanId,
    image: &Image,
    memory: &MemoryBudget,
) -> Result<ScanReport, AppError> {
    let digest = image.digest.to_string();
    let (inventory, matches) = vulnerabilities::findings(cx, caller, &digest).await?;
    let harbor = &cx.options().harbor;
    let mut rating = match harbor.severities {
        Severities::Advisories => rating::by_advisories(&matches.findings),
        Severities::Policy => {
            let input = CheckInput { tag: id.full_tag(), ..CheckInput::default() };
            let checked = checks::check_image(cx, caller, &digest, &input, memory).await?;
            let verdict = checked.evaluations.into_iter().next();
            let verdict = verdict.ok_or_else(|| AppError::unexpected("a verdict"))?;
            let found = Arc::clone(&matches);
            crate::blocking(move || rating::by_verdict(&found.findings, &verdict.detail)).await?
        }
    };
    if harbor.hide_wont_fix {
        let stopped = (harbor.severities == Severities::Policy).then_some(SeverityRank::Critical);
        rating::hide_wont_fix(&mut rating, &matches.findings, stopped);
    }
    let gaps = not_checked(matches.problems.iter().chain(&inventory.sbom.problems));
    Ok(ScanReport { image: inventory.image, matches, not_checked: gaps, rating })
}

/// Why an image has no result and will get none.
fn failure(image: &Image) -> Option<String> {
    if image.analysis != AnalysisState::Failed || image.result.is_some() {
        return None;
    }
    let told = image.failure.as_ref().map_or("no reason was recorded", |failure| &failure.message);
    Some(format!("image analysis failed: {told}"))
}
