//! The audit log: every change with the request behind it, and every refused request.

mod export;
pub(crate) mod kedge;

pub(crate) use export::SignedPage;

use crate::Context;
use crate::access::authentication;
use crate::access::logins::KEY_USER;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{
    AUDIT_PAGE_DEFAULT, AUDIT_PAGE_MAX, AUDIT_WAITING_MAX, AUDIT_WRITE_WAIT, REFUSALS_AN_HOUR_MAX,
    REFUSALS_MERGED_MS,
};
use kedge_artifact::time::Timestamp;
use kedge_model::audit::{
    self, Attempt, AuditRecord, Audited, Origin, RETENTION_SINCE, Retention, RetentionUpdate,
};
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::limits::{ATTEMPTS_MAX, AUDIT_TEXT_BYTES_MAX};
use kedge_model::permission::Permission;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{audit as state, version};
use parking_lot::Mutex;
use std::collections::{HashSet, VecDeque};
use std::future::Future;

/// Recorded for a login name that no user has: it may be a password in the wrong field.
const UNKNOWN_USER: &str = "(unknown user)";

tokio::task_local! {
    static ORIGIN: Origin;
}

/// Does `work` on behalf of a request: what it changes is written down with it.
pub fn on_behalf_of<F: Future>(origin: Origin, work: F) -> impl Future<Output = F::Output> {
    ORIGIN.scope(origin, work)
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

/// Refused requests of the last hour, and those of them that wait to be written down.
#[derive(Debug, Default)]
pub(crate) struct Attempts(Mutex<Hour>);

#[derive(Debug, Default)]
struct Hour {
    began: Timestamp,
    /// Who was refused what, from where.
    known: HashSet<String>,
    /// Whether refusals beyond the hourly limit were dropped.
    has_overflowed: bool,
    /// Records that are not written yet, each with its subject.
    waiting: VecDeque<(Attempt, String)>,
}

impl Hour {
    /// Queues a refusal, unless an equal one was queued in this hour or the hourly limit is reached.
    fn note(&mut self, attempt: Attempt) {
        if attempt.at.0.abs_diff(self.began.0) > REFUSALS_MERGED_MS {
            (self.began, self.known, self.has_overflowed) = (attempt.at, HashSet::new(), false);
        }
        let Attempt { user, account, outcome, origin, at } = &attempt;
        // Failed logins are equal whatever they request.
        let operation = if account.0.is_empty() { "" } else { origin.operation.as_str() };
        let like = format!("{user}\0{}\0{operation}\0{outcome}", origin.address);
        if self.known.contains(&like) {
            return;
        }
        if self.known.len() < REFUSALS_AN_HOUR_MAX {
            self.known.insert(like);
            self.queue(attempt, "");
        } else if !std::mem::replace(&mut self.has_overflowed, true) {
            let notice = Attempt {
                at: *at,
                user: String::new(),
                account: AccountName(String::new()),
                origin: Origin { operation: "drop_refusals".to_owned(), ..Origin::default() },
                outcome: "dropped".to_owned(),
            };
            let subject = format!(
                "more than {REFUSALS_AN_HOUR_MAX} distinct rejected requests in one hour; \
                 further rejections in this hour are not recorded"
            );
            self.queue(notice, &subject);
        }
    }

    fn queue(&mut self, mut attempt: Attempt, subject: &str) {
        if self.waiting.len() >= AUDIT_WAITING_MAX {
            let Attempt { user, origin, .. } = attempt;
            let operation = origin.operation;
            tracing::error!(user, operation, "audit record dropped: queue is full");
            return;
        }
        // The state keeps no more, and a command that is too large would block the queue.
        let short = |text: &str| text[..text.floor_char_boundary(AUDIT_TEXT_BYTES_MAX)].to_owned();
        attempt.origin.path = short(&attempt.origin.path);
        self.waiting.push_back((attempt, short(subject)));
    }
}

/// A command as it is proposed: with the request behind it, once all nodes know the audit log.
pub(crate) fn audited(cx: &Context, command: Command) -> Result<Command, AppError> {
    let Ok(origin) = ORIGIN.try_with(Origin::clone) else { return Ok(command) };
    if cx.handle().read(version::level)? < audit::LEVEL {
        return Ok(command);
    }
    Ok(Command::Audited(Box::new(Audited { origin, command })))
}

/// Takes note of a request that was refused. It is written down soon after: of the same ones one in
/// an hour, and of all a bounded number, so that they do not push changes out of the log.
pub fn note_refusal(
    cx: &Context,
    caller: Option<(String, AccountName)>,
    origin: Origin,
    code: &str,
) {
    let (user, account) = caller.unwrap_or_else(|| (String::new(), AccountName(String::new())));
    let attempt = Attempt { at: cx.now(), user, account, origin, outcome: code.to_owned() };
    cx.access.attempts.0.lock().note(attempt);
}

/// Like [`Context::note_refusal`], for a failed login with this user name.
pub fn note_failed_login(cx: &Context, name: &str, origin: Origin, code: &str) {
    let is_known =
        name == KEY_USER || authentication::login(cx, name).is_ok_and(|login| login.is_some());
    let user = if is_known { name } else { UNKNOWN_USER };
    note_refusal(cx, Some((user.to_owned(), AccountName(String::new()))), origin, code);
}

/// Records a request that changes no replicated state, such as a backup. Without a quorum the
/// request goes on, and its record is written when the cluster accepts writes again.
pub(crate) async fn record_action(cx: &Context, caller: &Identity, subject: &str) {
    let Ok(origin) = ORIGIN.try_with(Origin::clone) else { return };
    let (user, account) = (caller.user.clone(), caller.account.clone());
    let action = Attempt { at: cx.now(), user, account, origin, outcome: "done".to_owned() };
    cx.access.attempts.0.lock().queue(action, subject);
    // A task of its own, so that the timeout cannot cancel a write and lose its records.
    let cx = cx.clone();
    let write = kedge_task::spawn(async move { tell_refusals(&cx).await });
    if tokio::time::timeout(AUDIT_WRITE_WAIT, write).await.is_err() {
        tracing::warn!(user = caller.user, subject, "audit record is delayed");
    }
}

/// Writes a batch of the queued records.
pub(crate) async fn tell_refusals(cx: &Context) {
    let Ok(level) = cx.handle().read(version::level) else { return };
    let batch: Vec<(Attempt, String)> = {
        let mut hour = cx.access.attempts.0.lock();
        let count = hour.waiting.len().min(ATTEMPTS_MAX);
        hour.waiting.drain(..count).collect()
    };
    if batch.is_empty() || level < audit::LEVEL {
        return;
    }
    let change = match level >= RETENTION_SINCE {
        true => audit::Change::Record(batch.clone()),
        false => audit::Change::Refused(batch.iter().map(|(it, _)| it.clone()).collect()),
    };
    let command = Command::Entity(Box::new(Change::Audit(change)));
    if let Err(error) = cx.handle().propose(Caller::Node(cx.system().node()), command).await {
        tracing::debug!(%error, "failed to write audit records, retrying");
        let mut hour = cx.access.attempts.0.lock();
        for record in batch.into_iter().rev() {
            hour.waiting.push_front(record);
        }
    }
}

/// The retention settings of the audit log and of events.
///
/// # Errors
/// 403 without the permission.
pub(crate) fn retention(cx: &Context, caller: &Identity) -> Result<Retention, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    Ok(cx.handle().read(state::retention)?)
}

/// Changes retention settings and returns all of them.
///
/// # Errors
/// 400 for a value out of range, 403, 409 before cluster version 10.
pub(crate) async fn set_retention(
    cx: &Context,
    caller: &Identity,
    update: RetentionUpdate,
) -> Result<Retention, AppError> {
    cx.allow_system(caller, Permission::UpdateSystemConfig)?;
    let command = Command::Entity(Box::new(Change::Audit(audit::Change::SetRetention(update))));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let Answer::Audit(audit::Answer::Retention(retention)) = *answer
    {
        return Ok(retention);
    }
    Err(AppError::unexpected("the retention settings"))
}

/// Records of the audit log, the oldest first: those after a number, or the newest. The result
/// has no gaps, so it leaves out the older access changes that [`Context::export_audit`] includes.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn audit_records(
    cx: &Context,
    caller: &Identity,
    after: Option<u64>,
    limit: Option<u32>,
) -> Result<Vec<AuditRecord>, AppError> {
    cx.allow_system(caller, Permission::ListAuditRecords)?;
    let limit = limit.map_or(AUDIT_PAGE_DEFAULT, |limit| limit as usize);
    let limit = limit.clamp(1, AUDIT_PAGE_MAX);
    cx.read_blocking(move |handle| {
        handle.read(|view| match after {
            Some(number) => state::after(view, number.max(state::dropped_through(view)?), limit),
            None => state::latest(view, limit),
        })
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_merged_and_bounded() {
        let mut hour = Hour::default();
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
            hour.note(attempt(1, "", 1, operation));
            hour.note(attempt(1, "ann", 1, operation));
        }
        assert_eq!(hour.waiting.len(), 3, "a stranger once, ann for each operation");
        for address in 0..2 * REFUSALS_AN_HOUR_MAX {
            hour.note(attempt(2, "", address, "get_user"));
        }
        assert_eq!(hour.waiting.len(), REFUSALS_AN_HOUR_MAX + 1);
        assert_eq!(hour.waiting.back().unwrap().0.origin.operation, "drop_refusals");
        hour.note(attempt(90, "", 1, "get_user"));
        assert_eq!(hour.waiting.len(), REFUSALS_AN_HOUR_MAX + 2);
    }
}
