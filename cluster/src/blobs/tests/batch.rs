//! Batches between peers, and packed replicas.

use std::fs;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Bytes, Refusal};
use kedge_storage::blobs::BlobDigest;
use kedge_storage::limits::{LOOSE_BLOBS_MAX, PACKED_BLOB_BYTES_MAX};

use super::world::{World, until};
use crate::blobs::limits::PACK_INTERVAL;
use crate::errors::PutBlobError;
use crate::limits::{BATCH_BYTES_MAX, BLOBS_PER_QUERY_MAX};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

fn packing_world(count: u64) -> World {
    let world = World::new(count);
    world.nodes.iter().for_each(|node| world.node(*node).local().allow_packs(|| true));
    world
}

/// Returns referenced blobs.
fn documents(world: &World, count: usize, bytes: u64) -> Vec<Vec<u8>> {
    let contents =
        Vec::from_iter((0..count as u64).map(|i| i.to_le_bytes().repeat(bytes as usize / 8)));
    contents.iter().for_each(|content| world.name(BlobDigest::of(content)));
    contents
}

fn has_all(world: &World, node: NodeId, contents: &[Vec<u8>]) -> bool {
    contents.iter().all(|it| world.node(node).local().get(&BlobDigest::of(it)).is_ok())
}

#[tokio::test(start_paused = true)]
async fn a_batch_needs_a_quorum_and_an_absent_node_catches_up_in_batches() {
    let world = packing_world(3);
    let contents = [
        documents(&world, BLOBS_PER_QUERY_MAX + 1, 8),
        documents(&world, 20, PACKED_BLOB_BYTES_MAX),
        documents(&world, 1, PACKED_BLOB_BYTES_MAX + 8),
    ]
    .concat();
    world.faults().dead = [TWO, THREE].into();
    let refused = world.node(ONE).put_all(contents[..2].to_vec()).await;
    assert!(matches!(refused, Err(PutBlobError::NoQuorum { copies: 1, needed: 2 })));
    world.faults().dead = [THREE].into();
    world.node(ONE).put_all(contents.clone()).await.unwrap();
    assert_eq!(world.packs(TWO).len(), 3);
    world.start(TWO);
    assert!(has_all(&world, TWO, &contents));

    world.faults().dead = [ONE].into();
    let report = world.node(THREE).repair(&world.references()).await.unwrap();
    assert_eq!(report.repaired_count, contents.len() as u64);
    assert!(has_all(&world, THREE, &contents));
    assert_eq!((world.packs(THREE).len(), world.calls("read")), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn each_blob_of_a_batch_goes_to_its_own_nodes() {
    let world = packing_world(5);
    let contents = documents(&world, 100, 8);
    world.node(ONE).put_all(contents.clone()).await.unwrap();
    for digest in contents.iter().map(|content| BlobDigest::of(content)) {
        let mut expected = world.nodes.clone();
        expected.retain(|node| *node == ONE || world.placed(&digest).contains(node));
        until("the blob is on its nodes", || world.holders(&digest) == expected).await;
    }
    assert_eq!(world.calls("piece"), 0);
}

#[tokio::test(start_paused = true)]
async fn batches_and_packs_wait_for_the_upgrade() {
    let world = World::new(2);
    let (node, contents) = (world.node(ONE), documents(&world, LOOSE_BLOBS_MAX + 1, 8));
    node.inner.tasks.spawn(node.clone().pack_loop());
    node.put_all(contents.clone()).await.unwrap();
    node.local().remove(&BlobDigest::of(&contents[0])).unwrap();
    node.repair(&world.references()).await.unwrap();
    assert_eq!((world.calls("batch"), world.packs(ONE).len()), (0, 0));

    let damaged = BlobDigest::of(&contents[1]);
    world.damage(ONE, &damaged);
    node.local().allow_packs(|| true);
    tokio::time::advance(PACK_INTERVAL).await;
    until("the corrupt blob is replaced", || node.status().fetched_total == 2).await;
    assert!(world.packs(ONE).len() == 1 && has_all(&world, ONE, &contents));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_corrupt_packed_blob_is_repaired_alone() {
    let world = packing_world(3);
    let contents = documents(&world, 3, 800);
    for node in [ONE, TWO, THREE] {
        world.node(node).local().put_all(&contents).unwrap();
    }
    for node in [ONE, TWO] {
        let path = world.packs(node).remove(0);
        let mut bytes = fs::read(&path).unwrap();
        bytes[1_200] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    world.faults().dead = [TWO].into();
    world.node(ONE).scrub(BlobDigest::of(b"")).await.unwrap();
    world.faults().dead.clear();
    for content in &contents {
        let path = world.node(TWO).ensure(&BlobDigest::of(content)).await.unwrap();
        assert_eq!(&fs::read(path).unwrap(), content);
    }
    for node in [ONE, TWO] {
        let status = world.node(node).status();
        assert_eq!(
            (status.corrupt_total, status.fetched_total, world.quarantined(node)),
            (1, 1, 0)
        );
        world.start(node);
        assert!(has_all(&world, node, &contents));
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_batches_store_nothing() {
    let world = packing_world(2);
    let node = world.node(ONE);
    let blob = |bytes: Vec<u8>| (*BlobDigest::of(&bytes).as_bytes(), Bytes(bytes));
    for batch in [
        vec![blob(vec![1]), ([0; 32], Bytes(vec![2]))],
        vec![blob(vec![1]); BLOBS_PER_QUERY_MAX + 1],
        vec![blob(vec![1; BATCH_BYTES_MAX as usize + 1])],
    ] {
        assert!(matches!(node.receive_batch(batch).await, Err(Refusal::Bad(_))));
    }
    let read = node.read_batch(vec![[0; 32]; BLOBS_PER_QUERY_MAX + 1]).await;
    assert!(matches!(read, Err(Refusal::Bad(_))));
    world.node(TWO).local().put_all(&documents(&world, 2, 8)).unwrap();
    world.faults().liars = [TWO].into();
    let report = node.repair(&world.references()).await.unwrap();
    assert_eq!((report.repaired_count, node.status().blobs_count), (0, 0));
}
