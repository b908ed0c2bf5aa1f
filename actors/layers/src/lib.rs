//! What is inside an image: documents that describe it, layers that hold it, the squash over the stack.
//!
//! Reading order: [`manifest`] (what an image is made of), [`decode`] (blob bytes to tar bytes),
//! [`tar`] (tar bytes to entries), [`collect`] (entries to facts), [`layer`] (the three composed,
//! with digests), [`tree`] (facts of all layers to one SBOM). [`extras`] looks for secrets and the like
//! in the same pass.
//!
//! An engine: it opens no file and no connection, keeps no clock, starts no thread and logs
//! nothing. All input is hostile; every limit is in [`limits`].

pub mod budget;
pub mod captured;
pub mod collect;
mod coverage;
mod databases;
pub mod decode;
mod development;
pub mod dockerfile;
pub mod entries;
pub mod excluded;
pub mod extras;
mod gunzip;
mod history;
pub mod layer;
pub mod limits;
pub mod lineage;
pub mod linked;
mod links;
mod lists;
mod locks;
pub mod manifest;
mod merged;
mod names;
mod noted;
mod numbers;
mod owners;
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
pub mod tree;
