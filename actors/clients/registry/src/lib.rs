//! The client for image registries (OCI distribution protocol).
//!
//! An `Endpoint` describes how one account reaches one registry: host, credentials, TLS and egress
//! rules. For each operation, `Client` opens a *session* that selects the URL scheme, responds to
//! authentication challenges, follows redirects and retries transient errors. All requests go
//! through `kedge-egress`.
//!
//! This is the only crate that contacts registries, so it enforces the rules for them:
//!
//! - which hosts may receive credentials (`auth`)
//! - how cloud keys and machine identities are exchanged for temporary credentials (`login`)
//! - where redirects may lead (`session`)
//! - how much data is read (`limits`)
//! - that content matches the requested digest (`blob`, `manifest`)
//!
//! `discovery` downloads the signatures and attestations of an image, and `attach` uploads them.
//!
//! This crate must not write to disk, read the environment, follow URLs from an image (foreign
//! layers) or interpret layer contents.

pub mod blob;
pub mod budget;
pub mod client;
pub mod endpoint;
pub mod error;
pub mod limits;
pub mod login;
pub mod manifest;
pub mod options;
pub mod reader;

mod attach;
mod auth;
mod catalog;
mod challenge;
mod discovery;
mod oci;
mod push;
mod referrers;
mod relay;
mod request;
mod retry;
mod session;
mod steps;
mod tags;
mod transport;

pub use blob::BlobStream;
pub use budget::Budget;
pub use client::{Client, Descriptor, ResolvedManifest};
pub use endpoint::{Credential, EgressRule, Endpoint, Mirror, Password, PlainHttp};
pub use error::Error;
pub use kedge_egress::Proxy;
pub use manifest::MediaType;
pub use options::Options;
pub use reader::{BlobReader, Pump};
pub use session::base_url;
pub use steps::{Step, StepName, StepResult};
