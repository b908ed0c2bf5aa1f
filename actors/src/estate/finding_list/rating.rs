//! The fields of a record by which queries filter, count and rank.
//!
//! A query visits tens of thousands of entries. Each has a copy of these fields, because following the
//! pointers to its record would take most of the query's time.

use super::record::{Record, State};
use kedge_artifact::advisory::{SeverityRank, Ssvc};

#[derive(Debug, Clone, Copy)]
pub(super) struct Rating {
    pub(super) state: State,
    pub(super) severity: SeverityRank,
    pub(super) ranked_severity: SeverityRank,
    pub(super) is_exploited: bool,
    pub(super) is_attacked: bool,
    pub(super) is_fixable: bool,
    pub(super) epss: Option<u32>,
    pub(super) ssvc: Ssvc,
    /// The record's risk if an upgrade fixes the finding, or if the package must be removed.
    pub(super) removable_risk: u64,
}

impl Rating {
    pub(super) fn of(record: &Record) -> Self {
        let is_removable = record.is_fixable() || record.is_malicious;

        Self {
            state: record.state,
            severity: record.severity,
            ranked_severity: record.ranked_severity(),
            is_exploited: record.is_exploited,
            is_attacked: record.is_attacked(),
            is_fixable: record.is_fixable(),
            epss: record.epss,
            ssvc: record.ssvc,
            removable_risk: if is_removable { record.risk.into() } else { 0 },
        }
    }

    #[inline]
    pub(super) fn priority(&self, is_running: bool) -> Priority {
        let attack = u64::from(self.is_attacked) << 63;
        let severity = (self.ranked_severity as u64) << 40;
        let epss = self.epss.map_or(0, |score| u64::from(score) + 1);
        Priority(attack | severity | epss).running_if(is_running)
    }
}

/// The urgency of a finding. A greater value is more urgent. From the highest bit: whether it is
/// attacked, whether it is exposed, whether it runs, its severity and its EPSS score.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Priority(u64);

impl Priority {
    pub(super) fn running_if(self, is_running: bool) -> Self {
        Self(self.0 | u64::from(is_running) << 61)
    }

    pub(super) fn exposed_if(self, is_exposed: bool) -> Self {
        Self(self.0 | u64::from(is_exposed) << 62)
    }
}
