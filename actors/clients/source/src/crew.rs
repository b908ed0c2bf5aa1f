//! Counts the threads that read the layers of one analysis.
//!
//! Each layer has one thread. Once all layers have started, idle threads help with the layers that
//! are not finished, because the last layer of an image is often large.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The count of busy threads. With isolation, the child process has its own count and the parent's
/// stays at zero.
#[derive(Debug, Default)]
pub struct Crew {
    busy: AtomicUsize,
    /// Maximum number of busy threads. No helper starts while this is zero.
    most: AtomicUsize,
}

/// Counts one thread as busy until dropped.
#[derive(Debug)]
pub struct BusyGuard(Arc<Crew>);

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.busy.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Crew {
    /// Counts a thread that starts a layer.
    #[must_use]
    pub fn begin(self: &Arc<Self>) -> BusyGuard {
        self.busy.fetch_add(1, Ordering::Relaxed);
        BusyGuard(self.clone())
    }

    /// Allows helpers, up to a total of `threads` busy threads. Call it after the last
    /// [`Crew::begin`].
    pub fn all_have_begun(&self, threads: usize) {
        self.most.store(threads, Ordering::Relaxed);
    }

    /// Reserves a helper thread if one is free.
    #[must_use]
    pub fn help(self: &Arc<Self>) -> Option<BusyGuard> {
        let most = self.most.load(Ordering::Relaxed);
        let join = |busy| (busy < most).then_some(busy + 1);
        self.busy.try_update(Ordering::Relaxed, Ordering::Relaxed, join).ok()?;
        Some(BusyGuard(self.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_threads_help_after_all_layers_have_started() {
        let crew = Arc::new(Crew::default());
        let first = crew.begin();
        assert!(crew.help().is_none(), "another layer may come");
        let last = crew.begin();
        crew.all_have_begun(2);
        assert!(crew.help().is_none(), "both are busy");
        drop(first);
        let helper = crew.help().unwrap();
        assert!(crew.help().is_none());
        drop((last, helper));
        assert!(crew.help().is_some());
    }
}
