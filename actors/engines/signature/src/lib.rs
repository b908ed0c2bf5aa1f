//! Verifies and creates Sigstore signatures and attestations, offline.
//!
//! `trust` compiles the trusted signers. `material` reads an attachment of any cosign format into
//! one form, and `check` decides whether a signer signed it. `verify` does that for all attachments
//! of an image, and reads their content with `statement` and `provenance`. `signing` creates
//! attestations. The cryptography comes from `sigstore-verify` and the libraries in `provider`.
//! `tuf` verifies updates of the public trusted root.
//!
//! This crate must not do I/O.

pub mod limits;
pub mod tuf;

mod check;
mod material;
mod provenance;
mod provider;
mod signing;
mod statement;
mod trust;
mod verify;

pub use provider::install_provider;
pub use signing::{Signed, SigningKey};
pub use trust::{Trust, key_fingerprint, validate_root, validate_signer};
pub use verify::{Document, Verification};

/// Part of cache keys. Increase it when the same input can give another result.
pub const VERSION: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("invalid signer: {0}")]
    Signer(String),
    #[error("invalid public key: {0}")]
    PublicKey(String),
    #[error("invalid trusted root: {0}")]
    Root(String),
    #[error("invalid private key: {0}")]
    PrivateKey(String),
    #[error("cannot decrypt the private key: the password is wrong")]
    Password,
    #[error("invalid predicate: {0}")]
    Predicate(String),
}
