//! Integration tests for the order of every scheme, ranges, and malicious input.

mod properties;
mod ranges;
mod tables;
