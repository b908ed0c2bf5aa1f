//! Extends the fingerprint of a Python manifest that computes its dependencies with the files that it may read.

use super::{Inputs, without_comment};
use crate::listing::json;
use crate::places::file_name;
use crate::{CatalogResult, CatalogerInput};
use regex::Regex;
use std::sync::LazyLock;

/// Maximum files that one manifest refers to. Real manifests have a few.
const REFERENCES_MAX: usize = 50;

/// Parts of the names of files that describe the project itself.
const DESCRIPTIONS: [&str; 9] = [
    "readme",
    "change",
    "history",
    "licen",
    "news",
    "version",
    "__init__",
    "__about__",
    "setup.py",
];

/// The end of a file's name. The rest of its path may be computed.
static FILE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"([\w.-]*\.(?:txt|in|pip|list|json|ya?ml)|[\w-]+\.py)\b")
        .expect("the pattern is valid")
});

static IMPORT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?m)^\s*(?:from|import) +([\w.]+)(?: +import +(\w+))?")
        .expect("the pattern is valid")
});

/// Returns the endings of the paths that a manifest may read.
fn endings(file: CatalogerInput<'_>) -> Vec<String> {
    let name = file_name(file.path);
    if !matches!(name, "pyproject.toml" | "setup.py" | "setup.cfg") {
        return Vec::new();
    }

    // Only the settings of a build backend name such files.
    let text = json::text(file.bytes);
    let is_of_backend = |table: &&str| {
        ["tool.setuptools.dynamic", "tool.hatch.metadata"].iter().any(|it| table.starts_with(it))
    };
    let text = match name {
        "pyproject.toml" => text
            .split("\n[")
            .filter(is_of_backend)
            .collect::<String>()
            .replace("hooks.custom", " hatch_build.py"),
        _ => text.into_owned(),
    };

    let named = FILE.find_iter(&text).map(|found| found.as_str().to_owned());
    let named = named
        .filter(|name| DESCRIPTIONS.iter().all(|part| !name.to_ascii_lowercase().contains(part)));
    let imported = IMPORT.captures_iter(&text).flat_map(|found| {
        let module = found[1].replace('.', "/");
        let member = found.get(2).map_or("", |it| it.as_str());
        [format!("{module}.py"), format!("{module}/__init__.py"), format!("{module}/{member}.py")]
    });
    named.chain(imported).take(REFERENCES_MAX).collect()
}

fn directory(path: &str) -> &str {
    &path[..path.len() - file_name(path).len()]
}

pub(crate) fn includes(file: CatalogerInput<'_>) -> Vec<String> {
    let directory = directory(file.path);
    endings(file).into_iter().map(|ending| format!("{directory}**{ending}")).collect()
}

/// `files` contains those that [`includes`] has selected.
pub(crate) fn with_includes(
    mut found: CatalogResult,
    file: CatalogerInput<'_>,
    files: &[CatalogerInput<'_>],
) -> CatalogResult {
    if found.declaration.as_ref().is_none_or(|it| !it.is_partial) {
        return found;
    }

    let endings = endings(file);
    let is_included = |other: &&CatalogerInput<'_>| {
        other.path.starts_with(directory(file.path))
            && endings.iter().any(|it| other.path.ends_with(it))
    };

    let mut inputs = Inputs::default();
    for other in files.iter().filter(is_included) {
        let text = json::text(other.bytes);
        let lines = text.lines().map(|line| without_comment(line, "#"));
        let code = lines.filter(|line| !line.is_empty() && !line.starts_with("__version__"));
        inputs.add(code.collect::<Vec<_>>().join("\n"), false);
    }

    let both = found.fingerprint.zip(inputs.sorted().finish());
    found.fingerprint = both.map(|(own, included)| Box::new(own.joined(*included)));
    found
}
