//! Three nodes in one process, with connections that can be cut.

use crate::work::{Script, Waits};
use crate::world::{PACE, bootstrap, image, shared, until};
use kedge_actors::analyzers::lease_watch::LeaseWatch;
use kedge_actors::checks::matcher::Matcher;
use kedge_actors::runtime::duty::Duty;
use kedge_actors::runtime::pool::{Arguments, Pool};
use kedge_actors::runtime::shared::Shared;
use kedge_cluster::{ClusterId, Identity};
use kedge_cluster::{Engine, Options, Peering};
use kedge_model::cluster::{LEVEL, NodeRole};
use kedge_model::command::{ActivateGeneration, Command};
use kedge_model::feed::Generation;
use kedge_model::job::{Job, JobState};
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Answer, Lane, PeerError, Request};
use kedge_peer::rpc::{Boxed, Serve, Transport};
use kedge_state::feed;
use kedge_storage::blobs::BlobDigest;
use ractor::Actor;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::watch;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Tracks which nodes are serving and which are partitioned.
#[derive(Default)]
struct Wires {
    serves: Mutex<BTreeMap<NodeId, Arc<dyn Serve>>>,
    cut: Mutex<BTreeSet<NodeId>>,
}

impl Wires {
    fn connect(&self, from: NodeId, to: NodeId) -> Option<Arc<dyn Serve>> {
        let cut = self.cut.lock().unwrap();
        if cut.contains(&from) || cut.contains(&to) {
            return None;
        }
        self.serves.lock().unwrap().get(&to).cloned()
    }
}

struct End {
    own: NodeId,
    wires: Arc<Wires>,
}

impl Transport for End {
    fn call(
        &self,
        to: NodeId,
        _lane: Lane,
        request: Request,
        patience: Duration,
    ) -> Boxed<'_, Result<Answer, PeerError>> {
        Box::pin(async move {
            let Some(serve) = self.wires.connect(self.own, to) else {
                return Err(PeerError::Unreachable { node: to, reason: "cut".to_owned() });
            };
            let answered = tokio::time::timeout(patience, serve.serve(self.own, request)).await;
            match (answered, self.wires.connect(self.own, to)) {
                (Ok(Ok(answer)), Some(_)) => Ok(answer),
                (Ok(Err(refusal)), Some(_)) => Err(PeerError::Refused { node: to, refusal }),
                // Timed out or partitioned mid-call, so the outcome is unknown.
                (_, _) => Err(PeerError::NoAnswer { node: to, reason: "lost".to_owned() }),
            }
        })
    }
}

struct Peer {
    shared: Arc<Shared>,
    duty: watch::Sender<Duty>,
    script: Arc<Script>,
}

struct Peers {
    wires: Arc<Wires>,
    peers: Vec<Peer>,
    _dir: TempDir,
}

impl Peers {
    async fn start() -> Self {
        let _ = kedge_egress::tls_provider().install_default();
        let (dir, wires) = (TempDir::new().unwrap(), Arc::new(Wires::default()));
        let mut peers = Vec::new();
        for own in NODES {
            let folder = dir.path().join(own.0.to_string());
            let identity = Identity { cluster: ClusterId([7; 16]), node: own };
            let transport = Arc::new(End { own, wires: Arc::clone(&wires) });
            let mut options = Options::new(folder.join("data"));
            options.engine = Engine::Memory;
            options.disk_reserve_bytes = 0;
            options.peering = Peering::Virtual {
                identity,
                transport,
                members: NODES.to_vec(),
                is_first_start: true,
            };
            let handle = kedge_cluster::start(options).await.unwrap();
            wires.serves.lock().unwrap().insert(own, handle.serve());
            let shared = shared(handle, &folder, PACE);
            let workers = NODES.map(|node| (node, NodeRole::Voter)).to_vec();
            let duty = watch::Sender::new(Duty { workers, ..Duty::alone(own) });
            peers.push(Peer { shared, duty, script: Script::new() });
        }
        let peers = Self { wires, peers, _dir: dir };
        for command in [bootstrap(), Command::SetClusterLevel { level: LEVEL }] {
            peers.propose(command).await;
        }
        peers
    }

    /// Proposes through the first node once there is a leader.
    async fn propose(&self, command: Command) {
        let shared = &self.peers[0].shared;
        shared.handle.wait_for(|metrics| metrics.leader.is_some()).await.unwrap();
        shared.propose(command).await.unwrap();
    }

    /// Starts a pool on every node with two permits. Each job waits at the node's gate.
    async fn work(&self) {
        for peer in &self.peers {
            let arguments = Arguments {
                shared: Arc::clone(&peer.shared),
                work: Arc::new(Waits(Arc::clone(&peer.script))),
                permits: 2,
                duty: peer.duty.subscribe(),
            };
            Pool::<Waits>::spawn(None, Pool::new(), arguments).await.unwrap();
            let arguments = (Arc::clone(&peer.shared), peer.duty.subscribe());
            LeaseWatch::spawn(None, LeaseWatch, arguments).await.unwrap();
        }
    }

    async fn add(&self, count: usize) {
        for n in 0..count {
            self.propose(image(&n.to_string())).await;
        }
    }

    fn peer(&self, node: NodeId) -> &Peer {
        self.peers.iter().find(|peer| peer.shared.node == node).unwrap()
    }

    /// Waits until the jobs, as `node` sees them, meet a condition.
    async fn until(&self, node: NodeId, met: impl Fn(&[Job]) -> bool) -> Vec<Job> {
        until(&self.peer(node).shared, met).await
    }
}

fn holder(job: &Job) -> Option<NodeId> {
    job.lease.as_ref().map(|lease| lease.node)
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_share_the_work_and_every_job_runs_once() {
    let peers = Peers::start().await;
    peers.work().await;
    peers.add(12).await;
    let leased = |jobs: &[Job]| jobs.iter().filter(|job| job.lease.is_some()).count() == 6;
    let jobs = peers.until(NodeId(1), leased).await;
    for node in NODES {
        let held = jobs.iter().filter(|job| holder(job) == Some(node)).count();
        assert_eq!(held, 2, "{node} works as much as it may");
        peers.peer(node).script.gate.add_permits(12);
    }
    let done = |jobs: &[Job]| jobs.iter().all(|job| job.state == JobState::Done);
    let jobs = peers.until(NodeId(1), done).await;
    assert!(jobs.iter().all(|job| job.attempts == 1), "{jobs:?}");
    let begun = peers.peers.iter().map(|peer| peer.script.started.load(Ordering::SeqCst));
    assert_eq!(begun.sum::<usize>(), 12);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_job_of_a_node_that_is_cut_off_is_taken_over_and_its_late_result_refused() {
    let peers = Peers::start().await;
    peers.add(1).await;
    peers.work().await;
    let jobs = peers.until(NodeId(1), |jobs| holder(&jobs[0]).is_some()).await;
    let lost = holder(&jobs[0]).unwrap();
    let others: Vec<NodeId> = NODES.into_iter().filter(|node| *node != lost).collect();
    // The lost node may also be the leader. The other nodes then first elect a new leader.
    peers.wires.cut.lock().unwrap().insert(lost);
    let taken = |jobs: &[Job]| holder(&jobs[0]).is_some_and(|node| node != lost);
    let jobs = peers.until(others[0], taken).await;
    assert_eq!((jobs[0].attempts, jobs[0].epoch.0), (2, 2));
    // The node dropped the job long before it reconnected, so no job passes its gate.
    let idle = peers.peer(lost).script.gate.available_permits();
    peers.peer(lost).script.gate.add_permits(1);
    let late = Command::FinishJob { job: jobs[0].id, epoch: kedge_model::tokens::Epoch(1) };
    peers.wires.cut.lock().unwrap().clear();
    let still = |jobs: &[Job]| jobs[0].epoch.0 == 2;
    peers.until(lost, still).await;
    assert_eq!(peers.peer(lost).script.gate.available_permits(), idle + 1);
    let refused = peers.peer(lost).shared.propose(late).await.unwrap_err();
    assert!(matches!(refused, kedge_cluster::ProposeError::Rejected(_)), "{refused}");
    let winner = holder(&peers.until(others[0], taken).await[0]).unwrap();
    peers.peer(winner).script.gate.add_permits(1);
    let jobs = peers.until(winner, |jobs| jobs[0].state == JobState::Done).await;
    assert_eq!(jobs[0].attempts, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_generation_made_on_one_node_is_fetched_by_another() {
    let peers = Peers::start().await;
    let (maker, other) = (&peers.peers[0].shared, &peers.peers[2].shared);
    maker.handle.wait_for(|metrics| metrics.leader.is_some()).await.unwrap();
    let blob = maker.put_blob(b"a generation".to_vec()).await.unwrap();
    let generation = Generation {
        id: "g".into(),
        blob,
        bytes: 12,
        built_at: maker.now(),
        record_count: 0,
        imported: true,
    };
    let generation = Some(generation);
    let activate = ActivateGeneration { job: None, generation, drivers: Vec::new() };
    peers.propose(Command::ActivateGeneration(Box::new(activate))).await;
    other.handle.confirm_read().await.unwrap();
    assert!(other.handle.read(feed::state).unwrap().active.is_some());
    let name = BlobDigest::new(*blob.as_bytes());
    let local = other.handle.blobs();
    local.remove(&name).unwrap();
    let matcher = Matcher::new(Arc::clone(other));
    assert!(matcher.prefetch().await.unwrap(), "there is one");
    assert!(local.contains(&name).unwrap(), "and it is here now");
}
