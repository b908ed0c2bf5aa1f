//! One-time scans, which return the findings and optionally a verdict for an SBOM. A scan adds no
//! image, so its documents are garbage-collected like other unreferenced blobs.

use super::{check_size, searches};
use crate::error::AppError;
use crate::findings::checks::anchore::evaluation;
use crate::findings::checks::stale_feeds::{self, OldData, Spared};
use crate::findings::checks::status::fail_if_incomplete;
use crate::findings::checks::{self, ImageEvaluations, full_tag};
use crate::findings::vulnerabilities::anchore::{not_checked_placeholder, vulnerability};
use crate::findings::vulnerabilities::{Class, SelectedFinding, Selection, select_findings};
use crate::handler::{Handlers, Request, Serialized, check_length, large};
use crate::identity::Identity;
use crate::limits::{SBOM_UPLOAD_BYTES_MAX, SCAN_PART_BYTES_MAX};
use crate::upload::{DocumentUpload, Kind, Received, Turn, check_shape, document};
use crate::{Context, blocking};
use kedge_actors::checks::vex::EXTENDED_SUPPORT;
use kedge_actors::images::contents::Contents;
use kedge_actors::images::imported::{ImportAttachments, not_sent};
use kedge_api::anchore::scans::{
    Operations, SbomVulnerabilitiesResponse, ScanQuery, ScanResponse, StatelessScan,
    VulnerabilityScanQuery, VulnerabilityScanSbom,
};
use kedge_api::kedge::findings::convert;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::reference::Reference;
use kedge_model::image::{AnalysisState, Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_plan::Advice;
use kedge_state::image;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(stateless_scan).add_http(vulnerability_scan_sbom)
}

struct ScanResult {
    /// Identifies the SBOM in responses.
    id: Digest,
    /// Represents the SBOM as an image of the account. It is not recorded in the state.
    image: Image,
    matches: Arc<Matches>,
    /// The findings to report, in the matcher's order.
    selected: Vec<SelectedFinding>,
    not_checked: Vec<NotChecked>,
}

/// The body of a stateless scan. The parts stay raw because each has its own parser.
#[derive(Deserialize)]
struct Parts<'a> {
    #[serde(borrow)]
    sbom: Option<&'a RawValue>,
    #[serde(borrow)]
    secret_scan: Option<&'a RawValue>,
    #[serde(borrow)]
    content_search: Option<&'a RawValue>,
    #[serde(borrow)]
    retrieved_files: Option<&'a RawValue>,
}

/// Splits a request body into the SBOM and the parsed analyzer results.
fn split_body(mut bytes: Vec<u8>) -> Result<(Vec<u8>, Contents), AppError> {
    // The error for any other JSON value would quote that value.
    if bytes.trim_ascii_start().first() != Some(&b'{') {
        return Err(AppError::invalid("the body must be a JSON object with the property 'sbom'"));
    }
    let parts: Parts<'_> =
        serde_json::from_slice(&bytes).map_err(|error| AppError::invalid(error.to_string()))?;
    let sbom = parts.sbom.ok_or_else(|| AppError::invalid("'sbom' is a required property"))?;
    for part in [parts.secret_scan, parts.content_search, parts.retrieved_files].iter().flatten() {
        let part = part.get().as_bytes();
        check_size("a search result", part, SCAN_PART_BYTES_MAX, "scan attachments")?;
        check_shape(part)?;
    }
    let mut found = Contents { extras: not_sent(), ..Contents::default() };
    if let Some(part) = parts.secret_scan {
        searches::add_secrets(&mut found, part.get().as_bytes())?;
    }
    if let Some(part) = parts.content_search {
        searches::add_content_matches(&mut found, part.get().as_bytes())?;
    }
    if let Some(part) = parts.retrieved_files {
        searches::add_files(&mut found, part.get().as_bytes())?;
    }
    // The SBOM is a slice of `bytes`. Cutting it out in place avoids a second copy.
    let start = sbom.get().as_ptr().addr() - bytes.as_ptr().addr();
    let end = start + sbom.get().len();
    bytes.truncate(end);
    bytes.drain(..start);
    Ok((bytes, found))
}

/// Receives the request body. Checks `permission` before any of the body is read.
async fn receive_upload(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
    mut request: Request,
) -> Result<DocumentUpload, AppError> {
    cx.allow(caller, permission)?;
    let mut upload = document::document_upload(cx, Kind::Sbom);
    check_length(&request.headers, SBOM_UPLOAD_BYTES_MAX as usize, "SBOMs")?;
    request.receive_body(&mut upload).await?;
    Ok(upload)
}

fn report(result: &ScanResult, with_descriptions: bool) -> SbomVulnerabilitiesResponse {
    let all = &result.matches.findings;
    let advice = Advice::new(all);
    let item = |selected: &SelectedFinding| {
        vulnerability(&all[selected.index], *selected, &advice, with_descriptions)
    };
    let mut vulnerabilities: Vec<_> = result.selected.iter().map(item).collect();
    if vulnerabilities.is_empty() {
        vulnerabilities
            .extend(not_checked_placeholder(&result.not_checked, result.image.created_at));
    }
    SbomVulnerabilitiesResponse {
        sbom_id: result.id.to_string(),
        vulnerabilities,
        kedge_not_checked: Some(convert::not_checked(&result.not_checked)),
        kedge_waived: None,
    }
}

async fn stateless_scan(
    cx: &Context,
    mut request: Request,
    StatelessScan { query }: StatelessScan,
) -> Result<Serialized<ScanResponse>, AppError> {
    let ScanQuery { policy_id, tag, extended_support, kedge_allow_incomplete } = query;
    let caller = &request.take_caller()?;
    let upload = receive_upload(cx, caller, Permission::GetImageEvaluation, request).await?;
    // The budget is held until the response is serialized.
    let memory = checks::verdict_memory(cx);
    cx.allow(caller, Permission::GetImageEvaluation)?;
    let tag = full_tag(&tag)?;
    let policy_id = checks::resolve_policy_id(cx, caller, policy_id.as_deref()).await?;
    let Received { bytes, digest, turn } = upload.finish().await?;
    let (sbom, contents) = turn.run(blocking(move || split_body(bytes))).await??;
    let attachments = ImportAttachments {
        image: Some(digest),
        contents: Some(contents),
        ..ImportAttachments::default()
    };
    let result = scan(cx, caller, &turn, sbom, attachments, Some(&tag), extended_support).await?;
    drop(turn);
    let evaluator = cx.system().evaluator();
    let mut verdict =
        evaluator.evaluate(&result.image, &tag, Some(&policy_id), false, &memory).await?;
    let old_data = OldData::read(cx, &result.image, &verdict.policy, Spared::Nothing).await?;
    old_data.add_to(&mut verdict.detail);
    fail_if_incomplete(&mut verdict.detail, kedge_allow_incomplete);

    let image = Image { digest: result.id, ..result.image.clone() };
    let checked =
        ImageEvaluations { image, tag, policy_id, evaluations: vec![verdict], base: None };
    large(move || {
        let vuln_scan = report(&result, false);
        Ok(ScanResponse { vuln_scan, policy_scan: evaluation(checked, true)? })
    })
    .await
}

async fn vulnerability_scan_sbom(
    cx: &Context,
    mut request: Request,
    VulnerabilityScanSbom { query }: VulnerabilityScanSbom,
) -> Result<Serialized<SbomVulnerabilitiesResponse>, AppError> {
    let VulnerabilityScanQuery { include_vuln_description, kedge_name, extended_support } = query;
    let caller = &request.take_caller()?;
    let upload = receive_upload(cx, caller, Permission::GetImage, request).await?;
    cx.allow(caller, Permission::GetImage)?;
    let Received { bytes, turn, .. } = upload.finish().await?;
    let attachments = ImportAttachments::default();
    let name = kedge_name.as_deref();
    let result = scan(cx, caller, &turn, bytes, attachments, name, extended_support).await?;
    drop(turn);
    let with_descriptions = include_vuln_description.unwrap_or(false);

    large(move || {
        let waived = result.matches.suppressed.iter().filter(|it| it.finding.vex.is_some());
        let kedge_waived = kedge_name.map(|_| waived.map(convert::suppressed).collect());
        Ok(SbomVulnerabilitiesResponse { kedge_waived, ..report(&result, with_descriptions) })
    })
    .await
}

async fn scan(
    cx: &Context,
    caller: &Identity,
    turn: &Turn,
    sbom: Vec<u8>,
    attachments: ImportAttachments,
    tag: Option<&str>,
    extended_support: Option<bool>,
) -> Result<ScanResult, AppError> {
    let imports = cx.system().imports();
    let sbom = document::parse_sbom(cx, turn, sbom).await?;
    // Image lists and waivers name the image that the SBOM describes.
    let described = tag.map(|_| (sbom.target.manifest, sbom.target.config));
    let (manifest, config) = described.unwrap_or_default();

    let stored = imports.store(sbom, attachments).await?;
    let now = cx.now();
    let id = Digest::of(format!("scan\0{}", stored.result.sbom_content).as_bytes());
    let digest = manifest.unwrap_or(id);
    let known = cx.handle().read(|view| image::brief(view, &caller.account, &digest))?;

    let reference = tag.and_then(|tag| tag.parse::<Reference>().ok());
    let image_tag = reference.map(|name| ImageTag {
        registry: name.registry,
        repository: name.repository,
        tag: name.tag.unwrap_or_default(),
        detected_at: now,
    });
    let support = extended_support.map(|it| (EXTENDED_SUPPORT.to_owned(), it.to_string()));
    let image = Image {
        account: caller.account.clone(),
        digest,
        parent_digest: known.map_or(digest, |known| known.parent_digest),
        image_id: config.or(Some(stored.result.image_id)),
        tags: image_tag.into_iter().collect(),
        analysis: AnalysisState::Analyzed,
        created_at: now,
        last_updated: now,
        analyzed_at: Some(now),
        annotations: support.into_iter().collect(),
        dockerfile: None,
        platform: stored.platform,
        result: Some(stored.result),
        failure: None,
    };
    let sbom = cx.system().results().sbom(&image).await?;
    let matches = cx.system().matcher().findings(&image, None, Arc::clone(&sbom)).await?;
    let selection = Selection { class: Class::All, vendor_only: false, base: None };
    let selected = select_findings(&image, &matches, &Matches::default(), &selection);
    let age = cx.system().evaluator().stale_feed(&image).await?;
    let not_checked =
        [not_checked(&matches.gaps(&sbom)), stale_feeds::gaps(cx, age.as_ref())].concat();
    Ok(ScanResult { id, image, matches, selected, not_checked })
}
