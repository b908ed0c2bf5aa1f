//! Writes a state as the data directory of a new cluster's first node.
//!
//! It drops the old cluster's rows (nodes, join tokens, CAs) and transient rows (leases, sessions).
//! The new cluster ID separates the old history from the new history. Certificates, tokens and
//! snapshots contain a cluster ID, and each cluster rejects any that contain a different ID.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use kedge_model::command::{Command, Entry};
use kedge_model::event::{EventLevel, EventRecord};
use kedge_model::tokens::{AccountName, Caller, JobId, RequestId};
use kedge_peer::{ClusterId, Identity};
use kedge_state::row::{self, StateError, at};
use kedge_state::{job, schedule};
use kedge_storage::data_dir::DataDir;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::{Batch, Kv, Txn};
use kedge_storage::log::{Log, LogOptions};
use kedge_storage::sled::{SledKv, SledOptions, open_or_set_aside};

use super::directory::Reach;
use super::errors::OfflineError;
use crate::consensus::offline::Beginning;
use crate::identity::{self, FIRST_NODE};
use crate::origin;

/// Page cache size while the store is filled.
const CACHE_BYTES: u64 = 64 * 1024 * 1024;
/// Rows read or removed at a time.
const PAGE_ROWS: usize = 512;
/// The number of log indexes between the old history and the new history. The old cluster may have
/// kept running, and the numbers that it issued in that time (parameter versions, message keys,
/// event IDs) must not be reused.
pub(crate) const INDEXES_SKIPPED: u64 = 1_000_000_000;
/// The per-account event counter that pruning uses.
const EVENTS: &str = "events";

/// Rows that belong to the old cluster or to a login session. Token revocations are kept, because
/// refresh tokens are signed instead of stored and therefore stay valid after a restore.
const LEFT_BEHIND: [Keyspace; 4] =
    [Keyspace::Nodes, Keyspace::JoinTokens, Keyspace::Authorities, Keyspace::Sessions];

/// The content of the new history's first event.
pub(crate) struct Reason {
    /// `system.restored` or `system.recovered`.
    pub(crate) kind: &'static str,
    pub(crate) message: String,
    pub(crate) details: Vec<(String, String)>,
}

/// A data directory being written.
pub(crate) struct NewHistory {
    data: DataDir,
    pub(crate) kv: SledKv,
    cluster: ClusterId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HistorySummary {
    pub(crate) identity: Identity,
    pub(crate) index: u64,
    pub(crate) jobs_released: Vec<JobId>,
    pub(crate) snapshot_bytes: u64,
}

impl NewHistory {
    pub(crate) fn create(root: &Path) -> Result<Self, OfflineError> {
        let mut cluster = [0; 16];
        getrandom::fill(&mut cluster).map_err(OfflineError::Random)?;
        let data = DataDir::open(root)?;
        let options = SledOptions { cache_bytes: CACHE_BYTES, ..SledOptions::default() };
        let (kv, _) = open_or_set_aside(&data.state().join("sled"), &options, data.boot_id())?;
        Ok(Self { data, kv, cluster: ClusterId(cluster) })
    }

    pub(crate) fn data(&self) -> &DataDir {
        &self.data
    }

    /// Turns the state into the start of the new history and writes all files. A node can then
    /// start in the directory.
    pub(crate) fn finish(
        self,
        reach: Reach,
        now_ms: i64,
        reason: Reason,
    ) -> Result<HistorySummary, OfflineError> {
        let Self { data, kv, cluster } = self;
        let beginning = Beginning {
            cluster: cluster.0,
            node: FIRST_NODE,
            index: reach.index + INDEXES_SKIPPED,
            term: reach.term + 1,
            at_ms: now_ms,
        };
        // Do this first. The new node reuses an old ID. If the old rows list that ID as removed,
        // every command from the node would be rejected.
        for keyspace in LEFT_BEHIND {
            remove_all(&kv, keyspace)?;
        }
        let jobs_released = release_all(&kv, &beginning)?;
        let kind = reason.kind;
        record(&kv, &beginning, cluster, reason)?;
        let marking = OfflineError::io("record the start of the new cluster in", data.root());
        beginning.mark(&kv).map_err(marking)?;
        let stop = AtomicBool::new(false);
        let snapshot_bytes = beginning.write_snapshot(&kv, &data.snapshots(), &stop)?;
        let log = Log::open(&data.log(), LogOptions::default())?;
        beginning.begin_log(&log)?;
        log.flush()?;
        drop(log);
        let identity = Identity { cluster, node: FIRST_NODE };
        origin::write(data.root(), kind)?;
        identity::write(data.root(), identity)?;
        kv.mark_clean()?;
        Ok(HistorySummary { identity, index: beginning.index, jobs_released, snapshot_bytes })
    }
}

/// Releases every leased job without counting an attempt, because its progress is unknown.
fn release_all(kv: &dyn Kv, beginning: &Beginning) -> Result<Vec<JobId>, OfflineError> {
    let mut released = Vec::new();
    loop {
        let held = schedule::leased(kv, PAGE_ROWS)?;
        if held.is_empty() {
            return Ok(released);
        }
        for id in held {
            let job = job::get(kv, id)?;
            let epoch = job.map(|job| job.epoch).ok_or_else(|| OfflineError::Refused {
                job: id.0,
                reason: "the job is leased but does not exist".to_owned(),
            })?;
            let mut entry = Entry {
                at: Default::default(),
                proposer: beginning.node,
                request: RequestId([0; 16]),
                random: [0; 16],
                caller: Caller::Node(beginning.node),
                command: Command::ReleaseJob { job: id, epoch },
            };
            entry.at.0 = beginning.at_ms;
            let mut txn = Txn::new(kv);
            let applied = kedge_state::apply(&mut txn, &entry, beginning.index)?;
            if let Err(rejection) = applied.response {
                let reason = rejection.to_string();
                return Err(OfflineError::Refused { job: id.0, reason });
            }
            kv.apply(txn.into_batch())?;
            released.push(id);
        }
    }
}

fn remove_all(kv: &dyn Kv, keyspace: Keyspace) -> Result<(), OfflineError> {
    let prefix = Key::new(keyspace).build();
    loop {
        let page = kv.prefix(&prefix, PAGE_ROWS)?;
        if page.is_empty() {
            return Ok(());
        }
        let mut batch = Batch::new();
        page.into_iter().for_each(|(key, _)| batch.delete(key));
        kv.apply(batch)?;
    }
}

/// Records the new history's first event.
fn record(
    kv: &dyn Kv,
    beginning: &Beginning,
    cluster: ClusterId,
    reason: Reason,
) -> Result<(), StateError> {
    // The number is derived from a log index, as for the events of log entries. No log entry has
    // this index, so the number is unique.
    let number = beginning.index << 12;
    let account = AccountName::from(AccountName::ADMIN);
    let mut details = reason.details;
    details.sort();
    let mut event = EventRecord {
        id: format!("{number:016x}"),
        at: Default::default(),
        account: account.clone(),
        kind: reason.kind.to_owned(),
        level: EventLevel::Info,
        resource_kind: "cluster".to_owned(),
        resource_id: cluster.to_string(),
        message: reason.message,
        details,
        service: "cluster".to_owned(),
        node: beginning.node,
    };
    event.at.0 = beginning.at_ms;
    let mut txn = Txn::new(kv);
    row::put(&mut txn, at::events(&account).newest_first(number), &event)?;
    let counter = at::counter(EVENTS, &account);
    let count = row::counter(&txn, counter.clone())?;
    row::set_counter(&mut txn, counter, count + 1)?;
    Ok(kv.apply(txn.into_batch())?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use kedge_model::cluster::{ClusterVersion, LEVEL_FIRST, Node, NodeRole, NodeState};
    use kedge_model::command::AddImage;
    use kedge_model::tokens::NodeId;

    /// The original first node was replaced long ago, and the new cluster's first node reuses its
    /// ID.
    #[test]
    fn jobs_are_released_although_the_first_node_was_removed() {
        let dir = tempfile::tempdir().unwrap();
        let history = NewHistory::create(dir.path()).unwrap();
        let propose = |index: u64, node, command| {
            let (at, random) = (Timestamp(1_000), [0; 16]);
            let (caller, request) = (Caller::Node(node), RequestId([index as u8; 16]));
            let entry = Entry { at, proposer: node, request, random, caller, command };
            let mut txn = Txn::new(&history.kv);
            kedge_state::apply(&mut txn, &entry, index).unwrap().response.unwrap();
            history.kv.apply(txn.into_batch()).unwrap();
        };
        propose(1, NodeId(7), Command::AddImage(Box::new(image())));
        let job = JobId((1 << 12) | 1);
        let until = Timestamp(60_000);
        propose(2, NodeId(7), Command::LeaseJob { job, node: NodeId(7), until });
        let version = ClusterVersion { level: LEVEL_FIRST, since: Timestamp(1_000) };
        let mut txn = Txn::new(&history.kv);
        row::put(&mut txn, at::cluster_version(), &version).unwrap();
        row::put(&mut txn, at::node(FIRST_NODE), &removed()).unwrap();
        history.kv.apply(txn.into_batch()).unwrap();
        let why = Reason { kind: "system.restored", message: String::new(), details: Vec::new() };
        let written = history.finish(Reach { index: 2, term: 1 }, 2_000, why).unwrap();
        assert_eq!(written.jobs_released, [job]);
    }

    fn removed() -> Node {
        Node {
            id: FIRST_NODE,
            name: "one".to_owned(),
            address: "one.example:8229".to_owned(),
            role: NodeRole::Voter,
            state: NodeState::Removed,
            public_key: [1; 32],
            level: LEVEL_FIRST,
            version: "1.0.0".to_owned(),
            replaces: None,
            added_at: Timestamp(0),
            removed_at: Some(Timestamp(500)),
        }
    }

    fn image() -> AddImage {
        let digest = format!("sha256:{}", "ab".repeat(32)).parse().unwrap();
        AddImage {
            account: AccountName::from(AccountName::ADMIN),
            digest,
            parent_digest: digest,
            image_id: None,
            registry: "registry.example".to_owned(),
            repository: "app".to_owned(),
            tag: "1".to_owned(),
            platform: Default::default(),
            annotations: Vec::new(),
            dockerfile: None,
            force: false,
            created_at: None,
        }
    }
}
