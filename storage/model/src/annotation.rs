//! Annotations: VEX statements about one vulnerability in one image.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use crate::uuid;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::Status;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Annotation {
    pub account: AccountName,
    pub digest: Digest,
    /// Sequence number; newer rows have higher numbers.
    pub number: u64,
    pub subject: Subject,
    pub said: AnnotationStatement,
    /// Expiry time.
    pub expires_at: Option<Timestamp>,
    /// The user who last edited the annotation.
    pub author: String,
    /// Creation time. An annotation that was carried over (copied from the tag's previous image)
    /// keeps its original time.
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    /// Revision number, starting at 1.
    pub version: u32,
    /// The tag's previous image, if the annotation was carried over from it.
    pub carried_from: Option<Digest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subject {
    /// ID or alias.
    pub vulnerability: String,
    /// `None` applies to the whole image.
    pub package: Option<Package>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Package {
    pub name: String,
    pub version: String,
    /// Package type, as named in the contract.
    pub kind: String,
    /// The package's URLs in the image, without qualifiers.
    pub purls: Vec<String>,
}

/// The statement, with the fields of the contract and OpenVEX. An empty string means unset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnotationStatement {
    /// Never `Accepted`, which is reserved for exceptions.
    pub status: Status,
    pub notes: String,
    /// The contract's justification for `NotAffected`.
    pub justification: String,
    pub impact: String,
    pub action: String,
    pub details: String,
}

impl Annotation {
    /// Returns the ID, a UUID.
    #[must_use]
    pub fn id(&self) -> String {
        uuid::of(self.number, self.created_at)
    }

    /// Returns true if the annotation has not expired at `now`.
    #[must_use]
    pub fn is_active_at(&self, now: Timestamp) -> bool {
        self.expires_at.is_none_or(|end| now < end)
    }
}

/// Annotation commands. Each re-evaluates the image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds an annotation. There is at most one per image, vulnerability and package.
    Add {
        account: AccountName,
        digest: Digest,
        subject: Subject,
        said: AnnotationStatement,
        /// Expiry time.
        expires_at: Option<Timestamp>,
    },
    Update {
        account: AccountName,
        digest: Digest,
        id: String,
        said: AnnotationStatement,
        /// Expiry time.
        expires_at: Option<Timestamp>,
    },
    Delete {
        account: AccountName,
        digest: Digest,
        id: String,
    },
    /// Copies annotations to a tag's new image, once per pair of images.
    Carry {
        account: AccountName,
        from: Digest,
        to: Digest,
        /// At most `VULN_ANNOTATIONS_MAX`.
        ids: Vec<String>,
    },
    /// Re-evaluates images whose annotations have expired, earliest expiry first.
    End,
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Annotation(Box<Annotation>),
    Count(u64),
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Add { account, .. } => Needs::Account(account, Permission::CreateVulnAnnotation),
            Self::Update { account, .. } => {
                Needs::Account(account, Permission::UpdateVulnAnnotation)
            }
            Self::Delete { account, .. } => {
                Needs::Account(account, Permission::DeleteVulnAnnotation)
            }
            Self::Carry { .. } | Self::End => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }
}
