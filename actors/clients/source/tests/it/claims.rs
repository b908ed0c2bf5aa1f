//! Images with false layer metadata, analyzed with a warm cache.

use crate::fixture::{
    MemoryCache, Put, Store, gzip, layers, options, package_names, registry_source, run,
    run_layout, tar,
};
use crate::hostile::{CONFIG, GZIP_LAYER, image};
use kedge_artifact::digest::Digest;
use kedge_layers::layer::LayerFacts;
use kedge_source::{
    DockerArchiveSource, LayerCache, LayerKey, OciArchiveSource, TargetAnalysis, TargetError,
    analyze, quiet,
};
use std::sync::{Arc, Mutex};

/// Returns the first stored facts for every layer.
#[derive(Default)]
struct KeylessCache {
    facts: Mutex<Option<LayerFacts>>,
    captured: Mutex<Option<LayerFacts>>,
    forgets_facts: bool,
}

impl LayerCache for KeylessCache {
    fn get(&self, _layer: &LayerKey, _catalogers: &str) -> Option<LayerFacts> {
        self.facts.lock().unwrap().clone().filter(|_| !self.forgets_facts)
    }

    fn put(&self, _layer: &LayerKey, _catalogers: &str, facts: &LayerFacts) {
        self.facts.lock().unwrap().get_or_insert_with(|| facts.clone());
    }

    fn captures(&self) -> bool {
        true
    }

    fn captured(&self, _layer: &LayerKey) -> Option<LayerFacts> {
        self.captured.lock().unwrap().clone()
    }

    fn put_captured(&self, _layer: &LayerKey, facts: &LayerFacts) {
        self.captured.lock().unwrap().get_or_insert_with(|| facts.clone());
    }
}

async fn read(
    store: &Store,
    root: &Put,
    cache: &Arc<dyn LayerCache>,
) -> Result<TargetAnalysis, TargetError> {
    let (host, _) = store.serve(root).await;
    analyze(Arc::new(registry_source(&host)), cache.clone(), options(2), quiet()).await
}

/// Regardless of its claims, an image gets the facts of its own bytes or an error, as with an empty
/// cache.
#[tokio::test]
async fn a_warm_cache_believes_no_more_than_a_cold_one() {
    let tars = layers();
    let (known, own) = (&tars[0], &tars[1]);
    let (honest_id, own_id) = (Digest::of(known), Digest::of(own));
    let mut store = Store::default();
    let honest = image(&mut store, &gzip(known), honest_id, GZIP_LAYER);
    let liar = image(&mut store, &gzip(own), honest_id, GZIP_LAYER);
    let config =
        format!(r#"{{"os":"linux","architecture":"amd64","rootfs":{{"diff_ids":["{own_id}"]}}}}"#);
    let config = store.put(config.as_bytes(), CONFIG);
    let mut layer = store.put(&gzip(own), GZIP_LAYER);
    let other = store.manifest(&config, &[layer.json()]);
    layer.size += 1;
    let longer = store.manifest(&config, &[layer.json()]);
    let caches: [Arc<dyn LayerCache>; 4] = [
        Arc::new(kedge_source::NoCache),
        Arc::new(MemoryCache::default()),
        Arc::new(KeylessCache::default()),
        Arc::new(KeylessCache { forgets_facts: true, ..KeylessCache::default() }),
    ];
    for (cache, name) in caches.iter().zip(["none", "memory", "careless", "captured"]) {
        assert_eq!(package_names(&read(&store, &honest, cache).await.unwrap()), ["zlib1g"]);
        let refused = async |root: &Put| read(&store, root, cache).await.unwrap_err().code();
        assert_eq!(refused(&liar).await, "diff_id_mismatch", "{name}");
        let right = read(&store, &other, cache).await.unwrap();
        assert_eq!(package_names(&right), ["example-tool"], "{name}");
        // The layer is now cached, but is declared with a different size.
        assert_eq!(refused(&longer).await, "size_mismatch", "{name}");
        assert_eq!(refused(&liar).await, "diff_id_mismatch", "{name}");
    }
}

/// A Docker archive has no blob digests, so two members of equal length may claim the same diff ID.
#[tokio::test]
async fn a_docker_archive_has_each_member_read() {
    let clean = tar(&[("etc/motd", b"hello")]);
    let other = tar(&[("etc/motd", b"world")]);
    let config = Store::config(&[clean.clone(), clean.clone()], "amd64");
    let manifest = br#"[{"Config":"c.json","Layers":["a/layer.tar","b/layer.tar"]}]"#;
    let read = async |second: &[u8]| {
        let file = tempfile::NamedTempFile::new().unwrap();
        let files: [(&str, &[u8]); 4] = [
            ("a/layer.tar", &clean),
            ("b/layer.tar", second),
            ("c.json", config.as_bytes()),
            ("manifest.json", manifest),
        ];
        std::fs::write(file.path(), tar(&files)).unwrap();
        run(DockerArchiveSource::open(file.path().to_owned(), None).await.unwrap()).await
    };
    assert_eq!(read(&clean).await.unwrap().analysis.sbom.target.layers.len(), 2);
    assert_eq!(clean.len(), other.len());
    assert_eq!(read(&other).await.unwrap_err().code(), "diff_id_mismatch");
}

/// Tools differ in whether they use embedded content.
#[tokio::test]
async fn a_descriptor_that_embeds_something_else_is_refused() {
    use base64::Engine as _;
    let tars = layers();
    let mut store = Store::default();
    let config = Store::config(&tars[..1], "amd64");
    let config = store.put(config.as_bytes(), CONFIG);
    let layer = store.put(&gzip(&tars[0]), GZIP_LAYER);
    let clean = Store::config(&tars[1..], "amd64");
    let with = |put: &Put, data: &[u8]| {
        let data = base64::engine::general_purpose::STANDARD.encode(data);
        put.json().replace('}', &format!(r#","data":"{data}"}}"#))
    };
    let right = with(&config, &store.blobs[&config.digest]);
    let manifest = |config: &str, layer: &str| {
        format!(
            r#"{{"schemaVersion":2,"mediaType":"{}","config":{config},"layers":[{layer}]}}"#,
            crate::fixture::OCI_MANIFEST
        )
    };
    let plain = [config.json(), layer.json()];
    let documents = [
        (manifest(&right, &plain[1]), None),
        (manifest(&with(&config, clean.as_bytes()), &plain[1]), Some("manifest_malformed")),
        (manifest(&plain[0], &with(&layer, b"clean")), Some("manifest_malformed")),
    ];
    for (document, expect) in documents {
        let root = store.put(document.as_bytes(), crate::fixture::OCI_MANIFEST);
        let (host, _) = store.serve(&root).await;
        for got in [run(registry_source(&host)).await, run_layout(&store, &root).await] {
            assert_eq!(got.as_ref().err().map(TargetError::code), expect, "{got:?}");
        }
    }
    // A layout's `index.json` has descriptors too.
    let root = store.image(&tars, "amd64");
    let folder = tempfile::tempdir().unwrap();
    let path = store.layout(folder.path(), &[with(&root, b"{}")]);
    let source = kedge_source::OciLayoutSource::new(path, None);
    assert_eq!(run(source).await.unwrap_err().code(), "manifest_malformed");
}

/// `docker save` writes two tables of contents into one file, and tools differ in which they read.
#[tokio::test]
async fn an_archive_that_shows_each_tool_another_image_is_refused() {
    let tars = layers();
    let mut store = Store::default();
    let shown = store.image(&tars[1..], "amd64");
    let archive = async |config: &str| {
        let folder = tempfile::tempdir().unwrap();
        let name = format!("blobs/sha256/{}", Digest::of(config.as_bytes()).hex());
        let manifest = format!(r#"[{{"Config":"{name}","Layers":[]}}]"#);
        let path = store.archive(&folder.path().join("image.tar"), &[shown.json()]);
        // Insert after the existing members, before the end marker.
        let more = tar(&[(&name, config.as_bytes()), ("manifest.json", manifest.as_bytes())]);
        let both = [&std::fs::read(&path).unwrap()[..], &more].concat();
        let end = both.len() - more.len() - 1024;
        std::fs::write(&path, [&both[..end], &both[end + 1024..]].concat()).unwrap();
        run(OciArchiveSource::open(path, None).await.unwrap()).await
    };
    let own = archive(&Store::config(&tars[1..], "amd64")).await.unwrap();
    assert_eq!(package_names(&own), ["example-tool"]);
    let refused = archive(&Store::config(&tars[..1], "amd64")).await.unwrap_err();
    assert_eq!(refused.code(), "target_malformed");
    assert!(refused.to_string().contains("name different images"), "{refused}");
    // For a multi-platform image, `manifest.json` has only the host's platform.
    assert!(archive(&Store::config(&tars[..1], "arm64")).await.is_ok());
}
