//! Superseded builds: tagged images that are no longer current, because newer builds replaced them.
//! See `docs/decisions/044-superseded-builds.md`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 19;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub is_enabled: bool,
    /// Patterns of the repositories that keep a line for each minor version.
    pub minor_lines: Vec<String>,
}

/// Marks an image as superseded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Supersession {
    pub image: Digest,
    /// The first build that superseded the image. It may since have been superseded or deleted.
    pub by: Digest,
    pub at: Timestamp,
}

/// Keeps an image current.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pin {
    pub image: Digest,
    pub reason: String,
    pub by: String,
    pub at: Timestamp,
}

/// Records that an application version is no longer supported, and no longer keeps its images
/// current.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndOfSupport {
    pub at: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub image: Digest,
    pub by: Digest,
    /// The image's `last_updated`. An image that has changed since may have a new tag, and is skipped.
    pub updated_at: Timestamp,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    SetSettings {
        account: AccountName,
        settings: Settings,
    },
    Pin {
        account: AccountName,
        image: Digest,
        reason: String,
    },
    Unpin {
        account: AccountName,
        image: Digest,
    },
    SetSupport {
        account: AccountName,
        application: String,
        version: String,
        is_supported: bool,
    },
    /// At most `BUILDS_MARKED_MAX` images in each list.
    Mark {
        account: AccountName,
        superseded: Vec<Replacement>,
        current: Vec<Digest>,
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
            Self::SetSettings { account, .. } => Needs::Account(account, Permission::UpdatePolicy),
            Self::Pin { account, .. } | Self::Unpin { account, .. } => {
                Needs::Account(account, Permission::CreateVulnAnnotation)
            }
            Self::SetSupport { account, .. } => {
                Needs::Account(account, Permission::UpdateApplication)
            }
            Self::Mark { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Unpin { .. })
    }
}
