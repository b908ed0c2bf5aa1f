//! Retention of sources, application versions and expired exceptions, in all accounts.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 15;
/// The first cluster version in which retention keeps a version whose support was confirmed.
pub const SUPPORT_LEVEL: u32 = 24;

/// A value of 0, which is the default, keeps everything.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Revisions kept of each source repository or uploaded SBOM.
    pub source_revisions: u32,
    /// Versions kept of each application.
    pub application_versions: u32,
    /// Days that an exception is kept after it has expired.
    pub expired_exception_days: u32,
}

/// The state from which an account's objects were selected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basis {
    pub settings: Settings,
    /// Counts the changes that can protect a source or a version from deletion.
    pub reference_count: u64,
}

/// An object to delete. It is kept if its time has changed since it was selected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expired {
    Source { id: String, last_updated: Timestamp },
    Version { application: String, id: String, last_updated: Timestamp },
    Exception { id: String, created_at: Timestamp },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Set(Settings),
    /// Has no effect unless `basis` is still current.
    Delete {
        account: AccountName,
        basis: Basis,
        object: Expired,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Set(_) => Needs::System(Permission::UpdateLifecyclePolicy),
            Self::Delete { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        true
    }
}
