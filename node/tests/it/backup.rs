//! A backup over the API, restored into a new node.

use kedge::boot::Node;
use kedge::config::Config;
use kedge::environment::Environment;
use kedge::offline::{OfflineCommand, run};
use kedge_testkit::image::debian;
use kedge_testkit::node::{PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::json;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

const PASSPHRASE: &str = "correct horse battery staple";
const CANARY: &str = "canary-42d-not-a-real-password";

pub(crate) async fn download(node: &TestNode) -> reqwest::Response {
    reqwest::Client::new()
        .post(format!("{}/kedge/v1/backup", node.admin.base()))
        .basic_auth("admin", Some(PASSWORD))
        .json(&json!({ "passphrase": PASSPHRASE }))
        .send()
        .await
        .unwrap()
}

pub(crate) fn restore(file: &Path, data_dir: &Path) -> anyhow::Result<String> {
    restore_as(file, data_dir, false)
}

fn restore_as(file: &Path, data_dir: &Path, drill: bool) -> anyhow::Result<String> {
    let verb = OfflineCommand::Restore {
        files: vec![file.to_owned()],
        data_dir: Some(data_dir.to_owned()),
        config: None,
        passphrase_file: None,
        drill,
    };
    let mut environment =
        Environment::from([("KEDGE_BACKUP_PASSPHRASE".to_owned(), PASSPHRASE.to_owned())]);
    let mut out = Vec::new();
    run(verb, &mut environment, &mut out)?;
    Ok(String::from_utf8(out)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_node_answers_as_the_old_one_did() {
    let mut node = TestNode::start().await;
    let registry = FakeRegistry::with_login("bob", CANARY).await;
    let entry =
        json!({"registry": registry.host(), "registry_user": "bob", "registry_pass": CANARY});
    node.admin.post("/v2/registries", &entry).await;
    node.sync_feeds().await;
    let first = node.analyze(&registry.push("a", "1", &debian())).await;
    let path = format!("/v2/images/{}/vuln/all", first["image_digest"].as_str().unwrap());
    let before = node.admin.get(&path).await.json();

    let response = download(&node).await;
    assert_eq!(response.status(), StatusCode::OK);
    assert_eq!(response.headers()["content-type"], "application/octet-stream");
    let bytes = response.bytes().await.unwrap();
    for secret in [CANARY, PASSPHRASE, PASSWORD] {
        assert!(!bytes.windows(secret.len()).any(|window| window == secret.as_bytes()));
    }
    let (file, data_dir) = (node.path("backup"), node.path("restored"));
    std::fs::write(&file, &bytes).unwrap();
    node.stop().await;

    let reported = restore(&file, &data_dir).unwrap();
    assert!(reported.contains("admin/admin") && reported.contains(&registry.host()), "{reported}");
    // The machine was a member of the cluster that was lost.
    let settings = node.path("kedge.toml");
    let lost = "0123456789abcdef".repeat(2);
    std::fs::write(&settings, format!("[cluster]\nid = \"{lost}\" # ours\n")).unwrap();
    let mut config = Config { data_dir, ..node.config().clone() };
    config.cluster.id = lost;
    config.source.file = Some(settings.clone());
    let restored = Node::start(&config, None).await.unwrap();
    let cluster = restored.handle().identity().cluster;
    let written = std::fs::read_to_string(&settings).unwrap();
    assert_eq!(written, format!("[cluster]\nid = \"{cluster}\" # ours\n"));
    assert_eq!(restored.first_password(), None, "the administrators are known");
    let admin = node.client_of(&restored);
    assert_eq!(admin.get(&path).await.json(), before);
    let events = admin.get("/v2/events?event_type=system.restored").await.json();
    assert_eq!(events["results"].as_array().unwrap().len(), 1, "{events}");
    // The stored credentials can still be decrypted, so another image is pulled from the same
    // registry.
    let reference = registry.push("a", "2", &debian());
    let body = json!({"source": {"tag": {"pull_string": reference}}});
    let added = admin.post("/v2/images", &body).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    restored.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_for_administrators_and_needs_a_passphrase() {
    let node = TestNode::start().await;
    node.admin.post("/v2/accounts", &json!({"name": "tenant"})).await;
    let user = json!({"username": "eve", "password": "a long password 1"});
    let made = node.admin.post("/v2/accounts/tenant/users", &user).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    let wanted = json!({ "passphrase": PASSPHRASE });
    let eve = node.client("eve", "a long password 1");
    assert_eq!(eve.post("/kedge/v1/backup", &wanted).await.status, StatusCode::FORBIDDEN);
    let unknown = node.admin.anonymous();
    assert_eq!(unknown.post("/kedge/v1/backup", &wanted).await.status, StatusCode::UNAUTHORIZED);
    for (bad, expect) in [
        (json!({}), "passphrase"),
        (json!({"passphrase": "short"}), "at least 12 are required"),
        (json!({"passphrase": PASSPHRASE, "base": {"backup": "x", "blobs": ""}}), "base.backup"),
        (json!({"passphrase": PASSPHRASE, "base": {"backup": "ab", "blobs": "?"}}), "base64"),
    ] {
        let answer = node.admin.post("/kedge/v1/backup", &bad).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{}", answer.text);
        assert!(answer.text.contains(expect), "{}", answer.text);
        assert!(!answer.text.contains(PASSPHRASE));
    }
}

/// Runs `kedge restore` as in a pod, which has the data directory in its environment.
fn restore_in_pod(data_dir: &Path, source: &Path, input: &[u8]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kedge"));
    command.arg("restore").arg(source).args(["--passphrase-file", "-"]);
    command.env_clear().env("KEDGE_DATA_DIR", data_dir);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_restored_from_a_pipe_or_a_directory_but_never_over_data() {
    let node = TestNode::start().await;
    let backup = download(&node).await.bytes().await.unwrap();
    let passphrase = format!("{PASSPHRASE}\n").into_bytes();

    let volume = tempfile::tempdir().unwrap();
    let data_dir = volume.path().join("data");
    std::fs::create_dir(volume.path().join(".kedge-restore-input-data")).unwrap();
    let piped = restore_in_pod(&data_dir, Path::new("-"), &[&passphrase, &backup[..]].concat());
    assert!(piped.status.success(), "{piped:?}");
    assert_eq!(std::fs::read_dir(volume.path()).unwrap().count(), 1, "all copies are deleted");

    let backups = node.path("scheduled");
    std::fs::create_dir(&backups).unwrap();
    std::fs::write(backups.join("kedge-00112233-20270101T000000Z.kedge"), "older").unwrap();
    std::fs::write(backups.join("kedge-00112233-20270102T000000Z.kedge"), backup).unwrap();

    let identity = kedge_cluster::identity_of(&data_dir).unwrap();
    assert!(!restore_in_pod(&data_dir, &backups, &passphrase).status.success());
    assert_eq!(kedge_cluster::identity_of(&data_dir).unwrap(), identity);

    let newest = restore_in_pod(&volume.path().join("other"), &backups, &passphrase);
    assert!(newest.status.success(), "{newest:?}");
}

/// Backs up and stops `node`, restores the backup and starts the result.
async fn start_restored(node: &mut TestNode, drill: bool) -> Node {
    let (file, data_dir) = (node.path("backup"), node.path("restored"));
    std::fs::write(&file, download(node).await.bytes().await.unwrap()).unwrap();
    node.stop().await;
    restore_as(&file, &data_dir, drill).unwrap();
    Node::start(&Config { data_dir, ..node.config().clone() }, None).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_refresh_token_stays_revoked_after_a_restore() {
    let mut node = TestNode::start().await;
    let mut tokens = Vec::new();
    for _ in 0..2 {
        let login = [("grant_type", "password"), ("username", "admin"), ("password", PASSWORD)];
        let issued = node.admin.anonymous().submit("/v2/oauth/token", &login).await.json();
        tokens.push(issued["refresh_token"].as_str().unwrap().to_owned());
    }
    let revoke = [("token", tokens[0].as_str()), ("token_type_hint", "refresh_token")];
    assert!(node.admin.submit("/v2/oauth/revoke", &revoke).await.status.is_success());

    let restored = start_restored(&mut node, false).await;
    let client = node.client_of(&restored).anonymous();
    for (token, is_valid) in tokens.iter().zip([false, true]) {
        let refresh = [("grant_type", "refresh_token"), ("refresh_token", token)];
        let response = client.submit("/v2/oauth/token", &refresh).await;
        assert_eq!(response.status.is_success(), is_valid, "{}", response.status);
    }
    restored.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_serves_the_data_and_runs_only_local_tasks() {
    let mut node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;
    let image = node.analyze(&registry.push("a", "1", &debian())).await;
    let path = format!("/v2/images/{}/vuln/all", image["image_digest"].as_str().unwrap());
    let before = node.admin.get(&path).await.json();

    let drill = start_restored(&mut node, true).await;
    assert_eq!(node.client_of(&drill).get(&path).await.json(), before);
    let tasks: Vec<&str> = drill.system().tasks().status().iter().map(|task| task.name).collect();
    let local_tasks = [
        "follow_changes",
        "index_images",
        "count_findings",
        "repair_blobs",
        "scrub_blobs",
        "pack_blobs",
        "requeue_jobs",
        "watch_quorum",
        "publish_status",
        "run_reports",
        "record_changes",
        "flush_audit",
        "record_admissions",
    ];
    assert_eq!(tasks, local_tasks);
    drill.stop().await.unwrap();
}
