//! The work of the `analyzers` supervisor: the pools that analyze and evaluate images, and the
//! recovery of jobs whose node has failed. [`crate::images`] and [`crate::checks`] implement the jobs.

pub(crate) mod actors;
pub mod lease_watch;
mod requeue;
pub(crate) mod stalls;
