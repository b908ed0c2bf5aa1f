//! Attached SBOMs, and files of attestations.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_artifact::digest::Digest;
use kedge_artifact::sbom::Sbom;
use kedge_sbom::limits::ATTESTATIONS_MAX;
use kedge_sbom::{attached, predicates};
use serde_json::{Value, json};

/// An SPDX document with packages that are given by package URL, or by name.
fn spdx(name: &str, packages: &[&str]) -> Vec<u8> {
    let package = |(index, text): (usize, &&str)| {
        let mut package = json!({"SPDXID": format!("SPDXRef-{index}"), "name": text});
        match text.starts_with("pkg:") {
            true => {
                package["externalRefs"] =
                    json!([{"referenceType": "purl", "referenceLocator": text}])
            }
            false => package["versionInfo"] = "1".into(),
        }
        package
    };
    let packages: Vec<Value> = packages.iter().enumerate().map(package).collect();
    json!({"spdxVersion": "SPDX-2.3", "name": name, "packages": packages}).to_string().into_bytes()
}

fn merged(own: &Sbom, document: &[u8]) -> Sbom {
    let (mut sbom, parsed) = (own.clone(), attached::read(document).map_err(|it| it.to_string()));
    attached::add(&mut sbom, Digest::of(document), &["vendor".into()], parsed);
    assert!(own.packages.iter().all(|package| sbom.packages.contains(package)));
    sbom
}

#[test]
fn only_other_software_is_added() {
    let own = [
        "pkg:deb/debian/zlib1g@1:1.2-1?arch=amd64&upstream=zlib&distro=debian-12",
        "pkg:golang/stdlib@1.22.3",
        "pkg:golang/example.com/app@(devel)",
        "pkg:maven/com.example/codec@2.0",
        "pkg:nuget/Example.Json@3",
    ];
    let own = kedge_sbom::read(&spdx("own", &own)).unwrap();
    let theirs = [
        "pkg:deb/debian/zlib1g@1.2-1?distro=debian-11",
        "pkg:deb/debian/zlib@1.2",
        "pkg:deb/debian/libatomic1@12?arch=arm64",
        "pkg:generic/zlib@1.2",
        "pkg:github/example/zlib@v1.2",
        "pkg:oci/app@sha256:00",
        "zlib1g",
        "pkg:golang/stdlib@go1.22.3",
        "pkg:golang/example.com/app@UNKNOWN",
        "pkg:maven/codec/codec@2.0",
        "pkg:nuget/example.json@3",
        "pkg:maven/com.example/codec@1.0",
        "pkg:npm/unversioned",
    ];
    let sbom = merged(&own, &spdx("theirs", &theirs));
    let added = sbom.packages.iter().filter(|package| !own.packages.contains(package));
    let added: Vec<_> = added.map(|it| (&*it.purl, &*it.locations[0].path)).collect();
    assert_eq!(added, [("pkg:maven/com.example/codec@1.0", "attached-sbom:vendor")]);
    assert_eq!(sbom.distro, own.distro);
    let remark = sbom.problems.iter().find(|it| it.code == attached::USED).unwrap();
    assert!(remark.message.ends_with("vendor: 1; skipped without a version or a known type: 1"));
    assert_eq!(merged(&sbom, &spdx("again", &theirs)).packages, sbom.packages);
}

#[test]
fn build_stages_add_nothing_and_an_unreadable_document_is_a_gap() {
    let own = kedge_sbom::read(&spdx("own", &[])).unwrap();
    for (name, is_image) in [
        ("sbom", true),
        ("sbom-sha256:00", true),
        ("sbom-context", false),
        ("/run/src/extras/sbom-build", false),
    ] {
        let sbom = merged(&own, &spdx(name, &["pkg:apk/alpine/musl@1-r0?distro=3.20"]));
        assert_eq!(
            (sbom.packages.len() == 1, sbom.distro.is_some()),
            (is_image, is_image),
            "{name}"
        );
    }
    let problems = merged(&own, b"{}").problems;
    assert!(problems.iter().any(|it| it.code == attached::UNREADABLE && it.is_gap()));
}

#[test]
fn attestations_are_unwrapped_in_every_form() {
    let subject = json!([{"digest": {"sha256": "00"}}]);
    let statement = json!({"predicateType": "t", "subject": subject, "predicate": {"a": 1}});
    let envelope = json!({"payload": STANDARD.encode(statement.to_string())});
    let lines = format!("{statement}\n{envelope}\n{}\n", json!({"dsseEnvelope": envelope}));
    let all = predicates(lines.as_bytes()).unwrap();
    let all: Vec<_> = all.iter().map(|it| it.parts()).collect();
    assert_eq!(all, [("t", &["sha256:00".to_owned()][..], &br#"{"a":1}"#[..]); 3]);
    assert_eq!(predicates(br#"{"a": 1}"#), Ok(Vec::new()));
    for (bad, cause) in [
        (lines[..lines.len() - 9].to_owned(), "attestation 3 has no"),
        (json!({"payload": "!"}).to_string(), "attestation 1 has no"),
        (statement.to_string().repeat(ATTESTATIONS_MAX + 1), "more than 1000"),
    ] {
        assert!(predicates(bad.as_bytes()).unwrap_err().contains(cause), "{cause}");
    }
}
