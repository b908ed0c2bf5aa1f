//! A support bundle covers every node and contains no secrets.

use std::io::{Cursor, Read as _};

use bytes::Bytes;
use kedge_rig::cluster::Topology;
use kedge_rig::kedge::{Kedge, PASSWORD};
use kedge_rig::wait;
use kedge_testkit::image::debian;
use kedge_testkit::registry::FakeRegistry;
use reqwest::Method;
use serde_json::{Value, json};

use crate::{REQUEST_TIMEOUT, three};

const CANARY: &str = "canary-3fe1c0-not-a-real-password";
const BUNDLE: &str = "/kedge/v1/system/support-bundle";
const LOGGING: &str = "/kedge/v1/system/logging";

/// Returns the names and contents of a bundle's files.
fn files(archive: &[u8]) -> Vec<(String, String)> {
    let mut archive = zip::ZipArchive::new(Cursor::new(archive)).unwrap();
    let count = archive.len();
    let file = |index| {
        let mut file = archive.by_index(index).unwrap();
        let (name, mut text) = (file.name().unwrap().into_owned(), String::new());
        file.read_to_string(&mut text).unwrap();
        (name, text)
    };
    (0..count).map(file).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_lists_the_actors_of_all_nodes() {
    const ACTORS: &str = "/kedge/v1/cluster/actors";
    let mut cluster = three(Topology::Loopback).await;
    let client = Kedge::new(cluster.nodes[0].api);
    cluster.nodes[2].stop().await.unwrap();

    let list = client.ok(Method::GET, ACTORS, None).await.unwrap();

    let nodes = list["nodes"].as_array().unwrap();
    let has_tree = |node: &&Value| node["actors"][0]["path"] == json!(["accounts"]);
    assert_eq!(nodes.iter().filter(has_tree).count(), 2, "{list}");
    assert_eq!(nodes.iter().filter(|node| node["error"].is_string()).count(), 1, "{list}");

    let (status, _) =
        client.json(Method::GET, &format!("{ACTORS}?node=unknown"), None).await.unwrap();
    assert_eq!(status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_support_bundle_is_of_all_nodes_and_has_no_secret() {
    let mut cluster = three(Topology::Loopback).await;
    let client = Kedge::new(cluster.nodes[0].api);
    // Enable the most verbose logging, including libraries.
    let loud = json!({"filter": "trace", "minutes": 5});
    let filters = client.ok(Method::PUT, LOGGING, Some(&loud)).await.unwrap();
    let nodes = filters["nodes"].as_array().unwrap();
    assert!(nodes.len() == 3 && nodes.iter().all(|node| node["filter"] == "trace"), "{filters}");

    let free = kedge_rig::wait::free_addresses(1).unwrap()[0].to_string();
    let registry = json!({"registry": free, "registry_user": "bob", "registry_pass": CANARY, "registry_verify": false});
    client.ok(Method::POST, "/v2/registries?validate=false", Some(&registry)).await.unwrap();
    let image = json!({"source": {"tag": {"pull_string": format!("{free}/a:1")}}});
    let (status, _) = client.json(Method::POST, "/v2/images", Some(&image)).await.unwrap();
    assert!(status >= 400, "nobody is there, but the password was about to be used");
    let token = client.token().await.unwrap();
    let passphrase = json!({"passphrase": format!("{CANARY}-2")});
    let (status, _) =
        client.json(Method::POST, "/kedge/v1/backup", Some(&passphrase)).await.unwrap();
    assert_eq!(status, 200);

    let quiet = client.ok(Method::PUT, LOGGING, Some(&json!({}))).await.unwrap();
    assert_ne!(quiet["nodes"][0]["filter"], "trace");
    cluster.nodes[2].stop().await.unwrap();
    let asked = client.request(Method::GET, BUNDLE);
    let answer = client.send(asked, Bytes::new(), REQUEST_TIMEOUT).await.unwrap();
    assert_eq!(answer.status, 200, "{}", String::from_utf8_lossy(&answer.body));
    let files = files(&answer.body);
    let logins = [client.authorization().trim_start_matches("Basic "), PASSWORD, CANARY, &token];
    for (name, text) in &files {
        for secret in logins {
            assert!(!text.contains(secret), "{name} holds {secret}");
        }
    }
    let logs: Vec<&String> =
        files.iter().filter(|(name, _)| name.ends_with("/log.txt")).map(|(_, text)| text).collect();
    assert_eq!(logs.len(), 2);
    assert!(logs.iter().all(|log| log.contains("TRACE")), "there was something to look through");
    assert!(files.iter().any(|(name, _)| name.ends_with("/no-answer.txt")), "one node is away");
    let page = files.iter().find(|(name, _)| name.ends_with("/index.html")).unwrap();
    assert!(page.1.contains("Findings") && page.1.contains("did not respond"));
}

/// Returns the records and log lines in a single node's bundle.
async fn about(client: &Kedge, query: &str) -> (Value, String) {
    let asked = client.request(Method::GET, &format!("{BUNDLE}?{query}"));
    let answer = client.send(asked, Bytes::new(), REQUEST_TIMEOUT).await.unwrap();
    assert_eq!(answer.status, 200, "{}", String::from_utf8_lossy(&answer.body));
    let files = files(&answer.body);
    let text = |end: &str| files.iter().find(|(name, _)| name.ends_with(end)).unwrap().1.clone();
    (serde_json::from_str(&text("/subject.json")).unwrap(), text("/subject-log.txt"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_support_bundle_covers_one_scan_or_job() {
    let mut cluster =
        kedge_rig::cluster::Cluster::form(crate::program(), 1, Topology::Loopback).await.unwrap();
    let client = Kedge::new(cluster.nodes[0].api);
    client.ok(Method::PUT, LOGGING, Some(&json!({"filter": "info"}))).await.unwrap();
    let registry = FakeRegistry::open().await;
    let host = json!({"registry": registry.host()});
    client.ok(Method::POST, "/v2/registries", Some(&host)).await.unwrap();
    let image = debian();
    let body = json!({"source": {"tag": {"pull_string": registry.push("app", "1", &image)}}});
    client.ok(Method::POST, "/v2/images", Some(&body)).await.unwrap();
    let look = || async {
        let path = "/kedge/v1/jobs?kind=analyze&state=done";
        let listed = client.ok(Method::GET, path, None).await.ok()?;
        listed["jobs"][0]["id"].as_str().map(str::to_owned)
    };
    let job = wait::until("the analysis to end", REQUEST_TIMEOUT, look).await.unwrap();

    let digest = image.manifest.digest.as_str();
    for query in [format!("job={job}"), format!("scan={digest}")] {
        let (records, log) = about(&client, &query).await;
        assert_eq!(records["images"][0]["digest"], digest, "{records}");
        assert_eq!(records["jobs"][0]["job"], job.as_str(), "{records}");
        assert!(log.contains("job ended") && !log.contains("/v2/registries"), "{log}");
    }
    let (records, log) = about(&client, &format!("scan=sha256:{}", "0".repeat(64))).await;
    assert!(records["images"] == json!([]) && log.is_empty(), "{records} {log}");
    for (query, expected) in [("job=999999999", 404), ("job=x", 400), ("scan=app", 400)] {
        let path = format!("{BUNDLE}?{query}");
        let (status, answer) = client.json(Method::GET, &path, None).await.unwrap();
        assert_eq!(status, expected, "{query}: {answer}");
    }
    cluster.nodes[0].stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_that_names_nothing_is_refused() {
    let mut cluster =
        kedge_rig::cluster::Cluster::form(crate::program(), 1, Topology::Loopback).await.unwrap();
    let client = Kedge::new(cluster.nodes[0].api);
    let wrong = json!({"filter": "kedge_actor_s=debug"});
    let (status, answer) = client.json(Method::PUT, LOGGING, Some(&wrong)).await.unwrap();
    assert_eq!(status, 400);
    assert!(answer.to_string().contains("kedge_actors"), "{answer}");
    cluster.nodes[0].stop().await.unwrap();
}
