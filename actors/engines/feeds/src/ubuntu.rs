//! Parses Ubuntu's security data. OSV records provide the affected packages and fixed versions.
//! OpenVEX statements (`statements`) provide "will not fix" and "not affected". Security notices
//! (`notices`) provide the date of each fix. `release` parses the smaller file for one release.
//!
//! Formats: <https://documentation.ubuntu.com/security/security-updates/osv/> and
//! <https://documentation.ubuntu.com/security/security-updates/vex/>. The archives are
//! `osv/osv-all.tar.xz` (`osv/cve/`, `osv/usn/`, `osv/lsn/`) and `vex/vex-all.tar.xz` at
//! <https://security-metadata.canonical.com>.
//!
//! Both become records under the CVE ID with rows for source packages, so a lookup in one release
//! finds both. The OSV records need some interpretation:
//!
//! - A range with only `introduced: 0` stands for six states, from "needed" to "ignored". Its fix
//!   state is unknown; the statements supply it.
//! - A package that is fixed only in Ubuntu Pro is missing from the base release. It is affected
//!   there too, and will not be fixed.
//! - `withdrawn` means that a record is no longer regenerated, not that it was wrong. Rejected CVEs
//!   are marked in their description.

mod notices;
mod release;
mod statements;

use crate::ecosystem;
use crate::json::{self, null_default};
use crate::parallel::{self, Threads};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::ranges::{self, Event};
use crate::{limits, record, severity, text};
use kedge_artifact::advisory::{
    Advisory, Affected, FixState, Level, RangeKind, Scope, VulnerabilityStatus,
};
use notices::Notices;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Releases that were removed from the archives in 2025 and 2026, except for a few hundred records.
/// Using those records would make all other packages look clean.
pub(crate) const REMOVED_RELEASES: [&str; 2] = ["24.10", "25.04"];

#[derive(Deserialize)]
struct Record<'a> {
    #[serde(borrow)]
    id: Cow<'a, str>,
    #[serde(borrow, default)]
    details: Cow<'a, str>,
    #[serde(default, deserialize_with = "null_default")]
    published: String,
    #[serde(default, deserialize_with = "null_default")]
    modified: String,
    #[serde(default, deserialize_with = "null_default")]
    upstream: Vec<String>,
    #[serde(borrow, default)]
    severity: Vec<Score<'a>>,
    #[serde(borrow, default)]
    affected: Vec<Entry<'a>>,
}

#[derive(Deserialize)]
struct Score<'a> {
    #[serde(borrow, default)]
    score: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Entry<'a> {
    #[serde(borrow)]
    package: Name<'a>,
    #[serde(borrow, default)]
    ranges: Vec<Changes<'a>>,
    #[serde(default, deserialize_with = "null_default")]
    ecosystem_specific: PackageRating,
}

#[derive(Deserialize, Default)]
struct PackageRating {
    ubuntu_priority: Option<String>,
}

#[derive(Deserialize)]
struct Name<'a> {
    #[serde(borrow)]
    ecosystem: Cow<'a, str>,
    #[serde(borrow)]
    name: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Changes<'a> {
    #[serde(borrow, default)]
    events: Vec<Change<'a>>,
}

#[derive(Deserialize)]
struct Change<'a> {
    #[serde(borrow)]
    introduced: Option<Cow<'a, str>>,
    #[serde(borrow)]
    fixed: Option<Cow<'a, str>>,
}

/// Parses the OSV archive, the VEX archive or the file of one release.
pub(crate) fn parse(
    driver: &str,
    document: &str,
    input: &mut dyn ReadSeek,
    threads: Option<&dyn Threads>,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    if let Some(release) = crate::source::single_release(document) {
        return release::parse(driver, &release, input, out);
    }

    // The notices provide the fix dates. They are in the same archive in arbitrary order, so they
    // need a separate pass.
    let notices = match document.starts_with("vex/") {
        true => Notices::default(),
        false => Notices::read(input)?,
    };
    parallel::each_record(input, threads, out, &|name, bytes, out| {
        let stem = name.rsplit('/').next().unwrap_or_default();
        // Security notices were read above, and live patch notices name no package.
        if stem.starts_with("USN-") || stem.starts_with("LSN-") {
            return;
        }
        let read = match stem.starts_with("CVE-") {
            true => statements::read(driver, bytes, out).map(Vec::from_iter),
            false => cve(driver, bytes, &notices, out),
        };
        match read {
            Ok(records) => records.into_iter().for_each(|record| out.advisory(record)),
            Err(message) => out.skip("ubuntu_record_unusable", name, message),
        }
    })
}

/// Parses one OSV record. Returns nothing if it has no relevant rows.
fn cve(
    driver: &str,
    bytes: &[u8],
    notices: &Notices,
    out: &mut Output<'_>,
) -> Result<Vec<Advisory>, String> {
    let record: Record<'_> = json::record(bytes).map_err(|error| error.to_string())?;
    if !text::is_id(&record.id) {
        return Err("invalid advisory ID".into());
    }
    let cve = record.upstream.iter().find(|id| text::is_cve(id));
    // Records from before schema 1.7 have no `upstream`.
    let id = cve.map_or(record.id.trim_start_matches("UBUNTU-"), String::as_str);
    let mut vulnerability = record::vulnerability(driver, id);
    if id != record.id {
        vulnerability.aliases.push(record.id.clone().into_owned());
    }
    vulnerability.published = record.published.parse().ok();
    vulnerability.modified = record.modified.parse().ok();
    vulnerability.details = text::truncate(&record.details, limits::DETAILS_CHARS);
    vulnerability.references = record::link(&format!("https://ubuntu.com/security/{id}"));
    for score in record.severity.iter().take(limits::SEVERITIES) {
        let rating =
            severity::vector(&score.score, driver).or_else(|| severity::word(&score.score, driver));
        if rating.as_ref().is_some_and(|rating| !vulnerability.severities.contains(rating)) {
            vulnerability.severities.extend(rating);
        }
    }
    if is_rejected(&record.details) {
        vulnerability.status = VulnerabilityStatus::Rejected;
        return Ok(vec![Advisory { vulnerability, affected: Vec::new() }]);
    }

    let mut priorities = BTreeMap::new();
    for entry in &record.affected {
        let word = entry.ecosystem_specific.ubuntu_priority.as_deref();
        if let Some(priority) = word.and_then(|word| severity::word(word, driver))
            && let Some(place) = ecosystem::place(&entry.package.ecosystem)
            && let Scope::Distro { version, .. } = place.scope
        {
            priorities.insert((entry.package.name.as_ref(), version), priority);
        }
    }

    let rate = |row: Affected| {
        let mut ratings = vulnerability.severities.clone();
        if let Scope::Distro { version, .. } = &row.scope
            && let Some(priority) = priorities.get(&(row.package.as_str(), version.clone()))
        {
            ratings.retain(|rating| rating.score.is_some());
            ratings.push(priority.clone());
        }
        (ratings, row)
    };
    let rated = rows(&record, notices, out)?.into_iter().map(rate).collect();
    Ok(record::split_by_rating(vulnerability, rated))
}

fn is_rejected(description: &str) -> bool {
    let text = description.trim_start().to_ascii_lowercase();
    text.starts_with("** reject **") || text.starts_with("rejected reason:")
}

fn rows(
    record: &Record<'_>,
    notices: &Notices,
    out: &mut Output<'_>,
) -> Result<Vec<Affected>, String> {
    // Group by package and release, then by channel, because the Ubuntu Pro row affects the base
    // release's row.
    let mut found: BTreeMap<(&str, String), BTreeMap<String, Affected>> = BTreeMap::new();
    for entry in &record.affected {
        let name = entry.package.name.as_ref();
        if !text::is_word(name, limits::NAME_CHARS) {
            return Err("a package name is empty, too long or not printable".into());
        }
        let Some(place) = ecosystem::place(&entry.package.ecosystem) else {
            out.omit("unknown_ecosystem");
            continue;
        };
        let Scope::Distro { version, channel, .. } = &place.scope else { continue };
        if REMOVED_RELEASES.contains(&version.as_str()) {
            continue;
        }
        let row = row(entry, &place.scope, notices)?;
        let channels = found.entry((name, version.clone())).or_default();
        // A release may be listed twice, with and without `:LTS`. Prefer the entry with a fix.
        let known = channels.get(channel).is_some_and(|known| known.fix.state == FixState::Fixed);
        if !known {
            channels.insert(channel.clone(), row);
        }
    }
    let rows: Vec<Affected> = found.into_values().flat_map(merge_channels).collect();
    if rows.len() > limits::ROWS {
        return Err(format!("too many affected packages (limit: {})", limits::ROWS));
    }
    Ok(rows)
}

fn row(entry: &Entry<'_>, scope: &Scope, notices: &Notices) -> Result<Affected, String> {
    let name = entry.package.name.as_ref();
    let mut row = record::open(scope, name, Level::Source, FixState::Unknown);
    row.ranges.clear();
    for given in &entry.ranges {
        let events: Vec<Event<'_>> = given.events.iter().flat_map(Change::events).collect();
        if events.iter().any(|event| !text::is_word(event.version(), limits::VERSION_CHARS)) {
            return Err(format!("a version of {name} is empty, too long or not printable"));
        }
        let scheme = ranges::scheme(scope, RangeKind::Ecosystem);
        row.ranges.extend(ranges::of_events(scheme, RangeKind::Ecosystem, &events).0);
    }
    if row.ranges.is_empty() || row.ranges.len() > limits::RANGES {
        return Err(format!("{name} has no ranges or more than {}", limits::RANGES));
    }
    row.fix.versions = row.ranges.iter().filter_map(|range| range.fixed.clone()).collect();
    if let Some(version) = row.fix.versions.last() {
        row.fix.state = FixState::Fixed;
        if let Some((notice, date)) = notices.of(scope, name, version) {
            row.fix.advisory = notice.to_owned();
            row.fix.available = date;
        }
    }
    Ok(row)
}

impl Change<'_> {
    fn events(&self) -> impl Iterator<Item = Event<'_>> {
        let introduced = self.introduced.as_deref().map(Event::Introduced);
        introduced.into_iter().chain(self.fixed.as_deref().map(Event::Fixed))
    }
}

/// Returns the rows for one package in one release. Ubuntu Pro ships the release's packages with
/// additional fixes, so without Pro a package is affected up to the Pro fix. Other channels (FIPS,
/// real-time) are built from different code and imply nothing about the base release.
fn merge_channels(mut channels: BTreeMap<String, Affected>) -> Vec<Affected> {
    let base = channels.remove("");
    let pro = channels.get("esm");
    let base = match (base, pro) {
        (Some(base), Some(pro)) if base.fix.state != FixState::Fixed => {
            Some(without_pro(pro, base))
        }
        (None, Some(pro)) => Some(without_pro(pro, pro.clone())),
        (base, _) => base,
    };
    // For channels, keep only the rows with a fix.
    let fixes = channels.into_values().filter(|row| row.fix.state == FixState::Fixed);
    base.into_iter().chain(fixes).collect()
}

fn without_pro(pro: &Affected, mut row: Affected) -> Affected {
    let listed = row.scope.label() != pro.scope.label();
    if let Scope::Distro { channel, .. } = &mut row.scope {
        channel.clear();
    }
    row.ranges.clone_from(&pro.ranges);
    // If both the base release and Ubuntu Pro list the package as unfixed, the fix state remains
    // unknown.
    if pro.fix.state == FixState::Fixed || !listed {
        row.fix = kedge_artifact::advisory::Fix {
            state: FixState::WontFix,
            ..kedge_artifact::advisory::Fix::default()
        };
    }
    row
}
