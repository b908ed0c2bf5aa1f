//! Parses Fedora's updates from its update system, Bodhi.
//!
//! Format: <https://bodhi.fedoraproject.org/docs/server_api/rest/updates.html>, with the pages of
//! `/updates/` packed into one archive. An update lists builds of source packages. Its CVE IDs are
//! taken from the titles of its security bugs, or otherwise from its own name or title.

use crate::archive::{self, LARGE};
use crate::json::null_default;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{json, limits, record, severity, text};
use kedge_artifact::advisory::{Advisory, Level};
use serde::Deserialize;
use serde_json::value::RawValue;

#[derive(Deserialize)]
struct Page<'a> {
    #[serde(borrow)]
    updates: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
struct Update {
    alias: String,
    #[serde(default, deserialize_with = "null_default")]
    display_name: String,
    #[serde(default, deserialize_with = "null_default")]
    title: String,
    #[serde(default, deserialize_with = "null_default")]
    notes: String,
    #[serde(default, deserialize_with = "null_default")]
    severity: String,
    #[serde(default, deserialize_with = "null_default")]
    url: String,
    /// When the update reached the stable repository.
    #[serde(default, deserialize_with = "null_default")]
    date_stable: String,
    #[serde(default, deserialize_with = "null_default")]
    date_modified: String,
    release: Release,
    #[serde(default, deserialize_with = "null_default")]
    bugs: Vec<Bug>,
    #[serde(default, deserialize_with = "null_default")]
    builds: Vec<Build>,
}

#[derive(Deserialize)]
struct Release {
    version: String,
    /// `FEDORA`, `FEDORA-EPEL`, `FEDORA-CONTAINER` and others.
    id_prefix: String,
}

#[derive(Deserialize)]
struct Bug {
    #[serde(default, deserialize_with = "null_default")]
    title: String,
    #[serde(default, deserialize_with = "null_default")]
    security: bool,
}

#[derive(Deserialize)]
struct Build {
    nvr: String,
    epoch: Option<u32>,
    #[serde(rename = "type", default, deserialize_with = "null_default")]
    kind: String,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    archive::each_record_within(input, LARGE, out, &mut |name, bytes, out| {
        let page: Page<'_> = match serde_json::from_slice(bytes) {
            Ok(page) => page,
            Err(error) => return out.skip("bodhi_page_unusable", name, error),
        };
        for (index, raw) in page.updates.iter().enumerate() {
            let update: Result<Update, _> = json::part(raw);
            let read = update.map_err(|error| error.to_string()).and_then(|u| advisory(driver, u));
            match read {
                Ok(Some(advisory)) => out.advisory(advisory),
                Ok(None) => out.omit(crate::skips::OTHER_PRODUCT),
                Err(message) => {
                    out.skip("bodhi_update_unusable", &format!("{name} update {index}"), message);
                }
            }
        }
    })
}

/// Returns `None` if the update is not for Fedora's own packages.
fn advisory(driver: &str, update: Update) -> Result<Option<Advisory>, String> {
    let release = &update.release;
    let numbered = record::is_release(&release.version) && release.version.parse::<u32>().is_ok();
    if release.id_prefix != "FEDORA" || !numbered {
        return Ok(None);
    }
    if !text::is_id(&update.alias) {
        return Err("update alias is not a valid ID".into());
    }
    let scope = record::distro("fedora", &release.version, "");
    let mut affected = Vec::new();
    if update.builds.len() > limits::ROWS {
        return Err(format!("too many builds (limit: {})", limits::ROWS));
    }
    for build in update.builds.iter().filter(|build| build.kind == "rpm") {
        let (name, version) = package(build).ok_or("build is not in name-version-release form")?;
        let mut row = record::fixed(&scope, name, Level::Source, &version);
        row.fix.advisory.clone_from(&update.alias);
        row.fix.available = update.date_stable.parse().ok();
        affected.push(row);
    }
    if affected.is_empty() {
        return Ok(None);
    }
    let mut vulnerability = record::vulnerability(driver, &update.alias);
    let bugs = update.bugs.iter().filter(|bug| bug.security).map(|bug| bug.title.as_str());
    vulnerability.upstream = record::cves_in(&bugs.collect::<Vec<_>>().join(" "));
    if vulnerability.upstream.is_empty() {
        let named = format!("{} {}", update.display_name, update.title);
        vulnerability.upstream = record::cves_in(&named);
    }
    vulnerability.published = update.date_stable.parse().ok();
    vulnerability.modified = update.date_modified.parse().ok();
    vulnerability.summary = text::line(&update.title, limits::SUMMARY_CHARS);
    vulnerability.details = text::truncate(&update.notes, limits::DETAILS_CHARS);
    vulnerability.references = record::link(&update.url);
    vulnerability.severities.extend(severity::word(&update.severity, driver));
    Ok(Some(Advisory { vulnerability, affected }))
}

/// Splits a build such as `libxml2-2.12.10-1.fc40` into name and version.
fn package(build: &Build) -> Option<(&str, String)> {
    let (rest, release) = build.nvr.rsplit_once('-')?;
    let (name, version) = rest.rsplit_once('-')?;
    let epoch = build.epoch.map(|epoch| format!("{epoch}:")).unwrap_or_default();
    let version = format!("{epoch}{version}-{release}");
    let usable =
        text::is_word(name, limits::NAME_CHARS) && text::is_word(&version, limits::VERSION_CHARS);
    usable.then_some((name, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_have_three_parts() {
        let check = |nvr: &str, epoch, expect: Option<(&str, &str)>| {
            let build = Build { nvr: nvr.into(), epoch, kind: "rpm".into() };
            let found = package(&build);
            assert_eq!(found.as_ref().map(|(n, v)| (*n, v.as_str())), expect);
        };
        check("python3-docs-3.12.9-1.fc40", None, Some(("python3-docs", "3.12.9-1.fc40")));
        check("java-1-2.fc40", Some(1), Some(("java", "1:1-2.fc40")));
        check("java-1", None, None);
    }

    #[test]
    fn rejects_an_update_with_too_many_builds() {
        let update = |count: usize| {
            let build = r#"{"nvr":"a-1-1.fc40","epoch":null,"type":"rpm"}"#;
            let release = r#"{"version":"40","id_prefix":"FEDORA"}"#;
            let builds = vec![build; count].join(",");
            let text =
                format!(r#"{{"alias":"FEDORA-2030-1","release":{release},"builds":[{builds}]}}"#);
            advisory("fedora", serde_json::from_str(&text).unwrap())
        };
        assert_eq!(update(2).unwrap().unwrap().affected.len(), 2);
        assert!(update(limits::ROWS + 1).unwrap_err().contains("too many builds (limit: 20000)"));
    }
}
