//! Images in use.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::runtime::inventory::analysis;
use crate::runtime::inventory::running;
use crate::runtime::inventory::{self as cx, Place, Running, RunningFilter};
use kedge_api::kedge::running::{
    GetRunningAnalysis, ListRunningImages, Operations, RunningAnalysis, RunningImage,
    RunningImageList, RunningPlace, RunningQuery, SetRunningAnalysis,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_running_images).add(get_running_analysis).add(set_running_analysis)
}

fn place(place: Place) -> RunningPlace {
    RunningPlace {
        inventory_type: place.runtime.as_str().to_owned(),
        cluster: place.cluster,
        namespace: place.namespace,
        container_count: place.container_count,
        last_seen: place.last_seen,
    }
}

fn image(running: Running) -> RunningImage {
    let image = running.image.as_deref();
    RunningImage {
        image_tag: running.tag,
        reported_digest: Some(running.digest).filter(|digest| !digest.is_empty()),
        image_digest: image.map(|image| image.digest),
        analysis_status: image.map(|image| image.analysis.as_str().to_owned()),
        container_count: running.container_count,
        is_running: running.is_current,
        last_seen: running.last_seen,
        places: running.places.into_iter().map(place).collect(),
    }
}

async fn list_running_images(
    cx: &Context,
    caller: &Identity,
    ListRunningImages { query }: ListRunningImages,
) -> Result<Serialized<RunningImageList>, AppError> {
    let RunningQuery { cluster, namespace, image_digest, history } = query;
    let bad = |error| AppError::Malformed(format!("query parameter image_digest: {error}"));
    let filter = RunningFilter {
        cluster,
        namespace,
        digest: image_digest.map(|text| text.parse()).transpose().map_err(bad)?,
        history: history.unwrap_or_default(),
    };
    let found = running::running(cx, caller, &filter).await?;
    large(move || Ok(RunningImageList { images: found.into_iter().map(image).collect() })).await
}

async fn get_running_analysis(
    cx: &Context,
    caller: &Identity,
    _: GetRunningAnalysis,
) -> Result<RunningAnalysis, AppError> {
    let cx::RunningAnalysis { is_on, images_an_hour } = analysis::running_analysis(cx, caller)?;
    Ok(RunningAnalysis { enabled: is_on, images_an_hour })
}

async fn set_running_analysis(
    cx: &Context,
    caller: &Identity,
    SetRunningAnalysis { body }: SetRunningAnalysis,
) -> Result<RunningAnalysis, AppError> {
    let RunningAnalysis { enabled: is_on, images_an_hour } = body;
    let wanted = cx::RunningAnalysis { is_on, images_an_hour };
    analysis::set_running_analysis(cx, caller, wanted).await?;
    Ok(body)
}
