//! The handlers of Harbor's scanner adapter API.

use crate::Context;
use crate::access::authentication;
use crate::assets::sboms;
use crate::assets::sboms::SbomFormat;
use crate::error::AppError;
use crate::findings::checks;
use crate::handler::{Handlers, Request, Response, large, parse_json};
use crate::identity::Identity;
use crate::limits::{JSON_BODY_BYTES_MAX, SCAN_POLL_INTERVAL_S, SCAN_WAIT};
use crate::runtime::harbor::report::{sbom_report, vulnerability_report};
use crate::runtime::harbor::{self, ScanId, target};
use http::HeaderMap;
use http::HeaderName;
use http::header::{ACCEPT, CONTENT_TYPE};
use kedge_api::harbor::scans::{
    AcceptScanRequest, GetScanReport, GetScannerMetadata, IMAGES, METADATA, Operations, SBOM,
    SBOM_DOCUMENTS, SCAN_RESPONSE, SbomMediaTypes, ScanRegistry, ScanReportQuery, ScanRequest,
    ScanResponse, Scanner, ScannerCapability, ScannerMetadata, VULNERABILITIES,
    VULNERABILITIES_HARBOR,
};
use kedge_api::harbor::scans::{ERROR, ScannerError, ScannerErrorMessage};
use kedge_artifact::time::Timestamp;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::scan::{Change, Scan};
use kedge_state::key;
use kedge_state::{feed, scan};
use std::collections::BTreeMap;
use tokio::time::Instant;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(get_scanner_metadata)
        .add_http(accept_scan_request)
        .add_http(get_scan_report)
}

/// Returns the response for a report that is not ready. Harbor polls again after `seconds`.
#[must_use]
pub fn retry_later_response(seconds: u32) -> Response {
    Response::empty(302).with_header(HeaderName::from_static("refresh-after"), seconds)
}

/// Returns an error in Harbor's format, which Harbor shows in the scan log.
#[must_use]
pub fn harbor_error_response(status: u16, message: String) -> Response {
    let body = ScannerError { error: ScannerErrorMessage { message } };
    let response = Response::json(&body).expect("the error contains only a string");
    response.with_status(status).with_header(CONTENT_TYPE, ERROR)
}

pub(super) fn scanner() -> Scanner {
    Scanner {
        name: "kedge".to_owned(),
        vendor: "kedge".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

fn normalized_accept(headers: &HeaderMap) -> String {
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    // Whitespace is not significant: `;version=1.1` and `; version = 1.1` are equivalent.
    accept.chars().filter(|c| !c.is_whitespace()).collect::<String>().to_ascii_lowercase()
}

async fn get_scanner_metadata(
    cx: &Context,
    request: Request,
    _: GetScannerMetadata,
) -> Result<Response, AppError> {
    let headers = &request.headers;
    let version = if normalized_accept(headers).contains("version=1.0") { "1.0" } else { "1.1" };
    let built_at = cx.handle().read(feed::state)?.active.map(|active| active.built_at);
    let metadata = Response::json(&metadata(built_at))?;
    Ok(metadata.with_header(CONTENT_TYPE, format!("{METADATA}; version={version}")))
}

/// Returns the scanner's capabilities. `built_at` is the build time of the vulnerability data.
pub fn metadata(built_at: Option<Timestamp>) -> ScannerMetadata {
    let list = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let capability = |kind: &str, produces: &[&str]| ScannerCapability {
        kind: kind.to_owned(),
        consumes_mime_types: list(&IMAGES),
        produces_mime_types: list(produces),
        additional_attributes: None,
    };
    let sbom_media_types = list(&SBOM_DOCUMENTS);
    let documents = Some(SbomMediaTypes { sbom_media_types });
    let mut properties = BTreeMap::from([(
        "harbor.scanner-adapter/scanner-type".to_owned(),
        "os-package-vulnerability".to_owned(),
    )]);
    if let Some(built_at) = built_at {
        let name = "harbor.scanner-adapter/vulnerability-database-updated-at";
        properties.insert(name.to_owned(), built_at.to_string());
    }
    ScannerMetadata {
        scanner: scanner(),
        capabilities: vec![
            // Harbor requests and stores a report for every listed type, so list only the type that
            // all versions since 2.2 support. The older type is still served on request.
            capability("vulnerability", &[VULNERABILITIES]),
            ScannerCapability { additional_attributes: documents, ..capability("sbom", &[SBOM]) },
        ],
        properties,
    }
}

async fn accept_scan_request(
    cx: &Context,
    mut request: Request,
    _: AcceptScanRequest,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let bytes = request.read_body(JSON_BODY_BYTES_MAX, "JSON requests").await?;
    let ScanRequest { registry, artifact } = match parse_json(&bytes) {
        Ok(body) => body,
        Err(AppError::Malformed(message)) => return Ok(harbor_error_response(400, message)),
        Err(other) => return Err(other),
    };
    let ScanRegistry { url, authorization } = registry;
    // The deadline includes any wait for a leader.
    let deadline = Instant::now() + SCAN_WAIT;
    cx.allow(caller, Permission::CreateImage)?;
    // The request supplies a registry's address and credentials.
    cx.allow(caller, Permission::CreateRegistry)?;
    let requested = target::parse_scan(&cx.options().harbor, &url, &artifact)?;
    if !is_set_up_by_operator(cx, caller)? {
        crate::assets::registries::check_host(cx, caller, &requested.host)?;
    }
    let id = ScanId::from_scan(&requested);
    // An analyzed image is not pulled again. An index always needs a registry lookup.
    let stored = harbor::single_image(cx, &caller.account, &requested.digest)?;
    if let Some(image) = stored.filter(|image| image.result.is_some()) {
        harbor::ensure_tag(cx, caller, &id, &image).await?;
    } else {
        let mut scan = Scan { account: caller.account.clone(), ..requested };
        let credentials = target::parse_credentials(&authorization)?;
        scan.sealed_login = cx.system().registries().seal_login(&scan, &credentials)?;
        cx.propose(caller.caller(), Change::Begin(scan.clone()).into()).await?;
        cx.runtime.scan_lookups.remove(&scan);
        cx.runtime.scan_lookups.members.remove(&(cx.account_key(&scan.account)?, scan.digest));
        harbor::advance_scan(cx, caller, &scan, deadline).await?;
    }
    Ok(Response::json(&ScanResponse { id: id.write() })?
        .with_status(202)
        .with_header(CONTENT_TYPE, SCAN_RESPONSE))
}

/// Returns true for the configured guest, and for a key that an administrator created. Their Harbor may
/// be on the node's own machine.
fn is_set_up_by_operator(cx: &Context, caller: &Identity) -> Result<bool, AppError> {
    let Some(hash) = &caller.key_hash else { return Ok(caller.user == cx.options().harbor.guest) };

    let creator = cx.handle().read(|view| match key::by_hash(view, hash)? {
        Some(found) => key::creator(view, &found),
        None => Ok(None),
    })?;
    let login = creator.map(|name| authentication::login(cx, &name)).transpose()?.flatten();
    Ok(login.is_some_and(|login| login.is_administrator))
}

/// The requested kind of report, with its media type.
enum ReportKind {
    Vulnerabilities(&'static str),
    Sbom(&'static str, SbomFormat),
}

fn negotiate_report(
    headers: &HeaderMap,
    query: &ScanReportQuery,
) -> Result<ReportKind, Box<Response>> {
    let ScanReportQuery { sbom_media_type } = query;
    let accepted = normalized_accept(headers);
    let accepts = |media: &str| accepted.contains(media.split(';').next().unwrap_or(media));
    if accepts(SBOM) {
        let [spdx, cyclonedx] = SBOM_DOCUMENTS;
        return match sbom_media_type.as_deref() {
            Some(media) if media == spdx => Ok(ReportKind::Sbom(spdx, SbomFormat::Spdx)),
            Some(media) if media == cyclonedx => {
                Ok(ReportKind::Sbom(cyclonedx, SbomFormat::CycloneDx))
            }
            Some(_) | None => {
                let text = format!("sbom_media_type must be {spdx} or {cyclonedx}");
                Err(Box::new(harbor_error_response(400, text)))
            }
        };
    }
    if accepts(VULNERABILITIES_HARBOR) {
        return Ok(ReportKind::Vulnerabilities(VULNERABILITIES_HARBOR));
    }
    if accepted.is_empty() || accepted.contains("*/*") || accepts(VULNERABILITIES) {
        return Ok(ReportKind::Vulnerabilities(VULNERABILITIES));
    }
    Err(Box::new(harbor_error_response(
        501,
        "the report type in the Accept header is not supported".to_owned(),
    )))
}

async fn get_scan_report(
    cx: &Context,
    mut request: Request,
    GetScanReport { scan_request_id: id, query }: GetScanReport,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let kind = match negotiate_report(&request.headers, &query) {
        Ok(kind) => kind,
        Err(response) => return Ok(*response),
    };
    let Some(id) = ScanId::parse(&id) else {
        return Ok(harbor_error_response(404, "scan not found".to_owned()));
    };
    cx.allow(caller, Permission::GetImage)?;
    let account = &caller.account;
    harbor::await_analysis(cx, account, &id.digest).await?;
    let pending = cx.handle().read(|view| scan::get(view, account, &id.digest))?;
    let Some(images) = harbor::scanned_images(cx, account, &id.digest)? else {
        // Another node accepted the scan, or the lookup did not finish within the request.
        let scan =
            pending.ok_or_else(|| AppError::not_found("scan_not_found", "scan not found"))?;
        harbor::advance_scan(cx, caller, &scan, Instant::now() + SCAN_WAIT).await?;
        return Ok(retry_later_response(*SCAN_POLL_INTERVAL_S.start()));
    };
    if let Some(message) = images.iter().find_map(harbor::failure_message) {
        return Err(AppError::refused(500, "analysis_failed", message));
    }
    if images.iter().any(|image| image.result.is_none()) {
        return Ok(retry_later_response(harbor::poll_interval_s(cx, &images)));
    }
    report_response(cx, caller, id, &images, kind).await
}

async fn report_response(
    cx: &Context,
    caller: &Identity,
    id: ScanId,
    images: &[Image],
    kind: ReportKind,
) -> Result<Response, AppError> {
    let now = cx.system().now();
    match kind {
        ReportKind::Vulnerabilities(media) => {
            let memory = checks::verdict_memory(cx);
            let mut reports = Vec::with_capacity(images.len());
            for image in images {
                for name in harbor::report_names(cx, &id, image)? {
                    reports
                        .push(harbor::build_image_report(cx, caller, name, image, &memory).await?);
                }
            }
            let report = large(move || Ok(vulnerability_report(&id, now, &reports))).await?;
            Ok(Response::from(report).with_header(CONTENT_TYPE, media))
        }
        ReportKind::Sbom(media, format) => {
            let [image] = images else {
                let text = "an image index has no SBOM; scan its images instead".to_owned();
                return Ok(harbor_error_response(400, text));
            };
            let digest = image.digest.to_string();
            let document = sboms::sbom_document(cx, caller, &digest, format).await?;
            let report = large(move || sbom_report(&id, now, media, &document)).await?;
            Ok(Response::from(report).with_header(CONTENT_TYPE, SBOM))
        }
    }
}
