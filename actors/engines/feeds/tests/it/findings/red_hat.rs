//! Red Hat's two forms of VEX documents give the same findings.
//!
//! `vex/` lists source and binary packages with their architectures and modules. `vex-feed/` lists
//! source packages, often without either, and has a product for each minor release.

mod layered;

use super::{CLEAN, CVE, dataset, encode, findings, lines, rpm, scan_with};
use crate::support::tar;
use kedge_feeds::dataset::Dataset;
use kedge_matcher::MatchOptions;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const RHEL_9: &str = "enterprise_linux:9";
const APPSTREAM_9: &str = "enterprise_linux:9::appstream";

/// `cpe` and `purl` omit their constant prefixes.
#[derive(Clone, Copy)]
struct Statement {
    product: &'static str,
    cpe: &'static str,
    status: &'static str,
    purl: &'static str,
    impact: &'static str,
}

const fn fixed(product: &'static str, purl: &'static str) -> Statement {
    Statement { product, cpe: APPSTREAM_9, status: "fixed", purl, impact: "Important" }
}

const fn affected(product: &'static str, cpe: &'static str, purl: &'static str) -> Statement {
    Statement { product, cpe, status: "known_affected", purl, impact: "Important" }
}

const VEX_FIX: [Statement; 2] = [
    fixed("AppStream-9.4.0.Z.MAIN", "widget@1.0-2.el9_4?arch=src"),
    fixed("AppStream-9.4.0.Z.MAIN", "widget-libs@1.0-2.el9_4?arch=x86_64"),
];
const FEED_FIX: Statement = fixed("rhel-9.4.0::appstream", "widget@1.0-2.el9_4?arch=src&epoch=0");
const FEED_OPEN: Statement = affected("rhel-9", RHEL_9, "widget?arch=src");

fn branch(category: &str, id: &str, helper: &Value) -> Value {
    let product = json!({"name": id, "product_id": id, "product_identification_helper": helper});
    json!({"category": category, "name": id, "product": product})
}

fn document(statements: &[Statement]) -> Value {
    let mut branches = BTreeMap::new();
    let mut relationships = Vec::new();
    let mut statuses: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut remediations = Vec::new();
    let mut threats = Vec::new();

    for Statement { product, cpe, status, purl, impact } in statements {
        let platform = json!({"cpe": format!("cpe:/a:redhat:{cpe}")});
        let component = json!({"purl": format!("pkg:rpm/redhat/{purl}")});
        branches.insert(product, branch("product_name", product, &platform));
        branches.insert(purl, branch("product_version", purl, &component));

        let id = format!("{product}:{purl}");
        relationships.push(json!({
            "category": "default_component_of",
            "full_product_name": {"name": id, "product_id": id},
            "product_reference": purl,
            "relates_to_product_reference": product,
        }));

        let erratum = "https://access.redhat.com/errata/RHSA-2030:0001";
        remediations.push(if *status == "fixed" {
            json!({"category": "vendor_fix", "url": erratum, "product_ids": [id]})
        } else {
            json!({"category": "none_available", "details": "Affected", "product_ids": [id]})
        });
        threats.push(json!({"category": "impact", "details": impact, "product_ids": [id]}));
        statuses.entry(*status).or_default().push(id);
    }

    let branches = Vec::from_iter(branches.into_values());
    json!({
        "document": {"aggregate_severity": {"text": "Important"}, "tracking": {"status": "final"}},
        "product_tree": {
            "branches": [{"category": "vendor", "name": "Red Hat", "branches": branches}],
            "relationships": relationships,
        },
        "vulnerabilities": [{
            "cve": CVE,
            "product_status": statuses,
            "remediations": remediations,
            "threats": threats,
        }],
    })
}

/// Returns a dataset for each form, with the name of the form.
fn forms(vex: &[Statement], feed: &[Statement]) -> [(&'static str, Dataset); 2] {
    [("vex", vex), ("vex-feed", feed)].map(|(form, statements)| {
        let archive = tar(&[("2030/cve-2030-0001.json", &encode(&document(statements)))]);
        (form, dataset(&[("rhel", "archive_latest.txt", archive)]))
    })
}

fn library(data: &Dataset, release: &str, version: &str) -> Vec<String> {
    findings(data, release, rpm("widget-libs", version, ""))
}

#[test]
fn a_patched_package_is_clean_although_its_major_release_is_listed_as_affected() {
    for (form, data) in forms(&VEX_FIX, &[FEED_FIX, FEED_OPEN]) {
        assert_eq!(library(&data, "rhel:9.6", "1.0-2.el9_4"), CLEAN, "{form}");
        assert_eq!(library(&data, "rhel:9.6", "1.0-5.el9_6"), CLEAN, "{form}");
    }
}

#[test]
fn an_old_package_keeps_its_fix_although_its_major_release_is_listed_as_affected() {
    for (form, data) in forms(&VEX_FIX, &[FEED_OPEN, FEED_FIX]) {
        let expected = ["CVE-2030-0001 high 0:1.0-2.el9_4"];
        assert_eq!(library(&data, "rhel:9.6", "1.0-1.el9"), expected, "{form}");
    }
}

#[test]
fn a_source_package_without_an_architecture_matches_its_binary_packages() {
    let feed = Statement { purl: "widget@1.0-2.el9_4?epoch=0", ..FEED_FIX };
    for (form, data) in forms(&VEX_FIX, &[feed]) {
        let expected = ["CVE-2030-0001 high 0:1.0-2.el9_4"];
        assert_eq!(library(&data, "rhel:9.6", "1.0-1.el9"), expected, "{form}");
    }
}

#[test]
fn an_unfixed_binary_package_without_an_architecture_is_not_a_source_package() {
    let product = "red_hat_enterprise_linux_9";
    let vex = [affected(product, RHEL_9, "gadget?arch=src"), affected(product, RHEL_9, "widget")];
    let [(_, data), _] = forms(&vex, &[FEED_FIX]);

    let binary = findings(&data, "rhel:9.6", rpm("widget", "1.0-1.el9", ""));
    assert_eq!(binary, ["CVE-2030-0001 high NotFixed"]);
    assert_eq!(library(&data, "rhel:9.6", "1.0-1.el9"), CLEAN);
}

#[test]
fn a_build_target_is_not_a_module() {
    let vex = fixed("AppStream-9.4.0.Z.MAIN", "widget@2.0-1.el9?arch=src&rpmmod=el9");
    let feed = Statement { purl: "widget@2.0-1.el9?arch=src&epoch=0", ..FEED_FIX };

    for (form, data) in forms(&[vex], &[feed]) {
        let expected = ["CVE-2030-0001 high 0:2.0-1.el9"];
        assert_eq!(library(&data, "rhel:9.6", "1.0-1.el9"), expected, "{form}");
    }
}

#[test]
fn a_module_fix_applies_only_to_its_stream() {
    let vex = fixed(
        "AppStream-9.4.0.Z.MAIN",
        "widget@20.2-1.module%2Bel9.4.0%2B200%2Bbbbbbbbb?arch=src&rpmmod=widget:20:904002030:rhel9",
    );
    let purl = "widget@20.2-1.module%2Bel9.4.0%2B200%2Bbbbbbbbb?arch=src&epoch=0";

    for (form, data) in forms(&[vex], &[Statement { purl, ..FEED_FIX }]) {
        let build = |version: &str, label| {
            let version = format!("{version}-1.module+el9.3.0+100+aaaaaaaa");
            findings(&data, "rhel:9.6", rpm("widget-libs", &version, label))
        };

        let expected = ["CVE-2030-0001 high 0:20.2-1.module+el9.4.0+200+bbbbbbbb"];
        assert_eq!(build("20.1", "widget:20:903002030:rhel9"), expected, "{form}");
        assert_eq!(build("20.3", "widget:20:905002030:rhel9"), CLEAN, "{form}");
        assert_eq!(build("18.1", "widget:18:903002030:rhel9"), CLEAN, "{form}");
        assert_eq!(library(&data, "rhel:9.6", "16.1-1.el9"), CLEAN, "{form}");
    }
}

#[test]
fn an_open_flaw_of_extended_support_is_reported_for_rhel_7() {
    let vex = affected("red_hat_enterprise_linux_7", "enterprise_linux:7", "widget?arch=src");
    let feed = affected("rhel-7-els.els", "rhel_els:7", "widget?arch=src");

    for (form, data) in forms(&[vex], &[feed]) {
        let expected = ["CVE-2030-0001 high NotFixed"];
        assert_eq!(library(&data, "rhel:7.9", "1.0-1.el7"), expected, "{form}");
    }
}

#[test]
fn the_impact_of_a_product_replaces_the_aggregate_severity() {
    let low = |statement| Statement { impact: "Low", ..statement };
    let rhel_8 = affected("rhel-8", "enterprise_linux:8", "widget?arch=src");
    let vex = [low(VEX_FIX[0]), low(VEX_FIX[1]), rhel_8];

    for (form, data) in forms(&vex, &[low(FEED_FIX), rhel_8]) {
        let expected = ["CVE-2030-0001 low 0:1.0-2.el9_4"];
        assert_eq!(library(&data, "rhel:9.6", "1.0-1.el9"), expected, "{form}");

        let expected = ["CVE-2030-0001 high NotFixed"];
        assert_eq!(library(&data, "rhel:8.10", "1.0-1.el8"), expected, "{form}");
    }
}

#[test]
fn a_system_needs_the_fix_of_its_stream_even_if_the_main_line_is_clean() {
    let stream = Statement {
        cpe: "rhel_eus:9.2::appstream",
        ..fixed("AppStream-9.2.0.Z.EUS", "widget@1.0-5.el9_2?arch=src")
    };
    let unaffected = Statement { status: "known_not_affected", ..FEED_OPEN };
    let subscribed = MatchOptions { extended_support: Some(true), ..MatchOptions::default() };

    for (form, data) in forms(&[VEX_FIX[0], stream], &[unaffected, stream]) {
        let build = |version| {
            lines(&scan_with(&data, "rhel:9.2", rpm("widget-libs", version, ""), &subscribed))
        };

        assert_eq!(build("1.0-4.el9_2"), ["CVE-2030-0001 high 0:1.0-5.el9_2"], "{form}");
        assert_eq!(build("1.0-5.el9_2"), CLEAN, "{form}");

        let unsubscribed = library(&data, "rhel:9.2", "1.0-4.el9_2");
        assert_eq!(unsubscribed, ["CVE-2030-0001 high Unknown"], "{form}");
        assert_eq!(library(&data, "rhel:9.6", "1.0-4.el9_2"), CLEAN, "{form}");
    }
}

#[test]
fn an_unfixed_package_without_a_module_matches_modules_only_in_rhel_8() {
    let rhel_8 = affected("rhel-8", "enterprise_linux:8", "widget?arch=src");
    let stream = Statement { purl: "widget?arch=src&rpmmod=widget:2", ..rhel_8 };
    let [(_, omitted), (_, named)] = forms(&[rhel_8, FEED_OPEN], &[rhel_8, stream]);
    let module = || rpm("widget-libs", "1.4-1.module+el8.10.0+1+aaaaaaaa", "widget:1.4:810:a");

    assert_eq!(findings(&omitted, "rhel:8.10", module()), ["CVE-2030-0001 high NotFixed"]);
    assert_eq!(findings(&omitted, "rhel:9.6", module()), CLEAN);
    assert_eq!(findings(&named, "rhel:8.10", module()), CLEAN);
}

#[test]
fn a_binary_package_in_another_module_than_its_source_is_reported() {
    let statements = [
        "widget@3.9-7.module%2Bel9.4.0%2B2?arch=src&rpmmod=widget:3:904:a",
        "widget-debug@3.9-7.module%2Bel9.4.0%2B2?arch=x86_64&rpmmod=widget-devel:3:904:a",
        "gadget@1.0-1.module%2Bel9.3.0%2B1?arch=src&rpmmod=widget-devel:3:904:a",
    ];
    let statements = statements.map(|purl| fixed("AppStream-9.4.0.Z.MAIN", purl));
    let [(_, data), _] = forms(&statements, &[FEED_FIX]);

    let debug = rpm("widget-debug", "3.9-6.module+el9.3.0+1", "widget-devel:3:903:a");
    let expected = ["CVE-2030-0001 high 0:3.9-7.module+el9.4.0+2"];
    assert_eq!(findings(&data, "rhel:9.6", debug), expected);
}

#[test]
fn a_stream_fixes_a_modular_package_that_was_built_for_an_earlier_minor_release() {
    let main = fixed("MAIN", "widget@5.4-1.module%2Bel9.5.0%2B9?arch=src&rpmmod=widget:5:905:a");
    let stream = Statement {
        cpe: "rhel_eus:9.2::appstream",
        ..fixed("EUS", "widget@5.4-1.module%2Bel9.1.0%2B3?arch=src&rpmmod=widget:5:902:a")
    };
    let [(_, data), _] = forms(&[main, stream], &[FEED_FIX]);
    let reused = || rpm("widget-libs", "5.4-1.module+el9.1.0+3", "widget:5:901:a");

    assert_eq!(findings(&data, "rhel:9.2", reused()), CLEAN);
    assert_eq!(findings(&data, "rhel:9.3", reused()).len(), 1);
}

#[test]
fn the_fix_of_a_newer_minor_release_than_the_affected_one_is_the_fix_of_the_main_line() {
    let stream = Statement {
        cpe: "rhel_eus:9.8::appstream",
        ..fixed("rhel-9.8.z.eus::appstream", "widget@1.0-2.el9_8?arch=src")
    };
    let open = |product| affected(product, RHEL_9, "widget?arch=src");
    let [(_, older), (_, newer)] =
        forms(&[stream, open("rhel-9.7.z")], &[stream, open("rhel-9.9.z")]);

    assert_eq!(library(&older, "rhel:9.8", "1.0-1.el9_8"), ["CVE-2030-0001 high 0:1.0-2.el9_8"]);
    assert_eq!(library(&older, "rhel:9.9", "1.0-3.el9_9"), CLEAN);
    assert_eq!(library(&newer, "rhel:9.9", "1.0-3.el9_9"), ["CVE-2030-0001 high NotFixed"]);
}

#[test]
fn a_hardened_image_has_its_own_statements() {
    let fix = |purl| Statement { cpe: "hummingbird:1", ..fixed("hummingbird-1", purl) };
    let source = fix("widget@1.0-2.hum1?arch=src");
    let vex = [source, fix("widget-libs@1.0-2.hum1?arch=x86_64"), FEED_OPEN];

    for (form, data) in forms(&vex, &[source, FEED_OPEN]) {
        let expected = ["CVE-2030-0001 high 0:1.0-2.hum1"];
        assert_eq!(library(&data, "hummingbird:20251124", "1.0-1.hum1"), expected, "{form}");
        assert_eq!(library(&data, "hummingbird:20251124", "1.0-2.hum1"), CLEAN, "{form}");
    }
}
