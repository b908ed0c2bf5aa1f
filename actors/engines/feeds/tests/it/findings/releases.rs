//! New releases, and releases that a package URL names by their codename.

use super::amazon::{AL2023, repository};
use super::{CVE, dataset, deb, encode, findings, gaps, rpm, scan, ubuntu};
use serde_json::json;

#[test]
fn an_ubuntu_codename_selects_its_release() {
    for (codename, release) in [("noble", "24.04:LTS"), ("questing", "25.10"), ("tidy", "27.04")] {
        let data = dataset(&[ubuntu::archive(&ubuntu::record(release))]);

        let widget = findings(&data, &format!("ubuntu:{codename}"), deb("widget", "1.0-1"));
        assert_eq!(widget, ["CVE-2030-0001 high 1.0-2"], "{codename}");
    }
}

#[test]
fn a_debian_codename_selects_its_release() {
    for codename in ["bookworm", "newer"] {
        let state = json!({"status": "open", "urgency": "low"});
        let tracker = json!({"widget": {CVE: {"releases": {codename: state}}}});
        let data = dataset(&[("debian", "tracker/data/json", encode(&tracker))]);

        let widget = findings(&data, &format!("debian:{codename}"), deb("widget", "1.0-1"));
        assert_eq!(widget, ["CVE-2030-0001 low NotFixed"], "{codename}");
    }
}

#[test]
fn a_codename_without_data_is_a_gap() {
    let data = dataset(&[ubuntu::archive(&ubuntu::record("24.04:LTS"))]);
    let widget = |release| scan(&data, release, deb("widget", "1.0-1"));

    assert_eq!(gaps(&widget("ubuntu:nobel")), ["advisory_data_missing"]);
    assert_eq!(gaps(&widget("debian:noble")), ["advisory_data_missing"]);
    assert_eq!(gaps(&widget("ubuntu:vivid")), ["distro_unknown"]);
}

#[test]
fn amazon_linux_2027_has_its_own_repository() {
    let path = "al2027/core/mirrors/latest/x86_64/mirror.list";
    let data = dataset(&[repository(path, &["widget"], "1.0")]);

    let widget = findings(&data, "amzn:2027.0.20260803", rpm("widget", "1.0-1", ""));
    assert_eq!(widget, ["ALAS-2030-1 high 0:1.0-2"]);
}

#[test]
fn an_unknown_release_of_amazon_linux_is_a_gap() {
    let data = dataset(&[repository(AL2023, &["widget"], "1.0")]);

    let matches = scan(&data, "amzn:2031", rpm("widget", "2.0-1", ""));
    assert_eq!(gaps(&matches), ["advisory_data_missing"]);
}
