//! Gaps never look like a clean result: tables and documents list them, and gates exit with code 1.

use crate::fixtures;
use crate::run::Home;
use serde_json::{Value, json};
use std::fs;

/// Returns the gap codes of a document.
fn codes(document: &Value) -> Vec<&str> {
    let gaps = document["notChecked"].as_array().unwrap().iter();
    gaps.map(|gap| gap["code"].as_str().unwrap()).collect()
}

/// Asserts that the table shows the gap, a gate exits with code 1, and accepting the gap lets it
/// pass.
fn assert_gap_reported(home: &Home, target: &str, code: &str) {
    let gate = home.run(&["scan", target, "--fail-on", "low", "-o", "table"]);
    assert_eq!(gate.code, 1, "{target}: {gate:?}");
    let line = gate.stdout.lines().find(|line| line.starts_with("NOT CHECKED: "));
    assert!(line.is_some_and(|line| line.ends_with(&format!("({code})"))), "{target}: {gate:?}");
    assert!(gate.stderr.contains("[scan_incomplete]"), "{target}: {gate:?}");
    let document = home.ok(&["scan", target, "-q", "-o", "json"]).json();
    assert_eq!(codes(&document), [code], "{target}");
    home.ok(&["scan", target, "--fail-on", "low", "--allow-incomplete"]);
    home.ok(&["scan", target, "--fail-on", "low", &format!("--allow-incomplete=other,{code}")]);
    let other = ["scan", target, "--fail-on", "low", "--allow-incomplete=other"];
    assert_eq!(home.run(&other).code, 1, "{target}");
    // Third-party formats cannot represent gaps.
    let csv = home.ok(&["scan", target, "-o", "csv"]);
    assert!(csv.stderr.contains("NOT CHECKED: "), "{target}: {csv:?}");
}

#[test]
fn lists_of_packages_that_cannot_be_read() {
    let home = Home::with_database();
    let lock = json!({"name": "shop", "lockfileVersion": 3, "packages": {
        "node_modules/left": {"version": "1.0.0"}, "node_modules/right": {"version": "2.0.0"}}});
    let lock = serde_json::to_string_pretty(&lock).unwrap();
    let conflict =
        lock.replace("    \"node_modules/right\"", "=======\n    \"node_modules/right\"");
    assert_ne!(lock, conflict);
    let cases = [
        ("half", "package-lock.json", &lock[..lock.len() / 2], "npm_lock_malformed"),
        ("conflict", "package-lock.json", &conflict, "npm_lock_malformed"),
        ("yaml", "pnpm-lock.yaml", "lockfileVersion: '9.0'\n<<<<<<< HEAD\n", "pnpm_lock_malformed"),
        ("pins", "requirements.txt", "django\nidna>=3\nclick==8.0.0\n", "version_not_exact"),
        (
            "root",
            "lib/dpkg/status",
            "Package: a\nStatus: install ok installed\nVersion: 1\n",
            "package_database_elsewhere",
        ),
    ];
    for (directory, file, text, code) in cases {
        let path = home.path(directory).join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
        assert_gap_reported(&home, &format!("dir:{directory}"), code);
    }
}

#[test]
fn documents_whose_packages_have_no_name_to_look_up() {
    let home = Home::with_database();
    let document = |components: Value| {
        json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "components": components})
            .to_string()
    };
    let bare = json!([{"type": "library", "name": "django", "version": "3.2.0"},
        {"type": "library", "name": "flask"}]);
    fs::write(home.path("bare.json"), document(bare)).unwrap();
    assert_gap_reported(&home, "sbom:bare.json", "package_not_identified");
    // Groups, files and the operating system are containers for other components.
    let frames = json!([{"type": "application", "name": "package-lock.json"},
        {"type": "file", "name": "/etc/hosts"},
        {"type": "operating-system", "name": "debian", "version": "12"},
        {"type": "library", "name": "idna", "version": "3.7", "purl": "pkg:pypi/idna@3.7"}]);
    fs::write(home.path("frames.json"), document(frames)).unwrap();
    home.ok(&["scan", "sbom:frames.json", "--fail-on", "low"]);
}

/// A distribution gets no advisories after its end of life.
#[test]
fn a_distribution_after_its_end() {
    let home = Home::new();
    fixtures::mirror(&home.path("mirror"));
    fixtures::directory(&home.path("tree"));
    fs::remove_dir_all(home.path("tree/app")).unwrap();
    fs::write(
        home.path("tree/var/lib/dpkg/status"),
        "Package: quiet\nStatus: install ok installed\nArchitecture: all\nVersion: 1\n",
    )
    .unwrap();
    fs::remove_dir_all(home.path("tree/usr")).unwrap();
    home.ok(&["db", "update", "--mirror", "mirror", "--offline"]);
    home.ok(&["scan", "dir:tree", "--fail-on", "low"]);
    let ends = json!({"schema_version": "1.2.0", "total": 1, "result": [{"name": "debian",
        "releases": [{"name": "12", "releaseDate": "2010-06-10", "isEol": true, "eolFrom": "2011-06-10"}]}]});
    let path = home.path("mirror/endoflife.date/api/v1/products");
    fs::create_dir_all(&path).unwrap();
    fs::write(path.join("full"), ends.to_string()).unwrap();
    home.ok(&["db", "update", "--mirror", "mirror", "--offline"]);
    assert_gap_reported(&home, "dir:tree", "distro_end_of_life");
}

/// A policy with one rule that stops, for images of one repository.
fn policy(repository: &str, gate: &str, trigger: &str, allowed: Value) -> String {
    json!({"id": "p", "name": "p", "version": "2", "allowlists": [], "denylisted_images": [],
        "allowlisted_images": allowed,
        "rule_sets": [{"id": "s", "name": "s", "version": "2", "artifact_type": "image", "rules": [
            {"id": "r", "gate": gate, "trigger": trigger, "action": "STOP", "params": []}]}],
        "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": repository,
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["s"], "allowlist_ids": []}]})
    .to_string()
}

#[test]
fn policies_that_evaluate_nothing() {
    let home = Home::with_database();
    fs::create_dir_all(home.path("app")).unwrap();
    fs::write(home.path("app/requirements.txt"), "idna==3.7\n").unwrap();
    let run = |text: String| {
        fs::write(home.path("policy.json"), text).unwrap();
        home.run(&["scan", "dir:app", "--policy", "policy.json", "--fail-on-policy"])
    };
    let none = || json!([]);
    let unmapped =
        run(policy("somebody/else", "vulnerabilities", "vulnerability_data_unavailable", none()));
    assert_eq!(unmapped.code, 1, "{unmapped:?}");
    assert!(unmapped.stdout.contains("(policy_mapping_missing)"), "{unmapped:?}");
    let policy_gaps = run(policy("*", "malware", "scans", none()));
    assert_eq!(policy_gaps.code, 1, "{policy_gaps:?}");
    assert!(policy_gaps.stdout.contains("(policy_rule_not_judged)"), "{policy_gaps:?}");
    // An image that is allowed by name passes regardless of its contents.
    let allowed = json!([{"id": "a", "name": "a", "registry": "*", "repository": "*",
        "image": {"type": "tag", "value": "*"}}]);
    let allowed =
        run(policy("somebody/else", "vulnerabilities", "vulnerability_data_unavailable", allowed));
    assert_eq!(allowed.code, 0, "{allowed:?}");
}

#[test]
fn ordinary_directories_pass() {
    let home = Home::with_database();
    let files = [
        ("app/requirements.txt", "idna==3.7\n-e .\n"),
        ("app/pyproject.toml", "[project]\nname = \"app\"\n"),
        (
            "app/uv.lock",
            "version = 1\n\n[[package]]\nname = \"app\"\nsource = { editable = \".\" }\n",
        ),
        (
            ".github/workflows/ci.yml",
            "jobs:\n  a:\n    steps:\n      - uses: actions/checkout@v4\n",
        ),
        ("lib/requirements.txt", "Flask_Login\n"),
        (
            "lib/.venv/lib/python3.12/site-packages/flask_login-0.6.3.dist-info/METADATA",
            "Metadata-Version: 2.1\nName: Flask-Login\nVersion: 0.6.3\n",
        ),
        ("app/requirements-dev.txt", "pytest\n"),
        ("tests/fixtures/package-lock.json", "{"),
        ("model.gguf", "not a model"),
        ("README.md", "# App\n"),
    ];
    for (file, text) in files {
        let path = home.path("tree").join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let run = home.run(&["scan", "dir:tree", "--fail-on", "low", "--fail-on-kev"]);
    // The mirror of these tests has nothing for GitHub Actions.
    assert!(run.stdout.matches("NOT CHECKED").count() <= 1, "{run:?}");
    let accepted =
        ["scan", "dir:tree", "--fail-on", "low", "--allow-incomplete=advisory_data_missing"];
    home.ok(&accepted);
    let with_development = home.ok(&["scan", "dir:tree", "--dev", "-q", "-o", "json"]).json();
    for code in ["version_not_exact", "development_not_read"] {
        assert!(codes(&with_development).contains(&code), "{with_development}");
    }
}

/// Without the KEV catalog, no finding is known to be exploited.
#[test]
fn what_is_exploited_without_data_about_it() {
    let home = Home::new();
    fixtures::mirror(&home.path("mirror"));
    fixtures::directory(&home.path("tree"));
    fs::remove_dir_all(home.path("tree/app")).unwrap();
    fs::remove_dir_all(home.path("tree/usr")).unwrap();
    home.ok(&["db", "update", "--mirror", "mirror", "--offline", "--driver", "debian"]);
    home.ok(&["scan", "dir:tree"]);
    let gate = home.run(&["scan", "dir:tree", "--fail-on-kev"]);
    assert_eq!(gate.code, 1, "{gate:?}");
    assert!(gate.stdout.contains("(kev_data_missing)"), "{gate:?}");
    assert!(gate.stderr.contains("[scan_incomplete]"), "{gate:?}");
    home.ok(&["scan", "dir:tree", "--fail-on-kev", "--allow-incomplete=kev_data_missing"]);
}
