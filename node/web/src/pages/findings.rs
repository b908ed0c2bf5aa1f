//! The findings of all assets. The page's URL has the parameters of the API operation.

use crate::page::{Content, PageError, Visit};
use crate::parse;
use crate::table::{Column, Table, Window};
use crate::words::shell;
use futures::future::try_join_all;
use futures::join;
use http::StatusCode;
use kedge_api::kedge::finding_list::{
    FINDING_PAGE_DEFAULT, FINDING_PAGE_MAX, FindingGrouping, FindingPage, ListFindings,
    ListFindingsQuery,
};
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::BTreeMap;

/// Query parameters of [`ListFindings`], which the API validates.
pub(super) type Parameters = BTreeMap<String, String>;

/// Parameters that arrange the findings and do not filter them.
const LAYOUT: [&str; 4] = ["group", "sort", "offset", "limit"];
/// Boolean parameters.
const FLAGS: [&str; 3] = ["exploited", "running", "fixable"];
/// Filters that require the permission to list the inventory.
const INVENTORY_FILTERS: [&str; 3] = ["running", "cluster", "namespace"];

/// Labels and filters of the tabs. The first filter gives the number on the dashboard.
const VIEWS: [(&str, &[(&str, &str)]); 3] = [
    ("Critical and high", &[("severity", "critical,high")]),
    ("Exploited and running", &[("exploited", "true"), ("running", "true")]),
    ("All open", &[]),
];

const LEAD_ORDERS: &[&str] = &["priority", "name"];
const VULNERABILITY: Column =
    Column::new("vulnerability", "Vulnerability").sorted_by(LEAD_ORDERS).flexible();
const SEVERITY: Column = Column::new("severity", "Severity").sorted_by(&["severity"]);
const EPSS: Column = Column::new("epss", "EPSS").sorted_by(&["epss"]);
const EXPLOITED: Column = Column::new("exploited", "Exploited");
const SEVERITIES: Column = Column::new("severities", "Findings").sorted_by(&["findings"]);
pub(super) const PACKAGE: Column = Column::new("package", "Package and fixed version").flexible();
pub(super) const CONTAINERS: Column = Column::new("containers", "Running");
pub(super) const VERDICT: Column = Column::new("verdict", "Verdict");
pub(super) const STATE: Column = Column::new("state", "State");

const BY_VULNERABILITY: Table = Table {
    columns: &[
        VULNERABILITY,
        SEVERITY,
        EPSS,
        PACKAGE,
        Column::new("assets", "Affects"),
        Column::new("states", "Findings").sorted_by(&["findings"]),
    ],
    unit: ["vulnerability", "vulnerabilities"],
};
const BY_UPGRADE: Table = Table {
    columns: &[
        Column::new("package", "Upgrade").sorted_by(LEAD_ORDERS).flexible(),
        Column::new("assets", "Applies to"),
        Column::new("vulnerabilities", "Vulnerabilities"),
        EXPLOITED,
        SEVERITIES,
    ],
    unit: ["upgrade", "upgrades"],
};
const BY_ASSET: Table = Table {
    columns: &[
        Column::new("asset", "Asset").sorted_by(LEAD_ORDERS).flexible(),
        CONTAINERS,
        VERDICT,
        EXPLOITED,
        SEVERITIES,
    ],
    unit: ["asset", "assets"],
};
const UNGROUPED: Table = Table {
    columns: &[
        VULNERABILITY,
        SEVERITY,
        EPSS,
        PACKAGE,
        Column::new("asset", "Asset").flexible(),
        STATE,
    ],
    unit: ["finding", "findings"],
};

/// Returns `base` with these parameters set.
pub(super) fn with(base: &Parameters, changes: &[(&str, &str)]) -> Parameters {
    let changes = changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    base.clone().into_iter().chain(changes).collect()
}

pub(super) async fn list(visit: &Visit, parameters: Parameters) -> Result<FindingPage, PageError> {
    let operation = ListFindings { query: ListFindingsQuery::default() };
    visit.client.call_with_query(operation, parameters.into_iter().collect()).await
}

/// Returns only the counts, or `None` if a filter needs missing KEV data or a missing permission.
pub(super) async fn count(
    visit: &Visit,
    parameters: Parameters,
) -> Result<Option<FindingPage>, PageError> {
    match list(visit, with(&parameters, &[("limit", "0")])).await {
        Err(PageError::Rejected {
            status: StatusCode::CONFLICT | StatusCode::FORBIDDEN, ..
        }) => Ok(None),
        page => page.map(Some),
    }
}

pub(super) fn window(visit: &Visit, page: &FindingPage) -> Result<Window, PageError> {
    let limit = visit.query_as("limit", parse::number)?.unwrap_or(FINDING_PAGE_DEFAULT);
    Ok(Window {
        offset: visit.query_as("offset", parse::number)?.unwrap_or(0),
        limit: limit.min(FINDING_PAGE_MAX) as u64,
        row_count: page.row_count,
        next_offset: page.next_offset,
    })
}

/// Returns the `kedgectl` command that lists the same rows.
pub(super) fn command(parameters: &Parameters) -> String {
    let option = |(name, value): (&String, &String)| {
        let flag = format!("--{}", name.replace('_', "-"));
        let (flag, is_boolean) = (shell(&flag), FLAGS.contains(&name.as_str()));
        match value.as_str() {
            "true" if is_boolean => format!(" {flag}"),
            _ if is_boolean || value.starts_with('-') => format!(" {flag}={}", shell(value)),
            _ => format!(" {flag} {}", shell(value)),
        }
    };
    // `kedgectl` lists from the first row.
    let flags = parameters.iter().filter(|(name, _)| *name != "offset");
    format!("kedgectl finding list{}", flags.map(option).collect::<String>())
}

/// Returns the URL's parameters, with each boolean spelled `true` or `false`.
fn parameters(visit: &Visit) -> Result<Parameters, PageError> {
    let mut parameters = visit.parameters().clone();
    for name in FLAGS {
        if let Some(value) = visit.query_as(name, parse::flag)? {
            parameters.insert(name.to_owned(), value.to_string());
        }
    }
    Ok(parameters)
}

async fn views(visit: &Visit, current: &Parameters) -> Result<Vec<Value>, PageError> {
    let filters = VIEWS.map(|(_, filters)| with(&Parameters::new(), filters));
    let counts: Vec<_> = filters.iter().map(|filters| count(visit, filters.clone())).collect();
    let counts = try_join_all(counts).await?;
    let views = VIEWS.iter().zip(filters).zip(counts).filter_map(|((view, filters), page)| {
        Some(context! {
            label => view.0,
            count => page?.finding_count,
            is_current => filters == *current,
            filters => Serde(filters),
        })
    });
    Ok(views.collect())
}

pub(super) async fn show(visit: Visit) -> Content {
    let parameters = parameters(&visit)?;
    let group = visit.query_as("group", parse::variant)?.unwrap_or(FindingGrouping::Vulnerability);
    let table = match group {
        FindingGrouping::Vulnerability => BY_VULNERABILITY,
        FindingGrouping::Upgrade => BY_UPGRADE,
        FindingGrouping::Asset => BY_ASSET,
        FindingGrouping::Finding => UNGROUPED,
    };
    let mut filters = parameters.clone();
    filters.retain(|name, _| !LAYOUT.contains(&name.as_str()));
    let (page, views) = join!(list(&visit, parameters.clone()), views(&visit, &filters));
    let needs_inventory = INVENTORY_FILTERS.iter().any(|name| filters.contains_key(*name));
    let result = match page {
        // Keep the controls on the page, so that the visitor can remove the rejected filter.
        Err(PageError::Rejected { status, message, .. })
            if status == StatusCode::CONFLICT
                || (status == StatusCode::FORBIDDEN && needs_inventory) =>
        {
            context! { rejection => message }
        }
        page => {
            let page = page?;
            context! { layout => table.value(&visit, window(&visit, &page)?), page => Serde(page) }
        }
    };
    Ok(context! {
        views => views?,
        group => group.as_str(),
        filters => Serde(filters),
        same_as => command(&parameters),
        ..result
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_has_a_flag_for_each_parameter() {
        let filters = [
            ("exploited", "true"),
            ("min_severity", "high"),
            ("offset", "50"),
            ("package", "true"),
            ("running", "false"),
            ("text", "-a b"),
        ];
        assert_eq!(
            command(&with(&Parameters::new(), &filters)),
            "kedgectl finding list --exploited --min-severity high --package true \
             --running=false --text='-a b'"
        );
    }
}
