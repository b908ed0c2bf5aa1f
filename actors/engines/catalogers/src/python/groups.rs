//! Identifies development dependencies from the groups in a Python lock file.
//!
//! Poetry uses `category` up to 1.4 and `groups` since 2.0. uv lists each project's
//! `dev-dependencies` separately. PDM uses `groups`, and PEP 751 uses markers that test for groups.
//! A group can have any purpose, so it is classified by its name.

use super::names::requirement_name;
use crate::development::DirectDependency;
use kedge_artifact::package::PackageKind;
use kedge_sbom::development::is_group;
use kedge_sbom::python_name;
use toml::{Table, Value};

/// The manifest with the data that Poetry and PDM lock files lack.
const MANIFEST: &str = "pyproject.toml";

/// Returns true if an entry is marked as development-only. `file` is the lock file's name, and
/// `defaults` are the groups that PEP 751 installs by default.
pub(super) fn is_development_entry(file: &str, row: &Table, defaults: &[&str]) -> bool {
    let groups = texts(row.get("groups"));
    match file {
        "poetry.lock" => {
            let category = row.get("category").and_then(Value::as_str);
            category == Some("dev") || are_development_groups(&groups)
        }
        "pdm.lock" => are_development_groups(&groups),
        _ => {
            let marker = row.get("marker").and_then(Value::as_str).unwrap_or_default();
            marker.split(" or ").all(|part| requires_development_group(part, defaults))
        }
    }
}

fn are_development_groups(groups: &[&str]) -> bool {
    !groups.is_empty() && groups.iter().all(|group| is_group(group))
}

/// Returns true if a marker requires a development group that is not in `defaults`.
fn requires_development_group(marker: &str, defaults: &[&str]) -> bool {
    let Some((before, _)) = marker.split_once(" in dependency_groups") else { return false };
    let mut quoted = before.rsplit(['\'', '"']);
    let (last, group) = (quoted.next(), quoted.next());
    last.is_some_and(|last| last.trim().is_empty())
        && group.is_some_and(|group| !defaults.contains(&group) && is_group(group))
}

/// Returns the strings of an array.
pub(super) fn texts(value: Option<&Value>) -> Vec<&str> {
    let items = value.and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    items.iter().filter_map(Value::as_str).collect()
}

/// Returns the name of the manifest with the direct dependencies, or an empty string if the lock
/// file does not need it.
pub(super) fn manifest(file: &str, rows: &[Value]) -> &'static str {
    let has_groups = |row: &Value| row.get("category").is_some() || row.get("groups").is_some();
    match file {
        "poetry.lock" if !rows.iter().any(has_groups) => MANIFEST,
        "pdm.lock" => MANIFEST,
        _ => "",
    }
}

/// Returns the projects of a uv lock file and their direct dependencies.
pub(super) fn direct_dependencies(document: &Table, rows: &[Value]) -> Vec<DirectDependency> {
    let projects = rows.iter().filter(|row| directory(row).is_some());
    let names = projects.filter_map(|row| row.get("name")?.as_str()).map(python_name);
    let own = names.map(|name| DirectDependency::named(PackageKind::Python, name, false));

    own.chain(roots(document, rows).into_iter().map(|(_, direct)| direct)).collect()
}

/// Returns the direct dependencies in a uv lock file, each after the directory of its project.
pub(super) fn roots<'a>(document: &Table, rows: &'a [Value]) -> Vec<(&'a str, DirectDependency)> {
    let mut roots = Vec::new();
    for row in rows {
        let Some(member) = directory(row) else { continue };
        let direct = listed(row.get("dependencies"), false)
            .chain(of_groups(row.get("optional-dependencies"), false))
            .chain(of_groups(row.get("dev-dependencies"), true));
        roots.extend(direct.map(|direct| (member, direct)));
    }

    // Scripts, and workspaces without a root project.
    if let Some(manifest) = document.get("manifest") {
        let direct = listed(manifest.get("requirements"), false)
            .chain(of_groups(manifest.get("dependency-groups"), true));
        roots.extend(direct.map(|direct| ("", direct)));
    }
    roots
}

/// Returns `None` unless the entry is a project.
fn directory(row: &Value) -> Option<&str> {
    let source = row.get("source")?;
    ["editable", "virtual", "directory"].iter().find_map(|key| source.get(key)?.as_str())
}

fn of_groups(groups: Option<&Value>, development: bool) -> impl Iterator<Item = DirectDependency> {
    let groups = groups.and_then(Value::as_table).into_iter().flatten();
    groups.flat_map(move |(name, group)| listed(Some(group), development && is_group(name)))
}

/// Parses an array of tables or requirement strings.
fn listed(items: Option<&Value>, development: bool) -> impl Iterator<Item = DirectDependency> {
    let items = items.and_then(Value::as_array).into_iter().flatten();
    items.filter_map(move |item| {
        let text = |key: &str| item.get(key).and_then(Value::as_str);
        let name = item.as_str().map_or_else(|| text("name").map(python_name), requirement_name)?;
        let version = text("version").unwrap_or_default().to_owned();
        Some(DirectDependency {
            version,
            ..DirectDependency::named(PackageKind::Python, name, development)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_of_each_tool() {
        let is = |file: &str, text: &str| {
            is_development_entry(file, &text.parse::<Table>().unwrap(), &["default"])
        };
        for (file, text, expected) in [
            ("poetry.lock", "category = 'dev'", true),
            ("poetry.lock", "category = 'main'", false),
            ("poetry.lock", "groups = ['docs', 'test']", true),
            ("poetry.lock", "groups = ['main', 'test']", false),
            ("poetry.lock", "groups = ['prod']", false),
            ("poetry.lock", "", false),
            ("pdm.lock", "groups = ['dev']", true),
            ("pdm.lock", "groups = ['default', 'dev']", false),
            ("pdm.lock", "groups = ['socks']", false),
            ("pylock.toml", "marker = \"'dev' in dependency_groups\"", true),
            ("pylock.toml", "marker = \"'deploy' in dependency_groups\"", false),
            ("pylock.toml", "marker = \"'default' in dependency_groups\"", false),
            (
                "pylock.toml",
                "marker = \"'dev' in dependency_groups or 'default' in dependency_groups\"",
                false,
            ),
            (
                "pylock.toml",
                "marker = \"'dev' in dependency_groups or python_version < '3'\"",
                false,
            ),
            ("pylock.toml", "marker = \"'socks' in extras\"", false),
            ("pylock.toml", "", false),
        ] {
            assert_eq!(is(file, text), expected, "{file} {text}");
        }
    }
}
