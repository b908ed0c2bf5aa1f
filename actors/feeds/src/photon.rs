//! Parses VMware Photon OS data: for each release, a list of CVEs, packages and fixed versions.
//!
//! Format: `cve_data_photonX.Y.json` in
//! <https://packages.broadcom.com/photon/photon_cve_metadata/>. `aff_ver` is free text and adds
//! nothing to `res_ver`, which may be `NA`. Most entries name source packages, but some name binary
//! packages.

use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record, text};
use kedge_artifact::advisory::{
    Advisory, Affected, FixState, Level, Scope, Severity, SeverityRank, SeverityScheme, Verdict,
};
use serde::Deserialize;
use serde_json::value::RawValue;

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
    for (index, raw) in entries.into_iter().enumerate() {
        let entry: Result<Entry, _> = json::part(raw);
        match entry.map_err(|error| error.to_string()).and_then(|e| advisory(driver, &scope, &e)) {
            Ok(Some(advisory)) => out.advisory(advisory),
            Ok(None) => out.omit("private_id"),
            Err(message) => out.skip("photon_entry_unusable", &format!("entry {index}"), message),
        }
    }
    Ok(())
}

/// Returns `None` for IDs from a private database, which users cannot look up.
fn advisory(driver: &str, scope: &Scope, entry: &Entry) -> Result<Option<Advisory>, String> {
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
    let levels = [Level::Source, Level::Binary];
    let affected = levels.map(|level| row(scope, level, entry)).into();
    Ok(Some(Advisory { vulnerability, affected }))
}

fn row(scope: &Scope, level: Level, entry: &Entry) -> Affected {
    let name = entry.pkg.as_str();
    let version = Some(entry.res_ver.as_str()).filter(|v| !v.is_empty() && *v != "NA");
    match (entry.status.as_str(), version) {
        ("Not Affected", _) => record::unaffected(scope, name, level),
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
