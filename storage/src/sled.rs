//! The on-disk engine. This is the only file that uses sled.
//!
//! sled 0.34.7 holds only state that can be rebuilt from a snapshot and the log. Two rules follow
//! from measurements (docs/decisions/003): values stay small, and there is only one tree. sled's
//! flush is not a durability barrier on Linux, because it never calls `fsync`. An incomplete last
//! write can make opening the store fail or panic. A store is therefore not trusted after a machine
//! crash: it is *set aside* (moved to another directory), and the caller rebuilds it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use crate::files;
use crate::kv::{Batch, Kv, KvError, KvStats, Page, Value, View, bounds};
use crate::limits::{KEY_BYTES_MAX, STORE_LOCK_POLL, STORE_LOCK_TIMEOUT, VALUE_BYTES_MAX};

/// sled's segment size. sled writes a page that is larger than a quarter of a segment to a side
/// file. It never syncs that file, and its cache counts the page as empty. To avoid this, the value
/// is the smallest power of two that leaves room for a page with 16 rows (the maximum) of the
/// largest keys and values.
const SEGMENT_BYTES: usize = 4 << 20;
const _: () = assert!(16 * (VALUE_BYTES_MAX + KEY_BYTES_MAX) < SEGMENT_BYTES / 4);

/// Approximate rows per page. A page with 17 rows is split in two.
const PAGE_ROWS: usize = 12;

/// One extra page access is made per this many bytes of pages used; see [`SledKv::used_bytes`].
const LOOK_BYTES: usize = 8 * 1024;

/// Number of writes after which sled is forced to free memory. sled frees the data that a batch
/// replaces, including pages, in small pieces. It frees one piece each time the engine is used,
/// which is only about once per batch. Writing a million rows in batches of 4,000 took 920 MiB
/// without forced freeing and 250 MiB with it.
const WRITES_PER_FREEING: usize = 64;

/// Bytes of rows after which sled's file is synced. The purpose is to keep syncs of the Raft log
/// fast; durability does not depend on it. A log sync may have to wait for all newly allocated
/// writes of other files, so the amount of unsynced data must stay small.
const SYNC_BYTES: usize = 4 << 20;

#[derive(Debug, Clone)]
pub struct SledOptions {
    /// Page cache size. The process uses about 1.3 times as much memory.
    pub cache_bytes: u64,
    /// Interval at which sled writes dirty pages. Not a durability guarantee.
    pub flush_every_ms: u64,
}

impl Default for SledOptions {
    fn default() -> Self {
        Self { cache_bytes: 64 * 1024 * 1024, flush_every_ms: 5_000 }
    }
}

/// The result of [`open_or_set_aside`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenOutcome {
    /// The store is intact, or new if there was none.
    Clean,
    /// The store could not be trusted and was replaced with an empty store.
    SetAside {
        /// New path of the old store.
        path: PathBuf,
        reason: String,
    },
}

#[derive(Debug)]
pub struct SledKv {
    db: ::sled::Db,
    dir: PathBuf,
    /// A second descriptor of the engine's file, for the `fdatasync` that the engine omits.
    data_file: File,
    boot_id: String,
    is_closed: AtomicBool,
    is_damaged: AtomicBool,
    /// Bytes of pages used so far. When its cache is over capacity, sled evicts pages only after 64
    /// accesses to one of its 256 cache shards, regardless of page size. With 16 KiB rows, it kept
    /// a whole 1 GB state in memory. Large pages therefore get extra accesses, which make sled
    /// evict sooner.
    used_bytes: AtomicUsize,
    /// Bytes of rows written since sled's file was last synced.
    unsynced_bytes: AtomicUsize,
}

impl SledKv {
    /// Opens or creates a store without checking its marker. Most callers should use
    /// [`open_or_set_aside`].
    ///
    /// # Errors
    ///
    /// [`KvError::Corrupt`] if sled fails or panics on its files, [`KvError::InUse`] if another
    /// process has them open, or an I/O error.
    pub fn open(dir: &Path, options: &SledOptions) -> Result<Self, KvError> {
        Self::open_in_thread(dir, options, "")
    }

    /// sled panics on some corrupt files. In a separate thread, the panic is only a failed join.
    fn open_in_thread(dir: &Path, options: &SledOptions, boot_id: &str) -> Result<Self, KvError> {
        let config = ::sled::Config::new()
            .path(dir)
            .segment_size(SEGMENT_BYTES)
            .cache_capacity(options.cache_bytes)
            .flush_every_ms(Some(options.flush_every_ms));
        let opened = thread::Builder::new()
            .name("kedge-store-open".to_owned())
            .spawn(move || open_when_free(&config))
            .map_err(|error| KvError::from_io("starting thread", dir, &error))?
            .join();
        let db = match opened {
            Ok(Ok(db)) => db,
            Ok(Err(error)) => return Err(open_error(dir, &error)),
            Err(panic) => {
                return Err(corrupt(dir, format!("engine panicked: {}", text_of(&*panic))));
            }
        };
        let data_path = dir.join("db");
        let data_file = File::options()
            .read(true)
            .write(true)
            .open(&data_path)
            .map_err(|error| KvError::from_io("opening data file", &data_path, &error))?;
        sync_new_files(dir).map_err(|error| KvError::from_io("syncing new store", dir, &error))?;
        let (dir, boot_id) = (dir.to_owned(), boot_id.to_owned());
        Ok(Self {
            db,
            dir,
            data_file,
            boot_id,
            is_closed: AtomicBool::new(false),
            is_damaged: AtomicBool::new(false),
            used_bytes: AtomicUsize::new(0),
            unsynced_bytes: AtomicUsize::new(0),
        })
    }

    /// Adds `page_bytes` to `used_bytes` and returns the number of extra page accesses to make.
    fn looks_due(&self, page_bytes: usize) -> usize {
        let before = self.used_bytes.fetch_add(page_bytes, Ordering::Relaxed);
        // The counter may wrap around.
        (before.wrapping_add(page_bytes) / LOOK_BYTES).saturating_sub(before / LOOK_BYTES)
    }

    fn look(&self, key: &[u8], count: usize) -> Result<(), KvError> {
        for _ in 0..count {
            self.db.contains_key(key).map_err(|error| self.error("reading", &error))?;
        }
        Ok(())
    }

    /// Makes everything durable, marks the store as cleanly closed and rejects later writes. Call
    /// it after all writers have stopped. On failure the store is not marked.
    pub fn mark_clean(&self) -> Result<(), KvError> {
        self.is_closed.store(true, Ordering::SeqCst);
        self.flush()?;
        if self.is_damaged.load(Ordering::SeqCst) {
            return Ok(());
        }
        write_marker(&self.dir, State::Clean, &self.boot_id)
    }

    /// Records on disk that the content is wrong. The next [`open_or_set_aside`] sets the store
    /// aside, however it was closed.
    pub fn mark_damaged(&self) -> Result<(), KvError> {
        self.is_closed.store(true, Ordering::SeqCst);
        self.is_damaged.store(true, Ordering::SeqCst);
        write_marker(&self.dir, State::Damaged, &self.boot_id)
    }

    pub fn disk_bytes(&self) -> Result<u64, KvError> {
        self.db.size_on_disk().map_err(|error| self.error("measuring", &error))
    }

    fn flush(&self) -> Result<(), KvError> {
        self.db.flush().map_err(|error| self.error("flushing", &error))?;
        self.sync_file()
    }

    fn sync_file(&self) -> Result<(), KvError> {
        self.data_file
            .sync_data()
            .map_err(|error| KvError::from_io("syncing data file", &self.dir, &error))
    }

    fn error(&self, operation: &'static str, error: &::sled::Error) -> KvError {
        match error {
            ::sled::Error::Io(error) => KvError::from_io(operation, &self.dir, error),
            ::sled::Error::CollectionNotFound(_)
            | ::sled::Error::Unsupported(_)
            | ::sled::Error::ReportableBug(_)
            | ::sled::Error::Corruption { .. } => corrupt(&self.dir, error.to_string()),
        }
    }
}

impl View for SledKv {
    fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError> {
        let value = self.db.get(key).map_err(|error| self.error("reading", &error))?;
        if let Some(value) = &value {
            self.look(key, self.looks_due(value.len() * PAGE_ROWS))?;
        }
        Ok(value.map(|value| Value::copy_from_slice(&value)))
    }

    fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        limit: usize,
    ) -> Result<Page, KvError> {
        let Some(bounds) = bounds(start, end) else { return Ok(Vec::new()) };
        let read = |item: ::sled::Result<(::sled::IVec, ::sled::IVec)>| {
            let (key, value) = item.map_err(|error| self.error("reading", &error))?;
            Ok((key.to_vec(), Value::copy_from_slice(&value)))
        };
        let found = self.db.range::<&[u8], _>(bounds);
        let page: Page = if reverse {
            found.rev().take(limit).map(read).collect::<Result<_, KvError>>()?
        } else {
            found.take(limit).map(read).collect::<Result<_, KvError>>()?
        };
        for (key, value) in &page {
            self.look(key, self.looks_due(value.len()))?;
        }
        Ok(page)
    }
}

impl Kv for SledKv {
    fn apply(&self, batch: Batch) -> Result<(), KvError> {
        batch.check()?;
        if self.is_closed.load(Ordering::SeqCst) {
            return Err(KvError::Closed);
        }
        let mut writes = ::sled::Batch::default();
        let mut looks = Vec::new();
        let mut bytes = 0;
        let writes_count = batch.len();
        for (key, value) in batch.into_writes() {
            // A batch blocks all readers, so load its pages from the disk before it starts.
            self.look(&key, 1)?;

            let Some(value) = value else {
                writes.remove(key);
                continue;
            };
            bytes += key.len() + value.len();
            let count = self.looks_due(value.len() * PAGE_ROWS);
            if count > 0 {
                looks.push((key.clone(), count));
            }
            writes.insert(key, &value[..]);
        }
        self.db.apply_batch(writes).map_err(|error| self.error("writing", &error))?;
        for _ in 0..writes_count / WRITES_PER_FREEING {
            crossbeam_epoch::pin().flush();
        }
        if self.unsynced_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes >= SYNC_BYTES {
            self.unsynced_bytes.store(0, Ordering::Relaxed);
            self.sync_file()?;
        }
        looks.iter().try_for_each(|(key, count)| self.look(key, *count))
    }

    fn durable_point(&self) -> Result<(), KvError> {
        self.flush()
    }

    fn clear(&self) -> Result<(), KvError> {
        if self.is_closed.load(Ordering::SeqCst) {
            return Err(KvError::Closed);
        }
        self.db.clear().map_err(|error| self.error("clearing", &error))
    }

    fn stats(&self) -> Result<KvStats, KvError> {
        let mut stats = KvStats::default();
        for item in self.db.iter() {
            let (key, value) = item.map_err(|error| self.error("reading", &error))?;
            stats.keys_count += 1;
            stats.live_bytes += (key.len() + value.len()) as u64;
        }
        stats.disk_bytes =
            self.db.size_on_disk().map_err(|error| self.error("measuring", &error))?;
        Ok(stats)
    }
}

/// Opens the store in `dir`. In two cases, sets the store aside and creates an empty store: if sled
/// fails on its files, or if the machine has rebooted (`boot_id` has changed) without a clean
/// close. At most one old store is kept.
///
/// An empty `boot_id`, from a system that has no boot ID, counts as a reboot.
///
/// # Errors
///
/// [`KvError::InUse`], a full disk or another I/O error. Nothing is set aside in these cases.
pub fn open_or_set_aside(
    dir: &Path,
    options: &SledOptions,
    boot_id: &str,
) -> Result<(SledKv, OpenOutcome), KvError> {
    let mut outcome = OpenOutcome::Clean;
    if let Some(reason) = distrust(dir, boot_id)? {
        outcome = set_aside(dir, reason)?;
    }
    // Write the marker before sled writes anything, so that kedge never leaves a store without a
    // marker.
    write_marker(dir, State::Open, boot_id)?;
    match SledKv::open_in_thread(dir, options, boot_id) {
        Err(KvError::Corrupt { reason, .. }) => {
            outcome = set_aside(dir, reason)?;
            let kv = SledKv::open_in_thread(dir, options, boot_id)?;
            Ok((kv, outcome))
        }
        other => Ok((other?, outcome)),
    }
}

/// Removes the stores that were set aside. Called once the state has been rebuilt.
pub fn remove_set_aside(dir: &Path) -> Result<(), KvError> {
    let fail = |path: &Path, error: &io::Error| KvError::from_io("removing old store", path, error);
    for (path, _) in list_set_aside(dir).map_err(|e| fail(dir, &e))? {
        fs::remove_dir_all(&path).map_err(|e| fail(&path, &e))?;
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum State {
    Open,
    Clean,
    Damaged,
}

fn marker_path(dir: &Path) -> PathBuf {
    files::with_suffix(dir, ".marker")
}

fn write_marker(dir: &Path, state: State, boot_id: &str) -> Result<(), KvError> {
    let path = marker_path(dir);
    let word = match state {
        State::Open => "open",
        State::Clean => "clean",
        State::Damaged => "damaged",
    };
    fs::create_dir_all(files::parent(dir))
        .and_then(|()| {
            files::replace_durably(&path, format!("{word} {boot_id}\n").as_bytes(), 0o600)
        })
        .map_err(|error| KvError::from_io("writing marker", &path, &error))
}

/// Returns the reason that the store in `dir` cannot be trusted, if any.
fn distrust(dir: &Path, boot_id: &str) -> Result<Option<String>, KvError> {
    if !dir.exists() {
        return Ok(None);
    }
    let path = marker_path(dir);
    let marker = match files::read_small(&path) {
        Ok(marker) => marker,
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Ok(Some("its marker is unreadable".to_owned()));
        }
        Err(error) => return Err(KvError::from_io("reading marker", &path, &error)),
    };
    let Some(marker) = marker else { return Ok(Some("it has no marker".to_owned())) };
    let reason = match marker.trim_end().split_once(' ').unwrap_or((marker.trim_end(), "")) {
        ("clean", _) => None,
        ("open", before) if !boot_id.is_empty() && before == boot_id => None,
        ("open", _) => Some("the machine stopped without a clean shutdown"),
        ("damaged", _) => Some("its content was found to be wrong"),
        _ => Some("its marker is unreadable"),
    };
    Ok(reason.map(str::to_owned))
}

fn set_aside(dir: &Path, reason: String) -> Result<OpenOutcome, KvError> {
    let fail =
        |path: &Path, error: &io::Error| KvError::from_io("setting store aside", path, error);
    let before = list_set_aside(dir).map_err(|e| fail(dir, &e))?;
    let number = before.iter().map(|(_, number)| number + 1).max().unwrap_or(1);
    let path = files::with_suffix(dir, &format!("{SET_ASIDE}{number}"));
    fs::rename(dir, &path).map_err(|e| fail(&path, &e))?;
    // One old store is enough for diagnosis; more would fill the disk.
    for (old, _) in before {
        fs::remove_dir_all(&old).map_err(|e| fail(&old, &e))?;
    }
    files::sync_dir(files::parent(dir)).map_err(|e| fail(dir, &e))?;
    tracing::warn!(path = %path.display(), reason, "store set aside; it will be rebuilt");
    Ok(OpenOutcome::SetAside { path, reason })
}

const SET_ASIDE: &str = ".set-aside-";

fn list_set_aside(dir: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let Some(name) = dir.file_name().and_then(|name| name.to_str()) else {
        return Ok(Vec::new());
    };
    let prefix = format!("{name}{SET_ASIDE}");
    let mut found = Vec::new();
    for entry in fs::read_dir(files::parent(dir))? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix(&prefix)?.parse().ok());
        found.extend(number.map(|number| (entry.path(), number)));
    }
    Ok(found)
}

/// sled syncs neither its configuration file nor its directory, so without this a power failure can
/// leave a store that does not open.
fn sync_new_files(dir: &Path) -> io::Result<()> {
    for name in ["conf", "db"] {
        let path = dir.join(name);
        if path.exists() {
            File::open(&path)?.sync_all()?;
        }
    }
    files::sync_dir(dir)?;
    files::sync_dir(files::parent(dir))
}

/// Opens a store, retrying while it is locked. sled's threads hold the lock briefly after the last
/// handle is dropped.
fn open_when_free(config: &::sled::Config) -> ::sled::Result<::sled::Db> {
    let began = Instant::now();
    loop {
        match config.open() {
            Err(error) if is_locked(&error) && began.elapsed() < STORE_LOCK_TIMEOUT => {
                thread::sleep(STORE_LOCK_POLL);
            }
            opened => return opened,
        }
    }
}

/// Only the error text distinguishes a held lock from corruption (sled 0.34.7, config.rs).
fn is_locked(error: &::sled::Error) -> bool {
    matches!(error, ::sled::Error::Io(io) if io.to_string().contains("could not acquire lock"))
}

fn open_error(dir: &Path, error: &::sled::Error) -> KvError {
    match error {
        error if is_locked(error) => KvError::InUse { path: dir.display().to_string() },
        // These errors come from the system and do not indicate corrupt files.
        ::sled::Error::Io(io)
            if files::is_disk_full(io)
                || matches!(
                    io.kind(),
                    io::ErrorKind::PermissionDenied
                        | io::ErrorKind::ReadOnlyFilesystem
                        | io::ErrorKind::NotADirectory
                        | io::ErrorKind::OutOfMemory
                ) =>
        {
            KvError::from_io("opening store", dir, io)
        }
        ::sled::Error::Io(_)
        | ::sled::Error::CollectionNotFound(_)
        | ::sled::Error::Unsupported(_)
        | ::sled::Error::ReportableBug(_)
        | ::sled::Error::Corruption { .. } => corrupt(dir, error.to_string()),
    }
}

fn corrupt(dir: &Path, reason: String) -> KvError {
    KvError::Corrupt { path: dir.display().to_string(), reason }
}

fn text_of(panic: &(dyn std::any::Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no message")
}

#[cfg(test)]
#[path = "sled/tests.rs"]
mod tests;
