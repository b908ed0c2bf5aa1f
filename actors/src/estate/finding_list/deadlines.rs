//! When the findings of one entry are due. Under a preset, this depends on the exposure of the asset.

use super::dates::FirstSeen;
use super::entry::Entry;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::deadline::{Deadline, DueFacts, Schedule};
use kedge_model::exposure::Exposure;

/// In the order of their discriminants, which index the arrays that have a value for each.
pub(super) const EXPOSURES: [Exposure; 3] =
    [Exposure::Internal, Exposure::Unknown, Exposure::Exposed];

#[derive(Debug, Clone, Copy)]
pub(super) struct Deadlines {
    by_exposure: [Option<Deadline>; 3],
    /// The first-seen time before which a finding is overdue.
    pub(super) overdue_before: [FirstSeen; 3],
}

impl Deadlines {
    pub(super) const NONE: Self =
        Self { by_exposure: [None; 3], overdue_before: [FirstSeen::EARLIEST; 3] };

    pub(super) fn new(entry: &Entry, schedule: &Schedule, now: Timestamp) -> Self {
        let at = |exposure| {
            let deadline = schedule.deadline(&due_facts(entry, exposure));
            (deadline, overdue_before(deadline, now))
        };

        let all = match schedule {
            Schedule::BySeverity(_) => [at(Exposure::Unknown); 3],
            Schedule::Bod2604 => EXPOSURES.map(at),
        };
        Self {
            by_exposure: all.map(|(deadline, _)| deadline),
            overdue_before: all.map(|(_, time)| time),
        }
    }

    #[inline]
    pub(super) fn due_at(&self, exposure: Exposure, first_seen: FirstSeen) -> Option<Timestamp> {
        Some(self.by_exposure[exposure as usize]?.due_at(first_seen.at().into()))
    }

    #[inline]
    pub(super) fn is_overdue(&self, exposure: Exposure, first_seen: FirstSeen) -> bool {
        first_seen < self.overdue_before[exposure as usize]
    }
}

pub(super) fn due_facts(Entry { rating, record, .. }: &Entry, exposure: Exposure) -> DueFacts {
    DueFacts {
        severity: rating.ranked_severity,
        is_exploited: rating.is_exploited,
        is_malicious: rating.is_attacked && record.is_malicious,
        exposure,
        ssvc: rating.ssvc,
        listed_at: rating.is_exploited.then(|| record.listed_at).flatten(),
    }
}

fn overdue_before(deadline: Option<Deadline>, now: Timestamp) -> FirstSeen {
    let Some(Deadline { days, latest_start }) = deadline else { return FirstSeen::EARLIEST };

    let limit = now.plus_ms(-i64::from(days) * DAY_MS);
    match latest_start {
        Some(start) if start < limit => FirstSeen::LATEST,
        Some(_) | None => FirstSeen::not_before(limit),
    }
}
