//! Delta transfer of blobs.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Bytes, Refusal, Request};
use kedge_storage::blobs::BlobDigest;

use super::world::{World, content, serve, until};
use crate::blobs::Differences;
use crate::limits::{DIFFERENCE_BYTES_MAX, PIECE_BYTES_MAX};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

/// A codec for blobs that have the older blob as a prefix.
struct Appended;

impl Differences for Appended {
    fn write(&self, newer: &Path, older: &Path, out: &mut dyn Write) -> Result<(), String> {
        let [newer, older] = [newer, older].map(|path| fs::read(path).unwrap_or_default());
        let rest = newer.strip_prefix(&older[..]).ok_or("nothing in common")?;
        out.write_all(rest).map_err(|error| error.to_string())
    }

    fn apply(&self, difference: &[u8], older: &Path, out: &mut dyn Write) -> Result<(), String> {
        let older = fs::read(older).map_err(|error| error.to_string())?;
        out.write_all(&[&older, difference].concat()).map_err(|error| error.to_string())
    }
}

/// Returns three nodes with the codec, a blob that all of the nodes have, and the next blob's
/// bytes.
async fn world() -> (World, BlobDigest, Vec<u8>) {
    let world = World::new(3);
    for node in &world.nodes {
        world.node(*node).set_differences(Arc::new(Appended));
    }
    let mut bytes = content(1, 2 * PIECE_BYTES_MAX);
    let older = world.node(ONE).put(bytes.clone()).await.unwrap();
    until("all have the older one", || world.node(ONE).status().sent_total == 2).await;
    world.faults().calls.clear();
    bytes.extend(b"news");
    (world, older, bytes)
}

async fn store(world: &World, bytes: &[u8], older: BlobDigest) -> BlobDigest {
    let mut writer = world.node(ONE).local().writer().unwrap();
    writer.write_all(bytes).unwrap();
    let digest = world.node(ONE).store_after(writer, older).await.unwrap();
    until("all have it", || world.holders(&digest).len() == 3).await;
    for node in &world.nodes {
        assert_eq!(world.node(*node).local().get(&digest).unwrap(), bytes);
    }
    digest
}

#[tokio::test(start_paused = true)]
async fn peers_with_the_older_blob_get_a_delta() {
    let (world, older, bytes) = world().await;
    let sent = world.node(ONE).status().sent_bytes_total;
    store(&world, &bytes, older).await;
    assert_eq!((world.calls("difference"), world.calls("piece")), (2, 0));
    until("it is counted", || world.node(ONE).status().sent_bytes_total == sent + 8).await;
    assert_eq!(world.node(TWO).status().rebuilt_total, 1);
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_lacks_the_older_blob_gets_the_whole() {
    let (world, older, bytes) = world().await;
    world.node(TWO).local().remove(&older).unwrap();
    // A peer with a corrupt replica detects the corruption from the digest of the rebuilt blob.
    world.damage(THREE, &older);
    store(&world, &bytes, older).await;
    assert_eq!((world.calls("difference"), world.calls("piece")), (2, 2 * 3));
    assert_eq!(world.node(THREE).status().rebuilt_total, 0);
}

#[tokio::test(start_paused = true)]
async fn blobs_with_nothing_in_common_are_sent_whole() {
    let (world, older, _) = world().await;
    store(&world, b"another", older).await;
    let large = [world.node(ONE).get(&older).await.unwrap(), content(2, DIFFERENCE_BYTES_MAX + 1)];
    store(&world, &large.concat(), older).await;
    assert_eq!(world.calls("difference"), 0);
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_is_lost_costs_one_piece() {
    let (world, older, bytes) = world().await;
    world.faults().lost_answers = 1;
    store(&world, &bytes, older).await;
    until("the piece is sent", || world.calls("piece") == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_difference_that_makes_something_else_is_refused() {
    let (world, older, bytes) = world().await;
    let ask = |total_bytes, difference: &[u8]| Request::BlobDifference {
        digest: *BlobDigest::of(&bytes).as_bytes(),
        total_bytes,
        older: *older.as_bytes(),
        bytes: Bytes(difference.to_vec()),
    };
    let total = bytes.len() as u64;
    let too_large = vec![0; DIFFERENCE_BYTES_MAX + 1];
    for (total_bytes, difference) in
        [(total, &b"olds"[..]), (total - 1, b"news"), (u64::MAX, b"news"), (total, &too_large)]
    {
        let refusal = serve(&world.node(TWO), ONE, ask(total_bytes, difference)).await.unwrap_err();
        assert!(matches!(refusal, Refusal::Bad(_)), "{refusal}");
    }
    assert_eq!(world.temporary(TWO), 0);
    assert_eq!(world.holders(&BlobDigest::of(&bytes)), []);
}
