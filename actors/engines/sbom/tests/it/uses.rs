//! Conversion, merging, validation and quality scores.

use crate::foreign::codes;
use crate::sample::{info, sample};
use kedge_artifact::package::{PackageDetails, PackageKind};
use kedge_sbom::convert::{convert, losses};
use kedge_sbom::merge::merge;
use kedge_sbom::quality::{Element, quality};
use kedge_sbom::validate::validate;
use kedge_sbom::{DocumentInfo, Format, read_document, write};

#[test]
fn losses_are_reported() {
    let sbom = sample();
    let found = |to: Format| -> Vec<String> {
        let row = |loss: kedge_sbom::Loss| {
            let word = if loss.carried { "carried" } else { "gone" };
            format!("{} {word} {}", loss.count, loss.fact)
        };
        losses(&sbom, &info(), to).into_iter().map(row).collect()
    };
    assert_eq!(found(Format::Native), ["1 gone document name", "1 gone document timestamp"]);
    let cyclonedx = found(Format::CYCLONEDX);
    assert!(
        cyclonedx.contains(&"1 carried ownership, written as a dependency".to_owned()),
        "{cyclonedx:?}"
    );
    assert!(!cyclonedx.iter().any(|loss| loss.contains("gone")), "{cyclonedx:?}");
    let old = found("cyclonedx-json@1.4".parse().unwrap());
    assert!(old.iter().any(|loss| loss.ends_with("carried package locations")), "{old:?}");
    assert!(found(Format::SPDX).contains(&"1 carried distribution".to_owned()));
    assert!(found(Format::Syft).iter().any(|loss| loss.contains("carried analysis problems")));
    let text =
        r#"{"bomFormat":"CycloneDX","specVersion":"1.6","vulnerabilities":[],"components":[]}"#;
    let converted = convert(text.as_bytes(), Format::SPDX, None).unwrap();
    assert_eq!(converted.losses[0].fact, "vulnerabilities");
    assert!(!converted.losses[0].carried);
}

#[test]
fn merging_deduplicates_and_records_provenance() {
    let named = |name: &str| {
        let bytes = write(
            &sample(),
            Format::CYCLONEDX,
            &DocumentInfo { name: name.into(), ..DocumentInfo::default() },
        );
        read_document(&bytes).unwrap()
    };
    let mut other = named("b");
    other.sbom.packages.retain(|package| package.kind == PackageKind::Npm);
    other.sbom.packages[0].name = "@s/new".into();
    let merged = merge(&[named("a"), other.clone(), named("a")]).unwrap();
    let parts: Vec<_> = merged.parts.iter().map(|part| part.name.as_str()).collect();
    assert_eq!(parts, ["a", "b", "a#2"]);
    assert_eq!(merged.sbom.packages.len(), sample().packages.len() + 1);
    assert_eq!(merged.sbom.relationships.len(), sample().relationships.len());
    assert_eq!(merged.sbom.distro, sample().distro);
    let find = |name: &str| merged.sbom.packages.iter().find(|p| p.name == name).unwrap();
    assert_eq!(merged.provenance[&find("@s/new").id], ["b"]);
    assert_eq!(merged.provenance[&find("six").id], ["a", "a#2"]);
    assert!(find("six").owned_by.is_some());
    assert!(find("six").locations[0].path.starts_with("a!/"));
    let problems = &merged.sbom.problems;
    assert_eq!(problems.iter().filter(|p| p.code == "sbom_merged_from").count(), 3);
    assert_eq!(merged, merge(&[named("a"), other, named("a")]).unwrap());
    assert_eq!(merge(&[]).unwrap().sbom.packages.len(), 0);
    for (_, format) in Format::ALL {
        assert!(validate(&write(&merged.sbom, format, &info())).is_valid(), "{format}");
    }
}

#[test]
fn native_documents_are_validated() {
    for (_, format) in Format::ALL {
        let found = validate(&write(&sample(), format, &info()));
        assert!(found.is_valid(), "{format}: {:?}", found.issues);
        assert_eq!((found.format, found.packages), (format.name(), sample().packages.len()));
    }
    let mut sbom = sample();
    let ids: Vec<_> = sbom.packages.iter().map(|package| package.id.clone()).collect();
    sbom.packages[0].owned_by = Some(ids[1].clone());
    sbom.packages[1].owned_by = Some(ids[0].clone());
    sbom.packages[2].purl = "pkg:".into();
    sbom.packages[3].id = ids[4].clone();
    let bytes = write(&sbom, Format::Native, &info());
    let found = codes(&bytes);
    for code in ["id_repeated", "ownership_cycle", "purl_invalid", "reference_dangling"] {
        assert!(found.contains(&code), "{code}: {found:?}");
    }
    assert_eq!(codes(b"{"), ["sbom_malformed"]);
}

#[test]
fn quality_counts_present_elements() {
    let document = read_document(&write(&sample(), Format::SPDX, &info())).unwrap();
    let found = quality(&document);
    let element = |name: &str| -> Element {
        let all = found.minimum.iter().chain(&found.more);
        all.into_iter().find(|element| element.name == name).unwrap().clone()
    };
    let total = sample().packages.len();
    let supplied = sample().packages.iter().filter(|package| package.origin.is_some()).count();
    assert_eq!((element("supplier").present, element("supplier").of), (supplied, total));
    assert_eq!(element("supplier").missing.len(), total - supplied);
    assert_eq!((element("version").present, element("name").present), (total, total));
    assert_eq!(element("timestamp").present, 1);
    assert!(!found.ntia_conformant && found.score < 100 && found.score > 80, "{}", found.score);
    let bare = r#"{"bomFormat":"CycloneDX","specVersion":"1.6","components":[{"type":"library","name":"x","purl":"pkg:npm/x"}]}"#;
    let found = quality(&read_document(bare.as_bytes()).unwrap());
    let there: Vec<_> = found.minimum.iter().map(|element| element.percent()).collect();
    assert_eq!(there, [0, 100, 0, 100, 0, 0, 0]);
    assert_eq!(found.score, 28);
}

#[test]
fn quality_counts_present_cpe_names() {
    let text = r#"{"bomFormat":"CycloneDX","specVersion":"1.6","components":[
        {"type":"library","name":"six","purl":"pkg:pypi/six@1.16.0"},
        {"type":"library","name":"a","version":"1","cpe":"cpe:2.3:a:a:a:1:*:*:*:*:*:*:*"}]}"#;
    let report = quality(&read_document(text.as_bytes()).unwrap());
    let cpe = report.more.iter().find(|element| element.name == "cpe").unwrap();
    assert_eq!((cpe.present, cpe.of), (1, 2));
}

#[test]
fn a_cpe_beside_a_package_url_is_kept_unless_it_is_a_guess() {
    for (tool, purl, product, is_kept) in [
        ("acme", "pkg:github/curl/curl@1", "haxx:curl", true),
        ("acme", "pkg:composer/roots/wordpress-core@1", "wordpress:wordpress", true),
        ("acme", "pkg:conan/cjson@1", "davegamble:cjson", true),
        ("acme", "pkg:npm/redis@1", "redislabs:redis", false),
        ("acme", "pkg:deb/debian/libcurl4@1", "haxx:curl", false),
        ("syft", "pkg:github/curl/curl@1", "haxx:curl", false),
    ] {
        let text = format!(
            r#"{{"bomFormat": "CycloneDX", "specVersion": "1.6", "metadata": {{"tools": [{{"name": "{tool}"}}]}},
            "components": [{{"type": "library", "name": "a", "purl": "{purl}",
                "cpe": "cpe:2.3:a:{product}:1:*:*:*:*:*:*:*"}}]}}"#
        );
        let details = &read_document(text.as_bytes()).unwrap().sbom.packages[0].details;

        assert_eq!(matches!(details, PackageDetails::Program { .. }), is_kept, "{tool} {purl}");
    }
}
