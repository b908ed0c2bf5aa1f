//! Calls, connections, ordering, limits and shutdown.

use futures::StreamExt;

use super::*;
use crate::limits::FRAME_BYTES_MAX;
use crate::rpc::wire::Bytes;

fn read(offset: u64, bytes_max: u32) -> Request {
    Request::BlobRead { digest: [0; 32], offset, bytes_max }
}

#[tokio::test]
async fn every_lane_carries_calls_both_ways() {
    let (one, two) = pair(&authority()).await;
    for lane in Lane::ALL {
        assert_eq!(one.ask(2, lane).await.unwrap(), Answer::ReadIndex(Some(1)));
        assert_eq!(two.ask(1, lane).await.unwrap(), Answer::ReadIndex(Some(2)));
        assert_eq!(one.ask(2, lane).await.unwrap(), Answer::ReadIndex(Some(1)));
        let calls = one.peers.calls(lane);
        assert_eq!((calls.calls.get(), calls.answered.get(), calls.connections.get()), (2, 2, 1));
        assert!(calls.sent_bytes.get() > 0 && calls.received_bytes.get() > 0);
        let served = two.listener.served().lanes.get(lane);
        assert_eq!((served.answered.get(), served.connections.get()), (2, 1));
        assert!(one.peers.is_connected(NodeId(2), lane));
    }
    assert_eq!(two.listener.connection_count(), 3);
    let refused = one
        .peers
        .call(NodeId(2), Lane::Work, Request::TransferLeadership { to: None }, TEST_TIMEOUT)
        .await;
    let Err(PeerError::Refused { node: NodeId(2), refusal: Refusal::Bad(_) }) = refused else {
        panic!("{refused:?}");
    };
}

#[tokio::test]
async fn large_messages_pass_and_too_large_ones_are_refused_alone() {
    let (one, _two) = pair(&authority()).await;
    let call = |request| one.peers.call(NodeId(2), Lane::Bulk, request, TEST_TIMEOUT);
    let piece = |bytes| Request::BlobPiece {
        digest: [0; 32],
        total_bytes: 0,
        offset: 1,
        bytes: Bytes(vec![1; bytes]),
    };
    let bytes = FRAME_BYTES_MAX - 100;
    assert_eq!(call(piece(bytes)).await.unwrap(), Answer::Offset(bytes as u64 + 1));
    let error = call(piece(FRAME_BYTES_MAX)).await.unwrap_err().to_string();
    assert!(error.contains("peer frame limit"), "{error}");
    let error = call(read(0, FRAME_BYTES_MAX as u32)).await.unwrap_err().to_string();
    assert!(error.contains("peer frame limit"), "{error}");
    assert!(call(Request::ReadIndex).await.is_ok());
    assert_eq!(one.peers.calls(Lane::Bulk).connections.get(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn votes_and_appends_are_begun_in_the_order_in_which_they_were_made() {
    let (one, two) = pair(&authority()).await;
    // The first calls wait for the connection.
    let calls = futures::stream::iter(0..500_u64)
        .map(|offset| one.peers.call(NodeId(2), Lane::Consensus, read(offset, 0), TEST_TIMEOUT))
        .buffered(8);
    let answers: Vec<_> = in_time(calls.collect()).await;
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    let begun = two.record.begun.lock().unwrap().clone();
    let overtaken = begun.windows(2).position(|pair| pair[0] > pair[1]);
    assert_eq!(overtaken, None, "{begun:?}");
    assert_eq!(distinct(&begun), 500);
}

#[tokio::test]
async fn more_calls_than_a_connection_takes_wait_their_turn() {
    let (one, two) = pair(&authority()).await;
    for lane in Lane::ALL {
        let calls =
            (0..600).map(|offset| one.peers.call(NodeId(2), lane, read(offset, 10), TEST_TIMEOUT));
        let answers = in_time(futures::future::join_all(calls)).await;
        assert!(answers.iter().all(Result::is_ok));
    }
    assert_eq!(distinct(&two.record.begun.lock().unwrap()), 600);
}

#[tokio::test]
async fn a_caller_timeout_cancels_the_request() {
    let (one, two) = pair(&authority()).await;
    one.ask(2, Lane::Work).await.unwrap();
    let never = Request::Propose { entry: Bytes::default() };
    let result = one.peers.call(NodeId(2), Lane::Work, never, Duration::from_millis(50)).await;
    assert!(matches!(result, Err(PeerError::NoAnswer { .. })), "{result:?}");
    in_time(two.record.given_up.notified()).await;
    // The connection is still usable.
    one.ask(2, Lane::Work).await.unwrap();
    assert_eq!(one.peers.calls(Lane::Work).connections.get(), 1);
    assert_eq!(one.peers.calls(Lane::Work).no_answer.get(), 1);
}

#[tokio::test]
async fn an_unreachable_peer_is_retried_with_backoff() {
    let one = TestNode::start(credentials(&authority(), 1)).await;
    assert!(unreachable(one.ask(2, Lane::Work).await).contains("no address"));
    // A port that was free a moment ago.
    let free = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    one.meet(3, &free.to_string());
    let reason = unreachable(one.ask(3, Lane::Work).await);
    assert!(reason.contains(&free.to_string()), "{reason}");
    let failures = || one.peers.calls(Lane::Work).connection_failures.get();
    let before = failures();
    let mut calls = 0;
    until("the peer is tried again", || {
        failures() > before || {
            calls += 1;
            let _ = futures::FutureExt::now_or_never(one.ask(3, Lane::Work));
            false
        }
    })
    .await;
    assert!(calls > 1, "every call tried to connect");
    assert!(one.peers.last_failure(NodeId(3), Lane::Work).is_some());
    one.peers.drop_peer(NodeId(3));
    assert!(one.peers.last_failure(NodeId(3), Lane::Work).is_none());
}

#[tokio::test]
async fn an_unreachable_peer_is_reported_with_its_own_address() {
    let (one, two) = pair(&authority()).await;
    one.book.set_seeds([two.address()]);
    let free = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    one.meet(3, &free.to_string());
    let reason = unreachable(one.ask(3, Lane::Work).await);
    assert!(reason.contains(&free.to_string()), "{reason}");
}

#[tokio::test]
async fn a_restart_at_another_address_is_found_in_the_book() {
    let authority = authority();
    let (one, two) = pair(&authority).await;
    let mut two = two;
    for lane in Lane::ALL {
        one.ask(2, lane).await.unwrap();
    }
    let old = two.address();
    let new = listener(&two.tls, &two.record, None).await;
    in_time(std::mem::replace(&mut two.listener, new).stop()).await;
    assert_ne!(old, two.address());
    assert!(unreachable(one.ask(2, Lane::Work).await).contains(&old));
    one.meet(2, &two.address());
    until_answered(&one, 2).await;
    // A seed alone also works.
    let three = TestNode::start(credentials(&authority, 3)).await;
    three.book.set_seeds([one.address(), two.address()]);
    three.ask(2, Lane::Work).await.unwrap();
    three.ask(1, Lane::Work).await.unwrap();
}

async fn until_answered(node: &TestNode, peer: u64) {
    let answered = async {
        while node.ask(peer, Lane::Work).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    in_time(answered).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_leaves_no_call_without_an_answer() {
    let (one, two) = pair(&authority()).await;
    let one = Arc::new(one);
    let callers: Vec<_> = (0..8)
        .map(|_| {
            let one = Arc::clone(&one);
            tokio::spawn(async move {
                let mut answered = 0;
                loop {
                    match one.ask(2, Lane::Work).await {
                        Ok(_) => answered += 1,
                        // Nothing was sent, so the request may be retried elsewhere.
                        Err(PeerError::Unreachable { .. }) => return answered,
                        Err(error) => panic!("after {answered} answers: {error}"),
                    }
                }
            })
        })
        .collect();
    let served = two.listener.served().lanes.get(Lane::Work);
    until("calls are under way", || served.answered.get() > 200).await;
    in_time(two.listener.stop()).await;
    for caller in callers {
        assert!(in_time(caller).await.unwrap() > 0);
    }
}

#[tokio::test]
async fn a_removed_node_is_refused_and_disconnected() {
    let (one, two) = pair(&authority()).await;
    for lane in Lane::ALL {
        one.ask(2, lane).await.unwrap();
    }
    assert_eq!(two.listener.connection_count(), 3);
    two.record.members.lock().unwrap().remove(&NodeId(1));
    let result = one.ask(2, Lane::Work).await;
    let not_member = Err(PeerError::Refused { node: NodeId(2), refusal: Refusal::NotMember });
    assert_eq!(result, not_member);
    let closed = until("connections are closed", || two.listener.connection_count() == 0);
    timeout(Duration::from_secs(5), closed).await.expect("within five seconds");
    until("the other side knows", || !one.peers.is_connected(NodeId(2), Lane::Work)).await;
    // The removed node cannot reconnect.
    assert_eq!(one.ask(2, Lane::Bulk).await, not_member);
    assert_eq!(two.listener.connection_count(), 0);
    // The removed node still considers itself a member and can be called.
    assert!(two.ask(1, Lane::Work).await.is_ok());
}

#[tokio::test]
async fn a_dropped_peer_is_disconnected_until_the_next_call() {
    let (one, two) = pair(&authority()).await;
    one.ask(2, Lane::Work).await.unwrap();
    one.peers.drop_peer(NodeId(2));
    until("it is disconnected", || two.listener.connection_count() == 0).await;
    one.ask(2, Lane::Work).await.unwrap();
    one.peers.close();
    until("it is disconnected", || two.listener.connection_count() == 0).await;
}

#[tokio::test]
async fn a_copy_of_a_node_is_refused_by_the_original() {
    let authority = authority();
    let (_one, two) = pair(&authority).await;
    let copy = TlsState::new(credentials(&authority, 2)).unwrap();
    let elsewhere = Book::in_memory(NodeId(9));
    elsewhere.merge(
        NodeId(2),
        &[Place { node: NodeId(2), address: two.address(), serial: 1 }],
        now_ms(),
    );
    let copy = Peers::new(copy, elsewhere);
    let result = copy.call(NodeId(2), Lane::Work, Request::ReadIndex, TEST_TIMEOUT).await;
    unreachable(result);
    assert_eq!(two.listener.served().connections_refused.get(), 1);
}

#[tokio::test]
async fn a_connection_on_which_nothing_comes_back_is_given_up() {
    let (one, two) = pair(&authority()).await;
    one.ask(2, Lane::Work).await.unwrap();
    let never = Request::Propose { entry: Bytes::default() };
    let patience = Duration::from_millis(crate::limits::CONNECTION_SILENT_MS + 100);
    let result = one.peers.call(NodeId(2), Lane::Work, never, patience).await;
    assert!(matches!(result, Err(PeerError::NoAnswer { .. })), "{result:?}");
    until("it is closed", || two.listener.connection_count() == 0).await;
    one.ask(2, Lane::Work).await.unwrap();
    assert_eq!(one.peers.calls(Lane::Work).connections.get(), 2);
}

#[tokio::test]
async fn of_many_connections_of_one_peer_the_oldest_go() {
    let authority = authority();
    let (one, two) = pair(&authority).await;
    let connections: Vec<_> = (0..crate::limits::CONNECTIONS_PER_LANE_MAX + 2)
        .map(|_| Peers::new(Arc::clone(&one.tls), Arc::clone(&one.book)))
        .collect();
    for peers in &connections {
        peers.call(NodeId(2), Lane::Work, Request::ReadIndex, TEST_TIMEOUT).await.unwrap();
    }
    let open = || connections.iter().filter(|c| c.is_connected(NodeId(2), Lane::Work)).count();
    until("the oldest are closed", || open() == crate::limits::CONNECTIONS_PER_LANE_MAX).await;
    assert!(!connections[0].is_connected(NodeId(2), Lane::Work));
    assert_eq!(two.listener.connection_count(), crate::limits::CONNECTIONS_PER_LANE_MAX);
}
