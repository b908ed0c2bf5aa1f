//! The total cost of a task's workers.
//!
//! Any write can make every worker of a task run again. Each worker therefore pauses for a multiple
//! of the cost of all workers, which bounds the task's share of a processor.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// The sum of the current costs. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct TotalCost(Arc<Mutex<Duration>>);

/// One worker's part of a total. Dropping it removes the part.
#[derive(Default)]
pub(crate) struct Cost(Option<(TotalCost, Duration)>);

impl Cost {
    /// Replaces this worker's cost, and returns the new total.
    pub(crate) fn update(&mut self, total: &TotalCost, cost: Duration) -> Duration {
        *self = Self(Some((total.clone(), cost)));

        let mut sum = total.0.lock();
        *sum += cost;
        *sum
    }
}

impl Drop for Cost {
    fn drop(&mut self) {
        if let Some((total, cost)) = &self.0 {
            *total.0.lock() -= *cost;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_has_the_latest_cost_of_each_live_worker() {
        let total = TotalCost::default();
        let mut first = Cost::default();
        let mut second = Cost::default();

        first.update(&total, Duration::from_secs(5));
        first.update(&total, Duration::from_secs(3));
        assert_eq!(second.update(&total, Duration::from_secs(1)), Duration::from_secs(4));

        drop(first);
        assert_eq!(second.update(&total, Duration::from_secs(1)), Duration::from_secs(1));
    }
}
