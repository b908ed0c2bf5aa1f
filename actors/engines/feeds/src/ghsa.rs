//! Parses GitHub's advisory database from its GraphQL API (object `SecurityAdvisory`,
//! <https://docs.github.com/en/graphql/reference/objects#securityadvisory>).
//!
//! osv.dev has the same reviewed records and requires no token. This feed delivers them a few
//! minutes earlier.

pub(crate) mod ruby;

use crate::bounds::{Bounds, Versions};
use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{archive, ecosystem, limits, names, severity, text};
use kedge_artifact::advisory::{
    Advisory, Affected, Fix, FixState, Qualifiers, Severity, Ssvc, Verdict, Vulnerability,
    VulnerabilityStatus,
};
use kedge_artifact::problem::Problem;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The query for one page. `after` is the cursor of the previous page and `since` is the time of
/// the last sync; both are initially null. The API returns at most 100 entries of a list, so the
/// query requests both the first and the last packages of an advisory.
pub(crate) const QUERY: &str = "\
query($after: String, $since: DateTime) {
  securityAdvisories(first: 100, after: $after, updatedSince: $since,
      classifications: [GENERAL, MALWARE], orderBy: {field: UPDATED_AT, direction: ASC}) {
    pageInfo { endCursor hasNextPage }
    nodes {
      ghsaId summary description severity publishedAt updatedAt withdrawnAt
      identifiers { value }
      references { url }
      cwes(first: 20) { nodes { cweId } }
      cvssSeverities { cvssV3 { vectorString } cvssV4 { vectorString } }
      first: vulnerabilities(first: 100) { totalCount nodes { ...package } }
      last: vulnerabilities(last: 100) { nodes { ...package } }
    }
  }
}
fragment package on SecurityVulnerability {
  package { ecosystem name } firstPatchedVersion { identifier } vulnerableVersionRange
}";

/// Maps GitHub's ecosystem names (`SecurityAdvisoryEcosystem`) to OSV's.
const ECOSYSTEMS: [(&str, &str); 12] = [
    ("ACTIONS", "GitHub Actions"),
    ("COMPOSER", "Packagist"),
    ("ERLANG", "Hex"),
    ("GO", "Go"),
    ("MAVEN", "Maven"),
    ("NPM", "npm"),
    ("NUGET", "NuGet"),
    ("PIP", "PyPI"),
    ("PUB", "Pub"),
    ("RUBYGEMS", "RubyGems"),
    ("RUST", "crates.io"),
    ("SWIFT", "SwiftURL"),
];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    ghsa_id: String,
    #[serde(default, deserialize_with = "null_default")]
    summary: String,
    #[serde(default, deserialize_with = "null_default")]
    description: String,
    #[serde(default, deserialize_with = "null_default")]
    severity: String,
    #[serde(default, deserialize_with = "null_default")]
    published_at: String,
    #[serde(default, deserialize_with = "null_default")]
    updated_at: String,
    #[serde(default, deserialize_with = "null_default")]
    withdrawn_at: String,
    #[serde(default, deserialize_with = "null_default")]
    identifiers: Vec<Identifier>,
    #[serde(default, deserialize_with = "null_default")]
    references: Vec<Reference>,
    #[serde(default, deserialize_with = "null_default")]
    cwes: List<Cwe>,
    #[serde(default, deserialize_with = "null_default")]
    cvss_severities: Scores,
    first: List<Package>,
    #[serde(default, deserialize_with = "null_default")]
    last: List<Package>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct List<T> {
    total_count: usize,
    nodes: Vec<T>,
}

impl<T> Default for List<T> {
    fn default() -> Self {
        Self { total_count: 0, nodes: Vec::new() }
    }
}

#[derive(Deserialize)]
struct Identifier {
    value: String,
}

#[derive(Deserialize)]
struct Reference {
    url: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Cwe {
    cwe_id: String,
}

#[derive(Default, Deserialize)]
struct Scores {
    #[serde(rename = "cvssV3")]
    v3: Option<Score>,
    #[serde(rename = "cvssV4")]
    v4: Option<Score>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Score {
    #[serde(default, deserialize_with = "null_default")]
    vector_string: String,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "camelCase")]
struct Package {
    package: Name,
    first_patched_version: Option<Patched>,
    #[serde(default, deserialize_with = "null_default")]
    vulnerable_version_range: String,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    ecosystem: String,
    name: String,
}

#[derive(Deserialize, PartialEq)]
struct Patched {
    identifier: String,
}

/// A GraphQL response. An error response has no data.
#[derive(Deserialize)]
struct Response<'a> {
    #[serde(borrow)]
    data: Data<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data<'a> {
    #[serde(borrow)]
    security_advisories: List<&'a RawValue>,
}

/// Parses the pages, each of which has one or more advisories.
pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    archive::each_record_within(input, archive::LARGE, out, &mut |name, bytes, out| {
        let response: Response<'_> = match serde_json::from_slice(bytes) {
            Ok(response) => response,
            Err(error) => return out.skip("ghsa_page_unusable", name, error),
        };
        for raw in response.data.security_advisories.nodes {
            let node = json::part::<Node>(raw).map_err(|error| error.to_string());
            match node.and_then(|node| advisory(driver, node, name, out)) {
                Ok(advisory) => out.advisory(advisory),
                Err(message) => out.skip("ghsa_record_unusable", name, message),
            }
        }
    })
}

fn advisory(
    driver: &str,
    node: Node,
    place: &str,
    out: &mut Output<'_>,
) -> Result<Advisory, String> {
    if !text::is_id(&node.ghsa_id) {
        return Err("invalid advisory ID".into());
    }
    let withdrawn = match node.withdrawn_at.as_str() {
        "" => None,
        time => Some(time.parse().map_err(|error| format!("withdrawnAt: {error}"))?),
    };
    let known = node.first.nodes.len() + node.last.nodes.len();
    if node.first.total_count > known {
        let (id, total) = (&node.ghsa_id, node.first.total_count);
        let message = format!("{id} has {total} packages, but the API returned only {known}");
        out.problems.push(Problem::degraded("ghsa_packages_left_out", place, message));
    }
    let affected = rows(node.first.nodes.into_iter().chain(node.last.nodes))?;
    let names = node.identifiers.into_iter().map(|identifier| identifier.value);
    let mut aliases: Vec<String> =
        names.filter(|name| *name != node.ghsa_id && text::is_id(name)).take(limits::IDS).collect();
    aliases.dedup();
    let cwes = node.cwes.nodes.into_iter().map(|cwe| cwe.cwe_id).filter(|cwe| text::is_id(cwe));
    let vulnerability = Vulnerability {
        severities: severities(&node.severity, &node.cvss_severities),
        id: node.ghsa_id,
        driver: driver.into(),
        aliases,
        upstream: Vec::new(),
        status: VulnerabilityStatus::Active,
        published: node.published_at.parse().ok(),
        modified: node.updated_at.parse().ok(),
        withdrawn,
        summary: text::line(&node.summary, limits::SUMMARY_CHARS),
        details: text::truncate(&node.description, limits::DETAILS_CHARS),
        cwes: cwes.take(limits::CWES).collect(),
        ssvc: Ssvc::default(),
        references: Vec::from_iter(
            node.references.iter().filter_map(|r| text::link(&r.url, "WEB")).take(limits::LINKS),
        ),
    };
    Ok(Advisory { vulnerability, affected })
}

fn severities(word: &str, scores: &Scores) -> Vec<Severity> {
    let vectors = [&scores.v4, &scores.v3].into_iter().flatten();
    let vectors = vectors.filter_map(|score| severity::vector(&score.vector_string, "ghsa"));
    severity::word(word, "ghsa").into_iter().chain(vectors).collect()
}

/// Returns the rows, merging all ranges of the same package.
fn rows(packages: impl Iterator<Item = Package>) -> Result<Vec<Affected>, String> {
    let mut found: BTreeMap<Name, (Versions, Vec<String>)> = BTreeMap::new();
    for package in packages {
        let fix = package.first_patched_version.map(|patched| patched.identifier);
        let range = package.vulnerable_version_range;
        let (versions, fixes) = found.entry(package.package).or_default();
        interval(&range, versions)?;
        fixes.extend(fix.filter(|fix| text::is_word(fix, limits::VERSION_CHARS)));
    }
    let mut rows = Vec::new();
    for (name, (versions, mut fixes)) in found {
        let known = ECOSYSTEMS.iter().find(|(word, _)| *word == name.ecosystem);
        let Some(place) = known.and_then(|(_, osv)| ecosystem::place(osv)) else { continue };
        if !text::is_word(&name.name, limits::NAME_CHARS) {
            return Err("a package name is empty, too long or not printable".into());
        }
        fixes.dedup();
        let state = if fixes.is_empty() { FixState::NotFixed } else { FixState::Fixed };
        rows.extend(versions.rows(Affected {
            package: names::normalize_package(&place.scope, &name.name),
            scope: place.scope,
            level: place.level,
            verdict: Verdict::Affected,
            ranges: Vec::new(),
            versions: Vec::new(),
            qualifiers: Qualifiers::default(),
            fix: Fix { state, versions: fixes, ..Fix::default() },
        }));
    }
    Ok(rows)
}

/// Parses GitHub's documented grammar for `vulnerableVersionRange`: `>= 1.0, < 1.5`, `<= 2.1`, `=
/// 3.0`.
fn interval(text: &str, versions: &mut Versions) -> Result<(), String> {
    let mut bounds = Bounds::default();
    for part in text.split(',').map(str::trim) {
        let (operator, version) = part.split_once(' ').unwrap_or((part, ""));
        let version = version.trim().to_owned();
        match operator {
            "=" => return versions.exactly(version),
            ">=" => bounds.from = Some(version),
            ">" => bounds.after = Some(version),
            "<=" => bounds.until = Some(version),
            "<" => bounds.before = Some(version),
            _ => return Err(format!("invalid version range '{}'", text::line(text, 80))),
        }
    }
    versions.between(bounds)
}
