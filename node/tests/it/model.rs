//! Applies random changes to a node. After each, every list, report and gate must equal an
//! assessment from scratch.
//!
//! `world` and `advisories` are that assessment. They share no code with kedge. `changes` updates both
//! the world and the node, and `answers` compares them. The other modules have the changes and
//! comparisons of one feature each.
//!
//! | Variable | Sets |
//! | --- | --- |
//! | `KEDGE_MODEL_SEEDS` | The seeds, such as `0..1000` or `3,17` |
//! | `KEDGE_MODEL_STEPS` | The number of changes for each seed |
//! | `KEDGE_MODEL_NODES` | The size of the cluster |
//! | `KEDGE_MODEL_CONCURRENCY` | The number of seeds that run at once. A seed mostly waits for periodic tasks |
//! | `KEDGE_MODEL_WITHOUT` | Changes and comparisons to omit while reducing a failure, such as `Restart,Tickets` |

mod advisories;
mod answers;
mod approval;
// The baseline of `image check` is compared in `kedgectl`, which has no library.
#[path = "../../../cli/src/commands/image/baseline.rs"]
mod baseline;
mod builds;
mod changes;
mod dates;
mod documents;
mod identity;
mod messages;
mod tickets;
mod usage;
mod waivers;
mod world;

pub(crate) use documents::overdue_policy;

use crate::github::FakeGitHub;
use answers::Comparison;
use futures::{StreamExt as _, future::join_all, stream};
use kedge::config::{ClockOffset, Config};
use kedge_artifact::time::Timestamp;
use kedge_rig::random::Random;
use kedge_rig::wait::free_addresses;
use kedge_testkit::node::{Client, TestNode};
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use std::fmt::Debug;
use std::path::PathBuf;
use tempfile::TempDir;
use tickets::Ticket;
use world::World;

/// The name and password of the second user.
const APPROVER: (&str, &str) = ("bob", "x7#Kq9!vTz2m");

struct Scenario {
    world: World,
    random: Random,
    nodes: Vec<TestNode>,
    /// The node that receives the next requests.
    selected: usize,
    registry: FakeRegistry,
    clock: ClockOffset,
    directory: TempDir,
    webhook: String,
    application: String,
    /// The start of the world's first hour.
    started: Timestamp,
    alert_tracker: FakeGitHub,
    ticket_tracker: FakeGitHub,
    /// In the order of their issues.
    tickets: Vec<Ticket>,
    /// The seed and the changes so far, for failure messages.
    log: Vec<String>,
}

impl Scenario {
    async fn start(seed: u64, node_count: usize) -> Self {
        let directory = TempDir::new().unwrap();
        let clock = ClockOffset::default();
        let secret = directory.path().join("secret");
        std::fs::write(&secret, "the shared secret of the model test's cluster").unwrap();

        let addresses = free_addresses(node_count).unwrap();
        let configure = |config: &mut Config, index: usize| {
            config.clock_offset = clock.clone();
            config.work.feeds.mirror = directory.path().join("mirror").display().to_string();
            if node_count > 1 {
                config.cluster.listen = addresses[index].to_string();
                config.cluster.seeds = addresses.iter().map(ToString::to_string).collect();
                config.cluster.secret_file.clone_from(&secret);
            }
        };
        kedge_testkit::feeds::write(&directory.path().join("mirror"));

        let start = |index| TestNode::start_with(move |config| configure(config, index));
        let nodes = join_all((0..node_count).map(start)).await;

        // The model has AlmaLinux's errata, but not Red Hat's open vulnerabilities.
        nodes[0].admin.put("/kedge/v1/feeds/drivers/rhel", &json!({"enabled": false})).await.ok();

        let registry = FakeRegistry::open().await;
        crate::admission::add(&nodes[0], &registry).await;
        let webhook = crate::admission::webhook(&nodes[0], json!([{"name": "all"}]), "block").await;
        let application = nodes[0].admin.post("/v2/applications", &json!({"name": "shop"})).await;
        let approver =
            json!({"username": APPROVER.0, "password": APPROVER.1, "role": "read-write"});
        nodes[0].admin.post("/kedge/v1/accounts/admin/users", &approver).await;

        let mut scenario = Self {
            world: World::new(registry.host()),
            random: Random::new(seed),
            nodes,
            selected: 0,
            registry,
            clock,
            directory,
            webhook,
            application: text(&application.json()["application_id"]),
            started: Timestamp::default(),
            alert_tracker: FakeGitHub::start().await,
            ticket_tracker: FakeGitHub::start().await,
            tickets: Vec::new(),
            log: vec![format!("seed {seed}")],
        };
        scenario.started = scenario.now();
        scenario.add_trackers().await;
        scenario
    }

    fn node(&self) -> &TestNode {
        &self.nodes[self.selected]
    }

    fn admin(&self) -> &Client {
        &self.node().admin
    }

    fn mirror(&self) -> PathBuf {
        self.directory.path().join("mirror")
    }

    fn below(&mut self, end: usize) -> usize {
        self.random.below(end as u64) as usize
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        (!items.is_empty()).then(|| items[self.below(items.len())].clone())
    }

    async fn send(&self, method: reqwest::Method, path: &str, body: Option<&Value>) -> Value {
        let response = self.admin().call(method, path, body).await;
        assert!(response.status.is_success(), "{path}: {}\n{:#?}", response.text, self.log);
        if response.text.is_empty() { Value::Null } else { response.json() }
    }

    async fn get(&self, path: &str) -> Value {
        self.send(reqwest::Method::GET, path, None).await
    }

    async fn post(&self, path: &str, body: &Value) -> Value {
        self.send(reqwest::Method::POST, path, Some(body)).await
    }

    async fn delete(&self, path: &str) {
        self.send(reqwest::Method::DELETE, path, None).await;
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("expected a string: {value}")).to_owned()
}

fn setting(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}

/// Returns false if `KEDGE_MODEL_WITHOUT` names a change or a comparison.
fn is_enabled(variant: impl Debug) -> bool {
    let variant = format!("{variant:?}");
    let name = variant.split('(').next();
    setting("KEDGE_MODEL_WITHOUT", "").split(',').all(|omitted| Some(omitted) != name)
}

fn seeds() -> Vec<u64> {
    let seeds = setting("KEDGE_MODEL_SEEDS", "0..5");
    match seeds.split_once("..") {
        Some((first, end)) => (first.parse().unwrap()..end.parse().unwrap()).collect(),
        None => seeds.split(',').map(|seed| seed.parse().unwrap()).collect(),
    }
}

async fn run(seed: u64, node_count: usize, step_count: usize) {
    let mut scenario = Scenario::start(seed, node_count).await;
    scenario.fill().await;

    for _ in 0..step_count {
        scenario.selected = scenario.below(node_count);
        scenario.change().await;

        // The lists come first, because a gate repairs an outdated verdict.
        scenario.selected = scenario.below(node_count);
        scenario.compare_lists().await;
        scenario.compare_sample().await;
        scenario.compare_gates().await;
    }

    scenario.compare_lists().await;

    // Sending the remaining issues takes a second for each.
    if scenario.random.coin() {
        scenario.wait_for(Comparison::Issues).await;
        scenario.wait_for(Comparison::Tickets).await;
    }

    join_all(scenario.nodes.iter_mut().map(TestNode::stop)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_answer_equals_an_assessment_from_scratch() {
    let node_count = setting("KEDGE_MODEL_NODES", "1").parse().unwrap();
    let step_count = setting("KEDGE_MODEL_STEPS", "16").parse().unwrap();
    let concurrency = setting("KEDGE_MODEL_CONCURRENCY", "5").parse().unwrap();

    let runs = stream::iter(seeds()).map(|seed| async move {
        tokio::spawn(run(seed, node_count, step_count)).await.is_err().then_some(seed)
    });
    let results: Vec<Option<u64>> = runs.buffer_unordered(concurrency).collect().await;

    let failed: Vec<u64> = results.iter().flatten().copied().collect();
    assert!(failed.is_empty(), "of {} seeds, these failed: {failed:?}", results.len());
}
