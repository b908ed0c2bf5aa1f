//! Parses Arch Linux's security tracker, which lists groups of issues (AVGs) and the affected
//! packages.
//!
//! Format: <https://security.archlinux.org/all.json>. `affected` is the version in which the issues
//! were found, and `fixed` is the first version without them. Versions before `affected` are
//! affected too.

use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record, severity, text};
use kedge_artifact::advisory::{Advisory, Affected, FixState, Level, Scope, Verdict};
use serde::Deserialize;
use serde_json::value::RawValue;

#[derive(Deserialize)]
struct Group {
    name: String,
    packages: Vec<String>,
    status: String,
    #[serde(default, deserialize_with = "null_default")]
    severity: String,
    #[serde(rename = "type", default, deserialize_with = "null_default")]
    kind: String,
    #[serde(default, deserialize_with = "null_default")]
    fixed: String,
    #[serde(default, deserialize_with = "null_default")]
    issues: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    advisories: Vec<String>,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let bytes = json::read_all(input, limits::SMALL_DOCUMENT_BYTES, "document size in bytes")?;
    let groups: Vec<&RawValue> = serde_json::from_slice(&bytes)?;
    let scope = record::distro("arch", "rolling", "");
    for (index, raw) in groups.into_iter().enumerate() {
        let group: Result<Group, _> = json::part(raw);
        match group.map_err(|error| error.to_string()).and_then(|g| advisory(driver, &scope, &g)) {
            Ok(advisory) => out.advisory(advisory),
            Err(message) => out.skip("arch_group_unusable", &format!("group {index}"), message),
        }
    }
    Ok(())
}

fn advisory(driver: &str, scope: &Scope, group: &Group) -> Result<Advisory, String> {
    if !text::is_id(&group.name) {
        return Err("group name is not a valid ID".into());
    }
    let usable = |name: &String| text::is_word(name, limits::NAME_CHARS);
    if group.packages.len() > limits::ROWS || !group.packages.iter().all(usable) {
        return Err("group has too many packages or an invalid package name".into());
    }
    let affected: Result<Vec<Affected>, String> =
        group.packages.iter().map(|name| row(scope, name, group)).collect();
    let mut vulnerability = record::vulnerability(driver, &group.name);
    vulnerability.upstream = record::cves(group.issues.iter().map(String::as_str));
    vulnerability.summary = text::line(&group.kind, limits::SUMMARY_CHARS);
    vulnerability.references =
        record::link(&format!("https://security.archlinux.org/{}", group.name));
    vulnerability.severities.extend(severity::word(&group.severity, driver));
    Ok(Advisory { vulnerability, affected: affected? })
}

fn row(scope: &Scope, name: &str, group: &Group) -> Result<Affected, String> {
    let open = |state| record::open(scope, name, Level::Binary, state);
    Ok(match group.status.as_str() {
        "Not affected" => record::unaffected(scope, name, Level::Binary),
        "Unknown" => Affected { verdict: Verdict::UnderInvestigation, ..open(FixState::Unknown) },
        "Vulnerable" | "Fixed" | "Testing" if group.fixed.is_empty() => open(FixState::NotFixed),
        "Vulnerable" | "Fixed" | "Testing" => {
            if !text::is_word(&group.fixed, limits::VERSION_CHARS) {
                return Err("fixed version is too long or not printable".into());
            }
            let mut row = record::fixed(scope, name, Level::Binary, &group.fixed);
            let advisory = group.advisories.first().filter(|id| text::is_id(id));
            row.fix.advisory = advisory.cloned().unwrap_or_default();
            row
        }
        other => return Err(format!("unknown status '{}'", text::line(other, 40))),
    })
}
