//! One memory budget for a process and its children, from the limit of their container.
//!
//! Kubernetes kills the whole container when it reaches its limit. Work that needs much memory
//! therefore reserves it first, and waits while the container's use and the other reservations leave
//! too little. See `docs/decisions/058-memory-budget.md`.

mod cgroup;

use crate::limits::{
    MEMORY_POLL_INTERVAL, MEMORY_RESERVABLE_PERCENT, MEMORY_USABLE_PERCENT, MEMORY_WAIT_ALONE,
};
use cgroup::ControlGroup;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The budget, shared by all clones. The default has no limit.
#[derive(Debug, Clone, Default)]
pub struct ContainerMemory(Option<Arc<Budget>>);

#[derive(Debug)]
struct Budget {
    group: ControlGroup,
    /// Held by the first of the waiting reservations.
    queue: Mutex<()>,
    reserved_bytes: AtomicU64,
}

/// Memory that is set aside until this value is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    memory: ContainerMemory,
    bytes: u64,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(budget) = &self.memory.0 {
            budget.reserved_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}

impl PartialEq for ContainerMemory {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }
}

impl Eq for ContainerMemory {}

impl ContainerMemory {
    /// Finds the limit of this process. `root` is the directory that contains `proc` and `sys`.
    #[must_use]
    pub fn detect(root: &Path) -> Self {
        let budget = |group| Budget { group, queue: Mutex::default(), reserved_bytes: 0.into() };
        Self(ControlGroup::with_lowest_limit(root).map(budget).map(Arc::new))
    }

    #[must_use]
    pub fn limit_bytes(&self) -> Option<u64> {
        self.0.as_ref()?.group.limit_bytes()
    }

    /// Returns how much more memory the container can safely use, or `None` without a limit.
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        self.0.as_ref()?.bytes_below(MEMORY_USABLE_PERCENT)
    }

    /// Waits, in FIFO order, until `bytes` fit. Work that does not fit by itself starts after
    /// [`MEMORY_WAIT_ALONE`], because an estimate may be too high.
    pub async fn reserve(&self, bytes: u64) -> Reservation {
        if let Some(budget) = &self.0 {
            let _first = budget.queue.lock().await;
            budget.wait_for(bytes).await;
            budget.reserved_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        Reservation { memory: self.clone(), bytes }
    }
}

impl Budget {
    /// Returns the memory that is unused below a share of the limit. Reading a control group does not
    /// block on a disk.
    fn bytes_below(&self, percent: u64) -> Option<u64> {
        let share = self.group.limit_bytes()? / 100 * percent;
        Some(share.saturating_sub(self.group.used_bytes()?))
    }

    async fn wait_for(&self, bytes: u64) {
        let deadline = Instant::now() + MEMORY_WAIT_ALONE;
        loop {
            // Running work counts twice, with its use and its reservation, because it may still grow.
            let reserved = self.reserved_bytes.load(Ordering::Relaxed);
            let is_alone = reserved == 0;
            let percent = if is_alone { MEMORY_USABLE_PERCENT } else { MEMORY_RESERVABLE_PERCENT };

            let fits = self.bytes_below(percent).is_none_or(|free| reserved + bytes <= free);
            if fits || is_alone && Instant::now() >= deadline {
                return;
            }
            tokio::time::sleep(MEMORY_POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use std::pin::pin;
    use tempfile::TempDir;
    use tokio::time::timeout;

    /// A container with a limit of 1,000 bytes.
    fn container(used: u64) -> (TempDir, ContainerMemory) {
        let root = tempfile::tempdir().unwrap();
        for directory in ["proc/self", "sys/fs/cgroup"] {
            std::fs::create_dir_all(root.path().join(directory)).unwrap();
        }
        std::fs::write(root.path().join("proc/self/cgroup"), "0::/\n").unwrap();
        std::fs::write(root.path().join("sys/fs/cgroup/memory.max"), "1000\n").unwrap();
        set_used(&root, used);

        let memory = ContainerMemory::detect(root.path());
        (root, memory)
    }

    fn set_used(root: &TempDir, bytes: u64) {
        let path = root.path().join("sys/fs/cgroup/memory.stat");
        std::fs::write(path, format!("anon {bytes}\n")).unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn work_waits_until_other_work_releases_its_memory() {
        let (_root, memory) = container(300);
        let first = memory.reserve(200).now_or_never().unwrap();
        let _second = memory.reserve(200).now_or_never().unwrap();

        let mut third = pin!(memory.reserve(200));
        assert!(timeout(2 * MEMORY_WAIT_ALONE, &mut third).await.is_err());

        drop(first);
        assert!(timeout(2 * MEMORY_POLL_INTERVAL, third).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn small_work_does_not_overtake_large_work() {
        let (_root, memory) = container(300);
        let _running = memory.reserve(200).await;

        let mut large = pin!(memory.reserve(500));
        assert!((&mut large).now_or_never().is_none());
        assert!(memory.reserve(1).now_or_never().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn work_starts_when_the_node_frees_memory() {
        let (root, memory) = container(800);
        let mut waiting = pin!(memory.reserve(200));
        assert!(timeout(MEMORY_WAIT_ALONE / 2, &mut waiting).await.is_err());

        set_used(&root, 500);
        assert!(timeout(2 * MEMORY_POLL_INTERVAL, waiting).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn work_that_never_fits_still_starts_alone() {
        let (_root, memory) = container(300);
        assert!(timeout(2 * MEMORY_WAIT_ALONE, memory.reserve(5_000)).await.is_ok());
    }

    #[test]
    fn nothing_waits_without_a_limit() {
        let memory = ContainerMemory::default();
        let _first = memory.reserve(1 << 50).now_or_never().unwrap();

        assert!(memory.reserve(1 << 50).now_or_never().is_some());
    }
}
