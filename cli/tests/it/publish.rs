//! The checks of `db publish`. `.ci/packages/pipelines.sh` publishes data that passes all of them.

use crate::fixtures;
use crate::run::{Home, Run};
use kedge_feeds::SOURCES;
use kedge_fetch::bundle::SigningKey;
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;

/// A database with only Debian's data, in the forms that were once misread.
fn home(urgency: &str) -> Home {
    let home = Home::new();
    let mirror = home.path("mirror");

    let fixed = json!({"status": "resolved", "fixed_version": "1.9.16p2-3", "urgency": urgency});
    let unaffected = json!({"status": "resolved", "fixed_version": "0", "urgency": "unimportant"});
    let releases = json!({"bookworm": unaffected, "trixie": fixed, "sid": fixed});
    let tracker = json!({"sudo": {"CVE-2025-32463": {"releases": releases}}});
    fixtures::put(&mirror, "security-tracker.debian.org/tracker/data/json", tracker.to_string());

    let bullseye = json!({
        "name": "11", "releaseDate": "2021-08-14", "eolFrom": "2026-08-31", "eoesFrom": "2031-06-30",
    });
    let products = json!({"result": [{"name": "debian", "releases": [bullseye]}]});
    fixtures::put(&mirror, "endoflife.date/api/v1/products/full", products.to_string());

    let (_, pem) = SigningKey::generate().unwrap();
    fs::write(home.path("key.pem"), pem.as_bytes()).unwrap();
    home.ok(&["db", "update", "--mirror", "mirror"]);
    home
}

fn publish_checked(home: &Home) -> Run {
    home.run(&["db", "publish", "shared", "--key", "key.pem", "--check"])
}

#[test]
fn every_default_feed_has_a_probe_or_a_reason() {
    let defaults = SOURCES.iter().filter(|source| source.default_enabled);
    let names: BTreeSet<&str> = defaults.map(|source| source.name).collect();

    assert_eq!(kedge_matcher::probes::listed_feeds(), names);
}

#[test]
fn the_parsers_give_the_known_answers_for_debian() {
    let run = publish_checked(&home("not yet assigned"));

    assert!(run.stderr.contains("nothing was published"), "{run:?}");
    assert!(!run.stderr.contains("feed debian:"), "{run:?}");
    assert!(!run.stderr.contains("debian:11"), "{run:?}");
}

#[test]
fn wrong_or_partial_data_is_published_only_without_the_check() {
    let home = home("unimportant");

    let run = publish_checked(&home);
    assert_eq!(run.code, 1);
    assert!(run.stderr.contains("feed debian: CVE-2025-32463 is rated too low"), "{run:?}");
    assert!(run.stderr.contains("feed nvd: the data is missing"), "{run:?}");
    assert!(!home.path("shared").exists());

    home.ok(&["db", "publish", "shared", "--key", "key.pem"]);
}

#[test]
fn a_minimos_image_has_a_gap_that_names_its_disabled_feed() {
    let home = home("not yet assigned");
    let secdb = "packages.mini.dev/advisories/secdb/security.json";
    fixtures::put(&home.path("mirror"), secdb, "<html>This domain is for sale</html>");

    let update = home.ok(&["db", "update", "--mirror", "mirror"]);
    assert!(!update.stderr.contains("minimos"), "{update:?}");

    let check = publish_checked(&home);
    assert!(check.stderr.contains("feed nvd: the data is missing"), "{check:?}");
    assert!(!check.stderr.contains("feed minimos:"), "{check:?}");

    let root = home.path("root");
    fixtures::put(&root, "etc/os-release", "ID=minimos\nVERSION_ID=20241031\n");
    fixtures::put(&root, "lib/apk/db/installed", "P:widget\nV:1.0-r0\nA:x86_64\n\n");
    let scan = home.run(&["scan", "dir:root", "--offline", "--fail-on", "high"]);

    assert_eq!(scan.code, 1, "{scan:?}");
    assert!(scan.stdout.contains("--enable-feed minimos"), "{scan:?}");
}
