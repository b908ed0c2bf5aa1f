//! The header that all pages of an image share: its name, verdict, team and the counts of its tabs.

use super::{check_query, digest, evaluated_tag, evaluation, image};
use crate::page::{PageError, Visit, if_allowed};
use crate::pages::assets;
use crate::pages::findings::{self, Parameters, with};
use futures::join;
use kedge_api::anchore::checks::{CheckQuery, GetImagePolicyCheckByDigest};
use kedge_api::anchore::content::GetImageSbomNativeJson;
use kedge_api::anchore::feeds::GetSystemFeeds;
use kedge_api::anchore::images::{AnalysisStatus, AnchoreImage};
use kedge_api::kedge::builds::GetImageBuild;
use kedge_api::kedge::finding_list::ALL_STATES;
use kedge_api::kedge::generations::{FeedStatus, GetFeedStatus};
use kedge_api::kedge::running::{ListRunningImages, RunningQuery};
use kedge_api::kedge::signatures::GetImageSignatures;
use minijinja::value::Serde;
use minijinja::{Value, context};
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The length of a native SBOM. The content summary omits some package types.
#[derive(Deserialize)]
struct PackageList {
    packages: Vec<IgnoredAny>,
}

pub(super) async fn head(visit: &Visit, tab: &str) -> Result<(AnchoreImage, Value), PageError> {
    let image = image(visit).await?;
    let query = RunningQuery { image_digest: Some(digest(visit)), ..Default::default() };
    let (evaluation, feeds, running) = join!(
        evaluation(visit, &image, false),
        first_sync(visit),
        visit.client.call(ListRunningImages { query }),
    );
    // The evaluation may add a verdict to the history, so the counts come afterward.
    let ids = vec![image.image_digest.to_string()];
    let (totals, rows, build, signatures) = join!(
        totals(visit, &image),
        assets::by_id(visit, ids),
        visit.client.call(GetImageBuild { image_digest: digest(visit) }),
        visit.client.call(GetImageSignatures { image_digest: digest(visit) })
    );
    let (latest, evaluated_tag) = evaluation?.unzip();
    let context = context! {
        tab,
        evaluated_tag,
        totals,
        build => build.ok().map(Serde),
        signatures_problem => signatures.as_ref().err().map(PageError::value),
        signatures => Serde(signatures.unwrap_or_default()),
        asset => rows.unwrap_or_default().into_values().next().map(Serde),
        feeds => feeds.map(Serde),
        here => format!("{}/images/{}", crate::BASE, visit.segment("digest")),
        image => Serde(image.clone()),
        latest => latest.map(Serde),
        running => if_allowed(running)?.map(|running| Serde(running.images)),
    };
    Ok((image, context))
}

/// Returns the status of the feeds while their first sync is running. If a request fails, the page
/// omits the notice about the sync.
async fn first_sync(visit: &Visit) -> Option<FeedStatus> {
    // The status route waits for the image index, so try the cheaper route first.
    let feeds = visit.client.call(GetSystemFeeds {}).await.ok()?;
    if feeds.iter().any(|feed| feed.last_full_sync.is_some()) {
        return None;
    }
    let status = visit.client.call(GetFeedStatus {}).await.ok()?;
    status.is_first_sync.then_some(status)
}

/// Omits a count if its request fails. The tab itself reports the error.
async fn totals(visit: &Visit, image: &AnchoreImage) -> Value {
    if image.analysis_status != AnalysisStatus::Analyzed {
        return context! {};
    }
    let asset = image.image_digest.to_string();
    let filters = [("asset", asset.as_str()), ("limit", "0"), ("state", ALL_STATES)];
    let (page, sbom, verdicts) = join!(
        findings::list(visit, with(&Parameters::new(), &filters)),
        visit.client.call_as::<PackageList>(GetImageSbomNativeJson { image_digest: digest(visit) }),
        verdict_count(visit, image),
    );
    let page = page.ok().filter(|page| page.coverage.checked > 0);
    context! {
        states => page.map(|page| Serde(page.states)),
        packages => sbom.ok().map(|sbom| sbom.packages.len()),
        verdicts,
    }
}

async fn verdict_count(visit: &Visit, image: &AnchoreImage) -> Option<usize> {
    let query = CheckQuery { history: Some(true), ..check_query(evaluated_tag(visit, image)?) };
    let operation = GetImagePolicyCheckByDigest { image_digest: digest(visit), query };
    Some(visit.client.call(operation).await.ok()?.evaluations.len())
}
