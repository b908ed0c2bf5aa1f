//! The context of `plan_parts.html`, which the pages of images and sources share.

use crate::page::{PageError, Visit};
use crate::pages::findings::{self, Parameters, with};
use kedge_api::kedge::finding_list::{FINDING_PAGE_MAX, FindingRow};
use kedge_api::kedge::fix_plan::{FixPlan, FixStep};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Returns the plan of an asset, or the reason why it is missing. A failed plan must not hide the
/// rest of the page.
pub(super) async fn section(visit: &Visit, asset: &str, plan: Result<FixPlan, PageError>) -> Value {
    let plan = match plan {
        Ok(plan) => plan,
        Err(error) => return context! { plan_problem => error.value() },
    };
    let main = plan.main_steps().len();
    let rows = match plan.steps.iter().any(|step| !step.required) {
        true => fixable_packages(visit, asset).await,
        false => Vec::new(),
    };
    let due_dates: Vec<_> = plan.steps.iter().map(|step| due_date(step, &rows)).collect();
    context! {
        due_dates => Serde(due_dates),
        main_count => main,
        markdown => plan.markdown(),
        plan => Serde(plan),
    }
}

/// Returns no rows if the request fails, because the plan is useful without due dates.
async fn fixable_packages(visit: &Visit, asset: &str) -> Vec<FindingRow> {
    let limit = FINDING_PAGE_MAX.to_string();
    let filters = [
        ("asset", asset),
        ("fixable", "true"),
        ("group", "upgrade"),
        ("sort", "due"),
        ("limit", limit.as_str()),
    ];
    findings::list(visit, with(&Parameters::new(), &filters)).await.unwrap_or_default().rows
}

/// Returns the earliest due date of the fixable findings in a step's packages.
fn due_date(step: &FixStep, rows: &[FindingRow]) -> Option<String> {
    let own = rows.iter().filter(|row| {
        step.packages.iter().any(|it| it.name == row.package.name && it.from == row.package.version)
    });
    own.filter_map(|row| row.due_at).min().map(|time| time.to_string())
}
