//! Reading blobs from any peer, always verified.

use std::fs;

use kedge_model::tokens::NodeId;
use kedge_storage::blobs::BlobDigest;

use super::world::{World, content, until};
use crate::errors::GetBlobError;
use crate::limits::PIECE_BYTES_MAX;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

/// Stores a blob on some nodes only.
fn store(world: &World, nodes: &[NodeId], bytes: &[u8]) -> BlobDigest {
    nodes.iter().for_each(|node| {
        world.node(*node).local().put(bytes).unwrap();
    });
    BlobDigest::of(bytes)
}

#[tokio::test(start_paused = true)]
async fn a_missing_blob_comes_from_a_peer_and_stays() {
    let world = World::new(3);
    for (seed, length) in [(1, 0), (2, 5), (3, PIECE_BYTES_MAX), (4, 6 * PIECE_BYTES_MAX + 1)] {
        let bytes = content(seed, length);
        let digest = store(&world, &[THREE], &bytes);
        assert_eq!(world.node(ONE).get(&digest).await.unwrap(), bytes);
        assert_eq!(world.holders(&digest), [ONE, THREE]);
        let path = world.node(TWO).ensure(&digest).await.unwrap();
        assert_eq!(fs::read(path).unwrap(), bytes);
    }
    let status = world.node(ONE).status();
    assert_eq!((status.fetched_total, status.blobs_count), (4, 4));
    let before = world.faults().calls.len();
    world.node(ONE).ensure(&BlobDigest::of(&content(2, 5))).await.unwrap();
    assert_eq!(world.faults().calls.len(), before, "it is here now");
}

#[tokio::test(start_paused = true)]
async fn concurrent_readers_share_one_download() {
    let world = World::new(2);
    let bytes = content(1, 3 * PIECE_BYTES_MAX);
    let digest = store(&world, &[TWO], &bytes);
    let node = world.node(ONE);
    let gets = (0..20).map(|_| node.get(&digest));
    for got in futures::future::join_all(gets).await {
        assert_eq!(got.unwrap(), bytes);
    }
    assert_eq!(world.calls("read"), 3);
    assert_eq!(world.temporary(ONE), 0);
}

#[tokio::test(start_paused = true)]
async fn a_canceled_reader_does_not_affect_the_others() {
    let world = World::new(2);
    let digest = store(&world, &[TWO], b"result");
    let (node, other) = (world.node(ONE), world.node(ONE));
    world.faults().overloads = 3;
    let first = tokio::spawn(async move { node.get(&digest).await });
    until("the download has begun", || world.calls("read") > 0).await;
    let second = tokio::spawn(async move { other.get(&digest).await });
    tokio::task::yield_now().await;
    first.abort();
    assert_eq!(second.await.unwrap().unwrap(), b"result");
}

#[tokio::test(start_paused = true)]
async fn wrong_bytes_are_rejected_and_the_next_peer_is_tried() {
    let world = World::new(3);
    for (seed, length) in [(1, 40), (2, 2 * PIECE_BYTES_MAX)] {
        let bytes = content(seed, length);
        let digest = store(&world, &[TWO, THREE], &bytes);
        // The first peer tried returns wrong data.
        let first = world.placed(&digest).into_iter().find(|node| *node != ONE).unwrap();
        world.faults().liars = [first].into();
        assert_eq!(world.node(ONE).get(&digest).await.unwrap(), bytes);
        assert_eq!(world.temporary(ONE), 0);
    }
    assert_eq!(world.node(ONE).status().wrong_bytes_total, 2);
}

#[tokio::test(start_paused = true)]
async fn a_read_fails_if_all_peers_send_wrong_bytes() {
    let world = World::new(3);
    let digest = store(&world, &[TWO, THREE], b"result");
    world.faults().liars = [TWO, THREE].into();
    let error = world.node(ONE).get(&digest).await.unwrap_err();
    assert!(matches!(error, GetBlobError::Unavailable { .. }), "{error}");
    assert!(error.to_string().contains("does not match the digest"), "{error}");
    assert_eq!(world.holders(&digest), [TWO, THREE]);
    assert_eq!(world.temporary(ONE), 0);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_copy_heals_when_it_is_read() {
    let world = World::new(3);
    let bytes = content(1, 2 * PIECE_BYTES_MAX);
    let digest = store(&world, &[ONE, TWO], &bytes);
    world.damage(ONE, &digest);
    assert_eq!(world.node(ONE).get(&digest).await.unwrap(), bytes);
    assert_eq!(world.node(ONE).local().get(&digest).unwrap(), bytes);
    assert_eq!(world.node(ONE).status().corrupt_total, 1);
    assert_eq!(world.quarantined(ONE), 0, "the damaged copy has no more use");

    world.damage(ONE, &digest);
    let path = world.node(ONE).heal(&digest).await.unwrap();
    assert_eq!(fs::read(path).unwrap(), bytes);
}

#[tokio::test(start_paused = true)]
async fn a_corrupt_replica_is_never_served_and_is_replaced_on_request() {
    let world = World::new(3);
    let digest = store(&world, &[TWO, THREE], b"result");
    let first = world.placed(&digest).into_iter().find(|node| *node != ONE).unwrap();
    world.damage(first, &digest);
    assert_eq!(world.node(ONE).get(&digest).await.unwrap(), b"result");
    assert_eq!(world.node(ONE).status().wrong_bytes_total, 0, "it was not even sent");
    until("it has healed", || world.node(first).local().get(&digest).is_ok()).await;

    // A large blob is verified during the transfer: the receiver rejects it and the sender detects
    // the corruption.
    let bytes = content(1, 2 * PIECE_BYTES_MAX);
    let digest = store(&world, &[TWO, THREE], &bytes);
    let first = world.placed(&digest).into_iter().find(|node| *node != ONE).unwrap();
    world.damage(first, &digest);
    assert_eq!(world.node(ONE).get(&digest).await.unwrap(), bytes);
    until("it has healed", || world.node(first).local().get(&digest).is_ok()).await;
}

#[tokio::test(start_paused = true)]
async fn a_missing_blob_is_reported_immediately() {
    let world = World::new(3);
    let digest = BlobDigest::of(b"never stored");
    let began = tokio::time::Instant::now();
    let error = world.node(ONE).get(&digest).await.unwrap_err();
    assert!(matches!(error, GetBlobError::Lost { .. }), "{error}");
    assert!(began.elapsed().is_zero());
    let alone = World::new(1);
    let error = alone.node(ONE).ensure(&digest).await.unwrap_err();
    assert!(matches!(error, GetBlobError::Lost { .. }), "{error}");
    let error = alone.node(ONE).get(&digest).await.unwrap_err();
    assert!(matches!(error, GetBlobError::Local(_)), "{error}");
}

#[tokio::test(start_paused = true)]
async fn dead_and_hung_peers_are_skipped() {
    let world = World::new(5);
    let bytes = content(1, 2 * PIECE_BYTES_MAX);
    let digest = BlobDigest::of(&bytes);
    let placed = world.placed(&digest);
    let me = *world.nodes.iter().find(|node| !placed.contains(node)).unwrap();
    store(&world, &[placed[2]], &bytes);
    world.faults().dead = [placed[0]].into();
    world.faults().hung = [placed[1]].into();
    assert_eq!(world.node(me).get(&digest).await.unwrap(), bytes);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_comes_back_in_time_is_found() {
    let world = World::new(2);
    let digest = store(&world, &[TWO], b"result");
    world.faults().dead = [TWO].into();
    let node = world.node(ONE);
    let get = tokio::spawn(async move { node.get(&digest).await });
    until("it was asked", || world.calls("read") > 1).await;
    world.faults().dead.clear();
    assert_eq!(get.await.unwrap().unwrap(), b"result");
}
