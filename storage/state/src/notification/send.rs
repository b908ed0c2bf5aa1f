//! Leases messages to senders and records the results of delivery attempts.

use super::route::{ENDPOINT, move_to};
use super::{dropped, incident, key, not_found, pace, query};
use crate::apply::{Result, Work, cut, reject};
use crate::event::{self, Draft};
use crate::row::{self, at};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::event::EventLevel;
use kedge_model::limits::{
    DELIVERIES_KEPT_MAX, DELIVERIES_OF_ENDPOINT_MAX, DELIVERIES_TAKEN_MAX, ERROR_BYTES_MAX,
    LEASE_MS_MAX, PAGE_ROWS_MAX,
};
use kedge_model::message;
use kedge_model::notification::{
    Answer, Attempt, Delivery, DeliveryState, Endpoint, EndpointState, LastAnswer, Outcome,
    SendResult,
};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::Key;
use kedge_storage::kv::{View, prefix_end};
use std::collections::BTreeMap;

/// Prefix of the event types that are about notifications themselves.
const OWN_EVENTS: &str = "user.notification.";

/// Name of the per-account message counter.
const COUNTER: &str = "deliveries";

/// How long delivery is retried.
const TRIED_MS: i64 = 2 * DAY_MS;

/// Consecutive failures after which an endpoint counts as broken and is backed off.
const FAILURES_MAX: u32 = 3;

/// Longest backoff that a receiver may request.
const PAUSE_MS_MAX: i64 = DAY_MS;

/// Delay before rechecking a message whose endpoint is disabled.
const OFF_MS: i64 = 5 * 60_000;

/// Delay before rechecking a message whose endpoint is busy.
const BUSY_MS: i64 = 1_000;

/// Adds to the account's message counter, so that pruning does not need to count rows.
pub(super) fn counted(work: &mut Work<'_, '_>, account: &AccountName, more: u64) -> Result<()> {
    let counter = at::counter(COUNTER, account);
    let count = row::counter(&work.txn, counter.clone())?;
    Ok(row::set_counter(&mut work.txn, counter, count + more)?)
}

/// Removes a message and its entry in the due index.
pub(super) fn remove(work: &mut Work<'_, '_>, delivery: &Delivery) -> Result<()> {
    incident::on_removed(work, delivery)?;
    row::delete(&mut work.txn, key::due(delivery))?;
    row::delete(&mut work.txn, key::delivery(&delivery.account, delivery.number))?;
    let counter = at::counter(COUNTER, &delivery.account);
    let count = row::counter(&work.txn, counter.clone())?;
    Ok(row::set_counter(&mut work.txn, counter, count.saturating_sub(1))?)
}

/// Counts of the messages that one command leases or defers.
struct Shares<'a> {
    /// Maximum number of messages for one account, so that other accounts are served even if all of
    /// its endpoints hang.
    of_account_max: usize,
    /// Endpoints that are at their limit of concurrent attempts.
    busy: &'a [String],
    accounts: BTreeMap<AccountName, usize>,
    endpoints: BTreeMap<String, usize>,
    held: BTreeMap<String, usize>,
}

impl<'a> Shares<'a> {
    fn new(limit: usize, busy: &'a [String]) -> Self {
        Self {
            of_account_max: limit.div_ceil(2),
            busy,
            accounts: BTreeMap::new(),
            endpoints: BTreeMap::new(),
            held: BTreeMap::new(),
        }
    }

    /// Returns a later due time if the message's endpoint or account has used its share; `None` to
    /// send now. The due times of a backlog are spread out. Otherwise the rows of the whole backlog
    /// would be rewritten each time a few messages are sent.
    fn later(&mut self, endpoint: &Endpoint, now: Timestamp) -> Option<Timestamp> {
        let is_full = self.busy.contains(&endpoint.id)
            || self.endpoints.get(&endpoint.id) >= Some(&DELIVERIES_OF_ENDPOINT_MAX)
            || self.accounts.get(&endpoint.account) >= Some(&self.of_account_max);
        if !is_full {
            return None;
        }
        let held = self.held.entry(endpoint.id.clone()).or_default();
        let turn = i64::try_from(*held / DELIVERIES_OF_ENDPOINT_MAX).unwrap_or(i64::MAX);
        *held += 1;
        Some(now.plus_ms(BUSY_MS.saturating_mul(turn.saturating_add(1))))
    }

    fn hand_out(&mut self, endpoint: Endpoint) {
        *self.endpoints.entry(endpoint.id).or_default() += 1;
        *self.accounts.entry(endpoint.account).or_default() += 1;
    }
}

pub(super) fn take(
    work: &mut Work<'_, '_>,
    limit: u32,
    until: Timestamp,
    busy: &[String],
) -> Result<Answer> {
    let now = work.at();
    let limit = (limit as usize).min(DELIVERIES_TAKEN_MAX);
    let until = until.min(now.plus_ms(LEASE_MS_MAX));
    let kinds = query::kinds(&work.txn)?;
    let (mut taken, mut shares) = (Vec::new(), Shares::new(limit, busy));
    for place in row::keys(&work.txn, &key::all_due(), PAGE_ROWS_MAX)? {
        let Some((due, (account, number))) = key::read_due(&place) else { continue };
        if due > now || taken.len() == limit {
            break;
        }
        let Some(mut delivery) = query::delivery(&work.txn, &account, number)? else {
            work.txn.delete(place).map_err(row::StateError::from)?;
            continue;
        };
        let Some(endpoint) = query::endpoint(&work.txn, &account, &delivery.endpoint)? else {
            remove(work, &delivery)?;
            continue;
        };
        let mut state = query::state(&work.txn, &account, &endpoint.id)?.unwrap_or_default();
        if !query::is_on(&kinds, &endpoint) {
            wait_for_switch(work, delivery, state)?;
            continue;
        }
        let rests = Some(state.rests_until).filter(|until| *until > now);
        if let Some(later) = rests.or_else(|| shares.later(&endpoint, now)) {
            hold_back(work, &mut delivery, later)?;
            continue;
        }
        // Close the message, so that every attempt has the same content.
        state.open.retain(|open| open.number != number);
        if is_broken(&state) {
            // This message probes whether the endpoint has recovered. The others wait for the
            // result.
            state.rests_until = until;
        }
        row::put(&mut work.txn, key::state(&account, &endpoint.id), &state)?;
        if delivery.attempt_count == 0 {
            // `tried_at` may have been set while the message waited for its endpoint to be enabled.
            delivery.tried_at = None;
        }
        delivery.state = DeliveryState::Sending;
        delivery.attempt_count += 1;
        delivery.tried_at.get_or_insert(now);
        move_to(work, &mut delivery, until)?;
        shares.hand_out(endpoint);
        taken.push((account, number));
    }
    Ok(Answer::Taken(taken))
}

fn hold_back(work: &mut Work<'_, '_>, delivery: &mut Delivery, later: Timestamp) -> Result<()> {
    if delivery.state == DeliveryState::Sending {
        delivery.state = DeliveryState::Waiting;
    }
    move_to(work, delivery, later)
}

/// Defers a message whose endpoint is disabled, and eventually stops retrying it. A message that
/// never finishes would never be pruned, and would block the pruning of later messages.
fn wait_for_switch(
    work: &mut Work<'_, '_>,
    mut delivery: Delivery,
    mut state: EndpointState,
) -> Result<()> {
    let now = work.at();
    // Count from the first due time, because a digest may already be older than the retry period.
    let since = *delivery.tried_at.get_or_insert(now);
    if work.guarded_at()? <= since.plus_ms(TRIED_MS) {
        return hold_back(work, &mut delivery, now.plus_ms(OFF_MS));
    }
    delivery.last = Some(Attempt { at: now, answer: "the endpoint is switched off".to_owned() });
    end(work, &mut delivery, DeliveryState::Dead)?;
    if is_news(&delivery) {
        dropped::count(work, &delivery, 1)?;
    }
    state.open.retain(|open| open.number != delivery.number);
    state.unsent_count = state.unsent_count.saturating_sub(1);
    Ok(row::put(&mut work.txn, key::state(&delivery.account, &delivery.endpoint), &state)?)
}

/// Moves a message to a final state.
fn end(work: &mut Work<'_, '_>, delivery: &mut Delivery, state: DeliveryState) -> Result<()> {
    row::delete(&mut work.txn, key::due(delivery))?;
    delivery.state = state;
    Ok(row::put(&mut work.txn, key::delivery(&delivery.account, delivery.number), delivery)?)
}

pub(super) fn report(work: &mut Work<'_, '_>, outcomes: &[Outcome]) -> Result<Answer> {
    if outcomes.len() > DELIVERIES_TAKEN_MAX {
        return reject(
            RejectionCode::Limit,
            message::outcome_batch_too_large(&DELIVERIES_TAKEN_MAX),
        );
    }
    for outcome in outcomes {
        let (account, number) = &outcome.delivery;
        let Some(delivery) = query::delivery(&work.txn, account, *number)? else { continue };
        // Ignore the result if another attempt is running or has finished. A successful delivery
        // counts even if it is late.
        let is_late =
            outcome.attempt != delivery.attempt_count && outcome.result != SendResult::Delivered;
        if delivery.state.is_final() || is_late {
            continue;
        }
        record_attempt(work, delivery, outcome)?;
    }
    Ok(Answer::Done)
}

/// Records the result of an attempt for the message and for its endpoint.
fn record_attempt(
    work: &mut Work<'_, '_>,
    mut delivery: Delivery,
    outcome: &Outcome,
) -> Result<()> {
    let (now, account) = (work.at(), delivery.account.clone());
    let answer = cut(&outcome.answer, ERROR_BYTES_MAX);
    delivery.last = Some(Attempt { at: now, answer: answer.clone() });
    let state = query::state(&work.txn, &account, &delivery.endpoint)?;
    let mut state = state.unwrap_or_default();
    let (rested_until, is_taken) = (state.rests_until, outcome.result == SendResult::Delivered);
    let turn = update_health(&mut state, now, delivery.due_at, outcome.result);
    match next_attempt(&delivery, &state, now, work.guarded_at()?, outcome.result) {
        Some(due) => {
            delivery.state = DeliveryState::Waiting;
            move_to(work, &mut delivery, due)?;
        }
        None if is_taken => end(work, &mut delivery, DeliveryState::Delivered)?,
        None => end(work, &mut delivery, DeliveryState::Dead)?,
    }
    let Some(endpoint) = query::endpoint(&work.txn, &account, &delivery.endpoint)? else {
        return Ok(());
    };
    state.unsent_count -= u32::from(delivery.state.is_final()).min(state.unsent_count);
    state.last = Some(LastAnswer { at: now, is_taken, text: answer });
    row::put(&mut work.txn, key::state(&account, &endpoint.id), &state)?;
    if is_taken {
        release_held(work, &account, &endpoint.id, rested_until)?;
        incident::on_delivered(work, &delivery)?;
        dropped::announce(work, &endpoint, display_name(&endpoint))?;
    }
    if let Some(turn) = turn {
        announce(work, &endpoint, &state, turn)?;
    }
    if delivery.state == DeliveryState::Dead && is_news(&delivery) {
        announce(work, &endpoint, &state, StatusChange::GivenUp)?;

        // A receiver that rejects a single message is not down, and has seen that message.
        if outcome.result != SendResult::Refused || is_broken(&state) {
            dropped::count(work, &delivery, 1)?;
        }
    }
    Ok(())
}

/// A failed message that is only about other notifications causes no event. Otherwise two endpoints
/// that reject everything would be notified of each other's failures forever.
fn is_news(delivery: &Delivery) -> bool {
    !delivery.topics.iter().all(|topic| topic.event.starts_with(OWN_EVENTS))
}

fn display_name(endpoint: &Endpoint) -> &String {
    if endpoint.description.is_empty() { &endpoint.id } else { &endpoint.description }
}

/// A delivery status change that is recorded as an event.
#[derive(Clone, Copy)]
enum StatusChange {
    Broken,
    Recovered,
    GivenUp,
}

fn is_broken(state: &EndpointState) -> bool {
    state.failure_count >= FAILURES_MAX
}

/// Returns the backoff in milliseconds that the receiver requested.
fn requested_backoff(result: SendResult) -> i64 {
    match result {
        SendResult::Failed { pause_ms } => pause_ms.clamp(0, PAUSE_MS_MAX),
        SendResult::Delivered | SendResult::Refused => 0,
    }
}

/// Updates an endpoint's health from an attempt. `until` is the expiry of the attempt's lease.
fn update_health(
    state: &mut EndpointState,
    now: Timestamp,
    until: Timestamp,
    result: SendResult,
) -> Option<StatusChange> {
    let was_broken = is_broken(state);
    if result == SendResult::Delivered {
        (state.failure_count, state.rests_until) = (0, Timestamp(0));
        return was_broken.then_some(StatusChange::Recovered);
    }
    // Ignore attempts that were already running when the endpoint was marked as broken. Only the
    // attempt that probes for recovery counts.
    if state.rests_until > now && state.rests_until != until {
        return None;
    }
    state.failure_count = state.failure_count.saturating_add(1);
    let more = state.failure_count.checked_sub(FAILURES_MAX);
    let rest = more.map_or(0, |more| pace::pause(more.saturating_add(2), 0));
    state.rests_until = now.plus_ms(rest.max(requested_backoff(result)));
    (more.is_some() && !was_broken).then_some(StatusChange::Broken)
}

/// Returns the time of the next attempt, or `None` if the message is not retried.
fn next_attempt(
    delivery: &Delivery,
    state: &EndpointState,
    now: Timestamp,
    guarded: Timestamp,
    result: SendResult,
) -> Option<Timestamp> {
    if matches!(result, SendResult::Delivered | SendResult::Refused) {
        return None;
    }
    let pause = pace::pause(delivery.attempt_count, delivery.number).max(requested_backoff(result));
    // If the endpoint is broken, the message did not cause the failure. It therefore waits as long
    // as the endpoint's other messages.
    let due = if is_broken(state) { state.rests_until } else { now.plus_ms(pause) };
    let tried = delivery.tried_at.unwrap_or(now);
    // A clock jump does not count as time spent retrying.
    let deadline = tried.plus_ms(TRIED_MS).plus_ms(now.0.saturating_sub(guarded.0));
    (due <= deadline).then_some(due)
}

/// Makes the messages that waited for an endpoint's backoff due now. Messages that do not fit in
/// one command are sent when the backoff would have ended.
fn release_held(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    id: &str,
    rested_until: Timestamp,
) -> Result<()> {
    let now = work.at();
    if rested_until <= now {
        return Ok(());
    }
    let state = query::state(&work.txn, account, id)?.unwrap_or_default();
    for place in row::keys(&work.txn, &key::all_due(), PAGE_ROWS_MAX)? {
        let Some((due, (owner, number))) = key::read_due(&place) else { continue };
        if due > rested_until {
            break;
        }
        // An open message keeps its own due time, unless the backoff deferred it.
        let is_gathered = state.open.iter().any(|open| open.number == number);
        if owner != *account || (is_gathered && due != rested_until) {
            continue;
        }
        let Some(mut delivery) = query::delivery(&work.txn, &owner, number)? else { continue };
        if delivery.endpoint == id && delivery.state != DeliveryState::Sending {
            move_to(work, &mut delivery, now)?;
        }
    }
    Ok(())
}

/// Ends an endpoint's backoff, after a user has fixed or successfully tested the endpoint.
pub(super) fn wake(work: &mut Work<'_, '_>, account: &AccountName, id: &str) -> Result<()> {
    let Some(mut state) = query::state(&work.txn, account, id)? else { return Ok(()) };
    let rested_until = std::mem::replace(&mut state.rests_until, Timestamp(0));
    row::put(&mut work.txn, key::state(account, id), &state)?;
    release_held(work, account, id, rested_until)
}

fn announce(
    work: &mut Work<'_, '_>,
    endpoint: &Endpoint,
    state: &EndpointState,
    turn: StatusChange,
) -> Result<()> {
    let name = display_name(endpoint);
    let suffix = state.last.as_ref().filter(|last| !last.is_taken);
    let suffix = suffix.map_or(String::new(), |last| format!(": {}", last.text));
    let (kind, level, message) = match turn {
        StatusChange::Broken => (
            "user.notification.endpoint.failed",
            EventLevel::Error,
            message::endpoint_failed(name, &suffix),
        ),
        StatusChange::Recovered => (
            "user.notification.endpoint.restored",
            EventLevel::Info,
            message::endpoint_restored(name, &suffix),
        ),
        StatusChange::GivenUp => (
            "user.notification.message.failed",
            EventLevel::Error,
            message::delivery_failed(name, &suffix),
        ),
    };
    let draft = Draft {
        kind,
        level,
        resource: (ENDPOINT, &endpoint.id),
        message,
        details: vec![("kind".to_owned(), endpoint.target.kind().as_str().to_owned())],
        service: "notifications",
    };
    event::record_for(work, &endpoint.account, draft)
}

pub(super) fn resend(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    numbers: &[u64],
) -> Result<Answer> {
    if numbers.len() > PAGE_ROWS_MAX {
        return reject(RejectionCode::Limit, message::delivery_batch_too_large(&PAGE_ROWS_MAX));
    }
    let (now, mut count) = (work.at(), 0);
    for number in numbers {
        let Some(mut delivery) = query::delivery(&work.txn, account, *number)? else {
            return reject(RejectionCode::DeliveryNotFound, message::delivery_not_found());
        };
        if !delivery.state.is_final() {
            continue;
        }
        if delivery.state == DeliveryState::Dead {
            dropped::count(work, &delivery, -1)?;
        }
        wake(work, account, &delivery.endpoint)?;
        let Some(mut state) = query::state(&work.txn, account, &delivery.endpoint)? else {
            return not_found();
        };
        (delivery.state, delivery.tried_at) = (DeliveryState::Waiting, None);
        move_to(work, &mut delivery, now)?;
        state.unsent_count += 1;
        row::put(&mut work.txn, key::state(account, &delivery.endpoint), &state)?;
        count += 1;
    }
    Ok(Answer::Count(count))
}

/// Deletes the oldest messages over the limit, if they are in a final state.
pub(crate) fn prune(work: &mut Work<'_, '_>, account: &AccountName) -> Result<u64> {
    let known = row::counter(&work.txn, at::counter(COUNTER, account))?;
    let excess = known.saturating_sub(DELIVERIES_KEPT_MAX).min(PAGE_ROWS_MAX as u64);
    if excess == 0 {
        return Ok(0);
    }
    let oldest = oldest(work, key::deliveries(account), excess as usize)?;
    let mut count = 0;
    for delivery in oldest.iter().filter(|delivery| delivery.state.is_final()) {
        remove(work, delivery)?;
        count += 1;
    }
    Ok(count)
}

/// Returns the oldest messages, which are at the end of the newest-first order.
fn oldest(work: &Work<'_, '_>, all: Key, limit: usize) -> Result<Vec<Delivery>> {
    let prefix = all.build();
    let end = prefix_end(&prefix);
    let found = work.txn.range(&prefix, end.as_deref(), true, limit);
    let found = found.map_err(row::StateError::from)?;
    let rows = found.iter().map(|(_, bytes)| row::decode::<Delivery>(bytes));
    Ok(rows.collect::<std::result::Result<_, _>>()?)
}

/// Removes the messages of a deleted account.
pub(crate) fn forget_account(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    limit: usize,
) -> Result<u64> {
    let found = oldest(work, key::deliveries(account), limit)?;
    for delivery in &found {
        remove(work, delivery)?;
    }
    Ok(found.len() as u64)
}
