//! Decides from a listing which action is due, and which backups to delete.

use super::StoredBackup;
use super::options::BackupOptions;
use super::retention::RetentionRules;
use kedge_artifact::time::{DAY_MS, MINUTE_MS, Timestamp};

/// The last test restore started on this node.
#[derive(Debug, Clone, Copy)]
pub(super) struct RestoreAttempt {
    pub(super) begun: Timestamp,
    /// When the backup was created.
    pub(super) made: Timestamp,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LatestTimes {
    pub(super) made: Option<Timestamp>,
    /// The newest backup that is not incomplete.
    pub(super) completed: Option<Timestamp>,
    pub(super) restored: Option<Timestamp>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum DueAction {
    Nothing,
    Backup,
    Restore,
}

impl LatestTimes {
    pub(super) fn of(kept: &[StoredBackup], now: Timestamp) -> Self {
        let made = past(kept, now).iter().rfind(|it| !it.is_base_missing).map(|it| it.at);
        let completed = past(kept, now).iter().rfind(|it| it.is_whole()).map(|it| it.at);
        Self {
            made,
            completed,
            restored: kept.iter().filter_map(|backup| backup.restored_at).max(),
        }
    }

    /// Returns false if the clock was set back since the listing.
    pub(super) fn is_before(self, now: Timestamp) -> bool {
        self.made.max(self.restored).is_none_or(|at| at <= now)
    }

    /// Returns true if a backup or a test restore has succeeded after `at`.
    pub(super) fn has_success_after(self, at: Timestamp) -> bool {
        self.completed.max(self.restored) > Some(at)
    }

    pub(super) fn due(
        self,
        options: &BackupOptions,
        tried: Option<RestoreAttempt>,
        now: Timestamp,
    ) -> DueAction {
        let Some(made) = self.made else { return DueAction::Backup };
        if now.0 - made.0 >= i64::from(options.interval_minutes) * MINUTE_MS {
            return DueAction::Backup;
        }
        let restore_ms = i64::from(options.test_restore_days) * DAY_MS;
        let is_old = self.restored.is_none_or(|at| now.0 - at.0 >= restore_ms);
        // A failed test restore is likely to fail again, and it reads the whole backup. Retry only
        // after a day, or when there is a newer backup.
        let is_backing_off = tried.is_some_and(|trial| {
            trial.made == made && (0..DAY_MS).contains(&(now.0 - trial.begun.0))
        });
        if restore_ms > 0 && is_old && !is_backing_off {
            DueAction::Restore
        } else {
            DueAction::Nothing
        }
    }
}

/// Returns the backups created up to `now`, given a list sorted oldest first. A wrong clock can
/// date a backup in the future. Scheduling and retention ignore such a backup until its time is
/// reached.
pub(super) fn past(kept: &[StoredBackup], now: Timestamp) -> &[StoredBackup] {
    &kept[..kept.partition_point(|backup| backup.at <= now)]
}

/// Returns the backups up to `now` that are outside the retention rules. These are always retained:
/// the backup just created, the newest one that passed a test restore, and the base of every
/// retained backup.
pub(super) fn old<'a>(
    kept: &'a [StoredBackup],
    now: Timestamp,
    keep: RetentionRules,
    made: &str,
) -> Vec<&'a StoredBackup> {
    let past = past(kept, now);
    let mut stay = keep.of(past.iter().map(|backup| backup.at));
    // A backup without its base or some of its blobs must not displace a complete backup.
    let mut complete = past.iter().filter(|backup| backup.is_whole());
    stay.extend(keep.of(complete.clone().map(|backup| backup.at)));
    stay.extend(complete.rfind(|backup| backup.restored_at.is_some()).map(|backup| backup.at));
    let (retained, mut old): (Vec<_>, Vec<_>) =
        kept.iter().partition(|it| it.at > now || it.name == made || stay.contains(&it.at));
    old.retain(|backup| retained.iter().all(|it| it.base.as_ref() != Some(&backup.name)));
    old
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_complete_backup_or_test_restore_ends_a_failure() {
        let before = Some(Timestamp(1));
        let failed_at = Timestamp(2);
        let after = Some(Timestamp(3));
        let is_ended = |completed, restored| {
            LatestTimes { made: after, completed, restored }.has_success_after(failed_at)
        };

        assert!(!is_ended(None, None));
        assert!(!is_ended(before, before));
        assert!(is_ended(after, before));
        assert!(is_ended(before, after));
    }

    #[test]
    fn backups_take_priority_over_test_restores() {
        let options = BackupOptions { interval_minutes: 60, ..BackupOptions::default() };
        let at = |minutes: i64| Some(Timestamp(minutes * MINUTE_MS));
        let due = |made, restored, now: i64| {
            LatestTimes { made, completed: made, restored }.due(
                &options,
                None,
                Timestamp(now * MINUTE_MS),
            )
        };
        assert_eq!(due(None, None, 0), DueAction::Backup);
        assert_eq!(due(at(0), None, 60), DueAction::Backup);
        assert_eq!(due(at(0), None, 59), DueAction::Restore);
        assert_eq!(due(at(0), at(1), 59), DueAction::Nothing);
        let week = 7 * 24 * 60;
        assert_eq!(due(at(week), at(1), week), DueAction::Nothing);
        assert_eq!(due(at(week), at(1), week + 1), DueAction::Restore);
        let never = BackupOptions { test_restore_days: 0, ..options.clone() };
        let newest = LatestTimes { made: at(0), completed: None, restored: None };
        assert_eq!(newest.due(&never, None, Timestamp(0)), DueAction::Nothing);
    }

    #[test]
    fn a_restore_that_failed_waits_a_day_or_for_a_newer_backup() {
        let options = BackupOptions { interval_minutes: 10_000, ..BackupOptions::default() };
        let due = |made, now| {
            let tried = RestoreAttempt { begun: Timestamp(5), made: Timestamp(1) };
            let newest =
                LatestTimes { made: Some(Timestamp(made)), completed: None, restored: None };
            newest.due(&options, Some(tried), Timestamp(now))
        };
        assert_eq!(due(1, 5), DueAction::Nothing);
        assert_eq!(due(1, 4 + DAY_MS), DueAction::Nothing);
        assert_eq!(due(1, 5 + DAY_MS), DueAction::Restore);
        assert_eq!(due(2, 6), DueAction::Restore);
    }

    fn kept(times: &[i64]) -> Vec<StoredBackup> {
        let kept = |at: &i64| StoredBackup {
            name: at.to_string(),
            at: Timestamp(*at),
            ..StoredBackup::default()
        };
        times.iter().map(kept).collect()
    }

    #[test]
    fn a_backup_from_the_future_stops_no_others_and_displaces_none() {
        let (kept, now) = (kept(&[1, 2, 3, i64::MAX]), Timestamp(3));
        assert_eq!(LatestTimes::of(&kept, now).made, Some(now));
        assert_eq!(LatestTimes::of(&kept[3..], now).made, None);
        let keep = RetentionRules { last: 1, days: 0, weeks: 0, months: 0 };
        let names = |made| {
            let old = old(&kept, now, keep, made);
            old.into_iter().map(|backup| backup.name.as_str()).collect::<Vec<_>>()
        };
        assert_eq!(names("3"), ["1", "2"]);
        assert_eq!(names("2"), ["1"], "what was just made stays");
    }

    #[test]
    fn a_base_is_retained_as_long_as_a_retained_backup_needs_it() {
        let mut kept = kept(&[1, 2, 3, 4, 5]);
        (kept[1].base, kept[4].base) = (Some("1".to_owned()), Some("3".to_owned()));
        let times = |kept: &[StoredBackup], now| {
            let keep = RetentionRules { last: 1, days: 0, weeks: 0, months: 0 };
            old(kept, Timestamp(now), keep, "").iter().map(|it| it.at.0).collect::<Vec<_>>()
        };
        assert_eq!(times(&kept, 5), [1, 2, 4]);
        assert_eq!(times(&kept, 4), [1, 2], "5 is ahead of the guarded time and needs 3");
        kept[1].restored_at = Some(Timestamp(2));
        assert_eq!(times(&kept, 5), [4]);

        kept[4].is_base_missing = true;
        kept.remove(2);
        assert_eq!(times(&kept, 5), [0; 0], "4 is the newest backup that can be restored");
        assert_eq!(LatestTimes::of(&kept, Timestamp(5)).made, Some(Timestamp(4)));
    }

    #[test]
    fn a_listing_from_before_a_clock_correction_is_not_reused() {
        let at = |ms| Some(Timestamp(ms));
        assert!(
            LatestTimes { made: at(5), completed: None, restored: None }.is_before(Timestamp(5))
        );
        assert!(
            !LatestTimes { made: at(6), completed: None, restored: None }.is_before(Timestamp(5))
        );
        assert!(
            !LatestTimes { made: at(1), completed: None, restored: at(6) }.is_before(Timestamp(5))
        );
    }
}
