//! The findings of all assets. The page's URL has the parameters of the API operation.

pub(crate) mod triage;
pub(crate) mod views;

use crate::page::{Content, PageError, Visit, if_allowed, other_accounts};
use crate::pages::notifications::endpoint_choices;
use crate::table::{Column, Table, Window};
use crate::words::shell;
use crate::{links, parse};
use futures::join;
use http::StatusCode;
use kedge_api::kedge::finding_list::{
    FINDING_PAGE_DEFAULT, FINDING_PAGE_MAX, FindingGrouping, FindingPage, ListFindings,
    ListFindingsQuery,
};
use kedge_api::kedge::teams::{ListTeams, NO_TEAM};
use minijinja::context;
use minijinja::value::Serde;
use std::collections::BTreeMap;

/// Query parameters of [`ListFindings`], which the API validates.
pub(super) type Parameters = BTreeMap<String, String>;

/// Parameters that arrange the findings and do not filter them.
const LAYOUT: [&str; 4] = ["group", "sort", "offset", "limit"];
/// Boolean parameters.
const FLAGS: [&str; 4] = ["exploited", "running", "fixable", "overdue"];

const LEAD_ORDERS: &[&str] = &["priority", "name"];
pub(super) const VULNERABILITY: Column =
    Column::new("vulnerability", "Vulnerability").sorted_by(LEAD_ORDERS).flexible();
pub(super) const SEVERITY: Column =
    Column::new("severity", "Severity").sorted_by(&["severity", "epss"]);
const EXPLOITED: Column = Column::new("exploited", "Exploited");
const SEVERITIES: Column = Column::new("severities", "Findings").sorted_by(&["findings"]);
const AFFECTS: Column = Column::new("assets", "Affects");
const TEAMS: Column = Column::new("teams", "Teams");
const OVERDUE: Column = Column::new("overdue", "Overdue");
pub(super) const PACKAGE: Column = Column::new("package", "Package and fixed version").flexible();
pub(super) const TEAM: Column = Column::new("teams", "Team");
pub(super) const VERDICT: Column = Column::new("verdict", "Verdict");
pub(super) const STATE: Column = Column::new("state", "State");
pub(super) const FIRST_SEEN: Column =
    Column::new("first_seen", "First seen").sorted_by(&["first_seen"]);
pub(super) const DUE: Column = Column::new("due", "Due").sorted_by(&["due"]);

const BY_VULNERABILITY: Table = Table {
    columns: &[
        VULNERABILITY,
        SEVERITY,
        PACKAGE,
        AFFECTS,
        TEAMS,
        Column::new("states", "State").sorted_by(&["findings"]),
        FIRST_SEEN,
        DUE,
    ],
    unit: ["vulnerability", "vulnerabilities"],
};
const BY_UPGRADE: Table = Table {
    columns: &[
        Column::new("package", "Upgrade").sorted_by(&["risk", "priority", "name"]).flexible(),
        Column::new("assets", "Applies to"),
        TEAMS,
        EXPLOITED,
        SEVERITIES,
        OVERDUE,
        FIRST_SEEN,
        DUE,
    ],
    unit: ["upgrade", "upgrades"],
};
const BY_ASSET: Table = Table {
    columns: &[
        Column::new("asset", "Asset").sorted_by(LEAD_ORDERS).flexible(),
        Column::new("containers", "Running"),
        TEAM,
        VERDICT,
        EXPLOITED,
        SEVERITIES,
        OVERDUE,
        FIRST_SEEN,
        DUE,
    ],
    unit: ["asset", "assets"],
};
const BY_TEAM: Table = Table {
    columns: &[
        Column::new("team", "Team").sorted_by(LEAD_ORDERS),
        AFFECTS,
        Column::new("package", "Most urgent package").flexible(),
        EXPLOITED,
        SEVERITIES,
        OVERDUE,
        FIRST_SEEN,
        DUE,
    ],
    unit: ["team", "teams"],
};
const UNGROUPED: Table = Table {
    columns: &[
        VULNERABILITY,
        SEVERITY,
        PACKAGE,
        Column::new("asset", "Asset").flexible(),
        TEAM,
        STATE,
        FIRST_SEEN,
        DUE,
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
    list_command("finding", parameters)
}

/// Returns `kedgectl NOUN list` with a flag for each parameter.
pub(super) fn list_command(noun: &str, parameters: &Parameters) -> String {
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
    format!("kedgectl {noun} list{}", flags.map(option).collect::<String>())
}

/// Returns the URL's parameters, with each boolean spelled `true` or `false`.
pub(super) fn parameters(visit: &Visit) -> Result<Parameters, PageError> {
    let mut parameters = visit.parameters().clone();
    parameters.remove("done");
    for name in FLAGS {
        if let Some(value) = visit.query_as(name, parse::flag)? {
            parameters.insert(name.to_owned(), value.to_string());
        }
    }
    Ok(parameters)
}

pub(crate) async fn show(visit: Visit) -> Content {
    let parameters = parameters(&visit)?;
    let group = visit.query_as("group", parse::variant)?.unwrap_or(FindingGrouping::Vulnerability);
    let table = match group {
        FindingGrouping::Vulnerability => BY_VULNERABILITY,
        FindingGrouping::Upgrade => BY_UPGRADE,
        FindingGrouping::Asset => BY_ASSET,
        FindingGrouping::Team => BY_TEAM,
        FindingGrouping::Finding => UNGROUPED,
    };
    let saved = views::saved(&visit).await?;
    if let Some(expanded) = views::expand(&saved, &parameters) {
        return Err(PageError::Redirect(links::place("/findings", &expanded)));
    }
    let mut filters = parameters.clone();
    filters.retain(|name, _| !LAYOUT.contains(&name.as_str()));
    let (page, built_in, pending_count, teams, endpoints) = join!(
        list(&visit, parameters.clone()),
        views::built_in(&visit, &filters),
        views::pending_count(&visit),
        visit.client.call(ListTeams {}),
        endpoint_choices(&visit),
    );
    let is_empty = match &page {
        Ok(page) => page.coverage.assets == 0 && filters.is_empty(),
        Err(error) => error.status() == StatusCode::FORBIDDEN,
    };
    let other_accounts = if is_empty { other_accounts(&visit).await? } else { Vec::new() };
    let can_recover = !filters.is_empty() || !other_accounts.is_empty();
    let result = match page {
        // Keep the controls on the page, so that the visitor can remove the rejected filter or
        // switch to another account.
        Err(PageError::Rejected { status, message, .. })
            if matches!(status, StatusCode::CONFLICT | StatusCode::NOT_FOUND)
                || (status == StatusCode::FORBIDDEN && can_recover) =>
        {
            context! { rejection => message }
        }
        page => {
            let page = page?;
            context! { layout => table.value(&visit, window(&visit, &page)?), page => Serde(page) }
        }
    };
    let teams = if_allowed(teams)?.unwrap_or_default().teams;
    let teams = teams.iter().map(|team| [team.name.as_str(); 2]);
    let team_options: Vec<_> =
        [["", "Any"]].into_iter().chain(teams).chain([[NO_TEAM, "No team"]]).collect();
    let mut unpaged = parameters.clone();
    unpaged.remove("offset");
    Ok(context! {
        other_accounts,
        views => built_in?,
        saved_views => saved.iter().map(|view| views::tab(view, &filters)).collect::<Vec<_>>(),
        pending_count => pending_count?,
        team_options => Serde(team_options),
        endpoints => endpoints?,
        filter_text => links::query_string(&unpaged),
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
