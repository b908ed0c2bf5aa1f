//! Parses the Go vulnerability database's extensions to OSV: application releases, and the affected
//! packages, symbols and platforms.

use super::{Entry, EventRange, RawEvent, strings};
use crate::{limits, text};
use kedge_artifact::advisory::{GoImport, Range, RangeKind, Scope};
use serde_json::Value;

/// Returns the release ranges of a Go application whose releases are not module versions. Such a
/// record marks all module versions as affected and lists the releases separately (vuln.go.dev,
/// "ecosystem_specific.custom_ranges").
pub(super) fn releases(entry: &Entry, scope: &Scope) -> Option<Vec<EventRange>> {
    let is_all = |range: &EventRange| matches!(&range.events[..], [RawEvent { introduced: Some(first), .. }] if first == "0");
    let is_go = matches!(scope, Scope::Ecosystem { name } if name == "go");
    if !is_go || !entry.ranges.iter().all(is_all) {
        return None;
    }
    let given = entry.ecosystem_specific.get("custom_ranges")?.clone();
    let mut ranges: Vec<EventRange> = serde_json::from_value(given).ok()?;
    ranges.iter_mut().for_each(|range| "SEMVER".clone_into(&mut range.kind));
    (!ranges.is_empty()).then_some(ranges)
}

/// Returns a range for the module's own versions, which are lower than the application's release
/// numbers. These versions do not identify a release, so they remain affected, as the record
/// states. If a release range starts among them, the result covers only commits before the first
/// tag.
pub(super) fn below_releases(module: &str, releases: &[Range]) -> Option<Range> {
    let major = |version: &str| version.split('.').next()?.parse::<u32>().ok();
    let suffix = module.rsplit_once("/v").and_then(|(_, number)| number.parse().ok());
    let mut first = u32::MAX;
    for release in releases {
        first = first.min(major(release.introduced.as_deref()?)?);
    }
    let last = match suffix.unwrap_or(1) {
        own if first > own => format!("{}.0.0-0", own + 1),
        // Commits before the first tag.
        _ => format!("{}.0.0", suffix.unwrap_or(0)),
    };
    Some(Range {
        kind: RangeKind::Semver,
        introduced: None,
        fixed: None,
        last_affected: Some(last),
    })
}

/// Returns the affected packages and symbols (vuln.go.dev, "ecosystem_specific.imports"). An
/// incomplete list would hide findings. So if the package list is incomplete, the whole module
/// counts as affected. If a symbol list is incomplete, the whole package counts as affected.
pub(super) fn imports(specific: &Value) -> Vec<GoImport> {
    let list = specific["imports"].as_array().map(Vec::as_slice).unwrap_or_default();
    let import = |value: &Value| {
        let path = value["path"].as_str().filter(|path| text::is_word(path, limits::NAME_CHARS))?;
        let mut symbols = strings(&value["symbols"], limits::IMPORTS);
        if value["symbols"].as_array().is_some_and(|all| all.len() != symbols.len()) {
            symbols.clear();
        }
        Some(GoImport { path: path.into(), symbols })
    };
    if list.len() > limits::IMPORTS {
        return Vec::new();
    }
    list.iter().map(import).collect::<Option<_>>().unwrap_or_default()
}

/// Returns the affected `GOARCH` and `GOOS` values from "ecosystem_specific.imports", if they are
/// the same for all packages.
pub(super) fn systems(specific: &Value) -> [Vec<String>; 2] {
    let list = specific["imports"].as_array().map(Vec::as_slice).unwrap_or_default();
    ["goarch", "goos"].map(|field| match list {
        [first, others @ ..] if others.iter().all(|other| other[field] == first[field]) => {
            strings(&first[field], limits::IMPORTS)
        }
        _ => Vec::new(),
    })
}
