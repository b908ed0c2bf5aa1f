//! Rebuilds are stored as deltas against an earlier build.

use crate::imports::send;
use kedge_artifact::digest::Digest;
use kedge_cluster::blobs::References;
use kedge_model::image::AnalysisResult;
use kedge_state::{image, source};
use kedge_storage::blobs::BlobDigest;
use kedge_testkit::image::{Image, ImageBuilder};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

struct World {
    node: TestNode,
    registry: FakeRegistry,
}

/// Returns an image with 100 packages, and a program whose size is the build number.
fn build(number: usize) -> Image {
    let package = |it| {
        let metadata = format!("Metadata-Version: 2.1\nName: p{it}\nVersion: 1\n");
        (format!("lib/site-packages/p{it}-1.dist-info/METADATA"), metadata)
    };
    let files: Vec<_> = (0..100).map(package).chain([("app".into(), "x".repeat(number))]).collect();
    let files: Vec<_> = files.iter().map(|(path, text)| (&path[..], text.as_bytes())).collect();
    ImageBuilder::new().layer(&files).build()
}

fn bases(result: &AnalysisResult) -> [Digest; 2] {
    let family = result.family.as_ref().unwrap();
    [family.sbom.blob, family.files.blob]
}

fn blob(digest: Digest) -> BlobDigest {
    BlobDigest::new(*digest.as_bytes())
}

impl World {
    async fn new() -> Self {
        Self { node: TestNode::start().await, registry: FakeRegistry::open().await }
    }

    /// Analyzes a build, even if it is already analyzed.
    async fn analyze(&self, account: &str, number: usize) -> AnalysisResult {
        let (client, built) = (self.node.admin.acting_in(account), build(number));
        client
            .post("/v2/registries?validate=false", &json!({"registry": self.registry.host()}))
            .await;
        let tag = self.registry.push("shop/web", &number.to_string(), &built);
        let request = json!({"source": {"tag": {"pull_string": tag}}});
        let added = client.post("/v2/images?force=true", &request).await;
        assert_eq!(added.status, StatusCode::OK, "{}", added.text);
        let digest: Digest = built.manifest.digest.parse().unwrap();
        client
            .until(&format!("/v2/images/{digest}"), |it| it["analysis_status"] == "analyzed")
            .await;
        let image =
            self.node.node().handle().read(|view| image::get(view, &account.into(), &digest));
        image.unwrap().unwrap().result.unwrap()
    }

    fn stored_bytes(&self, digest: Digest) -> Option<u64> {
        self.node.node().handle().blobs().stored_bytes(&blob(digest)).unwrap()
    }

    /// Counts the cache entries that are not deltas and hold a layer's concatenated paths.
    fn full_layer_count(&self) -> usize {
        let entries =
            |dir| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
        let files = entries(self.node.data_dir().join("cache")).flat_map(entries);
        let contents =
            files.filter_map(|path| zstd::decode_all(std::fs::read(path).ok()?.get(32..)?).ok());
        contents.filter(|it| it.windows(12).any(|paths| paths == b"METADATAlib/")).count()
    }

    async fn assert_readable(&self, result: &AnalysisResult) {
        let sbom = self.node.node().system().get_document(result.sbom).await.unwrap();
        assert_eq!(Digest::of(&sbom), result.sbom_content);
        let files =
            self.node.admin.get(&format!("/v2/images/{}/content/files", result.manifest)).await;
        assert!(files.text.contains("p99-1.dist-info"), "{}", files.text);
    }

    async fn delete_and_collect(&self, result: &AnalysisResult) {
        self.node.admin.delete(&format!("/v2/images/{}?force=true", result.manifest)).await;
        let handle = self.node.node().handle();
        let references: Arc<dyn References> = Arc::new(handle.clone());
        handle.peer_blobs().collect_unreferenced(&references, Duration::ZERO).await.unwrap();
    }
}

#[tokio::test]
async fn a_rebuild_is_small_and_outlives_the_image_of_its_base() {
    let world = World::new().await;
    let first = world.analyze("admin", 1).await;
    let rebuilds = [world.analyze("admin", 2).await, world.analyze("admin", 3).await];
    assert_eq!(world.full_layer_count(), 2, "the first build's facts and captured files");
    world.delete_and_collect(&first).await;
    for rebuild in &rebuilds {
        assert_eq!(bases(rebuild), [first.sbom, first.files]);
        for (delta, full) in [(rebuild.sbom, first.sbom), (rebuild.files, first.files)] {
            assert!(3 * world.stored_bytes(delta).unwrap() < world.stored_bytes(full).unwrap());
        }
        world.assert_readable(rebuild).await;
        world.delete_and_collect(rebuild).await;
    }
    assert_eq!(bases(&first).map(|it| world.stored_bytes(it)), [None, None]);
}

/// A collection that read the references before the delta was committed removes only old blobs.
#[tokio::test]
async fn writing_a_delta_resets_the_age_of_its_base() {
    let world = World::new().await;
    let base = blob(world.analyze("admin", 1).await.sbom);
    let (blobs, age) = (world.node.node().handle().blobs(), Duration::from_secs(3_600));
    std::fs::File::open(blobs.path(&base)).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    assert!(blobs.is_older(&base, age).unwrap());
    world.analyze("admin", 2).await;
    assert!(!blobs.collect(&base, age).unwrap());
}

#[tokio::test]
async fn a_lost_base_is_an_error_until_the_image_is_analyzed_again() {
    let world = World::new().await;
    let (first, second) = (world.analyze("admin", 1).await, world.analyze("admin", 2).await);
    for base in bases(&first) {
        assert!(world.node.node().handle().blobs().collect(&blob(base), Duration::ZERO).unwrap());
    }
    let files =
        world.node.admin.get(&format!("/v2/images/{}/content/files", second.manifest)).await;
    assert_eq!(files.status, StatusCode::INTERNAL_SERVER_ERROR);
    assert_eq!(files.json()["detail"]["code"], "document_unreadable");
    assert!(files.json().to_string().contains("kedgectl system repair"));
    let error = world.node.node().system().get_document(second.sbom).await.unwrap_err();
    assert!(error.message.contains("force a new analysis"), "{error}");
    world.assert_readable(&world.analyze("admin", 2).await).await;
}

#[tokio::test]
async fn the_same_image_in_another_account_has_its_own_base() {
    let world = World::new().await;
    world.node.admin.post("/v2/accounts", &json!({"name": "tenant"})).await;
    for number in [1, 2] {
        world.analyze("admin", number).await;
    }
    let other = world.analyze("tenant", 2).await;
    assert_eq!(bases(&other), [other.sbom, other.files]);
    for digest in bases(&other) {
        let stored = world.node.node().system().get_blob(digest).await.unwrap();
        assert!(zstd::decode_all(&stored[..]).is_ok());
    }
}

#[tokio::test]
async fn revisions_of_a_source_get_a_new_base_after_they_drift() {
    let node = TestNode::start().await;
    let component = |it| json!({"type": "library", "name": format!("p{it}"), "version": "1", "purl": format!("pkg:npm/p{it}@1")});
    let mut is_full = Vec::new();
    for first in [0, 1, 500, 501] {
        let components: Vec<Value> = (first..first + 200).map(component).collect();
        let sbom =
            json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": components});
        let request = json!({"host": "h.io", "repository_name": "shop", "revision": first.to_string(),
            "contents": {"sbom": ""}});
        let parts = [("request", &request), ("sbom", &sbom)];
        let added = send(&node.admin, "/kedge/v1/imports/sources", &parts).await.json();
        let id = added["uuid"].as_str().unwrap();
        let source = node.node().handle().read(|view| source::get(view, &"admin".into(), id));
        let result = source.unwrap().unwrap().result;
        let stored = node.node().system().get_document(result.sbom).await.unwrap();
        assert_eq!(Digest::of(&stored), result.sbom_content);
        is_full.push(bases(&result)[0] == result.sbom);
    }
    assert_eq!(is_full, [true, false, true, false]);
}
