//! Checks dependencies, code size and other project rules.

use kedge_tidy::source::{code_line_count, functions, product, sources};
use kedge_tidy::{dependencies, files, package_name, relative, root, short};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn manifests() -> Vec<(PathBuf, String)> {
    let root = root();
    files(&root, "Cargo.toml")
        .into_iter()
        .filter(|path| path.parent() != Some(&root))
        .map(|path| (path.clone(), read(&path)))
        .collect()
}

fn assert_none(broken: &[String]) {
    assert!(broken.is_empty(), "\n{}\n", broken.join("\n"));
}

#[test]
fn arrows() {
    let allowed: BTreeSet<(String, String)> = read(&root().join(".ci/tidy/arrows.txt"))
        .lines()
        .filter_map(|line| line.split_once("->"))
        .filter(|(from, _)| !from.trim_start().starts_with('#'))
        .map(|(from, to)| (from.trim().to_owned(), to.trim().to_owned()))
        .collect();
    let mut used = BTreeSet::new();
    let mut broken = Vec::new();
    for (path, manifest) in manifests() {
        let from = short(package_name(&manifest).expect("a package has a name")).to_owned();
        for dependency in dependencies(&manifest, &["dependencies", "build-dependencies"]) {
            if dependency != "kedge" && !dependency.starts_with("kedge-") {
                continue;
            }
            let arrow = (from.clone(), short(&dependency).to_owned());
            // Benchmarks and fuzz targets may depend on any crate, but no crate may depend on them.
            let is_outside = matches!(from.as_str(), "benchmarks" | "fuzz");
            if !is_outside && !allowed.contains(&arrow) {
                broken.push(format!(
                    "{}: {} -> {} is not in .ci/tidy/arrows.txt",
                    relative(&path),
                    arrow.0,
                    arrow.1
                ));
            }
            used.insert(arrow);
        }
    }
    for (from, to) in allowed.difference(&used) {
        broken.push(format!(".ci/tidy/arrows.txt: {from} -> {to} is not used, remove it"));
    }
    assert_none(&broken);
}

/// Top directories, each with the directories whose crates it must not depend on.
const FORBIDDEN_DIRECTIONS: [(&str, &[&str]); 3] = [
    ("actors/", &["node/", "cli/"]),
    ("cluster/", &["actors/", "node/", "cli/"]),
    ("storage/", &["actors/", "node/", "cli/"]),
];

/// Unlike `arrows.txt`, this rule also applies to the dependencies of tests.
#[test]
fn lower_directories_do_not_depend_on_higher_ones() {
    let manifests = manifests();
    let locations: BTreeMap<&str, String> = manifests
        .iter()
        .map(|(path, text)| (package_name(text).expect("a package has a name"), relative(path)))
        .collect();

    let mut broken = Vec::new();
    for (path, manifest) in &manifests {
        let from = relative(path);
        let rule = FORBIDDEN_DIRECTIONS.iter().find(|(directory, _)| from.starts_with(directory));
        let Some((_, forbidden)) = rule else { continue };

        // The prefix of a table such as `[target.'cfg(unix)'.dependencies]` does not matter.
        let tables: Vec<&str> = manifest
            .lines()
            .filter_map(|line| line.strip_prefix('[')?.strip_suffix(']'))
            .filter(|table| table.ends_with("dependencies"))
            .collect();

        for dependency in dependencies(manifest, &tables) {
            let Some(to) = locations.get(dependency.as_str()) else { continue };
            if forbidden.iter().any(|directory| to.starts_with(directory)) {
                broken.push(format!("{from}: must not depend on {dependency} ({to})"));
            }
        }
    }

    assert_none(&broken);
}

/// A name that only some files may mention.
struct Fence {
    word: &'static str,
    allowed: &'static [&'static str],
}

/// The node's other crates spawn tasks through `kedge-task`, which keeps the build short.
const SPAWN_DIRECTLY: &[&str] = &[
    "cluster/task/",
    "actors/clients/identity/",
    "node/gather/",
    "cli/",
    "cluster/sim/",
    "node/testkit/",
    "benchmarks/",
];

/// Only the assessment prepares the inputs of the matcher and the policy engine.
const CALL_THE_ENGINES: &[&str] = &[
    "actors/engines/assess/",
    "actors/engines/matcher/",
    "actors/engines/policy/",
    "benchmarks/",
    "fuzz/",
];

#[test]
fn libraries_stay_behind_their_seams() {
    let fences = [
        Fence { word: "sled::", allowed: &["storage/src/sled.rs"] },
        Fence {
            word: "bincode::",
            allowed: &[
                "storage/src/codec.rs",
                "actors/engines/feeds/src/dataset/",
                "actors/clients/source/src/local_cache.rs",
                "actors/clients/source/src/isolate/wire.rs",
            ],
        },
        Fence { word: "openraft::", allowed: &["cluster/src/consensus/"] },
        Fence { word: "tarpc::", allowed: &["cluster/peer/src/rpc/"] },
        Fence { word: "axum::", allowed: &["node/rest/", "node/src/", "node/testkit/"] },
        Fence { word: "Matching {", allowed: CALL_THE_ENGINES },
        Fence { word: "find_matches", allowed: CALL_THE_ENGINES },
        Fence { word: "ImageFacts", allowed: CALL_THE_ENGINES },
        Fence { word: "kedge_policy::ImageFacts", allowed: CALL_THE_ENGINES },
        Fence { word: "tokio::spawn", allowed: SPAWN_DIRECTLY },
        Fence { word: "tokio::task::spawn_blocking", allowed: SPAWN_DIRECTLY },
        Fence { word: "ractor::", allowed: &["actors/src/"] },
        Fence {
            word: "reqwest::",
            allowed: &[
                "actors/clients/egress/",
                "actors/clients/registry/",
                "actors/clients/fetch/",
                "cli/client/",
                "node/testkit/",
            ],
        },
        Fence {
            word: "env::var",
            allowed: &["node/src/environment.rs", "cli/src/environment.rs", "benchmarks/"],
        },
    ];
    let mut broken = Vec::new();
    for source in sources().iter().filter(|source| !source.name.starts_with(".ci/")) {
        for fence in &fences {
            let inside = fence.allowed.iter().any(|allowed| source.name.starts_with(allowed));
            let hit = code_lines(&source.text).find(|line| mentions(line, fence.word));
            if let (Some(line), false) = (hit, inside) {
                broken.push(format!(
                    "{}: `{}` belongs to {:?}: {}",
                    source.name,
                    fence.word,
                    fence.allowed,
                    line.trim()
                ));
            }
        }
    }
    assert_none(&broken);
}

/// Returns the lines that are not comments.
fn code_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with("//"))
}

/// Returns true if `word` starts a path in `line`. For example, `crate::sled::` does not mention
/// `sled`.
fn mentions(line: &str, word: &str) -> bool {
    line.match_indices(word).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        before.is_none_or(|c| !c.is_ascii_alphanumeric() && c != '_' && c != ':')
    })
}

const ENGINES: [&str; 12] = [
    "products",
    "version",
    "inflate",
    "sbom",
    "catalogers",
    "layers",
    "feeds",
    "matcher",
    "policy",
    "assess",
    "plan",
    "report",
];

#[test]
fn engines_are_pure() {
    let banned = [
        "std::fs",
        "std::net",
        "std::env",
        "std::process",
        "std::thread",
        "SystemTime::now",
        "Instant::now",
        "tokio::",
        "tracing::",
        "async fn",
        "println!",
    ];
    let folders = ENGINES.map(|engine| format!("actors/engines/{engine}/src/"));
    let mut broken = Vec::new();
    for source in sources() {
        if !folders.iter().any(|folder| source.name.starts_with(folder)) {
            continue;
        }
        for word in banned {
            if let Some(line) = code_lines(&source.text).find(|line| line.contains(word)) {
                let line = line.trim();
                broken.push(format!("{}: an engine must not use {word}: {line}", source.name));
            }
        }
    }
    assert_none(&broken);
}

#[test]
fn engines_depend_on_a_short_list() {
    // Pure computation only: parsers, compressors, hashes, text.
    let allowed: BTreeSet<&str> = [
        "aho-corasick",
        "base64",
        "bincode",
        "bytes",
        "bzip2",
        "crc32fast",
        "csv",
        "cvss",
        "fancy-regex",
        "flate2",
        "foldhash",
        "globset",
        "hex",
        "liblzma",
        "lzma-rust2",
        "md-5",
        "memchr",
        "miniz_oxide",
        "oci-spec",
        "packageurl",
        "percent-encoding",
        "quick-xml",
        "regex",
        "regex-automata",
        "regex-lite",
        "serde",
        "serde_json",
        "spdx",
        "strsim",
        "tar",
        "thiserror",
        "toml",
        "uuid",
        "zip",
        "zstd",
    ]
    .into();
    let mut broken = Vec::new();
    for (path, manifest) in manifests() {
        let name = short(package_name(&manifest).expect("a package has a name")).to_owned();
        if !ENGINES.contains(&name.as_str()) {
            continue;
        }
        for dependency in dependencies(&manifest, &["dependencies"]) {
            if !dependency.starts_with("kedge-") && !allowed.contains(dependency.as_str()) {
                broken.push(format!(
                    "{}: an engine must not depend on {dependency}",
                    relative(&path)
                ));
            }
        }
    }
    assert_none(&broken);
}

/// Files with more lines of code must be split. Blank lines, comments and tests do not count.
const FILE_LINES_MAX: usize = 480;

/// Functions should have about 60 lines of code, and must be split above this limit.
const FUNCTION_LINES_MAX: usize = 80;

/// Lines in `exceptions.txt`. Lower this when the list shrinks; never raise it.
const EXCEPTIONS_MAX: usize = 2;

/// Parses the length exceptions: `path lines` or `path function lines`.
fn exceptions() -> BTreeMap<String, usize> {
    let text = read(&root().join(".ci/tidy/exceptions.txt"));
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let found: BTreeMap<String, usize> = lines
        .map(|line| {
            let (what, lines) = line.rsplit_once(' ').expect("path [function] lines");
            (what.to_owned(), lines.parse().expect("a number of lines"))
        })
        .collect();
    assert!(found.len() <= EXCEPTIONS_MAX, "exceptions.txt only gets shorter");
    found
}

#[test]
fn files_and_functions_are_short() {
    let mut exceptions = exceptions();
    let mut broken = Vec::new();
    let mut check = |what: String, lines: usize, limit: usize| {
        let allowed = exceptions.remove(&what);
        if lines > allowed.unwrap_or(limit) {
            broken.push(format!(
                "{what}: {lines} lines of code, at most {}",
                allowed.unwrap_or(limit)
            ));
        } else if allowed.is_some() && lines <= limit {
            broken.push(format!("{what}: {lines} lines: remove it from .ci/tidy/exceptions.txt"));
        }
    };
    for source in sources() {
        for function in functions(&source.text) {
            let what = format!("{} {}", source.name, function.name);
            check(what, function.lines, FUNCTION_LINES_MAX);
        }
        check(source.name.clone(), code_line_count(&source.text), FILE_LINES_MAX);
    }
    let gone = exceptions.keys().map(|what| format!(".ci/tidy/exceptions.txt: there is no {what}"));
    broken.extend(gone);
    assert_none(&broken);
}

#[test]
fn files_are_headed_and_finished() {
    let mut broken = Vec::new();
    for source in sources() {
        if !source.text.trim_start().starts_with("//!") {
            broken.push(format!("{}: no header that says what it is for", source.name));
        }
    }
    for path in files(&root(), ".rs") {
        let (name, text) = (relative(&path), read(&path));
        for word in ["todo!(", "#[ignore"] {
            if text.contains(word) && !name.starts_with(".ci/") {
                broken.push(format!("{name}: {word}"));
            }
        }
    }
    assert_none(&broken);
}

/// Returns the variable names in a binary's `environment.rs`.
fn variables(path: &str) -> BTreeSet<String> {
    let text = read(&root().join(path));
    let code = product(&text);
    let quoted = code.split('"').skip(1).step_by(2);
    quoted.filter(|word| word.starts_with("KEDGE_")).map(str::to_owned).collect()
}

/// `kedge` and `kedgectl` often share an environment, and `kedge` rejects unknown variables.
#[test]
fn the_node_knows_the_variables_of_the_command_line() {
    let (node, cli) = (variables("node/src/environment.rs"), variables("cli/src/environment.rs"));
    assert!(cli.len() > 10, "{cli:?}");
    let missing: Vec<String> = cli.difference(&node).cloned().collect();
    assert_none(&missing);
}

#[test]
fn every_crate_takes_lints_and_versions_from_the_workspace() {
    let mut broken = Vec::new();
    for (path, manifest) in manifests() {
        // This manifest is generated, and its crate has no code.
        if manifest.contains("BEGIN HAKARI") {
            continue;
        }

        let name = relative(&path);
        if !manifest.contains("[lints]\nworkspace = true") {
            broken.push(format!("{name}: lints must come from the workspace"));
        }
        // This is the root of the separate `fuzz` workspace.
        if manifest.contains("[workspace.dependencies]") {
            continue;
        }
        for line in manifest.lines().map(str::trim) {
            let pinned = line.starts_with("version = \"") || line.contains("{ version =");
            if pinned {
                broken.push(format!("{name}: versions belong to the root manifest: {line}"));
            }
        }
    }
    assert_none(&broken);
}

#[test]
fn every_cataloger_and_gate_is_in_its_table() {
    let tables = [
        ("actors/engines/catalogers/src", "actors/engines/catalogers/src/lib.rs"),
        ("actors/engines/policy/src/gates", "actors/engines/policy/src/gates/mod.rs"),
    ];
    let mut broken = Vec::new();
    for (folder, table) in tables {
        let table_text = read(&root().join(table));
        for entry in fs::read_dir(root().join(folder)).expect("the folder exists").flatten() {
            let file = entry.file_name().to_string_lossy().into_owned();
            let module = file.strip_suffix(".rs").unwrap_or(&file).to_owned();
            let declared = table_text.contains(&format!("mod {module};"));
            if !matches!(module.as_str(), "mod" | "lib") && !declared {
                broken.push(format!("{folder}/{file} is not declared in {table}"));
            }
        }
    }
    assert_none(&broken);
}
