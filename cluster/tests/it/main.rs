//! Integration tests with real data directories: start, propose, crash and restart.

#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

mod common;
mod compaction;
mod departure;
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
