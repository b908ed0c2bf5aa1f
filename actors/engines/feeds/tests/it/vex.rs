//! Tests VEX documents in all three formats.

use crate::support::testdata;
use kedge_artifact::vex::StatementSource as _;
use kedge_feeds::vex::{Error, Index, Links, Statement, Status, UnusableReason, read};
use proptest::prelude::*;

fn statements(name: &str) -> Vec<Statement> {
    read(&testdata(name)).unwrap()
}

const DIGEST: &str = "sha256:abcdef0123456789abcdef0123456789abcdef0123456789abcdef0123456789";

#[test]
fn openvex() {
    let all = statements("vex/openvex.json");
    assert_eq!(all.len(), 2);
    assert_eq!(all[0].vulnerabilities, ["CVE-2030-1111", "GHSA-aaaa-bbbb-cccc"]);
    assert_eq!(all[0].products[1], DIGEST, "the digest in the package URL of an image");
    assert_eq!(all[0].subcomponents, ["pkg:pypi/test-pkg@1.1"]);
    assert_eq!((all[0].status, all[0].author.as_str()), (Status::NotAffected, "Vendor"));
    assert_eq!(all[0].justification, "vulnerable_code_not_in_execute_path");
    assert_eq!(all[0].text, "The module is never loaded.");
    assert_eq!(all[0].at, "2030-01-03".parse().ok(), "the statement's own time");
    assert_eq!(all[1].products, ["pkg:apk/alpine/openssl@3.1.4-r1", DIGEST]);
    assert_eq!((all[1].status, all[1].at), (Status::Affected, "2030-01-01".parse().ok()));
}

#[test]
fn csaf() {
    let all = statements("vex/csaf.json");
    let said: Vec<(Status, &str, &[String], &str, &str)> = all
        .iter()
        .map(|s| (s.status, s.products[0].as_str(), &*s.subcomponents, &*s.justification, &*s.text))
        .collect();
    let lib = "pkg:rpm/vendor/lib@1-1?arch=src";
    let expect = [
        // The platform has only a CPE, so the package becomes the product.
        (Status::NotAffected, lib, &[][..], "", "Built without it."),
        (Status::NotAffected, "pkg:oci/app@2", &[lib.into()][..], "component_not_present", ""),
        (Status::Affected, "pkg:oci/app@2", &[], "", "Update to 3."),
    ];
    assert_eq!(said, expect);
    assert_eq!((all[0].document.as_str(), all[0].at), ("VEX-2030-1", "2030-02-01".parse().ok()));
}

#[test]
fn cyclonedx() {
    let all = statements("vex/cyclonedx.json");
    let said: Vec<(&str, Status, &str, &[String])> = all
        .iter()
        .map(|s| (&*s.vulnerabilities[0], s.status, s.products[0].as_str(), &*s.subcomponents))
        .collect();
    let part = |version: &str| vec![format!("pkg:npm/%40x/left@{version}")];
    let expect = [
        ("CVE-2030-4444", Status::NotAffected, "pkg:oci/app@2", &*part("1.0.0")),
        ("CVE-2030-4444", Status::UnderInvestigation, "pkg:oci/app@2", &*part("1.0.1")),
        ("CVE-2030-5555", Status::Affected, "pkg:oci/app@2", &[]),
    ];
    assert_eq!(said, expect);
    assert_eq!(
        (all[0].justification.as_str(), all[0].text.as_str()),
        ("code_not_reachable", "Never called.")
    );
}

#[test]
fn rejects_invalid_vex_documents() {
    let check = |text: &str, expect: &str| {
        let error = read(text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(expect), "{text}: {error}");
    };
    check("{}", "unsupported VEX format");
    check("<xml/>", "failed to parse");
    check(r#"{"@context":"https://openvex.dev/ns"}"#, "missing field `statements`");
    let openvex = |statement: &str| {
        format!(r#"{{"@context":"https://openvex.dev/ns","@id":"d","statements":[{statement}]}}"#)
    };
    check(&openvex(r#"{"vulnerability":"CVE-2030-1","status":"fine"}"#), "unknown status 'fine'");
    check(
        &openvex(r#"{"vulnerability":"CVE-2030-1","status":"fixed"}"#),
        "in 'd' names no product",
    );
    check(
        &openvex(r#"{"vulnerability":"","status":"fixed","products":["pkg:a/b"]}"#),
        "no vulnerability",
    );
    let large = vec![b' '; kedge_feeds::limits::VEX_BYTES + 1];
    assert!(matches!(read(&large), Err(Error::Limit { name: "size in bytes", .. })));
    let deep = format!(
        r#"{{"document":{{"csaf_version":"2.0","publisher":{{"name":"x"}},"tracking":{{"id":"x"}}}},"product_tree":{}{}}}"#,
        r#"{"branches":["#.repeat(100_000),
        "]}".repeat(100_000)
    );
    check(&deep, "recursion limit");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn changed_documents_never_panic(name in 0usize..3, place in 0usize..2000, byte in any::<u8>()) {
        let name = ["vex/openvex.json", "vex/csaf.json", "vex/cyclonedx.json"][name];
        let mut bytes = testdata(name);
        let place = place % bytes.len();
        bytes[place] = byte;
        let _ = read(&bytes);
    }
}

/// Looks up a vulnerability in an index after serializing and reopening it.
fn about(index: &Index, id: &str, known: &[&str]) -> Vec<Statement> {
    let kept = Index::open(index.bytes().to_vec()).expect("its own bytes");
    assert_eq!(kept.summary(), index.summary());
    kept.about(id, &|name| known.iter().any(|known| name.contains(known))).unwrap()
}

#[test]
fn index_preserves_statements() {
    for name in ["vex/openvex.json", "vex/csaf.json", "vex/cyclonedx.json"] {
        let bytes = testdata(name);
        let index = Index::build(&bytes).unwrap();
        let all = read(&bytes).unwrap();
        assert_eq!(index.summary().statement_count, all.len() as u64);
        let usable = |names: &[String]| names.iter().any(|name| name.starts_with("pkg:"));
        let digests = |names: &[String]| names.iter().any(|name| name.starts_with("sha256:"));
        let usable: Vec<&Statement> = all
            .iter()
            .filter(|s| usable(&s.products) || digests(&s.products))
            .filter(|s| s.subcomponents.is_empty() || usable(&s.subcomponents))
            .collect();
        assert_eq!(index.summary().usable_count, usable.len() as u64, "{name}");
        for statement in usable {
            let id = statement.vulnerabilities[0].to_lowercase();
            assert!(about(&index, &id, &[""]).contains(statement), "{name}: {statement:?}");
        }
        assert!(about(&index, "CVE-1999-1", &[""]).is_empty());
    }
}

/// Builds an OpenVEX document with one statement for each product.
fn document(products: &[&str]) -> Vec<u8> {
    let statement = |product: &&str| {
        format!(
            r#"{{"vulnerability":{{"name":"CVE-2030-1","aliases":["GO-2030-1"]}},"status":"fixed",
                "products":[{{"@id":"{product}","subcomponents":[{{"@id":"pkg:npm/part@1"}}]}}]}}"#
        )
    };
    let statements: Vec<String> = products.iter().map(statement).collect();
    // Document-level fields may follow the statements.
    let (statements, context) = (statements.join(","), "https://openvex.dev/ns/v0.2.0");
    format!(r#"{{"statements":[{statements}],"@context":"{context}","@id":"d","author":"us"}}"#)
        .into_bytes()
}

#[test]
fn returns_only_requested_products() {
    let names: Vec<String> = (0..5_000).map(|number| format!("pkg:npm/app-{number}x")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let index = Index::build(&document(&names)).unwrap();
    assert!(index.bytes().len() < document(&names).len() / 10);
    for id in ["CVE-2030-1", "go-2030-1"] {
        let found = about(&index, id, &["app-77x", "part"]);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].products, ["pkg:npm/app-77x"]);
        assert_eq!((found[0].author.as_str(), found[0].document.as_str()), ("us", "d"));
    }
    assert!(about(&index, "CVE-2030-1", &["app-77x"]).is_empty(), "its part is not there");
    assert!(about(&index, "CVE-2030-1", &["part"]).is_empty());
}

#[test]
fn counts_unusable_statements() {
    let products = [
        "pkg:npm/a",
        "cpe:2.3:a:x:y",
        "Our Product",
        "pkg:npm",
        "pkg:npm/b@vers:npm/1|2",
        "sha256:0",
    ];
    let summary = Index::build(&document(&products)).unwrap().summary().clone();
    assert_eq!((summary.statement_count, summary.usable_count), (6, 2));
    let reported: Vec<(UnusableReason, u64, &str)> =
        summary.unusable.iter().map(|u| (u.reason, u.count, u.example.as_str())).collect();
    let expect = [
        (UnusableReason::NoPackageUrl, 2, "cpe:2.3:a:x:y"),
        (UnusableReason::MalformedPackageUrl, 1, "pkg:npm"),
        (UnusableReason::VersionRange, 1, "pkg:npm/b@vers:npm/1|2"),
    ];
    assert_eq!(reported, expect);
    assert!(!summary.names_repositories);
    assert!(Index::build(&document(&["pkg:oci/a"])).unwrap().summary().names_repositories);
}

#[test]
fn indexes_have_limits_and_versions() {
    let error = Index::build_within(&document(&["pkg:npm/a", "pkg:npm/b"]), 1).unwrap_err();
    assert!(matches!(error, Error::Limit { name: "number of statements", limit: 1 }));
    let bytes = Index::build(&document(&["pkg:npm/a"])).unwrap().bytes().to_vec();
    for length in 0..bytes.len() {
        assert!(Index::open(bytes[..length].to_vec()).is_none(), "{length}");
    }
    let mut newer = bytes;
    newer[8] += 1;
    assert!(Index::open(newer).is_none());
}

#[test]
fn image_references_are_products() {
    let by_digest = format!("registry.example.com/team/app@{DIGEST}");
    for (product, name) in [
        (by_digest.as_str(), DIGEST),
        (DIGEST, DIGEST),
        ("example.com/team/app:1", "pkg:docker/team/app@1?repository_url=example.com"),
        ("example.com/team/app", "example.com/team/app"),
        ("server:7", "server:7"),
    ] {
        let document = serde_json::json!({"@context": "https://openvex.dev/ns/v0.2.0", "statements":
            [{"vulnerability": "CVE-2030-1", "status": "fixed", "products": [{"@id": product}]}]});
        assert_eq!(read(document.to_string().as_bytes()).unwrap()[0].products, [name]);
    }
}

#[test]
fn a_bom_link_resolves_only_in_the_sbom_that_it_names() {
    const SERIAL: &str = "3e671687-395b-41f5-a30f-a58921a69b79";
    let sbom = serde_json::json!({"serialNumber": format!("urn:uuid:{SERIAL}"), "version": 2,
        "metadata": {"component": {"bom-ref": "root", "purl": "pkg:npm/shop@1"}},
        "components": [{"bom-ref": "left pad", "purl": "pkg:npm/left@1"}]});
    let links = Links::of(sbom.to_string().as_bytes());
    let products = |link: String| -> Vec<String> {
        let document = serde_json::json!({"bomFormat": "CycloneDX", "vulnerabilities": [{
            "id": "CVE-2030-1", "analysis": {"state": "not_affected"}, "affects": [{"ref": link}]}]});
        let index = Index::build_linked(document.to_string().as_bytes(), &links).unwrap();
        let statements = index.about("CVE-2030-1", &|_| true).unwrap();
        statements.into_iter().flat_map(|statement| statement.products).collect()
    };
    assert_eq!(products(format!("urn:cdx:{SERIAL}/2#left%20pad")), ["pkg:npm/left@1"]);
    assert_eq!(products(format!("urn:cdx:{SERIAL}/2#root")), ["pkg:npm/shop@1"]);
    assert_eq!(products(format!("urn:cdx:{SERIAL}/1#root")), [""; 0]);
}

#[test]
fn attached_statements_inherit_the_subject_and_count_image_names() {
    let subject = kedge_artifact::digest::Digest::of(b"image");
    let index = |products: &[&str]| {
        let document = serde_json::json!({"@context": "https://openvex.dev/ns", "statements": [
            {"vulnerability": "CVE-2030-1", "products": products, "status": "fixed"}]});
        Index::build_attached(document.to_string().as_bytes(), subject)
    };
    let inherited = index(&[]).unwrap().about("CVE-2030-1", &|_| true).unwrap();
    assert_eq!(inherited[0].products, [subject.to_string()]);
    let has_several = |products| index(products).unwrap().summary().names_several_images;
    assert!(!has_several(&["pkg:docker/vendor/app", "pkg:oci/vendor.example%2Fapp", "pkg:npm/a"]));
    assert!(has_several(&["pkg:oci/app", "pkg:oci/worker"]));
    assert!(index(&["Our Product"]).unwrap_err().to_string().contains("no statement can apply"));
}

#[test]
fn a_component_without_an_identifier_does_not_widen_a_statement() {
    use serde_json::json;
    let subjects = [DIGEST.to_owned()];
    for unknown in [
        json!({}),
        json!({"purl": "pkg:npm/a@1"}),
        json!({"hashes": {"sha-512": "ab"}}),
        json!("pkg:npm/a@1\n"),
    ] {
        for (products, parts) in [
            (json!([unknown]), json!([])),
            (json!([{"@id": DIGEST, "subcomponents": [unknown]}]), json!([])),
            (json!([DIGEST]), json!([unknown])),
            (json!([]), json!([unknown])),
        ] {
            let document = json!({"@context": "https://openvex.dev/ns", "statements": [{
                "vulnerability": "CVE-2030-1", "products": products, "subcomponents": parts,
                "status": "not_affected"}]});
            let text = document.to_string();
            let attested = [("vex", &subjects[..], text.as_bytes())];
            let index = Index::build_attested(attested, &Links::default()).unwrap();
            assert_eq!(index.summary().usable_count, 0, "{text}");
            assert_eq!(index.summary().unusable[0].example, "no identifier", "{text}");
        }
    }
}

#[test]
fn versions_of_a_component_without_a_package_url_do_not_clear_the_product() {
    let document = serde_json::json!({"bomFormat": "CycloneDX", "specVersion": "1.6",
        "metadata": {"component": {"bom-ref": "app", "purl": "pkg:oci/app"}},
        "components": [{"bom-ref": "lib", "name": "lib"}],
        "vulnerabilities": [{"id": "CVE-2030-1", "analysis": {"state": "not_affected"},
            "affects": [{"ref": "lib", "versions": [{"version": "1.0"}]}]}]});
    let index = Index::build(document.to_string().as_bytes()).unwrap();
    assert_eq!((index.summary().statement_count, index.summary().usable_count), (1, 0));
}
