//! Computes when a feed is due. It reads no clock and keeps no state: callers supply the time and
//! the history.
//!
//! Each cluster has its own offset within a schedule, so that installations do not all contact a
//! source at the same moment.

use croner::parser::{CronParser, Seconds, Year};
use croner::{CivilDateTime, Cron, CronDateTime, CronError, Resolution, Weekday};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use kedge_artifact::time::Timestamp;
use kedge_sha256::Sha256;
use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// Maximum length of a cron pattern, which is not meant to list every value of all five fields.
const PATTERN_CHARS: usize = 100;

/// Minimum interval between fetches. No source changes more often.
const MINUTES_MIN: u32 = 5;

/// Maximum interval between fetches: 31 days, after which every policy treats the data as stale.
const MINUTES_MAX: u32 = 31 * 24 * 60;

/// Maximum delay that a cluster adds to a cron pattern: ten minutes.
const CRON_SPREAD_MS: u64 = 600_000;

/// Initial backoff after a failure: five minutes. It doubles with each failure.
const RETRY_MS: i64 = 300_000;

/// Maximum backoff, even if a source requests a longer one: one day.
const RETRY_MS_MAX: i64 = 86_400_000;

/// The schedule on which a feed is fetched.
#[derive(Debug, Clone, PartialEq)]
pub enum Schedule {
    /// A fixed interval.
    Every { minutes: u32 },
    /// A five-field cron pattern, in UTC.
    Cron(Box<Cron>),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid schedule '{text}': {what}")]
pub struct ScheduleError {
    text: String,
    what: String,
}

impl FromStr for Schedule {
    type Err = ScheduleError;

    /// Parses `90m`, `6h`, `1d` or a cron pattern (`15 */6 * * *`).
    fn from_str(text: &str) -> Result<Self, ScheduleError> {
        let bad = |what: String| ScheduleError { text: text.chars().take(60).collect(), what };
        let text = text.trim();
        if text.len() > PATTERN_CHARS {
            return Err(bad(format!("longer than {PATTERN_CHARS} characters")));
        }
        if !text.contains(' ') {
            let unit = [("m", 1), ("h", 60), ("d", 24 * 60)];
            let split = unit.iter().find_map(|(unit, n)| Some((text.strip_suffix(unit)?, *n)));
            let minutes = split.and_then(|(number, unit): (&str, u32)| {
                number.parse::<u32>().ok().and_then(|number| number.checked_mul(unit))
            });
            let minutes = minutes.ok_or_else(|| {
                bad("use an interval such as 90m, 6h or 1d, or a cron pattern".into())
            })?;
            if !(MINUTES_MIN..=MINUTES_MAX).contains(&minutes) {
                return Err(bad(format!(
                    "the interval must be between {MINUTES_MIN} and {MINUTES_MAX} minutes"
                )));
            }
            return Ok(Self::Every { minutes });
        }
        let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed);
        let cron = parser.build().parse(text).map_err(|error| bad(error.to_string()))?;
        let schedule = Self::Cron(Box::new(cron));
        // A valid pattern may never match, such as February 30.
        match schedule.pattern_after(Timestamp(0)) {
            Some(_) => Ok(schedule),
            None => Err(bad("the pattern never matches".into())),
        }
    }
}

impl fmt::Display for Schedule {
    /// Uses the format that [`Schedule::from_str`] parses.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Every { minutes } if minutes % (24 * 60) == 0 => {
                write!(f, "{}d", minutes / (24 * 60))
            }
            Self::Every { minutes } if minutes % 60 == 0 => write!(f, "{}h", minutes / 60),
            Self::Every { minutes } => write!(f, "{minutes}m"),
            Self::Cron(cron) => f.write_str(cron.as_str()),
        }
    }
}

impl Schedule {
    /// Returns the first time after `after` at which `driver` is due in `cluster`. The result is
    /// deterministic, so no state is needed and the schedule does not drift.
    #[must_use]
    pub fn next(&self, cluster: &str, driver: &str, after: Timestamp) -> Timestamp {
        let own = jitter_seed(cluster, driver);
        match self {
            Self::Every { minutes } => {
                let every = i64::from(*minutes) * 60_000;
                let begin = within(own, every.unsigned_abs());
                let passed = (after.0 - begin).div_euclid(every);
                Timestamp(begin + (passed + 1) * every)
            }
            Self::Cron(_) => {
                let late = within(own, CRON_SPREAD_MS);
                // If the pattern has no further occurrence (the search ends in the year 5000),
                // check again in a month.
                let far = Timestamp(after.0.saturating_add(i64::from(MINUTES_MAX) * 60_000));
                self.pattern_after(after.plus_ms(-late)).map_or(far, |time| time.plus_ms(late))
            }
        }
    }

    /// Returns the next scheduled time after `after` without the cluster's offset, for tasks that
    /// contact no external source.
    #[must_use]
    pub fn exactly_after(&self, after: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Every { minutes } => Some(after.plus_ms(i64::from(*minutes) * 60_000)),
            Self::Cron(_) => self.pattern_after(after),
        }
    }

    /// Returns the cron pattern's next occurrence.
    fn pattern_after(&self, after: Timestamp) -> Option<Timestamp> {
        let Self::Cron(cron) = self else { return None };
        let time = jiff::Timestamp::from_millisecond(after.0).ok()?;
        let next = cron.find_next_occurrence(&Utc(TimeZone::UTC.to_datetime(time)), false).ok()?;
        let next = next.0.to_zoned_datetime(TimeZone::UTC).ok()?;
        Some(Timestamp(next.timestamp().as_millisecond()))
    }
}

/// Returns when to retry after `failures` consecutive failures, the last of them at `failed_at`.
/// `not_before` is the earliest time that the source requested.
#[must_use]
pub fn retry(
    (cluster, driver): (&str, &str),
    failures: u32,
    failed_at: Timestamp,
    not_before: Option<Timestamp>,
) -> Timestamp {
    let doubled = RETRY_MS.saturating_mul(1 << failures.saturating_sub(1).min(20));
    // Add up to a quarter of the initial backoff as jitter, so that clusters do not all retry at
    // once after an outage.
    let spread = within(jitter_seed(cluster, driver), RETRY_MS.unsigned_abs() / 4);
    let pause = doubled.min(RETRY_MS_MAX) + spread;
    let requested = not_before.map_or(0, |until| until.0 - failed_at.0).min(RETRY_MS_MAX);
    failed_at.plus_ms(pause.max(requested))
}

/// Returns a uniformly distributed hash of a cluster and feed.
fn jitter_seed(cluster: &str, driver: &str) -> u64 {
    let digest = Sha256::digest([cluster.as_bytes(), b"\0", driver.as_bytes()].concat());
    digest.iter().take(8).fold(0, |number, byte| number << 8 | u64::from(*byte))
}

fn within(number: u64, range: u64) -> i64 {
    i64::try_from(number % range.max(1)).unwrap_or_default()
}

/// A UTC time for the cron library, without daylight saving time.
#[derive(Clone)]
struct Utc(DateTime);

impl CronDateTime for Utc {
    fn to_civil(&self) -> CivilDateTime {
        let (date, time) = (self.0.date(), self.0.time());
        let number = |part: i8| u32::from(part.unsigned_abs());
        CivilDateTime::from_ymd_hms_opt(
            i32::from(date.year()),
            number(date.month()),
            number(date.day()),
            number(time.hour()),
            number(time.minute()),
            number(time.second()),
        )
        .expect("a date from jiff is always valid")
    }

    fn civil_weekday(&self) -> Weekday {
        let day = self.0.weekday().to_sunday_zero_offset();
        Weekday::from_days_from_sunday(u32::from(day.unsigned_abs()))
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let year = i16::try_from(civil.year()).map_err(|_| CronError::InvalidDate)?;
        let part = |part: u32| i8::try_from(part).map_err(|_| CronError::InvalidDate);
        let date = jiff::civil::Date::new(year, part(civil.month())?, part(civil.day())?);
        let (hour, minute) = (part(civil.hour())?, part(civil.minute())?);
        let time = jiff::civil::Time::new(hour, minute, part(civil.second())?, 0);
        let (Ok(date), Ok(time)) = (date, time) else { return Err(CronError::InvalidDate) };
        Ok(Resolution::Single(Self(date.to_datetime(time))))
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(jiff::SignedDuration::from_secs(seconds)).ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::HOUR_MS;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn texts_and_their_limits() {
        for text in ["90m", "6h", "1d", "15 */6 * * *", "0 3 * * 1-5"] {
            assert_eq!(text.parse::<Schedule>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "6",
            "h",
            "1m",
            "99d",
            "0h",
            "-1h",
            "99999999999d",
            "* * * *",
            "0 0 3 * * *",
            "0 0 30 2 *",
            "61 * * * *",
            "0 0 1 1 * 2030",
            &"0,".repeat(60),
        ] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
    }

    #[test]
    fn patterns_are_utc_with_a_cluster_offset() {
        let schedule: Schedule = "30 3 1 * MON".parse().unwrap();
        // The first of a month or a Monday: 2026-06-01 is both, and 2026-06-08 is a Monday.
        let next = |after: &str| schedule.pattern_after(at(after)).unwrap();
        assert_eq!(next("2026-06-01T03:29:59Z"), at("2026-06-01T03:30:00Z"));
        assert_eq!(next("2026-06-01T03:30:00Z"), at("2026-06-08T03:30:00Z"));
        assert_eq!(next("2026-06-29T03:30:00Z"), at("2026-07-01T03:30:00Z"));
        let daily: Schedule = "0 0 * * *".parse().unwrap();
        let late: Vec<i64> = (0..200)
            .map(|n| daily.next(&n.to_string(), "osv", at("2026-06-01T12:00:00Z")).0)
            .map(|time| time - at("2026-06-02T00:00:00Z").0)
            .collect();
        assert!(late.iter().all(|ms| (0..600_000).contains(ms)), "{late:?}");
        let halves = late.iter().filter(|ms| **ms < 300_000).count();
        assert!((60..140).contains(&halves), "{halves} of 200 in the first half");
    }

    #[test]
    fn each_time_comes_once_and_nothing_drifts() {
        for text in ["6h", "*/20 * * * *"] {
            let schedule: Schedule = text.parse().unwrap();
            let step = if text == "6h" { 6 * HOUR_MS } else { HOUR_MS / 3 };
            let first = schedule.next("c", "nvd", at("2026-01-01T00:00:00Z"));
            assert!(first.0 - at("2026-01-01T00:00:00Z").0 <= step);
            // The scheduled times do not depend on when they are computed.
            assert_eq!(schedule.next("c", "nvd", first.plus_ms(-1)), first);
            assert_eq!(schedule.next("c", "nvd", first), first.plus_ms(step));
            assert_eq!(schedule.next("c", "nvd", first.plus_ms(step / 2)), first.plus_ms(step));
        }
        let every: Schedule = "6h".parse().unwrap();
        let now = at("2026-01-01T00:00:00Z");
        assert_ne!(every.next("a", "osv", now), every.next("b", "osv", now));
        assert_ne!(every.next("a", "osv", now), every.next("a", "nvd", now));
    }

    #[test]
    fn failures_make_pauses_longer_up_to_a_day() {
        let pause = |failures, requested: Option<i64>| {
            let until = retry(("c", "nvd"), failures, Timestamp(0), requested.map(Timestamp));
            until.0 / 60_000
        };
        assert!((5..7).contains(&pause(1, None)));
        assert!((20..22).contains(&pause(3, None)));
        assert!((24 * 60..24 * 60 + 2).contains(&pause(u32::MAX, None)));
        assert_eq!(pause(1, Some(2 * HOUR_MS)), 120, "the requested delay is honored");
        assert_eq!(pause(1, Some(i64::MAX)), 24 * 60, "the delay is capped at one day");
    }
}
