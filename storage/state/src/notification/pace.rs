//! Message scheduling: digests, quiet hours, daily limits and retry backoff.

use kedge_artifact::time::{DAY_MS, HOUR_MS, MINUTE_MS, Timestamp};
use kedge_model::limits::DELIVERIES_UNSENT_MAX;
use kedge_model::notification::{EndpointState, Pace, Rhythm};

/// 1970-01-01 was a Thursday: the first Monday came four days later.
const FIRST_MONDAY_MS: i64 = 4 * DAY_MS;

/// Suffix of a deferred group that collects only opened alerts.
pub(super) const ALERTS_SUFFIX: &str = " alerts";

/// Returns true if the group comes from [`later`], so its message waits for a fixed time rather
/// than for related events.
pub(super) fn is_later(group: &str) -> bool {
    let group = group.strip_suffix(ALERTS_SUFFIX).unwrap_or(group);
    matches!(group, "hour" | "day" | "week" | "quiet hours" | "rest of the day" | "backlog")
}

/// The group of a deferred message, and its due time.
pub(super) type Deferral = (&'static str, Timestamp);

/// Returns the first time after `now` that is `offset` past a multiple of `every`.
fn next(now: Timestamp, every: i64, offset: i64) -> Timestamp {
    let since = (now.0 - offset).rem_euclid(every);
    now.plus_ms(every - since)
}

/// Returns the end of the quiet hours that contain `at`.
fn quiet_end(pace: &Pace, at: Timestamp) -> Option<Timestamp> {
    let (from, to) = pace.quiet?;
    let (from, to) = (i64::from(from) * MINUTE_MS, i64::from(to) * MINUTE_MS);
    let length = (to - from).rem_euclid(DAY_MS);
    let since = (at.0 - from).rem_euclid(DAY_MS);
    (since < length).then(|| at.plus_ms(length - since))
}

/// Returns the deferral for an event at `now`, or `None` if it waits only for related events.
pub(super) fn later(pace: &Pace, state: &EndpointState, now: Timestamp) -> Option<Deferral> {
    let at = i64::from(pace.at_minute) * MINUTE_MS;
    let digest = match pace.rhythm {
        Rhythm::Cause | Rhythm::Event => None,
        Rhythm::Hour => Some(("hour", next(now, HOUR_MS, 0))),
        Rhythm::Day => Some(("day", next(now, DAY_MS, at))),
        Rhythm::Week => Some(("week", next(now, 7 * DAY_MS, FIRST_MONDAY_MS + at))),
    };
    if let Some((group, due)) = digest {
        return Some((group, quiet_end(pace, due).unwrap_or(due)));
    }
    if let Some(end) = quiet_end(pace, now) {
        return Some(("quiet hours", end));
    }
    let today = if state.day == day(now) { state.message_count } else { 0 };
    if pace.messages_a_day > 0 && today >= pace.messages_a_day {
        let midnight = next(now, DAY_MS, 0);
        return Some(("rest of the day", quiet_end(pace, midnight).unwrap_or(midnight)));
    }
    let is_full = state.unsent_count >= DELIVERIES_UNSENT_MAX;
    is_full.then(|| ("backlog", now.plus_ms(HOUR_MS)))
}

/// Returns the number of days since 1970.
pub(super) fn day(at: Timestamp) -> i64 {
    at.0.div_euclid(DAY_MS)
}

/// Backoff after each of the first attempts. Later attempts reuse the last value: an endpoint may
/// recover at any time, and one message every ten minutes does not burden an endpoint that is down.
const PAUSES_MS: [i64; 6] =
    [5_000, 30_000, MINUTE_MS, 2 * MINUTE_MS, 5 * MINUTE_MS, 10 * MINUTE_MS];

/// Returns the backoff after `attempts` attempts. Adds up to one eighth of jitter, so that messages
/// that failed together are not retried together.
pub(super) fn pause(attempts: u32, number: u64) -> i64 {
    let index = (attempts.max(1) as usize - 1).min(PAUSES_MS.len() - 1);
    let pause = PAUSES_MS[index];
    let spread = i64::try_from(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56).unwrap_or(0);
    pause + pause * spread / (8 * 256)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-21T10:20:00Z, a Saturday.
    const NOW: &str = "2026-11-21T10:20:00Z";

    fn waits(pace: Pace, state: &EndpointState) -> String {
        let later = later(&pace, state, NOW.parse().unwrap());
        later.map_or(String::new(), |(group, due)| {
            assert!(is_later(group), "{group}");
            format!("{group} {due}")
        })
    }

    #[test]
    fn digests_wait_for_their_hour() {
        let of = |rhythm| {
            waits(Pace { rhythm, at_minute: 8 * 60, ..Pace::default() }, &EndpointState::default())
        };
        assert_eq!(of(Rhythm::Cause), "");
        assert_eq!(of(Rhythm::Event), "");
        assert_eq!(of(Rhythm::Hour), "hour 2026-11-21T11:00:00Z");
        assert_eq!(of(Rhythm::Day), "day 2026-11-22T08:00:00Z");
        assert_eq!(of(Rhythm::Week), "week 2026-11-23T08:00:00Z");
    }

    #[test]
    fn quiet_hours_may_go_over_midnight() {
        let of = |from: u16, to: u16, rhythm| {
            let pace = Pace { rhythm, quiet: Some((from * 60, to * 60)), ..Pace::default() };
            waits(pace, &EndpointState::default())
        };
        assert_eq!(of(22, 6, Rhythm::Cause), "");
        assert_eq!(of(9, 11, Rhythm::Cause), "quiet hours 2026-11-21T11:00:00Z");
        assert_eq!(of(10, 6, Rhythm::Cause), "quiet hours 2026-11-22T06:00:00Z");
        assert_eq!(of(11, 13, Rhythm::Hour), "hour 2026-11-21T13:00:00Z");
        assert_eq!(of(10, 10, Rhythm::Cause), "", "no length, no quiet");
    }

    #[test]
    fn events_over_the_daily_limit_share_one_message() {
        let pace = || Pace { messages_a_day: 2, ..Pace::default() };
        let day = day(NOW.parse().unwrap());
        let state = |day, message_count| EndpointState { day, message_count, ..Default::default() };
        assert_eq!(waits(pace(), &state(day, 1)), "");
        assert_eq!(waits(pace(), &state(day, 2)), "rest of the day 2026-11-22T00:00:00Z");
        assert_eq!(waits(pace(), &state(day - 1, 2)), "", "that was yesterday");
    }

    #[test]
    fn pauses_grow_and_differ() {
        let pauses: Vec<i64> = (1..20).map(|attempts| pause(attempts, 7)).collect();
        assert!(pauses.is_sorted() && pauses[0] >= 5_000 && pauses[18] < 12 * MINUTE_MS);
        assert_ne!(pause(5, 1), pause(5, 2));
    }
}
