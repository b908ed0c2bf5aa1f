//! One-time scans of SBOMs.

use crate::Context;
use crate::assets::imports::Scanned;
use crate::assets::imports::scans;
use crate::error::AppError;
use crate::findings::checks;
use crate::findings::checks::anchore::{evaluation, requires_feeds};
use crate::findings::vulnerabilities::anchore::{unchecked, vulnerability};
use crate::handler::{Handlers, Request, Serialized, check_length, large};
use crate::identity::Identity;
use crate::limits::SBOM_UPLOAD_BYTES_MAX;
use crate::upload::DocumentUpload;
use kedge_api::anchore::scans::{
    Operations, SbomVulnerabilitiesResponse, ScanQuery, ScanResponse, StatelessScan,
    VulnerabilityScanQuery, VulnerabilityScanSbom,
};
use kedge_api::kedge::findings::convert::not_checked;
use kedge_model::permission::Permission;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(stateless_scan).add_http(vulnerability_scan_sbom)
}

async fn receive(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
    mut request: Request,
) -> Result<DocumentUpload, AppError> {
    let mut upload = scans::receive_scan(cx, caller, permission)?;
    check_length(&request.headers, SBOM_UPLOAD_BYTES_MAX as usize, "SBOMs")?;
    request.receive_body(&mut upload).await?;
    Ok(upload)
}

fn report(scanned: &Scanned, described: bool) -> SbomVulnerabilitiesResponse {
    let all = &scanned.matches.findings;
    let items = scanned.chosen.iter();
    let mut vulnerabilities: Vec<_> =
        items.map(|chosen| vulnerability(&all[chosen.index], *chosen, described)).collect();
    if vulnerabilities.is_empty() {
        vulnerabilities.extend(unchecked(&scanned.not_checked, scanned.image.created_at));
    }
    SbomVulnerabilitiesResponse {
        sbom_id: scanned.image.digest.to_string(),
        vulnerabilities,
        kedge_not_checked: Some(not_checked(&scanned.not_checked)),
    }
}

async fn stateless_scan(
    cx: &Context,
    mut request: Request,
    StatelessScan { query }: StatelessScan,
) -> Result<Serialized<ScanResponse>, AppError> {
    let ScanQuery { policy_id, tag, extended_support } = query;
    let caller = &request.take_caller()?;
    let upload = receive(cx, caller, Permission::GetImageEvaluation, request).await?;
    // Given back when the answer is written.
    let memory = checks::verdict_memory(cx);
    let wanted = (tag.as_str(), policy_id.as_deref(), extended_support);
    let requires_feeds = requires_feeds(cx, None)?;
    let (scanned, mut checked) = scans::scan_and_judge(cx, caller, upload, wanted, &memory).await?;
    if let Some(verdict) = checked.evaluations.first_mut().filter(|_| requires_feeds) {
        verdict.detail.stop_if_feeds_are_missing();
    }
    large(move || {
        let vuln_scan = report(&scanned, false);
        Ok(ScanResponse { vuln_scan, policy_scan: evaluation(checked, true)? })
    })
    .await
}

async fn vulnerability_scan_sbom(
    cx: &Context,
    mut request: Request,
    VulnerabilityScanSbom { query }: VulnerabilityScanSbom,
) -> Result<Serialized<SbomVulnerabilitiesResponse>, AppError> {
    let VulnerabilityScanQuery { include_vuln_description, extended_support } = query;
    let caller = &request.take_caller()?;
    let upload = receive(cx, caller, Permission::GetImage, request).await?;
    let scanned = scans::scan_sbom(cx, caller, upload, extended_support).await?;
    let described = include_vuln_description.unwrap_or(false);
    large(move || Ok(report(&scanned, described))).await
}
