//! End-to-end tests of the `kedgectl` binary: they pass arguments and check the output, files and
//! exit code. Local commands use generated fixtures, and client commands use a stub server.

#![allow(clippy::unwrap_used, reason = "helpers of tests may panic like tests")]
mod access;
mod admission;
mod audit;
mod backup;
mod baseline;
mod cluster;
mod finding;
mod first_scan;
mod first_sync;
mod fix;
mod fix_plan;
mod fixtures;
mod foreign;
mod gates;
mod help;
mod image_vuln;
mod install;
mod invariance;
mod kernel_headers;
mod layer_cache;
mod least_access;
mod local;
mod matching;
mod node;
mod not_checked;
mod on_demand;
mod partial_mirror;
mod pins;
mod policy_preview;
mod prefer_docker;
mod proxy;
mod publish;
mod pull_request;
mod repo;
mod resolve;
mod run;
mod sboms;
mod signatures;
mod signers;
mod source_mappings;
mod stub;
mod triage;
mod trivy;
mod unidentified;
