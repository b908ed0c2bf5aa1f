//! Tests which existing match results a new generation invalidates.

use crate::support::{Builder, add, maven, open, testdata, zip};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{self, Dataset};
use std::collections::BTreeSet;

/// Debian's openssl has CVE-2030-5001, which is rated by a Python package's record, and
/// CVE-2030-5002, which has an EPSS score.
fn data(vector: &str, score: &str, rejected: &str) -> Dataset {
    let mut builder = Builder::new(Vec::new()).unwrap();
    add(&mut builder, "debian", "tracker/data/json", &testdata("debian.json"), 1);
    let record = String::from_utf8(testdata("osv/PYSEC-2030-1.json")).unwrap();
    let record = record.replace("CVE-2030-1111", "CVE-2030-5001").replace("AV:N", vector);
    add(&mut builder, "osv", "PyPI/all.zip", &zip(&[("a.json", record.as_bytes())]), 1);
    let scores = format!(
        "#model_version:v1,score_date:2030-01-07T00:00:00+0000\ncve,epss,percentile\n\
         CVE-2030-5002,{score},0.5\n"
    );
    add(&mut builder, "epss", "epss_scores-current.csv.gz", scores.as_bytes(), 1);
    add(&mut builder, "alpine", "v3.19/main.json", &testdata("secdb-main.json"), 1);
    let rejections = format!("{rejected}:\n  - CVE-2030-4003\n");
    add(&mut builder, "alpine-rejections", "main.yaml", rejections.as_bytes(), 1);
    open(builder.finish(Timestamp(2)).unwrap().0)
}

fn touched(old: &Dataset, new: &Dataset) -> Option<BTreeSet<String>> {
    dataset::touched(old, new, &|was, is| was != is).unwrap()
}

#[test]
fn ratings_and_scores_touch_the_packages_of_every_record() {
    let old = data("AV:N", "0.101", "openssl");
    assert_eq!(touched(&old, &data("AV:N", "0.104", "openssl")), Some(BTreeSet::new()));
    for new in [data("AV:L", "0.101", "openssl"), data("AV:N", "0.2", "openssl")] {
        let found = touched(&old, &new).unwrap();
        assert!(found.contains("openssl") && !found.contains("zlib"), "{found:?}");
    }
}

#[test]
fn scores_that_do_not_matter_touch_nothing() {
    let [old, new] = ["0.1", "0.9"].map(|score| data("AV:N", score, "openssl"));
    assert_eq!(dataset::touched(&old, &new, &|_, _| false).unwrap(), Some(BTreeSet::new()));
}

#[test]
fn rows_for_all_releases_touch_their_packages() {
    let found = touched(&data("AV:N", "0", "openssl"), &data("AV:N", "0", "musl")).unwrap();
    assert_eq!(Vec::from_iter(found), ["musl", "openssl"]);
}

#[test]
fn packages_are_touched_by_their_short_names_too() {
    let data = |score: &str| {
        let mut builder = Builder::new(Vec::new()).unwrap();
        add(&mut builder, "osv", "Maven/all.zip", &maven(&["org.acme:gson"], score), 1);
        open(builder.finish(Timestamp(2)).unwrap().0)
    };
    let found = touched(&data("AV:N"), &data("AV:L")).unwrap();
    assert_eq!(Vec::from_iter(found), ["gson", "org.acme:gson"]);
}

#[test]
fn another_kind_of_data_touches_everything() {
    let old = data("AV:N", "0", "openssl");
    let mut builder = Builder::new(Vec::new()).unwrap();
    add(&mut builder, "debian", "tracker/data/json", &testdata("debian.json"), 1);
    let new = open(builder.finish(Timestamp(2)).unwrap().0);
    assert_eq!(touched(&old, &new), None);
}

#[test]
fn rejecting_an_unrated_cve_touches_the_packages_of_other_feeds() {
    let data = |status: &str| {
        let mut builder = Builder::new(Vec::new()).unwrap();
        add(&mut builder, "debian", "tracker/data/json", &testdata("debian.json"), 1);
        let page = format!(
            r#"{{"resultsPerPage": 1, "startIndex": 0, "totalResults": 1, "vulnerabilities":
                [{{"cve": {{"id": "CVE-2030-5001", "vulnStatus": "{status}"}}}}]}}"#
        );
        add(&mut builder, "nvd", "rest/json/cves/2.0", page.as_bytes(), 1);
        open(builder.finish(Timestamp(2)).unwrap().0)
    };
    let found = touched(&data("Received"), &data("Rejected")).unwrap();
    assert!(found.contains("openssl"), "{found:?}");
}
