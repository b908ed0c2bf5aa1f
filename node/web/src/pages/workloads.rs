//! The running workloads by cluster, and the agents that report them. The page's URL has the
//! parameters of the API operation.

use super::assets::{self, DEFAULT_ORDER, EXPLOITED, FINDINGS, OVERDUE, TEAM, VERDICT};
use super::findings;
use crate::form::Form;
use crate::links;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::table::{Column, Table};
use futures::join;
use kedge_api::anchore::integrations::{IntegrationsQuery, ListIntegrations};
use kedge_api::kedge::running::{GetRunningAnalysis, RunningAnalysis, SetRunningAnalysis};
use kedge_api::kedge::workloads::{ListWorkloads, ListWorkloadsQuery};
use minijinja::value::Serde;
use minijinja::{Value, context};

const PATH: &str = "/workloads";

const TABLE: Table = Table {
    columns: &[
        Column::new("namespace", "Namespace").sorted_by(&["namespace"]),
        Column::new("name", "Workload and image").sorted_by(&["name"]).flexible(),
        VERDICT,
        FINDINGS,
        Column::new("top", "Top finding"),
        EXPLOITED,
        OVERDUE,
        Column::new("pods", "Pods").sorted_by(&["pods"]),
        TEAM,
    ],
    unit: ["workload", "workloads"],
};

pub(crate) async fn show(visit: Visit) -> Content {
    let parameters = findings::parameters(&visit)?;
    let list = ListWorkloads { query: ListWorkloadsQuery::default() };
    let (page, controls, agents, analysis) = join!(
        visit.client.call_with_query(list, parameters.clone().into_iter().collect()),
        assets::controls(&visit, "workload", &parameters),
        visit.client.call(ListIntegrations { query: IntegrationsQuery::default() }),
        visit.client.call(GetRunningAnalysis {}),
    );
    let result: Value = match page {
        Ok(page) => {
            let window = assets::window(&visit, page.row_count, page.next_offset)?;
            let layout = TABLE.value_in_order(&visit, window, DEFAULT_ORDER);
            context! { layout, page => Serde(page) }
        }
        Err(error) => assets::rejection(error, &parameters)?,
    };
    Ok(context! {
        controls => controls?,
        setting => if_allowed(analysis)?.map(Serde),
        agents => if_allowed(agents)?.map(|list| Serde(list.items)),
        ..result
    })
}

/// Redirects from the former list of running images, unless its form was rejected.
pub(crate) async fn show_former(visit: Visit) -> Content {
    if visit.form().is_some() {
        return show(visit).await;
    }
    let mut filters = visit.parameters().clone();
    filters.retain(|name, _| ["cluster", "namespace", "team"].contains(&name.as_str()));
    Err(PageError::Redirect(links::place(PATH, &filters)))
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let enabled = match form.action() {
        "analyze" => true,
        "leave" => false,
        _ => return Err(PageError::method_not_allowed()),
    };
    let known = visit.client.call(GetRunningAnalysis {}).await?;
    visit.client.send(SetRunningAnalysis { body: RunningAnalysis { enabled, ..known } }).await?;
    Ok(format!("{PATH}?done=saved"))
}
