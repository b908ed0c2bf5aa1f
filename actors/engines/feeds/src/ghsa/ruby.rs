//! Parses the advisories of the Ruby interpreter, which its repository publishes through GitHub's REST API
//! (<https://docs.github.com/en/rest/security-advisories/repository-advisories>). They may have no CVE, and
//! are not in GitHub's global database.

use super::{Cwe, Identifier, List, Node, Reference, Score, Scores, advisory, interval};
use crate::bounds::Versions;
use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record};
use kedge_artifact::advisory::{Advisory, Affected, FixState, Level, Scope};
use kedge_artifact::problem::Problem;
use kedge_version::Scheme;
use serde::Deserialize;
use serde_json::value::RawValue;

/// The name of the interpreter, and of the scope of its advisories.
pub(crate) const NAME: &str = "ruby";

pub(crate) const DOCUMENT: &str = "repos/ruby/ruby/security-advisories?per_page=100";
const PAGE_RECORDS_MAX: usize = 100;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Record {
    ghsa_id: String,
    html_url: String,
    summary: String,
    description: Option<String>,
    severity: Option<String>,
    published_at: Option<String>,
    updated_at: Option<String>,
    withdrawn_at: Option<String>,
    identifiers: Vec<Identifier>,
    cwe_ids: Option<Vec<String>>,
    cvss_severities: Option<Vectors>,
    vulnerabilities: Option<Vec<Entry>>,
}

#[derive(Default, Deserialize)]
struct Vectors {
    cvss_v3: Option<Vector>,
    cvss_v4: Option<Vector>,
}

#[derive(Deserialize)]
struct Vector {
    vector_string: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    #[serde(deserialize_with = "null_default")]
    package: Package,
    #[serde(deserialize_with = "null_default")]
    vulnerable_version_range: String,
    /// A list that may include the fixes of later release lines.
    #[serde(deserialize_with = "null_default")]
    patched_versions: String,
}

#[derive(Default, Deserialize)]
struct Package {
    ecosystem: Option<String>,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let bytes = json::read_all(input, limits::SMALL_DOCUMENT_BYTES, "document size in bytes")?;
    let records: Vec<&RawValue> = serde_json::from_slice(&bytes)?;

    if records.len() >= PAGE_RECORDS_MAX {
        let what = format!("only the newest {PAGE_RECORDS_MAX} advisories were read");
        out.problems.push(Problem::degraded("ghsa_packages_left_out", DOCUMENT, what));
    }

    for raw in records {
        let record = json::part::<Record>(raw).map_err(|error| error.to_string());
        match record.and_then(|record| read(driver, record, out)) {
            Ok(advisory) => out.advisory(advisory),
            Err(message) => out.skip("ghsa_record_unusable", DOCUMENT, message),
        }
    }
    Ok(())
}

fn read(driver: &str, record: Record, out: &mut Output<'_>) -> Result<Advisory, String> {
    let affected = rows(&record.vulnerabilities.unwrap_or_default())?;

    let vectors = record.cvss_severities.unwrap_or_default();
    let score = |vector: Option<Vector>| Some(Score { vector_string: vector?.vector_string? });
    let cwes = record.cwe_ids.into_iter().flatten().map(|cwe_id| Cwe { cwe_id });

    let node = Node {
        ghsa_id: record.ghsa_id,
        summary: record.summary,
        description: record.description.unwrap_or_default(),
        severity: record.severity.unwrap_or_default(),
        published_at: record.published_at.unwrap_or_default(),
        updated_at: record.updated_at.unwrap_or_default(),
        withdrawn_at: record.withdrawn_at.unwrap_or_default(),
        identifiers: record.identifiers,
        references: vec![Reference { url: record.html_url }],
        cwes: List { nodes: cwes.collect(), ..List::default() },
        cvss_severities: Scores { v3: score(vectors.cvss_v3), v4: score(vectors.cvss_v4) },
        first: List::default(),
        last: List::default(),
    };
    Ok(Advisory { affected, ..advisory(driver, node, DOCUMENT, out)? })
}

fn rows(entries: &[Entry]) -> Result<Vec<Affected>, String> {
    let mut versions = Versions::default();

    // The advisories of gems reach `osv`.
    for entry in entries.iter().filter(|it| it.package.ecosystem.as_deref() != Some("rubygems")) {
        interval(&ending_at_fix(entry), &mut versions)?;
    }

    let fixes = versions.fixes();
    let state = if fixes.is_empty() { FixState::NotFixed } else { FixState::Fixed };
    let scope = Scope::Ecosystem { name: NAME.to_owned() };

    let mut row = record::open(&scope, NAME, Level::Module, state);
    row.fix.versions = fixes;
    Ok(versions.rows(row))
}

/// Replaces `<= 3.3.12` with `< 3.3.13`, which also includes a patch level such as `3.3.12p206`.
fn ending_at_fix(entry: &Entry) -> String {
    let range = &entry.vulnerable_version_range;
    let Some((start, last)) = range.split_once("<=") else { return range.clone() };

    let is_later = |fix: &&str| Scheme::Fuzzy.compare(fix, last.trim()).is_ok_and(|it| it.is_gt());
    let fix = entry.patched_versions.split(',').map(str::trim).find(is_later);
    fix.map_or_else(|| range.clone(), |fix| format!("{start}< {fix}"))
}
