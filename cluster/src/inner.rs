//! The components of a running node, shared by the handle, the peer server and background tasks.
//! Each component owns its state.

use std::sync::Arc;

use kedge_model::command::{Command, Response};
use kedge_model::tokens::{Caller, NodeId};
use kedge_peer::Identity;
use kedge_peer::rpc::Transport;
use parking_lot::Mutex;

use crate::blobs::{Members as BlobMembers, PeerBlobs};
use crate::consensus::Consensus;
use crate::disk::Disk;
use crate::entries::Entries;
use crate::errors::{ProposeError, Unavailable};
use crate::events::Events;
use crate::handle::{Metrics, Report};
use crate::holds::{Hold, Holds};
use crate::lifecycle::Lifecycle;
use crate::membership::claims::{Claim, Claims};
use crate::membership::peered::PeerNetwork;
use crate::membership::progress::Progress;
use crate::membership::roster::{Roster, Rows};
use crate::options::Clock;
use crate::propose::Proposals;
use crate::questions::NodeQueryHandler;
use crate::reads::ReadRounds;
use crate::storage::Storage;

pub(crate) struct Inner {
    pub(crate) identity: Identity,
    /// The binary's version, for display.
    pub(crate) version: String,
    /// The newest cluster version that this binary supports.
    pub(crate) level: u32,
    pub(crate) is_drill: bool,
    pub(crate) clock: Clock,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) disk: Arc<Disk>,
    pub(crate) holds: Arc<Holds>,
    pub(crate) events: Events,
    pub(crate) consensus: Arc<Consensus>,
    pub(crate) entries: Entries,
    pub(crate) proposals: Proposals,
    pub(crate) rounds: ReadRounds,
    pub(crate) transport: Arc<dyn Transport>,
    /// Present if the node connects to its peers over mTLS.
    pub(crate) peered: Option<PeerNetwork>,
    pub(crate) roster: Roster,
    pub(crate) claims: Claims,
    pub(crate) progress: Mutex<Progress>,
    pub(crate) peer_blobs: PeerBlobs,
    pub(crate) report: Mutex<Report>,
    /// Handles operator queries forwarded by other nodes.
    pub(crate) answers: Mutex<Option<Box<dyn NodeQueryHandler>>>,
    /// Must be the last field. `consensus` shares the log, and the data directory must stay locked
    /// until the log is dropped and has truncated its last segment.
    pub(crate) storage: Storage,
}

impl Inner {
    pub(crate) fn metrics(&self) -> Metrics {
        let status = self.consensus.status();
        let leader = self.leader();
        let (log, state) = (&self.storage.log, &self.storage.state);
        let (applied, _) = state.applied();
        let snapshot = state.folder().newest();
        let now_ms = (self.clock)();
        Metrics {
            node: self.identity.node,
            term: status.term,
            is_leader: leader == Some(self.identity.node),
            leader,
            voters: status.voters,
            // The log and the state are ahead of the engine's published metrics.
            last_index: log.state().last_index.max(status.last_index),
            committed_index: status.committed_index,
            applied_index: applied.map(|applied| applied.id.index),
            snapshot_index: status.snapshot_index,
            purged_index: status.purged_index,
            log_bytes: log.disk_bytes(),
            snapshot_bytes: snapshot.as_ref().map(|snapshot| snapshot.bytes),
            snapshot_age_ms: snapshot.map(|snapshot| now_ms - snapshot.header.created_ms),
            proposals_in_flight_count: self.proposals.in_flight_count(),
            is_disk_low: self.holds.has(Hold::DiskLow),
            is_disk_hung: self.holds.has(Hold::DiskHung),
        }
    }

    /// Returns true if a node with a valid certificate may send requests: it is a member, or still
    /// in the Raft membership. A removed leader must be able to transfer leadership. Otherwise the
    /// nodes that learned of the removal first could neither follow that leader nor replace it.
    pub(crate) fn is_authorized_peer(&self, node: NodeId) -> bool {
        self.roster.is_member(node) || self.consensus.members().contains(node)
    }

    /// Proposes the node's own command with a new request ID.
    pub(crate) async fn propose(
        &self,
        caller: Caller,
        command: Command,
    ) -> Result<Response, ProposeError> {
        let request = self.entries.fresh_request();
        self.submit(&mut self.entries.new_entry(request, caller, command)?).await
    }

    /// Reloads the node rows.
    pub(crate) fn refresh_roster(&self) {
        let state = &self.storage.state;
        if state.is_loading() {
            return;
        }
        let applied_index = state.applied().0.map_or(0, |applied| applied.id.index);
        match state.read(kedge_state::node::nodes) {
            Ok(nodes) => {
                let nodes = nodes.into_iter().map(|node| (node.id, node)).collect();
                self.roster.set_rows(Rows { applied_index, nodes });
                self.follow_rows();
                self.refresh_blob_members();
            }
            Err(error) => tracing::error!(%error, "failed to read the cluster members"),
        }
    }

    /// Updates the blob store's membership.
    pub(crate) fn refresh_blob_members(&self) {
        let members = self.consensus.members();
        let mut keepers = self.roster.keepers();
        if keepers.is_empty() {
            keepers = members.voters.iter().chain(&members.learners).copied().collect();
        }
        if members.voters.is_empty() {
            // A node that has just joined has no membership yet; blob writes wait for it.
            return;
        }
        let voters = members.voters.into_iter().collect();
        self.peer_blobs.set_members(BlobMembers { keepers, voters });
    }

    /// Stops the node so that its next start rebuilds the state from the snapshot and the log.
    pub(crate) fn rebuild_state(&self, reason: &str) {
        if self.lifecycle.has_failed() {
            return;
        }
        self.storage.discard_state();
        tracing::error!(
            reason,
            "state of this node is corrupt, stopping; the next start rebuilds it"
        );
        self.lifecycle.fail(reason.to_owned());
    }

    /// Returns this node's problems, for display.
    pub(crate) fn problems(&self) -> Vec<String> {
        let mut problems = self.report.lock().problems.clone();
        if self.holds.has(Hold::DiskLow) {
            problems.push(format!(
                "disk nearly full: less than {} MiB free; writes are rejected",
                self.disk.reserve_bytes() >> 20
            ));
        }
        if self.holds.has(Hold::DiskHung) {
            let log = self.storage.data.log();
            let effect = match self.holds.has(Hold::Silent) {
                true => "the node is not acting as leader",
                false => "writes are blocked",
            };
            problems.push(format!("the disk of {} is hung: {effect}", log.display()));
        }
        problems.extend(self.progress.lock().problem());
        if let Some(claim) = self.claims.claim() {
            problems.push(self.claimed(claim).to_string());
        }
        problems
    }

    /// Returns the error for writes while another cluster treats this node as its member.
    pub(crate) fn claimed(&self, claim: Claim) -> Unavailable {
        let Claim { cluster, node } = claim;
        Unavailable::OtherCluster { cluster, node, own: self.identity.cluster }
    }
}
