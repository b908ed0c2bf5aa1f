//! Events of an account.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::EVENTS_PAGE_MAX;
use crate::text::time;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, Response};
use kedge_model::event::{EventLevel, EventRecord};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::event::{self, Borrowed};

/// Which events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EventFilter {
    /// Only of this service.
    pub service: Option<String>,
    /// Only of this node.
    pub node: Option<String>,
    /// Only types with this prefix; `*` stands for any text.
    pub kind: Option<String>,
    /// Only about this type of resource.
    pub resource_kind: Option<String>,
    /// Only about this resource.
    pub resource_id: Option<String>,
    /// `INFO` or `ERROR`, in any case.
    pub level: Option<String>,
    /// Only after this RFC 3339 time.
    pub since: Option<String>,
    /// Only before this RFC 3339 time.
    pub before: Option<String>,
}

/// A page of events, newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EventPage {
    /// The events.
    pub events: Vec<EventRecord>,
    /// Which page, from 1.
    pub page: u32,
    /// Whether there are more.
    pub more: bool,
}

fn event_not_found() -> AppError {
    Rejection::new(RejectionCode::EventNotFound, "event not found").into()
}

/// A filter, read.
struct Wanted {
    filter: EventFilter,
    /// The pattern for types.
    kind: Option<String>,
    level: Option<EventLevel>,
    since: Option<Timestamp>,
    before: Option<Timestamp>,
}

impl Wanted {
    fn read(filter: EventFilter) -> Result<Self, AppError> {
        let level = filter.level.as_deref().map(|word| {
            [EventLevel::Info, EventLevel::Error]
                .into_iter()
                .find(|level| level.as_str().eq_ignore_ascii_case(word))
                .ok_or_else(|| AppError::invalid("level must be INFO or ERROR"))
        });
        let read_time = |name: &'static str, text: &Option<String>| {
            text.as_deref().map(|text| time(name, text)).transpose()
        };
        let since = read_time("since", &filter.since)?;
        let before = read_time("before", &filter.before)?;
        let kind = filter.kind.as_ref().map(|kind| format!("{kind}*"));
        Ok(Self { kind, level: level.transpose()?, since, before, filter })
    }

    fn keeps(&self, event: &Borrowed<'_>) -> bool {
        let is = |wanted: &Option<String>, text: &str| {
            wanted.as_deref().is_none_or(|wanted| wanted == text)
        };
        is(&self.filter.service, event.service)
            && self.filter.node.as_ref().is_none_or(|node| *node == event.node.to_string())
            && self.kind.as_deref().is_none_or(|kind| wildcard(kind, event.kind))
            && is(&self.filter.resource_kind, event.resource_kind)
            && is(&self.filter.resource_id, event.resource_id)
            && self.level.is_none_or(|level| event.level == level)
            && self.since.is_none_or(|since| event.at > since)
            && self.before.is_none_or(|before| event.at < before)
    }
}

/// The number of a page, how many events come before it, and how many it has at most.
fn bounds(page: Option<u32>, limit: Option<u32>) -> (u32, usize, usize) {
    let page = page.unwrap_or(1).max(1);
    let limit = limit.map_or(EVENTS_PAGE_MAX, |limit| limit as usize).clamp(1, EVENTS_PAGE_MAX);
    (page, (page as usize - 1).saturating_mul(limit), limit)
}

/// Events of the account, newest first.
///
/// # Errors
/// 400 for a malformed filter, 403.
pub(crate) async fn list_events(
    cx: &Context,
    caller: &Identity,
    filter: EventFilter,
    page: Option<u32>,
    limit: Option<u32>,
) -> Result<EventPage, AppError> {
    cx.allow(caller, Permission::ListEvents)?;
    let wanted = Wanted::read(filter)?;
    let (page, skipped, limit) = bounds(page, limit);
    // One more tells whether there is another page.
    let mut events = wanted_events(cx, caller, wanted, (skipped, limit + 1)).await?;
    let more = events.len() > limit;
    events.truncate(limit);
    Ok(EventPage { events, page, more })
}

async fn wanted_events(
    cx: &Context,
    caller: &Identity,
    wanted: Wanted,
    part: (usize, usize),
) -> Result<Vec<EventRecord>, AppError> {
    let account = caller.account.clone();
    let events = cx.read_blocking(move |handle| {
        let keeps = |event: &Borrowed<'_>| wanted.keeps(event);
        handle.read(|view| event::find(view, &account, &keeps, part))
    });
    events.await
}

/// One event.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_event(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<EventRecord, AppError> {
    cx.allow(caller, Permission::GetEvent)?;
    let found = cx.handle().read(|view| event::get(view, &caller.account, id));
    found?.ok_or_else(event_not_found)
}

/// Removes one event.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_event(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteEvents)?;
    match remove_events(cx, caller, vec![id.to_owned()]).await?.is_empty() {
        true => Err(event_not_found()),
        false => Ok(()),
    }
}

/// Removes the events that fit, and answers their ids.
///
/// # Errors
/// 400 for a malformed filter, 403.
pub(crate) async fn delete_events(
    cx: &Context,
    caller: &Identity,
    filter: EventFilter,
) -> Result<Vec<String>, AppError> {
    cx.allow(caller, Permission::DeleteEvents)?;
    let wanted = Wanted::read(filter)?;
    let events = wanted_events(cx, caller, wanted, (0, usize::MAX)).await?;
    let ids: Vec<String> = events.into_iter().map(|event| event.id).collect();
    let mut removed = Vec::with_capacity(ids.len());
    for batch in ids.chunks(PAGE_ROWS_MAX) {
        removed.extend(remove_events(cx, caller, batch.to_vec()).await?);
    }
    Ok(removed)
}

async fn remove_events(
    cx: &Context,
    caller: &Identity,
    ids: Vec<String>,
) -> Result<Vec<String>, AppError> {
    let command = Command::DeleteEvents { account: caller.account.clone(), ids };
    let answer = cx.propose(caller.caller(), command).await?;
    let Response::Removed(ids) = answer else {
        return Err(AppError::unexpected("removed events"));
    };
    Ok(ids)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::tokens::NodeId;

    fn event(number: i64, kind: &str, level: EventLevel) -> Borrowed<'_> {
        Borrowed {
            id: "",
            at: Timestamp(number * 1000),
            account: "a",
            kind,
            level,
            resource_kind: "image_digest",
            resource_id: "x",
            message: "",
            details: Vec::new(),
            service: "analyzer",
            node: NodeId(1),
        }
    }

    fn kept(filter: EventFilter) -> Vec<i64> {
        let wanted = Wanted::read(filter).unwrap();
        [
            event(1, "user.image.analysis.completed", EventLevel::Info),
            event(2, "user.image.analysis.failed", EventLevel::Error),
            event(3, "system.feeds.sync.completed", EventLevel::Info),
        ]
        .iter()
        .filter(|event| wanted.keeps(event))
        .map(|event| event.at.0 / 1000)
        .collect()
    }

    #[test]
    fn filters() {
        assert_eq!(kept(EventFilter::default()), [1, 2, 3]);
        let with = |change: fn(&mut EventFilter)| {
            let mut filter = EventFilter::default();
            change(&mut filter);
            kept(filter)
        };
        assert_eq!(with(|f| f.kind = Some("user.image.".into())), [1, 2]);
        assert_eq!(with(|f| f.kind = Some("*.completed".into())), [1, 3]);
        assert_eq!(with(|f| f.level = Some("ERROR".into())), [2]);
        assert_eq!(with(|f| f.since = Some("1970-01-01T00:00:01Z".into())), [2, 3]);
        assert_eq!(with(|f| f.before = Some("1970-01-01T00:00:02Z".into())), [1]);
        assert_eq!(with(|f| f.node = Some("node-1".into())), [1, 2, 3]);
        assert_eq!(with(|f| f.node = Some("node-2".into())), [0; 0]);
        assert_eq!(with(|f| f.service = Some("catalog".into())), [0; 0]);
        let bad = EventFilter { level: Some("WARN".into()), ..Default::default() };
        assert!(Wanted::read(bad).is_err());
    }

    #[test]
    fn pages_are_bounded() {
        assert_eq!(bounds(None, None), (1, 0, 100));
        assert_eq!(bounds(Some(3), Some(1_000_000)), (3, 200, 100));
        assert_eq!(bounds(Some(u32::MAX), Some(0)), (u32::MAX, u32::MAX as usize - 1, 1));
        assert_eq!(bounds(Some(0), Some(7)), (1, 0, 7));
    }
}
