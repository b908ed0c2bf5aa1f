//! How actors live: the tree and its restarts, jobs and their leases, what all of them share.

pub mod cache;
pub mod duty;
pub mod fault;
pub mod keyed;
pub mod lease_watch;
pub mod periodic;
pub mod pool;
pub(crate) mod recent;
pub(crate) mod requeue;
pub mod sandboxed;
pub mod shared;
pub mod spread;
pub mod supervisor;
pub(crate) mod task;
pub(crate) mod tree;
pub mod vault;
