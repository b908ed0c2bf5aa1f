//! Tests the public API with layers and images built in memory.

#![allow(clippy::unwrap_used, reason = "the helpers of tests stand outside of test functions")]

mod caches;
mod catalog;
mod coverage;
mod development;
mod executables;
mod extras;
mod joined;
mod layers;
mod licenses;
mod links;
mod provenance;
mod relations;
mod selection;
mod served;
mod stacks;
mod stale_locks;
mod support;
mod wheels;
mod wild;
