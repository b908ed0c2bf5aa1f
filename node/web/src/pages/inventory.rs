//! Running images by cluster and namespace, and the agents that report them.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::parse;
use futures::join;
use kedge_api::anchore::integrations::{IntegrationsQuery, ListIntegrations};
use kedge_api::kedge::running::{
    GetRunningAnalysis, ListRunningImages, RunningAnalysis, RunningQuery, SetRunningAnalysis,
};
use minijinja::context;
use minijinja::value::Serde;
use std::collections::BTreeSet;

/// Maximum number of images listed.
const ROWS: usize = 200;

pub(crate) async fn show(visit: Visit) -> Content {
    let query = RunningQuery {
        cluster: visit.query_text("cluster"),
        namespace: visit.query_text("namespace"),
        history: visit.query_as("history", parse::flag)?,
        team: super::teams::selected(&visit),
        image_digest: None,
    };
    let (running, agents, analysis) = join!(
        visit.client.call(ListRunningImages { query }),
        visit.client.call(ListIntegrations { query: IntegrationsQuery::default() }),
        visit.client.call(GetRunningAnalysis {}),
    );
    let mut running = running?.images;
    let places = || running.iter().flat_map(|image| &image.places);
    let clusters: BTreeSet<String> = places().map(|place| place.cluster.clone()).collect();
    let namespaces: BTreeSet<String> = places()
        .map(|place| place.namespace.clone())
        .filter(|namespace| !namespace.is_empty())
        .collect();
    let teams = super::teams::names(&visit).await?;
    let total = running.len();
    running.truncate(ROWS);
    Ok(context! {
        more => total - running.len(),
        images => Serde(running),
        teams,
        clusters,
        namespaces,
        // Not named `analysis`, because the template imports a macro with that name.
        setting => Serde(analysis?),
        agents => if_allowed(agents)?.map(|list| Serde(list.items)),
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let enabled = match form.action() {
        "analyze" => true,
        "leave" => false,
        _ => return Err(PageError::method_not_allowed()),
    };
    let known = visit.client.call(GetRunningAnalysis {}).await?;
    visit.client.send(SetRunningAnalysis { body: RunningAnalysis { enabled, ..known } }).await?;
    Ok("/running".to_owned())
}
