//! Collects the effects of an upgrade in one message for each endpoint. New rules can reopen the alerts
//! and findings of many assets in use, and several tasks report them at different times.

use super::pace::Deferral;
use super::{gather, incident, topic};
use crate::apply::{Result, Work};
use crate::{usage, version};
use kedge_model::alert::{OPENED_EVENT, SERIES_LEVEL};
use kedge_model::event::EventRecord;
use kedge_model::limits::UPGRADE_GATHER_MS;
use kedge_model::notification::{Endpoint, Rhythm, Topic};
use kedge_model::source::VERDICT_EVENT;
use kedge_model::triage::NEW_FINDINGS_EVENT;

pub(super) fn defer_event(
    work: &Work<'_, '_>,
    endpoint: &Endpoint,
    event: &EventRecord,
) -> Result<Option<Deferral>> {
    if ![OPENED_EVENT, topic::VERDICT, VERDICT_EVENT].contains(&event.kind.as_str()) {
        return Ok(None);
    }
    if let Ok(image) = incident::detail(event, "image_digest").parse()
        && usage::reason(&work.txn, &event.account, &image)?.is_none()
    {
        return Ok(None);
    }
    defer(work, endpoint, &event.kind)
}

pub(super) fn defer_notice(
    work: &Work<'_, '_>,
    endpoint: &Endpoint,
    topic: &Topic,
) -> Result<Option<Deferral>> {
    if topic.event == NEW_FINDINGS_EVENT { defer(work, endpoint, &topic.event) } else { Ok(None) }
}

fn defer(work: &Work<'_, '_>, endpoint: &Endpoint, event: &str) -> Result<Option<Deferral>> {
    if event != OPENED_EVENT && gather::needs_single_topics(work, endpoint) {
        return Ok(None);
    }

    // A program may rely on one event in each request.
    let needs_single_events = endpoint.pace.rhythm == Rhythm::Event && !endpoint.is_for_people();
    if !work.knows(SERIES_LEVEL) || needs_single_events {
        return Ok(None);
    }

    // A new installation sets its version before it has endpoints.
    let since = version::now(&work.txn)?.since;
    let until = since.plus_ms(UPGRADE_GATHER_MS);
    let is_affected = endpoint.created_at < since && (since..until).contains(&work.at());
    Ok(is_affected.then_some(("upgrade", until)))
}
