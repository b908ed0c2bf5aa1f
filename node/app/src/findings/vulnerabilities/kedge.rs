//! Finding handlers of the kedge API, which include match reasons, suppressed findings and gaps.

use crate::Context;
use crate::assets::content::Inventory;
use crate::error::AppError;
use crate::findings::search::anchore::parse_severity;
use crate::findings::signatures::{failed_lookup, untrusted_vex};
use crate::findings::vulnerabilities;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::runtime::inventory::running;
use kedge_api::kedge::findings as api;
use kedge_api::kedge::findings::{ExplainVulnerability, GetImageFindings, Operations, convert};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::finding::{Finding, Matches, Reason, ReasonKind};
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::vex::ATTACHED_VEX_NOT_APPLIED;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_findings).add(explain_vulnerability)
}

struct Filter {
    vulnerability: Option<String>,
    package: Option<String>,
    severity: Option<SeverityRank>,
}

impl Filter {
    fn parse(query: api::FindingsQuery) -> Result<Self, AppError> {
        let api::FindingsQuery { vulnerability, package, severity } = query;
        Ok(Self { vulnerability, package, severity: parse_severity(severity.as_deref())? })
    }

    fn matches(&self, finding: &Finding) -> bool {
        self.vulnerability.as_ref().is_none_or(|id| finding.is_about(id))
            && self.package.as_ref().is_none_or(|name| *name == finding.package_name)
            && self.severity.is_none_or(|minimum| finding.severity >= minimum)
    }
}

async fn get_image_findings(
    cx: &Context,
    caller: &Identity,
    GetImageFindings { image_digest: digest, query }: GetImageFindings,
) -> Result<Serialized<api::ImageFindings>, AppError> {
    let criteria = Filter::parse(query)?;
    let (inventory, matches) = vulnerabilities::findings(cx, caller, &digest).await?;
    let containers = running::running_counts(cx, caller).await?;
    let running = containers.get(&inventory.image.digest).copied().unwrap_or_default();
    let failure = failed_lookup(cx, &inventory.image)?;
    large(move || {
        let mut findings = image_findings(&inventory, &matches, &criteria);
        findings.problems.extend(failure.as_ref().map(convert::problem));
        Ok(api::ImageFindings { running, ..findings })
    })
    .await
}

/// Returns the serialized name of a reason, which is the name that all other output uses.
fn reason_code(kind: ReasonKind) -> String {
    match serde_json::to_value(kind) {
        Ok(serde_json::Value::String(word)) => word,
        Ok(_) | Err(_) => String::new(),
    }
}

async fn explain_vulnerability(
    cx: &Context,
    caller: &Identity,
    ExplainVulnerability { image_digest: digest, vulnerability: id }: ExplainVulnerability,
) -> Result<Serialized<api::Explanation>, AppError> {
    let (inventory, matches) = vulnerabilities::findings(cx, caller, &digest).await?;
    let sbom = cx.system().results().sbom(&inventory.image).await?;
    let (absences, kernel_header_matches) =
        cx.system().matcher().explain_absence(&inventory.image, sbom, id.clone()).await?;
    let absence = |reason: Reason| api::Absence {
        reason: reason_code(reason.kind),
        text: reason.text,
        package: reason.package_name,
        record: reason.record,
    };
    // Reported matches are already in `findings`.
    let absences = absences.into_iter().filter(|reason| reason.kind != ReasonKind::Reported);
    let absences: Vec<api::Absence> = absences.map(absence).collect();
    let failure = failed_lookup(cx, &inventory.image)?;
    let untrusted = untrusted_vex(cx, &inventory.image).await;
    let explain = move || {
        let suppressed = matches.suppressed.iter().filter(|found| found.finding.is_about(&id));
        let findings = matches.findings.iter().filter(|finding| finding.is_about(&id));
        let unused = matches.problems.iter().filter(|it| match it.code.as_str() {
            ATTACHED_VEX_NOT_APPLIED => findings.clone().any(|finding| finding.is_about(&it.place)),
            code => code == "attached_vex_unreadable",
        });
        Ok(api::Explanation {
            remarks: unused.chain(&failure).map(|it| it.message.clone()).chain(untrusted).collect(),
            image_digest: inventory.image.digest,
            generation: matches.generation.clone(),
            findings: findings.map(convert::finding).collect(),
            suppressed: suppressed.chain(&kernel_header_matches).map(convert::suppressed).collect(),
            absences,
            vulnerability: id,
        })
    };
    large(explain).await
}

fn image_findings(
    inventory: &Inventory,
    matches: &Matches,
    criteria: &Filter,
) -> api::ImageFindings {
    let findings =
        matches.findings.iter().filter(|finding| criteria.matches(finding)).map(convert::finding);
    let suppressed = matches.suppressed.iter().filter(|found| criteria.matches(&found.finding));
    let problems = || matches.problems.iter().chain(&inventory.sbom.problems);
    api::ImageFindings {
        image_digest: inventory.image.digest,
        generation: matches.generation.clone(),
        engine: matches.engine.clone(),
        running: 0,
        findings: findings.collect(),
        suppressed: suppressed.map(convert::suppressed).collect(),
        coverage: matches.coverage.iter().map(convert::coverage).collect(),
        problems: problems().map(convert::problem).collect(),
        not_checked: convert::not_checked(&not_checked(&matches.gaps(&inventory.sbom))),
    }
}
