//! Parses the Wordfence Intelligence production feed v3
//! (<https://www.wordfence.com/help/wordfence-intelligence/>), which covers WordPress core, plugins
//! and themes. The feed is one JSON object, keyed by record ID.
//!
//! A plugin is named by its slug, which is also its installation directory. A theme is
//! `theme/<slug>`, and WordPress itself is `core/wordpress`.

use crate::bounds::{Bounds, Versions};
use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, severity, text};
use kedge_artifact::advisory::{
    Advisory, Affected, Fix, FixState, Level, Qualifiers, Scope, Ssvc, Verdict, Vulnerability,
    VulnerabilityStatus,
};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct Record {
    #[serde(default, deserialize_with = "null_default")]
    title: String,
    #[serde(default, deserialize_with = "null_default")]
    description: String,
    #[serde(default, deserialize_with = "null_default")]
    software: Vec<Software>,
    #[serde(default, deserialize_with = "null_default")]
    references: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    cve: String,
    cwe: Option<Cwe>,
    cvss: Option<Cvss>,
    #[serde(default, deserialize_with = "null_default")]
    published: String,
    #[serde(default, deserialize_with = "null_default")]
    updated: String,
}

#[derive(Deserialize)]
struct Cwe {
    id: u32,
}

#[derive(Deserialize)]
struct Cvss {
    #[serde(default, deserialize_with = "null_default")]
    vector: String,
}

#[derive(Deserialize)]
struct Software {
    #[serde(rename = "type")]
    kind: String,
    slug: String,
    #[serde(default, deserialize_with = "null_default")]
    affected_versions: BTreeMap<String, Interval>,
    #[serde(default, deserialize_with = "null_default")]
    patched_versions: Vec<String>,
}

/// A version of `*` means unbounded.
#[derive(Deserialize)]
struct Interval {
    from_version: String,
    from_inclusive: bool,
    to_version: String,
    to_inclusive: bool,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    json::each_entry(input, limits::STREAM_DOCUMENT_BYTES, &mut |number, raw| match advisory(
        driver, number, raw,
    ) {
        Ok(advisory) => out.advisory(advisory),
        Err(message) => out.skip("wordfence_record_unusable", number, message),
    })
}

fn advisory(driver: &str, number: &str, raw: &RawValue) -> Result<Advisory, String> {
    let record: Record = json::part(raw).map_err(|error| error.to_string())?;
    let own = format!("WORDFENCE-{number}");
    if !text::is_id(&own) {
        return Err("invalid record ID".into());
    }
    let affected = record.software.iter().map(rows).collect::<Result<Vec<_>, _>>()?;
    let (id, aliases) = match text::is_cve(&record.cve) {
        true => (record.cve, vec![own]),
        false => (own, Vec::new()),
    };
    let vector = record.cvss.and_then(|cvss| severity::vector(&cvss.vector, "wordfence"));
    let references = record.references.iter().filter_map(|url| text::link(url, "WEB"));
    let vulnerability = Vulnerability {
        id,
        driver: driver.into(),
        aliases,
        upstream: Vec::new(),
        status: VulnerabilityStatus::Active,
        published: record.published.parse().ok(),
        modified: record.updated.parse().ok(),
        withdrawn: None,
        summary: text::line(&record.title, limits::SUMMARY_CHARS),
        details: text::truncate(&record.description, limits::DETAILS_CHARS),
        cwes: record.cwe.map(|cwe| format!("CWE-{}", cwe.id)).into_iter().collect(),
        ssvc: Ssvc::default(),
        references: references.take(limits::LINKS).collect(),
        severities: vector.into_iter().collect(),
    };
    Ok(Advisory { vulnerability, affected: affected.concat() })
}

fn rows(software: &Software) -> Result<Vec<Affected>, String> {
    let slug = software.slug.to_lowercase();
    let package = match software.kind.as_str() {
        "plugin" => slug,
        "theme" => format!("theme/{slug}"),
        "core" => "core/wordpress".into(),
        other => return Err(format!("unknown software type '{}'", text::line(other, 40))),
    };
    if !text::is_word(&package, limits::NAME_CHARS) {
        return Err("a slug is empty, too long or not printable".into());
    }
    let mut versions = Versions::default();
    for interval in software.affected_versions.values() {
        let end = |version: &String| (version != "*").then(|| version.clone());
        let (from, to) = (end(&interval.from_version), end(&interval.to_version));
        let (first, last) = (interval.from_inclusive, interval.to_inclusive);
        versions.between(Bounds {
            from: from.clone().filter(|_| first),
            after: from.filter(|_| !first),
            until: to.clone().filter(|_| last),
            before: to.filter(|_| !last),
        })?;
    }
    let usable = |version: &&String| text::is_word(version, limits::VERSION_CHARS);
    let fixes: Vec<String> = software.patched_versions.iter().filter(usable).cloned().collect();
    let state = if fixes.is_empty() { FixState::NotFixed } else { FixState::Fixed };
    Ok(versions.rows(Affected {
        scope: Scope::Ecosystem { name: "wordpress".into() },
        package,
        level: Level::Module,
        verdict: Verdict::Affected,
        ranges: Vec::new(),
        versions: Vec::new(),
        qualifiers: Qualifiers::default(),
        fix: Fix { state, versions: fixes, ..Fix::default() },
    }))
}
