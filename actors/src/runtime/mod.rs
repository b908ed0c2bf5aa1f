//! The actor runtime.
//!
//! `supervisor` starts and restarts the actors listed in `tree`. A `pool` runs jobs, each under a
//! *lease* that its node must renew, and `lease_watch` revokes expired leases. `periodic` runs
//! recurring tasks. `duty` publishes this node's role and state, which determine the work that it
//! accepts. `shared` holds the resources that all actors use.

pub mod cache;
pub(crate) mod delta;
pub mod duty;
pub mod fault;
pub mod keyed;
pub mod lease_watch;
pub mod periodic;
pub(crate) mod pinned;
pub mod pool;
pub mod prefetch;
pub(crate) mod recent;
pub(crate) mod requeue;
pub(crate) mod running_references;
pub mod sandboxed;
pub mod shared;
pub(crate) mod steady_clock;
pub mod supervisor;
pub(crate) mod task;
pub(crate) mod tree;
pub mod vault;
mod zstd_contexts;
