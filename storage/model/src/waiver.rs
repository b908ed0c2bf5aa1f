//! Waivers: everything that hides a finding. This module identifies them, and records which accepted
//! risks need a review. Each kind of waiver has its own rows.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 19;
/// The first cluster version that supports [`Cause::Renamed`].
pub const RENAME_LEVEL: u32 = 24;

pub const REVIEW_EVENT: &str = "user.waiver.review";
/// Key of the detail that sends an email to this address instead of the endpoint's recipients.
pub const RECIPIENT_DETAIL: &str = "recipient";

/// The text form, such as `decision:7`, is part of stored keys and must never change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum WaiverId {
    Decision(u64),
    Exception(String),
    /// The image, and the annotation's ID.
    Annotation(Digest, String),
    /// An uploaded document, by name.
    Vex(String),
    /// An item in an allowlist of the active policy, by a hash of the list's and the item's ID.
    Allowlist(String),
    Correction(String),
    /// A signer that is trusted for attached VEX documents, by name.
    Signer(String),
    /// An imported SBOM that replaces the analysis of this image.
    Sbom(Digest),
}

impl fmt::Display for WaiverId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decision(id) => write!(f, "decision:{id}"),
            Self::Exception(id) => write!(f, "exception:{id}"),
            Self::Annotation(image, id) => write!(f, "annotation:{id}@{image}"),
            Self::Vex(name) => write!(f, "vex:{name}"),
            Self::Allowlist(id) => write!(f, "allowlist:{id}"),
            Self::Correction(id) => write!(f, "correction:{id}"),
            Self::Signer(name) => write!(f, "signer:{name}"),
            Self::Sbom(image) => write!(f, "sbom:{image}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid waiver ID: expected KIND:ID, such as decision:7; run 'kedgectl waiver list'")]
pub struct InvalidWaiverId;

impl FromStr for WaiverId {
    type Err = InvalidWaiverId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (kind, id) = text.split_once(':').ok_or(InvalidWaiverId)?;
        let parsed = match kind {
            "decision" => id.parse().ok().map(Self::Decision),
            "exception" => Some(Self::Exception(id.to_owned())),
            "annotation" => id
                .split_once('@')
                .and_then(|(id, image)| Some(Self::Annotation(image.parse().ok()?, id.to_owned()))),
            "vex" => Some(Self::Vex(id.to_owned())),
            "allowlist" => Some(Self::Allowlist(id.to_owned())),
            "correction" => Some(Self::Correction(id.to_owned())),
            "signer" => Some(Self::Signer(id.to_owned())),
            "sbom" => id.parse().ok().map(Self::Sbom),
            _ => None,
        };
        parsed.ok_or(InvalidWaiverId)
    }
}

/// The facts that changed since a risk was accepted or last renewed. After the waiver ends, the row
/// stays until the reopened findings are announced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Review {
    pub waiver: WaiverId,
    pub since: Timestamp,
    /// Most urgent first; at most `REVIEW_ITEMS_MAX`.
    pub changes: Vec<FactChange>,
    /// The teams of the affected assets, sorted; at most `REVIEW_ITEMS_MAX`.
    pub teams: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FactChange {
    pub cause: Cause,
    pub vulnerability: String,
}

impl FactChange {
    #[must_use]
    pub const fn is_rename(&self) -> bool {
        matches!(self.cause, Cause::Renamed { .. })
    }
}

/// Most urgent first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cause {
    Malicious,
    Exploited,
    HigherSeverity,
    FirstFix,
    /// The OS package `to` has replaced `from`. The waiver does not cover it, so its finding is open.
    Renamed {
        from: String,
        to: String,
    },
    /// The internet can now reach an asset with the finding.
    Exposed,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds to the review of a waiver.
    RequestReview {
        account: AccountName,
        waiver: WaiverId,
        changes: Vec<FactChange>,
        teams: Vec<String>,
    },
    /// Deletes the review of a waiver that has ended.
    DropReview { account: AccountName, waiver: WaiverId },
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
        match self {
            Self::RequestReview { changes, .. }
                if changes.iter().any(|change| change.cause == Cause::Exposed) =>
            {
                crate::exposure::LEVEL
            }
            Self::RequestReview { changes, .. } if changes.iter().any(FactChange::is_rename) => {
                RENAME_LEVEL
            }
            Self::RequestReview { .. } | Self::DropReview { .. } => LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::DropReview { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_parsed_from_their_text() {
        let image = Digest::of(b"image");
        for id in [
            WaiverId::Decision(7),
            WaiverId::Annotation(image, "0a-1b".into()),
            WaiverId::Vex("registry:5000/app:1@x".into()),
            WaiverId::Sbom(image),
        ] {
            assert_eq!(id.to_string().parse(), Ok(id));
        }

        for text in ["7", "decision:x", "sbom:1", "annotation:1", "other:1"] {
            assert_eq!(text.parse::<WaiverId>(), Err(InvalidWaiverId), "{text}");
        }
    }
}
