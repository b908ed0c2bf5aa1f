//! `signer`, `image signatures` and the signatures in `image get`, against a stub node.

use crate::node::{DIGEST, home, image};
use crate::stub::Stub;
use kedge_signature::SigningKey;
use serde_json::{Value, json};

#[test]
fn an_invalid_signer_is_not_sent() {
    let stub = Stub::new(Vec::new());
    let home = home(&stub);
    let private = "-----BEGIN ENCRYPTED SIGSTORE PRIVATE KEY-----\ncanary\n";
    for (flags, input, expected) in [
        (&["--key", "-"][..], private, "contains a private key"),
        (&["--key", "-"], "canary", "public key"),
        (&["--certificate-identity", "ci@example.com"], "", "--certificate-oidc-issuer"),
        (&[], "", "pass either --key"),
    ] {
        let run = home.run_with(&[&["signer", "add", "ci"], flags].concat(), input.as_bytes());
        assert!(run.code != 0 && run.stderr.contains(expected), "{run:?}");
        assert!(!run.stderr.contains("canary"), "{run:?}");
    }
    assert!(stub.requests().is_empty());
}

#[test]
fn replacing_a_key_needs_confirmation_and_deleting_names_the_policies() {
    let [old, new] = [(); 2].map(|()| SigningKey::generate().unwrap().public_key_pem());
    let signer = json!({"name": "ci", "public_key": old, "require_log": false});
    let stub = Stub::new(vec![
        ("GET /kedge/v1/signers", 200, json!({"signers": [signer]}).to_string()),
        ("PUT /kedge/v1/signers/ci", 200, signer.to_string()),
        (
            "DELETE /kedge/v1/signers/ci",
            200,
            json!({"name": "ci", "policies": ["prod"]}).to_string(),
        ),
    ]);
    let home = home(&stub);
    let add = ["signer", "add", "ci", "--key", "-", "--yes"];
    assert_eq!(home.run_with(&add[..5], old.as_bytes()).code, 0);
    assert!(home.run_with(&add[..5], new.as_bytes()).stderr.contains("confirmation required"));
    assert_eq!(home.run_with(&add, new.as_bytes()).code, 0);
    let sent: Value = serde_json::from_str(&stub.requests().last().unwrap().body).unwrap();
    assert_eq!(sent["public_key"], new);
    assert_eq!(home.ok(&["signer", "list", "-o", "json"]).json()["signers"][0], signer);
    assert!(home.ok(&["signer", "delete", "ci", "--yes"]).stderr.contains("'prod' still names"));
}

#[test]
fn a_replaced_signer_keeps_its_kinds_unless_they_are_named() {
    let key = SigningKey::generate().unwrap().public_key_pem();
    let signer = json!({"name": "ci", "public_key": key, "trusted_for": ["vex"]});
    let stub = Stub::new(vec![
        ("GET /kedge/v1/signers", 200, json!({"signers": [signer]}).to_string()),
        ("PUT /kedge/v1/signers/ci", 200, signer.to_string()),
    ]);
    let home = home(&stub);
    let add = ["signer", "add", "ci", "--key", "-", "--yes", "--trusted-for", "vex,sbom,vex"];
    for (arguments, kinds) in [(&add[..6], json!(["vex"])), (&add, json!(["sbom", "vex"]))] {
        assert_eq!(home.run_with(arguments, key.as_bytes()).code, 0);
        let sent: Value = serde_json::from_str(&stub.requests().last().unwrap().body).unwrap();
        assert_eq!(sent["trusted_for"], kinds);
    }
}

fn node(status: u16, signatures: &Value) -> Stub {
    Stub::new(vec![
        ("GET /v2/images/", 200, image("analyzed").to_string()),
        ("GET /kedge/v1/images/", status, signatures.to_string()),
        ("POST /kedge/v1/images/", status, signatures.to_string()),
    ])
}

#[test]
fn image_get_shows_only_verified_provenance() {
    let get = |status, body: &Value| home(&node(status, body)).ok(&["image", "get", DIGEST]).stdout;
    for (verified, signers) in [(true, json!(["ci"])), (false, json!([]))] {
        let item = json!({"kind": "provenance", "verified": verified, "signers": signers,
            "digest": DIGEST, "subject": DIGEST, "origin": "referrer", "media_type": "a/b",
            "provenance": {"builder": "runner-7", "commit": "c0ffee", "base_images": ["base:1"]}});
        let body = json!({"signed_by": signers, "items": [item], "trusted_signers": ["ci"],
            "checked_at": "2026-01-01T00:00:00Z"});
        let shown = get(200, &body);
        for text in ["signed by ci", "runner-7", "c0ffee", "base:1"] {
            assert_eq!(shown.contains(text), verified, "{shown}");
        }
        assert_eq!(shown.contains("not signed"), !verified, "{shown}");
    }
    assert!(!get(404, &json!({})).contains("signature"), "an older node lacks the route");
    assert!(get(500, &json!({})).contains("not checked"));
}

#[test]
fn a_failed_refresh_is_an_error() {
    let body = json!({"signed_by": [], "items": [], "trusted_signers": [], "error": "timeout"});
    let run = home(&node(200, &body)).run(&["image", "signatures", DIGEST, "--refresh"]);
    assert!(run.code == 1 && run.stderr.contains("timeout"), "{run:?}");
}

#[test]
fn uploading_a_policy_warns_about_unknown_signers() {
    let signers = json!({"signers": [{"name": "ci"}]}).to_string();
    let stub = Stub::new(vec![("GET /kedge/v1/signers", 200, signers)]);
    let home = home(&stub);
    let mut policy = home.ok(&["policy", "init", "signed-images"]).json();
    policy["rule_sets"][0]["rules"][0]["params"] = json!([{"name": "signers", "value": "ci,typo"}]);
    let run = home.run_with(&["policy", "add", "-"], policy.to_string().as_bytes());
    assert!(run.stderr.contains("signer 'typo'") && !run.stderr.contains("'ci'"), "{run:?}");
}
