//! The RPM packages of layered products get the findings of the image's content sets.

use super::{Statement, VEX_FIX, affected, document, fixed};
use crate::findings::{CLEAN, Document, dataset, encode, gaps, lines, rpm};
use crate::support::{Builder, tar};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::Package;
use kedge_feeds::dataset::{Dataset, Origin, PartBuilder, touched};
use kedge_feeds::source::{ARCHIVE_LATEST, CONTENT_SETS};
use kedge_feeds::{Source, parse};
use kedge_matcher::{MatchOptions, blank, content_set_remark, find_matches};
use serde_json::json;
use std::collections::HashSet;
use std::io::Cursor;

const OLDER: &str = "rhocp-4.15-for-rhel-9-x86_64-rpms";
const NEWER: &str = "rhocp-4.16-for-rhel-9-x86_64-rpms";
const GAP: [&str; 1] = ["layered_product"];
const UNFIXED: [&str; 1] = ["CVE-2030-0001 high NotFixed"];
const RHEL_FINDING: [&str; 1] = ["CVE-2030-0001 high 0:1.0-2.el9_4"];
const NEWER_FINDING: [&str; 1] = ["CVE-2030-0001 high 0:0.6-2.rhaos4.16.el9"];

const fn fixed_in(cpe: &'static str, purl: &'static str) -> Statement {
    Statement { cpe, ..fixed(cpe, purl) }
}

const OLDER_FIX: Statement = fixed_in("openshift:4.15::el9", "widget@0.5-2.rhaos4.15.el9?arch=src");
const NEWER_FIX: Statement = fixed_in("openshift:4.16::el9", "widget@0.6-2.rhaos4.16.el9?arch=src");
const OPERATOR_FIX: Statement = fixed_in("operator:1::el9", "operator@1.0-2.el9?arch=src");
const OPEN: Statement = affected("openshift-4", "openshift:4", "widget?arch=src");

fn archive(statements: &[Statement]) -> Document {
    let content = encode(&document(&[&VEX_FIX, statements].concat()));
    ("rhel", ARCHIVE_LATEST, tar(&[("2030/cve-2030-0001.json", &content)]))
}

fn map(newer_version: &str) -> Document {
    let entries = json!({
        OLDER: {"cpes": ["cpe:/a:redhat:openshift:4.15::el9", "cpe:/a:redhat:operator:1::el9"]},
        NEWER: {"cpes": [format!("cpe:/a:redhat:openshift:{newer_version}::el9")]},
        "add-on-rpms": {"cpes": ["cpe:/a:redhat:enterprise_linux:9::highavailability"]},
        "empty-rpms": {"cpes": []},
    });
    ("rhel", CONTENT_SETS, encode(&json!({"data": entries})))
}

fn feed(statements: &[Statement]) -> Dataset {
    dataset(&[archive(statements), map("4.16")])
}

/// Returns a feed in which each statement has the day of its erratum.
fn dated_feed(fixes: &[(Statement, &str)]) -> Dataset {
    let statements: Vec<Statement> = fixes.iter().map(|(fix, _)| *fix).chain(VEX_FIX).collect();
    let mut content = document(&statements);
    for (index, (_, day)) in fixes.iter().enumerate() {
        let remediation = &mut content["vulnerabilities"][0]["remediations"][index];
        remediation["date"] = json!(format!("{day}T00:00:00+00:00"));
    }

    let archive = tar(&[("2030/cve-2030-0001.json", &encode(&content))]);
    dataset(&[("rhel", ARCHIVE_LATEST, archive), map("4.16")])
}

/// Returns a feed in which OpenShift 4.15 had its last fix on 2030-01-01, and the others on `day`.
fn feed_until(day: &str) -> Dataset {
    dated_feed(&[(OLDER_FIX, "2030-01-01"), (NEWER_FIX, day), (OPERATOR_FIX, day)])
}

/// Returns the findings, followed by the codes of the gaps.
fn scan(data: &Dataset, content_sets: &[&str], package: Package) -> Vec<String> {
    let distro = Distro { id: "rhel".into(), version_id: "9.6".into(), ..Distro::default() };
    let mut sbom = blank::sbom(Some(distro), vec![package]);
    sbom.problems.extend(content_sets.iter().map(|name| content_set_remark(name)));

    let matches = find_matches(&sbom, data, &MatchOptions::default());
    lines(&matches).into_iter().chain(gaps(&matches).into_iter().map(str::to_owned)).collect()
}

fn widget(version: &str) -> Package {
    rpm("widget-libs", version, "")
}

#[test]
fn a_package_gets_only_the_fix_of_its_own_stream() {
    let data = feed(&[OLDER_FIX, NEWER_FIX, OPEN]);

    for sets in [&[NEWER][..], &[OLDER, NEWER], &[&format!("part!{NEWER}__9")]] {
        assert_eq!(scan(&data, sets, widget("0.6-1.rhaos4.16.el9")), NEWER_FINDING);
        assert_eq!(scan(&data, sets, widget("0.6-2.rhaos4.16.el9")), CLEAN);
    }
    assert_eq!(scan(&data, &[OLDER, NEWER], widget("0.5-2.rhaos4.15.el9")), CLEAN);
}

#[test]
fn a_stream_without_a_fix_gets_the_status_of_its_major_version() {
    assert_eq!(scan(&feed(&[NEWER_FIX, OPEN]), &[OLDER], widget("0.5-2.rhaos4.15.el9")), UNFIXED);
}

#[test]
fn a_package_of_rhel_gets_no_finding_of_a_product() {
    let data = feed(&[OPEN, fixed_in("openshift:4.16::el9", "widget@2.0-2.el9?arch=src")]);

    for sets in [&[][..], &[OLDER], &[NEWER], &["add-on-rpms"]] {
        assert_eq!(scan(&data, sets, widget("1.0-1.el9")), RHEL_FINDING);
        assert_eq!(scan(&data, sets, widget("1.0-2.el9_4")), CLEAN);
    }
}

#[test]
fn an_untagged_package_belongs_to_the_only_product_with_its_name_or_version() {
    let data = feed(&[
        fixed_in("openshift:4.16::el9", "widget@2.0-2.el9?arch=src"),
        Statement { purl: "gadget?arch=src", ..OPEN },
    ]);
    let gadget = Package { source: None, ..rpm("gadget", "1.0-1.el9", "") };

    assert_eq!(scan(&data, &[NEWER], gadget), UNFIXED);
    assert_eq!(scan(&data, &[NEWER], widget("2.0-1.el9")), ["CVE-2030-0001 high 0:2.0-2.el9"]);
}

#[test]
fn a_module_label_does_not_hide_a_fix() {
    let package = rpm("widget", "0.6-1.rhaos4.16.el9", "tools:el9:1:ab");
    assert_eq!(scan(&feed(&[NEWER_FIX]), &[NEWER], package), NEWER_FINDING);
}

#[test]
fn an_unaffected_stream_does_not_suppress_the_finding_of_another() {
    let data = feed(&[Statement { status: "known_not_affected", ..OLDER_FIX }, NEWER_FIX, OPEN]);
    assert_eq!(scan(&data, &[OLDER, NEWER], widget("0.6-1.el9ost")), NEWER_FINDING);
}

#[test]
fn a_repository_that_cannot_be_checked_is_a_gap() {
    for (data, name) in [
        (feed(&[NEWER_FIX]), "unknown-rpms"),
        (feed(&[NEWER_FIX]), "empty-rpms"),
        (dataset(&[archive(&[NEWER_FIX])]), NEWER),
        (feed(&[]), NEWER),
    ] {
        assert_eq!(scan(&data, &[name], widget("3.0-1.el9")), GAP, "{name}");
    }
}

#[test]
fn a_package_of_another_product_or_release_is_a_gap() {
    let data = feed(&[NEWER_FIX]);
    let ansible = Package { source: None, ..rpm("gadget", "1.0-1.el9ap", "") };

    assert_eq!(scan(&data, &[NEWER], ansible), GAP);
    assert_eq!(scan(&data, &[NEWER], widget("3.0-1.rhaos4.16.el8")), GAP);
}

#[test]
fn a_change_of_the_map_touches_only_its_content_set() {
    let [old, new] = ["4.15", "4.16"].map(|version| dataset(&[archive(&[OPEN]), map(version)]));
    assert_eq!(touched(&old, &new, &|_, _| false).unwrap(), Some([NEWER.to_owned()].into()));
}

#[test]
fn an_unusable_map_is_rejected() {
    let source = Source::named("rhel").unwrap();
    let oversized = json!({"data": {"a": {"cpes": vec!["cpe:/a:redhat:a:1"; 300]}}}).to_string();

    for text in ["<html>", "{}", r#"{"data": {}}"#, r#"{"data": {"a": {"ids": []}}}"#, &oversized] {
        assert!(parse(source, CONTENT_SETS, &mut Cursor::new(text), &mut drop).is_err(), "{text}");
    }
}

#[test]
fn a_stream_is_a_gap_once_it_lags_far_behind_a_later_version() {
    let [active, inactive] = ["2030-06-30", "2030-07-01"].map(feed_until);

    assert_eq!(scan(&active, &[OLDER], widget("0.5-2.rhaos4.15.el9")), CLEAN);
    assert_eq!(scan(&inactive, &[OLDER], widget("0.5-2.rhaos4.15.el9")), GAP);
    assert_eq!(scan(&inactive, &[OLDER], widget("3.0-1.el9")), GAP);
    assert_eq!(touched(&active, &inactive, &|_, _| false).unwrap(), None);
}

#[test]
fn an_inactive_stream_keeps_its_findings() {
    let result = scan(&feed_until("2031-01-01"), &[OLDER], widget("0.5-1.rhaos4.15.el9"));
    assert_eq!(result, ["CVE-2030-0001 high 0:0.5-2.rhaos4.15.el9", "layered_product"]);
}

#[test]
fn the_inactive_stream_of_a_base_image_is_a_gap_only_with_its_packages() {
    let data = feed_until("2031-01-01");

    assert_eq!(scan(&data, &[OLDER, NEWER], widget("0.6-2.rhaos4.16.el9")), CLEAN);
    assert_eq!(scan(&data, &[OLDER, NEWER], widget("0.5-2.rhaos4.15.el9")), GAP);
}

#[test]
fn all_streams_of_a_product_are_gaps_after_two_years_without_a_fix() {
    let [active, inactive] = ["2032-01-01", "2032-01-02"]
        .map(|day| dated_feed(&[(NEWER_FIX, "2030-01-01"), (OPERATOR_FIX, day)]));

    // The older stream has no rows.
    for name in [OLDER, NEWER] {
        assert_eq!(scan(&active, &[name], widget("3.0-1.el9")), CLEAN, "{name}");
        assert_eq!(scan(&inactive, &[name], widget("3.0-1.el9")), GAP, "{name}");
    }
}

#[test]
fn a_stream_stays_inactive_after_an_incremental_update() {
    let old = feed_until("2031-01-01");
    let changes = PartBuilder::new(Origin::of_segment("rhel", ARCHIVE_LATEST));

    let mut builder = Builder::new(Vec::new()).unwrap();
    let part = builder.commit_update(&old, changes, &HashSet::new(), 0).unwrap();

    let inactive = part.scopes.iter().filter(|it| !it.covered).map(|it| it.scope.label());
    assert_eq!(inactive.collect::<Vec<_>>(), ["rhel:9+openshift:4.15"]);
}

#[test]
fn the_end_of_life_is_a_gap_unless_the_version_has_extended_support() {
    // The test data is fetched on the first day of 1970.
    for (day, expected) in [("1970-01-01", &GAP[..]), ("1970-01-02", &[])] {
        let releases = ["4.15", "4.16"].map(|name| json!({"name": name, "eolFrom": day}));
        let dates = json!({"result": [{"name": "red-hat-openshift", "releases": releases}]});
        let data = dataset(&[
            archive(&[OLDER_FIX, NEWER_FIX]),
            map("4.16"),
            ("eol", "api/v1/products/full", encode(&dates)),
        ]);

        assert_eq!(scan(&data, &[OLDER], widget("0.5-2.rhaos4.15.el9")), expected);
        assert_eq!(scan(&data, &[NEWER], widget("0.6-2.rhaos4.16.el9")), CLEAN);
    }
}
