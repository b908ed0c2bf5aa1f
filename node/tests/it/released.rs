//! Data written by earlier releases works in the current release: the log produces the same rows,
//! the API returns the same responses, and backups restore the same node. `testdata/README.md`
//! describes the fixtures.

use crate::backup::restore;
use clap::Parser;
use kedge::environment::Environment;
use kedge::offline::{OfflineCommand, run};
use kedge_cluster::offline::inspect::Inspection;
use kedge_model::cluster::LEVEL;
use kedge_policy::default::DEFAULT_POLICY_ID;
use kedge_testkit::node::{Client, TestNode};
use reqwest::StatusCode;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Commits of the releases, with cluster versions 5, 7 and 8.
const RELEASES: [&str; 3] = ["64abca0", "1843c07", "e6aa1a5"];

fn stored(release: &str, file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(release).join(file)
}

fn expected(release: &str, folder: &str) -> Value {
    let packed = fs::read(stored(release, "expected.json.zst")).unwrap();
    let text = zstd::decode_all(&packed[..]).unwrap();
    serde_json::from_slice::<Value>(&text).unwrap()[folder].take()
}

/// Unpacks a copy of a data directory.
fn unpack(release: &str, folder: &str) -> (TempDir, PathBuf) {
    let dir = TempDir::new().unwrap();
    let packed = fs::File::open(stored(release, &format!("{folder}.tar.zst"))).unwrap();
    let unpacked = zstd::Decoder::new(packed).unwrap();
    tar::Archive::new(unpacked).unpack(dir.path()).unwrap();
    let data = dir.path().join("data");
    (dir, data)
}

/// Returns each release with each of its data directories.
fn directories() -> impl Iterator<Item = (&'static str, &'static str)> {
    RELEASES.into_iter().flat_map(|release| [(release, "cluster"), (release, "alone")])
}

/// Checks that `is` contains everything in `was`. It may have more, such as new fields and upgrade
/// events.
fn check(was: &Value, is: &Value, place: &str) -> Result<(), String> {
    match (was, is) {
        (Value::Object(was), Value::Object(is)) => was.iter().try_for_each(|(name, value)| {
            check(value, is.get(name).unwrap_or(&Value::Null), &format!("{place}.{name}"))
        }),
        (Value::Array(was), Value::Array(is)) => {
            let mut rest = is.iter();
            was.iter().enumerate().try_for_each(|(at, value)| {
                let place = format!("{place}[{at}]");
                match rest.any(|found| check(value, found, &place).is_ok()) {
                    true => Ok(()),
                    false => Err(format!("{place}: {value} is not in {is:?}")),
                }
            })
        }
        // This stands for a time after the data was written.
        (was, is) if was == is || was == "later" => Ok(()),
        (was, is) => Err(format!("{place}: {was} became {is}")),
    }
}

pub(crate) async fn check_answers(
    admin: &Client,
    answers: &Value,
    is_asked: impl Fn(&str) -> bool,
) {
    for (name, was) in answers.as_object().unwrap().iter().filter(|(name, _)| is_asked(name)) {
        let (client, path) = match name.split_once(' ') {
            Some((account, path)) => (admin.acting_in(account), path),
            None => (admin.clone(), name.as_str()),
        };
        let answer = client.get(path).await;
        assert_eq!(answer.status, StatusCode::OK, "{name}: {}", answer.text);
        // A parameter's value is returned verbatim.
        let is = serde_json::from_str(&answer.text).unwrap_or(Value::String(answer.text));
        let mut was = was.clone();
        // A member reports the version that it currently runs, and its current address.
        if path == "/kedge/v1/cluster/members" {
            for member in was["members"].as_array_mut().unwrap() {
                let fields = member.as_object_mut().unwrap();
                fields.retain(|name, _| !["version", "level", "address"].contains(&name.as_str()));
            }
        }
        // Gaps are computed for each request, and only their codes are stable.
        let gaps = was.get_mut("kedge_not_checked").and_then(Value::as_array_mut);
        for gap in gaps.into_iter().flatten() {
            gap.as_object_mut().unwrap().remove("message");
        }
        // Only enabled feeds are absent, and this one is now disabled by default.
        let feeds = was.as_array_mut().into_iter().flatten();
        for absent in feeds.filter_map(|feed| feed.get_mut("kedge_absent")?.as_array_mut()) {
            absent.retain(|name| name != "minimos");
        }
        if path.starts_with("/v2/policies") {
            forget_default_rules(&mut was);
        }
        check(&was, &is, name).unwrap();
    }
}

/// An unedited default policy gets the rules of each release.
fn forget_default_rules(answer: &mut Value) {
    if let Some(policies) = answer.as_array_mut() {
        policies.iter_mut().for_each(forget_default_rules);
    } else if answer["policy_id"] == DEFAULT_POLICY_ID {
        let fields = answer.as_object_mut().unwrap();
        fields
            .retain(|name, _| !["policy", "description", "last_updated"].contains(&name.as_str()));
    }
}

#[derive(Parser)]
struct Line {
    #[command(subcommand)]
    verb: OfflineCommand,
}

/// During an upgrade, nodes of both releases are in one cluster and compare their state.
#[test]
fn a_released_log_gives_the_rows_that_it_gave_then() {
    for (release, folder) in directories() {
        let (_dir, data) = unpack(release, folder);
        for snapshot in fs::read_dir(data.join("snapshots")).unwrap() {
            fs::remove_file(snapshot.unwrap().path()).unwrap();
        }
        let show = |more: &[&str]| -> Vec<Value> {
            let words = ["kedge", "debug", "store", "--json", "--data-dir", data.to_str().unwrap()];
            let line = Line::parse_from(words.iter().chain(more));
            let mut out = Vec::new();
            run(line.verb, &mut Environment::from([]), &mut out).unwrap();
            let text = String::from_utf8(out).unwrap();
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
        };
        let rows = expected(release, folder)["store"].take();
        let rows = rows.as_object().unwrap();
        assert_eq!(show(&[]).len(), rows.len(), "keyspaces of {release}/{folder}");
        for (keyspace, was) in rows {
            let is = show(&["--limit", "100000", keyspace]);
            assert_eq!(is.len(), was.as_array().unwrap().len(), "{keyspace} of {release}/{folder}");
            check(was, &Value::Array(is), keyspace).unwrap();
        }
    }
}

/// Equal rows are not enough: a node stops if its state digest differs from that of the other
/// nodes.
#[test]
fn a_released_log_gives_the_digest_that_it_gave_then() {
    for release in RELEASES {
        let (_dir, data) = unpack(release, "cluster");
        assert_eq!(
            Inspection::open(&data).unwrap().replays_alike().unwrap(),
            Some(true),
            "{release}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_directory_returns_the_same_responses() {
    for (release, folder) in directories() {
        let listen = if folder == "cluster" { "127.0.0.1:0" } else { "" };
        let (_dir, data) = unpack(release, folder);
        let mut node = TestNode::start_with(|config| {
            config.data_dir = data;
            config.cluster.listen = listen.into();
        })
        .await;
        check_answers(&node.admin, &expected(release, folder)["answers"], |_| true).await;

        // A single node raises its version by itself. If it listens for peers, it does so one
        // version at a time, while it already answers requests.
        node.admin.until("/kedge/v1/cluster/status", |status| status["level"] == LEVEL).await;
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_backup_answers_as_its_node_did() {
    for release in RELEASES {
        let dir = TempDir::new().unwrap();
        let data = dir.path().join("data");
        restore(&stored(release, "backup.kedge"), &data).unwrap();
        let mut node = TestNode::start_with(|config| config.data_dir = data).await;
        // The restored node is the first node of a new cluster.
        let is_asked = |name: &str| !name.contains("/cluster/");
        check_answers(&node.admin, &expected(release, "cluster")["answers"], is_asked).await;
        node.stop().await;
    }
}

/// The expected values are those that the releases return for these directories.
#[tokio::test(flavor = "multi_thread")]
async fn a_released_sbom_keeps_its_serial_number_and_namespace() {
    let image = "sha256:64500a47be9ff88112e1dce50f9d4c15ff59225e353582f31577f2a70655b14f";
    for (release, serial, namespace) in [
        (
            "64abca0",
            "urn:uuid:08736bcb-5bfe-525e-a298-e5e7858d65fd",
            "2b793ecc24f2b810603127e6e2e23a26a89feb14726aafd6285951a4c72b0b32",
        ),
        (
            "1843c07",
            "urn:uuid:5405ba9e-58a5-5023-b0ab-db27456836db",
            "2c6e9d3fa1a89de291a8f29cc1beb9c4e7ce18e07463ea396cf3abcd4c7b0d21",
        ),
        (
            "e6aa1a5",
            "urn:uuid:c2ec85ae-3c06-5697-8f1b-c9a4ae97d126",
            "dc18e0b17c9709d1ac97c9f9dd627de5430a2c4e6f6d6f94092190bd83d0f03f",
        ),
    ] {
        let (_dir, data) = unpack(release, "alone");
        let mut node = TestNode::start_with(|config| {
            config.data_dir = data;
            config.cluster.listen = String::new();
        })
        .await;
        let cyclonedx = node.admin.get(&format!("/v2/images/{image}/sboms/cyclonedx-json")).await;
        assert_eq!(cyclonedx.json()["serialNumber"], serial, "{release}");
        let spdx = node.admin.get(&format!("/v2/images/{image}/sboms/spdx-json")).await;
        let namespace = format!("https://github.com/kedge-sec/kedge/spdx/{namespace}");
        assert_eq!(spdx.json()["documentNamespace"], namespace, "{release}");
        node.stop().await;
    }
}
