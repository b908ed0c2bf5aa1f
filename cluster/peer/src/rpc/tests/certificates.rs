//! Peer authentication and rotation.

use std::sync::atomic::{AtomicBool, Ordering};

use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, ServerName};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::*;
use crate::pki::names;

/// Calls node 2, which is at `server`, with these credentials.
async fn call(server: &TestNode, client: Credentials) -> Result<Answer, PeerError> {
    let book = Book::in_memory(client.node());
    let place = Place { node: NodeId(2), address: server.address(), serial: 1 };
    book.merge(NodeId(2), &[place], now_ms());
    let peers = Peers::new(TlsState::new(client).unwrap(), book);
    in_time(peers.call(NodeId(2), Lane::Work, Request::ReadIndex, TEST_TIMEOUT)).await
}

/// `server` must refuse `client`.
async fn check_refused(server: &TestNode, client: Credentials) {
    let refused = server.listener.served().connections_refused.get();
    let reason = unreachable(call(server, client).await);
    assert!(!reason.is_empty());
    until("it is refused", || server.listener.served().connections_refused.get() > refused).await;
    assert_eq!(server.listener.connection_count(), 0);
}

#[tokio::test]
async fn only_the_clusters_certificates_are_accepted() {
    let ours = authority();
    let server = TestNode::start(credentials(&ours, 2)).await;
    assert!(call(&server, credentials(&ours, 1)).await.is_ok());
    until("it is closed", || server.listener.connection_count() == 0).await;

    // The client trusts the server, but its own certificate comes from another CA.
    let other = authority();
    let client = credentials(&other, 1).trusting([ours.certificate().to_vec()]).unwrap();
    check_refused(&server, client).await;
    // A client that trusts only another CA rejects the server.
    unreachable(call(&server, credentials(&other, 1)).await);
    // A node of another cluster, with its own CA, mistakes this server for one of its peers.
    let elsewhere = ClusterId([1; 16]);
    let foreign = Authority::generate(elsewhere, now_ms()).unwrap();
    let client = credentials_of(&foreign, elsewhere, 1);
    let client = client.trusting([ours.certificate().to_vec()]).unwrap();
    assert_eq!(*server.record.strangers.lock().unwrap(), [], "ours know whom they look for");
    unreachable(call(&server, client).await);
    assert_eq!(*server.record.strangers.lock().unwrap(), [(NodeId(2), elsewhere)]);
    assert_eq!(server.listener.connection_count(), 0);
}

#[tokio::test]
async fn an_authority_can_name_nodes_of_its_cluster_only() {
    let ours = authority();
    let elsewhere = ClusterId([1; 16]);
    // The server trusts another cluster's CA by mistake; that cluster's nodes are still rejected.
    let foreign = Authority::generate(elsewhere, now_ms()).unwrap();
    let trusting = credentials(&ours, 2).trusting([foreign.certificate().to_vec()]).unwrap();
    let server = TestNode::start(trusting).await;
    let connected = raw(&server, Some(&credentials_of(&foreign, elsewhere, 1)), &ours, LANE).await;
    check_silent(connected).await;
    // That CA cannot issue certificates for this cluster either.
    let identity = Identity { cluster: CLUSTER, node: NodeId(1) };
    let key = NodeKeyPair::generate().unwrap();
    let issued =
        Credentials::issue(identity, key, &foreign, [ours.certificate().to_vec()], now_ms());
    check_refused(&server, issued.unwrap()).await;
}

#[tokio::test]
async fn certificates_count_only_in_their_time() {
    let ours = authority();
    let server = TestNode::start(credentials(&ours, 2)).await;
    let now = now_ms();
    let expired = Validity { not_before_ms: now - 50 * HOUR_MS, not_after_ms: now - HOUR_MS };
    let early = Validity { not_before_ms: now + HOUR_MS, not_after_ms: now + 50 * HOUR_MS };
    for validity in [expired, early] {
        check_refused(&server, credentials_for(&ours, 1, validity)).await;
        // As a server.
        let bad = TestNode::start(credentials_for(&ours, 2, validity)).await;
        let reason = unreachable(call(&bad, credentials(&ours, 1)).await);
        assert!(reason.contains("certificate"), "{reason}");
    }
}

#[tokio::test]
async fn a_node_cannot_stand_in_for_another() {
    let ours = authority();
    let (one, two) = pair(&ours).await;
    // Node 1's address book lists node 3 at node 2's address.
    one.meet(3, &two.address());
    let reason = unreachable(one.ask(3, Lane::Work).await);
    assert!(reason.contains("certificate"), "{reason}");
    assert_eq!(two.listener.connection_count(), 0);
    assert!(one.ask(2, Lane::Work).await.is_ok());
}

const LANE: &[u8] = b"kedge-work/1";

/// Opens a raw TLS connection.
async fn raw(
    server: &TestNode,
    client: Option<&Credentials>,
    trusted: &Authority,
    protocol: &[u8],
) -> std::io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from(trusted.certificate())).unwrap();
    let builder = rustls::ClientConfig::builder_with_provider(crate::rpc::tls::provider())
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .unwrap()
        .with_root_certificates(roots);
    let mut config = match client {
        None => builder.with_no_client_auth(),
        Some(client) => {
            let key = rustls_pki_types::PrivatePkcs8KeyDer::from(client.key().to_der().to_vec());
            let chain = vec![CertificateDer::from(client.certificate().to_vec())];
            builder.with_client_auth_cert(chain, key.into()).unwrap()
        }
    };
    config.alpn_protocols = if protocol.is_empty() { Vec::new() } else { vec![protocol.to_vec()] };
    let tcp = TcpStream::connect(server.listener.address()).await.unwrap();
    let name = ServerName::try_from(names::of_node(NodeId(2), CLUSTER)).unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, tcp).await
}

/// Asserts that the connection closes without sending a byte.
async fn check_silent(connected: std::io::Result<tokio_rustls::client::TlsStream<TcpStream>>) {
    let Ok(mut stream) = connected else { return };
    let mut bytes = Vec::new();
    let _ = in_time(stream.read_to_end(&mut bytes)).await;
    assert_eq!(bytes, b"");
}

#[tokio::test]
async fn nothing_is_sent_without_a_certificate_or_protocol() {
    let ours = authority();
    let server = TestNode::start(credentials(&ours, 2)).await;
    let client = credentials(&ours, 1);
    for protocol in [LANE, b"kedge-bulk/1", b"kedge-join/1", b"kedge-work/9", b"h2", b""] {
        check_silent(raw(&server, None, &ours, protocol).await).await;
    }
    for protocol in [&b"kedge-join/1"[..], b"kedge-work/9", b"h2", b""] {
        check_silent(raw(&server, Some(&client), &ours, protocol).await).await;
    }
    assert_eq!(server.listener.served().connections_refused.get(), 10);
    // Plain text and an incomplete TLS hello.
    for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[22, 3, 1, 255, 255, 1], &[0; 100]] {
        let mut tcp = TcpStream::connect(server.listener.address()).await.unwrap();
        tokio::io::AsyncWriteExt::write_all(&mut tcp, bytes).await.unwrap();
        tokio::io::AsyncWriteExt::shutdown(&mut tcp).await.unwrap();
        let mut answer = Vec::new();
        let _ = in_time(tcp.read_to_end(&mut answer)).await;
        assert!(answer.len() < 20, "{answer:?}");
    }
    until("they are refused", || server.listener.served().connections_refused.get() == 13).await;
    // A valid raw connection receives a greeting.
    let mut good = raw(&server, Some(&client), &ours, LANE).await.unwrap();
    assert!(in_time(good.read_u32()).await.unwrap() > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_and_authorities_are_exchanged_under_load() {
    let first = authority();
    let (one, two) = pair(&first).await;
    let (one, two) = (Arc::new(one), Arc::new(two));
    let is_over = Arc::new(AtomicBool::new(false));
    let mut callers = Vec::new();
    for (node, peer) in [(&one, 2), (&two, 1)] {
        for lane in Lane::ALL {
            let (node, is_over) = (Arc::clone(node), Arc::clone(&is_over));
            callers.push(tokio::spawn(async move {
                let mut answered = 0_u64;
                while !is_over.load(Ordering::Relaxed) {
                    node.ask(peer, lane).await.unwrap();
                    answered += 1;
                }
                answered
            }));
        }
    }
    let second = authority();
    let both = || [first.certificate().to_vec(), second.certificate().to_vec()];
    // Trust both CAs, switch the nodes one at a time, then retire the first CA.
    step(&one, &two, |old| old.trusting(both()).unwrap()).await;
    step(&one, &two, |old| old.renew(&first, both(), now_ms()).unwrap()).await;
    step(&one, &two, |old| old.renew(&second, both(), now_ms()).unwrap()).await;
    step(&one, &two, |old| old.trusting([]).unwrap()).await;
    is_over.store(true, Ordering::Relaxed);
    for caller in callers {
        assert!(in_time(caller).await.unwrap() > 0);
    }
    // Only the second CA remains trusted.
    assert_eq!(one.tls.credentials().trust(), [second.certificate().to_vec()]);
    let refused =
        one.peers.calls(Lane::Work).no_answer.get() + one.peers.calls(Lane::Work).unreachable.get();
    assert_eq!(refused, 0);
}

/// Replaces both nodes' credentials and waits until every lane uses them.
async fn step(one: &TestNode, two: &TestNode, change: impl Fn(&Credentials) -> Credentials) {
    for node in [one, two] {
        let made = Lane::ALL.map(|lane| node.peers.calls(lane).connections.get());
        node.tls.replace(change(&node.tls.credentials())).unwrap();
        for (lane, made) in Lane::ALL.into_iter().zip(made) {
            let connections = || node.peers.calls(lane).connections.get();
            until("a new connection is made", || connections() > made).await;
        }
    }
}
