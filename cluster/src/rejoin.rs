//! Gets a new ID for a node that lost its log or its state.
//!
//! The node proves its old ID with its certificate, and a peer proposes the replacement. The
//! proposal needs a quorum without this node, because this node takes no part in consensus until it
//! has the new ID.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_peer::Identity;
use kedge_peer::pki::{Credentials, NodeKeyPair};
use kedge_peer::rpc::book::Book;
use kedge_peer::rpc::join::identity_at;
use kedge_peer::rpc::peers::Peers;
use kedge_peer::rpc::tls::TlsState;
use kedge_peer::rpc::wire::{
    Answer, Bytes, IssuedCredentials, Lane, PeerError, Place, Refusal, Request,
};
use kedge_peer::rpc::{Boxed, Serve, Transport, listen};
use kedge_storage::data_dir::DataDir;
use tokio::net::TcpListener;
use tokio::sync::Notify;

use crate::blocking::blocking;
use crate::identity::{self, FIRST_NODE};
use crate::join::{JoinClusterError, io_error, save_addresses};
use crate::membership::peered::BOOK_FILE;
use crate::membership::removal::Removal;
use crate::new_id;
use crate::options::{PeerOptions, system_clock};

/// How long a peer may take to commit the new ID.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a call from a peer. Peers retry a missing member at least every 2 s.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(6);

/// Makes one attempt to replace the node's ID with a new ID.
///
/// # Errors
/// See [`JoinClusterError`]. After [`JoinClusterError::NotReadmitted`], a retry may succeed.
pub async fn rejoin(data_dir: &Path, options: &PeerOptions) -> Result<Identity, JoinClusterError> {
    let root = data_dir.to_owned();
    let (data, old, credentials, book) = blocking(move || {
        let data = DataDir::open(&root)?;
        let old = identity::load_or_create(data.root(), false)?;
        let credentials = Credentials::load(&data.keys(), old)?
            .ok_or(JoinClusterError::CannotRejoin("keys/ has no certificate"))?;
        let book = Book::open(&data.root().join(BOOK_FILE), old.node);
        Ok::<_, JoinClusterError>((data, old, credentials, book))
    })
    .await??;
    book.set_seeds(options.seeds.iter().cloned());
    // The key stays the same, so that the cluster recognizes a retry after a lost response.
    let key = NodeKeyPair::from_der(&credentials.key().to_der())?;
    let tls = TlsState::new(credentials)?;
    if known_peers(&book, old).is_empty() {
        discover(options, old, &tls, &book).await?;
    }
    let peers = Peers::new(tls, Arc::clone(&book));
    let issued = request_id(&peers, known_peers(&book, old), old, key.request()?).await;
    peers.close();
    if let Err(JoinClusterError::Removed(removal)) = &issued {
        removal.save(data.root()).await;
    }
    blocking(move || {
        save_addresses(&data, old, &book.places())?;
        let issued = issued?;
        let identity = Identity { cluster: old.cluster, node: issued.node };
        new_id::adopt(&data, identity, key, issued)?;
        Ok(identity)
    })
    .await?
}

fn known_peers(book: &Book, own: Identity) -> Vec<NodeId> {
    book.places().into_iter().map(|place| place.node).filter(|node| *node != own.node).collect()
}

/// Fills an empty address book: from the seeds, or else from the first peer that calls.
async fn discover(
    options: &PeerOptions,
    own: Identity,
    tls: &Arc<TlsState>,
    book: &Arc<Book>,
) -> Result<(), JoinClusterError> {
    for seed in &options.seeds {
        // Not authenticated, but a wrong address only fails the TLS handshake later.
        if let Some(peer) = identity_at(seed).await.filter(|peer| peer.cluster == own.cluster) {
            let place = Place { node: peer.node, address: seed.clone(), serial: 0 };
            book.merge(own.node, &[place], system_clock()());
        }
    }
    if !known_peers(book, own).is_empty() {
        return Ok(());
    }
    let address = options.listen.to_string();
    let failed = || io_error("listen on", Path::new(&address));
    let port = TcpListener::bind(options.listen).await.map_err(failed())?;
    let collector = Arc::new(AddressCollector { book: Arc::clone(book), called: Notify::new() });
    let services = listen::Services {
        tls: Arc::clone(tls),
        serve: Arc::clone(&collector) as Arc<dyn Serve>,
        join: None,
        meeting: None,
        is_member: Arc::new(|_| true),
        stranger: Arc::new(|_, _, _| ()),
    };
    let listener = listen::listen_on(port, services).map_err(failed())?;
    let called = tokio::time::timeout(DISCOVERY_TIMEOUT, collector.called.notified()).await;
    listener.stop().await;
    if called.is_err() && own.node == FIRST_NODE && options.seeds.is_empty() {
        // Nothing indicates that the cluster ever had a second node.
        return Err(JoinClusterError::CannotRejoin(
            "no peer is known, and no peer has connected to this node",
        ));
    }
    Ok(())
}

/// Collects addresses from peers' pulses and rejects every request.
struct AddressCollector {
    book: Arc<Book>,
    called: Notify,
}

impl Serve for AddressCollector {
    fn serve(&self, from: NodeId, request: Request) -> Boxed<'_, Result<Answer, Refusal>> {
        if let Request::Pulse(pulse) = request
            && self.book.merge(from, &pulse.book, system_clock()())
        {
            self.called.notify_one();
        }
        let refusal = Refusal::Failed("the node lost its log and is rejoining".to_owned());
        Box::pin(std::future::ready(Err(refusal)))
    }
}

async fn request_id(
    peers: &Peers,
    nodes: Vec<NodeId>,
    old: Identity,
    request: Vec<u8>,
) -> Result<IssuedCredentials, JoinClusterError> {
    let mut reason = "no peer is known; specify a peer with --peer-seed".to_owned();
    for node in nodes {
        let request = Request::Rejoin { request: Bytes(request.clone()) };
        reason = match peers.call(node, Lane::Work, request, REJOIN_TIMEOUT).await {
            Ok(Answer::Certificate(issued)) => return Ok(*issued),
            Ok(_) => format!("{node} returned an unexpected response"),
            Err(PeerError::Refused { refusal: Refusal::NotMember, .. }) => {
                let removal = Removal { node: old.node, was_running: false };
                return Err(JoinClusterError::Removed(removal));
            }
            Err(error) => error.to_string(),
        };
    }
    Err(JoinClusterError::NotReadmitted { reason })
}
