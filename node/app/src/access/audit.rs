//! The audit log, which records every change with its request, and rejected requests.
//!
//! A change is recorded by its own command. Rejected requests and actions that change no replicated
//! state are queued in memory and written in batches. `export` serves the log as signed pages,
//! `search` filters it, and `review` lists who has which rights now.

mod export;
mod review;
mod search;

use crate::Context;
use crate::access::authentication;
use crate::access::logins::KEY_USER;
use crate::error::AppError;
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use crate::limits::{
    AUDIT_PAGE_DEFAULT, AUDIT_PAGE_MAX, AUDIT_WAITING_MAX, AUDIT_WRITE_WAIT, REJECTION_WINDOW_MS,
    REJECTIONS_PER_HOUR_MAX,
};
use kedge_api::kedge::audit::{
    AuditChange, AuditPage, AuditQuery, AuditRecord, GetRetention, ListAuditRecords, Operations,
    Retention, UpdateRetention,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::audit::{self, Attempt, Audited, Origin, RETENTION_SINCE};
use kedge_model::command::Command;
use kedge_model::limits::{ATTEMPTS_MAX, AUDIT_TEXT_BYTES_MAX};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{audit as state, version};
use parking_lot::Mutex;
use std::collections::{HashSet, VecDeque};
use std::future::Future;

/// Replaces an unknown user name in a record, because it may be a password in the wrong field.
const UNKNOWN_USER: &str = "(unknown user)";

tokio::task_local! {
    static ORIGIN: Origin;
    static KEY_HASH: Option<[u8; 32]>;
}

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_audit_records)
        .add(export::export_audit_records)
        .add(review::get_access_review)
        .add(export::get_audit_key)
        .add(get_retention)
        .add(update_retention)
}

/// The times from `since` up to, but not including, `until`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Period {
    since: Option<Timestamp>,
    until: Option<Timestamp>,
}

impl Period {
    fn parse(since: Option<String>, until: Option<String>) -> Result<Self, AppError> {
        let since = since.map(|text| time("since", &text)).transpose()?;
        let until = until.map(|text| time("until", &text)).transpose()?;

        if since.zip(until).is_some_and(|(since, until)| since >= until) {
            return Err(AppError::invalid("since must be earlier than until"));
        }
        Ok(Self { since, until })
    }

    fn has_begun(self, time: Timestamp) -> bool {
        self.since.is_none_or(|since| since <= time)
    }

    fn has_not_ended(self, time: Timestamp) -> bool {
        self.until.is_none_or(|until| time < until)
    }
}

/// Returns the records after a number, or the newest records, oldest first. Without filters, the
/// result has no gaps, so it omits the older access changes that an export includes.
async fn list_audit_records(
    cx: &Context,
    _: &Identity,
    ListAuditRecords { query }: ListAuditRecords,
) -> Result<AuditPage, AppError> {
    let AuditQuery { after, limit, before, username, outcome, text, since, until } = query;
    let text = text.map(|text| text.to_lowercase());
    let filter = search::Filter { username, outcome, text, period: Period::parse(since, until)? };
    if after.is_some() && (before.is_some() || filter != search::Filter::default()) {
        return Err(AppError::invalid("after cannot be combined with before or a filter"));
    }
    let limit = limit.map_or(AUDIT_PAGE_DEFAULT, |limit| limit as usize);
    let limit = limit.clamp(1, AUDIT_PAGE_MAX);
    let page = cx.read_blocking(move |handle| match after {
        Some(number) => handle
            .read(|view| state::after(view, number.max(state::dropped_through(view)?), limit))
            .map(|records| (records, None)),
        None => search::newest(handle, &filter, before, limit),
    });
    let (records, next_before) = page.await?;
    Ok(AuditPage { records: records.into_iter().map(record_to_api).collect(), next_before })
}

async fn get_retention(cx: &Context, _: &Identity, _: GetRetention) -> Result<Retention, AppError> {
    Ok(retention_to_api(cx.handle().read(state::retention)?))
}

/// Requires cluster version 10.
async fn update_retention(
    cx: &Context,
    caller: &Identity,
    UpdateRetention { body }: UpdateRetention,
) -> Result<Retention, AppError> {
    let change = audit::Change::SetRetention(body.into());
    let audit::Answer::Retention(retention) = cx.change(caller.caller(), change).await? else {
        return Err(AppError::unexpected("the retention settings"));
    };
    Ok(retention_to_api(retention))
}

fn record_to_api(row: audit::AuditRecord) -> AuditRecord {
    let to_api = |audit::FieldChange { object, field, before, after }| AuditChange {
        object,
        field,
        before,
        after,
    };

    AuditRecord {
        hash: row.hash().to_string(),
        number: row.number,
        at: row.at.to_string(),
        user: row.user,
        account: row.account.0,
        address: row.origin.address,
        request_id: row.origin.request_id,
        operation: row.origin.operation,
        path: row.origin.path,
        subject: row.subject,
        outcome: row.outcome,
        api_key: row.api_key,
        changes: row.changes.into_iter().map(to_api).collect(),
        previous: Digest::from_bytes(row.previous).to_string(),
    }
}

const fn retention_to_api(stored: audit::Retention) -> Retention {
    let audit::Retention {
        audit_records,
        access_changes,
        events,
        admission_decisions,
        breakglass_decisions,
    } = stored;
    Retention { audit_records, access_changes, events, admission_decisions, breakglass_decisions }
}

/// Runs `work` on behalf of a request, so that its changes are recorded with `origin` and its API key.
pub fn on_behalf_of<F: Future>(
    origin: Origin,
    key_hash: Option<[u8; 32]>,
    work: F,
) -> impl Future<Output = F::Output> {
    ORIGIN.scope(origin, KEY_HASH.scope(key_hash, work))
}

/// Records `work` under its own operation name, as one step of the current request.
pub(crate) async fn as_operation<F: Future>(operation: &str, work: F) -> F::Output {
    match ORIGIN.try_with(Origin::clone) {
        Ok(origin) => {
            ORIGIN.scope(Origin { operation: operation.to_owned(), ..origin }, work).await
        }
        Err(_) => work.await,
    }
}

/// Audit records that are not written yet.
#[derive(Debug, Default)]
pub(super) struct Queue(Mutex<QueueState>);

#[derive(Debug, Default)]
struct QueueState {
    /// The start of the hour in which rejections are deduplicated and counted.
    window_start: Timestamp,
    /// The user, address, operation and outcome of each rejection in this hour.
    seen: HashSet<String>,
    /// Whether rejections beyond the hourly limit were dropped.
    has_overflowed: bool,
    /// Each record with its subject.
    pending: VecDeque<(Attempt, String)>,
}

impl QueueState {
    /// Queues a rejection, unless this hour already has an equal one or has reached its limit.
    fn push_rejection(&mut self, attempt: Attempt, subject: &str) {
        if attempt.at.0.abs_diff(self.window_start.0) > REJECTION_WINDOW_MS {
            (self.window_start, self.seen, self.has_overflowed) =
                (attempt.at, HashSet::new(), false);
        }
        let Attempt { user, account, outcome, origin, at } = &attempt;
        // Failed logins are deduplicated regardless of the operation.
        let operation = if account.0.is_empty() { "" } else { origin.operation.as_str() };
        let key = format!("{user}\0{}\0{operation}\0{outcome}\0{subject}", origin.address);
        if self.seen.contains(&key) {
            return;
        }
        if self.seen.len() < REJECTIONS_PER_HOUR_MAX {
            self.seen.insert(key);
            self.push(attempt, subject);
        } else if !std::mem::replace(&mut self.has_overflowed, true) {
            let notice = Attempt {
                at: *at,
                user: String::new(),
                account: AccountName(String::new()),
                origin: Origin { operation: "drop_refusals".to_owned(), ..Origin::default() },
                outcome: "dropped".to_owned(),
            };
            let subject = format!(
                "more than {REJECTIONS_PER_HOUR_MAX} distinct rejected requests in one hour; \
                 further rejections in this hour are not recorded"
            );
            self.push(notice, &subject);
        }
    }

    fn push(&mut self, mut attempt: Attempt, subject: &str) {
        if self.pending.len() >= AUDIT_WAITING_MAX {
            let Attempt { user, origin, .. } = attempt;
            let operation = origin.operation;
            tracing::error!(user, operation, "audit record dropped: queue is full");
            return;
        }
        // The state has the same length limit, and an oversized command would block the queue.
        let truncate =
            |text: &str| text[..text.floor_char_boundary(AUDIT_TEXT_BYTES_MAX)].to_owned();
        attempt.origin.path = truncate(&attempt.origin.path);
        self.pending.push_back((attempt, truncate(subject)));
    }
}

/// Wraps a command with the current request's origin, if the cluster version has the audit log.
pub(crate) fn audited(cx: &Context, command: Command) -> Result<Command, AppError> {
    let Ok(origin) = ORIGIN.try_with(Origin::clone) else { return Ok(command) };
    let level = cx.handle().read(version::level)?;
    if level < audit::LEVEL {
        return Ok(command);
    }

    let hash = KEY_HASH.try_get().ok().flatten().filter(|_| level >= audit::CHANGES_LEVEL);
    let key = hash.map(|hash| cx.handle().read(|view| kedge_state::key::by_hash(view, &hash)));

    let audited = Box::new(Audited { origin, command });
    Ok(match key.transpose()?.flatten() {
        Some(key) => Command::AuditedWithKey(audited, key.name),
        None => Command::Audited(audited),
    })
}

/// Queues a record of a rejected request. Equal rejections are recorded once per hour, and their
/// total is limited, so that they cannot push changes out of the log.
pub fn record_rejected_request(
    cx: &Context,
    caller: Option<(String, AccountName)>,
    origin: Origin,
    code: &str,
) {
    let (user, account) = caller.unwrap_or_else(|| (String::new(), AccountName(String::new())));
    let attempt = Attempt { at: cx.now(), user, account, origin, outcome: code.to_owned() };
    cx.access.audit_queue.0.lock().push_rejection(attempt, "");
}

/// Queues a record of the reason why the current request's token was not exchanged.
pub(super) fn record_refused_token(cx: &Context, code: &str, reason: &str) {
    let Ok(origin) = ORIGIN.try_with(Origin::clone) else { return };
    let account = AccountName(String::new());
    let attempt =
        Attempt { at: cx.now(), user: String::new(), account, origin, outcome: code.to_owned() };

    let reason = kedge_artifact::text::truncate_bytes(reason, AUDIT_TEXT_BYTES_MAX);
    cx.access.audit_queue.0.lock().push_rejection(attempt, &reason);
}

/// Queues a record of a failed login with this user name, under the limits for rejections.
pub fn record_failed_login(cx: &Context, name: &str, origin: Origin, code: &str) {
    let is_known =
        name == KEY_USER || authentication::login(cx, name).is_ok_and(|login| login.is_some());
    let user = if is_known { name } else { UNKNOWN_USER };
    record_rejected_request(cx, Some((user.to_owned(), AccountName(String::new()))), origin, code);
}

/// Records a request that changes no replicated state, such as a backup. Without a quorum, the
/// request continues, and its record is written when the cluster accepts writes again.
pub(crate) async fn record_action(cx: &Context, caller: &Identity, subject: &str) {
    let Ok(origin) = ORIGIN.try_with(Origin::clone) else { return };
    let (user, account) = (caller.user.clone(), caller.account.clone());
    let action = Attempt { at: cx.now(), user, account, origin, outcome: "done".to_owned() };
    cx.access.audit_queue.0.lock().push(action, subject);
    // The write runs in its own task, so that the timeout cannot cancel it and lose records.
    let cx = cx.clone();
    let write = kedge_task::spawn(async move { flush_queue(&cx).await });
    if !matches!(tokio::time::timeout(AUDIT_WRITE_WAIT, write).await, Ok(Ok(Ok(())))) {
        tracing::warn!(user = caller.user, subject, "audit record is delayed");
    }
}

/// Adds a record with the changes that the current request has made in a document.
pub(crate) async fn record_changes(
    cx: &Context,
    caller: &Identity,
    changes: Vec<audit::FieldChange>,
) -> Result<(), AppError> {
    let Ok(origin) = ORIGIN.try_with(Origin::clone) else { return Ok(()) };
    if changes.is_empty() || cx.handle().read(version::level)? < audit::CHANGES_LEVEL {
        return Ok(());
    }

    let user = caller.user.clone();
    let account = caller.account.clone();
    let action = Attempt { at: cx.now(), user, account, origin, outcome: "done".to_owned() };
    let change = audit::Change::Describe(Box::new(action), state::within_limit(changes));

    cx.handle().propose(Caller::Node(cx.system().node()), change.into()).await?;
    Ok(())
}

/// Writes all queued records.
pub(super) async fn flush_queue(cx: &Context) -> Result<(), AppError> {
    while !cx.access.audit_queue.0.lock().pending.is_empty() {
        write_batch(cx).await?;
    }
    Ok(())
}

async fn write_batch(cx: &Context) -> Result<(), AppError> {
    let level = cx.handle().read(version::level)?;
    let batch: Vec<(Attempt, String)> = {
        let mut queue = cx.access.audit_queue.0.lock();
        let count = queue.pending.len().min(ATTEMPTS_MAX);
        queue.pending.drain(..count).collect()
    };
    if batch.is_empty() || level < audit::LEVEL {
        return Ok(());
    }

    let change = match level >= RETENTION_SINCE {
        true => audit::Change::Record(batch.clone()),
        false => audit::Change::Refused(batch.iter().map(|(attempt, _)| attempt.clone()).collect()),
    };
    if let Err(error) = cx.handle().propose(Caller::Node(cx.system().node()), change.into()).await {
        let mut queue = cx.access.audit_queue.0.lock();
        for record in batch.into_iter().rev() {
            queue.pending.push_front(record);
        }
        return Err(error.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_are_deduplicated_and_bounded() {
        let mut queue = QueueState::default();
        let attempt = |minute: i64, user: &str, address: usize, operation: &str| Attempt {
            at: Timestamp(minute * 60_000),
            user: user.to_owned(),
            account: if user.is_empty() { "" } else { "acme" }.into(),
            origin: Origin {
                address: address.to_string(),
                operation: operation.to_owned(),
                ..Origin::default()
            },
            outcome: "x".to_owned(),
        };
        for operation in ["list_images", "get_user"] {
            queue.push_rejection(attempt(1, "", 1, operation), "");
            queue.push_rejection(attempt(1, "ann", 1, operation), "");
        }
        assert_eq!(queue.pending.len(), 3, "anonymous once, and ann once per operation");
        for address in 0..2 * REJECTIONS_PER_HOUR_MAX {
            queue.push_rejection(attempt(2, "", address, "get_user"), "");
        }
        assert_eq!(queue.pending.len(), REJECTIONS_PER_HOUR_MAX + 1);
        assert_eq!(queue.pending.back().unwrap().0.origin.operation, "drop_refusals");
        queue.push_rejection(attempt(90, "", 1, "get_user"), "");
        assert_eq!(queue.pending.len(), REJECTIONS_PER_HOUR_MAX + 2);
    }
}
