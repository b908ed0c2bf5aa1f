//! Commands against a node whose first feed sync has not finished.

use crate::node::{DIGEST, VULNERABILITIES, image};
use crate::run::{Home, Run};
use crate::stub::{Stub, StubResponse};
use serde_json::{Value, json};

const STATUS: &str = "GET /kedge/v1/feeds/status";

fn run(answers: Vec<StubResponse>, arguments: &[&str]) -> Run {
    let stub = Stub::new(answers);
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_USERNAME", "admin");
    home.set("KEDGE_PASSWORD", "password");
    home.run(arguments)
}

/// Runs `image vuln` with a gate for an image that has a gap and no findings.
fn gate(code: &str, status: Option<Value>) -> Run {
    let gap = json!({"code": code, "message": "missing", "count": 1, "places": []});
    let answer = json!({"image_digest": DIGEST, "vulnerability_type": "all",
        "vulnerabilities": [], "kedge_not_checked": [gap]});
    let mut answers = vec![
        (VULNERABILITIES, 200, answer.to_string()),
        ("GET /v2/images/", 200, image("analyzed").to_string()),
    ];
    answers.extend(status.map(|status| (STATUS, 200, status.to_string())));
    let run = run(answers, &["image", "vuln", DIGEST, "--fail-on", "high"]);
    assert!(run.code == 1 && run.stderr.contains("[scan_incomplete]"), "{run:?}");
    run
}

fn syncing(is_first_sync: bool) -> Value {
    let feed = |feed: &str, stage: &str| {
        json!({"feed": feed, "stage": stage, "received_bytes": 1, "documents_done": 0,
            "document_count": 1, "record_count": 0})
    };
    let progress = [feed("debian", "done"), feed("kev", "failed"), feed("nvd", "downloading")];
    json!({"is_syncing": true, "is_first_sync": is_first_sync, "progress": progress})
}

#[test]
fn missing_data_is_attributed_to_the_running_sync() {
    for code in ["advisory_data_missing", "nvd_data_missing", "feed_missing"] {
        let run = gate(code, Some(syncing(true)));
        let warning = "the first feed sync is running (2 of 3 feeds finished)";
        assert!(run.stderr.contains(warning), "{run:?}");
    }
    let later = gate("advisory_data_missing", Some(syncing(false)));
    assert!(later.stderr.contains("a feed sync is running"), "{later:?}");
}

#[test]
fn other_gaps_idle_nodes_and_older_nodes_get_no_warning() {
    for (code, status) in [
        ("npm_lock_malformed", Some(syncing(true))),
        ("advisory_data_missing", Some(json!({"is_syncing": false, "is_first_sync": false}))),
        ("advisory_data_missing", Some(json!({"is_syncing": true}))),
        ("advisory_data_missing", None),
    ] {
        let run = gate(code, status);
        assert!(!run.stderr.contains("sync"), "{run:?}");
    }
}

#[test]
fn system_wait_waits_for_feeds_on_request() {
    let wait = |status: u16, last_full_sync: Option<&str>, flags: &[&str]| {
        let feeds = json!([{"name": "vulnerabilities", "groups": [], "enabled": true,
            "last_full_sync": last_full_sync}]);
        let answers = vec![
            ("GET /readyz", 200, String::new()),
            ("GET /v2/system/feeds", status, feeds.to_string()),
        ];
        run(answers, &[&["system", "wait", "--timeout", "0s"], flags].concat())
    };
    assert_eq!(wait(200, None, &[]).code, 0);
    let partial = wait(200, None, &["--feeds"]);
    assert!(partial.stderr.contains("no feed sync has finished yet"), "{partial:?}");
    assert!(partial.stderr.contains("[timeout]"), "{partial:?}");
    assert_eq!(wait(200, Some("2030-01-01T00:00:00Z"), &["--feeds"]).code, 0);
    let refused = wait(401, None, &["--feeds"]);
    assert!(refused.code != 0 && !refused.stderr.contains("[timeout]"), "{refused:?}");
}
