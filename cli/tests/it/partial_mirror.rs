//! A mirror that omits data never turns a gate's failure into a pass.

use crate::fixtures::{self, put};
use crate::run::{Home, Run};
use kedge_testkit::feeds::{END_OF_LIFE_PATH, OVERRIDES_PATH};
use serde_json::{Value, json};
use std::fs;

const TRACKER: &str = "security-tracker.debian.org/tracker/data/json";
const UBUNTU: &str = "security-metadata.canonical.com";
const SUSE: &str = "ftp.suse.com/pub/projects/security/oval/suse.linux.enterprise.server.15";

/// Returns a sample of a feed's format.
fn sample(name: &str) -> Vec<u8> {
    fs::read(format!("{}/../actors/engines/feeds/testdata/{name}", env!("CARGO_MANIFEST_DIR")))
        .unwrap()
}

fn home(files: &[(&str, &str)]) -> Home {
    let mut home = Home::new();
    home.set("KEDGE_FEEDS_MIRROR", "mirror");

    fixtures::mirror(&home.path("mirror"));
    for (path, name) in files {
        put(&home.path("mirror"), path, sample(name));
    }
    home
}

fn omit(home: &Home, path: &str) {
    fs::remove_file(home.path("mirror").join(path)).unwrap();
}

fn package(purl: &str) -> Value {
    let (path, version) = purl.split('?').next().unwrap().split_once('@').unwrap();
    json!({"type": "library", "name": path.rsplit('/').next(), "version": version, "purl": purl})
}

fn gate(home: &Home, component: &Value, flags: &[&str]) -> Run {
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [component]});
    put(&home.path(""), "sbom.json", sbom.to_string());

    home.run(&[&["scan", "sbom:sbom.json", "--fail-on", "critical", "-o", "json"], flags].concat())
}

/// Asserts the gap for a scan that fetches its own data, and for one after `db update`.
fn assert_gap(home: &Home, component: &Value, text: &str) {
    home.ok(&["db", "update", "--db-dir", "updated"]);

    for directory in ["updated", "scanned"] {
        let run = gate(home, component, &["--db-dir", directory]);
        assert_eq!(run.code, 1, "{directory}: {run:?}");
        assert!(run.json()["notChecked"].to_string().contains(text), "{directory}: {run:?}");
    }
}

#[test]
fn debians_advisory_lists_do_not_replace_its_tracker() {
    let lists = "salsa.debian.org/security-tracker-team/security-tracker/raw/master/data/DSA/list";
    let home = home(&[(lists, "dsa-list")]);
    let component = package("pkg:deb/debian/widget@1.0-1?distro=debian-12");
    assert_eq!(gate(&home, &component, &[]).code, 0);

    omit(&home, TRACKER);

    assert_gap(&home, &component, "the debian feed has not been downloaded yet");
}

#[test]
fn a_rebuild_of_rhel_needs_red_hats_feed_until_it_is_disabled() {
    let errata = "github.com/AlmaLinux/osv-database/advisories/almalinux8/ALSA-2030_100.json";
    let home = home(&[(errata, "osv/ALSA-2030_100.json")]);
    let component = package("pkg:rpm/almalinux/widget@1.0-1.el8?distro=almalinux-8");

    assert_gap(&home, &component, "the rhel feed has not been downloaded yet");

    home.ok(&["db", "update", "--disable", "rhel"]);
    assert_eq!(gate(&home, &component, &[]).code, 0);
}

#[test]
fn suses_document_of_fixes_does_not_replace_the_one_with_open_vulnerabilities() {
    let affected = format!("{SUSE}-affected.xml.gz");
    let home = home(&[(&format!("{SUSE}.xml.bz2"), "oval/suse.xml"), (&affected, "oval/suse.xml")]);
    let component = package("pkg:rpm/suse/widget@1.0-1?distro=sles-15.2");
    assert_eq!(gate(&home, &component, &[]).code, 0);

    omit(&home, &affected);

    assert_gap(&home, &component, "a mirror must have SUSE's -affected.xml.gz files");
}

#[test]
fn ubuntus_statements_do_not_replace_its_records() {
    let records = format!("{UBUNTU}/osv/osv-all.tar.xz");
    let statements = format!("{UBUNTU}/vex/cve/2030/CVE-2030-7001.json");
    let home = home(&[
        (&records, "ubuntu/UBUNTU-CVE-2030-7001.json"),
        (&statements, "ubuntu/CVE-2030-7001.json"),
    ]);
    let component = package("pkg:deb/ubuntu/widget@1.0-1?distro=ubuntu-22.04");
    assert_eq!(gate(&home, &component, &[]).code, 0);

    omit(&home, &records);

    assert_gap(&home, &component, "the ubuntu feed has not been downloaded yet");
}

#[test]
fn a_program_needs_the_overrides_of_nvd() {
    let nvd = "services.nvd.nist.gov/rest/json/cves/2.0";
    let home = home(&[(nvd, "nvd.json"), (OVERRIDES_PATH, "nvd-override.json")]);
    let cpe = "cpe:2.3:a:test:test_proxy:2:*:*:*:*:*:*:*";
    let component = json!({"type": "application", "name": "proxy", "version": "2", "cpe": cpe});
    assert_eq!(gate(&home, &component, &[]).code, 0);

    omit(&home, OVERRIDES_PATH);

    assert_gap(&home, &component, "the nvd-overrides feed has not been downloaded yet");
}

#[test]
fn an_ended_release_is_a_gap_without_the_feed_of_dates() {
    let main = json!({"distroversion": "v3.16", "packages": [{"pkg": {"name": "zlib", "secfixes": {"1-r0": ["CVE-2030-1"]}}}]});
    let home = home(&[]);
    put(&home.path("mirror"), "secdb.alpinelinux.org/v3.16/main.json", main.to_string());
    let component = package("pkg:apk/alpine/zlib@2-r0?distro=alpine-3.16.0");

    omit(&home, END_OF_LIFE_PATH);

    assert_gap(&home, &component, "distro_end_of_life");
}

#[test]
fn a_new_database_of_selected_feeds_has_a_gap_for_those_that_complete_them() {
    let home = home(&[("secdb.alpinelinux.org/v3.19/main.json", "secdb-main.json")]);
    home.ok(&["db", "update", "--driver", "alpine", "--driver", "eol", "--disable", "nvd"]);

    let run = gate(&home, &package("pkg:apk/alpine/musl@9-r0?distro=alpine-3.19.0"), &[]);

    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stdout.contains("the kev feed has not been downloaded yet"), "{run:?}");
}

#[test]
fn a_new_database_of_gos_own_feed_has_a_gap_for_the_malware_records() {
    let home = home(&[("vuln.go.dev/ID/GO-2030-0001.json", "osv/GO-2030-0001.json")]);
    home.ok(&["db", "update", "--driver", "govulndb"]);

    let run = gate(&home, &package("pkg:golang/example.org/widget@v1.0.0"), &[]);

    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stdout.contains("the malware records for Go"), "{run:?}");
}
