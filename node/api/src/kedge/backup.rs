//! Cluster backups.

use crate::anchore::users::Secret;
use crate::operation::Raw;
use crate::routes::Access::InSystem;
use crate::routes::{ApiFamily, Body, Reads, Repeat, Timeout};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Stream an encrypted backup, consistent at one log index; the stream is aborted on failure
    CreateBackup: POST "/kedge/v1/backup", InSystem(Permission::ManageCluster),
        raw_body(Body::Json, BackupRequest) => Raw,
        .produces("application/octet-stream")
        .reads(Reads::Node)
        .timeout(Timeout::Transfer)
        .repeat(Repeat::Never);

    /// List scheduled backups
    ListBackups: GET "/kedge/v1/system/backups", InSystem(Permission::ManageCluster)
        => ScheduledBackups,
        .reads(Reads::Node);

    /// Run a scheduled backup now
    RunBackup: POST "/kedge/v1/system/backups", InSystem(Permission::ManageCluster)
        => ScheduledBackups,
        .reads(Reads::Node).timeout(Timeout::Transfer);

    /// Verify the newest scheduled backup with a test restore
    TestBackup: POST "/kedge/v1/system/backups/test", InSystem(Permission::ManageCluster)
        => ScheduledBackups,
        .reads(Reads::Node).timeout(Timeout::Transfer);
}

/// A scheduled backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScheduledBackup {
    /// Filename.
    pub name: String,
    /// Creation time.
    pub created_at: Timestamp,
    /// Size in bytes.
    pub bytes: u64,
    /// Time of the last test restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_at: Option<Timestamp>,
    /// Filename of the full backup that a restore also needs. Omitted for a full backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<String>,
    /// Whether `base` is missing from the destination.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub base_missing: bool,
    /// Whether the backup lacks documents that no node had.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
}

/// Response of `/kedge/v1/system/backups`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScheduledBackups {
    /// Backup destination. Omitted if no backups are scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Interval between backups, in minutes.
    pub interval_minutes: u32,
    /// Backups, newest first.
    pub backups: Vec<ScheduledBackup>,
    /// Error of the last failed backup on this node. Omitted if a backup has succeeded since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Maximum body size of `POST /kedge/v1/backup`, in bytes. Large enough for a base backup with a
/// million blobs.
pub const BACKUP_BODY_BYTES_MAX: usize = 64 << 20;

/// Body of `POST /kedge/v1/backup`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BackupRequest {
    /// Passphrase that encrypts the backup. It is not stored.
    pub passphrase: Secret,
    /// Base for an incremental backup. The new backup omits the blobs that the base already has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<BackupBase>,
    /// Continue without the documents that no node has, instead of aborting. The file then lists
    /// them, and the client must check for that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_incomplete: bool,
}

/// An earlier backup.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BackupBase {
    /// Backup ID: 32 hexadecimal digits.
    pub backup: String,
    /// Concatenated SHA-256 digests of all blobs in the backup and its bases, base64-encoded.
    pub blobs: String,
}

impl std::fmt::Debug for BackupBase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BackupBase({}, {} characters)", self.backup, self.blobs.len())
    }
}
