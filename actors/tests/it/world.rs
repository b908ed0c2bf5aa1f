//! A single-node cluster in a temporary directory, with an administrator and helpers to create
//! jobs.

use crate::work::Script;
use kedge_actors::limits::Pace;
use kedge_actors::metrics::Metrics;
use kedge_actors::options::Options;
use kedge_actors::runtime::cache::Cache;
use kedge_actors::runtime::duty::Duty;
use kedge_actors::runtime::pool::Message;
use kedge_actors::runtime::shared::Shared;
use kedge_actors::runtime::vault::Vault;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_cluster::{Engine, Handle};
use kedge_model::cluster::LEVEL;
use kedge_model::command::{AddImage, Bootstrap, Command, PolicySeed};
use kedge_model::job::{Job, JobState};
use kedge_state::job;
use kedge_storage::secrets::NodeKey;
use ractor::ActorRef;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::watch;

/// Short leases, so that a test spans several of them.
pub(crate) const PACE: Pace = Pace {
    lease: Duration::from_secs(3),
    heartbeat: Duration::from_millis(100),
    renew_retry: Duration::from_millis(50),
    slack: Duration::from_millis(50),
    watch: Duration::from_millis(20),
    patience: Duration::from_millis(100),
};

/// Creates the shared resources for a running cluster.
pub(crate) fn shared(handle: Handle, dir: &Path, pace: Pace) -> Arc<Shared> {
    let key = NodeKey::create(&dir.join("node.key")).unwrap();
    Arc::new(Shared {
        running: Default::default(),
        reports: Default::default(),
        exceptions: Default::default(),
        node: handle.identity().node,
        vault: Vault::new(key),
        registry: kedge_registry::Client::new(kedge_registry::Options::default()).unwrap(),
        cache: Cache::open(dir.join("cache")).unwrap(),
        options: Options::default(),
        metrics: Metrics::default(),
        pace,
        handle,
    })
}

/// The first command of a cluster.
pub(crate) fn bootstrap() -> Command {
    let bootstrap = Bootstrap {
        user: "admin".into(),
        password_hash: "x".into(),
        data_key: Vec::new(),
        policy: PolicySeed {
            id: "p".into(),
            name: "p".into(),
            description: String::new(),
            document: Digest::of(b"p"),
        },
    };
    Command::Bootstrap(Box::new(bootstrap))
}

/// Returns a command that adds an image with this content, which creates a job.
pub(crate) fn image(content: &str) -> Command {
    let digest = Digest::of(content.as_bytes());
    let add = AddImage {
        account: "admin".into(),
        digest,
        parent_digest: digest,
        image_id: None,
        registry: "h.io".into(),
        repository: "a".into(),
        tag: content.into(),
        platform: Platform::default(),
        annotations: Vec::new(),
        dockerfile: None,
        force: false,
        created_at: None,
    };
    Command::AddImage(Box::new(add))
}

/// Waits until the jobs, as this node sees them, meet a condition.
pub(crate) async fn until(shared: &Shared, met: impl Fn(&[Job]) -> bool) -> Vec<Job> {
    let jobs = || shared.handle.read(job::list).unwrap();
    let mut tick = tokio::time::interval(Duration::from_millis(5));
    let wait = async {
        loop {
            tick.tick().await;
            let jobs = jobs();
            if met(&jobs) {
                return jobs;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), wait)
        .await
        .unwrap_or_else(|_| panic!("the jobs stayed {:?}", jobs()))
}

pub(crate) struct World {
    pub(crate) shared: Arc<Shared>,
    pub(crate) duty: watch::Sender<Duty>,
    clock: Arc<AtomicI64>,
    _dir: TempDir,
}

impl World {
    pub(crate) async fn new() -> Self {
        let _ = kedge_egress::tls_provider().install_default();
        let dir = TempDir::new().unwrap();
        let clock = Arc::new(AtomicI64::new(1_000_000));
        let mut options = kedge_cluster::Options::new(dir.path().join("data"));
        options.engine = Engine::Memory;
        options.disk_reserve_bytes = 0;
        let ticks = Arc::clone(&clock);
        options.clock = Arc::new(move || ticks.load(Ordering::SeqCst));
        let handle = kedge_cluster::start(options).await.unwrap();
        let shared = shared(handle, dir.path(), PACE);
        let duty = watch::Sender::new(Duty::alone(shared.node));
        let world = Self { shared, duty, clock, _dir: dir };
        for command in [bootstrap(), Command::SetClusterLevel { level: LEVEL }] {
            world.shared.propose(command).await.unwrap();
        }
        world
    }

    /// Creates a job by adding an image with this content.
    pub(crate) async fn add(&self, content: &str) {
        self.shared.propose(image(content)).await.unwrap();
    }

    pub(crate) fn forward(&self, ms: i64) {
        self.clock.fetch_add(ms, Ordering::SeqCst);
    }

    pub(crate) fn jobs(&self) -> Vec<Job> {
        self.shared.handle.read(job::list).unwrap()
    }

    /// Waits until the pool has handled all earlier messages and has no lease request in flight.
    pub(crate) async fn settle(&self, pool: &ActorRef<Message>) {
        let settled = async {
            while pool.call(Message::Report, None).await.unwrap().unwrap().is_asking {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), settled).await.unwrap();
    }

    /// Waits until `count` jobs are leased and have started. A lease alone is not enough: the state
    /// records it before the pool does, and a draining pool releases new jobs.
    pub(crate) async fn until_begun(&self, script: &Script, count: usize) {
        let begun = || script.started.load(Ordering::SeqCst) == count;
        let is_leased = |job: &&Job| job.state == JobState::Leased;
        self.until(|jobs| begun() && jobs.iter().filter(is_leased).count() == count).await;
    }

    /// Waits until the jobs meet a condition.
    pub(crate) async fn until(&self, met: impl Fn(&[Job]) -> bool) -> Vec<Job> {
        until(&self.shared, met).await
    }
}
