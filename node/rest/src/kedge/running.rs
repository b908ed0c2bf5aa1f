//! Images in use.

use crate::frame::answer::{Serialized, large};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::kedge::running::{
    GetRunningAnalysis, ListRunningImages, Operations, RunningAnalysis, RunningImage,
    RunningImageList, RunningPlace, RunningQuery, SetRunningAnalysis,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::inventory::{self as app, Place, Running, RunningFilter};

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
    app: &App,
    caller: &Identity,
    ListRunningImages { query }: ListRunningImages,
) -> Result<Serialized<RunningImageList>, Failure> {
    let RunningQuery { cluster, namespace, image_digest, history } = query;
    let bad = |error| Failure::Malformed(format!("query parameter image_digest: {error}"));
    let filter = RunningFilter {
        cluster,
        namespace,
        digest: image_digest.map(|text| text.parse()).transpose().map_err(bad)?,
        history: history.unwrap_or_default(),
    };
    let found = app.running(caller, &filter).await?;
    large(move || Ok(RunningImageList { images: found.into_iter().map(image).collect() })).await
}

async fn get_running_analysis(
    app: &App,
    caller: &Identity,
    _: GetRunningAnalysis,
) -> Result<RunningAnalysis, Failure> {
    let app::RunningAnalysis { is_on, images_an_hour } = app.running_analysis(caller)?;
    Ok(RunningAnalysis { enabled: is_on, images_an_hour })
}

async fn set_running_analysis(
    app: &App,
    caller: &Identity,
    SetRunningAnalysis { body }: SetRunningAnalysis,
) -> Result<RunningAnalysis, Failure> {
    let RunningAnalysis { enabled: is_on, images_an_hour } = body;
    let wanted = app::RunningAnalysis { is_on, images_an_hour };
    app.set_running_analysis(caller, wanted).await?;
    Ok(body)
}
