//! Action plans: what somebody decided to do about an image that a policy stops.

pub(crate) mod anchore;

use crate::Context;
use crate::activity::notifications;
use crate::error::AppError;
use crate::identity::Identity;
use crate::text::time;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::action_plan::{self, ActionPlan, Draft};
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::event::EventLevel;
use kedge_model::notification::{
    Delivery, DeliveryState, EndpointKind, Resource, SendResult, Topic,
};
use kedge_model::permission::Permission;
use kedge_notify::message::Message;

/// Which plans; every given field must fit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PlanFilter {
    /// For this tag.
    pub image_tag: Option<String>,
    /// For this image.
    pub image_digest: Option<String>,
    /// Made after this RFC 3339 time.
    pub after: Option<String>,
}

/// Action plans of the account, the newest first.
///
/// # Errors
/// 400 for a malformed filter, 403.
pub(crate) async fn list_action_plans(
    cx: &Context,
    caller: &Identity,
    filter: PlanFilter,
) -> Result<Vec<ActionPlan>, AppError> {
    cx.allow(caller, Permission::GetActions)?;
    let after = filter.after.as_deref().map(|text| time("created_after", text)).transpose()?;
    let account = caller.account.clone();
    let read =
        move |handle: &Handle| handle.read(|view| kedge_state::action_plan::list(view, &account));
    let mut plans = cx.read_blocking(read).await?;
    let is = |wanted: &Option<String>, text: &str| wanted.as_ref().is_none_or(|it| it == text);
    plans.retain(|plan| {
        is(&filter.image_tag, &plan.draft.image_tag)
            && is(&filter.image_digest, &plan.draft.image_digest)
            && after.is_none_or(|after| plan.created_at > after)
    });
    Ok(plans)
}

/// Keeps an action plan, once its endpoint has taken it, if it names one.
///
/// # Errors
/// 400 for an empty plan, over a limit, and when the endpoint does not take it; 403, 404 when there is
/// no such endpoint.
pub(crate) async fn add_action_plan(
    cx: &Context,
    caller: &Identity,
    draft: Draft,
) -> Result<ActionPlan, AppError> {
    cx.allow(caller, Permission::AddAction)?;
    let has_content = draft.resolutions.iter().any(|it| !it.content.trim().is_empty());
    if draft.message.trim().is_empty() && !has_content {
        let text = "an action plan requires a message or a resolution with content";
        return Err(AppError::invalid(text));
    }
    if !draft.endpoint.is_empty() || !draft.configuration_id.is_empty() {
        send_plan(cx, caller, &draft).await?;
    }
    let change = action_plan::Change::Add { account: caller.account.clone(), draft };
    let command = Command::Entity(Box::new(Change::ActionPlan(change)));
    let response = cx.propose(caller.caller(), command).await?;
    if let Response::Entity(answer) = response
        && let Answer::ActionPlan(action_plan::Answer::Plan(plan)) = *answer
    {
        return Ok(*plan);
    }
    Err(AppError::unexpected("an action plan"))
}

/// Tells an endpoint of a plan.
async fn send_plan(cx: &Context, caller: &Identity, draft: &Draft) -> Result<(), AppError> {
    let kind = EndpointKind::parse(&draft.endpoint).ok_or_else(|| {
        let kinds = EndpointKind::ALL.map(EndpointKind::as_str).join(", ");
        AppError::invalid(format!("endpoint must be one of {kinds}"))
    })?;
    let endpoint =
        notifications::get_endpoint(cx, caller, Some(kind), &draft.configuration_id)?.endpoint;
    let notifications = cx.system().notifications();
    let secrets = notifications.open(&endpoint)?;
    let message = Message::of(&delivery(caller, draft, cx.now()), &endpoint.console_url);
    let answer = notifications.send(&endpoint, &secrets, &message).await?;
    if answer.result == SendResult::Delivered {
        return Ok(());
    }
    let text = format!("failed to deliver the action plan to the endpoint: {}", answer.text);
    Err(AppError::refused(400, "endpoint_refused", text))
}

/// A plan as endpoints are told of events.
fn delivery(caller: &Identity, draft: &Draft, now: Timestamp) -> Delivery {
    let resolutions = draft.resolutions.iter().map(|it| {
        let about = it.trigger_ids.join(", ");
        (if about.is_empty() { "resolution".to_owned() } else { about }, it.content.clone())
    });
    let texts = [draft.subject.trim(), draft.message.trim()];
    let texts: Vec<&str> = texts.into_iter().filter(|text| !text.is_empty()).collect();
    let about = Resource {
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
        resources: vec![about],
        details: resolutions.collect(),
        vulnerabilities: Vec::new(),
        has_more: false,
    };
    // It is sent once: the time tells it from others.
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
