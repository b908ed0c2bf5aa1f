//! The kedge API's operations for running images and their automatic analysis.

use crate::Context;
use crate::error::AppError;
use crate::findings::teams;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::runtime::inventory::running::{ImageUsage, Location, RunningFilter, list_running};
use crate::runtime::inventory::trigger_analysis;
use kedge_api::kedge::running::{
    GetRunningAnalysis, ListRunningImages, Operations, RunningAnalysis, RunningImage,
    RunningImageList, RunningPlace, RunningQuery, SetRunningAnalysis,
};
use kedge_api::kedge::teams::NO_TEAM;
use kedge_model::inventory::Change;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_running_images).add(get_running_analysis).add(set_running_analysis)
}

fn to_api_place(location: Location) -> RunningPlace {
    RunningPlace {
        inventory_type: location.runtime.as_str().to_owned(),
        cluster: location.cluster,
        namespace: location.namespace,
        container_count: location.container_count,
        last_seen: location.last_seen,
    }
}

fn to_api_image(usage: ImageUsage) -> RunningImage {
    let image = usage.image.as_deref();
    RunningImage {
        image_tag: usage.tag,
        reported_digest: Some(usage.digest).filter(|digest| !digest.is_empty()),
        image_digest: image.map(|image| image.digest),
        analysis_status: image.map(|image| image.analysis.as_str().to_owned()),
        container_count: usage.container_count,
        is_running: usage.is_current,
        last_seen: usage.last_seen,
        places: usage.locations.into_iter().map(to_api_place).collect(),
    }
}

async fn list_running_images(
    cx: &Context,
    caller: &Identity,
    ListRunningImages { query }: ListRunningImages,
) -> Result<Serialized<RunningImageList>, AppError> {
    let RunningQuery { cluster, namespace, team, image_digest, history } = query;
    let malformed = |error| AppError::Malformed(format!("query parameter image_digest: {error}"));
    let filter = RunningFilter {
        cluster,
        namespace,
        digest: image_digest.map(|text| text.parse()).transpose().map_err(malformed)?,
        history: history.unwrap_or_default(),
    };
    teams::check_filter(cx, caller, &team).await?;
    let (mut usages, warning) = list_running(cx, &caller.account, &filter).await?;
    if let Some(own) = cx.team_digests(&caller.account, None, &team).await? {
        // Team rules apply only to images that have been added to the account.
        let has_none = team.iter().any(|name| name.eq_ignore_ascii_case(NO_TEAM));
        usages.retain(|it| it.image.as_ref().map_or(has_none, |image| own.contains(&image.digest)));
    }

    let images = usages.into_iter().map(to_api_image);
    large(move || {
        Ok(RunningImageList { images: images.collect(), warnings: warning.into_iter().collect() })
    })
    .await
}

async fn get_running_analysis(
    cx: &Context,
    caller: &Identity,
    _: GetRunningAnalysis,
) -> Result<RunningAnalysis, AppError> {
    let settings = cx.system().watches().running_analysis(&caller.account)?;
    Ok(RunningAnalysis { enabled: settings.is_on, images_an_hour: settings.images_an_hour })
}

async fn set_running_analysis(
    cx: &Context,
    caller: &Identity,
    SetRunningAnalysis { body }: SetRunningAnalysis,
) -> Result<RunningAnalysis, AppError> {
    let RunningAnalysis { enabled: is_on, images_an_hour } = body;
    let change = Change::SetAnalysis { account: caller.account.clone(), is_on, images_an_hour };
    cx.propose(caller.caller(), change.into()).await?;
    trigger_analysis(cx);
    Ok(body)
}
