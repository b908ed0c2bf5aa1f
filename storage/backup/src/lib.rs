//! Backup files. A backup is one encrypted, authenticated stream. It holds a snapshot of the
//! replicated state, the blobs that the state references, and the key that decrypts the state's
//! secrets. An incremental backup omits the blobs that its *base* backups already hold.
//!
//! [`Writer`] streams content into a backup, and [`Reader`] parses a backup as untrusted input.
//! [`contents()`] verifies a backup without keeping its data, and [`chain()`] orders an incremental
//! backup and its bases. [`Extractor`] reads single blobs. The format is defined in [`header`],
//! [`sealing`] and [`record`] (docs/decisions/006-backup-format.md).
//!
//! This crate must not interpret snapshots or blobs, and must not depend on where they are read
//! from or written to. It opens no files and has no async code.

pub mod limits;

pub mod header;
pub mod passphrase;
pub mod record;

mod chain;
mod contents;
mod extract;
mod reader;
pub mod sealing;
mod writer;

pub use chain::{ChainError, INCREMENT_MARK, chain};
pub use contents::{Contents, contents};
pub use extract::Extractor;
pub use header::{BackupId, Header};
pub use passphrase::{Passphrase, PassphraseError};
pub use reader::{ReadError, Reader, Record, read_header};
pub use record::Digest;
pub use writer::{BackupMetadata, WriteError, Writer};
