//! A clock for the history of findings, which does not follow the system clock backward at once.
//!
//! A first-seen time in the future is corrected to the current time. If the system clock were
//! behind for a moment, that would backdate every first-seen time permanently.

use crate::limits::CLOCK_STEP_ACCEPTED_AFTER;
use kedge_artifact::time::Timestamp;
use kedge_model::limits::CLOCK_TOLERANCE_MS;
use std::time::Instant;

/// A reading of the system clock.
#[derive(Debug, Clone, Copy)]
struct Reading {
    time: Timestamp,
    at: Instant,
}

impl Reading {
    /// Returns the time that this clock would show at `instant`.
    fn extrapolate(self, instant: Instant) -> Timestamp {
        let elapsed = instant.saturating_duration_since(self.at);
        self.time.plus_ms(i64::try_from(elapsed.as_millis()).unwrap_or_default())
    }

    fn agrees_with(self, later: Self) -> bool {
        self.extrapolate(later.at).0.abs_diff(later.time.0) <= CLOCK_TOLERANCE_MS.unsigned_abs()
    }
}

#[derive(Debug, Default)]
pub(crate) struct SteadyClock {
    accepted: Option<Reading>,
    /// The first reading after the system clock jumped.
    candidate: Option<Reading>,
}

impl SteadyClock {
    /// Returns `time`, unless the system clock has recently jumped back. `last_known` is an earlier
    /// time of the cluster, which reveals a clock that was already behind at the first reading.
    pub(crate) fn read(
        &mut self,
        time: Timestamp,
        at: Instant,
        last_known: Option<Timestamp>,
    ) -> Timestamp {
        let reading = Reading { time, at };
        let first = Reading { time: time.max(last_known.unwrap_or(time)), at };
        let accepted = *self.accepted.get_or_insert(first);

        let candidate = self.candidate.filter(|it| it.agrees_with(reading)).unwrap_or(reading);
        let has_lasted = at.saturating_duration_since(candidate.at) >= CLOCK_STEP_ACCEPTED_AFTER;
        if accepted.agrees_with(reading) || has_lasted {
            *self = Self { accepted: Some(reading), candidate: None };
            return time;
        }

        self.candidate = Some(candidate);
        time.max(accepted.extrapolate(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::HOUR_MS;
    use std::time::Duration;

    const YEAR: i64 = 365 * 24;

    /// Each reading has the hours of uptime and the error of the system clock in hours. Returns the
    /// error of the steady clock for each.
    fn errors(last_known: Option<Timestamp>, readings: &[(u32, i64)]) -> Vec<i64> {
        let start = Instant::now();
        let mut clock = SteadyClock::default();
        let read = |&(uptime, error): &(u32, i64)| {
            let at = start + Duration::from_secs(3_600) * uptime;
            let time = Timestamp((i64::from(uptime) + error) * HOUR_MS);
            clock.read(time, at, last_known).0 / HOUR_MS - i64::from(uptime)
        };
        readings.iter().map(read).collect()
    }

    #[test]
    fn a_clock_that_is_briefly_behind_is_ignored() {
        assert_eq!(errors(None, &[(0, 0), (1, -YEAR), (2, -YEAR), (3, 0)]), [0; 4]);
        assert_eq!(errors(Some(Timestamp(0)), &[(0, -YEAR), (1, 0)]), [0; 2]);
    }

    #[test]
    fn the_correction_of_a_clock_that_was_briefly_ahead_applies_at_once() {
        assert_eq!(errors(None, &[(0, 0), (1, YEAR), (2, 0)]), [0, YEAR, 0]);
    }

    #[test]
    fn a_lasting_correction_is_accepted_after_a_day() {
        assert_eq!(errors(None, &[(0, YEAR), (1, 0), (24, 0), (25, 0)]), [YEAR, YEAR, YEAR, 0]);
    }
}
