//! Action plans, which record the planned remediation of an image that a policy stops.

use crate::Context;
use crate::activity::notifications;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::text::time;
use kedge_api::anchore::actions::{
    ActionPlan, ActionPlanResolution, ActionPlansQuery, AddActionPlan, GetActionPlans, Operations,
};
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::action_plan::{self, Answer, Change, Draft, Resolution};
use kedge_model::event::EventLevel;
use kedge_model::notification::{
    Delivery, DeliveryState, EndpointKind, Resource, SendResult, Topic,
};
use kedge_notify::message::Message;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_action_plans).add(add_action_plan)
}

async fn get_action_plans(
    cx: &Context,
    caller: &Identity,
    GetActionPlans { query }: GetActionPlans,
) -> Result<Vec<ActionPlan>, AppError> {
    let ActionPlansQuery { image_tag, image_digest, created_after } = query;
    let after = created_after.as_deref().map(|text| time("created_after", text)).transpose()?;
    let account = caller.account.clone();
    let read =
        move |handle: &Handle| handle.read(|view| kedge_state::action_plan::list(view, &account));
    let mut plans = cx.read_blocking(read).await?;
    let matches = |filter: &Option<String>, text: &str| filter.as_ref().is_none_or(|it| it == text);
    plans.retain(|plan| {
        matches(&image_tag, &plan.draft.image_tag)
            && matches(&image_digest, &plan.draft.image_digest)
            && after.is_none_or(|after| plan.created_at > after)
    });
    Ok(plans.into_iter().map(to_api).collect())
}

/// Stores an action plan. A plan that names an endpoint is stored only after a successful delivery.
async fn add_action_plan(
    cx: &Context,
    caller: &Identity,
    AddActionPlan { body }: AddActionPlan,
) -> Result<ActionPlan, AppError> {
    let draft = to_draft(body);
    let has_content = draft.resolutions.iter().any(|it| !it.content.trim().is_empty());
    if draft.message.trim().is_empty() && !has_content {
        let text = "an action plan requires a message or a resolution with content";
        return Err(AppError::invalid(text));
    }
    if !draft.endpoint.is_empty() || !draft.configuration_id.is_empty() {
        send_plan(cx, caller, &draft).await?;
    }
    let change = Change::Add { account: caller.account.clone(), draft };
    let Answer::Plan(plan) = cx.change(caller.caller(), change).await?;
    Ok(to_api(*plan))
}

async fn send_plan(cx: &Context, caller: &Identity, draft: &Draft) -> Result<(), AppError> {
    let kind = EndpointKind::parse(&draft.endpoint).ok_or_else(|| {
        let kinds = EndpointKind::ALL.map(EndpointKind::as_str).join(", ");
        AppError::invalid(format!("endpoint must be one of {kinds}"))
    })?;
    let endpoint =
        notifications::get_endpoint(cx, caller, Some(kind), &draft.configuration_id)?.endpoint;
    let notifications = cx.system().notifications();
    let secrets = notifications.open(&endpoint)?;
    let message = Message::of(&to_delivery(caller, draft, cx.now()), &endpoint.console_url);
    let response = notifications.send(&endpoint, &secrets, &message).await?;
    if response.result == SendResult::Delivered {
        return Ok(());
    }
    let text = format!("failed to deliver the action plan to the endpoint: {}", response.text);
    Err(AppError::refused(400, "endpoint_refused", text))
}

/// Wraps a plan in an event delivery, the format that endpoints receive.
fn to_delivery(caller: &Identity, draft: &Draft, now: Timestamp) -> Delivery {
    let resolutions = draft.resolutions.iter().map(|it| {
        let triggers = it.trigger_ids.join(", ");
        (if triggers.is_empty() { "resolution".to_owned() } else { triggers }, it.content.clone())
    });
    let texts = [draft.subject.trim(), draft.message.trim()];
    let texts: Vec<&str> = texts.into_iter().filter(|text| !text.is_empty()).collect();
    let resource = Resource {
        account: caller.account.clone(),
        id: draft.image_tag.clone(),
        note: draft.image_digest.clone(),
    };
    let topic = Topic {
        event: "user.action_plan.created".to_owned(),
        level: EventLevel::Info,
        message: texts.join(": "),
        resource_kind: "image_tag".to_owned(),
        count: 1,
        resources: vec![resource],
        details: resolutions.collect(),
        vulnerabilities: Vec::new(),
        has_more: false,
    };
    // A plan is sent only once, so the time is enough to identify the delivery.
    let number = now.0.cast_unsigned();
    Delivery {
        account: caller.account.clone(),
        number,
        endpoint: draft.configuration_id.clone(),
        state: DeliveryState::Open,
        due_at: now,
        topics: vec![topic],
        more_count: 0,
        created_at: now,
        attempt_count: 1,
        tried_at: Some(now),
        last: None,
    }
}

fn to_api(plan: action_plan::ActionPlan) -> ActionPlan {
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

fn to_draft(plan: ActionPlan) -> Draft {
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
