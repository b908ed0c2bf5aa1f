//! Corrections: rules that fix misidentified packages before matching.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use crate::uuid;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;

/// A correction for all matching packages of an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    pub account: AccountName,
    /// Sequence number; newer rows have higher numbers.
    pub number: u64,
    pub rule: Rule,
    pub author: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub description: String,
    /// Package type, as named in the contract.
    pub kind: String,
    /// Fields and values. A package must match all of them.
    pub fields: Vec<(String, String)>,
    /// Fields to overwrite.
    pub replace: Vec<(String, String)>,
}

impl Correction {
    /// Returns the ID, a UUID.
    #[must_use]
    pub fn id(&self) -> String {
        uuid::of(self.number, self.created_at)
    }
}

impl Rule {
    /// Returns the encoded size of all strings in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let fields = self.fields.iter().chain(&self.replace);
        let fields: usize = fields.map(|(name, value)| name.len() + value.len() + 18).sum();
        self.description.len() + self.kind.len() + fields
    }
}

/// Correction commands. `images` lists the affected images that the proposer knows of, at most
/// `EXCEPTION_IMAGES_MAX`. These images are re-evaluated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Add { account: AccountName, rule: Rule, images: Vec<Digest> },
    Update { account: AccountName, id: String, rule: Rule, images: Vec<Digest> },
    Delete { account: AccountName, id: String, images: Vec<Digest> },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Correction(Box<Correction>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Add { account, .. } => Needs::Account(account, Permission::AddCorrection),
            Self::Update { account, .. } => Needs::Account(account, Permission::UpdateCorrection),
            Self::Delete { account, .. } => Needs::Account(account, Permission::DeleteCorrection),
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }
}
