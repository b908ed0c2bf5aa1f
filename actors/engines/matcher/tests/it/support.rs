//! End-of-life reporting.

use kedge_artifact::advisory::EndOfLife;
use kedge_artifact::package::PackageKind::{Deb, Rpm};
use kedge_artifact::time::Timestamp;
use kedge_matcher::MatchOptions;

use crate::fixture::*;

#[test]
fn ends_are_compared_with_the_age_of_the_data() {
    let end = |product: &str, support, life| EndOfLife {
        product: product.into(),
        release: "7".into(),
        support_ends: Some(Timestamp(support)),
        life_ends: Some(Timestamp(life)),
    };
    let mut feed = feed(Vec::new()).covering(&["rhel:7"]);
    feed.ends = vec![end("centos", 100, 200), end("rhel", 100, 2_000)];
    let check = |id: &str, data_time: Option<i64>, expect: &[&str]| {
        let data_time = data_time.map(Timestamp);
        let options = MatchOptions { data_time, ..MatchOptions::default() };
        let packages = vec![package(Rpm, "bash", "4.2-1")];
        let result = matches_with(distro(id, "7"), packages, &feed, &options);
        assert_eq!(codes(&result), expect, "{id} {data_time:?}");
    };
    // CentOS ended before RHEL, from which its data comes.
    check("centos", Some(200), &["distro_end_of_life"]);
    check("centos", Some(150), &["distro_support_ended"]);
    check("centos", Some(50), &[]);
    // The fixture's data was fetched at 1000.
    check("centos", None, &["distro_end_of_life"]);
    check("rhel", None, &["distro_support_ended"]);
    // This release has no end-of-life data.
    let result = matches(distro("debian", "12"), vec![package(Deb, "x", "1-1")], &feed);
    assert_eq!(codes(&result), ["advisory_data_missing"]);
}
