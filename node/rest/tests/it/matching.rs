//! What a node adds to matching: the setting for extended support, and the names of an image in VEX.

use crate::world::{ADMIN, ALICE, TAG, World};
use kedge_artifact::digest::Digest;
use kedge_model::image::Image;
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;

/// Starts a node whose advisory data comes from one file in a mirror.
pub(crate) async fn with_feed(path: &str, content: &Value) -> World {
    let world = World::start().await;
    let path = world.mirror.join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content.to_string()).unwrap();
    world.call("POST", "/v2/system/feeds").by(ADMIN).send().await;
    let mut tick = tokio::time::interval(Duration::from_millis(20));
    let synced = async {
        while world.app.system().matcher().dataset().await.unwrap().is_none() {
            tick.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), synced).await.expect("the feed is synced");
    world
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scan_routes_apply_extended_support() {
    let record = json!({"id": "UBUNTU-CVE-2030-0001", "upstream": ["CVE-2030-0001"],
        "severity": [{"type": "Ubuntu", "score": "high"}],
        "affected": [{"package": {"ecosystem": "Ubuntu:Pro:18.04:LTS", "name": "zlib"},
            "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": "1.2-1+esm1"}]}]}]});
    let path = "security-metadata.canonical.com/osv/cve/2030/UBUNTU-CVE-2030-0001.json";
    let world = with_feed(path, &record).await;
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [
        {"name": "zlib", "purl": "pkg:deb/ubuntu/zlib@1.2-1?distro=ubuntu-18.04"}]});
    // The default policy skips findings that the vendor will not fix.
    for setting in [true, false] {
        let path = format!("/v2/vulnerability-scan?extended_support={setting}");
        let scan = world.send("POST", &path, ALICE, &sbom).await.expect(200).json();
        assert_eq!(scan["vulnerabilities"][0]["will_not_fix"], !setting, "{scan}");
        let path = format!("/v2/scan?tag={TAG}&extended_support={setting}");
        let scan =
            world.send("POST", &path, ALICE, &json!({"sbom": sbom})).await.expect(200).json();
        assert_eq!(scan["vuln_scan"]["vulnerabilities"][0]["will_not_fix"], !setting, "{scan}");
        assert_eq!(scan["policy_scan"].to_string().contains("CVE-2030-0001"), setting, "{scan}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_about_an_index_covers_its_images() {
    let tracker = json!({"zlib1g": {"CVE-2030-0001": {"releases": {"bookworm":
        {"status": "open", "urgency": "high", "repositories": {"bookworm": "1.2"}}}}}});
    let world = with_feed("security-tracker.debian.org/tracker/data/json", &tracker).await;
    let index = Digest::of(b"index");
    let vex = json!({"@context": "https://openvex.dev/ns/v0.2.0", "statements": [{
        "vulnerability": "CVE-2030-0001", "status": "fixed",
        "products": [{"@id": format!("q.io/team/app@{index}")}]}]});
    let system = world.app.system();
    let added = world.send("POST", "/kedge/v1/vex?name=a", ALICE, &vex).await.json();
    assert_eq!(added["usable_statement_count"], 1, "{added}");
    let stored =
        system.handle().read(|view| kedge_state::image::get(view, &"team-a".into(), &world.image));
    let stored = stored.unwrap().unwrap();
    for (parent_digest, count) in [(index, 0), (Digest::of(b"other"), 1), (stored.digest, 1)] {
        let image = Image { parent_digest, ..stored.clone() };
        let sbom = system.results().sbom(&image).await.unwrap();
        let matches = system.matcher().findings(&image, None, sbom).await.unwrap();
        assert_eq!(matches.findings.len(), count, "{parent_digest}");
    }
}
