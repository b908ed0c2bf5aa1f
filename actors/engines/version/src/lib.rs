//! Version comparison for every packaging scheme that kedge matches against.
//!
//! A *scheme* (`Scheme`) is a version grammar and its ordering, with one module for each. `ranges`
//! evaluates OSV-style bounds, and `constraint` evaluates range expressions such as `>= 1.0, <
//! 2.0`.
//!
//! The functions are pure: they do no I/O, read no clock, and never size an allocation by an
//! untrusted number. Numbers are compared as digit strings, so they cannot overflow. Used by the
//! matcher, the policy engine and the feed normalizer.
//!
//! This crate does not depend on packages, advisories or distributions; the matcher selects the
//! scheme for a package. An invalid version is always an error, never a guess, and callers report
//! it as a problem.

pub mod limits;

mod error;
mod scheme;
mod text;

pub mod alpm;
pub mod apk;
pub mod deb;
pub mod portage;
pub mod rpm;

pub mod composer;
pub mod conan;
pub mod cran;
pub mod gem;
pub mod go;
pub mod hackage;
pub mod hex;
pub mod julia;
pub mod maven;
pub mod npm;
pub mod nuget;
pub mod pep440;
pub mod pub_semver;
pub mod semver;

pub mod bitnami;
pub mod jvm;
pub mod kb;
pub mod openssl;

pub mod fuzzy;

pub mod constraint;
pub mod declared;
pub mod ranges;

pub use error::VersionError;
pub use rpm::EpochPolicy;
pub use scheme::{Options, ParseSchemeError, Scheme};
