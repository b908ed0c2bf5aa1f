//! Downloads. They are proxied through the console so that they use the selected account.

use crate::client::{Client, forward_query, target};
use crate::page::PageError;
use crate::response::{set, with_headers};
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use kedge_api::anchore::annotations::{
    GetImageCyclonedxJson, GetImageCyclonedxXml, GetImageOpenvex,
};
use kedge_api::anchore::content::{
    GetImageSbomCyclonedxJson, GetImageSbomNativeJson, GetImageSbomSpdxJson,
};
use kedge_api::anchore::stigs::GetImageStig;
use kedge_api::kedge::applications::{ExportVersion, GetVersionSbom, GetVersionVex};
use kedge_api::kedge::reports::{GetReportResult, RunReport};
use kedge_api::kedge::support::GetSupportBundle;
use kedge_api::kedge::vex::GetVexDocument;
use kedge_api::kedge::waivers::GetWaiverDocument;
use kedge_api::kedge::weekly_report::GetWeeklyReportPdf;
use kedge_api::operation::{Operation, Request};
use kedge_api::routes::Route;
use kedge_rest::{Body, Response};
use percent_encoding::percent_decode_str;

/// Prefix that precedes the document's API path.
pub(crate) const PATH: &str = "/download";

/// Documents that are sent as JSON attachments.
const DOCUMENTS: &[&Route] = &[
    GetImageSbomNativeJson::ROUTE,
    GetImageSbomCyclonedxJson::ROUTE,
    GetImageSbomSpdxJson::ROUTE,
    GetImageOpenvex::ROUTE,
    GetImageCyclonedxJson::ROUTE,
    GetImageCyclonedxXml::ROUTE,
    GetImageStig::ROUTE,
    GetVexDocument::ROUTE,
    GetWaiverDocument::ROUTE,
];

/// Reports, application documents and support bundles. These can be large, so they are streamed
/// with the API's filename.
const REPORTS: &[&Route] = &[
    GetVersionSbom::ROUTE,
    GetVersionVex::ROUTE,
    ExportVersion::ROUTE,
    GetSupportBundle::ROUTE,
    GetReportResult::ROUTE,
    RunReport::ROUTE,
    GetWeeklyReportPdf::ROUTE,
];

/// Returns the console link that downloads an operation's response.
pub(crate) fn link(operation: impl Operation) -> String {
    format!("{}{PATH}{}", crate::BASE, target(&operation.encode()))
}

/// Returns a request for the route if `path` matches it.
fn match_route(route: &'static Route, path: &str) -> Option<Request> {
    let patterns: Vec<&str> = route.path.split('/').skip(1).collect();
    let segment_count_max = if route.tail { patterns.len() } else { usize::MAX };
    let segments = path.strip_prefix('/')?.splitn(segment_count_max, '/');
    let decode = |segment| Some(percent_decode_str(segment).decode_utf8().ok()?.into_owned());
    let path: Vec<String> = segments.map(decode).collect::<Option<_>>()?;
    let mut pairs = patterns.iter().zip(&path);
    let is_match = path.len() == patterns.len()
        && pairs.all(|(pattern, segment)| pattern.starts_with('{') || pattern == segment);
    is_match.then(|| Request { route, path, query: Vec::new(), body: None })
}

fn find(routes: &[&'static Route], path: &str) -> Option<Request> {
    routes.iter().find_map(|route| match_route(route, path))
}

pub(crate) async fn answer(
    client: &Client,
    path: &str,
    query: Option<&str>,
) -> Result<Response, PageError> {
    if let Some(request) = find(REPORTS, path) {
        return client.open(forward_query(request, query)).await.map(with_headers);
    }
    let request = find(DOCUMENTS, path).ok_or_else(PageError::not_found)?;
    let mut response = Response::new(Body::from(client.fetch(request).await?));
    set(&mut response, CONTENT_TYPE, "application/json");
    set(&mut response, CONTENT_DISPOSITION, "attachment");
    set(&mut response, CACHE_CONTROL, "no-store");
    Ok(with_headers(response))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_documents_of_pages() {
        let is_offered = |path| find(DOCUMENTS, path).is_some();
        let is_report = |path| find(REPORTS, path).is_some();
        assert!(
            is_offered("/v2/images/sha256:ab/sboms/spdx-json") && is_offered("/kedge/v1/vex/a")
        );
        assert!(
            is_report("/kedge/v1/report-templates/new/report") && !is_report("/kedge/v1/reports")
        );
        assert!(!is_offered("/v2/images/sha256:ab") && !is_offered("/kedge/v1/backup"));
        assert!(!is_offered("/v2/images/sha256:ab/sboms/spdx-json/more"));
    }

    #[test]
    fn parameters_are_decoded_once() {
        let link = link(GetVexDocument { name: "a/b%20".to_owned() });
        assert_eq!(link, "/console/download/kedge/v1/vex/a%2Fb%2520");
        for path in ["/kedge/v1/vex/a%2Fb%2520", "/kedge/v1/vex/a/b%2520"] {
            assert_eq!(find(DOCUMENTS, path).unwrap().path, ["kedge", "v1", "vex", "a/b%20"]);
        }
    }
}
