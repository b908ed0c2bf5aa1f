//! The signed manifest of a bundle. It is JSON, so that people and other programs can read it.

use kedge_artifact::time::Timestamp;
use kedge_feeds::Source;
use kedge_feeds::dataset::{self, DriverManifest, Plan};
use kedge_sha256::Sha256;
use serde::{Deserialize, Serialize};

/// Age at which users are warned that the data is outdated: one week. Policies decide whether
/// outdated data fails an evaluation.
const EXPIRES_MS: i64 = 7 * 86_400_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// ID of the generation that the bundle produces.
    pub generation: String,
    /// When the generation was built.
    pub built: Timestamp,
    /// For a patch, the generation that must be active.
    pub base: Option<String>,
    /// When the data becomes outdated.
    pub expires: Timestamp,
    pub drivers: Vec<Driver>,
    /// Feeds that were excluded because their data may not be redistributed.
    pub left_out: Vec<ExcludedFeed>,
    pub(super) payload_bytes: u64,
    /// Hex-encoded SHA-256 of the payload.
    pub(super) payload_digest: String,
    /// How to combine the payload with the base generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) plan: Option<Plan>,
}

/// One feed in a bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Driver {
    pub name: String,
    /// The start of a digest that is computed over the digests of all documents. It changes
    /// whenever the data changes.
    pub version: String,
    /// When the feed's oldest document was last confirmed to be current.
    pub fetched: Option<Timestamp>,
    pub records: u64,
    /// SPDX ID of the data's license.
    pub licence: String,
    pub attribution: String,
}

/// A feed that is in the generation but was excluded from the bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExcludedFeed {
    pub name: String,
    /// Human-readable reason.
    pub reason: String,
}

impl Manifest {
    /// Creates a manifest with empty payload fields.
    pub(super) fn new(
        data: &dataset::Manifest,
        base: Option<String>,
        left_out: Vec<ExcludedFeed>,
    ) -> Self {
        Self {
            generation: data.generation.clone(),
            built: data.built,
            base,
            expires: data.built.plus_ms(EXPIRES_MS),
            drivers: data.drivers.iter().map(driver).collect(),
            left_out,
            payload_bytes: 0,
            payload_digest: String::new(),
            plan: None,
        }
    }

    /// Returns a warning if the data is outdated at `now`.
    #[must_use]
    pub fn warning(&self, now: Timestamp) -> Option<String> {
        (now > self.expires).then(|| {
            format!("the data is {} days old; import a newer bundle", now.days_since(self.built))
        })
    }
}

/// Returns why a feed may not be redistributed, or `None` if it may.
pub(crate) fn left_out(driver: &DriverManifest) -> Option<ExcludedFeed> {
    let may_ship = Source::named(&driver.name).is_none_or(|source| source.is_redistributable);
    (!may_ship).then(|| ExcludedFeed {
        name: driver.name.clone(),
        reason: format!("its license ({}) prohibits redistribution", driver.licence),
    })
}

fn driver(data: &DriverManifest) -> Driver {
    let mut digest = Sha256::new();
    for input in &data.inputs {
        digest.update(format!("{}\0{}\0", input.document, input.digest));
    }
    Driver {
        name: data.name.clone(),
        version: hex::encode(&digest.finalize()[..6]),
        fetched: data.inputs.iter().map(|input| input.fetched).min(),
        records: data.records,
        licence: data.licence.clone(),
        attribution: data.attribution.clone(),
    }
}
