//! Action plans.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::anchore::actions::{
    ActionPlan, ActionPlanResolution, ActionPlansQuery, AddActionPlan, GetActionPlans, Operations,
};
use kedge_app::App;
use kedge_app::actions::PlanFilter;
use kedge_app::identity::Identity;
use kedge_model::action_plan::{self, Draft, Resolution};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_action_plans).add(add_action_plan)
}

fn plan(plan: action_plan::ActionPlan) -> ActionPlan {
    let (uuid, created_at) = (plan.id(), plan.created_at.to_string());
    let Draft {
        kind,
        image_tag,
        image_digest,
        policy_id,
        resolutions,
        endpoint,
        configuration_id,
        subject,
        message,
    } = plan.draft;
    let resolution =
        |Resolution { trigger_ids, content }| ActionPlanResolution { trigger_ids, content };
    ActionPlan {
        kind,
        image_tag,
        image_digest,
        policy_id,
        resolutions: resolutions.into_iter().map(resolution).collect(),
        endpoint,
        configuration_id,
        subject,
        message,
        uuid,
        last_updated: created_at.clone(),
        created_at,
    }
}

fn draft(plan: ActionPlan) -> Draft {
    let ActionPlan {
        kind,
        image_tag,
        image_digest,
        policy_id,
        resolutions,
        endpoint,
        configuration_id,
        subject,
        message,
        uuid: _,
        created_at: _,
        last_updated: _,
    } = plan;
    let resolution =
        |ActionPlanResolution { trigger_ids, content }| Resolution { trigger_ids, content };
    Draft {
        kind,
        image_tag,
        image_digest,
        policy_id,
        resolutions: resolutions.into_iter().map(resolution).collect(),
        endpoint,
        configuration_id,
        subject,
        message,
    }
}

async fn get_action_plans(
    app: &App,
    caller: &Identity,
    GetActionPlans { query }: GetActionPlans,
) -> Result<Vec<ActionPlan>, Failure> {
    let ActionPlansQuery { image_tag, image_digest, created_after: after } = query;
    let filter = PlanFilter { image_tag, image_digest, after };
    let plans = app.list_action_plans(caller, filter).await?;
    Ok(plans.into_iter().map(plan).collect())
}

async fn add_action_plan(
    app: &App,
    caller: &Identity,
    AddActionPlan { body }: AddActionPlan,
) -> Result<ActionPlan, Failure> {
    Ok(plan(app.add_action_plan(caller, draft(body)).await?))
}
