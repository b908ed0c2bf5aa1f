//! Parses the security database (`secdb`) of Alpine and other apk distributions. It maps each
//! package to its fixed versions, and each version to vulnerability IDs.
//!
//! Format: <https://secdb.alpinelinux.org> (`vX.Y/main.json`). Rolling distributions omit
//! `distroversion` (<https://packages.wolfi.dev/os/security.json>). Only fixed issues are listed.
//! Version `0` means that the package was never affected. `rejections` parses Alpine's separate
//! list of false positives.

pub(crate) mod rejections;

use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record, text, unpack};
use kedge_artifact::advisory::{Advisory, FixState, Level, Scope};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct Document<'a> {
    /// `v3.19`, `edge`; rolling distributions have none.
    distroversion: Option<String>,
    /// `null` in repositories without fixes, such as the `community` repository of v3.3.
    #[serde(borrow)]
    packages: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize)]
struct Entry {
    pkg: Package,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    #[serde(default, deserialize_with = "null_default")]
    secfixes: BTreeMap<String, Option<Vec<String>>>,
}

/// The status of one vulnerability ID in one package.
#[derive(Default)]
struct Statement {
    aliases: Vec<String>,
    /// Empty if the ID is listed only under `0` (never affected).
    fixed: Vec<String>,
    /// True if the ID is listed under `NO_FIX` instead of a version.
    is_open: bool,
}

/// SecureOS's placeholder version for an issue without a fix.
const NO_FIX: &str = "None";

/// Returns the document paths of all releases on a landing page or directory listing, found by
/// searching for `vX.Y/` and `edge/`. Sorted by release, with `main` before `community`.
#[must_use]
pub fn release_documents(landing: &str) -> Vec<String> {
    let mut releases: Vec<(u32, u32)> = Vec::new();
    let mut edge = false;
    for word in landing.split(|c: char| !(c.is_ascii_alphanumeric() || c == '.' || c == '/')) {
        let Some(folder) = word.strip_suffix('/') else { continue };
        if folder == "edge" {
            edge = true;
        }
        let Some((major, minor)) = folder.strip_prefix('v').and_then(|v| v.split_once('.')) else {
            continue;
        };
        let number = |s: &str| (s.len() <= 3).then(|| s.parse::<u32>().ok()).flatten();
        if let (Some(major), Some(minor)) = (number(major), number(minor)) {
            releases.push((major, minor));
        }
    }
    releases.sort_unstable();
    releases.dedup();
    // There are about 50 releases. If a page lists far more, keep the newest.
    releases.drain(..releases.len().saturating_sub(200));
    let mut folders: Vec<String> = releases.iter().map(|(a, b)| format!("v{a}.{b}")).collect();
    folders.extend(edge.then(|| "edge".to_owned()));
    let files = |folder: String| ["main", "community"].map(|repo| format!("{folder}/{repo}.json"));
    folders.into_iter().flat_map(files).collect()
}

/// Parses one `main.json`, `community.json` or `security.json`.
pub(crate) fn parse(
    driver: &str,
    path: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let mut plain = unpack::stream(input)?;
    let bytes = json::read_all(&mut plain, limits::SMALL_DOCUMENT_BYTES, "document size in bytes")?;
    let document: Document<'_> = serde_json::from_slice(&bytes)?;
    let scope = match (driver, &document.distroversion) {
        ("alpine", Some(version)) if record::is_release(version.trim_start_matches('v')) => {
            record::distro("alpine", version.trim_start_matches('v'), "")
        }
        ("alpine", _) => {
            return Err(ParseError::Format("distroversion is not a valid release".into()));
        }
        (rolling, _) => record::distro(rolling, "rolling", ""),
    };
    for (index, raw) in document.packages.iter().flatten().enumerate() {
        let place = format!("{path} package {index}");
        match json::part::<Entry>(raw) {
            Ok(entry) => package(driver, &scope, &place, &entry.pkg, out),
            Err(error) => out.skip("secdb_package_unusable", &place, error),
        }
    }
    Ok(())
}

fn package(driver: &str, scope: &Scope, place: &str, package: &Package, out: &mut Output<'_>) {
    if !text::is_word(&package.name, limits::NAME_CHARS) {
        out.skip(
            "secdb_package_unusable",
            place,
            "package name is empty, too long or not printable",
        );
        return;
    }
    if package.secfixes.is_empty() {
        out.omit(crate::skips::NO_VERSIONS);
    }

    let mut statements: BTreeMap<String, Statement> = BTreeMap::new();
    for (version, items) in &package.secfixes {
        let place = format!("{place} ({})", package.name);
        if !text::is_word(version, limits::VERSION_CHARS) {
            out.skip("secdb_version_unusable", &place, "a fixed version is empty or too long");
            continue;
        }
        for item in items.iter().flatten() {
            let (ids, aliases) = ids(item);
            if ids.is_empty() {
                out.skip("secdb_id_unusable", &place, format!("no vulnerability ID in '{item}'"));
            }
            for id in ids {
                let statement = statements.entry(id).or_default();
                match version.as_str() {
                    "0" => {}
                    NO_FIX => statement.is_open = true,
                    version => statement.fixed.push(corrected_version(version)),
                }
                statement.aliases.extend(aliases.iter().cloned());
            }
        }
    }
    for (id, statement) in statements {
        out.advisory(advisory(driver, scope, &package.name, id, statement));
    }
}

/// Corrects a mistyped revision: `0.8.21.r2`, `1.18.-r2` or `2.41-57`.
fn corrected_version(version: &str) -> String {
    let head = version.trim_end_matches(|c: char| c.is_ascii_digit());
    let revision = &version[head.len()..];
    match [".-r", ".r", "-"].iter().find_map(|separator| head.strip_suffix(separator)) {
        Some(upstream) if !revision.is_empty() => format!("{upstream}-r{revision}"),
        Some(_) | None => version.to_owned(),
    }
}

/// Returns the IDs in one list item and their shared aliases. An item may contain several IDs
/// (`CVE-2017-7228 XSA-212`) and misspellings (`CVE 2018-16859`). A non-CVE ID is an alias only if
/// the item has exactly one CVE. If the item has several CVEs, the non-CVE ID identifies the whole
/// group and is not an alias.
pub(crate) fn ids(item: &str) -> (Vec<String>, Vec<String>) {
    let mut cves: Vec<String> = Vec::new();
    let mut others: Vec<String> = Vec::new();
    // `CVE-????-?????` is a placeholder for an ID that has not been assigned yet.
    let is_given = |word: &&str| !word.is_empty() && !word.contains('?');
    let mut words = item.split([' ', '\t', ',', ';', '\n']).filter(is_given);
    while let Some(word) = words.next() {
        let word = word.trim_matches(|c: char| !c.is_ascii_alphanumeric());
        let joined = if word.eq_ignore_ascii_case("CVE") {
            format!("CVE-{}", words.next().unwrap_or_default())
        } else if word.to_ascii_uppercase().starts_with("CVE-") {
            // Drops a suffix, as in `CVE-2017-8073.patch`.
            let parts: Vec<&str> = word.split(['-', '.']).take(3).collect();
            parts.join("-").to_ascii_uppercase()
        } else {
            word.to_owned()
        };
        if text::is_cve(&joined) {
            if !cves.contains(&joined) {
                cves.push(joined);
            }
        } else if text::is_id(&joined) && joined.contains('-') && !others.contains(&joined) {
            others.push(joined);
        }
    }
    match cves.len() {
        0 => (others, Vec::new()),
        1 => (cves, others),
        _ => (cves, Vec::new()),
    }
}

fn advisory(driver: &str, scope: &Scope, name: &str, id: String, statement: Statement) -> Advisory {
    // If the ID is listed under both a fixed version and `0`, use the fixed version, because that
    // is the safer interpretation.
    let affected = match statement.fixed.as_slice() {
        [] if statement.is_open => record::open(scope, name, Level::Source, FixState::NotFixed),
        [] => record::unaffected(scope, name, Level::Source),
        [first, ..] => {
            let mut row = record::fixed(scope, name, Level::Source, first);
            row.ranges =
                statement.fixed.iter().map(|version| record::until(Some(version))).collect();
            row.fix.versions = statement.fixed;
            row
        }
    };
    let mut vulnerability = record::vulnerability(driver, id);
    vulnerability.aliases = statement.aliases;
    vulnerability.aliases.sort_unstable();
    vulnerability.aliases.dedup();
    vulnerability.aliases.truncate(limits::IDS);
    if driver == "alpine" {
        let url = format!("https://security.alpinelinux.org/vuln/{}", vulnerability.id);
        vulnerability.references = record::link(&url);
    }
    Advisory { vulnerability, affected: vec![affected] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_ids_in_one_item() {
        let check = |item: &str, expect: &[&str], expect_aliases: &[&str]| {
            let (found, aliases) = ids(item);
            assert_eq!((found, aliases), (own(expect), own(expect_aliases)), "{item}");
        };
        check("CVE-2019-9517", &["CVE-2019-9517"], &[]);
        check("CVE 2018-16859", &["CVE-2018-16859"], &[]);
        check("CVE-2017-7228 XSA-212", &["CVE-2017-7228"], &["XSA-212"]);
        check("CVE-2017-1000, CVE-2017-1001 XSA-1", &["CVE-2017-1000", "CVE-2017-1001"], &[]);
        check("XSA-207", &["XSA-207"], &[]);
        check("CVE-????-?????  XSA-284", &["XSA-284"], &[]);
        check("(fixed upstream)", &[], &[]);
    }

    fn own(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn releases_of_a_landing_page() {
        let page = r#"<a href="../">../</a><a href="v3.10/">v3.10/</a><a href="v3.9/">v3.9/</a>
            <a href="edge/">edge/</a> <a href="v3.9/../../etc/">x</a> v9999999.1/"#;
        let expect = [
            "v3.9/main.json",
            "v3.9/community.json",
            "v3.10/main.json",
            "v3.10/community.json",
            "edge/main.json",
            "edge/community.json",
        ];
        let found = release_documents(page);
        assert_eq!(&found[..4], &expect[..4]);
        assert!(found.iter().all(|path| !path.contains("..")));
        assert_eq!(found.last().unwrap(), "edge/community.json");
    }

    #[test]
    fn keeps_the_newest_releases_over_the_limit() {
        let page: String = (0..250).map(|minor| format!("v3.{minor}/ ")).collect();
        let found = release_documents(&page);
        assert_eq!((found.len(), found[0].as_str()), (400, "v3.50/main.json"));
        assert_eq!(found[399], "v3.249/community.json");
    }
}
