//! Writes a new data directory from a full backup and any incremental backups.
//!
//! Everything is written and verified in a staging subdirectory and moved into place last. A node
//! does not start in a directory whose restore was interrupted.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};

use kedge_backup::{BackupId, Digest, Header, Passphrase, ReadError, Reader, Record, chain};
use kedge_model::account::User;
use kedge_model::key::ApiKey;
use kedge_model::registry::Registry;
use kedge_peer::ClusterId;
use kedge_state::{blobs, loss, notification, row, version};
use kedge_storage::blobs::{BlobDigest, BlobError, Blobs};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;
use kedge_storage::limits::{PACK_BYTES_MAX, PACKED_BLOB_BYTES_MAX};
use kedge_storage::private_files;
use kedge_storage::secrets::Secret;
use zeroize::Zeroizing;

use super::directory::Reach;
use super::errors::OfflineError;
use super::history::{HistorySummary, NewHistory, Reason};
use crate::consensus::offline as files;
use crate::consensus::snapshot::SnapshotFile;
use crate::storage::prepare_packs;

/// The cluster key's name in a backup and in the keys directory.
pub(crate) const NODE_KEY: &str = "node.key";
/// The staging directory.
const WORK: &str = "restoring";
/// The snapshot of the backup, until it is loaded.
const SOURCE: &str = "source.snapshot";

/// Restore options.
#[derive(Debug)]
pub struct Restore<'a> {
    /// A full backup and any increments of it, in any order.
    pub files: &'a [PathBuf],
    /// The new data directory, which must be missing or empty.
    pub data_dir: &'a Path,
    /// The passphrase that the backups were encrypted with.
    pub passphrase: &'a Passphrase,
    /// Unix milliseconds.
    pub now_ms: i64,
    /// The operator, recorded in the event.
    pub by: &'a str,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreSummary {
    /// The new cluster.
    pub cluster: ClusterId,
    /// The new cluster's first log index.
    pub index: u64,
    /// The newest of the backups.
    pub backup: BackupId,
    /// The cluster that was backed up.
    pub backup_cluster: ClusterId,
    pub backup_index: u64,
    /// Unix milliseconds.
    pub backup_created_ms: i64,
    pub blobs_count: u64,
    pub blob_bytes: u64,
    /// Blobs that were already lost when the backup was created.
    pub lost_count: u64,
    /// Running jobs that were requeued.
    pub jobs_released_count: usize,
    /// Notifications that were pending in the backup. They are held because they may have been sent
    /// after the backup was made.
    pub messages_held_count: u64,
    /// Users who can log in with their passwords from the backup, as `account/user`. Later changes
    /// and revocations are unknown and must be reviewed.
    pub users: Vec<String>,
    /// Registry credentials from the backup, as `account: registry`.
    pub registries: Vec<String>,
    /// API keys that are now valid, as `user: key`, including keys revoked after the backup.
    pub api_keys: Vec<String>,
    /// Names of the keys of remote workers.
    pub worker_keys: Vec<String>,
    /// Trusted signers, as `account: signer`.
    pub signers: Vec<String>,
}

/// Restores a backup. Leaves nothing behind on failure.
pub fn restore(what: &Restore<'_>) -> Result<RestoreSummary, OfflineError> {
    let headers = headers(what.files)?;
    let order = chain(&headers).map_err(|cause| OfflineError::Chain {
        message: cause.describe(&headers, what.files),
        cause,
    })?;
    let is_made = prepare(what.data_dir)?;
    let work = what.data_dir.join(WORK);
    let done = build(what, &headers, &order, &work)
        .and_then(|restored| put_in_place(&work, what.data_dir).map(|()| restored));
    if done.is_err() {
        // Report the original error.
        let _ = fs::remove_dir_all(&work);
        if is_made {
            let _ = fs::remove_dir(what.data_dir);
        }
    }
    done
}

fn headers(files: &[PathBuf]) -> Result<Vec<Header>, OfflineError> {
    let read = |path: &PathBuf| {
        let file = open(path)?;
        kedge_backup::read_header(file).map_err(backup(path))
    };
    files.iter().map(read).collect()
}

fn open(path: &Path) -> Result<BufReader<File>, OfflineError> {
    let file = File::open(path).map_err(OfflineError::io("open backup", path))?;
    Ok(BufReader::with_capacity(256 * 1024, file))
}

fn backup(path: &Path) -> impl Fn(ReadError) -> OfflineError + use<> {
    let path = path.to_owned();
    move |source| OfflineError::Backup { path: path.clone(), source }
}

/// Ensures an empty directory. Returns true if it was created.
fn prepare(root: &Path) -> Result<bool, OfflineError> {
    use std::os::unix::fs::DirBuilderExt;
    let entries = match fs::read_dir(root) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(root);
            return made.map(|()| true).map_err(OfflineError::io("create", root));
        }
        Err(error) => return Err(OfflineError::io("list", root)(error)),
    };
    for entry in entries {
        let entry = entry.map_err(OfflineError::io("list", root))?;
        // A new file system has this directory.
        if entry.file_name() != "lost+found" {
            return Err(OfflineError::NotEmpty { path: root.to_owned() });
        }
    }
    Ok(false)
}

fn build(
    what: &Restore<'_>,
    headers: &[Header],
    order: &[usize],
    work: &Path,
) -> Result<RestoreSummary, OfflineError> {
    let history = NewHistory::create(work)?;
    let mut source = Source::new(work, Blobs::open(history.data().blobs())?);
    for position in order {
        if source.reach.is_some() && source.missing.is_empty() {
            break;
        }
        source.take(&history, &what.files[*position], &headers[*position], what.passphrase)?;
    }
    if let Some(digest) = source.missing.iter().next() {
        let (count, digest) = (source.missing.len(), hex::encode(digest));
        return Err(OfflineError::BlobsMissing { count, digest });
    }
    source.store_batch()?;
    source.blobs.sync_all()?;
    let newest = &headers[order[0]];
    let reach = source.reach.ok_or_else(|| OfflineError::BackupContent {
        path: what.files[order[0]].clone(),
        reason: "the backup has no snapshot".to_owned(),
    })?;
    check_blobs(&history.kv, &source)?;
    let key = history.data().keys().join(NODE_KEY);
    let Source { blobs_count, blob_bytes, node_key, lost, .. } = source;
    let node_key = node_key.ok_or_else(|| OfflineError::BackupContent {
        path: what.files[order[0]].clone(),
        reason: "the backup has no node key".to_owned(),
    })?;
    private_files::write(&key, &Secret::new(node_key.to_vec()))?;
    let (users, registries) = review(&history.kv)?;
    let api_keys = api_keys(&history.kv, what.now_ms)?;
    let worker_keys = kedge_state::worker::keys(&history.kv)?;
    let mut signers = Vec::new();
    for account in kedge_state::account::list(&history.kv)? {
        let members = kedge_state::signature::signer_set(&history.kv, &account.name)?.members;
        signers.extend(members.iter().map(|(name, _)| format!("{}: {name}", account.name)));
    }
    let messages_held_count = notification::hold(&history.kv, what.now_ms)?;
    let reason = reason(what, newest, messages_held_count);
    let HistorySummary { identity, index, jobs_released, .. } =
        history.finish(reach, what.now_ms, reason)?;
    Ok(RestoreSummary {
        cluster: identity.cluster,
        index,
        backup: newest.backup,
        backup_cluster: ClusterId(newest.cluster),
        backup_index: newest.index,
        backup_created_ms: newest.created_ms,
        blobs_count,
        blob_bytes,
        lost_count: lost.len() as u64,
        jobs_released_count: jobs_released.len(),
        messages_held_count,
        users,
        registries,
        api_keys,
        worker_keys: worker_keys.into_iter().map(|key| key.name).collect(),
        signers,
    })
}

/// Collects the contents of the backup files, which are read newest first.
struct Source {
    snapshot_path: PathBuf,
    // Set once the newest state is loaded.
    reach: Option<Reach>,
    node_key: Option<Zeroizing<Vec<u8>>>,
    // Blobs of the newest state that were not found yet.
    missing: HashSet<Digest>,
    lost: HashSet<Digest>,
    blobs: Blobs,
    // Small blobs for the next pack.
    batch: Vec<Vec<u8>>,
    batch_bytes: u64,
    blobs_count: u64,
    blob_bytes: u64,
}

impl Source {
    fn new(work: &Path, blobs: Blobs) -> Self {
        Self {
            snapshot_path: work.join(SOURCE),
            reach: None,
            node_key: None,
            missing: HashSet::new(),
            lost: HashSet::new(),
            blobs,
            batch: Vec::new(),
            batch_bytes: 0,
            blobs_count: 0,
            blob_bytes: 0,
        }
    }

    fn take(
        &mut self,
        history: &NewHistory,
        path: &Path,
        header: &Header,
        passphrase: &Passphrase,
    ) -> Result<(), OfflineError> {
        let fail = backup(path);
        let is_newest = self.reach.is_none();
        let mut reader = Reader::open(open(path)?, passphrase).map_err(&fail)?;
        while let Some(record) = reader.next().map_err(&fail)? {
            match record {
                Record::Listing { here, earlier } if is_newest => {
                    self.missing = here.into_iter().chain(earlier).collect();
                }
                Record::Keys(keys) if is_newest => {
                    let key = keys.into_iter().find(|(name, _)| name == NODE_KEY);
                    self.node_key = key.map(|(_, key)| key);
                }
                Record::Snapshot { .. } if is_newest => {
                    self.write_snapshot(|out| reader.copy(out).map_err(&fail))?;
                    self.reach = Some(load(history, self, path, header)?);
                    let may_pack = prepare_packs(history.data(), version::level(&history.kv)?);
                    self.blobs.allow_packs(move || may_pack);
                }
                Record::Blob { digest, bytes } if self.missing.contains(&digest) => {
                    let copy = |out: &mut dyn Write| reader.copy(out).map_err(&fail);
                    self.write_blob(BlobDigest::new(digest), bytes, copy)?;
                    self.missing.remove(&digest);
                    self.blobs_count += 1;
                    self.blob_bytes += bytes;
                }
                Record::Lost(digest) if is_newest => {
                    self.missing.remove(&digest);
                    self.lost.insert(digest);
                }
                // Verify and then skip two kinds of records: older states, and blobs that the
                // newest state does not need.
                Record::Listing { .. }
                | Record::Keys(_)
                | Record::Snapshot { .. }
                | Record::Blob { .. }
                | Record::Lost(_) => {}
            }
        }
        Ok(())
    }

    fn write_blob(
        &mut self,
        expected: BlobDigest,
        bytes: u64,
        copy: impl FnOnce(&mut dyn Write) -> Result<(), OfflineError>,
    ) -> Result<(), OfflineError> {
        if bytes > PACKED_BLOB_BYTES_MAX || !self.blobs.may_pack() {
            let mut writer = self.blobs.writer()?;
            copy(&mut writer)?;
            return Ok(writer.commit_unsynced_as(&expected)?);
        }
        let mut content = Vec::new();
        copy(&mut content)?;
        let found = BlobDigest::of(&content);
        if found != expected {
            return Err(BlobError::Mismatch { expected, found }.into());
        }
        self.batch.push(content);
        self.batch_bytes += bytes;
        // Leave room for the pack's tables.
        if self.batch_bytes >= PACK_BYTES_MAX / 4 * 3 {
            self.store_batch()?;
        }
        Ok(())
    }

    fn store_batch(&mut self) -> Result<(), BlobError> {
        self.batch_bytes = 0;
        self.blobs.put_all(&std::mem::take(&mut self.batch)).map(drop)
    }

    fn write_snapshot(
        &mut self,
        copy: impl FnOnce(&mut dyn Write) -> Result<(), OfflineError>,
    ) -> Result<(), OfflineError> {
        let path = self.snapshot_path.clone();
        let file = File::create(&path).map_err(OfflineError::io("create", &path))?;
        let mut out = BufWriter::with_capacity(256 * 1024, file);
        copy(&mut out)?;
        out.flush().map_err(OfflineError::io("write", &path))?;
        Ok(())
    }
}

/// Loads the snapshot into the new store.
fn load(
    history: &NewHistory,
    source: &Source,
    path: &Path,
    header: &Header,
) -> Result<Reach, OfflineError> {
    let snapshot = SnapshotFile::open(&source.snapshot_path)?;
    let applied = snapshot.header.applied.map(|applied| applied.id);
    let Some(applied) = applied.filter(|id| id.index == header.index) else {
        let reason = "the snapshot's log index does not match the backup header".to_owned();
        return Err(OfflineError::BackupContent { path: path.to_owned(), reason });
    };
    if snapshot.header.cluster != header.cluster {
        let reason = "the snapshot's cluster does not match the backup header".to_owned();
        return Err(OfflineError::BackupContent { path: path.to_owned(), reason });
    }
    files::load(&history.kv, &snapshot)?;
    let remove = &source.snapshot_path;
    fs::remove_file(remove).map_err(OfflineError::io("remove", remove))?;
    Ok(Reach { index: applied.index, term: applied.term })
}

/// Checks that the backup accounts for every blob that its state references. Blobs that only a job
/// references are not checked, because backups of the first release may lack them.
fn check_blobs(view: &dyn View, source: &Source) -> Result<(), OfflineError> {
    let mut missing = Vec::new();
    for digest in blobs::referenced_permanently(view)?.difference(&loss::dropped(view)?) {
        let digest = BlobDigest::new(*digest.as_bytes());
        if !source.lost.contains(digest.as_bytes()) && !source.blobs.contains(&digest)? {
            missing.push(digest);
        }
    }
    match missing.first() {
        Some(digest) => {
            let (count, digest) = (missing.len(), digest.to_string());
            Err(OfflineError::BlobsMissing { count, digest })
        }
        None => Ok(()),
    }
}

/// Lists the users and registry credentials that are valid again, for review.
pub(crate) fn review(view: &dyn View) -> Result<(Vec<String>, Vec<String>), OfflineError> {
    let users = row::all::<User>(view, &Key::new(Keyspace::Users))?;
    let registries = row::all::<Registry>(view, &Key::new(Keyspace::Registries))?;
    let users = users.into_iter().map(|user| format!("{}/{}", user.account, user.name));
    let registries = registries.into_iter();
    let registries = registries.map(|entry| format!("{}: {}", entry.account, entry.registry));
    Ok((users.collect(), registries.collect()))
}

/// Lists the API keys that are currently valid.
fn api_keys(view: &dyn View, now_ms: i64) -> Result<Vec<String>, OfflineError> {
    let keys = row::all::<ApiKey>(view, &Key::new(Keyspace::ApiKeys))?.into_iter();
    let valid = keys.filter(|key| !key.is_revoked && key.expires_at.0 > now_ms);
    Ok(valid.map(|key| format!("{}: {}", key.user, key.name)).collect())
}

fn reason(what: &Restore<'_>, backup: &Header, messages_held_count: u64) -> Reason {
    Reason {
        kind: "system.restored",
        message: format!("restored from a backup by {}", what.by),
        details: vec![
            ("backup".to_owned(), backup.backup.to_string()),
            ("backup_cluster".to_owned(), hex::encode(backup.cluster)),
            ("backup_created_ms".to_owned(), backup.created_ms.to_string()),
            ("backup_index".to_owned(), backup.index.to_string()),
            ("backup_version".to_owned(), backup.version.clone()),
            ("messages_held".to_owned(), messages_held_count.to_string()),
        ],
    }
}

/// Moves the staged files into place. FORMAT is moved last, because a node does not start in a
/// directory without FORMAT.
fn put_in_place(work: &Path, root: &Path) -> Result<(), OfflineError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(work).map_err(OfflineError::io("list", work))? {
        let name = entry.map_err(OfflineError::io("list", work))?.file_name();
        names.push(name);
    }
    names.retain(|name| name != "LOCK" && name != "FORMAT");
    names.push("FORMAT".into());
    for name in names {
        let (from, to) = (work.join(&name), root.join(&name));
        fs::rename(&from, &to).map_err(OfflineError::io("move", &from))?;
    }
    sync(root)?;
    fs::remove_dir_all(work).map_err(OfflineError::io("remove", work))?;
    sync(root)
}

pub(crate) fn sync(dir: &Path) -> Result<(), OfflineError> {
    kedge_storage::sync_dir(dir).map_err(OfflineError::io("sync", dir))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use kedge_state::row::people;
    use kedge_storage::kv::{Kv, Txn};

    #[test]
    fn only_valid_api_keys_are_listed() {
        let dir = tempfile::tempdir().unwrap();
        let history = NewHistory::create(dir.path()).unwrap();
        let mut txn = Txn::new(&history.kv);
        for (name, end, is_revoked) in [("ci", 20, false), ("old", 10, false), ("lost", 20, true)] {
            let key = ApiKey {
                user: "admin".to_owned(),
                name: name.to_owned(),
                description: String::new(),
                hash: [0; 32],
                scope: None,
                created_at: Timestamp(1),
                updated_at: Timestamp(1),
                expires_at: Timestamp(end),
                is_revoked,
            };
            row::put(&mut txn, people::api_key("admin", name), &key).unwrap();
        }
        history.kv.apply(txn.into_batch()).unwrap();
        assert_eq!(api_keys(&history.kv, 15).unwrap(), ["admin: ci"]);
    }
}
