//! Nodes whose binaries are several versions ahead of the cluster.

use std::net::SocketAddr;
use std::path::Path;

use kedge_cluster::offline::inspect::Inspection;
use kedge_cluster::options::Peering;
use kedge_cluster::status::ClusterStatus;
use kedge_cluster::{Engine, Handle, Options};
use kedge_model::cluster::LEVEL_FIRST;
use kedge_model::command::Command;
use kedge_model::command::entities::Change;
use kedge_model::key;
use kedge_state::version;

use crate::common::{options, propose, start, stop};
use crate::loopback::{found, free_address, join, peer_options, until};

/// A version that no release has yet.
const LATER: u32 = LEVEL_FIRST + 3;

async fn up(dir: &Path, listen: SocketAddr, level: u32) -> Handle {
    let (peering, version) = (Peering::Listen(peer_options(listen)), format!("0.{level}"));
    start(Options { peering, level, version, ..options(dir, Engine::Memory) }).await
}

/// Finalizes an upgrade as an operator would.
async fn finalize(node: &Handle) -> u32 {
    let mut level = node.read(version::level).unwrap();
    while let Some(next) = node.next_level(level).await.unwrap() {
        assert_eq!(next, level + 1, "released programs know no other way");
        propose(node, Command::SetClusterLevel { level: next }).await.unwrap();
        level = next;
    }
    level
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_skips_releases_and_is_finalized_at_once() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let places = [free_address(), free_address()];
    let one = up(dirs[0].path(), places[0], LEVEL_FIRST).await;
    found(&one).await;
    join(&one, dirs[1].path(), places[1]).await;

    // With one of two nodes upgraded, the cluster works and its version is unchanged.
    let two = up(dirs[1].path(), places[1], LATER).await;
    until(&one, |status| status.voters_reachable_count == 2).await;
    assert_eq!(one.cluster_status().level_available, LEVEL_FIRST);
    assert_eq!(finalize(&one).await, LEVEL_FIRST);

    // A command that the older node cannot decode stays out of the log.
    let newer = || Command::Entity(Box::new(Change::Key(key::Change::Used(Vec::new()))));
    for node in [&one, &two] {
        let refused = propose(node, newer()).await.unwrap_err().to_string();
        assert!(refused.contains("finalize the upgrade first"), "{refused}");
    }

    stop(one).await;
    let mut kinds = Vec::new();
    let folder = Inspection::open(dirs[0].path()).unwrap();
    folder.log(0, u64::MAX, |line| kinds.push(line.kind)).unwrap();
    drop(folder);
    assert!(kinds.iter().any(|kind| kind == "AdmitNode"), "{kinds:?}");
    assert!(!kinds.iter().any(|kind| kind == "Entity"), "{kinds:?}");

    let one = up(dirs[0].path(), places[0], LATER).await;
    // The node's state is first rebuilt from the log.
    let is_back = |status: &ClusterStatus| status.leader.is_some() && status.level == LEVEL_FIRST;
    until(&one, |status| is_back(status) && status.level_available == LATER).await;
    assert_eq!(finalize(&one).await, LATER);
    propose(&two, newer()).await.unwrap();
    stop(two).await;
    stop(one).await;
}
