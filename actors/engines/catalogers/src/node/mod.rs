//! Node modules. This module catalogs every `package.json` that has a name and a version. `npm`,
//! `yarn`, `pnpm`, `bun` and `deno` parse lock files, `pnp` reads Yarn's loader, and `names` builds
//! the packages for all of them.
//!
//! Format: docs.npmjs.com "package.json". Files without both fields are entry points (`rxjs/ajax`),
//! workspaces or test fixtures, and are skipped silently. The version need not be valid: a module
//! with `latest`, `workspace:*`, a number or an empty string is still installed.

pub(super) mod bun;
pub(super) mod deno;
mod names;
pub(super) mod npm;
pub(super) mod pnp;
pub(super) mod pnpm;
pub(super) mod yarn;

use self::names::{Source, installed, is_name};
use crate::declaration::requirement::Requirement;
use crate::declaration::{Declaration, Usage, is_exact};
use crate::development::{DirectDependency, Purpose};
use crate::limits::MANIFEST_BYTES_MAX;
use crate::listing::{json, plain_range};
use crate::{CatalogResult, Cataloger, CatalogerInput, Need, Reads, Want};
use crate::{evidence, fingerprint, text, workspace};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::project::Override;
use kedge_artifact::provenance::Provenance;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::{BTreeSet, HashMap};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "node",
    about: "installed Node modules: package.json",
    reads: Reads::Installed,
    version: 9,
    endings: &["package.json"],
    wants,
    catalog,
};

/// Maximum dependencies per module. The longest known lists have about a thousand.
const NEEDS_MAX: usize = 2_000;

/// Maximum keys of a nested override. Real ones have up to four.
const OVERRIDE_DEPTH_MAX: usize = 8;

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let is_manifest = path.ends_with("/package.json") || path == "package.json";
    if is_manifest { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    if is_sample(file.path) {
        return CatalogResult::default();
    }

    let content = json::text(file.bytes);
    // Values stay unparsed, because most are never used. For a duplicate key the last value wins,
    // as in JavaScript.
    match serde_json::from_str::<HashMap<String, &RawValue>>(&content) {
        Ok(fields) => {
            let manifest = Manifest(fields);
            let is_project = !file.path.contains("node_modules/");
            let asked = if is_project { direct_dependencies(&manifest) } else { Vec::new() };
            let workspaces = manifest.0.get("workspaces").copied().filter(|_| is_project);
            let workspaces = workspace::patterns(workspaces);
            let overrides = if is_project { overrides(&manifest) } else { Vec::new() };
            let purpose = Purpose { asked, workspaces, overrides, ..Purpose::default() };
            let purpose = (purpose != Purpose::default()).then(|| Box::new(purpose));
            let declaration = is_project.then(|| declaration(&manifest).into_field()).flatten();
            let fingerprint = is_project.then(|| fingerprint::of_manifest(file)).flatten();
            let found =
                CatalogResult { purpose, declaration, fingerprint, ..CatalogResult::default() };
            let Some(package) = package(&manifest, file.path) else { return found };
            CatalogResult { packages: vec![package], needs: needs(&manifest), ..found }
        }
        Err(error) if is_installed_module(file.path) => {
            let place = format!("/{}", file.path);
            let what = format!("package.json is not a JSON object: {error}");
            let problem = Problem::degraded("node_manifest_malformed", place, what);
            CatalogResult { problems: vec![problem], ..CatalogResult::default() }
        }
        // Malformed manifests are common as test fixtures, and are not installed modules.
        Err(_) if file.path.contains("node_modules/") => CatalogResult::default(),
        Err(_) => CatalogResult {
            declaration: Declaration::partial().into_field(),
            ..CatalogResult::default()
        },
    }
}

/// Returns true for a manifest among the tests or examples of an installed module. npm installs only
/// directly below `node_modules`. Other manifests inside a module describe bundled code.
fn is_sample(path: &str) -> bool {
    let Some((_, inside)) = path.rsplit_once("node_modules/") else { return false };
    let name_parts = if inside.starts_with('@') { 2 } else { 1 };
    inside.splitn(name_parts + 1, '/').nth(name_parts).is_some_and(evidence::is_for_development)
}

fn is_installed_module(path: &str) -> bool {
    module(path).is_some()
}

/// Returns a module's import name from `…/node_modules/name/package.json` or
/// `…/node_modules/@scope/name/package.json`.
fn module(path: &str) -> Option<&str> {
    let folder = path.strip_suffix("/package.json")?;
    let name = folder.rfind("node_modules/").map(|at| &folder[at + "node_modules/".len()..])?;
    let parts = name.split('/').count();
    (parts == if name.starts_with('@') { 2 } else { 1 }).then_some(name)
}

struct Manifest<'a>(HashMap<String, &'a RawValue>);

impl Manifest<'_> {
    fn value(&self, key: &str) -> Option<Value> {
        serde_json::from_str(self.0.get(key)?.get()).ok()
    }

    fn text(&self, key: &str) -> Option<String> {
        self.value(key)?.as_str().map(str::to_owned)
    }
}

fn package(manifest: &Manifest<'_>, path: &str) -> Option<Package> {
    let version = manifest.0.get("version").filter(|raw| raw.get() != "null")?;
    let name = json::string(Some(*manifest.0.get("name")?)).unwrap_or_default();
    // Node resolves a module by its directory, regardless of its declared name.
    let name = if is_name(&name) { name.as_ref() } else { module(path)? };
    let source = Source::own(provenance(manifest, path));
    let package = installed(name, &json::written(version), &source)?;
    let homepage = manifest.text("homepage").or_else(|| url(&manifest.value("repository")?));
    let listed_person = || {
        ["authors", "maintainers", "contributors"]
            .iter()
            .find_map(|key| person(manifest.value(key)?.get(0)?))
    };

    Some(Package {
        licenses: licenses(manifest),
        origin: manifest.value("author").and_then(|author| person(&author)).or_else(listed_person),
        details: PackageDetails::Npm {
            homepage: text::cut(&without_secret(homepage.unwrap_or_default())),
        },
        ..package
    })
}

/// Returns where a module comes from. Inside `node_modules`, no manifest field is trusted, because
/// the author of a registry package controls its manifest.
fn provenance(manifest: &Manifest<'_>, path: &str) -> Provenance {
    if is_installed_module(path) {
        return Provenance::Registry;
    }
    // VS Code, "Extension Manifest": both fields are required.
    let is_extension = manifest.0.contains_key("publisher")
        && manifest.value("engines").is_some_and(|engines| engines.get("vscode").is_some());
    if is_extension {
        return Provenance::Local;
    }
    // npm refuses to publish a private package.
    let is_private = manifest.0.get("private").is_some_and(|raw| raw.get() == "true");
    match is_private && !path.contains("node_modules/") {
        true => Provenance::Source,
        false => Provenance::Registry,
    }
}

/// Returns the runtime dependencies. Optional and peer dependencies are included, because an edge
/// to a missing package is dropped. Development dependencies are not installed with a module.
fn needs(manifest: &Manifest<'_>) -> Vec<Need> {
    let mut names = BTreeSet::new();
    for key in ["dependencies", "optionalDependencies", "peerDependencies"] {
        for (name, range) in json::strings(manifest.0.get(key).copied()) {
            if names.len() < NEEDS_MAX {
                let real = names::aliased(&range).map_or(name.as_ref(), |(real, _)| real);
                names.extend(is_name(real).then(|| real.to_owned()));
            }
        }
    }
    let need =
        |name| Need { from: 0, kind: PackageKind::Npm, any_of: vec![name], version: String::new() };
    names.into_iter().map(need).collect()
}

/// Returns a project's direct dependencies, each with its Yarn descriptor and its name.
fn direct_dependencies(manifest: &Manifest<'_>) -> Vec<DirectDependency> {
    let lists = [
        ("dependencies", false),
        ("optionalDependencies", false),
        ("peerDependencies", false),
        ("devDependencies", true),
    ];
    let mut asked = Vec::new();
    for (list, development) in lists {
        for (name, range) in json::strings(manifest.0.get(list).copied()) {
            if asked.len() < NEEDS_MAX && is_name(&name) {
                let descriptor =
                    without_credentials(&format!("{name}@{range}").replacen("@npm:", "@", 1))
                        .into_owned();
                let (kind, any_of) = (PackageKind::Npm, vec![descriptor, name.into_owned()]);
                asked.push(DirectDependency { kind, any_of, version: String::new(), development });
            }
        }
    }
    asked
}

/// Returns the dependencies that a manifest declares. Skips peer dependencies, because the consumer
/// installs them. Local paths are only linked, because they are part of the project.
fn declaration(manifest: &Manifest<'_>) -> Declaration {
    let project = text::cut(&manifest.text("name").unwrap_or_default());
    let mut declaration = Declaration { project, ..Declaration::default() };
    let development = json::strings(manifest.0.get("devDependencies").copied());
    let development: BTreeSet<_> = development.into_iter().map(|(name, _)| name).collect();
    for (list, usage) in [
        ("dependencies", Usage::Required),
        ("optionalDependencies", Usage::Conditional),
        ("devDependencies", Usage::Development),
    ] {
        for (name, range) in json::strings(manifest.0.get(list).copied()) {
            if names::is_local_directory(&range) || range.starts_with(['.', '/']) {
                let directory = range.split_once(':').map_or(&*range, |(_, path)| path);
                declaration.linked.push(text::cut(directory));

                let last_name = directory.trim_end_matches('/').rsplit('/').next();
                declaration
                    .shipped_directories
                    .extend(last_name.filter(|_| usage != Usage::Development).map(text::cut));
            } else {
                // npm locks a package for development if both lists have it.
                let is_for_development = development.contains(&name);

                let (name, range) = names::aliased(&range).unwrap_or((&name, &range));
                let version = range.trim().trim_start_matches(['=', 'v']);
                let pinned = names::listed(name, version, &Source::default());
                declaration.add(name, usage, pinned.filter(|_| is_exact(version, 3)));
                if !is_for_development {
                    declaration.require(Requirement::new(name, range), usage);
                }
            }
        }
    }

    // npm's `overrides` can only restate the range of the root's own dependency, but they also
    // apply to the members of its workspace.
    for list in ["resolutions", "overrides"].into_iter().filter_map(|key| manifest.value(key)) {
        let selectors = list.as_object().into_iter().flatten();
        declaration.overridden.extend(selectors.map(|(selector, _)| overridden_name(selector)));
    }

    let overrides = json::strings(manifest.0.get("overrides").copied());
    declaration.forced =
        overrides.iter().map(|(name, range)| Requirement::new(name, range)).collect();
    declaration
}

/// Returns the ranges that the overrides of npm and pnpm, and Yarn's resolutions, force.
fn overrides(manifest: &Manifest<'_>) -> Vec<Override> {
    let of_pnpm = manifest.value("pnpm").and_then(|mut it| Some(it.get_mut("overrides")?.take()));
    let lists = [
        (&["overrides"][..], manifest.value("overrides")),
        (&["resolutions"], manifest.value("resolutions")),
        (&["pnpm", "overrides"], of_pnpm),
    ];

    let mut overrides = Vec::new();
    for (keys, list) in lists {
        let mut keys = keys.iter().map(|key| (*key).to_owned()).collect();
        add_overrides(&list.unwrap_or_default(), &mut keys, &mut overrides);
    }
    overrides
}

/// npm nests the overrides for the dependencies of a package. The key `.` is that package itself.
fn add_overrides(list: &Value, keys: &mut Vec<String>, overrides: &mut Vec<Override>) {
    for (selector, value) in list.as_object().into_iter().flatten() {
        if overrides.len() >= NEEDS_MAX || keys.len() >= OVERRIDE_DEPTH_MAX {
            return;
        }

        let named = if selector == "." { keys.last().unwrap_or(selector) } else { selector };
        let name = overridden_name(named);
        keys.push(text::cut(&without_credentials(selector)));
        match value.as_str() {
            Some(range) => {
                overrides.push(Override { keys: keys.clone(), name, range: plain_range(range) });
            }
            None => add_overrides(value, keys, overrides),
        }
        keys.pop();
    }
}

fn without_secret(url: String) -> String {
    if crate::has_credentials(url.as_bytes()) {
        without_credentials(&url).into_owned()
    } else {
        url
    }
}

/// Returns the package that an override selects: `b` in `a/**/b`, `a>b@1` or `b@npm:^1`.
fn overridden_name(selector: &str) -> String {
    let is_child = |(at, _): &(usize, &str)| {
        selector[at + 1..].starts_with(|c: char| c.is_ascii_alphabetic() || c == '@')
    };
    let start = selector.rmatch_indices('>').find(is_child).map_or(0, |(at, _)| at + 1);

    let mut parts = selector[start..].rsplit('/');
    let bare = parts.next().and_then(|last| last.split('@').next()).unwrap_or_default();

    match parts.next().filter(|scope| scope.starts_with('@')) {
        Some(scope) => text::cut(&format!("{scope}/{bare}")),
        None => text::cut(bare),
    }
}

fn url(repository: &Value) -> Option<String> {
    repository.as_str().or_else(|| repository.get("url")?.as_str()).map(str::to_owned)
}

fn person(author: &Value) -> Option<String> {
    let text = match (author.as_str(), author.get("name").and_then(Value::as_str)) {
        (Some(text), _) => text.to_owned(),
        (None, Some(name)) => match author.get("email").and_then(Value::as_str) {
            Some(email) => format!("{name} <{email}>"),
            None => name.to_owned(),
        },
        (None, None) => return None,
    };
    (!text.is_empty()).then(|| text::cut(&text))
}

/// `"license": "MIT"`, `{"type": "MIT"}`, and the older `"licenses": [{"type": "MIT"}, …]`.
fn licenses(manifest: &Manifest<'_>) -> Vec<String> {
    let mut licenses = Vec::new();
    for key in ["license", "licenses"] {
        match manifest.value(key) {
            Some(Value::Array(items)) => {
                items.iter().filter_map(license).for_each(|l| text::push_license(&mut licenses, l));
            }
            Some(value) => {
                license(&value).into_iter().for_each(|l| text::push_license(&mut licenses, l));
            }
            None => {}
        }
    }
    licenses
}

fn license(value: &Value) -> Option<&str> {
    let named = || value.get("type").or_else(|| value.get("name"))?.as_str();
    value.as_str().or_else(named)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, text.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn a_scoped_module() {
        let found = read(
            "app/node_modules/@types/node/package.json",
            include_str!("../../testdata/node/package.json"),
        );
        let package = &found.packages[0];
        assert_eq!(package.name, "@types/node");
        assert_eq!(package.purl, "pkg:npm/%40types/node@20.11.5");
        assert_eq!(package.licenses, ["MIT"]);
        assert_eq!(package.origin.as_deref(), Some("A <a@example.org>"));
        let needs: Vec<&str> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["fsevents", "string-width", "undici-types"]);
        let homepage = "https://example.org/types.git".to_owned();
        assert_eq!(package.details, PackageDetails::Npm { homepage });
    }

    #[test]
    fn non_packages_are_ignored() {
        for text in [
            r#"{"name":"rxjs/ajax","main":"x.js"}"#,
            r#"{"name":"a"}"#,
            r#"{"version":"1"}"#,
            r#"{"name":"a","version":null}"#,
        ] {
            assert_eq!(
                read("app/node_modules/a/package.json", text),
                CatalogResult::default(),
                "{text}"
            );
        }
        for text in [r#"{"name":5,"version":"1"}"#, r#"{"name":"../x","version":"1"}"#] {
            assert_eq!(read("app/package.json", text).packages, [], "{text}");
        }
        assert_eq!(read("a/test/fixtures/package.json", "{").problems, []);
    }

    #[test]
    fn unusual_versions_and_names_are_listed() {
        let package = |name: &str, version: &str| {
            let text = format!(r#"{{"name":{name},"version":{version}}}"#);
            let found = read("app/node_modules/@s/folder/package.json", &text);
            assert_eq!(found.problems, []);
            (found.packages[0].name.clone(), found.packages[0].version.clone())
        };
        for version in ["1.0", "v1.2", "workspace:*", "latest", "", "1.0.0 beta", "^1 || ^2"] {
            assert_eq!(package(r#""a""#, &format!("{version:?}")), ("a".into(), version.into()));
        }
        assert_eq!(package(r#""a""#, "1.10"), ("a".into(), "1.10".into()), "a number as written");
        assert_eq!(package(r#""a""#, "{}"), ("a".into(), String::new()));
        for name in [r#""My App""#, "5", r#""""#] {
            assert_eq!(package(name, r#""1""#), ("@s/folder".into(), "1".into()), "{name}");
        }
    }

    #[test]
    fn malformed_modules_are_reported() {
        let deep = "[".repeat(100_000);
        for text in ["{", "[]", "", "\u{0}", deep.as_str(), r#"{"name":"a","version":"1"} x"#] {
            let found = read("app/node_modules/@s/a/package.json", text);
            assert_eq!(found.problems[0].code, "node_manifest_malformed");
        }
        let nested = format!(r#"{{"name":"a","version":"1","license":{}}}"#, "[".repeat(300));
        assert_eq!(read("node_modules/a/package.json", &nested).problems.len(), 1);
    }

    #[test]
    fn license_forms_and_repeated_keys() {
        let check = |text: &str, licenses: &[&str]| {
            let text = format!(r#"{{"name":"a","name":"b","version":"1",{text}}}"#);
            let found = read("package.json", &text);
            assert_eq!(found.packages[0].name, "b");
            assert_eq!(found.packages[0].licenses, licenses);
        };
        check(r#""license":"(MIT OR Apache-2.0)""#, &["(MIT OR Apache-2.0)"]);
        check(r#""license":{"type":"BSD-3-Clause","url":"x"}"#, &["BSD-3-Clause"]);
        check(r#""licenses":[{"type":"MIT"},"ISC",{"type":"MIT"},5]"#, &["MIT", "ISC"]);
        check(r#""license":7"#, &[]);
    }
}
