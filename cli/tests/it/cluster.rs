//! Cluster commands and client failover.

use crate::run::Home;
use crate::stub::Stub;
use serde_json::{Value, json};

fn node(number: u64, leader: bool, reachable: bool) -> Value {
    json!({
        "id": format!("node-{number}"), "name": format!("rack-{number}"),
        "address": format!("10.0.0.{number}:8229"), "role": "voter", "state": "active",
        "reachable": reachable, "silent_ms": if reachable { 10 } else { 42_000 }, "leader": leader,
        "term": 12, "committed_index": 88_213, "applied_index": if reachable { 88_213 } else { 87_990 },
        "lag_entries": if reachable { 0 } else { 223 }, "store_bytes": 1_400_000_000_u64, "jobs": 3,
        "uptime_ms": 9 * 86_400_000_u64, "version": "0.1.0", "level": 2, "clock_skew_ms": -4,
        "certificate_expires_at": "2126-01-01T00:00:00Z",
        "problems": if reachable { json!([]) } else { json!(["no answer"]) }
    })
}

fn status(reachable: u32) -> String {
    let nodes: Vec<Value> = (1..=3).map(|n| node(n, n == 1, n <= u64::from(reachable))).collect();
    json!({
        "cluster_id": "0".repeat(32), "node": "node-1", "leader": "node-1", "term": 12, "level": 2,
        "level_available": 2, "voters": 3, "quorum": 2, "voters_reachable": reachable,
        "writable": reachable >= 2, "voters_to_spare": reachable.saturating_sub(2), "nodes": nodes,
        "problems": []
    })
    .to_string()
}

fn problem(status: u16, code: &str) -> String {
    json!({"type": "about:blank", "title": "X", "status": status, "detail": "not now", "code": code})
        .to_string()
}

fn home(url: &str) -> Home {
    let mut home = Home::new();
    home.set("KEDGE_URL", url);
    home.set("KEDGE_USERNAME", "admin");
    home.set("KEDGE_PASSWORD", "canary-1");
    home
}

/// Returns an address with no listener.
fn absent() -> String {
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    format!("http://127.0.0.1:{port}")
}

const MEMBER: &str = r#"{"id":"node-3","name":"rack-3","address":"10.0.0.3:8229","role":"voter",
    "state":"active","public_key":"ab","version":"0.1.0","level":2,
    "added_at":"2026-01-01T00:00:00Z"}"#;

const TOKEN: &str = r#"{"token":"kedge1.abc","id":"5f0c6a1b2d3e4f50","role":"voter",
    "expires_at":"2126-01-01T00:00:00Z","created_at":"2026-01-01T00:00:00Z","created_by":"admin"}"#;

#[test]
fn status_reports_fault_tolerance() {
    let stub = Stub::new(vec![("GET /kedge/v1/cluster/status", 200, status(2))]);
    let run = home(&stub.url).ok(&["cluster", "status"]);
    let lines: Vec<&str> = run.stdout.lines().collect();
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(
        words(lines[0]),
        [
            "NODE", "STATE", "ROLE", "TERM", "COMMIT", "APPLIED", "LAG", "STORE", "JOBS", "UPTIME",
            "VERSION"
        ]
    );
    assert!(lines[1].contains("healthy") && lines[1].contains("leader"), "{run:?}");
    assert!(lines[1].contains("1.4 GB") && lines[1].contains("9 days"), "{run:?}");
    assert!(lines[3].contains("DOWN 42 s") && lines[3].contains("223"), "{run:?}");
    assert!(run.stderr.contains("quorum 2 of 3: writes OK, one more loss stops writes"), "{run:?}");
    assert!(run.stderr.contains("rack-3: no answer"), "{run:?}");
    let json = home(&stub.url).ok(&["cluster", "status", "-o", "json"]).json();
    assert_eq!((&json["kind"], &json["voters_to_spare"]), (&json!("ClusterStatus"), &json!(0)));
    let wide = home(&stub.url).ok(&["cluster", "status", "-o", "wide"]).stdout;
    assert!(wide.contains("10.0.0.2:8229") && wide.contains("-4 ms"), "{wide}");
}

#[test]
fn actors_show_only_workers_with_a_problem_and_fail_for_a_silent_node() {
    let actor = |path: &[&str], kind: &str, state: &str| json!({"path": path, "kind": kind, "state": state, "restarts": 0, "recent_restarts": 0, "workers": 0});
    let mut failing = actor(&["accounts", "settle_alerts", "shop"], "worker", "failing");
    failing["last_error"] = json!({"at": "2026-01-01T00:00:00Z", "message": "document is missing"});
    let actors = [
        actor(&["accounts"], "supervisor", "running"),
        actor(&["accounts", "settle_alerts"], "task", "failing"),
        failing,
        actor(&["accounts", "settle_alerts", "payments"], "worker", "idle"),
    ];
    let list = json!({"nodes": [{"node": "node-1", "name": "a", "actors": actors},
        {"node": "node-2", "name": "b", "actors": [], "error": "the node is not reachable"}]});
    let stub = Stub::new(vec![("GET /kedge/v1/cluster/actors", 200, list.to_string())]);

    let run = home(&stub.url).run(&["cluster", "actors"]);

    assert_eq!(run.code, 6, "{run:?}");
    assert!(run.stdout.contains("   └─ shop"), "{run:?}");
    assert!(run.stdout.contains("document is missing"), "{run:?}");
    assert!(!run.stdout.contains("payments"), "{run:?}");
    assert!(run.stderr.contains("the actors of node-2 are unknown"), "{run:?}");
    assert!(home(&stub.url).run(&["cluster", "actors", "--all"]).stdout.contains("└─ payments"));
}

#[test]
fn a_cluster_that_takes_no_writes_is_6() {
    let stub = Stub::new(vec![("GET /kedge/v1/cluster/status", 200, status(1))]);
    let run = home(&stub.url).run(&["cluster", "status"]);
    assert_eq!(run.code, 6, "{run:?}");
    assert!(run.stderr.contains("WRITES STOPPED") && run.stdout.contains("node-3"), "{run:?}");
}

#[test]
fn a_token_goes_to_standard_output_and_its_use_to_standard_error() {
    let stub = Stub::new(vec![
        ("POST /kedge/v1/cluster/tokens", 201, TOKEN.to_owned()),
        ("GET /kedge/v1/cluster/status", 200, status(3)),
        ("GET /kedge/v1/cluster/members/node-3", 200, MEMBER.to_owned()),
    ]);
    let home = home(&stub.url);
    let run = home.ok(&["cluster", "token", "--role", "worker", "--valid", "30m"]);
    assert_eq!(run.stdout, "kedge1.abc\n");
    assert!(run.stderr.contains("kedge join 10.0.0.1:8229 --token kedge1.abc"), "{run:?}");
    let body: Value = serde_json::from_str(&stub.requests()[0].body).unwrap();
    assert_eq!(body, json!({"role": "worker", "valid_minutes": 30}));
    home.ok(&["cluster", "replace", "node-3"]);
    let replaced = stub.requests().into_iter().rfind(|r| r.line.starts_with("POST")).unwrap();
    let body: Value = serde_json::from_str(&replaced.body).unwrap();
    assert_eq!(body, json!({"role": "voter", "replaces": "node-3", "valid_minutes": 15}));
    assert_eq!(home.run(&["cluster", "token", "--valid", "2h"]).code, 64);
    assert_eq!(home.run(&["cluster", "token", "--role", "leader"]).code, 64);
}

#[test]
fn members_are_changed_by_number_or_name_and_removed_after_a_question() {
    let stub = Stub::new(vec![
        ("GET /kedge/v1/cluster/members/", 200, MEMBER.to_owned()),
        ("PUT /kedge/v1/cluster/members/", 200, MEMBER.to_owned()),
        ("POST /kedge/v1/cluster/members/", 200, MEMBER.to_owned()),
        ("DELETE /kedge/v1/cluster/members/", 200, MEMBER.to_owned()),
        ("POST /kedge/v1/cluster/transfer", 200, r#"{"leader":"node-2","term":13}"#.to_owned()),
    ]);
    let home = home(&stub.url);
    home.ok(&["cluster", "promote", "rack-3"]);
    home.ok(&["cluster", "demote", "3"]);
    home.ok(&["cluster", "drain", "node-3"]);
    home.ok(&["cluster", "undrain", "node-3"]);
    assert!(home.ok(&["cluster", "transfer", "--to", "2"]).stdout.contains("node-2"));
    assert_eq!(home.run(&["cluster", "remove", "rack-3"]).code, 64, "it needs a yes");
    home.ok(&["cluster", "remove", "rack-3", "--force", "--yes"]);
    let lines: Vec<String> = stub.requests().into_iter().map(|r| r.line).collect();
    let base = "/kedge/v1/cluster";
    assert_eq!(
        lines,
        [
            format!("PUT {base}/members/rack-3/role"),
            format!("PUT {base}/members/3/role"),
            format!("POST {base}/members/node-3/drain"),
            format!("POST {base}/members/node-3/undrain"),
            format!("POST {base}/transfer"),
            format!("GET {base}/members/rack-3"),
            format!("GET {base}/members/rack-3"),
            format!("DELETE {base}/members/node-3?force=true"),
        ]
    );
    let bodies: Vec<String> = stub.requests().into_iter().map(|r| r.body).collect();
    assert_eq!(
        (bodies[0].as_str(), bodies[1].as_str()),
        (r#"{"role":"voter"}"#, r#"{"role":"learner"}"#)
    );
}

#[test]
fn requests_fail_over_to_the_next_node() {
    let busy = Stub::new(vec![("", 503, problem(503, "no_quorum"))]);
    let well = Stub::new(vec![
        ("GET /v2/images", 200, json!({"items": []}).to_string()),
        ("POST /kedge/v1/cluster/tokens", 201, TOKEN.to_owned()),
        ("GET /kedge/v1/cluster/status", 200, status(3)),
    ]);
    let list = format!("{},{},{}", absent(), busy.url, well.url);
    home(&list).ok(&["image", "list"]);
    assert_eq!((busy.requests().len(), well.requests().len()), (1, 1));
    // A write uses one idempotency key for all attempts, and the node that responded stays
    // preferred.
    home(&list).ok(&["cluster", "token"]);
    let key = |request: &crate::stub::Request| {
        let found = request.headers.lines().find_map(|l| l.strip_prefix("idempotency-key: "));
        found.unwrap().to_owned()
    };
    let (refused, done) = (busy.requests()[1].clone(), well.requests()[1].clone());
    assert_eq!(key(&refused), key(&done));
    assert_eq!(key(&done).len(), 32);
    assert_eq!(busy.requests().len(), 2, "the read after it went to the node that answered");
}

#[test]
fn permanent_errors_are_not_retried() {
    let stub = Stub::new(vec![
        ("GET /v2/images", 503, problem(503, "no_quorum")),
        ("GET /v2/policies", 507, problem(507, "disk_full")),
    ]);
    let home = home(&stub.url);
    let run = home.run(&["image", "list", "--retries", "1"]);
    assert_eq!((run.code, stub.requests().len()), (6, 2), "{run:?}");
    assert!(run.stderr.contains("'kedgectl cluster status' shows"), "{run:?}");
    let run = home.run(&["policy", "list"]);
    assert_eq!((run.code, stub.requests().len()), (1, 3), "{run:?}");
    let run = home.run(&["image", "list", "--retries", "0", "--stale"]);
    assert_eq!((run.code, stub.requests().len()), (6, 4), "{run:?}");
    assert!(stub.requests()[3].line.ends_with("?stale=ok"), "{:?}", stub.requests()[3]);
}

#[test]
fn parameters_are_raw_and_conditional() {
    let stored = r#"{"name":"a/b","version":7,"bytes":3,"last_updated":"2026-01-01T00:00:00Z"}"#;
    let list = format!(r#"{{"parameters":[{stored}]}}"#);
    let stub = Stub::new(vec![
        ("GET /kedge/v1/parameters/a/b", 200, "xyz".to_owned()),
        ("GET /kedge/v1/parameters", 200, list),
        ("PUT /kedge/v1/parameters/a/b", 200, stored.to_owned()),
        ("DELETE /kedge/v1/parameters/a/b", 204, String::new()),
    ]);
    let home = home(&stub.url);
    let parameter = |rest: &[&str]| home.ok(&[&["system", "parameter"], rest].concat());
    assert_eq!(parameter(&["get", "a/b"]).stdout, "xyz");
    assert!(parameter(&["set", "a/b", "xyz", "--if-version", "6"]).stdout.contains('7'));
    parameter(&["set", "a/b", "xyz", "--if-absent"]);
    assert_eq!(parameter(&["list", "a/", "-o", "name"]).stdout, "a/b\n");
    parameter(&["delete", "a/b", "--yes"]);
    let requests = stub.requests();
    assert!(requests[1].headers.contains("if-match: \"6\"") && requests[1].body == "xyz");
    assert!(requests[2].headers.contains("if-none-match: *"));
    assert!(requests[3].line.contains("prefix=a%2F"));
    assert_eq!(home.run(&["system", "parameter", "set", "a"]).code, 64);
    let large = "x".repeat(20_000);
    assert_eq!(home.run(&["system", "parameter", "set", "a", &large]).code, 64);
}

#[test]
fn a_login_may_name_several_nodes() {
    let user = json!({"username": "admin", "account_name": "admin", "type": "native",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
    let stub = Stub::new(vec![
        crate::node::cli_session(),
        ("GET /v2/user", 200, user.to_string()),
        ("GET /v2/images", 200, json!({"items": []}).to_string()),
    ]);
    let home = Home::new();
    let list = format!("{},{}", absent(), stub.url);
    let arguments = ["login", &list, "--username", "admin", "--password-stdin", "--name", "lab"];
    let run = home.run_with(&arguments, b"canary-2\n");
    assert_eq!(run.code, 0, "{run:?}");
    home.ok(&["image", "list"]);
    assert_eq!(stub.requests().len(), 3);
    let saved = home.ok(&["context", "list", "-o", "json"]).json();
    assert_eq!(saved["items"][0]["url"], list);
}

#[test]
fn a_support_bundle_without_its_subject_gets_a_warning() {
    let warns = |names: &str, flags: &[&str]| {
        let stub = Stub::new(vec![("GET /kedge/v1/system/support-bundle", 200, names.to_owned())]);
        let mut home = Home::new();
        home.set("KEDGE_URL", &stub.url);
        home.set("KEDGE_API_KEY", "kedge_canary");
        let file = home.path("bundle.zip");
        let command = ["system", "support-bundle", "-o", file.to_str().unwrap()];
        home.ok(&[&command[..], flags].concat()).stderr.contains("too old for --scan and --job")
    };
    let older = "PK kedge-support/index.html";
    assert!(warns(older, &["--job", "7"]) && warns(older, &["--scan", "x"]));
    assert!(!warns(older, &[]));
    assert!(!warns("PK kedge-support/index.html kedge-support/subject.json PK", &["--job", "7"]));
}
