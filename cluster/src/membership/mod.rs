//! Who belongs to the cluster, and how each of them is.
//!
//! The replicated rows say what is wanted ([`roster`] keeps them at hand); pulses say what is
//! ([`pulse`]). On the leader [`reconcile`] makes the consensus engine's membership follow the
//! rows. [`admission`] lets nodes in, [`meeting`] those that know the cluster's secret, [`certificates`] is what they prove themselves with, and
//! [`peered`] holds the connections. [`claims`] is about nodes of other clusters.

pub(crate) mod admission;
mod alerts;
pub(crate) mod certificates;
pub(crate) mod claims;
pub(crate) mod meeting;
pub(crate) mod peered;
pub(crate) mod progress;
pub(crate) mod pulse;
pub(crate) mod reconcile;
pub(crate) mod removal;
pub(crate) mod roster;
pub(crate) mod upgrade;
