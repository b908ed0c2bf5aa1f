//! Remote workers: their results, and the requests that a node rejects.

use crate::supervision::{add_stalled_images, assert_stalled_jobs_give_way};
use kedge::config::Config;
use kedge_actors::images::version;
use kedge_actors::remote::runner::Runner;
use kedge_actors::runtime::cache::Cache;
use kedge_rig::process::Process;
use kedge_testkit::image::{Image, debian, debian_layers};
use kedge_testkit::node::{PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::Method;
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

const KEYS: &str = "/kedge/v1/cluster/worker-keys";

async fn start(change: impl FnOnce(&mut Config)) -> (TestNode, Worker) {
    let node = TestNode::start_with(|config| {
        config.work.analyze = false;
        change(config);
    });
    let node = node.await;
    let key = node.admin.post(KEYS, &json!({"name": "pool"})).await.json();
    let (base, key) = (node.admin.base().to_owned(), key["value"].as_str().unwrap().to_owned());
    (node, Worker { base, key, instance: "one", version: version::current() })
}

async fn add(node: &TestNode, user: &str, image: &Image) {
    let registry = FakeRegistry::with_login(user, "canary").await;
    let host = registry.host();
    let login = json!({"registry": host, "registry_user": user, "registry_pass": "canary"});
    node.admin.post("/v2/registries", &login).await;
    let body = json!({"source": {"tag": {"pull_string": registry.push("a", "1", image)}}});
    assert_eq!(node.admin.post("/v2/images", &body).await.status, 200);
}

/// Sends a worker's requests.
#[derive(Clone)]
struct Worker {
    base: String,
    key: String,
    instance: &'static str,
    version: &'static str,
}

impl Worker {
    /// Returns the command line of a real worker with the same key.
    fn command(&self, node: &TestNode) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kedge"));
        command.args(["worker", "--url", &self.base, "--data-dir"]).arg(node.path("worker"));
        command.env_clear().env("KEDGE_WORKER_KEY", &self.key);
        command
    }

    async fn send(&self, method: Method, path: &str, body: Vec<u8>) -> (u16, String) {
        let version = self.version.replace('+', "%2B");
        let url = format!("{}/kedge/v1/worker/leases{path}?name=w&version={version}", self.base);
        let request = reqwest::Client::new().request(method, url).body(body);
        let request = request.header("content-type", "application/json");
        let response = request.basic_auth(self.instance, Some(&self.key)).send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }

    async fn poll(&self, has_scanner: bool) -> (u16, String) {
        let body = json!({"has_malware_scanner": has_scanner, "wait": false});
        self.send(Method::POST, "", body.to_string().into()).await
    }

    async fn lease(&self) -> Value {
        serde_json::from_str::<Value>(&self.poll(true).await.1).unwrap()["lease"].take()
    }

    async fn post(&self, lease: &Value, what: &str, body: &[u8]) -> (u16, String) {
        let path = format!("/{}/{}/{what}", lease["job"], lease["epoch"]);
        self.send(Method::POST, &path, body.to_vec()).await
    }
}

async fn analyze(node: &TestNode, lease: &Value) -> Vec<u8> {
    let runner = Runner::new(Config::default().work, Cache::open(node.path("worker")).unwrap());
    runner.run(lease["assignment"].clone(), &|| Box::pin(async { false })).await.unwrap()
}

#[track_caller]
fn assert_rejected((status, text): (u16, String), expected: u16, cause: &str) {
    assert!(status == expected && text.contains(cause), "{status} {text}");
}

#[tokio::test]
async fn a_worker_process_gives_the_result_of_a_node_until_its_key_is_deleted() {
    let settings = |config: &mut Config| {
        config.work.analyzers.package_files = true;
        config.work.analyzers.content_search.patterns.insert("todo".into(), "TODO".into());
    };
    let (local, (node, worker)) = (TestNode::start_with(settings).await, start(settings).await);
    let image = debian_layers().layer(&[("app/notes", b"TODO")]).build();
    add(&local, "robot", &image).await;
    add(&node, "robot", &image).await;
    let is_stalled = async || {
        node.admin
            .get("/kedge/v1/system/doctor")
            .await
            .text
            .contains("no node or worker is analyzing")
    };
    assert!(is_stalled().await);

    let health = kedge_rig::wait::free_addresses(1).unwrap()[0].to_string();
    let mut command = worker.command(&node);
    command.args(["--health-listen", &health]);
    let mut process = Process::start(command, &node.path("log")).unwrap();
    let result = async |node: &TestNode| {
        let shown = node.wait_analyzed(&image.manifest.digest).await;
        assert_eq!(shown["analysis_status"], "analyzed", "{}", process.tail());
        let (account, digest) = ("admin".into(), image.manifest.digest.parse().unwrap());
        let row =
            node.node().handle().read(|view| kedge_state::image::get(view, &account, &digest));
        // The family depends on the port of the registry.
        kedge_model::image::AnalysisResult { family: None, ..row.unwrap().unwrap().result.unwrap() }
    };
    assert_eq!(result(&node).await, result(&local).await);
    assert!(!is_stalled().await);
    assert_eq!(reqwest::get(format!("http://{health}/readyz")).await.unwrap().status(), 200);

    assert_eq!(node.admin.delete(&format!("{KEYS}/pool")).await.status, 204);
    assert_eq!(process.wait(Duration::from_secs(60)).await.unwrap().code(), Some(1));
    assert!(process.output().contains("rejected KEDGE_WORKER_KEY"));
}

#[tokio::test]
async fn only_the_holder_of_a_lease_can_upload_and_only_for_that_image() {
    let (mut node, mut worker) = start(|_| {}).await;
    let image = debian_layers().label("team", "marker").build();
    add(&node, "robot", &image).await;
    let admin = Worker { instance: "admin", key: PASSWORD.into(), ..worker.clone() };
    assert_eq!(admin.poll(false).await.0, 401);
    assert_eq!(node.client("_api_key", &worker.key).get("/v2/images").await.status, 401);
    let old = Worker { version: "0.1.0", ..worker.clone() };
    assert_rejected(old.poll(false).await, 409, "same kedge release");

    let first = worker.lease().await;
    let result = analyze(&node, &first).await;
    assert_eq!(worker.send(Method::DELETE, "", Vec::new()).await.0, 204);
    let lease = worker.lease().await;
    let other = Worker { instance: "two", ..worker.clone() };
    for what in ["result", "renewal", "failure"] {
        assert_rejected(worker.post(&first, what, &result).await, 409, "lease_lost");
        assert_rejected(other.post(&lease, what, &result).await, 409, "lease_lost");
    }
    assert_rejected(old.post(&lease, "result", &result).await, 409, "same kedge release");
    assert_rejected(worker.post(&lease, "result", &result[..99]).await, 400, "lengths");
    for (text, cause) in [
        ("schemaVersion", "the manifest does not match"),
        ("marker", "the configuration does not match"),
        ("amd64", "describes another image"),
        (env!("CARGO_PKG_VERSION"), "catalogers or classifiers differ"),
    ] {
        let find = |from: usize, text: &str| {
            from + result[from..].windows(text.len()).position(|it| it == text.as_bytes()).unwrap()
        };
        let from = if cause.contains("match") { 0 } else { find(0, "generator") };
        let mut altered = result.clone();
        altered[find(from, text)] = b'9';
        assert_rejected(worker.post(&lease, "result", &altered).await, 400, cause);
    }
    let audit = node.admin.get("/kedge/v1/audit").await.text;
    assert_eq!(audit.matches("(worker key pool)").count(), 1, "two leases: {audit}");

    node.restart().await;
    worker.base = node.admin.base().to_owned();
    assert_eq!(worker.post(&lease, "renewal", &[]).await.0, 204);
    assert_eq!(worker.post(&lease, "result", &result).await.0, 204);
    let job = node.admin.get(&format!("/kedge/v1/jobs/{}", lease["job"])).await.json();
    assert!(job["state"] == "done" && job["attempts"] == 1, "{job}");
}

/// The pulls of the stalled registry would time out only after several minutes.
#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_registry_does_not_block_a_worker() {
    let (node, worker) = start(|_| {}).await;
    let stalled = FakeRegistry::open().await;
    let healthy = FakeRegistry::open().await;
    add_stalled_images(&node, &stalled, &healthy).await;

    let settings = node.path("worker.toml");
    std::fs::write(&settings, "[work]\nanalyzer_count = 2\n").unwrap();
    let mut command = worker.command(&node);
    command.arg("--config").arg(settings);
    let _process = Process::start(command, &node.path("log")).unwrap();

    assert_stalled_jobs_give_way(&node, &healthy).await;
}

#[tokio::test]
async fn only_jobs_of_other_registries_count_as_waiting() {
    let (node, worker) = start(|_| {}).await;
    let stalled = FakeRegistry::open().await;
    let healthy = FakeRegistry::open().await;
    add_stalled_images(&node, &stalled, &healthy).await;

    let lease = worker.lease().await;
    let path = format!("/{}/{}/queue", lease["job"], lease["epoch"]);
    let queue = async |worker: &Worker| worker.send(Method::GET, &path, Vec::new()).await;
    assert_eq!(queue(&worker).await, (200, r#"{"are_others_waiting":false}"#.into()));

    add(&node, "robot", &debian()).await;
    assert_eq!(queue(&worker).await, (200, r#"{"are_others_waiting":true}"#.into()));

    let other = Worker { instance: "two", ..worker.clone() };
    assert_rejected(queue(&other).await, 409, "lease_lost");
    assert_eq!(queue(&Worker { key: PASSWORD.into(), ..worker.clone() }).await.0, 401);
}

#[tokio::test]
async fn a_required_malware_scan_cannot_be_skipped() {
    let (node, worker) = start(|config| {
        config.work.analyzers.malware.clamd = format!("unix:{}/clamd", config.data_dir.display());
    })
    .await;
    add(&node, "robot", &debian()).await;
    let stopped = Runner::new(node.config().work.clone(), Cache::open(node.path("c")).unwrap());
    assert_rejected(worker.poll(stopped.has_malware_scanner().await).await, 409, "malware scan");
    let lease = worker.lease().await;
    let unscanned = analyze(&node, &lease).await;
    assert_rejected(worker.post(&lease, "result", &unscanned).await, 409, "malware scan");

    let failure = json!({"code": "broken", "message": "a\nb", "transient": false}).to_string();
    assert_eq!(worker.post(&lease, "failure", failure.as_bytes()).await.0, 204);
    let job = node.admin.get(&format!("/kedge/v1/jobs/{}", lease["job"])).await.json();
    assert!(job["state"] == "parked" && job["last_error"] == "broken: a b", "{job}");
}

#[tokio::test]
async fn a_google_key_file_stays_on_the_node_even_if_no_token_is_available() {
    let (node, worker) = start(|_| {}).await;
    add(&node, "_json_key_base64", &debian()).await;
    assert_eq!(worker.poll(false).await, (200, "{}".to_owned()));
    let jobs = node.admin.get("/kedge/v1/jobs?state=parked").await.text;
    assert!(jobs.contains("no token server"), "{jobs}");
}
