//! Computes the [`Fingerprint`] of a manifest. A baseline uses it to decide whether a change can affect
//! dependencies that are not resolved.
//!
//! For a data file, the fingerprint covers the keys that package managers read when they resolve. For a program, it
//! covers all code, except statements that are known to be harmless. `scripts` and `msbuild` cover the builds that
//! consist of several files, and `java::pom` covers Maven.

pub(crate) mod msbuild;
pub(crate) mod python;
pub(crate) mod scripts;

use crate::CatalogerInput;
use crate::declaration::Declaration;
use crate::listing::{self, json};
use crate::places::file_name;
use kedge_artifact::digest::Digest;
use kedge_artifact::project::Fingerprint;
use kedge_sbom::development::is_group;
use regex::Regex;
use serde_json::Value;
use std::sync::LazyLock;

/// Paths of keys, separated by dots. The second list is for development. `*` is any key, and a path that ends in
/// `?` has a table of groups, whose names decide.
type Keys = (&'static [&'static str], &'static [&'static str]);

const NPM: Keys = (
    &[
        "dependencies",
        "optionalDependencies",
        "peerDependencies",
        "peerDependenciesMeta",
        "bundleDependencies",
        "bundledDependencies",
        "overrides",
        "resolutions",
        "pnpm",
        "workspaces",
        "catalog",
        "catalogs",
    ],
    &["devDependencies"],
);

const COMPOSER: Keys = (
    &[
        "require",
        "conflict",
        "replace",
        "provide",
        "repositories",
        "minimum-stability",
        "prefer-stable",
        "config.platform",
    ],
    &["require-dev"],
);

const CARGO: Keys = (
    &[
        "dependencies",
        "build-dependencies",
        "target.*.dependencies",
        "target.*.build-dependencies",
        "features",
        "patch",
        "replace",
        "package.rust-version",
        "workspace.dependencies",
    ],
    &["dev-dependencies", "target.*.dev-dependencies"],
);

const PYPROJECT: Keys = (
    &[
        "project.dependencies",
        "project.requires-python",
        "project.dynamic",
        "project.optional-dependencies?",
        "dependency-groups?",
        "tool.poetry.dependencies",
        "tool.poetry.extras",
        "tool.poetry.source",
        "tool.poetry.group?",
        "tool.uv",
        "tool.pdm.resolution",
        "tool.pdm.source",
        "tool.flit.metadata",
        "tool.hatch.metadata",
        "tool.setuptools.dynamic.dependencies",
        "tool.setuptools.dynamic.optional-dependencies",
    ],
    &["tool.poetry.dev-dependencies", "tool.pdm.dev-dependencies"],
);

/// Files that configure the resolver, after the manifest that they apply to.
pub const SETTINGS_FILES: [(&str, &str); 4] = [
    ("package.json", "pnpm-workspace.yaml"),
    ("package.json", ".npmrc"),
    ("package.json", ".pnpmfile.cjs"),
    ("pyproject.toml", "uv.toml"),
];

/// Parts of the keys in `.npmrc` that select versions. Jobs add registries and credentials to that file.
const NPMRC_KEYS: [&str; 8] = [
    "before",
    "release-age",
    "peer",
    "omit",
    "include",
    "resolution-mode",
    "install-strategy",
    "prefer-dedupe",
];

/// A statement that sets the version of a Python, Ruby, Elixir, Dart or Haskell package to a literal.
static OWN_VERSION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"^(\w+\.|@)?version ?[=: ] ?["']?[0-9][\w.+-]*["']?,?$"#)
        .expect("the pattern is valid")
});

/// The texts that a fingerprint covers.
#[derive(Default)]
pub(crate) struct Inputs {
    runtime: Vec<String>,
    development: Vec<String>,
}

impl Inputs {
    pub(crate) fn add(&mut self, text: impl Into<String>, development: bool) {
        if development { &mut self.development } else { &mut self.runtime }.push(text.into());
    }

    /// For formats in which the order has no effect.
    pub(crate) fn sorted(mut self) -> Self {
        self.runtime.sort_unstable();
        self.development.sort_unstable();
        self
    }

    pub(crate) fn finish(self) -> Option<Box<Fingerprint>> {
        let runtime = Digest::of(self.runtime.join("\0").as_bytes());
        let all = Digest::of(format!("{runtime}\0{}", self.development.join("\0")).as_bytes());
        Some(Box::new(Fingerprint { runtime, all }))
    }

    fn add_keys(&mut self, value: &Value, keys: &str, whole: &str, development: bool) {
        let Some(table) = value.as_object() else { return };
        let (key, rest) = keys.split_once('.').unwrap_or((keys, ""));

        if let Some(key) = key.strip_suffix('?') {
            for (group, list) in table.get(key).and_then(Value::as_object).into_iter().flatten() {
                self.add(format!("{whole} {group} {}", canonical(list)), is_group(group));
            }
            return;
        }

        for (name, inner) in table.iter().filter(|(name, _)| key == "*" || *name == key) {
            let whole = if key == "*" { &format!("{whole} {name}") } else { whole };
            if rest.is_empty() {
                self.add(format!("{whole} {}", canonical(inner)), development);
            } else {
                self.add_keys(inner, rest, whole, development);
            }
        }
    }
}

/// Returns a value as a text in which the order of keys and items has no effect.
fn canonical(value: &Value) -> String {
    let mut parts: Vec<String> = match value {
        Value::Array(items) => items.iter().map(canonical).collect(),
        Value::Object(table) => {
            table.iter().map(|(key, it)| format!("{key:?}:{}", canonical(it))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            return value.to_string();
        }
    };

    parts.sort_unstable();
    format!("[{}]", parts.join(","))
}

/// Returns `None` if the file is malformed.
pub(crate) fn of_manifest(file: CatalogerInput<'_>) -> Option<Box<Fingerprint>> {
    let text = json::text(file.bytes);
    let from_json = || serde_json::from_str::<Value>(&text).ok();
    let from_toml = || serde_json::to_value(listing::toml(file.bytes).ok()?).ok();

    match file_name(file.path) {
        "package.json" => of_keys(&from_json()?, NPM),
        ".npmrc" => of_npmrc(&text),
        "composer.json" => of_keys(&from_json()?, COMPOSER),
        "Cargo.toml" => of_keys(&from_toml()?, CARGO),
        "pyproject.toml" => of_keys(&from_toml()?, PYPROJECT),
        _ => of_text(file),
    }
}

pub(crate) fn is_settings_file(name: &str) -> bool {
    SETTINGS_FILES.iter().any(|(_, settings)| *settings == name)
}

fn of_npmrc(text: &str) -> Option<Box<Fingerprint>> {
    let selects_versions = |line: &&str| {
        let key = line.split('=').next().unwrap_or_default();
        !key.starts_with(['#', ';', '/', '@']) && NPMRC_KEYS.iter().any(|part| key.contains(part))
    };
    let runtime: Vec<String> =
        text.lines().map(str::trim).filter(selects_versions).map(str::to_owned).collect();

    let inputs = (!runtime.is_empty()).then_some(Inputs { runtime, development: Vec::new() })?;
    inputs.sorted().finish()
}

/// For `setup.py` and `setup.cfg`, which have much that is unrelated to dependencies.
pub(crate) fn of_declaration(
    declaration: &Declaration,
    file: CatalogerInput<'_>,
) -> Option<Box<Fingerprint>> {
    if declaration.has_run_time_dependencies() || declaration.has_development {
        of_text(file)
    } else {
        None
    }
}

fn of_keys(document: &Value, (runtime, development): Keys) -> Option<Box<Fingerprint>> {
    let mut inputs = Inputs::default();
    for (paths, development) in [(runtime, false), (development, true)] {
        for path in paths {
            inputs.add_keys(document, path, path, development);
        }
    }
    inputs.sorted().finish()
}

fn of_text(file: CatalogerInput<'_>) -> Option<Box<Fingerprint>> {
    let name = file_name(file.path);
    let marker = match name.rsplit('.').next().unwrap_or_default() {
        "cjs" | "swift" | "json" | "jsonc" | "dependencies" => "//",
        "cabal" => "--",
        "config" => "%",
        "clj" | "edn" => ";",
        _ => "#",
    };
    let text = json::text(file.bytes);

    // Indentation has a meaning in Python and YAML. A nested or second `version` may be a dependency's.
    let mut inputs = Inputs::default();
    let mut has_own_version =
        !(name.starts_with("setup.") || name.ends_with(".gemspec") || name == "mix.exs");
    for (index, line) in text.lines().map(|line| without_comment(line, marker)).enumerate() {
        let is_top_level = !line.starts_with(char::is_whitespace) || index == 0;
        if OWN_VERSION.is_match(line.trim_start())
            && (is_top_level || !has_own_version)
            && !uses_version(&text)
        {
            has_own_version = true;
        } else if !line.is_empty() {
            inputs.add(line, false);
        }
    }
    inputs.finish()
}

/// Returns true if a text seems to build a requirement from its own version.
fn uses_version(text: &str) -> bool {
    let is_requirement =
        |line: &&str| line.contains("dependency") || line.contains("{:") || line.contains("==");
    text.lines()
        .filter(is_requirement)
        .any(|line| line.contains(".version") || line.contains("@version"))
}

/// Removes a comment that starts the line or follows a space, unless it is inside quotes.
fn without_comment<'t>(line: &'t str, marker: &str) -> &'t str {
    let is_start = |&(at, _): &(usize, &str)| {
        let before = &line[..at];
        let is_quoted = ['"', '\''].iter().any(|quote| before.matches(*quote).count() % 2 == 1);
        (before.is_empty() || before.ends_with(char::is_whitespace)) && !is_quoted
    };

    let start = line.match_indices(marker).take(COMMENT_MARKERS_MAX).find(is_start);
    line[..start.map_or(line.len(), |(at, _)| at)].trim_end()
}

/// Markers that are examined in one line. The rest of a longer line counts as code.
const COMMENT_MARKERS_MAX: usize = 16;

#[cfg(test)]
mod tests;
