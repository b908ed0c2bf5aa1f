//! How rule parameters select packages, licenses, vulnerabilities and images.

use crate::common::{image, policy, read, rule};
use crate::gates::{findings, found, made_for};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::{Location, Package, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_policy::{DockerfileMode, Policy};

#[test]
fn a_java_archive_matches_by_artifact_id() {
    let mut image = image();
    image.sbom.packages.truncate(1);
    let package = &mut image.sbom.packages[0];
    (package.kind, package.version) = (PackageKind::Java, "2.14.1".into());
    package.name = "org.apache.logging.log4j:log4j-core".into();
    for (trigger, params, count) in [
        ("denylist", "name=log4j-core", 1),
        ("denylist", "name=log4j-core;version=2.14.1", 1),
        ("denylist", "name=org.apache.logging.log4j:log4j-core", 1),
        ("denylist", "name=org.other:log4j-core", 0),
        ("required_package", "name=log4j-core", 0),
        ("metadata", "name=log4j-core", 1),
        ("metadata", "name=log4j.*;name_comparison=like", 1),
        ("metadata", "name=log4j-core;name_comparison=!=", 0),
        ("metadata", "name=log4j-api;name_comparison=!=", 1),
    ] {
        assert_eq!(found(&image, "packages", trigger, params).len(), count, "{trigger} {params}");
    }
}

/// Returns how often a trigger fires for packages with these names, versions and paths.
fn count_for(kind: PackageKind, packages: &[[&str; 3]], trigger: &str, params: &str) -> usize {
    let mut image = image();
    let template = image.sbom.packages[0].clone();

    let packages = packages.iter().map(|[name, version, path]| Package {
        kind,
        name: (*name).into(),
        version: (*version).into(),
        locations: vec![Location { path: (*path).into(), layer: None }],
        ..template.clone()
    });
    image.sbom.packages = packages.collect();
    found(&image, "packages", trigger, params).len()
}

#[test]
fn a_java_archive_matches_by_its_file_name() {
    let archives = [
        ["org.apache.tomcat:tomcat-catalina", "9.0.88", "/usr/local/tomcat/lib/catalina.jar"],
        ["org.apache.logging.log4j:log4j-1.2-api", "2.17.1", "/lib/log4j-1.2-api-2.17.1.jar"],
        ["com.example:core", "2.0", "/app.war!WEB-INF/lib/shop-core-2.0.jar"],
        ["com.google.guava:guava", "32.0", "/app.war!WEB-INF/lib/shop-core-2.0.jar"],
    ];

    for (trigger, params, count) in [
        ("denylist", "name=catalina", 1),
        ("denylist", "name=log4j", 0),
        ("denylist", "name=shop-core;version=2.0", 1),
        ("denylist", "name=shop-core;version=32.0", 0),
        ("required_package", "name=shop-core;version=3;version_match_type=minimum", 1),
        ("metadata", "name=catalina", 1),
    ] {
        assert_eq!(count_for(PackageKind::Java, &archives, trigger, params), count, "{params}");
    }
}

#[test]
fn a_name_matches_in_every_spelling_that_its_registry_accepts() {
    for (kind, stored, trigger, params, count) in [
        (PackageKind::Python, "pyyaml", "denylist", "name=PyYAML", 1),
        (PackageKind::Python, "ruamel-yaml", "denylist", "name=ruamel.yaml", 1),
        (PackageKind::Python, "pyyaml", "metadata", "name=PyYAML;name_comparison==", 1),
        (PackageKind::Python, "pyyaml", "metadata", "name=PyYAML;name_comparison=!=", 0),
        (PackageKind::Nuget, "Newtonsoft.Json", "denylist", "name=newtonsoft.json", 1),
        (PackageKind::Npm, "JSONStream", "denylist", "name=jsonstream", 0),
    ] {
        assert_eq!(count_for(kind, &[[stored, "1.0", "/app"]], trigger, params), count, "{params}");
    }
}

#[test]
fn a_go_version_matches_with_any_prefix() {
    for (trigger, params, count) in [
        ("denylist", "name=stdlib;version=go1.22.3", 1),
        ("denylist", "name=stdlib;version=v1.22.3", 1),
        ("required_package", "name=stdlib;version=go1.21.0;version_match_type=minimum", 0),
        ("required_package", "name=stdlib;version=go1.23.0;version_match_type=minimum", 1),
    ] {
        assert_eq!(
            count_for(PackageKind::Go, &[["stdlib", "1.22.3", "/app"]], trigger, params),
            count,
            "{params}"
        );
    }
}

#[test]
fn an_imported_package_matches_by_the_name_in_its_document() {
    let document = r#"{"schema":{"version":"16.0.0"},"artifacts":[{"id":"1","name":"struts2-core",
        "version":"2.0","type":"java-archive","purl":"pkg:maven/org.apache.struts/core@2.0"}]}"#;

    let mut image = image();
    image.sbom = kedge_sbom::read(document.as_bytes()).unwrap();
    assert_eq!(found(&image, "packages", "denylist", "name=struts2-core").len(), 1);
}

#[test]
fn license_names_may_look_like_expressions() {
    const CDDL: &str = "Common Development and Distribution License";
    const LGPL: &str = "GNU Library or Lesser General Public License (LGPL)";
    let mut image = image();
    for (stated, trigger, wanted, count) in [
        (CDDL.to_owned(), "denylist_exact_match", CDDL, 1),
        (LGPL.to_uppercase(), "denylist_exact_match", LGPL, 1),
        (format!("MIT AND ({CDDL})"), "denylist_exact_match", CDDL, 1),
        (format!("MIT OR {CDDL}"), "denylist_exact_match", CDDL, 0),
        (format!("{CDDL} 1.1"), "denylist_exact_match", CDDL, 0),
        (format!("{CDDL} 1.1"), "denylist_partial_match", "Development and Distribution", 1),
    ] {
        image.sbom.packages[0].licenses = vec![stated.clone()];
        let found = found(&image, "licenses", trigger, &format!("licenses={wanted}"));
        assert_eq!(found.len(), count, "{stated}: {found:?}");
    }
}

/// A tag's first image has no drift, and all of its packages are new.
#[test]
fn a_tag_has_a_first_image() {
    let mut image = image();
    image.is_first = true;
    assert!(found(&image, "tag_drift", "packages_added", "").is_empty());
    let params = "package_type=all;only_new=true";
    assert_eq!(found(&image, "vulnerabilities", "package", params).len(), 4);
}

#[test]
fn a_scratch_image_has_no_data_of_a_distribution() {
    let mut image = image();
    image.sbom.packages.clear();
    image.sbom.distro = None;
    let found = found(&image, "vulnerabilities", "vulnerability_data_unavailable", "");
    assert!(found[0].contains("namespace: unknown"), "{found:?}");
}

#[test]
fn windows_lacks_data_only_if_it_was_not_checked() {
    let count =
        |image: &_| found(image, "vulnerabilities", "vulnerability_data_unavailable", "").len();
    let mut image = image();
    image.sbom.packages.clear();
    image.sbom.target.platform = "windows/amd64".parse().ok();
    assert_eq!(count(&image), 1);

    image.matches.as_mut().unwrap().coverage[0].scope = "cpe".into();
    assert_eq!(count(&image), 0);

    image.sbom.problems.push(Problem::degraded("os_not_supported", "windows", "no version"));
    assert_eq!(count(&image), 1);
}

#[test]
fn all_vulnerability_conditions_must_match() {
    let image = made_for("vulnerabilities", "package");
    let count = |params: &str| {
        found(&image, "vulnerabilities", "package", &format!("package_type=all;{params}")).len()
    };
    // Of the five vulnerabilities, one is `wont_fix`. Another has a fix and a score, is exploited,
    // and has been known since May.
    for (params, expected) in [
        ("vendor_only=false", 5),
        ("vendor_only=false;fix_state=wont_fix", 1),
        ("fix_state=fixed", 1),
        ("fix_available=false", 3),
        ("known_exploited_vulnerability=true", 1),
        ("known_exploited_vulnerability=false", 3),
        ("epss_score=0.61", 4),
        ("epss_score=0.62", 0),
        ("epss_percentile=0.9;epss_percentile_comparison=<", 0),
        ("cvss_v3_base_score=9.0", 1),
        // The other vulnerabilities have no score, so no comparison matches them.
        ("cvss_v3_base_score=9.9;cvss_v3_base_score_comparison=<", 1),
        ("vendor_cvss_v3_base_score=10;vendor_cvss_v3_base_score_comparison=<", 0),
        ("max_days_since_creation=30", 1),
        ("max_days_since_creation=0", 4),
        ("fix_available=true;max_days_since_fix=10", 1),
        ("fix_available=true;max_days_since_fix=20", 0),
        ("vex_status=none", 4),
        ("vex_status=affected", 0),
        ("package_path_exclude=/app/.*", 2),
    ] {
        assert_eq!(count(params), expected, "{params}");
    }
}

/// Language ecosystem databases rate most of their advisories, in which case NVD is not consulted.
#[test]
fn a_score_by_others_counts_where_that_of_nvd_is_not_known() {
    let mut image = image();
    let mut score = findings(&mut image)[1].severities[0].clone();
    score.source = "ghsa".into();
    findings(&mut image)[2].severities = vec![score];
    let params = "package_type=non-os;cvss_v3_base_score=9";
    let found = found(&image, "vulnerabilities", "package", params);
    assert!(found.len() == 1 && found[0].contains("(cvss_v3_base_score=9.8)"), "{found:?}");
}

/// Packages that the previous image had are not new.
#[test]
fn only_new_selects_new_packages() {
    let mut image = image();
    let params = "package_type=all;only_new=true";
    let message =
        "cannot be evaluated: the previous image with this tag is unknown or not analyzed";
    let evaluation =
        image.evaluate(&policy(&[rule("r", "vulnerabilities", "package", "STOP", params)]));
    assert_eq!(evaluation.findings[0].message, message);
    let mut before = image.sbom.clone();
    before.packages.retain(|package| package.name == "lodash");
    image.previous = Some(before);
    let found = found(&image, "vulnerabilities", "package", params);
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(!found.iter().any(|message| message.contains("lodash")));
}

#[test]
fn images_are_described_as_elsewhere() {
    let mut image = image();
    image.sbom.distro =
        Some(Distro { id: "alpine".into(), id_like: vec![], ..image.sbom.distro.clone().unwrap() });
    let like = "attribute=like_distro;check==;value=alpine";
    assert_eq!(found(&image, "metadata", "attribute", like).len(), 1);
    for line in [
        "map[22/tcp:{}]",
        "[22/tcp]",
        "[22/tcp 80/tcp]",
        "map[22/tcp:{} 80/tcp:{}]",
        "22",
        "80 22/tcp",
    ] {
        image.dockerfile = Some((format!("EXPOSE {line}\n"), DockerfileMode::Guessed));
        let found = found(&image, "dockerfile", "exposed_ports", "ports=22;type=denylist");
        assert_eq!(found.len(), 1, "{line}");
        assert!(found[0].contains("(22"), "{found:?}");
    }
    // A version matches all of its distribution builds.
    image.sbom.packages[0].kind = PackageKind::Apk;
    image.sbom.packages[0].version = "1.36.1-r5".into();
    for (version, count) in [("1.36.1", 1), ("1.36.1-r5", 1), ("1.36", 0), ("1.36.1-r4", 0)] {
        let params = format!("name=openssl;version={version}");
        assert_eq!(found(&image, "packages", "denylist", &params).len(), count, "{version}");
    }
}

#[test]
fn inherited_vulnerabilities_are_distinguished() {
    let mut image = image();
    let own = "package_type=all;inherited_from_base=false";
    let inherited = "package_type=all;inherited_from_base=true";
    assert_eq!(found(&image, "vulnerabilities", "package", own).len(), 4, "without a base");
    let mut base = image.sbom.clone();
    // The image and its base have different versions of openssl.
    base.packages[0].version = "0.9".into();
    image.base = Some(base);
    let theirs = found(&image, "vulnerabilities", "package", inherited);
    assert!(theirs.len() == 1 && theirs[0].contains("lodash"), "{theirs:?}");
    let ours = found(&image, "vulnerabilities", "package", own);
    assert!(ours.len() == 3 && !ours.contains(&theirs[0]), "{ours:?}");
}

/// If the case of a parameter name mattered, a rule would lack its data, or a verdict that depends
/// on the date would stay cached after that day.
#[test]
fn uppercase_parameters_require_the_same_data() {
    let params =
        "package_type=all;Only_New=true;INHERITED_FROM_BASE=false;MAX_DAYS_SINCE_CREATION=7";
    let document = policy(&[rule("r", "vulnerabilities", "package", "STOP", params)]);
    let policy = Policy::new(read(&document));
    assert!(policy.required_context().previous && policy.required_context().base);
}

#[test]
fn a_path_exclusion_must_match_every_copy_of_a_package() {
    let mut image = image();
    let findings = &mut image.matches.as_mut().unwrap().findings;
    findings.retain(|finding| finding.path.starts_with("/app/"));
    findings.truncate(1);
    let package = &mut image.sbom.packages[0];
    package.id = findings[0].package.clone();
    let paths =
        [findings[0].path.clone(), "/srv/copy".to_owned(), "/a.dist-info/RECORD".to_owned()];
    package.locations = paths.map(|path| Location { path, layer: None }).into();
    for (pattern, count) in [("/app/.*", 1), ("/srv/.*", 1), ("/(app|srv)/.*", 0)] {
        let params = format!("package_type=all;package_path_exclude={pattern}");
        assert_eq!(found(&image, "vulnerabilities", "package", &params).len(), count, "{pattern}");
    }
}
