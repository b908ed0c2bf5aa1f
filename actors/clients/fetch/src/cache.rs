//! A content-addressed cache of downloaded documents (*bodies*), with the metadata (*notes*) for
//! conditional requests.
//!
//! ```text
//! lock                                       held by the running sync
//! <driver>/notes/<hash of location>.json     validators, digest, length
//! <driver>/bodies/<sha256>                   documents
//! <driver>/partial/<hash of location>        unfinished download, with its validators in ….json
//! <driver>/scratch/                          temporary files; emptied by the next sync
//! ```
//!
//! A body is complete, durable and named by its digest before a note refers to it, and notes are
//! replaced atomically. A crash therefore leaves either the old document or the new one.

use crate::limits;
use crate::lock::FileLock;
use kedge_artifact::time::Timestamp;
use kedge_sha256::Sha256;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// Metadata of one cached document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Note {
    /// Hex-encoded SHA-256 of the body.
    pub(crate) digest: String,
    pub(crate) bytes: u64,
    #[serde(flatten)]
    pub(crate) validators: Validators,
    /// Digests of related bodies, such as a list of deletions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lists: Vec<String>,
    /// For API responses: the body includes all changes up to this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since: Option<Timestamp>,
    /// For a list of changes: listed records that the source did not have yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) not_found: Vec<String>,
}

/// The values that identify a version of a document, for conditional requests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Validators {
    /// `ETag`.
    pub(crate) etag: Option<String>,
    /// `Last-Modified`, or the size and modification time of a local file.
    pub(crate) modified: Option<String>,
}

/// The locked cache of all feeds.
#[derive(Debug, Clone)]
pub(crate) struct RawCache {
    dir: PathBuf,
    lock: Arc<FileLock>,
    /// Has one receiver for each [`DriverCache`] in use.
    users: watch::Sender<()>,
}

impl RawCache {
    /// Opens or creates a cache. Fails if another sync is using it.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        match FileLock::try_acquire(File::create(dir.join("lock"))?) {
            Ok(lock) => Ok(Self {
                dir: dir.to_owned(),
                lock: Arc::new(lock),
                users: watch::Sender::new(()),
            }),
            Err(TryLockError::Error(error)) => Err(error),
            Err(TryLockError::WouldBlock) => {
                Err(io::Error::new(io::ErrorKind::ResourceBusy, "in use by another sync"))
            }
        }
    }

    pub(crate) fn wait_until_unlocked(dir: &Path) -> io::Result<()> {
        match File::options().write(true).open(dir.join("lock")) {
            Ok(file) => FileLock::acquire(file).map(drop),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the cache of one feed, deleting any scratch files that an interrupted sync left.
    pub(crate) fn driver(&self, name: &str) -> io::Result<DriverCache> {
        let dir = self.dir.join(name);
        for folder in ["notes", "bodies", "partial"] {
            fs::create_dir_all(dir.join(folder))?;
        }
        let scratch = dir.join("scratch");
        if scratch.exists() {
            fs::remove_dir_all(&scratch)?;
        }
        fs::create_dir(&scratch)?;
        let (used, scratches) = (Mutex::default(), AtomicU64::new(0));
        let lock = Arc::clone(&self.lock);
        let user = self.users.subscribe();
        Ok(DriverCache(Arc::new(Inner { dir, used, scratches, _lock: lock, _user: user })))
    }

    /// Waits until every [`DriverCache`] has been dropped.
    pub(crate) async fn wait_until_unused(&self) {
        self.users.closed().await;
    }
}

/// The cache of one feed. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct DriverCache(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    /// Hashes of the locations that this sync has used. All other entries are stale.
    used: Mutex<BTreeSet<String>>,
    scratches: AtomicU64,
    _lock: Arc<FileLock>,
    /// Declared last, so that the lock is dropped before the cache counts as unused.
    _user: watch::Receiver<()>,
}

impl DriverCache {
    /// Returns the note for `location`, if its body exists and has the expected length.
    pub(crate) fn note(&self, location: &str) -> Option<Note> {
        let note: Note = read_json(&self.note_path(location))?;
        let whole = is_digest(&note.digest)
            && fs::metadata(self.body(&note.digest)).is_ok_and(|m| m.len() == note.bytes);
        whole.then_some(note)
    }

    /// Stores the note for a body that [`DriverCache::adopt`] has added.
    pub(crate) fn store_note(&self, location: &str, note: &Note) -> io::Result<()> {
        write_json(&self.note_path(location), note)
    }

    /// Removes the notes of an unusable body, so that the next sync downloads it unconditionally.
    pub(crate) fn invalidate(&self, digest: &str) -> io::Result<()> {
        for entry in fs::read_dir(self.0.dir.join("notes"))? {
            let path = entry?.path();
            if read_json::<Note>(&path).is_some_and(|note| note.digest == digest) {
                remove_if_exists(&path)?;
            }
        }
        Ok(())
    }

    pub(crate) fn body(&self, digest: &str) -> PathBuf {
        self.0.dir.join("bodies").join(digest)
    }

    /// Returns the path for a download in progress.
    pub(crate) fn partial(&self, location: &str) -> PathBuf {
        self.0.dir.join("partial").join(self.hash(location))
    }

    /// Returns a new path for a temporary file of this sync.
    pub(crate) fn scratch(&self) -> PathBuf {
        let number = self.0.scratches.fetch_add(1, Ordering::Relaxed);
        self.0.dir.join("scratch").join(number.to_string())
    }

    /// Returns the validators of an unfinished download, if there is one.
    pub(crate) fn partial_validators(&self, location: &str) -> Option<Validators> {
        read_json(&self.partial(location).with_extension("json"))
    }

    /// Stores the validators of a download that is starting.
    pub(crate) fn begin_partial(&self, location: &str, validators: &Validators) -> io::Result<()> {
        write_json(&self.partial(location).with_extension("json"), validators)
    }

    /// Removes a partial download and its validators.
    pub(crate) fn end_partial(&self, location: &str) -> io::Result<()> {
        let path = self.partial(location);
        remove_if_exists(&path.with_extension("json"))?;
        remove_all(&path)
    }

    /// Adds a finished file as a body: computes its digest, syncs it to disk and moves it into
    /// place.
    pub(crate) fn adopt(&self, location: &str, file: &Path) -> io::Result<Note> {
        let (digest, bytes) = digest_of(file)?;
        crate::draft::sync_file(file)?;
        fs::rename(file, self.body(&digest))?;
        self.end_partial(location)?;
        Ok(Note { digest, bytes, ..Note::default() })
    }

    /// Opens a body after verifying its digest. A corrupt body is removed, so that the next sync
    /// downloads it again.
    pub(crate) fn open_body(&self, note_digest: &str) -> io::Result<File> {
        let path = self.body(note_digest);
        let (digest, _) = digest_of(&path)?;
        if digest != note_digest {
            remove_if_exists(&path)?;
            let what = format!("cached file {} does not match its digest", path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        File::open(path)
    }

    /// Deletes bodies that no note refers to. If the sync covered all of the feed's documents
    /// (`was_complete`), also deletes the entries that it did not use.
    pub(crate) fn sweep(&self, was_complete: bool) -> io::Result<()> {
        let used = self.0.used.lock().clone();
        let mut named = BTreeSet::new();
        for folder in ["notes", "partial"] {
            for entry in fs::read_dir(self.0.dir.join(folder))? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                let (hash, ending) = name.split_once('.').unwrap_or((&name, ""));
                if was_complete && !used.contains(hash) || ending == "new" {
                    remove_all(&entry.path())?;
                } else if let Some(note) = read_json::<Note>(&entry.path()) {
                    named.insert(note.digest);
                    named.extend(note.lists);
                }
            }
        }
        for entry in fs::read_dir(self.0.dir.join("bodies"))? {
            let entry = entry?;
            if !named.contains(entry.file_name().to_string_lossy().as_ref()) {
                fs::remove_file(entry.path())?;
            }
        }
        fs::read_dir(self.0.dir.join("scratch"))?.try_for_each(|entry| remove_all(&entry?.path()))
    }

    fn note_path(&self, location: &str) -> PathBuf {
        self.0.dir.join("notes").join(self.hash(location)).with_extension("json")
    }

    /// Returns the file name for a location and marks it as used.
    fn hash(&self, location: &str) -> String {
        let hash = hex::encode(&Sha256::digest(location.as_bytes())[..16]);
        self.0.used.lock().insert(hash.clone());
        hash
    }
}

fn is_digest(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the hex-encoded SHA-256 and the length of a file.
pub(crate) fn digest_of(path: &Path) -> io::Result<(String, u64)> {
    let mut file = File::open(path)?;
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; 256 << 10];
    let mut bytes = 0;
    loop {
        let count = file.read(&mut buffer)?;
        if count == 0 {
            return Ok((hex::encode(hasher.finalize()), bytes));
        }
        hasher.update(&buffer[..count]);
        bytes += count as u64;
    }
}

/// Reads a metadata file. Returns `None` if it is missing or invalid, in which case the document is
/// downloaded again.
pub(crate) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Option<T> {
    let mut text = Vec::new();
    File::open(path).ok()?.take(limits::BOOKKEEPING_BYTES).read_to_end(&mut text).ok()?;
    serde_json::from_slice(&text).ok()
}

pub(crate) fn write_json<T: Serialize>(path: &Path, value: &T) -> io::Result<()> {
    let fresh = path.with_extension("new");
    fs::write(&fresh, serde_json::to_vec(value)?)?;
    fs::rename(fresh, path)
}

pub(crate) fn remove_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Removes a file, or a directory and its contents.
pub(crate) fn remove_all(path: &Path) -> io::Result<()> {
    if path.is_dir() { fs::remove_dir_all(path) } else { remove_if_exists(path) }
}
