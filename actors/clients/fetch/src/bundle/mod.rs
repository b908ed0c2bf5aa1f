//! Offline bundles: vulnerability data in one signed file, for air-gapped environments.
//!
//! ```text
//! header      magic, format version, length of the manifest
//! manifest    JSON: feeds, attributions, digest and length of the payload
//! signature   key ID and Ed25519 signature of the manifest
//! payload     a generation, or a patch against an older generation (the base)
//! ```
//!
//! [`write()`] creates a bundle, and [`inspect`] returns its unverified manifest. [`read`] verifies
//! it against pinned keys and extracts the generation, and [`import`] does the same for a
//! [`LocalStore`]. All of them stream the data.

mod key;
mod manifest;
mod read;
mod write;

use crate::store::{LocalStore, StoreError};
use crate::{Draft, open_file};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{BuildError, Dataset, DatasetError};
use std::io;
use std::path::{Path, PathBuf};

pub use key::{KeyError, PublicKey, SigningKey};
pub(crate) use manifest::left_out;
pub use manifest::{Driver, ExcludedFeed, Manifest};
pub use read::{inspect, read};
pub use write::write;

/// First bytes of the file.
const MAGIC: [u8; 8] = *b"KEDGEBDL";

/// Version of the file format.
const FORMAT_VERSION: u32 = 1;

/// Length of the header: magic, version, length of the manifest.
const HEADER_BYTES: usize = 8 + 4 + 4;

/// Length of the signature block: key ID and signature.
const SIGNATURE_BYTES: usize = key::ID_BYTES + 64;

/// Maximum size of a manifest. The manifest of a patch lists its blocks, and a million blocks take
/// about 20 MiB.
const MANIFEST_BYTES: u32 = 64 << 20;

/// An error while writing or reading a bundle.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    /// The file has another format, such as an unsigned generation.
    #[error("{path} is not a kedge bundle")]
    NotABundle { path: PathBuf },
    #[error(
        "bundle has format version {found}, but this release supports version {FORMAT_VERSION}"
    )]
    Version { found: u32 },
    /// The signing key is not trusted.
    #[error("bundle is signed with key {id}, which is not one of the trusted keys")]
    UnknownKey {
        /// See [`PublicKey::id`].
        id: String,
    },
    /// The signature does not match the manifest.
    #[error("invalid bundle signature: the bundle was modified or was not signed with key {id}")]
    Signature {
        /// The key ID in the bundle.
        id: String,
    },
    /// The bundle was truncated or modified after signing.
    #[error("bundle is damaged: {0}")]
    Damaged(String),
    /// The bundle is older than the active data, so importing it would hide known vulnerabilities.
    #[error("bundle (built {candidate}) is older than the active data (built {active})")]
    Older {
        /// When the bundle's generation was built.
        candidate: Timestamp,
        /// When the active generation was built.
        active: Timestamp,
    },
    /// The bundle is a patch against a generation that is not active.
    #[error(
        "bundle contains only the changes since generation {needed}, but the active generation \
         is {found}"
    )]
    Base {
        /// The generation that the patch was made against.
        needed: String,
        /// The active generation, or `none`.
        found: String,
    },
    /// No data remains after excluding the feeds that may not be redistributed.
    #[error("none of the data may be redistributed")]
    Empty,
    /// A generation cannot be read.
    #[error(transparent)]
    Dataset(#[from] DatasetError),
    /// A generation cannot be written.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// The local store rejected the generation.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Installs a bundle's generation in a store and activates it. `force` allows an older bundle, but
/// never an invalid signature.
///
/// # Errors
/// See [`read`] and [`LocalStore::install_file`]. On failure, the store is unchanged.
pub fn import(
    store: &LocalStore,
    file: &Path,
    keys: &[PublicKey],
    force: bool,
) -> Result<Manifest, BundleError> {
    let active = match store.current() {
        Ok(active) => active,
        // A forced import must be able to repair a damaged store.
        Err(_) if force => None,
        Err(error) => return Err(error.into()),
    };
    let is_full = inspect(file)?.base.is_none();
    let output = Scratch(store.scratch());
    let manifest = read(file, keys, active.as_ref().filter(|_| !force || !is_full), &output.0)?;
    store.install_file(&output.0, force)?;
    Ok(manifest)
}

/// Opens the generation of an earlier export: an unsigned file, or a bundle that `key` has signed.
/// `base` is the generation that a patch applies to. A bundle is extracted next to `out`.
pub fn open_export(
    file: &Path,
    key: &PublicKey,
    base: Option<&Dataset>,
    out: &Path,
) -> Result<Dataset, BundleError> {
    let manifest = match inspect(file) {
        Err(BundleError::NotABundle { .. }) => return Ok(open_file(file)?),
        inspected => inspected?,
    };

    // The open file stays readable after its name is removed.
    let extracted = Draft::next_to(out, Draft::PRIVATE).map_err(at(out))?;
    let base = base.filter(|_| manifest.base.is_some());
    read(file, std::slice::from_ref(key), base, extracted.path())?;
    Ok(open_file(extracted.path())?)
}

/// A temporary file that is deleted on drop.
struct Scratch(PathBuf);

impl Scratch {
    /// Creates a path next to `path`, so that the file can be renamed to it.
    fn next_to(path: &Path, ending: &str) -> Self {
        let mut name = path.as_os_str().to_owned();
        name.push(ending);
        Self(name.into())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> BundleError + use<> {
    let path = path.to_owned();
    move |source| BundleError::Io { path: path.clone(), source }
}
