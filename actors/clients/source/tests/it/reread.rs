//! Layers that need a second pass because of hard links.

use crate::fixture::{MemoryCache, Store, options, package_names, registry_source};
use crate::isolated::isolated;
use kedge_source::{AnalyzeOptions, ChildBudget, LayerCache, NoCache, analyze, quiet};
use std::sync::Arc;

const HASHED: &str = "store/ab/cdef0123456789abcdef0123456789abcdef";

/// A layer with a module that only a link identifies.
fn layer(target: &str) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    let manifest = br#"{"name":"left-pad","version":"1.3.0"}"#;
    let mut header = tar::Header::new_gnu();
    header.set_size(manifest.len() as u64);
    header.set_mode(0o644);
    builder.append_data(&mut header, target, &manifest[..]).unwrap();
    let mut link = tar::Header::new_gnu();
    link.set_entry_type(tar::EntryType::Link);
    link.set_size(0);
    link.set_mode(0o644);
    let name = "app/node_modules/left-pad/package.json";
    builder.append_link(&mut link, name, target).unwrap();
    builder.into_inner().unwrap()
}

/// Packages, problems, and how often the layer was pulled.
async fn run(
    target: &str,
    cache: Arc<dyn LayerCache>,
    options: AnalyzeOptions,
) -> (Vec<String>, Vec<String>, usize) {
    let mut store = Store::default();
    let image = store.image(&[layer(target)], "amd64");
    let (host, log) = store.serve(&image).await;
    let analysis = analyze(Arc::new(registry_source(&host)), cache, options, quiet()).await;
    let analysis = analysis.unwrap();
    let problems = analysis.analysis.sbom.problems.iter().map(|problem| problem.code.clone());
    let pulled = log.lock().unwrap().iter().filter(|path| path.contains("/blobs/")).count();
    (package_names(&analysis), problems.collect(), pulled - 1)
}

#[tokio::test]
async fn a_layer_is_pulled_again_only_for_unread_links() {
    let none = || Arc::new(NoCache);
    let found =
        |pulled: usize| (vec!["left-pad".to_owned()], vec!["no_os_packages".to_owned()], pulled);
    assert_eq!(run(HASHED, none(), options(2)).await, found(1));
    assert_eq!(run("cache/plain", none(), options(2)).await, found(2));
    // The link names are passed to a child process.
    let child = || isolated(ChildBudget::default());
    assert_eq!(run(HASHED, none(), child()).await, found(1));
    assert_eq!(run("cache/plain", none(), child()).await, found(2));
}

#[tokio::test]
async fn second_pass_results_are_cached() {
    let cache = Arc::new(MemoryCache::default());
    for pulled in [2, 0] {
        let (packages, _, times) = run("cache/plain", cache.clone(), options(2)).await;
        assert_eq!((packages.len(), times), (1, pulled));
    }
}
