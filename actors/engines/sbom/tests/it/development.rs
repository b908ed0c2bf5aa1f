//! Development-only packages in other tools' documents.

use kedge_sbom::read;

/// Returns the package names in order, with an asterisk on development-only packages.
fn packages(text: &str) -> String {
    let sbom = read(text.as_bytes()).unwrap();
    let star = |development| if development { "*" } else { "" };
    let names: Vec<String> = sbom
        .packages
        .iter()
        .map(|package| format!("{}{}", package.name, star(package.development)))
        .collect();
    names.join(" ")
}

#[test]
fn cyclonedx_scopes_and_properties() {
    let component = |name: &str, more: &str| {
        format!(r#"{{"type":"library","name":"{name}","purl":"pkg:npm/{name}@1"{more}}}"#)
    };
    let property = |name: &str, value: &str| {
        format!(r#","properties":[{{"name":"{name}","value":"{value}"}}]"#)
    };
    let components = [
        component("a", ""),
        component("b", r#","scope":"required""#),
        component("c", r#","scope":"optional""#),
        component("d", r#","scope":"excluded""#),
        component("e", &property("cdx:npm:package:development", "true")),
        component("f", &property("cdx:npm:package:development", "false")),
        component("g", &property("cdx:composer:package:isDevRequirement", "true")),
        component("h", &property("cdx:maven:package:test", "true")),
        component("i", &property("cdx:poetry:group", "dev")),
        component("j", &property("cdx:poetry:group", "main")),
        component("k", &property("cdx:pipenv:category", "develop")),
        component("l", &property("cdx:pipenv:category", "default")),
        // The same package listed twice, once as a run-time dependency.
        component("m", r#","bom-ref":"1","scope":"excluded""#),
        component("m", r#","bom-ref":"2""#),
    ]
    .join(",");
    let text =
        format!(r#"{{"bomFormat":"CycloneDX","specVersion":"1.6","components":[{components}]}}"#);
    assert_eq!(packages(&text), "a b c d* e* f g* h* i* j k* l m");
    let text = "<bom xmlns=\"http://cyclonedx.org/schema/bom/1.5\"><components><component \
                type=\"library\"><name>a</name><version>1</version><scope>excluded</scope>\
                <purl>pkg:npm/a@1</purl></component></components></bom>";
    assert_eq!(packages(text), "a*");
}

#[test]
fn spdx_relationships() {
    let package = |name: &str| {
        format!(
            r#"{{"SPDXID":"SPDXRef-{name}","name":"{name}","versionInfo":"1","externalRefs":[
            {{"referenceType":"purl","referenceLocator":"pkg:npm/{name}@1"}}]}}"#
        )
    };
    let relation = |from: &str, kind: &str, to: &str| {
        format!(
            r#"{{"spdxElementId":"SPDXRef-{from}","relationshipType":"{kind}",
            "relatedSpdxElement":"SPDXRef-{to}"}}"#
        )
    };
    let names = ["app", "both", "dev", "inner", "run", "test", "tool"].map(package).join(",");
    let relations = [
        relation("dev", "DEV_DEPENDENCY_OF", "app"),
        relation("test", "TEST_DEPENDENCY_OF", "app"),
        relation("run", "DEPENDENCY_OF", "app"),
        relation("both", "DEV_DEPENDENCY_OF", "app"),
        relation("run", "DEPENDS_ON", "both"),
        relation("dev", "DEPENDS_ON", "inner"),
        relation("tool", "DEPENDS_ON", "run"),
    ]
    .join(",");
    let text = format!(
        r#"{{"spdxVersion":"SPDX-2.3","SPDXID":"SPDXRef-DOCUMENT","packages":[{names}],
        "relationships":[{relations}]}}"#
    );
    assert_eq!(packages(&text), "app both dev* inner* run test* tool");
    let element = |name: &str| {
        format!(
            r#"{{"type":"software_Package","spdxId":"urn:{name}","name":"{name}",
            "software_packageVersion":"1","software_packageUrl":"pkg:npm/{name}@1"}}"#
        )
    };
    let names = ["app", "build", "dev", "run"].map(element).join(",");
    let relation = |to: &str, scope: &str| {
        format!(
            r#"{{"type":"LifecycleScopedRelationship","spdxId":"urn:{to}-{scope}","from":"urn:app",
            "relationshipType":"dependsOn","scope":"{scope}","to":["urn:{to}"]}}"#
        )
    };
    let relations =
        [relation("build", "build"), relation("dev", "development"), relation("run", "runtime")]
            .join(",");
    let text = format!(
        r#"{{"@context":"https://spdx.org/rdf/3.0.1/spdx-context.jsonld","@graph":[{names},
        {relations}]}}"#
    );
    assert_eq!(packages(&text), "app build dev* run");
}

#[test]
fn syft_has_the_scope_of_maven() {
    let artifact = |name: &str, scope: &str| {
        format!(
            r#"{{"id":"{name}","name":"{name}","version":"1","type":"java-archive",
            "purl":"pkg:maven/g/{name}@1","metadata":{{"pomProperties":{{"groupId":"g",
            "artifactId":"{name}"{scope}}}}}}}"#
        )
    };
    let artifacts = [
        artifact("junit", r#","scope":"test""#),
        artifact("plain", ""),
        artifact("servlet", r#","scope":"provided""#),
    ]
    .join(",");
    let text = format!(
        r#"{{"artifacts":[{artifacts}],"artifactRelationships":[],"source":{{"id":"s","name":"s",
        "type":"directory"}},"schema":{{"version":"16.0.0"}},"descriptor":{{"name":"syft"}}}}"#
    );
    assert_eq!(packages(&text), "g:junit* g:plain g:servlet");
}

#[test]
fn the_root_module_of_a_go_project_is_not_a_package() {
    let document = |package_type: &str| {
        format!(
            r#"{{"bomFormat":"CycloneDX","specVersion":"1.6","components":[
                {{"type":"library","name":"example.com/app","purl":"pkg:golang/example.com/app",
                  "properties":[{{"name":"aquasecurity:trivy:PkgType","value":"{package_type}"}}]}},
                {{"type":"library","name":"example.com/lib","purl":"pkg:golang/example.com/lib@v1.0.0"}}]}}"#
        )
    };

    assert_eq!(packages(&document("gomod")), "example.com/lib");
    assert_eq!(packages(&document("gobinary")), "example.com/app example.com/lib");
}
