//! Backups and offline operations on data directories.

mod backup;
mod inspect;
mod packs;
mod recover;

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};

use kedge_backup::{Contents, Passphrase};
use kedge_cluster::offline::OfflineError;
use kedge_cluster::offline::backup::{Backup, BackupSummary, Base, backup};
use kedge_cluster::offline::restore::{Restore, RestoreSummary, restore};
use kedge_cluster::{Handle, Options};
use kedge_model::command::{AddImage, Command, PolicySeed, PutPolicy, Response};
use kedge_model::event::EventRecord;
use kedge_model::job::{Job, JobState};
use kedge_model::tokens::{AccountName, NodeId};
use kedge_state::{event, job, policy};
use kedge_storage::blobs::BlobDigest;
use kedge_storage::secrets::NodeKey;

use crate::common::{SLED, bootstrap, create_all, options, propose, start};

pub(super) const NOW_MS: i64 = 1_800_000_000_000;
pub(super) const CANARY: &[u8] = b"a policy that nobody may read: canary";

pub(super) fn passphrase() -> Passphrase {
    Passphrase::new(b"correct horse battery staple".to_vec()).unwrap()
}

pub(super) fn small(dir: &Path) -> Options {
    options(dir, SLED)
}

/// Starts a node with accounts, policies stored as blobs, and a leased job.
pub(super) async fn node(dir: &Path, accounts: usize) -> Handle {
    let node = start(small(dir)).await;
    NodeKey::open_or_create(&node.data_dir().keys().join("node.key")).unwrap();
    // The document of the accounts' default policies.
    node.put_blob(Vec::new()).await.unwrap();
    propose(&node, bootstrap()).await.unwrap();
    create_all(&node, 0..accounts).await;
    put_policy(&node, "one", CANARY).await;
    put_policy(&node, "two", &vec![7; 200_000]).await;
    hold_a_job(&node).await;
    node
}

pub(crate) async fn put_policy(node: &Handle, id: &str, document: &[u8]) -> BlobDigest {
    let stored = node.put_blob(document.to_vec()).await.unwrap();
    let policy = PolicySeed {
        id: id.to_owned(),
        name: id.to_owned(),
        description: String::new(),
        document: format!("sha256:{stored}").parse().unwrap(),
    };
    let account = AccountName::from(AccountName::ADMIN);
    let put = PutPolicy { account, policy, create: true, active: None };
    propose(node, Command::PutPolicy(Box::new(put))).await.unwrap();
    stored
}

async fn hold_a_job(node: &Handle) {
    let digest = format!("sha256:{}", "ab".repeat(32)).parse().unwrap();
    let add = AddImage {
        account: AccountName::from(AccountName::ADMIN),
        digest,
        parent_digest: digest,
        image_id: None,
        registry: "registry.example".to_owned(),
        repository: "app".to_owned(),
        tag: "1".to_owned(),
        platform: Default::default(),
        annotations: Vec::new(),
        dockerfile: None,
        force: false,
        created_at: None,
    };
    propose(node, Command::AddImage(Box::new(add))).await.unwrap();
    let job = jobs(node).pop().unwrap();
    let mut until = job.created_at;
    until.0 += 60_000;
    let lease = Command::LeaseJob { job: job.id, node: NodeId(1), until };
    assert!(matches!(propose(node, lease).await.unwrap(), Response::Job(_) | Response::Done));
    assert_eq!(jobs(node).pop().unwrap().state, JobState::Leased);
}

pub(super) fn jobs(node: &Handle) -> Vec<Job> {
    node.read(|view| job::list(view).unwrap())
}

pub(super) fn events(node: &Handle, kind: &str) -> Vec<EventRecord> {
    let admin = AccountName::from(AccountName::ADMIN);
    let events = node.read(|view| event::list(view, &admin).unwrap());
    events.into_iter().filter(|event| event.kind == kind).collect()
}

pub(super) async fn document(node: &Handle, id: &str) -> Vec<u8> {
    let admin = AccountName::from(AccountName::ADMIN);
    let policy = node.read(|view| policy::get(view, &admin, id).unwrap()).unwrap();
    node.get_blob(&BlobDigest::new(*policy.document.as_bytes())).await.unwrap()
}

pub(super) async fn back_up(node: &Handle, base: Option<Base>, to: &Path) -> BackupSummary {
    let file = File::create(to).unwrap();
    backup(node, Backup { passphrase: passphrase(), base, may_be_incomplete: false }, file)
        .await
        .unwrap()
}

pub(super) fn contents(file: &Path) -> Contents {
    let file = BufReader::new(File::open(file).unwrap());
    kedge_backup::contents(file, &passphrase()).unwrap()
}

pub(super) fn base_of(file: &Path) -> Base {
    let contents = contents(file);
    Base { backup: contents.header.backup, blobs: contents.blobs() }
}

pub(super) fn restore_to(files: &[PathBuf], to: &Path) -> Result<RestoreSummary, OfflineError> {
    let passphrase = passphrase();
    restore(&Restore { files, data_dir: to, passphrase: &passphrase, now_ms: NOW_MS, by: "test" })
}

/// Returns every file under a directory with its content, except the lock.
pub(super) fn files_of(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_of(&path));
        } else if !path.ends_with("LOCK") {
            let content = fs::read(&path).unwrap();
            found.push((path, content));
        }
    }
    found.sort();
    found
}
