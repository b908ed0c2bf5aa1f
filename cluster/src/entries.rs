//! Wraps commands in log entries with a request ID, a timestamp and random bytes. Applying an entry
//! must be deterministic, so it cannot generate these values.

use std::sync::atomic::{AtomicU32, Ordering};

use kedge_model::command::{Command, Entry};
use kedge_model::tokens::{Caller, NodeId, RequestId};
use parking_lot::Mutex;

use crate::errors::ProposeError;
use crate::options::Clock;
use crate::simulation;

/// Number of random values per batch. A system call per entry would cost as much as encoding the
/// entry.
const RANDOMS: usize = 64;

/// Builds the entries of this process.
pub(crate) struct Entries {
    proposer: NodeId,
    clock: Clock,
    /// A random value generated at process start.
    run: [u8; 16],
    /// Request IDs issued by this process.
    requests_count: AtomicU32,
    /// Prefetched random values, each used once.
    randoms: Mutex<Vec<[u8; 16]>>,
}

impl Entries {
    pub(crate) fn new(proposer: NodeId, clock: Clock, run: [u8; 16]) -> Self {
        let (requests_count, randoms) = (AtomicU32::new(0), Mutex::default());
        Self { proposer, clock, run, requests_count, randoms }
    }

    /// Builds a log entry. The leader replaces the timestamp with its own time.
    pub(crate) fn new_entry(
        &self,
        request: RequestId,
        caller: Caller,
        command: Command,
    ) -> Result<Entry, ProposeError> {
        let (proposer, random) = (self.proposer, self.next_random()?);
        let mut entry =
            Entry { at: Default::default(), proposer, request, random, caller, command };
        entry.at.0 = (self.clock)();
        Ok(entry)
    }

    /// Returns a request ID that is unique across the cluster.
    pub(crate) fn fresh_request(&self) -> RequestId {
        let count = self.requests_count.fetch_add(1, Ordering::Relaxed).to_be_bytes();
        let [a, b, c, ..] = self.run;
        let [d, e, f, g] = count;
        RequestId::fleeting((self.clock)(), [a, b, c, d, e, f, g])
    }

    fn next_random(&self) -> Result<[u8; 16], ProposeError> {
        let mut left = self.randoms.lock();
        if left.is_empty() {
            let mut fresh = vec![[0; 16]; RANDOMS];
            simulation::fill(fresh.as_flattened_mut()).map_err(ProposeError::Random)?;
            *left = fresh;
        }
        Ok(left.pop().expect("filled just now"))
    }
}
