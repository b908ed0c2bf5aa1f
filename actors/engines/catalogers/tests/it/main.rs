//! Tests of the whole cataloger table through the public API.

#![allow(clippy::unwrap_used, reason = "the helpers of tests stand outside of test functions")]

mod development;
mod table;
