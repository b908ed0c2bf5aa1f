//! Details about the assets of a message. They are not stored with the message, but looked up when
//! it is sent.

use kedge_artifact::digest::Digest;
use kedge_model::tokens::AccountName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Resource type of an image that is identified by a tag.
pub const IMAGE_TAG: &str = "image_tag";
/// Resource type of an image that is identified by its digest.
pub const IMAGE_DIGEST: &str = "image_digest";
/// Resource type of the topics that come from the findings query.
pub const ASSET: &str = "asset";

/// Key of the stored detail that has a ticket's [`Fix`] list, as JSON.
pub const FIXES_DETAIL: &str = "fixes";
/// Key of the detail that describes what this list omits.
pub const FIXES_NOTE_DETAIL: &str = "fixes_note";

/// The details that were found, by event type, account and resource ID.
pub type AssetLookup = BTreeMap<(String, AccountName, String), AssetDetails>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AssetDetails {
    pub digest: Option<Digest>,
    /// The newest tag of an image that the event identifies by digest.
    pub name: Option<String>,
    /// `None` if unknown.
    pub is_running: Option<bool>,
    /// The findings that the event is about, most urgent first.
    pub findings: Vec<AssetFinding>,
    /// `gate/trigger` of the policy rules that stop the image.
    pub failed_rules: Vec<String>,
    /// The first required steps of a blocked image's fix plan.
    pub fixes: Vec<Fix>,
}

/// A step of a fix plan. Tickets store this type, so new fields need a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fix {
    /// Such as `Upgrade log4j-core 2.14.1 → 2.17.1`.
    pub change: String,
    pub description: String,
    pub commands: Vec<FixCommand>,
    /// In a ticket, the names of the assets that need the step.
    pub assets: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FixCommand {
    /// The tool or file, and any condition.
    pub label: String,
    pub text: String,
}

/// A vulnerability in a package of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssetFinding {
    pub id: String,
    /// `critical` to `unknown`.
    pub severity: String,
    pub known_exploited: bool,
    pub package: String,
    pub version: String,
    /// The versions with a fix, separated by commas; empty if there are none.
    pub fixed_in: String,
}
