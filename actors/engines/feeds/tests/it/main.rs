//! Integration tests for the parsers and the dataset, using small handwritten documents.

// clippy.toml allows these only in `#[test]` functions, not in helpers.
#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm)]

mod cna;
mod dataset;
mod difference;
mod distros;
mod extras;
mod findings;
mod hostile;
mod parallel;
mod parsers;
mod products;
mod published;
mod support;
mod touched;
mod vex;
