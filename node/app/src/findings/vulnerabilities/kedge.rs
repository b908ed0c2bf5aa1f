//! Finding handlers of the kedge API, which include match reasons, suppressed findings and gaps.

use crate::Context;
use crate::assets::content::{Inventory, inventory};
use crate::assets::sources::load_source_sbom;
use crate::error::AppError;
use crate::findings::search::anchore::parse_severity;
use crate::findings::signatures::{failed_lookup, untrusted_vex};
use crate::findings::vulnerabilities;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::runtime::inventory::running;
use kedge_actors::checks::names::Name;
use kedge_api::kedge::findings as api;
use kedge_api::kedge::findings::{
    ExplainSourceVulnerability, ExplainVulnerability, GetImageFindings, GetSourceFindings,
    Operations, convert,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Matches, Reason, ReasonKind};
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::unidentified::unidentified;
use kedge_artifact::vex::ATTACHED_VEX_NOT_APPLIED;
use kedge_model::asset::StoredAsset;
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_image_findings)
        .add(explain_vulnerability)
        .add(get_source_findings)
        .add(explain_source_vulnerability)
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
        let mut findings =
            to_findings(inventory.image.digest, &inventory.sbom, &matches, &criteria);
        findings.problems.extend(failure.as_ref().map(convert::problem));
        Ok(api::ImageFindings { running, ..findings })
    })
    .await
}

async fn get_source_findings(
    cx: &Context,
    caller: &Identity,
    GetSourceFindings { source_id, query }: GetSourceFindings,
) -> Result<Serialized<api::ImageFindings>, AppError> {
    let criteria = Filter::parse(query)?;
    let (source, sbom) = load_source_sbom(cx, caller, &source_id).await?;
    let matches = cx.system().matcher().findings(&source, None, Arc::clone(&sbom)).await?;
    large(move || Ok(to_findings(source.digest(), &sbom, &matches, &criteria))).await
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
    ExplainVulnerability { image_digest: digest, vulnerability: id, query }: ExplainVulnerability,
) -> Result<Serialized<api::Explanation>, AppError> {
    let Inventory { image, sbom } = inventory(cx, caller, &digest).await?;

    let failure = failed_lookup(cx, &image)?.map(|problem| problem.message);
    let remarks = failure.into_iter().chain(untrusted_vex(cx, &image).await).collect();
    let api::ExplainQuery { repository } = query;
    let name = vulnerabilities::parse_repository(repository.as_deref())?;
    explain(cx, &image, name.as_ref(), sbom, id, remarks).await
}

async fn explain_source_vulnerability(
    cx: &Context,
    caller: &Identity,
    ExplainSourceVulnerability { source_id, vulnerability }: ExplainSourceVulnerability,
) -> Result<Serialized<api::Explanation>, AppError> {
    let (source, sbom) = load_source_sbom(cx, caller, &source_id).await?;
    explain(cx, &source, None, sbom, vulnerability, Vec::new()).await
}

async fn explain(
    cx: &Context,
    asset: &dyn StoredAsset,
    name: Option<&Name>,
    sbom: Arc<Sbom>,
    id: String,
    remarks: Vec<String>,
) -> Result<Serialized<api::Explanation>, AppError> {
    let matcher = cx.system().matcher();
    let matches = matcher.findings(asset, name, Arc::clone(&sbom)).await?;
    let (absences, kernel_header_matches) =
        matcher.explain_absence(asset, name, sbom, id.clone()).await?;

    let absence = |reason: Reason| api::Absence {
        reason: reason_code(reason.kind),
        text: reason.text,
        package: reason.package_name,
        record: reason.record,
    };
    // Reported matches are already in `findings`.
    let absences = absences.into_iter().filter(|reason| reason.kind != ReasonKind::Reported);
    let absences: Vec<api::Absence> = absences.map(absence).collect();

    let digest = asset.digest();
    let explain = move || {
        let suppressed = matches.suppressed.iter().filter(|found| found.finding.is_about(&id));
        let findings = matches.findings.iter().filter(|finding| finding.is_about(&id));
        let unused = matches.problems.iter().filter(|it| match it.code.as_str() {
            ATTACHED_VEX_NOT_APPLIED => findings.clone().any(|finding| finding.is_about(&it.place)),
            code => code == "attached_vex_unreadable",
        });
        Ok(api::Explanation {
            remarks: unused.map(|it| it.message.clone()).chain(remarks).collect(),
            image_digest: digest,
            generation: matches.generation.clone(),
            findings: findings.map(convert::finding).collect(),
            suppressed: suppressed.chain(&kernel_header_matches).map(convert::suppressed).collect(),
            absences,
            vulnerability: id,
        })
    };
    large(explain).await
}

fn to_findings(
    digest: Digest,
    sbom: &Sbom,
    matches: &Matches,
    criteria: &Filter,
) -> api::ImageFindings {
    let findings =
        matches.findings.iter().filter(|finding| criteria.matches(finding)).map(convert::finding);
    let suppressed = matches.suppressed.iter().filter(|found| criteria.matches(&found.finding));
    let problems = || matches.problems.iter().chain(&sbom.problems);
    api::ImageFindings {
        image_digest: digest,
        generation: matches.generation.clone(),
        engine: matches.engine.clone(),
        running: 0,
        findings: findings.collect(),
        suppressed: suppressed.map(convert::suppressed).collect(),
        coverage: matches.coverage.iter().map(convert::coverage).collect(),
        problems: problems().map(convert::problem).collect(),
        not_checked: convert::not_checked(&not_checked(&matches.gaps(sbom))),
        unidentified: convert::unidentified(&unidentified(problems())),
    }
}
