//! What the simulation promises: seeds hold, a seed repeats, and what is wrong is noticed.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "test code")]

mod lost_files;
mod repeat;
mod sabotage;
mod seeds;
