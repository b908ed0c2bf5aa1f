//! Selects the verdicts that a history keeps: the first, the newest, those that admitted a workload,
//! and as many changes of the action as fit.

use super::Read;
use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Evaluation;
use kedge_model::limits::{
    EVALUATIONS_ADMITTED_MAX, EVALUATIONS_KEPT_MAX, EVALUATIONS_RECENT_MIN, IMAGE_TAGS_MAX,
};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_model::{message, refresh};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

pub struct HistoryEntry {
    key: Vec<u8>,
    pub evaluation: Evaluation,
    /// When the verdict first admitted a workload.
    pub admitted_at: Option<Timestamp>,
}

fn mark_of(key: &[u8]) -> Vec<u8> {
    [&[Keyspace::AdmittedVerdicts as u8], &key[1..]].concat()
}

fn entries(view: &dyn View, prefix: Key) -> Read<Vec<HistoryEntry>> {
    let entry = |(key, evaluation): (Vec<u8>, Evaluation)| {
        let mark = view.get(&mark_of(&key))?.and_then(|bytes| bytes[..].try_into().ok());
        Ok(HistoryEntry {
            key,
            evaluation,
            admitted_at: mark.map(i64::from_be_bytes).map(Timestamp),
        })
    };
    row::page(view, prefix, None, usize::MAX)?.into_iter().map(entry).collect()
}

/// Returns the history of a verdict's image, tag and policy, newest first.
pub fn history_of(view: &dyn View, verdict: &Evaluation) -> Read<Vec<HistoryEntry>> {
    let Evaluation { account, digest, tag, policy, .. } = verdict;
    entries(view, at::evaluations(account, digest, tag, policy))
}

/// Returns the names under which an image has admitted a workload.
pub fn admitted_names(view: &dyn View, account: &AccountName, image: &Digest) -> Read<Vec<String>> {
    let history = entries(view, at::evaluations_of(account, image))?;
    let admitted = history.into_iter().filter(|entry| entry.admitted_at.is_some());

    Ok(admitted.map(|entry| entry.evaluation.tag).collect())
}

/// Returns the newest entry that has the verdict's outcome.
pub fn entry_of(view: &dyn View, verdict: &Evaluation) -> Read<Option<HistoryEntry>> {
    Ok(history_of(view, verdict)?.into_iter().find(|it| it.evaluation.has_same_outcome(verdict)))
}

pub(crate) fn mark_admitted(work: &mut Work<'_, '_>, verdicts: &[Evaluation]) -> Result<()> {
    if verdicts.len() > IMAGE_TAGS_MAX {
        return reject(RejectionCode::Limit, message::evaluation_batch_too_large(&IMAGE_TAGS_MAX));
    }
    for verdict in verdicts {
        if let Some(entry) = entry_of(&work.txn, verdict)?.filter(|it| it.admitted_at.is_none()) {
            let now = work.at().0.to_be_bytes().to_vec();
            work.txn.put(mark_of(&entry.key), now).map_err(StateError::from)?;
        }
    }
    Ok(())
}

/// Deletes a verdict and its mark.
pub(crate) fn delete(work: &mut Work<'_, '_>, key: Vec<u8>) -> Read<()> {
    // A delete is part of the state digest even if the key is missing.
    if work.knows(refresh::LEVEL) {
        work.txn.delete(mark_of(&key))?;
    }
    Ok(work.txn.delete(key)?)
}

/// Enforces the limits after a verdict was added.
pub(super) fn prune(work: &mut Work<'_, '_>, prefix: &Key) -> Read<()> {
    let keys = row::keys(&work.txn, prefix, EVALUATIONS_KEPT_MAX * 2)?;
    if keys.len() <= EVALUATIONS_KEPT_MAX || !work.knows(refresh::LEVEL) {
        return keys.into_iter().skip(EVALUATIONS_KEPT_MAX).try_for_each(|key| delete(work, key));
    }
    let mut entries = entries(&work.txn, prefix.clone())?;
    while let Some(index) = surplus(&entries) {
        delete(work, entries.remove(index).key)?;
    }
    Ok(())
}

/// Returns the index of the entry to delete next. `entries` is ordered newest first.
fn surplus(entries: &[HistoryEntry]) -> Option<usize> {
    let (admitted, others): (Vec<usize>, Vec<usize>) =
        (0..entries.len()).partition(|index| entries[*index].admitted_at.is_some());
    if admitted.len() > EVALUATIONS_ADMITTED_MAX {
        // The first admission stays.
        return Some(admitted[admitted.len() - 2]);
    }
    if others.len() <= EVALUATIONS_KEPT_MAX {
        return None;
    }
    let middle = EVALUATIONS_RECENT_MIN..entries.len() - 1;
    let action = |index: usize| entries[index].evaluation.action;
    let candidates = others.into_iter().filter(|index| middle.contains(index));
    candidates.max_by_key(|index| (action(*index) == action(index + 1), *index))
}
