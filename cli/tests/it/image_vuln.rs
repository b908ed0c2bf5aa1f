//! `image vuln` and `image check`: short names, order, filters, reports and warnings.

use crate::node::{DIGEST, VULNERABILITIES, home, image};
use crate::stub::Stub;
use serde_json::{Value, json};

const CHECK: &str =
    "GET /v2/images/sha256:1111111111111111111111111111111111111111111111111111111111111111/check";

fn row(id: &str, severity: &str, risk: f64, state: &str) -> Value {
    json!({
        "vuln": id, "fix": if state == "fixed" { "2.0" } else { "None" }, "severity": severity,
        "package": "zlib-1.0", "url": "None", "feed": "vulnerabilities", "feed_group": "debian:12",
        "package_name": "zlib", "package_version": "1.0", "package_type": "dpkg",
        "package_cpe": "None", "package_path": "None", "purl": "pkg:deb/debian/zlib@1.0",
        "will_not_fix": false, "nvd_data": [], "vendor_data": [], "is_kev": risk > 70.0, "epss": [],
        "detected_at": "2026-01-01T00:00:00Z", "inherited_from_base": false,
        "kedge_risk": risk, "kedge_fix_state": state
    })
}

/// Returns a node whose images have the given tags. `response` is the body of any route of an image.
fn node(tags: &[&str], response: &Value) -> Stub {
    let tagged = |tag: &&str| {
        let mut image = image("analyzed");
        image["image_detail"][0]["full_tag"] = (*tag).into();
        image
    };
    let images: Vec<Value> = tags.iter().map(tagged).collect();
    let page =
        json!({"images": images, "total": tags.len(), "looked_at": {"indexed": 0, "images": 0}});
    Stub::new(vec![
        ("GET /v2/images?full_tag=q.io%2Fapp%3A1", 200, json!({"items": [images[0]]}).to_string()),
        ("GET /v2/images?", 200, json!({"items": []}).to_string()),
        (VULNERABILITIES, 200, response.to_string()),
        (CHECK, 200, response.to_string()),
        ("GET /v2/images/", 200, image("analyzed").to_string()),
        ("GET /kedge/v1/images?", 200, page.to_string()),
    ])
}

fn vulnerabilities() -> Value {
    let rows = [
        row("CVE-2030-1", "Critical", 47.5, "not_fixed"),
        row("CVE-2030-2", "Medium", 77.4, "fixed"),
    ];
    json!({"image_digest": DIGEST, "vulnerability_type": "all", "vulnerabilities": rows, "kedge_not_checked": []})
}

#[test]
fn findings_are_sorted_by_risk_summarized_and_filtered() {
    let stub = node(&["q.io/app:1"], &vulnerabilities());
    let home = home(&stub);
    let run = home.ok(&["image", "vuln", "q.io/app:1"]);
    let first = run.stdout.lines().nth(1).unwrap();
    assert!(first.starts_with("CVE-2030-2") && first.ends_with("77 KEV"), "{run:?}");
    assert!(run.stderr.contains("1 critical, 1 medium · 1 with a fix · 1 known"), "{run:?}");
    assert!(home.ok(&["image", "vuln", DIGEST, "-o", "csv"]).stdout.contains(",KEV,"));

    assert_eq!(home.run(&["image", "vuln", DIGEST, "--fail-on-kev"]).code, 2);
    let filtered =
        ["image", "vuln", DIGEST, "--fail-on-kev", "--ignore-states", "fixed", "-o", "name"];
    let run = home.ok(&filtered);
    assert!(run.stdout == "CVE-2030-1\n" && run.stderr.contains("1 finding hidden"), "{run:?}");
}

#[test]
fn ci_reports_come_from_a_node_too() {
    let stub = node(&["q.io/app:1"], &vulnerabilities());
    let home = home(&stub);
    let report = |format| home.ok(&["image", "vuln", "q.io/app:1", "-o", format]);
    let result = &report("sarif").json()["runs"][0]["results"][1];
    assert_eq!(result["message"]["text"], "CVE-2030-2 in zlib 1.0 (dpkg). Update zlib to 2.0");
    let location = &report("gitlab").json()["vulnerabilities"][1]["location"];
    assert_eq!(
        (&location["image"], &location["operating_system"]),
        (&json!("q.io/app:1"), &json!("debian:12"))
    );
    assert!(report("junit").stdout.contains("failures=\"2\""));
}

#[test]
fn a_short_name_must_be_unique_and_never_deletes() {
    let stub = node(&["q.io/app:1", "q.io/team/app:1"], &vulnerabilities());
    let run = home(&stub).ok(&["image", "vuln", "app:1"]);
    assert!(
        run.stderr.contains("using q.io/app:1") && run.stdout.contains("CVE-2030-1"),
        "{run:?}"
    );
    let typo = home(&stub).run(&["image", "vuln", "apq:1"]);
    assert!(typo.code == 3 && typo.stderr.contains("did you mean q.io/app:1"), "{typo:?}");
    assert_eq!(home(&stub).run(&["image", "delete", "app:1", "--yes"]).code, 3);

    let stub = node(&["q.io/app:1", "r.io/app:1"], &vulnerabilities());
    let run = home(&stub).run(&["image", "vuln", "app:1"]);
    assert!(run.code == 64 && run.stderr.contains("q.io/app:1, r.io/app:1"), "{run:?}");
}

#[test]
fn a_check_prints_each_gap_once() {
    let problem = |kind: &str, details: &str| json!({"severity": "error", "problem_type": kind, "details": details});
    let problems = [
        problem(
            "RuleEvaluationError",
            "rule 'a': cannot be evaluated completely: advisory_data_missing: no npm data",
        ),
        problem("MatchingIncompleteError", "advisory_data_missing: no npm data"),
        problem("RuleEvaluationError", "rule 'b': cannot be evaluated: invalid pattern"),
    ];
    let gap = json!({"code": "advisory_data_missing", "message": "no npm data", "count": 1, "places": []});
    let check = json!({"policy_id": "p", "image_digest": DIGEST, "evaluated_tag": "q.io/app:1",
        "evaluations": [{"evaluation_time": "2026-01-01T00:00:00Z", "evaluation_problems": problems,
            "status": "pass", "final_action": "warn", "final_action_reason": "policy_evaluation",
            "image_allowlisted": false, "image_denylisted": false, "image_mapped_to_rule": true,
            "number_of_findings": 2, "kedge_not_checked": [gap]}]});
    let stub = node(&["q.io/app:1"], &check);
    let run = home(&stub).ok(&["image", "check", "app:1"]);
    assert_eq!(run.stderr.matches("no npm data").count(), 1, "{run:?}");
    assert!(run.stderr.contains("invalid pattern"), "{run:?}");
    let target = "check?detail=false&kedge_allow_incomplete=true&tag=q.io%2Fapp%3A1";
    assert!(stub.requests().iter().any(|it| it.line.ends_with(target)));
}

#[test]
fn an_ignore_file_matches_aliases_and_source_packages() {
    let finding = |id: &str, alias: &str| {
        json!({"vulnerability": id, "aliases": [alias], "cves": [id], "severity": "high",
            "severities": [], "summary": "", "details": "", "references": [],
            "package": {"id": "1", "kind": "deb", "name": "zlib", "version": "1.0",
                "purl": "pkg:deb/debian/zlib@1.0", "path": ""},
            "fix": {"state": "fixed", "versions": [], "advisory": ""},
            "why": {"rule": "", "scope": "", "driver": "", "searched_name": "zlib-source",
                "compared_version": "", "scheme": "", "range": "", "record": "", "related": []}})
    };
    let findings = json!({"image_digest": DIGEST, "generation": "", "engine": "", "running": 0,
        "findings": [finding("CVE-2030-1", "DSA-1-1"), finding("CVE-2030-2", "DSA-2-1")],
        "suppressed": [], "coverage": [], "problems": [], "not_checked": []});
    let stub = Stub::new(vec![
        (VULNERABILITIES, 200, vulnerabilities().to_string()),
        ("GET /v2/images/", 200, image("analyzed").to_string()),
        ("GET /kedge/v1/images/", 200, findings.to_string()),
    ]);
    let home = home(&stub);
    std::fs::write(home.path(".kedgeignore"), "DSA-1-1 zlib-source\nCVE-2030-2 openssl\n").unwrap();
    let gate = ["image", "vuln", DIGEST, "--fail-on", "critical", "-o", "name"];
    assert_eq!(home.run(&gate).code, 2, "the file applies only if it is named");

    let run = home.ok(&[&gate[..], &["--ignore-file", ".kedgeignore"]].concat());
    assert_eq!(run.stdout, "CVE-2030-2\n");
    assert!(run.stderr.contains("is reported for zlib 1.0, not for openssl"), "{run:?}");
}

#[test]
fn cyclonedx_comes_from_the_node_and_rejects_filters() {
    let stub = node(&["q.io/app:1"], &vulnerabilities());
    let home = home(&stub);
    let command = ["image", "vuln", DIGEST, "--type", "os", "-o", "cyclonedx-xml"];
    assert_eq!(home.ok(&command).stdout.trim_end(), vulnerabilities().to_string());
    assert!(stub.requests().iter().any(|it| it.line.contains("/vuln/os/cyclonedx-xml?")));

    let run = home.run(&[&command[..], &["--only-fixed"]].concat());
    assert!(run.code == 64 && run.stderr.contains("--only-fixed does not apply"), "{run:?}");
}
