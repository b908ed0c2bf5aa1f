//! Rotation of the CA that signs node certificates.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use kedge_artifact::time::DAY_MS;
use kedge_cluster::options::system_clock;
use kedge_cluster::status::ClusterStatus;
use kedge_cluster::{Engine, Handle, Options, Peering};
use kedge_state::authority;

use crate::common::{create, options, propose, start, stop};
use crate::loopback::{found, free_address, join, peer_options, until};

fn authorities_count(node: &Handle) -> usize {
    node.read(authority::authorities).unwrap().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_misses_a_rotation_or_crashes_after_it_is_not_locked_out() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let addresses = [(); 3].map(|()| free_address());
    // TLS checks certificates against the real time, so the test begins in the past.
    let offset_ms = Arc::new(AtomicI64::new(-16 * DAY_MS));
    let up = |index: usize| {
        let offset_ms = Arc::clone(&offset_ms);
        start(Options {
            peering: Peering::Listen(peer_options(addresses[index])),
            clock: Arc::new(move || system_clock()() + offset_ms.load(Ordering::Relaxed)),
            ..options(dirs[index].path(), Engine::Memory)
        })
    };
    let one = up(0).await;
    found(&one).await;
    for index in [1, 2] {
        join(&one, dirs[index].path(), addresses[index]).await;
    }
    let (two, three) = (up(1).await, up(2).await);
    let is_whole = |status: &ClusterStatus| status.voters_reachable_count == 3;
    until(&three, is_whole).await;
    // Every restart of the third node begins at this snapshot, which has only the first CA.
    three.snapshot_now().await.unwrap();
    stop(three).await;
    until(&one, |status| status.voters_reachable_count == 2).await;

    let waiting_for = one.rotate_authority().await.unwrap();
    assert_eq!(waiting_for, [one.cluster_status().nodes[2].name.clone()]);
    // The running nodes renew their certificates while the third is still down.
    offset_ms.store(0, Ordering::Relaxed);
    let renewed_ms = Some(system_clock()() + 20 * DAY_MS);
    let is_renewed = |status: &ClusterStatus| {
        status.nodes[..2].iter().all(|node| node.certificate_expires_ms > renewed_ms)
    };
    until(&one, is_renewed).await;
    assert_eq!(authorities_count(&one), 2);

    let three = up(2).await;
    until(&three, is_whole).await;
    until(&three, |_| authorities_count(&three) == 2).await;
    until(&three, |_| [&one, &two, &three].into_iter().all(|node| authorities_count(node) == 1))
        .await;

    stop(three).await;
    let three = up(2).await;
    until(&three, |status| is_whole(status) && status.leader.is_some()).await;
    propose(&three, create(0)).await.unwrap();
    for node in [three, two, one] {
        stop(node).await;
    }
}
