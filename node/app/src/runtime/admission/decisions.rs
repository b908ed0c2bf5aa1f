//! Decisions on their way to the lists of events: together, and the same one only once in a while.

use crate::Context;
use crate::limits::{
    DECISION_INTERVAL, DECISION_TOLD, DECISIONS_BYTES_MAX, DECISIONS_KNOWN_MAX,
    DECISIONS_WAITING_MAX,
};
use crate::runtime::admission::change;
use kedge_artifact::time::Timestamp;
use kedge_model::admission::{Change, Decision};
use kedge_model::limits::{DECISIONS_MAX, ERROR_BYTES_MAX};
use kedge_model::tokens::Caller;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use tokio::time::Instant;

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
        let Decision { account, webhook, answer, subject, reason, details } = &decision;
        let created_at = created_at.0.to_string();
        let parts: [&str; 6] = [&account.0, webhook, &created_at, answer.as_str(), subject, reason];
        // Another user or breakglass label makes it another decision.
        let details = details.iter().map(|(_, value)| value.as_str());
        let key = crate::access::keys::hash(
            &parts.into_iter().chain(details).collect::<Vec<_>>().join("\0"),
        );
        let now = Instant::now();
        if self.known.get(&key).is_some_and(|told| now < told + DECISION_TOLD) {
            return;
        }
        let mut waiting = self.waiting.lock();
        if waiting.len() == DECISIONS_WAITING_MAX {
            tracing::warn!(webhook, subject, reason, "admission decision dropped: queue is full");
            return;
        }
        self.known.insert(key, now);
        waiting.push(shortened(decision));
    }

    /// As many as fit in one command: one that is too large would hold up all that come after it.
    fn take(&self) -> Vec<Decision> {
        let mut waiting = self.waiting.lock();
        let (mut count, mut bytes) = (0, 0);
        for decision in waiting.iter().take(DECISIONS_MAX) {
            bytes += text_bytes(decision);
            if count > 0 && bytes > DECISIONS_BYTES_MAX {
                break;
            }
            count += 1;
        }
        waiting.drain(..count).collect()
    }
}

/// With no more of each text than an event keeps.
fn shortened(mut decision: Decision) -> Decision {
    let details = decision.details.iter_mut().map(|(_, value)| value);
    for text in details.chain([&mut decision.subject, &mut decision.reason]) {
        let end = text.floor_char_boundary(ERROR_BYTES_MAX);
        text.truncate(end);
        text.shrink_to_fit();
    }
    decision
}

fn text_bytes(decision: &Decision) -> usize {
    let Decision { account, webhook, subject, reason, details, .. } = decision;
    let details: usize = details.iter().map(|(key, value)| key.len() + value.len()).sum();
    account.0.len() + webhook.len() + subject.len() + reason.len() + details
}

/// Writes what waits, until nothing does or the cluster does not take it.
async fn write(cx: &Context) {
    loop {
        let decisions = cx.runtime.admission.decisions.take();
        if decisions.is_empty() {
            return;
        }
        let handle = cx.system().handle();
        let caller = Caller::Node(cx.system().node());
        let record = change(Change::Record(decisions.clone()));
        if let Err(error) = handle.propose(caller, record).await {
            tracing::warn!(%error, "failed to record admission decisions, retrying");
            // In front of those that came meanwhile.
            let mut waiting = cx.runtime.admission.decisions.waiting.lock();
            waiting.splice(..0, decisions);
            waiting.truncate(DECISIONS_WAITING_MAX);
            return;
        }
    }
}

/// Starts the task that writes the queued decisions.
pub(crate) fn start(cx: &Context) {
    cx.every(DECISION_INTERVAL, |cx| Box::pin(write(cx)));
}
