//! The engine's state machine.
//!
//! A dedicated thread applies entries, so that neither the runtime nor the blocking pool (which
//! analysis may saturate) delays the response to a commit.

use std::io;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};

use futures::stream::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use tokio::sync::oneshot;

use super::snapshot::SnapshotFile;
use super::store::StateStore;
use super::{EntryOf, InUse, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, TypeConfig};
use crate::blocking::blocking;
use crate::events::Events;
use crate::limits::APPLY_CHUNK_ENTRIES;
use crate::simulation;

type Item = EntryResponder<TypeConfig>;

struct Work {
    items: Vec<Item>,
    done: oneshot::Sender<io::Result<()>>,
}

/// Applies entries, and builds and loads snapshots.
pub(crate) struct Machine {
    store: Arc<StateStore>,
    events: Events,
    work: Option<mpsc::Sender<Work>>,
    thread: Option<JoinHandle<()>>,
    // Dropping this signals that the engine has released the state.
    _in_use: InUse,
}

impl Machine {
    /// Starts the apply thread.
    pub(crate) fn new(store: Arc<StateStore>, events: Events, in_use: InUse) -> io::Result<Self> {
        if simulation::is_on() {
            return Ok(Self { store, events, work: None, thread: None, _in_use: in_use });
        }
        let (work, queue) = mpsc::channel();
        let (for_thread, announce) = (Arc::clone(&store), events.clone());
        let thread = thread::Builder::new()
            .name("kedge-apply".to_owned())
            .spawn(move || apply_all(&for_thread, &announce, &queue))?;
        Ok(Self { store, events, work: Some(work), thread: Some(thread), _in_use: in_use })
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        drop(self.work.take());
        let Some(thread) = self.thread.take() else { return };
        if thread.join().is_err() {
            tracing::error!("apply thread panicked");
        }
    }
}

fn apply_all(store: &StateStore, events: &Events, queue: &mpsc::Receiver<Work>) {
    for work in queue {
        let result = apply_chunk(store, events, work.items);
        // The engine may have stopped.
        let _ = work.done.send(result);
    }
}

/// Applies the items in one batch and responds after it is written.
fn apply_chunk(store: &StateStore, events: &Events, items: Vec<Item>) -> io::Result<()> {
    let (entries, responders): (Vec<EntryOf>, Vec<_>) = items.into_iter().unzip();
    let indexes: Vec<u64> = entries.iter().map(|entry| entry.log_id.index).collect();
    let answers = store.apply_all(entries)?;
    let mut announced = Vec::new();
    for ((reply, events), responder) in answers.into_iter().zip(responders) {
        if let Some(responder) = responder {
            responder.send(reply);
        }
        announced.push(events);
    }
    // Respond before publishing: a waiting caller may look for the changes that the events
    // describe.
    for (index, announced) in indexes.into_iter().zip(announced) {
        events.announce(index, announced);
    }
    Ok(())
}

fn apply(store: &StateStore, events: &Events, (entry, responder): Item) -> io::Result<()> {
    let index = entry.log_id.index;
    let (reply, announced) = store.apply(entry)?;
    // Respond before publishing: a waiting caller may look for the changes that the events
    // describe.
    if let Some(responder) = responder {
        responder.send(reply);
    }
    events.announce(index, announced);
    Ok(())
}

pub(super) fn to_snapshot(file: SnapshotFile) -> io::Result<SnapshotOf> {
    let membership: StoredMembershipOf = file
        .header
        .membership
        .clone()
        .try_into()
        .map_err(|reason: String| io::Error::new(io::ErrorKind::InvalidData, reason))?;
    let meta = SnapshotMetaOf {
        last_log_id: file.header.applied.map(|applied| applied.id.into()),
        last_membership: membership,
    };
    Ok(SnapshotOf { meta, snapshot: file })
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf>, StoredMembershipOf)> {
        let (applied, membership) = self.store.applied();
        Ok((applied.map(|applied| applied.id.into()), membership))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<Item>> + Unpin + OptionalSend,
    {
        let ended = || io::Error::other("apply thread has ended");
        let mut chunks = entries.ready_chunks(APPLY_CHUNK_ENTRIES);
        while let Some(chunk) = chunks.next().await {
            let mut items = chunk.into_iter().collect::<io::Result<Vec<Item>>>()?;
            if simulation::is_on() {
                items.drain(..).try_for_each(|item| apply(&self.store, &self.events, item))?;
                continue;
            }
            let (done, applied) = oneshot::channel();
            let work = self.work.as_ref().ok_or_else(ended)?;
            work.send(Work { items, done }).map_err(|_| ended())?;
            applied.await.map_err(|_| ended())??;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder(Arc::clone(&self.store))
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMetaOf,
        snapshot: SnapshotFile,
    ) -> io::Result<()> {
        let store = Arc::clone(&self.store);
        let index = snapshot.header.applied.map_or(0, |applied| applied.id.index);
        blocking(move || store.install(&snapshot)).await?.map_err(io::Error::other)?;
        self.events.replaced(index);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf>> {
        self.store.folder().newest().map(to_snapshot).transpose()
    }
}

/// Provides the snapshot that compaction prepared, or else builds a new snapshot.
pub(crate) struct Builder(Arc<StateStore>);

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf> {
        if let Some(file) = self.0.take_prepared() {
            return to_snapshot(file);
        }
        let store = Arc::clone(&self.0);
        let made = blocking(move || store.make_snapshot()).await?;
        to_snapshot(made.map_err(io::Error::other)?)
    }
}
