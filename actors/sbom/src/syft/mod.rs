//! Syft JSON (schema 16), written and read: what Syft and Grype hand to each other.

pub(crate) mod kinds;
mod metadata;
mod read;
mod write;

pub(super) use metadata::has_metadata;
pub(super) use read::from_bytes;
pub(super) use write::to_bytes;
