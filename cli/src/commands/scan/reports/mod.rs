//! Scan results in third-party formats: CycloneDX, GitLab, JUnit and SARIF.
//!
//! Each format has its own module. This one holds the helpers that they share.

pub(super) mod cyclonedx;
pub(crate) mod gitlab;
pub(crate) mod junit;
mod lines;
mod occurrences;
pub(super) mod repository;
pub(crate) mod sarif;

use crate::text;
use kedge_api::kedge::fix_plan::FixStep;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::package::Location;
use kedge_assess::GateResult;
use kedge_plan::Advice;
use occurrences::Occurrence;
use std::path::Path;

/// The input of the CI reports, from a local scan or from a node.
#[cfg_attr(test, derive(Default))]
pub(crate) struct Report<'a> {
    pub(crate) target: &'a str,
    pub(crate) is_image: bool,
    /// The scanned directory's [`repository::prefix`].
    pub(crate) prefix: Option<&'a str>,
    /// The local directory that contains the findings' paths.
    pub(crate) directory: Option<&'a Path>,
    pub(crate) distro: Option<String>,
    pub(crate) findings: Vec<Entry>,
    /// The other copies of each finding's package. Empty unless the target is a directory.
    pub(crate) copies: Vec<&'a [Location]>,
    pub(crate) gaps: &'a [NotChecked],
    /// The steps of the fix plan, if there is one.
    pub(crate) steps: &'a [FixStep],
    pub(crate) gate: Option<&'a GateReport>,
}

/// The result of a CI gate, as reports show it.
#[derive(Debug)]
pub(crate) struct GateReport {
    pub(crate) result: GateResult,
    /// One line that says why the gate did not pass.
    pub(crate) explanation: Option<String>,
    pub(crate) violations: Vec<Violation>,
}

/// Something other than a vulnerability that fails a gate.
#[derive(Debug)]
pub(crate) struct Violation {
    /// Such as `policy/licenses/package` or `secret/github_token`.
    pub(crate) rule: String,
    pub(crate) message: String,
    /// Empty if the violation is about the whole target.
    pub(crate) path: String,
    pub(crate) line: u64,
}

impl GateReport {
    /// `noun` names a finding.
    pub(crate) fn new(result: GateResult, noun: &str, violations: Vec<Violation>) -> Self {
        Self { explanation: crate::gate::explanation(&result, noun), result, violations }
    }

    /// Returns the explanation and the message of each violation.
    pub(super) fn lines(&self) -> impl Iterator<Item = &String> {
        self.explanation.iter().chain(self.violations.iter().map(|it| &it.message))
    }
}

impl Report<'_> {
    fn violations(&self) -> &[Violation] {
        self.gate.map_or(&[], |gate| &gate.violations)
    }

    /// Returns the file that a code host links a finding to. For a member of an archive in the
    /// repository, this is the archive.
    fn file(&self, path: &str) -> String {
        match (self.prefix, path) {
            (_, "") => self.target.to_owned(),
            (None, path) => path.to_owned(),
            (Some(prefix), path) => {
                let file = path.split_once('!').map_or(path, |(archive, _)| archive);
                format!("{prefix}{}", file.trim_start_matches('/'))
            }
        }
    }
}

/// The parts of a finding that the CI reports include.
#[cfg_attr(test, derive(Default))]
pub(crate) struct Entry {
    pub(crate) vulnerability: String,
    pub(crate) cves: Vec<String>,
    pub(crate) package_name: String,
    pub(crate) package_version: String,
    pub(crate) package_kind: String,
    pub(crate) purl: String,
    pub(crate) path: String,
    pub(crate) severity: SeverityRank,
    /// The highest CVSS score from any source.
    pub(crate) score: Option<f64>,
    pub(crate) fixed_in: Vec<String>,
    /// Set if the package's other findings need a later version.
    pub(crate) upgrade_to: Option<String>,
    pub(crate) summary: String,
    pub(crate) details: String,
    pub(crate) links: Vec<String>,
}

impl Entry {
    pub(crate) fn new(finding: &Finding, advice: &Advice<'_>) -> Self {
        let scores = finding.severities.iter().filter_map(|severity| severity.score);
        Self {
            vulnerability: finding.vulnerability.clone(),
            cves: finding.cves.clone(),
            package_name: finding.package_name.clone(),
            package_version: finding.package_version.clone(),
            package_kind: finding.package_kind.to_string(),
            purl: finding.purl.clone(),
            path: finding.path.clone(),
            severity: finding.severity,
            score: scores.max_by(f64::total_cmp),
            fixed_in: finding.fix.versions.clone(),
            upgrade_to: advice.later_version(finding),
            summary: finding.summary.clone(),
            details: finding.details.clone(),
            links: finding.references.iter().map(|link| link.url.clone()).collect(),
        }
    }
}

/// Formats a package, such as `openssl 3.0.11-1 (deb)`.
fn package(finding: &Entry) -> String {
    format!("{} {} ({})", finding.package_name, finding.package_version, finding.package_kind)
}

/// Returns the remediation text, or `None` if no fixed version is known.
fn advice(finding: &Entry) -> Option<String> {
    let versions = &finding.fixed_in;
    let first = versions.first()?;
    let target = finding.upgrade_to.as_ref().unwrap_or(first);
    let is_major =
        kedge_plan::is_major_upgrade(&finding.package_kind, &finding.package_version, target);
    let major = if is_major { ". This is a major upgrade" } else { "" };

    if let Some(later) = &finding.upgrade_to {
        let name = &finding.package_name;
        return Some(format!(
            "Update {name} to {later}; {first} fixes this finding, but not others{major}"
        ));
    }

    let others = match versions.len() {
        1 => String::new(),
        _ => format!(" (or {})", versions[1..].join(", ")),
    };
    Some(format!("Update {} to {first}{others}{major}", finding.package_name))
}

/// Returns an identifier that is stable across scans, so that other tools can track a finding.
fn fingerprint(occurrence: &Occurrence<'_>) -> Digest {
    let Occurrence { finding, path, .. } = occurrence;
    let place = if finding.purl.is_empty() { &finding.package_name } else { &finding.purl };
    Digest::of(format!("{}\0{place}\0{path}", finding.vulnerability).as_bytes())
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Returns the first HTTP or HTTPS reference of a finding.
fn web_page(finding: &Entry) -> Option<&str> {
    finding.links.iter().map(String::as_str).find(|url| is_address(url))
}

fn is_address(url: &str) -> bool {
    url::Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

/// Formats the number of findings.
fn total(findings: &[Entry]) -> String {
    text::count(findings.len(), "finding")
}
