//! Scheduled backups. The leader creates backups, deletes those outside the retention rules
//! (`retention`), and periodically verifies the newest one with a *test restore* into a temporary
//! directory (`test_restore`). Backups can be incremental (`base`). `reading` restores single blobs, and
//! `destination` finds the files for a complete restore.
//!
//! The schedule is not part of the replicated state. File names (`names`) record when a backup was
//! created and last restored, so a new leader continues where the previous one stopped.

pub mod options;

mod base;
mod destination;
mod names;
mod reading;
mod retention;
mod schedule;
mod test_restore;

pub use destination::Destination;
pub use names::StoredBackup;

use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::time::Timestamp;
use kedge_cluster::offline::BackupError;
use kedge_cluster::offline::backup::{Backup, BackupSummary, Base, Passphrase, backup, pieces};
use kedge_model::backup::{Change, LEVEL, Outcome};
use kedge_model::command::{Command, entities};
use kedge_offsite::Store;
use kedge_state::version;
use options::BackupOptions;
use parking_lot::Mutex;
use schedule::{DueAction, LatestTimes, RestoreAttempt, old, past};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;

/// Error code returned while another backup or test restore is running.
const RUNNING: &str = "backup_running";
/// Number of chunks (about 64 KiB each) that may be buffered for a slow store.
const PIECES_WAITING: usize = 16;
/// Maximum size of the passphrase file.
const PASSPHRASE_BYTES_MAX: u64 = 4 * 1024;
/// How long a listing is cached. Backups can also be deleted externally.
const LISTING_TTL: Duration = Duration::from_secs(3_600);
/// Delay before the next attempt after a failure, unless the interval of the backups is shorter.
const RETRY: Duration = Duration::from_secs(600);

type BackupResult = Result<BackupSummary, BackupError>;

/// The status of scheduled backups, as known to this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupStatus {
    /// The destination; empty if scheduled backups are disabled.
    pub to: String,
    pub interval_minutes: u32,
    /// Existing backups, oldest first.
    pub kept: Vec<StoredBackup>,
    /// The last failure on this node since it started. Cleared by the next success on any
    /// node.
    pub failure: Option<(Timestamp, String)>,
}

#[derive(Default)]
struct Memory {
    /// Times of the newest backup and test restore, as of the last listing.
    newest: Option<(Instant, LatestTimes)>,
    failure: Option<(Timestamp, String)>,
    failed: Option<(Instant, Fault)>,
    tried: Option<RestoreAttempt>,
}

/// Creates, prunes and tests scheduled backups.
pub struct Backups {
    shared: Arc<Shared>,
    memory: Mutex<Memory>,
    place: Arc<Semaphore>,
    /// Allows one test restore at a time, because they share a directory.
    trials: Arc<Semaphore>,
}

fn failed(error: impl std::fmt::Display) -> Fault {
    Fault::transient("backup_failed", 502, error.to_string())
}

impl Backups {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let (place, trials) = (Arc::new(Semaphore::new(1)), Arc::new(Semaphore::new(1)));
        Self { shared, memory: Mutex::default(), place, trials }
    }

    /// Acquires the permit to create a backup. A node creates one backup at a time, scheduled or
    /// manual, because each reads every blob.
    ///
    /// # Errors
    /// Fails if another backup is running.
    pub fn begin(&self) -> Result<OwnedSemaphorePermit, Fault> {
        let text = "another backup is running; try again when it has finished";
        let place = Arc::clone(&self.place).try_acquire_owned();
        place.map_err(|_| Fault::transient(RUNNING, 503, text))
    }

    /// Deletes, in the background, the files left by a test restore that a crash interrupted.
    pub(crate) fn clean_up(&self) {
        let dir = test_restore::directory(&self.shared);
        if !dir.exists() {
            return;
        }
        let Ok(place) = Arc::clone(&self.trials).try_acquire_owned() else { return };
        kedge_task::spawn(async move {
            let _place = place;
            test_restore::delete(dir).await.unwrap_or_else(|error| tracing::warn!("{error}"));
        });
    }

    fn options(&self) -> &BackupOptions {
        &self.shared.options.backups
    }

    async fn store(&self) -> Result<Store, Fault> {
        if !self.options().is_on() {
            let text = "no backup destination is configured; set work.backups.to in the configuration \
                 file";
            return Err(Fault::permanent("backups_off", 409, text));
        }
        let options = self.options();
        destination::open(&options.to, &options.s3, &self.shared.registry, self.shared.now()).await
    }

    fn cluster(&self) -> String {
        self.shared.handle.identity().cluster.to_string()
    }

    async fn list(&self, store: &Store) -> Result<Vec<StoredBackup>, Fault> {
        let files = store.list().await.map_err(failed)?;
        let now = self.shared.now();
        let kept = names::kept(&self.cluster(), &files, now);
        self.remember(LatestTimes::of(&kept, now));
        Ok(kept)
    }

    fn remember(&self, newest: LatestTimes) {
        self.memory.lock().newest = Some((Instant::now(), newest));
        self.shared.metrics.backups(newest.completed, newest.restored);
    }

    /// Lists the destination and returns the backup status.
    pub async fn status(&self) -> Result<BackupStatus, Fault> {
        let options = self.options();
        let kept = match options.is_on() {
            true => self.list(&self.store().await?).await?,
            false => Vec::new(),
        };

        let newest = LatestTimes::of(&kept, self.shared.now());
        let failure = self.memory.lock().failure.clone();
        let failure = failure.filter(|(at, _)| !newest.has_success_after(*at));

        let (to, interval_minutes) = (options.to.clone(), options.interval_minutes);
        Ok(BackupStatus { to, interval_minutes, kept, failure })
    }

    /// Runs the backup and test restore if they are due. Returns how many of them ran.
    pub(crate) async fn run(&self) -> Result<u64, Fault> {
        if !self.options().is_on() {
            return Ok(0);
        }

        // Until the retry, the task must not count as successful.
        let interval = Duration::from_secs(u64::from(self.options().interval_minutes) * 60);
        let retry = RETRY.min(interval);
        if let Some((at, fault)) = &self.memory.lock().failed
            && at.elapsed() < retry
        {
            return Err(fault.clone());
        }

        let done = self.do_due().await;
        let Err(fault) = &done else { return done };
        if fault.code == RUNNING {
            // A manual backup is running and takes the place of the scheduled one.
            return Ok(0);
        }
        let (now, text) = (self.shared.now(), fault.message.clone());
        let repeated = Fault { message: format!("{text} (last attempt: {now})"), ..fault.clone() };
        let is_first_failure = {
            let mut memory = self.memory.lock();
            memory.failed = Some((Instant::now(), repeated));
            memory.failure.replace((now, text.clone())).is_none()
        };
        if is_first_failure {
            self.record_event("", Outcome::Failed, text).await;
        }
        done
    }

    /// Records a backup event, which also triggers notifications. A failure to record it is only
    /// logged.
    async fn record_event(&self, name: &str, outcome: Outcome, error: String) {
        match outcome {
            Outcome::Failed => {}
            Outcome::Made | Outcome::Restored => {
                let mut memory = self.memory.lock();
                (memory.failure, memory.failed) = (None, None);
            }
        }
        let change = Change::Tell { name: name.to_owned(), outcome, error };
        let command = Command::Entity(Box::new(entities::Change::Backup(change)));
        let level = self.shared.handle.read(version::level).unwrap_or_default();
        if level >= LEVEL
            && let Err(error) = self.shared.propose(command).await
        {
            tracing::warn!(%error, "failed to record backup event");
        }
    }

    async fn do_due(&self) -> Result<u64, Fault> {
        let mut done = 0;
        if self.due().await? == DueAction::Backup {
            self.make().await?;
            done += 1;
        }
        // Run the test restore in the same run as the backup. With a short interval, another backup
        // is already due in the next run.
        if self.due().await? == DueAction::Restore {
            self.restore_newest().await?;
            done += 1;
        }
        Ok(done)
    }

    async fn due(&self) -> Result<DueAction, Fault> {
        // Use `now` instead of `guarded_now`, which lags after an outage. An extra backup is
        // harmless, but a late backup is not.
        let now = self.shared.now();
        let known = self.memory.lock().newest;
        let newest = match known {
            Some((at, newest)) if at.elapsed() < LISTING_TTL && newest.is_before(now) => newest,
            Some(_) | None => {
                LatestTimes::of(&self.list(&self.store().await?).await?, self.shared.now())
            }
        };
        let tried = self.memory.lock().tried;
        Ok(newest.due(self.options(), tried, self.shared.now()))
    }

    /// Creates a backup, deletes those outside the retention rules, and returns the new backup's
    /// name.
    ///
    /// # Errors
    /// Fails if no destination is configured, another backup is running, or writing or pruning
    /// fails. A failed write leaves no file. If blobs are lost, the backup is stored and then
    /// reported as a failure.
    pub async fn make(&self) -> Result<String, Fault> {
        let store = self.store().await?;
        let _place = self.begin()?;
        let passphrase = self.passphrase().await?;
        let now = self.shared.now();
        let (mut name, base) = match self.base(&store, &passphrase, now).await? {
            Some((name, base)) => (names::of_increment(&name, now), Some(base)),
            None => (names::of_backup(&self.cluster(), now), None),
        };

        // The name must show whether the backup is complete, which is known only at its end.
        let attempt = |may_be_incomplete| Backup {
            passphrase: passphrase.clone(),
            base: base.clone(),
            may_be_incomplete,
        };
        let (mut written, mut made) = self.write(&store, &name, attempt(false)).await;
        let is_incomplete =
            matches!(made, Some(Err(BackupError::Lost { .. } | BackupError::Blob { .. })));
        if is_incomplete {
            name = names::of_incomplete(&name);
            (written, made) = self.write(&store, &name, attempt(true)).await;
        }
        let bytes = written?;
        tracing::info!(name, bytes, "scheduled backup created");

        // Update the schedule before anything else can fail: the backup exists, so the next one is
        // due an interval later.
        let known = self.memory.lock().newest;
        if let Some((_, newest)) = known {
            let completed = if is_incomplete { newest.completed } else { Some(now) };
            self.remember(LatestTimes { made: Some(now), completed, ..newest });
        }
        if !is_incomplete {
            self.record_event(&name, Outcome::Made, String::new()).await;
        }
        self.delete_old(&store, &name).await.map_err(|fault| {
            failed(format!(
                "backup {name} was created, but old backups could not be deleted: {}",
                fault.message
            ))
        })?;

        if is_incomplete {
            let count = made.and_then(Result::ok).map_or(0, |summary| summary.lost.len());
            let text = format!(
                "backup {name} was created, but is incomplete (lost documents: {count}); list and \
                 repair them with 'kedgectl system repair'"
            );
            return Err(Fault::permanent("backup_incomplete", 409, text));
        }
        Ok(name)
    }

    /// Returns the size of the stored file, and the backup's result unless the store failed first.
    async fn write(
        &self,
        store: &Store,
        name: &str,
        what: Backup,
    ) -> (Result<u64, Fault>, Option<BackupResult>) {
        let (writer, chunks) = pieces(PIECES_WAITING);
        let handle = self.shared.handle.clone();
        let making = kedge_task::spawn(async move { backup(&handle, what, writer).await });

        let (sender, content) = mpsc::channel(1);
        let (written, made) =
            tokio::join!(store.write(name, content), forward(chunks, making, sender));
        (written.map_err(failed), made)
    }

    /// Returns the base of the next backup with its file name, or `None` for a full backup.
    async fn base(
        &self,
        store: &Store,
        passphrase: &Passphrase,
        now: Timestamp,
    ) -> Result<Option<(String, Base)>, Fault> {
        let days = self.options().full_interval_days;
        if days == 0 {
            return Ok(None);
        }
        let kept = self.list(store).await?;
        let Some(StoredBackup { name, .. }) = base::select(&kept, days, now) else {
            return Ok(None);
        };
        let cluster = self.shared.handle.identity().cluster;
        match base::read(store, name, cluster, passphrase.clone()).await {
            Ok(base) => Ok(Some((name.clone(), base))),
            Err(error) => {
                tracing::warn!(name, error, "base backup is unusable; creating a full backup");
                Ok(None)
            }
        }
    }

    async fn passphrase(&self) -> Result<Passphrase, Fault> {
        let path = self.options().passphrase_file.clone();
        let bad = |what: String| Fault::permanent("backup_passphrase", 500, what);
        let read = {
            let path = path.clone();
            kedge_task::spawn_blocking(move || {
                kedge_storage::private_files::read_open(&path, PASSPHRASE_BYTES_MAX)
            })
        };
        let bytes = read.await.map_err(|error| bad(error.to_string()))?;
        let bytes = bytes.map_err(|error| bad(error.to_string()))?;
        let place = path.display();
        let mut bytes = bytes.ok_or_else(|| bad(format!("{place} does not exist")))?;
        // Strip the trailing newline that editors add, as `kedgectl` does.
        while bytes.last().is_some_and(|byte| matches!(byte, b'\n' | b'\r')) {
            bytes.pop();
        }
        Passphrase::new(bytes).map_err(|error| bad(format!("{place}: {error}")))
    }

    async fn delete_old(&self, store: &Store, made: &str) -> Result<(), Fault> {
        let files = store.list().await.map_err(failed)?;
        let now = self.shared.now();
        let kept = names::kept(&self.cluster(), &files, now);
        // If the clock jumped, backups with wrong dates must not replace the daily, weekly and
        // monthly backups.
        for old in old(&kept, self.shared.guarded_now()?, self.options().keep(), made) {
            for name in names::files_of(&old.name, &files) {
                store.delete(name).await.map_err(failed)?;
            }
            tracing::info!(name = old.name, "old backup deleted");
        }
        self.list(store).await.map(drop)
    }

    /// Restores the newest backup into a temporary directory and verifies it.
    ///
    /// # Errors
    /// Fails if there is no backup, disk space is insufficient, another test restore is running, or
    /// the restore fails.
    pub async fn restore_newest(&self) -> Result<(), Fault> {
        let store = Arc::new(self.store().await?);
        let place = Arc::clone(&self.trials).try_acquire_owned().map_err(|_| {
            Fault::transient(RUNNING, 503, "another test restore is running on this node")
        })?;
        let kept = self.list(&store).await?;
        let now = self.shared.now();
        let newest = past(&kept, now).last().ok_or_else(|| failed("there is no backup yet"))?;
        let passphrase = self.passphrase().await?;
        self.memory.lock().tried = Some(RestoreAttempt { begun: now, made: newest.at });
        let unrestorable =
            |error| failed(format!("backup {} cannot be restored: {error}", newest.name));
        let mut chain = vec![newest.clone()];
        if let Some(base) = &newest.base {
            let found = kept.iter().find(|backup| backup.name == *base);
            chain.push(
                found
                    .cloned()
                    .ok_or_else(|| unrestorable(format!("its base {base} is missing")))?,
            );
        }
        let trial =
            test_restore::run(Arc::clone(&self.shared), Arc::clone(&store), chain, passphrase);
        // Run in a separate task, so that the restored files are deleted even if the caller is
        // canceled.
        let trial = kedge_task::spawn(async move {
            let _place = place;
            trial.await
        });
        let tried = trial.await.unwrap_or_else(|error| Err(error.to_string()));
        let found = tried.map_err(unrestorable)?;
        tracing::info!(
            name = newest.name,
            accounts = found.accounts,
            images = found.images,
            "test restore succeeded"
        );
        self.record_event(&newest.name, Outcome::Restored, String::new()).await;
        let name = names::of_restored(&newest.name, self.shared.now());
        store.write_small(&name, Vec::new()).await.map_err(failed)?;
        self.list(&store).await.map(drop)
    }
}

/// Forwards the chunks of a backup, followed by an end marker or an error.
async fn forward(
    mut chunks: mpsc::Receiver<Vec<u8>>,
    making: tokio::task::JoinHandle<BackupResult>,
    content: mpsc::Sender<Result<Option<Vec<u8>>, String>>,
) -> Option<BackupResult> {
    while let Some(piece) = chunks.recv().await {
        // If the store failed, it reports its own error.
        content.send(Ok(Some(piece))).await.ok()?;
    }

    let made = making.await.unwrap_or_else(|error| Err(BackupError::Stopped(error.to_string())));
    let end = made.as_ref().map(|_| None).map_err(BackupError::to_string);
    // The store may have failed in the meantime.
    let _ = content.send(end).await;
    Some(made)
}
