//! The manifest, which lists a generation's inputs and their timestamps. It is JSON, so that people
//! and other programs can read it.

use super::{DatasetError, NORMALIZER_VERSION, RETIRED, damaged};
use crate::limits;
use crate::skips::StatementCounts;
use crate::source::{CONTENT_SETS, SOURCES, Source, nvd_document, nvd_year, single_release};
use kedge_artifact::advisory::Scope;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_sha256::Sha256;
use serde::{Deserialize, Serialize};

/// Format version of a standalone manifest that lists segments.
pub const SEGMENTS_FORMAT_VERSION: u32 = 4;

/// Feeds that change at least weekly. Those of which a scan may fetch only one quiet release or
/// ecosystem are not listed.
const BUSY_FEEDS: [&str; 10] = [
    "bitnami",
    "chainguard",
    "debian",
    "epss",
    "govulndb",
    "kev",
    "minimos",
    "nvd-overrides",
    "rhel",
    "wolfi",
];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// [`SEGMENTS_FORMAT_VERSION`], or [`super::FORMAT_VERSION`] inside a single file.
    pub format: u32,
    /// Generation ID: the hex-encoded SHA-256 of the content.
    pub generation: String,
    /// Build time, supplied by the caller.
    pub built: Timestamp,
    /// [`super::NORMALIZER_VERSION`] of the builder.
    pub normalizer: u32,
    /// The feeds, in the order of the feed table.
    pub drivers: Vec<DriverManifest>,
    /// Documents that belong in the generation and have not been downloaded yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<MissingInput>,
    /// In a published copy, the file with its [`super::Summary`]. It is stored like a segment, and
    /// always read whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<SegmentFile>,
}

/// A document whose first download is still running, has failed or was deferred, or that a mirror omits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MissingInput {
    /// Name of the feed.
    pub driver: String,
    /// Path relative to the feed's base URL; empty for all of the feed's documents.
    pub document: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentFile {
    /// Digest of the whole file.
    pub digest: Digest,
    pub bytes: u64,
    /// The ID inside the file, which covers its indexes and the digest of each block.
    pub id: Digest,
    /// Offset of the indexes. The bytes from here to the end are enough to locate and verify
    /// individual blocks.
    pub index_offset: u64,
}

/// One feed in a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverManifest {
    pub name: String,
    /// SPDX ID of the data's license.
    pub licence: String,
    /// The attribution for the data.
    pub attribution: String,
    /// Total number of records in all inputs.
    pub records: u64,
    pub inputs: Vec<InputManifest>,
}

impl DriverManifest {
    /// Returns the sum of the documents' statements.
    #[must_use]
    pub fn statements(&self) -> StatementCounts {
        let mut sum = StatementCounts::default();
        self.inputs.iter().for_each(|input| sum.add(&input.statements));
        sum
    }

    /// Returns a warning if the share of skipped statements in a document has recently jumped, or if
    /// a busy feed has stopped changing.
    #[must_use]
    pub fn format_warning(&self, now: Timestamp) -> Option<String> {
        let mut inputs = self.inputs.iter();
        let jump = inputs.find_map(|it| it.statements.jump.as_ref()?.warning(&it.document, now));
        jump.or_else(|| self.frozen_warning(now))
    }

    /// A file that its publisher has retired can still be downloaded, so its syncs succeed.
    fn frozen_warning(&self, now: Timestamp) -> Option<String> {
        let advisories = self.inputs.iter().filter(|input| input.document != CONTENT_SETS);
        let modified = advisories.filter_map(|input| input.modified).max()?;
        let fetched = self.inputs.iter().map(|input| input.fetched).max()?;

        // A frozen document that has a successor is dated by its last change, not by its last sync.
        let has_successor = Source::named(&self.name).is_some_and(|it| it.successor().is_some());
        let checked = if has_successor && fetched == modified { now } else { fetched };
        if !BUSY_FEEDS.contains(&self.name.as_str())
            || checked <= modified.plus_ms(limits::FROZEN_MS)
        {
            return None;
        }

        let time = modified.to_string();
        let day = time.split('T').next().unwrap_or_default();
        Some(format!(
            "the data has not changed since {day}, so its source may be retired or outdated"
        ))
    }
}

/// One document in a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputManifest {
    /// Path relative to the feed's base URL, with the suffix `#retired` for rows that upstream has
    /// dropped.
    pub document: String,
    /// The URL (without credentials) or path that the document was read from.
    pub location: String,
    /// When this content was last confirmed to be current.
    pub fetched: Timestamp,
    pub bytes: u64,
    /// Hex-encoded SHA-256 of the document.
    pub digest: String,
    /// The normalizer version that parsed the document.
    pub normalizer: u32,
    pub records: u64,
    pub rows: u64,
    /// Number of unusable records.
    pub skipped: u64,
    #[serde(default, skip_serializing_if = "StatementCounts::is_empty")]
    pub statements: StatementCounts,
    /// For a document that is updated from a list of recent changes: the time of the newest change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_until: Option<Timestamp>,
    /// When the content last changed, according to the publisher or else as a sync observed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<Timestamp>,
    /// The segment with its records; `None` inside a single file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub segment: Option<SegmentFile>,
}

/// Returns the sort key of a document: its position in the feed table, then in the feed's document
/// list.
pub(super) fn order(driver: &str, input: &InputManifest) -> (usize, usize, String) {
    let feed = SOURCES.iter().position(|source| source.name == driver);
    let names = feed.and_then(|index| SOURCES[index].document_names()).unwrap_or_default();
    let document = names.iter().position(|name| *name == input.document);
    (feed.unwrap_or(usize::MAX), document.unwrap_or(usize::MAX), input.document.clone())
}

/// Groups documents by feed. They must already be sorted by feed.
pub(super) fn drivers(
    inputs: impl Iterator<Item = (String, InputManifest)>,
) -> Vec<DriverManifest> {
    let mut drivers: Vec<DriverManifest> = Vec::new();
    for (name, input) in inputs {
        if drivers.last().is_none_or(|driver| driver.name != name) {
            let source = Source::named(&name);
            drivers.push(DriverManifest {
                name,
                licence: source.map(|it| it.license).unwrap_or_default().into(),
                attribution: source.map(|it| it.attribution).unwrap_or_default().into(),
                records: 0,
                inputs: Vec::new(),
            });
        }
        if let Some(driver) = drivers.last_mut() {
            driver.records += input.records;
            driver.inputs.push(input);
        }
    }
    drivers
}

impl Manifest {
    pub(super) fn of_segments(
        inputs: impl Iterator<Item = (String, InputManifest)>,
        mut missing: Vec<MissingInput>,
        built: Timestamp,
    ) -> Self {
        missing.retain(|it| !Source::has_fallback(&it.driver));
        missing.sort();
        missing.dedup();
        let mut manifest = Self {
            format: SEGMENTS_FORMAT_VERSION,
            generation: String::new(),
            built,
            normalizer: NORMALIZER_VERSION,
            drivers: drivers(inputs),
            missing,
            summary: None,
        };
        manifest.generation = manifest.content_id();
        manifest
    }

    /// Missing documents are part of the ID, because they change results.
    fn content_id(&self) -> String {
        let mut digest = Sha256::new();
        self.segments().for_each(|file| digest.update(file.digest.as_bytes()));
        for MissingInput { driver, document } in &self.missing {
            digest.update(format!("\0{driver}\0{document}"));
        }
        hex::encode(digest.finalize())
    }

    /// Parses a standalone manifest. Fails if it is too large, damaged or of another format
    /// version.
    pub fn parse(bytes: &[u8]) -> Result<Self, DatasetError> {
        if bytes.len() as u64 > limits::MANIFEST_BYTES {
            return Err(damaged(&format!(
                "the manifest exceeds the limit of {} bytes",
                limits::MANIFEST_BYTES
            )));
        }
        let manifest: Self = serde_json::from_slice(bytes)
            .map_err(|error| damaged(&format!("invalid manifest: {error}")))?;
        if !manifest.has_segments() {
            return Err(DatasetError::Version { found: manifest.format });
        }
        if manifest.generation != manifest.content_id() {
            return Err(damaged("the manifest's segments do not match its generation ID"));
        }
        Ok(manifest)
    }

    /// Serializes the manifest.
    ///
    /// # Panics
    /// Never: a manifest has only strings as keys.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a manifest has only strings as keys")
    }

    /// Returns true unless the generation is a single file.
    #[must_use]
    pub const fn has_segments(&self) -> bool {
        self.format == SEGMENTS_FORMAT_VERSION
    }

    /// Returns every document with the name of its feed.
    pub fn inputs(&self) -> impl Iterator<Item = (&str, &InputManifest)> {
        let drivers = self.drivers.iter();
        drivers.flat_map(|driver| driver.inputs.iter().map(|input| (driver.name.as_str(), input)))
    }

    /// Returns the segment files.
    pub fn segments(&self) -> impl Iterator<Item = SegmentFile> {
        self.inputs().filter_map(|(_, input)| input.segment)
    }

    /// Returns the name of a feed that lacks a document that `scope` requires.
    #[must_use]
    pub fn pending_feed(&self, scope: &Scope) -> Option<&'static str> {
        self.missing.iter().find_map(|missing| {
            let source = Source::named(&missing.driver)?;
            source.is_required_for(&missing.document, scope).then_some(source.name)
        })
    }

    /// Returns true if the feed is enabled, and lacks any of its documents.
    #[must_use]
    pub fn is_incomplete(&self, feed: &str) -> bool {
        self.missing.iter().any(|missing| missing.driver == feed)
    }

    /// Returns the name of a feed that lacks a document with further findings for `scope`.
    #[must_use]
    pub fn pending_supplement(&self, scope: &Scope) -> Option<&'static str> {
        // Only Ubuntu's archives list FIPS builds.
        if matches!(scope, Scope::Distro { channel, .. } if channel.starts_with("fips")) {
            return self.has_only_ubuntu_summary(scope).then_some("ubuntu");
        }

        // The overrides are of no use if NVD is disabled.
        let has_nvd = self.drivers.iter().any(|driver| driver.name == "nvd");
        if *scope == Scope::Cpe && !has_nvd {
            return None;
        }

        let lacking = self.missing.iter().find_map(|missing| {
            let source = Source::named(&missing.driver)?;
            source.supplements(&missing.document, scope).then_some(source.name)
        });
        lacking.or_else(|| self.feed_without_unfixed(scope))
    }

    /// Returns the feed whose mirror had only the fixed vulnerabilities of `scope`.
    fn feed_without_unfixed(&self, scope: &Scope) -> Option<&'static str> {
        self.drivers.iter().find_map(|driver| {
            let source = Source::named(&driver.name)?;
            let is_partial = |input: &InputManifest| {
                source.omitted_variant(&input.document, &input.location).is_some()
                    && source.is_used_for(&input.document, scope)
                    && !input.document.ends_with(RETIRED)
            };
            driver.inputs.iter().any(is_partial).then_some(source.name)
        })
    }

    /// Returns true if the data for an Ubuntu release comes from its own file. The archives replace
    /// that file.
    #[must_use]
    pub fn has_only_ubuntu_summary(&self, scope: &Scope) -> bool {
        let Scope::Distro { id, version, .. } = scope else { return false };
        let mut releases = self.inputs().filter_map(|(_, it)| single_release(&it.document));
        id == "ubuntu" && releases.any(|release| release == *version)
    }

    /// Returns true if the generation has NVD's file for the year of a CVE.
    #[must_use]
    pub fn has_nvd_year(&self, cve: &str) -> bool {
        nvd_year(cve).is_some_and(|year| self.input("nvd", &nvd_document(year)).is_some())
    }

    #[must_use]
    pub fn input(&self, driver: &str, document: &str) -> Option<&InputManifest> {
        let driver = self.drivers.iter().find(|entry| entry.name == driver)?;
        driver.inputs.iter().find(|input| input.document == document)
    }
}
