//! Alerts. They are opened and closed in the same entry that records the verdict, so no verdict is
//! missed.
//!
//! From `ONE_PER_IMAGE_LEVEL` on, the failing tags of an image share one alert. It is stored under
//! one of the tags, and moves to another when that tag no longer fails with the image.

mod bases;
pub mod series;
mod status;

pub use status::{TagStatus, newest_push, tag_status, unused_tags};

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::row::checks as at;
use crate::row::{self, StateError, rows};
use crate::{image, notification, refresh, team_role};
use kedge_artifact::digest::Digest;
use kedge_model::alert::{
    Alert, Answer, CLOSED_EVENT, Change, Closed, Edit, INCOMPLETE_LEVEL, LEVEL,
    OMITTED_PLATFORM_LEVEL, OPENED_EVENT, PendingAlert, SERIES_LEVEL, Series, SeriesId, UnusedTag,
};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::event::EventLevel;
use kedge_model::limits::{
    ALERT_EDITS_MAX, ALERTS_CLOSED_KEPT_MAX, ALERTS_SETTLED_MAX, EXCEPTION_TEXT_BYTES_MAX,
    SERIES_LEFT_MAX,
};
use kedge_model::message;
use kedge_model::notification::INTEGRATIONS_LEVEL;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::uuid;
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::{View, prefix_end};

rows! {
    Alert => Alerts, 1, "alert", [Alert::blobs];
    bases::Bases => AlertBases, 1, "alert bases", [bases::Bases::blobs];
    Series => AlertSeries, 1, "alert series", [];
    SeriesId => SeriesByAlert, 1, "series of alert", [];
    PendingAlert => PendingAlerts, 1, "pending alert", [];
    UnusedTag => UnusedTags, 1, "unused tag", [];
}

type Read<T> = std::result::Result<T, StateError>;

/// The first cluster version in which an image with several tags gets one alert and one message.
pub(crate) const ONE_PER_IMAGE_LEVEL: u32 = 12;

/// Name of the per-account counter of closed alerts.
const CLOSED_COUNTER: &str = "alerts_closed";
/// Reason for closing an alert whose tag now passes.
const PASSES: &str = "the newest verdict passes";
/// Reason for closing an alert whose tag moved to an image that has an alert.
const MERGED: &str = "the tag's new image already has an alert";

pub fn get(view: &dyn View, account: &AccountName, id: &str) -> Read<Option<Alert>> {
    let Some(number) = uuid::number(id) else { return Ok(None) };
    let found = numbered(view, account, number)?;
    Ok(found.filter(|alert| alert.id().eq_ignore_ascii_case(id)))
}

pub fn numbered(view: &dyn View, account: &AccountName, number: u64) -> Read<Option<Alert>> {
    match row::get(view, at::alert(account, false, number))? {
        Some(open) => Ok(Some(open)),
        None => row::get(view, at::alert(account, true, number)),
    }
}

/// Returns up to `limit` of the newest open or closed alerts that match `accept`.
pub fn list(
    view: &dyn View,
    account: &AccountName,
    is_closed: bool,
    accept: &dyn Fn(&Alert) -> bool,
    limit: usize,
) -> Read<Vec<Alert>> {
    let mut found = Vec::new();
    let mut after: Option<Vec<u8>> = None;
    while found.len() < limit {
        let prefix = at::alerts(account, is_closed);
        let page = row::page::<Alert>(view, prefix, after.as_deref(), PAGE)?;
        let Some((last, _)) = page.last() else { break };
        after = Some(last.clone());
        found.extend(page.into_iter().map(|(_, alert)| alert).filter(|alert| accept(alert)));
    }
    found.truncate(limit);
    Ok(found)
}

/// Rows per read.
const PAGE: usize = 256;

/// Returns the alerts that reflect the current status of their tags: open alerts, and alerts that a
/// user closed although the tag still fails.
pub fn standing(view: &dyn View, account: &AccountName) -> Read<Vec<Alert>> {
    let mut found = Vec::new();
    for (_, number) in view.prefix(&at::alerts_by_tag(account).build(), usize::MAX)? {
        if let Ok(number) = <[u8; 8]>::try_from(&number[..]) {
            found.extend(numbered(view, account, u64::from_be_bytes(number))?);
        }
    }
    Ok(found)
}

/// Returns true if a tag's alert, or its absence, matches the stored verdicts.
pub fn is_settled(view: &dyn View, account: &AccountName, tag: &str, policy: &str) -> Read<bool> {
    let alert = of_tag(view, account, tag, policy)?;
    match (tag_status(view, account, tag, policy)?, alert) {
        (TagStatus::Unknown, _) => Ok(true),
        (TagStatus::Fails(verdict), Some(alert)) => Ok(alert.digest == verdict.digest),
        (TagStatus::Fails(verdict), None) => has_alert_under_other_tag(view, &verdict),
        (TagStatus::Passes | TagStatus::Gone(_), alert) => Ok(alert.is_none()),
    }
}

/// Opens, updates or closes the alerts of an evaluated tag, including alerts for earlier policies.
pub(crate) fn on_evaluation(work: &mut Work<'_, '_>, verdict: &Evaluation) -> Result<()> {
    if !work.knows(LEVEL) {
        return Ok(());
    }
    let mut policies = alerted_policies(&work.txn, &verdict.account, &verdict.tag)?;
    if verdict.action == Action::Stop && !policies.contains(&verdict.policy) {
        policies.push(verdict.policy.clone());
    }
    policies.iter().try_for_each(|policy| settle(work, &verdict.account, &verdict.tag, policy))
}

/// Updates the existing alerts of a tag.
pub(crate) fn settle_tag(work: &mut Work<'_, '_>, account: &AccountName, tag: &str) -> Result<()> {
    let policies = alerted_policies(&work.txn, account, tag)?;
    policies.iter().try_for_each(|policy| settle(work, account, tag, policy))
}

fn alerted_policies(view: &dyn View, account: &AccountName, tag: &str) -> Read<Vec<String>> {
    let known = row::keys(view, &at::alerts_by_tag(account).text(tag), ALERTS_SETTLED_MAX)?;
    Ok(known.iter().filter_map(|key| policy_of(key)).collect())
}

/// Extracts the policy from an [`at::alert_of`] key.
fn policy_of(key: &[u8]) -> Option<String> {
    let mut reader = KeyReader::new(Keyspace::AlertsByTag, key)?;
    let (_account, _tag) = (reader.text()?, reader.text()?);
    reader.text()
}

fn settle(work: &mut Work<'_, '_>, account: &AccountName, tag: &str, policy: &str) -> Result<()> {
    let place = at::alert_of(account, tag, policy);
    let mut known = of_tag(&work.txn, account, tag, policy)?;
    let mut status = tag_status(&work.txn, account, tag, policy)?;
    if work.knows(ONE_PER_IMAGE_LEVEL) {
        let failing = match &status {
            TagStatus::Unknown => return Ok(()),
            TagStatus::Fails(verdict) => Some(verdict.digest),
            TagStatus::Passes | TagStatus::Gone(_) => None,
        };
        if let Some(alert) = known.as_ref().filter(|alert| Some(alert.digest) != failing)
            && move_to_other_tag(work, alert)?
        {
            known = None;
        }
        if let TagStatus::Fails(verdict) = &status
            && known.as_ref().is_none_or(|alert| alert.digest != verdict.digest)
            && has_alert_under_other_tag(&work.txn, verdict)?
        {
            status = TagStatus::Gone(MERGED.to_owned());
        }
    }
    let reason = match (status, known) {
        (TagStatus::Unknown, _) => return Ok(()),
        (TagStatus::Fails(verdict), None) => return open(work, &verdict),
        (TagStatus::Fails(verdict), Some(alert)) => {
            return update_from_verdict(work, alert, &verdict);
        }
        (TagStatus::Passes, None) => None,
        (TagStatus::Passes, Some(alert)) => {
            Some((alert, passing_reason(work, account, tag, policy)?))
        }
        (TagStatus::Gone(reason), known) => known.map(|alert| (alert, reason)),
    };
    row::delete(&mut work.txn, place)?;
    match reason {
        Some((alert, reason)) if alert.closed.is_none() => {
            let details = alert.details;
            close(work, alert, Closed { by: String::new(), reason, details })?;
        }
        Some(_) | None => {}
    }
    Ok(())
}

/// Returns why the alert of a tag closes when none of its images fails.
fn passing_reason(
    work: &Work<'_, '_>,
    account: &AccountName,
    tag: &str,
    policy: &str,
) -> Read<String> {
    if work.knows(OMITTED_PLATFORM_LEVEL)
        && let Some(platform) = status::omitted_platform(&work.txn, account, tag, policy)?
    {
        return Ok(message::alert_platform_omitted(&platform).to_string());
    }
    if work.knows(INCOMPLETE_LEVEL) && status::has_gaps(&work.txn, account, tag, policy)? {
        return Ok(message::alert_verdict_incomplete().to_string());
    }
    Ok(PASSES.to_owned())
}

/// Returns the alert that is stored under a tag, whether it is open or a user closed it.
pub fn of_tag(
    view: &dyn View,
    account: &AccountName,
    tag: &str,
    policy: &str,
) -> Read<Option<Alert>> {
    match row::counter(view, at::alert_of(account, tag, policy))? {
        0 => Ok(None),
        number => numbered(view, account, number),
    }
}

/// Returns an image's newest tags, except `own`.
pub(crate) fn other_tags(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
    own: &str,
) -> Read<Vec<String>> {
    let tags = image::brief(view, account, digest)?.into_iter().flat_map(|image| image.tags);
    Ok(tags.map(|seen| seen.full_tag()).filter(|tag| tag != own).collect())
}

fn has_alert_under_other_tag(view: &dyn View, verdict: &Evaluation) -> Read<bool> {
    let Evaluation { account, digest, policy, .. } = verdict;
    for tag in other_tags(view, account, digest, &verdict.tag)? {
        if of_tag(view, account, &tag, policy)?.is_some_and(|alert| alert.digest == *digest) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the verdicts of the other tags that share an alert: they fail with its image and have no
/// alert of their own.
pub fn shared_with(view: &dyn View, alert: &Alert) -> Read<Vec<Evaluation>> {
    let Alert { account, digest, policy, .. } = alert;
    let mut verdicts = Vec::new();
    for tag in other_tags(view, account, digest, &alert.tag)? {
        if of_tag(view, account, &tag, policy)?.is_none()
            && let TagStatus::Fails(verdict) = tag_status(view, account, &tag, policy)?
            && verdict.digest == *digest
        {
            verdicts.push(*verdict);
        }
    }
    Ok(verdicts)
}

/// Moves an alert to a tag that shares it. Returns false if there is no such tag.
fn move_to_other_tag(work: &mut Work<'_, '_>, alert: &Alert) -> Result<bool> {
    let Some(verdict) = shared_with(&work.txn, alert)?.into_iter().next() else { return Ok(false) };
    let place = |tag: &str| at::alert_of(&alert.account, tag, &alert.policy);
    row::delete(&mut work.txn, place(&alert.tag))?;
    row::set_counter(&mut work.txn, place(&verdict.tag), alert.number)?;
    let Evaluation { tag, details, at: evaluated_at, .. } = verdict;
    let moved = Alert { tag, details, evaluated_at, last_updated: work.at(), ..alert.clone() };
    put(work, &moved)?;
    Ok(true)
}

fn open(work: &mut Work<'_, '_>, verdict: &Evaluation) -> Result<()> {
    let alert = Alert {
        account: verdict.account.clone(),
        number: work.fresh(),
        tag: verdict.tag.clone(),
        policy: verdict.policy.clone(),
        digest: verdict.digest,
        details: verdict.details,
        evaluated_at: verdict.at,
        created_at: work.at(),
        last_updated: work.at(),
        assignee: String::new(),
        snoozed_until: None,
        closed: None,
    };
    let place = at::alert_of(&alert.account, &alert.tag, &alert.policy);
    row::set_counter(&mut work.txn, place, alert.number)?;
    put(work, &alert)?;
    record_alert_event(work, &alert)
}

/// Records that the alert has opened or closed.
fn record_alert_event(work: &mut Work<'_, '_>, alert: &Alert) -> Result<()> {
    let record = event::append(work, &alert.account, event_draft(alert))?;
    let is_left_to_series = work.knows(SERIES_LEVEL) && series::queue(work, alert)?;

    notification::route_event_to(work, &record, None, &|endpoint| {
        !(is_left_to_series && endpoint.is_for_people())
    })
}

fn event_draft(alert: &Alert) -> Draft<'_> {
    let (kind, message) = match alert.closed {
        Some(_) => (CLOSED_EVENT, message::alert_closed()),
        None => (OPENED_EVENT, message::alert_opened()),
    };
    let mut details = vec![
        ("alert".to_owned(), alert.id()),
        ("image_digest".to_owned(), alert.digest.to_string()),
        ("policy_id".to_owned(), alert.policy.clone()),
    ];
    details.extend(alert.closed.iter().map(|closed| ("reason".to_owned(), closed.reason.clone())));
    let resource = ("image_tag", alert.tag.as_str());
    let (level, service) = (EventLevel::Info, "policy_engine");
    Draft { kind, level, resource, message, details, service }
}

fn put(work: &mut Work<'_, '_>, alert: &Alert) -> Result<()> {
    bases::protect(work, alert)?;

    let place = at::alert(&alert.account, alert.closed.is_some(), alert.number);
    Ok(row::put(&mut work.txn, place, alert)?)
}

/// Updates an alert from a new verdict. If the alert is closed and a different image now fails,
/// opens a new alert.
fn update_from_verdict(work: &mut Work<'_, '_>, alert: Alert, verdict: &Evaluation) -> Result<()> {
    // Different images can have equal details.
    let is_same_image = alert.digest == verdict.digest || !work.knows(kedge_model::refresh::LEVEL);
    if alert.details == verdict.details && is_same_image {
        return Ok(());
    }
    if alert.closed.is_some() && alert.digest != verdict.digest {
        return open(work, verdict);
    }
    let alert = Alert {
        digest: verdict.digest,
        details: verdict.details,
        evaluated_at: verdict.at,
        last_updated: work.at(),
        ..alert
    };
    if !is_same_image && work.knows(SERIES_LEVEL) {
        series::queue(work, &alert)?;
    }
    put(work, &alert)
}

/// Closes an open alert. Deletes the oldest closed alert if the limit is exceeded.
fn close(work: &mut Work<'_, '_>, alert: Alert, closed: Closed) -> Result<Alert> {
    row::delete(&mut work.txn, at::alert(&alert.account, false, alert.number))?;
    let alert =
        Alert { closed: Some(closed), snoozed_until: None, last_updated: work.at(), ..alert };
    put(work, &alert)?;
    let counter = row::at::counter(CLOSED_COUNTER, &alert.account);
    let mut count = row::counter(&work.txn, counter.clone())? + 1;
    if count > ALERTS_CLOSED_KEPT_MAX {
        let prefix = at::alerts(&alert.account, true).build();
        let end = prefix_end(&prefix);
        let oldest = work.txn.range(&prefix, end.as_deref(), true, 1).map_err(StateError::from)?;
        for (key, value) in oldest {
            bases::release(work, &value)?;
            work.txn.delete(key).map_err(StateError::from)?;
            count -= 1;
        }
    }
    row::set_counter(&mut work.txn, counter, count)?;
    record_alert_event(work, &alert)?;
    Ok(alert)
}

/// Reopens a closed alert, unless the tag has a newer alert.
fn reopen(work: &mut Work<'_, '_>, alert: Alert) -> Result<Alert> {
    let place = at::alert_of(&alert.account, &alert.tag, &alert.policy);
    let number = row::counter(&work.txn, place.clone())?;
    if number != 0 && number != alert.number {
        let newer = numbered(&work.txn, &alert.account, number)?.map(|alert| alert.id());
        return reject(
            RejectionCode::AlertState,
            message::alert_superseded(&newer.unwrap_or_default()),
        );
    }
    row::set_counter(&mut work.txn, place, alert.number)?;
    row::delete(&mut work.txn, at::alert(&alert.account, true, alert.number))?;
    let counter = row::at::counter(CLOSED_COUNTER, &alert.account);
    let count = row::counter(&work.txn, counter.clone())?;
    row::set_counter(&mut work.txn, counter, count.saturating_sub(1))?;
    let alert = Alert { closed: None, ..alert };
    if work.knows(INTEGRATIONS_LEVEL) {
        // Closing the alert resolved its incidents, so it needs new ones.
        record_alert_event(work, &alert)?;
    }
    Ok(alert)
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Update { account, id, edits } => update(work, account, id, edits),
        Change::AssignInTeam { account, id, assignee } => {
            team_role::allow(work, account, Permission::UpdateAlert)?;
            update(work, account, id, &[Edit::Assign(assignee.clone())])
        }
        Change::Settle { account, tags, images } => {
            let most = tags.len().max(images.len());
            bounded(most, ALERTS_SETTLED_MAX, "alerts or images", "ALERTS_SETTLED_MAX")?;
            for (tag, policy) in tags {
                settle(work, account, tag, policy)?;
            }
            for digest in images {
                refresh::queue_reevaluation(work, account, digest)?;
            }
            Ok(Answer::Done)
        }
        Change::Raise { account, ids } => {
            bounded(ids.len(), ALERTS_SETTLED_MAX, "alerts", "ALERTS_SETTLED_MAX")?;
            for id in ids {
                raise(work, account, id)?;
            }
            Ok(Answer::Done)
        }
        Change::JoinSeries { account, join } => {
            series::join(work, account, join)?;
            Ok(Answer::Done)
        }
        Change::LeaveSeries { account, alerts } => {
            bounded(alerts.len(), SERIES_LEFT_MAX, "alerts", "SERIES_LEFT_MAX")?;
            alerts.iter().try_for_each(|number| series::leave(work, account, *number))?;
            Ok(Answer::Done)
        }
        Change::SetUnusedTags { account, tags, is_unused } => {
            status::set_unused(work, account, tags, *is_unused)?;
            Ok(Answer::Done)
        }
    }
}

fn update(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    id: &str,
    edits: &[Edit],
) -> Result<Answer> {
    let mut alert = existing(work, account, id)?;
    bounded(edits.len(), ALERT_EDITS_MAX, "changes of an alert", "ALERT_EDITS_MAX")?;
    for it in edits {
        alert = edit(work, alert, it)?;
        series::on_edit(work, &alert, it)?;
    }
    alert.last_updated = work.at();
    put(work, &alert)?;
    Ok(Answer::Alert(Box::new(alert)))
}

fn bounded(count: usize, most: usize, what: &str, name: &str) -> Result<()> {
    if count > most {
        return reject(RejectionCode::Limit, message::too_many_alert_items(&most, &what, &name));
    }
    Ok(())
}

fn existing(work: &Work<'_, '_>, account: &AccountName, id: &str) -> Result<Alert> {
    match get(&work.txn, account, id)? {
        Some(alert) => Ok(alert),
        None => reject(RejectionCode::AlertNotFound, message::alert_not_found()),
    }
}

fn edit(work: &mut Work<'_, '_>, alert: Alert, edit: &Edit) -> Result<Alert> {
    let text = match edit {
        Edit::Close(text) | Edit::Assign(text) => text.as_str(),
        Edit::Open | Edit::Snooze(_) => "",
    };
    if text.len() > EXCEPTION_TEXT_BYTES_MAX {
        let most = EXCEPTION_TEXT_BYTES_MAX;
        return reject(RejectionCode::Limit, message::alert_text_too_long(&most));
    }
    match edit {
        Edit::Close(_) if alert.closed.is_some() => Ok(alert),
        Edit::Close(reason) => {
            let by = match &work.entry.caller {
                Caller::User { user, .. } => user.clone(),
                Caller::Node(_) => String::new(),
            };
            let closed = Closed { by, reason: reason.clone(), details: alert.details };
            close(work, alert, closed)
        }
        Edit::Open if alert.closed.is_none() => Ok(alert),
        Edit::Open => reopen(work, alert),
        Edit::Assign(assignee) => Ok(Alert { assignee: assignee.trim().to_owned(), ..alert }),
        Edit::Snooze(Some(_)) if alert.closed.is_some() => {
            reject(RejectionCode::AlertState, message::alert_closed_cannot_snooze())
        }
        Edit::Snooze(Some(until)) if *until <= work.at() => {
            reject(RejectionCode::Invalid, message::snooze_in_past())
        }
        Edit::Snooze(until) => Ok(Alert { snoozed_until: *until, ..alert }),
    }
}

/// Opens a new alert to replace a closed alert whose tag now fails for different reasons.
fn raise(work: &mut Work<'_, '_>, account: &AccountName, id: &str) -> Result<()> {
    let Some(alert) = get(&work.txn, account, id)? else { return Ok(()) };
    let place: Key = at::alert_of(account, &alert.tag, &alert.policy);
    if alert.closed.is_none() || row::counter(&work.txn, place)? != alert.number {
        return Ok(());
    }
    match tag_status(&work.txn, account, &alert.tag, &alert.policy)? {
        TagStatus::Fails(verdict) => open(work, &verdict),
        TagStatus::Passes | TagStatus::Unknown | TagStatus::Gone(_) => Ok(()),
    }
}
