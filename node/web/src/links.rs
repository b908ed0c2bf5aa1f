//! Template functions that build links to pages and API operations.

use crate::client::target;
use crate::download::link;
use crate::upload;
use kedge_api::anchore::annotations::{GetImageCyclonedxJson, GetImageOpenvex};
use kedge_api::anchore::content::{
    GetImageSbomCyclonedxJson, GetImageSbomNativeJson, GetImageSbomSpdxJson,
};
use kedge_api::anchore::stigs::GetImageStig;
use kedge_api::anchore::system::GetOpenapi;
use kedge_api::kedge::applications::{
    ExportVersion, GetVersionSbom, GetVersionVex, VersionSbomQuery,
};
use kedge_api::kedge::reports::{GetReportResult, SavedReportQuery};
use kedge_api::kedge::support::{GetSupportBundle, SupportBundleQuery};
use kedge_api::kedge::vex::GetVexDocument;
use kedge_api::kedge::waivers::GetWaiverDocument;
use kedge_api::operation::Operation as _;
use minijinja::value::Rest;
use minijinja::{Environment, Error, ErrorKind, Value};
use std::collections::BTreeMap;

pub(crate) fn add_functions(environment: &mut Environment<'_>) {
    environment.add_function("page_link", page_with_queries);
    environment.add_function("export_link", |path: &str, queries: Rest<Value>| {
        page_with_queries(&format!("{}{path}", crate::export::PATH), queries)
    });
    environment
        .add_function("query_text", |query: Value| merge(vec![query]).map(|it| query_string(&it)));
    environment.add_function("openapi_link", || target(&GetOpenapi {}.encode()));
    environment.add_function("feed_upload_link", upload::link);
    environment.add_function("support_bundle_link", || {
        link(GetSupportBundle { query: SupportBundleQuery::default() })
    });
    environment.add_function("image_document_link", image_document);
    environment.add_function("stig_link", |image_digest: String, evaluation_uuid: String| {
        link(GetImageStig { image_digest, evaluation_uuid })
    });
    environment.add_function("vex_link", |name: String| link(GetVexDocument { name }));
    environment
        .add_function("waiver_document_link", |waiver: String| link(GetWaiverDocument { waiver }));
    environment.add_function("version_sbom_link", version_sbom);
    environment.add_function("version_vex_link", |application: String, version: String| {
        link(GetVersionVex { application, version, query: Default::default() })
    });
    environment.add_function("version_export_link", |application: String, version: String| {
        link(ExportVersion { application, version, query: Default::default() })
    });
    environment.add_function("report_result_link", |name: String, id: String, format: String| {
        link(GetReportResult { name, id, query: SavedReportQuery { format: Some(format) } })
    });
}

/// Returns a query string. Omits parameters with an empty value.
pub(crate) fn query_string(query: &BTreeMap<String, String>) -> String {
    let pairs = query.iter().filter(|(_, value)| !value.is_empty());
    url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

pub(crate) fn parse_query(text: &str) -> BTreeMap<String, String> {
    url::form_urlencoded::parse(text.as_bytes()).into_owned().collect()
}

/// Returns a path with its query, without the `/console` prefix.
pub(crate) fn place(path: &str, query: &BTreeMap<String, String>) -> String {
    let query = query_string(query);
    let mark = if query.is_empty() { "" } else { "?" };
    format!("{path}{mark}{query}")
}

/// Returns a link to a path below `/console`.
pub(crate) fn page(path: &str, query: &BTreeMap<String, String>) -> String {
    format!("{}{}", crate::BASE, place(path, query))
}

/// Merges maps of query parameters into one link. Later maps override earlier maps.
fn page_with_queries(path: &str, Rest(queries): Rest<Value>) -> Result<String, Error> {
    Ok(page(path, &merge(queries)?))
}

fn merge(queries: Vec<Value>) -> Result<BTreeMap<String, String>, Error> {
    let mut merged = BTreeMap::new();
    for query in queries {
        for name in query.try_iter()? {
            merged.insert(name.to_string(), query.get_item(&name)?.to_string());
        }
    }
    Ok(merged)
}

fn image_document(image_digest: String, name: &str) -> Result<String, Error> {
    match name {
        "sboms.cyclonedx-json" => Ok(link(GetImageSbomCyclonedxJson { image_digest })),
        "sboms.spdx-json" => Ok(link(GetImageSbomSpdxJson { image_digest })),
        "sboms.native-json" => Ok(link(GetImageSbomNativeJson { image_digest })),
        "vex.openvex" => Ok(link(GetImageOpenvex { image_digest })),
        "vex.cyclonedx-json" => Ok(link(GetImageCyclonedxJson { image_digest })),
        _ => Err(Error::new(ErrorKind::InvalidOperation, format!("unknown document {name}"))),
    }
}

fn version_sbom(application: String, version: String, format: String) -> String {
    link(GetVersionSbom { application, version, query: VersionSbomQuery { format: Some(format) } })
}
