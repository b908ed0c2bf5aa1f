//! Prometheus metrics of the actors. Labels come only from closed sets.

use kedge_artifact::time::Timestamp;
use kedge_model::cluster::NodeState;
use kedge_model::job::JobKind;
use kedge_model::notification::EndpointKind;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use std::time::Duration;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Actor {
    actor: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct KindOutcome {
    kind: &'static str,
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Verdict {
    result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Feed {
    feed: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Kind {
    kind: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Reason {
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Outcome {
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Task {
    task: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TaskOutcome {
    task: &'static str,
    outcome: &'static str,
}

/// Counters of the actors. Clones share the values.
#[derive(Debug, Clone)]
pub struct Metrics {
    restarts: Family<Actor, Counter>,
    job_seconds: Family<KindOutcome, Histogram>,
    evaluations: Family<Verdict, Counter>,
    layers_cached: Counter,
    feed_success: Family<Feed, Gauge>,
    feed_records: Family<Feed, Gauge>,
    collected: Counter,
    registries_up: Gauge,
    registries_down: Gauge,
    taken_over: Counter,
    refused: Family<Reason, Counter>,
    renewals_failed: Family<Reason, Counter>,
    running: Family<Kind, Gauge>,
    is_draining: Gauge,
    generations: Family<Outcome, Counter>,
    task_seconds: Family<TaskOutcome, Histogram>,
    task_success: Family<Task, Gauge>,
    notifications: Family<KindOutcome, Counter>,
    backup_made: Gauge,
    backup_restored: Gauge,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            restarts: Family::default(),
            job_seconds: Family::new_with_constructor(|| {
                // 50 ms to about 27 min.
                Histogram::new(exponential_buckets(0.05, 2.0, 16))
            }),
            evaluations: Family::default(),
            layers_cached: Counter::default(),
            feed_success: Family::default(),
            feed_records: Family::default(),
            collected: Counter::default(),
            registries_up: Gauge::default(),
            registries_down: Gauge::default(),
            taken_over: Counter::default(),
            refused: Family::default(),
            renewals_failed: Family::default(),
            running: Family::default(),
            is_draining: Gauge::default(),
            generations: Family::default(),
            task_seconds: Family::new_with_constructor(|| {
                // 1 ms to about 4 min.
                Histogram::new(exponential_buckets(0.001, 4.0, 10))
            }),
            task_success: Family::default(),
            notifications: Family::default(),
            backup_made: Gauge::default(),
            backup_restored: Gauge::default(),
        }
    }
}

impl Metrics {
    /// Registers the metrics under their public names. The registry adds the `kedge_` prefix.
    pub fn register(&self, registry: &mut Registry) {
        let help = "Times an actor was restarted by its supervisor";
        registry.register("actor_restarts", help, self.restarts.clone());
        let help = "Duration of one attempt of a job";
        registry.register_with_unit("job_duration", help, Unit::Seconds, self.job_seconds.clone());
        let help = "Policy evaluations by verdict";
        registry.register("policy_evaluations", help, self.evaluations.clone());
        let help = "Layers whose result came from the cache instead of the registry";
        registry.register("layers_cached", help, self.layers_cached.clone());
        let help = "Unix time at which a feed was last fetched or found unchanged";
        registry.register_with_unit(
            "feed_last_success_timestamp",
            help,
            Unit::Seconds,
            self.feed_success.clone(),
        );
        let help = "Records of a feed in the active generation";
        registry.register("feed_records", help, self.feed_records.clone());
        let help = "Unreferenced blobs removed";
        registry.register("blobs_collected", help, self.collected.clone());
        let help = "Registry credentials whose last check succeeded";
        registry.register("registries_up", help, self.registries_up.clone());
        let help = "Registry credentials whose last check failed";
        registry.register("registries_down", help, self.registries_down.clone());
        self.register_leases(registry);
        self.register_tasks(registry);
    }

    fn register_tasks(&self, registry: &mut Registry) {
        let help = "Duration of one run of a periodic task, by outcome";
        registry.register_with_unit(
            "task_duration",
            help,
            Unit::Seconds,
            self.task_seconds.clone(),
        );
        let help = "Notification delivery attempts, by endpoint kind and outcome";
        registry.register("notifications", help, self.notifications.clone());
        let help = "Unix time at which a periodic task last succeeded on this node";
        let task_success = self.task_success.clone();
        registry.register_with_unit(
            "task_last_success_timestamp",
            help,
            Unit::Seconds,
            task_success,
        );
        let help = "Unix time of the newest scheduled backup; 0 if this node knows of none";
        let backup_made = self.backup_made.clone();
        registry.register_with_unit(
            "backup_last_success_timestamp",
            help,
            Unit::Seconds,
            backup_made,
        );
        let help = "Unix time of the last test restore of a scheduled backup";
        let backup_restored = self.backup_restored.clone();
        registry.register_with_unit(
            "backup_last_restore_timestamp",
            help,
            Unit::Seconds,
            backup_restored,
        );
    }

    fn register_leases(&self, registry: &mut Registry) {
        let help = "Leases of unresponsive workers that this node revoked as leader";
        registry.register("leases_taken_over", help, self.taken_over.clone());
        let help = "Job results from this node that the cluster rejected, by reason";
        registry.register("job_results_refused", help, self.refused.clone());
        let help = "Failed lease renewals, by reason: unavailable is retried, refused ends the job";
        registry.register("lease_renewals_failed", help, self.renewals_failed.clone());
        let help = "Jobs running on this node";
        registry.register("jobs_running", help, self.running.clone());
        let help = "1 if this node accepts no new work because it is draining or was removed";
        registry.register("draining", help, self.is_draining.clone());
        let help = "Fetches of a vulnerability data generation to this node, by outcome";
        registry.register("generation_fetches", help, self.generations.clone());
    }

    /// Records the times of the newest scheduled backup and test restore.
    pub(crate) fn backups(&self, made: Option<Timestamp>, restored: Option<Timestamp>) {
        self.backup_made.set(made.map_or(0, |at| at.0 / 1000));
        self.backup_restored.set(restored.map_or(0, |at| at.0 / 1000));
    }

    pub(crate) fn leases_taken_over(&self, count: u64) {
        self.taken_over.inc_by(count);
    }

    pub(crate) fn result_refused(&self, late: bool) {
        let reason = if late { "lease_lost" } else { "other" };
        self.refused.get_or_create(&Reason { reason }).inc();
    }

    pub(crate) fn renewal_failed(&self, reason: &'static str) {
        self.renewals_failed.get_or_create(&Reason { reason }).inc();
    }

    pub(crate) fn running(&self, kind: JobKind, count: usize) {
        let running = self.running.get_or_create(&Kind { kind: kind.as_str() });
        running.set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    pub(crate) fn duty(&self, state: NodeState) {
        let is_draining = match state {
            NodeState::Active => 0,
            NodeState::Draining | NodeState::Removed => 1,
        };
        self.is_draining.set(is_draining);
    }

    pub(crate) fn generation_fetched(&self, outcome: &'static str) {
        self.generations.get_or_create(&Outcome { outcome }).inc();
    }

    /// Records a run of a periodic task. `success` is its end time if it succeeded.
    pub(crate) fn task_ended(
        &self,
        task: &'static str,
        elapsed: Duration,
        success: Option<Timestamp>,
    ) {
        let outcome = if success.is_some() { "ok" } else { "failed" };
        let labels = TaskOutcome { task, outcome };
        self.task_seconds.get_or_create(&labels).observe(elapsed.as_secs_f64());
        if let Some(at) = success {
            self.task_success.get_or_create(&Task { task }).set(at.0 / 1_000);
        }
    }

    /// Records a notification delivery attempt.
    pub(crate) fn notified(&self, kind: EndpointKind, is_delivered: bool) {
        let outcome = if is_delivered { "delivered" } else { "failed" };
        let labels = KindOutcome { kind: kind.as_str(), outcome };
        self.notifications.get_or_create(&labels).inc();
    }

    pub(crate) fn actor_restarted(&self, actor: &'static str) {
        self.restarts.get_or_create(&Actor { actor }).inc();
    }

    #[cfg(test)]
    pub(crate) fn restarts_of(&self, actor: &'static str) -> u64 {
        self.restarts.get_or_create(&Actor { actor }).get()
    }

    pub(crate) fn job_ended(&self, kind: JobKind, outcome: &'static str, elapsed: Duration) {
        let labels = KindOutcome { kind: kind.as_str(), outcome };
        self.job_seconds.get_or_create(&labels).observe(elapsed.as_secs_f64());
    }

    pub(crate) fn evaluated(&self, result: &'static str) {
        self.evaluations.get_or_create(&Verdict { result }).inc();
    }

    pub(crate) fn layer_cached(&self) {
        self.layers_cached.inc();
    }

    pub(crate) fn feed(&self, feed: &str, seconds: i64, records: u64) {
        let labels = Feed { feed: feed.to_owned() };
        self.feed_success.get_or_create(&labels).set(seconds);
        self.feed_records.get_or_create(&labels).set(i64::try_from(records).unwrap_or(i64::MAX));
    }

    pub(crate) fn blobs_collected(&self, count: u64) {
        self.collected.inc_by(count);
    }

    pub(crate) fn registries(&self, up: usize, down: usize) {
        self.registries_up.set(i64::try_from(up).unwrap_or(i64::MAX));
        self.registries_down.set(i64::try_from(down).unwrap_or(i64::MAX));
    }
}
