//! What a node needs to meet its peers over mutual TLS: where they are, what it proves itself
//! with, and the connections.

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

use super::certificates::Spread;
use crate::blocking::blocking;
use crate::consensus::offline::has_never_voted;
use crate::errors::StartError;
use crate::identity::FIRST_NODE;
use crate::options::{PeerOptions, system_clock};
use crate::storage::Storage;

/// The cluster's key, in the folder of keys.
pub(crate) const NODE_KEY_FILE: &str = "node.key";
/// Where peers are, in the data folder.
pub(crate) const BOOK_FILE: &str = "peers.json";

/// See the module.
pub(crate) struct Peered {
    pub(crate) options: PeerOptions,
    /// Where this node listens; the port is a real one.
    pub(crate) address: SocketAddr,
    /// `host:port` that peers are told.
    pub(crate) advertised: String,
    /// The cluster's key, which opens the authority's.
    pub(crate) key: NodeKey,
    /// Folder of keys and certificates.
    pub(crate) keys: PathBuf,
    pub(crate) book: Arc<Book>,
    pub(crate) transport: Arc<LatePeers>,
    /// Waits for credentials before it is listened on.
    pub(super) waiting: Mutex<Option<TcpListener>>,
    pub(super) listener: Mutex<Option<Listener>>,
    /// How far each CA has spread, by its digest.
    pub(super) authorities_seen: Mutex<BTreeMap<[u8; 32], Spread>>,
}

/// The way to the peers, which is there once this node has credentials: a new cluster gets its
/// first ones only when it can write.
#[derive(Default)]
pub(crate) struct LatePeers {
    ready: OnceLock<(Arc<TlsState>, Peers)>,
}

impl LatePeers {
    /// The credentials in use; `None` before there are any.
    pub(crate) fn credentials(&self) -> Option<Arc<Credentials>> {
        self.ready.get().map(|(tls, _)| tls.credentials())
    }

    /// The TLS side of the connections.
    pub(crate) fn tls(&self) -> Option<Arc<TlsState>> {
        self.ready.get().map(|(tls, _)| Arc::clone(tls))
    }

    /// The connections.
    pub(crate) fn peers(&self) -> Option<&Peers> {
        self.ready.get().map(|(_, peers)| peers)
    }

    /// From now on these credentials are used for new connections.
    ///
    /// # Errors
    /// They cannot be used.
    pub(crate) fn set(&self, credentials: Credentials, book: &Arc<Book>) -> Result<(), TlsError> {
        match self.ready.get() {
            Some((tls, _)) => tls.replace(credentials),
            None => {
                let tls = TlsState::new(credentials)?;
                let peers = Peers::new(Arc::clone(&tls), Arc::clone(book));
                // Only this node's one admission task sets it.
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

impl Peered {
    /// Binds the peer port and reads who this node is to its peers.
    ///
    /// # Errors
    /// The port is taken, or keys and certificates are not what they should be.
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
            // A new key beside old secrets would make them unreadable without a word.
            let key = match is_new && identity.node == FIRST_NODE {
                true => NodeKey::open_or_create(&path),
                false => NodeKey::open(&path),
            }?;
            // A node that has worked can sign for itself. One that has just joined has its only ones.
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

    /// Closes the peer port; what is under way is answered.
    pub(crate) async fn close(&self) {
        let listener = self.listener.lock().take();
        if let Some(listener) = listener {
            listener.stop().await;
        }
    }
}
