//! Remembers evaluations that did not leave a current status, so that they are not repeated in every
//! pass.

use crate::limits::{RECONCILE_RETRY_MAX, RECONCILE_RETRY_MIN};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::verdict::{Inputs, VerdictStatus};
use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// An asset and one of its names.
pub(super) type VerdictKey = (Digest, String);

#[derive(Debug, Clone)]
pub(super) struct Attempt {
    wanted: Inputs,
    outcome: AttemptOutcome,
}

#[derive(Debug, Clone)]
enum AttemptOutcome {
    /// The verdict is current for this period, but the cluster version cannot store that.
    Confirmed(Range<Timestamp>),
    Retry {
        at: Instant,
        backoff: Duration,
    },
}

impl Attempt {
    pub(super) fn confirmed(status: &VerdictStatus) -> Self {
        let outcome = AttemptOutcome::Confirmed(status.valid_from..status.valid_until);
        Self { wanted: status.inputs, outcome }
    }

    /// The evaluation failed, or its inputs changed meanwhile.
    pub(super) fn unsuccessful(wanted: Inputs, before: Option<&Self>) -> Self {
        let before = before.filter(|before| before.wanted == wanted);
        let backoff = match before.map(|before| &before.outcome) {
            Some(AttemptOutcome::Retry { backoff, .. }) => (*backoff * 2).min(RECONCILE_RETRY_MAX),
            Some(AttemptOutcome::Confirmed(_)) | None => RECONCILE_RETRY_MIN,
        };
        Self { wanted, outcome: AttemptOutcome::Retry { at: Instant::now() + backoff, backoff } }
    }

    /// Returns true if an evaluation with these inputs is unnecessary or not due yet.
    pub(super) fn defers(&self, wanted: Inputs, now: Timestamp) -> bool {
        self.wanted == wanted
            && match &self.outcome {
                AttemptOutcome::Confirmed(validity) => validity.contains(&now),
                AttemptOutcome::Retry { at, .. } => Instant::now() < *at,
            }
    }

    /// Returns when the verdict needs attention again.
    pub(super) fn ends_at(&self, now: Timestamp) -> Timestamp {
        match &self.outcome {
            AttemptOutcome::Confirmed(validity) => validity.end,
            AttemptOutcome::Retry { at, .. } => {
                let left = at.saturating_duration_since(Instant::now());
                now.plus_ms(i64::try_from(left.as_millis()).unwrap_or_default())
            }
        }
    }
}

pub(super) type Attempts = HashMap<VerdictKey, Attempt>;

#[cfg(test)]
mod tests {
    use super::*;

    const WANTED: Inputs = Inputs { rules: 1, analysis: 2, findings: 3, context: 4 };

    #[test]
    fn a_failure_defers_only_the_same_inputs() {
        let attempt = Attempt::unsuccessful(WANTED, None);
        let second = Attempt::unsuccessful(WANTED, Some(&attempt));
        let long = (0..20).fold(second, |before, _| Attempt::unsuccessful(WANTED, Some(&before)));

        assert!(matches!(long.outcome, AttemptOutcome::Retry { backoff: RECONCILE_RETRY_MAX, .. }));
        assert!(long.defers(WANTED, Timestamp(0)));
        assert!(!long.defers(Inputs { findings: 5, ..WANTED }, Timestamp(0)));
    }
}
