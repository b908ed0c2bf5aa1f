//! Finding counts by severity and by state.

use super::rating::Rating;
use super::record::State;
use kedge_artifact::advisory::SeverityRank;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    by_severity: [u64; SeverityRank::ALL.len()],
    by_state: [u64; State::Fixed as usize + 1],
    /// Findings with a fixed version.
    pub fixable: u64,
    /// Findings for known exploited vulnerabilities.
    pub exploited: u64,
    /// The sum of the risk scores that upgrades and removals eliminate, multiplied by 10.
    pub removable_risk: u64,
}

impl Tally {
    /// Adds findings. Those in a state that the query did not select count only by state.
    #[inline]
    pub(super) fn add(&mut self, rating: &Rating, state: State, count: u64, is_selected: bool) {
        self.by_state[state as usize] += count;
        if is_selected {
            self.by_severity[rating.severity as usize] += count;
            self.removable_risk += count * rating.removable_risk;
            self.fixable += count * u64::from(rating.is_fixable);
            self.exploited += count * u64::from(rating.is_exploited);
        }
    }

    pub fn absorb(&mut self, other: &Self) {
        let severities = self.by_severity.iter_mut().zip(other.by_severity);
        let states = self.by_state.iter_mut().zip(other.by_state);
        severities.chain(states).for_each(|(own, count)| *own += count);
        self.fixable += other.fixable;
        self.exploited += other.exploited;
        self.removable_risk += other.removable_risk;
    }

    /// Returns the number of findings in the selected states.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.by_severity.iter().sum()
    }

    #[must_use]
    pub const fn of_severity(&self, severity: SeverityRank) -> u64 {
        self.by_severity[severity as usize]
    }

    /// Returns the number of findings in a state, whether or not the query selected it.
    #[must_use]
    pub const fn of_state(&self, state: State) -> u64 {
        self.by_state[state as usize]
    }
}
