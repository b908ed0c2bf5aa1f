//! Microsoft's records determine the findings for Windows.

use super::products::nvd_record;
use super::{CLEAN, Document, dataset, encode, gaps, package, scan, scan_with};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_matcher::MatchOptions;
use serde_json::{Value, json};

const FULL: &str = "Windows Server 2019";
const CORE: &str = "Windows Server 2019 (Server Core installation)";

fn windows(version: &str) -> Package {
    let cpes = vec![format!("cpe:2.3:o:microsoft:windows_server_2019:{version}:*:*:*:*:*:*:*")];
    let details = PackageDetails::Program { evidence: String::new(), cpes };
    Package { details, ..package(PackageKind::Binary, "windows-server-2019", version) }
}

/// Each product has space-separated fixes. Without `nvd_fix`, NVD lists all versions.
fn record(products: &[(&str, &str)], nvd_fix: Option<&str>) -> Document {
    let entry = |fix| json!({"version": "10.0.0", "lessThan": fix, "versionType": "custom", "status": "affected"});
    let products = products.iter().map(|(name, fixes)| {
        let versions: Value = fixes.split(' ').map(entry).collect();
        json!({"vendor": "Microsoft", "product": name, "platforms": ["x64-based Systems"], "versions": versions})
    });

    let criteria = "cpe:2.3:o:microsoft:windows_server_2019:*:*:*:*:*:*:*:*";
    let name = json!({"vulnerable": true, "criteria": criteria, "versionEndExcluding": nvd_fix});
    nvd_record(json!({
        "affected": [{"source": "cna", "affectedData": products.collect::<Value>()}],
        "configurations": [{"nodes": [{"cpeMatch": [name]}]}],
    }))
}

#[test]
fn only_versions_below_the_fix_are_reported() {
    let fix = "10.0.17763.5576";
    for (case, document) in [
        ("NVD has no version", record(&[(FULL, fix)], None)),
        ("NVD has a hotpatch", record(&[(FULL, fix)], Some("10.0.17763.5570"))),
        ("NVD has a later update", record(&[(FULL, fix)], Some("10.0.17763.5696"))),
        ("only NVD has a version", record(&[(FULL, "publication")], Some(fix))),
        ("a higher hotpatch", record(&[(FULL, "10.0.17763.5578 10.0.17763.5576")], None)),
        ("a repeated dot", record(&[(FULL, "10.0.17763..5576")], None)),
        ("two installations", record(&[(CORE, fix), (FULL, "10.0.17763.5458")], None)),
    ] {
        let data = dataset(&[document]);
        let below = scan(&data, "", windows("10.0.17763.5575")).findings;

        assert_eq!(below.len(), 1, "{case}");
        assert_eq!(below[0].fix.versions, [fix], "{case}");
        assert_eq!(scan(&data, "", windows(fix)).findings.len(), 0, "{case}");
        assert_eq!(scan(&data, "", windows("10.0.17763.10000")).findings.len(), 0, "{case}");
    }
}

#[test]
fn records_without_a_fix_for_the_release_are_not_reported() {
    for document in [
        record(&[(FULL, "publication")], None),
        record(&[(FULL, "10.0.20348.2700")], Some("10.0.20348.2700")),
        record(&[("Windows 10 Version 1809", "10.0.17763.5576")], None),
    ] {
        let matches = scan(&dataset(&[document]), "", windows("10.0.17763.5458"));

        assert_eq!(matches.findings.len(), 0);
    }
}

#[test]
fn data_without_microsofts_versions_is_a_gap() {
    let analysis = dataset(&[record(&[], Some("10.0.17763.5576"))]);
    let current = windows("10.0.17763.5576");

    assert_eq!(gaps(&scan(&analysis, "", current.clone())), ["advisory_data_missing"]);
    assert_eq!(gaps(&scan(&dataset(&[]), "", current)), ["nvd_data_missing"]);
}

#[test]
fn an_old_or_incomplete_version_is_a_gap() {
    let data = dataset(&[record(&[(FULL, "10.0.17763.5576")], None)]);

    assert_eq!(gaps(&scan(&data, "", windows("10.0.17763.1999"))), CLEAN);
    assert_eq!(gaps(&scan(&data, "", windows("10.0.17763.1935"))), ["os_not_supported"]);
    assert_eq!(gaps(&scan(&data, "", windows("2019"))), ["os_not_supported"]);
}

#[test]
fn an_ended_release_is_a_gap() {
    let releases = json!([{"name": "2019", "eolFrom": "2029-01-09"}]);
    let dates = encode(&json!({"result": [{"name": "windows-server", "releases": releases}]}));
    let data = dataset(&[
        record(&[(FULL, "10.0.17763.5576")], None),
        ("eol", "api/v1/products/full", dates),
    ]);

    let scan_on = |day: &str| {
        let options = MatchOptions { data_time: day.parse().ok(), ..MatchOptions::default() };
        scan_with(&data, "", windows("10.0.17763.5576"), &options)
    };

    assert_eq!(gaps(&scan_on("2029-01-08")), CLEAN);
    assert_eq!(gaps(&scan_on("2029-01-10")), ["distro_end_of_life"]);
}
