//! Data that affects findings but that other tools' documents omit.

use kedge_artifact::package::PackageDetails;
use kedge_artifact::sbom::Sbom;
use kedge_sbom::{MODULE_NOT_STATED, OWNER_NOT_STATED, read};

fn read_components(components: &str) -> Sbom {
    let text =
        format!(r#"{{"bomFormat":"CycloneDX","specVersion":"1.6","components":[{components}]}}"#);
    read(text.as_bytes()).unwrap()
}

fn component(name: &str, purl: &str) -> String {
    format!(r#"{{"type":"library","bom-ref":"{name}","name":"{name}","purl":"{purl}"}}"#)
}

fn has_problem(sbom: &Sbom, code: &str) -> bool {
    sbom.problems.iter().any(|problem| problem.code == code)
}

/// Returns the module label for a purl, and whether the SBOM reports it as missing.
fn module(purl: &str) -> (Option<String>, bool) {
    let sbom = read_components(&component("a", purl));
    let PackageDetails::Rpm { module, .. } = &sbom.packages[0].details else { panic!("no rpm") };
    (module.clone(), has_problem(&sbom, MODULE_NOT_STATED))
}

#[test]
fn release_indicates_whether_a_package_is_modular() {
    let label = "nodejs:18:8060020220101:abcd1234";
    for key in ["rpmmod", "modularitylabel"] {
        let purl = format!("pkg:rpm/almalinux/a@1-0.module_el8.6.0?{key}={label}");
        assert_eq!(module(&purl), (Some(label.to_owned()), false), "{key}");
    }
    // The stream is unknown, so the advisories of all streams apply.
    for release in ["0.module_el8.6.0%2B2781%2Bfed64c13", "0.module%2Bel8.6.0%2B2781%2Bfed64c13"] {
        assert_eq!(module(&format!("pkg:rpm/rocky/a@1-{release}")), (None, true), "{release}");
    }
    assert_eq!(module("pkg:rpm/redhat/a@1-3.el8"), (Some(String::new()), false));
    // Without a release, there is neither a label nor a remark.
    assert_eq!(module("pkg:rpm/redhat/a@1"), (None, false));
}

#[test]
fn missing_ownership_is_reported() {
    let deb = component("libguava-java", "pkg:deb/debian/libguava-java@31.1-1");
    let jar = component("guava", "pkg:maven/com.google.guava/guava@31.1-jre");
    assert!(has_problem(&read_components(&format!("{deb},{jar}")), OWNER_NOT_STATED));
    assert!(!has_problem(&read_components(&deb), OWNER_NOT_STATED));
    assert!(!has_problem(&read_components(&jar), OWNER_NOT_STATED));
    // Syft's format records ownership, so a missing relationship means that there is no owner.
    let syft = r#"{"schema":{"version":"16.0.0"},"artifacts":[
        {"id":"1","name":"libguava-java","version":"31.1-1","type":"deb",
          "purl":"pkg:deb/debian/libguava-java@31.1-1"},
        {"id":"2","name":"guava","version":"31.1-jre","type":"java-archive",
          "purl":"pkg:maven/com.google.guava/guava@31.1-jre"}]}"#;
    assert!(!has_problem(&read(syft.as_bytes()).unwrap(), OWNER_NOT_STATED));
}

/// Tools spell the same package differently.
#[test]
fn python_names_are_the_same_however_they_are_written() {
    for (written, purl, name) in [
        ("Django", "pkg:pypi/django@3.2.12", "django"),
        ("ruamel.yaml", "pkg:pypi/ruamel.yaml@0.17.21", "ruamel-yaml"),
        ("typing_extensions", "pkg:pypi/typing-extensions@4.7.0", "typing-extensions"),
    ] {
        let sbom = read_components(&component(written, purl));
        assert_eq!(sbom.packages[0].name, name);
    }
}

#[test]
fn versions_of_go_are_written_as_go_does() {
    for (purl, version) in [
        ("pkg:golang/stdlib@v1.23.4", "1.23.4"),
        ("pkg:golang/github.com/anchore/syft@1.18.1", "v1.18.1"),
        ("pkg:golang/github.com/anchore/syft@v1.18.1", "v1.18.1"),
        ("pkg:golang/example.org/app", ""),
    ] {
        assert_eq!(read_components(&component("a", purl)).packages[0].version, version, "{purl}");
    }
}

#[test]
fn unknown_distribution_is_ignored() {
    let deb = component("bash", "pkg:deb/debian/bash@5.2-1?distro=debian-12");
    let none = r#"{"type":"operating-system","name":"none"}"#;
    let sbom = read_components(&format!("{none},{deb}"));
    assert_eq!(sbom.distro.unwrap().label(), "debian:12");
}

#[test]
fn trivy_lists_the_distribution_as_a_package() {
    let text = r#"{"spdxVersion":"SPDX-2.3","SPDXID":"SPDXRef-DOCUMENT","name":"a",
        "dataLicense":"CC0-1.0","documentNamespace":"https://example.org/a",
        "creationInfo":{"created":"2026-01-01T00:00:00Z","creators":["Tool: trivy-dev"]},
        "packages":[{"SPDXID":"SPDXRef-OperatingSystem-1","name":"debian","versionInfo":"12.15",
            "primaryPackagePurpose":"OPERATING-SYSTEM"},
          {"SPDXID":"SPDXRef-Package-2","name":"bash","versionInfo":"5.2-1",
            "externalRefs":[{"referenceCategory":"PACKAGE-MANAGER","referenceType":"purl",
              "referenceLocator":"pkg:deb/debian/bash@5.2-1"}]}],
        "relationships":[{"spdxElementId":"SPDXRef-OperatingSystem-1",
            "relatedSpdxElement":"SPDXRef-Package-2","relationshipType":"CONTAINS"}]}"#;
    let sbom = read(text.as_bytes()).unwrap();
    assert_eq!(sbom.distro.unwrap().label(), "debian:12.15");
    let names: Vec<&str> = sbom.packages.iter().map(|package| &*package.name).collect();
    assert_eq!(names, ["bash"]);
    assert!(sbom.problems.iter().all(|problem| problem.code != "reference_dangling"));
}

#[test]
fn the_versions_in_a_java_manifest_are_imported() {
    for main in [
        r#"[{"key":"Implementation-Version","value":"5.1.4.RELEASE"}]"#,
        r#"{"Implementation-Version":"5.1.4.RELEASE"}"#,
    ] {
        let syft = format!(
            r#"{{"schema":{{"version":"16.0.0"}},"artifacts":[{{"id":"1","name":"a","version":"5.1.4",
            "type":"java-archive","purl":"pkg:maven/a/a@5.1.4","metadata":{{"manifest":{{"main":{main}}}}}}}]}}"#
        );
        let sbom = read(syft.as_bytes()).unwrap();

        let PackageDetails::Java { implementation_version, .. } = &sbom.packages[0].details else {
            panic!("no archive")
        };
        assert_eq!(implementation_version, "5.1.4.RELEASE");
    }
}
