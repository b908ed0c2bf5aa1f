//! Findings in our own shape: with the reason of every match, with what was suppressed, and with
//! what could not be checked.

use crate::frame::answer::{Serialized, large};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::{Failure, unknown};
use kedge_api::kedge::findings as api;
use kedge_api::kedge::findings::{ExplainVulnerability, GetImageFindings, Operations};
use kedge_app::App;
use kedge_app::content::Inventory;
use kedge_app::identity::Identity;
use kedge_artifact::advisory::{Epss, FixState, Kev, SeverityRank, SeverityScheme};
use kedge_artifact::finding::{Finding, MatchRule, Matches, Reason, ReasonKind, Suppressed};
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::problem::{Problem, ProblemSeverity};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_findings).add(explain_vulnerability)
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

pub(crate) const fn fix_word(state: FixState) -> &'static str {
    match state {
        FixState::Fixed => "fixed",
        FixState::NotFixed => "not_fixed",
        FixState::WontFix => "wont_fix",
        FixState::Deferred => "deferred",
        FixState::Unknown => "unknown",
    }
}

const fn rule_word(rule: MatchRule) -> &'static str {
    match rule {
        MatchRule::Distro => "distro",
        MatchRule::DistroSource => "distro_source",
        MatchRule::Ecosystem => "ecosystem",
        MatchRule::Cpe => "cpe",
    }
}

pub(crate) fn problem(problem: &Problem) -> api::Problem {
    let severity = match problem.severity {
        ProblemSeverity::Info => "info",
        ProblemSeverity::Degraded => "degraded",
        ProblemSeverity::Error => "error",
    };
    api::Problem {
        code: problem.code.clone(),
        severity: severity.to_owned(),
        place: problem.place.clone(),
        message: problem.message.clone(),
    }
}

pub(crate) fn not_checked(gaps: &[NotChecked]) -> Vec<api::NotChecked> {
    let row = |gap: &NotChecked| api::NotChecked {
        code: gap.code.clone(),
        message: gap.message.clone(),
        count: gap.count as u64,
        places: gap.places.clone(),
    };
    gaps.iter().map(row).collect()
}

fn severities(finding: &Finding) -> Vec<api::SeverityStatement> {
    let statements = finding.severities.iter().map(|severity| api::SeverityStatement {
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
    }
}

pub(crate) fn epss(epss: Epss) -> api::Epss {
    api::Epss { score: epss.score, percentile: epss.percentile, date: epss.date.to_string() }
}

pub(crate) fn kev(kev: &Kev) -> api::Kev {
    api::Kev {
        added: kev.added.to_string(),
        due: kev.due.map(|at| at.to_string()),
        ransomware: kev.ransomware,
        action: kev.action.clone(),
    }
}

fn row(finding: &Finding) -> api::Finding {
    api::Finding {
        vulnerability: finding.vulnerability.clone(),
        aliases: finding.aliases.clone(),
        cves: finding.cves.clone(),
        severity: finding.severity.as_str().to_owned(),
        severities: severities(finding),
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
            available: finding.fix.available.map(|at| at.to_string()),
        },
        summary: finding.summary.clone(),
        details: finding.details.clone(),
        references: finding.references.iter().map(|link| link.url.clone()).collect(),
        published: finding.published.map(|at| at.to_string()),
        epss: finding.epss.map(epss),
        kev: finding.kev.as_ref().map(kev),
        why: why(finding),
    }
}

/// A query, read.
struct Filter {
    vulnerability: Option<String>,
    package: Option<String>,
    severity: Option<SeverityRank>,
}

impl Filter {
    fn read(query: api::FindingsQuery) -> Result<Self, Failure> {
        let api::FindingsQuery { vulnerability, package, severity } = query;
        let severity = severity.as_deref().map(|word| {
            let words: Vec<&str> = SeverityRank::ALL.iter().map(|rank| rank.as_str()).collect();
            SeverityRank::parse(word).ok_or_else(|| unknown("severity", &words))
        });
        Ok(Self { vulnerability, package, severity: severity.transpose()? })
    }

    fn keeps(&self, finding: &Finding) -> bool {
        self.vulnerability.as_ref().is_none_or(|id| finding.is_about(id))
            && self.package.as_ref().is_none_or(|name| *name == finding.package_name)
            && self.severity.is_none_or(|least| finding.severity >= least)
    }
}

async fn get_image_findings(
    app: &App,
    caller: &Identity,
    GetImageFindings { image_digest: digest, query }: GetImageFindings,
) -> Result<Serialized<api::ImageFindings>, Failure> {
    let wanted = Filter::read(query)?;
    let (inventory, matches) = app.findings(caller, &digest).await?;
    let containers = app.running_counts(caller).await?;
    let running = containers.get(&inventory.image.digest).copied().unwrap_or_default();
    large(move || {
        Ok(api::ImageFindings { running, ..image_findings(&inventory, &matches, &wanted) })
    })
    .await
}

fn suppressed_finding(found: &Suppressed) -> api::SuppressedFinding {
    api::SuppressedFinding {
        finding: row(&found.finding),
        rule: found.rule.clone(),
        reason: found.reason.clone(),
    }
}

/// A reason's word, as it is written everywhere else.
fn code(kind: ReasonKind) -> String {
    match serde_json::to_value(kind) {
        Ok(serde_json::Value::String(word)) => word,
        Ok(_) | Err(_) => String::new(),
    }
}

async fn explain_vulnerability(
    app: &App,
    caller: &Identity,
    ExplainVulnerability { image_digest: digest, vulnerability: id }: ExplainVulnerability,
) -> Result<Serialized<api::Explanation>, Failure> {
    let (inventory, matches) = app.findings(caller, &digest).await?;
    let (absences, in_headers) = app.explain_absence(&inventory.image, &id).await?;
    let absence = |reason: Reason| api::Absence {
        reason: code(reason.kind),
        text: reason.text,
        package: reason.package_name,
        record: reason.record,
    };
    // What is reported is in the list of findings already.
    let absences = absences.into_iter().filter(|reason| reason.kind != ReasonKind::Reported);
    let absences: Vec<api::Absence> = absences.map(absence).collect();
    let explain = move || {
        let suppressed = matches.suppressed.iter().filter(|found| found.finding.is_about(&id));
        let findings = matches.findings.iter().filter(|finding| finding.is_about(&id));
        Ok(api::Explanation {
            image_digest: inventory.image.digest.to_string(),
            generation: matches.generation.clone(),
            findings: findings.map(row).collect(),
            suppressed: suppressed.chain(&in_headers).map(suppressed_finding).collect(),
            absences,
            vulnerability: id,
        })
    };
    large(explain).await
}

fn image_findings(inventory: &Inventory, matches: &Matches, wanted: &Filter) -> api::ImageFindings {
    let findings = matches.findings.iter().filter(|finding| wanted.keeps(finding)).map(row);
    let suppressed = matches.suppressed.iter().filter(|found| wanted.keeps(&found.finding));
    let coverage = matches.coverage.iter().map(|coverage| api::Coverage {
        scope: coverage.scope.clone(),
        package_count: coverage.package_count,
        fetched: coverage.fetched.map(|at| at.to_string()),
    });
    let problems = || matches.problems.iter().chain(&inventory.sbom.problems);
    api::ImageFindings {
        image_digest: inventory.image.digest.to_string(),
        generation: matches.generation.clone(),
        engine: matches.engine.clone(),
        running: 0,
        findings: findings.collect(),
        suppressed: suppressed.map(suppressed_finding).collect(),
        coverage: coverage.collect(),
        problems: problems().map(problem).collect(),
        not_checked: not_checked(&kedge_artifact::not_checked::not_checked(
            &matches.gaps(&inventory.sbom),
        )),
    }
}
