//! A cache that is shared between SBOMs does not change their results.

use std::collections::BTreeSet;
use std::sync::Arc;

use kedge_artifact::advisory::{SeverityRank, SeverityScheme};
use kedge_artifact::package::Package;
use kedge_artifact::package::PackageKind::{Deb, Npm, Python};
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching};
use proptest::prelude::*;

use crate::fixture::*;

const SCOPES: [&str; 4] = ["debian:11", "debian:12", "npm", "pypi"];
const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const VERSIONS: [&str; 5] = ["1.0", "2.0.0", "3.0.0", "weird one", "soon"];
const IDS: [&str; 5] = ["CVE-1", "CVE-2", "CVE-3", "GHSA-1", "GHSA-2"];

/// A row encoded as numbers: scope, package, ID, alias, fix, verdict, severity.
type Code = (usize, usize, usize, usize, usize, u8, usize);

fn code() -> impl Strategy<Value = Code> {
    (0..4usize, 0..4usize, 0..5usize, 0..5usize, 0..5usize, 0..8u8, 0..6usize)
}

fn decode(code: &Code) -> Row {
    let (scope, name, id, alias, fixed, says, rank) = *code;
    let row = row(SCOPES[scope], NAMES[name], IDS[id]).aliases(&[IDS[alias]]);
    let row = row.severity(SeverityScheme::Word, SeverityRank::ALL[rank], "test");
    match says {
        0 => row.unaffected(),
        1 => row.withdrawn(),
        2 => row,
        _ => row.fixed(VERSIONS[fixed]),
    }
}

fn packages(codes: &[(usize, usize, usize)]) -> Vec<Package> {
    let package = |(index, (kind, name, version)): (usize, &(usize, usize, usize))| {
        let kind = [Deb, Npm, Python][*kind];
        let mut package = package(kind, NAMES[*name], VERSIONS[*version]);
        package.id.0 = format!("p{index}");
        package.locations[0].path = format!("/{}/{index}", codes.len());
        package.development = (index + codes.len()).is_multiple_of(4);
        // The first packages own some of the others.
        owned_by(package, &format!("p{}", (index * 7) % 5))
    };
    codes.iter().enumerate().map(package).collect()
}

fn data(codes: &[Code], exploited: &BTreeSet<usize>) -> Feed {
    let mut feed = feed(codes.iter().map(decode).collect()).covering(&SCOPES);
    feed.kev = exploited.iter().map(|id| IDS[*id].to_owned()).collect();
    feed
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_result_does_not_depend_on_earlier_sboms(
        rows in prop::collection::vec(code(), 0..24),
        images in prop::collection::vec(
            (prop::collection::vec((0..3usize, 0..4usize, 0..4usize), 1..16), any::<[bool; 3]>()),
            2..6,
        ),
    ) {
        let feed = data(&rows, &BTreeSet::from([0]));
        let shared = AdvisoryCache::new();

        for (codes, [by_cve, development, is_older]) in images {
            let sbom = sbom(distro("debian", if is_older { "11" } else { "12" }), packages(&codes));
            let options = MatchOptions { by_cve, development, ..MatchOptions::default() };
            let with = |cache| {
                let matching = Matching { sbom: &sbom, source: &feed, options: &options, cache };
                (matching.find(), matching.cves_to_rate())
            };

            let empty = AdvisoryCache::new();
            prop_assert_eq!(with(&shared), with(&empty));
        }
    }
}

#[test]
fn equal_packages_share_their_findings_and_keep_their_own_ids() {
    let feed = feed(vec![row("npm", "left-pad", "GHSA-1")]);
    let options = MatchOptions::default();
    let cache = AdvisoryCache::new();

    let [first, second] = ["first", "second"].map(|id| {
        let mut package = package(Npm, "left-pad", "1.0.0");
        package.id.0 = id.to_owned();
        let sbom = sbom(None, vec![package]);
        Matching { sbom: &sbom, source: &feed, options: &options, cache: &cache }.find().findings
    });

    assert!(Arc::ptr_eq(&first[0].shared, &second[0].shared));
    assert_eq!(second[0].package.0, "second");
}

#[test]
fn packages_that_differ_in_one_field_do_not_share_their_result() {
    let for_arm = row("debian:12", "openssl", "CVE-1").fixed("2.0").architecture("arm64");
    let feed = feed(vec![for_arm]);
    let options = MatchOptions::default();
    let cache = AdvisoryCache::new();
    let finding_count = |package: &Package| {
        let sbom = sbom(distro("debian", "12"), vec![package.clone()]);
        Matching { sbom: &sbom, source: &feed, options: &options, cache: &cache }
            .find()
            .findings
            .len()
    };

    let mut affected = source(package(Deb, "libssl3", "1.0"), "openssl", None);
    affected.architecture = Some("arm64".to_owned());
    let others = [
        Package { architecture: Some("amd64".to_owned()), ..affected.clone() },
        Package { version: "2.0".to_owned(), ..affected.clone() },
        Package { source: None, ..affected.clone() },
        Package { origin: Some("OpenSSL Team <team@example.com>".to_owned()), ..affected.clone() },
    ];

    for other in &others {
        assert_eq!(finding_count(other), 0, "{other:?}");
        assert_eq!(finding_count(&affected), 1, "{other:?}");
    }
}

#[test]
fn lookups_include_source_packages_and_normalized_names() {
    let packages = vec![
        source(package(Deb, "libssl3", "3.0-1"), "openssl", None),
        package(Npm, "left-pad", "1.0.0"),
        package(Python, "Zope.Interface", "5.0"),
    ];
    let sbom = sbom(distro("debian", "12"), packages);
    let feed = feed(vec![row("npm", "left-pad", "GHSA-1")]).covering(&["debian:12", "pypi"]);
    let (options, shelf) = (MatchOptions::default(), AdvisoryCache::new());
    let matching = |source| Matching { sbom: &sbom, source, options: &options, cache: &shelf };
    let lookups = matching(&feed).lookups();
    let names: Vec<String> =
        lookups.iter().map(|(scope, name)| format!("{} {name}", scope.label())).collect();
    let expect = ["debian:12 libssl3", "debian:12 openssl", "npm left-pad", "pypi zope-interface"];
    assert_eq!(names, expect);
}
