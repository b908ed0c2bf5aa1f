//! Scans that Harbor asks for.

use crate::frame::answer::large;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{parse_json, read_body, take_caller};
use crate::harbor::report::{Made, sbom_report, vulnerability_report};
use crate::harbor::{later, refusal};
use crate::limits::JSON_BODY_BYTES_MAX;
use axum::extract::Request;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kedge_api::harbor::scans::{
    AcceptScanRequest, GetScanReport, GetScannerMetadata, IMAGES, METADATA, Operations, SBOM,
    SBOM_DOCUMENTS, SCAN_RESPONSE, SbomMediaTypes, ScanArtifact, ScanRegistry, ScanReportQuery,
    ScanRequest, ScanResponse, Scanner, ScannerCapability, ScannerMetadata, VULNERABILITIES,
    VULNERABILITIES_HARBOR,
};
use kedge_app::App;
use kedge_app::harbor::{ScanId, ScanRequest as Asked, Scanned};
use kedge_app::sboms::SbomFormat;
use kedge_artifact::time::Timestamp;
use std::collections::BTreeMap;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(get_scanner_metadata)
        .add_http(accept_scan_request)
        .add_http(get_scan_report)
}

/// What this scanner calls itself.
pub(super) fn scanner() -> Scanner {
    Scanner {
        name: "kedge".to_owned(),
        vendor: "kedge".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

fn typed(code: StatusCode, media: &str, body: impl IntoResponse) -> Result<Response, Failure> {
    let mut response = (code, body).into_response();
    let media = HeaderValue::from_str(media).map_err(|_| Failure::Panicked)?;
    response.headers_mut().insert(CONTENT_TYPE, media);
    Ok(response)
}

fn accepted(headers: &HeaderMap) -> String {
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    // Blanks are as one likes: `version=1.1` and `; version = 1.1` mean the same.
    accept.chars().filter(|c| !c.is_whitespace()).collect::<String>().to_ascii_lowercase()
}

async fn get_scanner_metadata(
    app: &App,
    request: Request,
    _: GetScannerMetadata,
) -> Result<Response, Failure> {
    let headers = request.headers();
    let version = if accepted(headers).contains("version=1.0") { "1.0" } else { "1.1" };
    let metadata = axum::Json(metadata(app.data_built_at()?));
    typed(StatusCode::OK, &format!("{METADATA}; version={version}"), metadata)
}

/// What this scanner can do, with data that was built at this time.
pub(super) fn metadata(built_at: Option<Timestamp>) -> ScannerMetadata {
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
    app: &App,
    mut request: Request,
    _: AcceptScanRequest,
) -> Result<Response, Failure> {
    let caller = &take_caller(&mut request)?;
    let bytes = read_body(request, JSON_BODY_BYTES_MAX, "JSON requests").await?;
    let ScanRequest { registry, artifact } = match parse_json(&bytes) {
        Ok(read) => read,
        Err(Failure::Malformed(what)) => return Ok(refusal(400, what)),
        Err(other) => return Err(other),
    };
    let ScanRegistry { url, authorization } = registry;
    let ScanArtifact { repository, digest, tag, mime_type: _ } = artifact;
    let asked = Asked { registry_url: url, authorization, repository, digest, tag };
    let id = app.begin_scan(caller, &asked).await?.write();
    typed(StatusCode::ACCEPTED, SCAN_RESPONSE, axum::Json(ScanResponse { id }))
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
    app: &App,
    mut request: Request,
    GetScanReport { scan_request_id: id, query }: GetScanReport,
) -> Result<Response, Failure> {
    let caller = &take_caller(&mut request)?;
    let headers = request.headers();
    let wanted = match wanted(headers, &query) {
        Ok(wanted) => wanted,
        Err(refused) => return Ok(*refused),
    };
    let Some(id) = ScanId::parse(&id) else {
        return Ok(refusal(404, "scan not found".to_owned()));
    };
    let images = match app.scanned(caller, &id).await? {
        Scanned::Ready(images) => images,
        Scanned::Waiting(seconds) => return Ok(later(seconds)),
    };
    let made = Made { at: app.system().now(), id };
    match wanted {
        Wanted::Vulnerabilities(media) => {
            let memory = app.verdict_memory();
            let mut reports = Vec::with_capacity(images.len());
            for image in &images {
                reports.push(app.scan_report(caller, &made.id, image, &memory).await?);
            }
            let report = large(move || Ok(vulnerability_report(&made, &reports))).await?;
            typed(StatusCode::OK, media, report)
        }
        Wanted::Sbom(media, format) => {
            let [image] = images.as_slice() else {
                let text = "an image index has no SBOM; scan its images instead".to_owned();
                return Ok(refusal(400, text));
            };
            let digest = image.digest.to_string();
            let document = app.sbom_document(caller, &digest, format).await?;
            let report = large(move || sbom_report(&made, media, &document)).await?;
            typed(StatusCode::OK, SBOM, report)
        }
    }
}
