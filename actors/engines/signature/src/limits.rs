//! Limits on signers and on the parts of an attachment.

/// Every key is tried on every attachment.
pub const SIGNERS_MAX: usize = 100;

pub const NAME_BYTES_MAX: usize = 64;

/// An RSA key of 8,192 bits has 1.5 KB in PEM format.
pub const PUBLIC_KEY_BYTES_MAX: usize = 8 << 10;

/// Sigstore's public root has 7 KB, and GitHub's about 30 KB.
pub const ROOT_BYTES_MAX: usize = 1 << 20;

/// For an issuer, an identity, a predicate type, a reason and each fact of provenance.
pub const TEXT_BYTES_MAX: usize = 1024;

/// For a bundle's certificates, log entries and timestamps, which normally have about 10 KB. Also
/// for an envelope's list of signatures and a statement's list of subjects.
pub const PART_BYTES_MAX: usize = 256 << 10;

/// A JSON tree can take 100 times the memory of its text, so larger text is parsed into a tree only
/// if a trusted signer signed it.
pub const UNTRUSTED_TREE_BYTES_MAX: usize = 1 << 20;

/// BuildKit's most detailed provenance includes the Dockerfile and every build step.
pub const PROVENANCE_BYTES_MAX: usize = 16 << 20;

/// A build has one base image for each stage.
pub const BASE_IMAGES_MAX: usize = 64;

/// The product of scrypt's N, r and p. This is twice cosign's strongest setting, and takes 256 MiB.
pub const SCRYPT_COST_MAX: u64 = 1 << 21;
