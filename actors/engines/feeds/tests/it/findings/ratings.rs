//! An unrated finding takes its severity from the first source that rates its CVE.

use super::{CRITICAL, CVE, Document, MEDIUM, dataset, deb, encode, findings, nvd};
use super::{osv_archive, osv_record, package};
use crate::support::{advisories, distro};
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::package::PackageKind;
use kedge_feeds::source::ALPINE_RATINGS;
use serde_json::{Value, json};

fn secdb() -> Document {
    let packages = json!([{"pkg": {"name": "widget", "secfixes": {"1.0-r1": [CVE]}}}]);
    ("alpine", "v3.22/main.json", encode(&json!({"distroversion": "v3.22", "packages": packages})))
}

fn alpine_record(vector: &str) -> Value {
    let mut record = osv_record("ALPINE-CVE-2030-0001", "Alpine:v3.22", "widget", "2.0-r0");
    record["upstream"] = json!([CVE]);
    record["severity"] = json!([{"type": "CVSS_V3", "score": vector}]);
    record
}

fn alpine_ratings(vector: &str) -> Document {
    ("osv", ALPINE_RATINGS, osv_archive(&[alpine_record(vector)]))
}

fn pypi(severity: &str) -> Document {
    let mut record = osv_record("GHSA-2222-3333-4444", "PyPI", "gadget", "1.0.1");
    record["aliases"] = json!([CVE]);
    record["database_specific"] = json!({"severity": severity});
    ("osv", "PyPI/all.zip", osv_archive(&[record]))
}

fn on_alpine(documents: &[Document]) -> Vec<String> {
    findings(&dataset(documents), "alpine:3.22.0", package(PackageKind::Apk, "widget", "1.0-r0"))
}

#[test]
fn alpine_ratings_come_before_nvd_and_ecosystems() {
    let expected = ["CVE-2030-0001 medium 1.0-r1"];

    assert_eq!(on_alpine(&[alpine_ratings(MEDIUM), secdb()]), expected);
    assert_eq!(
        on_alpine(&[alpine_ratings(MEDIUM), pypi("HIGH"), secdb(), nvd(CRITICAL)]),
        expected
    );
}

#[test]
fn nvd_comes_before_ecosystems() {
    assert_eq!(on_alpine(&[pypi("HIGH"), secdb(), nvd(MEDIUM)]), ["CVE-2030-0001 medium 1.0-r1"]);
    assert_eq!(on_alpine(&[pypi("HIGH"), secdb()]), ["CVE-2030-0001 high 1.0-r1"]);
}

#[test]
fn alpine_ratings_do_not_rate_other_distributions() {
    let tracker = json!({"widget": {CVE: {"releases": {"trixie": {"status": "open"}}}}});
    let data =
        dataset(&[alpine_ratings(MEDIUM), ("debian", "tracker/data/json", encode(&tracker))]);

    let expected = ["CVE-2030-0001 unknown NotFixed"];
    assert_eq!(findings(&data, "debian:13", deb("widget", "1.0-1")), expected);
}

#[test]
fn alpine_ratings_do_not_cover_a_release() {
    let data = dataset(&[alpine_ratings(MEDIUM)]);

    assert_eq!(data.coverage(&distro("alpine", "3.22")), None);
}

#[test]
fn withdrawn_and_unrated_alpine_records_are_left_out() {
    let mut withdrawn = alpine_record(MEDIUM);
    withdrawn["withdrawn"] = json!("2030-06-01T00:00:00Z");
    let unrated = osv_record("ALPINE-CVE-2030-0002", "Alpine:v3.22", "widget", "1.0-r1");

    let (records, report) = advisories("osv", ALPINE_RATINGS, &osv_archive(&[withdrawn, unrated]));
    assert_eq!(records, []);
    assert_eq!(report.skipped, 0);
}
