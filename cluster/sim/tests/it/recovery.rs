//! The cluster recovers from faults that few seeds produce.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::Request;
use kedge_sim::network::{LinkConditions, Tamper};
use kedge_sim::plan::{Fault, Plan};
use kedge_sim::run::{Config, Sabotage, run};

/// Seed of a cluster with three nodes that takes frequent snapshots.
const FREQUENT_SNAPSHOTS: u64 = 1074;
/// Seeds of clusters with three nodes and enough clients to fill a batch.
const BUSY: [u64; 2] = [1, 3];

fn assert_recovers(config: Config) {
    if let Err(failure) = run(config).outcome {
        panic!("\n{failure}");
    }
}

/// Loses the first request to load a snapshot, and records that it did.
struct LostInstall(Arc<AtomicBool>);

impl Tamper for LostInstall {
    fn loses(&mut self, request: &Request) -> bool {
        matches!(request, Request::SnapshotInstall { .. }) && !self.0.swap(true, Ordering::Relaxed)
    }
}

#[test]
fn a_follower_catches_up_after_it_did_not_acknowledge_a_snapshot() {
    let is_lost = Arc::new(AtomicBool::new(false));
    let tamper = LostInstall(Arc::clone(&is_lost));

    // The first leader keeps the entries that node 3 misses, but its successor has purged them.
    let faults = vec![
        (4_000, Fault::Kill { node: NodeId(3), down_ms: 6_000 }),
        (9_000, Fault::Kill { node: NodeId(1), down_ms: 5_000 }),
    ];

    assert_recovers(Config {
        steps: 10,
        plan: Some(Plan { faults }),
        sabotage: Some(Sabotage::Forger(Box::new(tamper))),
        ..Config::new(FREQUENT_SNAPSHOTS)
    });

    assert!(is_lost.load(Ordering::Relaxed), "the follower needed no snapshot");
}

/// Slow disks make commands queue up, so that the leader fails with several of them in one batch.
#[test]
fn a_leader_whose_disk_fails_during_a_batch_does_not_panic() {
    let nodes = [1, 2, 3].map(NodeId);
    let slow = nodes.map(|node| (3_000, Fault::SlowDisk { node, delay_ms: (400, 800) }));
    let failed = nodes.map(|node| (5_000, Fault::SyncError { node }));

    for seed in BUSY {
        let plan = Plan { faults: [slow.clone(), failed.clone()].concat() };
        assert_recovers(Config { steps: 9, plan: Some(plan), ..Config::new(seed) });
    }
}

#[test]
fn a_leader_sends_an_append_again_that_overtook_its_predecessor() {
    let weather = LinkConditions { delay_ms: (5, 20), late_per_mille: 300, ..LinkConditions::CALM };

    for seed in BUSY {
        let plan = Plan { faults: vec![(4_000, Fault::Weather(weather))] };
        assert_recovers(Config { steps: 4, plan: Some(plan), ..Config::new(seed) });
    }
}
