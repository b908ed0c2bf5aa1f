//! The log and the snapshots stay small, however much is proposed.

use std::fs;

use kedge_cluster::limits::SNAPSHOTS_KEPT;
use kedge_cluster::{Engine, Options};
use kedge_model::event::Event;

use crate::common::{
    bootstrap, change, create, directory_bytes, names, options, propose, propose_many, start, stop,
};

const EVERY: u64 = 500;

#[tokio::test]
async fn the_data_directory_stays_small() {
    let dir = tempfile::tempdir().unwrap();
    let small = || Options { snapshot_every_entries: EVERY, ..options(dir.path(), Engine::Memory) };
    let node = start(small()).await;
    propose(&node, bootstrap()).await.unwrap();
    propose(&node, create(0)).await.unwrap();
    propose_many(&node, (0..6_000).map(change).collect()).await;

    assert!(node.metrics().applied_index.unwrap() >= 6_000);
    // Compaction runs at intervals. A fast machine writes so much in one interval that the log is
    // still long at the end. The log shrinks only while writes continue.
    let is_short = || {
        let metrics = node.metrics();
        metrics.purged_index >= Some(metrics.applied_index.unwrap() - 4 * EVERY)
    };
    for number in 0..20_000 {
        if is_short() {
            break;
        }
        propose(&node, change(number)).await.unwrap();
    }
    assert!(is_short(), "{:?}", node.metrics());
    // Two intervals are retained, a third is being written, and the log shrinks by whole segments.
    // An entry has at most 600 bytes. The state records request IDs, so it grows with the number of
    // requests.
    let log_bytes_max = 4 * EVERY * 600 + 3 * 64 * 1024;
    let log_bytes = node.metrics().log_bytes;
    assert!(log_bytes <= log_bytes_max, "{log_bytes}");
    // A snapshot may still be in progress. After a snapshot of the full state completes, no other
    // snapshot is running.
    node.snapshot_now().await.unwrap();
    assert_eq!(fs::read_dir(dir.path().join("snapshots")).unwrap().count(), SNAPSHOTS_KEPT);
    let state_bytes = node.state_stats().await.unwrap().live_bytes;
    let bytes_max = log_bytes_max + SNAPSHOTS_KEPT as u64 * (2 * state_bytes + 4_096);
    stop(node).await;
    let bytes = directory_bytes(dir.path());
    assert!(bytes <= bytes_max, "{bytes} > {bytes_max}");

    let node = start(small()).await;
    assert_eq!(names(&node), ["account-000000", "admin"]);
    stop(node).await;
}

#[tokio::test]
async fn bytes_alone_make_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot_every_bytes = 100 * 1024;
    let node = start(Options { snapshot_every_bytes, ..options(dir.path(), Engine::Memory) }).await;
    propose(&node, bootstrap()).await.unwrap();
    propose(&node, create(0)).await.unwrap();
    propose_many(&node, (0..1_000).map(change).collect()).await;
    node.wait_for(|metrics| metrics.snapshot_index > Some(10)).await.unwrap();
    stop(node).await;
}

#[tokio::test]
async fn a_snapshot_of_nothing_new_is_the_old_one() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(options(dir.path(), Engine::Memory)).await;
    propose(&node, bootstrap()).await.unwrap();
    let index = node.snapshot_now().await.unwrap();
    assert_eq!(node.snapshot_now().await.unwrap(), index);
    assert_eq!(Some(index), node.metrics().applied_index);
    assert_eq!(fs::read_dir(dir.path().join("snapshots")).unwrap().count(), 1);
    stop(node).await;
}

#[tokio::test]
async fn a_snapshot_that_cannot_be_written_does_not_stop_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(options(dir.path(), Engine::Memory)).await;
    propose(&node, bootstrap()).await.unwrap();
    let folder = dir.path().join("snapshots");
    fs::remove_dir(&folder).unwrap();
    let error = node.snapshot_now().await.unwrap_err();
    assert!(error.to_string().contains("snapshots"), "{error}");
    propose(&node, create(1)).await.unwrap();
    fs::create_dir(&folder).unwrap();
    node.snapshot_now().await.unwrap();
    stop(node).await;
}

#[tokio::test]
async fn subscribers_receive_applied_events() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(options(dir.path(), Engine::Memory)).await;
    propose(&node, bootstrap()).await.unwrap();
    let mut events = node.events();
    let force = kedge_model::command::Command::SyncFeeds { force: false };
    propose(&node, force).await.unwrap();
    assert!(matches!(events.recv().await.unwrap(), Event::JobReady(_)));
    stop(node).await;
}
