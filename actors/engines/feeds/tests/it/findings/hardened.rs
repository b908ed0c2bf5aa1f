//! Docker Hardened Images get the findings of Docker, and of the parent for the parent's packages.

use super::{CLEAN, CVE, Document, dataset, deb, encode, findings, gaps, lines, scan};
use super::{osv_archive, osv_record};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::Package;
use kedge_matcher::blank::sbom;
use kedge_matcher::{MatchOptions, find_matches};
use serde_json::json;

/// Docker has fixed `widget`, which is open in Debian, and `own`, which Debian lacks.
fn docker() -> Document {
    let record = |(package, fixed)| {
        let ecosystem = "Docker Hardened Images:Debian:13";
        let mut record = osv_record(&format!("DHI-{CVE}-{package}"), ecosystem, package, fixed);
        record["upstream"] = json!([CVE]);
        record
    };
    let records = [("widget", "1.0-1+dhi10"), ("own", "2.1-0")].map(record);

    ("dhi", "Docker%20Hardened%20Images/all.zip", osv_archive(&records))
}

fn debian() -> Document {
    let open = json!({CVE: {"releases": {"trixie": {"status": "open", "urgency": "high"}}}});
    ("debian", "tracker/data/json", encode(&json!({"widget": open, "added": open})))
}

fn own(version: &str) -> Package {
    let origin = Some("Docker Hardened Images <dhi@docker.com>".into());
    Package { origin, ..deb("own", version) }
}

#[test]
fn docker_decides_for_its_builds() {
    let data = dataset(&[docker(), debian()]);

    assert_eq!(findings(&data, "dhi:13", deb("widget", "1.0-1+dhi10")), CLEAN);
    assert_eq!(findings(&data, "dhi:13", own("2.1-0")), CLEAN);

    for vulnerable in [deb("widget", "1.0-1+dhi9"), own("2.0-0")] {
        let matches = scan(&data, "dhi:13", vulnerable);
        assert_eq!(lines(&matches).len(), 1);
        assert_eq!(matches.findings[0].cves, [CVE]);
    }
}

#[test]
fn a_package_of_the_parent_has_one_finding_of_either_feed() {
    let data = dataset(&[docker(), debian()]);

    for package in [deb("added", "1.0-1"), deb("widget", "1.0-1"), deb("own", "2.0-0")] {
        assert_eq!(findings(&data, "dhi:13", package).len(), 1);
    }
}

#[test]
fn either_missing_feed_is_a_gap() {
    for present in [docker(), debian()] {
        let matches = scan(&dataset(&[present]), "dhi:13", deb("added", "1.0-1"));
        assert_eq!(gaps(&matches), ["advisory_data_missing"]);
    }
}

#[test]
fn an_image_with_the_id_of_its_parent_also_gets_the_findings_of_docker() {
    let distro = Distro {
        id: "debian".into(),
        version_id: "13".into(),
        pretty_name: "Docker Hardened Images/Debian GNU/Linux 13 (trixie)".into(),
        ..Distro::default()
    };
    let image = sbom(Some(distro), vec![own("2.0-0"), deb("added", "1.0-1")]);
    let count = |documents: &[Document]| {
        lines(&find_matches(&image, &dataset(documents), &MatchOptions::default())).len()
    };

    assert_eq!(count(&[docker(), debian()]), 2);
    assert_eq!(count(&[debian()]), 1);
}
