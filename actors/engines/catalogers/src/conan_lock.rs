//! Locked or pinned Conan packages from `conan.lock` and `conanfile.txt`.
//!
//! Formats: docs.conan.io ("Lockfiles"; "conanfile.txt"). Conan 1 locks a graph (`graph_lock`), and
//! Conan 2 locks lists. Version ranges in `conanfile.txt` count as unversioned.

use super::conan::{Reference, section};
use super::listing::{Listing, malformed};
use super::places::is_named;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "conan-lock",
    about: "locked Conan packages: conan.lock, conanfile.txt",
    reads: Reads::Declared,
    version: 3,
    endings: &["conan.lock", "conanfile.txt"],
    wants,
    catalog,
};

const MALFORMED: &str = "conan_lock_malformed";

/// Sections of `conanfile.txt` that list build tools and test libraries.
const DEVELOPMENT_SECTIONS: [&str; 3] = ["tool_requires", "build_requires", "test_requires"];

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let locked = is_named(path, "conan.lock") || is_named(path, "conanfile.txt");
    if locked { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

#[derive(Deserialize)]
struct Lock {
    graph_lock: Option<Graph>,
    requires: Option<Vec<String>>,
    #[serde(default)]
    build_requires: Vec<String>,
    #[serde(default)]
    python_requires: Vec<String>,
}

#[derive(Deserialize)]
struct Graph {
    nodes: BTreeMap<String, Node>,
}

#[derive(Deserialize)]
struct Node {
    #[serde(rename = "ref")]
    reference: Option<String>,
    /// The reference field in early versions of the format.
    pref: Option<String>,
    /// Path of the recipe; set only for the project itself.
    path: Option<String>,
    #[serde(default)]
    requires: Vec<String>,
    #[serde(default)]
    build_requires: Vec<String>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut list = Listing::new(file.path, MALFORMED);
    if file.path.ends_with(".txt") {
        let content = String::from_utf8_lossy(file.bytes);
        section(&content, &["requires"]).for_each(|line| required(line, false, &mut list));
        section(&content, &DEVELOPMENT_SECTIONS).for_each(|line| required(line, true, &mut list));
        return list.finish();
    }
    let lock: Lock = match serde_json::from_slice(file.bytes) {
        Ok(lock) => lock,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    match (lock.graph_lock, lock.requires) {
        (Some(graph), _) => nodes(&graph, &mut list),
        (None, Some(requires)) => {
            let tools = lock.build_requires.iter().chain(&lock.python_requires);
            let all = requires.iter().map(|it| (it, false)).chain(tools.map(|it| (it, true)));
            for (reference, development) in all {
                let package = Reference::parse(reference).and_then(|it| it.package());
                list.add(package.map(|package| Package { development, ..package }));
            }
        }
        (None, None) => {
            return malformed(
                file.path,
                MALFORMED,
                "lock file has neither 'graph_lock' nor 'requires'",
            );
        }
    }
    list.finish()
}

fn required(line: &str, development: bool, list: &mut Listing) {
    let bare = line.split(" #").next().unwrap_or(line);
    match bare.contains('[') {
        // `name/[>=1.0 <2]`
        true => {
            let name = bare.split('/').next().unwrap_or(bare);
            list.without_version_of(PackageKind::Conan, name, development);
        }
        false => {
            let reference = Reference::parse(bare).filter(Reference::is_exact);
            let package = reference.and_then(|reference| reference.package());
            list.add(package.map(|package| Package { development, ..package }));
        }
    }
}

fn nodes(graph: &Graph, list: &mut Listing) {
    let mut known: HashMap<&str, (u32, Reference<'_>)> = HashMap::new();
    for (id, node) in &graph.nodes {
        let text = node.reference.as_deref().or(node.pref.as_deref()).unwrap_or("");
        let reference = Reference::parse(text);
        if node.path.is_some() || (reference.is_none() && id == "0") {
            continue;
        }
        let index = list.add(reference.and_then(|reference| reference.package()));
        if let (Some(index), Some(reference)) = (index, reference) {
            known.insert(id, (index, reference));
        }
    }
    for (id, node) in &graph.nodes {
        let Some((from, _)) = known.get(id.as_str()) else { continue };
        for needed in node.requires.iter().chain(&node.build_requires) {
            if let Some((_, reference)) = known.get(needed.as_str()) {
                list.need_named(*from, reference.name, reference.version);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::purls;

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn graph_of_conan_1() {
        let found = read("conan.lock", include_str!("../testdata/conan/v1.lock"));
        assert_eq!(
            purls(&found),
            [
                "pkg:conan/openssl@3.0.5?rrev=4ee3a1b2",
                "pkg:conan/zlib@1.2.12?channel=stable&user=acme"
            ]
        );
        let need = &found.needs[0];
        assert_eq!(
            (need.from, need.any_of[0].as_str(), need.version.as_str()),
            (0, "zlib", "1.2.12")
        );
        assert_eq!(found.problems, []);
    }

    #[test]
    fn lists_of_conan_2() {
        let found = read("a/conan.lock", include_str!("../testdata/conan/v2.lock"));
        assert_eq!(
            purls(&found),
            [
                "pkg:conan/sound32@1.0?channel=testing&rrev=83d4b7bf607b3b60a6546f8b58b5cdd7&user=user",
                "pkg:conan/matrix@1.1?rrev=905c3f0babc520684c84127378fefdd0",
                "pkg:conan/cmake@3.27.1?rrev=ab1",
            ]
        );
        assert_eq!(found.problems, []);
    }

    #[test]
    fn conanfile() {
        let text = "[requires]\npoco/1.9.4\nzlib/[>=1.2 <2]\n# x/1\n\n[tool_requires]\n\
                    cmake/3.22.6 # newest\n[generators]\nCMakeDeps\n";
        let found = read("conanfile.txt", text);
        assert_eq!(purls(&found), ["pkg:conan/poco@1.9.4", "pkg:conan/cmake@3.22.6"]);
        assert_eq!(found.unversioned[0].name, "zlib");
        assert_eq!(read("conanfile.txt", ""), CatalogResult::default());
    }

    #[test]
    fn malformed_lock_files_are_reported() {
        let deep = format!(r#"{{"requires":{}"#, "[".repeat(100_000));
        for (path, text) in [
            ("conan.lock", ""),
            ("conan.lock", "{}"),
            ("conan.lock", "[]"),
            ("conan.lock", r#"{"requires":["zlib"]}"#),
            ("conan.lock", r#"{"requires":[7]}"#),
            ("conan.lock", r#"{"graph_lock":{"nodes":{"1":{"ref":"zlib"}}}}"#),
            ("conan.lock", r#"{"graph_lock":{"nodes":[]}}"#),
            ("conan.lock", &deep),
            ("conanfile.txt", "[requires]\nzlib\n"),
            ("conanfile.txt", "[requires]\n\u{0}\n"),
        ] {
            let found = read(path, text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
    }
}
