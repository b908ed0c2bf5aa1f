//! Keeps the stored verdicts of current and running assets up to date.
//!
//! Each verdict has a status with its gaps, the keys of its inputs and the period in which it is
//! valid. `scan` compares those with the current state, as defined in `freshness`, and this module
//! evaluates the assets that differ. No change needs a trigger of its own, and a new leader
//! continues where the last one stopped. The other nodes help with a large backlog (`division`). See
//! `docs/decisions/043-reconciliation.md`.

mod alerts;
mod attempts;
mod division;
pub mod freshness;
mod scan;

use crate::checks::evaluator::Evaluator;
use crate::checks::verdicts::NewVerdict;
use crate::limits::{
    FOLLOWER_SCAN_INTERVAL, RECONCILE_IDLE_MAX, RECONCILE_PAUSE_FACTOR, REEVALUATED_AT_A_TIME,
    REFRESHED_AT_A_TIME,
};
use crate::runtime::cost::{Cost, TotalCost};
use crate::runtime::fault::Fault;
use crate::runtime::{duty, pinned};
use crate::services::Services;
use crate::usage::NameReader;
use attempts::{Attempt, Attempts, VerdictKey};
use division::Share;
use freshness::AccountInputs;
use futures::StreamExt;
use futures::future::BoxFuture;
use kedge_artifact::time::Timestamp;
use kedge_model::asset::AssetRow;
use kedge_model::job::{JobKind, Task};
use kedge_model::tokens::AccountName;
use kedge_model::verdict::{self, Inputs, VerdictStatus};
use kedge_state::job;
use kedge_state::verdict::status;
use kedge_storage::kv::View;
use scan::OutdatedAsset;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct Reconciler {
    scan_cost: TotalCost,
}

/// An account's state between turns. Losing it costs only time.
#[derive(Default)]
pub(crate) struct Progress {
    /// Set while all verdicts are known to be current.
    idle: Option<Idle>,
    /// The last applied entry before the last scan that found nothing outdated.
    log_index: Option<u64>,
    paused_until: Option<Instant>,
    /// The [`AccountInputs::shared_key`] of the last complete scan.
    scanned_key: Option<(String, u64)>,
    /// The time of the last scan, unless this node then evaluated an asset.
    fruitless_at: Option<Instant>,
    /// The durations of the last two complete scans. One may include the end of a table's rebuild.
    scan_times: [Duration; 2],
    cost: Cost,
    attempts: Attempts,
    /// The cluster version during these attempts.
    level: u32,
    alerts: alerts::Checked,
    names: NameReader,
}

struct Idle {
    validity: Range<Timestamp>,
    since: Instant,
}

impl Progress {
    fn is_due(&self, log_index: Option<u64>, now: Timestamp) -> bool {
        let is_unchanged = |idle: &Idle| {
            self.log_index == log_index
                && idle.validity.contains(&now)
                && idle.since.elapsed() < RECONCILE_IDLE_MAX
        };
        self.paused_until.is_none_or(|until| until <= Instant::now())
            && !self.idle.as_ref().is_some_and(is_unchanged)
    }

    /// A follower only helps with a large backlog, and each scan makes it update its findings table.
    /// During an import, every scan is partial, and a job evaluates each new image.
    fn may_skip_as_follower(&self, shared_key: &(String, u64)) -> bool {
        self.scanned_key.as_ref() == Some(shared_key)
            && self.fruitless_at.is_some_and(|at| at.elapsed() < FOLLOWER_SCAN_INTERVAL)
    }

    fn scan_time(&self) -> Duration {
        self.scan_times[0].min(self.scan_times[1])
    }
}

/// The result of evaluating one asset.
enum Evaluated {
    Image(Vec<NewVerdict>),
    /// The verdict is already stored.
    Source(VerdictStatus),
    /// The asset was deleted, another node has evaluated it, or a job is about to.
    Skipped,
}

impl Reconciler {
    /// Takes one turn for an account, if it is due. Returns the number of evaluated assets.
    pub(crate) async fn run(
        &self,
        services: &Services,
        account: &AccountName,
        progress: &mut Progress,
    ) -> Result<u64, Fault> {
        let shared = &services.shared;
        let log_index = shared.handle.state_digest().map(|(index, _)| index);
        if !progress.is_due(log_index, shared.now()) {
            return Ok(0);
        }

        // The pause depends on earlier scans only, so that one slow scan does not lengthen it.
        let scan_time = progress.scan_time();
        let total_cost = progress.cost.update(&self.scan_cost, scan_time);
        let pause = (total_cost * RECONCILE_PAUSE_FACTOR).min(RECONCILE_IDLE_MAX);

        let count = take_turn(services, account, log_index, progress).await?;
        if count == 0 {
            progress.paused_until = Some(Instant::now() + pause);
        } else {
            progress.fruitless_at = None;
        }
        Ok(count)
    }
}

/// Scans an account and evaluates some of its outdated assets. Returns their number.
async fn take_turn(
    services: &Services,
    account: &AccountName,
    log_index: Option<u64>,
    progress: &mut Progress,
) -> Result<u64, Fault> {
    let started = Instant::now();
    progress.idle = None;
    let Some(current) = services.evaluator.account_inputs(account).await? else { return Ok(0) };

    // Before statuses are stored, only the leader's memory shows which verdicts are current.
    let share = share(services)?;
    if !share.is_leader && current.level < verdict::LEVEL {
        return Ok(0);
    }

    // After an upgrade is finalized, the statuses that were only in memory can be stored.
    if std::mem::replace(&mut progress.level, current.level) != current.level {
        progress.attempts.clear();
    }

    let revisions = alerts::Revisions::read(services);
    let names = progress.names.update(&services.shared, account).await;
    if let Err(error) = &names {
        tracing::debug!(%account, %error, "failed to read the names of images in use");
    }

    // Lists read the names above, so no node skips them.
    let shared_key = current.shared_key();
    if !share.is_leader && progress.may_skip_as_follower(&shared_key) {
        progress.alerts = alerts::Checked::default();
        return Ok(0);
    }

    let scan = scan::scan(services, &current, &progress.attempts).await?;
    // A scan of a partial table mostly waits for matching, and a long pause would delay the verdicts.
    if !scan.is_partial {
        progress.scan_times = [started.elapsed(), progress.scan_times[0]];
        progress.scanned_key = Some(shared_key);
    }
    progress.attempts = scan.attempts;
    progress.fruitless_at = Some(Instant::now());

    // A name that could not be read must not count as unused, which would close its alert.
    if share.is_leader && names.is_ok() {
        alerts::store_unused_tags(services, &current, &scan.tags, scan.is_partial).await?;
    }

    if scan.outdated.is_empty() {
        if share.is_leader {
            progress.alerts.update(services, &current, scan.tags, revisions).await?;
        } else {
            progress.alerts = alerts::Checked::default();
        }

        // The table learns of an entry shortly after it is applied, so one scan is not enough.
        let is_stable = std::mem::replace(&mut progress.log_index, log_index) == log_index;
        if is_stable && !scan.is_partial {
            progress.idle = Some(Idle { validity: current.now..scan.valid_until, since: started });
        }
        return Ok(0);
    }

    let own = share.select(scan.outdated);
    if !own.is_empty() && !share.is_leader {
        // A node that lags behind would store verdicts for outdated inputs.
        services.shared.handle.confirm_read().await?;
    }
    evaluate_all(services, current, own, &mut progress.attempts).await
}

fn share(Services { shared, .. }: &Services) -> Result<Share, Fault> {
    let duty = shared.handle.read(|view| duty::read(view, shared.node))?;
    let nodes: Vec<_> = duty.serving(JobKind::Evaluate).collect();
    Ok(Share {
        is_leader: shared.handle.is_leader(),
        index: nodes.iter().position(|node| *node == shared.node),
        node_count: nodes.len(),
    })
}

/// Evaluates assets for one turn, and returns their number. Stores each batch while the next one is
/// evaluated.
async fn evaluate_all(
    Services { evaluator, .. }: &Services,
    current: AccountInputs,
    outdated: Vec<OutdatedAsset>,
    attempts: &mut Attempts,
) -> Result<u64, Fault> {
    let thread_count = evaluator.processors.min(outdated.len());
    let turn = Arc::new(Turn { evaluator: Arc::clone(evaluator), current, count: 0.into() });

    let own = Arc::clone(&turn);
    let futures = outdated.into_iter().map_while(move |asset| Arc::clone(&own).start(asset));
    let results =
        pinned::run(futures, thread_count, REFRESHED_AT_A_TIME, pinned::Priority::Background);
    let mut batches = pin!(results.chunks(REFRESHED_AT_A_TIME));

    let current = &turn.current;
    while let Some(results) = batches.next().await {
        let batch = collect_batch(current, results, attempts);
        evaluator.commit(batch.verdicts).await?;
        attempts.extend(batch.attempts);

        // Verdicts under a policy that was just replaced would be outdated at once.
        let active = evaluator.policy(&current.account, None).await?;
        if active.id != current.policy.id || active.document != current.policy.document {
            break;
        }
    }
    Ok(turn.count.load(Ordering::Relaxed) as u64)
}

struct Turn {
    evaluator: Arc<Evaluator>,
    current: AccountInputs,
    /// Number of assets that were not skipped.
    count: AtomicUsize,
}

type AssetResult = (OutdatedAsset, Result<Evaluated, Fault>);

impl Turn {
    /// Returns `None` if the turn is over.
    fn start(self: Arc<Self>, asset: OutdatedAsset) -> Option<BoxFuture<'static, AssetResult>> {
        if self.count.load(Ordering::Relaxed) >= REEVALUATED_AT_A_TIME {
            return None;
        }

        Some(Box::pin(async move {
            let result = evaluate(&self.evaluator, &self.current, &asset).await;
            if !matches!(result, Ok(Evaluated::Skipped)) {
                self.count.fetch_add(1, Ordering::Relaxed);
            }
            (asset, result)
        }))
    }
}

/// Results that are not stored yet.
struct EvaluatedBatch {
    verdicts: Vec<NewVerdict>,
    attempts: Vec<(VerdictKey, Attempt)>,
}

/// An asset that fails does not stop the others.
fn collect_batch(
    current: &AccountInputs,
    results: Vec<AssetResult>,
    attempts: &Attempts,
) -> EvaluatedBatch {
    let mut verdicts = Vec::new();
    let mut new_attempts = Vec::new();
    for (OutdatedAsset { asset, names, .. }, result) in results {
        let statuses = match result {
            Ok(Evaluated::Skipped) => continue,
            Ok(Evaluated::Source(status)) => vec![status],
            Ok(Evaluated::Image(new)) => {
                let statuses = new.iter().map(|verdict| verdict.status.clone()).collect();
                verdicts.extend(new);
                statuses
            }
            Err(error) => {
                tracing::warn!(asset = asset.name(), %error, "failed to re-evaluate, retrying");
                Vec::new()
            }
        };

        // The next scan forgets the attempt if the status is then current.
        for (name, wanted) in &names {
            let key = (asset.digest, name.clone());
            let status = statuses.iter().find(|it| it.name == *name && it.inputs == *wanted);
            let attempt = match status.filter(|_| current.level < verdict::LEVEL) {
                Some(status) => Attempt::confirmed(status),
                None => Attempt::unsuccessful(*wanted, attempts.get(&key)),
            };
            new_attempts.push((key, attempt));
        }
    }

    EvaluatedBatch { verdicts, attempts: new_attempts }
}

async fn evaluate(
    evaluator: &Evaluator,
    AccountInputs { account, policy, now, .. }: &AccountInputs,
    OutdatedAsset { asset, names, .. }: &OutdatedAsset,
) -> Result<Evaluated, Fault> {
    let shared = &evaluator.shared;
    let is_current = |(name, wanted): &(String, Inputs)| {
        let read = |view: &dyn View| status(view, account, &asset.digest, &policy.id, name);
        let stored = shared.handle.read(read).ok().flatten();
        stored.is_some_and(|it| it.inputs == *wanted && it.is_valid_at(*now))
    };
    if names.iter().all(is_current) {
        return Ok(Evaluated::Skipped);
    }

    let Some(stored) = shared.handle.read(|view| asset.load(view, account))? else {
        return Ok(Evaluated::Skipped);
    };
    let image = match stored.row() {
        AssetRow::Image(image) => image,
        AssetRow::Source(source) => {
            return Ok(Evaluated::Source(evaluator.record_source_verdict(source, policy).await?));
        }
    };

    // The job first looks for signatures and carries annotations over. An earlier verdict could
    // open a false alert.
    let jobs = shared.handle.read(|view| job::of_image(view, account, &image.digest))?;
    if jobs.iter().any(|job| matches!(job.task, Task::Evaluate { .. }) && !job.state.is_final()) {
        return Ok(Evaluated::Skipped);
    }

    let tags: Vec<String> = names.iter().map(|(name, _)| name.clone()).collect();
    let verdicts = evaluator.evaluate_tags(image, &tags, policy).await;
    evaluator.evict(image);
    Ok(Evaluated::Image(verdicts?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_follower_scans_again_after_the_interval_or_a_feed_update() {
        let key = |generation: &str| (generation.to_owned(), 7);
        let progress = Progress {
            scanned_key: Some(key("first")),
            fruitless_at: Some(Instant::now()),
            ..Progress::default()
        };

        assert!(progress.may_skip_as_follower(&key("first")));
        assert!(!progress.may_skip_as_follower(&key("second")));

        tokio::time::advance(FOLLOWER_SCAN_INTERVAL).await;
        assert!(!progress.may_skip_as_follower(&key("first")));
    }
}
