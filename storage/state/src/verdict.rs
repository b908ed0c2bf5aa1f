//! The status of stored verdicts.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at, rows};
use crate::{alert, evaluation, job, source};
use kedge_artifact::digest::Digest;
use kedge_model::asset::StoredAsset;
use kedge_model::evaluation::Evaluation;
use kedge_model::event::Event;
use kedge_model::image::Image;
use kedge_model::limits::{IMAGE_TAGS_MAX, PAGE_ROWS_MAX};
use kedge_model::message;
use kedge_model::refresh::VerdictUpdate;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_model::verdict::{Answer, Change, LEVEL, VerdictStatus};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    VerdictStatus => VerdictStatuses, 1, "verdict status", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn of_asset(account: &AccountName, asset: &Digest) -> Key {
    Key::new(Keyspace::VerdictStatuses).text(&account.0).fixed(asset.as_bytes())
}

fn key(account: &AccountName, asset: &Digest, policy: &str, name: &str) -> Key {
    of_asset(account, asset).text(policy).text(name)
}

pub fn status(
    view: &dyn View,
    account: &AccountName,
    asset: &Digest,
    policy: &str,
    name: &str,
) -> Read<Option<VerdictStatus>> {
    row::get(view, key(account, asset, policy, name))
}

/// Returns the statuses of an asset under a policy, sorted by name.
pub fn statuses(
    view: &dyn View,
    account: &AccountName,
    asset: &Digest,
    policy: &str,
) -> Read<Vec<VerdictStatus>> {
    row::all(view, &of_asset(account, asset).text(policy))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Store { verdicts, job } => {
            let held = job.map(|(id, epoch)| job::still_held(work, id, epoch)).transpose()?;
            if verdicts.len() > IMAGE_TAGS_MAX {
                let text = message::evaluation_batch_too_large(&IMAGE_TAGS_MAX);
                return reject(RejectionCode::Limit, text);
            }

            for (update, status) in verdicts {
                store(work, update, status)?;
            }
            if let Some(held) = held {
                job::done(work, held)?;
            }
        }
        Change::StoreForSource { account, id, verdict } => {
            let (verdict, status) = &**verdict;
            if let Some(source) = source::evaluated(&work.txn, account, id, verdict)? {
                source::record_verdict(work, &source, verdict)?;
                source::raise_verdict_revision(work, account)?;

                let key = key(account, &source.digest(), &verdict.outcome.policy, &status.name);
                row::put(&mut work.txn, key, status)?;
            }
        }
    }
    Ok(Answer::Done)
}

/// Drops an update that a new analysis or another verdict has overtaken. If the stored verdict is
/// outdated after all, its status shows that.
fn store(work: &mut Work<'_, '_>, update: &VerdictUpdate, status: &VerdictStatus) -> Result<()> {
    let Evaluation { account, digest, tag, policy, .. } = &update.evaluation;

    let image = row::get::<Image>(&work.txn, at::image(account, digest))?;
    let latest = evaluation::latest(&work.txn, account, digest, tag, policy)?;
    if image.is_none_or(|image| image.analyzed_at != update.analyzed_at)
        || latest.as_ref().map(|latest| latest.at) != update.replaces
    {
        return Ok(());
    }

    match latest.filter(|latest| latest.has_same_outcome(&update.evaluation)) {
        Some(latest) => {
            work.announce(Event::ImageChanged { account: account.clone(), digest: *digest });
            put_for_alerts(work, &latest, status)?;

            // The policy may have been activated, or the tag may have returned to this image.
            alert::on_evaluation(work, &latest)?;
        }
        None => drop(evaluation::record_with_status(work, &update.evaluation, Some(status))?),
    }
    Ok(row::put(&mut work.txn, key(account, digest, policy, tag), status)?)
}

/// Stores a status before the alerts are updated, so that an alert that closes can mention its gaps.
pub(crate) fn put_for_alerts(
    work: &mut Work<'_, '_>,
    verdict: &Evaluation,
    status: &VerdictStatus,
) -> Read<()> {
    let Evaluation { account, digest, tag, policy, .. } = verdict;
    if work.knows(kedge_model::alert::INCOMPLETE_LEVEL) {
        row::put(&mut work.txn, key(account, digest, policy, tag), status)?;
    }
    Ok(())
}

/// Deletes the status that a new history entry replaces.
pub(crate) fn forget(work: &mut Work<'_, '_>, verdict: &Evaluation) -> Read<()> {
    let Evaluation { account, digest, tag, policy, .. } = verdict;
    // A delete is part of the state digest even if the key is missing.
    if work.knows(LEVEL) {
        row::delete(&mut work.txn, key(account, digest, policy, tag))?;
    }
    Ok(())
}

pub(crate) fn forget_asset(work: &mut Work<'_, '_>, asset: &dyn StoredAsset) -> Read<()> {
    let prefix = of_asset(asset.account(), &asset.digest());
    loop {
        let keys = row::keys(&work.txn, &prefix, PAGE_ROWS_MAX)?;
        if keys.is_empty() {
            return Ok(());
        }
        for key in keys {
            work.txn.delete(key)?;
        }
    }
}
