//! End-to-end analyses from every kind of source.

#![allow(clippy::unwrap_used, reason = "a test that cannot be set up fails")]

mod cancel;
mod captured;
mod catalogue;
mod claims;
mod directory;
mod fixture;
mod hostile;
mod isolated;
mod local;
mod platform;
mod ranges;
mod reread;
mod same_bytes;
