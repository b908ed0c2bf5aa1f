//! Kubernetes admission: webhooks, and the rules that decide which images may run.

use crate::command::entities::Rules;
use crate::command::{AddImage, Needs};
use crate::evaluation::Evaluation;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;
/// The first cluster version that stores registrations and old keys.
pub const REGISTRATION_LEVEL: u32 = 20;

/// An admission webhook that a Kubernetes API server calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    pub account: AccountName,
    /// Unique in the account.
    pub name: String,
    /// SHA-256 of the key in the webhook's URL. The key is 256 random bits.
    pub key_hash: [u8; 32],
    /// The first rule that matches an image applies.
    pub rules: Vec<Rule>,
    /// The outcome for images that match no rule.
    pub unmatched: Outcome,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// The options of the Kubernetes configuration that was last generated for a webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    pub url: String,
    pub is_agent: bool,
    /// Empty for public CAs.
    pub ca_base64: String,
    pub timeout_s: u32,
    pub fail_open: bool,
    pub exempt: Vec<String>,
    pub is_image_policy: bool,
    /// Whether the cluster may have a mutating webhook.
    pub has_mutating: bool,
}

/// Replaced keys, which stay valid while the new configuration is applied.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldKeys(pub Vec<OldKey>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldKey {
    pub hash: [u8; 32],
    pub expires_at: Timestamp,
}

/// An admission rule. Selectors are patterns with `*`; an empty list matches everything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Unique in the webhook.
    pub name: String,
    pub namespaces: Vec<String>,
    /// Labels or annotations of the workload or its pods, as `key=value`. At least one must match.
    pub labels: Vec<String>,
    pub service_accounts: Vec<String>,
    /// Images as `registry/repository:tag`.
    pub images: Vec<String>,
    pub mode: Mode,
    /// ID of the policy to evaluate; empty for the active policy.
    pub policy: String,
    /// The outcome for an image that fails the check.
    pub failed: Outcome,
    /// The outcome if the check does not complete in time.
    pub unknown: Outcome,
    pub pin: Pin,
}

/// Whether an admitted tag is pinned to its digest. An unpinned tag can move before the image is
/// pulled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pin {
    Off,
    /// The tag is unchanged, but the decision reports the pinned reference.
    DryRun,
    /// The evaluated digest is appended to the tag.
    On,
}

impl Pin {
    pub const ALL: [Self; 3] = [Self::Off, Self::DryRun, Self::On];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::DryRun => "dry-run",
            Self::On => "on",
        }
    }
}

/// The check that an image must pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// The image must be analyzed and pass the policy.
    Policy,
    /// The image must be analyzed.
    Analysis,
    /// Every image is admitted and recorded.
    Breakglass,
    /// Evaluates like `Policy` and records the result, but admits the image.
    Audit,
}

impl Mode {
    pub const ALL: [Self; 4] = [Self::Policy, Self::Analysis, Self::Breakglass, Self::Audit];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Policy => "policy",
            Self::Analysis => "analysis",
            Self::Breakglass => "breakglass",
            Self::Audit => "audit",
        }
    }
}

/// The response to Kubernetes, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Outcome {
    Allow,
    /// Admitted with a warning to the client.
    Warn,
    Block,
}

impl Outcome {
    pub const ALL: [Self; 3] = [Self::Allow, Self::Warn, Self::Block];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Warn => "warn",
            Self::Block => "block",
        }
    }
}

/// An admission decision, recorded as an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    pub account: AccountName,
    pub webhook: String,
    pub answer: Outcome,
    /// `namespace/Kind/name`.
    pub subject: String,
    pub reason: String,
    /// Additional details, sorted by key.
    pub details: Vec<(String, String)>,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Creates a webhook or replaces its rules. An existing key is kept if `key_hash` is `None`,
    /// and otherwise all earlier keys are revoked. Timestamps come from the entry.
    Put {
        account: AccountName,
        name: String,
        /// SHA-256 of the key in the webhook's URL.
        key_hash: Option<[u8; 32]>,
        rules: Vec<Rule>,
        /// See [`Webhook::unmatched`].
        unmatched: Outcome,
    },
    Delete {
        account: AccountName,
        name: String,
    },
    /// Records decisions as events; at most `DECISIONS_MAX`.
    Record(Vec<Decision>),
    /// Analyzes an image with top priority, because a container is waiting to start.
    Analyze(Box<AddImage>),
    /// Marks the stored verdicts with these outcomes, so that their history keeps them. At most
    /// `IMAGE_TAGS_MAX`.
    MarkAdmitted(Vec<Evaluation>),
    PutRegistration {
        account: AccountName,
        name: String,
        registration: Registration,
    },
    /// Replaces the key, and accepts the current key for `old_key_s` more seconds.
    RotateKey {
        account: AccountName,
        name: String,
        key_hash: [u8; 32],
        old_key_s: u32,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Webhook(Webhook),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            // Users who can change policies can also choose where they are enforced.
            Self::Put { account, .. }
            | Self::Delete { account, .. }
            | Self::PutRegistration { account, .. }
            | Self::RotateKey { account, .. } => Needs::Account(account, Permission::UpdatePolicy),
            Self::Record(_) | Self::Analyze(_) | Self::MarkAdmitted(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        match self {
            Self::Put { .. } | Self::Delete { .. } | Self::Record(_) | Self::Analyze(_) => LEVEL,
            Self::MarkAdmitted(_) => crate::refresh::LEVEL,
            Self::PutRegistration { .. } | Self::RotateKey { .. } => REGISTRATION_LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        // Replacing a key revokes access, and a rule change can unblock a cluster.
        matches!(
            self,
            Self::Delete { .. }
                | Self::Put { .. }
                | Self::PutRegistration { .. }
                | Self::RotateKey { .. }
        )
    }
}
