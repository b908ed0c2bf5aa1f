//! Scans that Harbor asks for.

use crate::Context;
use crate::assets::sboms;
use crate::assets::sboms::SbomFormat;
use crate::error::AppError;
use crate::findings::checks;
use crate::handler::{Handlers, Request, Response, large, parse_json};
use crate::limits::JSON_BODY_BYTES_MAX;
use crate::runtime::harbor;
use crate::runtime::harbor::report::{Made, sbom_report, vulnerability_report};
use crate::runtime::harbor::{ScanId, ScanRequest as Asked, Scanned};
use http::HeaderMap;
use http::HeaderName;
use http::header::{ACCEPT, CONTENT_TYPE};
use kedge_api::harbor::scans::{
    AcceptScanRequest, GetScanReport, GetScannerMetadata, IMAGES, METADATA, Operations, SBOM,
    SBOM_DOCUMENTS, SCAN_RESPONSE, SbomMediaTypes, ScanArtifact, ScanRegistry, ScanReportQuery,
    ScanRequest, ScanResponse, Scanner, ScannerCapability, ScannerMetadata, VULNERABILITIES,
    VULNERABILITIES_HARBOR,
};
use kedge_api::harbor::scans::{ERROR, ScannerError, ScannerErrorMessage};
use kedge_artifact::time::Timestamp;
use std::collections::BTreeMap;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(get_scanner_metadata)
        .add_http(accept_scan_request)
        .add_http(get_scan_report)
}

/// What this scanner calls itself.
/// Tells Harbor that the report is not ready, and when to poll again.
#[must_use]
pub fn later(seconds: u32) -> Response {
    Response::empty(302).with_header(HeaderName::from_static("refresh-after"), seconds)
}

/// An error in Harbor's format, which Harbor shows in the scan log.
#[must_use]
pub fn refusal(status: u16, message: String) -> Response {
    let body = ScannerError { error: ScannerErrorMessage { message } };
    let response = Response::json(&body).expect("the error contains only a string");
    response.with_status(status).with_header(CONTENT_TYPE, ERROR)
}

pub(crate) fn scanner() -> Scanner {
    Scanner {
        name: "kedge".to_owned(),
        vendor: "kedge".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

fn accepted(headers: &HeaderMap) -> String {
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    // Blanks are as one likes: `version=1.1` and `; version = 1.1` mean the same.
    accept.chars().filter(|c| !c.is_whitespace()).collect::<String>().to_ascii_lowercase()
}

async fn get_scanner_metadata(
    cx: &Context,
    request: Request,
    _: GetScannerMetadata,
) -> Result<Response, AppError> {
    let headers = &request.headers;
    let version = if accepted(headers).contains("version=1.0") { "1.0" } else { "1.1" };
    let metadata = Response::json(&metadata(harbor::data_built_at(cx)?))?;
    Ok(metadata.with_header(CONTENT_TYPE, format!("{METADATA}; version={version}")))
}

/// What this scanner can do, with data that was built at this time.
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
            // Harbor asks for every type that is listed, and keeps a report of each: all since 2.2 know this
            // one. The older is answered to whoever asks for it.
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
        Ok(read) => read,
        Err(AppError::Malformed(what)) => return Ok(refusal(400, what)),
        Err(other) => return Err(other),
    };
    let ScanRegistry { url, authorization } = registry;
    let ScanArtifact { repository, digest, tag, mime_type: _ } = artifact;
    let asked = Asked { registry_url: url, authorization, repository, digest, tag };
    let id = harbor::begin_scan(cx, caller, &asked).await?.write();
    Ok(Response::json(&ScanResponse { id })?
        .with_status(202)
        .with_header(CONTENT_TYPE, SCAN_RESPONSE))
}

/// Which report is wanted.
enum Wanted {
    Vulnerabilities(&'static str),
    Sbom(&'static str, SbomFormat),
}

fn wanted(headers: &HeaderMap, query: &ScanReportQuery) -> Result<Wanted, Box<Response>> {
    let ScanReportQuery { sbom_media_type } = query;
    let accepted = accepted(headers);
    let is = |media: &str| accepted.contains(media.split(';').next().unwrap_or(media));
    if is(SBOM) {
        let [spdx, cyclonedx] = SBOM_DOCUMENTS;
        return match sbom_media_type.as_deref() {
            Some(media) if media == spdx => Ok(Wanted::Sbom(spdx, SbomFormat::Spdx)),
            Some(media) if media == cyclonedx => Ok(Wanted::Sbom(cyclonedx, SbomFormat::CycloneDx)),
            Some(_) | None => {
                let text = format!("sbom_media_type must be {spdx} or {cyclonedx}");
                Err(Box::new(refusal(400, text)))
            }
        };
    }
    if is(VULNERABILITIES_HARBOR) {
        return Ok(Wanted::Vulnerabilities(VULNERABILITIES_HARBOR));
    }
    if accepted.is_empty() || accepted.contains("*/*") || is(VULNERABILITIES) {
        return Ok(Wanted::Vulnerabilities(VULNERABILITIES));
    }
    Err(Box::new(refusal(501, "the report type in the Accept header is not supported".to_owned())))
}

async fn get_scan_report(
    cx: &Context,
    mut request: Request,
    GetScanReport { scan_request_id: id, query }: GetScanReport,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let headers = &request.headers;
    let wanted = match wanted(headers, &query) {
        Ok(wanted) => wanted,
        Err(refused) => return Ok(*refused),
    };
    let Some(id) = ScanId::parse(&id) else {
        return Ok(refusal(404, "scan not found".to_owned()));
    };
    let images = match harbor::scanned(cx, caller, &id).await? {
        Scanned::Ready(images) => images,
        Scanned::Waiting(seconds) => return Ok(later(seconds)),
    };
    let made = Made { at: cx.system().now(), id };
    match wanted {
        Wanted::Vulnerabilities(media) => {
            let memory = checks::verdict_memory(cx);
            let mut reports = Vec::with_capacity(images.len());
            for image in &images {
                reports.push(harbor::scan_report(cx, caller, &made.id, image, &memory).await?);
            }
            let report = large(move || Ok(vulnerability_report(&made, &reports))).await?;
            Ok(Response::from(report).with_header(CONTENT_TYPE, media))
        }
        Wanted::Sbom(media, format) => {
            let [image] = images.as_slice() else {
                let text = "an image index has no SBOM; scan its images instead".to_owned();
                return Ok(refusal(400, text));
            };
            let digest = image.digest.to_string();
            let document = sboms::sbom_document(cx, caller, &digest, format).await?;
            let report = large(move || sbom_report(&made, media, &document)).await?;
            Ok(Response::from(report).with_header(CONTENT_TYPE, SBOM))
        }
    }
}
