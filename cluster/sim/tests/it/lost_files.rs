//! A node restarts with every subset of its data directory while it holds the only reachable copy of
//! acknowledged writes.

use kedge_model::tokens::NodeId;
use kedge_sim::plan::{Fault, Part, Plan};
use kedge_sim::run::{Config, run};

/// Seed of a cluster with three nodes.
const SEED: u64 = 7;

/// Nodes 1 and 2 acknowledge writes that node 3 misses. Node 1 then stops and node 2 loses files. If
/// node 2 votes without its log, node 3 wins the election and the writes are lost.
fn plan(parts: Vec<Part>) -> Plan {
    let faults = vec![
        (4_000, Fault::Partition { side: vec![NodeId(3)] }),
        (7_000, Fault::Kill { node: NodeId(1), down_ms: 6_000 }),
        (7_000, Fault::LoseFiles { node: NodeId(2), parts, down_ms: 100 }),
        (7_000, Fault::RestoreLinks),
    ];
    Plan { faults }
}

/// Runs the subsets with an even mask if `parity` is 0, or with an odd mask if it is 1.
fn check(parity: u64) {
    for mask in (parity..1 << Part::ALL.len()).step_by(2) {
        let parts = Part::subset(mask);
        let config = Config { steps: 9, plan: Some(plan(parts.clone())), ..Config::new(SEED) };
        let summary = match run(config).outcome {
            Ok(summary) => summary,
            Err(failure) => panic!("without {parts:?}:\n{failure}"),
        };
        assert_eq!(summary.nodes_count, 3);
        if parts.contains(&Part::Log) {
            assert_eq!(summary.retired_count, 1, "without {parts:?}");
        } else if !parts.contains(&Part::Snapshots) {
            assert_eq!(summary.retired_count, 0, "without {parts:?}");
        }
    }
}

#[test]
fn a_node_with_its_log_loses_no_write() {
    check(0);
}

#[test]
fn a_node_without_its_log_never_votes() {
    check(1);
}
