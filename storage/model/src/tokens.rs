//! Small identifier types that several entities share.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::LazyLock;

/// Name of an account: the boundary between tenants.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AccountName(pub String);

impl AccountName {
    pub const ADMIN: &'static str = "admin";

    /// Returns the admin account's name without allocating.
    #[must_use]
    pub fn admin() -> &'static Self {
        static ACCOUNT: LazyLock<AccountName> =
            LazyLock::new(|| AccountName::from(AccountName::ADMIN));
        &ACCOUNT
    }

    /// Returns true for the admin account, whose members pass every permission check.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.0 == Self::ADMIN
    }
}

impl fmt::Display for AccountName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<&str> for AccountName {
    fn from(name: &str) -> Self {
        Self(name.to_owned())
    }
}

/// A node ID. Never reused: a node that lost its log rejoins with a new ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node-{}", self.0)
    }
}

/// Chosen by the proposer. A command proposed twice with the same ID is applied once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub [u8; 16]);

impl RequestId {
    /// Prefix of IDs whose commands are retried only briefly.
    const FLEETING: [u8; 3] = *b"\xf1ee";

    /// Creates an ID for a command that only the proposing node retries, and only briefly. These
    /// IDs sort by creation time, which makes storing their responses cheap. Correctness does not
    /// depend on the clock. `unique` must never be reused.
    #[must_use]
    pub fn fleeting(now_ms: i64, unique: [u8; 7]) -> Self {
        let mut id = [0; 16];
        id[..3].copy_from_slice(&Self::FLEETING);
        id[3..9].copy_from_slice(&now_ms.to_be_bytes()[2..]);
        id[9..].copy_from_slice(&unique);
        Self(id)
    }

    /// Returns the prefix and time shared by the [`RequestId::fleeting`] IDs of a two-millisecond
    /// window.
    #[must_use]
    pub fn moment(&self) -> [u8; 9] {
        let mut moment = [0; 9];
        moment.copy_from_slice(&self.0[..9]);
        moment[8] &= !1;
        moment
    }

    /// Returns true if [`RequestId::fleeting`] created this ID.
    #[must_use]
    pub fn is_fleeting(&self) -> bool {
        self.0.starts_with(&Self::FLEETING)
    }
}

/// A job ID. It is derived from the log index at which the job was created, so IDs are unique and
/// ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct JobId(pub u64);

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Derives a deterministic UUID from a text (RFC 9562, version 8).
#[must_use]
pub fn uuid_of(text: &str) -> String {
    let digest = kedge_artifact::digest::Digest::of(text.as_bytes());
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest.as_bytes()[..16]);
    uuid(bytes)
}

fn uuid(mut bytes: [u8; 16]) -> String {
    bytes[6] = (bytes[6] & 0x0f) | 0x80;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// Counts the leases of a job. A result with an old epoch is rejected.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

/// The originator of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Caller {
    /// An authenticated user.
    User {
        user: String,
        /// The account in which the user acts (`x-anchore-account`), usually the user's own
        /// account.
        account: AccountName,
    },
    /// A node acting for itself: leases, results and housekeeping.
    Node(NodeId),
}
