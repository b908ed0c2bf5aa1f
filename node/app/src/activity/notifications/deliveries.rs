//! What was sent, what waits, and what was given up.

use super::global::is_visible;
use crate::Context;
use crate::activity::notifications;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::EVENTS_PAGE_MAX;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::time::Timestamp;
use kedge_model::event::EventLevel;
use kedge_model::limits::{DELIVERIES_KEPT_MAX, PAGE_ROWS_MAX};
use kedge_model::notification::{
    Answer as Told, Change, Delivery, DeliveryState, Endpoint, Resource, Topic, Vulnerability,
};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_notify::message::Message;
use kedge_state::notification;
use kedge_state::row::StateError;

/// Which messages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DeliveryFilter {
    /// Only of this endpoint.
    pub endpoint: Option<String>,
    /// Only those that stand so.
    pub state: Option<DeliveryState>,
    /// Only older ones than this.
    pub after: Option<String>,
    /// At most so many.
    pub limit: Option<u32>,
}

/// A message, and to whom it goes.
#[derive(Debug, Clone)]
pub(crate) struct DeliveryView {
    /// The message.
    pub delivery: Delivery,
    /// The endpoint; `None` when it was deleted.
    pub endpoint: Option<Endpoint>,
    /// What it says.
    pub message: Message,
}

/// A page of messages, newest first.
#[derive(Debug, Clone)]
pub(crate) struct DeliveryPage {
    /// The messages.
    pub deliveries: Vec<DeliveryView>,
    /// What the next page comes after; `None` when this is the last.
    pub next: Option<String>,
}

fn not_found() -> AppError {
    Rejection::new(RejectionCode::DeliveryNotFound, "notification not found").into()
}

fn number(key: &str) -> Result<u64, AppError> {
    Delivery::number_of(key).ok_or_else(not_found)
}

fn delivery(caller: &Identity, now: Timestamp, number: u64, topic: Topic) -> Delivery {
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

fn topic(event: &str, message: &str, (kind, id): (&str, &str), caller: &Identity) -> Topic {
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

/// What an endpoint is sent to try it.
pub(super) fn test(caller: &Identity, now: Timestamp, random: [u8; 8]) -> Delivery {
    let what = "test notification";
    let about = ("account", caller.account.0.as_str());
    let topic = topic("user.notification.test", what, about, caller);
    delivery(caller, now, u64::from_be_bytes(random), topic)
}

/// A message that shows what templates have to do with.
pub(super) fn imagined(caller: &Identity, now: Timestamp) -> Delivery {
    let found = |id: &str, severity, is_exploited, image_count| Vulnerability {
        id: id.to_owned(),
        severity,
        is_exploited,
        has_fix: is_exploited,
        image_count,
    };
    let event = "user.checks.tag.vulnerabilities.update";
    let what = "image vulnerabilities changed after a feed update";
    let about = ("image_tag", "registry.example.com/shop/web:1.4");
    let topic = Topic {
        count: 12,
        vulnerabilities: vec![
            found("CVE-2031-0001", SeverityRank::Critical, true, 12),
            found("CVE-2031-0002", SeverityRank::Medium, false, 3),
        ],
        ..topic(event, what, about, caller)
    };
    delivery(caller, now, 1, topic)
}

/// Messages of the account's endpoints, newest first.
///
/// # Errors
/// 400 for a malformed filter, 403.
pub(crate) async fn list_deliveries(
    cx: &Context,
    identity: &Identity,
    filter: DeliveryFilter,
) -> Result<DeliveryPage, AppError> {
    cx.allow(identity, Permission::ListNotificationEndpointConfigurations)?;
    let after = filter.after.as_deref().map(number).transpose()?;
    let limit = filter.limit.map_or(EVENTS_PAGE_MAX, |limit| limit as usize);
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
                let is_wanted = |it: &Delivery| {
                    let endpoint = endpoints.iter().find(|known| known.id == it.endpoint);
                    is_visible(&caller, it, endpoint)
                        && filter.state.is_none_or(|state| it.state == state)
                        && filter.endpoint.as_ref().is_none_or(|id| it.endpoint == *id)
                };
                found.extend(page.into_iter().filter(is_wanted));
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
    let deliveries = found.into_iter().map(|delivery| {
        let endpoint = endpoints.iter().find(|it| it.id == delivery.endpoint).cloned();
        shown(delivery, endpoint)
    });
    Ok(DeliveryPage { deliveries: deliveries.collect(), next })
}

/// One message.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_delivery(
    cx: &Context,
    caller: &Identity,
    key: &str,
) -> Result<DeliveryView, AppError> {
    cx.allow(caller, Permission::ListNotificationEndpointConfigurations)?;
    let found = find_delivery(cx, caller, number(key)?)?;
    let found = found.filter(|(it, endpoint)| is_visible(caller, it, endpoint.as_ref()));
    let (delivery, endpoint) = found.ok_or_else(not_found)?;
    Ok(shown(delivery, endpoint))
}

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

/// Sends messages again that were given up, or were sent: these, or all that an endpoint did not take.
/// Answers how many.
///
/// # Errors
/// 403, 404.
pub(crate) async fn resend(
    cx: &Context,
    caller: &Identity,
    keys: &[String],
    endpoint: Option<String>,
) -> Result<u64, AppError> {
    cx.allow(caller, Permission::UpdateNotificationEndpointConfiguration)?;
    let mut numbers = keys.iter().map(|key| number(key)).collect::<Result<Vec<_>, _>>()?;
    if let Some(endpoint) = endpoint {
        let account = &caller.account;
        let all = cx.handle().read(|view| {
            notification::deliveries(view, account, None, DELIVERIES_KEPT_MAX as usize)
        })?;
        let is_undelivered = |it: &Delivery| {
            matches!(it.state, DeliveryState::Dead | DeliveryState::Held) && it.endpoint == endpoint
        };
        numbers.extend(all.into_iter().filter(is_undelivered).map(|delivery| delivery.number));
    }
    if caller.account.is_admin() && !caller.reaches_all_accounts() {
        for number in &numbers {
            let found = find_delivery(cx, caller, *number)?;
            if found.is_some_and(|(it, endpoint)| !is_visible(caller, &it, endpoint.as_ref())) {
                return Err(not_found());
            }
        }
    }
    let mut sum = 0;
    for numbers in numbers.chunks(PAGE_ROWS_MAX) {
        let account = caller.account.clone();
        let change = Change::Resend { account, numbers: numbers.to_vec() };
        let Told::Count(count) = notifications::notify(cx, caller, change).await? else {
            return Err(AppError::unexpected("a number of notifications"));
        };
        sum += count;
    }
    Ok(sum)
}

fn shown(delivery: Delivery, endpoint: Option<Endpoint>) -> DeliveryView {
    let console = endpoint.as_ref().map_or("", |endpoint| &endpoint.console_url);
    let message = Message::of(&delivery, console);
    DeliveryView { delivery, endpoint, message }
}
