//! Admits nodes and issues their certificates.
//!
//! Every node has the cluster key, so every node can decrypt the CA key in the rows and sign
//! certificates. A new node can join through any member, and each node renews its own certificate.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kedge_model::cluster::{Node, NodeState};
use kedge_model::command::{AdmitNode, Command, ReadmitNode, Response};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::{Caller, NodeId};
use kedge_peer::pki::keys::public_key_of_request;
use kedge_peer::pki::{Authority, CredentialsError, JoinToken, PkiError};
use kedge_peer::rpc::Boxed;
use kedge_peer::rpc::join::{JoinAnswer, JoinRefusal, JoinRequest, ServeJoin};
use kedge_peer::rpc::tls::TlsError;
use kedge_peer::rpc::wire::{Answer, Bytes, IssuedCredentials, Place, Refusal};
use kedge_storage::secrets::{Secret, SecretError};
use thiserror::Error;

use super::upgrade::advertised_level;
use crate::errors::ProposeError;
use crate::handle::Handle;
use crate::inner::Inner;

/// Timeout for a new cluster to write its first CA.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(30);

/// A failure to issue or renew certificates.
#[derive(Debug, Error)]
pub enum AdmissionError {
    /// This node has no peer connections, or no certificate yet.
    #[error("this node is not part of a multi-node cluster")]
    NoPeers,
    #[error("the cluster has no certificate authority yet")]
    NoAuthority,
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The state cannot be read, or a task failed.
    #[error("{0}")]
    Failed(String),
}

pub(super) fn failed(error: impl std::fmt::Display) -> AdmissionError {
    AdmissionError::Failed(error.to_string())
}

impl Inner {
    pub(crate) fn book_nodes(&self) -> Vec<NodeId> {
        self.book_places().into_iter().map(|place| place.node).collect()
    }

    /// Returns the addresses to share with peers.
    pub(crate) fn book_places(&self) -> Vec<Place> {
        self.peered.as_ref().map(|peered| peered.book.places()).unwrap_or_default()
    }

    /// Returns a node's last known address.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        self.book_places().into_iter().find(|place| place.node == node).map(|place| place.address)
    }

    /// Merges addresses received from a peer.
    pub(crate) fn merge_book(&self, from: NodeId, places: &[Place]) {
        let Some(peered) = &self.peered else { return };
        if peered.book.merge(from, places, (self.clock)()) {
            peered.book.save_soon();
        }
    }

    /// Adds addresses from the rows, the only source for nodes that have never made contact.
    /// Disconnects removed nodes and drops their addresses.
    pub(crate) fn follow_rows(&self) {
        let Some(peered) = &self.peered else { return };
        let rows = self.roster.rows();
        let wanted = rows.nodes.values().filter(|node| node.state != NodeState::Removed);
        // Use serial 0, so that an address that a node reports itself replaces the address in its
        // row.
        let place = |node: &Node| Place { node: node.id, address: node.address.clone(), serial: 0 };
        let places: Vec<Place> = wanted
            .filter(|node| node.id != self.identity.node && self.address_of(node.id).is_none())
            .map(place)
            .collect();
        if !places.is_empty() {
            self.merge_book(self.identity.node, &places);
        }
        let removed = rows.nodes.values().filter(|node| !self.is_authorized_peer(node.id));
        for node in removed {
            if let Some(peers) = peered.transport.peers() {
                peers.drop_peer(node.id);
            }
        }
        if peered.book.retain(|node| self.is_authorized_peer(node)) {
            peered.book.save_soon();
        }
    }

    /// Returns the CA that signs for joining nodes, and all trusted CAs. The signer is the CA of
    /// this node's own certificate, because during a rotation other nodes may not trust the newest
    /// CA yet.
    fn signer(&self) -> Result<(Authority, Vec<Bytes>), AdmissionError> {
        let peered = self.peered.as_ref().ok_or(AdmissionError::NoPeers)?;
        let rows = self.storage.state.read(kedge_state::authority::authorities).map_err(failed)?;
        let own = self.certificate_state().authority;
        let signer = rows.iter().find(|row| row.digest == own).or(rows.first());
        let signer = signer.ok_or(AdmissionError::NoAuthority)?;
        let trust = rows.iter().map(|row| Bytes(row.certificate.clone())).collect();
        Ok((self.open_authority(peered, signer)?, trust))
    }

    /// Builds the join token for a secret. The cluster must already have the secret's hash.
    pub(super) fn join_token(&self, secret: [u8; 16]) -> Result<JoinToken, AdmissionError> {
        let (authority, _) = self.signer()?;
        Ok(JoinToken::new(self.identity.cluster, authority.digest(), secret))
    }

    fn issue(&self, node: NodeId, request: &[u8]) -> Result<IssuedCredentials, AdmissionError> {
        let (authority, trust) = self.signer()?;
        let now_ms = (self.clock)();
        let certificate = authority.sign(request, node, self.identity.cluster, now_ms)?;
        Ok(IssuedCredentials {
            node,
            certificate: Bytes(certificate),
            authority: Bytes(authority.certificate().to_vec()),
            trust,
            book: self.book_places(),
        })
    }

    /// Issues a new ID to a node that lost its log, replacing its old ID.
    pub(crate) async fn serve_rejoin(
        &self,
        from: NodeId,
        request: &[u8],
    ) -> Result<Answer, Refusal> {
        let bad = |error: PkiError| Refusal::Bad(error.to_string());
        let public_key = public_key_of_request(request).map_err(bad)?;
        let command = Command::ReadmitNode(Box::new(ReadmitNode { old: from, public_key }));
        let refused = |error: ProposeError| Refusal::Failed(error.to_string());
        let Response::Node(row) =
            self.propose(Caller::Node(from), command).await.map_err(refused)?
        else {
            return Err(Refusal::Failed("unexpected response to node readmission".to_owned()));
        };
        self.refresh_roster();
        let issued = self.issue(row.id, request);
        let issued = issued.map_err(|error| Refusal::Failed(error.to_string()))?;
        tracing::warn!(old = from.0, new = row.id.0, "node readmitted under a new ID");
        Ok(Answer::Certificate(Box::new(issued)))
    }

    async fn admit(&self, request: JoinRequest) -> Result<JoinAnswer, JoinRefusal> {
        let unavailable = |why: &str| JoinRefusal::Unavailable(why.to_owned());
        let peered =
            self.peered.as_ref().ok_or_else(|| unavailable("the node has no peer port"))?;
        let bad = |error: PkiError| JoinRefusal::Bad(error.to_string());
        let public_key = public_key_of_request(&request.request.0).map_err(bad)?;
        let level = self.cluster_level().map_err(|error| unavailable(&error.to_string()))?;
        let admit = AdmitNode {
            token: JoinToken::hash_of(&request.secret.0),
            name: request.name.clone(),
            address: request.address.clone(),
            public_key,
            // The version is capped. The node's row reports newer versions after the cluster
            // version is raised.
            level: advertised_level(request.level, level),
            version: request.version.clone(),
        };
        let row = match self.propose_own(Command::AdmitNode(Box::new(admit))).await {
            Ok(Response::Node(row)) => row,
            Ok(_) => return Err(unavailable("unexpected response to node admission")),
            Err(ProposeError::Rejected(rejection)) => {
                return Err(self.refusal(&request, rejection));
            }
            Err(error) => return Err(unavailable(&error.to_string())),
        };
        self.refresh_roster();
        let answer = || -> Result<JoinAnswer, AdmissionError> {
            let issued = self.issue(row.id, &request.request.0)?;
            let secret = Secret::new(request.secret.0.to_vec());
            let sealed = peered.key.export(&secret, &export_aad(row.id, public_key))?;
            let cluster = self.identity.cluster.0;
            Ok(JoinAnswer { cluster, issued, sealed_cluster_key: Bytes(sealed.to_bytes()) })
        };
        let answer = answer().map_err(|error| {
            tracing::error!(%error, "failed to sign the certificate of an admitted node");
            unavailable("the node cannot sign certificates")
        })?;
        tracing::info!(node = row.id.0, name = row.name, address = row.address, "node joined");
        Ok(answer)
    }

    /// Converts the state's rejection into the refusal sent to the joining node.
    fn refusal(&self, request: &JoinRequest, rejection: Rejection) -> JoinRefusal {
        if rejection.code == RejectionCode::ClusterVersion {
            return JoinRefusal::Version(rejection.message);
        }
        if rejection.code != RejectionCode::JoinTokenRefused {
            return JoinRefusal::NotAdmitted(rejection.message);
        }
        let hash = JoinToken::hash_of(&request.secret.0);
        let token = self.storage.state.read(|view| kedge_state::token::token(view, &hash));
        match token {
            Ok(Some(token)) if token.used_by.is_some() => JoinRefusal::Used,
            Ok(Some(_)) => JoinRefusal::Expired,
            Ok(None) | Err(_) => JoinRefusal::UnknownToken,
        }
    }
}

/// Returns the associated data that binds the exported cluster key to its recipient.
pub(crate) fn export_aad(node: NodeId, public_key: [u8; 32]) -> Vec<u8> {
    [&b"kedge join\0"[..], &node.0.to_be_bytes(), &public_key].concat()
}

/// Handles join requests.
pub(super) struct JoinService(pub(super) Arc<Inner>);

impl ServeJoin for JoinService {
    fn admit(
        &self,
        _from: SocketAddr,
        request: JoinRequest,
    ) -> Boxed<'_, Result<JoinAnswer, JoinRefusal>> {
        Box::pin(self.0.admit(request))
    }
}

impl Handle {
    /// Returns the join token for a secret whose hash was proposed. The token identifies the
    /// cluster and its CA, so that the joining node can authenticate the cluster.
    ///
    /// # Errors
    /// Fails if the cluster has no CA yet or this node has no peer port.
    pub fn join_token_text(&self, secret: [u8; 16]) -> Result<Secret, AdmissionError> {
        Ok(Secret::from(self.inner().join_token(secret)?.to_text().to_string()))
    }

    /// Starts a CA rotation, which interrupts no connection. Returns the names of the unreachable
    /// nodes: the old CA stays in use until they return or are removed.
    pub async fn rotate_authority(&self) -> Result<Vec<String>, AdmissionError> {
        let inner = self.inner();
        let peered = inner.peered.as_ref().ok_or(AdmissionError::NoPeers)?;
        let authority = Authority::generate(inner.identity.cluster, (inner.clock)())?;
        inner.install_authority(peered, &authority, None).await?;
        let nodes = self.cluster_status().nodes.into_iter();
        Ok(nodes.filter(|node| !node.reachable).map(|node| node.name).collect())
    }

    /// Returns the peer listen address, if any.
    #[must_use]
    pub fn peer_address(&self) -> Option<std::net::SocketAddr> {
        self.inner().peered.as_ref().map(|peered| peered.address)
    }

    /// Waits until other nodes can join. On a cluster's first start, this requires creating the CA.
    ///
    /// A node without a peer port raises the cluster version instead. If that fails, the node still
    /// starts and retries at the next start. A node must be able to start on a full disk, so that
    /// space can be freed.
    ///
    /// # Errors
    /// Fails on timeout or if the node stops.
    pub async fn wait_founded(&self) -> Result<(), AdmissionError> {
        let inner = self.inner();
        if inner.peered.is_none() {
            if let Err(error) = inner.raise_alone().await {
                tracing::warn!(%error, "failed to raise the cluster version; will retry at the next start");
            }
            return Ok(());
        }
        let founded = async {
            while inner.certificate_state().expires_ms.is_none() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(FOUNDING_TIMEOUT, founded).await.map_err(failed)
    }
}
