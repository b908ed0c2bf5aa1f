//! Parses VMware Photon OS data: for each release, a list of CVEs, packages and fixed versions.
//!
//! Format: `cve_data_photonX.Y.json` in
//! <https://packages.broadcom.com/photon/photon_cve_metadata/>. `aff_ver` is free text and adds
//! nothing to `res_ver`, which may be `NA`. Most entries name source packages, but some name binary
//! packages.
//!
//! A release may have several fixes for one package: `0.7.39-1.ph5` in its main line, and
//! `0.7.22-7.2.ph5` in a maintenance branch that started from `0.7.22-7.ph5`.

use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record, streams, text};
use kedge_artifact::advisory::{
    Advisory, Affected, FixState, Level, Scope, Severity, SeverityRank, SeverityScheme, Verdict,
};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::HashMap;

const NOT_AFFECTED: &str = "Not Affected";

#[derive(Deserialize)]
struct Entry {
    cve_id: String,
    pkg: String,
    cve_score: Option<f64>,
    #[serde(default, deserialize_with = "null_default")]
    res_ver: String,
    #[serde(default, deserialize_with = "null_default")]
    status: String,
}

/// By CVE and package, the first version after each maintenance branch with a fix, in order.
struct Branches<'a>(HashMap<(&'a str, &'a str), Vec<String>>);

impl<'a> Branches<'a> {
    fn of(entries: impl Iterator<Item = &'a Entry>) -> Self {
        let mut ends: HashMap<(&str, &str), Vec<String>> = HashMap::new();
        for entry in entries.filter(|entry| entry.status != NOT_AFFECTED) {
            if let Some(end) = after_branch(&entry.res_ver) {
                ends.entry((&entry.cve_id, &entry.pkg)).or_default().push(end);
            }
        }

        ends.values_mut().for_each(|ends| ends.sort_by(|a, b| streams::compare(a, b)));
        Self(ends)
    }

    /// Returns the first version that needs the entry's fix. Lower versions need a branch's fix.
    fn start_of(&self, entry: &Entry) -> Option<String> {
        let ends = self.0.get(&(entry.cve_id.as_str(), entry.pkg.as_str()))?;
        let count = ends.partition_point(|end| streams::compare(end, &entry.res_ver).is_lt());
        ends[..count].last().cloned()
    }
}

/// Returns `1.0-8` for `1.0-7.2.ph5`, and `None` for a build of the main line such as `1.0-7.ph5`.
fn after_branch(fix: &str) -> Option<String> {
    let (build, _) = fix.rsplit_once(".ph")?;
    let (version, release) = build.rsplit_once('-')?;
    let (branch, _) = release.rsplit_once('.')?;

    let parents = branch.trim_end_matches(|c: char| c.is_ascii_digit());
    let next = branch[parents.len()..].parse::<u32>().ok()?.checked_add(1)?;
    streams::is_version(fix).then(|| format!("{version}-{parents}{next}"))
}

/// Parses the list for one release.
pub(crate) fn parse(
    driver: &str,
    document: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let name = document.rsplit('/').next().unwrap_or_default();
    let release = name.strip_prefix("cve_data_photon").and_then(|rest| rest.strip_suffix(".json"));
    let release = release
        .filter(|release| record::is_release(release))
        .ok_or_else(|| ParseError::Format("the document name contains no release".into()))?;
    let scope = record::distro("photon", release, "");
    let bytes = json::read_all(input, limits::SMALL_DOCUMENT_BYTES, "document size in bytes")?;
    let entries: Vec<&RawValue> = serde_json::from_slice(&bytes)?;
    let entries: Vec<Result<Entry, _>> = entries.into_iter().map(json::part).collect();
    let branches = Branches::of(entries.iter().flatten());

    for (index, entry) in entries.iter().enumerate() {
        let entry = entry.as_ref().map_err(ToString::to_string);
        match entry.and_then(|entry| advisory(driver, &scope, entry, &branches)) {
            Ok(Some(advisory)) => out.advisory(advisory),
            Ok(None) => out.omit("private_id"),
            Err(message) => out.skip("photon_entry_unusable", &format!("entry {index}"), message),
        }
    }
    Ok(())
}

/// Returns `None` for IDs from a private database, which users cannot look up.
fn advisory(
    driver: &str,
    scope: &Scope,
    entry: &Entry,
    branches: &Branches<'_>,
) -> Result<Option<Advisory>, String> {
    if entry.cve_id.starts_with("BDSA-") {
        return Ok(None);
    }
    if !text::is_id(&entry.cve_id) || !text::is_word(&entry.pkg, limits::NAME_CHARS) {
        return Err("invalid vulnerability ID or package name".into());
    }
    if entry.res_ver.len() > limits::VERSION_CHARS || entry.res_ver.chars().any(char::is_control) {
        return Err("fixed version is too long or not printable".into());
    }
    let mut vulnerability = record::vulnerability(driver, &entry.cve_id);
    vulnerability.severities.extend(entry.cve_score.and_then(|score| rating(score, driver)));

    let mut source = row(scope, Level::Source, entry);
    if let Some(range) = source.ranges.first_mut().filter(|range| range.fixed.is_some()) {
        range.introduced = branches.start_of(entry);
    }
    let binary = Affected { level: Level::Binary, ..source.clone() };
    let affected = vec![source, binary];
    Ok(Some(Advisory { vulnerability, affected }))
}

fn row(scope: &Scope, level: Level, entry: &Entry) -> Affected {
    let name = entry.pkg.as_str();
    let version = Some(entry.res_ver.as_str()).filter(|v| !v.is_empty() && *v != "NA");
    match (entry.status.as_str(), version) {
        (NOT_AFFECTED, _) => record::unaffected(scope, name, level),
        (_, Some(version)) => record::fixed(scope, name, level, version),
        // Marked as fixed without a version, so no installed version can be evaluated.
        ("Fixed", None) => Affected {
            verdict: Verdict::UnderInvestigation,
            ..record::open(scope, name, level, FixState::Unknown)
        },
        (_, None) => record::open(scope, name, level, FixState::NotFixed),
    }
}

/// Creates a rating from a score that has no vector.
fn rating(score: f64, source: &str) -> Option<Severity> {
    (0.0..=10.0).contains(&score).then(|| {
        let rank = SeverityRank::of_score(score);
        let (scheme, value) = (SeverityScheme::Word, rank.as_str().to_owned());
        Severity { scheme, value, source: source.into(), score: Some(score), rank }
    })
}
