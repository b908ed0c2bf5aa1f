//! Converts match results to their API types, for both the server and local scans.

use crate::kedge::findings as api;
use kedge_artifact::advisory::{Epss, FixState, Kev, Severity, SeverityScheme};
use kedge_artifact::finding::{Coverage, Finding, MatchRule, Suppressed};
use kedge_artifact::finding_identity::FindingIdentity;
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::{Problem, ProblemSeverity};
use kedge_artifact::unidentified::{Unidentified, UnidentifiedKind};

impl api::Finding {
    /// Returns `None` for a kind of package that only a newer release knows.
    #[must_use]
    pub fn identity(&self) -> Option<FindingIdentity<'_>> {
        Some(FindingIdentity {
            advisory: &self.vulnerability,
            aliases: &self.aliases,
            cves: &self.cves,
            kind: *PackageKind::ALL.iter().find(|kind| kind.as_str() == self.package.kind)?,
            package: &self.package.name,
            source: self.why.source_name.as_ref().unwrap_or(&self.why.searched_name),
        })
    }
}

/// Converts a finding.
#[must_use]
pub fn finding(finding: &Finding) -> api::Finding {
    api::Finding {
        vulnerability: finding.vulnerability.clone(),
        cve: finding.other_display_id(),
        aliases: finding.aliases.clone(),
        cves: finding.cves.clone(),
        severity: finding.severity.as_str().to_owned(),
        severities: severities(&finding.severities),
        package: api::FindingPackage {
            id: finding.package.0.clone(),
            kind: finding.package_kind.as_str().to_owned(),
            name: finding.package_name.clone(),
            version: finding.package_version.clone(),
            purl: finding.purl.clone(),
            path: finding.path.clone(),
        },
        fix: api::FindingFix {
            state: fix_word(finding.fix.state).to_owned(),
            versions: finding.fix.versions.clone(),
            advisory: finding.fix.advisory.clone(),
            available: finding.fix.available,
        },
        summary: finding.summary.clone(),
        details: finding.details.clone(),
        references: finding.references.iter().map(|link| link.url.clone()).collect(),
        published: finding.published,
        epss: finding.epss.map(epss),
        kev: finding.kev.as_ref().map(kev),
        why: why(finding),
    }
}

/// Converts severity ratings.
#[must_use]
pub fn severities(ratings: &[Severity]) -> Vec<api::SeverityStatement> {
    let statements = ratings.iter().map(|severity| api::SeverityStatement {
        scheme: scheme_word(severity.scheme).to_owned(),
        value: severity.value.clone(),
        source: severity.source.clone(),
        score: severity.score,
    });
    statements.collect()
}

fn why(finding: &Finding) -> api::Why {
    api::Why {
        rule: rule_word(finding.why.rule).to_owned(),
        scope: finding.scope.label(),
        driver: finding.driver.clone(),
        searched_name: finding.why.searched_name.clone(),
        compared_version: finding.why.compared_version.clone(),
        scheme: finding.why.scheme.clone(),
        range: finding.why.range.clone(),
        record: finding.why.record.clone(),
        related: finding.why.related.clone(),
        assumed: Some(finding.why.assumed.clone()).filter(|text| !text.is_empty()),
        source_name: Some(finding.why.source_name.clone())
            .filter(|name| !name.is_empty() && *name != finding.why.searched_name),
    }
}

/// Converts an EPSS score.
#[must_use]
pub fn epss(epss: Epss) -> api::Epss {
    api::Epss { score: epss.score, percentile: epss.percentile, date: epss.date }
}

/// Converts a KEV entry.
#[must_use]
pub fn kev(kev: &Kev) -> api::Kev {
    api::Kev {
        added: kev.added,
        due: kev.due,
        ransomware: kev.ransomware,
        action: kev.action.clone(),
    }
}

/// Converts a suppressed match.
#[must_use]
pub fn suppressed(item: &Suppressed) -> api::SuppressedFinding {
    api::SuppressedFinding {
        finding: finding(&item.finding),
        rule: item.rule.clone(),
        reason: item.reason.clone(),
    }
}

/// Converts the coverage of a scope.
#[must_use]
pub fn coverage(coverage: &Coverage) -> api::Coverage {
    api::Coverage {
        scope: coverage.scope.clone(),
        package_count: coverage.package_count,
        fetched: coverage.fetched,
    }
}

/// Converts a problem.
#[must_use]
pub fn problem(problem: &Problem) -> api::Problem {
    api::Problem {
        code: problem.code.clone(),
        severity: weight_word(problem.severity).to_owned(),
        place: problem.place.clone(),
        message: problem.message.clone(),
    }
}

/// Converts a list of gaps.
#[must_use]
pub fn not_checked(gaps: &[NotChecked]) -> Vec<api::NotChecked> {
    gaps.iter().map(api::NotChecked::from).collect()
}

#[must_use]
pub fn unidentified(items: &[Unidentified<'_>]) -> api::UnidentifiedSoftware {
    let package_count = items.iter().filter(|item| item.kind == UnidentifiedKind::Package).count();
    let convert = |item: &Unidentified<'_>| api::UnidentifiedItem {
        kind: item.kind.as_str().to_owned(),
        name: item.name.to_owned(),
        path: item.path.to_owned(),
    };

    api::UnidentifiedSoftware {
        executable_count: (items.len() - package_count) as u64,
        package_count: package_count as u64,
        items: items.iter().map(convert).collect(),
    }
}

/// Returns the name of a fix state in the API.
#[must_use]
pub const fn fix_word(state: FixState) -> &'static str {
    match state {
        FixState::Fixed => "fixed",
        FixState::NotFixed => "not_fixed",
        FixState::WontFix => "wont_fix",
        FixState::Deferred => "deferred",
        FixState::Unknown => "unknown",
    }
}

/// Returns the name of a problem severity in the API.
#[must_use]
pub const fn weight_word(severity: ProblemSeverity) -> &'static str {
    match severity {
        ProblemSeverity::Info => "info",
        ProblemSeverity::Degraded => "degraded",
        ProblemSeverity::Error => "error",
    }
}

const fn scheme_word(scheme: SeverityScheme) -> &'static str {
    match scheme {
        SeverityScheme::Word => "word",
        SeverityScheme::Cvss2 => "cvss2",
        SeverityScheme::Cvss30 => "cvss30",
        SeverityScheme::Cvss31 => "cvss31",
        SeverityScheme::Cvss40 => "cvss40",
    }
}

const fn rule_word(rule: MatchRule) -> &'static str {
    match rule {
        MatchRule::Distro => "distro",
        MatchRule::DistroSource => "distro_source",
        MatchRule::Cpe => "cpe",
        MatchRule::Ecosystem => "ecosystem",
    }
}
