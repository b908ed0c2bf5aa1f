//! `project.assets.json`, which NuGet writes next to the build output on restore. It lists the
//! packages and dependency edges of each target. Private references (`suppressParent`) without
//! runtime files, and all references of a test project, are development dependencies.
//!
//! Source: NuGet/NuGet.Client, src/NuGet.Core/NuGet.ProjectModel/LockFile.

use super::{Edges, listed};
use crate::development;
use crate::listing::{self, Listing, json, limits::LOCK_BYTES_MAX};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::{HashMap, HashSet};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "nuget-assets",
    about: ".NET packages of restored projects: project.assets.json",
    reads: Reads::Declared,
    version: 3,
    endings: &["project.assets.json"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match file_name(path) == "project.assets.json" {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    targets: json::Rows<'a>,
    #[serde(borrow)]
    project: Option<Project<'a>>,
    #[serde(default)]
    logs: Vec<Log>,
}

/// A message of the restore. NuGet also writes the file after an error.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Log {
    level: String,
    code: String,
    library_id: String,
}

#[derive(Deserialize)]
struct Project<'a> {
    #[serde(borrow, default)]
    frameworks: json::Rows<'a>,
}

#[derive(Deserialize)]
struct Framework<'a> {
    #[serde(borrow, default)]
    dependencies: json::Rows<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reference<'a> {
    #[serde(borrow)]
    suppress_parent: Option<json::Text<'a>>,
}

#[derive(Deserialize)]
struct Entry<'a> {
    #[serde(borrow, rename = "type")]
    kind: Option<json::Text<'a>>,
    #[serde(borrow)]
    dependencies: Option<&'a RawValue>,
    /// Files deployed with the application. `_._` means none.
    #[serde(borrow)]
    runtime: Option<&'a RawValue>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    let document = match json::read::<Document<'_>>(&content) {
        Ok(document) => document,
        Err(what) => return listing::malformed(file.path, "nuget_assets_malformed", what),
    };
    let mut lock = Listing::of(file.path);
    let mut running = HashSet::new();
    for (target, rows) in document.targets.0 {
        match json::member::<json::Rows<'_>>(rows) {
            Some(rows) => read_target(&mut lock, rows, &mut running),
            None => lock.degraded("nuget_assets_entry_malformed", format_args!("{target:?}")),
        }
    }

    let is_unresolved = |log: &&Log| log.level == "Error" && log.code.starts_with("NU11");
    if let Some(Log { code, library_id, .. }) = document.logs.iter().find(is_unresolved) {
        let what = format_args!(
            "the restore failed with {code} for {library_id:?}, so dependencies are missing"
        );
        lock.degraded("lock_file_missing", what);
    }

    let has_runtime_reference = document.project.is_some_and(|it| add_roots(&mut lock, &it));
    let mut found = development::mark_by_roots(lock.finish());
    if has_runtime_reference {
        for index in running {
            found.packages[index as usize].development = false;
        }
    }

    let replaced = document.logs.iter().filter(|log| log.code == "NU1603");
    super::with_replaced(found, replaced.map(|log| log.library_id.as_str()))
}

/// Records the project's direct references. Returns true if one of them is needed at run time.
fn add_roots(lock: &mut Listing, project: &Project<'_>) -> bool {
    let indexes = lock.indexes_by_name().into_iter();
    let indexes: HashMap<String, u32> =
        indexes.map(|(name, index)| (name.to_ascii_lowercase(), index)).collect();
    let frameworks = project.frameworks.0.iter();
    let frameworks = frameworks.filter_map(|(_, raw)| json::member::<Framework<'_>>(raw));
    let references: Vec<(String, bool)> = frameworks
        .flat_map(|framework| framework.dependencies.0)
        .map(|(name, raw)| {
            let reference = json::member::<Reference<'_>>(raw);
            let suppressed = reference.and_then(|reference| reference.suppress_parent);
            let is_private = suppressed.is_some_and(|it| it.0.eq_ignore_ascii_case("all"));
            (name.to_ascii_lowercase(), is_private)
        })
        .collect();
    let is_of_tests = references.iter().any(|(name, _)| name == "microsoft.net.test.sdk");

    let mut has_runtime_reference = false;
    for (name, is_private) in &references {
        let Some(index) = indexes.get(name) else { continue };
        let development = is_of_tests || *is_private;

        lock.root("", *index, "", development);
        has_runtime_reference |= !development;
    }
    has_runtime_reference
}

/// Adds the packages of one target. Packages that are deployed with the application are also
/// inserted into `running`.
fn read_target(lock: &mut Listing, rows: json::Rows<'_>, running: &mut HashSet<u32>) {
    let mut edges = Edges::default();
    for (key, raw) in rows.0 {
        let entry = json::member::<Entry<'_>>(raw);
        // Another project of the same solution.
        let kind = entry.as_ref().and_then(|entry| entry.kind.as_ref());
        if kind.is_some_and(|kind| !kind.0.eq_ignore_ascii_case("package")) {
            continue;
        }
        let package = key.split_once('/').and_then(|(name, version)| listed(name, version));
        let (Some(entry), Some(package)) = (entry, package) else {
            lock.degraded(
                "nuget_assets_entry_malformed",
                format_args!("invalid entry for package {key:?}"),
            );
            continue;
        };
        let name = package.name.clone();
        let Some(index) = lock.add(package) else { continue };
        edges.put(&name, index);
        if json::names(entry.runtime).iter().any(|file| !file.ends_with("_._")) {
            running.insert(index);
        }
        edges
            .dependencies
            .extend(json::names(entry.dependencies).into_iter().map(|name| (index, name)));
    }
    edges.connect(lock);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "src/obj/project.assets.json";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn a_restored_project() {
        let bytes = include_bytes!("../../testdata/nuget-assets/project.assets.json");
        let found = read(bytes);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            ["pkg:nuget/Serilog@2.12.0", "pkg:nuget/Serilog.Sinks.Console@4.1.0"]
        );
        assert_eq!(edges(&found), ["Serilog.Sinks.Console 4.1.0 -> Serilog 2.12.0"]);
        survives(bytes, read);
    }

    #[test]
    fn bad_files() {
        for text in ["", "{}", "{\"targets\":[]}"] {
            assert_eq!(codes(&read(text.as_bytes())), ["nuget_assets_malformed"], "{text}");
        }
        let text = r#"{"targets":{"net6.0":{"A":{"type":"package"},"B/1":5,"C/x":{}},"net7.0":5}}"#;
        assert_eq!(codes(&read(text.as_bytes())), ["nuget_assets_entry_malformed"; 4]);
    }
}
