//! One-time scans of SBOMs.

use crate::anchore::checks::{evaluation, requires_feeds};
use crate::anchore::vulnerabilities::{unchecked, vulnerability};
use crate::frame::answer::{Serialized, large};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{check_length, receive_body, take_caller};
use crate::limits::SBOM_BODY_BYTES_MAX;
use axum::extract::Request;
use kedge_api::anchore::scans::{
    Operations, SbomVulnerabilitiesResponse, ScanQuery, ScanResponse, StatelessScan,
    VulnerabilityScanQuery, VulnerabilityScanSbom,
};
use kedge_api::kedge::findings::convert::not_checked;
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::imports::Scanned;
use kedge_app::upload::DocumentUpload;
use kedge_model::permission::Permission;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(stateless_scan).add_http(vulnerability_scan_sbom)
}

async fn receive(
    app: &App,
    caller: &Identity,
    permission: Permission,
    request: Request,
) -> Result<DocumentUpload, Failure> {
    let mut upload = app.receive_scan(caller, permission)?;
    check_length(request.headers(), SBOM_BODY_BYTES_MAX, "SBOMs")?;
    receive_body(request, &mut upload).await?;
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
    app: &App,
    mut request: Request,
    StatelessScan { query }: StatelessScan,
) -> Result<Serialized<ScanResponse>, Failure> {
    let ScanQuery { policy_id, tag, extended_support } = query;
    let caller = &take_caller(&mut request)?;
    let upload = receive(app, caller, Permission::GetImageEvaluation, request).await?;
    // Given back when the answer is written.
    let memory = app.verdict_memory();
    let wanted = (tag.as_str(), policy_id.as_deref(), extended_support);
    let requires_feeds = requires_feeds(app, None)?;
    let (scanned, mut checked) = app.scan_and_judge(caller, upload, wanted, &memory).await?;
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
    app: &App,
    mut request: Request,
    VulnerabilityScanSbom { query }: VulnerabilityScanSbom,
) -> Result<Serialized<SbomVulnerabilitiesResponse>, Failure> {
    let VulnerabilityScanQuery { include_vuln_description, extended_support } = query;
    let caller = &take_caller(&mut request)?;
    let upload = receive(app, caller, Permission::GetImage, request).await?;
    let scanned = app.scan_sbom(caller, upload, extended_support).await?;
    let described = include_vuln_description.unwrap_or(false);
    large(move || Ok(report(&scanned, described))).await
}
