//! Ranks package updates by the findings that they fix.

use kedge_api::kedge::findings::Finding;
use serde::Serialize;
use std::collections::BTreeMap;

/// Maximum number of updates recommended.
const FIXES_MAX: usize = 5;

/// Maximum number of fixed versions listed. The newest version fixes all findings, but finding the
/// newest requires the ecosystem's version rules.
const VERSIONS_MAX: usize = 3;

/// A package to update and its number of fixable findings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Fix {
    package: String,
    from: String,
    /// Fixed versions, starting with the fix for the most severe finding.
    fixed_in: Vec<String>,
    findings: usize,
    /// Number of findings that are critical or known to be exploited.
    urgent: usize,
}

/// Returns the updates that fix the most findings, most urgent first.
pub(super) fn of(findings: &[Finding]) -> Vec<Fix> {
    let mut updates: BTreeMap<(&str, &str), Vec<&Finding>> = BTreeMap::new();
    for finding in findings.iter().filter(|finding| !finding.fix.versions.is_empty()) {
        let package = (finding.package.name.as_str(), finding.package.version.as_str());
        updates.entry(package).or_default().push(finding);
    }
    let mut fixes: Vec<Fix> = updates
        .into_iter()
        .map(|((package, from), findings)| Fix {
            package: package.to_owned(),
            from: from.to_owned(),
            fixed_in: versions(&findings),
            findings: findings.len(),
            urgent: findings.iter().filter(|finding| is_urgent(finding)).count(),
        })
        .collect();
    fixes.sort_by_key(|fix| std::cmp::Reverse((fix.urgent, fix.findings)));
    fixes.truncate(FIXES_MAX);
    fixes
}

fn is_urgent(finding: &Finding) -> bool {
    finding.kev.is_some() || finding.severity == "critical"
}

fn versions(findings: &[&Finding]) -> Vec<String> {
    let mut versions: Vec<String> = Vec::new();
    for version in findings.iter().filter_map(|finding| finding.fix.versions.first()) {
        if versions.len() < VERSIONS_MAX && !versions.contains(version) {
            versions.push(version.clone());
        }
    }
    versions
}
