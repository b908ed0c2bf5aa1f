//! `kedgectl fix`, for a Maven project whose repository is a stub. `benchmarks/projects.py` runs the package managers.

use crate::fixtures::{self, put};
use crate::run::{Home, Run};
use crate::stub::Stub;
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;

const POM: &str = "<project>\r\n\t<groupId>acme</groupId><artifactId>shop</artifactId><version>1</version>\r\n\
    \t<properties><json.version>1.0</json.version></properties> <!-- why -->\r\n\
    \t<dependencies>\r\n\
    \t\t<dependency><groupId>acme</groupId><artifactId>json</artifactId><version>${json.version}</version></dependency>\r\n\
    \t</dependencies>\r\n</project>\r\n";

/// Each record has an ecosystem, a package and its fixed version.
fn home(records: &[(&str, &str, &str)]) -> Home {
    let home = Home::new();
    let mirror = home.path("mirror");
    fixtures::mirror(&mirror);

    for (number, (ecosystem, name, fixed)) in records.iter().enumerate() {
        let id = format!("CVE-2030-{number}");
        let record = json!({"id": id, "modified": "2030-01-02T00:00:00Z", "affected": [{
            "package": {"ecosystem": ecosystem, "name": name},
            "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": fixed}]}]}]});
        put(
            &mirror,
            &format!("osv-vulnerabilities.storage.googleapis.com/{ecosystem}/{id}.json"),
            record.to_string(),
        );
    }

    home.ok(&["db", "update", "--mirror", "mirror", "--offline"]);
    put(&home.path("app"), "pom.xml", POM);
    home
}

/// Version 1.2 of the library needs `zip`.
fn fix(home: &Home, flags: &[&str]) -> Run {
    let pom = |artifact: &str, version: &str, body: &str| {
        format!(
            "<project><groupId>acme</groupId><artifactId>{artifact}</artifactId><version>{version}</version>{body}</project>"
        )
    };
    let zip = "<dependencies><dependency><groupId>acme</groupId><artifactId>zip</artifactId><version>1.0</version></dependency></dependencies>";
    let repository = Stub::new(vec![
        ("GET /acme/json/1.0/", 200, pom("json", "1.0", "")),
        ("GET /acme/json/1.1/", 200, pom("json", "1.1", "")),
        ("GET /acme/json/1.2/", 200, pom("json", "1.2", zip)),
        ("GET /acme/json/2.0/", 200, pom("json", "2.0", "")),
        ("GET /acme/zip/1.0/", 200, pom("zip", "1.0", "")),
    ]);

    let fetch = format!("--fetch-poms={}", repository.url);
    home.run(&[&["fix", "app", "--fail-on", "unknown", &fetch], flags].concat())
}

fn written(home: &Home) -> String {
    fs::read_to_string(home.path("app/pom.xml")).unwrap()
}

#[test]
fn only_apply_writes_the_change_and_it_keeps_the_formatting() {
    let home = home(&[("Maven", "acme:json", "1.1")]);

    let run = fix(&home, &["--summary", "fix.md"]);
    assert!(run.code == 0 && run.stdout.contains("+\t<properties><json.version>1.1<"), "{run:?}");
    assert!(fs::read_to_string(home.path("fix.md")).unwrap().contains("CVE-2030-0"));
    assert_eq!(written(&home), POM);

    assert_eq!(fix(&home, &["--apply"]).code, 0);
    assert_eq!(written(&home), POM.replace(">1.0<", ">1.1<"));
}

#[test]
fn a_major_upgrade_needs_consent() {
    let home = home(&[("Maven", "acme:json", "2.0")]);

    let run = fix(&home, &["--apply"]);
    assert!(run.code == 2 && run.stdout.contains("add --allow-major"), "{run:?}");
    assert_eq!(written(&home), POM);

    assert_eq!(fix(&home, &["--apply", "--allow-major"]).code, 0);
    assert_eq!(written(&home), POM.replace(">1.0<", ">2.0<"));
}

#[test]
fn a_change_that_adds_a_blocker_or_a_gap_is_dropped() {
    for (fixed, reason) in [("1.2", "it would add CVE-2030-1"), ("1.3", "cannot be checked")] {
        let home = home(&[("Maven", "acme:json", fixed), ("Maven", "acme:zip", "9")]);

        let run = fix(&home, &["--apply"]);
        assert!(run.code == 2 && run.stdout.contains(reason), "{run:?}");
        assert_eq!(written(&home), POM);
    }
}

#[test]
fn a_missing_package_manager_is_named_and_nothing_changes() {
    let mut home = home(&[("npm", "parse", "1.1.0")]);
    let manifest = json!({"dependencies": {"parse": "1.0.0"}});
    let lock = json!({"lockfileVersion": 3, "packages": {"": manifest, "node_modules/parse": {"version": "1.0.0"}}});
    put(&home.path("web"), "package.json", manifest.to_string());
    put(&home.path("web"), "package-lock.json", lock.to_string());
    home.set("PATH", "/nonexistent");

    let run = home.run(&["fix", "web", "--apply"]);
    assert!(run.code == 1 && run.stdout.contains("npm is not installed"), "{run:?}");
    assert_eq!(fs::read_to_string(home.path("web/package.json")).unwrap(), manifest.to_string());
}

#[test]
fn a_shrinkwrap_file_that_npm_ignores_must_be_renamed() {
    let mut home = home(&[("npm", "parse", "1.1.0")]);
    let manifest = json!({"dependencies": {"parse": "^1.0.0"}});
    let lock = json!({"lockfileVersion": 3, "packages": {"": manifest, "node_modules/parse": {"version": "1.0.0"}}});
    put(&home.path("web"), "package.json", manifest.to_string());
    put(&home.path("web"), "npm-shrinkwrap.json", lock.to_string());

    let tools = home.path("tools");
    put(&tools, "npm", "#!/bin/sh\necho 12.0.0\n");
    fs::set_permissions(tools.join("npm"), fs::Permissions::from_mode(0o755)).unwrap();
    home.set("PATH", tools.to_str().unwrap());

    let run = home.run(&["fix", "web"]);

    let words: Vec<&str> = run.stdout.split_whitespace().collect();
    assert!(words.join(" ").contains("rename it to package-lock.json"), "{run:?}");
}

#[test]
fn a_name_that_looks_like_an_option_reaches_no_tool() {
    let mut home = home(&[("npm", "-g", "1.1.0")]);
    let lock = json!({"lockfileVersion": 3, "packages": {"node_modules/-g": {"version": "1.0.0"}}});
    put(&home.path("web"), "package-lock.json", lock.to_string());
    home.set("PATH", "/nonexistent");

    let run = home.run(&["fix", "web", "--fail-on", "unknown"]);
    assert!(run.code == 2 && run.stdout.contains("Not fixed"), "{run:?}");
    assert!(!run.stdout.contains("npm is not installed"), "{run:?}");
}
