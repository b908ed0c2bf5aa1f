//! Debian's urgency belongs to one package in one release, and its support ends with the free LTS.

use super::{CLEAN, CRITICAL, CVE, dataset, deb, encode, findings, gaps, nvd, scan};
use kedge_artifact::advisory::AdvisorySource;
use kedge_feeds::dataset::Dataset;
use serde_json::{Value, json};

fn state(fixed: &str, urgency: &str) -> Value {
    json!({"status": "resolved", "fixed_version": fixed, "urgency": urgency})
}

fn tracker(packages: &Value) -> Dataset {
    dataset(&[("debian", "tracker/data/json", encode(packages)), nvd(CRITICAL)])
}

#[test]
fn an_unaffected_release_does_not_rate_other_releases() {
    let data = tracker(&json!({"widget": {CVE: {"releases": {
        "bullseye": state("1.0-2", "low"),
        "bookworm": state("0", "unimportant"),
        "trixie": state("1.0-2", "not yet assigned"),
    }}}}));
    let widget = |release| findings(&data, release, deb("widget", "1.0-1"));

    assert_eq!(widget("debian:11"), ["CVE-2030-0001 low 1.0-2"]);
    assert_eq!(widget("debian:12"), CLEAN);
    assert_eq!(widget("debian:13"), ["CVE-2030-0001 critical 1.0-2"]);
}

#[test]
fn an_urgency_does_not_rate_other_packages() {
    let data = tracker(&json!({
        "gadget": {CVE: {"releases": {"trixie": state("1.0-2", "unimportant")}}},
        "widget": {CVE: {"releases": {"trixie": state("1.0-2", "not yet assigned")}}},
    }));
    let trixie = |name| findings(&data, "debian:13", deb(name, "1.0-1"));

    assert_eq!(trixie("gadget"), ["CVE-2030-0001 negligible 1.0-2"]);
    assert_eq!(trixie("widget"), ["CVE-2030-0001 critical 1.0-2"]);
}

#[test]
fn an_unknown_status_does_not_hide_the_issue() {
    let mut packages = json!({"widget": {CVE: {"releases": {
        "bookworm": {"status": "needed", "urgency": "high"},
        "trixie": {"status": "released", "fixed_version": "1.0-2", "urgency": "high"},
    }}}});
    for name in ["curl", "git", "sudo", "zlib"] {
        packages[name] = json!({CVE: {"releases": {"trixie": state("1.0-2", "low")}}});
    }
    let data = tracker(&packages);
    let widget = |release| findings(&data, release, deb("widget", "1.0-1"));

    assert_eq!(widget("debian:12"), ["CVE-2030-0001 high Unknown"]);
    assert_eq!(widget("debian:13"), ["CVE-2030-0001 high 1.0-2"]);
}

#[test]
fn a_release_that_the_tracker_has_dropped_is_a_gap() {
    let list = "[13 Mar 2030] DSA-9001-1 widget - security update\n\t{CVE-2030-0001}\n\
                \t[bullseye] - widget 1.0-2\n\t[trixie] - widget 1.0-2\n";
    let current = json!({"widget": {CVE: {"releases": {"trixie": state("1.0-2", "low")}}}});
    let data = dataset(&[
        ("debian", "tracker/data/json", encode(&current)),
        ("debian-advisories", "DSA/list", list.into()),
    ]);
    let widget = |release| scan(&data, release, deb("widget", "1.0-2"));

    assert_eq!(gaps(&widget("debian:11")), ["distro_end_of_life"]);
    assert_eq!(gaps(&widget("debian:13")), CLEAN);
}

#[test]
fn the_end_of_the_free_lts_is_found_in_either_column() {
    for (eol, eoes) in [("2024-08-14", "2026-08-31"), ("2026-08-31", "2031-06-30")] {
        let release =
            json!({"name": "11", "releaseDate": "2021-08-14", "eolFrom": eol, "eoesFrom": eoes});
        let document = json!({"result": [{"name": "debian", "releases": [release]}]});
        let data = dataset(&[("eol", "api/v1/products/full", encode(&document))]);

        assert_eq!(
            data.end_of_life("debian", "11").unwrap().life_ends,
            Some("2026-08-31".parse().unwrap())
        );
    }
}
