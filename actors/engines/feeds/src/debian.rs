//! Parses Debian's security tracker (`tracker/data/json`), which maps each source package to its
//! CVEs and each CVE to its status per release.
//!
//! Format: the JSON export of <https://security-tracker.debian.org>. Every row applies to a source
//! package in one release. `TEMP-` IDs, which are issues without a CVE, are kept. `advisories`
//! parses the DSA and DLA lists, which also cover releases that the tracker has dropped.

pub(crate) mod advisories;

use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record, severity, text};
use kedge_artifact::advisory::{Advisory, Affected, FixState, Level};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// Releases by codename (<https://wiki.debian.org/DebianReleases>).
const RELEASES: [(&str, &str); 15] = [
    ("woody", "3.0"),
    ("sarge", "3.1"),
    ("etch", "4"),
    ("lenny", "5"),
    ("squeeze", "6"),
    ("wheezy", "7"),
    ("jessie", "8"),
    ("stretch", "9"),
    ("buster", "10"),
    ("bullseye", "11"),
    ("bookworm", "12"),
    ("trixie", "13"),
    ("forky", "14"),
    ("duke", "15"),
    ("sid", "sid"),
];

/// Returns the release number for `codename`. A newer release is stored under its codename, which
/// matching also tries.
#[must_use]
pub fn release(codename: &str) -> Option<&str> {
    let known = RELEASES.iter().find(|(name, _)| *name == codename);
    known.map(|(_, release)| *release).or(record::is_release(codename).then_some(codename))
}

#[derive(Deserialize)]
struct Issue {
    #[serde(default, deserialize_with = "null_default")]
    description: String,
    #[serde(default, deserialize_with = "null_default")]
    releases: BTreeMap<String, State>,
}

#[derive(Deserialize)]
struct State {
    status: String,
    #[serde(default, deserialize_with = "null_default")]
    fixed_version: String,
    #[serde(default, deserialize_with = "null_default")]
    urgency: String,
    nodsa: Option<String>,
    nodsa_reason: Option<String>,
}

/// Parses the tracker's export, one package at a time.
pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    json::each_entry(input, limits::STREAM_DOCUMENT_BYTES, &mut |package, raw| {
        if !text::is_word(package, limits::NAME_CHARS) {
            out.skip("debian_package_unusable", "", "a package name is empty or too long");
            return;
        }
        let issues: BTreeMap<String, &RawValue> = match json::part(raw) {
            Ok(issues) => issues,
            Err(error) => return out.skip("debian_package_unusable", package, error),
        };
        for (id, raw) in issues {
            match issue(driver, package, &id, raw, out) {
                Ok(records) => records.into_iter().for_each(|record| out.advisory(record)),
                Err(message) => {
                    out.skip("debian_issue_unusable", &format!("{package} {id}"), message);
                }
            }
        }
    })
}

fn issue(
    driver: &str,
    package: &str,
    id: &str,
    raw: &RawValue,
    out: &mut Output<'_>,
) -> Result<Vec<Advisory>, String> {
    let issue: Issue = json::part(raw).map_err(|error| error.to_string())?;
    if !text::is_id(id) {
        return Err("invalid vulnerability ID".into());
    }
    if issue.releases.is_empty() {
        out.omit("no_release");
    }

    // Many such issues fail the document, which keeps the previous data.
    let mut statuses = issue.releases.values().map(|state| state.status.as_str());
    if let Some(status) = statuses.find(|it| !matches!(*it, "resolved" | "open" | "undetermined")) {
        let message = format!("unknown status '{}' counts as affected", text::line(status, 40));
        out.skip("debian_issue_unusable", &format!("{package} {id}"), message);
    }

    let mut rows = Vec::new();
    for (codename, state) in &issue.releases {
        let Some(release) = release(codename) else {
            out.omit("unknown_release");
            continue;
        };
        let Some(row) = row(package, release, state)? else {
            out.omit("undetermined");
            continue;
        };

        // The tracker marks every release that was never affected as "unimportant".
        let urgency =
            severity::word(&state.urgency, "debian").filter(|_| state.fixed_version != "0");
        rows.push((Vec::from_iter(urgency), row));
    }

    let url = format!("https://security-tracker.debian.org/tracker/{id}");
    let mut vulnerability = record::vulnerability(driver, id);
    vulnerability.details = text::truncate(&issue.description, limits::DETAILS_CHARS);
    vulnerability.references = record::link(&url);
    Ok(record::split_by_rating(vulnerability, rows))
}

/// Returns the row for one release, or `None` if the status is undetermined.
fn row(package: &str, release: &str, state: &State) -> Result<Option<Affected>, String> {
    let fixed = state.fixed_version.as_str();
    if fixed.len() > limits::VERSION_CHARS || fixed.chars().any(char::is_control) {
        return Err("fixed version is too long or not printable".into());
    }
    let scope = record::distro("debian", release, "");
    Ok(match (state.status.as_str(), fixed) {
        // Version `0` means that this release was never affected.
        ("resolved" | "open", "0") => Some(record::unaffected(&scope, package, Level::Source)),
        ("resolved", "") => return Err("issue is resolved but has no fixed version".into()),
        ("resolved", version) => Some(record::fixed(&scope, package, Level::Source, version)),
        ("open", _) if has_not_affected_note(state) => {
            Some(record::unaffected(&scope, package, Level::Source))
        }
        ("open", _) => Some(record::open(&scope, package, Level::Source, unfixed(state))),
        ("undetermined", _) => None,
        // An unknown status counts as affected, so that the package does not look clean.
        (_, "" | "0") => Some(record::open(&scope, package, Level::Source, FixState::Unknown)),
        (_, version) => Some(record::fixed(&scope, package, Level::Source, version)),
    })
}

/// Phrases that Debian's security team uses for vulnerabilities that affect no package of a
/// release, because the code is not built or only other systems are affected. The full notes vary:
/// `contrib/minizip not built and src:zlib not producing binary packages`, `Only affects Windows
/// NTFS`, `Arm v7-M not a supported architecture`.
const NOT_AFFECTED_NOTES: [&str; 12] = [
    "not producing binary package",
    "not built in binary package",
    "not built in the binary package",
    "not built into binary package",
    "not built into the binary package",
    "not shipped in binary package",
    "not shipped in the binary package",
    "not included in binary package",
    "not included in the binary package",
    "vulnerable code not built",
    "not a supported architecture",
    "only affects windows",
];

fn has_not_affected_note(state: &State) -> bool {
    let note = state.nodsa.as_deref().unwrap_or_default().to_ascii_lowercase();
    NOT_AFFECTED_NOTES.iter().any(|words| note.contains(words))
}

/// Returns the fix state of an open issue. `ignored` and end of life mean that there will be no
/// fix. The other `no-dsa` reasons defer the fix to a point release.
fn unfixed(state: &State) -> FixState {
    let nodsa = state.nodsa.is_some() || state.nodsa_reason.is_some();
    match (state.nodsa_reason.as_deref(), state.urgency.as_str()) {
        (Some("ignored"), _) | (_, "end-of-life") => FixState::WontFix,
        _ if nodsa => FixState::Deferred,
        _ => FixState::NotFixed,
    }
}
