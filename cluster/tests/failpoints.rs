//! Injects failures into applying, the job queue and snapshots to check that no data is lost. Needs
//! the `failpoints` feature: `cargo test -p kedge-cluster --features failpoints --test failpoints`.

#![allow(clippy::unwrap_used, reason = "test code")]

use std::path::Path;

use fail::FailScenario;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use kedge_cluster::{Engine, Handle, Options, ProposeError};
use kedge_model::cluster::LEVEL;
use kedge_model::command::{AddImage, Bootstrap, Command, PolicySeed, Response};
use kedge_model::job::{Job, JobKind, JobState};
use kedge_model::tokens::{AccountName, Caller, NodeId};

const NODE: Caller = Caller::Node(NodeId(1));

fn admin() -> Caller {
    Caller::User { user: "admin".into(), account: AccountName::from("admin") }
}

async fn start(dir: &Path) -> Handle {
    let options = Options { engine: Engine::Memory, disk_reserve_bytes: 0, ..Options::new(dir) };
    kedge_cluster::start(options).await.unwrap()
}

/// Simulates a process exit without an orderly stop.
async fn abandon(node: Handle) {
    // The directory is free once the engine releases it. A failed log may return an error.
    let _ = node.shutdown().await;
}

async fn set_up(node: &Handle) {
    let policy = PolicySeed {
        id: "default".into(),
        name: "Default".into(),
        description: String::new(),
        document: Digest::of(b"policy"),
    };
    let bootstrap =
        Bootstrap { user: "admin".into(), password_hash: "hash".into(), data_key: vec![1], policy };
    node.propose(NODE, Command::Bootstrap(Box::new(bootstrap))).await.unwrap();
    // This node is the whole cluster, so its own version is sufficient.
    node.propose(NODE, Command::SetClusterLevel { level: LEVEL }).await.unwrap();
}

fn put(value: u8) -> Command {
    Command::PutParameter { name: "p".into(), value: vec![value], expect: None }
}

fn add_image() -> Command {
    let digest = Digest::of(b"image");
    Command::AddImage(Box::new(AddImage {
        account: AccountName::from("admin"),
        digest,
        parent_digest: digest,
        image_id: None,
        registry: "registry.example".into(),
        repository: "team/app".into(),
        tag: "1".into(),
        platform: Platform::default(),
        annotations: Vec::new(),
        dockerfile: None,
        force: false,
        created_at: None,
    }))
}

fn value(node: &Handle) -> Vec<u8> {
    let found = node.read(|view| kedge_state::parameter::parameter(view, "p"));
    found.unwrap().unwrap().value
}

fn jobs(node: &Handle) -> Vec<Job> {
    node.read(kedge_state::job::list).unwrap()
}

fn lease(node: &Handle) -> Command {
    let until = Timestamp(node.now_ms()).plus_ms(15_000);
    Command::LeaseNext { kind: JobKind::Analyze, node: NodeId(1), until }
}

/// Fails a command at a failpoint. The node must stop and restart with every acknowledged write.
/// Returns the restarted node.
async fn fails_and_recovers(dir: &Path, node: Handle, point: &str, command: Command) -> Handle {
    fail::cfg(point, "return(injected)").unwrap();
    let error = node.propose(NODE, command).await.unwrap_err();
    assert!(!matches!(error, ProposeError::Rejected(_)), "{point}: {error}");
    let reason = node.fatal().await;
    assert!(reason.contains("injected"), "{point}: {reason}");
    let after = node.propose(admin(), put(9)).await.unwrap_err();
    assert!(!matches!(after, ProposeError::Rejected(_)), "{point}: {after}");
    fail::remove(point);
    abandon(node).await;
    start(dir).await
}

#[tokio::test]
async fn acknowledged_writes_survive_a_failure_around_applying() {
    for point in ["apply::before", "apply::after", "apply::command", "log::before_ack"] {
        let scenario = FailScenario::setup();
        let dir = tempfile::tempdir().unwrap();
        let node = start(dir.path()).await;
        set_up(&node).await;
        node.propose(admin(), put(1)).await.unwrap();
        let node = fails_and_recovers(dir.path(), node, point, Command::Prune).await;
        assert_eq!(value(&node), [1], "{point}");
        node.propose(admin(), put(2)).await.unwrap();
        assert_eq!(value(&node), [2], "{point}");
        node.shutdown().await.unwrap();
        scenario.teardown();
    }
}

#[tokio::test]
async fn a_panic_while_applying_stops_the_node_and_not_its_history() {
    let scenario = FailScenario::setup();
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path()).await;
    set_up(&node).await;
    node.propose(admin(), put(1)).await.unwrap();
    fail::cfg("apply::before", "panic(injected)").unwrap();
    assert!(node.propose(admin(), put(2)).await.is_err());
    let reason = node.fatal().await;
    assert!(reason.contains("apply thread"), "{reason}");
    fail::remove("apply::before");
    abandon(node).await;
    let node = start(dir.path()).await;
    // The command was committed, so it is now applied, and a retry finds it done.
    assert_eq!(value(&node), [2]);
    node.shutdown().await.unwrap();
    scenario.teardown();
}

#[tokio::test]
async fn a_job_is_neither_lost_nor_done_twice() {
    let scenario = FailScenario::setup();
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path()).await;
    set_up(&node).await;
    node.propose(admin(), add_image()).await.unwrap();
    let ask = lease(&node);
    let node = fails_and_recovers(dir.path(), node, "job::lease", ask).await;
    // The lease was committed: the job is leased once and not handed out again.
    let held = jobs(&node).remove(0);
    assert_eq!((held.state, held.attempts, held.epoch.0), (JobState::Leased, 1, 1));
    let ask = lease(&node);
    assert_eq!(node.propose(NODE, ask).await.unwrap(), Response::Done);
    let (job, epoch) = (held.id, held.epoch);
    let renew = Command::RenewLease { job, epoch, until: Timestamp(node.now_ms()) };
    node.propose(NODE, renew).await.unwrap();
    // Release the job, then lease and finish it with a failure in between.
    node.propose(NODE, Command::ReleaseJob { job, epoch }).await.unwrap();
    node.propose(admin(), Command::CancelJob { job }).await.unwrap();
    node.propose(admin(), Command::SyncFeeds { force: false }).await.unwrap();
    let until = Timestamp(node.now_ms()).plus_ms(15_000);
    let ask = Command::LeaseNext { kind: JobKind::SyncFeeds, node: NodeId(1), until };
    let Response::Job(sync) = node.propose(NODE, ask).await.unwrap() else { panic!("a job") };
    let finish = || Command::FinishJob { job: sync.id, epoch: sync.epoch };
    let node = fails_and_recovers(dir.path(), node, "job::finish", finish()).await;
    let done = jobs(&node).into_iter().find(|job| job.id == sync.id).unwrap();
    assert_eq!(done.state, JobState::Done);
    let again = node.propose(NODE, finish()).await.unwrap_err();
    assert!(matches!(again, ProposeError::Rejected(_)), "a second result is refused: {again}");
    node.shutdown().await.unwrap();
    scenario.teardown();
}

#[tokio::test]
async fn a_snapshot_that_fails_costs_nothing() {
    for point in ["snapshot::before_sync", "snapshot::before_rename", "snapshot::after_rename"] {
        let scenario = FailScenario::setup();
        let dir = tempfile::tempdir().unwrap();
        let node = start(dir.path()).await;
        set_up(&node).await;
        node.propose(admin(), put(1)).await.unwrap();
        node.snapshot_now().await.unwrap();
        node.propose(admin(), put(2)).await.unwrap();
        fail::cfg(point, "return(injected)").unwrap();
        let error = node.snapshot_now().await.unwrap_err();
        assert!(error.to_string().contains("injected"), "{point}: {error}");
        // The node keeps running, and the next snapshot succeeds.
        node.propose(admin(), put(3)).await.unwrap();
        fail::remove(point);
        abandon(node).await;
        let node = start(dir.path()).await;
        assert_eq!(value(&node), [3], "{point}");
        node.snapshot_now().await.unwrap();
        node.shutdown().await.unwrap();
        scenario.teardown();
    }
}

#[tokio::test]
async fn a_snapshot_that_cannot_be_loaded_is_loaded_by_the_next_start() {
    let scenario = FailScenario::setup();
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path()).await;
    set_up(&node).await;
    node.propose(admin(), put(1)).await.unwrap();
    node.snapshot_now().await.unwrap();
    node.propose(admin(), put(2)).await.unwrap();
    node.shutdown().await.unwrap();
    drop(node);
    // The store in memory begins empty, so every start loads the snapshot.
    fail::cfg("snapshot::install", "return(injected)").unwrap();
    let options =
        Options { engine: Engine::Memory, disk_reserve_bytes: 0, ..Options::new(dir.path()) };
    let error = kedge_cluster::start(options).await.unwrap_err();
    assert!(error.to_string().contains("injected"), "{error}");
    fail::remove("snapshot::install");
    let node = start(dir.path()).await;
    assert_eq!(value(&node), [2]);
    node.shutdown().await.unwrap();
    scenario.teardown();
}
