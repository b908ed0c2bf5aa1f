//! Source repositories and uploaded SBOMs, with their findings and packages.

use crate::client::{Client, encode};
use crate::form::Form;
use crate::limits::ROWS_MAX;
use crate::page::{Content, PageError, Pagination, Visit, if_allowed};
use crate::pages::findings::{self, Parameters};
use crate::pages::{fix_plan, unidentified};
use crate::severity::Counts;
use futures::join;
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::sources::{
    CheckSourceQuery, DeleteSource, DeleteSourceQuery, GetSource, GetSourcePolicyCheck,
    GetSourceSbomNativeJson, GetSourceVulnerabilities, SourceVulnerabilitiesQuery,
};
use kedge_api::anchore::vulnerabilities::NOT_CHECKED;
use kedge_api::kedge::findings::GetSourceFindings;
use kedge_api::kedge::fix_plan::{GetSourceFixPlan, SourceFixPlanQuery};
use kedge_api::kedge::imports::ImportSource;
use kedge_api::kedge::sources::ListSourceVerdicts;
use kedge_artifact::project::ProjectIndex;
use kedge_artifact::sbom::Sbom;
use minijinja::value::Serde;
use minijinja::{Value, context};
use serde::Deserialize as _;
use std::collections::BTreeMap;

/// Maximum number of rows listed.
const ROWS: usize = 200;

/// Uploads an SBOM as a source without a host.
pub(super) async fn upload(client: &Client, form: &Form) -> Result<String, PageError> {
    let metadata = SourceImportMetadata {
        repository_name: form.text("name").to_owned(),
        revision: form.text("version").to_owned(),
        ..SourceImportMetadata::default()
    };
    let metadata = serde_json::json!(metadata).to_string();
    let parts = [("request", metadata.as_str()), ("sbom", form.text("document"))];
    let added = client.call_with_parts(ImportSource { query: Default::default() }, &parts).await?;
    Ok(format!("/sources/{}?done=added", encode(&added.source.uuid)))
}

pub(crate) async fn one(visit: Visit) -> Content {
    let id = || visit.param("id").to_owned();
    let found = GetSourceVulnerabilities {
        source_id: id(),
        vuln_type: "all".to_owned(),
        query: SourceVulnerabilitiesQuery::default(),
    };
    let query = CheckSourceQuery { policy_id: None, kedge_allow_incomplete: Some(true) };
    let (source, found, evaluation, history, sbom, counted, plan, matches) = join!(
        visit.client.call(GetSource { source_id: id() }),
        visit.client.call(found),
        visit.client.call(GetSourcePolicyCheck { source_id: id(), query }),
        visit.client.call(ListSourceVerdicts { source_id: id() }),
        visit.client.call(GetSourceSbomNativeJson { source_id: id() }),
        findings::count(&visit, Parameters::from([("asset".to_owned(), id())])),
        visit
            .client
            .call(GetSourceFixPlan { source_id: id(), query: SourceFixPlanQuery::default() }),
        visit.client.call(GetSourceFindings { source_id: id(), query: unidentified::query() }),
    );
    // An SBOM that is too large to list must not hide the findings or the Delete button.
    let packages = match sbom {
        Ok(sbom) => packages(&visit, &sbom),
        Err(error) => context! { packages_problem => error.value() },
    };
    let found = found?;
    let mut rows = found.vulnerabilities;
    rows.retain(|row| row.vuln != NOT_CHECKED);
    let words: Vec<String> = rows.iter().map(|row| row.severity.to_lowercase()).collect();
    let counts = Counts::of(words.iter().map(String::as_str));
    let total = rows.len();
    // Exploited vulnerabilities come first, so that truncation keeps them.
    rows.sort_by_key(|row| !row.is_kev);
    rows.truncate(ROWS);
    let fix = fix_plan::section(&visit, &id(), plan).await;
    Ok(context! {
        fix,
        unidentified => unidentified::card(matches),
        source => Serde(source?),
        bar => counts.bar(),
        more => total - rows.len(),
        states => counted?.map(|page| Serde(page.states)),
        vulnerabilities => Serde(rows),
        gaps => found.kedge_not_checked.map(Serde),
        evaluation => if_allowed(evaluation)?.map(Serde),
        verdicts => Serde(history?.verdicts),
        ..packages
    })
}

/// Returns the requested page of the packages whose name or purl contains the search text.
fn packages(visit: &Visit, sbom: &serde_json::Value) -> Value {
    let all = sbom["packages"].as_array().map(Vec::as_slice).unwrap_or_default();
    let search = visit.query("q").unwrap_or_default().to_lowercase();
    let matching = all.iter().filter(|package| {
        let mut texts = ["name", "purl"].into_iter().filter_map(|field| package[field].as_str());
        texts.any(|text| text.to_lowercase().contains(&search))
    });
    let (packages, part) = Pagination::of(visit, matching.collect(), ROWS_MAX);
    context! { package_count => all.len(), packages => Serde(packages), part => Serde(part), paths => Serde(paths(sbom)) }
}

/// Returns the path from a direct dependency to each indirect one, by `NAME VERSION`.
fn paths(document: &serde_json::Value) -> BTreeMap<String, String> {
    let sbom = document.get("projects").and_then(|_| Sbom::deserialize(document).ok());
    let Some(sbom) = sbom else { return BTreeMap::new() };
    let projects = ProjectIndex::of(&sbom);

    let entries = sbom.packages.iter().map(|package| {
        let key = format!("{} {}", package.name, package.version);
        (key, projects.names_on_path(&package.id).join(" › "))
    });
    entries.filter(|(_, path)| !path.is_empty()).collect()
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    match form.action() {
        "delete" => {
            let (source_id, query) = (visit.param("id").to_owned(), DeleteSourceQuery::default());
            visit.client.send(DeleteSource { source_id, query }).await?;
            Ok("/assets?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
