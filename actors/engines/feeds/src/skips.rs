//! Counts the statements that a parser skips, to detect changes in a publisher's format.
//!
//! A *statement* is the smallest unit that a parser can skip: a package's status in one release, or
//! a whole record.

use crate::limits::{SKIP_JUMP_MS, SKIP_JUMP_POINTS, SKIP_JUMP_STATEMENTS};
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The statement is about a product that the feed does not cover, such as a container image.
pub(crate) const OTHER_PRODUCT: &str = "other_product";

/// The statement has no version that can be compared with an installed one.
pub(crate) const NO_VERSIONS: &str = "no_versions";

/// A product name or condition in NVD cannot be converted to a row.
pub(crate) const AMBIGUOUS_PRODUCT: &str = "ambiguous_product";

/// A record that is read only for its rating has none.
pub(crate) const NO_RATING: &str = "no_rating";

/// Reasons whose share varies widely from one day's changed records to the next.
const ROUTINE: [&str; 4] = [OTHER_PRODUCT, NO_RATING, NO_VERSIONS, AMBIGUOUS_PRODUCT];

/// The statements of a document since its last full download.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatementCounts {
    /// Includes the skipped statements.
    pub total: u64,
    /// By reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jump: Option<SkipJump>,
}

/// A sudden rise in the share of statements that are skipped for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkipJump {
    pub reason: String,
    pub before_percent: u64,
    pub after_percent: u64,
    pub detected: Timestamp,
}

impl SkipJump {
    /// Returns the warning for operators, or `None` once it has expired.
    #[must_use]
    pub fn warning(&self, document: &str, now: Timestamp) -> Option<String> {
        let Self { reason, before_percent, after_percent, detected } = self;
        (now < detected.plus_ms(SKIP_JUMP_MS)).then(|| {
            format!(
                "the share of statements in {document} that were skipped as {reason} rose from \
                 {before_percent}% to {after_percent}%"
            )
        })
    }
}

impl StatementCounts {
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.total == 0
    }

    pub(crate) fn skip(&mut self, reason: &str, count: usize) {
        let count = count as u64;
        self.total += count;
        match self.skipped.get_mut(reason) {
            Some(known) => *known += count,
            None if count > 0 => _ = self.skipped.insert(reason.to_owned(), count),
            None => {}
        }
    }

    /// Adds the counts of `other`, but not its jump.
    pub fn add(&mut self, other: &Self) {
        self.total = self.total.saturating_add(other.total);
        for (reason, count) in &other.skipped {
            let known = self.skipped.entry(reason.clone()).or_default();
            *known = known.saturating_add(*count);
        }
    }

    /// Returns the counts after the whole document was parsed again.
    #[must_use]
    pub fn replaced_by(&self, new: Self, now: Timestamp) -> Self {
        let persists = |jump: &SkipJump| {
            new.percent(&jump.reason).saturating_sub(jump.before_percent) >= SKIP_JUMP_POINTS
        };
        let jump = self.jump_to(&new, &[], now).or_else(|| self.jump.clone().filter(persists));
        Self { jump, ..new }
    }

    /// Returns the counts after only the changed records were parsed.
    #[must_use]
    pub fn extended_by(&self, changes: &Self, now: Timestamp) -> Self {
        let mut sum = self.clone();
        sum.add(changes);
        sum.jump = self.jump_to(changes, &ROUTINE, now).or(sum.jump);
        sum
    }

    fn percent(&self, reason: &str) -> u64 {
        let count = self.skipped.get(reason).copied().unwrap_or(0);
        count.saturating_mul(100) / self.total.max(1)
    }

    fn jump_to(&self, new: &Self, ignored: &[&str], now: Timestamp) -> Option<SkipJump> {
        if self.is_empty() {
            return None;
        }

        let rise = |reason: &&String| new.percent(reason).saturating_sub(self.percent(reason));
        let frequent = new.skipped.iter().filter(|(_, count)| **count >= SKIP_JUMP_STATEMENTS);
        let reasons = frequent.map(|(reason, _)| reason);
        let reason = reasons.filter(|it| !ignored.contains(&it.as_str())).max_by_key(rise)?;

        (rise(&reason) >= SKIP_JUMP_POINTS).then(|| SkipJump {
            reason: reason.clone(),
            before_percent: self.percent(reason),
            after_percent: new.percent(reason),
            detected: now,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(0);

    /// Returns 1,000 statements, of which `skipped` were skipped.
    fn counts(reason: &str, skipped: u64) -> StatementCounts {
        StatementCounts { total: 1000, skipped: [(reason.to_owned(), skipped)].into(), jump: None }
    }

    #[test]
    fn a_jump_lasts_until_the_share_falls_or_the_warning_expires() {
        let jumped = counts("bad", 10).replaced_by(counts("bad", 150), NOW);
        let repeated = jumped.replaced_by(counts("bad", 150), Timestamp(1));

        let jump = repeated.jump.as_ref().unwrap();
        assert!(jump.warning("all.json", NOW).unwrap().ends_with("from 1% to 15%"));
        assert_eq!(jump.warning("all.json", Timestamp(SKIP_JUMP_MS)), None);
        assert_eq!(repeated.replaced_by(counts("bad", 20), NOW).jump, None);
    }

    #[test]
    fn a_first_download_and_a_small_rise_are_not_jumps() {
        assert_eq!(StatementCounts::default().replaced_by(counts("bad", 150), NOW).jump, None);
        assert_eq!(counts("bad", 100).replaced_by(counts("bad", 140), NOW).jump, None);
    }

    #[test]
    fn changed_records_are_not_diluted_by_the_whole_document() {
        let whole = StatementCounts { total: 1_000_000, ..StatementCounts::default() };

        assert_eq!(whole.extended_by(&counts("bad", 900), NOW).jump.unwrap().after_percent, 90);
        assert_eq!(whole.extended_by(&counts(OTHER_PRODUCT, 900), NOW).jump, None);
    }
}
