//! Settings of the use cases.

use crate::error::AppError;
use crate::runtime::harbor::Severities;
use crate::system::warnings::ServedCertificate;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use serde::{Deserialize, Serialize};

/// How the use cases behave. Field names are the keys of the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Platform that is taken from a multi-platform image: `os/architecture[/variant]`.
    pub platform: String,
    /// Largest image that is taken in, in MB of compressed layers; 0 for any.
    pub image_compressed_mb_max: u64,
    /// How long a request for a feed sync waits for its end, in seconds.
    pub feed_sync_wait_s: u32,
    /// URL under which clients reach this node; shown in the list of services and in events.
    pub base_url: String,
    /// Scans that Harbor asks for.
    pub harbor: HarborOptions,
    /// What people should know of how this node is set up; told in its status.
    #[serde(skip)]
    pub notice: String,
    /// All settings of the node as text, for support bundles.
    #[serde(skip)]
    pub settings: String,
    /// When the certificate that the REST API serves expires; the listener keeps it current.
    #[serde(skip)]
    pub api_certificate: ServedCertificate,
}

/// How scans of Harbor are dealt with.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HarborOptions {
    /// The user that stands for a Harbor without credentials; empty: it must log in.
    pub guest: String,
    /// What decides the severities that Harbor is told: `advisories`, or `policy`.
    pub severities: Severities,
    /// Leaves out what its vendor will not fix, unless the policy stops the image for it.
    pub hide_wont_fix: bool,
    /// Takes certificates of Harbor's registries that cannot be checked, and registries without TLS.
    pub insecure: bool,
    /// A secret that stands for the guest, by its hash. With it, nobody gets in without credentials.
    #[serde(skip)]
    pub(crate) guest_key: Option<Digest>,
    /// Registries that Harbor calls otherwise than people do, or that nodes reach elsewhere.
    pub registries: Vec<HarborRegistry>,
}

impl HarborOptions {
    /// Lets the guest in by a secret only.
    pub fn set_guest_key(&mut self, key: &str) {
        self.guest_key = Some(Digest::of(key.as_bytes()));
    }

    /// Whether the guest is let in by this secret.
    #[must_use]
    pub fn is_guest_key(&self, key: &str) -> bool {
        // Hashes are compared: how long that takes says nothing about the secret.
        self.guest_key.is_some_and(|known| known == Digest::of(key.as_bytes()))
    }
}

/// A registry of Harbor by all its addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HarborRegistry {
    /// Host under which people and policies know it.
    pub name: String,
    /// Other hosts that Harbor sends for it, such as its internal address.
    pub sent_as: Vec<String>,
    /// Address that nodes pull from, with `http://` where it has no TLS; that of its name when empty.
    pub pull_from: String,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            platform: "linux/amd64".to_owned(),
            image_compressed_mb_max: 0,
            feed_sync_wait_s: 900,
            base_url: "http://127.0.0.1:8228".to_owned(),
            harbor: HarborOptions::default(),
            notice: String::new(),
            settings: String::new(),
            api_certificate: ServedCertificate::default(),
        }
    }
}

impl Options {
    /// The platform, parsed.
    ///
    /// # Errors
    /// When it is not of the form `os/architecture[/variant]`.
    pub fn platform(&self) -> Result<Platform, AppError> {
        self.platform.parse().map_err(|error| AppError::invalid(format!("platform: {error}")))
    }
}
