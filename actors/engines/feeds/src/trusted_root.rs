//! Sigstore's public trusted root. It is stored as the text of one record without rows, so that
//! every release can read, copy and export a generation that contains it.

use crate::dataset::Dataset;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{json, limits, record};
use kedge_artifact::advisory::{Advisory, Scope};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const FEED: &str = "sigstore";

const RECORD: &str = "sigstore:trusted-root";

/// The feed's document, which the fetcher writes after it has verified the TUF repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedRoot {
    /// The text of `trusted_root.json`.
    pub trusted_root: String,
    /// The TUF metadata by name. Any node that runs the next sync needs it to detect a rollback.
    pub metadata: BTreeMap<String, String>,
}

/// Returns the scope with which a scan requests the feed. It has no rows.
#[must_use]
pub fn scope() -> Scope {
    Scope::Ecosystem { name: FEED.to_owned() }
}

impl Dataset {
    /// Returns the JSON text of the root. Without one, use the root that is built into the binary.
    #[must_use]
    pub fn trusted_root(&self) -> Option<&str> {
        Some(&self.verified_root()?.trusted_root)
    }

    /// Reads the feed's record once. A damaged record is treated as absent until a sync replaces it.
    #[must_use]
    pub fn verified_root(&self) -> Option<&VerifiedRoot> {
        if let Some(known) = self.root.get() {
            return Some(known);
        }
        self.manifest().drivers.iter().find(|driver| driver.name == FEED)?;
        // Another feed could have a record with the same ID.
        let mut records = self.search(RECORD).ok()?.into_iter();
        let record = records.find(|record| record.vulnerability.driver == FEED)?;
        let root = serde_json::from_str(&record.vulnerability.details).ok()?;
        Some(self.root.get_or_init(|| root))
    }
}

pub(crate) fn parse(input: &mut dyn ReadSeek, out: &mut Output<'_>) -> Result<(), ParseError> {
    let bytes = json::read_all(input, limits::RECORD_BYTES, "trusted root size in bytes")?;
    let root: VerifiedRoot = serde_json::from_slice(&bytes)?;
    let mut vulnerability = record::vulnerability(FEED, RECORD);
    vulnerability.details = serde_json::to_string(&root)?;
    out.advisory(Advisory { vulnerability, affected: Vec::new() });
    Ok(())
}
