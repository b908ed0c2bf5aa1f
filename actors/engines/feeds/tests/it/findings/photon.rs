//! Photon OS fixes a CVE separately in its main line and in its maintenance branches.

use super::{CLEAN, CVE, dataset, encode, findings, rpm};
use kedge_feeds::dataset::Dataset;
use serde_json::{Value, json};

fn photon(fixes: &[(&str, &str)]) -> Dataset {
    let entry = |(cve, fix): &(&str, &str)| {
        let affected = format!("all versions before {fix} are vulnerable");
        json!({"cve_id": cve, "pkg": "widget", "cve_score": 6.5, "aff_ver": affected,
            "res_ver": fix, "status": "Fixed"})
    };
    let entries: Value = fixes.iter().map(entry).collect();
    dataset(&[("photon", "cve_data_photon5.0.json", encode(&entries))])
}

fn widget(data: &Dataset, version: &str) -> Vec<String> {
    findings(data, "photon:5.0", rpm("widget", version, ""))
}

#[test]
fn a_branch_needs_only_its_own_fix() {
    let data = photon(&[(CVE, "1.9-1.ph5"), (CVE, "1.2-7.2.ph5"), (CVE, "1.2-7.1.3.ph5")]);

    assert_eq!(widget(&data, "1.2-7.ph5"), ["CVE-2030-0001 medium 1.2-7.1.3.ph5"]);
    for version in ["1.2-7.1.3.ph5", "1.2-7.2.ph5", "1.2-7.10.ph5", "1.9-1.ph5"] {
        assert_eq!(widget(&data, version), CLEAN, "{version}");
    }
}

#[test]
fn the_main_line_needs_its_fix_after_the_start_of_a_branch() {
    let data = photon(&[(CVE, "1.2-7.2.ph5"), (CVE, "1.9-1.ph5")]);

    for version in ["1.2-8.ph5", "1.5-1.ph5"] {
        assert_eq!(widget(&data, version), ["CVE-2030-0001 medium 1.9-1.ph5"], "{version}");
    }
}

#[test]
fn a_second_fix_in_the_same_line_is_still_needed() {
    for (first, second) in [("1.2-7.ph5", "1.2-9.ph5"), ("1.2-7.1.ph5", "1.2-7.2.ph5")] {
        let data = photon(&[(CVE, first), (CVE, second)]);
        assert_eq!(widget(&data, first), [format!("CVE-2030-0001 medium {second}")]);
    }
}

#[test]
fn a_branch_is_affected_by_a_cve_that_only_the_main_line_fixes() {
    let data = photon(&[(CVE, "1.9-1.ph5"), ("CVE-2030-0002", "1.2-7.2.ph5")]);

    assert_eq!(widget(&data, "1.2-7.2.ph5"), ["CVE-2030-0001 medium 1.9-1.ph5"]);
}
