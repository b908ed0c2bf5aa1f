//! The audit log.

use crate::routes::Access::InSystem;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::audit::{Checkpoint, hash};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List the audit records of changes and denied requests: either the newest records, or the
    /// records after a record number
    ListAuditRecords: GET "/kedge/v1/audit", InSystem(Permission::ListAuditRecords),
        query: AuditQuery => AuditPage;

    /// Export a page of all retained audit records with a signed checkpoint
    ExportAuditRecords: GET "/kedge/v1/audit/export", InSystem(Permission::ListAuditRecords),
        query: AuditExportQuery => AuditExportPage;

    /// List every user, API key and trust rule with its effective rights and last use
    GetAccessReview: GET "/kedge/v1/audit/access", InSystem(Permission::ListAuditRecords)
        => AccessReview;

    /// Get the public key that verifies audit checkpoints
    GetAuditKey: GET "/kedge/v1/audit/key", InSystem(Permission::ListAuditRecords) => AuditKey;

    /// Get the retention settings of audit records, events and admission decisions
    GetRetention: GET "/kedge/v1/audit/retention", InSystem(Permission::GetSystemConfig)
        => Retention;

    /// Change retention settings; omitted settings keep their values
    UpdateRetention: PUT "/kedge/v1/audit/retention", InSystem(Permission::UpdateSystemConfig),
        body: RetentionUpdate => Retention;
}

/// Query of `GET /kedge/v1/audit`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct AuditQuery {
    /// Return only records after this record number. Use 0 to start at the beginning.
    pub after: Option<u64>,
    /// Page size (maximum: 1,000).
    pub limit: Option<u32>,
    /// Return the newest records before this record number: `next_before` from the previous page.
    /// This parameter and the filters cannot be combined with `after`.
    pub before: Option<u64>,
    /// Filter by user.
    pub username: Option<String>,
    /// Filter by whether the request succeeded.
    #[cfg_attr(test, param(inline))]
    pub outcome: Option<AuditOutcome>,
    /// Any part of the account, address, request ID, operation, path, subject or changes, ignoring case.
    pub text: Option<String>,
    /// Return only records from this time on (RFC 3339).
    pub since: Option<String>,
    /// Return only records before this time (RFC 3339).
    pub until: Option<String>,
}

states! {
    /// `rejected` covers every outcome other than `done`.
    AuditOutcome { Done = "done", Rejected = "rejected" }
}

/// A record of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AuditRecord {
    /// Record number. Numbers are skipped only in exports, at places where retention has dropped
    /// records.
    pub number: u64,
    /// Time of the request.
    #[cfg_attr(test, schema(format = DateTime))]
    pub at: String,
    /// The user, or the username of a failed login. May be empty.
    pub user: String,
    /// Account in which the request was made.
    pub account: String,
    /// Address of the client.
    pub address: String,
    /// `Anchore-Request-Id` of the request.
    pub request_id: String,
    /// Name of the operation.
    pub operation: String,
    /// Path of the request.
    pub path: String,
    /// The affected object, if the path does not identify it.
    pub subject: String,
    /// `done` for a successful request, the error code for a rejected request, or `dropped` for a
    /// notice of dropped records.
    pub outcome: String,
    /// Name of the user's API key that made the change. Omitted for other logins.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub api_key: String,
    /// The changed fields of users, roles, keys and settings. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<AuditChange>,
    /// Hash of the previous record.
    pub previous: String,
    /// Hash of this record: SHA-256 of `previous` and the fields above, in order. Each value is
    /// encoded as its length in bytes, a colon, the text and a comma.
    pub hash: String,
}

/// One field of an object, before and after a request. Secrets are replaced by a note.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AuditChange {
    /// The kind and the name, such as `team shop in acme`.
    pub object: String,
    pub field: String,
    /// Empty if the field had no value.
    pub before: String,
    /// Empty if the field no longer has a value.
    pub after: String,
}

impl AuditRecord {
    /// Returns true if `hash` matches the record's fields.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        let fields = [
            &self.previous,
            &self.number.to_string(),
            &self.at,
            &self.user,
            &self.account,
            &self.address,
            &self.request_id,
            &self.operation,
            &self.path,
            &self.subject,
            &self.outcome,
        ];
        let changes =
            self.changes.iter().flat_map(|it| [&it.object, &it.field, &it.before, &it.after]);
        let key = Some(&self.api_key).filter(|name| !name.is_empty());

        let fields: Vec<&str> =
            fields.into_iter().chain(key).chain(changes).map(String::as_str).collect();
        hash(&fields).to_string() == self.hash
    }

    /// Returns true if this record directly follows `before` in the hash chain.
    #[must_use]
    pub fn follows(&self, before: &Self) -> bool {
        self.number == before.number + 1 && self.previous == before.hash
    }
}

/// Response of `GET /kedge/v1/audit`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AuditPage {
    /// Records, oldest first.
    pub records: Vec<AuditRecord>,
    /// The `before` of the next page. A request searches a limited number of records, so a page
    /// with filters can be short or empty and still have a next page. Omitted on the last page, and
    /// with `after`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_before: Option<u64>,
}

/// Query of `GET /kedge/v1/audit/export`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct AuditExportQuery {
    /// `last` of the previous page's checkpoint (default: 0, the first page).
    pub after: Option<u64>,
    /// Start at this time (RFC 3339).
    pub since: Option<String>,
    /// Stop before this time (RFC 3339). The page after the period has no records.
    pub until: Option<String>,
}

/// Response of `GET /kedge/v1/audit/export`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AuditExportPage {
    /// Up to 1000 records, oldest first.
    pub records: Vec<AuditRecord>,
    /// Covers exactly these records.
    pub checkpoint: AuditCheckpoint,
}

/// A node's signed statement of exactly which records a range of the audit log contained.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AuditCheckpoint {
    /// Cluster ID.
    pub cluster: String,
    /// Time of signing, RFC 3339.
    #[cfg_attr(test, schema(format = DateTime))]
    pub at: String,
    /// The range starts after this record number.
    pub after: u64,
    /// Number of the last record in the range; `after` if the range is empty.
    pub last: u64,
    /// SHA-256 of the `hash` fields of the records, encoded like the fields of a record.
    pub digest: String,
    /// Retention has dropped records up to this number. No later record is missing.
    pub dropped_through: u64,
    /// True if the log had no record after `last`.
    pub is_end: bool,
    /// ID of the signing key.
    pub key_id: String,
    /// Ed25519 signature, base64, of the line `kedge audit checkpoint 1` followed by one line for each
    /// field from `cluster` to `is_end`.
    pub signature: String,
}

impl AuditCheckpoint {
    /// Returns the value of `digest` for these records.
    #[must_use]
    pub fn digest_of(records: &[AuditRecord]) -> String {
        hash(&records.iter().map(|record| record.hash.as_str()).collect::<Vec<_>>()).to_string()
    }

    /// Returns the text that `signature` signs.
    #[must_use]
    pub fn signed_text(&self) -> String {
        let Self { cluster, at, after, last, digest, dropped_through, is_end, .. } = self.clone();
        Checkpoint { cluster, at, after, last, digest, dropped_through, is_end }.signed_text()
    }
}

/// Response of `GET /kedge/v1/audit/access`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccessReview {
    pub at: Timestamp,
    /// Sorted by user. Each user's keys follow the user.
    pub entries: Vec<AccessEntry>,
}

states! {
    /// What an entry of an access review describes.
    AccessEntryKind { User = "user", Key = "key", TrustRule = "trust_rule" }
}

/// A user, an API key or a trust rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccessEntry {
    pub kind: AccessEntryKind,
    pub name: String,
    /// The user that a key or trust rule acts as.
    pub username: String,
    /// The user's account.
    pub account: String,
    /// How the entry authenticates: `password`, `sso:PROVIDER`, `key`, a trust rule's issuer, or `none`.
    pub login: String,
    /// `active`, `expired`, `revoked`, or `disabled` if the user or the account is.
    pub status: String,
    /// Empty unless the status is `active`.
    pub rights: Vec<AccessRights>,
    pub created_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// Accurate to ten minutes. A user's keys do not count for the user. Omitted if no use is recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Timestamp>,
}

/// What an entry may do in one account or team.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccessRights {
    /// `*` for all accounts and the system.
    pub account: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub team: Option<String>,
    /// The user's roles there, directly or through groups.
    pub roles: Vec<String>,
    /// The role that limits a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    pub permissions: Vec<String>,
}

/// Response of `GET /kedge/v1/audit/key`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AuditKey {
    /// The first 16 hexadecimal digits of the key's SHA-256.
    pub id: String,
    /// The Ed25519 public key, PEM.
    pub public_key: String,
}

/// Numbers of audit records and events to retain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Retention {
    /// The newest audit records of any kind.
    pub audit_records: u64,
    /// In addition, older audit records of changes to accounts, users, roles, keys and the cluster.
    pub access_changes: u64,
    /// The newest events of each account.
    pub events: u64,
    /// In addition, older admission decisions of each account.
    pub admission_decisions: u64,
    /// In addition, each account's breakglass decisions that are older than the retained admission
    /// decisions.
    pub breakglass_decisions: u64,
}

/// Body of `PUT /kedge/v1/audit/retention`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RetentionUpdate {
    /// 1,000 to 1,000,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit_records: Option<u64>,
    /// 1,000 to 1,000,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_changes: Option<u64>,
    /// 1,000 to 200,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<u64>,
    /// 1,000 to 200,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admission_decisions: Option<u64>,
    /// 1,000 to 200,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breakglass_decisions: Option<u64>,
}

impl From<RetentionUpdate> for kedge_model::audit::RetentionUpdate {
    fn from(update: RetentionUpdate) -> Self {
        let RetentionUpdate {
            audit_records,
            access_changes,
            events,
            admission_decisions,
            breakglass_decisions,
        } = update;
        Self { audit_records, access_changes, events, admission_decisions, breakglass_decisions }
    }
}

impl RetentionUpdate {
    /// # Errors
    /// A value is out of range.
    pub fn check(self) -> Result<(), String> {
        kedge_model::audit::RetentionUpdate::from(self).check().map_err(|text| text.to_string())
    }
}
