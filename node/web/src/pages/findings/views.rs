//! The tabs of the Findings page: built-in views with their counts, and saved views.

use super::{LAYOUT, Parameters, count, with};
use crate::form::Form;
use crate::links;
use crate::page::{PageError, Visit, if_allowed};
use futures::future::try_join_all;
use kedge_api::kedge::triage::{DeleteView, ListViews, PutView, SavedView, ViewRequest};
use kedge_api::kedge::waivers::{ListWaivers, ListWaiversQuery};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Labels and filters. The first filter gives the number on the overview.
const BUILT_IN: [(&str, &[(&str, &str)]); 5] = [
    ("Critical and high", &[("severity", "critical,high")]),
    ("New this week", &[("max_age_days", "7")]),
    ("Exploited and running", &[("exploited", "true"), ("running", "true")]),
    ("Overdue", &[("overdue", "true")]),
    ("All open", &[]),
];

pub(super) async fn built_in(visit: &Visit, current: &Parameters) -> Result<Vec<Value>, PageError> {
    let filters = BUILT_IN.map(|(_, filters)| with(&Parameters::new(), filters));
    let counts: Vec<_> = filters.iter().map(|filters| count(visit, filters.clone())).collect();
    let counts = try_join_all(counts).await?;
    let views = BUILT_IN.iter().zip(filters).zip(counts).filter_map(|((view, filters), page)| {
        Some(context! {
            label => view.0,
            count => page?.finding_count,
            is_current => filters == *current,
            filters => Serde(filters),
        })
    });
    Ok(views.collect())
}

/// Returns the number of requests that await approval, if the visitor may list them.
pub(super) async fn pending_count(visit: &Visit) -> Result<Option<usize>, PageError> {
    let query = ListWaiversQuery { limit: Some(0), ..Default::default() };
    Ok(if_allowed(visit.client.call(ListWaivers { query }).await)?.map(|list| list.counts.pending))
}

pub(super) async fn saved(visit: &Visit) -> Result<Vec<SavedView>, PageError> {
    Ok(if_allowed(visit.client.call(ListViews {}).await)?.unwrap_or_default().views)
}

/// Replaces the parameter `view` with the view's parameters, so that the controls show them.
pub(super) fn expand(views: &[SavedView], parameters: &Parameters) -> Option<Parameters> {
    let name = parameters.get("view")?;
    let view = views.iter().find(|view| view.name == *name)?;
    let mut expanded = links::parse_query(&view.filter);
    expanded.extend(parameters.clone());
    expanded.remove("view");
    Some(expanded)
}

pub(super) fn tab(view: &SavedView, current: &Parameters) -> Value {
    let parameters = links::parse_query(&view.filter);
    let mut filters = parameters.clone();
    filters.retain(|name, _| !LAYOUT.contains(&name.as_str()));
    context! {
        name => view.name.as_str(),
        link => links::page("/findings", &parameters),
        endpoints => Serde(&view.endpoints),
        is_current => filters == *current,
    }
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let (name, filter) = (form.text("name").to_owned(), form.text("filter").to_owned());
    let mut query = links::parse_query(&filter);
    let done = match form.action() {
        "save-view" if name.is_empty() => return Err(PageError::invalid("Enter a view name.")),
        "save-view" => {
            let endpoints = form.all("endpoint").map(str::to_owned).collect();
            visit.client.send(PutView { name, body: ViewRequest { filter, endpoints } }).await?;
            "saved"
        }
        "delete-view" => {
            visit.client.send(DeleteView { name }).await?;
            "deleted"
        }
        _ => return Err(PageError::method_not_allowed()),
    };
    query.insert("done".to_owned(), done.to_owned());
    Ok(links::place("/findings", &query))
}
