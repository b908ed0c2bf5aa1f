//! Keeps the replicated marks equal to the assets in use.

use super::{AssetsInUse, exposure, recent_since};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::digest::Digest;
use kedge_model::evaluation::Evaluation;
use kedge_model::limits::BUILDS_MARKED_MAX;
use kedge_model::tokens::AccountName;
use kedge_model::usage::{Change, LEVEL, UseMark};
use kedge_state::row::StateError;
use kedge_state::{alert, usage, version};
use kedge_storage::kv::View;
use std::collections::{BTreeSet, HashMap};

/// Returns the number of changed marks.
pub(crate) async fn update_marks(shared: &Shared, account: &AccountName) -> Result<u64, Fault> {
    if shared.handle.read(version::level)? < LEVEL {
        return Ok(0);
    }

    // Read the marks first, so that none is removed which another node has added from later evidence.
    let handle = shared.handle.clone();
    let owner = account.clone();
    let stored = blocking(move || Ok(handle.read(|view| usage::marks(view, &owner)))).await??;
    let in_use = AssetsInUse::read(shared, account).await?;
    let (changed, unused) = differences(stored, &in_use);

    // Add before removing, so that a rollout never leaves a workload without an image in use.
    store(shared, account, &changed).await?;
    for assets in unused.chunks(BUILDS_MARKED_MAX) {
        let change = Change::Unmark { account: account.clone(), assets: assets.to_vec() };
        shared.propose(change.into()).await?;
    }

    exposure::update_marks(shared, account, &in_use).await?;
    forget_old_admissions(shared, account).await?;
    Ok((changed.len() + unused.len()) as u64)
}

/// Marks the images in use whose alerts these passing verdicts of newer images would close. [`update_marks`]
/// can be a minute behind the reports, and the alert would be announced as fixed in that time. All verdicts
/// belong to one account.
pub(crate) async fn mark_replaced_images(
    shared: &Shared,
    passing: &[&Evaluation],
) -> Result<(), Fault> {
    let Some(Evaluation { account, .. }) = passing.first() else { return Ok(()) };

    let unmarked = shared.handle.read(|view| unmarked_predecessors(view, passing))?;
    if unmarked.is_empty() || shared.handle.read(version::level)? < LEVEL {
        return Ok(());
    }

    let in_use = AssetsInUse::read(shared, account).await?;
    let mark = |asset| Some(UseMark { asset, reason: in_use.reason(&asset)?.clone() });
    let marks: Vec<UseMark> = unmarked.into_iter().filter_map(mark).collect();
    store(shared, account, &marks).await
}

fn unmarked_predecessors(
    view: &dyn View,
    passing: &[&Evaluation],
) -> Result<BTreeSet<Digest>, StateError> {
    let mut unmarked = BTreeSet::new();
    for Evaluation { account, digest, tag, policy, .. } in passing {
        if let Some(alert) = alert::of_tag(view, account, tag, policy)?
            && alert.digest != *digest
            && usage::reason(view, account, &alert.digest)?.is_none()
        {
            unmarked.insert(alert.digest);
        }
    }
    Ok(unmarked)
}

async fn store(shared: &Shared, account: &AccountName, marks: &[UseMark]) -> Result<(), Fault> {
    for batch in marks.chunks(BUILDS_MARKED_MAX) {
        let change = Change::Mark { account: account.clone(), marks: batch.to_vec() };
        shared.propose(change.into()).await?;
    }
    Ok(())
}

/// Returns the marks to store, and the assets that are no longer in use.
fn differences(stored: Vec<UseMark>, in_use: &AssetsInUse) -> (Vec<UseMark>, Vec<Digest>) {
    let mut stored: HashMap<_, _> =
        stored.into_iter().map(|mark| (mark.asset, mark.reason)).collect();

    let mut changed = Vec::new();
    for asset in in_use.assets() {
        let known = stored.remove(asset);
        let reason = in_use.reason(asset).filter(|reason| known.as_ref() != Some(reason));
        changed.extend(reason.map(|reason| UseMark { asset: *asset, reason: reason.clone() }));
    }

    if in_use.lost_report.is_some() {
        stored.clear();
    }
    (changed, stored.into_keys().collect())
}

async fn forget_old_admissions(shared: &Shared, account: &AccountName) -> Result<(), Fault> {
    let since = recent_since(shared)?;
    let mut old = shared.handle.read(|view| usage::admissions(view, account))?;
    old.retain(|admission| admission.at < since);

    for batch in old.chunks(BUILDS_MARKED_MAX) {
        let change =
            Change::ForgetAdmissions { account: account.clone(), admissions: batch.to_vec() };
        shared.propose(change.into()).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::usage::UseReason;

    #[test]
    fn no_mark_is_removed_while_a_report_is_lost() {
        let running = UseMark { asset: Digest::of(b"running"), reason: UseReason::Running };
        let pinned = UseMark { asset: Digest::of(b"pinned"), reason: UseReason::Pinned };
        let mut in_use = AssetsInUse::default();
        in_use.insert(pinned.asset, UseReason::Pinned);

        let complete = differences(vec![running.clone(), pinned.clone()], &in_use);
        assert_eq!(complete, (Vec::new(), vec![running.asset]));

        in_use.lost_report = Some(Fault::permanent("document_unreadable", 500, "lost"));
        assert_eq!(differences(vec![running], &in_use), (vec![pinned], Vec::new()));
    }
}
