//! Parses image manifests, reads layers and combines them into an SBOM.
//!
//! Terms:
//! - The *facts* of a layer are its entries, whiteouts, packages and problems. They can be cached.
//! - The *body* of an entry is the content of a file.
//! - The *squash* applies the layers in order and builds the SBOM from the files that remain
//!   visible.
//! - *Extras* are the results of optional analyzers, such as the secret scan.
//!
//! [`manifest`] parses the documents that describe an image. For each layer, [`decode`]
//! decompresses the blob, [`tar`] parses the entries and [`collect`] turns them into facts.
//! [`layer`] combines these three steps and verifies the digests, and [`extras`] runs in the same
//! pass. [`tree`] performs the squash.
//!
//! The crate is pure: it does no I/O, reads no clock, starts no threads and does not log. All input
//! is untrusted and is bounded by [`limits`].

pub mod budget;
mod bundles;
mod caches;
pub mod captured;
pub mod collect;
mod coverage;
mod databases;
pub mod decode;
mod development;
pub mod dockerfile;
pub mod entries;
pub mod entry_point;
pub mod excluded;
mod executables;
pub mod extras;
mod graphs;
mod gunzip;
mod history;
mod installations;
pub mod layer;
mod licensing;
pub mod limits;
pub mod lineage;
pub mod linked;
mod links;
mod lists;
mod locks;
pub mod manifest;
mod merged;
mod module_sums;
mod names;
mod numbers;
mod owners;
mod package_notes;
mod packages;
pub mod projects;
mod provenance;
mod purls;
mod relations;
mod repositories;
mod sink;
mod source;
mod stack;
pub mod tar;
pub mod test_data;
pub mod tree;
mod uncovered;
mod unknown_system;
mod wheels;
pub mod windows;
