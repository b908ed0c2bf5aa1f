//! Parses the feed of Echo, a rolling distribution of rebuilt Debian packages. It maps each package
//! to its CVEs and their fixed versions.
//!
//! Format: <https://advisory.echohq.com/data.json>. An empty version means that there is no fix
//! yet, and `0` means that the package was never affected. `TEMP-` IDs are Debian's placeholders.

use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record, severity, text};
use kedge_artifact::advisory::{Advisory, FixState, Level, Scope};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct Issue {
    #[serde(default, deserialize_with = "null_default")]
    fixed_version: String,
    #[serde(default, deserialize_with = "null_default")]
    severity: String,
}

/// Parses the document, one package at a time.
pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let scope = record::distro("echo", "rolling", "");
    json::each_entry(input, limits::STREAM_DOCUMENT_BYTES, &mut |package, raw| {
        if !text::is_word(package, limits::NAME_CHARS) {
            return out.skip("echo_package_unusable", "", "a package name is empty or too long");
        }
        let issues: BTreeMap<String, Box<RawValue>> = match json::part(raw) {
            Ok(issues) => issues,
            Err(error) => return out.skip("echo_package_unusable", package, error),
        };
        for (id, raw) in &issues {
            if id.starts_with("TEMP-") {
                out.omit("temporary_id");
                continue;
            }

            let issue: Result<Issue, _> = json::part(raw);
            let read = issue.map_err(|error| error.to_string());
            match read.and_then(|issue| advisory(driver, &scope, package, id, &issue)) {
                Ok(advisory) => out.advisory(advisory),
                Err(why) => out.skip("echo_issue_unusable", &format!("{package} {id}"), why),
            }
        }
    })
}

fn advisory(
    driver: &str,
    scope: &Scope,
    package: &str,
    id: &str,
    issue: &Issue,
) -> Result<Advisory, String> {
    let version = issue.fixed_version.as_str();
    let usable = version.is_empty() || text::is_word(version, limits::VERSION_CHARS);
    if !text::is_id(id) || !usable {
        return Err("invalid vulnerability ID or fixed version".into());
    }
    let row = match version {
        "" => record::open(scope, package, Level::Source, FixState::NotFixed),
        "0" => record::unaffected(scope, package, Level::Source),
        version => record::fixed(scope, package, Level::Source, version),
    };
    let mut vulnerability = record::vulnerability(driver, id);
    vulnerability.severities.extend(severity::word(&issue.severity, driver));
    Ok(Advisory { vulnerability, affected: vec![row] })
}
