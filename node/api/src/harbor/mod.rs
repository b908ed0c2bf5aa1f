//! Harbor's pluggable scanner API, version 1.2, under `/api/v1`. It lets Harbor use a node as its
//! scanner: Harbor reads the scanner's metadata, requests a scan and polls for the report.

pub mod scans;

join_operations!(scans);
