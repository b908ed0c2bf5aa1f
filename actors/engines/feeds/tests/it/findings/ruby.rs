//! The Ruby interpreter is also matched with the advisories of its own repository.

use super::products::{analysis, nvd_record};
use super::{Document, dataset, encode, findings, gaps, package, scan};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use serde_json::json;

fn ruby(version: &str) -> Package {
    let cpes = vec![format!("cpe:2.3:a:ruby-lang:ruby:{version}:*:*:*:*:*:*:*")];
    let details = PackageDetails::Program { evidence: String::new(), cpes };
    Package { details, ..package(PackageKind::Binary, "ruby", version) }
}

fn nvd() -> Document {
    nvd_record(json!({"configurations": analysis("ruby-lang:ruby", &[("", "2.0")])}))
}

#[test]
fn each_release_line_gets_its_own_fix() {
    let entry = |ecosystem, range, patched| {
        let package = json!({"ecosystem": ecosystem, "name": "ruby"});
        json!({"package": package, "vulnerable_version_range": range, "patched_versions": patched})
    };
    let records = json!([{
        "ghsa_id": "GHSA-2030-ruby-0001",
        "cve_id": null,
        "severity": "critical",
        "withdrawn_at": null,
        "cvss_severities": {"cvss_v3": {"vector_string": null, "score": null}},
        "vulnerabilities": [
            entry("", "<= 3.3.12", "3.3.13"),
            entry("", ">= 3.4.0, <= 3.4.11", "3.3.13, 3.4.12, 4.0.0"),
            entry("rubygems", "< 9", "9"),
        ],
    }]);
    let document = "repos/ruby/ruby/security-advisories?per_page=100";
    let data = dataset(&[nvd(), ("ruby", document, encode(&records))]);

    for (version, fix) in [
        ("3.3.12p206", Some("3.3.13")),
        ("3.4.11", Some("3.4.12")),
        ("3.3.13p210", None),
        ("3.4.12", None),
        ("4.0.0", None),
    ] {
        let expected = Vec::from_iter(fix.map(|fix| format!("GHSA-2030-ruby-0001 critical {fix}")));

        assert_eq!(findings(&data, "", ruby(version)), expected, "{version}");
    }
}

#[test]
fn nvd_alone_leaves_a_gap() {
    assert_eq!(gaps(&scan(&dataset(&[nvd()]), "", ruby("3.4.11"))), ["advisory_data_missing"]);
}
