//! Parses OSV records (schema 1.7, <https://ossf.github.io/osv-schema/>) from osv.dev, vuln.go.dev,
//! AlmaLinux and Rocky Linux. `github` and `go` handle those databases' extensions.
//!
//! Git ranges are ignored, because they do not identify package versions.

use crate::archive;
use crate::ecosystem::{self, EcosystemScope};
use crate::json::null_default;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::ranges::{self, Event};
use crate::skips::{NO_VERSIONS, OTHER_PRODUCT};
use crate::source::Source;
use crate::{limits, module, names, severity, streams, text};
use kedge_artifact::advisory::{
    Advisory, Affected, Fix, FixState, Level, Link, Qualifiers, Range, RangeKind, Scope, Severity,
    Ssvc, Verdict, Vulnerability, VulnerabilityStatus,
};
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

mod github;
mod go;
pub(crate) mod ratings;

/// ID prefixes of errata. An erratum fixes several CVEs, so its CVEs are not aliases of each other.
const ERRATA: [&str; 10] =
    ["ALSA-", "ALBA-", "ALEA-", "RLSA-", "RXSA-", "RHSA-", "RLBA-", "USN-", "DSA-", "DLA-"];

/// ID prefixes of bug fix and enhancement errata. AlmaLinux publishes them with the security
/// errata.
const BUG_FIXES: [&str; 4] = ["ALBA-", "ALEA-", "RLBA-", "RLEA-"];

#[derive(Deserialize)]
struct Record {
    id: String,
    #[serde(default, deserialize_with = "null_default")]
    published: String,
    #[serde(default, deserialize_with = "null_default")]
    modified: String,
    #[serde(default, deserialize_with = "null_default")]
    withdrawn: String,
    #[serde(default, deserialize_with = "null_default")]
    aliases: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    upstream: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    related: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    summary: String,
    #[serde(default, deserialize_with = "null_default")]
    details: String,
    #[serde(default, deserialize_with = "null_default")]
    severity: Vec<Score>,
    #[serde(default, deserialize_with = "null_default")]
    affected: Vec<Entry>,
    #[serde(default, deserialize_with = "null_default")]
    references: Vec<Reference>,
    #[serde(default)]
    database_specific: Value,
}

#[derive(Deserialize)]
struct Score {
    #[serde(default, deserialize_with = "null_default")]
    score: String,
}

#[derive(Deserialize)]
struct Reference {
    #[serde(default, rename = "type", deserialize_with = "null_default")]
    kind: String,
    #[serde(default, deserialize_with = "null_default")]
    url: String,
}

#[derive(Deserialize)]
struct Entry {
    package: Option<Name>,
    #[serde(default, deserialize_with = "null_default")]
    severity: Vec<Score>,
    #[serde(default, deserialize_with = "null_default")]
    ranges: Vec<EventRange>,
    #[serde(default, deserialize_with = "null_default")]
    versions: Vec<String>,
    #[serde(default)]
    ecosystem_specific: Value,
    #[serde(default)]
    database_specific: Value,
}

#[derive(Deserialize)]
struct Name {
    ecosystem: String,
    name: String,
}

#[derive(Deserialize)]
struct EventRange {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, deserialize_with = "null_default")]
    repo: String,
    #[serde(default, deserialize_with = "null_default")]
    events: Vec<RawEvent>,
}

#[derive(Deserialize)]
struct RawEvent {
    introduced: Option<String>,
    fixed: Option<String>,
    last_affected: Option<String>,
}

/// Parses the OSV records in an archive that belong to `document`.
pub(crate) fn parse(
    source: &Source,
    document: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let mut unsupported: BTreeMap<String, usize> = BTreeMap::new();
    archive::each_record(input, out, &mut |name, bytes, out| {
        if !source.reads_member(document, name) {
            return;
        }
        match record(source.name, name, bytes, out, &mut unsupported) {
            Ok(advisory) => out.advisory(advisory),
            Err(message) => out.skip("osv_record_unusable", name, message),
        }
    })?;
    for (ecosystem, rows) in unsupported {
        let noun = if rows == 1 { "row" } else { "rows" };
        let message = format!("skipped {rows} {noun} of unsupported ecosystem '{ecosystem}'");
        out.problems.push(Problem::info("osv_ecosystem_unsupported", ecosystem, message));
    }
    Ok(())
}

fn record(
    driver: &str,
    file: &str,
    bytes: &[u8],
    out: &mut Output<'_>,
    unsupported: &mut BTreeMap<String, usize>,
) -> Result<Advisory, String> {
    let record: Record = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if !text::is_id(&record.id) {
        return Err("invalid advisory ID".into());
    }
    let withdrawn = withdrawn(&record)?;
    let source = &publisher(driver, &record.id);
    let mut severities = severities(&record, source);
    let modules = module::of_summary(&record.summary);
    if record.affected.is_empty() && withdrawn.is_none() {
        out.omit("no_packages");
    }

    let mut affected = Vec::new();
    for entry in &record.affected {
        let Some(package) = &entry.package else {
            match program(entry) {
                Some(row) => affected.push(row),
                None => out.omit(OTHER_PRODUCT),
            }
            continue;
        };
        let Some(place) = ecosystem::place(&package.ecosystem) else {
            out.omit("unknown_ecosystem");
            let known = unsupported.len() < limits::PROBLEMS;
            if known || unsupported.contains_key(&package.ecosystem) {
                *unsupported.entry(text::line(&package.ecosystem, 80)).or_default() += 1;
            }
            continue;
        };
        entry_severities(entry, source, &mut severities);
        let built = rows(entry, &package.name, &place, &modules)?;
        if built.unsure {
            let message = format!("failed to order the range events of {}", package.name);
            out.problems.push(Problem::degraded("osv_events_unordered", file, message));
        }
        if built.rows.is_empty() {
            out.omit(NO_VERSIONS);
        }
        affected.extend(built.rows);
        if affected.len() > limits::ROWS {
            return Err(format!("too many affected packages (limit: {})", limits::ROWS));
        }
    }
    severities.truncate(limits::SEVERITIES);
    let vulnerability = vulnerability(driver, &record, withdrawn, severities);
    // An old version that lacks an enhancement is not vulnerable.
    if vulnerability.upstream.is_empty() && BUG_FIXES.iter().any(|p| record.id.starts_with(p)) {
        affected.clear();
    }
    Ok(Advisory { vulnerability, affected: streams::join_builds(affected) })
}

/// Returns the publisher of a record. osv.dev aggregates databases that are identified by ID prefix
/// (`GHSA-`, `PYSEC-`, `RUSTSEC-`). Other feeds are their own publisher.
fn publisher(driver: &str, id: &str) -> String {
    match id.split_once('-') {
        Some((prefix, _)) if driver == "osv" => prefix.to_ascii_lowercase(),
        Some(_) | None => driver.to_owned(),
    }
}

/// Returns when the record was withdrawn. An invalid timestamp is an error, so that the record is
/// not treated as active.
fn withdrawn(record: &Record) -> Result<Option<Timestamp>, String> {
    if record.withdrawn.is_empty() {
        return Ok(None);
    }
    record.withdrawn.parse().map(Some).map_err(|error| format!("withdrawn: {error}"))
}

fn vulnerability(
    driver: &str,
    record: &Record,
    withdrawn: Option<Timestamp>,
    severities: Vec<Severity>,
) -> Vulnerability {
    let erratum = ERRATA.iter().any(|prefix| record.id.starts_with(prefix));
    let mut aliases = ids(&record.aliases);
    let mut upstream = ids(&record.upstream);
    if erratum {
        let (cves, others) = aliases.into_iter().partition(|id| text::is_cve(id));
        aliases = others;
        let related = ids(&record.related).into_iter().filter(|id| text::is_cve(id));
        let more: Vec<String> = Vec::into_iter(cves).chain(related).collect();
        for id in more {
            if !upstream.contains(&id) {
                upstream.push(id);
            }
        }
    }
    // Some of AlmaLinux's errata name their CVEs only in links.
    if erratum && upstream.is_empty() {
        let reports = record.references.iter().filter(|link| link.kind == "REPORT");
        upstream = crate::record::cves(reports.filter_map(|link| link.url.rsplit('/').next()));
    }
    // Docker's record is about one CVE, and must merge with the record of the parent distribution.
    if record.id.starts_with("DHI-") && upstream.len() == 1 {
        aliases.append(&mut upstream);
    }
    aliases.retain(|id| *id != record.id);
    Vulnerability {
        id: record.id.clone(),
        driver: driver.into(),
        aliases,
        upstream,
        status: VulnerabilityStatus::Active,
        published: record.published.parse().ok(),
        modified: record.modified.parse().ok(),
        withdrawn,
        summary: text::line(&record.summary, limits::SUMMARY_CHARS),
        details: text::truncate(&record.details, limits::DETAILS_CHARS),
        cwes: strings(&record.database_specific["cwe_ids"], limits::CWES),
        ssvc: Ssvc::default(),
        references: links(&record.references),
        severities,
    }
}

/// Returns the valid IDs in order, without duplicates.
fn ids(given: &[String]) -> Vec<String> {
    let mut out: Vec<String> = Vec::new();
    for id in given.iter().map(|id| id.trim()).take(limits::IDS) {
        if text::is_id(id) && !out.iter().any(|known| known == id) {
            out.push(id.to_owned());
        }
    }
    out
}

fn links(given: &[Reference]) -> Vec<Link> {
    given.iter().filter_map(|r| text::link(&r.url, &r.kind)).take(limits::LINKS).collect()
}

fn strings(value: &Value, count: usize) -> Vec<String> {
    let Some(list) = value.as_array() else { return Vec::new() };
    let words = list.iter().filter_map(Value::as_str);
    words
        .filter(|word| text::is_word(word, limits::NAME_CHARS))
        .take(count)
        .map(Into::into)
        .collect()
}

/// Returns the record-level ratings: CVSS vectors, GitHub's severity, and the first word of an
/// erratum's summary.
fn severities(record: &Record, source: &str) -> Vec<Severity> {
    let mut found: Vec<Severity> = Vec::new();
    let word = record.database_specific["severity"].as_str().unwrap_or_default();
    found.extend(severity::word(word, source));
    if ERRATA.iter().any(|prefix| record.id.starts_with(prefix))
        && let Some((word, _)) = record.summary.split_once(':')
        && !word.contains(' ')
    {
        found.extend(severity::word(word, source));
    }
    for score in record.severity.iter().take(limits::SEVERITIES) {
        // Ubuntu provides a severity name instead of a vector.
        found.extend(
            severity::vector(&score.score, source).or_else(|| severity::word(&score.score, source)),
        );
    }
    found
}

/// Adds the package-level ratings from OSV's `severity` field and RustSec's fields.
fn entry_severities(entry: &Entry, source: &str, found: &mut Vec<Severity>) {
    let scores = entry.severity.iter().map(|score| score.score.as_str());
    let rustsec = entry.database_specific["cvss"].as_str();
    let mut add = |statement: Option<Severity>| {
        let Some(statement) = statement else { return };
        if found.len() < limits::SEVERITIES && !found.contains(&statement) {
            found.push(statement);
        }
    };
    for vector in scores.chain(rustsec) {
        add(severity::vector(vector, source));
    }
    // RustSec also reports unmaintained crates, which are shown as informational.
    if matches!(entry.database_specific["informational"].as_str(), Some("unmaintained" | "notice"))
    {
        add(severity::word("informational", source));
    }
}

/// Returns the row for a cataloged repository, with the affected tags as its versions. Commits
/// alone cannot be compared with an installed version.
fn program(entry: &Entry) -> Option<Affected> {
    let mut products = kedge_products::catalog().products().iter();
    let has_repository = |url: &String| entry.ranges.iter().any(|range| range.repo == *url);
    let package =
        products.find(|it| it.repository.as_ref().is_some_and(has_repository))?.main_cpe()?;
    let release = |tag: &String| {
        let version = tag.strip_prefix('v').unwrap_or(tag);
        let usable = version.starts_with(|c: char| c.is_ascii_digit())
            && text::is_word(version, limits::VERSION_CHARS);
        usable.then(|| version.to_owned())
    };
    let versions: Vec<String> = entry.versions.iter().filter_map(release).collect();
    let usable = !versions.is_empty() && versions.len() <= limits::VERSIONS;
    usable.then(|| Affected {
        scope: Scope::Cpe,
        package: package.into(),
        level: Level::Product,
        verdict: Verdict::Affected,
        ranges: Vec::new(),
        versions,
        qualifiers: Qualifiers::default(),
        fix: Fix::default(),
    })
}

struct Rows {
    rows: Vec<Affected>,
    unsure: bool,
}

fn rows(
    entry: &Entry,
    name: &str,
    place: &EcosystemScope,
    modules: &[String],
) -> Result<Rows, String> {
    if !text::is_word(name, limits::NAME_CHARS) {
        return Err("a package name is empty, too long or not printable".into());
    }
    let mut ranges: Vec<Range> = Vec::new();
    let mut unsure = false;
    let custom = go::releases(entry, &place.scope);
    let has_only_releases = !custom.is_empty() && go::affects_all_versions(entry);
    for given in if has_only_releases { &custom } else { &entry.ranges } {
        let kind = match given.kind.as_str() {
            "SEMVER" => RangeKind::Semver,
            "ECOSYSTEM" => RangeKind::Ecosystem,
            _ => continue,
        };
        let events = events(&given.events)?;
        let scheme = ranges::scheme(&place.scope, kind);
        let (more, doubtful) = ranges::of_events(scheme, kind, &events);
        ranges.extend(more);
        unsure |= doubtful;
    }
    if !has_only_releases {
        go::add_releases(&custom, &mut ranges)?;
    }

    let too_many = ranges.len() > limits::RANGES || entry.versions.len() > limits::VERSIONS;
    if too_many || !entry.versions.iter().all(|v| text::is_word(v, limits::VERSION_CHARS)) {
        return Err(format!("{name} has too many ranges or versions, or an invalid version"));
    }
    if ranges.is_empty() && entry.versions.is_empty() {
        return Ok(Rows { rows: Vec::new(), unsure });
    }
    let fix = fix(&ranges);
    let mut versions = entry.versions.clone();
    github::close_range(&entry.database_specific, &place.scope, &mut ranges, &mut versions);
    if has_only_releases {
        ranges.extend(go::below_releases(name, &ranges));
    }
    let modules = match (&place.scope, fix.versions.first()) {
        (Scope::Distro { id, .. }, Some(version)) if id == "almalinux" || id == "rocky" => {
            module::qualifiers(modules, version)
        }
        (Scope::Distro { .. } | Scope::Ecosystem { .. } | Scope::Cpe, _) => vec![None],
    };
    let [architectures, platforms] = go::systems(&entry.ecosystem_specific);
    let row = |module: Option<String>| Affected {
        scope: place.scope.clone(),
        package: names::normalize_package(&place.scope, name),
        level: place.level,
        verdict: Verdict::Affected,
        ranges: ranges.clone(),
        versions: versions.clone(),
        qualifiers: Qualifiers {
            module,
            imports: go::imports(&entry.ecosystem_specific),
            architectures: architectures.clone(),
            platforms: platforms.clone(),
            ..Qualifiers::default()
        },
        fix: fix.clone(),
    };
    Ok(Rows { rows: modules.into_iter().map(row).collect(), unsure })
}

fn events(given: &[RawEvent]) -> Result<Vec<Event<'_>>, String> {
    if given.len() > limits::RANGES {
        return Err(format!("too many range events (limit: {})", limits::RANGES));
    }
    let mut events = Vec::with_capacity(given.len());
    for event in given {
        let parts = [
            event.introduced.as_deref().map(Event::Introduced),
            event.fixed.as_deref().map(Event::Fixed),
            event.last_affected.as_deref().map(Event::LastAffected),
        ];
        events.extend(parts.into_iter().flatten());
    }
    if events.iter().any(|event| !text::is_word(event.version(), limits::VERSION_CHARS)) {
        return Err("a version is empty, too long or not printable".into());
    }
    Ok(events)
}

/// Derives the fix state and the fixed versions from the ranges.
fn fix(ranges: &[Range]) -> Fix {
    let mut versions: Vec<String> = Vec::new();
    for fixed in ranges.iter().filter_map(|range| range.fixed.as_ref()) {
        if !versions.contains(fixed) {
            versions.push(fixed.clone());
        }
    }
    let open = ranges.iter().any(|range| range.fixed.is_none() && range.last_affected.is_none());
    let state = match (versions.is_empty(), open) {
        (false, _) => FixState::Fixed,
        (true, true) => FixState::NotFixed,
        (true, false) => FixState::Unknown,
    };
    Fix { state, versions, ..Fix::default() }
}
