//! The vendor's record, NVD's analysis and an override together determine a product's findings.

use super::{CVE, Document, dataset, encode, findings, osv_archive, osv_record, package};
use crate::support::zip;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use serde_json::{Value, json};

const ADDITION: &str = "Added CPE configurations because not yet analyzed by NVD.";

pub(super) fn nvd_record(mut cve: Value) -> Document {
    cve["id"] = json!(CVE);
    cve["sourceIdentifier"] = json!("cna");
    ("nvd", "rest/json/cves/2.0", encode(&json!({"vulnerabilities": [{"cve": cve}]})))
}

/// Returns configurations. `product` may end with ` TARGET_SOFTWARE`, and an empty start is open.
pub(super) fn analysis(product: &str, ranges: &[(&str, &str)]) -> Value {
    let (product, target) = product.split_once(' ').unwrap_or((product, "*"));
    let name = |(start, fixed): &(&str, &str)| {
        json!({
            "vulnerable": true,
            "criteria": format!("cpe:2.3:a:{product}:*:*:*:*:*:{target}:*:*"),
            "versionStartIncluding": (!start.is_empty()).then_some(start),
            "versionEndExcluding": fixed,
        })
    };
    json!([{"nodes": [{"cpeMatch": ranges.iter().map(name).collect::<Value>()}]}])
}

fn vendor(vendor: &str, product: &str, ranges: &[(&str, &str)]) -> Value {
    let entry = |(start, fixed): &(&str, &str)| json!({"version": start, "lessThan": fixed, "status": "affected"});
    let versions: Value = ranges.iter().map(entry).collect();
    json!([{"source": "cna", "affectedData": [{"vendor": vendor, "product": product, "versions": versions}]}])
}

fn nginx_record(ranges: &[(&str, &str)], configurations: &Value) -> Document {
    nvd_record(
        json!({"affected": vendor("F5", "NGINX Open Source", ranges), "configurations": configurations}),
    )
}

fn nvd_override(reason: &str, configurations: &Value) -> Document {
    let record = json!({"_annotation": {"cve_id": CVE, "reason": reason}, "cve": {"configurations": configurations}});
    ("nvd-overrides", "archive/refs/heads/main.tar.gz", zip(&[("a.json", &encode(&record))]))
}

/// Returns those of the space-separated versions that have a finding.
fn reported(documents: &[Document], product: &str, versions: &str) -> String {
    let data = dataset(documents);
    let has_finding = |version: &&str| {
        let cpes = vec![format!("cpe:2.3:a:{product}:{version}:*:*:*:*:*:*:*")];
        let details = PackageDetails::Program { evidence: String::new(), cpes };
        !findings(
            &data,
            "",
            Package { details, ..package(PackageKind::Binary, "program", version) },
        )
        .is_empty()
    };
    versions.split(' ').filter(has_finding).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_source_that_omits_a_product_or_a_release_line_removes_nothing() {
    let lines = [("1.26.0", "1.26.3"), ("1.28.0", "1.28.2"), ("1.29.0", "1.29.5")];

    for later in [
        analysis("f5:other", &lines),
        analysis("f5:nginx lua", &lines),
        analysis("f5:nginx_open_source", &lines[1..2]),
    ] {
        let analyzed = vec![nginx_record(&lines, &later)];
        let overridden = vec![nginx_record(&lines, &Value::Null), nvd_override(ADDITION, &later)];

        for documents in [analyzed, overridden] {
            assert_eq!(
                reported(&documents, "f5:nginx", "1.26.2 1.28.1 1.28.2 1.29.4"),
                "1.26.2 1.28.1 1.29.4",
                "{later}"
            );
        }
    }
}

#[test]
fn a_later_source_can_state_a_backport() {
    let later = analysis("nginx:nginx", &[("", "1.28.2")]);
    let documents = [nginx_record(&[("0", "1.29.5")], &later)];

    assert_eq!(reported(&documents, "f5:nginx", "1.28.1 1.28.2 1.28.3 1.29.4"), "1.28.1 1.29.4");
}

#[test]
fn an_override_that_starts_later_keeps_a_line_that_the_vendor_has_fixed() {
    let reported_with = |start, fixed| {
        let later = nvd_override(ADDITION, &analysis("f5:nginx", &[(start, fixed)]));
        let documents = [nginx_record(&[("0", "1.26.3")], &Value::Null), later];
        reported(&documents, "f5:nginx", "1.24.0 1.26.1 1.26.2")
    };

    assert_eq!(reported_with("1.28.0", "1.28.2"), "1.26.1 1.26.2");
    assert_eq!(reported_with("1.26.2", "1.26.3"), "1.26.2");
}

#[test]
fn a_later_source_can_limit_the_operating_system() {
    let ranges = [("1.0", "2.0")];
    let documents = [nginx_record(&ranges, &analysis("f5:nginx windows", &ranges))];

    assert_eq!(reported(&documents, "f5:nginx", "1.5"), "");
}

#[test]
fn only_an_override_can_add_the_start_of_a_range() {
    let later = analysis("f5:nginx", &[("1.28.0", "1.28.2")]);
    let documents = [nginx_record(&[("0", "1.28.2")], &later), nvd_override(ADDITION, &later)];

    assert_eq!(reported(&documents[..1], "f5:nginx", "1.20.0"), "1.20.0");
    assert_eq!(reported(&documents, "f5:nginx", "1.20.0"), "");
}

#[test]
fn the_vendor_decides_for_its_release_line_and_names_its_fix() {
    let lines = [("1.3.0", "1.28.2"), ("1.29.0", "1.29.5")];
    let outdated = analysis("f5:nginx", &[("1.3.0", "1.29.5")]);

    for configurations in [Value::Null, analysis("f5:nginx_open_source", &lines), outdated.clone()]
    {
        let documents = [nginx_record(&lines, &configurations), nvd_override(ADDITION, &outdated)];
        let older =
            findings(&dataset(&documents), "", package(PackageKind::Brew, "nginx", "1.28.1"));

        assert_eq!(reported(&documents, "f5:nginx", "1.28.1 1.28.2 1.29.4"), "1.28.1 1.29.4");
        assert_eq!(older, [format!("{CVE} unknown 1.28.2")], "{configurations}");
    }
}

#[test]
fn an_override_can_name_a_later_fix_in_the_same_line() {
    let later = nvd_override(ADDITION, &analysis("f5:nginx", &[("1.28.0", "1.28.3")]));
    let documents = [nginx_record(&[("1.28.0", "1.28.2")], &Value::Null), later];

    assert_eq!(reported(&documents, "f5:nginx", "1.28.2 1.28.3"), "1.28.2");
}

#[test]
fn an_advisory_for_a_paid_edition_spares_only_the_free_package() {
    let ranges = [("10.1.0", "10.1.5")];
    let mut analyzed = analysis("grafana:grafana", &ranges);
    analyzed[0]["nodes"][0]["cpeMatch"][0]["criteria"] =
        json!("cpe:2.3:a:grafana:grafana:*:*:*:*:enterprise:*:*:*");

    for record in [
        json!({"configurations": analyzed}),
        json!({"affected": vendor("Grafana", "Grafana Enterprise", &ranges)}),
    ] {
        let documents = [nvd_record(record)];
        let data = dataset(&documents);
        let count = |name| findings(&data, "", package(PackageKind::Brew, name, "10.1.1")).len();

        assert_eq!([count("grafana"), count("grafana-enterprise")], [0, 1]);
        assert_eq!(reported(&documents, "grafana:grafana", "10.1.1"), "10.1.1");
    }
}

#[test]
fn an_override_can_retract_a_product() {
    let ranges = [("1.0", "2.0")];

    for retraction in [
        nvd_override("Fix incorrect CPE", &analysis("f5:other", &ranges)),
        nvd_override(ADDITION, &analysis("null:null", &ranges)),
        nvd_override(ADDITION, &json!([])),
    ] {
        assert_eq!(
            reported(&[nginx_record(&ranges, &Value::Null), retraction], "f5:nginx", "1.5"),
            ""
        );
    }
}

#[test]
fn oracles_record_applies_to_openjdk_unless_an_override_excludes_it() {
    let ranges = [("21", "21.0.9")];
    let documents = [
        nvd_record(json!({"affected": vendor("Oracle Corporation", "Oracle Java SE", &ranges)})),
        nvd_override(ADDITION, &analysis("oracle:jdk", &ranges)),
    ];

    assert_eq!(reported(&documents[..1], "oracle:openjdk", "21.0.5 21.0.9"), "21.0.5");
    assert_eq!(reported(&documents, "oracle:openjdk", "21.0.5"), "");
    assert_eq!(reported(&documents, "oracle:jre", "21.0.5"), "21.0.5");
}

#[test]
fn a_target_language_applies_only_to_a_product_in_that_language() {
    for (product, language, expected) in
        [("deno:deno", "rust", "1.0"), ("redis:redis", "python", "")]
    {
        let configurations = analysis(&format!("{product} {language}"), &[("", "2.0")]);

        assert_eq!(
            reported(&[nvd_record(json!({"configurations": configurations}))], product, "1.0"),
            expected
        );
    }
}

#[test]
fn the_record_of_a_java_product_applies_until_github_has_an_advisory() {
    let finding_count = |archive: &str, reviewed_cve: &str| {
        let affected =
            vendor("Apache Software Foundation", "Apache Tomcat", &[("9.0.0.M1", "9.0.118")]);
        let mut reviewed = osv_record(
            "GHSA-2030-aaaa-bbbb",
            "Maven",
            "org.apache.tomcat:tomcat-coyote",
            "9.0.118",
        );
        reviewed["aliases"] = json!([reviewed_cve]);

        let data = dataset(&[
            ("osv", "Maven/all.zip", osv_archive(&[reviewed])),
            nvd_record(json!({"affected": affected})),
        ]);
        findings(&data, "", package(PackageKind::Java, archive, "9.0.90")).len()
    };

    assert_eq!(finding_count("org.apache.tomcat:tomcat-catalina", "CVE-2030-9999"), 1);
    assert_eq!(finding_count("org.apache.tomcat:tomcat-catalina", CVE), 0);
    assert_eq!(finding_count("tomcat-catalina", "CVE-2030-9999"), 1);
    assert_eq!(finding_count("org.example:tomcat", "CVE-2030-9999"), 0);
}

#[test]
fn the_fix_of_a_long_term_line_counts_within_the_range_of_the_main_line() {
    let main = analysis("mozilla:firefox", &[("", "127.0")]);
    let long_term = analysis("mozilla:firefox_esr", &[("", "115.12")]);
    let documents = [nvd_record(json!({"configurations": [main[0], long_term[0]]}))];

    assert_eq!(reported(&documents, "mozilla:firefox", "115.11 115.12 126.0"), "115.11 126.0");
}

#[test]
fn a_lower_fix_in_the_same_line_does_not_hide_the_vendors_range() {
    let mistyped = analysis("f5:nginx", &[("1.28.0", "1.28.1")]);
    let documents =
        [nginx_record(&[("1.28.0", "1.28.11")], &mistyped), nvd_override(ADDITION, &mistyped)];

    assert_eq!(reported(&documents, "f5:nginx", "1.28.10 1.28.11"), "1.28.10");
}

#[test]
fn the_vendors_range_remains_when_an_override_narrows_nvds() {
    let documents = [
        nginx_record(&[("1.28.0", "1.28.2")], &analysis("f5:nginx", &[("", "1.29.5")])),
        nvd_override(ADDITION, &analysis("f5:nginx", &[("1.29.0", "1.29.5")])),
    ];

    assert_eq!(reported(&documents, "f5:nginx", "1.27.0 1.28.1"), "1.28.1");
}

#[test]
fn a_java_product_without_nvds_data_has_a_remark() {
    let record = osv_record("GHSA-2030-aaaa-bbbb", "Maven", "org.example:other", "1.0");
    let data = dataset(&[("osv", "Maven/all.zip", osv_archive(&[record]))]);

    let matches =
        super::scan(&data, "", package(PackageKind::Java, "org.apache.solr:solr-core", "9.0.0"));

    assert_eq!(matches.problems[0].code, kedge_matcher::VENDOR_RECORDS_MISSING);
}

fn last_affected(vendor: &str, product: &str, ranges: &[(&str, &str)]) -> Value {
    let entry = |(start, last): &(&str, &str)| json!({"version": start, "lessThanOrEqual": last, "status": "affected"});
    let versions: Value = ranges.iter().map(entry).collect();
    json!([{"source": "cna", "affectedData": [{"vendor": vendor, "product": product, "versions": versions}]}])
}

#[test]
fn the_vendors_lines_count_when_nvd_merges_them() {
    let affected = last_affected("WordPress", "WordPress", &[("5.9", "5.9.3"), ("6.0", "6.0.1")]);
    let merged = analysis("wordpress:wordpress", &[("", "6.0.2")]);
    let documents = [nvd_record(json!({"affected": affected, "configurations": merged}))];

    assert_eq!(
        reported(&documents, "wordpress:wordpress", "5.8.9 5.9.3 5.9.4 6.0.1"),
        "5.8.9 5.9.3 6.0.1"
    );
}

#[test]
fn an_override_cannot_call_oracles_last_affected_release_fixed() {
    let affected = last_affected("Oracle", "Oracle Java SE", &[("17.0.5", "17.0.5")]);
    let documents = [
        nvd_record(json!({"affected": affected})),
        nvd_override(ADDITION, &analysis("oracle:openjdk", &[("16", "17.0.5")])),
    ];

    assert_eq!(reported(&documents, "oracle:openjdk", "17.0.5 17.0.6"), "17.0.5");
}

#[test]
fn a_commit_is_not_compared_with_releases() {
    let commit = analysis("f5:nginx", &[("", "fb856ce9cf12")]);
    let documents =
        [nginx_record(&[("1.0", "1.2")], &Value::Null), nvd_override(ADDITION, &commit)];

    assert_eq!(reported(&documents, "f5:nginx", "1.1 1.3"), "1.1");
}

#[test]
fn a_wordpress_plugin_is_found_by_the_slug_that_the_record_links_to() {
    let ranges = [("0", "2.0")];

    for (mut record, expected) in [
        (json!({"configurations": analysis("themeum:tutor_lms wordpress", &ranges)}), 1),
        (json!({"affected": vendor("themeum", "Tutor LMS – eLearning", &ranges)}), 1),
        (json!({"configurations": analysis("themeum:tutor_lms_pro wordpress", &ranges)}), 0),
    ] {
        record["references"] =
            json!([{"url": "https://plugins.trac.wordpress.org/changeset/3049105/tutor/trunk"}]);

        let data = dataset(&[nvd_record(record.clone())]);

        assert_eq!(
            findings(&data, "", package(PackageKind::Wordpress, "tutor", "1.0")).len(),
            expected,
            "{record}"
        );
    }
}

#[test]
fn drupal_without_composers_records_gets_the_advisories_of_its_package() {
    let record = osv_record("DRUPAL-CORE-2030-001", "Packagist", "drupal/core", "10.3.13");
    let data = dataset(&[
        ("osv", "Packagist/all.zip", osv_archive(&[record])),
        nginx_record(&[("1.0", "1.2")], &Value::Null),
    ]);

    assert_eq!(findings(&data, "", package(PackageKind::Binary, "drupal", "10.3.10")).len(), 1);
}
