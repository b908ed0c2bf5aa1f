//! Gates on changes: baselines, accepted gaps and the default output.

use crate::fixtures::{self, put};
use crate::matching::home;
use crate::run::{Home, Run};
use crate::stub::Stub;
use serde_json::{Map, json};
use std::fs;
use std::process::Command;

pub(crate) const RECORDS: [(&str, &str, &str); 3] =
    [("npm", "parse", "CVE-2030-1"), ("npm", "zip", "CVE-2030-2"), ("npm", "tint", "MAL-2030-1")];

const UNLOCKED: &str = r#"{"name": "tool", "dependencies": {"left": "^2"}}"#;

/// Writes an npm project with these packages, each as `name@version`.
pub(crate) fn project(home: &Home, directory: &str, packages: &[&str]) {
    let entry = |text: &&str| {
        let (name, version) = text.split_once('@').unwrap();
        (format!("node_modules/{name}"), json!({"version": version}))
    };
    let packages: Map<_, _> = packages.iter().map(entry).collect();

    let lock = json!({"lockfileVersion": 3, "packages": packages});
    put(&home.path(directory), "package-lock.json", lock.to_string());
}

pub(crate) fn gate(home: &Home, target: &str, flags: &[&str]) -> Run {
    home.run(&[&["scan", target, "--fail-on", "unknown"], flags].concat())
}

pub(crate) fn commit(home: &Home) {
    commit_in(home, "repo");
}

fn commit_in(home: &Home, directory: &str) {
    for arguments in ["init -q -b main", "add -A --no-warn-embedded-repo", "commit -qm change"] {
        git(home, directory, arguments);
    }
}

/// Returns the output. `arguments` are separated by spaces.
pub(crate) fn git(home: &Home, directory: &str, arguments: &str) -> String {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=test", "-c", "user.email=test@example.com"])
        .args(arguments.split(' '));

    let output = git.current_dir(home.path(directory)).output().unwrap();
    assert!(output.status.success(), "git {arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn only_an_added_finding_fails_with_every_kind_of_baseline() {
    let home = home(&RECORDS);
    project(&home, "repo/web", &["parse@1.0.0"]);
    project(&home, "old/web", &["parse@1.0.0"]);
    commit(&home);
    home.ok(&["scan", "dir:repo", "-o", "json=report.json", "-o", "spdx-json=old.spdx.json"]);

    for (directory, packages, code, counts) in [
        ("web", &["parse@1.1.0"][..], 0, "0 new, 0 fixed, 1 unchanged"),
        ("moved", &["parse@1.0.0"], 0, "0 new, 0 fixed, 1 unchanged"),
        ("web", &["left@1.0.0"], 0, "0 new, 1 fixed, 0 unchanged"),
        ("web", &["parse@1.0.0", "zip@1.0.0"], 2, "1 new, 0 fixed, 1 unchanged"),
    ] {
        let _ = fs::remove_dir_all(home.path("repo/web"));
        let _ = fs::remove_dir_all(home.path("repo/moved"));
        project(&home, &format!("repo/{directory}"), packages);

        for baseline in ["HEAD", "./old", "old.spdx.json", "report.json"] {
            let run = gate(&home, "dir:repo", &["--baseline", baseline]);
            assert!(run.code == code && run.stdout.contains(counts), "{baseline}: {run:?}");
        }
    }
}

#[test]
fn a_second_project_with_the_same_package_adds_a_finding() {
    let home = home(&RECORDS);
    project(&home, "repo/web", &["parse@1.0.0"]);
    commit(&home);
    home.ok(&["scan", "dir:repo", "-o", "json=report.json", "-o", "spdx-json=old.spdx.json"]);
    project(&home, "repo/api", &["parse@1.0.0"]);

    for (target, baseline, code) in [
        ("dir:repo", "HEAD", 2),
        ("dir:repo", "report.json", 2),
        ("dir:repo", "old.spdx.json", 2),
        ("dir:repo/api", "HEAD", 2),
        ("dir:repo/web", "HEAD", 0),
        ("repo/web/package-lock.json", "HEAD", 0),
    ] {
        assert_eq!(
            gate(&home, target, &["--baseline", baseline]).code,
            code,
            "{target} {baseline}"
        );
    }
}

#[test]
fn an_advisory_that_is_newer_than_the_report_fails_only_an_added_package() {
    let before = home(&[("npm", "other", "CVE-2030-9")]);
    project(&before, "app", &["parse@1.0.0"]);
    let report = before.ok(&["scan", "dir:app", "-o", "json"]).stdout;

    let home = home(&RECORDS);
    fs::write(home.path("report.json"), report).unwrap();
    for (packages, code) in [(&["parse@1.0.0"][..], 0), (&["parse@1.0.0", "zip@1.0.0"], 2)] {
        project(&home, "app", packages);
        assert_eq!(gate(&home, "dir:app", &["--baseline", "report.json"]).code, code);
    }
}

#[test]
fn a_baseline_excuses_neither_malware_nor_missing_data() {
    let home = home(&RECORDS);
    project(&home, "bad", &["tint@1.0.0"]);
    assert_eq!(gate(&home, "dir:bad", &["--baseline", "./bad"]).code, 2);

    let without_npm = Home::with_database();
    project(&without_npm, "app", &["parse@1.0.0"]);
    let run = gate(&without_npm, "dir:app", &["--baseline", "./app"]);
    assert!(run.code == 1 && run.stderr.contains("advisory_data_missing"), "{run:?}");
}

#[test]
fn an_unreadable_baseline_is_an_error() {
    let home = home(&RECORDS);
    project(&home, "repo", &["left@1.0.0"]);
    commit(&home);
    fs::write(home.path("empty.log"), "").unwrap();
    fs::write(home.path("cut.json"), r#"{"kind": "ScanResult", "#).unwrap();

    for baseline in ["origin/main", "missing.json", "./empty.log", "cut.json", ""] {
        let run = gate(&home, "dir:repo", &["--baseline", baseline]);
        assert!(run.code == 1 && run.stderr.contains("baseline_unreadable"), "{baseline}: {run:?}");
    }
}

#[test]
fn a_gap_of_the_baseline_may_move_but_not_multiply() {
    let home = home(&RECORDS);
    put(&home.path("old"), "a/package.json", UNLOCKED);
    put(&home.path("new"), "b/package.json", UNLOCKED);

    let run = gate(&home, "dir:new", &["--baseline", "./old"]);
    assert!(run.code == 0 && run.stdout.contains("NOT CHECKED: /b/package.json"), "{run:?}");

    put(&home.path("new"), "c/package.json", UNLOCKED);
    assert_eq!(gate(&home, "dir:new", &["--baseline", "./old"]).code, 1);
}

#[test]
fn an_image_is_compared_with_an_image_and_sarif_keeps_every_finding() {
    let home = home(&[]);
    fixtures::layered_archive(&home.path("old.tar"), "app:1", "3.0.9-1", false);
    fixtures::layered_archive(&home.path("new.tar"), "app:2", "3.0.9-1", true);

    let run =
        gate(&home, "new.tar", &["--baseline", "old.tar", "-o", "json", "-o", "sarif=s.json"]);
    let report = run.json();
    assert_eq!((run.code, &report["baseline"]["unchangedCount"]), (2, &json!(2)));
    assert_eq!(report["findings"].as_array().unwrap().len(), 1);

    let sarif: serde_json::Value =
        serde_json::from_slice(&fs::read(home.path("s.json")).unwrap()).unwrap();
    assert_eq!(sarif["runs"][0]["results"].as_array().unwrap().len(), 3);
}

#[test]
fn the_proposed_line_accepts_one_gap_until_it_expires() {
    let home = home(&RECORDS);
    put(&home.path("app"), "my tool/package.json", UNLOCKED);

    let refused = gate(&home, "dir:app", &[]);
    let line = refused.stderr.lines().find(|line| line.ends_with("# REASON")).unwrap();
    fs::write(home.path(".kedgeignore"), line).unwrap();

    let run = gate(&home, "dir:app", &[]);
    assert!(run.code == 0 && run.stdout.contains("accepted in .kedgeignore:1"), "{run:?}");
    assert!(run.stderr.ends_with("gate passed with 0 unrated findings and 1 accepted gap\n"));

    put(&home.path("app"), "other/package.json", UNLOCKED);
    assert_eq!(gate(&home, "dir:app", &[]).code, 1);

    fs::write(home.path(".kedgeignore"), "lock_file_missing path=** until=2020-01-01 # old")
        .unwrap();
    let run = gate(&home, "dir:app", &[]);
    assert!(run.code == 1 && run.stderr.contains("has expired"), "{run:?}");
}

#[test]
fn grouped_output_is_by_file_or_layer_within_100_columns() {
    let long = format!("@{}/parse", "scope".repeat(30));
    let home = home(&[("npm", "parse", "CVE-2030-1"), ("npm", &long, "CVE-2030-2")]);
    project(&home, "app/web", &["parse@1.0.0"]);
    let lock = json!({"lockfileVersion": 3, "packages": {format!("node_modules/{long}"): {"version": "1.0.0"}}});
    put(&home.path("app"), "api/package-lock.json", lock.to_string());

    let text = home.ok(&["scan", "dir:app", "-o", "grouped"]).stdout;
    assert!(
        text.contains("\nweb/package-lock.json\n  parse 1.0.0 (npm)\n    Unknown     CVE-2030-1"),
        "{text}"
    );
    assert!(text.contains("scope/parse 1.0.0 (npm)"), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");

    fixtures::layered_archive(&home.path("app.tar"), "app:1", "3.0.9-1", true);
    let text = home.ok(&["scan", "app.tar"]).stdout;
    assert!(text.contains("\nLayer 1 of 2\n  libssl3 3.0.9-1 (deb)\n"), "{text}");
    assert!(text.contains("CVE-2030-0100  3.2.5      a django issue"), "{text}");
}

#[test]
fn a_finding_that_the_node_waives_passes_only_in_that_version() {
    let mut home = home(&RECORDS);
    project(&home, "app", &["parse@1.0.0"]);
    let finding = home.ok(&["scan", "dir:app", "-o", "json"]).json()["findings"][0].take();
    let waived = json!({"finding": finding, "rule": "accepted_risk", "reason": "ticket 7"});
    let response = json!({"sbom_id": "", "vulnerabilities": [], "kedge_waived": [waived]});

    let stub = Stub::new(vec![("POST /v2/vulnerability-scan", 200, response.to_string())]);
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_API_KEY", "key");
    let flags = ["--use-node", "--source-name", "example.com/acme/shop@feature/x"];

    let run = gate(&home, "dir:app", &flags);
    assert!(run.code == 0 && run.stdout.contains("1 accepted on the node"), "{run:?}");
    assert!(stub.requests()[0].line.ends_with("kedge_name=example.com%2Facme%2Fshop"));

    project(&home, "app", &["parse@1.1.0"]);
    assert_eq!(gate(&home, "dir:app", &flags).code, 2);
}

#[test]
fn a_gap_is_new_if_its_file_or_its_build_has_changed() {
    let home = home(&[("npm", "parse", "CVE-2030-1"), ("Maven", "a:b", "CVE-2030-3")]);
    let build = "dependencies {\n  implementation \"a:c:$release\"\n}\n";

    for (file, before, after) in [
        ("tool/package.json", UNLOCKED, r#"{"name": "tool", "dependencies": {"left": "^1"}}"#),
        ("gradle.properties", "release=1.30", "release=1.20"),
    ] {
        put(&home.path("app"), "lib/build.gradle", build);
        put(&home.path("app"), file, before);
        home.ok(&["scan", "dir:app", "-o", "json=report.json"]);
        assert_eq!(gate(&home, "dir:app", &["--baseline", "report.json"]).code, 0, "{file}");

        put(&home.path("app"), file, after);
        let run = gate(&home, "dir:app", &["--baseline", "report.json"]);
        assert!(run.code == 1 && run.stdout.contains("0 new, 0 unchanged"), "{file}: {run:?}");
    }
}

#[test]
fn a_finding_that_leaves_an_ignored_path_is_new() {
    let home = home(&RECORDS);
    project(&home, "old/tools", &["parse@1.0.0"]);
    project(&home, "new/api", &["parse@1.0.0"]);
    fs::write(home.path("rules.yaml"), "ignore:\n  - package: {location: '/tools/**'}\n").unwrap();
    home.ok(&["scan", "dir:old", "--ignore-file", "rules.yaml", "-o", "json=report.json"]);

    for baseline in ["./old", "report.json"] {
        let flags = ["--baseline", baseline, "--ignore-file", "rules.yaml"];
        assert_eq!(gate(&home, "dir:new", &flags).code, 2, "{baseline}");
    }
}

#[test]
fn a_revision_has_its_submodules_and_no_directory_replaces_it() {
    let home = home(&RECORDS);
    project(&home, "repo/library", &["parse@1.0.0"]);
    commit_in(&home, "repo/library");
    put(
        &home.path("repo"),
        ".gitmodules",
        "[submodule \"library\"]\npath = library\nurl = ../none\n",
    );
    commit(&home);
    assert_eq!(gate(&home, "dir:repo", &["--baseline", "HEAD"]).code, 0);

    project(&home, "repo/web", &["zip@1.0.0"]);
    project(&home, "HEAD", &["parse@1.0.0", "zip@1.0.0"]);
    assert_eq!(gate(&home, "dir:repo", &["--baseline", "HEAD"]).code, 2);
}

#[test]
fn a_submodule_that_is_not_checked_out_is_a_gap() {
    let mut home = home(&RECORDS);
    home.set("PATH", &std::env::var("PATH").unwrap());
    project(&home, "repo/library", &["parse@1.0.0"]);
    commit_in(&home, "repo/library");
    put(&home.path("repo"), ".gitmodules", "[submodule \"library\"]\npath = library\n");
    project(&home, "repo", &["clean@1.0.0"]);
    commit(&home);

    home.ok(&["sbom", "generate", "git:repo", "-o", "cyclonedx-json=repo.cdx.json"]);
    fs::remove_dir_all(home.path("repo/library")).unwrap();
    fs::create_dir(home.path("repo/library")).unwrap();
    fs::create_dir(home.path("repo/empty")).unwrap();

    for target in ["git:repo", "repo.cdx.json", "dir:repo"] {
        let run = gate(&home, target, &[]);
        assert_eq!(run.code, 1, "{target}: {run:?}");
        assert!(run.stdout.contains("submodule is not checked out"), "{target}: {run:?}");
    }
    assert_eq!(gate(&home, "dir:repo", &["--baseline", "HEAD"]).code, 1);
    assert_eq!(gate(&home, "dir:repo", &["--exclude", "./library"]).code, 0);
}

#[test]
#[cfg(unix)]
fn a_list_that_links_out_of_the_target_is_a_gap() {
    let home = home(&[]);
    put(&home.path("repo"), "common/requirements.txt", "left==1.0\n");
    put(&home.path("repo"), "app/main.py", "");
    std::os::unix::fs::symlink(
        "../common/requirements.txt",
        home.path("repo/app/requirements.txt"),
    )
    .unwrap();

    let run = gate(&home, "dir:repo/app", &[]);
    assert!(run.code == 1 && run.stdout.contains("(link_target_missing)"), "{run:?}");
    assert_eq!(gate(&home, "dir:repo", &[]).code, 0);
}

#[test]
fn a_policy_stops_only_new_findings_and_those_that_leave_an_excluded_path() {
    let home = home(&RECORDS);
    project(&home, "old/tools", &["parse@1.0.0"]);
    project(&home, "new/api", &["parse@1.0.0"]);

    for (parameters, code) in
        [(json!([]), 0), (json!([{"name": "package_path_exclude", "value": "^/tools/"}]), 2)]
    {
        let mut params = vec![
            json!({"name": "package_type", "value": "all"}),
            json!({"name": "severity_comparison", "value": ">="}),
        ];
        params.extend(parameters.as_array().unwrap().clone());

        let rule = json!({"id": "r", "gate": "vulnerabilities", "trigger": "package", "action": "STOP", "params": params});
        let policy = json!({"id": "p", "name": "p", "version": "2",
            "rule_sets": [{"id": "s", "name": "s", "version": "2", "rules": [rule]}],
            "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
                "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["s"], "allowlist_ids": []}]});
        fs::write(home.path("policy.json"), policy.to_string()).unwrap();

        let scan = ["scan", "dir:new", "--policy", "policy.json", "--fail-on-policy"];
        assert_eq!(home.run(&scan).code, 2);
        assert_eq!(home.run(&[&scan[..], &["--baseline", "./old"]].concat()).code, code);
    }
}

#[test]
fn a_new_distribution_release_may_rename_a_package_but_not_raise_its_severity() {
    let home = Home::new();
    let release = |urgency| json!({"status": "open", "urgency": urgency, "repositories": {}});
    let tracker = json!({
        "same": {"CVE-2030-1": {"releases": {"bookworm": release("high"), "trixie": release("high")}}},
        "rises": {"CVE-2030-2": {"releases": {"bookworm": release("low"), "trixie": release("high")}}},
    });
    put(&home.path("mirror"), "security-tracker.debian.org/tracker/data/json", tracker.to_string());
    home.ok(&["db", "update", "--mirror", "mirror", "--offline"]);

    for (source, code) in [("same", 0), ("rises", 2)] {
        for (version, name) in [("12", "liba1"), ("13", "liba1t64")] {
            let status = format!(
                "Package: {name}\nStatus: install ok installed\nSource: {source}\nVersion: 1-1\n"
            );
            put(
                &home.path(version),
                "etc/os-release",
                format!("ID=debian\nVERSION_ID={version}\n"),
            );
            put(&home.path(version), "var/lib/dpkg/status", status);
        }
        home.ok(&["scan", "dir:12", "--severity", "high", "-o", "json=report.json"]);

        for baseline in ["./12", "report.json"] {
            let run = home.run(&["scan", "dir:13", "--fail-on", "high", "--baseline", baseline]);
            assert_eq!(run.code, code, "{source} {baseline}: {run:?}");
        }
    }
}

#[test]
fn deleting_a_stale_lock_file_is_a_new_gap() {
    let home = home(&RECORDS);
    project(&home, "old", &["parse@1.0.0"]);
    put(&home.path("old"), "package.json", UNLOCKED);
    put(&home.path("new"), "package.json", UNLOCKED);

    assert_eq!(gate(&home, "dir:old", &["--baseline", "./old"]).code, 0);
    assert_eq!(gate(&home, "dir:new", &["--baseline", "./old"]).code, 1);
}

#[test]
fn a_gate_on_secrets_does_not_call_missing_advisories_accepted() {
    let home = Home::with_database();
    project(&home, "app", &["parse@1.0.0"]);

    let run = home.ok(&["scan", "dir:app", "--fail-on-secrets"]);

    assert!(run.stdout.contains("advisory_data_missing"), "{run:?}");
    assert!(!run.stderr.contains("accepted"), "{run:?}");
}

#[test]
fn an_sbom_names_its_commit_only_while_the_dependencies_are_unchanged() {
    let home = home(&RECORDS);
    project(&home, "repo/web", &["parse@1.0.0"]);
    commit(&home);
    let head = git(&home, "repo", "rev-parse HEAD");

    let version = || {
        home.ok(&["sbom", "generate", "dir:repo/web", "-o", "spdx-json=sbom.json"]);
        let sbom = std::fs::read(home.path("sbom.json")).unwrap();
        serde_json::from_slice::<serde_json::Value>(&sbom).unwrap()["packages"][0]["versionInfo"]
            .take()
    };
    assert_eq!(version(), head);

    project(&home, "repo/web", &["parse@1.0.1"]);
    assert_eq!(version(), format!("{head}-dirty"));
}

#[test]
fn a_second_workspace_member_with_the_same_package_adds_a_finding() {
    let home = home(&RECORDS);
    let write = |api_needs: serde_json::Value| {
        let root = json!({"name": "shop", "workspaces": ["api", "batch"]});
        let api = json!({"name": "api", "dependencies": api_needs});
        let batch = json!({"name": "batch", "dependencies": {"parse": "^1"}});
        let lock = json!({"lockfileVersion": 3, "packages": {"": root, "api": api, "batch": batch,
            "node_modules/api": {"resolved": "api", "link": true},
            "node_modules/batch": {"resolved": "batch", "link": true},
            "node_modules/parse": {"version": "1.0.0"}}});

        for (path, document) in [
            ("package.json", root),
            ("api/package.json", api),
            ("batch/package.json", batch),
            ("package-lock.json", lock),
        ] {
            put(&home.path("repo"), path, document.to_string());
        }
    };
    write(json!({}));
    commit(&home);
    assert_eq!(gate(&home, "dir:repo", &["--baseline", "HEAD"]).code, 0);

    write(json!({"parse": "^1"}));
    let run = gate(&home, "dir:repo", &["--baseline", "HEAD"]);
    assert_eq!(run.code, 2, "{run:?}");
}

#[test]
fn a_development_package_that_starts_to_ship_is_new_also_with_dev() {
    let home = home(&RECORDS);
    let write = |is_development: bool| {
        let packages = json!({"node_modules/parse": {"version": "1.0.0", "dev": is_development}});
        put(
            &home.path("repo"),
            "package-lock.json",
            json!({"lockfileVersion": 3, "packages": packages}).to_string(),
        );
    };
    write(true);
    commit(&home);
    home.ok(&["scan", "dir:repo", "--dev", "-o", "json=report.json"]);

    for (is_development, code) in [(true, 0), (false, 2)] {
        write(is_development);
        for baseline in ["HEAD", "report.json"] {
            let run = gate(&home, "dir:repo", &["--dev", "--baseline", baseline]);
            assert_eq!(run.code, code, "{baseline}: {run:?}");
        }
    }
}
