//! The steps of fix plans in tickets and in messages about blocked images. A message is sent
//! without the steps that cannot be computed.

use super::fix_plan::{SelectedFindings, image_plan, plan_image, plan_source};
use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{
    FIX_COMMAND_BYTES_MAX, IMAGE_FIXES_MAX, TICKET_FIXES_BYTES_MAX, TICKET_PLANS_MAX,
    TICKET_PLANS_TIMEOUT,
};
use kedge_actors::estate::finding_list::{Asset, AssetKind, FindingQuery, Grouping, RowOrder};
use kedge_api::kedge::finding_list::FINDING_PAGE_MAX;
use kedge_api::kedge::fix_plan::{
    FixPlanQuery, FixStep, FixStepKind, PlanFinding, SourceFixPlanQuery, StepInstruction,
};
use kedge_model::image::Image;
use kedge_notify::asset::{FIXES_DETAIL, FIXES_NOTE_DETAIL, Fix, FixCommand};
use kedge_state::policy;
use tokio::time::{Instant, timeout_at};

/// Lets the notification service request fix plans.
pub(super) fn start(cx: &Context) {
    let weak = cx.downgrade();
    cx.system().notifications().set_planner(Box::new(move |image, tag| {
        let cx = weak.upgrade();
        Box::pin(async move {
            let Some(cx) = cx else { return Vec::new() };
            required_fixes(&cx, &image, &tag).await.unwrap_or_else(|error| {
                tracing::warn!(image = %image.digest, %error, "failed to compute fix plan");
                Vec::new()
            })
        })
    }));
}

async fn required_fixes(cx: &Context, image: &Image, tag: &str) -> Result<Vec<Fix>, AppError> {
    let Some(policy) = cx.handle().read(|view| policy::active(view, &image.account))? else {
        return Ok(Vec::new());
    };
    let plan = image_plan(cx, image, tag, &policy.id).await?;
    Ok(plan.steps.iter().filter(|step| step.required).take(IMAGE_FIXES_MAX).map(to_fix).collect())
}

/// Puts an instruction on one line, because not every markup has code blocks. Of a diff, only the
/// new line remains. Otherwise, only XML has several lines.
fn to_command(instruction: &StepInstruction) -> Option<FixCommand> {
    let lines = instruction.text.lines();
    let lines: Vec<&str> = match instruction.language.as_str() {
        "diff" => lines.filter_map(|line| line.strip_prefix('+')).collect(),
        _ => lines.collect(),
    };
    let text = Some(lines.join(" ")).filter(|text| text.len() <= FIX_COMMAND_BYTES_MAX)?;
    Some(FixCommand { label: instruction.label.clone(), text })
}

fn to_fix(step: &FixStep) -> Fix {
    Fix {
        change: step.headline(),
        description: step.description.clone(),
        commands: step.instructions.iter().filter_map(to_command).collect(),
        assets: Vec::new(),
    }
}

/// Returns the details of a ticket: the steps that fix its findings in its most urgent assets.
pub(super) async fn ticket_details(
    cx: &Context,
    caller: &Identity,
    query: &FindingQuery,
) -> Result<Vec<(String, String)>, AppError> {
    let deadline = Instant::now() + TICKET_PLANS_TIMEOUT;
    let query = FindingQuery {
        order: RowOrder::Priority,
        offset: 0,
        limit: TICKET_PLANS_MAX,
        ..query.regrouped(Grouping::Asset)
    };
    let assets = cx.system().estate().findings(&caller.account, query.clone()).await?.page;
    let (mut fixes, mut planned_count) = (Vec::<Fix>::new(), 0);
    for asset in assets.rows.iter().map(|row| &row.asset) {
        let steps = match timeout_at(deadline, selected_steps(cx, caller, &query, asset)).await {
            Ok(Ok(steps)) => steps,
            Ok(Err(error)) => {
                tracing::warn!(asset = asset.id(), %error, "failed to compute fix plan");
                continue;
            }
            Err(_) => break,
        };
        planned_count += 1;
        for fix in steps.iter().map(to_fix) {
            let is_same = |it: &Fix| {
                (&it.change, &it.description, &it.commands)
                    == (&fix.change, &fix.description, &fix.commands)
            };
            let index = fixes.iter().position(is_same).unwrap_or(fixes.len());
            fixes.extend((index == fixes.len()).then_some(fix));
            fixes[index].assets.push(asset.name().to_owned());
        }
    }
    Ok(to_details(fixes, planned_count, assets.row_count))
}

fn to_details(mut fixes: Vec<Fix>, planned_count: u64, asset_count: u64) -> Vec<(String, String)> {
    let encode = |fixes: &[Fix]| serde_json::to_string(fixes).expect("it has no maps");
    let (step_count, mut bytes) = (fixes.len(), 0);
    let fitting = fixes.chunks(1).take_while(|fix| {
        bytes += encode(fix).len();
        bytes <= TICKET_FIXES_BYTES_MAX
    });
    let count = fitting.count();
    fixes.truncate(count);
    if fixes.is_empty() {
        return Vec::new();
    }
    let mut notes = Vec::new();
    if planned_count < asset_count {
        notes.push(format!("These steps cover {planned_count} of {asset_count} assets."));
    }
    if count < step_count {
        notes.push(format!("Only {count} of {step_count} steps are listed."));
    }
    let mut details = vec![(FIXES_DETAIL.to_owned(), encode(&fixes))];
    if !notes.is_empty() {
        let note = format!("{} See the fix plan of each asset for the rest.", notes.join(" "));
        details.push((FIXES_NOTE_DETAIL.to_owned(), note));
    }
    details
}

/// Returns the steps of an asset's plan that fix a selected vulnerability in a selected package.
async fn selected_steps(
    cx: &Context,
    caller: &Identity,
    query: &FindingQuery,
    asset: &Asset,
) -> Result<Vec<FixStep>, AppError> {
    let rows = |grouping| {
        let mut query = FindingQuery { limit: FINDING_PAGE_MAX, ..query.regrouped(grouping) };
        query.assets.ids = vec![asset.id()];
        cx.system().estate().findings(&caller.account, query)
    };
    let vulnerabilities = rows(Grouping::Vulnerability).await?.page.rows;
    let packages = rows(Grouping::Upgrade).await?.page.rows;
    let selected = SelectedFindings {
        vulnerabilities: vulnerabilities.iter().map(|row| row.record.id.clone()).collect(),
        packages: packages.iter().map(|row| row.record.package.clone()).collect(),
    };

    let mut steps = match asset.kind {
        AssetKind::Image => {
            let query = FixPlanQuery::default();
            plan_image(cx, caller, &asset.id(), query, Some(selected.clone())).await?.steps
        }
        AssetKind::Source | AssetKind::Sbom => {
            let query = SourceFixPlanQuery::default();
            plan_source(cx, caller, &asset.id(), query, Some(selected.clone())).await?.steps
        }
    };

    let is_selected = |it: &PlanFinding| selected.contains(&it.vulnerability, &it.package);
    let helps = |step: &FixStep| step.fixed.iter().any(is_selected);
    let needs_base = steps.iter().any(|step| step.needs_base && helps(step));
    steps.retain(|step| helps(step) || (needs_base && step.kind == FixStepKind::BaseImage));
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_has_one_line() {
        let command = |language: &str, text: &str| {
            let (language, text) = (language.into(), text.into());
            to_command(&StepInstruction { label: String::new(), language, text }).map(|it| it.text)
        };
        assert_eq!(command("diff", "-FROM a:1\n+FROM a:2").unwrap(), "FROM a:2");
        assert_eq!(command("xml", "<a/>\n<b/>").unwrap(), "<a/> <b/>");
        assert_eq!(command("sh", &"a".repeat(FIX_COMMAND_BYTES_MAX + 1)), None);
    }

    #[test]
    fn a_ticket_reports_the_steps_and_assets_that_it_omits() {
        let fix = Fix { description: "a".repeat(TICKET_FIXES_BYTES_MAX / 3), ..Fix::default() };
        assert_eq!(to_details(vec![fix.clone()], 1, 1).len(), 1);
        let details = to_details(vec![fix; 4], 5, 9);
        assert!(details[0].1.len() <= TICKET_FIXES_BYTES_MAX);
        let note = &details[1].1;
        assert!(note.starts_with("These steps cover 5 of 9 assets. Only 2 of 4 steps"), "{note}");
    }
}
