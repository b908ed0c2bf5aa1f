//! Sends reminders for API keys and exceptions that expire within a week.

use crate::limits::EXPIRY_NOTICE_MS;
use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, entities};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::notification::{Change, Expiry, ExpiryKind, LEVEL, ReminderCursor};
use kedge_state::row::StateError;
use kedge_state::{account, clock, exception, key, notification, user, version};
use kedge_storage::kv::View;

/// Items created this recently are left to the next run, because this run may not see them yet.
const WRITTEN_MS: i64 = 60_000;

/// Items with a shorter lifetime, such as keys for a build, are meant to expire and get no
/// reminder.
const SHORT_MS: i64 = 24 * 3_600_000;

/// Returns true if an item needs a reminder. The item must expire within a week. At the last run,
/// it must either not have existed or have been more than a week from expiry.
fn needs_reminder(
    before: ReminderCursor,
    now: Timestamp,
    made_at: Timestamp,
    ends_at: Timestamp,
) -> bool {
    let last_run_at = before.until.plus_ms(-EXPIRY_NOTICE_MS);
    let is_near = ends_at > now && ends_at <= now.plus_ms(EXPIRY_NOTICE_MS);
    let is_short = ends_at < made_at.plus_ms(SHORT_MS);
    is_near && !is_short && made_at <= now && (ends_at > before.until || made_at > last_run_at)
}

/// Discards a cursor that was written while the clock was ahead, because it would suppress every
/// reminder.
fn plausible(before: ReminderCursor, now: Timestamp) -> ReminderCursor {
    match clock::is_future(before.until, now.plus_ms(EXPIRY_NOTICE_MS)) {
        true => ReminderCursor::default(),
        false => before,
    }
}

/// Returns the items that need a reminder, soonest expiry first.
fn endings(
    view: &dyn View,
    before: ReminderCursor,
    now: Timestamp,
) -> Result<Vec<Expiry>, StateError> {
    let is_news = |made_at, ends_at| needs_reminder(before, now, made_at, ends_at);
    let mut found = Vec::new();
    for user in user::all_users(view)? {
        for (key, _) in key::of_user(view, &user.name)? {
            if key.is_revoked || !is_news(key.created_at, key.expires_at) {
                continue;
            }
            let name = format!("{} of {}", key.name, key.user);
            let (account, kind) = (user.account.clone(), ExpiryKind::ApiKey);
            found.push(Expiry { account, kind, name, ends_at: key.expires_at });
        }
    }
    for account in account::list(view)? {
        for it in exception::list(view, &account.name)?.into_iter().filter(|it| !it.is_ended) {
            let ends_at = it.expires_at.filter(|ends_at| is_news(it.created_at, *ends_at));
            let Some(ends_at) = ends_at else { continue };
            let name = format!("{} {}", it.subject.vulnerability, it.subject.package);
            let (account, name) = (it.account, name.trim_end().to_owned());
            found.push(Expiry { account, kind: ExpiryKind::Exception, name, ends_at });
        }
    }
    found.sort_by_key(|ending| ending.ends_at);
    Ok(found)
}

/// Returns the number of reminders.
pub(super) async fn send_reminders(services: &Services) -> Result<u64, Fault> {
    let shared = &services.shared;
    let now = shared.guarded_now()?.plus_ms(-WRITTEN_MS);
    let (before, found, level) = shared.handle.read(|view| {
        let before = notification::reminded(view)?;
        let found = endings(view, plausible(before, shared.now()), now)?;
        Ok::<_, StateError>((before, found, version::level(view)?))
    })?;
    if found.is_empty() || level < LEVEL {
        return Ok(0);
    }
    let pages = found.chunks(PAGE_ROWS_MAX);
    let last = pages.len() - 1;
    for (index, endings) in pages.enumerate() {
        // Only the last page advances the cursor. After a failure, the next leader sends the
        // remaining reminders. A duplicate reminder is better than a missing reminder.
        let until = now.plus_ms(EXPIRY_NOTICE_MS);
        let now = if index == last { ReminderCursor { until } } else { before };
        let change = Change::Remind { before, now, endings: endings.to_vec() };
        let change = entities::Change::Notification(change);
        shared.propose(Command::Entity(Box::new(change))).await?;
    }
    Ok(found.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::DAY_MS;

    #[test]
    fn each_expiry_gets_one_reminder() {
        let day = |day: i64| Timestamp(day * DAY_MS);
        // Simulates daily runs. Each run sends some reminder, so the cursor advances every day.
        let reminders = |made_at, ends_at| {
            let looks = (0..40).filter(|today| {
                let before = ReminderCursor { until: day(today - 1).plus_ms(EXPIRY_NOTICE_MS) };
                needs_reminder(before, day(*today), made_at, ends_at)
            });
            looks.collect::<Vec<i64>>()
        };
        assert_eq!(reminders(day(1), day(30)), [23]);
        assert_eq!(reminders(day(10).plus_ms(1), day(13)), [11], "made for less than a week");
        assert!(reminders(day(10).plus_ms(-1), day(10).plus_ms(DAY_MS / 2)).is_empty());
        assert!(
            needs_reminder(ReminderCursor::default(), day(5), day(1), day(6)),
            "nothing was ever told"
        );
    }

    #[test]
    fn reminders_resume_after_a_clock_correction() {
        let day = |day: i64| Timestamp(day * DAY_MS);
        let is_due = |until| {
            needs_reminder(plausible(ReminderCursor { until }, day(5)), day(5), day(1), day(6))
        };
        assert!(is_due(day(3_650)));
        assert!(!is_due(day(12)), "the reminder was sent already");
    }
}
