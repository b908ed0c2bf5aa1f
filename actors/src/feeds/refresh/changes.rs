//! Compares the findings of one SBOM in two generations.

use kedge_artifact::advisory::FixState;
use kedge_artifact::finding::Finding;
use kedge_artifact::finding_identity::continuations;
use kedge_model::command::ChangedVulnerabilities;
use kedge_model::limits::CHANGES_NAMED_MAX;
use kedge_model::notification::VulnerabilityFact;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The changed findings.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) added: ChangedVulnerabilities,
    pub(super) updated: ChangedVulnerabilities,
    pub(super) removed: ChangedVulnerabilities,
    /// New or worsened vulnerabilities, for notifications.
    pub(super) facts: Vec<VulnerabilityFact>,
}

/// Returns true if the change is reported to users.
fn is_reportable(before: &Finding, after: &Finding) -> bool {
    before.severity != after.severity
        || before.fix.state != after.fix.state
        || before.fix.versions != after.fix.versions
        || before.kev.is_some() != after.kev.is_some()
}

/// Returns true if the severity increased or the vulnerability became known exploited.
fn is_worse(before: &Finding, after: &Finding) -> bool {
    after.severity > before.severity || (before.kev.is_none() && after.kev.is_some())
}

/// Adds a vulnerability once, however many packages have it. Findings arrive most severe first.
fn add_fact(facts: &mut Vec<VulnerabilityFact>, finding: &Finding) {
    let id = finding.display_id();
    if let Some(known) = facts.iter_mut().find(|fact| fact.id == *id) {
        known.has_fix |= finding.fix.state == FixState::Fixed;
    } else if facts.len() < CHANGES_NAMED_MAX {
        facts.push(VulnerabilityFact {
            id: id.clone(),
            severity: finding.severity,
            is_exploited: finding.kev.is_some(),
            has_fix: finding.fix.state == FixState::Fixed,
        });
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChangeKind {
    Added,
    Updated { is_worse: bool },
    Removed,
}

/// A change that is reported to users.
#[derive(Debug)]
pub(crate) struct FindingChange {
    kind: ChangeKind,
    /// The new finding, unless it was removed.
    pub(super) finding: Finding,
}

pub(crate) fn changes(before: &[Finding], after: &[Finding]) -> Vec<FindingChange> {
    let mut packages: BTreeMap<&str, [Vec<&Finding>; 2]> = BTreeMap::new();
    for (side, findings) in [before, after].into_iter().enumerate() {
        for finding in findings {
            packages.entry(&finding.package.0).or_default()[side].push(finding);
        }
    }

    packages.values().flat_map(|[before, after]| changes_in_package(before, after)).collect()
}

fn changes_in_package(before: &[&Finding], after: &[&Finding]) -> Vec<FindingChange> {
    let earlier: Vec<_> = before.iter().map(|finding| finding.identity()).collect();
    let later: Vec<_> = after.iter().map(|finding| finding.identity()).collect();

    let mut predecessors = vec![None; after.len()];
    let mut is_continued = vec![false; before.len()];
    for (old, new) in continuations(&earlier, &later) {
        is_continued[old] = true;
        if predecessors[new].is_none() || earlier[old].id() == later[new].id() {
            predecessors[new] = Some(before[old]);
        }
    }

    let mut changes = Vec::new();
    for (&finding, predecessor) in after.iter().zip(predecessors) {
        let kind = match predecessor {
            None => ChangeKind::Added,
            Some(old) if is_reportable(old, finding) => {
                ChangeKind::Updated { is_worse: is_worse(old, finding) }
            }
            Some(_) => continue,
        };
        changes.push(FindingChange { kind, finding: finding.clone() });
    }

    for (&finding, _) in before.iter().zip(is_continued).filter(|(_, is_continued)| !is_continued) {
        changes.push(FindingChange { kind: ChangeKind::Removed, finding: finding.clone() });
    }
    changes
}

impl Difference {
    /// Returns `None` if there are no changes.
    pub(super) fn of(mut changes: Vec<&FindingChange>) -> Option<Self> {
        changes.sort_by_key(|it| (Reverse(it.finding.severity), &it.finding.vulnerability));

        let mut difference = Self::default();
        for FindingChange { kind, finding } in &changes {
            let (list, is_news) = match kind {
                ChangeKind::Added => (&mut difference.added, true),
                ChangeKind::Updated { is_worse } => (&mut difference.updated, *is_worse),
                ChangeKind::Removed => (&mut difference.removed, false),
            };
            add(list, finding);
            if is_news {
                add_fact(&mut difference.facts, finding);
            }
        }
        (!changes.is_empty()).then_some(difference)
    }
}

/// Returns the changes in `after`, or `None` if no change is reported to users.
pub(super) fn difference(before: &[Finding], after: &[Finding]) -> Option<Difference> {
    Difference::of(changes(before, after).iter().collect())
}

/// Findings arrive most severe first, so the IDs are in that order too.
fn add(changed: &mut ChangedVulnerabilities, finding: &Finding) {
    changed.count += 1;
    if changed.ids.len() < CHANGES_NAMED_MAX && !changed.ids.contains(&finding.vulnerability) {
        changed.ids.push(finding.vulnerability.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::advisory::{Fix, Scope, SeverityRank, Ssvc};
    use kedge_artifact::finding::{MatchEvidence, MatchRule, PackageFinding, Risk};
    use kedge_artifact::package::{PackageId, PackageKind};

    fn finding(id: &str, cve: &str, severity: SeverityRank) -> Finding {
        let shared = PackageFinding {
            vulnerability: id.into(),
            aliases: Vec::new(),
            cves: vec![cve.into()],
            package_kind: PackageKind::Deb,
            package_name: "p".into(),
            package_version: "1".into(),
            purl: String::new(),
            severity,
            severities: Vec::new(),
            fix: Fix::default(),
            scope: Scope::Cpe,
            driver: String::new(),
            summary: String::new(),
            details: String::new(),
            references: Vec::new(),
            published: None,
            epss: None,
            kev: None,
            ssvc: Ssvc::default(),
            risk: Risk::default(),
            why: MatchEvidence {
                rule: MatchRule::Distro,
                searched_name: String::new(),
                compared_version: String::new(),
                scheme: String::new(),
                range: String::new(),
                record: String::new(),
                related: Vec::new(),
                assumed: String::new(),
                source_name: String::new(),
            },
        };
        Finding {
            package: PackageId("p".into()),
            path: String::new(),
            vex: None,
            shared: shared.into(),
        }
    }

    #[test]
    fn an_advisory_that_gets_its_cve_is_not_a_new_finding() {
        let after = finding("GHSA-1", "CVE-1", SeverityRank::Low);
        let mut before = after.clone();
        before.cves.clear();

        assert!(difference(&[before], &[after]).is_none());
    }

    #[test]
    fn changes_are_grouped_by_kind() {
        let low = |id: &str, cve: &str| finding(id, cve, SeverityRank::Low);
        let before = [low("CVE-1", "CVE-1"), low("CVE-2", "CVE-2"), low("A-3", "CVE-3")];
        let after = [
            finding("CVE-1", "CVE-1", SeverityRank::High),
            low("CVE-4", "CVE-4"),
            low("B-3", "CVE-3"),
        ];
        let found = difference(&before, &after).unwrap();
        let reported = |changed: &ChangedVulnerabilities| (changed.count, changed.ids.join(" "));
        assert_eq!(reported(&found.added), (1, "CVE-4".into()));
        assert_eq!(reported(&found.updated), (1, "CVE-1".into()));
        assert_eq!(reported(&found.removed), (1, "CVE-2".into()));
        let facts: Vec<&str> = found.facts.iter().map(|fact| fact.id.as_str()).collect();
        assert_eq!(facts, ["CVE-1", "CVE-4"], "what is worse, and what is new");
        assert_eq!(difference(&after, &after), None);
    }
}
