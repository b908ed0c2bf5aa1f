//! Node identity and admission to the cluster.

use super::{REQUEST_TIMEOUT, program, read, three, write};
use bytes::Bytes;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::kedge::{Condition, Method, WriteOutcome};
use kedge_rig::node::{Node, StartMode};
use kedge_rig::wait;
use std::fs;
use std::path::Path;

/// Starts a node that fails to join with this token, and returns its output.
async fn refused(cluster: &mut Cluster, token: &str) -> String {
    let index = cluster.add(Topology::Loopback).await.unwrap();
    let (at, program) = (cluster.nodes[0].advertised, program());
    let node = &mut cluster.nodes[index];
    node.spawn(&program, StartMode::Join { at, token }).unwrap();
    let status = node.process().wait(REQUEST_TIMEOUT).await.unwrap();
    assert!(!status.success(), "{}", node.process().tail());
    let wait_for_output = node.process().output();
    cluster.nodes.pop();
    wait_for_output
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_admits_one_node_once() {
    let mut cluster = Cluster::form(program(), 1, Topology::Loopback).await.unwrap();
    let token = cluster.nodes[0].client.token().await.unwrap();
    // Change one character of the secret.
    let mut wrong = token.clone();
    let last = if wrong.pop() == Some('A') { 'B' } else { 'A' };
    wrong.push(last);
    let wait_for_output = refused(&mut cluster, &wrong).await;
    assert!(wait_for_output.contains("token"), "{wait_for_output}");
    assert!(!wait_for_output.contains(&wrong), "a token is a secret");
    let index = cluster.add(Topology::Loopback).await.unwrap();
    let at = cluster.nodes[0].advertised;
    cluster.nodes[index].start(&program(), StartMode::Join { at, token: &token }).await.unwrap();
    let wait_for_output = refused(&mut cluster, &token).await;
    assert!(wait_for_output.contains("token"), "{wait_for_output}");
    // A token from another cluster pins a different CA.
    let other = Cluster::form(program(), 1, Topology::Loopback).await.unwrap();
    let foreign = other.nodes[0].client.token().await.unwrap();
    refused(&mut cluster, &foreign).await;
    cluster.wait_voters(2).await.unwrap();
}

/// Waits until a running node's output contains `text`.
pub(crate) async fn wait_for_output(node: &mut Node, text: &str) -> String {
    let node = std::cell::RefCell::new(node);
    let look = || {
        let mut node = node.borrow_mut();
        assert!(node.is_running(), "{}", node.process().tail());
        let output = node.process().output();
        async move { output.contains(text).then_some(output) }
    };
    wait::until(text, REQUEST_TIMEOUT, look).await.unwrap()
}

const WAITING: &str = "waiting for its disk";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_whose_disk_is_missing_waits_for_it() {
    let mut cluster = three(Topology::Loopback).await;
    let status = cluster.nodes[0].client.status().await.unwrap();
    let id = status["cluster_id"].as_str().unwrap().to_owned();
    // Test a node that joined and the founding node.
    for index in [2, 0] {
        cluster.nodes[index].stop().await.unwrap();
        let (data, disk) = (cluster.nodes[index].data_dir(), cluster.nodes[index].side());
        fs::rename(&data, &disk).unwrap();
        cluster.spawn(index).unwrap();
        let output = wait_for_output(&mut cluster.nodes[index], WAITING).await;
        assert!(output.contains(&id), "{output}");
        assert!(!data.exists(), "nothing is written below the place of the disk");
        fs::rename(&disk, &data).unwrap();
        cluster.nodes[index].ready().await.unwrap();
        cluster.wait_voters(3).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_that_knows_a_cluster_joins_it_or_waits() {
    let mut cluster = Cluster::form(program(), 1, Topology::Loopback).await.unwrap();
    let index = cluster.add(Topology::Loopback).await.unwrap();
    cluster.nodes[index].seeds = vec![cluster.nodes[0].peer];
    cluster.spawn(index).unwrap();
    wait_for_output(&mut cluster.nodes[index], WAITING).await;
    cluster.nodes[index].stop().await.unwrap();
    let token = cluster.nodes[0].client.token().await.unwrap();
    cluster.nodes[index].environment.push(("KEDGE_JOIN_TOKEN".to_owned(), token));
    cluster.restart(index).await.unwrap();
    cluster.wait_voters(2).await.unwrap();
}

async fn put(node: &Node) -> WriteOutcome {
    node.client.put("key", Bytes::from_static(b"x"), Condition::Always, REQUEST_TIMEOUT).await
}

/// Waits until a node rejects writes for the given reason, and returns the message.
async fn refuses(node: &Node, reason: &str) -> String {
    let look = || async {
        let WriteOutcome::Unknown(text) = put(node).await else { return None };
        text.contains(reason).then_some(text)
    };
    wait::until(reason, REQUEST_TIMEOUT, look).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_second_voter_is_reported_once_with_a_fix() {
    const WAY_OUT: &str = "kedge recover";
    let mut cluster = Cluster::form(program(), 2, Topology::Loopback).await.unwrap();
    cluster.nodes[1].process().kill();
    refuses(&cluster.nodes[0], WAY_OUT).await;
    let status = cluster.nodes[0].client.status().await.unwrap();
    assert!(status["problems"].to_string().contains(WAY_OUT), "{status}");
    let output = wait_for_output(&mut cluster.nodes[0], "quorum lost").await;
    assert!(output.contains(WAY_OUT), "{output}");
    for once in ["peer unreachable", "quorum lost"] {
        assert_eq!(output.matches(once).count(), 1, "{output}");
    }
    assert!(!output.contains("openraft::"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_in_the_place_of_a_member_takes_no_writes_while_it_is_missed() {
    let mut cluster = three(Topology::Loopback).await;
    let name = cluster.nodes[2].name().await.unwrap();
    cluster.nodes[2].stop().await.unwrap();
    // The disk is missing, and the cluster ID is not recorded anywhere else.
    let node = &cluster.nodes[2];
    fs::rename(node.data_dir(), node.side()).unwrap();
    let settings = fs::read_to_string(node.config()).unwrap();
    let is_other = |line: &&str| !line.starts_with("id =");
    assert_ne!(settings.lines().filter(is_other).count(), settings.lines().count(), "{settings}");
    let settings: Vec<&str> = settings.lines().filter(is_other).collect();
    fs::write(node.config(), settings.join("\n")).unwrap();
    fs::remove_file(node.data_dir().with_extension("cluster")).unwrap_or_default();
    cluster.spawn(2).unwrap();
    let text = refuses(&cluster.nodes[2], "mount its disk").await;
    assert!(text.contains(&name), "{text}");
    // A restart changes nothing.
    cluster.nodes[2].stop().await.unwrap();
    cluster.spawn(2).unwrap();
    refuses(&cluster.nodes[2], "mount its disk").await;
    // Writes resume once the old cluster has removed the member.
    let path = format!("/kedge/v1/cluster/members/{name}");
    cluster.nodes[0].client.ok(Method::DELETE, &path, None).await.unwrap();
    write(&cluster.nodes[2].client, "key", "of its own").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_join_that_cannot_start_uses_no_token_and_may_be_repeated() {
    let mut cluster = Cluster::form(program(), 1, Topology::Loopback).await.unwrap();
    let token = cluster.nodes[0].client.token().await.unwrap();
    let index = cluster.add(Topology::Loopback).await.unwrap();
    let at = cluster.nodes[0].advertised;
    let join = StartMode::Join { at, token: &token };
    for address in [cluster.nodes[index].api, cluster.nodes[index].peer] {
        let taken = std::net::TcpListener::bind(address).unwrap();
        let node = &mut cluster.nodes[index];
        node.spawn(&program(), join).unwrap();
        let status = node.process().wait(REQUEST_TIMEOUT).await.unwrap();
        let wait_for_output = node.process().output();
        assert!(
            !status.success() && wait_for_output.contains(&address.to_string()),
            "{wait_for_output}"
        );
        drop(taken);
        let status = cluster.nodes[0].client.status().await.unwrap();
        assert_eq!(status["nodes"].as_array().unwrap().len(), 1, "nobody was admitted");
    }
    cluster.nodes[index].start(&program(), join).await.unwrap();
    cluster.wait_voters(2).await.unwrap();
    // Restart with the join command, like a service that always runs the same command.
    cluster.nodes[index].stop().await.unwrap();
    cluster.nodes[index].start(&program(), join).await.unwrap();
    let status = cluster.nodes[0].client.status().await.unwrap();
    assert_eq!(status["nodes"].as_array().unwrap().len(), 2);
}

fn flip(path: &Path, at: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_keys_are_reported_and_damaged_identity_files_are_regenerated() {
    let mut cluster = Cluster::form(program(), 2, Topology::Loopback).await.unwrap();
    cluster.nodes[1].stop().await.unwrap();
    let keys = [0, 1].map(|index| cluster.nodes[index].data_dir().join("keys"));
    // Test with the key's check file and, as in earlier releases, without it.
    for at in [7, 8] {
        flip(&keys[1].join("node.key"), at);
        cluster.spawn(1).unwrap();
        let node = &mut cluster.nodes[1];
        assert!(!node.process().wait(REQUEST_TIMEOUT).await.unwrap().success());
        let wait_for_output = node.process().output();
        assert!(
            wait_for_output.contains("node.key")
                && wait_for_output.contains("copy the key from another node"),
            "{wait_for_output}"
        );
        fs::remove_file(keys[1].join("node.key.check")).unwrap_or_default();
    }
    fs::copy(keys[0].join("node.key"), keys[1].join("node.key")).unwrap();
    // The identity can be restored from the certificate, and the node can reissue the certificate.
    fs::write(cluster.nodes[1].data_dir().join("identity.json"), "{").unwrap();
    cluster.restart(1).await.unwrap();
    cluster.nodes[1].stop().await.unwrap();
    flip(&keys[1].join("peer.pem"), 200);
    cluster.restart(1).await.unwrap();
    cluster.wait_voters(2).await.unwrap();
    assert!(keys[1].join("peer.pem.damaged").exists());
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_directory_does_not_make_a_second_node() {
    let mut cluster = three(Topology::Loopback).await;
    write(&cluster.nodes[0].client, "key", "one").await;
    // The machine was cloned while it was off, and both copies are started.
    cluster.nodes[2].stop().await.unwrap();
    let copied = cluster.add(Topology::Loopback).await.unwrap();
    copy(&cluster.nodes[2].data_dir(), &cluster.nodes[copied].data_dir());
    cluster.restart(2).await.unwrap();
    cluster.wait_voters(3).await.unwrap();
    cluster.spawn(copied).unwrap();
    // One of the two copies must stop, but the cluster cannot know which copy is the original.
    let nodes = std::cell::RefCell::new(&mut cluster.nodes);
    let look = || {
        let mut nodes = nodes.borrow_mut();
        let both = [2, copied].map(|index| nodes[index].is_running());
        async move { (both != [true, true]).then_some(both) }
    };
    let running = wait::until("one of the twins to end", REQUEST_TIMEOUT, look).await.unwrap();
    let gone = if running[0] { copied } else { 2 };
    let wait_for_output = cluster.nodes[gone].process().output();
    assert!(
        wait_for_output.contains("identity") || wait_for_output.contains("another"),
        "{wait_for_output}"
    );
    write(&cluster.nodes[0].client, "key", "two").await;
    assert_eq!(read(&cluster.nodes[1].client, "key").await.as_deref(), Some("two"));
}
