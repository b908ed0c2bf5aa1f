//! Helpers for end-to-end tests: an in-process node (`node`), a fake registry (`registry`) and ECR
//! API (`cloud`), in-memory images (`image`), a feed mirror (`feeds`), and objects whose
//! documents can be damaged (`documents`).
//!
//! Never part of a shipped binary. A failing helper means a failed test, so the helpers panic on
//! errors.
#![allow(clippy::unwrap_used)]

pub mod cloud;
pub mod documents;
pub mod feeds;
pub mod image;
pub mod node;
pub mod policy;
pub mod registry;
