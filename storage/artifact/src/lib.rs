//! The data types that all engines share.
//!
//! A cataloger finds *packages* ([`package`]) in an image and lists them in an *SBOM* ([`sbom`]).
//! The matcher compares them with *advisories* ([`advisory`]) to produce *findings* ([`finding`]),
//! which VEX statements ([`vex`]) can suppress. A *problem* ([`problem`]) is a defect in the input
//! that is returned with the result; a problem that may hide vulnerabilities is a *gap*.
//!
//! Keep this crate small: sixteen crates rebuild when it changes. It does no I/O, reads no clock
//! and has no storage dependency.
//!
//! All types are encoded both as JSON (documents) and with a positional codec (rows, caches), so
//! none may use serde's `skip_serializing_if`, `untagged` or `flatten`. The exception is
//! [`sbom::Sbom`], which is only a document.

pub mod advisory;
pub mod anchore;
pub mod attachment;
pub mod attestation;
pub mod credentials;
pub mod digest;
pub mod distro;
pub mod encoding;
pub mod enrichment;
pub mod extras;
pub mod finding;
pub mod finding_identity;
pub mod go;
pub mod hash;
pub mod image;
pub mod java;
pub mod kind;
pub mod license;
pub mod name_set;
pub mod not_checked;
pub mod package;
pub mod problem;
pub mod project;
pub mod provenance;
pub mod purl;
pub mod reference;
pub mod rpm_module;
pub mod sbom;
pub mod text;
pub mod time;
pub mod ubuntu;
pub mod unidentified;
pub mod vex;
