//! Registry connection settings, short-lived registry tokens, and login failures.

use crate::command::entities::Rules;
use crate::command::{Needs, PutRegistry};
use crate::image::Failure;
use crate::permission::Permission;
use crate::tokens::{AccountName, Epoch, JobId};
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;

/// A registry's connection settings. A registry without this row was added by an older release. The
/// token server of such a registry may use any port of the registry's host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    /// Additional trusted CA certificates (PEM); may be empty.
    pub certificates: String,
    /// `HOST[:PORT]` of the token servers that may receive the credentials.
    pub token_hosts: Vec<String>,
    /// `HOST[:PORT][/PATH]` of mirrors, which are tried first.
    pub mirrors: Vec<String>,
    /// `http://HOST:PORT` of the proxy; empty for none. The proxy's credentials are stored as a
    /// registry entry named `HOST:PORT`.
    pub proxy: String,
}

/// A short-lived registry token, shared by all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryToken {
    /// [`Registry::last_updated`](crate::registry::Registry::last_updated) of the credentials with
    /// which the token was obtained. Changing these credentials invalidates the token.
    pub of: Timestamp,
    pub user: String,
    /// Password, encrypted with the account's data key.
    pub sealed_password: Vec<u8>,
    pub made_at: Timestamp,
    pub expires_at: Timestamp,
}

/// A persistent registry login failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginFailure {
    /// See [`RegistryToken::of`].
    pub of: Timestamp,
    pub since: Timestamp,
    pub failure: Failure,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds or replaces a registry with its connection settings.
    Put { entry: PutRegistry, reach: Reach },
    /// Stores a new token.
    Made { account: AccountName, registry: String, pass: RegistryToken },
    /// Records the result of a login attempt.
    Tried {
        account: AccountName,
        registry: String,
        /// See [`RegistryToken::of`].
        of: Timestamp,
        /// `None` on success.
        failure: Option<Failure>,
    },
    /// Postpones a job at the registry's request. The attempt is not counted.
    Wait {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
        failure: Failure,
        until: Timestamp,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Registry(Box<crate::registry::Registry>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put { entry, .. } if entry.create => {
                Needs::Account(&entry.account, Permission::CreateRegistry)
            }
            Self::Put { entry, .. } => Needs::Account(&entry.account, Permission::UpdateRegistry),
            Self::Made { .. } | Self::Tried { .. } | Self::Wait { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Wait { .. })
    }
}
