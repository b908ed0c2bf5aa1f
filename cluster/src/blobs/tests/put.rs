//! Storing blobs: enough replicas must exist before a blob is referenced.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_storage::blobs::{BlobDigest, BlobError};
use tokio::time::Instant;

use super::world::{World, content, until};
use crate::blobs::Members;
use crate::blobs::limits::HEDGE_AFTER;
use crate::errors::PutBlobError;
use crate::limits::PIECE_BYTES_MAX;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

#[tokio::test(start_paused = true)]
async fn a_single_node_sends_no_requests() {
    let world = World::new(1);
    let digest = world.node(ONE).put(b"alone".to_vec()).await.unwrap();
    assert_eq!(world.node(ONE).get(&digest).await.unwrap(), b"alone");
    assert!(world.faults().calls.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_blob_of_several_pieces_comes_to_all_three() {
    let world = World::new(3);
    for (seed, length) in [(1, 0), (2, 7), (3, PIECE_BYTES_MAX), (4, 2 * PIECE_BYTES_MAX + 3)] {
        let bytes = content(seed, length);
        let digest = world.node(TWO).put(bytes.clone()).await.unwrap();
        assert!(world.holders(&digest).len() >= 2, "a majority has it at once");
        until("all have it", || world.holders(&digest).len() == 3).await;
        assert_eq!(world.node(THREE).local().get(&digest).unwrap(), bytes);
    }
    let node = world.node(ONE);
    until("all is counted", || node.status().received_total == 4).await;
    until("nothing is half done", || node.status().uploads_count == 0).await;
    assert_eq!(world.calls("piece"), 2 * (1 + 1 + 1 + 3));
}

#[tokio::test(start_paused = true)]
async fn what_was_written_to_a_file_is_sent_too() {
    let world = World::new(3);
    let bytes = content(9, PIECE_BYTES_MAX + 1);
    let mut writer = world.node(ONE).local().writer().unwrap();
    writer.write_all(&bytes).unwrap();
    let digest = world.node(ONE).store(writer).await.unwrap();
    until("all have it", || world.holders(&digest).len() == 3).await;
    assert_eq!(world.node(TWO).local().get(&digest).unwrap(), bytes);
}

#[tokio::test(start_paused = true)]
async fn one_dead_peer_of_three_is_not_missed() {
    let world = World::new(3);
    world.faults().dead.insert(THREE);
    let digest = world.node(ONE).put(b"result".to_vec()).await.unwrap();
    assert_eq!(world.holders(&digest), [ONE, TWO]);
}

#[tokio::test(start_paused = true)]
async fn one_hung_peer_of_three_costs_nothing() {
    let world = World::new(3);
    world.faults().hung.insert(TWO);
    let began = Instant::now();
    let digest = world.node(ONE).put(b"result".to_vec()).await.unwrap();
    assert!(began.elapsed() < HEDGE_AFTER);
    assert_eq!(world.holders(&digest), [ONE, THREE]);
}

#[tokio::test(start_paused = true)]
async fn a_put_fails_without_a_quorum() {
    let world = World::new(3);
    world.faults().dead.extend([TWO, THREE]);
    let error = world.node(ONE).put(b"result".to_vec()).await.unwrap_err();
    assert!(matches!(error, PutBlobError::NoQuorum { copies: 1, needed: 2 }), "{error}");
    assert_eq!(world.node(ONE).status().unplaced_total, 1);
    // The blob is unreferenced, so it is garbage collected.
    let digest = BlobDigest::of(b"result");
    world.age(ONE, &digest);
    let hour = Duration::from_secs(3_600);
    let collected = world.node(ONE).collect_unreferenced(&world.references(), hour).await;
    assert_eq!(collected.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn peers_that_come_back_in_time_are_tried_again() {
    let world = World::new(3);
    world.faults().overloads = 5;
    let digest = world.node(ONE).put(b"result".to_vec()).await.unwrap();
    until("both have it", || world.holders(&digest).len() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_response_does_not_resend_the_blob() {
    let world = World::new(3);
    world.faults().lost_answers = 2;
    let digest = world.node(ONE).put(content(1, PIECE_BYTES_MAX + 1)).await.unwrap();
    assert!(world.holders(&digest).len() >= 2);
}

#[tokio::test(start_paused = true)]
async fn of_five_nodes_the_right_three_keep_a_blob() {
    let world = World::new(5);
    for seed in 0..8 {
        let digest = world.node(ONE).put(content(seed, 100)).await.unwrap();
        let mut wanted = world.placed(&digest);
        if !wanted.contains(&ONE) {
            // The originating node retains the blob for a while.
            wanted.push(ONE);
        }
        wanted.sort_unstable();
        until("the placed ones have it", || world.holders(&digest) == wanted).await;
    }
}

#[tokio::test(start_paused = true)]
async fn when_placed_nodes_are_gone_others_step_in() {
    let world = World::new(5);
    let bytes = content(1, 100);
    let digest = BlobDigest::of(&bytes);
    let placed = world.placed(&digest);
    let me = placed[0];
    for is_hung in [false, true] {
        {
            let mut faults = world.faults();
            let gone = [placed[1], placed[2]];
            faults.dead = gone.into_iter().filter(|_| !is_hung).collect();
            faults.hung = gone.into_iter().filter(|_| is_hung).collect();
        }
        world.node(me).put(bytes.clone()).await.unwrap();
        let holders = world.holders(&digest);
        assert_eq!(holders.len(), 3, "{holders:?}");
        assert!(!holders.contains(&placed[1]) && !holders.contains(&placed[2]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_keeps_nothing_does_not_count_itself() {
    let world = World::new(4);
    let members = Members { keepers: vec![ONE, TWO, THREE], voters: vec![ONE, TWO, THREE] };
    for node in &world.nodes {
        world.node(*node).set_members(members.clone());
    }
    let worker = NodeId(4);
    world.faults().dead.extend([TWO, THREE]);
    let error = world.node(worker).put(b"result".to_vec()).await.unwrap_err();
    assert!(matches!(error, PutBlobError::NoQuorum { copies: 1, needed: 2 }), "{error}");
    world.faults().dead.remove(&TWO);
    world.node(worker).put(b"result".to_vec()).await.unwrap();
    assert_eq!(world.holders(&BlobDigest::of(b"result")), [ONE, TWO, worker]);
}

#[tokio::test(start_paused = true)]
async fn storing_waits_for_the_membership() {
    let world = World::new(3);
    world.start(ONE);
    let node = world.node(ONE);
    let error = node.put(b"early".to_vec()).await.unwrap_err();
    assert!(matches!(error, PutBlobError::NoQuorum { .. }), "{error}");
    let members = world.members();
    let later = async {
        tokio::task::yield_now().await;
        node.set_members(members);
    };
    let (put, ()) = tokio::join!(node.put(b"in time".to_vec()), later);
    assert!(world.holders(&put.unwrap()).len() >= 2);
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_gives_up_does_not_stop_the_copies() {
    let world = World::new(3);
    let node = world.node(ONE);
    world.faults().overloads = 4;
    let put = tokio::spawn(async move { node.put(b"result".to_vec()).await });
    until("peers were asked", || world.calls("piece") >= 2).await;
    put.abort();
    let digest = BlobDigest::of(b"result");
    until("a majority has it", || world.holders(&digest).len() >= 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_here_or_there_is_named() {
    let world = World::new(3);
    let is_low = Arc::new(AtomicBool::new(true));
    let seen = Arc::clone(&is_low);
    world.node(TWO).local().keep_reserve(move || seen.load(Ordering::Relaxed));
    let error = world.node(TWO).put(b"result".to_vec()).await.unwrap_err();
    assert!(matches!(error, PutBlobError::Local(BlobError::DiskFull { .. })), "{error}");
    assert!(world.node(TWO).status().is_disk_low);
    // The other two continue without that node.
    let digest = world.node(ONE).put(b"result".to_vec()).await.unwrap();
    assert_eq!(world.holders(&digest), [ONE, THREE]);
    let large = world.node(ONE).put(content(1, PIECE_BYTES_MAX + 1)).await.unwrap();
    assert_eq!(world.holders(&large), [ONE, THREE]);
    // Reads still work and write nothing.
    assert_eq!(world.node(TWO).get(&digest).await.unwrap(), b"result");
    assert_eq!(world.holders(&digest), [ONE, THREE]);
    is_low.store(false, Ordering::Relaxed);
    let again = world.node(ONE).put(b"after".to_vec()).await.unwrap();
    until("all have it", || world.holders(&again).len() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn storing_again_refreshes_every_replica() {
    let world = World::new(3);
    let digest = world.node(ONE).put(b"result".to_vec()).await.unwrap();
    until("all have it", || world.holders(&digest).len() == 3).await;
    world.nodes.iter().for_each(|node| world.age(*node, &digest));
    world.node(ONE).put(b"result".to_vec()).await.unwrap();
    let hour = Duration::from_secs(3_600);
    let is_old = |node: &NodeId| world.node(*node).local().is_older(&digest, hour).unwrap();
    until("all are young", || !world.nodes.iter().any(is_old)).await;
}
