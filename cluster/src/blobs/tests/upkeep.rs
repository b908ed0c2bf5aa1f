//! Blob maintenance: repair, surplus removal, garbage collection and scrub.

use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_storage::blobs::BlobDigest;

use super::world::{World, content, until};
use crate::blobs::limits::SCAN_BLOBS_PER_INTERVAL;
use crate::blobs::{CollectError, Members, PeerBlobs, ReferencedBlobs, referenced_blobs};
use crate::limits::PIECE_BYTES_MAX;

fn begin_upkeep(node: &PeerBlobs, world: &World) {
    node.inner.tasks.spawn(node.clone().repair_loop(world.references()));
    node.inner.tasks.spawn(node.clone().scrub_loop());
}

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);
const HOUR: Duration = Duration::from_secs(3_600);

/// Stores referenced blobs on all of their assigned nodes.
async fn stored(world: &World, count: u8) -> Vec<BlobDigest> {
    let mut digests = Vec::new();
    for seed in 0..count {
        let bytes = content(seed, 50 + usize::from(seed));
        for node in world.placed(&BlobDigest::of(&bytes)) {
            world.node(node).local().put(&bytes).unwrap();
        }
        let digest = BlobDigest::of(&bytes);
        world.name(digest);
        digests.push(digest);
    }
    digests
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_lost_everything_gets_it_back() {
    let world = World::new(3);
    let digests = stored(&world, 20).await;
    let node = world.node(TWO);
    for digest in &digests {
        node.local().remove(digest).unwrap();
    }
    // An unreferenced blob on another node must not be fetched.
    world.node(ONE).local().put(b"unnamed").unwrap();
    begin_upkeep(&node, &world);
    until("it has all of them", || node.status().repaired_total == 20).await;
    assert!(digests.iter().all(|digest| node.local().get(digest).is_ok()));
    let status = node.status();
    assert_eq!((status.missing_count, status.lost_count, status.blobs_count), (0, 0, 20));
    until("the round has ended", || node.status().last_repair_ms == Some(1_000)).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn repair_goes_on_when_holders_come_back() {
    let world = World::new(3);
    let digests = stored(&world, 3).await;
    digests.iter().for_each(|digest| {
        world.node(TWO).local().remove(digest).unwrap();
    });
    world.faults().dead = [ONE, THREE].into();
    let node = world.node(TWO);
    begin_upkeep(&node, &world);
    until("it has tried", || node.status().last_repair_ms.is_some()).await;
    assert_eq!((node.status().missing_count, node.status().lost_count), (3, 0));
    world.faults().dead.clear();
    // Repair runs every minute while blobs are missing.
    tokio::time::sleep(Duration::from_secs(60)).await;
    until("it has all of them", || node.status().missing_count == 0).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_blob_on_no_node_is_reported_lost() {
    let world = World::new(3);
    world.name(BlobDigest::of(b"gone"));
    let report = world.node(ONE).repair(&world.references()).await.unwrap();
    assert_eq!((report.missing_count, report.lost_count, report.repaired_count), (1, 1, 0));
    assert_eq!(world.node(ONE).status().lost_count, 1);
    world.faults().dead.insert(TWO);
    let report = world.node(ONE).repair(&world.references()).await.unwrap();
    assert_eq!((report.missing_count, report.lost_count), (1, 0), "the dead one may have it");
    assert_eq!(world.node(ONE).status().lost_count, 0);
    // The blob reappears on one node.
    world.node(THREE).local().put(b"gone").unwrap();
    let report = world.node(ONE).repair(&world.references()).await.unwrap();
    assert_eq!((report.missing_count, report.repaired_count), (1, 1));
    assert_eq!(world.node(ONE).status().missing_count, 0);
}

#[tokio::test(start_paused = true)]
async fn a_new_node_takes_its_share_and_three_copies_stay() {
    let mut world = World::new(4);
    let digests = stored(&world, 40).await;
    let before: Vec<Vec<NodeId>> = digests.iter().map(|digest| world.placed(digest)).collect();
    let new = NodeId(5);
    world.add(new);
    world.agree();
    let moved: Vec<BlobDigest> = digests
        .iter()
        .zip(&before)
        .filter(|(digest, before)| world.placed(digest) != **before)
        .map(|(digest, _)| *digest)
        .collect();
    assert!(!moved.is_empty() && moved.len() < digests.len());
    // The old replicas must stay until the new replica exists.
    for node in [1, 2, 3, 4].map(NodeId) {
        digests
            .iter()
            .filter(|d| world.holders(d).contains(&node))
            .for_each(|d| world.age(node, d));
        let report = world.node(node).repair(&world.references()).await.unwrap();
        assert_eq!(report.removed_count, 0);
    }
    let report = world.node(new).repair(&world.references()).await.unwrap();
    assert_eq!(report.repaired_count, moved.len() as u64);
    let mut removed = 0;
    for node in [1, 2, 3, 4].map(NodeId) {
        digests
            .iter()
            .filter(|d| world.holders(d).contains(&node))
            .for_each(|d| world.age(node, d));
        removed += world.node(node).repair(&world.references()).await.unwrap().removed_count;
    }
    assert_eq!(removed, moved.len() as u64);
    for digest in &digests {
        let mut wanted = world.placed(digest);
        wanted.sort_unstable();
        assert_eq!(world.holders(digest), wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn a_surplus_copy_stays_while_a_placed_node_is_silent_or_the_state_lags() {
    let world = World::new(4);
    let digest = stored(&world, 1).await[0];
    let placed = world.placed(&digest);
    let other = *world.nodes.iter().find(|node| !placed.contains(node)).unwrap();
    let node = world.node(other);
    node.get(&digest).await.unwrap();
    let removed = async || {
        world.age(other, &digest);
        node.repair(&world.references()).await.unwrap().removed_count
    };
    world.faults().hung.insert(placed[2]);
    assert_eq!(removed().await, 0);
    world.faults().hung.clear();
    world.node(placed[1]).local().remove(&digest).unwrap();
    assert_eq!(removed().await, 0);
    world.node(placed[1]).get(&digest).await.unwrap();
    *world.state.lags.lock().unwrap() = true;
    assert_eq!(removed().await, 0);
    *world.state.lags.lock().unwrap() = false;
    // Recently used.
    world.age(other, &digest);
    node.ensure(&digest).await.unwrap();
    assert_eq!(node.repair(&world.references()).await.unwrap().removed_count, 0);
    assert_eq!(removed().await, 1);
    assert_eq!(node.status().surplus_count, 0);
}

#[tokio::test(start_paused = true)]
async fn two_nodes_that_rely_on_each_other_do_not_both_remove() {
    // Each node places the blob only on the other node. This can happen when one node has a stale
    // membership.
    let world = World::new(2);
    let digest = BlobDigest::of(b"result");
    world.name(digest);
    for (node, keeper) in [(ONE, TWO), (TWO, ONE)] {
        world.node(node).local().put(b"result").unwrap();
        world.age(node, &digest);
        let members = Members { keepers: vec![keeper], voters: vec![keeper] };
        world.node(node).set_members(members);
    }
    let (one, two) = (world.node(ONE), world.node(TWO));
    let references = world.references();
    let (first, second) = tokio::join!(one.repair(&references), two.repair(&references));
    let removed = first.unwrap().removed_count + second.unwrap().removed_count;
    assert!(removed <= 1);
    assert!(!world.holders(&digest).is_empty());
}

#[tokio::test(start_paused = true)]
async fn blobs_used_by_every_node_are_stored_on_every_node() {
    let world = World::new(5);
    let bytes = content(1, 2 * PIECE_BYTES_MAX);
    let digest = world.node(ONE).put(bytes).await.unwrap();
    *world.state.named.lock().unwrap() = ReferencedBlobs {
        dropped: Default::default(),
        all: [digest].into(),
        everywhere: [digest].into(),
    };
    for node in &world.nodes {
        world.node(*node).repair(&world.references()).await.unwrap();
        world.age(*node, &digest);
        world.node(*node).repair(&world.references()).await.unwrap();
    }
    assert_eq!(world.holders(&digest), world.nodes);
}

#[tokio::test(start_paused = true)]
async fn only_an_up_to_date_node_collects_old_unreferenced_blobs() {
    let world = World::new(3);
    let node = world.node(ONE);
    let named = node.local().put(b"named").unwrap();
    let old = node.local().put(b"old").unwrap();
    let young = node.local().put(b"young").unwrap();
    let stored_again = node.local().put(b"stored again").unwrap();
    world.name(named);
    [named, old, stored_again].iter().for_each(|digest| world.age(ONE, digest));
    world.node(TWO).put(b"stored again".to_vec()).await.unwrap();
    until("it was stored here again", || !node.local().is_older(&stored_again, HOUR).unwrap())
        .await;
    *world.state.lags.lock().unwrap() = true;
    let error = node.collect_unreferenced(&world.references(), HOUR).await.unwrap_err();
    assert!(matches!(error, CollectError::NotCurrent(_)), "{error}");
    *world.state.lags.lock().unwrap() = false;
    assert_eq!(node.collect_unreferenced(&world.references(), HOUR).await.unwrap(), 1);
    let mut left = [named, young, stored_again];
    left.sort_unstable();
    let listed: Vec<BlobDigest> =
        node.local().list().unwrap().into_iter().map(|entry| entry.digest).collect();
    assert_eq!(listed, left);
    assert!(!node.local().contains(&old).unwrap());
    assert_eq!(node.status().collected_total, 1);
}

#[tokio::test(start_paused = true)]
async fn a_large_state_is_scanned_for_garbage_less_often() {
    let world = World::new(1);
    let node = world.node(ONE);

    node.collect_unreferenced(&world.references(), HOUR).await.unwrap();
    assert!(node.is_collection_due(HOUR));

    for number in 0..SCAN_BLOBS_PER_INTERVAL {
        let mut name = [0; 32];
        name[..8].copy_from_slice(&number.to_be_bytes());
        world.name(BlobDigest::new(name));
    }
    node.collect_unreferenced(&world.references(), HOUR).await.unwrap();
    assert!(!node.is_collection_due(HOUR));
}

#[tokio::test(start_paused = true)]
async fn a_scrub_finds_damage_and_replaces_it() {
    let world = World::new(3);
    let mut digests = stored(&world, 10).await;
    let large = content(77, 3 * PIECE_BYTES_MAX + 1);
    for node in &world.nodes {
        world.node(*node).local().put(&large).unwrap();
    }
    digests.push(BlobDigest::of(&large));
    let node = world.node(TWO);
    for digest in [digests[3], digests[10]] {
        world.damage(TWO, &digest);
    }
    begin_upkeep(&node, &world);
    until("upkeep has begun", || node.status().last_repair_ms.is_some()).await;
    // The first scrub is delayed after startup.
    assert_eq!(node.status().scrubbed_total, 0);
    tokio::time::sleep(HOUR).await;
    until("the scrub has ended", || node.status().last_scrub_ms == Some(1_000)).await;
    let status = node.status();
    assert_eq!((status.scrubbed_total, status.corrupt_total), (9, 2));
    assert!(digests.iter().all(|digest| node.local().get(digest).is_ok()));
    assert_eq!(world.quarantined(TWO), 0);
    // The scrub repeats daily.
    world.damage(TWO, &digests[5]);
    tokio::time::sleep(24 * HOUR).await;
    assert_eq!(node.status().corrupt_total, 3);
    assert!(node.local().get(&digests[5]).is_ok());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_scrub_alone_sets_damage_aside() {
    let world = World::new(1);
    let node = world.node(ONE);
    let digest = node.put(b"precious".to_vec()).await.unwrap();
    world.damage(ONE, &digest);
    node.scrub(BlobDigest::of(b"anywhere")).await.unwrap();
    assert_eq!((node.status().corrupt_total, world.quarantined(ONE)), (1, 1));
    assert!(node.get(&digest).await.is_err());
    node.put(b"precious".to_vec()).await.unwrap();
    assert_eq!(node.get(&digest).await.unwrap(), b"precious");
}

#[tokio::test(start_paused = true)]
async fn no_task_runs_after_stop() {
    let world = World::new(3);
    let node = world.node(ONE);
    begin_upkeep(&node, &world);
    world.faults().hung.extend([TWO, THREE]);
    let other = node.clone();
    let put = tokio::spawn(async move { other.put(b"result".to_vec()).await });
    until("peers were asked", || world.calls("piece") > 0).await;
    node.stop().await;
    assert!(put.await.unwrap().is_err());
    let calls = world.faults().calls.len();
    assert!(node.put(b"later".to_vec()).await.is_err());
    assert!(node.get(&BlobDigest::of(b"elsewhere")).await.is_err());
    assert_eq!(world.faults().calls.len(), calls);
}

#[test]
fn an_empty_state_references_no_blobs() {
    let kv = kedge_storage::memory::MemoryKv::new();
    assert_eq!(referenced_blobs(&kv).unwrap(), ReferencedBlobs::default());
}
