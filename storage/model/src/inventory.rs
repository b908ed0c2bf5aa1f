//! The inventory: images running in Kubernetes and ECS, as reported by agents.

use crate::command::entities::Rules;
use crate::command::{AddImage, Needs};
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;
/// The first cluster version that supports [`Change::Amend`].
pub const AMEND_LEVEL: u32 = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Runtime {
    Kubernetes,
    Ecs,
}

impl Runtime {
    pub const ALL: [Self; 2] = [Self::Kubernetes, Self::Ecs];

    /// Returns the name used in the API and in row keys.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Kubernetes => "kubernetes",
            Self::Ecs => "ecs",
        }
    }
}

/// The latest report for one part of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    pub account: AccountName,
    pub runtime: Runtime,
    /// Cluster name, or the ARN for ECS.
    pub cluster: String,
    /// Kubernetes namespace; empty for cluster-wide data.
    pub namespace: String,
    /// Blob of the report.
    pub document: Digest,
    pub container_count: u32,
    pub first_seen: Timestamp,
    pub last_seen: Timestamp,
}

impl Inventory {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        vec![self.document]
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// See [`Inventory::namespace`].
    pub namespace: String,
    /// See [`Inventory::document`].
    pub document: Digest,
    /// See [`Inventory::container_count`].
    pub container_count: u32,
}

/// Settings for the automatic analysis of running images. An account has no row until it sets them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningAnalysis {
    pub account: AccountName,
    pub is_on: bool,
    /// Maximum number of images added per hour.
    pub images_an_hour: u32,
    pub last_updated: Timestamp,
}

/// A running image that cannot be analyzed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreadable {
    pub account: AccountName,
    pub image: String,
    /// As reported; may be empty.
    pub digest: String,
    pub code: String,
    pub reason: String,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Stores a report. Parts that it omits are unchanged.
    Report {
        account: AccountName,
        runtime: Runtime,
        cluster: String,
        /// At most `INVENTORY_PARTS_MAX`.
        parts: Vec<Part>,
    },
    Delete {
        account: AccountName,
        runtime: Runtime,
        cluster: String,
        /// `None` deletes all parts.
        namespace: Option<String>,
    },
    SetAnalysis {
        account: AccountName,
        /// See [`RunningAnalysis::is_on`].
        is_on: bool,
        /// See [`RunningAnalysis::images_an_hour`].
        images_an_hour: u32,
    },
    /// Analyzes a running image. Existing tags are not moved, because the running image may be
    /// older.
    Analyze(Box<AddImage>),
    /// Records events for running images that cannot be analyzed; at most `DECISIONS_MAX`.
    Unreadable(Vec<Unreadable>),
    /// Replaces the document of an existing part. This is not a report, so its times are unchanged.
    Amend { account: AccountName, runtime: Runtime, cluster: String, part: Part },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Deleted(u64),
    Analysis(RunningAnalysis),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Report { account, .. } => Needs::Account(account, Permission::SyncInventory),
            Self::Delete { account, .. } | Self::Amend { account, .. } => {
                Needs::Account(account, Permission::DeleteInventory)
            }
            Self::SetAnalysis { account, .. } => {
                Needs::Account(account, Permission::UpdateSubscription)
            }
            Self::Analyze(_) | Self::Unreadable(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        if matches!(self, Self::Amend { .. }) { AMEND_LEVEL } else { LEVEL }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }
}
