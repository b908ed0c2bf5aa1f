//! Alert rules and dashboards use metrics that exist, and diagnostics suggest fixes.

use kedge_app::system::logging::{LogControl, set_control};
use kedge_testkit::node::{Client, PASSWORD, TestNode};
use reqwest::Method;
use serde_json::json;
use std::collections::BTreeSet;

/// Returns the metrics that a file mentions, by their registered names.
fn named(file: &str) -> BTreeSet<String> {
    let path = kedge_tidy::root().join(file);
    let text = std::fs::read_to_string(path).unwrap();
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let names = text.split(|c| !is_of_name(c)).filter(|word| word.starts_with("kedge_"));
    let declared = |name: &str| {
        let ends = ["_total", "_bucket", "_count", "_sum", "_info"];
        let end = ends.iter().find_map(|end| name.strip_suffix(end));
        end.unwrap_or(name).to_owned()
    };
    names.map(declared).collect()
}

#[tokio::test]
async fn the_manual_lists_the_metrics_of_a_node_and_of_the_alerts_and_dashboard() {
    let documented = named("docs/reference/metrics.md");
    let node = TestNode::start().await;
    let text = node.admin.get("/metrics").await.text;
    let served = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let served: BTreeSet<String> = served.map(str::to_owned).collect();
    let alerts = named("node/package/monitoring/alerts.yaml");
    for used in [served, alerts, named("node/package/monitoring/dashboard.json")] {
        assert!(used.len() > 8, "{used:?}");
        let missing: Vec<_> = used.difference(&documented).collect();
        assert!(missing.is_empty(), "docs/reference/metrics.md lacks {missing:?}");
    }
}

#[tokio::test]
async fn feed_age_is_reported_after_a_restart() {
    let mut node = TestNode::start().await;
    node.sync_feeds().await;
    node.restart().await;
    let lines = ["kedge_feed_last_success_timestamp_seconds", "kedge_feed_age_seconds"]
        .map(|name| format!("{name}{{feed=\"debian\"}}"));
    node.admin
        .until_answer(
            |admin| async move { admin.get("/metrics").await },
            |answer| lines.iter().all(|line| answer.text.contains(line)),
        )
        .await;
}

#[tokio::test]
async fn a_failing_feed_is_counted_and_a_disabled_feed_has_no_age() {
    let node = TestNode::start().await;
    let tracker = node.path("mirror/security-tracker.debian.org/tracker/data/json");
    let metrics_until = async |condition: fn(&str) -> bool| {
        let metrics = |admin: Client| async move { admin.get("/metrics").await };
        node.admin.until_answer(metrics, |answer| condition(&answer.text)).await;
    };
    node.sync_feeds().await;
    std::fs::write(tracker, "{").unwrap();
    node.sync_feeds().await;
    metrics_until(|text| {
        text.contains("kedge_feed_failures{feed=\"debian\"} 1")
            && text.contains("kedge_feed_age_seconds{feed=\"debian\"}")
            // The mirror does not have this feed.
            && text.contains("kedge_feed_failures{feed=\"ubuntu\"} 0")
    })
    .await;
    let disabled = json!({"enabled": false});
    node.admin.call(Method::PUT, "/kedge/v1/feeds/drivers/debian", Some(&disabled)).await;
    metrics_until(|text| {
        text.contains("kedge_feed_failures{feed=\"debian\"} 0")
            && !text.contains("kedge_feed_age_seconds{feed=\"debian\"}")
    })
    .await;
}

#[tokio::test]
async fn diagnostics_report_what_a_new_node_lacks() {
    let node = TestNode::start().await;
    let found = node.admin.get("/kedge/v1/system/doctor").await.json();
    let findings = found["findings"].as_array().unwrap();
    let of = |check: &str| findings.iter().find(|finding| finding["check"] == check).unwrap();
    assert_eq!(of("feeds")["level"], "fail", "{found}");
    assert_eq!(of("backups")["level"], "warn", "{found}");
    assert_eq!(of("quorum")["level"], "ok", "{found}");
    for finding in findings.iter().filter(|finding| finding["level"] != "ok") {
        assert!(!finding["advice"].as_str().unwrap().is_empty(), "{finding}");
    }
}

#[tokio::test]
async fn diagnostics_name_a_shared_copy_that_syncs_fall_back_from() {
    let copy = tempfile::tempdir().unwrap();
    let place = copy.path().display().to_string();
    let key_file = format!("{place}/key.pub");
    let key = "MCowBQYDK2VwAyEAVaoP7to7BX8LHlb42x+1tjGHnGGzP3t1aW0HINeCvSs=";
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{key}\n-----END PUBLIC KEY-----\n");
    std::fs::write(&key_file, pem).unwrap();

    let node = TestNode::start_with(|config| {
        config.work.feeds.from.clone_from(&place);
        config.work.feeds.keys = vec![key_file];
        config.work.feeds.fallback = true;
    })
    .await;
    node.sync_feeds().await;

    let diagnosis = node.admin.get("/kedge/v1/system/doctor").await.json();
    let mut findings = diagnosis["findings"].as_array().unwrap().iter();
    let finding = findings.find(|it| it["message"].as_str().unwrap().contains(&place)).unwrap();
    assert_eq!(finding["level"], "warn");
    assert!(finding["advice"].as_str().unwrap().contains("public sources"), "{finding}");
}

#[tokio::test]
async fn an_expired_tls_certificate_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    std::fs::write(dir.path().join("tls.crt"), params.self_signed(&key).unwrap().pem()).unwrap();
    std::fs::write(dir.path().join("tls.key"), key.serialize_pem()).unwrap();
    let node = TestNode::start_with(|config| {
        config.tls.certificate_file = dir.path().join("tls.crt");
        config.tls.key_file = dir.path().join("tls.key");
    })
    .await;
    let client = reqwest::Client::builder().tls_danger_accept_invalid_certs(true).build().unwrap();
    let get = async |path: &str| {
        let url = format!("https://{}{path}", node.node().address());
        let response = client.get(url).basic_auth("admin", Some(PASSWORD)).send().await.unwrap();
        response.text().await.unwrap()
    };
    let doctor = get("/kedge/v1/system/doctor").await;
    assert!(doctor.contains("expired at 2020-01-01T00:00:00Z"), "{doctor}");
    let metrics = get("/metrics").await;
    let series = "kedge_certificate_expiry_timestamp_seconds";
    for line in ["{kind=\"api\"} 1577836800", "{kind=\"cluster_ca\"}", "{kind=\"peer\"}"] {
        assert!(metrics.contains(&format!("{series}{line}")), "{line}: {metrics}");
    }
}

#[tokio::test]
async fn the_disk_forecast_uses_stored_samples_without_the_cache() {
    const DOCTOR: &str = "/kedge/v1/system/doctor";
    let mut node = TestNode::start().await;
    let cache = node.data_dir().join("cache");
    std::fs::File::create(cache.join("download")).unwrap().set_len(1 << 30).unwrap();
    assert!(node.node().system().tasks().run_now("measure_disk"));
    node.admin.until(DOCTOR, |found| found.to_string().contains("(1 of 7 days)")).await;
    let file = cache.join("disk-usage.json");
    let samples: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    assert!((1..1 << 30).contains(&samples[0]["bytes"].as_u64().unwrap()), "{samples}");

    let first = samples[0]["day"].as_u64().unwrap() - 6;
    let week: Vec<_> = (0..7).map(|i| json!({"day": first + i, "bytes": i << 50})).collect();
    std::fs::write(&file, json!(week).to_string()).unwrap();
    node.restart().await;
    let found = node.admin.get(DOCTOR).await.text;
    assert!(found.contains("will be full in about a day"), "{found}");
}

#[tokio::test]
async fn a_backup_download_is_audited() {
    let node = TestNode::start().await;
    let order = json!({"passphrase": "a long example passphrase"});
    assert!(node.admin.post("/kedge/v1/backup", &order).await.status.is_success());
    let log = node.admin.until("/kedge/v1/audit", |log| log["records"][0].is_object()).await;
    let record = &log["records"][0];
    assert_eq!([&record["user"], &record["operation"]], ["admin", "create_backup"]);
    assert!(!log.to_string().contains("passphrase"), "{log}");
}

/// Accepts every filter, because tests share a process whose log must not change.
struct AnyFilter;

impl LogControl for AnyFilter {
    fn filter(&self) -> String {
        String::new()
    }

    fn set(&self, _: Option<&str>) -> Result<(), String> {
        Ok(())
    }

    fn newest(&self) -> String {
        String::new()
    }
}

#[tokio::test]
async fn a_log_level_change_is_audited() {
    set_control(Box::new(AnyFilter));
    let node = TestNode::start().await;
    let changed = node.admin.put("/kedge/v1/system/logging", &json!({"filter": "error"})).await;
    assert!(changed.status.is_success(), "{}", changed.text);
    let log = node.admin.until("/kedge/v1/audit", |log| log["records"][0].is_object()).await;
    assert_eq!(log["records"][0]["subject"], "all nodes: log filter error");
}
