//! The supervision tree: restarts after panics, isolation between registries, and their status.

use kedge_app::limits::REJECTIONS_PER_HOUR_MAX;
use kedge_model::job::JobKind;
use kedge_state::schedule;
use kedge_testkit::image::{Image, ImageBuilder, debian};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use tokio::net::TcpListener;

const ACTORS: &str = "/kedge/v1/cluster/actors";
const DOCTOR: &str = "/kedge/v1/system/doctor";

fn actors(list: &Value) -> &[Value] {
    list["nodes"][0]["actors"].as_array().unwrap()
}

/// Returns null if the actor does not exist.
fn actor(list: &Value, path: &[&str]) -> Value {
    actors(list).iter().find(|actor| actor["path"] == json!(path)).cloned().unwrap_or_default()
}

fn path_of(actor: &Value) -> Vec<&str> {
    actor["path"].as_array().unwrap().iter().map(|name| name.as_str().unwrap()).collect()
}

/// Makes an actor panic, and waits until it is up again. An empty last name selects the only worker
/// of a task.
async fn crash(node: &TestNode, path: &[&str]) {
    let system = node.node().system();
    let listed = path.strip_suffix(&[""]).unwrap_or(path);
    let before =
        actor(&node.admin.get(ACTORS).await.json(), listed)["restarts"].as_u64().unwrap_or(0);

    // A worker exists after its task's first run, and panics in its next run.
    let run_task = || path.len() == 3 && system.tasks().run_now(path[1]);
    let request_panic = |_: &Value| {
        run_task();
        system.tree().request_panic(path)
    };
    node.admin.until(ACTORS, request_panic).await;

    let is_back = |list: &Value| {
        run_task();
        let actor = actor(list, listed);
        let is_up = matches!(actor["state"].as_str(), Some("running" | "idle"));
        actor["restarts"].as_u64() > Some(before) && is_up
    };
    node.admin.until(ACTORS, is_back).await;
}

async fn watch(node: &TestNode, host: &str) {
    let registry = json!({"registry": host, "registry_verify": false});
    node.admin.post("/v2/registries?validate=false", &registry).await.ok();

    let key = format!("{host}/team/app:1");
    let subscription = json!({"subscription_type": "tag_update", "subscription_key": key});
    let added = node.admin.post("/v2/subscriptions", &subscription).await.ok();

    let path = format!("/v2/subscriptions/{}", added[0]["subscription_id"].as_str().unwrap());
    node.admin.put(&path, &json!({"active": true})).await.ok();
}

async fn watch_repository(node: &TestNode, registry: &FakeRegistry) {
    let entry = json!({"registry": registry.host(), "registry_verify": false});
    node.admin.post("/v2/registries", &entry).await.ok();

    let repository = json!({"repository": format!("{}/team/app", registry.host())});
    node.admin.post("/kedge/v1/repositories", &repository).await.ok();
}

async fn wait_for_analysis(node: &TestNode, image: &Image) {
    let path = format!("/v2/images/{}", image.manifest.digest);
    node.admin.until(&path, |image| image["analysis_status"] == "analyzed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tree_has_six_supervisors() {
    let node = TestNode::start().await;

    let list = node.admin.get(ACTORS).await.ok();

    let top: Vec<_> = actors(&list).iter().map(path_of).filter(|path| path.len() == 1).collect();
    assert_eq!(
        top.concat(),
        ["accounts", "registries", "watches", "analyzers", "feeds", "maintenance"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_works_after_every_actor_has_panicked() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let list = node.admin.get(ACTORS).await.ok();

    // Workers first, then the actors above them.
    let tasks = actors(&list).iter().filter(|actor| actor["kind"] == "task").map(path_of);
    let mut workers = Vec::new();
    for task in tasks {
        let subject = match task[1] {
            "check_registries" | "renew_logins" | "check_signatures" | "check_watches" => continue,
            "reconcile_verdicts"
            | "supersede_builds"
            | "settle_alerts"
            | "archive_images"
            | "announce_alerts"
            | "record_days"
            | "run_reports"
            | "update_triage"
            | "renew_default_policies"
            | "analyze_running" => "admin",
            _ => "",
        };
        workers.push(vec![task[0], task[1], subject]);
    }
    let of_kinds = |kinds: &[&str]| -> Vec<Vec<&str>> {
        let is_selected = |actor: &&Value| kinds.iter().any(|kind| actor["kind"] == *kind);
        actors(&list).iter().filter(is_selected).map(path_of).collect()
    };
    for level in [workers, of_kinds(&["task", "pool", "monitor"]), of_kinds(&["supervisor"])] {
        assert!(level.len() >= 6, "{level:?}");
        futures::future::join_all(level.iter().map(|path| crash(&node, path))).await;
    }

    node.sync_feeds().await;
    let image = debian();
    registry.push("team/app", "1", &image);
    watch_repository(&node, &registry).await;
    wait_for_analysis(&node, &image).await;
    let is_evaluated = |page: &Value| page["rows"][0]["status"] == "checked";
    node.admin.until("/kedge/v1/assets", is_evaluated).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_analysis_is_completed_after_its_pool_panics() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("team/app", "1", &image);

    // Let the requests for the configuration pass, until the analysis waits for the layer.
    let gate = registry.hold_blobs();
    watch_repository(&node, &registry).await;
    let is_pulling = |_: &Value| {
        let is_pulling = registry.served(&image.blobs[0].digest) > 0;
        if !is_pulling {
            gate.notify_waiters();
        }
        is_pulling
    };
    node.admin.until(ACTORS, is_pulling).await;

    crash(&node, &["analyzers", "analyzer"]).await;
    registry.release_blobs();

    wait_for_analysis(&node, &image).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_watch_worker_rebuilds_its_agenda() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let first = debian();
    registry.push("team/app", "1", &first);
    watch_repository(&node, &registry).await;
    wait_for_analysis(&node, &first).await;

    let second = ImageBuilder::new().layer(&[("second", b"another image")]).build();
    registry.push("team/app", "2", &second);
    crash(&node, &["watches", "check_watches", &registry.host()]).await;

    wait_for_analysis(&node, &second).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_registry_worker_checks_its_credentials() {
    let node = TestNode::start_with(|config| config.work.registries.check_logins = true).await;
    let registry = FakeRegistry::with_login("bob", "right").await;
    let entry = json!({"registry": registry.host(), "registry_user": "bob", "registry_pass": "right",
        "registry_verify": false});
    node.admin.post("/v2/registries", &entry).await.ok();
    let subject = format!("{} (admin)", registry.host());

    crash(&node, &["registries", "check_registries", &subject]).await;

    let wrong = json!({"registry_user": "bob", "registry_pass": "wrong", "registry_verify": false});
    node.admin
        .put(&format!("/v2/registries/{}?validate=false", registry.host()), &wrong)
        .await
        .ok();

    let has_problem = |registries: &Value| {
        node.node().system().tasks().run_now("check_registries");
        registries[0]["registry_problem"].is_object()
    };
    node.admin.until("/v2/registries", has_problem).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hanging_registry_does_not_delay_the_watches_of_another() {
    let node = TestNode::start().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent_host = silent.local_addr().unwrap().to_string();
    watch(&node, &silent_host).await;
    let _connection = silent.accept().await.unwrap();

    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("team/app", "1", &image);
    watch_repository(&node, &registry).await;
    let is_added = |image: &Value| {
        node.node().system().tasks().run_now("check_watches");
        image["analysis_status"].is_string()
    };
    node.admin.until(&format!("/v2/images/{}", image.manifest.digest), is_added).await;

    let worker =
        actor(&node.admin.get(ACTORS).await.ok(), &["watches", "check_watches", &silent_host]);
    assert_eq!(worker["state"], "running", "the first request still hangs");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_does_not_report_a_repository_with_an_unreadable_tag_as_recovered() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let image = debian();
    registry.push("team/app", "1", &image);
    registry.limit(&image.blobs.last().unwrap().digest, 600);
    watch_repository(&node, &registry).await;

    let repository_when = async |field: &str, value: Value| {
        let is_current = |list: &Value| {
            node.node().system().tasks().run_now("check_watches");
            list["repositories"][0][field] == value
        };
        node.admin.until("/kedge/v1/repositories", is_current).await["repositories"][0].clone()
    };
    repository_when("failure_code", json!("rate_limited")).await;

    // The registry's delay pauses all checks, so only the restarted worker lists the second tag.
    registry.push("team/app", "2", &image);
    crash(&node, &["watches", "check_watches", &registry.host()]).await;
    let repository = repository_when("tag_count", json!(2)).await;

    assert!(repository["failure"].as_str().unwrap().starts_with("tag "), "{repository}");
    let recoveries = "/v2/events?event_type=system.repository.list_tags_recovered";
    assert_eq!(node.admin.get(recoveries).await.ok()["results"], json!([]));
}

/// Registers both registries, and adds eight images whose layers `stalled` never sends.
pub(crate) async fn add_stalled_images(
    node: &TestNode,
    stalled: &FakeRegistry,
    healthy: &FakeRegistry,
) {
    for registry in [stalled, healthy] {
        let entry = json!({"registry": registry.host(), "registry_verify": false});
        node.admin.post("/v2/registries", &entry).await.ok();
    }

    for number in 0..8_u8 {
        let image = ImageBuilder::new().layer(&[("file", &[number])]).build();
        stalled.stall(&image.blobs[0].digest);
        let tag = stalled.push("team/app", &number.to_string(), &image);
        node.admin.post("/v2/images", &json!({"source": {"tag": {"pull_string": tag}}})).await.ok();
    }
}

/// Asserts that an image from `healthy` is analyzed, and that no stalled job has failed for it.
pub(crate) async fn assert_stalled_jobs_give_way(node: &TestNode, healthy: &FakeRegistry) {
    node.analyze(&healthy.push("team/app", "1", &debian())).await;

    let jobs = node.admin.get("/kedge/v1/jobs").await.text;
    assert!(jobs.contains("are stalled or failing; other registries go first"), "{jobs}");
    assert!(!jobs.contains("\"parked\""), "{jobs}");
}

/// The pulls of the stalled registry would time out only after several minutes.
#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_registry_does_not_block_the_analyses_of_another() {
    let node = TestNode::start_with(|config| config.work.analyzer_count = 2).await;
    let stalled = FakeRegistry::open().await;
    let healthy = FakeRegistry::open().await;

    add_stalled_images(&node, &stalled, &healthy).await;
    assert_stalled_jobs_give_way(&node, &healthy).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_postpones_the_analysis_of_a_watched_image() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    let image = ImageBuilder::new().layer(&[("file", b"text")]).build();
    registry.limit(&image.blobs[0].digest, 1);
    registry.push("team/app", "1", &image);
    watch_repository(&node, &registry).await;

    let has_warning = |diagnosis: &Value| {
        node.node().system().tasks().run_now("check_watches");
        diagnosis.to_string().contains("analyses are waiting for a registry")
    };
    node.admin.until(DOCTOR, has_warning).await;

    let job = node.node().handle().read(|view| schedule::delayed(view, JobKind::Analyze, 1));
    assert_eq!(job.unwrap()[0].attempts, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_backup_keeps_its_task_failing() {
    let directory = tempfile::tempdir().unwrap();
    let destination = directory.path().join("backups");
    let passphrase = directory.path().join("passphrase");
    std::fs::write(&passphrase, "a long passphrase for backups").unwrap();
    let node = TestNode::start_with(|config| {
        config.work.backups.to = destination.display().to_string();
        config.work.backups.passphrase_file = passphrase.clone();
    })
    .await;
    let _ = std::fs::remove_dir_all(&destination);
    std::fs::write(&destination, "not a directory").unwrap();

    // The second run is within the pause after the failure.
    let tasks = node.node().system().tasks();
    let status = || tasks.status().into_iter().find(|task| task.name == "make_backups").unwrap();
    for _ in 0..2 {
        let last = status().last;
        node.admin.until(ACTORS, |_| tasks.run_now("make_backups") && status().last != last).await;
    }

    assert_eq!(status().last_success, None);
    let list = node.admin.get(ACTORS).await.ok();
    let task = actor(&list, &["maintenance", "make_backups"]);
    assert_eq!(task["state"], "failing");
    assert!(task.to_string().contains("(last attempt: "), "{task}");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_repeated_restarts() {
    let node = TestNode::start().await;
    let finding = async || {
        let diagnosis = node.admin.get(DOCTOR).await.ok();
        let findings = diagnosis["findings"].as_array().unwrap();
        findings.iter().find(|finding| finding["check"] == "actors").unwrap().clone()
    };
    let worker = ["accounts", "run_reports", "admin"];

    crash(&node, &worker).await;
    crash(&node, &worker).await;
    assert_eq!(finding().await["level"], "ok");

    crash(&node, &worker).await;
    let finding = finding().await;
    assert_eq!(finding["level"], "warn");
    let message = finding["message"].as_str().unwrap();
    assert!(message.starts_with("accounts/run_reports on node "), "{message}");
    assert!(message.contains("restarted 3 times in the last hour"), "{message}");
    assert!(
        message.ends_with("admin: the task panicked: a test requested this panic"),
        "{message}"
    );

    let page = node.admin.get("/console/cluster").await.text;
    assert!(page.contains("admin: the task panicked: a test requested this panic"), "{page}");
    assert!(page.contains("#actor-run_reports\">run_reports</a>"), "{page}");
    assert!(page.contains("id=\"actor-run_reports\""), "{page}");

    let metrics = node.admin.get("/metrics").await.text;
    assert!(metrics.contains("kedge_actor_restarts_total{actor=\"run_reports\"} 3"), "{metrics}");
}

fn has_failed_login(log: &Value) -> bool {
    log.to_string().contains("\"unauthenticated\"")
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_records_are_written_after_a_panic() {
    let node = TestNode::start().await;

    crash(&node, &["accounts", "flush_audit", ""]).await;
    node.client("admin", "wrong").get("/v2/images").await;

    node.admin.until("/kedge/v1/audit", has_failed_login).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_node_writes_its_queued_audit_records() {
    let proxies = vec!["127.0.0.1".to_owned()];
    let mut node = TestNode::start_with(|config| config.rest.trusted_proxies = proxies).await;
    // These rejections and the notice about their limit need more than one write.
    for host in 0..=REJECTIONS_PER_HOUR_MAX {
        let client = node.client("_api_key", "wrong");
        client.sending("x-forwarded-for", &format!("192.0.2.{host}")).get("/v2/images").await;
    }

    node.restart().await;

    let log = node.admin.get("/kedge/v1/audit").await.ok();
    assert!(has_failed_login(&log), "{log}");
    assert!(log.to_string().contains("drop_refusals"), "{log}");
}
