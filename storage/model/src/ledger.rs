//! How the open critical and high findings of each team changed, and why. The leader compares the
//! findings with a baseline, stores the difference as a period, and replaces the baseline. See
//! `docs/decisions/046-ledger.md`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 19;

/// Stands for the teams that do not fit in a period.
pub const OTHER_TEAMS: &str = "*";

/// The findings at the end of the latest period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    pub at: Timestamp,
    pub blob: Digest,
}

impl Baseline {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        vec![self.blob]
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    pub start: Timestamp,
    pub end: Timestamp,
    /// At most `LEDGER_TEAMS_MAX`.
    pub teams: Vec<(String, Movement)>,
}

/// Numbers of open findings. A finding that a rebuild carries over is neither opened nor closed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Movement {
    pub opening: u64,
    /// New, returned, reopened, or now rated at least high.
    pub opened: u64,
    /// How many of these an additional build has in common with a current build of its repository.
    pub copied: u64,
    /// The newer build lacks the finding.
    pub fixed: u64,
    /// Hidden by a decision or a statement.
    pub accepted: u64,
    /// The asset is no longer current, but a current asset of its repository has the finding.
    pub superseded: u64,
    /// The asset was deleted or archived, and not replaced.
    pub deleted: u64,
    /// The assets are unchanged, but their data changed: a lower rating, a withdrawn advisory or a
    /// correction.
    pub reassessed: u64,
    /// Received from other teams, minus those handed over.
    pub transferred: i64,
}

impl Movement {
    #[must_use]
    pub const fn closed(&self) -> u64 {
        self.fixed + self.accepted + self.superseded + self.deleted + self.reassessed
    }

    /// Returns the number of open findings at the end.
    #[must_use]
    pub const fn closing(&self) -> u64 {
        (self.opening + self.opened)
            .saturating_add_signed(self.transferred)
            .saturating_sub(self.closed())
    }

    /// Cancels copied against superseded findings. A build and the one that it replaces are both
    /// current until the older one stops running.
    pub fn cancel_copies(&mut self) {
        let count = self.copied.min(self.superseded);
        self.opened -= count;
        self.copied -= count;
        self.superseded -= count;
    }

    /// Adds the movement of another team in the same period.
    pub const fn add(&mut self, other: &Self) {
        self.opening += other.opening;
        self.extend(other);
    }

    /// Adds the movement of a later period.
    pub const fn extend(&mut self, later: &Self) {
        self.opened += later.opened;
        self.copied += later.copied;
        self.fixed += later.fixed;
        self.accepted += later.accepted;
        self.superseded += later.superseded;
        self.deleted += later.deleted;
        self.reassessed += later.reassessed;
        self.transferred += later.transferred;
    }
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Ignored unless `replaces` is the stored baseline, so that no movement counts twice.
    Advance {
        account: AccountName,
        replaces: Option<Baseline>,
        baseline: Baseline,
        teams: Vec<(String, Movement)>,
    },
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
