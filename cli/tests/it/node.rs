//! Client commands, against a stub that returns responses from Anchore's API contract.

use crate::run::Home;
use crate::stub::{Stub, StubResponse};
use kedge_fetch::bundle::SigningKey;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;

pub(crate) const DIGEST: &str =
    "sha256:1111111111111111111111111111111111111111111111111111111111111111";

pub(crate) const VULNERABILITIES: &str =
    "GET /v2/images/sha256:1111111111111111111111111111111111111111111111111111111111111111/vuln/";

pub(crate) fn image(status: &str) -> Value {
    json!({
        "image_digest": DIGEST, "parent_digest": DIGEST, "account_name": "admin",
        "image_status": "active", "analysis_status": status, "annotations": {"team": "a"},
        "image_content": {"metadata": {"arch": "amd64", "distro": "debian", "distro_version": "12"}},
        "image_detail": [{
            "full_tag": "q.io/app:1", "full_digest": format!("q.io/app@{DIGEST}"),
            "account_name": "admin", "image_id": "22", "registry": "q.io", "repo": "app", "tag": "1",
            "image_digest": DIGEST, "tag_detected_at": "2026-01-01T00:00:00Z",
            "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"}],
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"
    })
}

fn user() -> StubResponse {
    let user = json!({"username": "admin", "account_name": "admin", "type": "native",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
    ("GET /v2/user", 200, user.to_string())
}

fn refusal(status: u16, message: &str, code: &str) -> String {
    json!({"message": message, "httpcode": status, "code": status, "error_type": "X",
        "detail": {"error_codes": [code]}})
    .to_string()
}

/// Returns a home whose environment points to the stub.
pub(crate) fn home(stub: &Stub) -> Home {
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_USERNAME", "admin");
    home.set("KEDGE_PASSWORD", "canary-1");
    home
}

pub(crate) fn cli_session() -> crate::stub::StubResponse {
    let session = json!({"username": "admin", "account": "admin", "token": "kedgelogin_canary",
        "expires_at": "2999-01-01T00:00:00Z"});
    ("POST /kedge/v1/cli-sessions", 200, session.to_string())
}

#[test]
fn login_keeps_its_token_private_and_logout_forgets_it() {
    let images = ("GET /v2/images", 200, json!({"items": []}).to_string());
    let stub = Stub::new(vec![cli_session(), user(), images]);
    let home = Home::new();
    let arguments =
        ["login", &stub.url, "--username", "admin", "--password-stdin", "--name", "lab"];
    let run = home.run_with(&arguments, b"canary-2\n");
    assert_eq!(run.code, 0, "{run:?}");
    let file = home.path(".config/kedge/config.toml");
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(stub.requests()[0].body.contains(r#""canary-2""#));
    home.ok(&["image", "list"]);
    let list = home.ok(&["context", "list", "-o", "json"]);
    for text in [&run.stdout, &run.stderr, &list.stdout, &list.stderr] {
        assert!(!text.contains("canary"), "{text}");
    }
    home.ok(&["logout"]);
    assert!(!std::fs::read_to_string(&file).unwrap().contains("canary"));
    assert_eq!(home.run(&["context", "use", "other"]).code, 3);
    home.ok(&["context", "rm", "lab"]);
    assert_eq!(home.ok(&["context", "list", "-o", "name"]).stdout, "");
}

#[test]
fn a_wrong_password_is_not_saved() {
    let stub = Stub::new(vec![("POST ", 401, refusal(401, "unauthorized", "UNAUTHORIZED"))]);
    let home = Home::new();
    let arguments = ["login", &stub.url, "--username", "admin", "--password-stdin"];
    let run = home.run_with(&arguments, b"canary-3");
    assert_eq!(run.code, 4, "{run:?}");
    assert!(!home.path(".config/kedge/config.toml").exists());
    assert!(!run.stderr.contains("canary"), "{run:?}");
    assert_eq!(home.run(&["login", &stub.url, "--username", "admin"]).code, 64);
}

#[test]
fn anchorectl_variables_and_accounts_are_understood() {
    let stub = Stub::new(vec![("GET /v2/images", 200, json!({"items": []}).to_string())]);
    let mut home = Home::new();
    home.set("ANCHORECTL_URL", &format!("{}/v2/", stub.url));
    home.set("ANCHORECTL_USERNAME", "admin");
    home.set("ANCHORECTL_PASSWORD", "canary");
    home.set("ANCHORECTL_ACCOUNT", "team-a");
    home.ok(&["image", "list"]);
    let request = &stub.requests()[0];
    assert_eq!(request.line, "GET /v2/images");
    assert!(request.headers.contains("x-anchore-account: team-a"), "{}", request.headers);
}

#[test]
fn an_image_is_submitted_and_waited_for() {
    let analysed = image("analyzed").to_string();
    let stub = Stub::new(vec![
        ("POST /v2/images", 200, image("not_analyzed").to_string()),
        ("GET /v2/images/", 200, analysed),
    ]);
    let home = home(&stub);
    std::fs::write(home.path("Dockerfile"), "FROM x").unwrap();
    let run = home.ok(&[
        "image",
        "add",
        "q.io/app:1",
        "--wait",
        "--force",
        "--dockerfile",
        "Dockerfile",
        "--annotation",
        "team=a",
        "-o",
        "json",
    ]);
    assert_eq!(run.json()["analysis_status"], "analyzed");
    assert_eq!(run.json()["kind"], "Image");
    let request = &stub.requests()[0];
    assert_eq!(request.line, "POST /v2/images?force=true");
    let body: Value = serde_json::from_str(&request.body).unwrap();
    assert_eq!(
        body["source"]["tag"],
        json!({"pull_string": "q.io/app:1", "dockerfile": "RlJPTSB4"})
    );
    assert_eq!(body["annotations"], json!({"team": "a"}));
    let by_digest = format!("q.io/app@{DIGEST}");
    assert_eq!(home.run(&["image", "add", &by_digest]).code, 64);
    home.ok(&["image", "add", &by_digest, "--tag", "7"]);
    let last: Value = serde_json::from_str(&stub.requests().last().unwrap().body).unwrap();
    assert_eq!(last["source"]["digest"]["tag"], "q.io/app:7");
}

#[test]
fn a_wait_ends_by_time_or_with_the_reason() {
    let stub = Stub::new(vec![("GET /v2/images/", 200, image("analyzing").to_string())]);
    let run = home(&stub).run(&["image", "wait", DIGEST, "--timeout", "0s"]);
    assert_eq!(run.code, 5, "{run:?}");
    let job = json!({"jobs": [{
        "id": "j-1", "kind": "analyze", "account_name": "admin", "subject": DIGEST, "state": "parked",
        "attempts": 3, "attempts_max": 3, "last_error": "layer 2 is truncated", "problems": [],
        "created_at": "2026-01-01T00:00:00Z", "updated_at": "2026-01-01T00:00:00Z"}]});
    let stub = Stub::new(vec![
        ("GET /v2/images/", 200, image("analysis_failed").to_string()),
        ("GET /kedge/v1/jobs", 200, job.to_string()),
    ]);
    let run = home(&stub).run(&["image", "wait", DIGEST]);
    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stderr.contains("layer 2 is truncated") && run.stderr.contains("job retry j-1"));
}

#[test]
fn lists_come_in_every_format() {
    let stub =
        Stub::new(vec![("GET /v2/images", 200, json!({"items": [image("analyzed")]}).to_string())]);
    let home = home(&stub);
    assert_eq!(home.ok(&["image", "list", "-o", "name"]).stdout, "q.io/app:1\n");
    let table = home.ok(&["image", "list", "--status", "analyzed"]).stdout;
    assert!(table.starts_with("TAG") && table.contains("debian 12"), "{table}");
    assert!(stub.requests().last().unwrap().line.ends_with("?analysis_status=analyzed"));
    let json = home.ok(&["image", "list", "-o", "json"]).json();
    assert_eq!((&json["apiVersion"], &json["kind"]), (&json!("kedge/v1"), &json!("ImageList")));
    assert_eq!(json["items"][0]["image_digest"], DIGEST);
    assert_eq!(home.ok(&["image", "list", "-o", "jsonl"]).stdout.lines().count(), 1);
    assert!(
        home.ok(&["image", "list", "-o", "csv"])
            .stdout
            .contains("q.io/app:1,111111111111,analyzed")
    );
    assert!(home.ok(&["image", "list", "-o", "markdown"]).stdout.starts_with("| TAG |"));
    home.ok(&["image", "list", "-o", "csv=images.csv", "-o", "json=images.json"]);
    assert!(home.path("images.csv").is_file() && home.path("images.json").is_file());
}

#[test]
fn the_digests_that_lists_show_name_images() {
    let items = json!({"items": [image("analyzed")]}).to_string();
    let stub = Stub::new(vec![("GET /v2/images", 200, items)]);
    let home = home(&stub);
    let shown = home.ok(&["image", "list", "-o", "csv"]).stdout;
    let short = "1".repeat(12);
    assert!(shown.contains(&short), "{shown}");
    for name in [short.as_str(), "sha256:11111111111111"] {
        assert!(home.ok(&["image", "get", name]).stdout.contains("analyzed"));
    }
    let other = home.run(&["image", "get", &"2".repeat(12)]);
    assert!(other.code == 3 && other.stderr.contains("image 222222222222 not found"), "{other:?}");
}

#[test]
fn verdict_history_lists_changed_inputs() {
    let verdict = |status: &str, action: &str, changed: Value| {
        json!({"evaluation_time": "2026-01-01T00:00:00Z", "evaluation_problems": [], "status": status,
            "final_action": action, "final_action_reason": "policy_evaluation",
            "image_allowlisted": false, "image_denylisted": false, "image_mapped_to_rule": true,
            "number_of_findings": 1, "kedge_changed": changed})
    };
    let verdicts =
        [verdict("fail", "stop", json!(["policy", "data"])), verdict("pass", "warn", Value::Null)];
    let answer = json!({"policy_id": "p", "image_digest": DIGEST, "evaluated_tag": "q.io/app:1",
        "evaluations": verdicts});
    let stub = Stub::new(vec![
        ("GET /v2/images?", 200, json!({"items": [image("analyzed")]}).to_string()),
        ("GET /v2/images/", 200, answer.to_string()),
    ]);
    let run = home(&stub).run(&["image", "check", "q.io/app:1", "--history", "--gate"]);
    assert_eq!(run.code, 2, "the newest verdict decides: {run:?}");
    assert!(run.stdout.contains("policy, data") && run.stdout.contains("warn"), "{run:?}");
    assert!(stub.requests().last().unwrap().line.contains("history=true"));
}

#[test]
fn vulnerabilities_by_tag_with_gate_and_gaps() {
    let row = json!({
        "vuln": "CVE-2030-0001", "fix": "3.0.11-1", "severity": "High", "package": "libssl3-3.0.9-1",
        "url": "None", "feed": "vulnerabilities", "feed_group": "debian:12", "package_name": "libssl3",
        "package_version": "3.0.9-1", "package_type": "dpkg", "package_cpe": "None",
        "package_path": "None", "purl": "pkg:deb/debian/libssl3@3.0.9-1", "will_not_fix": false,
        "nvd_data": [], "vendor_data": [], "detected_at": "2026-01-01T00:00:00Z", "is_kev": true,
        "epss": [{"epss": 0.5, "percentile": 0.9}], "inherited_from_base": false});
    let gap = json!({"code": "advisory_data_missing", "message": "no advisory data for npm",
        "count": 1, "places": ["npm"]});
    let answer = json!({"image_digest": DIGEST, "vulnerability_type": "all",
        "vulnerabilities": [row], "kedge_not_checked": [gap]});
    let of_tag = json!({"images": [{"digest": DIGEST, "platform": "linux/amd64", "is_analyzed": true}],
        "not_checked": []});
    let stub = Stub::new(vec![
        (
            "GET /v2/images?full_tag=q.io%2Fapp%3A1",
            200,
            json!({"items": [image("analyzed")]}).to_string(),
        ),
        ("GET /v2/images?", 200, json!({"items": []}).to_string()),
        (VULNERABILITIES, 200, answer.to_string()),
        ("GET /v2/images/", 200, image("analyzed").to_string()),
        ("GET /kedge/v1/images/", 200, of_tag.to_string()),
    ]);
    let home = home(&stub);
    let run = home.run(&["image", "vuln", "q.io/app:1", "--fail-on", "high"]);
    assert_eq!(run.code, 2, "{run:?}");
    assert!(run.stdout.contains("50.0%") && run.stdout.contains("KEV"), "{run:?}");
    assert!(run.stderr.contains("NOT CHECKED: no advisory data for npm"), "{run:?}");
    let lower = home.run(&["image", "vuln", DIGEST, "--fail-on", "critical"]);
    assert_eq!(lower.code, 1, "{lower:?}");
    let accepted = ["image", "vuln", DIGEST, "--fail-on", "critical", "--allow-incomplete"];
    assert_eq!(home.run(&accepted).code, 0);
    let missing = home.run(&["image", "vuln", "q.io/other:1"]);
    assert_eq!(missing.code, 3, "{missing:?}");
    assert!(missing.stderr.contains("kedgectl image add q.io/other:1"), "{missing:?}");
}

#[test]
fn a_check_gates_only_on_request() {
    let check = json!({"policy_id": "p", "image_digest": DIGEST, "evaluated_tag": "q.io/app:1",
        "evaluations": [{
            "details": null, "comparison_image_digest": null,
            "evaluation_time": "2026-01-01T00:00:00Z",
            "evaluation_problems": [{"severity": "error", "problem_type": "MatchingIncompleteError", "details": "npm"}],
            "status": "fail", "final_action": "stop", "final_action_reason": "policy_evaluation",
            "image_allowlisted": false, "matched_allowlisted_images_rule": null,
            "image_denylisted": false, "matched_denylisted_images_rule": null,
            "image_mapped_to_rule": true, "matched_mapping_rule": null, "number_of_findings": 3}]});
    let stub = Stub::new(vec![
        ("GET /v2/images?", 200, json!({"items": [image("analyzed")]}).to_string()),
        (
            "GET /v2/images/sha256:1111111111111111111111111111111111111111111111111111111111111111/check",
            200,
            check.to_string(),
        ),
    ]);
    let home = home(&stub);
    let run = home.ok(&["image", "check", "q.io/app:1"]);
    assert!(
        run.stdout.contains("fail") && run.stderr.contains("MatchingIncompleteError"),
        "{run:?}"
    );
    assert!(stub.requests()[1].line.contains("tag=q.io%2Fapp%3A1"));
    let last = stub.requests().pop().unwrap().line;
    assert!(last.contains("/fix-plan?tag=q.io%2Fapp%3A1"), "{last}");
    assert!(!run.stderr.contains("plan"), "an older node has no fix plans: {run:?}");
    assert_eq!(home.run(&["image", "check", "q.io/app:1", "--gate"]).code, 2);
    assert_eq!(home.run(&["image", "check", "q.io/app:1", "--fail-based-on-results"]).code, 2);
    let mut home = home;
    for (value, code) in [("true", 2), ("True", 2), ("1", 2), ("false", 0), ("ture", 64)] {
        home.set("ANCHORECTL_FAIL_BASED_ON_RESULTS", value);
        assert_eq!(home.run(&["image", "check", "q.io/app:1"]).code, code, "{value}");
    }
    home.set("ANCHORECTL_FAIL_BASED_ON_RESULTS", "false");
    assert_eq!(home.run(&["image", "check", "q.io/app:1", "--gate"]).code, 2);
}

#[test]
fn image_fix_shows_the_plan_of_the_node() {
    use kedge_api::kedge::fix_plan::{FixPlan, FixStep};
    let step = FixStep { title: "Upgrade Django".into(), required: true, ..FixStep::default() };
    let plan = FixPlan { steps: vec![step], ..FixPlan::default() };
    let stub = Stub::new(vec![
        ("GET /v2/images?", 200, json!({"items": [image("analyzed")]}).to_string()),
        ("GET /kedge/v1/images/", 200, serde_json::to_string(&plan).unwrap()),
    ]);
    let home = home(&stub);
    let fix = |format| home.ok(&["image", "fix", "q.io/app:1", "--policy", "p", "-o", format]);
    assert!(fix("table").stdout.contains("Required changes\n  1. Upgrade Django\n"));
    let line = &stub.requests()[1].line;
    assert!(line.contains("tag=q.io%2Fapp%3A1") && line.contains("policy_id=p"), "{line}");
    assert_eq!(fix("markdown").stdout, plan.markdown());
    assert_eq!(fix("json").json()["kind"], "FixPlan");
}

#[test]
fn ignored_anchorectl_variables_are_named_without_their_values() {
    let mut home = Home::new();
    for name in ["HTTP_TLS_INSECURE", "API_KEY", "PASSWORD", "FAIL_BASED_ON_RESULTS"] {
        home.set(&format!("ANCHORECTL_{name}"), "canary");
    }
    let stderr = home.ok(&["version"]).stderr;
    let names: Vec<_> = stderr.lines().map(|line| line.split(' ').nth(1).unwrap()).collect();
    assert_eq!(names, ["ANCHORECTL_API_KEY", "ANCHORECTL_HTTP_TLS_INSECURE"]);
    assert!(!stderr.contains("canary"));
}

#[test]
fn registry_passwords_come_from_standard_input_and_are_never_shown() {
    let stored = json!([{"registry": "q.io:5000/team", "registry_name": "q", "registry_user": "bot",
        "registry_type": "docker_v2", "registry_verify": false, "account_name": "admin",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"}]);
    let stub = Stub::new(vec![("POST /v2/registries", 200, stored.to_string())]);
    let home = home(&stub);
    let arguments = [
        "registry",
        "add",
        "q.io:5000/team",
        "--username",
        "bot",
        "--password-stdin",
        "--secure-connection=false",
        "--validate=false",
    ];
    let run = home.run_with(&arguments, b"canary-4\n");
    assert_eq!(run.code, 0, "{run:?}");
    assert!(!run.stdout.contains("canary") && !run.stderr.contains("canary"), "{run:?}");
    let request = &stub.requests()[0];
    assert_eq!(request.line, "POST /v2/registries?validate=false");
    let body: Value = serde_json::from_str(&request.body).unwrap();
    assert_eq!(body["registry_pass"], "canary-4");
    assert_eq!(body["registry_verify"], false);
    assert_eq!(home.run(&["registry", "add", "q.io", "--username", "bot"]).code, 64);
    assert_eq!(
        home.run(&["registry", "delete", "q.io"]).code,
        64,
        "needs --yes without a terminal"
    );
    assert_eq!(home.run(&["registry", "delete", "q.io:5000/team", "--yes"]).code, 3);
    assert_eq!(stub.requests().last().unwrap().line, "DELETE /v2/registries/q.io:5000/team");
}

#[test]
fn stored_logins_are_imported_and_never_shown() {
    let stored = json!([{"registry": "q.io", "registry_name": "q.io", "registry_user": "bot",
        "registry_type": "docker_v2", "registry_verify": true, "account_name": "admin",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"}]);
    let stub = Stub::new(vec![
        ("GET /v2/registries", 200, "[]".to_owned()),
        ("POST /v2/registries", 200, stored.to_string()),
    ]);
    let home = home(&stub);
    // bot:canary-5 in base64.
    std::fs::write(home.path("c.json"), r#"{"auths":{"q.io":{"auth":"Ym90OmNhbmFyeS01"}}}"#)
        .unwrap();
    let import = ["registry", "import", "--from-docker-config", "c.json"];
    let dry = home.run(&[&import[..], &["--dry-run"]].concat());
    assert!(dry.code == 0 && dry.stdout.contains("would be stored"), "{dry:?}");
    let run = home.run(&import);
    assert!(run.code == 0 && run.stdout.contains("bot"), "{run:?}");
    assert!(!format!("{dry:?}{run:?}").contains("canary"), "{run:?}");
    let sent = stub.requests();
    let sent: Vec<&str> =
        sent.iter().filter(|it| it.body.contains("canary-5")).map(|it| &*it.line).collect();
    assert_eq!(sent, ["POST /v2/registries?validate=true"]);
}

#[test]
fn refusals_become_exit_codes_with_code_hint_and_request_id() {
    let stub = Stub::new(vec![
        ("GET /v2/policies", 401, refusal(401, "not authenticated", "UNAUTHORIZED")),
        ("GET /v2/accounts", 403, refusal(403, "not permitted", "FORBIDDEN")),
        ("GET /v2/events/", 404, refusal(404, "no such event", "EVENT_NOT_FOUND")),
        ("GET /v2/registries", 503, refusal(503, "starting", "NOT_READY")),
        ("GET /v2/system/feeds", 500, refusal(500, "broken", "INTERNAL")),
        ("GET /kedge/v1/jobs", 400,
            r#"{"type":"about:blank","title":"Bad Request","status":400,"detail":"kind is wrong","code":"invalid"}"#.to_owned()),
        ("GET /v2/event-types", 200, "<html>hello</html>".to_owned()),
    ]);
    let home = home(&stub);
    let check = |arguments: &[&str], code: i32, text: &str| {
        let run = home.run(arguments);
        assert_eq!(run.code, code, "{arguments:?}: {run:?}");
        assert!(run.stderr.contains(text), "{arguments:?}: {run:?}");
        assert_eq!(run.stdout, "");
    };
    check(&["policy", "list"], 4, "check the username and password");
    check(&["account", "list"], 4, "[FORBIDDEN]");
    check(&["event", "get", "e"], 3, "no such event [EVENT_NOT_FOUND]");
    check(&["registry", "list"], 6, "starting");
    check(&["feed", "list"], 1, "broken");
    check(&["feed", "list", "-v"], 1, "request: req-77");
    check(&["job", "list", "--kind", "x"], 1, "kind is wrong [invalid]");
    check(&["event", "types"], 1, "failed to parse the response");
}

#[test]
fn nothing_listening_is_6_and_a_wait_for_it_is_5() {
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let url = format!("http://127.0.0.1:{port}");
    let home = Home::new();
    let run = home.run(&["--url", &url, "image", "list"]);
    assert_eq!(run.code, 6, "{run:?}");
    assert!(run.stderr.contains("cannot be reached") && run.stderr.contains("hint:"), "{run:?}");
    assert_eq!(home.run(&["--url", &url, "system", "wait", "--timeout", "0s"]).code, 5);
}

#[test]
fn an_export_that_is_no_dataset_leaves_nothing_behind() {
    let stub = Stub::new(vec![("GET /kedge/v1/feeds/bundle", 200, "not a dataset".to_owned())]);
    let home = home(&stub);
    let run = home.run(&["feed", "export", "f.kdb"]);
    assert_eq!(run.code, 1, "{run:?}");
    assert!(!home.path("f.kdb").exists() && home.leftovers().is_empty());
}

#[test]
fn a_signed_export_holds_what_was_signed() {
    let made = Home::with_database();
    made.ok(&["db", "export", "served.kdb"]);
    let served = std::fs::read(made.path("served.kdb")).unwrap();
    let stub = Stub::of_bytes(vec![("GET /kedge/v1/feeds/bundle", 200, served.clone())]);
    let home = home(&stub);
    home.ok(&["feed", "export", "plain.kdb"]);
    assert_eq!(std::fs::read(home.path("plain.kdb")).unwrap(), served);
    let (key, pem) = SigningKey::generate().unwrap();
    std::fs::write(home.path("ours.pem"), pem.as_bytes()).unwrap();
    std::fs::write(home.path("ours.pub"), key.public().to_pem()).unwrap();
    // Overwrites the previous file, and also uses the former temporary name of the download.
    for name in ["f.bundle", "f.bundle", "f.part"] {
        home.ok(&["feed", "export", name, "--key", "ours.pem"]);
        let folder = format!("{name}.db");
        home.ok(&["db", "import", name, "--keys", "ours.pub", "--db-dir", &folder, "--force"]);
        home.ok(&["db", "export", "again.kdb", "--db-dir", &folder]);
        assert_eq!(std::fs::read(home.path("again.kdb")).unwrap(), served, "{name}");
    }
    assert_eq!(home.leftovers(), ["f.part"]);
}

#[test]
fn changes_are_exported_since_a_chain_of_signed_exports() {
    let home = Home::with_database();
    let (key, pem) = SigningKey::generate().unwrap();
    std::fs::write(home.path("ours.pem"), pem.as_bytes()).unwrap();
    std::fs::write(home.path("ours.pub"), key.public().to_pem()).unwrap();

    let mut since = Vec::new();
    for (file, package) in [("full", "flask"), ("first", "jinja2"), ("second", "requests")] {
        crate::fixtures::advisory(
            &home.path("mirror"),
            &format!("PYSEC-2030-{}", since.len() + 2),
            package,
        );
        home.ok(&["db", "update", "--mirror", "mirror"]);
        home.ok(&[&["db", "export", file, "--key", "ours.pem"], &since[..]].concat());
        since.extend(["--since", file]);

        home.ok(&["db", "import", file, "--keys", "ours.pub", "--db-dir", "inside"]);
        home.ok(&["db", "search", "--pkg", package, "--db-dir", "inside"]);
    }

    let run = home.run(&["db", "export", "third", "--key", "ours.pem", "--since", "second"]);
    assert!(run.code == 1 && run.stderr.contains("oldest first"), "{run:?}");
}

#[test]
fn a_feed_import_can_be_forced() {
    let stub = Stub::new(Vec::new());
    let home = home(&stub);
    std::fs::write(home.path("old.bundle"), "").unwrap();

    home.run(&["feed", "import", "old.bundle", "--force"]);
    assert!(stub.requests()[0].line.ends_with("?force=true"), "{:?}", stub.requests());
}

#[test]
fn outdated_analyses_stale_feeds_and_accepted_findings_are_reported() {
    let mut outdated = image("analyzed");
    outdated["kedge_analysis_outdated"] = true.into();
    let found = json!({"image_digest": DIGEST, "vulnerability_type": "all", "vulnerabilities": [],
        "kedge_not_checked": [], "kedge_analysis_outdated": true, "kedge_accepted_count": 2,
        "kedge_stale_feed": {"feed": "osv", "scope": "npm", "fetched": "2020-01-01T00:00:00Z",
            "is_stale": true}});
    let stub = Stub::new(vec![
        ("GET /v2/images/sha256", 200, found.to_string()),
        ("GET /v2/images", 200, json!({"items": [outdated, image("analyzed")]}).to_string()),
    ]);
    let list = home(&stub).ok(&["image", "list"]);
    assert!(list.stderr.contains("the analysis of 1 image is outdated"), "{list:?}");
    let run = home(&stub).ok(&["image", "vuln", DIGEST]);
    for text in ["is outdated", "stale vulnerability data: npm (feed osv)", "2 accepted findings"] {
        assert!(run.stderr.contains(text), "{text}: {run:?}");
    }
}

#[test]
fn an_id_that_would_select_another_route_is_not_sent() {
    let stub = Stub::new(vec![("DELETE /v2/events", 200, "[]".to_owned())]);
    let run = home(&stub).run(&["event", "delete", "", "--yes"]);
    assert!(run.code == 1 && run.stderr.contains("is not a valid name or ID"), "{run:?}");
    assert!(stub.requests().is_empty());

    for (kind, name, line) in [
        ("event", "..", "DELETE /v2/events/%00.."),
        ("registry", "h.io/", "DELETE /v2/registries/h.io%2F"),
    ] {
        home(&stub).run(&[kind, "delete", name, "--yes"]);
        assert_eq!(stub.requests().last().unwrap().line, line);
    }
}

#[test]
fn a_role_in_a_team_lists_its_images_with_the_search() {
    let tagged = |tag: &&str| {
        let mut image = image("analyzed");
        image["image_detail"][0]["full_tag"] = (*tag).into();
        image
    };
    let page = |tags: &[&str], next: Option<&str>| {
        let images: Vec<Value> = tags.iter().map(tagged).collect();
        let looked_at = json!({"images": 2, "indexed": 2});
        json!({"images": images, "total": 2, "next": next, "looked_at": looked_at}).to_string()
    };
    let node = |status: u16| {
        Stub::new(vec![
            ("GET /v2/images", status, refusal(status, "refused", "FORBIDDEN")),
            ("GET /kedge/v1/images?limit=1000&after=c1", 200, page(&["q.io/app:10"], None)),
            ("GET /kedge/v1/images?limit=1000", 200, page(&["q.io/app:1"], Some("c1"))),
            ("GET /kedge/v1/images?", 200, page(&["q.io/app:1", "q.io/app:10"], None)),
        ])
    };
    let stub = node(403);
    let all = home(&stub).ok(&["image", "list"]).stdout;
    assert!(all.contains("q.io/app:1 ") && all.contains("q.io/app:10 "), "{all}");
    let tagged = home(&stub).ok(&["image", "list", "--tag", "q.io/app:1", "--history"]).stdout;
    assert!(tagged.contains("q.io/app:1 ") && !tagged.contains("q.io/app:10"), "{tagged}");
    assert!(stub.requests().pop().unwrap().line.contains("history=true"));

    // A wrong password is not sent twice.
    let stub = node(401);
    assert_eq!((home(&stub).run(&["image", "list"]).code, stub.requests().len()), (4, 1));
}
