//! When each vulnerability was first seen in a package of a repository.
//!
//! Findings are not replicated. A *sighting* holds only what cannot be computed again: the time,
//! and how urgent the finding has been, so that it is announced once.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::tokens::AccountName;
use crate::triage::LEVEL;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Identifies a vulnerability in any version of a package. The value is stored, so its computation
/// must never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FindingKey(u64);

impl FindingKey {
    #[must_use]
    pub fn new(vulnerability: &str, kind: PackageKind, package: &str) -> Self {
        let digest =
            Digest::of(format!("{vulnerability}\0{}\0{package}", kind.as_str()).as_bytes());
        let (start, _) = digest.as_bytes().split_first_chunk().expect("a digest has 32 bytes");
        Self(u64::from_be_bytes(*start))
    }

    /// Returns a shorter key, which is enough to distinguish the findings of one repository.
    #[must_use]
    pub const fn short(self) -> u32 {
        (self.0 >> 32) as u32
    }
}

/// Seconds since 1970. Takes half the space of a [`Timestamp`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Seconds(u32);

impl From<Timestamp> for Seconds {
    fn from(time: Timestamp) -> Self {
        Self(u32::try_from(time.0.max(0) / 1000).unwrap_or(u32::MAX))
    }
}

impl From<Seconds> for Timestamp {
    fn from(time: Seconds) -> Self {
        Self(i64::from(time.0) * 1000)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    pub key: FindingKey,
    pub first_seen: Seconds,
    /// Whether the finding existed before its repository was tracked.
    pub is_estimate: bool,
    /// When the finding left the repository's current assets.
    pub gone_at: Option<Seconds>,
    /// The highest urgency so far.
    pub urgency: Urgency,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Urgency {
    pub severity: SeverityRank,
    pub is_exploited: bool,
    pub is_fixable: bool,
    pub is_running: bool,
}

impl Urgency {
    /// Returns the higher value of each field.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            severity: self.severity.max(other.severity),
            is_exploited: self.is_exploited || other.is_exploited,
            is_fixable: self.is_fixable || other.is_fixable,
            is_running: self.is_running || other.is_running,
        }
    }
}

/// One row with a part of a repository's sightings, sorted by key. A tracked repository has at
/// least one page, even without findings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SightingPage {
    /// Identifies the repository's last change. Later changes in the account have higher numbers.
    pub revision: u64,
    pub sightings: Vec<Sighting>,
}

/// Changes to the sightings of one repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    pub repository: String,
    /// A stored first-seen time is never replaced by a later one.
    pub put: Vec<Sighting>,
    pub removed: Vec<FindingKey>,
    /// Stops tracking the repository, which has neither assets nor recent sightings.
    pub is_deleted: bool,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// At most `SIGHTING_UPDATES_MAX` updates.
    Record { account: AccountName, updates: Vec<Update> },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        Needs::Node
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_stable() {
        assert_eq!(
            FindingKey::new("CVE-2023-4911", PackageKind::Deb, "libc6"),
            FindingKey(0x245a_561a_70e9_f069)
        );
    }
}
