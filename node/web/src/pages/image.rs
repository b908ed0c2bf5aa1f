//! The pages of one image: its fix plan, findings, contents and origin. Each tab uses `head` for the
//! shared header; the larger tabs are submodules.

mod annotations;
mod changes;
mod dependencies;
mod finding_list;
mod header;
mod history;
mod layers;
mod raw;
mod relationships;
mod signatures;
mod stig;

pub(crate) use annotations::{act as annotate, show as annotations};
pub(crate) use changes::show as changes;
pub(crate) use dependencies::show as package;
pub(crate) use finding_list::show as vulnerabilities;
pub(crate) use history::show as history;
pub(crate) use layers::show as layers;
pub(crate) use raw::show as raw;
pub(crate) use relationships::{act as relate, show as relationships};
pub(crate) use signatures::{act as refresh_signatures, show as signatures};
pub(crate) use stig::{act as act_on_stig, show as stig};

use crate::client::Client;
use crate::form::Form;
use crate::limits::ROWS_MAX;
use crate::page::{Content, PageError, Pagination, Visit, if_allowed};
use crate::pages::{archive, fix_plan, unidentified};
use futures::join;
use header::head;
use http::StatusCode;
use kedge_api::anchore::checks::{CheckQuery, GetImagePolicyCheckByDigest, PolicyEvaluationResult};
use kedge_api::anchore::content::{GetImageContentByTypeFiles, GetImageSbomNativeJson};
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, AnalysisStatus, AnchoreImage, DeleteImage, DeleteImageQuery, GetImage,
    ImageAnalysisRequest, ImageSource, RegistryDigestSource,
};
use kedge_api::kedge::analyzers::GetImageAnalyzers;
use kedge_api::kedge::assets::{ListAssets, ListAssetsQuery};
use kedge_api::kedge::builds::{PinImage, PinRequest, UnpinImage};
use kedge_api::kedge::findings::{ExplainVulnerability, FindingsQuery, GetImageFindings};
use kedge_api::kedge::fix_plan::{FixPlanQuery, GetImageFixPlan};
use kedge_api::kedge::running::{ListRunningImages, RunningQuery};
use layers::PackageLayers;
use minijinja::context;
use minijinja::value::Serde;

/// The number of images that the page of their base image names.
const BUILT_ON_ROWS: usize = 5;

/// Returns the digest of the requested image.
fn digest(visit: &Visit) -> String {
    visit.param("digest").to_owned()
}

async fn image(visit: &Visit) -> Result<AnchoreImage, PageError> {
    visit.client.call(GetImage { image_digest: digest(visit) }).await
}

/// Returns the requested tag, or else the digest, which selects the tag with the worst verdict.
fn evaluated_tag<'a>(visit: &'a Visit, image: &'a AnchoreImage) -> Option<&'a str> {
    visit.query("tag").or(image.name().map(|_| visit.param("digest")))
}

/// Returns the latest evaluation of an analyzed image under [`evaluated_tag`], and its tag.
async fn evaluation(
    visit: &Visit,
    image: &AnchoreImage,
    detail: bool,
) -> Result<Option<(PolicyEvaluationResult, String)>, PageError> {
    let Some(tag) = evaluated_tag(visit, image) else { return Ok(None) };
    if image.analysis_status != AnalysisStatus::Analyzed {
        return Ok(None);
    }

    let query = CheckQuery { detail: Some(detail), ..check_query(tag) };
    let operation = GetImagePolicyCheckByDigest { image_digest: digest(visit), query };
    let check = if_allowed(visit.client.call(operation).await)?;
    Ok(check.and_then(|it| Some((it.evaluations.into_iter().next()?, it.evaluated_tag))))
}

/// Returns the query for a tag's latest verdict, without details.
fn check_query(tag: &str) -> CheckQuery {
    CheckQuery {
        tag: tag.to_owned(),
        detail: Some(false),
        kedge_passive: Some(true),
        kedge_allow_incomplete: Some(true),
        policy_id: None,
        history: None,
        interactive: None,
        base_digest: None,
    }
}

fn all_findings(visit: &Visit) -> GetImageFindings {
    GetImageFindings { image_digest: digest(visit), query: FindingsQuery::default() }
}

pub(crate) async fn plan(visit: Visit) -> Content {
    let (image, head) = head(&visit, "").await?;
    if image.analysis_status != AnalysisStatus::Analyzed {
        return Ok(head);
    }
    let query = FixPlanQuery { tag: visit.query_text("tag"), policy_id: None };
    let base = Some(digest(&visit));
    let built_on = ListAssetsQuery { base, limit: Some(BUILT_ON_ROWS), ..Default::default() };
    let (built_on, plan, analyzers, matches) = join!(
        visit.client.call(ListAssets { query: built_on }),
        visit.client.call(GetImageFixPlan { image_digest: digest(&visit), query }),
        visit.client.call(GetImageAnalyzers { image_digest: digest(&visit) }),
        visit
            .client
            .call(GetImageFindings { query: unidentified::query(), ..all_findings(&visit) }),
    );
    let analyzers = match analyzers {
        Ok(analyzers) => context! { results => Serde(analyzers) },
        Err(error) => context! { problem => error.value() },
    };
    let plan = fix_plan::section(&visit, &image.image_digest.to_string(), plan).await;
    let built_on = built_on.ok().map(Serde);
    Ok(
        context! { analyzers, built_on, fix => plan, unidentified => unidentified::card(matches), ..head },
    )
}

pub(crate) async fn workloads(visit: Visit) -> Content {
    let (_, head) = head(&visit, "workloads").await?;
    let image_digest = Some(digest(&visit));
    let query = RunningQuery { image_digest, history: Some(true), ..Default::default() };
    let reported = if_allowed(visit.client.call(ListRunningImages { query }).await)?;
    Ok(context! { reported => reported.map(|list| Serde(list.images)), ..head })
}

pub(crate) async fn why(visit: Visit) -> Content {
    let (_, head) = head(&visit, "vulnerabilities").await?;
    let (image_digest, vulnerability) = (digest(&visit), visit.param("id").to_owned());
    let explanation = visit
        .client
        .call(ExplainVulnerability { image_digest, vulnerability, query: Default::default() })
        .await?;
    Ok(context! { explanation => Serde(explanation), ..head })
}

pub(crate) async fn packages(visit: Visit) -> Content {
    let (_, head) = head(&visit, "packages").await?;
    let sbom = visit.client.call(GetImageSbomNativeJson { image_digest: digest(&visit) }).await?;
    let packages = sbom["packages"].as_array().cloned().unwrap_or_default();
    let total = packages.len();
    let text = |package: &serde_json::Value, name: &str| {
        package[name].as_str().unwrap_or_default().to_lowercase()
    };
    let mut kinds: Vec<String> = packages.iter().map(|package| text(package, "kind")).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let wanted = visit.query("q").unwrap_or_default().to_lowercase();
    let kind = visit.query("kind").unwrap_or_default();
    let graph = dependencies::Graph::of(&sbom);
    let is_top_only = visit.query("only") == Some("top");
    let (layer, layers) = (layers::requested(&visit)?, PackageLayers::of(&sbom));
    let packages = packages.into_iter().filter(|package| {
        (kind.is_empty() || text(package, "kind") == kind)
            && (layer.is_none() || layers.number(&text(package, "id")) == layer)
            && (!is_top_only || graph.needed_by(package) == 0)
            && (text(package, "name").contains(&wanted) || text(package, "purl").contains(&wanted))
    });
    let (packages, part) = Pagination::of(&visit, packages.collect(), ROWS_MAX);
    let needed_by: Vec<usize> = packages.iter().map(|package| graph.needed_by(package)).collect();
    Ok(context! {
        total,
        kinds,
        packages => Serde(packages),
        needed_by => Serde(needed_by),
        part => Serde(part),
        ..head
    })
}

pub(crate) async fn policy(visit: Visit) -> Content {
    let (image, head) = head(&visit, "policy").await?;
    let evaluation = evaluation(&visit, &image, true).await?;
    let (evaluation, evaluated_tag) = evaluation.ok_or_else(|| {
        PageError::new(StatusCode::NOT_FOUND, "This image has not been evaluated yet.")
    })?;
    Ok(context! { evaluation => Serde(evaluation), evaluated_tag, ..head })
}

pub(crate) async fn files(visit: Visit) -> Content {
    let (_, head) = head(&visit, "files").await?;
    let (files, analyzers) = join!(
        visit.client.call(GetImageContentByTypeFiles { image_digest: digest(&visit) }),
        visit.client.call(GetImageAnalyzers { image_digest: digest(&visit) }),
    );
    let mut files = files?.content;
    let total = files.len();
    let wanted = visit.query("q").unwrap_or_default();
    files.retain(|file| file.filename.contains(wanted));
    let (files, part) = Pagination::of(&visit, files, ROWS_MAX);
    Ok(context! {
        total,
        files => Serde(files),
        secrets => Serde(analyzers?.secrets),
        part => Serde(part),
        ..head
    })
}

/// Queues an image for reanalysis.
pub(super) async fn analyze(client: &Client, digest: &str) -> Result<(), PageError> {
    let image = client.call(GetImage { image_digest: digest.to_owned() }).await?;
    let detail = image.image_detail.first().ok_or_else(|| {
        PageError::new(
            StatusCode::BAD_REQUEST,
            format!("{digest} cannot be analyzed again because it has no tag."),
        )
    })?;
    // Use the digest, because the tag may now point to another image.
    let digest = Some(RegistryDigestSource {
        pull_string: detail.full_digest.clone(),
        tag: detail.full_tag.clone(),
        creation_timestamp_override: None,
        dockerfile: None,
    });
    let source = Some(ImageSource { digest, ..Default::default() });
    let body = ImageAnalysisRequest { source, ..Default::default() };
    let query = AddImageQuery { force: Some(true), ..Default::default() };
    client.send(AddImage { query, body }).await
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let image = image(&visit).await?;
    match form.action() {
        "analyze" => {
            analyze(&visit.client, visit.param("digest")).await?;
            Ok(format!("/images/{}", visit.segment("digest")))
        }
        "pin" => {
            let body = PinRequest::default();
            visit.client.send(PinImage { image_digest: digest(&visit), body }).await?;
            Ok(format!("/images/{}?done=saved", visit.segment("digest")))
        }
        "unpin" => {
            visit.client.send(UnpinImage { image_digest: digest(&visit) }).await?;
            Ok(format!("/images/{}?done=saved", visit.segment("digest")))
        }
        "archive" => {
            archive::add(&visit.client, &image.image_digest.to_string()).await?;
            Ok("/archive?done=saved".to_owned())
        }
        "delete" => {
            let query = DeleteImageQuery { force: Some(true) };
            visit.client.send(DeleteImage { image_digest: digest(&visit), query }).await?;
            Ok("/assets?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
