//! The delivery history: handlers that list and resend notifications, and sample deliveries for
//! tests and previews.

use super::global::is_visible;
use super::kedge::parse_choice;
use crate::Context;
use crate::error::AppError;
use crate::handler::unserializable;
use crate::identity::Identity;
use crate::limits::EVENTS_PAGE_MAX;
use kedge_api::kedge::notifications::{
    GetNotification, ListMessagesQuery, ListNotifications, MessageList, MessageState,
    NotificationMessage, SendAgainRequest, SendNotificationsAgain, SentAgain,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::time::Timestamp;
use kedge_model::event::EventLevel;
use kedge_model::limits::{DELIVERIES_KEPT_MAX, PAGE_ROWS_MAX};
use kedge_model::notification::{
    Answer, Change, Delivery, DeliveryState, Endpoint, Resource, Topic, Vulnerability,
};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_notify::message::Message;
use kedge_state::notification;
use kedge_state::row::StateError;

fn not_found() -> AppError {
    Rejection::new(RejectionCode::DeliveryNotFound, "notification not found").into()
}

fn parse_id(key: &str) -> Result<u64, AppError> {
    Delivery::number_of(key).ok_or_else(not_found)
}

fn new_delivery(caller: &Identity, now: Timestamp, number: u64, topic: Topic) -> Delivery {
    Delivery {
        account: caller.account.clone(),
        number,
        endpoint: String::new(),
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

fn new_topic(event: &str, message: &str, kind: &str, id: &str, caller: &Identity) -> Topic {
    Topic {
        event: event.to_owned(),
        level: EventLevel::Info,
        message: message.to_owned(),
        resource_kind: kind.to_owned(),
        count: 1,
        resources: vec![Resource {
            account: caller.account.clone(),
            id: id.to_owned(),
            note: String::new(),
        }],
        details: vec![("user".to_owned(), caller.user.clone())],
        vulnerabilities: Vec::new(),
        has_more: false,
    }
}

pub(super) fn test_delivery(caller: &Identity, now: Timestamp, random: [u8; 8]) -> Delivery {
    let message = "test notification";
    let topic = new_topic("user.notification.test", message, "account", &caller.account.0, caller);
    new_delivery(caller, now, u64::from_be_bytes(random), topic)
}

/// Returns sample data that shows the fields available to templates.
pub(super) fn example_delivery(caller: &Identity, now: Timestamp) -> Delivery {
    let vulnerability = |id: &str, severity, is_exploited, image_count| Vulnerability {
        id: id.to_owned(),
        severity,
        is_exploited,
        has_fix: is_exploited,
        image_count,
    };
    let event = "user.checks.tag.vulnerabilities.update";
    let message = "image vulnerabilities changed after a feed update";
    let tag = "registry.example.com/shop/web:1.4";
    let topic = Topic {
        count: 12,
        vulnerabilities: vec![
            vulnerability("CVE-2031-0001", SeverityRank::Critical, true, 12),
            vulnerability("CVE-2031-0002", SeverityRank::Medium, false, 3),
        ],
        ..new_topic(event, message, "image_tag", tag, caller)
    };
    new_delivery(caller, now, 1, topic)
}

pub(super) async fn list_notifications(
    cx: &Context,
    identity: &Identity,
    ListNotifications { query }: ListNotifications,
) -> Result<MessageList, AppError> {
    let ListMessagesQuery { state, endpoint, after, limit } = query;
    let state = state.filter(|state| !state.is_empty());
    let state = state
        .map(|state| parse_choice("state", &state, &DeliveryState::ALL, DeliveryState::as_str))
        .transpose()?;
    let endpoint_id = endpoint.filter(|endpoint| !endpoint.is_empty());
    cx.allow(identity, Permission::ListNotificationEndpointConfigurations)?;
    let after = after.as_deref().map(parse_id).transpose()?;
    let limit = limit.map_or(EVENTS_PAGE_MAX, |limit| limit as usize);
    let limit = limit.clamp(1, EVENTS_PAGE_MAX);
    let (account, caller) = (identity.account.clone(), identity.clone());
    let read = move |handle: &kedge_cluster::Handle| {
        handle.read(|view| {
            let endpoints = notification::endpoints(view, &account)?;
            let (mut found, mut after) = (Vec::new(), after);
            loop {
                let page = notification::deliveries(view, &account, after, PAGE_ROWS_MAX)?;
                let is_last = page.len() < PAGE_ROWS_MAX;
                after = page.last().map(|delivery| delivery.number);
                let matches = |delivery: &Delivery| {
                    let endpoint =
                        endpoints.iter().find(|endpoint| endpoint.id == delivery.endpoint);
                    is_visible(&caller, delivery, endpoint)
                        && state.is_none_or(|state| delivery.state == state)
                        && endpoint_id.as_ref().is_none_or(|id| delivery.endpoint == *id)
                };
                found.extend(page.into_iter().filter(matches));
                if is_last || found.len() > limit {
                    return Ok::<_, StateError>((found, endpoints));
                }
            }
        })
    };
    let (mut found, endpoints) = cx.read_blocking(read).await?;
    let has_more = found.len() > limit;
    found.truncate(limit);
    let next = found.last().filter(|_| has_more).map(Delivery::key);
    let messages = found.into_iter().map(|delivery| {
        let endpoint = endpoints.iter().find(|endpoint| endpoint.id == delivery.endpoint);
        to_api_message(delivery, endpoint)
    });
    Ok(MessageList { messages: messages.collect::<Result<_, _>>()?, next })
}

pub(super) async fn get_notification(
    cx: &Context,
    caller: &Identity,
    GetNotification { id }: GetNotification,
) -> Result<NotificationMessage, AppError> {
    cx.allow(caller, Permission::ListNotificationEndpointConfigurations)?;
    let found = find_delivery(cx, caller, parse_id(&id)?)?;
    let found =
        found.filter(|(delivery, endpoint)| is_visible(caller, delivery, endpoint.as_ref()));
    let (delivery, endpoint) = found.ok_or_else(not_found)?;
    to_api_message(delivery, endpoint.as_ref())
}

/// Returns a delivery and its endpoint, which is `None` if the endpoint was deleted.
fn find_delivery(
    cx: &Context,
    caller: &Identity,
    number: u64,
) -> Result<Option<(Delivery, Option<Endpoint>)>, AppError> {
    let account = &caller.account;
    let found = cx.handle().read(|view| {
        let Some(found) = notification::delivery(view, account, number)? else {
            return Ok(None);
        };
        let endpoint = notification::endpoint(view, account, &found.endpoint)?;
        Ok::<_, StateError>(Some((found, endpoint)))
    })?;
    Ok(found)
}

/// Resends the listed deliveries, and all dead or held deliveries of `endpoint`.
pub(super) async fn send_notifications_again(
    cx: &Context,
    caller: &Identity,
    SendNotificationsAgain { body }: SendNotificationsAgain,
) -> Result<SentAgain, AppError> {
    let SendAgainRequest { ids, endpoint } = body;
    cx.allow(caller, Permission::UpdateNotificationEndpointConfiguration)?;
    let mut numbers = ids.iter().map(|id| parse_id(id)).collect::<Result<Vec<_>, _>>()?;
    if let Some(endpoint) = endpoint {
        let account = &caller.account;
        let all = cx.handle().read(|view| {
            notification::deliveries(view, account, None, DELIVERIES_KEPT_MAX as usize)
        })?;
        let is_undelivered = |delivery: &Delivery| {
            matches!(delivery.state, DeliveryState::Dead | DeliveryState::Held)
                && delivery.endpoint == endpoint
        };
        numbers.extend(all.into_iter().filter(is_undelivered).map(|delivery| delivery.number));
    }
    if caller.account.is_admin() && !caller.reaches_all_accounts() {
        for number in &numbers {
            let found = find_delivery(cx, caller, *number)?;
            if found.is_some_and(|(delivery, endpoint)| {
                !is_visible(caller, &delivery, endpoint.as_ref())
            }) {
                return Err(not_found());
            }
        }
    }
    let mut total = 0;
    for numbers in numbers.chunks(PAGE_ROWS_MAX) {
        let account = caller.account.clone();
        let change = Change::Resend { account, numbers: numbers.to_vec() };
        let Answer::Count(count) = cx.change(caller.caller(), change).await? else {
            return Err(AppError::unexpected("a number of notifications"));
        };
        total += count;
    }
    Ok(SentAgain { count: total })
}

fn to_api_message(
    delivery: Delivery,
    endpoint: Option<&Endpoint>,
) -> Result<NotificationMessage, AppError> {
    let console_url = endpoint.map_or("", |endpoint| &endpoint.console_url);
    let message = Message::of(&delivery, console_url);
    let is_due = !delivery.state.is_final();
    Ok(NotificationMessage {
        id: message.id,
        title: message.title,
        endpoint_id: delivery.endpoint,
        endpoint: endpoint.map(|endpoint| endpoint.description.clone()),
        kind: endpoint.map(|endpoint| endpoint.target.kind().as_str().to_owned()),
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
        topics: serde_json::to_value(message.topics).map_err(unserializable)?,
    })
}
