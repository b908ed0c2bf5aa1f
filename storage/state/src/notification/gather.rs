//! Gathers the events of one change in one message for chat and email. A push, a feed update or a policy
//! edit causes alerts, verdicts and findings, which separate tasks report within seconds.

use super::route::EventContext;
use super::{key, query, topic};
use crate::apply::{Result, Work};
use crate::row;
use kedge_artifact::time::Timestamp;
use kedge_model::alert::{CLOSED_EVENT, OPENED_EVENT};
use kedge_model::job::Job;
use kedge_model::limits::{GATHER_MS, GATHER_MS_MAX, TOPICS_MAX};
use kedge_model::notification::{
    CHANGES_LEVEL, Delivery, Endpoint, EndpointState, OpenDelivery, Rhythm, TEMPLATE_LEVEL, Topic,
    VULNERABILITIES_EVENT,
};
use kedge_model::source::VERDICT_EVENT;
use kedge_model::triage::NEW_FINDINGS_EVENT;

/// The group of the message, unless a refresh holds it.
const GROUP: &str = "changes";
/// The start of each [`refresh_cause`].
const REFRESH_PREFIX: &str = "refresh";

/// The event types of a change. They leave room for one topic of a team or saved view.
const EVENTS: [&str; TOPICS_MAX - 1] =
    [OPENED_EVENT, CLOSED_EVENT, topic::VERDICT, VERDICT_EVENT, VULNERABILITIES_EVENT];

/// Returns the group of the messages that wait for the end of a refresh.
pub(crate) fn refresh_cause(job: &Job) -> String {
    format!("refresh {}", job.id)
}

fn applies(work: &Work<'_, '_>, endpoint: &Endpoint) -> bool {
    work.knows(CHANGES_LEVEL)
        && endpoint.is_chat_or_email()
        && endpoint.pace.rhythm == Rhythm::Cause
        && !needs_single_topics(work, endpoint)
}

pub(super) fn needs_single_topics(work: &Work<'_, '_>, endpoint: &Endpoint) -> bool {
    work.knows(TEMPLATE_LEVEL) && endpoint.has_template()
}

/// Returns the message that gathers the current change.
fn current(state: &EndpointState) -> Option<&OpenDelivery> {
    state.open.iter().find(|open| open.group == GROUP || open.group.starts_with(REFRESH_PREFIX))
}

/// Returns the group and due time that add a topic to that message. An alert waits for a refresh, but not
/// for a slow one.
fn join(state: &EndpointState, now: Timestamp) -> (String, Timestamp) {
    match current(state).filter(|open| open.group != GROUP) {
        Some(open) => (open.group.clone(), now.plus_ms(GATHER_MS_MAX)),
        None => (GROUP.to_owned(), now.plus_ms(GATHER_MS)),
    }
}

fn rename(state: &mut EndpointState, from: &str, to: &str) {
    if let Some(open) = state.open.iter_mut().find(|open| open.group == from) {
        to.clone_into(&mut open.group);
    }
}

/// Returns the group and due time of an event, or `None` if it is not gathered. The caller stores `state`.
pub(super) fn place_event(
    work: &Work<'_, '_>,
    endpoint: &Endpoint,
    state: &mut EndpointState,
    kind: &str,
    found: Option<&EventContext<'_>>,
) -> Option<(String, Timestamp)> {
    if !applies(work, endpoint) || !EVENTS.contains(&kind) {
        return None;
    }
    let Some(refresh) = found.filter(|found| found.cause.starts_with(REFRESH_PREFIX)) else {
        return Some(join(state, work.at()));
    };

    // The reconciler may have been faster than the refresh.
    if state.open.iter().all(|open| open.group != refresh.cause) {
        rename(state, GROUP, refresh.cause);
    }
    Some((refresh.cause.to_owned(), work.at().plus_ms(refresh.gather_ms)))
}

/// Like [`place_event`], for the new findings of a team or saved view.
pub(super) fn place_notice(
    work: &Work<'_, '_>,
    endpoint: &Endpoint,
    state: &EndpointState,
    topic: &Topic,
) -> Result<Option<(String, Timestamp)>> {
    // Without selectors, an endpoint gets no event that the findings could wait for.
    if !applies(work, endpoint)
        || topic.event != NEW_FINDINGS_EVENT
        || endpoint.selectors.is_empty()
    {
        return Ok(None);
    }

    let is_of_another =
        |known: &Topic| known.event == topic.event && known.message != topic.message;
    if let Some(open) = current(state)
        && let Some(message) = query::delivery(&work.txn, &open.account, open.number)?
        && message.topics.iter().any(is_of_another)
    {
        return Ok(None);
    }
    Ok(Some(join(state, work.at())))
}

/// Returns the due time of a message whose refresh has ended. The last alerts may still follow.
pub(super) fn after_refresh(
    work: &mut Work<'_, '_>,
    mut state: EndpointState,
    message: &Delivery,
    cause: &str,
) -> Result<Timestamp> {
    let endpoint = query::endpoint(&work.txn, &message.account, &message.endpoint)?;
    if !endpoint.is_some_and(|endpoint| applies(work, &endpoint)) {
        return Ok(work.at());
    }

    rename(&mut state, cause, GROUP);
    row::put(&mut work.txn, key::state(&message.account, &message.endpoint), &state)?;
    Ok(work.at().plus_ms(GATHER_MS))
}
