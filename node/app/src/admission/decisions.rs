//! Decisions on their way to the lists of events: together, and the same one only once in a while.

use crate::Inner;
use crate::admission::change;
use crate::limits::{DECISION_INTERVAL, DECISION_TOLD, DECISIONS_KNOWN_MAX, DECISIONS_WAITING_MAX};
use kedge_artifact::time::Timestamp;
use kedge_model::admission::{Change, Decision};
use kedge_model::limits::DECISIONS_MAX;
use kedge_model::tokens::Caller;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use std::sync::{Arc, Weak};
use tokio::time::{Instant, MissedTickBehavior};

/// What is to be written, and what was lately.
pub(super) struct Decisions {
    waiting: Mutex<Vec<Decision>>,
    /// Whose webhook told what of which object, and when.
    known: Cache<[u8; 32], Instant>,
}

impl Default for Decisions {
    fn default() -> Self {
        Self { waiting: Mutex::default(), known: Cache::new(DECISIONS_KNOWN_MAX) }
    }
}

impl Decisions {
    /// Takes a decision. Kubernetes repeats what was refused, and asks for each replica. `created_at`
    /// is that of the webhook: names of webhooks and accounts are given again.
    pub(super) fn note(&self, decision: Decision, created_at: Timestamp) {
        let Decision { account, webhook, answer, subject, reason, .. } = &decision;
        let created_at = created_at.0.to_string();
        let parts: [&str; 6] = [&account.0, webhook, &created_at, answer.as_str(), subject, reason];
        let key = crate::keys::hash(&parts.join("\0"));
        let now = Instant::now();
        if self.known.get(&key).is_some_and(|told| now < told + DECISION_TOLD) {
            return;
        }
        let mut waiting = self.waiting.lock();
        if waiting.len() == DECISIONS_WAITING_MAX {
            tracing::warn!(webhook, subject, reason, "a decision of admission is not recorded");
            return;
        }
        self.known.insert(key, now);
        waiting.push(decision);
    }

    fn take(&self) -> Vec<Decision> {
        let mut waiting = self.waiting.lock();
        let count = waiting.len().min(DECISIONS_MAX);
        waiting.drain(..count).collect()
    }
}

/// Writes them regularly, as long as the use cases are there.
pub(crate) fn run(inner: &Arc<Inner>) {
    let known: Weak<Inner> = Arc::downgrade(inner);
    tokio::spawn(async move {
        let mut ticks = tokio::time::interval(DECISION_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let Some(inner) = known.upgrade() else { return };
            let decisions = inner.admission.decisions.take();
            if decisions.is_empty() {
                continue;
            }
            let handle = inner.system.handle();
            let caller = Caller::Node(inner.system.node());
            let record = change(Change::Record(decisions.clone()));
            if let Err(error) = handle.propose(caller, record).await {
                tracing::warn!(%error, "decisions of admission are not recorded yet");
                // In front of those that came meanwhile.
                let mut waiting = inner.admission.decisions.waiting.lock();
                waiting.splice(..0, decisions);
                waiting.truncate(DECISIONS_WAITING_MAX);
            }
        }
    });
}
