//! Node startup, in order: data directory, identity, log and state, peers, engine.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use kedge_model::tokens::NodeId;
use kedge_peer::Identity;
use kedge_peer::rpc::wire::{Answer, Lane, PeerError, Pulse, Refusal, Request};
use kedge_peer::rpc::{Boxed, Transport};
use kedge_storage::data_dir::DataDir;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::blobs::{BlobOptions, Members, PeerBlobs};
use crate::blocking::blocking;
use crate::consensus::{Compaction, Consensus, EngineError, Parts};
use crate::disk::Disk;
use crate::entries::Entries;
use crate::errors::StartError;
use crate::events::Events;
use crate::handle::Handle;
use crate::holds::{Hold, Holds};
use crate::identity::{self, FIRST_NODE};
use crate::inner::Inner;
use crate::lifecycle::{Lifecycle, Running};
use crate::membership::claims::Claims;
use crate::membership::peered::PeerNetwork;
use crate::membership::removal::Removal;
use crate::membership::roster::Roster;
use crate::membership::{certificates, pulse, reconcile};
use crate::options::{Options, Peering};
use crate::propose::Proposals;
use crate::reads::ReadRounds;
use crate::simulation;
use crate::storage::Storage;
use crate::{first_start, new_id, origin, stall};

/// Starts the node in `options.data_dir`. A new directory starts a single-node cluster. Returns
/// once all acknowledged writes are readable and commands are accepted.
pub fn start(options: Options) -> BoxFuture<'static, Result<Handle, StartError>> {
    // Boxed to avoid compiling the engine again in every crate that awaits this.
    Box::pin(async move {
        let opening = options.clone();
        let Opened { storage, identity, claims, is_drill } =
            blocking(move || open(&opening)).await??;
        let peered = match &options.peering {
            Peering::Listen(peers) => Some(PeerNetwork::open(peers, &storage, identity).await?),
            Peering::Alone | Peering::Virtual { .. } => None,
        };
        let transport = transport(&options.peering, peered.as_ref());
        let mut run = [0; 16];
        simulation::fill(&mut run).map_err(|error| StartError::State(io::Error::other(error)))?;
        if let Some(peered) = &peered {
            let known = peered.book.places().into_iter().map(|place| place.node);
            let peers: Vec<NodeId> = known.filter(|node| *node != identity.node).collect();
            let clock_ms = (options.clock)();
            let pulse = Pulse { run, clock_ms, ..Pulse::default() };
            check_with_peers(&*transport, &peers, pulse, identity, storage.data.root()).await?;
        }
        let (holds, events) = (Arc::new(Holds::default()), Events::new());
        let parts = Parts {
            identity,
            log: Arc::clone(&storage.log),
            store: Arc::clone(&storage.state),
            events: events.clone(),
            transport: Arc::clone(&transport),
            timing: options.timing,
            holds: Arc::clone(&holds),
        };
        let (consensus, released) = start_engine(parts, &options.peering).await?;
        storage.remove_set_aside();

        holds.set(Hold::Claimed, claims.claim().is_some());
        let root = storage.data.root().to_owned();
        let blob_options = BlobOptions::new(Arc::clone(&options.clock));
        let inner = Inner {
            identity,
            version: options.version.clone(),
            level: options.level,
            is_drill,
            lifecycle: Lifecycle::new(run),
            disk: Disk::new(root, options.disk_reserve_bytes, Arc::clone(&holds)),
            holds,
            events,
            consensus,
            entries: Entries::new(identity.node, Arc::clone(&options.clock), run),
            proposals: Proposals::new(options.propose_timeout),
            rounds: ReadRounds::default(),
            peer_blobs: PeerBlobs::new(
                storage.blobs.clone(),
                identity.node,
                Arc::clone(&transport),
                blob_options,
            ),
            transport,
            peered,
            roster: Roster::new(identity.node),
            claims,
            progress: Mutex::default(),
            report: Mutex::default(),
            answers: Mutex::default(),
            clock: Arc::clone(&options.clock),
            storage,
        };
        let handle = Handle::new(inner);
        begin(handle.inner(), &options, released).await?;
        Ok(handle)
    })
}

/// Fails if the peers report that this ID was removed or that another process uses it.
async fn check_with_peers(
    transport: &dyn Transport,
    peers: &[NodeId],
    pulse: Pulse,
    identity: Identity,
    root: &Path,
) -> Result<(), StartError> {
    let node = identity.node;
    match pulse::announce_start(transport, peers, pulse).await {
        Ok(()) => Ok(()),
        Err(Refusal::NotMember) => {
            let removal = Removal { node, was_running: false };
            removal.save(root).await;
            Err(StartError::Removed(removal))
        }
        Err(_) => Err(StartError::DuplicateNode { node }),
    }
}

/// Starts the engine and waits until this node has applied the entries it may have acknowledged.
/// The receiver closes when the engine has released the files.
async fn start_engine(
    parts: Parts,
    peering: &Peering,
) -> Result<(Arc<Consensus>, mpsc::Receiver<()>), StartError> {
    let identity = parts.identity;
    let (consensus, released) = Consensus::start(parts).await?;
    if let Err(error) = form_or_recover(&consensus, identity, peering).await {
        consensus.stop().await;
        return Err(error.into());
    }
    Ok((Arc::new(consensus), released))
}

/// Opens the peer port and starts the background tasks.
async fn begin(
    inner: &Arc<Inner>,
    options: &Options,
    released: mpsc::Receiver<()>,
) -> Result<(), StartError> {
    let (lifecycle, consensus) = (&inner.lifecycle, &inner.consensus);
    inner.disk.check();
    let holds = Arc::clone(&inner.holds);
    inner.storage.blobs.keep_reserve(move || holds.has(Hold::DiskLow));
    lifecycle.fail_with(consensus.failure());
    let log = Arc::downgrade(&inner.storage.log);
    lifecycle.spawn("disk", Arc::clone(&inner.disk).watch(log, lifecycle.stopped()));
    let compaction = Compaction {
        every_entries: options.snapshot_every_entries,
        every_bytes: options.snapshot_every_bytes,
        segment_bytes: options.log_segment_bytes,
    };
    let compaction = compaction.run(Arc::clone(consensus), lifecycle.stopped());
    let mut tasks = vec![lifecycle.spawn("compaction", compaction)];
    inner.refresh_roster();
    if let Some(peered) = &inner.peered {
        inner.open_peer_port(peered)?;
        tasks.push(lifecycle.spawn("certificates", certificates::run(Arc::clone(inner))));
    }
    if matches!(options.peering, Peering::Alone) {
        // Without peers, no task sets the blob membership, and the engine may not report this node
        // as a voter yet.
        let own = vec![inner.identity.node];
        inner.peer_blobs.set_members(Members { keepers: own.clone(), voters: own });
    } else {
        tasks.push(lifecycle.spawn("pulse", pulse::run(Arc::clone(inner))));
        tasks.push(lifecycle.spawn("reconcile", reconcile::run(Arc::clone(inner))));
        tasks.push(lifecycle.spawn("stall", stall::run(Arc::clone(inner))));
    }
    *lifecycle.running.lock().await = Some(Running { released, tasks });
    Ok(())
}

/// Forms the cluster if this node is its first node. Other nodes find their peers on their own.
async fn form_or_recover(
    consensus: &Consensus,
    identity: Identity,
    peering: &Peering,
) -> Result<(), EngineError> {
    match peering {
        Peering::Alone | Peering::Listen(_) if identity.node == FIRST_NODE => {
            consensus.form_cluster(&[identity.node]).await?;
        }
        Peering::Alone | Peering::Listen(_) => {}
        Peering::Virtual { members, .. } => {
            if members.iter().min() == Some(&identity.node) {
                consensus.form_cluster(members).await?;
            }
            // A node with peers catches up from them once it serves requests.
            if members.len() > 1 {
                return Ok(());
            }
        }
    }
    consensus.recover().await
}

fn transport(peering: &Peering, peered: Option<&PeerNetwork>) -> Arc<dyn Transport> {
    match (peering, peered) {
        (Peering::Virtual { transport, .. }, _) => Arc::clone(transport),
        (Peering::Listen(_), Some(peered)) => Arc::clone(&peered.transport) as Arc<dyn Transport>,
        (Peering::Alone | Peering::Listen(_), _) => Arc::new(NoPeers),
    }
}

/// The transport of a node that has no peers.
struct NoPeers;

impl Transport for NoPeers {
    fn call(
        &self,
        to: NodeId,
        _lane: Lane,
        _request: Request,
        _patience: Duration,
    ) -> Boxed<'_, Result<Answer, PeerError>> {
        let reason = "this node has no peer connections".to_owned();
        Box::pin(std::future::ready(Err(PeerError::Unreachable { node: to, reason })))
    }
}

struct Opened {
    storage: Storage,
    identity: Identity,
    claims: Claims,
    is_drill: bool,
}

fn open(options: &Options) -> Result<Opened, StartError> {
    let data = DataDir::open(&options.data_dir)?;
    new_id::finish(&data).map_err(|error| StartError::State(io::Error::other(error)))?;
    let identity = match &options.peering {
        Peering::Virtual { identity, is_first_start, .. } => {
            if *is_first_start {
                first_start::allow(data.root(), *identity).map_err(StartError::State)?;
            }
            *identity
        }
        Peering::Alone | Peering::Listen(_) => {
            let is_new = is_new(&data).map_err(StartError::State)?;
            identity::load_or_create(data.root(), is_new)?
        }
    };
    if let Some(removal) = Removal::read(data.root(), identity) {
        return Err(StartError::Removed(removal));
    }
    let storage = Storage::open(options, data, identity)?;
    let root = storage.data.root();
    let is_settled = match &options.peering {
        Peering::Listen(peers) => peers.cluster == Some(identity.cluster) || origin::exists(root),
        Peering::Alone | Peering::Virtual { .. } => true,
    };
    let claims = Claims::open(root, is_settled);
    let is_drill =
        origin::is_drill(root).map_err(|error| StartError::State(io::Error::other(error)))?;
    Ok(Opened { storage, identity, claims, is_drill })
}

/// Returns true if no node has run in the directory.
fn is_new(data: &DataDir) -> io::Result<bool> {
    for folder in [data.log(), data.snapshots(), data.state()] {
        if folder.read_dir()?.next().is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}
