//! Local scans: malware, VEX products and ignore files.

use crate::fixtures;
use crate::run::Home;
use serde_json::{Value, json};
use std::fs;

/// A home whose data has a record for each `(ecosystem, package, ID)`, affecting all versions.
pub(crate) fn home(records: &[(&str, &str, &str)]) -> Home {
    let home = Home::new();
    let mirror = home.path("mirror");
    fixtures::mirror(&mirror);
    for (ecosystem, name, id) in records {
        let record = json!({"id": id, "modified": "2030-01-02T00:00:00Z", "affected": [{
            "package": {"ecosystem": ecosystem, "name": name},
            "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}]}]}]});
        let directory = mirror.join("osv-vulnerabilities.storage.googleapis.com").join(ecosystem);
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join(format!("{id}.json")), record.to_string()).unwrap();
    }
    home.ok(&["db", "update", "--mirror", "mirror", "--offline", "--disable", "nvd"]);
    home
}

fn write(home: &Home, name: &str, document: &Value) {
    fs::write(home.path(name), document.to_string()).unwrap();
}

fn findings(home: &Home, arguments: &[&str]) -> usize {
    let run = home.ok(&[&["scan", "-o", "json"], arguments].concat());
    run.json()["findings"].as_array().unwrap().len()
}

#[test]
fn malware_in_a_development_package_fails_every_gate() {
    let home = home(&[("npm", "tint", "MAL-2030-1"), ("npm", "shop", "MAL-2030-2")]);
    let lock = json!({"lockfileVersion": 3, "packages": {
        "": {"name": "shop", "version": "1.0.0"},
        "node_modules/tint": {"version": "1.0.0", "dev": true}}});
    write(&home, "package-lock.json", &lock);
    assert_eq!(findings(&home, &["package-lock.json"]), 1, "the project itself is not malware");
    for flags in [
        &["--fail-on", "critical", "--only-fixed"][..],
        &["--fail-on", "critical", "--ignore-states", "not-fixed,unknown"],
        &["--fail-on-policy"],
    ] {
        let run = home.run(&[&["scan", "package-lock.json"], flags].concat());
        assert!(run.code == 2 && run.stdout.contains("MAL-2030-1"), "{run:?}");
    }
}

#[test]
fn vex_names_an_archive_by_its_tag() {
    let home = home(&[]);
    fixtures::docker_archive(&home.path("app.tar"));
    for (product, count) in [("pkg:docker/library/app@1", 2), ("pkg:docker/library/app@2", 3)] {
        let vex = json!({"@context": "https://openvex.dev/ns/v0.2.0", "statements": [{
            "vulnerability": "CVE-2030-0001", "status": "fixed", "products": [{"@id": product}]}]});
        write(&home, "vex.json", &vex);
        assert_eq!(findings(&home, &["app.tar", "--vex", "vex.json"]), count, "{product}");
    }
}

#[test]
fn vex_links_to_the_components_of_the_scanned_sbom() {
    const SERIAL: &str = "3e671687-395b-41f5-a30f-a58921a69b79";
    let home = home(&[("npm", "left", "CVE-2030-7")]);
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1,
        "serialNumber": format!("urn:uuid:{SERIAL}"),
        "metadata": {"component": {"bom-ref": "root", "name": "shop", "purl": "pkg:npm/shop@1.0.0"}},
        "components": [
            {"bom-ref": "a", "name": "left", "purl": "pkg:npm/left@1.0.0"},
            {"bom-ref": "b", "name": "left", "purl": "pkg:npm/left@2.0.0"}]});
    write(&home, "bom.json", &sbom);
    for (reference, count) in [("a", 1), ("root", 0)] {
        let vex = json!({"bomFormat": "CycloneDX", "vulnerabilities": [{
            "id": "CVE-2030-7", "analysis": {"state": "not_affected"},
            "affects": [{"ref": format!("urn:cdx:{SERIAL}/1#{reference}")}]}]});
        write(&home, "vex.json", &vex);
        assert_eq!(findings(&home, &["bom.json", "--vex", "vex.json"]), count, "{reference}");
    }
}

#[test]
fn ignore_files_understand_names_and_lists_and_report_unused_entries() {
    let home =
        home(&[("PyPI", "jinja2", "CVE-2030-11"), ("Maven", "org.acme:log-core", "CVE-2030-12")]);
    let purls = [
        "pkg:pypi/jinja2@2.0",
        "pkg:maven/org.acme/log-core@2.0",
        "pkg:deb/debian/libssl3@3.0.11-1?distro=debian-12&upstream=openssl",
    ];
    let components = purls.map(|purl| json!({"name": "x", "purl": purl}));
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": components});
    write(&home, "bom.json", &sbom);
    for (line, ignored, warning) in [
        ("CVE-2030-11 Jinja2", 1, ""),
        ("CVE-2030-11 Jinja2@2.0", 1, ""),
        ("CVE-2030-11 pkg:pypi/jinja2", 1, ""),
        ("CVE-2030-12 log-core", 1, ""),
        ("CVE-2030-0002 openssl", 1, ""),
        ("CVE-2030-11,CVE-2030-12", 2, ""),
        ("CVE-2030-11 CVE-2030-12", 2, ""),
        ("CVE-2030-11, CVE-2030-12 log-core, jinja2 until=2999-01-01", 2, ""),
        ("CVE-2030-11 jinja2@2.1", 0, "is reported for jinja2 2.0, not for jinja2@2.1"),
        ("CVE-2030-12 log", 0, "is reported for org.acme:log-core 2.0, not for log"),
        ("CVE-2030-11,CVE-2030-99", 1, "match no finding: CVE-2030-99 (line 1)"),
    ] {
        fs::write(home.path(".kedgeignore"), line).unwrap();
        let run = home.ok(&["scan", "bom.json", "-o", "json"]);
        assert_eq!(run.json()["findings"].as_array().unwrap().len(), 3 - ignored, "{line}");
        assert_eq!(run.stderr.contains("unused"), !warning.is_empty(), "{line}: {run:?}");
        assert!(run.stderr.contains(warning), "{line}: {run:?}");
    }
    fs::write(home.path(".kedgeignore"), "CVE-2030-11 jinja2, CVE-2030-12 log-core").unwrap();
    let run = home.run(&["scan", "bom.json"]);
    assert!(run.code == 1 && run.stderr.contains("a line of its own"), "{run:?}");
}
