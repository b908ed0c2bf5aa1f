//! Read-only inspection of a stopped node's data directory. Never shows passwords, password hashes
//! or keys, not even in encrypted form.

use std::fmt::{self, Write as _};
use std::path::Path;

use kedge_model::account::{Account, User};
use kedge_model::cluster::{Authority, JoinToken, Node, Parameter};
use kedge_model::evaluation::Evaluation;
use kedge_model::event::EventRecord;
use kedge_model::feed::FeedState;
use kedge_model::image::{Image, Tag};
use kedge_model::job::Job;
use kedge_model::policy::Policy;
use kedge_model::registry::Registry;
use kedge_model::tokens::{Caller, NodeId};
use kedge_peer::Identity;
use kedge_state::row::{self, Row};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;
use kedge_storage::memory::MemoryKv;
use serde_json::Value;

use super::directory::StoppedDirectory;
use super::errors::OfflineError;
use crate::consensus::offline::{Line, Payload, apply_digested};

/// Keys read at a time.
const PAGE_KEYS: usize = 512;
/// Byte lists of at least this length are shown in hex.
const HEX_BYTES_MIN: usize = 8;
/// Fields that hold encrypted or hashed secrets.
const SECRETS: [&str; 5] = ["password_hash", "data_key", "sealed_password", "sealed_key", "hash"];

type Shown = Result<Vec<(String, Value)>, OfflineError>;
type Show = fn(&InspectedState, usize) -> Shown;

/// The keyspaces whose rows are displayed, with their formatters. Other keyspaces show only sizes.
const READABLE: [(Keyspace, Show); 14] = [
    (Keyspace::Accounts, InspectedState::typed::<Account>),
    (Keyspace::Users, InspectedState::typed::<User>),
    (Keyspace::Registries, InspectedState::typed::<Registry>),
    (Keyspace::Images, InspectedState::typed::<Image>),
    (Keyspace::Tags, InspectedState::typed::<Tag>),
    (Keyspace::Jobs, InspectedState::typed::<Job>),
    (Keyspace::Policies, InspectedState::typed::<Policy>),
    (Keyspace::Evaluations, InspectedState::typed::<Evaluation>),
    (Keyspace::Events, InspectedState::typed::<EventRecord>),
    (Keyspace::Feeds, InspectedState::typed::<FeedState>),
    (Keyspace::Nodes, InspectedState::typed::<Node>),
    (Keyspace::JoinTokens, InspectedState::typed::<JoinToken>),
    (Keyspace::Authorities, InspectedState::typed::<Authority>),
    (Keyspace::Parameters, InspectedState::typed::<Parameter>),
];

/// A summary of a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    pub identity: Identity,
    /// First and last entry of the log.
    pub log: Option<(u64, u64)>,
    /// The last purged entry.
    pub purged_index: Option<u64>,
    pub log_bytes: u64,
    /// Last index and size of each valid snapshot, newest first.
    pub snapshots: Vec<(u64, u64)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    pub index: u64,
    /// Term of the leader that wrote it.
    pub term: u64,
    /// That leader.
    pub leader: NodeId,
    /// The command's name, `blank` or `members`.
    pub kind: String,
    pub bytes: usize,
    /// The entry's time in Unix milliseconds.
    pub at_ms: Option<i64>,
    /// The caller.
    pub by: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyspaceLine {
    pub name: String,
    pub keys_count: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
}

/// A data directory opened for inspection.
pub struct Inspection(StoppedDirectory);

impl fmt::Debug for Inspection {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_tuple("Inspection").field(&self.0.root()).finish()
    }
}

impl Inspection {
    /// Opens the directory. Fails while a node is running in it.
    pub fn open(root: &Path) -> Result<Self, OfflineError> {
        StoppedDirectory::open(root).map(Self)
    }

    #[must_use]
    pub fn facts(&self) -> Facts {
        let state = self.0.log.state();
        let snapshots = self.0.snapshots.iter();
        Facts {
            identity: self.0.identity,
            log: state.first_index.zip(state.last_index),
            purged_index: state.last_purged.map(|purged| purged.index),
            log_bytes: self.0.log.disk_bytes(),
            snapshots: snapshots.map(|file| (file.index().unwrap_or(0), file.bytes)).collect(),
        }
    }

    /// Calls `each` for the existing entries from `from` to `to`, inclusive.
    pub fn log(
        &self,
        from: u64,
        to: u64,
        mut each: impl FnMut(LogLine),
    ) -> Result<(), OfflineError> {
        self.0.lines(from, to, |line, bytes| {
            each(log_line(&line, bytes));
            Ok(())
        })
    }

    /// Builds the state in memory from the newest snapshot and all later entries. The last entries
    /// may be uncommitted.
    pub fn state(&self) -> Result<InspectedState, OfflineError> {
        let kv = MemoryKv::new();
        let reach = self.0.build(&kv, |_| {})?;
        Ok(InspectedState { kv, index: reach.index })
    }

    /// Returns whether replaying the whole log reproduces the newest snapshot's digest. The result
    /// shows whether this binary can share a cluster with the binary that wrote the snapshot.
    /// Returns `None` if there is no snapshot or the log was purged.
    pub fn replays_alike(&self) -> Result<Option<bool>, OfflineError> {
        let applied = self.0.snapshots.first().and_then(|snapshot| snapshot.header.applied);
        let Some(applied) = applied.filter(|_| self.0.log.state().last_purged.is_none()) else {
            return Ok(None);
        };
        let (kv, mut digest) = (MemoryKv::new(), [0; 32]);
        self.0.lines(0, applied.id.index, |line, _| {
            digest = apply_digested(&kv, &line, digest)
                .map_err(|source| OfflineError::Entry { index: line.index, source })?;
            Ok(())
        })?;
        Ok(Some(digest == applied.digest))
    }
}

fn log_line(line: &Line, bytes: usize) -> LogLine {
    let mut shown = LogLine {
        index: line.index,
        term: line.term,
        leader: line.leader,
        kind: String::new(),
        bytes,
        at_ms: None,
        by: None,
    };
    match &line.payload {
        Payload::Blank => shown.kind = "blank".to_owned(),
        Payload::Members(voters) => {
            let voters: Vec<String> = voters.iter().map(ToString::to_string).collect();
            shown.kind = format!("members {}", voters.join(","));
        }
        Payload::Command(command) => match kedge_state::decode_entry(command) {
            Ok(entry) => {
                shown.kind = name_of(&entry.command);
                shown.at_ms = Some(entry.at.0);
                shown.by = Some(match entry.caller {
                    Caller::User { user, account } => format!("{account}/{user}"),
                    Caller::Node(node) => node.to_string(),
                });
            }
            // From a newer version, or corrupt despite a valid log checksum.
            Err(error) => shown.kind = format!("unreadable: {error}"),
        },
    }
    shown
}

/// Returns an enum variant's name without formatting its contents.
fn name_of(value: &impl fmt::Debug) -> String {
    struct Name(String);
    impl fmt::Write for Name {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            let word = text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
            self.0.push_str(word);
            if word.len() == text.len() { Ok(()) } else { Err(fmt::Error) }
        }
    }
    let mut name = Name(String::new());
    // Formatting deliberately fails at the first character after the name.
    let _ = write!(name, "{value:?}");
    // Nothing follows the name of a variant without fields.
    name.0
}

/// The state of a stopped node, in memory.
#[derive(Debug)]
pub struct InspectedState {
    kv: MemoryKv,
    /// The last applied entry.
    pub index: u64,
}

impl InspectedState {
    /// Returns the non-empty keyspaces.
    pub fn keyspaces(&self) -> Result<Vec<KeyspaceLine>, OfflineError> {
        let mut lines = Vec::new();
        for keyspace in Keyspace::ALL {
            let (mut keys_count, mut bytes) = (0, 0);
            self.keys(*keyspace, |key, value| {
                keys_count += 1;
                bytes += (key.len() + value.len()) as u64;
                true
            })?;
            if keys_count > 0 {
                lines.push(KeyspaceLine { name: format!("{keyspace:?}"), keys_count, bytes });
            }
        }
        Ok(lines)
    }

    /// Returns up to `limit` rows of a keyspace: the key in hex and the row without secrets (`null`
    /// for an index entry, the size for an opaque value). `None` if the keyspace does not exist.
    pub fn rows(
        &self,
        name: &str,
        limit: usize,
    ) -> Result<Option<Vec<(String, Value)>>, OfflineError> {
        let found = Keyspace::ALL
            .iter()
            .find(|keyspace| format!("{keyspace:?}").eq_ignore_ascii_case(name));
        let Some(keyspace) = found else { return Ok(None) };
        let shown = READABLE.iter().find(|(readable, _)| readable == keyspace);
        // Show only sizes for indexes, counters, cached responses (which may contain any row) and
        // other keyspaces not in `READABLE`.
        let rows =
            shown.map_or_else(|| self.sizes(*keyspace, limit), |(_, show)| show(self, limit))?;
        Ok(Some(rows))
    }

    /// Returns the jobs, oldest first.
    pub fn jobs(&self) -> Result<Vec<Job>, OfflineError> {
        Ok(kedge_state::job::list(&self.kv)?)
    }

    fn typed<R: Row>(&self, limit: usize) -> Shown {
        let page = row::page::<R>(&self.kv, Key::new(R::KEYSPACE), None, limit)?;
        let show = |(key, row): (Vec<u8>, R)| {
            let mut value = serde_json::to_value(&row).unwrap_or(Value::Null);
            clean(&mut value);
            (hex::encode(key), value)
        };
        Ok(page.into_iter().map(show).collect())
    }

    fn sizes(
        &self,
        keyspace: Keyspace,
        limit: usize,
    ) -> Result<Vec<(String, Value)>, OfflineError> {
        let mut rows = Vec::new();
        self.keys(keyspace, |key, value| {
            let shown = match value.len() {
                0 => Value::Null,
                bytes => Value::String(format!("{bytes} bytes")),
            };
            rows.push((hex::encode(key), shown));
            rows.len() < limit
        })?;
        Ok(rows)
    }

    /// Scans a keyspace until `each` returns false.
    fn keys(
        &self,
        keyspace: Keyspace,
        mut each: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), OfflineError> {
        let prefix = Key::new(keyspace).build();
        let end = kedge_storage::kv::prefix_end(&prefix);
        let mut start = prefix;
        loop {
            let page = self.kv.range(&start, end.as_deref(), false, PAGE_KEYS)?;
            for (key, value) in &page {
                if !each(key, value) {
                    return Ok(());
                }
            }
            match page.last() {
                Some((last, _)) => start = [&last[..], &[0]].concat(),
                None => return Ok(()),
            }
        }
    }
}

/// Redacts secrets and formats byte lists as hex.
fn clean(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                if SECRETS.contains(&name.as_str()) {
                    *field = Value::String("[secret]".to_owned());
                } else {
                    clean(field);
                }
            }
        }
        Value::Array(items) => match bytes_of(items) {
            Some(bytes) => *value = Value::String(hex::encode(bytes)),
            None => items.iter_mut().for_each(clean),
        },
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn bytes_of(items: &[Value]) -> Option<Vec<u8>> {
    if items.len() < HEX_BYTES_MIN {
        return None;
    }
    items.iter().map(|item| u8::try_from(item.as_u64()?).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::command::Command;

    #[test]
    fn a_command_is_named_without_its_content() {
        let command = Command::SetPassword { name: "a".into(), password_hash: "canary".into() };
        assert_eq!(name_of(&command), "SetPassword");
        assert_eq!(name_of(&Command::Prune), "Prune");
        assert_eq!(name_of(&Command::SyncFeeds { force: true }), "SyncFeeds");
    }

    #[test]
    fn secrets_are_hidden_wherever_they_are() {
        let mut value = serde_json::json!({
            "user": "a", "password_hash": "canary",
            "inner": [{ "sealed_key": [1, 2] }], "digest": vec![171; 8], "few": [1, 2],
        });
        clean(&mut value);
        let expected = serde_json::json!({
            "user": "a", "password_hash": "[secret]",
            "inner": [{ "sealed_key": "[secret]" }], "digest": "ab".repeat(8), "few": [1, 2],
        });
        assert_eq!(value, expected);
    }
}
