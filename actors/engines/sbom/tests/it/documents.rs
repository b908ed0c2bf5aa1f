//! SBOM documents: golden bytes, round trips, comparison.

use crate::sample::{awkward, crowd, info, module, sample};
use kedge_artifact::package::PackageKind;
use kedge_artifact::sbom::Sbom;
use kedge_sbom::convert::convert;
use kedge_sbom::diff::diff;
use kedge_sbom::limits::{
    SBOM_DOCUMENT_BYTES_MAX, SBOM_OBJECT_BYTES, SBOM_OBJECTS_MAX, SBOM_PACKAGES_MAX,
    SBOM_VALUES_MAX,
};
use kedge_sbom::{DocumentInfo, Format, detect, read, read_document, write};

/// Compares with a file in `testdata/golden`. `KEDGE_GOLDEN=write` updates the file.
#[expect(clippy::disallowed_methods, reason = "the test holds the files, not the engine")]
fn golden(name: &str, bytes: &[u8]) {
    let path = format!("{}/testdata/golden/{name}", env!("CARGO_MANIFEST_DIR"));
    let text = match serde_json::from_slice::<serde_json::Value>(bytes) {
        Ok(value) => serde_json::to_string_pretty(&value).unwrap() + "\n",
        // One element per line, for readable diffs.
        Err(_) => String::from_utf8(bytes.to_vec()).unwrap().replace("><", ">\n<") + "\n",
    };
    if std::env::var_os("KEDGE_GOLDEN").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap();
    assert!(golden == text, "{name} differs; if meant, run with KEDGE_GOLDEN=write and read it");
}

#[test]
fn golden_documents() {
    let sbom = sample();
    for (name, format) in [
        ("native.json", "kedge-json"),
        ("cyclonedx.json", "cyclonedx-json@1.6"),
        ("cyclonedx-1.4.json", "cyclonedx-json@1.4"),
        ("cyclonedx.xml", "cyclonedx-xml@1.5"),
        ("spdx.json", "spdx-json@2.3"),
        ("spdx.spdx", "spdx-tag-value@2.3"),
        ("spdx3.json", "spdx-json@3.0"),
        ("syft.json", "syft-json"),
    ] {
        golden(name, &write(&sbom, format.parse().unwrap(), &info()));
    }
}

/// The first release of kedge neither writes nor reads Java class packages and development flags.
#[test]
fn documents_of_the_first_release_are_read() {
    let text = String::from_utf8(write(&sample(), Format::Native, &info())).unwrap();
    let older = text.replace(r#","classes":"""#, "");
    let older = older.replace(r#""development":false,"#, "").replace(r#""development":true,"#, "");
    assert_ne!(older, text);
    let mut expected = sample();
    expected.packages.iter_mut().for_each(|package| package.development = false);
    assert_eq!(read(older.as_bytes()).unwrap(), expected);
}

/// Other tools use the same name for the kernel.
#[test]
fn a_distribution_may_be_called_linux() {
    let mut sbom = sample();
    sbom.distro.as_mut().unwrap().id = "linux".to_owned();
    assert_eq!(read(&write(&sbom, Format::CYCLONEDX, &info())).unwrap(), sbom);
}

/// Returns the formats that preserve an SBOM without loss.
fn whole() -> impl Iterator<Item = Format> {
    Format::ALL.into_iter().map(|(_, format)| format).filter(|format| *format != Format::Syft)
}

#[test]
fn exported_documents_round_trip() {
    for sbom in [sample(), awkward(), Sbom { packages: Vec::new(), ..plain() }] {
        for format in whole() {
            let bytes = write(&sbom, format, &info());
            assert_eq!(bytes, write(&sbom, format, &info()), "same bytes each time");
            let found = read_document(&bytes).unwrap();
            assert_eq!(found.sbom, sbom, "{format}");
            assert_eq!((found.format, found.issues, found.losses), (format, vec![], vec![]));
            let wanted = if format == Format::Native { "" } else { &*info().name };
            assert_eq!(found.info.name, wanted, "{format}");
            let again = convert(&bytes, format, Some(&info().name)).unwrap();
            assert!(format == Format::Native || again.bytes == bytes, "{format}");
        }
    }
}

/// Returns the number of bytes, objects and commas, as the reader counts them.
fn weight(bytes: &[u8]) -> [usize; 3] {
    let (mut objects, mut commas, mut text, mut escaped) = (0, 0, false, false);
    for byte in bytes {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => text = !text,
            b'{' if !text => objects += 1,
            b',' | b'[' if !text => commas += 1,
            _ => {}
        }
    }
    [bytes.len(), objects, commas]
}

/// Testing the largest image would take minutes, so this extrapolates from the cost of one more
/// package.
#[test]
fn largest_stored_sbom_is_readable_in_every_format() {
    for (name, format) in Format::ALL {
        let written = |count: usize| write(&crowd(count), format, &info());
        let (few, many) = (weight(&written(100)), weight(&written(300)));
        let all = |index: usize| (many[index] - few[index]) / 200 * SBOM_PACKAGES_MAX;
        let (bytes, objects, commas) = (all(0), all(1), all(2));
        assert!(bytes < SBOM_DOCUMENT_BYTES_MAX, "{name}: {bytes} bytes");
        let is_json = written(1).starts_with(b"{");
        let bound = bytes / SBOM_OBJECT_BYTES;
        assert!(!is_json || objects < SBOM_OBJECTS_MAX.max(bound), "{name}: {objects} objects");
        assert!(!is_json || commas < SBOM_VALUES_MAX.max(bound * 5), "{name}: {commas} values");
        assert!(format == Format::Syft || read(&written(300)).unwrap() == crowd(300), "{name}");
    }
}

fn plain() -> Sbom {
    Sbom { relationships: Vec::new(), ..sample() }
}

#[test]
fn output_does_not_depend_on_the_input_format() {
    let sbom = sample();
    for from in whole() {
        for to in Format::ALL.map(|(_, format)| format) {
            let direct = write(&sbom, to, &info());
            let bytes = write(&sbom, from, &info());
            let mut document = read_document(&bytes).unwrap();
            if from == Format::Native {
                document.info = info();
            }
            // Times are written in whole seconds.
            document.info.created = info().created;
            assert!(write(&document.sbom, to, &document.info) == direct, "{from} to {to}");
        }
    }
}

#[test]
fn formats_are_recognized() {
    for (_, format) in Format::ALL {
        let bytes = write(&sample(), format, &info());
        let family = |format: Format| format.name().split('@').next().unwrap().to_owned();
        assert_eq!(family(detect(&bytes).unwrap()), family(format));
        let marked = [&b"\xef\xbb\xbf"[..], &bytes].concat();
        assert_eq!(read(&marked).unwrap(), read(&bytes).unwrap());
    }
}

/// Data that Syft's schema can express survives a round trip.
#[test]
fn syft_documents_preserve_supported_fields() {
    let sbom = sample();
    let found = read(&write(&sbom, Format::Syft, &info())).unwrap();
    let facts = |sbom: &Sbom| {
        let mut rows: Vec<_> = sbom
            .packages
            .iter()
            .map(|p| {
                let source = p.source.clone().filter(|_| p.kind.is_os());
                let owner = p.owned_by.as_ref().and_then(|owner| {
                    Some(sbom.packages.iter().find(|p| p.id == *owner)?.name.clone())
                });
                let known = [PackageKind::Julia, PackageKind::Other].contains(&p.kind);
                let kind = (!known).then_some(p.kind);
                let names = (kind, p.name.clone(), p.version.clone(), p.purl.clone());
                (names, source, p.licenses.clone(), p.locations.clone(), owner)
            })
            .collect();
        rows.sort();
        rows
    };
    assert_eq!(facts(&found), facts(&sbom));
    assert_eq!(found.relationships.len(), sbom.relationships.len());
    assert_eq!(found.distro, sbom.distro);
    assert_eq!(
        (found.target.manifest, found.target.config),
        (sbom.target.manifest, sbom.target.config)
    );
}

#[test]
fn serial_numbers_depend_on_the_content() {
    let mut sbom = sample();
    let serial = |sbom: &Sbom, info: &DocumentInfo| {
        let bytes = write(sbom, Format::CYCLONEDX, info);
        let value: serde_json::Value = serde_json::from_slice(&bytes).unwrap();
        value["serialNumber"].as_str().unwrap().to_owned()
    };
    let first = serial(&sbom, &info());
    assert_ne!(first, serial(&sbom, &DocumentInfo::default()));
    let stored = write(&sbom, Format::Native, &info());
    let stored = DocumentInfo::of_stored(&stored, info().name, info().created);
    assert_eq!(first, serial(&sbom, &stored), "the same number with a node and without");
    sbom.packages.pop();
    assert_ne!(first, serial(&sbom, &info()));
    assert_eq!(first, serial(&sbom, &stored), "what was stored counts, however it is read");
}

#[test]
fn differences() {
    let of = |files: &[(&str, &str)]| {
        let packages = files.iter().map(|(name, version)| module(name, version)).collect();
        Sbom { packages, ..plain() }
    };
    let old = of(&[("same", "1"), ("gone", "1"), ("up", "1"), ("two", "1"), ("two", "2")]);
    let new = of(&[("new", "1"), ("two", "2"), ("two", "3"), ("up", "2"), ("same", "1")]);
    let found = diff(&old, &new);
    let one = |rows: &[kedge_sbom::diff::OneSidedPackage]| {
        rows.iter().map(|row| row.package.name.clone()).collect::<Vec<_>>()
    };
    assert_eq!((one(&found.added), one(&found.removed)), (vec!["new".into()], vec!["gone".into()]));
    let changed: Vec<_> = found
        .changed
        .iter()
        .map(|row| (row.package.name.as_str(), row.from.join(","), row.to.join(",")))
        .collect();
    assert_eq!(
        changed,
        [("two", "1".to_owned(), "3".to_owned()), ("up", "1".to_owned(), "2".to_owned())]
    );
    assert!(diff(&old, &old).is_empty());
}

#[test]
fn license_changes_are_reported() {
    let old = sample();
    let mut new = old.clone();
    let six = new.packages.iter_mut().find(|package| package.name == "six").unwrap();
    assert_eq!(six.licenses, ["MIT"]);
    six.licenses = vec!["Expat".into()];
    assert!(diff(&old, &new).is_empty(), "the same licence by another name");
    let six = new.packages.iter_mut().find(|package| package.name == "six").unwrap();
    six.licenses = vec!["ISC".into()];
    let found = diff(&old, &new).relicensed;
    assert_eq!(found.len(), 1);
    assert_eq!(
        (&*found[0].from, &*found[0].to),
        (&["MIT".to_owned()][..], &["ISC".to_owned()][..])
    );
    let six = new.packages.iter_mut().find(|package| package.name == "six").unwrap();
    six.licenses.clear();
    assert!(diff(&old, &new).is_empty(), "unknown is not another licence");
}

const PUBLIC_FORMATS: [Format; 5] = [
    Format::CYCLONEDX,
    Format::CycloneDxXml(kedge_sbom::CycloneDx::V1_6),
    Format::SpdxJson,
    Format::SpdxTagValue,
    Format::Spdx3,
];

#[test]
fn a_home_page_that_is_not_a_uri_is_omitted() {
    use kedge_artifact::package::PackageDetails;
    // kedge's own property repeats the text in any case, so compare the number of occurrences.
    let count = |homepage: &str, format: Format| {
        let mut sbom = sample();
        sbom.packages[0].details = PackageDetails::Npm { homepage: homepage.into() };
        String::from_utf8(write(&sbom, format, &info())).unwrap().matches(homepage).count()
    };
    for format in PUBLIC_FORMATS {
        let valid = count("https://git.example.com:8443/gadget", format);
        for invalid in ["https://git.example.com:team/gadget", "https://example.com/#a#b"] {
            assert_eq!(count(invalid, format) + 1, valid, "{format:?} {invalid}");
        }
    }
}

#[test]
fn licenses_beside_unknown_names_get_their_ids() {
    let mut sbom = sample();
    sbom.packages[0].licenses = vec!["AGPL-3+ or Custom".into(), "EUPL v1.2".into()];
    for format in PUBLIC_FORMATS {
        let text = String::from_utf8(write(&sbom, format, &info())).unwrap();
        assert!(text.contains("AGPL-3.0-or-later OR ") && text.contains("EUPL-1.2"), "{format:?}");
    }
}
