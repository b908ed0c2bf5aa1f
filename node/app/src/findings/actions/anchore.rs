//! Action plans.

use crate::Context;
use crate::error::AppError;
use crate::findings::actions;
use crate::findings::actions::PlanFilter;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::actions::{
    ActionPlan, ActionPlanResolution, ActionPlansQuery, AddActionPlan, GetActionPlans, Operations,
};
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
    cx: &Context,
    caller: &Identity,
    GetActionPlans { query }: GetActionPlans,
) -> Result<Vec<ActionPlan>, AppError> {
    let ActionPlansQuery { image_tag, image_digest, created_after: after } = query;
    let filter = PlanFilter { image_tag, image_digest, after };
    let plans = actions::list_action_plans(cx, caller, filter).await?;
    Ok(plans.into_iter().map(plan).collect())
}

async fn add_action_plan(
    cx: &Context,
    caller: &Identity,
    AddActionPlan { body }: AddActionPlan,
) -> Result<ActionPlan, AppError> {
    Ok(plan(actions::add_action_plan(cx, caller, draft(body)).await?))
}
