//! Metrics of consensus, peers, blobs and disk space, which are read on each scrape.

use super::whole;
use kedge_app::Context;
use kedge_app::system::status;
use kedge_app::system::status::{BlobStatus, ClusterStatus, ConsensusMetrics, LaneNumbers};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::sync::atomic::Ordering;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LaneLabels {
    lane: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CallLabels {
    lane: &'static str,
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeLabels {
    node: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CopyLabels {
    what: &'static str,
}

#[derive(Default)]
pub(super) struct Cluster {
    term: Gauge,
    is_leader: Gauge,
    has_leader: Gauge,
    last_index: Gauge,
    commit_index: Gauge,
    applied_index: Gauge,
    snapshot_index: Gauge,
    snapshot_bytes: Gauge,
    snapshot_age: Gauge,
    log_bytes: Gauge,
    in_flight: Gauge,
    disk_low: Gauge,
    disk_hung: Gauge,
    level: Gauge,
    voters: Gauge,
    voters_reachable: Gauge,
    quorum: Gauge,
    lag: Family<NodeLabels, Gauge>,
    silent: Family<NodeLabels, Gauge>,
    calls: Family<CallLabels, Counter>,
    connections: Family<LaneLabels, Counter>,
    connection_failures: Family<LaneLabels, Counter>,
    sent: Family<LaneLabels, Counter>,
    received: Family<LaneLabels, Counter>,
    blobs: Gauge,
    blobs_missing: Gauge,
    blobs_lost: Gauge,
    blobs_surplus: Gauge,
    copies: Family<CopyLabels, Counter>,
}

/// Sets a counter to a value that is counted elsewhere.
fn count_to(counter: &Counter, value: u64) {
    counter.inner().store(value, Ordering::Relaxed);
}

impl Cluster {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let new = Self::default();
        new.register_consensus(registry);
        new.register_members(registry);
        new.register_peers(registry);
        new.register_blobs(registry);
        new
    }

    fn register_consensus(&self, registry: &mut Registry) {
        let mut gauge = |name: &str, help: &str, gauge: &Gauge| {
            registry.register(name, help, gauge.clone());
        };
        gauge("raft_term", "Current Raft term", &self.term);
        gauge("raft_is_leader", "Whether this node is the leader", &self.is_leader);
        gauge("raft_has_leader", "Whether this node has a known leader", &self.has_leader);
        gauge("raft_last_index", "Last index in this node's Raft log", &self.last_index);
        gauge("raft_commit_index", "Last committed log index", &self.commit_index);
        gauge("raft_applied_index", "Last applied log index", &self.applied_index);
        gauge("raft_snapshot_index", "Last log index in the newest snapshot", &self.snapshot_index);
        gauge("raft_snapshot_bytes", "Size of the newest snapshot", &self.snapshot_bytes);
        gauge("raft_snapshot_age_seconds", "Age of the newest snapshot", &self.snapshot_age);
        gauge("raft_log_bytes", "Size of the Raft log on disk", &self.log_bytes);
        gauge("raft_proposals_in_flight", "Commands waiting for commit", &self.in_flight);
        gauge("disk_low", "Whether writes are rejected because disk space is low", &self.disk_low);
        gauge("disk_hung", "Whether I/O on the Raft log's disk is hanging", &self.disk_hung);
    }

    fn register_members(&self, registry: &mut Registry) {
        let mut gauge = |name: &str, help: &str, gauge: &Gauge| {
            registry.register(name, help, gauge.clone());
        };
        gauge("cluster_level", "Cluster version", &self.level);
        gauge("cluster_voters", "Number of voters", &self.voters);
        gauge("cluster_voters_reachable", "Number of reachable voters", &self.voters_reachable);
        gauge("cluster_quorum", "Number of voters required for a quorum", &self.quorum);
        let help = "Log entries by which a node lags the leader";
        registry.register("cluster_node_lag_entries", help, self.lag.clone());
        let help = "Time since the last contact with a node";
        registry.register("cluster_node_silent_seconds", help, self.silent.clone());
    }

    fn register_peers(&self, registry: &mut Registry) {
        let help = "Completed RPC calls to peers";
        registry.register("rpc_calls", help, self.calls.clone());
        let help = "Connections opened to peers";
        registry.register("rpc_connections", help, self.connections.clone());
        let help = "Failed connection attempts to peers";
        registry.register("rpc_connection_failures", help, self.connection_failures.clone());
        registry.register("rpc_sent_bytes", "Bytes sent to peers", self.sent.clone());
        registry.register("rpc_received_bytes", "Bytes received from peers", self.received.clone());
    }

    fn register_blobs(&self, registry: &mut Registry) {
        let mut gauge = |name: &str, help: &str, gauge: &Gauge| {
            registry.register(name, help, gauge.clone());
        };
        gauge("blobs", "Blobs stored on this node", &self.blobs);
        gauge(
            "blobs_missing",
            "Blobs assigned to this node but not yet replicated to it",
            &self.blobs_missing,
        );
        gauge("blobs_lost", "Missing blobs that no other node has", &self.blobs_lost);
        gauge(
            "blobs_surplus",
            "Blobs on this node that are assigned to other nodes",
            &self.blobs_surplus,
        );
        let help = "Blob replication events";
        registry.register("blob_copies", help, self.copies.clone());
    }

    pub(super) fn read(&self, app: &Context) {
        self.read_consensus(&status::consensus(app));
        self.read_members(&status::cluster_view(app));
        for (lane, numbers) in status::lanes(app) {
            self.read_lane(lane, &numbers);
        }
        self.read_blobs(&status::blob_status(app));
    }

    fn read_consensus(&self, metrics: &ConsensusMetrics) {
        let index = |index: Option<u64>| whole(index.unwrap_or(0));
        self.term.set(whole(metrics.term));
        self.is_leader.set(i64::from(metrics.is_leader));
        self.has_leader.set(i64::from(metrics.leader.is_some()));
        self.last_index.set(index(metrics.last_index));
        self.commit_index.set(index(metrics.committed_index));
        self.applied_index.set(index(metrics.applied_index));
        self.snapshot_index.set(index(metrics.snapshot_index));
        self.snapshot_bytes.set(index(metrics.snapshot_bytes));
        self.snapshot_age.set(metrics.snapshot_age_ms.unwrap_or(0) / 1_000);
        self.log_bytes.set(whole(metrics.log_bytes));
        self.in_flight.set(whole(metrics.proposals_in_flight_count as u64));
        self.disk_low.set(i64::from(metrics.is_disk_low));
        self.disk_hung.set(i64::from(metrics.is_disk_hung));
    }

    fn read_members(&self, status: &ClusterStatus) {
        self.level.set(i64::from(status.level));
        self.voters.set(whole(status.voters_count as u64));
        self.voters_reachable.set(whole(status.voters_reachable_count as u64));
        self.quorum.set(whole(status.quorum as u64));
        // Drop the series of removed nodes.
        self.lag.clear();
        self.silent.clear();
        for node in &status.nodes {
            let labels = NodeLabels { node: node.id.to_string() };
            self.lag.get_or_create(&labels).set(whole(node.lag_entries));
            if let Some(silent_ms) = node.silent_ms {
                self.silent.get_or_create(&labels).set(whole(silent_ms / 1_000));
            }
        }
    }

    fn read_lane(&self, lane: &'static str, numbers: &LaneNumbers) {
        let outcomes = [
            ("answered", numbers.answered),
            ("refused", numbers.refused),
            ("unreachable", numbers.unreachable),
            ("no_answer", numbers.no_answer),
        ];
        for (outcome, value) in outcomes {
            count_to(&self.calls.get_or_create(&CallLabels { lane, outcome }), value);
        }
        let labels = LaneLabels { lane };
        count_to(&self.connections.get_or_create(&labels), numbers.connections);
        count_to(&self.connection_failures.get_or_create(&labels), numbers.connection_failures);
        count_to(&self.sent.get_or_create(&labels), numbers.sent_bytes);
        count_to(&self.received.get_or_create(&labels), numbers.received_bytes);
    }

    fn read_blobs(&self, status: &BlobStatus) {
        self.blobs.set(whole(status.blobs_count));
        self.blobs_missing.set(whole(status.missing_count));
        self.blobs_lost.set(whole(status.lost_count));
        self.blobs_surplus.set(whole(status.surplus_count));
        let copies = [
            ("sent", status.sent_total),
            ("fetched", status.fetched_total),
            ("received", status.received_total),
            ("rebuilt", status.rebuilt_total),
            ("derived", status.derived_total),
            ("repaired", status.repaired_total),
            ("surplus_removed", status.surplus_removed_total),
            ("collected", status.collected_total),
            ("scrubbed", status.scrubbed_total),
            ("corrupt", status.corrupt_total),
            ("unplaced", status.unplaced_total),
        ];
        for (what, value) in copies {
            count_to(&self.copies.get_or_create(&CopyLabels { what }), value);
        }
    }
}
