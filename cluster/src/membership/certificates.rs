//! Node certificates: creates the CA, opens the peer port, and renews and rotates certificates.
//!
//! Every node renews its own certificate. A CA rotation has three steps: all nodes trust the new
//! CA, each node switches to a certificate from it, and the leader retires the old CA. Until the
//! first step is complete, renewals and joins use the old CA, so a node that is down is not locked
//! out.

use std::sync::Arc;
use std::time::Duration;

use kedge_model::cluster::{Authority as AuthorityRow, NodeState};
use kedge_model::command::{AdmitNode, Command, InstallAuthority, Response};
use kedge_model::event::Event;
use kedge_model::tokens::{Caller, NodeId};
use kedge_peer::pki::credentials::open_or_create_key;
use kedge_peer::pki::{Authority, Credentials};
use kedge_peer::rpc::listen;
use kedge_storage::secrets::Sealed;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use super::admission::{AdmissionError, JoinService, failed};
use super::peered::PeerNetwork;
use super::upgrade::advertised_level;
use crate::blocking::blocking;
use crate::errors::ProposeError;
use crate::inner::Inner;
use crate::server::Server;

/// Interval between checks when no event triggers one.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Associated data that binds an encrypted CA key to its purpose. The certificate's digest is
/// appended.
const AUTHORITY_AAD: &[u8] = b"kedge authority\0";

/// Public information about this node's certificate.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct CertificateState {
    /// SHA-256 of the issuing CA.
    pub(crate) authority: [u8; 32],
    /// Expiry in Unix milliseconds.
    pub(crate) expires_ms: Option<i64>,
}

/// Tracks whether all nodes trust a CA.
#[derive(Debug)]
pub(super) struct CaPropagation {
    /// The applied index at which this node first saw the CA. The CA's row was written at or before
    /// this index.
    index: u64,
    /// The time since which all nodes have been reachable and have applied `index`.
    applied_since: Option<Instant>,
}

/// Maintains the CA, the peer port and the certificates until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut stop = inner.lifecycle.stopped();
    let mut events = inner.events.subscribe();
    loop {
        if let Err(error) = inner.maintain_certificates().await {
            tracing::warn!(%error, "certificate maintenance failed");
        }
        tokio::select! {
            biased;
            () = stop.requested() => return,
            // Check after any event or lag, because a missed event may have been relevant.
            event = events.recv() => if matches!(event, Err(RecvError::Closed)) { return },
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
        while let Ok(event) = events.try_recv() {
            // Drain the burst; one check covers all of its events.
            let _: Event = event;
        }
    }
}

impl Inner {
    pub(crate) fn certificate_state(&self) -> CertificateState {
        let credentials = self.peered.as_ref().and_then(|peered| peered.transport.credentials());
        credentials.map_or_else(CertificateState::default, |credentials| CertificateState {
            authority: credentials.authority_digest(),
            expires_ms: Some(credentials.not_after_ms()),
        })
    }

    /// Performs all certificate maintenance that is due.
    async fn maintain_certificates(self: &Arc<Self>) -> Result<(), AdmissionError> {
        let Some(peered) = &self.peered else { return Ok(()) };
        let (authorities, is_current) = self.read_authorities(peered).await?;
        let is_alone = self.consensus.members().voters.len() <= 1;
        if is_alone && self.is_leader() {
            if authorities.is_empty() {
                self.raise_alone().await?;
                return self.create_authority(peered).await;
            }
            self.raise_alone().await?;
        }
        if let Some(newest) = authorities.first() {
            self.refresh_credentials(peered, &authorities, newest, is_current).await?;
        }
        self.open_peer_port(peered)?;
        self.update_own_row(peered).await?;
        if self.is_leader() {
            self.retire_authorities(&authorities).await?;
        }
        Ok(())
    }

    /// Returns the CAs, newest first, and a flag that is false if the list may be older than this
    /// node's credentials.
    ///
    /// After a crash, the state restarts from an old snapshot and may list only a retired CA.
    /// Trusting only that CA would lock the node out. The node therefore stops trusting a CA only
    /// after a linearizable read.
    async fn read_authorities(
        &self,
        peered: &PeerNetwork,
    ) -> Result<(Vec<AuthorityRow>, bool), AdmissionError> {
        let read = || self.storage.state.read(kedge_state::authority::authorities).map_err(failed);
        let rows = read()?;
        let is_listed = |trusted: &Vec<u8>| rows.iter().any(|row| row.certificate == *trusted);
        if peered.transport.credentials().is_none_or(|known| known.trust().iter().all(is_listed)) {
            return Ok((rows, true));
        }
        if self.consensus.leader().is_some() && self.read_round().await.is_ok() {
            return Ok((read()?, true));
        }
        Ok((rows, false))
    }

    pub(super) async fn propose_own(&self, command: Command) -> Result<Response, ProposeError> {
        self.propose(Caller::Node(self.identity.node), command).await
    }

    /// Creates the cluster's first CA, this node's certificate and its row.
    async fn create_authority(
        self: &Arc<Self>,
        peered: &PeerNetwork,
    ) -> Result<(), AdmissionError> {
        let now_ms = (self.clock)();
        let authority = Authority::generate(self.identity.cluster, now_ms)?;
        let key = open_or_create_key(&peered.keys)?;
        let first = AdmitNode {
            token: [0; 32],
            name: self.wanted_name(peered),
            address: peered.advertised.clone(),
            public_key: key.public_key(),
            level: self.level,
            version: self.version.clone(),
        };
        let is_first = self.roster.rows().nodes.is_empty();
        self.install_authority(peered, &authority, is_first.then_some(first)).await?;
        let credentials = Credentials::issue(self.identity, key, &authority, [], now_ms)?;
        self.use_credentials(peered, credentials).await?;
        self.refresh_roster();
        self.open_peer_port(peered)?;
        tracing::info!(cluster = %self.identity.cluster, "cluster created");
        Ok(())
    }

    fn wanted_name(&self, peered: &PeerNetwork) -> String {
        match peered.options.name.is_empty() {
            true => self.identity.node.to_string(),
            false => kedge_model::cluster::node_name_from(&peered.options.name),
        }
    }

    pub(super) async fn install_authority(
        &self,
        peered: &PeerNetwork,
        authority: &Authority,
        first: Option<AdmitNode>,
    ) -> Result<(), AdmissionError> {
        let digest = authority.digest();
        let aad = [AUTHORITY_AAD, &digest].concat();
        let sealed_key = peered.key.seal(&aad, &authority.private_key())?.to_bytes();
        let certificate = authority.certificate().to_vec();
        let command = InstallAuthority { certificate, digest, sealed_key, first };
        self.propose_own(Command::InstallAuthority(Box::new(command))).await?;
        Ok(())
    }

    pub(super) fn open_authority(
        &self,
        peered: &PeerNetwork,
        row: &AuthorityRow,
    ) -> Result<Authority, AdmissionError> {
        let aad = [AUTHORITY_AAD, &row.digest].concat();
        let sealed = Sealed::from_bytes(&row.sealed_key)?;
        let key = peered.key.open_sealed(&aad, &sealed)?;
        Ok(Authority::from_der(&row.certificate, key.expose())?)
    }

    /// Updates the trusted CAs from the rows and renews this node's certificate when due.
    async fn refresh_credentials(
        &self,
        peered: &PeerNetwork,
        authorities: &[AuthorityRow],
        newest: &AuthorityRow,
        is_current: bool,
    ) -> Result<(), AdmissionError> {
        let now_ms = (self.clock)();
        let trust: Vec<Vec<u8>> = authorities.iter().map(|row| row.certificate.clone()).collect();
        let Some(known) = peered.transport.credentials() else {
            // The certificate was lost, or the node stopped between writing its row and its file.
            let authority = self.open_authority(peered, newest)?;
            let key = open_or_create_key(&peered.keys)?;
            let issued = Credentials::issue(self.identity, key, &authority, trust, now_ms)?;
            return self.use_credentials(peered, issued).await;
        };
        let trust = if is_current { trust } else { known.trust().to_vec() };
        let signer = match authorities.iter().find(|row| row.digest == known.authority_digest()) {
            Some(own) if own.digest == newest.digest => own,
            Some(_) if is_current && self.is_known_to_all(peered, newest) => newest,
            Some(own) => own,
            // An expired certificate is useless, so try the newest CA even if the list may be
            // stale.
            None if is_current || known.not_after_ms() <= now_ms => newest,
            None => return Ok(()),
        };
        if known.renew_due(now_ms) || signer.digest != known.authority_digest() {
            let authority = self.open_authority(peered, signer)?;
            let renewed = known.renew(&authority, trust, now_ms)?;
            tracing::info!(expires_ms = renewed.not_after_ms(), "certificate renewed");
            return self.use_credentials(peered, renewed).await;
        }
        let is_same = trust.len() == known.trust().len()
            && trust.iter().all(|certificate| known.trust().contains(certificate));
        if !is_same {
            let trusting = known.trusting(trust)?;
            return self.use_credentials(peered, trusting).await;
        }
        Ok(())
    }

    /// Returns true if every node trusts `newest`, so that no node rejects a certificate signed by
    /// that CA.
    fn is_known_to_all(&self, peered: &PeerNetwork, newest: &AuthorityRow) -> bool {
        let index = self.storage.state.applied().0.map_or(0, |applied| applied.id.index);
        let mut seen = peered.authorities_seen.lock();
        let spread =
            seen.entry(newest.digest).or_insert(CaPropagation { index, applied_since: None });
        let is_applied = self.peers().into_iter().all(|node| {
            let last = self.roster.last_pulse(node);
            last.is_some_and(|last| last.is_fresh() && last.pulse.applied_index >= spread.index)
        });
        if !is_applied {
            spread.applied_since = None;
            return false;
        }
        // A node that has applied the row trusts the CA only after its own next check.
        spread.applied_since.get_or_insert_with(Instant::now).elapsed() >= 2 * CHECK_INTERVAL
    }

    /// Retires the older CAs once every node uses a certificate from the newest CA.
    async fn retire_authorities(&self, authorities: &[AuthorityRow]) -> Result<(), AdmissionError> {
        let [newest, older @ ..] = authorities else { return Ok(()) };
        if older.is_empty() || self.certificate_state().authority != newest.digest {
            return Ok(());
        }
        let rows = self.roster.rows();
        let own = self.identity.node;
        let uses_newest = |node: NodeId| {
            let last = self.roster.last_pulse(node);
            last.is_some_and(|last| last.is_fresh() && last.pulse.authority == newest.digest)
        };
        let mut others =
            rows.nodes.values().filter(|node| node.state != NodeState::Removed && node.id != own);
        if others.all(|node| uses_newest(node.id)) {
            for row in older {
                self.propose_own(Command::RetireAuthority { digest: row.digest }).await?;
                tracing::info!("old certificate authority retired");
            }
        }
        Ok(())
    }

    async fn use_credentials(
        &self,
        peered: &PeerNetwork,
        credentials: Credentials,
    ) -> Result<(), AdmissionError> {
        let keys = peered.keys.clone();
        let saved = blocking(move || credentials.save(&keys).map(|()| credentials)).await;
        let credentials = saved.map_err(failed)??;
        Ok(peered.transport.set(credentials, &peered.book)?)
    }

    /// Starts accepting peer connections once the node has credentials.
    pub(crate) fn open_peer_port(
        self: &Arc<Self>,
        peered: &PeerNetwork,
    ) -> Result<(), AdmissionError> {
        let Some(tls) = peered.transport.tls() else { return Ok(()) };
        let Some(waiting) = peered.waiting.lock().take() else { return Ok(()) };
        let (members, called) = (Arc::clone(self), Arc::clone(self));
        let services = listen::Services {
            tls,
            serve: Arc::new(Server(Arc::clone(self))),
            join: Some(Arc::new(JoinService(Arc::clone(self)))),
            meeting: self.meeting(peered),
            is_member: Arc::new(move |node| members.is_authorized_peer(node)),
            stranger: Arc::new(move |from, node, cluster| {
                called.receive_claim(from, node, cluster)
            }),
        };
        let listener = listen::listen_on(waiting, services).map_err(failed)?;
        *peered.listener.lock() = Some(listener);
        Ok(())
    }

    /// Keeps the address and versions in this node's row up to date.
    pub(super) async fn update_own_row(&self, peered: &PeerNetwork) -> Result<(), AdmissionError> {
        let node = self.identity.node;
        let rows = self.roster.rows();
        let Some(row) = rows.nodes.get(&node) else { return Ok(()) };
        let level = advertised_level(self.level, self.cluster_level()?);
        let is_true =
            row.address == peered.advertised && row.level == level && row.version == self.version;
        if is_true || row.state == NodeState::Removed {
            return Ok(());
        }
        let command = Command::UpdateNode {
            node,
            address: peered.advertised.clone(),
            level,
            version: self.version.clone(),
        };
        self.propose_own(command).await?;
        Ok(())
    }
}
