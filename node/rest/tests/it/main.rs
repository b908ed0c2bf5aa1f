//! The interface over a node of its own, without sockets: requests go into the router, answers
//! come out.

#![allow(clippy::unwrap_used, reason = "the helpers of tests stand outside of test functions")]

// Its own tests need more of it.
#[allow(dead_code)]
#[path = "../../../../actors/identity/tests/it/provider.rs"]
mod provider;

mod accounts;
mod authorisation;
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
mod roles;
mod safeguards;
mod schema;
mod sessions;
mod sign_on;
mod users;
mod world;
