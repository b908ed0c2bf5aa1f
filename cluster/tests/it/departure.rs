//! Several nodes leave at once, as when Kubernetes scales down.

use std::time::{Duration, Instant};

use futures::future::join_all;
use kedge_cluster::{Engine, Handle, IsDeparting, Options, Peering};
use kedge_model::tokens::Caller;
use tempfile::TempDir;

use crate::common::{create, options, start, stop};
use crate::loopback::{found, free_address, join, peer_options, until};
use crate::offline::put_policy;

async fn cluster(directories: &[TempDir]) -> Vec<Handle> {
    let mut nodes: Vec<Handle> = Vec::new();
    for directory in directories {
        let address = free_address();
        if let Some(first) = nodes.first() {
            join(first, directory.path(), address).await;
        }

        let peering = Peering::Listen(peer_options(address));
        nodes.push(start(Options { peering, ..options(directory.path(), Engine::Memory) }).await);
        if let [first] = nodes.as_slice() {
            found(first).await;
        }
    }

    for node in &nodes {
        until(node, |status| status.voters_reachable_count == nodes.len()).await;
    }
    nodes
}

async fn leave(node: Handle, is_departing: IsDeparting<'_>) {
    let mut attempts = tokio::time::interval(Duration::from_millis(100));
    let deadline = Instant::now() + Duration::from_secs(120);

    while let Err(reason) = node.leave(is_departing).await {
        assert!(Instant::now() < deadline, "{reason}: {:?}", node.cluster_status());
        attempts.tick().await;
    }
    stop(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_of_five_nodes_gets_all_blobs_although_one_node_has_stopped() {
    let directories = [(); 5].map(|()| tempfile::tempdir().unwrap());
    let mut nodes = cluster(&directories).await;

    // No repair runs here, so each blob stays on the first node and on those that its placement selects.
    let mut blobs = vec![put_policy(&nodes[0], "large", &vec![7; 3 << 20]).await];
    for number in 0..30 {
        let id = format!("policy-{number}");
        blobs.push(put_policy(&nodes[0], &id, id.as_bytes()).await);
    }

    let last = nodes.pop().unwrap();
    let count_on_last = || blobs.iter().filter(|blob| last.blobs().contains(blob).unwrap()).count();
    assert!(count_on_last() < blobs.len());

    stop(nodes.pop().unwrap()).await;
    let address = last.peer_address().unwrap().to_string();
    let is_departing = |other: &str| other != address;
    join_all(nodes.into_iter().map(|node| leave(node, &is_departing))).await;

    assert_eq!(count_on_last(), blobs.len());
    last.propose(Caller::Node(last.identity().node), create(0)).await.unwrap();
    assert_eq!(last.cluster_status().voters_count, 1);
    stop(last).await;
}
