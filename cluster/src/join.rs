//! Joins an existing cluster with a token, before the node first starts.

use std::io;
use std::path::{Path, PathBuf};

use futures::future::BoxFuture;
use kedge_model::cluster::LEVEL_FIRST;
use kedge_model::tokens::NodeId;
use kedge_peer::pki::credentials::{forget_key, open_or_create_key};
use kedge_peer::pki::{
    Credentials, CredentialsError, JoinToken, NodeKeyPair, PkiError, TokenError,
};
use kedge_peer::rpc::book::Book;
use kedge_peer::rpc::join::{JoinError, JoinRefusal, JoinRequest};
use kedge_peer::rpc::tls::TlsError;
use kedge_peer::rpc::wire::{IssuedCredentials, Place};
use kedge_peer::{ClusterId, Identity};
use kedge_storage::data_dir::{DataDir, DataDirError};
use kedge_storage::secrets::{NodeKey, Sealed, Secret, SecretError};
use thiserror::Error;

use crate::blocking::{Stopped, blocking};
use crate::identity::{self, IdentityError};
use crate::membership::admission::export_aad;
use crate::membership::peered::{BOOK_FILE, NODE_KEY_FILE};
use crate::membership::removal::{Removal, removal_of};
use crate::options::system_clock;
use crate::{first_start, new_id};

/// See [`join`].
#[derive(Debug, Clone)]
pub struct JoinOptions {
    /// The data directory. It must be new or belong to a node that was removed from the cluster.
    pub data_dir: PathBuf,
    /// Peer addresses of the cluster, `host:port`; tried in turn.
    pub addresses: Vec<String>,
    pub token: String,
    /// The display name. If empty, it is derived from the address.
    pub name: String,
    /// `host:port` under which peers will reach this node.
    pub advertise: String,
    /// The binary's version.
    pub version: String,
    /// Required free space on the data directory's disk.
    pub disk_reserve_bytes: u64,
    /// Generate a new key. Set for a new token, because the existing key may belong to a node that
    /// was admitted with an earlier token but never received the response.
    pub is_key_new: bool,
}

#[derive(Debug, Error)]
pub enum JoinClusterError {
    #[error("{path} already belongs to a node; start it with `kedge up`")]
    NotNew { path: PathBuf },
    /// The node would be admitted but could not store anything.
    #[error(
        "the disk of {path} has less than {reserve_bytes} bytes free; free up space and try again"
    )]
    DiskFull { path: PathBuf, reserve_bytes: u64 },
    /// The cluster admitted the node, but its data directory could not be written.
    #[error(
        "the cluster admitted this node as {node}, but setup failed: {reason}; run the same \
         command again to resume"
    )]
    Unfinished { node: NodeId, reason: Box<JoinClusterError> },
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error("no cluster address was given")]
    NoAddress,
    /// The cluster rejected the join or was unreachable.
    #[error(transparent)]
    Join(#[from] JoinError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// No peer assigned a new ID; a later attempt may succeed.
    #[error("no peer assigned a new node ID: {reason}")]
    NotReadmitted {
        /// The last failure.
        reason: String,
    },
    /// The node cannot get a new ID without an operator.
    #[error("the node cannot rejoin automatically: {0}")]
    CannotRejoin(&'static str),
    /// The node requested a new ID, but its old ID was removed.
    #[error("{0}")]
    Removed(Removal),
    #[error("cannot {operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl From<Stopped> for JoinClusterError {
    fn from(stopped: Stopped) -> Self {
        io_error("access", Path::new("the data directory"))(stopped.into())
    }
}

pub(crate) fn io_error(
    operation: &'static str,
    path: &Path,
) -> impl FnOnce(io::Error) -> JoinClusterError + use<> {
    let path = path.to_owned();
    move |source| JoinClusterError::Io { operation, path, source }
}

/// Joins the token's cluster, prepares the data directory and returns the new identity. The node is
/// then started normally.
///
/// A join that fails before the cluster responds may be retried with the same token.
pub fn join(options: JoinOptions) -> BoxFuture<'static, Result<Identity, JoinClusterError>> {
    // Boxed to avoid compiling this future again in every crate that awaits it.
    Box::pin(async move {
        let token = JoinToken::parse(&options.token)?;
        let (root, reserve_bytes) = (options.data_dir.clone(), options.disk_reserve_bytes);
        let cluster = token.cluster;
        let (data, was_removed) = blocking(move || prepare(root, reserve_bytes, cluster)).await??;
        let keys = data.keys();
        let (folder, is_key_new) = (keys.clone(), options.is_key_new);
        let key = blocking(move || {
            if was_removed {
                // The files of the removed ID stay intact until the cluster has admitted the new
                // ID.
                let what = "key";
                return NodeKeyPair::generate()
                    .map_err(|source| CredentialsError::Bad { what, source });
            }
            if is_key_new {
                forget_key(&folder)?;
            }
            open_or_create_key(&folder)
        });
        let key = key.await??;
        let name = match options.name.is_empty() {
            true => options.advertise.replace(|c: char| !c.is_ascii_alphanumeric(), "-"),
            false => options.name.clone(),
        };
        let request = JoinRequest {
            version: options.version.clone(),
            ..JoinRequest::new(&token, key.request()?, &name, &options.advertise)
        };
        let answer = request_join(&options.addresses, &token, &request).await?;
        let identity = Identity { cluster: token.cluster, node: answer.issued.node };
        let secret = Secret::new(token.secret().to_vec());
        let sealed = answer.sealed_cluster_key.0;
        let issued = answer.issued;
        blocking(move || {
            if was_removed {
                new_id::adopt(&data, identity, key, issued)?;
                return Ok(identity);
            }
            first_start::allow(data.root(), identity).map_err(io_error("write to", data.root()))?;
            let aad = export_aad(identity.node, key.public_key());
            NodeKey::import(
                &keys.join(NODE_KEY_FILE),
                &secret,
                &aad,
                &Sealed::from_bytes(&sealed)?,
            )?;
            save_credentials(&data, identity, key, issued)?;
            // Written last: the identity marks the directory as belonging to a node.
            identity::write(data.root(), identity)?;
            Ok(identity)
        })
        .await?
        .map_err(|error: JoinClusterError| JoinClusterError::Unfinished {
            node: identity.node,
            reason: error.into(),
        })
    })
}

async fn request_join(
    addresses: &[String],
    token: &JoinToken,
    request: &JoinRequest,
) -> Result<kedge_peer::rpc::join::JoinAnswer, JoinClusterError> {
    let mut last = JoinClusterError::NoAddress;
    for address in addresses {
        match request_join_at(address, token, request).await {
            Ok(answer) => return Ok(answer),
            // Another address may be reachable.
            Err(error @ JoinError::Unreachable { .. }) => last = error.into(),
            Err(error) => return Err(error.into()),
        }
    }
    Err(last)
}

/// Sends the join request to one address. A node of the first release rejects a request whose
/// version is more than one above the cluster version, and does not consume the token. This binary
/// also supports all earlier versions, so it retries with lower versions. The joining node's row
/// reports the real version later.
async fn request_join_at(
    address: &str,
    token: &JoinToken,
    request: &JoinRequest,
) -> Result<kedge_peer::rpc::join::JoinAnswer, JoinError> {
    let mut request = request.clone();
    let mut first = None;
    loop {
        match kedge_peer::rpc::join::join(address, token, &request).await {
            Err(error @ JoinError::Refused { refusal: JoinRefusal::Version(_), .. }) => {
                // The first refusal names the version that this binary really supports.
                let refused = first.unwrap_or(error);
                if request.level <= LEVEL_FIRST {
                    return Err(refused);
                }
                request.level -= 1;
                first = Some(refused);
            }
            answer => return answer,
        }
    }
}

/// Opens the data directory. Also returns true if it belongs to a node that was removed from
/// `cluster`.
fn prepare(
    root: PathBuf,
    reserve_bytes: u64,
    cluster: ClusterId,
) -> Result<(DataDir, bool), JoinClusterError> {
    let data = DataDir::open(&root)?;
    let was_removed = removal_of(&root).is_some()
        && identity::identity_of(&root)?.is_some_and(|old| old.cluster == cluster);
    if !was_removed {
        for folder in [data.log(), data.snapshots(), data.state()] {
            if folder.read_dir().map_err(io_error("list", &folder))?.next().is_some() {
                return Err(JoinClusterError::NotNew { path: root });
            }
        }
        if identity::exists(&root) {
            return Err(JoinClusterError::NotNew { path: root });
        }
    }
    let free = fs4::available_space(&root).map_err(io_error("check free space in", &root))?;
    if free < reserve_bytes {
        return Err(JoinClusterError::DiskFull { path: root, reserve_bytes });
    }
    Ok((data, was_removed))
}

fn save_credentials(
    data: &DataDir,
    identity: Identity,
    key: NodeKeyPair,
    issued: IssuedCredentials,
) -> Result<(), JoinClusterError> {
    let trust = issued.trust.into_iter().map(|certificate| certificate.0);
    let credentials =
        Credentials::new(identity, key, issued.certificate.0, issued.authority.0, trust)?;
    credentials.save(&data.keys())?;
    save_addresses(data, identity, &issued.book)
}

/// Adds the addresses that a peer returned to the address book.
pub(crate) fn save_addresses(
    data: &DataDir,
    identity: Identity,
    places: &[Place],
) -> Result<(), JoinClusterError> {
    let book = Book::open(&data.root().join(BOOK_FILE), identity.node);
    book.merge(identity.node, places, system_clock()());
    book.save().map_err(|error| {
        io_error("write the address book in", data.root())(io::Error::other(error))
    })
}

/// Returns the cluster ID in a join token.
pub fn cluster_of(token: &str) -> Result<ClusterId, TokenError> {
    JoinToken::parse(token).map(|token| token.cluster)
}
