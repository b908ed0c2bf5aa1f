//! Notifications with all that there is to set, and what became of them.

use crate::Context;
use crate::activity::event_types;
use crate::activity::notifications;
use crate::activity::notifications::anchore::{
    configuration, console_url, fields, kind, status, tested,
};
use crate::activity::notifications::deliveries;
use crate::activity::notifications::{DeliveryFilter, DeliveryView, EndpointInput, EndpointView};
use crate::error::AppError;
use crate::handler::{Handlers, Request};
use crate::identity::Identity;
use kedge_api::anchore::notifications::NotificationTestResult;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::notifications::{
    AddNotificationTarget, DeleteNotificationTarget, GetNotification, GetNotificationTarget,
    ListMessagesQuery, ListNotificationTargets, ListNotifications, MessageList, MessageState,
    NotificationMessage, Operations, Pace, Preview, PreviewNotification, RenewNotificationSecret,
    Selector, SendAgainRequest, SendNotificationsAgain, SentAgain, SigningSecret, Target,
    TargetList, TargetRequest, TestNotificationTarget, UpdateNotificationTarget,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_model::event::EventLevel;
use kedge_model::notification as model;
use kedge_model::notification::{Condition, DeliveryState, Endpoint, Rhythm};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_notification_targets)
        .add_http(add_notification_target)
        .add(get_notification_target)
        .add(update_notification_target)
        .add(delete_notification_target)
        .add(test_notification_target)
        .add(renew_notification_secret)
        .add_http(preview_notification)
        .add(list_notifications)
        .add(get_notification)
        .add(send_notifications_again)
}

/// The value of a name, or which there are.
fn named<T: Copy>(
    field: &str,
    name: &str,
    all: &[T],
    text: fn(T) -> &'static str,
) -> Result<T, AppError> {
    all.iter().copied().find(|one| text(*one) == name).ok_or_else(|| {
        let known = all.iter().map(|one| text(*one)).collect::<Vec<_>>().join(", ");
        AppError::Malformed(format!("{field}: '{name}' is not one of {known}"))
    })
}

/// `HH:MM` as minutes after midnight.
fn minutes(field: &str, text: &str) -> Result<u16, AppError> {
    let read = || {
        let (hours, minutes) = text.trim().split_once(':')?;
        let (hours, minutes): (u16, u16) = (hours.parse().ok()?, minutes.parse().ok()?);
        (hours < 24 && minutes < 60).then_some(hours * 60 + minutes)
    };
    read().ok_or_else(|| {
        AppError::Malformed(format!(
            "{field}: invalid time '{text}'; expected HH:MM, such as 08:30"
        ))
    })
}

fn clock(minutes: u16) -> String {
    format!("{:02}:{:02}", minutes / 60, minutes % 60)
}

fn pace(pace: &Pace) -> Result<model::Pace, AppError> {
    let Pace { every, at, quiet, messages_a_day } = pace;
    let rhythm = match every {
        Some(every) => named("every", every, &Rhythm::ALL, Rhythm::as_str)?,
        None => Rhythm::default(),
    };
    let quiet = quiet.as_deref().filter(|quiet| !quiet.trim().is_empty());
    let quiet = quiet.map(|quiet| {
        let (from, to) = quiet.split_once('-').unwrap_or((quiet, ""));
        Ok::<_, AppError>((minutes("quiet", from)?, minutes("quiet", to)?))
    });
    let at = at.as_deref().filter(|at| !at.trim().is_empty());
    Ok(model::Pace {
        rhythm,
        at_minute: at.map(|at| minutes("at", at)).transpose()?.unwrap_or(0),
        quiet: quiet.transpose()?,
        messages_a_day: *messages_a_day,
    })
}

fn shown_pace(pace: &model::Pace) -> Pace {
    let has_hour = matches!(pace.rhythm, Rhythm::Day | Rhythm::Week);
    Pace {
        every: Some(pace.rhythm.as_str().to_owned()),
        at: has_hour.then(|| clock(pace.at_minute)),
        quiet: pace.quiet.map(|(from, to)| format!("{}-{}", clock(from), clock(to))),
        messages_a_day: pace.messages_a_day,
    }
}

fn selector(body: Selector) -> Result<model::Selector, AppError> {
    let Selector {
        id,
        all_accounts,
        event_type,
        level,
        resource_type,
        severity,
        known_exploited,
        fixable,
        running,
        labels,
    } = body;
    // What is stored stays: clients of the contract may name types that only others have.
    if id.is_empty() {
        event_types::check(&event_type)
            .map_err(|what| AppError::Malformed(format!("type: {what}")))?;
    }
    let level = level.filter(|level| level != "*");
    let level = level.map(|level| {
        named("level", &level, &[EventLevel::Info, EventLevel::Error], EventLevel::as_str)
    });
    let severity = severity
        .map(|severity| named("severity", &severity, &SeverityRank::ALL, SeverityRank::as_str));
    Ok(model::Selector {
        id,
        is_global: all_accounts,
        level: level.transpose()?,
        resource_kind: resource_type.unwrap_or_else(|| "*".to_owned()),
        event: event_type,
        condition: Condition {
            severity: severity.transpose()?,
            only_exploited: known_exploited,
            only_fixable: fixable,
            only_running: running,
            labels,
        },
    })
}

fn shown_selector(selector: &model::Selector) -> Selector {
    let condition = &selector.condition;
    Selector {
        id: selector.id.clone(),
        all_accounts: selector.is_global,
        event_type: selector.event.clone(),
        level: selector.level.map(|level| level.as_str().to_owned()),
        resource_type: Some(selector.resource_kind.clone()).filter(|kind| kind != "*"),
        severity: condition.severity.map(|severity| severity.as_str().to_owned()),
        known_exploited: condition.only_exploited,
        fixable: condition.only_fixable,
        running: condition.only_running,
        labels: condition.labels.clone(),
    }
}

fn target(view: &EndpointView) -> Target {
    let EndpointView { endpoint, state } = view;
    let last = state.as_ref().and_then(|state| state.last.as_ref());
    let preset = match &endpoint.target {
        model::Target::Webhook { preset, .. } => Some(preset.as_str().to_owned()),
        model::Target::Smtp(_)
        | model::Target::Slack { .. }
        | model::Target::Teams { .. }
        | model::Target::Jira(_)
        | model::Target::GitHub(_) => None,
    };
    Target {
        id: endpoint.id.clone(),
        kind: endpoint.target.kind().as_str().to_owned(),
        configuration: configuration(endpoint),
        preset,
        signing_secret: None,
        enabled: endpoint.is_enabled,
        selectors: endpoint.selectors.iter().map(shown_selector).collect(),
        pace: shown_pace(&endpoint.pace),
        title_template: endpoint.title_template.clone(),
        body_template: endpoint.body_template.clone(),
        console_url: endpoint.console_url.clone(),
        status: status(state.as_ref()),
        last_answer: last.map(|last| last.text.clone()),
        answered_at: last.map(|last| last.at),
        waiting: state.as_ref().map_or(0, |state| state.unsent_count),
    }
}

fn input(body: TargetRequest) -> Result<EndpointInput, AppError> {
    // The handlers read `id` and `kind`, because each operation treats them differently.
    let TargetRequest {
        id: _,
        kind: _,
        configuration,
        preset,
        signing_secret,
        enabled,
        selectors,
        pace: given_pace,
        title_template,
        body_template,
        console_url,
    } = body;
    let mut fields = fields(configuration);
    fields.preset = preset;
    fields.signing_secret = signing_secret.map(Secret::into_text);
    let selectors = selectors.map(|all| all.into_iter().map(selector).collect());
    Ok(EndpointInput {
        fields,
        is_enabled: enabled,
        selectors: selectors.transpose()?,
        pace: given_pace.as_ref().map(pace).transpose()?,
        title_template,
        body_template,
        console_url,
    })
}

async fn list_notification_targets(
    cx: &Context,
    caller: &Identity,
    _: ListNotificationTargets,
) -> Result<TargetList, AppError> {
    let found = notifications::list_endpoints(cx, caller, None).await?;
    Ok(TargetList { endpoints: found.iter().map(target).collect() })
}

async fn add_notification_target(
    cx: &Context,
    mut request: Request,
    AddNotificationTarget { body }: AddNotificationTarget,
) -> Result<Target, AppError> {
    let caller = &request.take_caller()?;
    let kind = kind(body.kind.as_deref().unwrap_or_default())?;
    let mut input = input(body)?;
    input.console_url = input.console_url.or_else(|| console_url(&request));
    if input.selectors.is_none() {
        input.selectors = Some(notifications::default_selectors()?);
    }
    let (endpoint, secret) = notifications::add_endpoint(cx, caller, kind, &input, true).await?;
    let mut shown = target(&EndpointView { endpoint, state: None });
    shown.signing_secret = secret.map(Secret::new);
    Ok(shown)
}

async fn get_notification_target(
    cx: &Context,
    caller: &Identity,
    GetNotificationTarget { id }: GetNotificationTarget,
) -> Result<Target, AppError> {
    Ok(target(&notifications::get_endpoint(cx, caller, None, &id)?))
}

async fn update_notification_target(
    cx: &Context,
    caller: &Identity,
    UpdateNotificationTarget { id, body }: UpdateNotificationTarget,
) -> Result<Target, AppError> {
    let kind = body.kind.as_deref().map(kind).transpose()?;
    let input = input(body)?;
    let endpoint = notifications::update_endpoint(cx, caller, (kind, &id), &input).await?;
    Ok(target(&EndpointView { endpoint, state: None }))
}

async fn delete_notification_target(
    cx: &Context,
    caller: &Identity,
    DeleteNotificationTarget { id }: DeleteNotificationTarget,
) -> Result<(), AppError> {
    notifications::delete_endpoint(cx, caller, None, &id).await?;
    Ok(())
}

async fn test_notification_target(
    cx: &Context,
    caller: &Identity,
    TestNotificationTarget { id }: TestNotificationTarget,
) -> Result<NotificationTestResult, AppError> {
    let (named, input) = ((None, Some(id.as_str())), EndpointInput::default());
    Ok(tested(notifications::test_endpoint(cx, caller, named, &input).await?))
}

async fn renew_notification_secret(
    cx: &Context,
    caller: &Identity,
    RenewNotificationSecret { id }: RenewNotificationSecret,
) -> Result<SigningSecret, AppError> {
    let secret = notifications::renew_signing_secret(cx, caller, &id).await?;
    Ok(SigningSecret { signing_secret: Secret::new(secret) })
}

async fn preview_notification(
    cx: &Context,
    mut request: Request,
    PreviewNotification { body }: PreviewNotification,
) -> Result<Preview, AppError> {
    let caller = &request.take_caller()?;
    let kind = body.kind.as_deref().map(kind).transpose()?;
    let id = body.id.clone();
    let mut input = input(body)?;
    if id.is_none() {
        input.console_url = input.console_url.or_else(|| console_url(&request));
    }
    let (preview, message) =
        notifications::preview_endpoint(cx, caller, kind, id.as_deref(), &input).await?;
    let fields = serde_json::to_value(message).map_err(crate::handler::unserializable)?;
    Ok(Preview { title: preview.title, text: preview.text, fields })
}

fn message(view: DeliveryView) -> Result<NotificationMessage, AppError> {
    let DeliveryView { delivery, endpoint, message } = view;
    let is_due = !delivery.state.is_final();
    Ok(NotificationMessage {
        id: message.id,
        title: message.title,
        endpoint_id: delivery.endpoint,
        endpoint: endpoint.as_ref().map(|it: &Endpoint| it.description.clone()),
        kind: endpoint.map(|it| it.target.kind().as_str().to_owned()),
        state: match delivery.state {
            DeliveryState::Open => MessageState::Open,
            DeliveryState::Sending => MessageState::Sending,
            DeliveryState::Waiting => MessageState::Waiting,
            DeliveryState::Delivered => MessageState::Delivered,
            DeliveryState::Dead => MessageState::Dead,
            DeliveryState::Held => MessageState::Held,
        },
        attempts: delivery.attempt_count,
        answer: delivery.last.as_ref().map(|last| last.answer.clone()),
        answered_at: delivery.last.map(|last| last.at),
        created_at: message.created_at,
        due_at: is_due.then_some(delivery.due_at),
        topics: serde_json::to_value(message.topics).map_err(crate::handler::unserializable)?,
    })
}

async fn list_notifications(
    cx: &Context,
    caller: &Identity,
    ListNotifications { query }: ListNotifications,
) -> Result<MessageList, AppError> {
    let ListMessagesQuery { state, endpoint, after, limit } = query;
    let state = state.filter(|state| !state.is_empty());
    let state =
        state.map(|state| named("state", &state, &DeliveryState::ALL, DeliveryState::as_str));
    let filter = DeliveryFilter {
        endpoint: endpoint.filter(|endpoint| !endpoint.is_empty()),
        state: state.transpose()?,
        after,
        limit,
    };
    let page = deliveries::list_deliveries(cx, caller, filter).await?;
    let messages = page.deliveries.into_iter().map(message).collect::<Result<_, _>>()?;
    Ok(MessageList { messages, next: page.next })
}

async fn get_notification(
    cx: &Context,
    caller: &Identity,
    GetNotification { id }: GetNotification,
) -> Result<NotificationMessage, AppError> {
    message(deliveries::get_delivery(cx, caller, &id)?)
}

async fn send_notifications_again(
    cx: &Context,
    caller: &Identity,
    SendNotificationsAgain { body }: SendNotificationsAgain,
) -> Result<SentAgain, AppError> {
    let SendAgainRequest { ids, endpoint } = body;
    let count = deliveries::resend(cx, caller, &ids, endpoint).await?;
    Ok(SentAgain { count })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_write_them() {
        let with = |quiet: &str, every: &str| {
            let (quiet, every) = (Some(quiet.to_owned()), Some(every.to_owned()));
            pace(&Pace { quiet, every, at: Some("8:05".into()), ..Pace::default() })
        };
        let read = with("22:00-06:30", "day").unwrap();
        assert_eq!((read.quiet, read.at_minute), (Some((1_320, 390)), 485));
        let shown = shown_pace(&read);
        assert_eq!(
            (shown.quiet.as_deref(), shown.at.as_deref()),
            (Some("22:00-06:30"), Some("08:05"))
        );
        for (quiet, every) in [("22", "day"), ("25:00-01:00", "day"), ("", "month")] {
            assert!(with(quiet, every).is_err(), "{quiet} {every}");
        }
    }
}
