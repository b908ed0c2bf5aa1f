//! The audit log of changes and rejected requests. Each record contains the hash of the previous
//! record, so modifications and omissions are detectable.

pub mod class;

use crate::command::entities::Rules;
use crate::command::{Command, Needs};
use crate::limits::{
    AUDIT_ACCESS_KEPT, AUDIT_KEPT_MAX, AUDIT_RETENTION_MAX, BREAKGLASS_KEPT, DECISIONS_KEPT,
    EVENT_RETENTION_MAX, EVENTS_KEPT_MAX, RETENTION_MIN,
};
use crate::message::{self, Message};
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt::Write as _;

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 7;

/// The first cluster version that supports [`Retention`], actions with a subject, and details of
/// group changes.
pub const RETENTION_SINCE: u32 = 10;

/// The first cluster version whose records have [`FieldChange`]s, and reach notification endpoints.
pub const CHANGES_LEVEL: u32 = 28;

/// Starts the event type of a record in a notification. The operation follows.
pub const EVENT_PREFIX: &str = "audit.";

/// The request behind a change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Address of the client; may be empty.
    pub address: String,
    /// `Anchore-Request-Id`, as in the nodes' logs.
    pub request_id: String,
    pub operation: String,
    /// Path of the request, without its query.
    pub path: String,
}

/// A change with the request behind it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audited {
    pub origin: Origin,
    pub command: Command,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// Sequence number. A gap means that retention has dropped records.
    pub number: u64,
    pub at: Timestamp,
    /// Empty if the request was unauthenticated.
    pub user: String,
    pub account: AccountName,
    pub origin: Origin,
    /// The affected object, such as a user, image or registry; may be empty.
    pub subject: String,
    /// `done`, or the rejection code.
    pub outcome: String,
    /// Hash of the previous record; zeros for the first.
    pub previous: [u8; 32],
    pub changes: Vec<FieldChange>,
    /// The name of the API key that made the change; may be empty.
    pub api_key: String,
}

/// One field of a stored object, before and after a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldChange {
    /// The kind and the name, such as `team shop in acme`.
    pub object: String,
    pub field: String,
    /// Empty if the field had no value.
    pub before: String,
    /// Empty if the field no longer has a value.
    pub after: String,
}

/// An [`AuditRecord`] before [`CHANGES_LEVEL`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecordV1 {
    number: u64,
    at: Timestamp,
    user: String,
    account: AccountName,
    origin: Origin,
    subject: String,
    outcome: String,
    previous: [u8; 32],
}

impl From<AuditRecordV1> for AuditRecord {
    fn from(old: AuditRecordV1) -> Self {
        let AuditRecordV1 { number, at, user, account, origin, subject, outcome, previous } = old;
        Self {
            number,
            at,
            user,
            account,
            origin,
            subject,
            outcome,
            previous,
            changes: Vec::new(),
            api_key: String::new(),
        }
    }
}

impl From<&AuditRecord> for AuditRecordV1 {
    fn from(record: &AuditRecord) -> Self {
        let AuditRecord {
            number,
            at,
            user,
            account,
            origin,
            subject,
            outcome,
            previous,
            changes: _,
            api_key: _,
        } = record.clone();
        Self { number, at, user, account, origin, subject, outcome, previous }
    }
}

impl AuditRecord {
    /// Returns the hash that the next record stores in `previous`.
    #[must_use]
    pub fn hash(&self) -> Digest {
        let fields = [
            &Digest::from_bytes(self.previous).to_string(),
            &self.number.to_string(),
            &self.at.to_string(),
            &self.user,
            &self.account.0,
            &self.origin.address,
            &self.origin.request_id,
            &self.origin.operation,
            &self.origin.path,
            &self.subject,
            &self.outcome,
        ];
        let changes =
            self.changes.iter().flat_map(|it| [&it.object, &it.field, &it.before, &it.after]);
        let key = Some(&self.api_key).filter(|name| !name.is_empty());

        hash(&fields.into_iter().chain(key).chain(changes).map(String::as_str).collect::<Vec<_>>())
    }
}

/// Returns the SHA-256 of a record's fields in order, starting with the previous hash. Each field
/// is encoded as its length in bytes, a colon, the text and a comma, so different field lists never
/// encode to the same bytes.
#[must_use]
pub fn hash(fields: &[&str]) -> Digest {
    let text = fields.iter().fold(String::new(), |mut text, field| {
        let _ = write!(text, "{}:{field},", field.len());
        text
    });
    Digest::of(text.as_bytes())
}

/// A request that was rejected before it reached the state machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    pub at: Timestamp,
    /// Empty if the request was unauthenticated.
    pub user: String,
    pub account: AccountName,
    pub origin: Origin,
    /// Rejection code.
    pub outcome: String,
}

/// How many audit records and events are kept. The limits are additive. The newest `audit_records`
/// records are kept whatever their kind. An older record is kept only if it is an access change,
/// and then counts toward `access_changes`. The event limits work the same way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// The newest audit records of any kind.
    pub audit_records: u64,
    /// Older audit records of changes to accounts, users, roles, keys and the cluster.
    pub access_changes: u64,
    /// The newest events of each account.
    pub events: u64,
    /// Older admission decisions of each account.
    pub admission_decisions: u64,
    /// Breakglass decisions of each account that are older than the decisions that
    /// `admission_decisions` keeps.
    pub breakglass_decisions: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            audit_records: AUDIT_KEPT_MAX,
            access_changes: AUDIT_ACCESS_KEPT,
            events: EVENTS_KEPT_MAX as u64,
            admission_decisions: DECISIONS_KEPT,
            breakglass_decisions: BREAKGLASS_KEPT,
        }
    }
}

/// New values for [`Retention`]; `None` keeps the current one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionUpdate {
    /// See [`Retention::audit_records`].
    pub audit_records: Option<u64>,
    /// See [`Retention::access_changes`].
    pub access_changes: Option<u64>,
    /// See [`Retention::events`].
    pub events: Option<u64>,
    /// See [`Retention::admission_decisions`].
    pub admission_decisions: Option<u64>,
    /// See [`Retention::breakglass_decisions`].
    pub breakglass_decisions: Option<u64>,
}

impl RetentionUpdate {
    /// Returns the name, the new value and the maximum of each setting that changes.
    pub fn settings(&self) -> impl Iterator<Item = (&'static str, u64, u64)> {
        let all = [
            ("audit_records", self.audit_records, AUDIT_RETENTION_MAX),
            ("access_changes", self.access_changes, AUDIT_RETENTION_MAX),
            ("events", self.events, EVENT_RETENTION_MAX),
            ("admission_decisions", self.admission_decisions, EVENT_RETENTION_MAX),
            ("breakglass_decisions", self.breakglass_decisions, EVENT_RETENTION_MAX),
        ];
        all.into_iter().filter_map(|(name, value, max)| Some((name, value?, max)))
    }

    /// # Errors
    /// A value is out of range.
    pub fn check(&self) -> Result<(), Message> {
        match self.settings().find(|(_, value, max)| !(RETENTION_MIN..=*max).contains(value)) {
            Some((name, _, max)) => {
                Err(message::retention_out_of_range(&name, &RETENTION_MIN, &max))
            }
            None => Ok(()),
        }
    }
}

/// A node's statement about a range of the audit log. The range consists of the records with
/// numbers above `after` and up to `last`. The node states that at time `at`, `digest` covered
/// exactly these records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// Cluster ID.
    pub cluster: String,
    /// Time of signing, RFC 3339.
    pub at: String,
    /// The range starts after this record number.
    pub after: u64,
    /// Number of the last record in the range; `after` if the range is empty.
    pub last: u64,
    /// [`hash`] of the hashes of the records in the range.
    pub digest: String,
    /// Retention has dropped records up to this number; later records have no gaps.
    pub dropped_through: u64,
    /// True if the log had no record after `last`.
    pub is_end: bool,
}

impl Checkpoint {
    /// The text that is signed.
    #[must_use]
    pub fn signed_text(&self) -> String {
        let Self { cluster, at, after, last, digest, dropped_through, is_end } = self;
        format!(
            "kedge audit checkpoint 1\n{cluster}\n{at}\n{after}\n{last}\n{digest}\n\
             {dropped_through}\n{is_end}\n"
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Refused requests; at most `ATTEMPTS_MAX`.
    Refused(Vec<Attempt>),
    /// Requests that change no replicated state, each with its subject; at most `ATTEMPTS_MAX`.
    Record(Vec<(Attempt, String)>),
    /// Change the retention settings.
    SetRetention(RetentionUpdate),
    /// The changes of a request in a document, which the state machine cannot read.
    Describe(Box<Attempt>, Vec<FieldChange>),
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
    Retention(Retention),
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Refused(_) | Self::Record(_) | Self::Describe(..) => Needs::Node,
            Self::SetRetention(_) => Needs::System(Permission::UpdateSystemConfig),
        }
    }

    fn level(&self) -> u32 {
        match self {
            Self::Refused(_) => LEVEL,
            Self::Record(_) | Self::SetRetention(_) => RETENTION_SINCE,
            Self::Describe(..) => CHANGES_LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        // Lower retention frees space, and the changes that remain possible must be recorded.
        true
    }
}
