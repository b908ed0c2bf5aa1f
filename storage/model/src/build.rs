//! Retired builds: tagged images that are no longer current, because they are superseded or inactive.
//! See `docs/decisions/044-superseded-builds.md`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 19;
/// The first cluster version with inactive builds.
pub const INACTIVE_LEVEL: u32 = 23;
/// The first cluster version in which a role in a team can pin images.
pub const TEAM_PIN_LEVEL: u32 = 24;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Whether newer builds supersede older ones.
    pub is_enabled: bool,
    /// Patterns of the repositories in which the newest build of a minor version never becomes inactive.
    pub minor_lines: Vec<String>,
    pub retires_inactive: bool,
}

impl Settings {
    #[must_use]
    pub const fn retires_builds(&self) -> bool {
        self.is_enabled || self.retires_inactive
    }
}

/// [`Settings`] before [`INACTIVE_LEVEL`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsV1 {
    pub is_enabled: bool,
    pub minor_lines: Vec<String>,
}

impl From<SettingsV1> for Settings {
    fn from(SettingsV1 { is_enabled, minor_lines }: SettingsV1) -> Self {
        Self { is_enabled, minor_lines, retires_inactive: false }
    }
}

impl From<&Settings> for SettingsV1 {
    fn from(settings: &Settings) -> Self {
        Self { is_enabled: settings.is_enabled, minor_lines: settings.minor_lines.clone() }
    }
}

/// Marks an image as inactive. An image never has both this mark and a [`Supersession`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inactivity {
    pub image: Digest,
    pub at: Timestamp,
}

/// The evidence for whether an image is inactive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// The last push, check or use.
    pub at: Timestamp,
    /// The full names of the tags that a watch found deleted; at most `IMAGE_TAGS_MAX`.
    pub deleted_tags: Vec<String>,
}

/// Marks an image as superseded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Supersession {
    pub image: Digest,
    /// The first build that superseded the image. It may since have been superseded or deleted.
    pub by: Digest,
    pub at: Timestamp,
}

/// Keeps an image current.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pin {
    pub image: Digest,
    pub reason: String,
    pub by: String,
    pub at: Timestamp,
}

/// Records that a user has confirmed or ended the support of an application version. A version without
/// this row is supported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Support {
    pub at: Timestamp,
    pub is_supported: bool,
}

/// [`Support`] before [`crate::retention::SUPPORT_LEVEL`], which recorded only its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndOfSupport {
    pub at: Timestamp,
}

impl From<EndOfSupport> for Support {
    fn from(EndOfSupport { at }: EndOfSupport) -> Self {
        Self { at, is_supported: false }
    }
}

impl From<&Support> for EndOfSupport {
    fn from(support: &Support) -> Self {
        Self { at: support.at }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub image: Digest,
    pub by: Digest,
    /// The image's `last_updated`. An image that has changed since may have a new tag, and is skipped.
    pub updated_at: Timestamp,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Keeps the settings that were added later.
    SetSettings {
        account: AccountName,
        settings: SettingsV1,
    },
    Pin {
        account: AccountName,
        image: Digest,
        reason: String,
    },
    Unpin {
        account: AccountName,
        image: Digest,
    },
    SetSupport {
        account: AccountName,
        application: String,
        version: String,
        is_supported: bool,
    },
    /// At most `BUILDS_MARKED_MAX` images in each list.
    Mark {
        account: AccountName,
        superseded: Vec<Replacement>,
        current: Vec<Digest>,
    },
    SetSettingsV2 {
        account: AccountName,
        settings: Settings,
    },
    /// At most `BUILDS_MARKED_MAX` images, each with the [`Activity::at`] that the leader saw.
    MarkInactive {
        account: AccountName,
        images: Vec<(Digest, Timestamp)>,
    },
    RecordCheck {
        account: AccountName,
        image: Digest,
    },
    /// Pins an image for a caller whose role is limited to teams. The proposer checks the image's team.
    PinInTeam {
        account: AccountName,
        image: Digest,
        reason: String,
    },
    /// The reverse of [`Self::PinInTeam`].
    UnpinInTeam {
        account: AccountName,
        image: Digest,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::SetSettings { account, .. } | Self::SetSettingsV2 { account, .. } => {
                Needs::Account(account, Permission::UpdatePolicy)
            }
            Self::Pin { account, .. } | Self::Unpin { account, .. } => {
                Needs::Account(account, Permission::CreateVulnAnnotation)
            }
            Self::SetSupport { account, .. } => {
                Needs::Account(account, Permission::UpdateApplication)
            }
            Self::Mark { .. } | Self::MarkInactive { .. } | Self::RecordCheck { .. } => Needs::Node,
            Self::PinInTeam { .. } | Self::UnpinInTeam { .. } => Needs::Row,
        }
    }

    fn level(&self) -> u32 {
        match self {
            Self::SetSettings { .. }
            | Self::Pin { .. }
            | Self::Unpin { .. }
            | Self::SetSupport { .. }
            | Self::Mark { .. } => LEVEL,
            Self::SetSettingsV2 { .. } | Self::MarkInactive { .. } | Self::RecordCheck { .. } => {
                INACTIVE_LEVEL
            }
            Self::PinInTeam { .. } | Self::UnpinInTeam { .. } => TEAM_PIN_LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Unpin { .. } | Self::UnpinInTeam { .. })
    }
}
