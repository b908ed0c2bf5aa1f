//! This node's replicated state: the key-value store and its applied position.
//!
//! Each entry is written in one atomic batch with its position, the membership and a rolling
//! digest, so a crash always leaves the state as of some entry. The store is not durable by itself:
//! it is rebuilt from the latest snapshot and the log.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kedge_model::command::Command;
use kedge_model::event::Event;
use kedge_state::access::is_of_callers;
use kedge_state::{Applied, Applier};
use kedge_storage::failpoint::failpoint;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::{Batch, Kv, KvError, Txn, View};
use parking_lot::{Mutex, MutexGuard, RwLock};

use super::cut::Cut;
use super::digest::{Change, digest_key, keep_digest, next_digest};
use super::record::{AppliedRecord, SnapshotHeader};
use super::revisions::Revisions;
use super::row_log::{RowHash, RowLog};
use super::snapshot::{SnapshotDirectory, SnapshotError, SnapshotFile, SnapshotReader};
use super::{EntryOf, LogIdOf, PayloadOf, Reply, StoredMembershipOf, encoding};
use crate::limits::{INSTALL_BATCH_BYTES, INSTALL_BATCH_KEYS};
use crate::options::Clock;
#[cfg(feature = "sim")]
use crate::simulation;

const APPLIED: u8 = 0;
const MEMBERSHIP: u8 = 1;
// The `digest` module uses the key prefix 2.

pub(super) fn applied_key() -> Vec<u8> {
    Key::new(Keyspace::Consensus).byte(APPLIED).build()
}

pub(super) fn membership_key() -> Vec<u8> {
    Key::new(Keyspace::Consensus).byte(MEMBERSHIP).build()
}

/// The state and its snapshots. The apply thread is the only writer besides [`StateStore::install`].
pub(crate) struct StateStore {
    kv: Arc<dyn Kv>,
    folder: SnapshotDirectory,
    cluster: [u8; 16],
    clock: Clock,
    writer: Mutex<Writer>,
    // A copy of the writer's position for readers. Only locked briefly.
    position: Mutex<Position>,
    // Counts changes to users and accounts.
    caller_changes: AtomicU64,
    revisions: Revisions,
    pub(crate) row_log: Arc<Mutex<RowLog>>,
    // Set while a snapshot is loaded, which may take a minute.
    is_loading: AtomicBool,
    // Shared by readers. Held exclusively while a snapshot is loaded and the store is incomplete.
    gate: RwLock<()>,
    // Only one snapshot is built or loaded at a time.
    snapshotting: Mutex<()>,
    // Set on shutdown to abort a snapshot in progress.
    is_stopping: AtomicBool,
    // Built by compaction, for the engine's next snapshot request.
    prepared: Mutex<Option<SnapshotFile>>,
}

#[derive(Clone)]
struct Position {
    applied: Option<AppliedRecord>,
    membership: StoredMembershipOf,
}

/// The reply and events of an applied entry.
type Answer = (Reply, Vec<Event>);

struct Writer {
    applied: Option<AppliedRecord>,
    membership: StoredMembershipOf,
    cut: Option<Cut>,
    applier: Applier,
}

impl StateStore {
    /// Opens a store. Clears the store if it has no applied position, which means that it is new or
    /// that a crash interrupted a snapshot load.
    pub(crate) fn open(
        kv: Arc<dyn Kv>,
        folder: SnapshotDirectory,
        cluster: [u8; 16],
        clock: Clock,
    ) -> io::Result<Self> {
        let applied = kv.get(&applied_key()).map_err(store_error)?;
        let applied = applied.map(|bytes| encoding::decode_applied(&bytes)).transpose()?;
        let mut membership = StoredMembershipOf::default();
        if applied.is_none() {
            kv.clear().map_err(store_error)?;
        } else if let Some(bytes) = kv.get(&membership_key()).map_err(store_error)? {
            membership = encoding::decode_membership(&bytes)?;
        }
        let position = Mutex::new(Position { applied, membership: membership.clone() });
        let writer =
            Mutex::new(Writer { applied, membership, cut: None, applier: Applier::default() });
        let (gate, snapshotting) = (RwLock::new(()), Mutex::new(()));
        Ok(Self {
            kv,
            folder,
            cluster,
            clock,
            writer,
            position,
            caller_changes: AtomicU64::new(0),
            revisions: Revisions::default(),
            row_log: Arc::default(),
            is_loading: AtomicBool::new(false),
            gate,
            snapshotting,
            is_stopping: AtomicBool::new(false),
            prepared: Mutex::new(None),
        })
    }

    /// Returns the applied position and the membership at that position.
    pub(crate) fn applied(&self) -> (Option<AppliedRecord>, StoredMembershipOf) {
        let position = self.position.lock();
        (position.applied, position.membership.clone())
    }

    /// Returns true if the applied membership has more than one voter.
    pub(crate) fn has_peers(&self) -> bool {
        self.applied().1.membership().voter_ids().nth(1).is_some()
    }

    /// Returns a counter that changes whenever a user or account may have changed. The counter
    /// changes before the write is acknowledged or its events are published.
    pub(crate) fn caller_changes(&self) -> u64 {
        self.caller_changes.load(Ordering::Acquire)
    }

    pub(crate) fn revision(&self, keyspace: Keyspace) -> Option<u64> {
        self.revisions.get(keyspace as u8)
    }

    /// Returns true while a snapshot is being loaded. Reads block until it finishes.
    pub(crate) fn is_loading(&self) -> bool {
        self.is_loading.load(Ordering::Acquire)
    }

    fn publish(&self, writer: &Writer) {
        let mut position = self.position.lock();
        position.applied = writer.applied;
        position.membership = writer.membership.clone();
    }

    /// Runs a query. The closure must not read through the handle again.
    pub(crate) fn read<R>(&self, query: impl FnOnce(&dyn View) -> R) -> R {
        if self.is_loading() && crate::simulation::may_block_in_place() {
            // Loading may take a minute, so do not block this thread's other tasks.
            return tokio::task::block_in_place(|| self.read_behind_gate(query));
        }
        self.read_behind_gate(query)
    }

    fn read_behind_gate<R>(&self, query: impl FnOnce(&dyn View) -> R) -> R {
        let _gate = self.gate.read();
        query(&*self.kv)
    }

    /// Everything applied so far is on disk when this returns.
    pub(crate) fn durable_point(&self) -> Result<(), KvError> {
        self.kv.durable_point()
    }

    /// Aborts any snapshot in progress and prevents new ones.
    pub(crate) fn stop_snapshots(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    pub(crate) fn kv(&self) -> &Arc<dyn Kv> {
        &self.kv
    }

    pub(crate) fn folder(&self) -> &SnapshotDirectory {
        &self.folder
    }

    /// Returns the digest checkpoint at `index`, if there is one.
    pub(crate) fn digest_at(&self, index: u64) -> Result<Option<[u8; 32]>, KvError> {
        let digest = self.kv.get(&digest_key(index))?;
        Ok(digest.and_then(|bytes| bytes[..].try_into().ok()))
    }

    /// Applies one committed entry; see [`StateStore::apply_all`].
    pub(crate) fn apply(&self, entry: EntryOf) -> io::Result<Answer> {
        #[cfg(feature = "sim")]
        let (id, command) = match &entry.payload {
            PayloadOf::Normal(command) if simulation::is_on() => {
                (entry.log_id, Some(command.clone()))
            }
            PayloadOf::Normal(_) | PayloadOf::Blank | PayloadOf::Membership(_) => {
                (entry.log_id, None)
            }
        };
        let mut answers = self.apply_all(vec![entry])?;
        let answer =
            answers.pop().ok_or_else(|| io::Error::other("applied entry has no result"))?;
        #[cfg(feature = "sim")]
        simulation::applied(&simulation::Applied {
            index: id.index,
            term: id.leader_id.term,
            leader: kedge_model::tokens::NodeId(id.leader_id.node_id),
            command: command.as_ref().map(super::CommandBytes::as_slice),
            outcome: answer.0.outcome(),
            digest: self.applied().0.map_or([0; 32], |applied| applied.digest),
            view: &*self.kv,
        });
        Ok(answer)
    }

    /// Applies committed entries in one batch, because the store's cost per batch is far higher
    /// than its cost per entry. Each entry sees the writes of earlier entries, and the digest is
    /// independent of batch boundaries.
    ///
    /// # Errors
    /// If the store fails or an entry cannot be decoded, nothing is applied, and no later entry may
    /// be applied.
    pub(crate) fn apply_all(&self, entries: Vec<EntryOf>) -> io::Result<Vec<Answer>> {
        let mut writer = self.writer();
        let mut applied = writer.applied;
        let mut membership = None;
        let mut answers = Vec::with_capacity(entries.len());
        let mut all = Txn::new(&*self.kv);
        // Take the applier, so that a failure discards its accumulated changes.
        let mut applier = std::mem::take(&mut writer.applier);
        for entry in entries {
            let id = entry.log_id;
            failpoint("apply::before")?;
            let mut change = Change::default();
            let mut answer = (Reply::Nothing, Vec::new());
            match entry.payload {
                PayloadOf::Blank => {}
                PayloadOf::Membership(members) => {
                    membership = Some(StoredMembershipOf::new(Some(id), members));
                }
                PayloadOf::Normal(command) => {
                    check_order(applied, id);
                    let done = run(&mut applier, &mut all, command.as_slice(), id.index)?;
                    change = Change { writes: done.writes, added: done.added, level: done.level };
                    answer = (Reply::Outcome(done.response), done.events);
                }
            }
            let previous = applied.map_or([0; 32], |applied| applied.digest);
            let digest = next_digest(previous, id.index, &change);
            applied = Some(AppliedRecord { id: id.into(), digest });
            keep_digest(&mut change.writes, id.index, digest);
            all.add(change.writes).map_err(store_error)?;
            answers.push(answer);
        }
        applier.settle(&mut all).map_err(io::Error::other)?;
        let mut batch = all.into_batch();
        if let Some(applied) = &applied {
            batch.put(applied_key(), encoding::encode_applied(applied));
        }
        if let Some(membership) = &membership {
            batch.put(membership_key(), encoding::encode_membership(membership));
        }
        if let Some(cut) = &mut writer.cut {
            cut.remember(&*self.kv, &batch).map_err(store_error)?;
        }
        let changes_callers = batch.iter().any(|(key, _)| is_of_callers(key));
        let write = self.revisions.write(batch.iter().filter_map(|(key, _)| key.first().copied()));
        let rows = batch.iter().filter_map(|(key, _)| RowHash::of(key)).collect();
        self.kv.apply(batch).map_err(store_error)?;
        self.row_log.lock().record(rows);
        drop(write);
        if changes_callers {
            self.caller_changes.fetch_add(1, Ordering::AcqRel);
        }
        failpoint("apply::after")?;
        writer.applied = applied;
        writer.applier = applier;
        writer.membership = membership.unwrap_or_else(|| writer.membership.clone());
        self.publish(&writer);
        Ok(answers)
    }

    /// Writes a durable snapshot of the current state while entries continue to be applied. On
    /// failure, the old snapshots remain.
    pub(crate) fn make_snapshot(&self) -> Result<SnapshotFile, SnapshotError> {
        let _alone = self.snapshotting.lock();
        let header = self.begin_cut();
        let result = self.write_snapshot(header);
        self.writer().cut = None;
        let snapshot = result?;
        // The log may now be purged, so the store on disk should not lag far behind.
        self.kv.durable_point()?;
        Ok(snapshot)
    }

    fn begin_cut(&self) -> SnapshotHeader {
        let mut writer = self.writer();
        writer.cut = Some(Cut::default());
        SnapshotHeader {
            cluster: self.cluster,
            applied: writer.applied,
            membership: (&writer.membership).into(),
            created_ms: (self.clock)(),
        }
    }

    fn write_snapshot(&self, header: SnapshotHeader) -> Result<SnapshotFile, SnapshotError> {
        let mut file = self.folder.create(header)?;
        let mut writer = self.writer();
        loop {
            if self.is_stopping.load(Ordering::Relaxed) {
                return Err(SnapshotError::Stopping);
            }
            let cut = writer.cut.as_mut().expect("set by begin_cut, cleared only after this");
            let piece = cut.next_piece(&*self.kv)?;
            let is_full = cut.is_full();
            // While the lock is held, no entries are applied. This bounds the memory that the copy
            // uses for saved values.
            let held = is_full.then_some(writer);
            for (key, value) in &piece.page {
                file.put(key, value)?;
            }
            writer = held.unwrap_or_else(|| self.writer());
            if piece.is_last {
                break;
            }
        }
        // Syncing a large file is slow, and old values no longer need to be saved.
        writer.cut = None;
        drop(writer);
        self.folder.commit(file)
    }

    /// Replaces the state with a snapshot and retains the file.
    ///
    /// # Errors
    /// If the file is corrupt, the state is unchanged. If the store fails, it is left empty and the
    /// next start loads the file again.
    pub(crate) fn install(&self, snapshot: &SnapshotFile) -> Result<(), SnapshotError> {
        let _alone = self.snapshotting.lock();
        let snapshot = self.folder.adopt(snapshot)?;
        let membership =
            StoredMembershipOf::try_from(snapshot.header.membership.clone()).map_err(|_| {
                SnapshotError::Corrupt {
                    path: snapshot.path.clone(),
                    reason: "membership is invalid",
                }
            })?;
        let _loading = Loading::begin(&self.is_loading);
        let _gate = self.gate.write();
        let mut writer = self.writer();
        let _write = self.revisions.write(0..=u8::MAX);
        self.row_log.lock().reset();
        writer.applied = None;
        // Delete the position first, so that a partly cleared store never looks valid.
        let mut batch = Batch::new();
        batch.delete(applied_key());
        self.kv.apply(batch)?;
        self.kv.durable_point()?;
        self.kv.clear()?;
        failpoint("snapshot::install")
            .map_err(SnapshotError::io("load snapshot", &snapshot.path))?;
        load(&*self.kv, &snapshot)?;
        let applied = snapshot.header.applied;
        let mut batch = Batch::new();
        if let Some(applied) = &applied {
            batch.put(applied_key(), encoding::encode_applied(applied));
        }
        batch.put(membership_key(), encoding::encode_membership(&membership));
        self.kv.apply(batch)?;
        self.kv.durable_point()?;
        writer.applied = applied;
        writer.membership = membership;
        writer.applier = Applier::default();
        self.caller_changes.fetch_add(1, Ordering::AcqRel);
        self.publish(&writer);
        #[cfg(feature = "sim")]
        simulation::installed(snapshot.index(), applied.map(|applied| applied.digest));
        Ok(())
    }

    /// Stores a snapshot for the engine to pick up.
    pub(crate) fn prepare(&self, snapshot: SnapshotFile) {
        *self.prepared.lock() = Some(snapshot);
    }

    /// Takes the snapshot left by [`StateStore::prepare`].
    pub(crate) fn take_prepared(&self) -> Option<SnapshotFile> {
        self.prepared.lock().take()
    }

    fn writer(&self) -> MutexGuard<'_, Writer> {
        // A panic while applying leaves the previous position and batch, which are consistent.
        self.writer.lock()
    }
}

/// Loads a snapshot into an empty store, without consensus metadata.
pub(crate) fn load(kv: &dyn Kv, snapshot: &SnapshotFile) -> Result<(), SnapshotError> {
    let mut reader = SnapshotReader::open(snapshot)?;
    let mut batch = Batch::new();
    let mut bytes = 0;
    while let Some((key, value)) = reader.next_record()? {
        bytes += key.len() + value.len();
        batch.put(key, value);
        if bytes >= INSTALL_BATCH_BYTES || batch.len() >= INSTALL_BATCH_KEYS {
            kv.load(std::mem::take(&mut batch))?;
            bytes = 0;
        }
    }
    kv.load(batch)?;
    Ok(())
}

/// A guard that sets the loading flag until it is dropped.
struct Loading<'a>(&'a AtomicBool);

impl<'a> Loading<'a> {
    fn begin(flag: &'a AtomicBool) -> Self {
        flag.store(true, Ordering::Release);
        Self(flag)
    }
}

impl Drop for Loading<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

/// Returns the failpoint for a command. Job queue commands have their own failpoints.
const fn point_of(command: &Command) -> &'static str {
    if matches!(command, Command::LeaseNext { .. } | Command::LeaseJob { .. }) {
        "job::lease"
    } else if matches!(command, Command::FinishAnalysis { .. } | Command::FinishJob { .. }) {
        "job::finish"
    } else {
        "apply::command"
    }
}

/// Applies one command on top of the batch's earlier writes.
fn run(
    applier: &mut Applier,
    all: &mut Txn<'_>,
    command: &[u8],
    index: u64,
) -> io::Result<Applied> {
    let entry = kedge_state::decode_entry(command).map_err(io::Error::other)?;
    failpoint(point_of(&entry.command))?;
    applier.apply(all, &entry, index).map_err(io::Error::other)
}

fn store_error(error: KvError) -> io::Error {
    io::Error::other(error)
}

/// Aborts unless commands are consecutive. A gap means that the log and the state do not match, and
/// continuing would spread the damage.
fn check_order(applied: Option<AppliedRecord>, id: LogIdOf) {
    let expected = applied.map_or(0, |applied| applied.id.index + 1);
    if id.index != expected {
        let found = id.index;
        tracing::error!(
            expected,
            found,
            "aborting: the next log entry does not follow the applied state; the log or the \
             state is corrupt"
        );
        std::process::abort();
    }
}

#[cfg(test)]
#[path = "store_tests.rs"]
mod tests;
