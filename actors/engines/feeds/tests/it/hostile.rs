//! Damaged and malicious documents must produce typed errors or problems, without panics or
//! unbounded output.

use crate::support::{
    ALMA, Document, KEV, advisories, bzip2, distributions, gzip, osv_zip, plain_documents, read,
    tar, testdata, zip,
};
use kedge_feeds::{Item, ParseError, SOURCES, limits};
use proptest::prelude::*;
use std::sync::LazyLock;

#[test]
fn rejects_truncated_archives() {
    let whole = osv_zip(&["PYSEC-2030-1", "PYSEC-2030-2"]);
    for length in [0, 3, 100, whole.len() / 2, whole.len() - 5] {
        let error = read("osv", "PyPI/all.zip", &whole[..length]).unwrap_err();
        assert!(matches!(error, ParseError::Archive(_)), "{length}: {error}");
    }
    let record = testdata("osv/ALSA-2030_100.json");
    let tarball = tar(&[("a.json", &record)]);
    let cut = &tarball[..900];
    assert!(matches!(read("alma", ALMA, cut), Err(ParseError::Archive(_))));
    let packed = gzip(&tarball);
    let error = read("alma", ALMA, &packed[..packed.len() - 6]).unwrap_err();
    assert!(matches!(error, ParseError::Io(_)), "{error}");
}

#[test]
fn a_bomb_is_skipped_at_the_record_limit() {
    let zeros = vec![b' '; limits::RECORD_BYTES as usize + 1];
    let good = testdata("osv/PYSEC-2030-1.json");
    let mut members = vec![("bomb.json", zeros.as_slice())];
    let names: Vec<String> = (0..9).map(|index| format!("{index}.json")).collect();
    members.extend(names.iter().map(|name| (name.as_str(), good.as_slice())));
    for bytes in [zip(&members), gzip(&tar(&members))] {
        let (all, report) = advisories("osv", "PyPI/all.zip", &bytes);
        assert_eq!((all.len(), report.skipped), (9, 1));
        assert!(report.problems.iter().any(|p| p.code == "record_too_large"));
    }
}

#[test]
fn path_traversal_in_member_names_is_harmless() {
    let good = testdata("osv/PYSEC-2030-1.json");
    let bytes = zip(&[("../../../etc/cron.d/x.json", &good), ("/abs/y.json", &good)]);
    assert_eq!(advisories("osv", "PyPI/all.zip", &bytes).0.len(), 2);
}

#[test]
fn wrong_types_and_duplicate_keys_cost_one_record() {
    let good = testdata("osv/PYSEC-2030-1.json");
    let bad: [&[u8]; 8] = [
        br#"{"id":7}"#,
        br#"[]"#,
        br#"{"id":"X-1","id":"X-2"}"#,
        br#"{"id":"../x y","affected":[]}"#,
        br#"{"id":"X-1","withdrawn":"yesterday"}"#,
        br#"{"id":"X-1","affected":[{"package":{"ecosystem":"PyPI","name":""},"versions":["1"]}]}"#,
        br#"{"id":"X-1","affected":[{"package":{"ecosystem":"PyPI","name":"a"},"versions":["\u0007"]}]}"#,
        br#"{"id":"X-1","affected":"all of them"}"#,
    ];
    for record in bad {
        let names: Vec<String> = (0..9).map(|index| format!("{index}.json")).collect();
        let mut members: Vec<(&str, &[u8])> =
            names.iter().map(|name| (name.as_str(), good.as_slice())).collect();
        members.push(("bad.json", record));
        let (all, report) = advisories("osv", "PyPI/all.zip", &zip(&members));
        assert_eq!((all.len(), report.skipped), (9, 1), "{}", String::from_utf8_lossy(record));
        assert!(report.problems.iter().any(|p| p.place == "bad.json"));
    }
}

#[test]
fn a_changed_format_is_not_an_empty_feed() {
    let records = zip(&[("a.json", br#"{"name":"x"}"#), ("b.json", br#"{"name":"y"}"#)]);
    let error = read("osv", "PyPI/all.zip", &records).unwrap_err();
    assert!(matches!(error, ParseError::TooManyBad { skipped: 2, total: 2, .. }), "{error}");
    let debian = br#"{"p":{"CVE-2030-1000":{"releases":{"bookworm":{"status":"new word"}}}}}"#;
    assert!(matches!(read("debian", "d", debian), Err(ParseError::TooManyBad { .. })));
    for text in ["[]", "{\"a\":", "<html>", "{} trailing"] {
        assert!(read("debian", "tracker/data/json", text.as_bytes()).is_err(), "{text}");
        assert!(read("alpine", "v3.1/main.json", text.as_bytes()).is_err(), "{text}");
        assert!(read("kev", KEV, text.as_bytes()).is_err(), "{text}");
        assert!(read("epss", "e", text.as_bytes()).is_err(), "{text}");
        for driver in ["nvd", "nvd-overrides", "ghsa", "wordfence", "eol"] {
            assert!(read(driver, "d", text.as_bytes()).is_err(), "{driver} {text}");
        }
    }
}

#[test]
fn an_endless_line_is_over_the_limit() {
    let mut csv = testdata("epss.csv");
    csv.extend(vec![b'7'; 8 << 20]);
    for bytes in [gzip(&csv), csv] {
        let error = read("epss", "e", &bytes).unwrap_err();
        assert!(matches!(error, ParseError::Limit { name: "line length in bytes", .. }), "{error}");
    }
}

#[test]
fn truncates_long_texts() {
    let long = "x".repeat(8 << 20);
    let text = format!(
        r#"{{"p":{{"CVE-2030-1000":{{"description":"{long}","releases":{{"bookworm":{{"status":"open"}}}}}}}}}}"#
    );
    let (all, _) = advisories("debian", "tracker/data/json", text.as_bytes());
    assert_eq!(all[0].vulnerability.details.chars().count(), limits::DETAILS_CHARS);
}

#[test]
fn scores_outside_their_range_are_skipped() {
    let mut csv = testdata("epss.csv");
    for _ in 0..6 {
        csv.extend(b"CVE-2030-1234,0.5,0.5\n");
    }
    csv.extend(b"CVE-2030-1235,1.5,0.5\nCVE-2030-1235,NaN,0.5\n");
    let (items, report) = read("epss", "e", &csv).unwrap();
    assert_eq!((items.len(), report.skipped), (8, 2));
}

/// A condition is copied into every row that it applies to, so a 100 KiB record could otherwise
/// expand to gigabytes.
#[test]
fn limits_the_expansion_of_conditions() {
    let name = |vulnerable: bool, n: usize| {
        format!(r#"{{"vulnerable":{vulnerable},"criteria":"cpe:2.3:a:v:p{n}:1:*:*:*:*:*:*:*"}}"#)
    };
    let list = |vulnerable| (0..1000).map(|n| name(vulnerable, n)).collect::<Vec<_>>().join(",");
    let node = |vulnerable, operator: &str| {
        format!(r#"{{"operator":"{operator}","cpeMatch":[{}]}}"#, list(vulnerable))
    };
    let record = |id: &str, nodes: &str| {
        format!(
            r#"{{"cve":{{"id":"{id}","configurations":[{{"operator":"AND","nodes":[{nodes}]}}]}}}}"#
        )
    };
    let pairs = record("CVE-2030-0001", &format!("{},{}", node(true, "OR"), node(false, "OR")));
    // Each name requires all the others, but only one is kept as its platform.
    let all = record("CVE-2030-0002", &node(true, "AND"));
    let good: Vec<String> = (3..9).map(|n| record(&format!("CVE-2030-000{n}"), "")).collect();
    let page = format!(r#"{{"vulnerabilities":[{pairs},{all},{}]}}"#, good.join(","));
    let (records, report) = advisories("nvd", "rest/json/cves/2.0", page.as_bytes());
    assert_eq!((records.len(), report.skipped), (7, 1));
    assert!(report.problems.iter().any(|problem| problem.message.contains("too many platforms")));
    assert_eq!(records[0].affected.len(), 1000);
}

/// Line-based formats, in which truncation cannot be detected.
const LISTS: [&str; 2] = ["alpine-rejections", "debian-advisories"];

#[test]
fn rejects_truncated_documents() {
    for (driver, document, whole) in distributions() {
        for length in [0, 1, whole.len() / 3, whole.len() - 12] {
            let read = read(driver, document, &whole[..length]);
            assert!(read.is_err() || LISTS.contains(&driver), "{driver} {document} {length}");
        }
    }
}

#[test]
fn error_pages_are_errors() {
    let page = b"<html><head><title>503</title></head>\n<body>Service Unavailable</body></html>";
    for source in SOURCES {
        assert!(read(source.name, "d", page).is_err(), "{}", source.name);
    }
}

/// Reordered or repeated input changes only the order of the output.
#[test]
fn member_order_does_not_change_the_records() {
    let names = ["USN-9001-1", "UBUNTU-CVE-2030-7002", "UBUNTU-CVE-2030-7001"];
    let mut back = names;
    back.reverse();
    let ids = |names: &[&str]| {
        let archive = crate::support::ubuntu(names);
        let (mut all, _) = advisories("ubuntu", crate::support::OSV, &archive);
        all.sort_by(|a, b| a.vulnerability.id.cmp(&b.vulnerability.id));
        all
    };
    assert_eq!(ids(&names), ids(&back));
    let twice = ids(&[names[0], names[0], names[2], names[2]]);
    assert_eq!((twice.len(), &twice[0]), (2, &twice[1]));
    // OVAL tests may precede the definitions that use them.
    let text = String::from_utf8(testdata("oval/azurelinux.xml")).unwrap();
    let (head, rest) = text.split_once("  <definitions>").unwrap();
    let (definitions, tests) = rest.split_once("</definitions>").unwrap();
    let (tests, end) = tests.split_once("</oval_definitions>").unwrap();
    let moved =
        format!("{head}{tests}<definitions>{definitions}</definitions></oval_definitions>{end}");
    let name = "azurelinux-3.0-oval.xml";
    let read = |text: &str| advisories("azurelinux", name, text.as_bytes()).0;
    assert_eq!(read(&moved), read(&text));
}

#[test]
fn rejects_xml_bombs() {
    let laughs = "<!DOCTYPE a [<!ENTITY a \"ha\"><!ENTITY b \"&a;&a;&a;&a;&a;&a;&a;&a;\">]>";
    for (driver, document, root) in [
        ("oracle", "o", "oval_definitions"),
        ("sles", "o", "oval_definitions"),
        ("azurelinux", "azurelinux-3.0-oval.xml", "oval_definitions"),
        ("amazon", crate::support::AMAZON, "updates"),
    ] {
        let check = |bytes: &[u8], expect: &str| {
            let error = read(driver, document, bytes).unwrap_err().to_string();
            assert!(error.contains(expect), "{driver} {expect}: {error}");
        };
        let text = format!("{laughs}<{root}><definitions>&b;</definitions></{root}>");
        check(text.as_bytes(), "document type declarations");
        check(&bzip2(text.as_bytes()), "document type declarations");
        check(format!("<{root}>{}", "<criteria>".repeat(1000)).as_bytes(), "XML nesting depth");
        let endless = format!("<{root}><definitions a='{}", "x".repeat(5 << 20));
        check(endless.as_bytes(), "XML tag or text size in bytes");
    }
}

/// Real documents are shallow. The JSON parser fails long before the stack overflows.
#[test]
fn deep_json_costs_one_record() {
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    let text = format!(r#"{{"openssl":{{"CVE-2030-9701":{deep}}}}}"#);
    for driver in ["debian", "echo"] {
        let error = read(driver, "d", text.as_bytes()).unwrap_err();
        assert!(matches!(error, ParseError::TooManyBad { skipped: 1, .. }), "{driver}: {error}");
    }
    let branches = format!(r#"{{"product_tree":{{"branches":{deep}}}}}"#);
    assert!(read("rhel", "d", branches.as_bytes()).is_err());
}

#[test]
fn a_compressed_bomb_is_skipped_at_the_record_limit() {
    let bomb = vec![b' '; limits::RECORD_BYTES as usize + 1];
    let good = testdata("osv/ALSA-2030_100.json");
    let names: Vec<String> = (0..9).map(|index| format!("{index}.json")).collect();
    let mut members = vec![("bomb.json", bomb.as_slice())];
    members.extend(names.iter().map(|name| (name.as_str(), good.as_slice())));
    let bytes = zstd::encode_all(&*tar(&members), 1).unwrap();
    let (all, report) = advisories("alma", ALMA, &bytes);
    assert_eq!((all.len(), report.skipped), (9, 1));
}

/// Returns true if the item has no name or version that would break a terminal, a key or a lookup.
fn is_clean(item: &Item) -> bool {
    let Item::Advisory(advisory) = item else { return true };
    let plain = |text: &String| text.len() <= 512 && !text.chars().any(char::is_control);
    plain(&advisory.vulnerability.id)
        && advisory.affected.iter().all(|row| {
            let bounds = row.ranges.iter().flat_map(|range| {
                [&range.introduced, &range.fixed, &range.last_affected].into_iter().flatten()
            });
            !row.package.is_empty()
                && plain(&row.package)
                && row.fix.versions.iter().chain(bounds).all(plain)
        })
}

static DOCUMENTS: LazyLock<Vec<Document>> = LazyLock::new(plain_documents);

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
        for source in SOURCES {
            let _ = read(source.name, "d", &bytes);
        }
    }

    /// Uses uncompressed documents, so that the changed byte reaches the parsers.
    #[test]
    fn changed_bytes_never_panic_nor_get_through(place in any::<prop::sample::Index>(), byte in any::<u8>()) {
        for (driver, document, bytes) in DOCUMENTS.iter() {
            let mut bytes = bytes.clone();
            let place = place.index(bytes.len());
            bytes[place] = byte;
            if let Ok((items, _)) = read(driver, document, &bytes) {
                prop_assert!(items.iter().all(is_clean), "{driver}");
            }
        }
    }

    #[test]
    fn flipped_bits_in_an_archive_never_panic(place in 0usize..2000, bit in 0u8..8) {
        let mut bytes = osv_zip(&["PYSEC-2030-1", "PYSEC-2030-2"]);
        let place = place % bytes.len();
        bytes[place] ^= 1 << bit;
        let _ = read("osv", "PyPI/all.zip", &bytes);
    }
}
