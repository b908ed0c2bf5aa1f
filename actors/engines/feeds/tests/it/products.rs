//! Tests the feeds for applications and products: NVD, GitHub, Wordfence, Bitnami and
//! endoflife.date.

use crate::support::{advisories, gzip, osv_zip, read, tar, testdata, zip};
use kedge_artifact::advisory::{
    Advisory, Affected, FixState, Level, SeverityScheme, Verdict, VulnerabilityStatus,
};
use kedge_feeds::source::{GIVEN, SOURCES};
use kedge_feeds::{Item, ParseError, Source, parse};

const NVD: &str = "rest/json/cves/2.0";

/// Formats a row's ranges, followed by its listed versions.
fn versions(row: &Affected) -> Vec<String> {
    let text = |bound: &Option<String>| bound.clone().unwrap_or_default();
    let range = |r: &kedge_artifact::advisory::Range| {
        format!("{}..{}|{}", text(&r.introduced), text(&r.fixed), text(&r.last_affected))
    };
    row.ranges.iter().map(range).chain(row.versions.iter().cloned()).collect()
}

fn rows<'a>(all: &'a [Advisory], id: &str) -> Vec<(&'a str, &'a Affected)> {
    let record = all.iter().find(|a| a.vulnerability.id == id).unwrap();
    record.affected.iter().map(|row| (row.package.as_str(), row)).collect()
}

#[test]
fn nvd_records_and_their_products() {
    let (all, report) = advisories("nvd", NVD, &testdata("nvd.json"));
    assert_eq!((all.len(), report.skipped), (4, 0));
    let first = &all[0].vulnerability;
    assert_eq!(first.status, VulnerabilityStatus::Disputed);
    assert_eq!((first.details.as_str(), first.cwes.len()), ("A flaw in Test Server.", 1));
    assert_eq!((first.ssvc.is_automatable, first.ssvc.is_total), (Some(true), Some(false)));
    assert_eq!(first.references.len(), 1, "only web links");
    let said: Vec<(&str, SeverityScheme, Option<f64>)> =
        first.severities.iter().map(|s| (s.source.as_str(), s.scheme, s.score)).collect();
    let expect = [
        ("nvd", SeverityScheme::Cvss31, Some(9.8)),
        ("nvd", SeverityScheme::Cvss2, Some(7.5)),
        ("cve@vendor.example", SeverityScheme::Cvss40, Some(9.3)),
        ("cisa-adp", SeverityScheme::Cvss31, Some(6.2)),
    ];
    assert_eq!(said, expect);
    let found = rows(&all, "CVE-2030-6001");
    let [(name, row), (_, exception), (_, plugin)] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!((*name, row.level), ("test:test_server", Level::Product));
    assert_eq!(versions(row), ["1.0..1.4|", "2.0..|2.3", "3.0-beta1"]);
    assert_eq!(
        (row.fix.state, row.fix.versions.as_slice()),
        (FixState::Fixed, &["1.4".into()][..])
    );
    // For "after 2.0", the range starts at 2.0 and this row excludes 2.0 itself.
    assert_eq!((exception.verdict, versions(exception)), (Verdict::Unaffected, vec!["2.0".into()]));
    assert_eq!(plugin.qualifiers.target_software, "wordpress");
    let status = |index: usize| all[index].vulnerability.status;
    assert_eq!(status(1), VulnerabilityStatus::Analyzing);
    assert_eq!(status(2), VulnerabilityStatus::Rejected);
    assert!(all[3].affected.is_empty());
    assert!(report.problems.iter().any(|p| p.code == "nvd_names_left_out"));
}

#[test]
fn required_products_become_platforms() {
    let (all, _) = advisories("nvd", NVD, &testdata("nvd.json"));
    let found: Vec<(&str, &[String], Vec<String>)> = rows(&all, "CVE-2030-6002")
        .into_iter()
        .map(|(name, row)| (name, row.qualifiers.platforms.as_slice(), versions(row)))
        .collect();
    let own = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
    // The operating systems are kept and the phone is dropped, because only operating systems apply
    // to an image.
    let systems = own(&["o:apple:macos:-", "o:microsoft:windows:-"]);
    let expect = [
        ("test:client", systems.as_slice(), own(&["..5|"])),
        ("test:host", &own(&["a:test:module:-"])[..], own(&["7.1"])),
        ("test:module", &own(&["a:test:host:7.1"])[..], own(&["-"])),
    ];
    assert_eq!(found, expect);
}

#[test]
fn pages_and_single_records_in_one_archive() {
    let alone = br#"{"vulnerabilities":[{"cve":{"id":"CVE-2030-6009","descriptions":[]}}]}"#;
    let pages = [("0.json", testdata("nvd.json")), ("CVE-2030-6009.json", alone.to_vec())];
    let pages = [(pages[0].0, &*pages[0].1), (pages[1].0, &*pages[1].1)];
    for bytes in [zip(&pages), gzip(&tar(&pages))] {
        assert_eq!(advisories("nvd", NVD, &bytes).0.len(), 5);
    }
    let limited = br#"{"message":"rate limit exceeded"}"#;
    assert!(matches!(read("nvd", NVD, limited), Err(ParseError::TooManyBad { .. })));
}

#[test]
fn overrides_name_products_in_place_of_nvd() {
    let archive = gzip(&tar(&[("x/data/2030/CVE-2030-6001.json", &testdata("nvd-override.json"))]));
    let (all, _) = advisories("nvd-overrides", "archive/refs/heads/main.tar.gz", &archive);
    assert_eq!(rows(&all, "CVE-2030-6001")[0].0, "test:test_proxy");
    assert_eq!(Source::named("nvd-overrides").unwrap().replaces(), Some("nvd"));
}

#[test]
fn github_ranges_are_joined_by_package() {
    let (all, report) = advisories("ghsa", "graphql", &testdata("ghsa.json"));
    let record = &all[0].vulnerability;
    assert_eq!((record.aliases.as_slice(), report.skipped), (&["CVE-2030-7001".into()][..], 0));
    assert_eq!(record.severities.len(), 2);
    let found = rows(&all, "GHSA-aaaa-bbbb-dddd");
    let [(_, left), (_, exception), (python, _)] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!(versions(left), ["1.0.0..1.4.2|", "2.0.0..|2.5.0", "1.0.0..1.4.2|"]);
    assert_eq!((left.scope.label().as_str(), &*left.fix.versions), ("npm", &["1.4.2".into()][..]));
    assert_eq!(versions(exception), ["2.0.0"]);
    assert_eq!(*python, "left-py");
    let error = read("ghsa", "graphql", br#"{"errors":[{"message":"Bad credentials"}]}"#);
    assert!(matches!(error, Err(ParseError::TooManyBad { .. })));
    let off: Vec<&str> = SOURCES.iter().filter(|s| s.needs_token()).map(|s| s.name).collect();
    assert_eq!(off, ["ghsa", "wordfence"]);
}

#[test]
fn wordpress_plugins_themes_and_core() {
    let document = "api/intelligence/v3/vulnerabilities/production";
    let (all, _) = advisories("wordfence", document, &testdata("wordfence.json"));
    let record = &all[0].vulnerability;
    assert_eq!(record.aliases, ["WORDFENCE-0a1b2c3d-0000-4000-8000-000000000001"]);
    assert_eq!(record.cwes, ["CWE-862"]);
    let found = rows(&all, "CVE-2030-8001");
    assert_eq!((found[0].0, versions(found[0].1)), ("test-form", vec!["..|1.2.3".into()]));
    assert_eq!((found[1].0, versions(found[1].1)), ("theme/test-theme", vec!["2.0..3.0|".into()]));
    assert_eq!((found[0].1.fix.state, found[1].1.fix.state), (FixState::Fixed, FixState::NotFixed));
    let core = rows(&all, "WORDFENCE-0a1b2c3d-0000-4000-8000-000000000002");
    assert_eq!((core[0].0, core[0].1.scope.label().as_str()), ("core/wordpress", "wordpress"));
}

#[test]
fn osv_ecosystems_with_rules_of_their_own() {
    let names = ["PSF-2030-1", "OSV-2030-1", "BIT-thing-2030-1", "DRUPAL-2030-1"];
    let (all, report) = advisories("osv", "npm/all.zip", &osv_zip(&names));
    let found = rows(&all, "PSF-2030-1");
    assert_eq!(
        (found[0].0, versions(found[0].1)),
        ("python:python", vec!["3.12.4".into(), "3.12.5".into()])
    );
    assert!(rows(&all, "OSV-2030-1").is_empty(), "a crash of a test program is no finding");
    assert!(report.problems.iter().any(|p| p.place == "OSS-Fuzz"));
    let found = rows(&all, "BIT-thing-2030-1");
    assert_eq!((found[0].0, found[0].1.scope.label().as_str()), ("thing", "bitnami"));
    assert_eq!(versions(found[0].1), ["3.8.0..3.8.6|", "3.9.0..3.9.5|"]);
    let found = rows(&all, "DRUPAL-CONTRIB-2030-1");
    assert_eq!((found[0].0, found[0].1.scope.label().as_str()), ("drupal/link_count", "packagist"));
}

#[test]
fn advisories_given_by_the_user() {
    let mut found = Vec::new();
    let record = testdata("osv/PYSEC-2030-1.json");
    let mut input = std::io::Cursor::new(record);
    parse(&GIVEN, "mine.json", &mut input, &mut |item| found.push(item)).unwrap();
    let Item::Advisory(advisory) = &found[0] else { panic!("{found:?}") };
    assert_eq!(advisory.vulnerability.driver, "given");
}

#[test]
fn end_of_life_dates_use_feed_names() {
    let (items, _) = read("eol", "api/v1/products/full", &testdata("eol.json")).unwrap();
    let found: Vec<String> = items
        .iter()
        .map(|item| {
            let Item::EndOfLife(end) = item else { panic!("{item:?}") };
            let day = |time: Option<kedge_artifact::time::Timestamp>| {
                time.map_or("-".into(), |time| time.to_string()[..10].to_owned())
            };
            format!(
                "{} {} {} {}",
                end.product,
                end.release,
                day(end.support_ends),
                day(end.life_ends)
            )
        })
        .collect();
    let expect = [
        "alpine 3.19 2025-11-01 2025-11-01",
        "alpine 3.99 - -",
        "ubuntu 24.04 2029-05-31 2029-05-31",
        "oldthing 1 2003-02-01 2003-02-01",
        "debian 12 2026-07-11 2028-06-09",
    ];
    assert_eq!(found, expect);
}
