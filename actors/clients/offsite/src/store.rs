//! The operations that are common to all storage backends.

use crate::directory;
use crate::options::{Location, Options};
use crate::s3::Bucket;
use kedge_egress::Fault;
use kedge_egress::signature::Keys;
use std::path::{Path, PathBuf};
use tokio::io::AsyncWrite;
use tokio::sync::mpsc::Receiver;

/// A file's content in chunks. `Ok(None)` marks the end; if the channel closes before that, no file
/// is written.
pub type Chunks = Receiver<Result<Option<Vec<u8>>, String>>;

/// The receiver of a file's content.
pub(crate) type Output<'a> = &'a mut (dyn AsyncWrite + Send + Unpin);

/// A stored file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The name without the directory or prefix.
    pub name: String,
    pub bytes: u64,
}

/// An error writing, reading, listing or deleting a file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The settings are invalid.
    #[error("{0}")]
    Settings(String),
    /// A file system error.
    #[error("cannot {operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The store is unreachable.
    #[error("{host}: {what}")]
    Network { host: String, what: String },
    /// The store returned an error.
    #[error("{host} returned {status}{}{code} for {what}", if code.is_empty() { "" } else { " " })]
    Refused {
        host: String,
        status: u16,
        /// The store's error code, such as `AccessDenied`. May be empty.
        code: String,
        /// A user-facing description of the request.
        what: &'static str,
    },
    /// The response is invalid.
    #[error("{host}: {what}")]
    Malformed { host: String, what: String },
    /// The producer of the file's content failed.
    #[error("{0}")]
    Source(String),
}

impl Error {
    pub(crate) fn io(
        operation: &'static str,
        path: &Path,
    ) -> impl FnOnce(std::io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { operation, path, source }
    }

    pub(crate) fn network(host: &str, fault: Fault) -> Self {
        Self::Network { host: host.to_owned(), what: fault.what }
    }

    /// Returns true if the same request may succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Network { .. } => true,
            Self::Refused { status, .. } => matches!(status, 408 | 429 | 500..=599),
            Self::Settings(_) | Self::Io { .. } | Self::Malformed { .. } | Self::Source(_) => false,
        }
    }
}

/// Returns true if `name` is safe to use in paths and URLs.
pub(crate) fn is_name(name: &str) -> bool {
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_');
    !name.is_empty() && name.len() <= 200 && !name.starts_with('.') && name.bytes().all(is_plain)
}

fn checked(name: &str) -> Result<&str, Error> {
    match is_name(name) {
        true => Ok(name),
        false => Err(Error::Settings(format!("invalid file name '{name}'"))),
    }
}

/// A directory or bucket that stores files.
#[derive(Debug)]
pub struct Store(Kind);

#[derive(Debug)]
enum Kind {
    Directory(PathBuf),
    Bucket(Box<Bucket>),
}

impl Store {
    /// Opens `/directory` or `s3://BUCKET/PREFIX` without connecting. `role` must have the keys of
    /// the machine's role if [`Options::needs_role`] is true.
    ///
    /// # Errors
    /// The settings are invalid, or the credentials file cannot be read.
    pub fn open(place: &str, options: &Options, role: Option<Keys>) -> Result<Self, Error> {
        match Location::parse(place).map_err(Error::Settings)? {
            Location::Directory(path) => Ok(Self(Kind::Directory(path))),
            Location::Bucket { bucket, prefix } => {
                let keys = role.map_or_else(|| options.keys(), Ok).map_err(Error::Settings)?;
                let bucket = Bucket::open(options, keys, bucket, prefix)?;
                Ok(Self(Kind::Bucket(Box::new(bucket))))
            }
        }
    }

    /// Lists the files, sorted by name.
    pub async fn list(&self) -> Result<Vec<Entry>, Error> {
        let mut found = match &self.0 {
            Kind::Directory(path) => directory::list(path).await?,
            Kind::Bucket(bucket) => bucket.list().await?,
        };
        found.sort();
        Ok(found)
    }

    /// Writes a file atomically and returns its size.
    pub async fn write(&self, name: &str, pieces: Chunks) -> Result<u64, Error> {
        match &self.0 {
            Kind::Directory(path) => directory::write(path, checked(name)?, pieces).await,
            Kind::Bucket(bucket) => bucket.write(checked(name)?, pieces).await,
        }
    }

    /// Writes a file from memory.
    pub async fn write_small(&self, name: &str, content: Vec<u8>) -> Result<(), Error> {
        let (sender, pieces) = tokio::sync::mpsc::channel(2);
        // The channel has room for both items.
        let _ = sender.try_send(Ok(Some(content)));
        let _ = sender.try_send(Ok(None));
        self.write(name, pieces).await.map(drop)
    }

    /// Copies a file to `to` and returns its size.
    pub async fn read(&self, name: &str, to: Output<'_>) -> Result<u64, Error> {
        match &self.0 {
            Kind::Directory(path) => directory::read(path, checked(name)?, to).await,
            Kind::Bucket(bucket) => bucket.read(checked(name)?, to).await,
        }
    }

    /// Deletes a file. A missing file is not an error.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        match &self.0 {
            Kind::Directory(path) => directory::delete(path, checked(name)?).await,
            Kind::Bucket(bucket) => bucket.delete(checked(name)?).await,
        }
    }
}

/// Returns the next chunk, or `None` at the end of a complete file.
pub(crate) async fn next(pieces: &mut Chunks) -> Result<Option<Vec<u8>>, Error> {
    match pieces.recv().await {
        Some(piece) => piece.map_err(Error::Source),
        None => Err(Error::Source("the file's content ended before it was complete".to_owned())),
    }
}
