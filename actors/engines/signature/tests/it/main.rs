//! `testdata/` holds the output of cosign 3.0.4, run against `.ci/signatures/sigstore.go`.
#![allow(clippy::unwrap_used)]

mod common;
mod cosign;
mod documents;
mod signers;
