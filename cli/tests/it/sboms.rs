//! `kedgectl sbom`: converting, merging, validating and scoring documents in every format, and
//! uploading them.

use crate::fixtures;
use crate::run::Home;
use crate::stub::Stub;
use std::fs;

/// Every format, and whether it round-trips a native SBOM without loss.
const FORMATS: [(&str, bool); 11] = [
    ("kedge-json", true),
    ("cyclonedx-json@1.4", true),
    ("cyclonedx-json@1.5", true),
    ("cyclonedx-json", true),
    ("cyclonedx-xml@1.4", true),
    ("cyclonedx-xml", true),
    ("spdx-json@2.3", true),
    ("spdx-tag-value", true),
    ("spdx-tv", true),
    ("spdx-json@3.0", true),
    ("syft-json", false),
];

fn home() -> Home {
    let home = Home::new();
    fixtures::docker_archive(&home.path("app.tar"));
    home
}

#[test]
fn every_format_is_written_and_read() {
    let home = home();
    let mut arguments = vec!["sbom", "generate", "app.tar"];
    let files: Vec<String> =
        FORMATS.iter().map(|(name, _)| format!("{name}={name}.document")).collect();
    files.iter().for_each(|file| arguments.extend(["-o", file]));
    assert_eq!(home.ok(&arguments).stdout, "");
    let native = fs::read_to_string(home.path("kedge-json.document")).unwrap();
    for (name, whole) in FORMATS {
        let file = format!("{name}.document");
        let valid = home.ok(&["sbom", "validate", &file, "-o", "json"]).json();
        assert_eq!((&valid["packages"], &valid["kind"]), (&2.into(), &"SbomValidation".into()));
        let back = home.ok(&["sbom", "convert", &file, "-o", "kedge-json"]).stdout;
        assert_eq!(back == native, whole, "{name}");
        let table = home.ok(&["sbom", "convert", &file, "-o", "table"]).stdout;
        assert!(table.contains("libssl3") && table.contains("3.2.0"), "{name}: {table}");
        let same = home.ok(&["sbom", "diff", "kedge-json.document", &file]).stdout;
        assert_eq!(same, "no difference\n", "{name}");
        let listed = home.ok(&["sbom", "generate", &file, "-o", "table"]).stdout;
        assert_eq!(listed, table, "{name} is taken for an SBOM without being called one");
    }
    let unknown = home.run(&["sbom", "convert", "app.tar", "-o", "cyclonedx-jsn"]);
    assert_eq!(unknown.code, 64);
    assert!(unknown.stderr.contains("did you mean 'cyclonedx-json'"), "{unknown:?}");
}

#[test]
fn losses_are_reported_and_can_fail() {
    let home = home();
    let foreign = r#"{"bomFormat":"CycloneDX","specVersion":"1.5","serialNumber":"urn:uuid:3e671687-395b-41f5-a30f-a58921a69b79",
        "vulnerabilities":[],"components":[{"type":"library","bom-ref":"a","name":"a","version":"1","purl":"pkg:npm/a@1"}]}"#;
    fs::write(home.path("in.json"), foreign).unwrap();
    let all = ["sbom", "convert", "in.json", "-o", "spdx-json", "--losses", "losses.json"];
    let run = home.ok(&all);
    let loss = "spdx-json@2.3 cannot represent this data: vulnerabilities (1)";
    assert!(run.stderr.contains(loss), "{run:?}");
    assert_eq!(run.json()["name"], "in.json");
    let losses: serde_json::Value =
        serde_json::from_slice(&fs::read(home.path("losses.json")).unwrap()).unwrap();
    assert_eq!(losses["outputs"][0]["losses"][0]["fact"], "vulnerabilities");
    assert_eq!(home.run(&[&all[..], &["--fail-on-loss"]].concat()).code, 2);
    home.ok(&["sbom", "generate", "app.tar", "-o", "cyclonedx-json=own.json"]);
    home.ok(&["sbom", "convert", "own.json", "-o", "spdx-json", "--fail-on-loss"]);
}

#[test]
fn merging_names_the_parts() {
    let home = home();
    home.ok(&["sbom", "generate", "app.tar", "--name", "one", "-o", "cyclonedx-json=1.json"]);
    home.ok(&["sbom", "generate", "app.tar", "--name", "two", "-o", "spdx-tag-value=2.spdx"]);
    let merged = home.ok(&[
        "sbom",
        "merge",
        "1.json",
        "2.spdx",
        "--name",
        "both",
        "-o",
        "cyclonedx-json",
        "--provenance",
        "from.json",
    ]);
    assert_eq!(merged.json()["metadata"]["component"]["name"], "both");
    let from: serde_json::Value =
        serde_json::from_slice(&fs::read(home.path("from.json")).unwrap()).unwrap();
    assert_eq!(from["packages"].as_array().unwrap().len(), 2);
    assert_eq!(from["packages"][0]["parts"], serde_json::json!(["one", "two"]));
    assert_eq!(home.run(&["sbom", "merge"]).code, 64);
    assert_eq!(home.run(&["sbom", "merge", "gone.json"]).code, 3);
}

#[test]
fn validation_and_quality_are_gates() {
    let home = home();
    let bad = r#"{"bomFormat":"CycloneDX","specVersion":"1.6","serialNumber":"x","components":[
        {"type":"library","bom-ref":"a","name":"a","version":"1","purl":"nonsense"}],
        "dependencies":[{"ref":"a","dependsOn":["gone"]}]}"#;
    let run = home.run_with(&["sbom", "validate", "-"], bad.as_bytes());
    assert_eq!(run.code, 2, "{run:?}");
    for code in ["purl_invalid", "reference_dangling", "serial_number_invalid"] {
        assert!(run.stdout.contains(code), "{run:?}");
    }
    let unreadable = home.run_with(&["sbom", "validate", "-", "-o", "json"], b"<!DOCTYPE x><bom/>");
    assert_eq!(
        (unreadable.code, &unreadable.json()["issues"][0]["code"]),
        (2, &"sbom_malformed".into())
    );
    home.ok(&["sbom", "generate", "app.tar", "-o", "spdx-json=a.json"]);
    assert!(home.ok(&["sbom", "validate", "a.json"]).stdout.contains("valid, 2 packages"));
    let quality = home.ok(&["sbom", "quality", "a.json", "-o", "json"]).json();
    let score = quality["score"].as_u64().unwrap();
    assert!((50..100).contains(&score) && quality["ntiaConformant"] == false, "{quality}");
    let table = home.ok(&["sbom", "quality", "a.json"]).stdout;
    assert!(table.contains("supplier") && table.contains("timestamp"), "{table}");
    assert_eq!(home.run(&["sbom", "quality", "a.json", "--min-score", "100"]).code, 2);
    assert_eq!(home.run(&["sbom", "quality", "a.json", "--require-ntia"]).code, 2);
    assert_eq!(home.run(&["sbom", "quality", "a.json", "--min-score", "101"]).code, 64);
}

#[test]
fn upload_sends_the_file_with_its_name_and_version() {
    let time = "2026-01-01T00:00:00Z";
    let source = serde_json::json!({"uuid": "id-1", "account_name": "a", "host": "",
        "repository_name": "gateway", "revision": "7.3", "analysis_status": "analyzed",
        "source_status": "active", "created_at": time, "last_updated": time,
        "vcs_type": "none", "metadata_records": []});
    let stub = Stub::new(vec![("POST /kedge/v1/imports/sources", 200, source.to_string())]);
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_API_KEY", "kedge_canary");
    let document = r#"{"bomFormat": "CycloneDX", "specVersion": "1.6"}"#;
    fs::write(home.path("gateway.json"), document).unwrap();
    let upload = |file: &str, flags: &[&str]| {
        home.run(&[&["sbom", "upload", file, "--name", "gateway"], flags].concat())
    };

    assert_eq!(upload("gateway.json", &[]).code, 64);
    assert_eq!(upload("gateway.json", &["--version", ""]).code, 64);
    let missing = upload("missing.json", &["--version", "7.3"]);
    assert!(missing.code != 0 && missing.stderr.contains("missing.json"), "{missing:?}");
    assert!(stub.requests().is_empty());

    let run = upload("gateway.json", &["--version", "7.3"]);
    assert!(run.code == 0 && run.stdout.contains("gateway@7.3"), "{run:?}");
    let body = stub.requests().pop().unwrap().body;
    for part in [r#""host":"","repository_name":"gateway","revision":"7.3""#, document] {
        assert!(body.contains(part), "{part}: {body}");
    }
}

#[test]
fn accepted_findings_and_an_empty_history_are_explained_on_standard_error() {
    let found = serde_json::json!({"source_id": "id-1", "vulnerability_type": "all",
        "vulnerabilities": [], "kedge_accepted_count": 2});
    let stub = Stub::new(vec![
        ("GET /v2/sources/id-1/vuln/all", 200, found.to_string()),
        ("GET /kedge/v1/sources/id-1/verdicts", 200, r#"{"verdicts": []}"#.to_owned()),
    ]);
    let home = crate::node::home(&stub);
    let run = home.ok(&["source", "vuln", "id-1"]);
    let note = "2 accepted findings not listed; see 'kedgectl finding list --asset id-1 --state";
    assert!(run.stderr.contains(note) && !run.stdout.contains("accepted"), "{run:?}");
    let run = home.ok(&["source", "check", "id-1", "--history"]);
    assert!(run.stderr.contains("shortly after an upload"), "{run:?}");
}
