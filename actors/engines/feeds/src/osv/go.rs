//! Parses the Go vulnerability database's extensions to OSV: application releases, and the affected
//! packages, symbols and platforms.

use super::{Entry, EventRange, RawEvent, events, strings};
use crate::{limits, ranges, text};
use kedge_artifact::advisory::{GoImport, Range, RangeKind, Scope};
use kedge_version::Scheme;
use serde_json::Value;

/// Returns the release ranges of a Go application whose releases are not module versions
/// (vuln.go.dev, "ecosystem_specific.custom_ranges").
pub(super) fn releases(entry: &Entry, scope: &Scope) -> Vec<EventRange> {
    let is_go = matches!(scope, Scope::Ecosystem { name } if name == "go");
    let given = entry.ecosystem_specific.get("custom_ranges").filter(|_| is_go);
    let parsed = given.and_then(|given| serde_json::from_value(given.clone()).ok());

    let mut ranges: Vec<EventRange> = parsed.unwrap_or_default();
    ranges.iter_mut().for_each(|range| "SEMVER".clone_into(&mut range.kind));
    ranges
}

/// Returns true if the module range has no bounds. Beside release ranges, it is a placeholder.
pub(super) fn affects_all_versions(entry: &Entry) -> bool {
    entry.ranges.iter().all(|range| {
        matches!(&range.events[..], [RawEvent { introduced: Some(first), .. }] if first == "0")
    })
}

/// Adds release ranges to bounded module ranges. The database moves each bound that is not a module
/// version to the release ranges, so one range may have its ends in different lists.
pub(super) fn add_releases(releases: &[EventRange], module: &mut Vec<Range>) -> Result<(), String> {
    let is_before = |a: &str, b: &str| Scheme::Go.compare(a, b).is_ok_and(|order| order.is_lt());

    let mut added = Vec::new();
    for given in releases {
        let events = events(&given.events)?;
        for mut release in ranges::of_events(Scheme::Go, RangeKind::Semver, &events).0 {
            // Without an end, this is the start of a module range that already begins at zero.
            let Some(end) = release.fixed.clone() else { continue };

            let is_unclosed = |range: &&mut Range| {
                range.fixed.is_none()
                    && range.introduced.as_deref().is_some_and(|start| is_before(start, &end))
            };
            if release.introduced.is_none()
                && let Some(range) = module.iter_mut().find(is_unclosed)
            {
                range.fixed = Some(end);
                continue;
            }

            // "Before release 17.0.7" must not include the fixed module version 0.17.7.
            for fix in module.iter().filter_map(|range| range.fixed.as_deref()) {
                let start = release.introduced.as_deref();
                if is_before(fix, &end) && !start.is_some_and(|start| is_before(fix, start)) {
                    release.introduced = Some(after_series(fix));
                }
            }
            if is_before(release.introduced.as_deref().unwrap_or("0.0.0-0"), &end) {
                added.push(release);
            }
        }
    }

    module.append(&mut added);
    Ok(())
}

/// Returns the first version of the next major release, or the first tag after an untagged commit.
fn after_series(version: &str) -> String {
    let major = version.split('.').next().and_then(|major| major.parse::<u32>().ok());
    match major.filter(|_| !version.starts_with("0.0.0-")) {
        Some(major) => format!("{}.0.0", major.saturating_add(1)),
        None => "0.0.1".to_owned(),
    }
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
