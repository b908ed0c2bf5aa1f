//! The table follows feed updates, and is restored after a restart.

use super::fixture::{Fixture, Upload, get, post, text, upload, with_python};
use super::oracle::source_report;
use super::refresh::{PACKAGES, SEVERITIES, VERSIONS};
use kedge_actors::runtime::cache::Cache;
use kedge_artifact::digest::Digest;
use kedge_model::tokens::AccountName;
use kedge_rig::random::Random;
use kedge_storage::blobs::BlobDigest;
use kedge_testkit::image::{ImageBuilder, go_program};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const SYSTEMS: [&str; 2] = ["linux", "windows"];

struct Estate {
    fixture: Fixture,
    images: Vec<String>,
    source: String,
    /// The revision of the newest advisory.
    revision: usize,
}

impl Estate {
    /// Adds images that share packages and Go programs, a source, and waivers for some of them.
    async fn start() -> Self {
        let fixture = Fixture::start().await;
        let mut images = Vec::new();
        for number in 0..8 {
            let program = go_program(VERSIONS[number / 4], SYSTEMS[number % 2]);
            let base = ImageBuilder::new().layer(&[("usr/lib/libapp.so", &program)]);
            let packages = [(PACKAGES[number % 4], VERSIONS[number / 2]), (PACKAGES[0], "1.0")];
            let image = with_python(base, &packages).build();
            images.push(fixture.add_image(&format!("team/{number}"), &image).await);
        }

        let packages = &[(PACKAGES[0], "1.0"), (PACKAGES[1], "2.0")];
        let source = Upload { host: "", name: "firmware", version: "1", packages };
        let source = upload(&fixture.node.admin, &source).await;

        let mut estate = Self { fixture, images, source, revision: 0 };
        estate.add_waivers().await;
        estate.change_advisory(0, "4.0", "HIGH");
        estate.change_go_advisory("3.0", "linux");
        estate.fixture.node.sync_feeds().await;
        estate
    }

    async fn add_waivers(&self) {
        let admin = &self.fixture.node.admin;
        let subject = json!({"vulnerability": "CVE-2031-1001", "image": self.images[1]});
        post(admin, "/kedge/v1/exceptions", &json!({"subject": subject, "reason": "unused"})).await;

        // The second statement applies nowhere, because gamma does not contain alpha.
        let alpha = json!([{"@id": "pkg:pypi/alpha@1.0"}]);
        let statement = |product: String| {
            json!({"vulnerability": {"name": "CVE-2031-1000"}, "status": "fixed",
                "products": [{"@id": product, "subcomponents": alpha}]})
        };
        let products = [format!("pkg:oci/0@{}", self.images[0]), "pkg:pypi/gamma@2.0".into()];
        let document = json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": "vendor",
            "author": "vendor", "timestamp": "2030-01-01T00:00:00Z", "version": 1,
            "statements": products.map(statement)});
        post(admin, "/kedge/v1/vex?name=vendor", &document).await;
    }

    fn change_advisory(&mut self, number: usize, fixed: &str, severity: &str) {
        self.revision += 1;
        self.fixture.write_advisory(number, fixed, severity, self.revision);
    }

    /// Writes an advisory that applies only to programs for one system.
    fn change_go_advisory(&mut self, fixed: &str, system: &str) {
        self.revision += 1;
        let events = json!([{"introduced": "0"}, {"fixed": format!("{fixed}.0")}]);
        let record = json!({"id": "GO-2031-0001", "aliases": ["CVE-2031-2000"],
            "modified": format!("2031-01-01T00:{:02}:00Z", self.revision),
            "affected": [{"package": {"ecosystem": "Go", "name": "example.com/lib"},
                "ranges": [{"type": "SEMVER", "events": events}],
                "ecosystem_specific": {"imports": [{"path": "example.com/lib", "goos": [system]}]}}]});

        let folder = self.fixture.node.path("mirror/vuln.go.dev/ID");
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("GO-2031-0001.json"), record.to_string()).unwrap();
    }

    /// Returns the first page that has the active generation.
    async fn list(&self, query: &str) -> Value {
        let is_current = |page: &Value| {
            assert_eq!(page["coverage"]["checked"], self.images.len() + 1, "{page}");
            page["coverage"]["updating"] == false
        };
        self.fixture.node.admin.until(&format!("/kedge/v1/findings?{query}"), is_current).await
    }

    /// Compares the list with the findings of each asset, and returns the open findings.
    async fn check(&self) -> BTreeSet<String> {
        let describe_row = |row: &Value| {
            let (vulnerability, package) = (&row["vulnerability"], &row["package"]);
            let rating = (row["asset"]["kind"] == "image")
                .then(|| [&vulnerability["severity"], &vulnerability["epss"]]);
            json!([row["asset"]["id"], vulnerability["advisory"], package["version"], rating])
        };
        let page = self.list("group=finding&limit=500").await;
        let listed = page["rows"].as_array().unwrap().iter().map(describe_row);
        let listed: BTreeSet<String> = listed.map(|it| it.to_string()).collect();

        let admin = &self.fixture.node.admin;
        let mut expected = Vec::new();
        for image in &self.images {
            let report = get(admin, &format!("/kedge/v1/images/{image}/findings")).await;
            expected.extend(report["findings"].as_array().unwrap().iter().map(|it| {
                let rating = [&it["severity"], &it["epss"]["score"]];
                json!([image, it["vulnerability"], it["package"]["version"], rating])
            }));
        }
        for item in source_report(admin, &self.source).await {
            expected.push(json!([self.source, item["vuln"], item["package_version"], null]));
        }

        assert_eq!(listed, expected.iter().map(Value::to_string).collect());
        assert_eq!(page["finding_count"], expected.len());
        listed
    }

    /// Returns the files of the disk cache whose content has `text`.
    fn cache_files_with(&self, text: &str) -> Vec<PathBuf> {
        let entries = |path| fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path());
        let has_text = |path: &PathBuf| {
            let content = fs::read(path).ok().and_then(|it| zstd::decode_all(it.get(32..)?).ok());
            content.is_some_and(|it| String::from_utf8_lossy(&it).contains(text))
        };
        entries(self.fixture.node.data_dir().join("cache"))
            .flat_map(entries)
            .filter(has_text)
            .collect()
    }

    /// Starts without a cache, so that an earlier table with fewer assets is not mistaken for it.
    async fn store_table(&mut self) {
        self.fixture.node.stop().await;
        fs::remove_dir_all(self.fixture.node.data_dir().join("cache")).unwrap();
        self.fixture.node.restart().await;

        let is_stored = |_: &Value| {
            self.fixture.node.node().system().tasks().run_now("count_findings");
            self.has_stored_table()
        };
        self.fixture.node.admin.until("/kedge/v1/findings?limit=0", is_stored).await;
    }

    /// The header is written last, and has the digests of the parts. The first part has the assets,
    /// except for the first image, whose matches are not shared.
    fn has_stored_table(&self) -> bool {
        let cache = Cache::open(self.fixture.node.data_dir().join("cache")).unwrap();
        let header = cache.get("findings\0admin").unwrap_or_default();
        let assets = cache.get("findings\0admin\x000").unwrap_or_default();

        let mut images = self.images[1..].iter().map(|image| image.parse().unwrap());
        has_digest(&header, Digest::of(&assets)) && images.all(|image| has_digest(&assets, image))
    }

    fn generation(&self) -> String {
        self.fixture.node.node().handle().read(kedge_state::feed::state).unwrap().active.unwrap().id
    }

    fn remove_sbom(&self, image: &str) {
        let handle = self.fixture.node.node().handle();
        let digest = image.parse().unwrap();
        let image =
            handle.read(|view| kedge_state::image::get(view, AccountName::admin(), &digest));
        let blob = BlobDigest::new(*image.unwrap().unwrap().result.unwrap().sbom.as_bytes());
        assert!(handle.blobs().collect(&blob, Duration::ZERO).unwrap());
    }
}

fn has_digest(stored: &[u8], digest: Digest) -> bool {
    stored.array_windows().any(|window| window == digest.as_bytes())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_list_is_complete_and_equals_the_findings_of_each_asset_after_random_updates() {
    let mut estate = Estate::start().await;
    let mut random = Random::new(3);
    let mut pick = || random.below(4) as usize;

    let first = estate.check().await;
    let count = |advisory: &str| first.iter().filter(|it| it.contains(advisory)).count();
    assert_eq!(count("GO-2031-0001"), 4, "only the programs for Linux: {first:?}");
    assert_eq!(count("PYSEC-2031-0"), 9, "all but the first image's: {first:?}");

    let mut results = BTreeSet::new();
    for round in 0..18 {
        match round % 3 {
            0 => estate.change_advisory(pick(), VERSIONS[pick()], SEVERITIES[pick()]),
            1 => estate.change_go_advisory(VERSIONS[pick()], SYSTEMS[pick() % 2]),
            _ => {
                estate.fixture.write_scores(&[0; 4].map(|_| ["0.01", "0.4", "0.5", "0.9"][pick()]))
            }
        }
        estate.fixture.node.sync_feeds().await;
        results.insert(estate.check().await);
    }
    assert!(results.len() > 9, "most updates must change the findings");
}

/// Files that are replaced by named pipes, so that reading them blocks until this value is dropped.
struct StalledFiles(Vec<PathBuf>);

impl StalledFiles {
    fn new(paths: Vec<PathBuf>) -> Self {
        for path in &paths {
            fs::remove_file(path).unwrap();
            assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
        }

        Self(paths)
    }
}

impl Drop for StalledFiles {
    fn drop(&mut self) {
        for path in &self.0 {
            // Readers see an empty file when this writer closes.
            let _writer = fs::File::options().read(true).write(true).open(path);
            let _ = fs::remove_file(path);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn during_a_slow_update_the_list_has_the_previous_findings_and_a_warning() {
    let mut estate = Estate::start().await;
    estate.store_table().await;
    estate.fixture.node.stop().await;

    // The update needs the linked code of Go programs, and so waits for their cached SBOMs. Waivers
    // name the first images, so the list itself needs those.
    let of_version = |version| estate.cache_files_with(&format!("-{version}.dist-info"));
    let stalled = StalledFiles::new(VERSIONS[2..].iter().flat_map(of_version).collect());
    estate.fixture.node.restart().await;
    let before = estate.list("vulnerability=GO-2031-0001").await;
    assert_eq!(before["finding_count"], 4);

    estate.change_go_advisory("3.0", "darwin");
    let admin = &estate.fixture.node.admin;
    let observe = async {
        let is_updating = |page: &Value| page["coverage"]["updating"] == true;
        let page = admin.until("/kedge/v1/findings?vulnerability=GO-2031-0001", is_updating).await;
        assert_eq!(page["generation"], before["generation"]);
        assert_eq!(page["finding_count"], 4);
        assert_eq!(page["coverage"]["checked"], before["coverage"]["checked"]);
        assert!(page["warnings"].to_string().contains("latest feed update"), "{page}");

        let assets = get(admin, "/kedge/v1/assets").await;
        assert!(assets["warnings"].to_string().contains("latest feed update"), "{assets}");
        drop(stalled);
    };
    tokio::join!(estate.fixture.node.sync_feeds(), observe);

    let after = estate.list("vulnerability=GO-2031-0001").await;
    assert_eq!(after["finding_count"], 0);
    assert!(!after["warnings"].to_string().contains("latest feed update"), "{after}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restart_the_list_needs_neither_sboms_nor_the_index() {
    let mut estate = Estate::start().await;
    let rows = estate.list("group=vulnerability").await["rows"].clone();
    assert!(rows.as_array().unwrap().iter().any(|row| text(&row["key"]) == "CVE-2031-2000"));

    estate.store_table().await;
    // A statement names the first image, so it is matched through its SBOM.
    estate.images[1..].iter().for_each(|image| estate.remove_sbom(image));
    estate.fixture.node.stop().await;

    estate.cache_files_with("site-packages").iter().for_each(|it| fs::remove_file(it).unwrap());
    fs::remove_dir_all(estate.fixture.node.data_dir().join("cache/estate")).unwrap();
    estate.fixture.node.restart().await;

    let counts = |rows: &Value| {
        let rows = rows.as_array().unwrap().iter();
        rows.map(|row| json!([row["key"], row["findings"], row["states"]])).collect::<Vec<_>>()
    };
    assert_eq!(counts(&estate.list("group=vulnerability").await["rows"]), counts(&rows));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_or_outdated_stored_table_does_not_change_the_list() {
    let mut estate = Estate::start().await;
    let before = estate.check().await;

    estate.store_table().await;
    estate.fixture.node.stop().await;
    for path in estate.cache_files_with("GO-2031-0001") {
        let mut bytes = fs::read(&path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 0xff;
        fs::write(path, bytes).unwrap();
    }
    estate.fixture.node.restart().await;
    assert_eq!(estate.check().await, before);

    // As if the node was killed before it stored the table for the next generation.
    let generation = estate.generation();
    estate.store_table().await;
    estate.fixture.node.stop().await;
    let paths = [estate.cache_files_with("GO-2031-0001"), estate.cache_files_with(&generation)];
    let table = paths.concat().into_iter().map(|path| (fs::read(&path).unwrap(), path));
    let table: Vec<_> = table.collect();

    estate.fixture.node.restart().await;
    estate.change_go_advisory("2.0", "windows");
    estate.fixture.node.sync_feeds().await;
    estate.fixture.node.stop().await;
    table.into_iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());

    estate.fixture.node.restart().await;
    assert_ne!(estate.check().await, before);
}
