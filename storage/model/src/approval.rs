//! Changes that could hide findings, and that await a second user's approval. A decision stores its
//! own request. See `docs/decisions/045-waivers.md`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::correction::Correction;
use crate::image::AnalysisResult;
use crate::permission::Permission;
use crate::signature::{TrustedKinds, TrustedSigner};
use crate::tokens::AccountName;
use crate::vex::VexDocument;
use crate::waiver::WaiverId;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version with these requests, and with the permission to approve.
pub const LEVEL: u32 = 19;

/// A waiver has at most one request. A different change replaces it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub change: HeldChange,
    /// Differs for each request, so that a review cannot approve a later one.
    pub revision: u64,
    pub by: String,
    pub at: Timestamp,
}

/// The row that an approval stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HeldChange {
    Vex(VexDocument),
    Correction(Correction),
    Signer(TrustedSigner, Option<TrustedKinds>),
    Sbom(Digest, AnalysisResult),
}

impl HeldChange {
    #[must_use]
    pub fn waiver(&self) -> WaiverId {
        match self {
            Self::Vex(document) => WaiverId::Vex(document.name.clone()),
            Self::Correction(correction) => WaiverId::Correction(correction.id()),
            Self::Signer(signer, _) => WaiverId::Signer(signer.name.clone()),
            Self::Sbom(image, _) => WaiverId::Sbom(*image),
        }
    }

    /// Compares two changes of one waiver, ignoring their authors and times.
    #[must_use]
    pub fn has_same_content(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Vex(own), Self::Vex(other)) => own.document == other.document,
            (Self::Correction(own), Self::Correction(other)) => own.rule == other.rule,
            (Self::Signer(own, _), Self::Signer(other, _)) => own.id == other.id,
            (Self::Sbom(_, own), Self::Sbom(_, other)) => own.sbom_content == other.sbom_content,
            (Self::Vex(_) | Self::Correction(_) | Self::Signer(..) | Self::Sbom(..), _) => false,
        }
    }

    /// Returns the permission that requesting the change needs.
    #[must_use]
    pub const fn permission(&self) -> Permission {
        match self {
            Self::Vex(_) => Permission::CreateVulnAnnotation,
            Self::Correction(_) => Permission::AddCorrection,
            Self::Signer(..) => Permission::UpdatePolicy,
            Self::Sbom(..) => Permission::ImportImage,
        }
    }
}

impl Request {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        match &self.change {
            HeldChange::Vex(document) => document.blobs(),
            HeldChange::Correction(_) => Vec::new(),
            HeldChange::Signer(signer, _) => signer.blobs(),
            HeldChange::Sbom(_, result) => result.blobs(),
        }
    }
}

/// An account that required approval before this cluster version has no row, and so keeps the
/// exemption for uploaded VEX documents.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub covers_vex: bool,
}

/// The analyzed images that users deleted last, so that deleting an image does not avoid the approval
/// of an import. Each is the start of a digest, oldest first; at most `DELETED_IMAGES_KEPT_MAX`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedImages(pub Vec<[u8; 8]>);

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Review {
        account: AccountName,
        waiver: WaiverId,
        revision: u64,
        is_approved: bool,
        comment: String,
    },
    Withdraw {
        account: AccountName,
        waiver: WaiverId,
    },
    EndVexExemption {
        account: AccountName,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Review { account, .. } => {
                Needs::Account(account, Permission::ApproveVulnAnnotation)
            }
            // The permission depends on the kind of change.
            Self::Withdraw { .. } => Needs::Row,
            Self::EndVexExemption { account } => Needs::Account(account, Permission::UpdatePolicy),
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Withdraw { .. } | Self::Review { is_approved: false, .. })
    }
}
