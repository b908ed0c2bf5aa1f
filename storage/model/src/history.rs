//! The dates and authors that an asset had in the system from which it was migrated.
//!
//! A *hold* keeps the events of migrated assets from endpoints, because their findings are not news.

use crate::asset::source_digest;
use crate::command::Needs;
use crate::command::entities::Rules;
use crate::first_seen::Sighting;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The first cluster version that supports [`Change::Import`].
pub const LEVEL: u32 = 26;

/// The first cluster version that supports holds.
pub const HOLD_LEVEL: u32 = 28;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AssetId {
    Image(Digest),
    Source(String),
}

impl AssetId {
    /// Returns the key of the asset in tables that list images and sources together.
    #[must_use]
    pub fn digest(&self) -> Digest {
        match self {
            Self::Image(digest) => *digest,
            Self::Source(id) => source_digest(id),
        }
    }
}

impl fmt::Display for AssetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Image(digest) => digest.fmt(f),
            Self::Source(id) => id.fmt(f),
        }
    }
}

/// An image is named by its digest, and a source by its ID.
impl FromStr for AssetId {
    type Err = <Digest as FromStr>::Err;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        if name.contains(':') {
            name.parse().map(Self::Image)
        } else {
            Ok(Self::Source(name.into()))
        }
    }
}

/// A time replaces only a later one, so no deadline is extended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssetHistory {
    pub account: AccountName,
    pub asset: AssetId,
    pub added_at: Option<Timestamp>,
    /// For a source, its last upload, which orders the revisions.
    pub analyzed_at: Option<Timestamp>,
    /// When each full tag was first seen on the image.
    pub tags: Vec<(String, Timestamp)>,
    /// By repository.
    pub sightings: Vec<(String, Vec<Sighting>)>,
    pub annotations: Vec<Authorship>,
}

/// Who wrote a vulnerability annotation, and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorship {
    pub id: String,
    pub author: String,
    pub created_at: Option<Timestamp>,
    pub updated_at: Option<Timestamp>,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Import(Box<AssetHistory>),
    /// Starts or renews the account's hold, and adds an asset to it.
    Hold {
        account: AccountName,
        asset: Option<AssetId>,
    },
    /// Ends the hold, and forgets a page of its assets.
    Release {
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
        Needs::System(Permission::UpdateSystemConfig)
    }

    fn level(&self) -> u32 {
        match self {
            Self::Import(_) => LEVEL,
            Self::Hold { .. } | Self::Release { .. } => HOLD_LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Release { .. })
    }
}

/// Moves `time` back to `earlier`, if that is earlier.
pub fn backdate(time: &mut Timestamp, earlier: Option<Timestamp>) {
    *time = earlier.map_or(*time, |earlier| earlier.min(*time));
}
