//! Checks that no file refers to a download location that the project does not own.

use kedge_tidy::{files, relative, root};

/// Anyone could register this name on GitHub and publish programs or images under it.
const UNOWNED: &str = concat!("kedge", "-sec/");

/// Identifiers inside SBOMs, which are never fetched, and the upgrade notes.
const ALLOWED: [&str; 3] =
    ["actors/engines/sbom/", "node/tests/it/released.rs", "docs/reference/upgrade-notes.md"];

#[test]
fn no_file_names_an_unowned_download_location() {
    let endings = [".md", ".rs", ".toml", ".yml", ".yaml", ".py", ".sh", ".service", "Jenkinsfile"];
    let paths: Vec<_> = endings.iter().flat_map(|ending| files(&root(), ending)).collect();
    assert!(paths.iter().any(|path| relative(path) == "node/package/chart/values.yaml"));
    let found: Vec<String> = paths
        .iter()
        .filter(|path| std::fs::read_to_string(path).is_ok_and(|text| text.contains(UNOWNED)))
        .map(|path| relative(path))
        .filter(|name| !ALLOWED.iter().any(|allowed| name.starts_with(allowed)))
        .collect();
    assert!(found.is_empty(), "take the location as a parameter in {found:?}");
}
