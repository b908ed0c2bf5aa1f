//! Routes events to the messages of matching endpoints.

use super::{gather, incident, key, pace, query, topic, upgrade};
use crate::apply::{Result, Work, reject};
use crate::history::hold;
use crate::{alert, evaluation, row};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::alert::{CLOSED_EVENT, OPENED_EVENT};
use kedge_model::event::EventRecord;
use kedge_model::image::Image;
use kedge_model::limits::{DELIVERIES_OPEN_MAX, GATHER_MS, GATHER_MS_MAX, NOTICE_ENDPOINTS_MAX};
use kedge_model::message;
use kedge_model::notification::{
    Delivery, DeliveryState, Endpoint, EndpointState, ImageImpact, OpenDelivery, Rhythm, Selector,
    Topic, VulnerabilityFact,
};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::triage::Notice;
use kedge_model::waiver::REVIEW_EVENT;

/// Extra context for an event that is one of many with the same cause.
pub(crate) struct EventContext<'a> {
    /// The shared cause. All its events go into one message; see [`release`].
    pub(crate) cause: &'a str,
    /// How long a message waits for more events with this cause.
    pub(crate) gather_ms: i64,
    /// The new findings.
    pub(crate) news: &'a ImageImpact,
}

/// Resource kind of an endpoint in events.
pub(super) const ENDPOINT: &str = "notification_endpoint";

const ANALYSIS_COMPLETED: &str = "user.image.analysis.completed";

/// Queues an event for every endpoint whose selectors match it.
pub(crate) fn route_event(
    work: &mut Work<'_, '_>,
    event: &EventRecord,
    found: Option<&EventContext<'_>>,
) -> Result<()> {
    route_event_to(work, event, found, &|_| true)
}

/// Like [`route_event`], for the endpoints that pass `accept`.
pub(crate) fn route_event_to(
    work: &mut Work<'_, '_>,
    event: &EventRecord,
    found: Option<&EventContext<'_>>,
    accept: &dyn Fn(&Endpoint) -> bool,
) -> Result<()> {
    if event.kind == CLOSED_EVENT {
        incident::release_incidents(work, incident::detail(event, "alert"), event)?;
    }

    let mut endpoints = candidates(work, &event.account)?;
    endpoints.retain(accept);
    if endpoints.is_empty() || hold::withholds(work, event)? || is_repeated_analysis(work, event)? {
        return Ok(());
    }
    let kinds = query::kinds(&work.txn)?;
    for endpoint in endpoints {
        // An endpoint is not notified of its own failures.
        let is_itself = event.resource_kind == ENDPOINT && event.resource_id == endpoint.id;
        if !query::is_on(&kinds, &endpoint)
            || is_itself
            || is_second_incident(work, &endpoint, event)?
        {
            continue;
        }
        if let Some(facts) = choose(work, &endpoint, event, found)? {
            enqueue_message(work, &endpoint, event, found, facts)?;
        }
    }
    Ok(())
}

/// Returns the endpoints that can select an account's events.
fn candidates(work: &Work<'_, '_>, account: &AccountName) -> Result<Vec<Endpoint>> {
    let admin = AccountName::admin();
    let mut endpoints = query::endpoints(&work.txn, account)?;
    if account != admin {
        let is_global = |it: &Endpoint| it.selectors.iter().any(|selector| selector.is_global);
        endpoints.extend(query::endpoints(&work.txn, admin)?.into_iter().filter(is_global));
    }
    Ok(endpoints)
}

/// Returns the IDs of the existing endpoints that are in `known_ids` or receive the event.
pub(crate) fn with_recipients(
    work: &Work<'_, '_>,
    event: &EventRecord,
    known_ids: &[String],
) -> Result<Vec<String>> {
    if hold::withholds(work, event)? {
        return Ok(known_ids.to_vec());
    }
    let kinds = query::kinds(&work.txn)?;

    let mut ids = Vec::new();
    for endpoint in candidates(work, &event.account)? {
        if known_ids.contains(&endpoint.id)
            || (query::is_on(&kinds, &endpoint) && choose(work, &endpoint, event, None)?.is_some())
        {
            ids.push(endpoint.id);
        }
    }
    Ok(ids)
}

/// Returns true if the event would open another incident about an alert.
fn is_second_incident(
    work: &Work<'_, '_>,
    endpoint: &Endpoint,
    event: &EventRecord,
) -> Result<bool> {
    if !incident::is_tracked(work, endpoint) {
        return Ok(false);
    }
    if !incident::is_covered_by_alerts(work, event)? {
        return Ok(event.kind == CLOSED_EVENT);
    }
    let opened = EventRecord { kind: OPENED_EVENT.to_owned(), ..event.clone() };
    Ok(choose(work, endpoint, &opened, None)?.is_some())
}

/// Returns true for the event of an analysis that changed nothing.
fn is_repeated_analysis(work: &Work<'_, '_>, event: &EventRecord) -> Result<bool> {
    if event.kind != ANALYSIS_COMPLETED || !work.knows(alert::ONE_PER_IMAGE_LEVEL) {
        return Ok(false);
    }
    let Ok(digest) = event.resource_id.parse::<Digest>() else { return Ok(false) };
    let image: Option<Image> = row::get(&work.txn, row::at::image(&event.account, &digest))?;
    let Some(image) = image else { return Ok(false) };
    Ok(evaluation::is_analysis_repeated(&work.txn, &image)?)
}

/// Refuses an endpoint that would not receive a message.
pub(crate) fn check_enabled(work: &Work<'_, '_>, account: &AccountName, id: &str) -> Result<()> {
    let Some(endpoint) = query::endpoint(&work.txn, account, id)? else {
        return super::not_found();
    };
    match query::is_on(&query::kinds(&work.txn)?, &endpoint) {
        true => Ok(()),
        false => {
            reject(RejectionCode::Invalid, message::notice_endpoint_disabled(&endpoint.description))
        }
    }
}

/// Queues a message about findings for those of its endpoints that exist and are enabled.
pub(crate) fn send_notice(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    Notice { endpoints, topic }: &Notice,
) -> Result<()> {
    let (kinds, now) = (query::kinds(&work.txn)?, work.at());
    let is_urgent = matches!(work.entry.caller, Caller::User { .. })
        || topic.event == REVIEW_EVENT
        || topic.vulnerabilities.iter().any(|it| it.is_exploited);
    for id in endpoints.iter().take(NOTICE_ENDPOINTS_MAX) {
        let endpoint = query::endpoint(&work.txn, account, id)?;
        let Some(endpoint) = endpoint.filter(|it| query::is_on(&kinds, it)) else { continue };
        let mut state = query::state(&work.txn, account, id)?.unwrap_or_default();
        let later = pace::later(&endpoint.pace, &state, now).filter(|_| !is_urgent);
        let place = match later.or(upgrade::defer_notice(work, &endpoint, topic)?) {
            Some((group, due)) => Some((group.to_owned(), due)),
            None => gather::place_notice(work, &endpoint, &state, topic)?,
        };
        add(work, (&endpoint, &mut state), place.unwrap_or((String::new(), now)), topic.clone())?;
        row::put(&mut work.txn, key::state(account, id), &state)?;
    }
    Ok(())
}

/// Queues a message that closes or reopens an incident or issue, and returns its number. The message
/// is sent at once, and does not count toward the daily limit.
pub(crate) fn send_follow_up(
    work: &mut Work<'_, '_>,
    endpoint: &Endpoint,
    topic: Topic,
) -> Result<u64> {
    let Endpoint { account, id, .. } = endpoint;
    let mut state = query::state(&work.txn, account, id)?.unwrap_or_default();

    let now = work.at();
    let number = add(work, (endpoint, &mut state), (String::new(), now), topic)?;
    state.message_count -= 1;

    row::put(&mut work.txn, key::state(account, id), &state)?;
    Ok(number)
}

/// Returns the vulnerabilities that the endpoint's selectors match, or `None` if they do not match
/// the event.
fn choose(
    work: &Work<'_, '_>,
    endpoint: &Endpoint,
    event: &EventRecord,
    found: Option<&EventContext<'_>>,
) -> Result<Option<Vec<VulnerabilityFact>>> {
    let none = ImageImpact::default();
    let news = found.map_or(&none, |found| found.news);
    let (mut is_wanted, mut wanted) = (false, vec![false; news.facts.len()]);
    for Selector { condition, .. } in endpoint
        .selectors
        .iter()
        .filter(|it| (it.is_global || endpoint.account == event.account) && it.matches(event))
    {
        if !condition.labels.is_empty() && !has_label(work, event, &condition.labels)? {
            continue;
        }
        if condition.only_running && !news.is_running {
            continue;
        }
        is_wanted |= !condition.filters_vulnerabilities();
        for (fact, wanted) in news.facts.iter().zip(&mut wanted) {
            *wanted |= condition.matches(fact);
        }
    }
    is_wanted |= wanted.contains(&true);
    let facts = news.facts.iter().zip(wanted).filter(|(_, wanted)| *wanted);
    Ok(is_wanted.then(|| facts.map(|(fact, _)| fact.clone()).collect()))
}

/// Returns true if the event's image has one of these annotations.
fn has_label(work: &Work<'_, '_>, event: &EventRecord, labels: &[String]) -> Result<bool> {
    let named = event.details.iter().find(|(key, _)| key == "image_digest");
    let digest = named.map_or(&event.resource_id, |(_, digest)| digest);
    let Ok(digest) = digest.parse::<Digest>() else { return Ok(false) };
    let image: Option<Image> = row::get(&work.txn, row::at::image(&event.account, &digest))?;
    let has = |image: Image| {
        let mut annotations = image.annotations.iter().map(|(key, value)| format!("{key}={value}"));
        annotations.any(|annotation| labels.contains(&annotation))
    };
    Ok(image.is_some_and(has))
}

/// Adds an event to an endpoint's messages. Known exploited vulnerabilities do not wait for a
/// digest or the end of quiet hours.
fn enqueue_message(
    work: &mut Work<'_, '_>,
    endpoint: &Endpoint,
    event: &EventRecord,
    found: Option<&EventContext<'_>>,
    facts: Vec<VulnerabilityFact>,
) -> Result<()> {
    let state = query::state(&work.txn, &endpoint.account, &endpoint.id)?;
    let mut state = state.unwrap_or_default();
    let now = work.at();
    let after_upgrade = upgrade::defer_event(work, endpoint, event)?;
    let cause =
        |work: &Work<'_, '_>, state: &mut EndpointState| match after_upgrade {
            Some((group, due)) => (group.to_owned(), due),
            None if endpoint.pace.rhythm == Rhythm::Event => (String::new(), now),
            None => gather::place_event(work, endpoint, state, &event.kind, found).unwrap_or_else(
                || match found {
                    Some(found) => (found.cause.to_owned(), now.plus_ms(found.gather_ms)),
                    None => (event.kind.clone(), now.plus_ms(GATHER_MS)),
                },
            ),
        };

    match pace::later(&endpoint.pace, &state, now) {
        later if event.kind == OPENED_EVENT && incident::is_tracked(work, endpoint) => {
            // Alerts get their own digest, because its incident closes with them.
            let later = later.map(|(group, due)| (format!("{group}{}", pace::ALERTS_SUFFIX), due));
            let group = later.unwrap_or_else(|| cause(work, &mut state));
            let number = add(work, (endpoint, &mut state), group, topic::of(event, &facts))?;
            incident::add_alert(work, endpoint, number, event)?;
        }
        None => {
            let group = cause(work, &mut state);
            add(work, (endpoint, &mut state), group, topic::of(event, &facts))?;
        }
        Some((group, due)) => {
            let (urgent, rest): (Vec<VulnerabilityFact>, Vec<VulnerabilityFact>) =
                facts.into_iter().partition(|fact| fact.is_exploited);
            if !urgent.is_empty() {
                let group = cause(work, &mut state);
                add(work, (endpoint, &mut state), group, topic::of(event, &urgent))?;
            }
            if urgent.is_empty() || !rest.is_empty() {
                let later = (group.to_owned(), due);
                add(work, (endpoint, &mut state), later, topic::of(event, &rest))?;
            }
        }
    }
    Ok(row::put(&mut work.txn, key::state(&endpoint.account, &endpoint.id), &state)?)
}

/// Adds a topic to the group's open message, or starts a message. An empty group always starts a
/// new message. Returns the message's number.
pub(super) fn add(
    work: &mut Work<'_, '_>,
    (endpoint, state): (&Endpoint, &mut EndpointState),
    (group, due): (String, Timestamp),
    topic: Topic,
) -> Result<u64> {
    let account = &endpoint.account;
    let open = state.open.iter().find(|open| open.group == group).map(|open| open.number);
    let known = match open {
        Some(number) => query::delivery(&work.txn, account, number)?,
        None => None,
    };
    if let Some(mut known) = known.filter(|known| known.state == DeliveryState::Open) {
        topic::add(&mut known, topic);
        // Related events may follow, so extend the wait, up to a limit.
        let latest = known.created_at.plus_ms(GATHER_MS_MAX).max(known.due_at);
        move_to(work, &mut known, due.min(latest))?;
        return Ok(known.number);
    }
    let today = pace::day(work.at());
    if state.day != today {
        (state.day, state.message_count) = (today, 0);
    }
    let delivery = Delivery {
        account: account.clone(),
        number: work.fresh(),
        endpoint: endpoint.id.clone(),
        state: DeliveryState::Open,
        due_at: due,
        topics: vec![topic],
        more_count: 0,
        created_at: work.at(),
        attempt_count: 0,
        tried_at: None,
        last: None,
    };
    state.message_count += 1;
    state.unsent_count += 1;
    state.open.retain(|open| open.group != group);
    if !group.is_empty() {
        if state.open.len() == DELIVERIES_OPEN_MAX {
            state.open.remove(0);
        }
        state.open.push(OpenDelivery { account: account.clone(), group, number: delivery.number });
    }
    super::send::counted(work, account, 1)?;
    row::mark(&mut work.txn, key::due(&delivery))?;
    row::put(&mut work.txn, key::delivery(account, delivery.number), &delivery)?;
    Ok(delivery.number)
}

/// Stores a message with a new due time.
pub(super) fn move_to(
    work: &mut Work<'_, '_>,
    delivery: &mut Delivery,
    due: Timestamp,
) -> Result<()> {
    if due != delivery.due_at {
        row::delete(&mut work.txn, key::due(delivery))?;
        delivery.due_at = due;
    }
    row::mark(&mut work.txn, key::due(delivery))?;
    Ok(row::put(&mut work.txn, key::delivery(&delivery.account, delivery.number), delivery)?)
}

/// Makes the messages for a cause due, once all its events have been recorded.
pub(crate) fn release(work: &mut Work<'_, '_>, cause: &str) -> Result<()> {
    // Covers all accounts, because one refresh applies to all of them.
    for state in row::all::<EndpointState>(&work.txn, &key::states())? {
        let Some(open) = state.open.iter().find(|open| open.group == cause) else { continue };
        let Some(mut delivery) = query::delivery(&work.txn, &open.account, open.number)? else {
            continue;
        };
        if delivery.state == DeliveryState::Open {
            let due = gather::after_refresh(work, state, &delivery, cause)?;
            move_to(work, &mut delivery, due)?;
        }
    }
    Ok(())
}
