//! Payloads of the larger commands, each named after its command.

use crate::feed::{DriverReport, DriverSettings, DriverStatus, Generation};
use crate::registry::RegistryKind;
use crate::tokens::{AccountName, Epoch, JobId, NodeId};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// See [`crate::command::Command::Bootstrap`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bootstrap {
    pub user: String,
    /// argon2id PHC string.
    pub password_hash: String,
    /// Wrapped data key of the admin account.
    pub data_key: Vec<u8>,
    pub policy: PolicySeed,
}

/// See [`crate::command::Command::CreateAccount`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateAccount {
    pub name: AccountName,
    pub email: String,
    pub data_key: Vec<u8>,
    pub policy: PolicySeed,
}

/// A policy whose document is already stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicySeed {
    pub id: String,
    pub name: String,
    pub description: String,
    /// Blob of the document.
    pub document: Digest,
}

/// See [`crate::command::Command::PutRegistry`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutRegistry {
    pub account: AccountName,
    /// `host[:port][/path][/*]`.
    pub registry: String,
    pub name: String,
    pub kind: RegistryKind,
    pub user: String,
    /// Encrypted password; `None` keeps the stored one.
    pub sealed_password: Option<Vec<u8>>,
    pub verify_tls: bool,
    /// If true, the row must not exist; if false, it must exist.
    pub create: bool,
}

/// See [`crate::command::Command::AddImage`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddImage {
    pub account: AccountName,
    /// Digest of the platform's manifest.
    pub digest: Digest,
    /// Digest of the index, or of the manifest itself.
    pub parent_digest: Digest,
    /// Digest of the configuration.
    pub image_id: Option<Digest>,
    /// Registry host, with its port if any.
    pub registry: String,
    pub repository: String,
    pub tag: String,
    pub platform: Platform,
    /// Key-value pairs to set; the value `null` removes the key.
    pub annotations: Vec<(String, String)>,
    /// Blob of the Dockerfile.
    pub dockerfile: Option<Digest>,
    /// Reanalyzes the image even if it has a result.
    pub force: bool,
    /// Overrides the entry's time as the image's creation time.
    pub created_at: Option<Timestamp>,
}

/// See [`crate::command::Command::PutPolicy`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutPolicy {
    pub account: AccountName,
    pub policy: PolicySeed,
    /// If true, the row must not exist; if false, it must exist.
    pub create: bool,
    /// Activates the policy. `Some(false)` is rejected for the active policy.
    pub active: Option<bool>,
}

/// See [`crate::command::Command::ActivateGeneration`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivateGeneration {
    /// The sync job to complete; `None` for an import.
    pub job: Option<(JobId, Epoch)>,
    /// `None` if no generation was built; the job then continues.
    pub generation: Option<Generation>,
    /// Feed statuses; empty keeps the stored statuses.
    pub drivers: Vec<DriverStatus>,
}

/// See [`crate::command::Command::InstallAuthority`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstallAuthority {
    /// DER.
    pub certificate: Vec<u8>,
    pub digest: [u8; 32],
    /// The private key, encrypted with the cluster key.
    pub sealed_key: Vec<u8>,
    /// The first node, when the cluster's first CA is installed.
    pub first: Option<AdmitNode>,
}

/// See [`crate::command::Command::AdmitNode`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdmitNode {
    /// SHA-256 of the token's secret; zeroes for the first node.
    pub token: [u8; 32],
    /// Made unique if it is already taken.
    pub name: String,
    pub address: String,
    pub public_key: [u8; 32],
    /// The newest cluster version that the node supports.
    pub level: u32,
    pub version: String,
}

/// See [`crate::command::Command::ReadmitNode`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadmitNode {
    /// The ID of the node whose log was lost.
    pub old: NodeId,
    /// SHA-256 of the public key that the node uses with its new ID.
    pub public_key: [u8; 32],
}

/// See [`crate::command::Command::PutDriver`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutDriver {
    pub name: String,
    /// Replaces all previous settings.
    pub settings: DriverSettings,
    /// The required current version; 0 means that no settings exist.
    pub expect: Option<u64>,
}

/// See [`crate::command::Command::FinishSync`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishSync {
    /// The sync job. It is completed if `generation` is set.
    pub job: JobId,
    /// The lease holder's epoch.
    pub epoch: Epoch,
    /// `None` if nothing could be downloaded or the result is unusable.
    pub generation: Option<Generation>,
    /// One report per attempted feed.
    pub reports: Vec<DriverReport>,
}

/// See [`crate::command::Command::RecordChanges`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordChanges {
    pub job: JobId,
    /// The lease holder's epoch.
    pub epoch: Epoch,
    /// At most `CHANGES_MAX`.
    pub changes: Vec<ImageChange>,
    /// The last processed image; `None` when all are processed, which completes the job.
    pub done: Option<(AccountName, Digest)>,
}

/// How a new generation changed an image's vulnerabilities.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageChange {
    pub account: AccountName,
    pub digest: Digest,
    pub added: ChangedVulnerabilities,
    /// Vulnerabilities whose severity, fix or exploitation status changed.
    pub updated: ChangedVulnerabilities,
    pub removed: ChangedVulnerabilities,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedVulnerabilities {
    pub count: u32,
    /// The most severe IDs first; at most `CHANGES_NAMED_MAX`.
    pub ids: Vec<String>,
}

/// See [`crate::command::Command::PutVex`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutVex {
    pub account: AccountName,
    /// Replaces a document with the same name.
    pub name: String,
    /// Blob of the document.
    pub document: Digest,
    pub author: String,
    pub statement_count: u32,
}
