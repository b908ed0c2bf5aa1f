//! An account's trusted signers, and the signatures and documents that are attached to its images.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::attestation::{Kind, SigningMethod};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 16;
/// The first cluster version that can limit a signer to some kinds of attachment.
pub const TRUSTED_KINDS_LEVEL: u32 = 17;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustedSigner {
    pub name: String,
    pub method: SigningMethod,
    /// Blob of the `trusted_root.json` of a private Sigstore instance.
    pub trusted_root: Option<Digest>,
    /// Changes with each of the fields above, and with the signer's [`TrustedKinds`].
    pub id: Digest,
    pub last_updated: Timestamp,
    pub updated_by: String,
}

impl TrustedSigner {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        self.trusted_root.into_iter().collect()
    }
}

/// The kinds of attachment that a signer is limited to. Other signers have no row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustedKinds(pub Vec<Kind>);

/// A summary of an account's signers, so that checking a verdict reads one small row.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignerSet {
    /// The name and ID of each signer, sorted by name.
    pub members: Vec<(String, Digest)>,
    /// `None` if the account never had a signer.
    pub changed_at: Option<Timestamp>,
}

/// The result of the last lookup or verification that changed anything for an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lookup {
    /// `None` if nothing is attached and the image is in no index.
    pub attachments: Option<Attachments>,
    /// Why the lookup failed in at least one repository.
    pub error: Option<String>,
    /// When the registry was queried.
    pub at: Timestamp,
}

impl Lookup {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        let Some(stored) = &self.attachments else { return Vec::new() };
        stored.contents.iter().copied().chain([stored.listing, stored.verification]).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachments {
    /// Blob that lists the attachments by repository and index (JSON).
    pub listing: Digest,
    /// Blobs with the contents of the attachments and their manifests. Each holds several.
    pub contents: Vec<Digest>,
    /// Blob of the verification results (JSON). They are valid only for `trust_id`.
    pub verification: Digest,
    /// Identifies the signers, the trusted root and the version of the verifier.
    pub trust_id: Digest,
}

/// An SBOM or VEX document that a trusted signer attached. Queries identify the signers by name,
/// and rows by [`TrustedSigner::id`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedDocument<S = String> {
    pub kind: Kind,
    /// The digest of the attachment.
    pub digest: Digest,
    /// The image manifest or index that it is attached to.
    pub subject: Digest,
    /// Blob of the document without its envelope (zstd).
    pub blob: Digest,
    pub signers: Vec<S>,
    pub signed_at: Option<Timestamp>,
}

/// An image's verified documents. Images without any have no row.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Documents(pub Vec<VerifiedDocument<Digest>>);

impl Documents {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        self.0.iter().map(|document| document.blob).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupUpdate {
    pub account: AccountName,
    pub digest: Digest,
    /// The row that the update is based on, so that a slow lookup never replaces a newer one.
    pub replaces: Option<Lookup>,
    pub lookup: Lookup,
    pub documents: Documents,
    /// Queues an evaluation of the image.
    pub reevaluate: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    PutSigner {
        account: AccountName,
        name: String,
        method: SigningMethod,
        trusted_root: Option<Digest>,
    },
    DeleteSigner {
        account: AccountName,
        name: String,
    },
    Record(Box<LookupUpdate>),
    PutLimitedSigner {
        account: AccountName,
        name: String,
        method: SigningMethod,
        trusted_root: Option<Digest>,
        kinds: TrustedKinds,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Signer(Box<TrustedSigner>),
    Done,
    /// The update was dropped, because another lookup was recorded first.
    Superseded,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::PutSigner { account, .. }
            | Self::PutLimitedSigner { account, .. }
            | Self::DeleteSigner { account, .. } => {
                Needs::Account(account, Permission::UpdatePolicy)
            }
            Self::Record(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        match self {
            Self::PutLimitedSigner { .. } => TRUSTED_KINDS_LEVEL,
            Self::PutSigner { .. } | Self::DeleteSigner { .. } | Self::Record(_) => LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::DeleteSigner { .. })
    }
}
