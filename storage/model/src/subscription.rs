//! Subscriptions to events about tags and repositories, which also define the registry watches.
//!
//! `repo_update` watches a repository for tags, and `tag_update` watches a tag for new images.
//! Unmodified default subscriptions have no row; see `kedge_state::subscription`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::image::Failure;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SubscriptionKind {
    RepoUpdate,
    TagUpdate,
    VulnUpdate,
    PolicyEval,
    AnalysisUpdate,
}

impl SubscriptionKind {
    pub const ALL: [Self; 5] = [
        Self::RepoUpdate,
        Self::TagUpdate,
        Self::VulnUpdate,
        Self::PolicyEval,
        Self::AnalysisUpdate,
    ];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::RepoUpdate => "repo_update",
            Self::TagUpdate => "tag_update",
            Self::VulnUpdate => "vuln_update",
            Self::PolicyEval => "policy_eval",
            Self::AnalysisUpdate => "analysis_update",
        }
    }

    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == name)
    }

    /// Returns the byte used in row keys. Values are never reused.
    #[must_use]
    pub const fn key_byte(self) -> u8 {
        match self {
            Self::RepoUpdate => 1,
            Self::TagUpdate => 2,
            Self::VulnUpdate => 3,
            Self::PolicyEval => 4,
            Self::AnalysisUpdate => 5,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SubscriptionState {
    Active,
    Inactive,
    /// The row is kept as a tombstone, because without a row the tag would have a default
    /// subscription again.
    Deleted,
}

/// A repository or one of its tags.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SubscriptionTarget {
    /// Registry host, with its port if any.
    pub registry: String,
    pub repository: String,
    /// Tag; empty for the repository.
    pub tag: String,
}

impl SubscriptionTarget {
    /// `registry/repository`.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}/{}", self.registry, self.repository)
    }

    /// `registry/repository[:tag]`: the key in the API.
    #[must_use]
    pub fn key(&self) -> String {
        if self.tag.is_empty() { self.name() } else { format!("{}:{}", self.name(), self.tag) }
    }

    #[must_use]
    pub fn without_tag(&self) -> Self {
        Self { tag: String::new(), ..self.clone() }
    }
}

/// A subscription that a user created or changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    pub account: AccountName,
    pub kind: SubscriptionKind,
    pub place: SubscriptionTarget,
    pub state: SubscriptionState,
    /// How a repository is watched; only for [`SubscriptionKind::RepoUpdate`].
    pub watch: Option<Watch>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

impl Subscription {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        self.watch.iter().filter_map(|watch| watch.existing).collect()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// Also watches the tags, and analyzes those that move.
    pub follows_tags: bool,
    pub choice: TagChoice,
    /// Platforms to analyze; empty for the node's default.
    pub platforms: Vec<Platform>,
    /// Blob of preexisting tag names to skip, one per line.
    pub existing: Option<Digest>,
}

/// Selects the tags to watch. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TagChoice {
    /// At least one pattern must match; empty matches all.
    pub include: Vec<String>,
    /// No pattern may match.
    pub exclude: Vec<String>,
    /// Version range that the tag must satisfy; empty for any tag.
    pub versions: String,
    /// Keeps only this many of the highest versions; 0 for all.
    pub newest: u32,
}

/// The last observed state of a watched tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchedTag {
    /// The index or manifest digest that the registry returned.
    pub digest: Digest,
    /// 0 if the tag never moved.
    pub moved_at: Timestamp,
    /// True if the tag was deleted from the registry. A deleted tag keeps its row only if it has
    /// its own subscription.
    pub is_gone: bool,
}

/// The result of the last check of a repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchedRepository {
    /// Accurate to a few minutes.
    pub checked_at: Timestamp,
    pub tag_count: u32,
    /// Number of selected tags.
    pub chosen_count: u32,
    pub failure: Option<Failure>,
    /// Blob of the tag names from the repository's first listing, one per line. These tags are
    /// never reported as new, even if it takes a long time to process them.
    pub first_tags: Option<Digest>,
}

impl WatchedRepository {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        self.first_tags.into_iter().collect()
    }
}

/// The secret with which registries send push notifications to an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryHook {
    /// SHA-256 of the secret.
    pub hash: [u8; 32],
    pub created_at: Timestamp,
}

/// The result of a tag check: a new image, or a failure to read it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    pub account: AccountName,
    pub place: SubscriptionTarget,
    /// The stored digest when the check began.
    pub before: Option<Digest>,
    /// The digest that the registry returned.
    pub digest: Digest,
    /// The platform images, with the tag's primary image last; at most `WATCH_PLATFORMS_MAX`.
    pub images: Vec<FoundImage>,
    pub failure: Option<Failure>,
    /// True if a push notification triggered the check.
    pub is_push: bool,
    /// True if the tag was in the repository's first listing, so it is not reported as new.
    pub is_first_look: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundImage {
    /// Digest of the platform's manifest.
    pub digest: Digest,
    /// Digest of the index, or of the manifest itself.
    pub parent_digest: Digest,
    /// Digest of the configuration.
    pub image_id: Digest,
    pub platform: Platform,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Put {
        account: AccountName,
        kind: SubscriptionKind,
        place: SubscriptionTarget,
        is_active: bool,
        /// For a repository; `None` keeps what is stored.
        watch: Option<Box<Watch>>,
        /// `Some(true)` requires that the row does not exist; `Some(false)` requires that it does.
        create: Option<bool>,
    },
    Delete {
        account: AccountName,
        kind: SubscriptionKind,
        place: SubscriptionTarget,
    },
    /// Analyzes the new image of a watched tag.
    Found(Box<Found>),
    /// Records tags that were deleted from the registry; at most `PAGE_ROWS_MAX`.
    Gone {
        account: AccountName,
        place: SubscriptionTarget,
        tags: Vec<String>,
    },
    /// Records repository checks; at most `WATCH_CHECKS_MAX`.
    Checked(Vec<(AccountName, SubscriptionTarget, WatchedRepository)>),
    PutHook {
        account: AccountName,
        hash: [u8; 32],
    },
    DeleteHook {
        account: AccountName,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Subscription(Box<Subscription>),
    Done,
    /// Nothing changed: the tag is no longer watched, or another node recorded it first.
    Ignored,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        use Permission as P;
        match self {
            Self::Put { account, kind, create, .. } => {
                let permission = match (create, kind) {
                    (Some(false), _) => P::UpdateSubscription,
                    (_, SubscriptionKind::RepoUpdate) => P::CreateRepository,
                    (
                        _,
                        SubscriptionKind::TagUpdate
                        | SubscriptionKind::VulnUpdate
                        | SubscriptionKind::PolicyEval
                        | SubscriptionKind::AnalysisUpdate,
                    ) => P::CreateSubscription,
                };
                Needs::Account(account, permission)
            }
            Self::Delete { account, .. } => Needs::Account(account, P::DeleteSubscription),
            Self::Found(_) | Self::Gone { .. } | Self::Checked(_) => Needs::Node,
            Self::PutHook { account, .. } | Self::DeleteHook { account } => {
                Needs::Account(account, P::CreateRepository)
            }
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        match self {
            Self::Delete { .. } | Self::DeleteHook { .. } => true,
            // Deactivating must always be possible.
            Self::Put { is_active, .. } => !is_active,
            Self::Found(_) | Self::Gone { .. } | Self::Checked(_) | Self::PutHook { .. } => false,
        }
    }
}
