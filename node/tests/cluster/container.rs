//! A node with the environment and the probes of the Helm chart.

use bytes::Bytes;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::kedge::{Kedge, Method, PASSWORD};
use kedge_rig::wait;

use crate::{REQUEST_TIMEOUT, program, write};

const STALE_READINESS: &str = "/readyz?stale=ok";

async fn status(node: &Kedge, path: &str) -> Option<u16> {
    let request = node.request(Method::GET, path);
    node.send(request, Bytes::new(), REQUEST_TIMEOUT).await.ok().map(|response| response.status)
}

async fn wait_for_status(node: &Kedge, path: &str, expected: u16) {
    let look = || async { status(node, path).await.filter(|status| *status == expected) };
    wait::until(&format!("status {expected} of {path}"), REQUEST_TIMEOUT, look).await.unwrap();
}

async fn unstarted_node(variable: &str, value: &str) -> Cluster {
    let mut cluster = Cluster::empty(program()).unwrap();
    cluster.add(Topology::Loopback).await.unwrap();
    cluster.nodes[0].environment.push((variable.to_owned(), value.to_owned()));
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stays_in_the_service_without_a_quorum_until_it_restarts() {
    let mut cluster = Cluster::form(program(), 2, Topology::Loopback).await.unwrap();
    wait_for_status(&cluster.nodes[0].client, "/readyz", 200).await;

    cluster.nodes[1].process().kill();
    wait_for_status(&cluster.nodes[0].client, "/readyz", 503).await;
    assert_eq!(status(&cluster.nodes[0].client, STALE_READINESS).await, Some(200));

    // After a crash, the node could need its peer to recover its state, and would not finish starting.
    cluster.nodes[0].stop().await.unwrap();
    cluster.spawn(0).unwrap();
    wait_for_status(&cluster.nodes[0].client, "/health", 200).await;
    assert_eq!(status(&cluster.nodes[0].client, STALE_READINESS).await, Some(503));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_in_maintenance_is_alive_and_leaves_its_directory_alone() {
    let mut cluster = unstarted_node("KEDGE_MAINTENANCE", "true").await;
    cluster.spawn(0).unwrap();

    let node = &mut cluster.nodes[0];
    wait_for_status(&node.client, "/livez", 200).await;
    let (_, response) = node.client.json(Method::GET, "/v2/images", None).await.unwrap();
    assert!(response.to_string().contains("maintenance mode"), "{response}");

    node.stop().await.unwrap();
    assert!(!node.data_dir().exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_final_line_break_of_the_initial_password_is_ignored() {
    let mut cluster = unstarted_node("KEDGE_ADMIN_PASSWORD", &format!("{PASSWORD}\n")).await;
    cluster.restart(0).await.unwrap();

    write(&cluster.nodes[0].client, "key", "value").await;
}
