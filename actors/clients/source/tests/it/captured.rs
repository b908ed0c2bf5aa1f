//! A layer cached by older catalogers is replayed from its capture.

use crate::fixture::{Store, layers, options, registry_source, sbom_bytes};
use kedge_catalogers::Choice;
use kedge_layers::layer::LayerFacts;
use kedge_source::{AnalyzeOptions, LayerCache, LayerKey, analyze, quiet};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};

/// Stores captures but no facts, as if every cataloger version had changed.
#[derive(Default)]
struct Outdated(Mutex<HashMap<LayerKey, LayerFacts>>);

impl LayerCache for Outdated {
    fn get(&self, _layer: &LayerKey, _catalogers: &str) -> Option<LayerFacts> {
        None
    }

    fn put(&self, _layer: &LayerKey, _catalogers: &str, facts: &LayerFacts) {
        assert!(facts.captured.is_none(), "kept apart");
    }

    fn captures(&self) -> bool {
        true
    }

    fn captured(&self, layer: &LayerKey) -> Option<LayerFacts> {
        self.0.lock().unwrap().get(layer).cloned()
    }

    fn put_captured(&self, layer: &LayerKey, facts: &LayerFacts) {
        self.0.lock().unwrap().insert(*layer, facts.clone());
    }
}

#[tokio::test]
async fn newer_catalogers_pull_nothing_that_was_read() {
    let mut store = Store::default();
    let image = store.image(&layers(), "amd64");
    let (host, log) = store.serve(&image).await;
    let blobs = || log.lock().unwrap().iter().filter(|path| path.contains("/blobs/")).count();
    let cache = Arc::new(Outdated::default());
    let run = |choice: &str| {
        let catalogers: Choice = choice.parse().unwrap();
        let options = AnalyzeOptions { catalogers, ..options(2) };
        analyze(Arc::new(registry_source(&host)), cache.clone(), options, quiet())
    };
    let first = run("").await.unwrap();
    assert_eq!((blobs(), first.layers_cached), (3, 0), "the configuration and two layers");
    let again = run("").await.unwrap();
    assert_eq!((blobs(), again.layers_cached), (4, 2), "the configuration");
    assert_eq!(sbom_bytes(&first), sbom_bytes(&again));
    // Files that no cataloger selected were not captured, so the layer is pulled.
    let without = run("-dpkg").await.unwrap();
    assert_eq!(blobs(), 5);
    assert_eq!(without.analysis.sbom.packages.len() + 1, first.analysis.sbom.packages.len());
    cache.0.lock().unwrap().clear();
    run("-dpkg").await.unwrap();
    assert_eq!(blobs(), 8);
    let all = run("").await.unwrap();
    assert_eq!(blobs(), 10, "the configuration, and the layer with the database");
    assert_eq!(sbom_bytes(&all), sbom_bytes(&first));
}
