//! Backup retention, computed from the backups' creation times.

use kedge_artifact::time::{DAY_MS, Timestamp};
use std::collections::BTreeSet;

/// How many backups each rule retains. One backup can satisfy several rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RetentionRules {
    /// The most recent backups.
    pub(crate) last: u32,
    /// The newest backup of each of this many days. Days without a backup do not count.
    pub(crate) days: u32,
    /// Like `days`, for weeks starting on Monday.
    pub(crate) weeks: u32,
    /// Like `days`, for months.
    pub(crate) months: u32,
}

/// Maps a time to a key for its day, week or month.
type PeriodKey = fn(Timestamp) -> String;

impl RetentionRules {
    /// Returns the times of the backups to retain. Days, weeks and months are in UTC.
    pub(crate) fn of(self, times: impl IntoIterator<Item = Timestamp>) -> BTreeSet<Timestamp> {
        let times: BTreeSet<Timestamp> = times.into_iter().collect();
        let mut kept: BTreeSet<Timestamp> =
            times.iter().rev().take(self.last as usize).copied().collect();
        let rules: [(u32, PeriodKey); 3] =
            [(self.days, day), (self.weeks, week), (self.months, month)];
        for (count, name) in rules {
            let mut seen = BTreeSet::new();
            for time in times.iter().rev() {
                let is_new = seen.insert(name(*time));
                if seen.len() > count as usize {
                    break;
                }
                if is_new {
                    kept.insert(*time);
                }
            }
        }
        kept
    }
}

fn day(time: Timestamp) -> String {
    time.0.div_euclid(DAY_MS).to_string()
}

/// 1970-01-01 was a Thursday.
fn week(time: Timestamp) -> String {
    (time.0.div_euclid(DAY_MS) + 3).div_euclid(7).to_string()
}

fn month(time: Timestamp) -> String {
    time.to_string().chars().take(7).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(keep: RetentionRules, times: &[&str]) -> Vec<String> {
        let times = times.iter().map(|text| text.parse().unwrap());
        keep.of(times).into_iter().map(|time| time.to_string()).collect()
    }

    const NONE: RetentionRules = RetentionRules { last: 0, days: 0, weeks: 0, months: 0 };

    #[test]
    fn each_rule_retains_the_newest_backup_of_its_period() {
        let times = [
            "2026-10-31T23:00:00Z",
            "2026-11-30T01:00:00Z",
            "2026-12-20T01:00:00Z", // a Sunday
            "2026-12-21T01:00:00Z",
            "2026-12-21T23:00:00Z",
            "2026-12-22T01:00:00Z",
        ];
        assert_eq!(kept(RetentionRules { last: 2, ..NONE }, &times), times[4..]);
        assert_eq!(kept(RetentionRules { days: 2, ..NONE }, &times), times[4..]);
        assert_eq!(
            kept(RetentionRules { days: 3, ..NONE }, &times),
            [times[2], times[4], times[5]]
        );
        assert_eq!(kept(RetentionRules { weeks: 2, ..NONE }, &times), [times[2], times[5]]);
        assert_eq!(
            kept(RetentionRules { months: 9, ..NONE }, &times),
            [times[0], times[1], times[5]]
        );
        assert_eq!(kept(NONE, &times), [""; 0]);
        assert_eq!(kept(RetentionRules { last: 9, ..NONE }, &[]), [""; 0]);
    }

    #[test]
    fn a_year_of_hourly_backups_is_pruned_to_the_retention_rules() {
        let keep = RetentionRules { last: 3, days: 7, weeks: 4, months: 6 };
        let mut have: BTreeSet<Timestamp> = BTreeSet::new();
        for hour in 0..24 * 365 {
            have.insert(Timestamp(1_767_225_600_000 + hour * 3_600_000));
            have = keep.of(have);
            assert!(have.len() <= 20, "{}", have.len());
        }
        assert!(have.len() >= 3 + 6 + 3 + 4, "{}", have.len());
    }
}
