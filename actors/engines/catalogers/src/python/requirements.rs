//! pip's requirements files. Only requirements with an exact version become packages. Other
//! requirements are counted as unversioned.
//!
//! Format: pip's documentation, "Requirements File Format". Files written on Windows are often
//! UTF-16.

use super::names::{pinned_requirement, requirement_name};
use crate::declaration::python::parse;
use crate::listing::{Listing, json, limits::TEXT_BYTES_MAX};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::hash::Hash;
use kedge_artifact::package::{Package, PackageKind};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "python-requirements",
    about: "Python distributions pinned for pip: requirements*.txt, requirements*.lock, requirements/*.txt",
    reads: Reads::Declared,
    version: 8,
    endings: &[".txt", ".lock", ".pip", ".frozen"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    if has_own_name(path) { Want::Whole { bytes_max: TEXT_BYTES_MAX } } else { Want::No }
}

/// Returns true if the name shows that this is a requirements file. `requires.txt` of installed
/// distributions has another format, and Helm's `requirements.lock` is YAML.
pub(super) fn has_own_name(path: &str) -> bool {
    let name = file_name(path);
    let Some((stem, ending)) = name.rsplit_once('.') else { return false };
    let is_ending = |it: &&str| ending.eq_ignore_ascii_case(it);
    if !["txt", "lock", "pip", "frozen"].iter().any(is_ending) {
        return false;
    }
    let folder = file_name(path[..path.len() - name.len()].trim_end_matches('/'));
    let stem = stem.to_ascii_lowercase();
    stem.contains("requirement")
        || stem.split(['-', '_', '.']).any(|word| word == "reqs")
        || matches!(folder, "requirements" | "requirements.d" | "reqs")
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    super::includes::catalog_all(&[file]).pop().unwrap_or_default()
}

/// Returns the lines without comments. A line that ends in a backslash is joined with the next
/// line. As in pip, a comment-only line is never continued.
pub(super) fn logical_lines(bytes: &[u8]) -> Vec<String> {
    let content = json::text(bytes);
    if content.starts_with("dependencies:") {
        return Vec::new();
    }
    let (mut lines, mut joined) = (Vec::new(), String::new());
    for line in content.lines().chain([""]) {
        let line = if line.trim_start().starts_with('#') { "" } else { line };
        joined.push_str(line.strip_suffix('\\').unwrap_or(line));
        if !line.ends_with('\\') {
            let line = uncommented(&joined).trim();
            lines.extend((!line.is_empty()).then(|| line.to_owned()));
            joined.clear();
        }
    }
    lines
}

/// Adds the package that a line pins, or counts it as unversioned.
pub(crate) fn requirement(lock: &mut Listing, line: &str, development: bool) {
    let line = uncommented(line).trim();
    let editable = ["-e ", "--editable ", "--editable="];
    let line = match editable.iter().find_map(|option| line.strip_prefix(option)) {
        Some(target) => target.trim(),
        None if line.starts_with('-') => return,
        None => line,
    };
    if line.is_empty() || is_local_directory(line) {
        return;
    }
    if let Some(package) = pinned_requirement(line) {
        let hashes = line
            .split("--hash")
            .skip(1)
            .filter_map(|rest| rest.trim_start_matches(['=', ' ']).split(' ').next());
        if let Some(index) = lock.add(Package { development, ..package }) {
            lock.hash(index, hashes.filter_map(Hash::parse));
        }
        return;
    }
    let line = line.split(" --").next().unwrap_or(line);
    let line = line.split(';').next().unwrap_or(line).trim();
    let end = line.find(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let is_location = requirement_name(name).is_none() || rest.starts_with(['/', ':', '\\', '+']);
    if is_location {
        lock.without_version_of(PackageKind::Python, line, development);
    } else {
        let range = parse(line).map(|wanted| wanted.range).unwrap_or_default();
        lock.with_range(PackageKind::Python, name, &range, development);
    }
}

/// Returns true for a local directory, which is the project's own code and needs no version.
pub(super) fn is_local_directory(text: &str) -> bool {
    let path = text.strip_prefix("file:").unwrap_or(text);
    let path = path.split(['#', '[']).next().unwrap_or(path).trim();
    let is_archive = [".whl", ".zip", ".gz", ".bz2", ".xz"].iter().any(|end| path.ends_with(end));
    path.starts_with(['.', '/']) && !is_archive
}

/// Strips a comment: a `#` at the start of the line or after whitespace.
fn uncommented(line: &str) -> &str {
    let starts = |at: &usize| *at == 0 || line.as_bytes()[at - 1].is_ascii_whitespace();
    let comment = memchr::memchr_iter(b'#', line.as_bytes()).find(starts);
    &line[..comment.unwrap_or(line.len())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls, survives};

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn pinned_requirements() {
        let bytes = include_bytes!("../../testdata/python-requirements/requirements.txt");
        let found = read("app/requirements.txt", bytes);
        assert_eq!(
            purls(&found),
            [
                "pkg:pypi/certifi@2024.2.2",
                "pkg:pypi/django@4.2.11",
                "pkg:pypi/pyyaml@6.0.1",
                "pkg:pypi/local-build@1.0%2Bcu118",
                "pkg:pypi/zope-interface@6.2",
                "pkg:pypi/other@2.0",
            ]
        );
        assert_eq!(
            codes(&found),
            ["include_not_read", "version_not_exact", "requirements_incomplete"]
        );
        assert!(
            found.problems[1].message.contains("no exact version: 6 ("),
            "{}",
            found.problems[1].message
        );
        survives(bytes, |bytes| read("requirements-dev.txt", bytes));
    }

    #[test]
    fn encodings_and_paths() {
        let wide = |text: &str| -> Vec<u8> {
            ["\u{feff}", text].concat().encode_utf16().flat_map(u16::to_le_bytes).collect()
        };
        assert_eq!(purls(&read("requirements.txt", &wide("a==1\r\n"))), ["pkg:pypi/a@1"]);
        assert_eq!(purls(&read("requirements/dev.txt", b"\xef\xbb\xbfa==1\\\n")), ["pkg:pypi/a@1"]);
        for path in ["a/x.egg-info/requires.txt", "requirements.in", "requirements", "a/b.txt"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
