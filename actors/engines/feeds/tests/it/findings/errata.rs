//! Errata of AlmaLinux and Rocky Linux for other builds than the installed one.

use super::{
    CLEAN, CVE, dataset, findings, lines, osv_archive, osv_record, rpm, scan, scan_by_cve,
};
use crate::support::ALMA;
use kedge_feeds::dataset::Dataset;
use serde_json::{Value, json};

const OTHER_CVE: &str = "CVE-2030-0002";

fn erratum(id: &str, day: &str, fixed: &str, cves: &[&str]) -> Value {
    let ecosystem = if id.starts_with("ALSA") { "AlmaLinux:9" } else { "Rocky Linux:9" };
    let mut record = osv_record(id, ecosystem, "widget", fixed);
    record["summary"] = json!("Moderate: widget security update");
    record["published"] = json!(format!("2030-{day}T00:00:00Z"));
    record["related"] = json!(cves);
    record
}

/// Returns an erratum for release 9.7, followed by `later`.
fn alma(later: &[Value]) -> Dataset {
    let mut errata = vec![erratum("ALSA-2030:1", "04-06", "1.2-1.el9_7", &[CVE])];
    errata.extend_from_slice(later);
    dataset(&[("alma", ALMA, osv_archive(&errata))])
}

fn reissue() -> Value {
    erratum("ALSA-2030:2", "05-19", "1.3-2.el9_8", &[CVE])
}

fn on_alma(data: &Dataset, version: &str) -> Vec<String> {
    findings(data, "almalinux:9.7", rpm("widget", version, ""))
}

#[test]
fn a_reissue_for_the_next_minor_release_does_not_affect_a_fixed_build() {
    let matches = scan(&alma(&[reissue()]), "almalinux:9.7", rpm("widget", "1.2-1.el9_7", ""));

    assert_eq!(lines(&matches), CLEAN);
    assert_eq!(matches.suppressed[0].rule, "fixed_by_earlier_erratum");
    assert_eq!(
        matches.suppressed[0].reason,
        "the installed version contains the fix from ALSA-2030:1"
    );
}

#[test]
fn a_reissue_affects_the_builds_of_its_own_minor_release() {
    let data = alma(&[reissue()]);

    for version in ["1.3-1.el9", "1.3-1.el9_8"] {
        assert_eq!(on_alma(&data, version), ["ALSA-2030:2 medium 1.3-2.el9_8"], "{version}");
    }
}

#[test]
fn a_build_without_the_first_fix_is_affected() {
    assert_eq!(on_alma(&alma(&[reissue()]), "1.1-1.el9_7"), ["ALSA-2030:1 medium 1.2-1.el9_7"]);
}

#[test]
fn a_reissue_with_another_cve_is_reported_for_that_cve() {
    let data = alma(&[erratum("ALSA-2030:2", "05-19", "1.3-2.el9_8", &[CVE, OTHER_CVE])]);
    assert_eq!(on_alma(&data, "1.2-1.el9_7"), ["ALSA-2030:2 medium 1.3-2.el9_8"]);

    let by_cve = scan_by_cve(&data, "almalinux:9.7", rpm("widget", "1.2-1.el9_7", ""));
    assert_eq!(lines(&by_cve), ["CVE-2030-0002 medium 1.3-2.el9_8"]);
}

#[test]
fn an_erratum_that_may_complete_a_partial_fix_is_reported() {
    let second = |day, fixed| erratum("ALSA-2030:3", day, fixed, &[CVE]);
    for later in [
        vec![second("04-20", "1.2-2.el9_7")],
        vec![second("12-01", "1.3-2.el9_8")],
        vec![reissue(), second("06-01", "1.3-3.el9_8")],
    ] {
        assert_eq!(on_alma(&alma(&later), "1.2-1.el9_7").len(), 1, "{later:?}");
    }
}

fn rocky(has_regular_erratum: bool) -> Dataset {
    let cves = [CVE, OTHER_CVE];
    let mut errata = vec![erratum("RXSA-2030:1", "01-12", "0:5.1-10.el9_7.cloud.0.1", &cves)];
    if has_regular_erratum {
        errata.push(erratum("RLSA-2030:1", "01-12", "0:5.1-10.el9_7", &cves));
    }
    dataset(&[("rocky", "Rocky%20Linux/all.zip", osv_archive(&errata))])
}

fn on_rocky(data: &Dataset, version: &str) -> Vec<String> {
    findings(data, "rocky:9.7", rpm("widget", version, ""))
}

#[test]
fn a_sig_erratum_does_not_affect_a_fixed_regular_build() {
    for has_regular_erratum in [true, false] {
        let data = rocky(has_regular_erratum);
        let matches = scan(&data, "rocky:9.7", rpm("widget", "5.1-10.el9_7", ""));

        assert_eq!(lines(&matches), CLEAN);
        assert_eq!(matches.suppressed[0].rule, "other_build");
    }
}

#[test]
fn an_old_regular_build_is_reported_once() {
    let expected = ["RLSA-2030:1 medium 0:5.1-10.el9_7"];
    assert_eq!(on_rocky(&rocky(true), "5.1-9.el9_7"), expected);

    let expected = ["RXSA-2030:1 medium 0:5.1-10.el9_7.cloud.0.1"];
    assert_eq!(on_rocky(&rocky(false), "5.1-9.el9_7"), expected);
}

#[test]
fn a_sig_erratum_affects_the_builds_of_the_sig() {
    let expected = ["RXSA-2030:1 medium 0:5.1-10.el9_7.cloud.0.1"];

    assert_eq!(on_rocky(&rocky(true), "5.1-10.el9_7.cloud"), expected);
}
