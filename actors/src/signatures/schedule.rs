//! Repeats lookups in the background, and verifies stored attachments after a change of signers.
//!
//! The leader reads an account's images once every `SIGNATURE_PLAN_MS`, and keeps those that become
//! due before the next time. In between, it follows the events of changed images.

use super::lookup::{LookupOptions, main_registry};
use super::{Signatures, key};
use crate::limits::{
    IMAGES_AT_A_TIME, SIGNATURE_LOOKUPS_MAX, SIGNATURE_PLAN_MS, SIGNATURE_TASK_INTERVAL,
    SIGNATURE_TASK_LOOKUPS_MAX,
};
use crate::notifications::running::Running;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use futures::future::join_all;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::{HOUR_MS, MINUTE_MS, Timestamp};
use kedge_model::event::Event;
use kedge_model::image::Image;
use kedge_model::signature::Lookup;
use kedge_model::tokens::AccountName;
use kedge_state::listing::{ListedImage, with_current_tags};
use kedge_state::row::StateError;
use kedge_state::{account, image, signature};
use kedge_storage::kv::View;
use std::collections::{BTreeSet, HashMap, HashSet};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::time::Instant;

/// An account's state between runs.
#[derive(Default)]
pub(crate) struct Schedule {
    events: Option<Receiver<Event>>,
    plan: Option<Plan>,
}

/// The upcoming work for one account.
struct Plan {
    account: AccountName,
    trust_id: Digest,
    has_signers: bool,
    valid_until: Timestamp,
    running: Running,
    /// Images that must be planned again.
    changed: HashSet<Digest>,
    /// Images whose stored verification is for other signers or another trusted root.
    outdated: BTreeSet<Digest>,
    lookups: HashMap<Digest, PlannedLookup>,
}

/// Sorts by priority.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PlannedLookup {
    usage: Usage,
    interval_ms: i64,
    due: Timestamp,
    digest: Digest,
    registry: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Usage {
    Running,
    Tagged,
    Superseded,
}

/// Returns the time between lookups. It starts short and doubles, because it equals the time since
/// the image was added.
fn interval_ms(usage: Usage, age_ms: i64) -> i64 {
    let longest = match usage {
        Usage::Running => HOUR_MS,
        Usage::Tagged => 24 * HOUR_MS,
        Usage::Superseded => 7 * 24 * HOUR_MS,
    };
    age_ms.clamp(MINUTE_MS, longest)
}

type ImageRows = Vec<(ListedImage, Option<Lookup>)>;

fn with_lookups(view: &dyn View, images: Vec<Image>) -> Result<ImageRows, StateError> {
    let with_lookup = |it: ListedImage| {
        signature::lookup(view, &it.image.account, &it.image.digest).map(|lookup| (it, lookup))
    };
    with_current_tags(view, images)?.into_iter().map(with_lookup).collect()
}

impl Schedule {
    fn follow_events(&mut self) {
        while let Some(events) = &mut self.events {
            match events.try_recv() {
                Ok(Event::ImageChanged { account, digest }) => {
                    if let Some(plan) = self.plan.as_mut().filter(|plan| plan.account == account) {
                        plan.changed.insert(digest);
                    }
                }
                // The next plan includes the images of missed events.
                Ok(_) | Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }
}

impl Signatures {
    /// Returns the accounts that have or had trusted signers.
    pub(crate) fn accounts(&self) -> Result<Vec<AccountName>, Fault> {
        let handle = &self.shared.handle;
        let mut accounts = Vec::new();
        for account in handle.read(account::list)? {
            if handle.read(|view| signature::signer_set(view, &account.name))?.changed_at.is_some()
            {
                accounts.push(account.name);
            }
        }
        Ok(accounts)
    }

    /// Does an account's work that is due, and returns the number of images processed.
    pub(crate) async fn run_schedule(
        &self,
        account: &AccountName,
        schedule: &mut Schedule,
    ) -> Result<u64, Fault> {
        schedule.events.get_or_insert_with(|| self.shared.handle.events());
        schedule.follow_events();

        let mut plan = self.update_plan(account, schedule.plan.take()).await?;
        let verified_count = self.verify_outdated(&mut plan).await?;
        let lookup_count = self.look_up_due(&mut plan).await?;

        schedule.plan = Some(plan);
        Ok(verified_count + lookup_count)
    }

    async fn update_plan(&self, account: &AccountName, known: Option<Plan>) -> Result<Plan, Fault> {
        let (trust, now) = (self.trust_inputs(account).await?, self.shared.now());
        let is_valid =
            |it: &Plan| it.trust_id == trust.id && (now < it.valid_until || !it.has_signers);
        if let Some(mut plan) = known.filter(is_valid) {
            for digest in std::mem::take(&mut plan.changed) {
                plan.lookups.remove(&digest);
                let images = self.images(account, [digest])?;
                let rows = self.shared.handle.read(|view| with_lookups(view, images))?;
                self.add_to_plan(&mut plan, rows).await;
            }
            return Ok(plan);
        }
        let mut plan = Plan {
            account: account.clone(),
            trust_id: trust.id,
            has_signers: !trust.signers.is_empty(),
            valid_until: now.plus_ms(SIGNATURE_PLAN_MS),
            running: Running::default(),
            changed: HashSet::new(),
            outdated: BTreeSet::new(),
            lookups: HashMap::new(),
        };
        let mut after = None;
        loop {
            let (handle, account) = (self.shared.handle.clone(), account.clone());
            let read = move |view: &dyn View| {
                let images = image::of_account(view, &account, after.as_ref(), IMAGES_AT_A_TIME)?;
                with_lookups(view, images)
            };
            let rows = blocking(move || Ok(handle.read(read))).await??;
            after = rows.iter().map(|(listed, _)| listed.image.digest).max();
            if after.is_none() {
                return Ok(plan);
            }
            self.add_to_plan(&mut plan, rows).await;
        }
    }

    async fn add_to_plan(&self, plan: &mut Plan, rows: ImageRows) {
        for (ListedImage { image, tags, .. }, lookup) in rows {
            let stored = lookup.as_ref().and_then(|it| it.attachments.as_ref());
            if stored.is_some_and(|it| it.trust_id != plan.trust_id) {
                plan.outdated.insert(image.digest);
            }
            if !plan.has_signers || image.result.is_none() {
                continue;
            }
            let usage = match plan.running.has(&self.shared, &image).await {
                true => Usage::Running,
                false if tags.is_empty() => Usage::Superseded,
                false => Usage::Tagged,
            };
            let (interval_ms, due) = lookup.map_or((0, Timestamp(0)), |lookup| {
                let checked_at = self.checked_at(&image, &lookup);
                // A failure is retried within an hour, and then with backoff.
                let failed_at = lookup.error.as_ref().map(|_| lookup.at.plus_ms(-HOUR_MS));
                let since = image.last_updated.max(failed_at.unwrap_or(Timestamp(0)));
                let interval_ms = interval_ms(usage, checked_at.0 - since.0);
                (interval_ms, checked_at.plus_ms(interval_ms))
            });
            if due <= plan.valid_until {
                let (digest, registry) = (image.digest, main_registry(&image));
                let planned = PlannedLookup { usage, interval_ms, due, digest, registry };
                plan.lookups.insert(digest, planned);
            }
        }
    }

    fn images(
        &self,
        account: &AccountName,
        digests: impl IntoIterator<Item = Digest>,
    ) -> Result<Vec<Image>, StateError> {
        let read = |digest| self.shared.handle.read(|view| image::get(view, account, &digest));
        digests.into_iter().filter_map(|digest| read(digest).transpose()).collect()
    }

    async fn verify_outdated(&self, plan: &mut Plan) -> Result<u64, Fault> {
        let (until, mut count) = (Instant::now() + SIGNATURE_TASK_INTERVAL, 0);
        while !plan.outdated.is_empty() && Instant::now() < until {
            let batch = std::iter::from_fn(|| plan.outdated.pop_first());
            let images = self.images(&plan.account, batch.take(SIGNATURE_LOOKUPS_MAX))?;
            let all: Vec<_> = images.iter().map(|image| self.verify_again(image)).collect();
            for (image, result) in images.iter().zip(join_all(all).await) {
                if let Err(error) = result {
                    tracing::warn!(image = %image.digest, %error, "failed to verify attachments");
                }
                count += 1;
            }
        }
        Ok(count)
    }

    /// Skips a registry for the rest of the run once it is unavailable or short of pulls.
    async fn look_up_due(&self, plan: &mut Plan) -> Result<u64, Fault> {
        let (now, until) = (self.shared.now(), Instant::now() + SIGNATURE_TASK_INTERVAL);
        let mut due: Vec<_> = plan.lookups.values().filter(|it| it.due <= now).cloned().collect();
        due.sort_unstable();
        let (mut due, mut unavailable, mut count) = (due.into_iter(), HashSet::new(), 0);
        while due.len() > 0 && count < SIGNATURE_TASK_LOOKUPS_MAX && Instant::now() < until {
            // Half of the permits remain for requests.
            let batch = due.by_ref().filter(|it| !unavailable.contains(&it.registry));
            let batch = batch.take(SIGNATURE_LOOKUPS_MAX / 2).map(|it| it.digest);
            let images = self.images(&plan.account, batch)?;
            let all: Vec<_> = images.iter().map(|it| self.look_up_in_background(it)).collect();
            for (image, failure) in images.iter().zip(join_all(all).await) {
                let registry = main_registry(image);
                if failure.is_some_and(|it| it.transient && it.message.contains(&registry)) {
                    unavailable.insert(registry);
                }
                plan.changed.insert(image.digest);
                count += 1;
            }
        }
        Ok(count as u64)
    }

    async fn look_up_in_background(&self, image: &Image) -> Option<Fault> {
        let _lock = self.image_locks.acquire(key(image)).await;
        let options = LookupOptions { is_background: true, ..LookupOptions::default() };
        self.run(image, &options).await.unwrap_or_else(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_double_up_to_a_limit_that_depends_on_usage() {
        let next = |age: &i64| Some(age + interval_ms(Usage::Running, *age));
        let minutes = std::iter::successors(Some(0), next).map(|age| age / MINUTE_MS);
        assert_eq!(minutes.take(10).collect::<Vec<_>>(), [0, 1, 2, 4, 8, 16, 32, 64, 124, 184]);
        assert_eq!(interval_ms(Usage::Tagged, i64::MAX), 24 * HOUR_MS);
    }
}
