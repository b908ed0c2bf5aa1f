//! Lifecycle policies, which delete old images in all accounts.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifecyclePolicy {
    /// A UUID.
    pub id: String,
    pub settings: Settings,
    /// Previous and current conditions, newest last; at most `LIFECYCLE_VERSIONS_MAX`.
    pub versions: Vec<Conditions>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

impl LifecyclePolicy {
    #[must_use]
    pub fn current(&self) -> Option<&Conditions> {
        self.versions.last()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Unique.
    pub name: String,
    pub description: String,
    pub is_enabled: bool,
}

/// Selects the images that a policy deletes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conditions {
    /// Starts at 1 and increases with each change.
    pub version: u32,
    pub includes_running: bool,
    /// Matches images analyzed more than this many days ago; 0 matches all.
    pub days: u32,
    pub includes_bases: bool,
    pub includes_failed: bool,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Put {
        /// The policy to update; `None` creates a policy.
        id: Option<String>,
        settings: Settings,
        /// The version is assigned when the command is applied.
        conditions: Conditions,
    },
    Delete {
        id: String,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Policy(Box<LifecyclePolicy>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        Needs::System(match self {
            Self::Put { id: None, .. } => Permission::CreateLifecyclePolicy,
            Self::Put { id: Some(_), .. } => Permission::UpdateLifecyclePolicy,
            Self::Delete { .. } => Permission::DeleteLifecyclePolicy,
        })
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        // Lifecycle policies free space.
        true
    }
}
