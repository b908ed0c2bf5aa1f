//! Conditions that block writes on this node even if it is the leader.

use std::sync::atomic::{AtomicU8, Ordering};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Hold {
    /// Less than the reserve is free on the disk.
    DiskLow = 1,
    /// Another cluster treats this node as its member.
    Claimed = 2,
    /// I/O on the log's disk neither completes nor fails.
    DiskHung = 4,
    /// Because of the hung disk, the node sends nothing to its followers, so that they can elect
    /// another leader.
    Silent = 8,
}

/// All holds in one atomic, so that a command needs a single load.
#[derive(Debug, Default)]
pub(crate) struct Holds(AtomicU8);

impl Holds {
    pub(crate) fn any(&self) -> bool {
        self.0.load(Ordering::Relaxed) != 0
    }

    pub(crate) fn has(&self, hold: Hold) -> bool {
        self.0.load(Ordering::Relaxed) & hold as u8 != 0
    }

    /// Sets or clears a hold and returns whether it was set before.
    pub(crate) fn set(&self, hold: Hold, is_set: bool) -> bool {
        let before = match is_set {
            true => self.0.fetch_or(hold as u8, Ordering::Relaxed),
            false => self.0.fetch_and(!(hold as u8), Ordering::Relaxed),
        };
        before & hold as u8 != 0
    }
}
