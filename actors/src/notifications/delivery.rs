//! Delivers due messages until none are left. Only the leader does this. A message whose outcome
//! was never reported is handed out again when its lease expires.

use super::assets;
use crate::limits::{DELIVERIES_AT_A_TIME, DELIVERY_LEASE_MS, DELIVERY_POLL_INTERVAL};
use crate::runtime::fault::Fault;
use crate::services::Services;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use kedge_model::command::entities::{self, Answer};
use kedge_model::command::{Command, Response};
use kedge_model::limits::{DELIVERIES_OF_ENDPOINT_MAX, DELIVERIES_TAKEN_MAX};
use kedge_model::notification::Target;
use kedge_model::notification::{
    Answer as NotificationAnswer, Change, Delivery, DeliveryId, Endpoint, Outcome, SendResult,
};
use kedge_model::ticket::{self, DECISION_DETAIL, Issue};
use kedge_model::tokens::AccountName;
use kedge_model::triage::TICKET_EVENT;
use kedge_model::waiver::{RECIPIENT_DETAIL, REVIEW_EVENT};
use kedge_notify::message::Message;
use kedge_notify::sender::is_throttled;
use kedge_state::notification;
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::sleep;

/// An account and endpoint ID.
type EndpointKey = (AccountName, String);

/// A finished attempt: its endpoint and outcome.
type FinishedAttempt = (EndpointKey, Outcome);

/// The attempts in flight.
#[derive(Default)]
struct Round {
    under_way: FuturesUnordered<BoxFuture<'static, FinishedAttempt>>,
    /// Number of attempts in flight per endpoint.
    busy: HashMap<EndpointKey, usize>,
    ended: Vec<Outcome>,
}

impl Round {
    /// Returns the endpoints that are at their concurrency limit, and all endpoints of accounts
    /// that use half of the slots. One account's hanging endpoints therefore cannot block other
    /// accounts.
    fn busy(&self, view: &dyn View) -> Result<Vec<String>, StateError> {
        let mut busy = Vec::new();
        for ((account, id), count) in self.busy.iter().filter(|(_, count)| **count > 0) {
            // More messages for a throttled endpoint would only spend their leases waiting.
            if *count >= DELIVERIES_OF_ENDPOINT_MAX
                || notification::endpoint(view, account, id)?
                    .is_some_and(|it| is_throttled(&it.target))
            {
                busy.push(id.clone());
            }
        }
        let mut accounts = HashMap::<&AccountName, usize>::new();
        for ((account, _), count) in &self.busy {
            *accounts.entry(account).or_default() += count;
        }
        for (account, _) in accounts.iter().filter(|(_, count)| **count >= DELIVERIES_AT_A_TIME / 2)
        {
            let endpoints = notification::endpoints(view, account)?;
            busy.extend(endpoints.into_iter().map(|endpoint| endpoint.id));
        }
        Ok(busy)
    }

    fn end(&mut self, (endpoint, outcome): FinishedAttempt) {
        if let Some(count) = self.busy.get_mut(&endpoint) {
            *count = count.saturating_sub(1);
        }
        self.ended.push(outcome);
    }

    /// Waits for an attempt to finish or for the poll interval, then collects the finished
    /// attempts.
    async fn wait(&mut self) {
        let first = tokio::select! {
            ended = self.under_way.next() => ended,
            () = sleep(DELIVERY_POLL_INTERVAL) => None,
        };
        let mut next = first;
        while let Some(ended) = next {
            self.end(ended);
            if self.ended.len() == DELIVERIES_TAKEN_MAX {
                return;
            }
            next = futures::FutureExt::now_or_never(self.under_way.next()).flatten();
        }
    }
}

/// Delivers due messages and returns the number of attempts.
pub(crate) async fn deliver(services: Arc<Services>) -> Result<u64, Fault> {
    let shared = &services.shared;
    let (mut round, mut count) = (Round::default(), 0);
    loop {
        let now = shared.now();
        let has_room = round.under_way.len() < DELIVERIES_AT_A_TIME && shared.handle.is_leader();
        if has_room && shared.handle.read(|view| notification::is_due(view, now))? {
            let room = DELIVERIES_AT_A_TIME - round.under_way.len();
            let busy = shared.handle.read(|view| round.busy(view))?;
            for delivery in take(&services, room, busy).await? {
                if let Some((endpoint, attempt)) = begin(&services, delivery)? {
                    *round.busy.entry(endpoint).or_default() += 1;
                    round.under_way.push(attempt);
                    count += 1;
                }
            }
        }
        if round.under_way.is_empty() && round.ended.is_empty() {
            return Ok(count);
        }
        round.wait().await;
        if !round.ended.is_empty() {
            propose(&services, Change::Report(std::mem::take(&mut round.ended))).await?;
        }
    }
}

fn unexpected(answer: &impl std::fmt::Debug) -> Fault {
    Fault::permanent("internal", 500, format!("unexpected response: {answer:?}"))
}

async fn propose(services: &Services, change: Change) -> Result<entities::Answer, Fault> {
    let change = entities::Change::Notification(change);
    let answer = services.shared.propose(Command::Entity(Box::new(change))).await?;
    let Response::Entity(answer) = answer else {
        return Err(unexpected(&answer));
    };
    Ok(*answer)
}

async fn take(
    services: &Services,
    room: usize,
    busy: Vec<String>,
) -> Result<Vec<DeliveryId>, Fault> {
    let change = Change::Take {
        limit: u32::try_from(room).unwrap_or(u32::MAX),
        until: services.shared.now().plus_ms(DELIVERY_LEASE_MS),
        busy,
    };
    let answer = propose(services, change).await?;
    let Answer::Notification(NotificationAnswer::Taken(taken)) = answer else {
        return Err(unexpected(&answer));
    };
    Ok(taken)
}

/// Prepares an attempt, or returns `None` if the message or its endpoint was deleted.
fn begin(
    services: &Arc<Services>,
    (account, number): DeliveryId,
) -> Result<Option<(EndpointKey, BoxFuture<'static, FinishedAttempt>)>, Fault> {
    let found = services.shared.handle.read(|view| {
        let Some(delivery) = notification::delivery(view, &account, number)? else {
            return Ok(None);
        };
        let endpoint = notification::endpoint(view, &account, &delivery.endpoint)?;
        Ok::<_, StateError>(endpoint.map(|endpoint| (delivery, endpoint)))
    })?;
    let Some((delivery, endpoint)) = found else { return Ok(None) };
    let place = (endpoint.account.clone(), endpoint.id.clone());
    let services = Arc::clone(services);
    let attempt = async move { attempt(&services, &delivery, &endpoint).await };
    Ok(Some((place, Box::pin(attempt))))
}

fn detail<'a>(delivery: &'a Delivery, event: &str, name: &str) -> Option<&'a str> {
    let topic = delivery.topics.first().filter(|topic| topic.event == event)?;
    topic.details.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

/// Records the issue that a message created, if the issue closes with its alerts or findings.
async fn link_issue(services: &Services, delivery: &Delivery, issue: Issue) -> Result<(), Fault> {
    let account = delivery.account.clone();
    let message = delivery.number;

    let decision = detail(delivery, TICKET_EVENT, DECISION_DETAIL).and_then(|id| id.parse().ok());
    if let Some(decision) = decision {
        let link = ticket::Change::Link { account, decision, message, issue };
        services.shared.propose(link.into()).await?;
        return Ok(());
    }

    if services
        .shared
        .handle
        .read(|view| notification::incident(view, &account, message))?
        .is_some()
    {
        propose(services, Change::LinkIssue { delivery: (account, message), url: issue.api_url })
            .await?;
    }
    Ok(())
}

/// Returns the endpoint with the recipient of a personal email.
fn addressed(endpoint: &Endpoint, delivery: &Delivery) -> Endpoint {
    let mut endpoint = endpoint.clone();
    let recipient = detail(delivery, REVIEW_EVENT, RECIPIENT_DETAIL);
    if let (Target::Smtp(mail), Some(recipient)) = (&mut endpoint.target, recipient) {
        recipient.clone_into(&mut mail.to);
    }
    endpoint
}

async fn attempt(services: &Services, delivery: &Delivery, endpoint: &Endpoint) -> FinishedAttempt {
    let endpoint = &addressed(endpoint, delivery);
    let notifications = &services.notifications;
    let (completed, assets) = assets::look_up(services, delivery).await;
    let message = Message::for_endpoint(&completed, endpoint, &assets);
    let sent = match notifications.open(endpoint) {
        Ok(secrets) => notifications.send(endpoint, &secrets, &message).await,
        Err(error) => Err(error),
    };
    let issue = sent.as_ref().ok().and_then(|outcome| outcome.issue.clone());
    if let Some(issue) = issue
        && let Err(error) = link_issue(services, delivery, issue).await
    {
        tracing::warn!(account = %endpoint.account, %error, "failed to record the issue of a message");
    }
    let (result, answer) = match sent {
        Ok(answer) => (answer.result, answer.text),
        Err(error) => (SendResult::Failed { pause_ms: 0 }, error.to_string()),
    };
    let (kind, is_delivered) = (endpoint.target.kind(), result == SendResult::Delivered);
    notifications.shared.metrics.notified(kind, is_delivered);
    if !is_delivered {
        tracing::warn!(
            account = %endpoint.account,
            endpoint = endpoint.id,
            kind = kind.as_str(),
            error = answer,
            "failed to deliver notification"
        );
    }
    let attempt = delivery.attempt_count;
    let delivery = (delivery.account.clone(), delivery.number);
    let place = (endpoint.account.clone(), endpoint.id.clone());
    (place, Outcome { delivery, attempt, answer, result })
}
