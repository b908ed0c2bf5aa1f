//! Cluster membership and node health.
//!
//! The replicated node *rows* hold the desired membership, and [`roster`] caches them. A *pulse* is
//! the status message that nodes exchange every second ([`pulse`]). On the leader, [`reconcile`]
//! changes the Raft membership to match the rows.
//!
//! [`admission`] admits nodes with a join token, and [`meeting`] issues tokens to nodes that have
//! the cluster secret. [`certificates`] manages the mTLS certificates, and [`peered`] holds the
//! connections. [`claims`] detects nodes of another cluster that treat this node as their member.
//! [`departure`] removes the nodes that an orchestrator stops when it scales down.

pub(crate) mod admission;
mod alerts;
pub(crate) mod certificates;
pub(crate) mod claims;
pub(crate) mod departure;
pub(crate) mod meeting;
pub(crate) mod peered;
pub(crate) mod progress;
pub(crate) mod pulse;
pub(crate) mod reconcile;
pub(crate) mod removal;
pub(crate) mod roster;
pub(crate) mod upgrade;
