//! Helpers for nodes that connect over mTLS on loopback.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use kedge_cluster::status::ClusterStatus;
use kedge_cluster::{Handle, JoinOptions, PeerOptions};
use kedge_model::cluster::NodeRole;
use kedge_model::command::Command;
use kedge_peer::pki::JoinToken;

use crate::common::{bootstrap, propose};

pub(crate) fn free_address() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

pub(crate) fn peer_options(listen: SocketAddr) -> PeerOptions {
    PeerOptions {
        listen,
        advertise: String::new(),
        name: String::new(),
        seeds: Vec::new(),
        secret: None,
        replace_after: Duration::ZERO,
        cluster: None,
    }
}

/// Waits until the first node can admit others.
pub(crate) async fn found(first: &Handle) {
    first.wait_for(|metrics| metrics.is_leader).await.unwrap();
    first.wait_founded().await.unwrap();
    propose(first, bootstrap()).await.unwrap();
}

/// Prepares `dir` as a new voter of the cluster of `member`.
pub(crate) async fn join(member: &Handle, dir: &Path, listen: SocketAddr) {
    let secret = u128::from(listen.port()).to_le_bytes();
    let (hash, role) = (JoinToken::hash_of(&secret), NodeRole::Voter);
    let token = Command::CreateJoinToken { hash, role, replaces: None, valid_ms: 60_000 };
    propose(member, token).await.unwrap();
    let token = member.join_token_text(secret).unwrap();
    let options = JoinOptions {
        data_dir: dir.to_owned(),
        addresses: vec![member.peer_address().unwrap().to_string()],
        token: String::from_utf8(token.expose().to_vec()).unwrap(),
        name: String::new(),
        advertise: listen.to_string(),
        version: "1".to_owned(),
        disk_reserve_bytes: 0,
        is_key_new: false,
    };
    kedge_cluster::join(options).await.unwrap();
}

/// Waits for a condition on the status, which nodes exchange every second.
pub(crate) async fn until(node: &Handle, is_met: impl Fn(&ClusterStatus) -> bool) {
    let mut looks = tokio::time::interval(Duration::from_millis(20));
    let met = async {
        while !is_met(&node.cluster_status()) {
            looks.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), met).await.unwrap();
}
