//! Go modules are matched against vuln.go.dev and against osv.dev's other records.

use super::{CLEAN, dataset, findings, osv_archive, osv_record, package};
use kedge_artifact::package::PackageKind;
use kedge_feeds::dataset::Dataset;
use kedge_feeds::source::GO_ADVISORIES;
use serde_json::{Value, json};

const MODULE: &str = "example.com/widget";
const GHSA: &str = "GHSA-2222-3333-4444";

fn databases(go: Value, osv: &[Value]) -> Dataset {
    let go = ("govulndb", "vulndb.zip", osv_archive(&[go]));
    dataset(&[("osv", GO_ADVISORIES, osv_archive(osv)), go])
}

fn github() -> Value {
    let mut record = osv_record(GHSA, "Go", MODULE, "1.0.1");
    record["database_specific"] = json!({"severity": "CRITICAL"});
    record
}

fn unrelated() -> Value {
    osv_record("GO-2030-0002", "Go", "example.com/gadget", "1.0.1")
}

fn module(data: &Dataset, version: &str) -> Vec<String> {
    findings(data, "", package(PackageKind::Go, MODULE, version))
}

#[test]
fn a_report_takes_the_rating_of_its_github_alias() {
    let mut report = osv_record("GO-2030-0001", "Go", MODULE, "1.0.1");
    report["aliases"] = json!([GHSA]);
    let data = databases(report.clone(), &[report, github()]);

    assert_eq!(module(&data, "v1.0.0"), ["GO-2030-0001 critical 1.0.1"]);
}

#[test]
fn an_advisory_that_only_github_has_is_reported() {
    let data = databases(unrelated(), &[github()]);

    assert_eq!(module(&data, "v1.0.0"), ["GHSA-2222-3333-4444 critical 1.0.1"]);
}

#[test]
fn a_malicious_module_is_critical() {
    let mut malware = osv_record("MAL-2030-1", "Go", MODULE, "");
    malware["affected"][0]["ranges"][0]["events"] = json!([{"introduced": "0"}]);
    let data = databases(unrelated(), &[malware]);

    assert_eq!(module(&data, "v1.0.0"), ["MAL-2030-1 critical NotFixed"]);
}

#[test]
fn an_outdated_copy_of_a_report_at_osv_dev_is_ignored() {
    let report = |fixed| osv_record("GO-2030-0001", "Go", MODULE, fixed);
    let data = databases(report("1.0.1"), &[report("1.5.0"), github()]);

    assert_eq!(module(&data, "v1.2.0"), CLEAN);
}

/// Returns the affected ones among `versions`. The bounds alternate between introduced and fixed.
fn affected<'a>(modules: &[&str], releases: &[&str], versions: &[&'a str]) -> Vec<&'a str> {
    let ranges = |kind: &str, bounds: &[&str]| {
        let names = ["introduced", "fixed"].into_iter().cycle();
        let events: Vec<Value> = names.zip(bounds).map(|(name, it)| json!({name: it})).collect();
        json!([{"type": kind, "events": events}])
    };

    let mut report = osv_record("GO-2030-0001", "Go", MODULE, "");
    let entry = &mut report["affected"][0];
    entry["ranges"] = ranges("SEMVER", modules);
    entry["ecosystem_specific"] = json!({"custom_ranges": ranges("ECOSYSTEM", releases)});

    let data = dataset(&[("govulndb", "vulndb.zip", osv_archive(&[report]))]);
    versions.iter().copied().filter(|version| !module(&data, version).is_empty()).collect()
}

/// The shape of GO-2025-4099.
#[test]
fn release_ranges_count_beside_a_bounded_module_range() {
    let modules = ["0", "0.0.0-20300101000000-aaaaaaaaaaaa"];
    let commit = "v0.0.0-20290101000000-bbbbbbbbbbbb";
    let versions = [commit, "v3.9.0", "v4.6.0", "v4.6.3"];

    assert_eq!(affected(&modules, &["4.0.0", "4.6.3"], &versions), [commit, "v4.6.0"]);
}

/// The shape of GO-2024-2826: release 17.0.7 is the module version 0.17.7.
#[test]
fn a_release_range_from_zero_excludes_fixed_module_versions() {
    let modules = ["0", "0.17.7", "0.18.0", "0.18.5"];
    let releases = ["0", "17.0.7", "18.0.0", "18.0.5"];
    let versions =
        ["v0.17.6", "v0.17.7", "v0.18.4", "v0.18.5", "v17.0.6", "v17.0.7", "v18.0.4", "v18.0.5"];

    let expected = ["v0.17.6", "v0.18.4", "v17.0.6", "v18.0.4"];
    assert_eq!(affected(&modules, &releases, &versions), expected);
}

/// The shape of GO-2026-4964.
#[test]
fn a_release_range_without_an_end_keeps_the_module_fix() {
    let versions = ["v1.73.4", "v1.73.5", "v1.80.0"];

    assert_eq!(affected(&["0", "1.73.5"], &["1.45.0"], &versions), ["v1.73.4"]);
}

/// The shape of GO-2026-4449.
#[test]
fn a_release_fix_ends_an_open_module_range() {
    let versions = ["v0.11.18", "v0.11.19", "v0.13.3", "v0.13.4"];

    assert_eq!(affected(&["0.11.19"], &["0", "0.13.4"], &versions), ["v0.11.19", "v0.13.3"]);
}
