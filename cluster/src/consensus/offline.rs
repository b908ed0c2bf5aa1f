//! Offline access to a node's files: reads the snapshots and the log, and starts a new history in
//! both.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use kedge_model::tokens::NodeId;
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::{Batch, Kv, Txn};
use kedge_storage::log::{Log, LogEntry, LogError};

use super::digest::{Change, next_digest};
use super::record::{AppliedRecord, LogIdRecord, SnapshotHeader, VoteRecord};
use super::snapshot::{SnapshotDirectory, SnapshotError, SnapshotFile};
pub(crate) use super::store::load;
use super::store::{applied_key, membership_key};
use super::{MembershipOf, PayloadOf, PeerAddress, StoredMembershipOf, encoding};
use crate::limits::SNAPSHOT_PAGE_KEYS;

/// A decoded log entry.
pub(crate) struct Line {
    pub(crate) index: u64,
    /// Term of the leader that wrote it.
    pub(crate) term: u64,
    /// That leader.
    pub(crate) leader: NodeId,
    pub(crate) payload: Payload,
}

pub(crate) enum Payload {
    /// A new leader's first entry.
    Blank,
    Command(Vec<u8>),
    /// The voters from this entry on.
    Members(Vec<NodeId>),
}

/// Decodes an entry. Fails if it is corrupt or has the wrong index.
pub(crate) fn read_line(entry: &LogEntry) -> io::Result<Line> {
    let decoded = encoding::decode_entry(&entry.payload)?;
    let id = LogIdRecord::from(decoded.log_id);
    if id.index != entry.index {
        let (found, expected) = (id.index, entry.index);
        let message = format!("log entry {expected} has the wrong index {found}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    let payload = match decoded.payload {
        PayloadOf::Blank => Payload::Blank,
        PayloadOf::Normal(command) => Payload::Command(command.as_slice().to_vec()),
        PayloadOf::Membership(members) => {
            Payload::Members(members.voter_ids().map(NodeId).collect())
        }
    };
    Ok(Line { index: id.index, term: id.term, leader: NodeId(id.node), payload })
}

/// A corrupt file and its error.
pub(crate) type Damaged = (PathBuf, SnapshotError);

/// Verifies all snapshots in a directory without modifying it. Returns the valid snapshots, newest
/// first, and the corrupt snapshots. Ignores other files.
///
/// # Errors
/// Fails if the directory cannot be read or a file has a newer format.
pub(crate) fn snapshots(dir: &Path) -> Result<(Vec<SnapshotFile>, Vec<Damaged>), SnapshotError> {
    let (mut whole, mut damaged) = (Vec::new(), Vec::new());
    let listed = std::fs::read_dir(dir)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>());
    let listed = listed.map_err(|source| {
        let path = dir.to_owned();
        SnapshotError::Io { operation: "list snapshots in", path, source }
    })?;
    for path in listed {
        if path.extension().is_none_or(|extension| extension != "snapshot") {
            continue;
        }
        match SnapshotFile::open(&path) {
            Ok(snapshot) => whole.push(snapshot),
            Err(error) if error.is_corrupt() => damaged.push((path, error)),
            Err(error) => return Err(error),
        }
    }
    whole.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.index()));
    Ok((whole, damaged))
}

/// Applies an entry to a store that is at the preceding entry. Only commands change rows.
pub(crate) fn apply(kv: &dyn Kv, line: &Line) -> io::Result<()> {
    change(kv, line).map(drop)
}

/// Like [`apply`], but returns the digest that follows `previous`.
pub(crate) fn apply_digested(kv: &dyn Kv, line: &Line, previous: [u8; 32]) -> io::Result<[u8; 32]> {
    Ok(next_digest(previous, line.index, &change(kv, line)?))
}

fn change(kv: &dyn Kv, line: &Line) -> io::Result<Change> {
    let Payload::Command(command) = &line.payload else { return Ok(Change::default()) };
    let entry = kedge_state::decode_entry(command).map_err(io::Error::other)?;
    let mut txn = Txn::new(kv);
    let done = kedge_state::apply(&mut txn, &entry, line.index).map_err(io::Error::other)?;
    kv.apply(txn.into_batch()).map_err(io::Error::other)?;
    Ok(Change { writes: done.writes, added: done.added, level: done.level })
}

/// Writes the vote that the engine assumes for an empty log, so that the log always has a vote.
pub(crate) fn save_initial_vote(log: &Log, node: NodeId) -> Result<(), LogError> {
    log.save_vote(initial_vote(node))
}

/// Returns true until the node has taken part in a term.
pub(crate) fn has_never_voted(log: &Log, node: NodeId) -> bool {
    log.vote().is_none_or(|vote| vote == initial_vote(node))
}

fn initial_vote(node: NodeId) -> Vec<u8> {
    encoding::encode_vote(VoteRecord::in_term(0, node).into())
}

/// The start of a new history: a synthetic entry that follows all earlier entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Beginning {
    /// The new cluster.
    pub(crate) cluster: [u8; 16],
    /// Its only node.
    pub(crate) node: NodeId,
    /// Index of the synthetic entry.
    pub(crate) index: u64,
    /// Its term, which is higher than any earlier term.
    pub(crate) term: u64,
    /// Unix milliseconds.
    pub(crate) at_ms: i64,
}

impl Beginning {
    fn id(&self) -> LogIdRecord {
        LogIdRecord { term: self.term, node: self.node.0, index: self.index }
    }

    fn membership(&self) -> io::Result<StoredMembershipOf> {
        let voters = vec![BTreeSet::from([self.node.0])];
        let nodes = BTreeMap::from([(self.node.0, PeerAddress::default())]);
        let members = MembershipOf::new(voters, nodes)
            .map_err(|error| io::Error::other(error.to_string()))?;
        Ok(StoredMembershipOf::new(Some(self.id().into()), members))
    }

    /// The digest that peers compare starts at zero, because no entry of this history has been
    /// applied.
    fn applied(&self) -> AppliedRecord {
        AppliedRecord { id: self.id(), digest: [0; 32] }
    }

    /// Positions a store at the start of the history, with this node as the only voter.
    pub(crate) fn mark(&self, kv: &dyn Kv) -> io::Result<()> {
        let mut batch = Batch::new();
        batch.put(applied_key(), encoding::encode_applied(&self.applied()));
        batch.put(membership_key(), encoding::encode_membership(&self.membership()?));
        kv.apply(batch).and_then(|()| kv.durable_point()).map_err(io::Error::other)
    }

    /// Writes the store as the first snapshot of the new history. Fails if `stop` is set.
    pub(crate) fn write_snapshot(
        &self,
        kv: &dyn Kv,
        dir: &Path,
        stop: &AtomicBool,
    ) -> Result<u64, SnapshotError> {
        let folder = SnapshotDirectory::open(dir, self.cluster)?;
        let membership = self.membership().map_err(|source| {
            let path = dir.to_owned();
            SnapshotError::Io { operation: "build the membership for a snapshot in", path, source }
        })?;
        let header = SnapshotHeader {
            cluster: self.cluster,
            applied: Some(self.applied()),
            membership: (&membership).into(),
            created_ms: self.at_ms,
        };
        let mut writer = folder.create(header)?;
        let mut start = Vec::new();
        loop {
            if stop.load(Ordering::Relaxed) {
                return Err(SnapshotError::Stopping);
            }
            let page = kv.range(&start, None, false, SNAPSHOT_PAGE_KEYS)?;
            let Some((last, _)) = page.last() else { break };
            // The smallest key after the last one.
            start = [&last[..], &[0]].concat();
            for (key, value) in &page {
                // Consensus metadata is in the header.
                if key.first() != Some(&(Keyspace::Consensus as u8)) {
                    writer.put(key, value)?;
                }
            }
        }
        folder.commit(writer).map(|snapshot| snapshot.bytes)
    }

    /// Starts the log after the synthetic entry, with a vote that no other node can hold.
    pub(crate) fn begin_log(&self, log: &Log) -> Result<(), LogError> {
        log.purge(self.index, encoding::encode_log_id(self.id().into()))?;
        log.save_vote(encoding::encode_vote(VoteRecord::in_term(self.term, self.node).into()))
    }
}
