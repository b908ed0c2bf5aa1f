//! Package corrections.

use crate::apply::{Result, Work, reject};
use crate::row::checks as at;
use crate::row::{self, StateError, rows};
use crate::{approval, refresh};
use kedge_artifact::digest::Digest;
use kedge_model::approval::{HeldChange, Request};
use kedge_model::correction::{Answer, Change, Correction, Rule};
use kedge_model::limits::{CORRECTION_BYTES_MAX, CORRECTIONS_MAX, EXCEPTION_IMAGES_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::uuid;
use kedge_model::waiver::WaiverId;
use kedge_storage::kv::View;

rows! {
    Correction => Corrections, 1, "correction", [];
}

type Read<T> = std::result::Result<T, StateError>;

/// Returns an account's corrections in creation order, which is also the order in which they apply.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Correction>> {
    row::all(view, &at::corrections(account))
}

pub fn get(view: &dyn View, account: &AccountName, id: &str) -> Read<Option<Correction>> {
    let Some(number) = uuid::number(id) else { return Ok(None) };
    let found: Option<Correction> = row::get(view, at::correction(account, number))?;
    Ok(found.filter(|correction| correction.id().eq_ignore_ascii_case(id)))
}

/// Like [`get`], but also finds a new correction that awaits approval.
pub fn stored_or_requested(
    view: &dyn View,
    account: &AccountName,
    id: &str,
) -> Read<Option<Correction>> {
    let stored = get(view, account, id)?;
    if stored.is_some() || uuid::number(id).is_none() {
        return Ok(stored);
    }

    let request = approval::get(view, account, &WaiverId::Correction(id.to_ascii_lowercase()))?;
    let Some(Request { change: HeldChange::Correction(correction), .. }) = request else {
        return Ok(None);
    };
    Ok(Some(correction))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let (Change::Add { account, images, .. }
    | Change::Update { account, images, .. }
    | Change::Delete { account, images, .. }) = change;
    if images.len() > EXCEPTION_IMAGES_MAX {
        return reject(
            RejectionCode::Limit,
            message::too_many_affected_images(&EXCEPTION_IMAGES_MAX),
        );
    }
    let answer = match change {
        Change::Add { rule, .. } => {
            check_room(work, account)?;
            let (number, created_at) = (work.fresh(), work.at());
            put(work, account, rule, number, created_at)?
        }
        Change::Update { id, rule, .. } => {
            let Correction { number, created_at, .. } = existing(work, account, id)?;
            put(work, account, rule, number, created_at)?
        }
        Change::Delete { id, .. } => {
            let known = existing(work, account, id)?;
            approval::discard(work, account, &WaiverId::Correction(known.id()))?;
            row::delete(&mut work.txn, at::correction(account, known.number))?;
            Answer::Done
        }
    };
    images
        .iter()
        .try_for_each(|digest: &Digest| refresh::queue_reevaluation(work, account, digest))?;
    Ok(answer)
}

fn check_room(work: &Work<'_, '_>, account: &AccountName) -> Result<()> {
    if row::keys(&work.txn, &at::corrections(account), CORRECTIONS_MAX)?.len() < CORRECTIONS_MAX {
        return Ok(());
    }
    reject(RejectionCode::Limit, message::too_many_corrections(&CORRECTIONS_MAX))
}

fn existing(work: &Work<'_, '_>, account: &AccountName, id: &str) -> Result<Correction> {
    match stored_or_requested(&work.txn, account, id)? {
        Some(correction) => Ok(correction),
        None => reject(RejectionCode::CorrectionNotFound, message::correction_not_found()),
    }
}

fn put(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    rule: &Rule,
    number: u64,
    created_at: kedge_artifact::time::Timestamp,
) -> Result<Answer> {
    if rule.bytes() > CORRECTION_BYTES_MAX {
        let most = CORRECTION_BYTES_MAX;
        return reject(RejectionCode::Limit, message::correction_too_large(&most));
    }
    let author = match &work.entry.caller {
        Caller::User { user, .. } => user.clone(),
        Caller::Node(_) => String::new(),
    };
    let correction = Correction {
        account: account.clone(),
        number,
        rule: rule.clone(),
        author,
        created_at,
        last_updated: work.at(),
    };

    let known = get(&work.txn, account, &correction.id())?;
    if approval::is_required(work, account)? && known.is_none_or(|known| known.rule != *rule) {
        approval::hold(work, account, HeldChange::Correction(correction.clone()))?;
    } else {
        store(work, &correction)?;
    }
    Ok(Answer::Correction(Box::new(correction)))
}

pub(crate) fn store(work: &mut Work<'_, '_>, correction: &Correction) -> Result<()> {
    let account = &correction.account;
    if get(&work.txn, account, &correction.id())?.is_none() {
        check_room(work, account)?;
    }

    approval::discard(work, account, &WaiverId::Correction(correction.id()))?;
    Ok(row::put(&mut work.txn, at::correction(account, correction.number), correction)?)
}
