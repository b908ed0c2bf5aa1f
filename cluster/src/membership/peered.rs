//! A node's mTLS peer networking: addresses, credentials and connections.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_peer::Identity;
use kedge_peer::pki::Credentials;
use kedge_peer::rpc::book::Book;
use kedge_peer::rpc::listen::Listener;
use kedge_peer::rpc::peers::Peers;
use kedge_peer::rpc::tls::{TlsError, TlsState};
use kedge_peer::rpc::wire::{Answer, Lane, PeerError, Request};
use kedge_peer::rpc::{Boxed, Transport};
use kedge_storage::secrets::NodeKey;
use parking_lot::Mutex;
use tokio::net::TcpListener;

use super::certificates::CaPropagation;
use crate::blocking::blocking;
use crate::consensus::offline::has_never_voted;
use crate::errors::StartError;
use crate::identity::FIRST_NODE;
use crate::options::{PeerOptions, system_clock};
use crate::storage::Storage;

/// The cluster key's file in the keys directory.
pub(crate) const NODE_KEY_FILE: &str = "node.key";
/// The address book's file in the data directory.
pub(crate) const BOOK_FILE: &str = "peers.json";

pub(crate) struct PeerNetwork {
    pub(crate) options: PeerOptions,
    /// The bound address, with the actual port.
    pub(crate) address: SocketAddr,
    /// The `host:port` advertised to peers.
    pub(crate) advertised: String,
    /// The cluster key, which decrypts the CA key.
    pub(crate) key: NodeKey,
    /// The directory of keys and certificates.
    pub(crate) keys: PathBuf,
    pub(crate) book: Arc<Book>,
    pub(crate) transport: Arc<LatePeers>,
    /// The bound socket, until credentials are available.
    pub(super) waiting: Mutex<Option<TcpListener>>,
    pub(super) listener: Mutex<Option<Listener>>,
    /// Each CA's propagation, by digest.
    pub(super) authorities_seen: Mutex<BTreeMap<[u8; 32], CaPropagation>>,
}

/// A transport that becomes available once the node has credentials. A new cluster gets its first
/// credentials only after it can write.
#[derive(Default)]
pub(crate) struct LatePeers {
    ready: OnceLock<(Arc<TlsState>, Peers)>,
}

impl LatePeers {
    pub(crate) fn credentials(&self) -> Option<Arc<Credentials>> {
        self.ready.get().map(|(tls, _)| tls.credentials())
    }

    pub(crate) fn tls(&self) -> Option<Arc<TlsState>> {
        self.ready.get().map(|(tls, _)| Arc::clone(tls))
    }

    pub(crate) fn peers(&self) -> Option<&Peers> {
        self.ready.get().map(|(_, peers)| peers)
    }

    /// Uses these credentials for new connections.
    pub(crate) fn set(&self, credentials: Credentials, book: &Arc<Book>) -> Result<(), TlsError> {
        match self.ready.get() {
            Some((tls, _)) => tls.replace(credentials),
            None => {
                let tls = TlsState::new(credentials)?;
                let peers = Peers::new(Arc::clone(&tls), Arc::clone(book));
                // Cannot race: only this node's single admission task sets it.
                let _ = self.ready.set((tls, peers));
                Ok(())
            }
        }
    }
}

impl Transport for LatePeers {
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Request,
        patience: Duration,
    ) -> Boxed<'_, Result<Answer, PeerError>> {
        match self.peers() {
            Some(peers) => peers.call(to, lane, request, patience),
            None => {
                let reason = "this node has no certificate yet".to_owned();
                Box::pin(std::future::ready(Err(PeerError::Unreachable { node: to, reason })))
            }
        }
    }
}

impl PeerNetwork {
    /// Binds the peer port and loads the keys, certificates and address book.
    pub(crate) async fn open(
        options: &PeerOptions,
        storage: &Storage,
        identity: Identity,
    ) -> Result<Self, StartError> {
        let listen = options.listen;
        let bind = |source| StartError::Listen { address: listen.to_string(), source };
        let waiting = TcpListener::bind(listen).await.map_err(bind)?;
        let address = waiting.local_addr().map_err(bind)?;
        let (keys, root) = (storage.data.keys(), storage.data.root().to_owned());
        let (folder, is_new) = (keys.clone(), has_never_voted(&storage.log, identity.node));
        let read = blocking(move || {
            let path = folder.join(NODE_KEY_FILE);
            // Generate a key only for a new cluster. A new key would silently make existing secrets
            // unreadable.
            let key = match is_new && identity.node == FIRST_NODE {
                true => NodeKey::open_or_create(&path),
                false => NodeKey::open(&path),
            }?;
            // A node that has run can reissue its own certificate. A node that has just joined
            // cannot.
            let credentials = match is_new {
                true => Credentials::load(&folder, identity),
                false => Credentials::load_or_set_aside(&folder, identity),
            }?;
            Ok::<_, StartError>((
                key,
                credentials,
                Book::open(&root.join(BOOK_FILE), identity.node),
            ))
        });
        let (key, credentials, book) = read.await??;
        book.set_seeds(options.seeds.iter().cloned());
        let advertised = match options.advertise.is_empty() {
            true => address.to_string(),
            false => options.advertise.clone(),
        };
        if book.set_own(&advertised, system_clock()()) {
            book.save_soon();
        }
        let transport = Arc::new(LatePeers::default());
        if let Some(credentials) = credentials {
            transport.set(credentials, &book)?;
        }
        Ok(Self {
            options: options.clone(),
            address,
            advertised,
            key,
            keys,
            book,
            transport,
            waiting: Mutex::new(Some(waiting)),
            listener: Mutex::default(),
            authorities_seen: Mutex::default(),
        })
    }

    /// Closes the peer port after completing the requests in flight.
    pub(crate) async fn close(&self) {
        let listener = self.listener.lock().take();
        if let Some(listener) = listener {
            listener.stop().await;
        }
    }
}
