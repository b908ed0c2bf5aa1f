//! The archive: images out of the working set, and the rules that move them there.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::assets::images::{ImageView, read_digest};
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::ARCHIVED_AT_ONCE_MAX;
use kedge_actors::archives::PlannedTransition;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::archive::{Answer, ArchivedImage, Change, Moved, Rule, Terms};
use kedge_model::command::{Command, Response, entities};
use kedge_model::limits::ARCHIVE_IMAGES_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::row::StateError;
use kedge_state::{archive, image, tag};

/// How much is archived.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ArchiveSummary {
    /// Images.
    pub images: u64,
    /// Their tags.
    pub tags: u64,
    /// Bytes of their documents.
    pub bytes: u64,
    /// When the last one was archived.
    pub last_archived: Option<Timestamp>,
    /// Rules of the account.
    pub rules: u64,
    /// When the last one was made.
    pub last_rule: Option<Timestamp>,
}

/// What became of an image that was to be archived: why it was not, if so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Archiving {
    /// As it was asked for.
    pub digest: String,
    /// Why it stayed where it was.
    pub refusal: Option<String>,
}

fn archived_not_found() -> AppError {
    Rejection::new(RejectionCode::ArchivedNotFound, "archived image not found").into()
}

fn refusal(moved: Moved) -> Option<&'static str> {
    match moved {
        Moved::Done => None,
        Moved::NotFound => Some("image not found"),
        Moved::NotAnalyzed => Some("the image is not analyzed, so there is nothing to archive"),
        Moved::Busy => Some("the image is being analyzed; try again later"),
    }
}

/// Why an image that runs stays.
const RUNS: &str = "the image is running, and archived images are no longer checked";

/// How much is archived.
///
/// # Errors
/// 403.
pub(crate) async fn archive_summary(
    cx: &Context,
    caller: &Identity,
) -> Result<ArchiveSummary, AppError> {
    cx.allow(caller, Permission::ListArchives)?;
    let account = caller.account.clone();
    let count = move |handle: &Handle| {
        handle.read(|view| {
            let (images, rules) = (archive::list(view, &account)?, archive::rules(view, &account)?);
            Ok::<_, StateError>(ArchiveSummary {
                images: images.len() as u64,
                tags: images.iter().map(|it| it.image.tags.len() as u64).sum(),
                bytes: images.iter().map(|it| it.size_bytes).sum(),
                last_archived: images.iter().map(|it| it.archived_at).max(),
                rules: rules.len() as u64,
                last_rule: rules.iter().map(|it| it.created_at).max(),
            })
        })
    };
    cx.read_blocking(count).await
}

/// The archived images, those that were archived last first.
///
/// # Errors
/// 403.
pub(crate) async fn list_archived(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<ArchivedImage>, AppError> {
    cx.allow(caller, Permission::ListArchivedImages)?;
    let account = caller.account.clone();
    let read = move |handle: &Handle| handle.read(|view| archive::list(view, &account));
    let mut images = cx.read_blocking(read).await?;
    images.sort_by_key(|it| (std::cmp::Reverse(it.archived_at), it.image.digest));
    Ok(images)
}

/// An archived image with all its tags.
///
/// # Errors
/// 400, 403, 404.
pub(crate) fn get_archived(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<ArchivedImage, AppError> {
    cx.allow(caller, Permission::GetArchivedImage)?;
    archived(cx, caller, &read_digest(digest)?)
}

fn archived(cx: &Context, caller: &Identity, digest: &Digest) -> Result<ArchivedImage, AppError> {
    let found = cx.handle().read(|view| {
        let Some(mut archived) = archive::get(view, &caller.account, digest)? else {
            return Ok(None);
        };
        let older = tag::older_tags(view, &archived.image)?;
        archived.image.tags.extend(older);
        Ok::<_, StateError>(Some(archived))
    })?;
    found.ok_or_else(archived_not_found)
}

/// Archives images one by one: they leave lists, searches and checks, and can be had back. One that
/// runs stays. Answers for each.
///
/// # Errors
/// 400 for too many, 403, or when it cannot be read what runs.
pub(crate) async fn archive_images(
    cx: &Context,
    caller: &Identity,
    texts: &[String],
) -> Result<Vec<Archiving>, AppError> {
    cx.allow(caller, Permission::CreateArchivedImage)?;
    if texts.len() > ARCHIVED_AT_ONCE_MAX {
        return Err(AppError::invalid(format!(
            "too many images in one request (limit: {ARCHIVED_AT_ONCE_MAX})"
        )));
    }
    let (account, archives) = (&caller.account, cx.system().archives());
    let running = archives.running(account).await?;
    let mut results = Vec::with_capacity(texts.len());
    let mut wanted: Vec<(usize, Digest)> = Vec::new();
    for (at, text) in texts.iter().enumerate() {
        let refusal = match text.parse::<Digest>() {
            Err(error) => Some(error.to_string()),
            Ok(digest) => {
                let image = cx.handle().read(|view| image::get(view, account, &digest))?;
                let runs = image.is_some_and(|image| running.has(&image));
                if !runs {
                    wanted.push((at, digest));
                }
                runs.then(|| RUNS.to_owned())
            }
        };
        results.push(Archiving { digest: text.clone(), refusal });
    }
    for wanted in wanted.chunks(ARCHIVE_IMAGES_MAX) {
        let digests: Vec<Digest> = wanted.iter().map(|(_, digest)| *digest).collect();
        let images = archives.with_sizes(account, &digests)?;
        let change = Change::Archive { account: account.clone(), images, rule: None };
        let Answer::Moved(moved) = change_archive(cx, caller, change).await? else {
            return Err(AppError::unexpected("archived images"));
        };
        for ((at, _), moved) in wanted.iter().zip(moved) {
            results[*at].refusal = refusal(moved).map(str::to_owned);
        }
    }
    Ok(results)
}

/// Has an archived image back as it was, with its tags; findings and verdicts are those of today.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn restore_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<ImageView, AppError> {
    cx.allow(caller, Permission::CreateImage)?;
    let (account, digest) = (caller.account.clone(), read_digest(digest)?);
    match change_archive(cx, caller, Change::Restore { account, digest }).await? {
        Answer::Image(image) => Ok(ImageView::whole(*image)),
        Answer::Moved(_) | Answer::Rule(_) | Answer::Done => Err(AppError::unexpected("an image")),
    }
}

/// Deletes an archived image for good; with `force` also one that runs.
///
/// # Errors
/// 400, also when it runs, 403, 404.
pub(crate) async fn delete_archived(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    force: bool,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteArchivedImage)?;
    let (account, digest) = (caller.account.clone(), read_digest(digest)?);
    let archived = archived(cx, caller, &digest)?;
    if !force && cx.system().archives().running(&account).await?.has(&archived.image) {
        let text = "the image is running; restore it, or delete it with force";
        return Err(AppError::refused(400, "image_running", text));
    }
    let change = Change::Delete { account, digests: vec![digest], rule: None };
    match change_archive(cx, caller, change).await? {
        Answer::Moved(moved) if moved == [Moved::Done] => Ok(()),
        Answer::Moved(_) => Err(archived_not_found()),
        Answer::Image(_) | Answer::Rule(_) | Answer::Done => {
            Err(AppError::unexpected("a deletion"))
        }
    }
}

/// The archive rules of the account; with `everywhere` also those for all accounts.
///
/// # Errors
/// 403.
pub(crate) fn list_archive_rules(
    cx: &Context,
    caller: &Identity,
    everywhere: bool,
) -> Result<Vec<Rule>, AppError> {
    cx.allow(caller, Permission::ListArchiveRules)?;
    let mut rules = cx.system().archives().rules(&caller.account)?;
    rules.retain(|rule| everywhere || !rule.terms.is_global);
    rules.sort_by_key(|rule| rule.created_at);
    Ok(rules)
}

/// An archive rule.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_archive_rule(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Rule, AppError> {
    cx.allow(caller, Permission::GetArchiveRule)?;
    let rules = cx.system().archives().rules(&caller.account)?;
    rules.into_iter().find(|rule| rule.id == id).ok_or_else(|| {
        Rejection::new(RejectionCode::ArchiveRuleNotFound, "archive rule not found").into()
    })
}

/// Adds an archive rule. It is applied within the hour.
///
/// # Errors
/// 400 for a rule that makes no sense, 403.
pub(crate) async fn add_archive_rule(
    cx: &Context,
    caller: &Identity,
    terms: Terms,
) -> Result<Rule, AppError> {
    cx.allow(caller, Permission::CreateArchiveRule)?;
    if terms.is_global {
        cx.allow_system(caller, Permission::CreateArchiveRule)?;
    }
    let change = Change::AddRule { account: caller.account.clone(), terms: Box::new(terms) };
    match change_archive(cx, caller, change).await? {
        Answer::Rule(rule) => Ok(*rule),
        Answer::Image(_) | Answer::Moved(_) | Answer::Done => Err(AppError::unexpected("a rule")),
    }
}

/// Deletes an archive rule. What it archived stays so.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_archive_rule(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteArchiveRule)?;
    let rules = cx.handle().read(|view| kedge_state::archive::rules(view, &caller.account))?;
    if rules.iter().any(|rule| rule.id == id && rule.terms.is_global) {
        cx.allow_system(caller, Permission::DeleteArchiveRule)?;
    }
    let change = Change::DeleteRule { account: caller.account.clone(), id: id.to_owned() };
    change_archive(cx, caller, change).await.map(drop)
}

/// What archive rules would move now: those that hold, or one that is not stored.
///
/// # Errors
/// 403, or when it cannot be read what runs.
pub(crate) async fn preview_archive(
    cx: &Context,
    caller: &Identity,
    terms: Option<Terms>,
) -> Result<Vec<PlannedTransition>, AppError> {
    cx.allow(caller, Permission::ListArchiveRules)?;
    Ok(cx.system().archives().preview(&caller.account, terms).await?)
}

async fn change_archive(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Answer, AppError> {
    let command = Command::Entity(Box::new(entities::Change::Archive(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let entities::Answer::Archive(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("an archive result"))
}
