//! The archive: analyzed images outside the working set (the images in active use), and the rules
//! that move images there.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::image::Image;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;

/// An archived image, with everything needed to restore it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedImage {
    pub image: Image,
    /// For each tag of `image`, when it last started pointing to the image.
    pub pointed_at: Vec<Timestamp>,
    pub archived_at: Timestamp,
    /// Size of the image's documents on disk.
    pub size_bytes: u64,
    /// ID of the rule that archived the image.
    pub rule: Option<String>,
}

impl ArchivedImage {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        self.image.blobs()
    }
}

/// When an image last ran, accurate to one day.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRun {
    pub at: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Transition {
    Archive,
    /// Deletes images from the archive.
    Delete,
}

/// Selects tags by patterns in which `*` matches any text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// Registry host, with its port if any.
    pub registry: String,
    pub repository: String,
    pub tag: String,
}

/// The images that a rule skips.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclude {
    pub selector: Option<Selector>,
    /// The exclusion ends when the analysis is this old; `None` means no expiry.
    pub expiration_days: Option<u32>,
    /// Excludes images that ran within this many days.
    pub last_seen_days: Option<u32>,
}

/// The conditions of a rule. An image moves only if each of its tags matches a rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    pub transition: Transition,
    pub selector: Selector,
    /// Matches analyses older than this.
    pub age_days: u32,
    /// Matches an image once this many newer images have had its tag.
    pub versions_newer: u32,
    /// Applies to all accounts. Only allowed in the admin account.
    pub is_global: bool,
    /// Maximum images per account. If an account has more, its oldest images match regardless of
    /// their tags.
    pub images_max: Option<u32>,
    pub exclude: Exclude,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub account: AccountName,
    /// A UUID.
    pub id: String,
    pub terms: Terms,
    pub created_at: Timestamp,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Archive images; at most `ARCHIVE_IMAGES_MAX`.
    Archive {
        account: AccountName,
        /// Digests, each with the size of the image's documents in bytes.
        images: Vec<(Digest, u64)>,
        /// ID of the rule that triggered this.
        rule: Option<String>,
    },
    Restore {
        account: AccountName,
        digest: Digest,
    },
    /// Delete archived images; at most `ARCHIVE_IMAGES_MAX`.
    Delete {
        account: AccountName,
        digests: Vec<Digest>,
        /// ID of the rule that triggered this.
        rule: Option<String>,
    },
    AddRule {
        account: AccountName,
        terms: Box<Terms>,
    },
    DeleteRule {
        account: AccountName,
        id: String,
    },
    /// Records that these images are running; at most `PAGE_ROWS_MAX`.
    Ran {
        account: AccountName,
        digests: Vec<Digest>,
    },
}

/// The result of moving one image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moved {
    Done,
    NotFound,
    NotAnalyzed,
    /// The image is being analyzed.
    Busy,
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// One result per image, in request order.
    Moved(Vec<Moved>),
    Image(Box<Image>),
    Rule(Box<Rule>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        use Permission as P;
        match self {
            Self::Archive { account, .. } => Needs::Account(account, P::CreateArchivedImage),
            Self::Restore { account, .. } => Needs::Account(account, P::CreateImage),
            Self::Delete { account, .. } => Needs::Account(account, P::DeleteArchivedImage),
            Self::AddRule { account, .. } => Needs::Account(account, P::CreateArchiveRule),
            Self::DeleteRule { account, .. } => Needs::Account(account, P::DeleteArchiveRule),
            Self::Ran { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        match self {
            Self::Delete { .. } | Self::AddRule { .. } | Self::DeleteRule { .. } => true,
            Self::Archive { .. } | Self::Restore { .. } | Self::Ran { .. } => false,
        }
    }
}
