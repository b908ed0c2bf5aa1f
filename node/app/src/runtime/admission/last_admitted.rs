//! Records the image of each repository that was last admitted to a namespace, without delaying the
//! response. That image is in use, even if no agent reports it.
//!
//! A review can admit an image without resolving it, for example under a breakglass rule. Such a
//! reference is looked up among the stored images, and never in a registry.

use super::evaluate::ImageResult;
use crate::Context;
use crate::error::AppError;
use crate::limits::{
    DECISIONS_WAITING_MAX, UNKNOWN_ADMISSION_RETRY_MS_MAX, UNKNOWN_ADMISSION_WAIT_MS,
    UNKNOWN_ADMISSIONS_MAX,
};
use kedge_actors::checks::names::Name;
use kedge_actors::usage::AdmittedImage;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::{HOUR_MS, Timestamp};
use kedge_cluster::Handle;
use kedge_model::limits::BUILDS_MARKED_MAX;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::usage::{Change, LEVEL, LastAdmission};
use kedge_state::row::StateError;
use kedge_state::{usage, version};
use parking_lot::Mutex;
use std::collections::HashMap;

/// An account and a slot.
type SlotKey = (AccountName, Digest);

#[derive(Default)]
pub(super) struct LastAdmittedQueue(Mutex<HashMap<SlotKey, PendingAdmission>>);

#[derive(Clone, PartialEq, Eq)]
struct PendingAdmission {
    image: AdmittedImage,
    at: Timestamp,
    /// Set if the account did not have the image. A pipeline may add it after the deployment.
    retry_at: Option<Timestamp>,
}

/// Returns the image and its repository, or `None` for an invalid reference.
fn admitted_image(result: &ImageResult) -> Option<(AdmittedImage, String)> {
    if let Some((name, digest)) = &result.analyzed {
        return Some((AdmittedImage::Analyzed(*digest), Name::of_full_tag(name).full_repository()));
    }

    // An image ID names no repository, so no other image replaces it.
    if let Ok(id) = result.image.parse() {
        return Some((AdmittedImage::Id(id), result.image.clone()));
    }

    let mut reference: Reference = result.image.parse().ok()?;
    reference.digest = reference.digest.or(result.digest);

    let repository = reference.name();
    Some((AdmittedImage::Reference(reference), repository))
}

impl LastAdmittedQueue {
    /// `results` are those of a workload that was admitted.
    pub(super) fn push(
        &self,
        account: &AccountName,
        webhook: &str,
        namespace: &str,
        results: &[ImageResult],
        at: Timestamp,
    ) {
        let mut counts: HashMap<String, usize> = HashMap::new();
        let mut pending = self.0.lock();

        for (image, repository) in results.iter().filter_map(admitted_image) {
            // The names of pods and jobs change with each rollout, so the repository stands for the workload.
            let count = counts.entry(repository.clone()).or_default();
            let slot = slot(webhook, namespace, &repository, *count);
            *count += 1;

            if pending.len() >= DECISIONS_WAITING_MAX {
                tracing::warn!(repository, "admitted image not marked as in use: queue is full");
                return;
            }
            pending.insert((account.clone(), slot), PendingAdmission { image, at, retry_at: None });
        }
    }

    fn due(&self, now: Timestamp) -> Vec<(SlotKey, PendingAdmission)> {
        let pending = self.0.lock();
        let due = pending.iter().filter(|(_, it)| it.retry_at.is_none_or(|at| at <= now));

        due.map(|(key, admission)| (key.clone(), admission.clone())).collect()
    }

    /// Removes the recorded admissions, and schedules the next lookup of the others.
    fn complete(&self, lookups: Vec<Lookup>, now: Timestamp) {
        let mut pending = self.0.lock();

        for Lookup { key, mut admission, image } in lookups {
            // A later admission has taken the slot.
            if pending.get(&key) != Some(&admission) {
                continue;
            }
            pending.remove(&key);

            let age_ms = now.0 - admission.at.0;
            if image.is_some() || age_ms >= UNKNOWN_ADMISSION_WAIT_MS {
                continue;
            }
            if pending.len() >= UNKNOWN_ADMISSIONS_MAX {
                tracing::warn!(account = %key.0, "unknown admitted image dropped: queue is full");
                continue;
            }

            admission.retry_at = Some(now.plus_ms(age_ms.min(UNKNOWN_ADMISSION_RETRY_MS_MAX)));
            pending.insert(key, admission);
        }
    }
}

struct Lookup {
    key: SlotKey,
    admission: PendingAdmission,
    /// `None` if the account does not have the image.
    image: Option<Digest>,
}

/// `position` counts the workload's earlier images from the same repository. The result is stored.
fn slot(webhook: &str, namespace: &str, repository: &str, position: usize) -> Digest {
    let suffix = if position == 0 { String::new() } else { format!("\0{position}") };
    Digest::of(format!("{webhook}\0{namespace}\0{repository}{suffix}").as_bytes())
}

/// Admissions stay in the queue until they are stored.
pub(super) async fn flush(cx: &Context) -> Result<(), AppError> {
    let queue = &cx.runtime.admission.last_admitted;
    let due = queue.due(cx.now());
    if due.is_empty() {
        return Ok(());
    }
    let lookups = cx.read_blocking(move |handle| look_up(handle, due)).await?;

    let mut changed: HashMap<&AccountName, Vec<LastAdmission>> = HashMap::new();
    for Lookup { key: (account, slot), admission, image } in &lookups {
        let Some(image) = *image else { continue };
        let new = LastAdmission { slot: *slot, image, at: admission.at };

        let is_recorded = |known: LastAdmission| {
            known.image == new.image && (new.at.0 - known.at.0).abs() < HOUR_MS
        };
        if !cx.handle().read(|view| usage::admission(view, account, slot))?.is_some_and(is_recorded)
        {
            changed.entry(account).or_default().push(new);
        }
    }

    for (account, admissions) in changed {
        record(cx, account, &admissions).await?;
    }
    queue.complete(lookups, cx.now());
    Ok(())
}

fn look_up(
    handle: &Handle,
    admissions: Vec<(SlotKey, PendingAdmission)>,
) -> Result<Vec<Lookup>, StateError> {
    let mut lookups = Vec::new();
    for (key, admission) in admissions {
        let was_unknown = admission.retry_at.is_some();
        let image = handle.read(|view| admission.image.find(view, &key.0, was_unknown))?;
        lookups.push(Lookup { key, admission, image });
    }
    Ok(lookups)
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
