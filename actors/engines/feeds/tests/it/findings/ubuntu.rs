//! Ubuntu's archives, and its file for a single release.

use super::{CLEAN, CRITICAL, CVE, Document, dataset, deb, encode, findings, lines, osv_record};
use super::{scan, scan_with};
use crate::support::{OSV, VEX, advisories, read, tar, xz};
use kedge_artifact::advisory::VulnerabilityStatus;
use kedge_feeds::dataset::Dataset;
use kedge_matcher::MatchOptions;
use serde_json::{Value, json};

const NOBLE: &str = "oval/com.ubuntu.noble.pkg.json.xz";

/// Returns an OSV record in which `widget` is fixed in 1.0-2.
pub(super) fn record(release: &str) -> Value {
    let mut record =
        osv_record("UBUNTU-CVE-2030-0001", &format!("Ubuntu:{release}"), "widget", "1.0-2");
    record["upstream"] = json!([CVE]);
    record["severity"] =
        json!([{"type": "CVSS_V3", "score": CRITICAL}, {"type": "Ubuntu", "score": "high"}]);
    record
}

pub(super) fn archive(record: &Value) -> Document {
    ("ubuntu", OSV, tar(&[("osv/cve/2030/UBUNTU-CVE-2030-0001.json", &encode(record))]))
}

#[test]
fn statements_apply_to_a_release_with_a_new_or_prefixed_codename() {
    for (release, codename) in [("26.10", "stonking"), ("27.04", "tidy"), ("22.04", "ubuntu/jammy")]
    {
        let product = format!("pkg:deb/ubuntu/widget@1.0-1?arch=source&distro={codename}");
        let statements = encode(&json!({"statements": [{
            "vulnerability": {"name": CVE},
            "products": [{"@id": product}],
            "status": "not_affected",
            "justification": "vulnerable_code_not_present",
        }]}));
        let vex = ("ubuntu", VEX, tar(&[("vex/cve/2030/CVE-2030-0001.json", &statements)]));
        let data = dataset(&[archive(&record(release)), vex]);

        let matches = scan(&data, &format!("ubuntu:{release}"), deb("widget", "1.0-1"));
        assert_eq!(lines(&matches), CLEAN, "{codename}");
        assert_eq!(matches.suppressed[0].rule, "not_affected", "{codename}");
    }
}

#[test]
fn a_priority_rates_only_its_package_in_its_release() {
    let entry = |release: &str, name: &str| {
        osv_record("", &format!("Ubuntu:{release}:LTS"), name, "1.0-2")["affected"][0].take()
    };
    let mut rated = entry("24.04", "widget");
    rated["ecosystem_specific"] = json!({"ubuntu_priority": "low"});

    let mut record = record("24.04:LTS");
    record["affected"] = json!([rated, entry("24.04", "gadget"), entry("22.04", "widget")]);
    let data = dataset(&[archive(&record)]);
    let old = |release, name| findings(&data, release, deb(name, "1.0-1"));

    assert_eq!(old("ubuntu:24.04", "widget"), ["CVE-2030-0001 low 1.0-2"]);
    assert_eq!(old("ubuntu:24.04", "gadget"), ["CVE-2030-0001 high 1.0-2"]);
    assert_eq!(old("ubuntu:22.04", "widget"), ["CVE-2030-0001 high 1.0-2"]);
}

/// Returns the file of one release, with one status of `widget`.
fn release_file(status: &str, fixed: Option<&str>) -> Value {
    let build = |pocket: &str| json!({"binary_packages": {}, "pocket": pocket});
    json!({
        "format": "1",
        "published_at": "2030-06-01T03:58:41",
        "release": "noble",
        "packages": {"widget": {
            "source_versions": {
                "1.0-1": build("release"),
                "1.0-2": build("security"),
                "1.0-3": build("esm-apps"),
            },
            "ubuntu_security_notices": {
                "USN-9001-1": {"source_fixed_version": "1.0-2"},
                "USN-9001-2": {"source_fixed_version": "1.0-2"},
            },
            "ubuntu_security_notices_regressions": {},
            "cves": {CVE: {"source_fixed_version": fixed, "status": status}},
        }},
        "security_issues": {
            "cves": {CVE: {
                "description": "Widget writes past the end of a buffer.",
                "published_at": "2030-05-06T12:15:00",
                "notes": [],
                "mitigation": "",
                "cvss_severity": "critical",
                "cvss_score": 9.8,
                "ubuntu_priority": "medium",
            }},
            "usns": {
                "USN-9001-1": {"description": "", "published_at": "2030-05-09T16:43:06"},
                "USN-9001-2": {"description": "", "published_at": "2030-05-20T10:00:00"},
            },
        },
    })
}

fn noble(status: &str, fixed: Option<&str>) -> Dataset {
    dataset(&[("ubuntu", NOBLE, xz(&encode(&release_file(status, fixed))))])
}

fn widget(data: &Dataset, version: &str) -> Vec<String> {
    findings(data, "ubuntu:24.04", deb("widget", version))
}

#[test]
fn a_release_file_gives_the_priority_and_the_fix() {
    let data = noble("fixed", Some("1.0-2"));

    assert_eq!(widget(&data, "1.0-1"), ["CVE-2030-0001 medium 1.0-2"]);
    assert_eq!(widget(&data, "1.0-2"), CLEAN);
}

#[test]
fn a_release_file_gives_the_earliest_notice_of_a_fix() {
    let matches = scan(&noble("fixed", Some("1.0-2")), "ubuntu:24.04", deb("widget", "1.0-1"));

    let fix = &matches.findings[0].fix;
    assert_eq!(fix.advisory, "USN-9001-1");
    assert_eq!(fix.available, Some("2030-05-09T16:43:06Z".parse().unwrap()));
}

#[test]
fn a_release_file_reports_open_statuses_without_a_fix() {
    for status in ["vulnerable", "unknown", "fixed"] {
        let data = noble(status, None);
        assert_eq!(widget(&data, "1.0-2"), ["CVE-2030-0001 medium NotFixed"], "{status}");
    }
}

#[test]
fn a_release_file_does_not_report_a_package_that_is_not_vulnerable() {
    assert_eq!(widget(&noble("not-vulnerable", None), "1.0-1"), CLEAN);
}

#[test]
fn a_release_file_offers_a_pro_fix_only_to_subscribers() {
    let data = noble("fixed", Some("1.0-3"));
    assert_eq!(widget(&data, "1.0-2"), ["CVE-2030-0001 medium WontFix"]);
    assert_eq!(widget(&data, "1.0-3"), CLEAN);

    let options = MatchOptions { extended_support: Some(true), ..MatchOptions::default() };
    let subscribed = scan_with(&data, "ubuntu:24.04", deb("widget", "1.0-2"), &options);
    assert_eq!(lines(&subscribed), ["CVE-2030-0001 medium 1.0-3"]);
}

#[test]
fn a_release_file_does_not_offer_an_unpublished_fix() {
    let data = noble("fixed", Some("1.0-4"));

    assert_eq!(widget(&data, "1.0-2"), ["CVE-2030-0001 medium NotFixed"]);
    assert_eq!(widget(&data, "1.0-4"), CLEAN);
}

#[test]
fn a_release_file_has_no_rows_for_a_rejected_cve() {
    let mut file = release_file("vulnerable", None);
    file["security_issues"]["cves"][CVE]["description"] = json!("Rejected reason: a duplicate.");

    let (records, _) = advisories("ubuntu", NOBLE, &xz(&encode(&file)));
    assert_eq!(records[0].vulnerability.status, VulnerabilityStatus::Rejected);
    assert_eq!(records[0].affected, []);
}

#[test]
fn an_unusable_release_file_is_an_error() {
    let error = |name, bytes: &[u8]| read("ubuntu", name, &xz(bytes)).unwrap_err().to_string();
    let file = encode(&release_file("vulnerable", None));

    let other_release = error("oval/com.ubuntu.jammy.pkg.json.xz", &file);
    assert!(other_release.contains("expected Ubuntu 22.04, found 'noble'"), "{other_release}");

    let truncated = error(NOBLE, &file[..file.len() / 2]);
    assert!(truncated.contains("not the expected JSON"), "{truncated}");

    let new_status = error(NOBLE, &encode(&release_file("deferred", None)));
    assert!(new_status.contains("unknown status 'deferred'"), "{new_status}");
}
