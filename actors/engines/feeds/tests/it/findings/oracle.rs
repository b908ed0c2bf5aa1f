//! An Oracle erratum has a CVSS vector for each of its CVEs.

use super::{CRITICAL, MEDIUM, dataset, rpm, scan, scan_by_cve};
use kedge_artifact::advisory::Severity;
use kedge_feeds::dataset::Dataset;

/// Returns an erratum whose CVEs are numbered from CVE-2030-1000. An empty vector is left out.
fn oracle(vectors: &[&str]) -> Dataset {
    let mut references = String::new();
    let mut cves = String::new();
    for (i, vector) in vectors.iter().enumerate() {
        let cve = format!("CVE-2030-{}", 1000 + i);
        let score =
            if vector.is_empty() { String::new() } else { format!(r#"cvss3="5/{vector}""#) };
        references += &format!(r#"<reference source="CVE" ref_id="{cve}"/>"#);
        cves += &format!("<cve {score}>{cve}</cve>");
    }

    let oval = format!(
        r#"<oval_definitions><definitions><definition id="def:1"><metadata>
        <reference source="elsa" ref_id="ELSA-2030-1"/>{references}
        <advisory><severity>IMPORTANT</severity>{cves}</advisory></metadata>
        <criteria operator="AND"><criterion comment="Oracle Linux 9 is installed"/>
        <criterion comment="widget is earlier than 0:1.0-2.el9"/></criteria>
        </definition></definitions></oval_definitions>"#
    );
    dataset(&[("oracle", "com.oracle.elsa-all.xml.bz2", oval.into_bytes())])
}

fn values(ratings: &[Severity]) -> Vec<&str> {
    assert!(ratings.iter().all(|rating| rating.source == "oracle"), "{ratings:?}");
    ratings.iter().map(|rating| rating.value.as_str()).collect()
}

#[test]
fn each_cve_gets_its_own_vector() {
    let data = oracle(&[CRITICAL, MEDIUM, ""]);
    let findings = scan_by_cve(&data, "ol:9.4", rpm("widget", "1.0-1.el9", "")).findings;

    assert_eq!(values(&findings[0].severities), ["IMPORTANT", CRITICAL]);
    assert_eq!(values(&findings[1].severities), ["IMPORTANT", MEDIUM]);
    assert_eq!(values(&findings[2].severities), ["IMPORTANT"]);
}

#[test]
fn an_erratum_gets_the_distinct_vectors_of_all_its_cves() {
    let data = oracle(&[[MEDIUM; 100].as_slice(), &[CRITICAL]].concat());
    let findings = scan(&data, "ol:9.4", rpm("widget", "1.0-1.el9", "")).findings;

    assert_eq!(values(&findings[0].severities), ["IMPORTANT", MEDIUM, CRITICAL]);
}

#[test]
fn a_search_returns_the_vectors_of_its_subject() {
    let data = oracle(&[CRITICAL, MEDIUM]);
    let by_id = |id| data.search(id).unwrap().remove(0).vulnerability.severities;
    assert_eq!(values(&by_id("cve-2030-1001")), ["IMPORTANT", MEDIUM]);
    assert_eq!(values(&by_id("ELSA-2030-1")), ["IMPORTANT", CRITICAL, MEDIUM]);

    let by_package = data.search_package("widget").unwrap();
    assert_eq!(values(&by_package[0].vulnerability.severities), ["IMPORTANT", CRITICAL, MEDIUM]);
}
