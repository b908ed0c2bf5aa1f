//! The leader dies or hangs.

use super::{REQUEST_TIMEOUT, program, read, three, write};
use bytes::Bytes;
use kedge_rig::cluster::Topology;
use kedge_rig::kedge::{Condition, Kedge, WriteOutcome};
use kedge_rig::wait;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_acknowledged_survives_the_leader() {
    let mut cluster = three(Topology::Loopback).await;
    let leader = cluster.wait_leader().await.unwrap();
    for (at, node) in cluster.nodes.iter().enumerate() {
        write(&node.client, &format!("before/{at}"), "kept").await;
    }
    cluster.nodes[leader].process().kill();
    let next = cluster.wait_leader_other_than(leader).await.unwrap();
    for index in (0..3).filter(|index| *index != leader) {
        let node = &cluster.nodes[index].client;
        write(node, &format!("after/{index}"), "kept").await;
        for at in 0..3 {
            assert_eq!(read(node, &format!("before/{at}")).await.as_deref(), Some("kept"));
        }
    }
    assert_ne!(next, leader);
    // The killed node returns and catches up.
    cluster.restart(leader).await.unwrap();
    let back = &cluster.nodes[leader].client;
    assert_eq!(read(back, &format!("after/{next}")).await.as_deref(), Some("kept"));
    cluster.wait_voters(3).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_die_at_once_and_nothing_is_lost() {
    let mut cluster = three(Topology::Loopback).await;
    for (at, node) in cluster.nodes.iter().enumerate() {
        write(&node.client, &format!("key/{at}"), "kept").await;
    }
    for node in &mut cluster.nodes {
        node.process().strike();
    }
    for node in &mut cluster.nodes {
        node.process().kill();
    }
    for index in 0..3 {
        cluster.spawn(index).unwrap();
    }
    for node in &mut cluster.nodes {
        node.ready().await.unwrap();
    }
    for at in 0..3 {
        let found = read(&cluster.nodes[(at + 1) % 3].client, &format!("key/{at}")).await;
        assert_eq!(found.as_deref(), Some("kept"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_stopped_answers_no_current_read_from_the_past() {
    let mut cluster = three(Topology::Loopback).await;
    let old = cluster.wait_leader().await.unwrap();
    write(&cluster.nodes[old].client, "key", "old").await;
    cluster.nodes[old].process().pause();
    let next = cluster.wait_leader_other_than(old).await.unwrap();
    write(&cluster.nodes[next].client, "key", "new").await;
    // Requests queued at the paused node are handled as soon as it resumes, while it still
    // considers itself the leader.
    let address = cluster.nodes[old].api;
    let waiting: Vec<_> = (0..8)
        .map(|_| {
            tokio::spawn(
                async move { Kedge::new(address).get("key", false, REQUEST_TIMEOUT).await },
            )
        })
        .collect();
    // The requests must reach the kernel before the node resumes. A successful connection shows
    // that they have arrived.
    tokio::net::TcpStream::connect(address).await.unwrap();
    cluster.nodes[old].process().resume();
    for answer in waiting {
        // The node may return an error, but never "old".
        if let Ok(found) = answer.await.unwrap() {
            assert_eq!(found.unwrap().0, Bytes::from_static(b"new"));
        }
    }
    assert_eq!(read(&cluster.nodes[old].client, "key").await.as_deref(), Some("new"));
    cluster.wait_voters(3).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_nothing_is_acknowledged_and_reads_say_that_they_may_be_old() {
    let mut cluster = three(Topology::Loopback).await;
    write(&cluster.nodes[0].client, "key", "kept").await;
    // A stale read needs the value to be replicated to this node.
    cluster.wait_caught_up().await.unwrap();
    for index in [1, 2] {
        cluster.nodes[index].process().kill();
    }
    let lonely = &cluster.nodes[0].client;
    let value = Bytes::from_static(b"never");
    let written = lonely.put("key", value, Condition::Always, REQUEST_TIMEOUT).await;
    assert!(!matches!(written, WriteOutcome::Done(_)), "{written:?}");
    let stale = lonely.get("key", true, REQUEST_TIMEOUT).await.unwrap().unwrap();
    assert_eq!(stale.0, Bytes::from_static(b"kept"));
    let current = lonely.get("key", false, Duration::from_secs(15)).await;
    assert!(current.is_err(), "{current:?}");
    // Status and health work without a quorum and report its loss.
    let look = || async {
        let status = lonely.status().await.ok()?;
        (status["writable"] == false).then_some(())
    };
    wait::until("the node to notice", REQUEST_TIMEOUT, look).await.unwrap();
    let program = program();
    for index in [1, 2] {
        cluster.nodes[index].spawn(&program, kedge_rig::node::StartMode::Up).unwrap();
    }
    write(&cluster.nodes[0].client, "key", "again").await;
}
