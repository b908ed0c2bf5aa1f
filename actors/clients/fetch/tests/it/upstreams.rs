//! Releases that are discovered from an index, and Amazon Linux 2 extras.

use crate::server::{Reply, Server, file};
use crate::support::{TestDir, distro, opened, reason, run, state, testdata};
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::time::DAY_MS;
use kedge_fetch::{DriverState, Options, SyncOutcome};
use sha2::{Digest, Sha256};

pub(crate) const SUSE: &str = "ftp.suse.com/pub/projects/security/oval";
const PHOTON: &str = "packages.broadcom.com/photon/photon_cve_metadata";
const AZURE: &str = "raw.githubusercontent.com/microsoft/AzureLinuxVulnerabilityData/main";
const AMAZON: &str = "cdn.amazonlinux.com";

pub(crate) fn options(place: &TestDir, feeds: &[&str], day: i64) -> Options {
    let mut options = place.options((20_000 + day) * DAY_MS);
    options.drivers = feeds.iter().map(|feed| (*feed).to_owned()).collect();
    options
}

pub(crate) fn served(place: &TestDir, server: &Server, feeds: &[&str], day: i64) -> Options {
    Options { mirror: Some(server.url.parse().unwrap()), ..options(place, feeds, day) }
}

pub(crate) fn documents(outcome: &SyncOutcome) -> Vec<&str> {
    opened(outcome).manifest().inputs().map(|(_, input)| input.document.as_str()).collect()
}

pub(crate) fn leap(release: &str) -> Vec<u8> {
    let oval = String::from_utf8(testdata("oval/suse.xml")).unwrap();
    oval.replace("sles-release", "Leap-release").replace("15.2", release).into_bytes()
}

#[tokio::test]
async fn new_releases_are_discovered() {
    let place = TestDir::new();
    place.put(&format!("{SUSE}/opensuse.leap.15.6.xml.bz2"), &leap("15.6"));
    place.put(&format!("{SUSE}/opensuse.leap.17.0-affected.xml.gz"), &leap("17.0"));
    let listing =
        "<html><pre><a href=\"opensuse.leap.17.0-affected.xml.gz\">opensuse.leap..&gt;</a>";
    place.put(&format!("{SUSE}/index.html"), listing.as_bytes());
    place.put(&format!("{PHOTON}/photon_versions.json"), br#"{"branches": ["6.0", "dev"]}"#);
    place.put(&format!("{PHOTON}/cve_data_photon6.0.json"), &testdata("photon.json"));
    place.put(&format!("{AZURE}/azurelinux-4.0-oval.xml"), &testdata("oval/azurelinux.xml"));
    let server = Server::files(&place.path("mirror")).await;
    let feeds = ["opensuse", "azurelinux", "photon"];
    for options in [served(&place, &server, &feeds, 0), options(&place, &feeds, 1)] {
        let outcome = run(&options, None).await;
        let expected = [
            "opensuse.leap.15.6.xml.bz2",
            "opensuse.leap.17.0.xml.bz2",
            "azurelinux-4.0-oval.xml",
            "cve_data_photon6.0.json",
        ];
        assert_eq!(documents(&outcome), expected);
        for (id, release) in [("opensuse-leap", "17.0"), ("azurelinux", "4.0"), ("photon", "6.0")] {
            assert!(opened(&outcome).coverage(&distro(id, release)).is_some(), "{id}");
        }
    }
}

#[tokio::test]
async fn a_broken_index_falls_back_to_the_known_releases() {
    let place = TestDir::new();
    place.put(&format!("{PHOTON}/cve_data_photon5.0.json"), &testdata("photon.json"));
    place.put(&format!("{PHOTON}/cve_data_photon6.0.json"), &testdata("photon.json"));
    let first = run(&options(&place, &["photon"], 0), None).await;
    assert_eq!(documents(&first), ["cve_data_photon5.0.json"]);
    place.put(&format!("{PHOTON}/photon_versions.json"), br#"{"branches": ["6.0"]}"#);
    let second = run(&options(&place, &["photon"], 1), Some(&first)).await;
    place.put(&format!("{PHOTON}/photon_versions.json"), b"{\"bra");
    let later = options(&place, &["photon"], 2);
    let third = run(&later, Some(&second)).await;
    assert_eq!(state(&third, "photon"), &DriverState::Unchanged);
    for release in ["5.0", "6.0"] {
        assert_eq!(opened(&third).coverage(&distro("photon", release)), Some(later.now));
    }
}

/// Writes a repository whose one erratum fixes `package`, or that has no `updateinfo`.
fn repository(place: &TestDir, name: &str, package: Option<&str>) {
    repository_at(place, &format!("{AMAZON}/2/{name}"), package);
}

fn repository_at(place: &TestDir, base: &str, package: Option<&str>) {
    let list = format!("https://{base}/stable/x86_64/5454bd\n");
    place.put(&format!("{base}/latest/x86_64/mirror.list"), list.as_bytes());
    let repodata = format!("{base}/stable/x86_64/5454bd/repodata");
    let entry = package.map(|package| {
        let errata = String::from_utf8(testdata("updateinfo.xml")).unwrap();
        let errata = errata.replace("openssl-libs", package).replace("939", package);
        place.put(&format!("{repodata}/updateinfo.xml.gz"), errata.as_bytes());
        format!(
            "<data type=\"updateinfo\"><checksum type=\"sha256\">{}</checksum>\
             <location href=\"repodata/updateinfo.xml.gz\"/></data>",
            hex::encode(Sha256::digest(errata))
        )
    });
    let repomd = format!("<repomd>{}</repomd>", entry.unwrap_or_default());
    place.put(&format!("{repodata}/repomd.xml"), repomd.as_bytes());
}

fn with_extras() -> TestDir {
    let place = TestDir::new();
    let catalog = r#"{"status": "ok", "topics": [{"n": "docker", "versions": ["stable"]},
        {"n": "php7.4", "deprecated-at": "2022-11-03"}, {"n": "emacs", "deprecated-at": "2018-11-14"},
        {"n": "unpublished", "deprecated-at": "2018-11-14"}]}"#;
    place.put(&format!("{AMAZON}/2/extras-catalog.json"), catalog.as_bytes());
    repository(&place, "core", Some("bash"));
    repository(&place, "extras/docker", Some("docker"));
    repository(&place, "extras/php7.4", Some("php"));
    repository(&place, "extras/emacs", None);
    place
}

fn has_fix(outcome: &SyncOutcome, package: &str) -> bool {
    !opened(outcome).candidates(&distro("amazon", "2"), package).unwrap().is_empty()
}

#[tokio::test]
async fn extras_are_one_document_and_deprecated_topics_are_checked_less_often() {
    let place = with_extras();
    let server = Server::files(&place.path("mirror")).await;
    let first = run(&served(&place, &server, &["amazon"], 0), None).await;
    assert_eq!(documents(&first), ["2/core/latest/x86_64/mirror.list", "2/extras-catalog.json"]);
    assert!(["bash", "docker", "php"].iter().all(|package| has_fix(&first, package)));
    server.seen();
    repository(&place, "extras/php7.4", Some("php-cli"));
    let second = run(&served(&place, &server, &["amazon"], 1), Some(&first)).await;
    let (requests, bytes) = server.seen();
    let extras = requests.iter().filter(|request| request.target.contains("/extras"));
    assert_eq!((extras.count(), bytes, second.changed), (3, 0, false), "the catalog and docker");
    place.remove(&format!("{AMAZON}/2/extras/docker/latest/x86_64/mirror.list"));
    let third = run(&served(&place, &server, &["amazon"], 3), Some(&second)).await;
    assert!(has_fix(&third, "php-cli"));
    assert!(has_fix(&third, "docker"), "a repository that is gone keeps its errata");
}

#[tokio::test]
async fn core_is_covered_without_extras_but_not_by_them() {
    let place = with_extras();
    let failing = async |part: &'static str, status: u16, day: i64| {
        let root = place.path("mirror");
        let server = Server::start(move |request| match request.target.contains(part) {
            true => Reply::new(status, ""),
            false => file(&root, request),
        });
        run(&served(&place, &server.await, &["amazon"], day), None).await
    };
    let is_covered = |outcome| opened(outcome).coverage(&distro("amazon", "2")).is_some();
    let broken_topic = failing("/docker/", 500, 0).await;
    assert!(reason(&broken_topic, "amazon").contains("extras/docker"));
    assert!(is_covered(&broken_topic));
    assert_eq!(opened(&broken_topic).pending_supplement(&distro("amazon", "2")), Some("amazon"));
    let without_catalog = failing("catalog", 403, 1).await;
    assert_eq!(state(&without_catalog, "amazon"), &DriverState::Updated);
    assert!(is_covered(&without_catalog));
    assert_eq!(opened(&without_catalog).pending_supplement(&distro("amazon", "2")), Some("amazon"));
    let without_2027 = failing("al2027", 403, 1).await;
    assert_eq!(state(&without_2027, "amazon"), &DriverState::Updated);
    let without_core = failing("/2/core/", 404, 2).await;
    assert!(has_fix(&without_core, "docker") && !is_covered(&without_core));
}

#[tokio::test]
async fn a_catalog_of_four_times_the_real_size_loads() {
    let place = with_extras();
    let packages = vec!["docker-runtime"; 4 * 1_605_379 / 16];
    let catalog = serde_json::json!({"topics": [{"n": "docker", "inst": packages}]});
    place.put(&format!("{AMAZON}/2/extras-catalog.json"), catalog.to_string().as_bytes());

    let outcome = run(&options(&place, &["amazon"], 0), None).await;

    assert!(has_fix(&outcome, "docker"));
}

#[tokio::test]
async fn a_topic_name_cannot_leave_the_extras_directory() {
    let place = with_extras();
    place.put(&format!("{AMAZON}/2/extras-catalog.json"), br#"{"topics": [{"n": "../core"}]}"#);
    let outcome = run(&options(&place, &["amazon"], 0), None).await;
    assert!(reason(&outcome, "amazon").contains("not a valid directory name"));
}

#[tokio::test]
async fn amazon_linux_2027_is_on_its_own_host() {
    let place = TestDir::new();
    repository_at(&place, "cdn-al2027.amazonlinux.com/core/mirrors", Some("bash"));

    let outcome = run(&options(&place, &["amazon"], 0), None).await;
    assert!(!opened(&outcome).candidates(&distro("amazon", "2027"), "bash").unwrap().is_empty());
}

#[tokio::test]
async fn the_version_of_leap_may_have_a_suffix_and_an_unknown_form_fails() {
    for (version, is_known) in [("16.0+leap", true), ("16.0~leap", false)] {
        let place = TestDir::new();
        let path = "ftp.suse.com/pub/projects/security/oval/opensuse.leap.16.0.xml.bz2";
        place.put(path, &leap(version));

        let outcome = run(&options(&place, &["opensuse"], 0), None).await;
        if is_known {
            assert!(opened(&outcome).coverage(&distro("opensuse-leap", "16.0")).is_some());
        } else {
            assert!(reason(&outcome, "opensuse").contains("no definition is for a known release"));
        }
    }
}
