//! Holds changes that could hide findings until a second user approves them.
//!
//! The command of each kind calls `hold` instead of storing its row, and responds as usual.

use crate::apply::{Result, Work, cut, reject};
use crate::event::{self, Draft};
use crate::row::{self, StateError, rows};
use crate::{correction, image, signature, tag, triage, vex};
use kedge_artifact::digest::Digest;
use kedge_model::approval::{Answer, Change, DeletedImages, HeldChange, LEVEL, Request, Settings};
use kedge_model::cluster::OWN_ANALYSIS_LEVEL;
use kedge_model::command::AddImage;
use kedge_model::event::EventLevel;
use kedge_model::image::{AnalysisResult, Image, Tag};
use kedge_model::limits::{
    APPROVAL_REQUESTS_MAX, DECISION_STEP_BYTES_MAX, DELETED_IMAGES_KEPT_MAX,
};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::waiver::WaiverId;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Request => ApprovalRequests, 1, "approval request", [Request::blobs];
    Settings => ApprovalSettings, 1, "approval settings", [];
    DeletedImages => DeletedImages, 1, "deleted images", [];
}

/// The first cluster version in which an import under a new tag needs approval too.
const REPOSITORY_LEVEL: u32 = 28;

type Read<T> = std::result::Result<T, StateError>;

fn of_account(keyspace: Keyspace, account: &AccountName) -> Key {
    Key::new(keyspace).text(&account.0)
}

fn key(account: &AccountName, waiver: &WaiverId) -> Key {
    of_account(Keyspace::ApprovalRequests, account).text(&waiver.to_string())
}

pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Request>> {
    row::all(view, &of_account(Keyspace::ApprovalRequests, account))
}

pub fn get(view: &dyn View, account: &AccountName, waiver: &WaiverId) -> Read<Option<Request>> {
    row::get(view, key(account, waiver))
}

/// Returns true if the account requires approval, except for uploaded VEX documents.
pub fn is_vex_exempt(view: &dyn View, account: &AccountName) -> Read<bool> {
    let settings: Option<Settings> =
        row::get(view, of_account(Keyspace::ApprovalSettings, account))?;
    let covers_vex = settings.unwrap_or_default().covers_vex;
    Ok(triage::settings(view, account)?.requires_approval && !covers_vex)
}

pub(crate) fn is_required(work: &Work<'_, '_>, account: &AccountName) -> Read<bool> {
    Ok(work.knows(LEVEL) && triage::settings(&work.txn, account)?.requires_approval)
}

pub(crate) fn end_vex_exemption(work: &mut Work<'_, '_>, account: &AccountName) -> Read<()> {
    let settings = Settings { covers_vex: true };
    row::put(&mut work.txn, of_account(Keyspace::ApprovalSettings, account), &settings)
}

/// Stores a request. A repeated request keeps its first author, who must not become its approver.
pub(crate) fn hold(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    change: HeldChange,
) -> Result<()> {
    let waiver = change.waiver();
    match get(&work.txn, account, &waiver)? {
        Some(known) if known.change.has_same_content(&change) => return Ok(()),
        Some(_) => {}
        None => check_room(work, account)?,
    }

    let by = triage::author(work);
    let text = message::approval_requested(&waiver, &by);
    let request = Request { change, revision: work.fresh(), by, at: work.at() };
    row::put(&mut work.txn, key(account, &waiver), &request)?;
    announce(work, account, &waiver, "user.waiver.requested", text, "")
}

fn check_room(work: &Work<'_, '_>, account: &AccountName) -> Result<()> {
    let all = of_account(Keyspace::ApprovalRequests, account);
    if row::keys(&work.txn, &all, APPROVAL_REQUESTS_MAX)?.len() < APPROVAL_REQUESTS_MAX {
        return Ok(());
    }
    reject(RejectionCode::Limit, message::too_many_approval_requests(&APPROVAL_REQUESTS_MAX))
}

/// Deletes a waiver's request, and returns true if it had one. Otherwise nothing is written, as older
/// cluster versions require.
pub(crate) fn discard(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    waiver: &WaiverId,
) -> Read<bool> {
    let exists = work.knows(LEVEL) && get(&work.txn, account, waiver)?.is_some();
    if exists {
        row::delete(&mut work.txn, key(account, waiver))?;
    }
    Ok(exists)
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Review { account, waiver, revision, is_approved, comment } => {
            triage::check_text("comment", comment)?;
            let request = existing(work, account, waiver)?;
            if request.revision != *revision {
                let text = message::approval_request_changed(waiver);
                return reject(RejectionCode::VersionConflict, text);
            }

            discard(work, account, waiver)?;
            let by = triage::author(work);
            if *is_approved {
                approve(work, account, request)?;
                let text = message::approval_granted(waiver, &by);
                announce(work, account, waiver, "user.waiver.approved", text, comment)?;
            } else {
                let text = message::approval_refused(waiver, &by);
                announce(work, account, waiver, "user.waiver.rejected", text, comment)?;
            }
        }
        Change::Withdraw { account, waiver } => {
            work.allow(account, existing(work, account, waiver)?.change.permission())?;
            discard(work, account, waiver)?;
        }
        Change::EndVexExemption { account } => {
            triage::check_account(work, account)?;
            end_vex_exemption(work, account)?;
        }
    }
    Ok(Answer::Done)
}

fn existing(work: &Work<'_, '_>, account: &AccountName, waiver: &WaiverId) -> Result<Request> {
    match get(&work.txn, account, waiver)? {
        Some(request) => Ok(request),
        None => reject(RejectionCode::WaiverNotFound, message::approval_request_not_found(waiver)),
    }
}

fn approve(work: &mut Work<'_, '_>, account: &AccountName, request: Request) -> Result<()> {
    if request.by == triage::author(work) {
        let text = message::approval_own_request(&request.change.waiver());
        return reject(RejectionCode::OwnRequest, text);
    }

    match request.change {
        HeldChange::Vex(document) => vex::store(work, &document),
        HeldChange::Correction(correction) => correction::store(work, &correction),
        HeldChange::Signer(signer, kinds) => {
            signature::store_signer(work, account, &signer, kinds.as_ref())
        }
        HeldChange::Sbom(digest, result) => image::replace_result(work, account, &digest, &result),
    }
}

fn announce(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    waiver: &WaiverId,
    kind: &'static str,
    message: Message,
    comment: &str,
) -> Result<()> {
    let comment = Some(cut(comment, DECISION_STEP_BYTES_MAX)).filter(|it| !it.is_empty());
    let draft = Draft {
        kind,
        level: EventLevel::Info,
        resource: ("waiver", &waiver.to_string()),
        message,
        details: comment.map(|comment| ("comment".to_owned(), comment)).into_iter().collect(),
        service: "policy_engine",
    };
    event::record_for(work, account, draft)
}

fn short(digest: &Digest) -> [u8; 8] {
    *digest.as_bytes().first_chunk().expect("a digest has 32 bytes")
}

fn deleted_images(view: &dyn View, account: &AccountName) -> Read<DeletedImages> {
    Ok(row::get(view, of_account(Keyspace::DeletedImages, account))?.unwrap_or_default())
}

/// Returns true for the result of a re-analysis, which a node stores with the command for imports.
pub(crate) fn is_own_analysis(work: &Work<'_, '_>, result: &AnalysisResult) -> bool {
    work.level >= OWN_ANALYSIS_LEVEL
        && matches!(work.entry.caller, Caller::Node(_))
        && !result.is_imported()
}

/// Returns true if an import would replace a node's analysis, or one that a user has deleted.
pub(crate) fn protects_analysis(work: &Work<'_, '_>, image: &Image) -> Read<bool> {
    if !is_required(work, &image.account)? {
        return Ok(false);
    }

    match &image.result {
        Some(result) => Ok(!result.is_imported()),
        None => Ok(deleted_images(&work.txn, &image.account)?.0.contains(&short(&image.digest))),
    }
}

/// Returns true if an import would give a repository that nodes analyze an image that no node has seen. Such
/// an import can name any digest.
pub(crate) fn protects_tag(work: &Work<'_, '_>, image: &Image, command: &AddImage) -> Read<bool> {
    let AddImage { account, registry, repository, tag: name, .. } = command;
    if image.result.is_some() || !is_required(work, account)? {
        return Ok(false);
    }

    let mut history = tag::tag(&work.txn, account, registry, repository, name)?
        .map(|it| it.history)
        .unwrap_or_default();

    // Under any tag, a new build supersedes the others of its repository, and closes their findings.
    if work.knows(REPOSITORY_LEVEL) {
        let tags =
            row::all::<Tag>(&work.txn, &row::at::repository_tags(account, registry, repository))?;
        history.extend(tags.into_iter().flat_map(|tag| tag.history));
    }

    let digests: std::collections::BTreeSet<Digest> = history.into_iter().map(|it| it.0).collect();
    for digest in digests {
        let result = image::brief(&work.txn, account, &digest)?.and_then(|image| image.result);
        if result.is_some_and(|result| !result.is_imported()) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(crate) fn forget_image(work: &mut Work<'_, '_>, image: &Image) -> Read<()> {
    let account = &image.account;
    discard(work, account, &WaiverId::Sbom(image.digest))?;

    let is_by_user = matches!(work.entry.caller, Caller::User { .. });
    if !(is_by_user && protects_analysis(work, image)?) {
        return Ok(());
    }

    let DeletedImages(mut images) = deleted_images(&work.txn, account)?;
    images.retain(|known| *known != short(&image.digest));
    images.push(short(&image.digest));
    images.drain(..images.len().saturating_sub(DELETED_IMAGES_KEPT_MAX));
    row::put(&mut work.txn, of_account(Keyspace::DeletedImages, account), &DeletedImages(images))
}
