//! Compares, counts and orders findings.

use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_artifact::package::PackageId;
use kedge_remedy::{FindingCounts, PackageVulnerabilities};
use std::cmp::{Ordering, Reverse};
use std::collections::HashMap;

pub(crate) type ByPackage<'a> = HashMap<&'a PackageId, Vec<&'a Finding>>;

pub(crate) fn by_package(findings: &[Finding]) -> ByPackage<'_> {
    let mut groups = ByPackage::new();
    for finding in findings {
        groups.entry(&finding.package).or_default().push(finding);
    }
    groups
}

/// Returns the findings of `left` that have no counterpart in `right`, highest priority first.
pub(crate) fn difference<'a>(left: &[&'a Finding], right: &[&Finding]) -> Vec<&'a Finding> {
    let mut unpaired: HashMap<(&str, &str), Vec<&PackageId>> = HashMap::new();
    for finding in right {
        let key = (finding.package_name.as_str(), finding.display_id().as_str());
        unpaired.entry(key).or_default().push(&finding.package);
    }
    let mut only = left.to_vec();
    // Pair a package with itself first, because an asset may have it in several versions.
    for needs_same_id in [true, false] {
        only.retain(|&finding| {
            let key = (finding.package_name.as_str(), finding.display_id().as_str());
            let Some(ids) = unpaired.get_mut(&key) else { return true };
            let index = ids.iter().position(|id| !needs_same_id || **id == finding.package);
            index.map(|index| ids.swap_remove(index)).is_none()
        });
    }
    only.sort_by(|a, b| by_priority(a, b));
    only
}

pub(crate) fn priority(finding: &Finding) -> (bool, SeverityRank) {
    (finding.kev.is_some() || finding.is_malware(), finding.severity)
}

/// Orders the highest priority first.
pub(crate) fn by_priority(a: &Finding, b: &Finding) -> Ordering {
    (Reverse(priority(a)).cmp(&Reverse(priority(b))))
        .then_with(|| b.risk.score.total_cmp(&a.risk.score))
        .then_with(|| {
            (a.display_id().as_str(), &a.package_name)
                .cmp(&(b.display_id().as_str(), &b.package_name))
        })
}

pub(crate) fn risk(findings: &[&Finding]) -> f64 {
    findings.iter().map(|finding| finding.risk.score).sum()
}

pub(crate) fn count(findings: &[&Finding], has_kev_data: bool) -> FindingCounts {
    let mut counts = FindingCounts::default();
    for finding in findings {
        *match finding.severity {
            SeverityRank::Critical => &mut counts.critical,
            SeverityRank::High => &mut counts.high,
            SeverityRank::Medium => &mut counts.medium,
            SeverityRank::Low => &mut counts.low,
            SeverityRank::Negligible => &mut counts.negligible,
            SeverityRank::Unknown => &mut counts.unknown,
        } += 1;
        counts.fixable += u64::from(finding.fix.state == FixState::Fixed);
    }
    let exploited = findings.iter().filter(|finding| finding.kev.is_some());
    counts.known_exploited = has_kev_data.then(|| exploited.count() as u64);
    counts
}

/// Groups findings by package, highest priority first.
pub(crate) fn grouped(mut findings: Vec<&Finding>) -> Vec<PackageVulnerabilities> {
    findings.sort_by(|a, b| by_priority(a, b));
    let mut groups: Vec<PackageVulnerabilities> = Vec::new();
    let mut indexes = HashMap::new();
    for finding in findings {
        let (name, version) = (&finding.package_name, &finding.package_version);
        let index = *indexes.entry((name, version)).or_insert_with(|| {
            let (name, version) = (name.clone(), version.clone());
            groups.push(PackageVulnerabilities { name, version, vulnerabilities: Vec::new() });
            groups.len() - 1
        });
        groups[index].vulnerabilities.push(finding.display_id().clone());
    }
    groups
}
