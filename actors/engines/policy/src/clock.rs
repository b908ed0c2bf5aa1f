//! The time of an evaluation, and the period in which its result stays the same.

use kedge_artifact::time::Timestamp;
use std::cell::Cell;

/// The period in which time alone does not change a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// Inclusive. It matters if the clock is set back.
    pub from: Timestamp,
    /// Exclusive.
    pub until: Timestamp,
}

impl Default for Validity {
    fn default() -> Self {
        Self { from: Timestamp(i64::MIN), until: Timestamp(i64::MAX) }
    }
}

impl Validity {
    #[must_use]
    pub fn contains(self, time: Timestamp) -> bool {
        self.from <= time && time < self.until
    }
}

/// Rules can read the time only through [`Clock::has_reached`], so the validity cannot miss a
/// deadline.
pub(crate) struct Clock {
    now: Timestamp,
    validity: Cell<Validity>,
}

impl Clock {
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { now, validity: Cell::default() }
    }

    pub(crate) fn has_reached(&self, deadline: Timestamp) -> bool {
        let is_reached = deadline <= self.now;

        let mut validity = self.validity.get();
        if is_reached {
            validity.from = validity.from.max(deadline);
        } else {
            validity.until = validity.until.min(deadline);
        }
        self.validity.set(validity);

        is_reached
    }

    pub(crate) fn validity(&self) -> Validity {
        self.validity.get()
    }
}
