//! Records the image of each repository that was last admitted to a namespace, without delaying the
//! response. That image is in use, even if no agent reports it.

use crate::Context;
use crate::error::AppError;
use crate::limits::DECISIONS_WAITING_MAX;
use kedge_actors::checks::names::Name;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::{HOUR_MS, Timestamp};
use kedge_model::limits::BUILDS_MARKED_MAX;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::usage::{Change, LEVEL, LastAdmission};
use kedge_state::{usage, version};
use parking_lot::Mutex;
use std::collections::HashMap;

#[derive(Default)]
pub(super) struct LastAdmittedQueue(Mutex<HashMap<(AccountName, Digest), LastAdmission>>);

impl LastAdmittedQueue {
    /// `images` has the name and digest of each image of a workload.
    pub(super) fn push<'a>(
        &self,
        account: &AccountName,
        webhook: &str,
        namespace: &str,
        images: impl Iterator<Item = &'a (String, Digest)>,
        at: Timestamp,
    ) {
        let mut counts: HashMap<String, usize> = HashMap::new();
        let mut pending = self.0.lock();

        for (tag, image) in images {
            // The names of pods and jobs change with each rollout, so the repository stands for the workload.
            let repository = Name::of_full_tag(tag).full_repository();
            let count = counts.entry(repository.clone()).or_default();
            let slot = slot(webhook, namespace, &repository, *count);
            *count += 1;

            if pending.len() >= DECISIONS_WAITING_MAX {
                tracing::warn!(tag, "admitted image not marked as in use: queue is full");
                return;
            }
            pending.insert((account.clone(), slot), LastAdmission { slot, image: *image, at });
        }
    }
}

/// `position` counts the workload's earlier images from the same repository. The result is stored.
fn slot(webhook: &str, namespace: &str, repository: &str, position: usize) -> Digest {
    let suffix = if position == 0 { String::new() } else { format!("\0{position}") };
    Digest::of(format!("{webhook}\0{namespace}\0{repository}{suffix}").as_bytes())
}

/// Admissions stay in the queue until they are stored.
pub(super) async fn flush(cx: &Context) -> Result<(), AppError> {
    let queue = &cx.runtime.admission.last_admitted.0;
    let pending = queue.lock().clone();

    let mut changed: HashMap<&AccountName, Vec<LastAdmission>> = HashMap::new();
    for ((account, slot), new) in &pending {
        let is_recorded = |known: LastAdmission| {
            known.image == new.image && (new.at.0 - known.at.0).abs() < HOUR_MS
        };
        if !cx.handle().read(|view| usage::admission(view, account, slot))?.is_some_and(is_recorded)
        {
            changed.entry(account).or_default().push(*new);
        }
    }

    for (account, admissions) in changed {
        record(cx, account, &admissions).await?;
    }
    queue.lock().retain(|key, admission| pending.get(key) != Some(admission));
    Ok(())
}

async fn record(
    cx: &Context,
    account: &AccountName,
    admissions: &[LastAdmission],
) -> Result<(), AppError> {
    if cx.handle().read(version::level)? < LEVEL {
        return Ok(());
    }

    for batch in admissions.chunks(BUILDS_MARKED_MAX) {
        let change =
            Change::RecordAdmissions { account: account.clone(), admissions: batch.to_vec() };
        let proposal = cx.handle().propose(Caller::Node(cx.system().node()), change.into());

        match proposal.await.map_err(AppError::from) {
            // The account has been deleted.
            Ok(_) | Err(AppError::Rejected(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
