//! Admission commands change only what they are asked to change.

use crate::node::home;
use crate::stub::Stub;
use serde_json::{Value, json};

fn registration() -> Value {
    json!({"url": "https://kedge.kedge.svc", "agent": false, "ca_base64": "Y2E=",
        "timeout_seconds": 5, "fail_open": true, "exempt": ["kedge", "ingress"],
        "image_policy": false, "mutating": true})
}

/// Serves a webhook with an audit rule that does not pin tags.
fn node() -> Stub {
    let rule = json!({"name": "default", "namespaces": ["shop"], "mode": "audit",
        "policy_id": "strict", "failed": "warn", "unknown": "warn", "pin": "off"});
    let webhook = json!({"name": "prod", "account_name": "admin", "unmatched": "allow",
        "rules": [rule], "registration": registration(), "path": "/kedge/v1/admission/admin/prod/new",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});

    let routes = [
        "GET /kedge/v1/admission/prod",
        "PUT /kedge/v1/admission/prod",
        "POST /kedge/v1/admission/prod/keys",
    ];
    Stub::new(routes.map(|route| (route, 200, webhook.to_string())).into())
}

/// Returns the line and body of each request that changes something.
fn writes(stub: &Stub) -> Vec<(String, Value)> {
    let requests = stub.requests().into_iter().filter(|it| !it.line.starts_with("GET"));
    requests.map(|it| (it.line, serde_json::from_str(&it.body).unwrap())).collect()
}

#[test]
fn setting_one_option_of_a_rule_keeps_the_others() {
    let stub = node();
    home(&stub).ok(&["admission", "rule", "set", "prod", "default", "--pin=dry-run"]);

    let rule = &writes(&stub)[0].1["rules"][0];
    let options = ["pin", "mode", "policy_id", "failed", "namespaces"].map(|name| &rule[name]);
    assert_eq!(json!(options), json!(["dry-run", "audit", "strict", "warn", ["shop"]]));
}

#[test]
fn a_renewal_keeps_the_options_and_replaces_an_unused_mutating_webhook() {
    let stub = node();
    let run =
        home(&stub).ok(&["admission", "renew", "prod", "--keep-old-key", "1h", "--timeout", "9"]);

    for part in ["failurePolicy: Ignore", "ingress", "Y2E=", "timeoutSeconds: 9", "webhooks: []"] {
        assert!(run.stdout.contains(part), "{part}: {}", run.stdout);
    }
    assert!(run.stderr.contains("changed timeout: 5 → 9"), "{run:?}");

    let mut stored = registration();
    stored["timeout_seconds"] = 9.into();
    let bodies: Vec<Value> = writes(&stub).into_iter().map(|(_, body)| body).collect();
    assert_eq!(bodies, [json!({"keep_old_key_seconds": 3_600}), stored]);
}

#[test]
fn a_renewal_with_an_invalid_option_keeps_the_key() {
    let stub = node();
    let home = home(&stub);
    std::fs::write(home.path("notes.txt"), "not a certificate").unwrap();

    for option in [
        ["--ca", "missing.pem"],
        ["--ca", "notes.txt"],
        ["--timeout", "31"],
        ["--exempt", "A"],
        ["--node", "http://kedge.example"],
    ] {
        let run = home.run(&[&["admission", "renew", "prod"], &option[..]].concat());
        assert_ne!(run.code, 0, "{run:?}");
    }
    assert_eq!(writes(&stub), []);
}

#[test]
fn unknown_images_follow_a_rule_only_when_it_starts_to_block() {
    for (failed, unknown) in [("block", "block"), ("allow", "warn")] {
        let stub = node();
        home(&stub).ok(&["admission", "rule", "set", "prod", "default", "--failed", failed]);
        assert_eq!(writes(&stub)[0].1["rules"][0]["unknown"], unknown);
    }
}
