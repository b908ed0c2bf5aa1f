//! The running workloads by cluster, and the agents that report them. The page's URL has the
//! parameters of the API operation.

mod refused;

use super::assets::{self, DEFAULT_ORDER, EXPLOITED, FINDINGS, OVERDUE, TEAM, VERDICT};
use super::findings;
use crate::form::Form;
use crate::links;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::table::{Column, Table};
use futures::join;
use kedge_api::anchore::integrations::{IntegrationsQuery, ListIntegrations};
use kedge_api::kedge::admission::{AdmissionWebhook, ListAdmissionWebhooks};
use kedge_api::kedge::running::{GetRunningAnalysis, RunningAnalysis, SetRunningAnalysis};
use kedge_api::kedge::workloads::{ListWorkloads, ListWorkloadsQuery};
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::BTreeMap;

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

/// Returns the distinct ways in which a webhook treats an image that fails the policy.
fn admission_modes(webhook: &AdmissionWebhook) -> Vec<&str> {
    let mut modes = Vec::new();
    let mut unmatched = Some(webhook.unmatched.as_str());
    for rule in &webhook.rules {
        modes.push(match rule.mode.as_deref() {
            None | Some("policy") => rule.failed.as_deref().unwrap_or("block"),
            Some("analysis") => "analysis only",
            Some(mode) => mode,
        });
        let selectors = [&rule.namespaces, &rule.labels, &rule.service_accounts, &rule.images];
        if selectors.iter().all(|patterns| patterns.is_empty()) {
            // This rule matches every image, so nothing after it applies.
            unmatched = None;
            break;
        }
    }
    modes.extend(unmatched);
    modes.sort_unstable();
    modes.dedup();
    modes
}

pub(crate) async fn show(visit: Visit) -> Content {
    let parameters = findings::parameters(&visit)?;
    let list = ListWorkloads { query: ListWorkloadsQuery::default() };
    let (page, controls, agents, analysis, webhooks, refused) = join!(
        visit.client.call_with_query(list, parameters.clone().into_iter().collect()),
        assets::controls(&visit, "workload", &parameters),
        visit.client.call(ListIntegrations { query: IntegrationsQuery::default() }),
        visit.client.call(GetRunningAnalysis {}),
        visit.client.call(ListAdmissionWebhooks {}),
        refused::rows(&visit),
    );
    let admission: Option<BTreeMap<String, String>> = if_allowed(webhooks)?.map(|list| {
        list.webhooks.iter().map(|it| (it.name.clone(), admission_modes(it).join(" or "))).collect()
    });
    let result: Value = match page {
        Ok(page) => {
            let window = assets::window(&visit, page.row_count, page.next_offset)?;
            let layout = TABLE.value_in_order(&visit, window, DEFAULT_ORDER);
            context! { layout, page => Serde(page) }
        }
        Err(error) => assets::rejection(error, &parameters)?,
    };
    Ok(context! {
        admission => admission.map(Serde),
        controls => controls?,
        refused => refused?,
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
