//! Nodes in real folders: start, propose, crash, start again.

#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

mod common;
mod compaction;
mod disk;
mod faults;
mod kill;
mod loopback;
mod lost_files;
mod offline;
mod peers;
mod recovery;
mod rotation;
mod upgrade;
