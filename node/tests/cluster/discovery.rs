//! Nodes with a shared secret discover each other, and rejoin after losing their addresses or
//! disks.

use std::fs;
use std::net::SocketAddr;

use kedge::offline::{self, OfflineCommand};
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::node::Node;
use kedge_rig::wait;

use crate::lost_log::wait_replaced;
use crate::removal::exits_as_removed;
use crate::{REQUEST_TIMEOUT, program, read, write};

/// Prepares `count` unstarted nodes that know the secret and each other's addresses.
async fn strangers(count: usize) -> Cluster {
    let mut program = program();
    // Detect a lost disk sooner than by default.
    program.settings.push_str("[cluster]\nreplace_after_s = 5\n");
    let mut cluster = Cluster::empty(program).unwrap();
    for _ in 0..count {
        cluster.add(Topology::Loopback).await.unwrap();
    }
    let secret = cluster.directory().join("secret");
    fs::write(&secret, "an-example-secret-of-no-real-cluster\n").unwrap();
    let seeds: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.peer).collect();
    for node in &mut cluster.nodes {
        node.seeds.clone_from(&seeds);
        let file = secret.display().to_string();
        node.environment.push(("KEDGE_CLUSTER_SECRET_FILE".to_owned(), file));
    }
    cluster
}

/// Deletes the data directory and the marker file, as in a container that lost its volume.
fn lose_disk(node: &Node) {
    fs::rename(node.data_dir(), node.side()).unwrap();
    let _ = fs::remove_file(node.data_dir().with_extension("cluster"));
    fs::write(node.config(), "[store]\ndisk_reserve_mib = 1\n[work.feeds]\ninterval_hours = 0\n")
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_one_secret_become_one_cluster_and_stay_it() {
    let mut cluster = strangers(3).await;
    for index in 0..3 {
        cluster.spawn(index).unwrap();
    }
    cluster.wait_voters(3).await.unwrap();
    for node in &mut cluster.nodes {
        node.ready().await.unwrap();
    }
    write(&cluster.nodes[0].client, "first", "kept").await;

    // The node moves to an address that its peers do not know.
    let moved = (cluster.wait_leader().await.unwrap() + 1) % 3;
    cluster.nodes[moved].stop().await.unwrap();
    cluster.nodes[moved].move_away().unwrap();
    cluster.restart(moved).await.unwrap();
    cluster.wait_voters(3).await.unwrap();
    assert_eq!(read(&cluster.nodes[moved].client, "first").await.as_deref(), Some("kept"));

    // A node loses its disk, rejoins and replaces its old identity.
    let lost = (moved + 1) % 3;
    let before = cluster.nodes[lost].name().await.unwrap();
    cluster.nodes[lost].process().kill();
    cluster.nodes[lost].process().wait(REQUEST_TIMEOUT).await.unwrap();
    lose_disk(&cluster.nodes[lost]);
    cluster.restart(lost).await.unwrap();
    wait_replaced(&cluster, moved, &before).await;
    assert_eq!(read(&cluster.nodes[lost].client, "first").await.as_deref(), Some("kept"));

    // The volume was only unmounted and returns with the replaced ID: the node joins once more.
    let interim = cluster.nodes[lost].name().await.unwrap();
    cluster.nodes[lost].stop().await.unwrap();
    fs::remove_dir_all(cluster.nodes[lost].data_dir()).unwrap();
    fs::rename(cluster.nodes[lost].side(), cluster.nodes[lost].data_dir()).unwrap();
    cluster.restart(lost).await.unwrap();
    wait_replaced(&cluster, moved, &interim).await;
    assert_eq!(read(&cluster.nodes[lost].client, "first").await.as_deref(), Some("kept"));

    // The secret does not undo an operator's removal of a running node.
    let path = format!("/kedge/v1/cluster/members/{}", cluster.nodes[lost].name().await.unwrap());
    cluster.nodes[moved].client.ok(reqwest::Method::DELETE, &path, None).await.unwrap();
    exits_as_removed(&mut cluster.nodes[lost]).await;
    cluster.spawn(lost).unwrap();
    exits_as_removed(&mut cluster.nodes[lost]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_erased_directory_joins_the_recovered_cluster() {
    let mut cluster = strangers(2).await;
    for index in 0..2 {
        cluster.spawn(index).unwrap();
    }
    cluster.wait_voters(2).await.unwrap();
    write(&cluster.nodes[0].client, "first", "kept").await;

    for node in &mut cluster.nodes {
        node.process().kill();
        node.process().wait(REQUEST_TIMEOUT).await.unwrap();
    }
    let recover = OfflineCommand::Recover {
        data_dir: Some(cluster.nodes[0].data_dir()),
        unsafe_single: true,
    };
    offline::run(recover, &mut Default::default(), &mut Vec::new()).unwrap();
    fs::remove_dir_all(cluster.nodes[1].data_dir()).unwrap();

    for index in 0..2 {
        cluster.spawn(index).unwrap();
    }
    cluster.wait_voters(2).await.unwrap();
    assert_eq!(read(&cluster.nodes[1].client, "first").await.as_deref(), Some("kept"));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_cluster_is_created_while_a_node_is_down() {
    let mut cluster = strangers(2).await;
    let first = usize::from(cluster.nodes[1].peer.to_string() < cluster.nodes[0].peer.to_string());
    cluster.spawn(first).unwrap();
    let waits = || async {
        let node = &cluster.nodes[first].client;
        let (status, answer) = node.json(reqwest::Method::GET, "/v2/images", None).await.ok()?;
        let text = answer.to_string();
        (status == 503 && text.contains("looking for the other nodes")).then_some(text)
    };
    let text = wait::until("it to say what it waits for", REQUEST_TIMEOUT, waits).await.unwrap();
    assert!(text.contains(&cluster.nodes[1 - first].peer.to_string()), "{text}");
    assert!(!cluster.nodes[first].data_dir().join("identity.json").exists());
    cluster.spawn(1 - first).unwrap();
    cluster.wait_voters(2).await.unwrap();
}
