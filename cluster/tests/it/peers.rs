//! Three in-process nodes on a network that can be partitioned.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kedge_cluster::options::Peering;
use kedge_cluster::{ClusterId, Engine, Handle, Identity, Options, ProposeError, Unavailable};
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Answer, Lane, PeerError, RaftCall, Request};
use kedge_peer::rpc::{Boxed, Serve, Transport};
use tempfile::TempDir;

use crate::common::{bootstrap, create, create_all, expected, names, options, propose};
use crate::disk::{Control, TestDisk};

/// Only reached if a test hangs.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

type Serves = Mutex<BTreeMap<NodeId, Arc<dyn Serve>>>;

/// The simulated network.
#[derive(Default)]
struct Wires {
    serves: Serves,
    cut: Mutex<BTreeSet<NodeId>>,
    /// Appends sent by each node, including heartbeats.
    appends: Mutex<BTreeMap<NodeId, usize>>,
}

impl Wires {
    fn cut(&self, node: NodeId) {
        self.cut.lock().unwrap().insert(node);
    }

    fn appends_count(&self, node: NodeId) -> usize {
        self.appends.lock().unwrap().get(&node).copied().unwrap_or(0)
    }

    fn heal(&self) {
        self.cut.lock().unwrap().clear();
    }
}

/// One node's transport.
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
        if matches!(request, Request::Raft { call: RaftCall::Append, .. }) {
            *self.wires.appends.lock().unwrap().entry(self.own).or_default() += 1;
        }
        Box::pin(async move {
            let is_cut = {
                let cut = self.wires.cut.lock().unwrap();
                cut.contains(&self.own) || cut.contains(&to)
            };
            let serve = self.wires.serves.lock().unwrap().get(&to).cloned();
            let (Some(serve), false) = (serve, is_cut) else {
                let reason = "cut".to_owned();
                return Err(PeerError::Unreachable { node: to, reason });
            };
            let answered = tokio::time::timeout(patience, serve.serve(self.own, request)).await;
            // A partition during the call loses the response.
            if self.wires.cut.lock().unwrap().contains(&to) {
                pending::<()>().await;
            }
            match answered {
                Ok(Ok(answer)) => Ok(answer),
                Ok(Err(refusal)) => Err(PeerError::Refused { node: to, refusal }),
                Err(_) => Err(PeerError::NoAnswer { node: to, reason: "too slow".to_owned() }),
            }
        })
    }
}

struct Peers {
    wires: Arc<Wires>,
    dirs: Vec<TempDir>,
    disks: Vec<Arc<Control>>,
    nodes: Vec<Option<Handle>>,
    engine: Engine,
    snapshot_every_entries: u64,
}

impl Peers {
    async fn start(count: u64) -> Self {
        Self::start_with(count, Engine::Memory, u64::MAX).await
    }

    async fn start_with(count: u64, engine: Engine, snapshot_every_entries: u64) -> Self {
        let dirs = (0..count).map(|_| tempfile::tempdir().unwrap()).collect();
        let disks = (0..count).map(|_| Arc::default()).collect();
        let nodes = (0..count).map(|_| None).collect();
        let wires = Arc::new(Wires::default());
        let mut peers = Self { wires, dirs, disks, nodes, engine, snapshot_every_entries };
        for place in 0..peers.nodes.len() {
            peers.up(place).await;
        }
        peers.leader().await;
        propose(peers.node(0), bootstrap()).await.unwrap();
        peers
    }

    fn options(&self, place: usize) -> Options {
        let id = |place: usize| NodeId(place as u64 + 1);
        let identity = Identity { cluster: ClusterId([7; 16]), node: id(place) };
        let end = End { own: id(place), wires: Arc::clone(&self.wires) };
        let members = (0..self.nodes.len()).map(id).collect();
        let is_first_start = !self.dirs[place].path().join("FORMAT").exists();
        Options {
            peering: Peering::Virtual {
                identity,
                transport: Arc::new(end),
                members,
                is_first_start,
            },
            snapshot_every_entries: self.snapshot_every_entries,
            log_disk: Arc::new(TestDisk { control: Arc::clone(&self.disks[place]) }),
            ..options(self.dirs[place].path(), self.engine)
        }
    }

    async fn up(&mut self, place: usize) {
        let node = kedge_cluster::start(self.options(place)).await.unwrap();
        let id = node.identity().node;
        self.wires.serves.lock().unwrap().insert(id, node.serve());
        self.nodes[place] = Some(node);
    }

    async fn down(&mut self, place: usize) {
        let node = self.nodes[place].take().unwrap();
        self.wires.serves.lock().unwrap().remove(&node.identity().node);
        node.shutdown().await.unwrap();
    }

    fn node(&self, place: usize) -> &Handle {
        self.nodes[place].as_ref().unwrap()
    }

    fn running(&self) -> impl Iterator<Item = &Handle> {
        self.nodes.iter().flatten()
    }

    /// Waits until a node considers itself the leader, and returns its position.
    async fn leader(&self) -> usize {
        let waits = self.running().map(|node| Box::pin(node.wait_for(|metrics| metrics.is_leader)));
        let (led, _, _) = futures::future::select_all(waits).await;
        led.unwrap();
        self.nodes.iter().flatten().position(Handle::is_leader).unwrap()
    }

    async fn caught_up(&self) {
        let last = self.running().filter_map(|node| node.metrics().committed_index).max();
        for node in self.running() {
            node.wait_for(|metrics| metrics.applied_index >= last).await.unwrap();
        }
    }

    fn assert_equal_state(&self) {
        let digests: BTreeSet<_> = self.running().map(|node| node.state_digest()).collect();
        assert_eq!(digests.len(), 1, "{digests:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_writes_and_sees_what_it_wrote() {
    let peers = Peers::start(3).await;
    for number in 0..30 {
        let node = peers.node(number % 3);
        propose(node, create(number)).await.unwrap();
        assert!(names(node).contains(&crate::common::name(number)), "its own write is there");
        // Other nodes see it with a linearizable read.
        let other = peers.node((number + 1) % 3);
        other.confirm_read().await.unwrap();
        assert!(names(other).contains(&crate::common::name(number)));
    }
    peers.caught_up().await;
    peers.assert_equal_state();
    assert_eq!(names(peers.node(2)), expected(0..30));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_majority_continues_and_the_minority_fails() {
    let peers = Peers::start(3).await;
    let leader = peers.leader().await;
    let cut = peers.node(leader);
    peers.wires.cut(cut.identity().node);
    let others: Vec<usize> = (0..3).filter(|place| *place != leader).collect();
    // The majority elects another leader and takes writes through either node.
    let elected = peers
        .node(others[0])
        .wait_for(|metrics| metrics.leader.is_some_and(|leader| leader != cut.identity().node));
    elected.await.unwrap();
    for (number, place) in others.iter().enumerate() {
        propose(peers.node(*place), create(number)).await.unwrap();
    }
    // The partitioned node neither writes nor confirms a read, and does not hang.
    let error = propose(cut, create(9)).await.unwrap_err();
    assert!(matches!(error, ProposeError::Unavailable { .. }), "{error}");
    let error = cut.confirm_read().await.unwrap_err();
    assert!(matches!(error, ProposeError::Unavailable { .. }), "{error}");
    assert!(!names(cut).contains(&crate::common::name(0)), "a stale read is stale");
    peers.wires.heal();
    peers.caught_up().await;
    cut.confirm_read().await.unwrap();
    let seen = names(cut);
    assert!(seen.contains(&crate::common::name(0)) && seen.contains(&crate::common::name(1)));
    peers.assert_equal_state();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_disk_hangs_makes_room_and_comes_back() {
    let peers = Peers::start(3).await;
    let place = peers.leader().await;
    let (hung, other) = (peers.node(place), peers.node((place + 1) % 3));
    peers.disks[place].hold(true);
    // A hang is detected only while a write is waiting for the disk.
    let waiting = tokio::spawn({
        let hung = hung.clone();
        async move { propose(&hung, create(0)).await }
    });
    let own = hung.identity().node;
    other.wait_for(|metrics| metrics.leader.is_some_and(|leader| leader != own)).await.unwrap();
    propose(other, create(1)).await.unwrap();
    while !hung.metrics().is_disk_hung {
        tokio::task::yield_now().await;
    }
    let problems = hung.cluster_status().problems;
    assert!(problems.iter().any(|problem| problem.contains("is hung")), "{problems:?}");
    assert!(!hung.metrics().is_leader);
    // The new leader serves the hung node's clients.
    propose(hung, create(2)).await.unwrap();
    peers.disks[place].hold(false);
    // The outcome is unknown: the command may have been written.
    drop(waiting.await.unwrap());
    peers.caught_up().await;
    peers.assert_equal_state();
    assert!(names(hung).contains(&crate::common::name(2)));
    while hung.metrics().is_disk_hung {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_voters_one_whose_disk_hangs_goes_on_leading() {
    let peers = Peers::start(2).await;
    let place = peers.leader().await;
    let (hung, other) = (peers.node(place), peers.node(1 - place));
    let (own, term) = (hung.identity().node, hung.metrics().term);
    peers.disks[place].hold(true);
    let waiting = tokio::spawn({
        let hung = hung.clone();
        async move { propose(&hung, create(0)).await }
    });
    while !hung.metrics().is_disk_hung {
        tokio::task::yield_now().await;
    }
    // Wait for more heartbeats than the follower could miss before it starts an election.
    let sent = peers.wires.appends_count(own);
    let heartbeats = async {
        while peers.wires.appends_count(own) < sent + 10 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, heartbeats).await.expect("it is not silent");
    for node in [hung, other] {
        assert_eq!((node.metrics().leader, node.metrics().term), (Some(own), term));
    }
    peers.disks[place].hold(false);
    // The command is written even if its caller timed out.
    drop(waiting.await.unwrap());
    propose(other, create(1)).await.unwrap();
    assert_eq!(names(other), expected(0..2));
    assert_eq!(hung.metrics().term, term, "nobody had to be elected");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_nothing_is_written() {
    let mut peers = Peers::start(3).await;
    peers.down(1).await;
    peers.down(2).await;
    let error = propose(peers.node(0), create(0)).await.unwrap_err();
    let ProposeError::Unavailable { reason, .. } = error else { panic!("{error}") };
    assert!(
        matches!(reason, Unavailable::NoQuorum | Unavailable::NoLeader | Unavailable::Timeout),
        "{reason}"
    );
    peers.up(1).await;
    peers.leader().await;
    propose(peers.node(1), create(1)).await.unwrap();
    peers.up(2).await;
    peers.caught_up().await;
    peers.assert_equal_state();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_slept_through_the_log_gets_a_snapshot() {
    for engine in [Engine::Memory, crate::common::SLED] {
        let mut peers = Peers::start_with(3, engine, 50).await;
        let sleeper = (peers.leader().await + 1) % 3;
        peers.down(sleeper).await;
        let awake = peers.node((sleeper + 1) % 3);
        create_all(awake, 0..400).await;
        awake.snapshot_now().await.unwrap();
        for node in peers.running() {
            node.snapshot_now().await.unwrap();
            node.wait_for(|metrics| metrics.purged_index.is_some()).await.unwrap();
        }
        peers.up(sleeper).await;
        peers.caught_up().await;
        assert_eq!(names(peers.node(sleeper)), expected(0..400));
        peers.assert_equal_state();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_handed_over_from_any_node() {
    let peers = Peers::start(3).await;
    for round in 0..3 {
        let leader = peers.leader().await;
        let asked = peers.node((leader + round) % 3);
        let to = peers.node((leader + 1) % 3).identity().node;
        asked.transfer_leadership(Some(to)).await.unwrap();
        assert_eq!(asked.metrics().leader, Some(to));

        for node in peers.running() {
            node.wait_for(|metrics| metrics.leader == Some(to)).await.unwrap();
        }
        propose(asked, create(round)).await.unwrap();
    }
    let stranger = peers.node(0).transfer_leadership(Some(NodeId(99))).await.unwrap_err();
    assert!(stranger.to_string().contains("is not a voter"), "{stranger}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_exchange_status() {
    let mut peers = Peers::start(3).await;
    let is_heard = |handle: &Handle| handle.cluster_status().voters_reachable_count == 3;
    for node in peers.running() {
        while !is_heard(node) {
            tokio::task::yield_now().await;
        }
    }
    peers.down(2).await;
    let status = peers.node(0).cluster_status();
    assert_eq!((status.voters_count, status.quorum, status.nodes.len()), (3, 2, 3));
    assert!(status.nodes.iter().all(|node| node.clock_skew_ms.abs() < 60_000));
}
