//! Parses vulnerability feeds into normalized advisories and stores them in the dataset that
//! matching reads.
//!
//! A *feed* (or *driver*) is an upstream source, listed in `source`. It consists of *documents*,
//! such as one archive per ecosystem. `parse` turns a document into *records*. An advisory record
//! has one *row* for each package and *scope* (a distribution release or a language ecosystem).
//! `dataset` stores each document as a *segment*, and the segments of all feeds form a
//! *generation*. `vex` reads and writes VEX documents.
//!
//! Used by `kedge-fetch` (which downloads the feeds), the feed sync actor and the CLI. This crate
//! is pure: it opens no files or sockets, reads no clock and starts no threads. It does not decide
//! what matches. It only preserves the feeds' statements, including "not affected".

pub mod limits;

pub mod source;

mod archive;
mod bounds;
mod ecosystem;
mod json;
mod module;
mod names;
mod parallel;
mod parse;
mod ranges;
mod record;
mod severity;
mod streams;
mod text;
mod unpack;
mod xml;

mod alpine;
mod arch;
mod bodhi;
mod chainguard;
mod debian;
mod echo;
mod epss;
mod kev;
mod osv;
mod oval;
mod photon;
mod rhel;
mod ubuntu;
mod updateinfo;

mod eol;
mod ghsa;
mod nvd;
mod wordfence;

pub mod age;
pub mod published;
pub mod skips;
pub mod trusted_root;
pub mod vex;

pub mod dataset;

pub use alpine::release_documents;
pub use debian::release as debian_release;
pub use names::normalize_package;
pub use nvd::file::{CopyIdentity, build_time as nvd_build_time, each_item as each_nvd_item};
pub use parallel::Threads;
pub use parse::{Item, ParseError, ReadSeek, Report, parse, parse_changes, parse_on};
pub use ranges::scheme as version_scheme;
pub use source::{SOURCES, Source};
pub use text::is_cve;
