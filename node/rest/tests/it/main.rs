//! Tests of the REST API on an in-process node. Requests go directly to the router, without sockets.

#![allow(clippy::unwrap_used, reason = "the helpers of tests stand outside of test functions")]

// These tests use only part of the module.
#[allow(dead_code)]
#[path = "../../../../actors/clients/identity/tests/it/provider.rs"]
mod provider;

mod accounts;
mod audit;
mod authorization;
mod bodies;
mod cluster;
mod contract;
mod image_results;
mod keys;
mod matching;
mod matrix;
mod policies;
mod privileges;
mod registries;
mod requests;
mod rights;
mod roles;
mod round_trips;
mod safeguards;
mod schema;
mod sessions;
mod sign_on;
mod trust;
mod users;
mod world;
