//! The actor runtime.
//!
//! A `supervisor` starts and restarts actors, and records their `status`. A `pool` runs jobs, each
//! under a *lease* that its node must renew. `periodic` runs recurring tasks. `duty` publishes this
//! node's role and state, which determine the work that it accepts. `shared` holds the resources
//! that all actors use.

pub mod cache;
pub(crate) mod cost;
pub(crate) mod delta;
pub mod duty;
pub mod fault;
pub mod keyed;
pub mod periodic;
pub(crate) mod pinned;
pub mod pool;
pub(crate) mod recent;
pub(crate) mod running_references;
pub mod sandboxed;
pub mod shared;
pub mod status;
pub(crate) mod steady_clock;
pub(crate) mod supervisor;
pub mod task;
pub mod vault;
mod zstd_contexts;
