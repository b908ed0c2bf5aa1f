//! Chainguard's OSV v3 archive.

use super::{CVE, dataset, encode, findings, gaps, package, scan};
use crate::support::{advisories, gzip, read, tar};
use kedge_artifact::package::{Package, PackageKind, SourcePackage};
use kedge_feeds::dataset::Dataset;
use kedge_feeds::source::CHAINGUARD_ARCHIVE;
use serde_json::{Value, json};

const WOLFI: &str = "wolfi:20230201";
const ALIAS: &str = "GHSA-2222-3333-4444";

/// `state` is a fixed version, `0` for a false positive, or the status of an open advisory.
fn record(name: &str, architecture: &str, state: &str) -> Value {
    let mut events = vec![json!({"introduced": "0"})];
    let mut status = state;
    if state.starts_with(|c: char| c.is_ascii_digit()) {
        events.push(json!({"fixed": state}));
        status = if state == "0" { "false_positive_determination" } else { "fixed" };
    }

    let affected = ["Chainguard", "Wolfi"].map(|ecosystem| {
        let purl = format!("pkg:apk/{}/{name}?arch={architecture}", ecosystem.to_lowercase());
        json!({
            "package": {"ecosystem": ecosystem, "name": name, "purl": purl},
            "ranges": [{"type": "ECOSYSTEM", "events": events}],
            "ecosystem_specific": {"components": [{"latest_event_status": status}]},
        })
    });
    json!({"id": "CGA-2222-2222-2222", "upstream": [CVE, ALIAS], "affected": affected})
}

fn archive(records: &[Value]) -> Vec<u8> {
    let encoded: Vec<Vec<u8>> = records.iter().map(encode).collect();
    let mut members: Vec<(&str, &[u8])> = vec![("all.json", b"[]")];
    members.extend(encoded.iter().map(|bytes| ("CGA-2222-2222-2222.json", bytes.as_slice())));

    gzip(&tar(&members))
}

fn wolfi(records: &[Value]) -> Dataset {
    dataset(&[("wolfi", CHAINGUARD_ARCHIVE, archive(records))])
}

/// Returns version `1.0-r2` of a package whose origin is `widget`.
fn apk(name: &str, architecture: Option<&str>) -> Package {
    Package {
        architecture: architecture.map(str::to_owned),
        source: Some(SourcePackage { name: "widget".into(), version: None }),
        ..package(PackageKind::Apk, name, "1.0-r2")
    }
}

fn fixes(data: &Dataset, name: &str, architecture: Option<&str>) -> String {
    let lines = findings(data, WOLFI, apk(name, architecture));
    lines.iter().filter_map(|line| line.rsplit(' ').next()).collect()
}

#[test]
fn components_are_merged_in_any_order() {
    for (first, second, expected) in [
        ("1.0-r1", "1.0-r2", ""),
        ("1.0-r9", "1.0-r10", "1.0-r10"),
        ("0", "0", ""),
        ("0", "1.0-r3", "1.0-r3"),
        ("1.0-r1", "pending_upstream_fix", "NotFixed"),
        ("1.0-r3", "fix_not_planned", "WontFix"),
        ("detection", "analysis_not_planned", "WontFix"),
        ("fix_not_planned", "true_positive_determination", "NotFixed"),
        ("0", "future_status", "NotFixed"),
        ("1.0-r3", "detection", "1.0-r3"),
    ] {
        for states in [[first, second], [second, first]] {
            let data = wolfi(&states.map(|state| record("widget", "x86_64", state)));
            assert_eq!(fixes(&data, "widget", Some("x86_64")), expected, "{states:?}");
        }
    }
}

#[test]
fn an_unreviewed_detection_is_a_finding() {
    let matches =
        scan(&wolfi(&[record("widget", "x86_64", "detection")]), WOLFI, apk("widget", None));

    assert_eq!(super::lines(&matches), ["CVE-2030-0001 unknown Unknown"]);
}

#[test]
fn architectures_matter_only_if_their_outcomes_differ() {
    let intel = record("widget", "x86_64", "1.0-r3");
    assert_eq!(fixes(&wolfi(std::slice::from_ref(&intel)), "widget", Some("aarch64")), "1.0-r3");

    for state in ["0", "1.0-r1"] {
        let data = wolfi(&[intel.clone(), record("widget", "aarch64", state)]);

        assert_eq!(fixes(&data, "widget", Some("aarch64")), "");
        assert_eq!(fixes(&data, "widget", Some("x86_64")), "1.0-r3");
        assert_eq!(fixes(&data, "widget", None), "1.0-r3");
    }
}

#[test]
fn a_subpackage_has_its_own_advisories_and_those_of_its_origin() {
    let data = wolfi(&[record("widget", "x86_64", "1.0-r3")]);
    assert_eq!(fixes(&data, "libwidget", None), "1.0-r3");

    let data = wolfi(&[record("widget", "x86_64", "0"), record("libwidget", "x86_64", "1.0-r4")]);
    assert_eq!(fixes(&data, "libwidget", None), "1.0-r4");
    assert_eq!(fixes(&data, "widget-doc", None), "");
}

#[test]
fn an_invalid_fix_is_a_gap() {
    let data = wolfi(&["1.0-r1", "1!!", "1.0-r2"].map(|state| record("widget", "x86_64", state)));
    assert_eq!(gaps(&scan(&data, WOLFI, apk("widget", None))), ["advisory_range_unreadable"]);
}

#[test]
fn a_feed_reads_the_active_records_of_its_ecosystem() {
    let mut private = record("private", "x86_64", "1.0-r3");
    private["affected"].as_array_mut().unwrap().pop();
    let mut withdrawn = record("withdrawn", "x86_64", "1.0-r3");
    withdrawn["withdrawn"] = json!("2030-01-01T00:00:00Z");
    let bytes = archive(&[private, withdrawn, record("widget", "x86_64", "1.0-r3")]);

    for (feed, row_count) in [("wolfi", 2), ("chainguard", 4)] {
        let (records, report) = advisories(feed, CHAINGUARD_ARCHIVE, &bytes);

        assert_eq!(report.skipped, 0);
        assert_eq!(records[0].affected.len(), row_count);
        assert_eq!(records[0].vulnerability.id, CVE);
        assert_eq!(records[0].vulnerability.aliases, [ALIAS]);
    }
}

#[test]
fn an_unusable_archive_is_rejected() {
    let valid = record("widget", "x86_64", "1.0-r3");
    let changed = |pointer: &str, value: Value| {
        let mut record = valid.clone();
        *record.pointer_mut(pointer).unwrap() = value;
        archive(&[record])
    };
    let mut truncated = archive(std::slice::from_ref(&valid));
    truncated.pop();

    for (bytes, expected) in [
        (truncated, "failed to read"),
        (archive(&[]), "no advisories for wolfi"),
        (changed("/upstream", json!(["?"])), "no valid vulnerability ID"),
        (changed("/upstream", json!(vec![CVE; kedge_feeds::limits::IDS + 1])), "exceeds the limit"),
        (changed("/affected/1/package/name", json!("")), "package name"),
        (changed("/affected/1/ranges/0/events", json!([])), "not one interval"),
    ] {
        let error = read("wolfi", CHAINGUARD_ARCHIVE, &bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_widespread_vulnerability_is_split_in_a_stable_order() {
    let numbers = 0..=kedge_feeds::limits::CHAINGUARD_RECORD_PACKAGES;
    let mut records: Vec<Value> =
        numbers.map(|it| record(&format!("tool-{it}"), "x86_64", "1.0-r3")).collect();
    let (forward, _) = advisories("wolfi", CHAINGUARD_ARCHIVE, &archive(&records));

    records.reverse();
    let (backward, _) = advisories("wolfi", CHAINGUARD_ARCHIVE, &archive(&records));

    assert_eq!(forward.len(), 2);
    assert_eq!(forward, backward);
}
