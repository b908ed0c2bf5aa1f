//! Backing up a running node and restoring it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use kedge_backup::{ChainError, Passphrase, ReadError};
use kedge_cluster::Handle;
use kedge_cluster::offline::OfflineError;
use kedge_cluster::offline::backup::{Backup, backup};
use kedge_cluster::offline::restore::{Restore, restore};
use kedge_model::command::Command;
use kedge_model::job::JobState;
use kedge_model::tokens::{AccountName, NodeId};
use kedge_storage::blobs::BlobDigest;

use super::{
    CANARY, NOW_MS, back_up, base_of, contents, document, events, jobs, node, passphrase,
    put_policy, restore_to, small,
};
use crate::common::{create, create_all, expected, names, propose, start, stop};

#[tokio::test(flavor = "multi_thread")]
async fn everything_before_the_cut_comes_back_in_another_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let (old_dir, file, new_dir) =
        (dir.path().join("old"), dir.path().join("backup"), dir.path().join("new"));
    let old = node(&old_dir, 20).await;
    let made = back_up(&old, None, &file).await;
    assert_eq!((made.blobs_count, made.earlier_count), (3, 0));
    // Written after the backup, so not included.
    create_all(&old, 20..25).await;
    let identity = old.identity();
    stop(old).await;

    let restored = restore_to(&[file], &new_dir).unwrap();
    assert_eq!(restored.backup_cluster, identity.cluster);
    assert_ne!(restored.cluster, identity.cluster);
    assert_eq!(restored.backup_index, made.index);
    assert!(restored.index > made.index + 1_000_000, "numbers given out since are not given again");
    assert_eq!((restored.blobs_count, restored.jobs_released_count), (3, 1));
    assert_eq!(restored.users, ["admin/admin"]);
    let key = |dir: &Path| fs::read(dir.join("keys/node.key")).unwrap();
    assert_eq!(key(&new_dir), key(&old_dir));

    let new = start(small(&new_dir)).await;
    assert_eq!(new.identity().cluster, restored.cluster);
    assert_eq!(new.identity().node, NodeId(1));
    assert_eq!(names(&new), expected(0..20));
    assert_eq!(document(&new, "one").await, CANARY);
    assert_eq!(document(&new, "two").await, vec![7; 200_000]);
    let job = jobs(&new).pop().unwrap();
    assert_eq!((job.state, job.attempts, job.lease), (JobState::Ready, 0, None));
    let reported = events(&new, "system.restored");
    assert_eq!(reported.len(), 1);
    assert_eq!(reported[0].at.0, NOW_MS);
    assert!(reported[0].details.contains(&("backup_index".to_owned(), made.index.to_string())));
    // The restored node accepts writes and persists them.
    create_all(&new, 20..30).await;
    stop(new).await;
    let again = start(small(&new_dir)).await;
    assert_eq!(names(&again), expected(0..30));
    stop(again).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_lost_after_a_restore_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let (file, new_dir) = (dir.path().join("backup"), dir.path().join("new"));
    let old = node(&dir.path().join("old"), 5).await;
    back_up(&old, None, &file).await;
    stop(old).await;
    restore_to(&[file], &new_dir).unwrap();
    // The snapshot and the log are sufficient.
    fs::remove_dir_all(new_dir.join("state")).unwrap();
    let new = start(small(&new_dir)).await;
    assert_eq!(names(&new), expected(0..5));
    stop(new).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_can_be_read_without_the_passphrase() {
    let dir = tempfile::tempdir().unwrap();
    let (old_dir, file) = (dir.path().join("old"), dir.path().join("backup"));
    let old = node(&old_dir, 3).await;
    back_up(&old, None, &file).await;
    stop(old).await;
    let bytes = fs::read(&file).unwrap();
    let key = fs::read(old_dir.join("keys/node.key")).unwrap();
    for secret in [CANARY, &key, b"registry.example", b"account-000001"] {
        assert!(!bytes.windows(secret.len()).any(|window| window == secret));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn increments_leave_out_what_is_there_and_need_it() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let old = node(&at("old"), 3).await;
    back_up(&old, None, &at("full")).await;
    put_policy(&old, "three", b"third").await;
    let second = back_up(&old, Some(base_of(&at("full"))), &at("second")).await;
    assert_eq!((second.blobs_count, second.earlier_count), (1, 3));
    put_policy(&old, "four", b"fourth").await;
    let gone = Command::DeletePolicy {
        account: AccountName::from(AccountName::ADMIN),
        id: "two".to_owned(),
    };
    propose(&old, gone).await.unwrap();
    let third = back_up(&old, Some(base_of(&at("second"))), &at("third")).await;
    assert_eq!((third.blobs_count, third.earlier_count), (1, 3));
    stop(old).await;

    let restored = restore_to(&[at("second"), at("full"), at("third")], &at("new")).unwrap();
    assert_eq!(restored.blobs_count, 4, "what the newest state does not need is left out");
    let new = start(small(&at("new"))).await;
    for (id, expected) in [("one", CANARY), ("three", b"third"), ("four", b"fourth")] {
        assert_eq!(document(&new, id).await, expected, "{id}");
    }
    stop(new).await;

    let error = restore_to(&[at("third"), at("full")], &at("other")).unwrap_err();
    let base = contents(&at("second")).header.backup;
    let named = matches!(
        &error,
        OfflineError::Chain { cause: ChainError::MissingBase { base: missing, .. }, .. }
            if *missing == base
    );
    assert!(named && !at("other").exists(), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_backups_are_refused_and_leave_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let old = node(&at("old"), 3).await;
    back_up(&old, None, &at("full")).await;
    stop(old).await;
    let good = fs::read(at("full")).unwrap();
    let target = at("new");
    let refused = |bytes: &[u8], expect: &str| {
        let bad = at("bad");
        fs::write(&bad, bytes).unwrap();
        let error = restore_to(std::slice::from_ref(&bad), &target).unwrap_err();
        assert!(matches!(error, OfflineError::Backup { .. }), "{error}");
        let text = error.to_string();
        assert!(text.contains(expect) && text.contains("bad"), "{text}");
        assert!(!target.exists());
    };
    refused(&good[..good.len() / 2], "truncated");
    refused(&good[..good.len() - 1], "truncated");
    refused(&[&good[..], b"more"].concat(), "truncated or was modified");
    for place in [good.len() / 2, good.len() - 20] {
        let mut flipped = good.clone();
        flipped[place] ^= 4;
        refused(&flipped, "modified");
    }
    refused(b"", "not a kedge backup");
    let (files, other) = ([at("full")], Passphrase::new(b"another passphrase".to_vec()).unwrap());
    let what =
        Restore { files: &files, data_dir: &target, passphrase: &other, now_ms: 0, by: "test" };
    let error = restore(&what).unwrap_err();
    let wrong = matches!(error, OfflineError::Backup { source: ReadError::WrongPassphrase, .. });
    assert!(wrong && !target.exists(), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_non_empty_directory_is_left_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let old = node(&at("old"), 1).await;
    back_up(&old, None, &at("full")).await;
    stop(old).await;
    for folder in [at("old"), at("foreign")] {
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("thesis.tex"), "precious").unwrap();
        let before = super::files_of(&folder);
        let error = restore_to(&[at("full")], &folder).unwrap_err();
        assert!(matches!(error, OfflineError::NotEmpty { .. }), "{error}");
        assert_eq!(super::files_of(&folder), before);
    }
    // An existing empty directory, such as a mount point, is accepted.
    fs::create_dir(at("mount")).unwrap();
    fs::create_dir(at("mount/lost+found")).unwrap();
    restore_to(&[at("full")], &at("mount")).unwrap();
    stop(start(small(&at("mount"))).await).await;
}

/// On the first write, deletes a policy and garbage collects its blob.
struct Saboteur {
    out: File,
    node: Handle,
    blob: BlobDigest,
    done: bool,
}

impl Write for Saboteur {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.done {
            self.done = true;
            let delete = Command::DeletePolicy {
                account: AccountName::from(AccountName::ADMIN),
                id: "one".to_owned(),
            };
            let runtime = tokio::runtime::Handle::current();
            runtime.block_on(propose(&self.node, delete)).unwrap();
            let age = Duration::from_secs(3_600);
            assert!(!self.node.blobs().collect(&self.blob, age).unwrap());
        }
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreferenced_blob_is_retained_until_it_is_backed_up() {
    let dir = tempfile::tempdir().unwrap();
    let (file, new_dir) = (dir.path().join("backup"), dir.path().join("new"));
    let old = node(&dir.path().join("old"), 1).await;
    let blob = BlobDigest::of(CANARY);
    let stored = File::options().write(true).open(old.blobs().path(&blob)).unwrap();
    // Old enough to be collected immediately.
    stored.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    let out = Saboteur { out: File::create(&file).unwrap(), node: old.clone(), blob, done: false };
    backup(&old, Backup { passphrase: passphrase(), base: None, may_be_incomplete: false }, out)
        .await
        .unwrap();
    stop(old).await;
    restore_to(&[file], &new_dir).unwrap();
    let new = start(small(&new_dir)).await;
    assert_eq!(document(&new, "one").await, CANARY);
    stop(new).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_go_on_while_a_backup_is_made() {
    let dir = tempfile::tempdir().unwrap();
    let (file, new_dir) = (dir.path().join("backup"), dir.path().join("new"));
    let old = node(&dir.path().join("old"), 10).await;
    let (made, ()) = tokio::join!(back_up(&old, None, &file), create_all(&old, 10..60));
    let written = names(&old).len();
    stop(old).await;
    let restored = restore_to(&[file], &new_dir).unwrap();
    assert_eq!(restored.backup_index, made.index);
    let new = start(small(&new_dir)).await;
    let found = names(&new);
    // The accounts were created in order, so the backup has the first accounts, without gaps.
    assert!((11..=written).contains(&found.len()), "{}", found.len());
    assert_eq!(found, expected(0..found.len() - 1));
    stop(new).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_goes_away_ends_the_backup() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir.path().join("old"), 1).await;
    let (writer, mut pieces) = kedge_cluster::offline::backup::pieces(1);
    let handle = node.clone();
    let what = Backup { passphrase: passphrase(), base: None, may_be_incomplete: false };
    let running = tokio::spawn(async move { backup(&handle, what, writer).await });
    assert!(pieces.recv().await.unwrap().starts_with(b"KEDGEBAK"));
    drop(pieces);
    assert!(running.await.unwrap().is_err());
    propose(&node, create(900)).await.unwrap();
    stop(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_restore_is_not_a_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let old = node(&at("old"), 1).await;
    back_up(&old, None, &at("full")).await;
    stop(old).await;
    restore_to(&[at("full")], &at("new")).unwrap();
    // Simulate a crash between the moves.
    let work: PathBuf = at("new").join("restoring");
    fs::create_dir(&work).unwrap();
    for name in ["FORMAT", "snapshots"] {
        fs::rename(at("new").join(name), work.join(name)).unwrap();
    }
    let error = kedge_cluster::start(small(&at("new"))).await.unwrap_err();
    assert!(error.to_string().contains("no FORMAT file"), "{error}");
    let error = restore_to(&[at("full")], &at("new")).unwrap_err();
    assert!(matches!(error, OfflineError::NotEmpty { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_lists_worker_keys_and_signers_for_review() {
    let dir = tempfile::tempdir().unwrap();
    let (old, file) = (node(&dir.path().join("old"), 0).await, dir.path().join("backup"));
    let key = kedge_model::worker::Change::CreateKey { name: "pool".into(), hash: [7; 32] };
    let create_key = Command::from(key);
    for level in old.read(kedge_state::version::level).unwrap() + 1..=kedge_model::signature::LEVEL
    {
        propose(&old, Command::SetClusterLevel { level }).await.unwrap();
    }
    propose(&old, create_key).await.unwrap();
    let method = kedge_artifact::attestation::SigningMethod::Key {
        public_key: "key".into(),
        require_log: false,
    };
    let signer = kedge_model::signature::Change::PutSigner {
        account: "admin".into(),
        name: "ci".into(),
        method,
        trusted_root: None,
    };
    propose(&old, signer.into()).await.unwrap();
    back_up(&old, None, &file).await;
    stop(old).await;
    let restored = restore_to(&[file], &dir.path().join("new")).unwrap();
    assert_eq!(restored.worker_keys, ["pool"]);
    assert_eq!(restored.signers, ["admin: ci"]);
}
