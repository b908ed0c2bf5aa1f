//! Simulation tests: seeds pass, runs are deterministic, and deliberate bugs are detected.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "test code")]

mod lost_files;
mod recovery;
mod repeat;
mod sabotage;
mod seeds;
