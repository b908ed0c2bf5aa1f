//! Joining: the token determines which server receives the secret.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::limits::JOIN_FAILURES_MAX;
use crate::pki::JoinToken;
use crate::rpc::join::{JoinAnswer, JoinError, JoinRefusal, JoinRequest, identity_at, join};
use crate::rpc::wire::{Bytes, IssuedCredentials};

/// Admits any node with the secret as node 7.
struct JoinService {
    authority: Authority,
    hash: [u8; 32],
    asked: AtomicU32,
}

impl ServeJoin for JoinService {
    fn admit(
        &self,
        _from: SocketAddr,
        request: JoinRequest,
    ) -> Boxed<'_, Result<JoinAnswer, JoinRefusal>> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move {
            if JoinToken::hash_of(&request.secret.0) != self.hash {
                return Err(JoinRefusal::UnknownToken);
            }
            let node = NodeId(7);
            let signed = self.authority.sign(&request.request.0, node, CLUSTER, now_ms());
            let certificate = signed.map_err(|error| JoinRefusal::Bad(error.to_string()))?;
            let authority = Bytes(self.authority.certificate().to_vec());
            let issued = IssuedCredentials {
                node,
                certificate: Bytes(certificate),
                authority,
                trust: Vec::new(),
                book: vec![Place { node: NodeId(1), address: request.address, serial: 1 }],
            };
            let sealed_cluster_key = Bytes(b"sealed".to_vec());
            Ok(JoinAnswer { cluster: CLUSTER.0, issued, sealed_cluster_key })
        })
    }
}

async fn server() -> (TestNode, JoinToken, Arc<JoinService>) {
    let authority = authority();
    let token = JoinToken::generate(CLUSTER, authority.digest()).unwrap();
    let own = credentials(&authority, 1);
    let service = Arc::new(JoinService { authority, hash: token.hash(), asked: AtomicU32::new(0) });
    let node = TestNode::start_with(own, Some(Arc::clone(&service) as Arc<dyn ServeJoin>)).await;
    (node, token, service)
}

fn request(token: &JoinToken, key: &NodeKeyPair) -> JoinRequest {
    JoinRequest::new(token, key.request().unwrap(), "seven", "10.0.0.7:8229")
}

#[tokio::test]
async fn a_token_lets_a_node_in() {
    let (server, token, _) = server().await;
    let key = NodeKeyPair::generate().unwrap();
    let answer = in_time(join(&server.address(), &token, &request(&token, &key))).await.unwrap();
    assert_eq!(answer.sealed_cluster_key, Bytes(b"sealed".to_vec()));
    assert_eq!(answer.issued.book[0].address, "10.0.0.7:8229");
    // The issued credentials authenticate the new node as node 7.
    let identity = Identity { cluster: ClusterId(answer.cluster), node: answer.issued.node };
    let (certificate, authority) = (answer.issued.certificate.0, answer.issued.authority.0);
    let credentials = Credentials::new(identity, key, certificate, authority, []).unwrap();
    let seven = TestNode::start(credentials).await;
    seven.meet(1, &server.address());
    assert_eq!(seven.ask(1, Lane::Work).await.unwrap(), Answer::ReadIndex(Some(7)));
    assert_eq!(server.listener.served().joins.get(), 1);
    assert_eq!(server.listener.served().joins_refused.get(), 0);
}

#[tokio::test]
async fn a_nodes_identity_is_public() {
    let (server, _, service) = server().await;
    assert_eq!(
        in_time(identity_at(&server.address())).await.map(|found| found.cluster),
        Some(CLUSTER)
    );
    assert_eq!(service.asked.load(Ordering::Relaxed), 0);
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    assert_eq!(in_time(identity_at(&closed.to_string())).await, None);
}

#[tokio::test]
async fn the_secret_goes_to_the_tokens_cluster_only() {
    let (server, token, service) = server().await;
    let key = NodeKeyPair::generate().unwrap();
    let secret = *token.secret();
    let wrong_pin = JoinToken::new(CLUSTER, [1; 32], secret);
    let wrong_cluster = JoinToken::new(ClusterId([1; 16]), token.authority, secret);
    let other = authority();
    let other_authority = JoinToken::new(CLUSTER, other.digest(), secret);
    for wrong in [wrong_pin, wrong_cluster, other_authority] {
        let error = in_time(join(&server.address(), &wrong, &request(&wrong, &key))).await;
        assert!(matches!(error, Err(JoinError::OtherCluster { .. })), "{error:?}");
    }
    assert_eq!(service.asked.load(Ordering::Relaxed), 0);
    assert_eq!(server.listener.served().joins.get(), 0);
    // An impostor presents the right CA with its own certificate.
    let impostor =
        credentials(&other, 1).trusting([service.authority.certificate().to_vec()]).unwrap();
    let impostor = TestNode::start_with(impostor, Some(Arc::clone(&service) as _)).await;
    let error = in_time(join(&impostor.address(), &token, &request(&token, &key))).await;
    assert!(matches!(error, Err(JoinError::OtherCluster { .. })), "{error:?}");
    assert_eq!(service.asked.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn guesses_get_nowhere() {
    let (server, token, service) = server().await;
    let key = NodeKeyPair::generate().unwrap();
    let mut refusals = Vec::new();
    for _ in 0..JOIN_FAILURES_MAX + 3 {
        let guess = JoinToken::generate(CLUSTER, token.authority).unwrap();
        match in_time(join(&server.address(), &guess, &request(&guess, &key))).await {
            Err(JoinError::Refused { refusal, .. }) => refusals.push(refusal),
            other => panic!("{other:?}"),
        }
    }
    let unknown = refusals.iter().filter(|&refusal| *refusal == JoinRefusal::UnknownToken).count();
    assert_eq!(unknown, JOIN_FAILURES_MAX as usize);
    assert_eq!(refusals.last(), Some(&JoinRefusal::TooManyAttempts));
    assert_eq!(service.asked.load(Ordering::Relaxed), JOIN_FAILURES_MAX);
    assert_eq!(server.listener.served().joins_refused.get(), u64::from(JOIN_FAILURES_MAX) + 3);
}

#[tokio::test]
async fn bad_requests_are_rejected_before_admission() {
    let (server, token, service) = server().await;
    let key = NodeKeyPair::generate().unwrap();
    let good = request(&token, &key);
    let bad = [
        JoinRequest { name: String::new(), ..good.clone() },
        JoinRequest { name: "x".repeat(100), ..good.clone() },
        JoinRequest { address: "here".to_owned(), ..good.clone() },
        JoinRequest { address: format!("{}:1", "x".repeat(400)), ..good.clone() },
        JoinRequest { version: "x".repeat(100), ..good.clone() },
        JoinRequest { request: Bytes(vec![0; 100_000]), ..good.clone() },
    ];
    for request in bad {
        let error = in_time(join(&server.address(), &token, &request)).await.unwrap_err();
        let is_bad = matches!(error, JoinError::Refused { refusal: JoinRefusal::Bad(_), .. });
        assert!(is_bad, "{error}");
    }
    let old = JoinRequest { protocol: 0, ..good.clone() };
    let error = in_time(join(&server.address(), &token, &old)).await.unwrap_err();
    assert!(error.to_string().contains("protocol 0"), "{error}");
    assert_eq!(service.asked.load(Ordering::Relaxed), 0);
    // A request over the frame limit is not sent.
    let huge = JoinRequest { request: Bytes(vec![0; 1 << 20]), ..good };
    let error = in_time(join(&server.address(), &token, &huge)).await.unwrap_err();
    assert!(error.to_string().contains("join frame limit"), "{error}");
    let shown = format!("{:?}", request(&token, &key));
    assert!(shown.contains("[secret]"), "{shown}");
}

#[tokio::test]
async fn joining_fails_without_a_join_service() {
    let token = JoinToken::generate(CLUSTER, [0; 32]).unwrap();
    let key = NodeKeyPair::generate().unwrap();
    let free = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let error = in_time(join(&free.to_string(), &token, &request(&token, &key))).await.unwrap_err();
    assert!(matches!(error, JoinError::Unreachable { .. }), "{error}");
    // A node that accepts no joins sends nothing to a client without a certificate.
    let authority = authority();
    let closed = TestNode::start(credentials(&authority, 1)).await;
    let token = JoinToken::generate(CLUSTER, authority.digest()).unwrap();
    let error = in_time(join(&closed.address(), &token, &request(&token, &key))).await.unwrap_err();
    assert!(matches!(error, JoinError::Unreachable { .. }), "{error}");
}
