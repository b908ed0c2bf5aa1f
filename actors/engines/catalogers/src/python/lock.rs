//! Python lock files in TOML: `poetry.lock`, `uv.lock` and `*.py.lock` (uv), `pdm.lock`,
//! `pylock.toml` and `pylock.*.toml` (PEP 751).
//!
//! All have an array of `package` tables (`packages` in PEP 751) with `name` and `version`.
//! Dependencies are a table of names (Poetry), an array of tables with names (uv, PEP 751) or an
//! array of requirements (PDM).

use super::names::{listed, requirement_name};
use super::{groups, resolution};
use crate::development;
use crate::listing::{self, Listing, limits::TOML_BYTES_MAX};
use crate::places::{file_name, vcs_url};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::hash::Hash;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::provenance::Provenance;
use kedge_sbom::python_name;
use std::collections::HashMap;
use toml::{Table, Value};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "python-lock",
    about: "locked Python distributions: poetry.lock, uv.lock, *.py.lock, pdm.lock, pylock.toml",
    reads: Reads::Declared,
    version: 6,
    endings: &[".lock", ".toml"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let wanted = match path.as_bytes().last() {
        Some(b'k') => {
            let name = file_name(path);
            matches!(name, "poetry.lock" | "uv.lock" | "pdm.lock") || name.ends_with(".py.lock")
        }
        Some(b'l') => is_pylock(file_name(path)),
        _ => false,
    };
    if wanted { Want::Whole { bytes_max: TOML_BYTES_MAX } } else { Want::No }
}

/// PEP 751: `pylock.toml`, or `pylock.<name>.toml` with a name without dots.
fn is_pylock(name: &str) -> bool {
    let middle = name.strip_prefix("pylock.").and_then(|rest| rest.strip_suffix("toml"));
    middle.is_some_and(|middle| {
        middle.is_empty()
            || middle.strip_suffix('.').is_some_and(|m| !m.is_empty() && !m.contains('.'))
    })
}

fn check_format(lock: &mut Listing, document: &toml::Table) {
    let metadata = |key| document.get("metadata")?.get(key);
    let uv = (document.get("version"), &["1"][..]);
    let pep_751 = (document.get("lock-version"), &["1"][..]);
    let poetry = (metadata("lock-version"), &["1", "2"][..]);
    let pdm = (metadata("lock_version"), &["2", "3", "4"][..]);

    for (version, known) in [uv, pep_751, poetry, pdm] {
        lock.check_format("python_lock_malformed", &listing::scalar(version), known);
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let document = match listing::toml(file.bytes) {
        Ok(document) => document,
        Err(what) => return listing::malformed(file.path, "python_lock_malformed", what),
    };
    let mut lock = Listing::of(file.path);
    check_format(&mut lock, &document);

    let rows = document.get("package").or_else(|| document.get("packages"));
    let Some(Value::Array(rows)) = rows else {
        return match rows {
            // A project without dependencies.
            None if !document.is_empty() => lock.finish(),
            _ => listing::malformed(
                file.path,
                "python_lock_malformed",
                "lock file has no array of packages",
            ),
        };
    };
    let name = file_name(file.path);
    let defaults = groups::texts(document.get("default-groups"));
    let members = groups::texts(document.get("manifest").and_then(|it| it.get("members")));
    let mut by_name: HashMap<String, Vec<u32>> = HashMap::new();
    let mut indexes = Vec::with_capacity(rows.len());
    for row in rows {
        let index = row.as_table().and_then(|row| {
            let development = groups::is_development_entry(name, row, &defaults);
            package(&mut lock, row, development, provenance(row, &members))
        });
        if let Some((index, name)) = &index {
            let known = by_name.entry(name.clone()).or_default();
            if !known.contains(index) {
                known.push(*index);
            }
        }
        indexes.push(index.map(|(index, _)| index));
    }
    for (row, from) in rows.iter().zip(indexes) {
        let (Some(row), Some(from)) = (row.as_table(), from) else { continue };
        for (name, version) in dependencies(row) {
            connect(&mut lock, &by_name, from, &name, version, range(row, &name));
        }
        for name in extras(row) {
            lock.may_need(from, &name);
        }
    }

    for (member, direct) in groups::roots(&document, rows) {
        for &index in by_name.get(&direct.any_of[0]).into_iter().flatten() {
            if direct.version.is_empty() || lock.version_of(index) == Some(&direct.version) {
                lock.root(member, index, "", direct.development);
            }
        }
    }

    let direct = groups::direct_dependencies(&document, rows);
    let mut found = development::mark(lock.finish(), &direct);
    found.purpose.get_or_insert_default().resolution = resolution::of(name, &members, rows);
    development::with_manifest(groups::manifest(name, rows), found)
}

fn text<'a>(table: &'a Table, key: &str) -> Option<&'a str> {
    table.get(key)?.as_str()
}

/// `members` are the names of a uv workspace's members.
fn provenance(row: &Table, members: &[&str]) -> Provenance {
    // PDM's `path` may also name an archive that was downloaded from an index.
    let is_archive = |path: &str| [".whl", ".tar.gz", ".zip"].iter().any(|it| path.ends_with(it));
    if !is_local_directory(row) || text(row, "path").is_some_and(is_archive) {
        Provenance::Registry
    } else if text(row, "name").is_some_and(|name| members.contains(&name)) {
        Provenance::Local
    } else {
        Provenance::Source
    }
}

fn package(
    lock: &mut Listing,
    row: &Table,
    development: bool,
    provenance: Provenance,
) -> Option<(u32, String)> {
    let Some(name) = text(row, "name") else {
        lock.degraded("python_lock_entry_malformed", "a package has no name");
        return None;
    };
    let Some(version) = text(row, "version") else {
        if !is_local_directory(row) {
            lock.without_version_of(PackageKind::Python, name, development);
        }
        return None;
    };
    let source = source(row);
    let qualifiers = [
        ("vcs_url", source.vcs.as_str()),
        ("download_url", source.download.as_str()),
        ("repository_url", provenance.as_str()),
    ];
    let Some(package) = listed(name, version, &qualifiers) else {
        lock.degraded(
            "python_lock_entry_malformed",
            format_args!("package {name:?} has an invalid name or version"),
        );
        return None;
    };
    let hashes = hash(row).into_iter().collect();
    lock.add(Package { development, hashes, ..package }).map(|index| (index, python_name(name)))
}

/// Returns the hash of the one file that stands for the package on every platform: its pure wheel, or else its
/// source archive or its only file.
fn hash(row: &Table) -> Option<Hash> {
    let values = ["wheels", "files", "sdist", "archive"].into_iter().filter_map(|key| row.get(key));
    let files = values
        .flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
    let files: Vec<&Table> = files.filter_map(Value::as_table).collect();

    let ending_with = |ending: &str| {
        let keys = ["url", "file", "name", "path"];
        files.iter().find(|file| {
            keys.iter().filter_map(|key| text(file, key)).any(|name| name.ends_with(ending))
        })
    };
    let only = files.first().filter(|_| files.len() == 1);
    let file = ending_with("-none-any.whl").or_else(|| ending_with(".tar.gz")).or(only)?;

    let of_pylock = || Hash::new("SHA-256", file.get("hashes")?.get("sha256")?.as_str()?);
    text(file, "hash").and_then(Hash::parse).or_else(of_pylock)
}

/// Returns true for the project itself or one of its directories, which need no version.
fn is_local_directory(row: &Table) -> bool {
    let source = row.get("source").and_then(Value::as_table);
    let named = |key: &str| source.is_some_and(|source| source.contains_key(key));
    // The checks are for uv, Poetry, PEP 751 and PDM, in this order.
    ["editable", "virtual", "directory"].iter().any(|key| named(key))
        || source.and_then(|source| text(source, "type")) == Some("directory")
        || row.contains_key("directory")
        || row.contains_key("path") && !row.contains_key("url")
}

/// The source of a package that is not from an index.
#[derive(Default)]
struct Source {
    vcs: String,
    download: String,
}

fn source(row: &Table) -> Source {
    let git =
        |url: &str, revision: &str| Source { vcs: vcs_url(url, revision), download: String::new() };
    let archive =
        |url: &str| Source { vcs: String::new(), download: without_credentials(url).into_owned() };
    // poetry and uv: `source`; PEP 751: `vcs` or `archive`; pdm: `git` or `url` in the package.
    if let Some(source) = row.get("source").and_then(Value::as_table) {
        if let Some(url) = text(source, "git") {
            let (url, revision) = url.rsplit_once('#').unwrap_or((url, ""));
            return git(url.split('?').next().unwrap_or(url), revision);
        }
        let kind = text(source, "type");
        return match (kind, text(source, "url")) {
            (Some("git"), Some(url)) => {
                git(url, text(source, "resolved_reference").unwrap_or_default())
            }
            (None | Some("url"), Some(url)) => archive(url),
            _ => Source::default(),
        };
    }
    if let Some(vcs) = row.get("vcs").and_then(Value::as_table) {
        let url = text(vcs, "url").filter(|_| text(vcs, "type") == Some("git"));
        return git(url.unwrap_or_default(), text(vcs, "commit-id").unwrap_or_default());
    }
    if let Some(url) = row.get("archive").and_then(Value::as_table).and_then(|a| text(a, "url")) {
        return archive(url);
    }
    match (text(row, "git"), text(row, "url")) {
        (Some(url), _) => git(url, text(row, "revision").unwrap_or_default()),
        (None, Some(url)) => archive(url),
        (None, None) => Source::default(),
    }
}

/// Returns the normalized names of a package's dependencies, with their versions if present.
fn dependencies(row: &Table) -> Vec<(String, Option<&str>)> {
    match row.get("dependencies") {
        // Poetry marks a dependency as optional if only an extra needs it.
        Some(Value::Table(table)) => {
            let wanted = table.iter().filter(|(_, value)| !is_optional(value));
            wanted.map(|(name, _)| (python_name(name), None)).collect()
        }
        Some(Value::Array(items)) => items.iter().filter_map(dependency).collect(),
        _ => Vec::new(),
    }
}

/// Returns the normalized names of the dependencies that only extras need. The entry does not
/// record whether those extras are used.
fn extras(row: &Table) -> Vec<String> {
    let optional = row.get("dependencies").and_then(Value::as_table).into_iter().flatten();
    let optional =
        optional.filter(|(_, value)| is_optional(value)).map(|(name, _)| python_name(name));
    let groups = row.get("optional-dependencies").and_then(Value::as_table).into_iter().flatten();
    let items = groups.filter_map(|(_, items)| items.as_array()).flatten().filter_map(dependency);
    optional.chain(items.map(|(name, _)| name)).collect()
}

fn is_optional(value: &Value) -> bool {
    let optional = |value: &Value| value.get("optional").and_then(Value::as_bool) == Some(true);
    match value.as_array() {
        Some(forms) => !forms.is_empty() && forms.iter().all(optional),
        None => optional(value),
    }
}

fn dependency(item: &Value) -> Option<(String, Option<&str>)> {
    if let Some(requirement) = item.as_str() {
        return Some((requirement_name(requirement)?, None));
    }
    let table = item.as_table()?;
    Some((python_name(text(table, "name")?), text(table, "version")))
}

/// Returns the range with which a package needs another. Only Poetry records it.
fn range<'a>(row: &'a Table, name: &str) -> &'a str {
    let mut entries = row.get("dependencies").and_then(Value::as_table).into_iter().flatten();
    let value = entries.find(|(key, _)| python_name(key) == name).map(|(_, value)| value);
    value.and_then(|it| it.as_str().or_else(|| it.get("version")?.as_str())).unwrap_or_default()
}

fn connect(
    lock: &mut Listing,
    by_name: &HashMap<String, Vec<u32>>,
    from: u32,
    name: &str,
    version: Option<&str>,
    range: &str,
) {
    match by_name.get(name).map(Vec::as_slice) {
        Some([only]) => lock.need_within(from, *only, range),
        Some(several) => match several.iter().find(|to| lock.version_of(**to) == version) {
            Some(to) => lock.need(from, *to),
            // The version depends on the platform.
            None => lock.need_named(from, name, ""),
        },
        // Not locked for any platform.
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn poetry() {
        let bytes = include_bytes!("../../testdata/python-lock/poetry.lock");
        let found = read("app/poetry.lock", bytes);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            [
                "pkg:pypi/acme-tool@0.3.1?vcs_url=git%2Bhttps:%2F%2Fexample.org%2Facme%2Ftool.git%40\
                 0123456789abcdef0123456789abcdef01234567",
                "pkg:pypi/colorama@0.4.6",
                "pkg:pypi/flask@2.3.2",
                "pkg:pypi/numpy@1.24.4",
                "pkg:pypi/numpy@2.0.1",
                "pkg:pypi/wheelhouse@1.0?download_url=https:%2F%2Fexample.org%2Fw-1.0.tar.gz",
            ]
        );
        assert_eq!(
            edges(&found),
            [
                "acme-tool 0.3.1 -> numpy",
                "flask 2.3.2 -> colorama 0.4.6",
                "numpy 2.0.1 -> wheelhouse 1.0"
            ]
        );
        survives(bytes, |bytes| read("poetry.lock", bytes));
    }

    #[test]
    fn uv() {
        let bytes = include_bytes!("../../testdata/python-lock/uv.lock");
        let found = read("uv.lock", bytes);
        assert_eq!(
            purls(&found),
            [
                "pkg:pypi/app@0.1.0?repository_url=source",
                "pkg:pypi/idna@3.7",
                "pkg:pypi/idna@3.10",
                "pkg:pypi/tool@2.0?vcs_url=git%2Bhttps:%2F%2Fexample.org%2Ftool%40abcdef0",
            ]
        );
        assert_eq!(
            edges(&found),
            ["app 0.1.0 -> idna 3.10", "app 0.1.0 -> tool 2.0", "tool 2.0 -> idna"]
        );
        assert_eq!(codes(&found), [""; 0], "the member is a folder of the project");
        survives(bytes, |bytes| read("script.py.lock", bytes));
    }

    #[test]
    fn pdm_and_pep_751() {
        let bytes = include_bytes!("../../testdata/python-lock/pdm.lock");
        let found = read("pdm.lock", bytes);
        assert_eq!(
            purls(&found),
            [
                "pkg:pypi/requests@2.31.0",
                "pkg:pypi/urllib3@2.2.1",
                "pkg:pypi/vendored@1.1?vcs_url=git%2Bhttps:%2F%2Fexample.org%2Fv.git%40abcdef0",
            ]
        );
        assert_eq!(edges(&found), ["requests 2.31.0 -> urllib3 2.2.1"]);
        survives(bytes, |bytes| read("pdm.lock", bytes));
        let bytes = include_bytes!("../../testdata/python-lock/pylock.toml");
        let found = read("pylock.dev.toml", bytes);
        assert_eq!(
            purls(&found),
            ["pkg:pypi/attrs@25.1.0", "pkg:pypi/cattrs@24.1.2", "pkg:pypi/numpy@2.2.3"]
        );
        assert_eq!(edges(&found), ["cattrs 24.1.2 -> attrs 25.1.0"]);
        survives(bytes, |bytes| read("pylock.toml", bytes));
    }

    #[test]
    fn wanted_files_and_bad_ones() {
        for path in ["pylock.toml.bak", "pylock.a.b.toml", "pylock..toml", "pylocktoml", "a.lock"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
        for text in ["[[package", "package = 5", "", "[package]\nname='x'"] {
            assert_eq!(
                codes(&read("uv.lock", text.as_bytes())),
                ["python_lock_malformed"],
                "{text}"
            );
        }
        assert_eq!(read("uv.lock", b"version = 1\n"), CatalogResult::default());
        let text = "[[package]]\nversion='1'\n[[package]]\nname='../x'\nversion='1'\n\
                    [[package]]\nname='x'\nversion='1 2'\n";
        let found = read("pdm.lock", text.as_bytes());
        assert_eq!(codes(&found), ["python_lock_entry_malformed"; 3]);
    }
}
