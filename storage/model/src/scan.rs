//! Scans that supply their own registry credentials, such as scans that Harbor requests. The
//! credentials apply to one image and are deleted with the job that used them.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    pub account: AccountName,
    /// An image, or an index whose images are not yet known.
    pub digest: Digest,
    /// The registry's public host name.
    pub registry: String,
    pub repository: String,
    pub tag: String,
    /// The host to pull from.
    pub host: String,
    /// True if `host` is accessed without TLS.
    pub is_plain: bool,
    /// The credentials, encrypted for this image.
    pub sealed_login: Vec<u8>,
    pub created_at: Timestamp,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Stores credentials until the image is analyzed, replacing earlier credentials. `created_at`
    /// is set to the time of the log entry.
    Begin(Scan),
    /// Deletes the credentials.
    End { account: AccountName, digest: Digest },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            // This stores registry credentials, even if only for one image.
            Self::Begin(scan) => Needs::Account(&scan.account, Permission::CreateRegistry),
            Self::End { account, .. } => Needs::Account(account, Permission::CreateImage),
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::End { .. })
    }
}
