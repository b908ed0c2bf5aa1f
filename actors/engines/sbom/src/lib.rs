//! Reads, writes, converts, merges, compares, validates and scores SBOM documents.
//!
//! The *native* format is kedge's own JSON. The *public* formats are CycloneDX, SPDX 2, SPDX 3 and
//! Syft JSON. A *foreign* document is one that another tool wrote. Each format has a reader and a
//! writer. The readers of the public formats pass their packages and relationships to `gather`,
//! which builds the SBOM and records *issues* (defects of the document) and *losses* (data that was
//! not imported). The CycloneDX and SPDX writers store data that has no standard field in a
//! property or annotation (see `extras`), so kedge can read its own exports without loss.
//!
//! Output depends only on the SBOM and [`DocumentInfo`]. Serial numbers and namespaces derive from
//! the content, and timestamps from the image. The same content therefore produces the same bytes
//! on every machine, and a stored document can be regenerated and compared.
//!
//! This crate is an engine: it does no I/O, reads no clock, starts no threads and does not log. All
//! input is untrusted; the limits are in [`limits`].

pub mod attached;
mod census;
mod compatibility;
pub mod convert;
pub mod correct;
pub mod cpe;
mod cyclonedx;
pub mod development;
pub mod diff;
mod document;
mod envelope;
mod extras;
mod foreign;
mod format;
mod gather;
mod ids;
pub mod licenses;
pub mod limits;
pub mod merge;
pub mod native;
pub mod quality;
mod release;
mod sieve;
mod spdx;
mod spdx3;
mod syft;
#[cfg(test)]
pub(crate) mod testing;
mod unstated;
mod uri;
pub mod validate;
mod xml;

pub use cyclonedx::{FindingDetails, findings_to_json, findings_to_xml};
pub use document::{Document, DocumentInfo, Issue, Level, Loss};
pub use envelope::{Predicate, predicates};
pub use format::{CycloneDx, Format, FormatError};
pub use kedge_artifact::package::python_name;
pub use release::Release;
pub use sieve::Sieve;
pub use syft::kinds::words as syft_words;
pub use unstated::{MODULE_NOT_STATED, OWNER_NOT_STATED};

use crate::limits::{SBOM_DOCUMENT_BYTES_MAX, SBOM_PACKAGES_MAX};
use kedge_artifact::hash::{self, Hash};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::sbom::Sbom;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::borrow::Cow;

/// The label of an image that names its producer.
pub const VENDOR_LABEL: &str = "org.opencontainers.image.vendor";

/// An error reading an SBOM document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SbomError {
    /// The document exceeds a size limit.
    #[error("SBOM exceeds the limit of {max} {limit}")]
    Limit {
        /// The unit that is counted, such as `packages`.
        limit: &'static str,
        max: usize,
    },
    /// The input is not JSON, XML or tag-value, or does not have the format's structure.
    #[error("SBOM is malformed: {0}")]
    Malformed(String),
    #[error("unsupported SBOM version '{0}'")]
    Version(String),
    #[error("unrecognized SBOM format; expected kedge, CycloneDX, SPDX or Syft")]
    Unknown,
}

impl SbomError {
    /// Returns the stable error code, in snake case.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Limit { .. } => "sbom_too_large",
            Self::Malformed(_) => "sbom_malformed",
            Self::Version(_) => "sbom_version_unsupported",
            Self::Unknown => "sbom_format_unknown",
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Probe {
    bom_format: Option<IgnoredAny>,
    #[serde(rename = "spdxVersion")]
    spdx_version: Option<IgnoredAny>,
    #[serde(rename = "@graph")]
    graph: Option<IgnoredAny>,
    generator: Option<IgnoredAny>,
    packages: Option<IgnoredAny>,
    artifacts: Option<IgnoredAny>,
    schema: Option<IgnoredAny>,
}

/// Detects the format of a document. The version in the result is a default, not the document's
/// own.
pub fn detect(bytes: &[u8]) -> Result<Format, SbomError> {
    unwrap_document(bytes).map(|(format, _)| format)
}

/// Decodes `bytes`, removes any envelopes, and returns the format and the document.
fn unwrap_document(bytes: &[u8]) -> Result<(Format, Cow<'_, [u8]>), SbomError> {
    check_size(bytes)?;
    let bytes = envelope::text(bytes)?;
    match detect_plain(&bytes) {
        Err(SbomError::Unknown) => {
            let is_document = |bytes: &[u8]| detect_plain(bytes).is_ok();
            let inside =
                envelope::unwrap_envelopes(bytes, is_document).ok_or(SbomError::Unknown)?;
            Ok((detect_plain(&inside)?, inside))
        }
        format => Ok((format?, bytes)),
    }
}

fn detect_plain(bytes: &[u8]) -> Result<Format, SbomError> {
    match bytes.trim_ascii_start().first() {
        Some(b'{') => {}
        Some(b'<') => return Ok(Format::CycloneDxXml(CycloneDx::V1_6)),
        Some(_) if is_tag_value(bytes) => return Ok(Format::SpdxTagValue),
        // Serde would also deserialize a struct from a JSON array.
        Some(_) | None => {
            return Err(SbomError::Malformed(
                "expected a JSON object, XML or SPDX tag-value".into(),
            ));
        }
    }
    census::check_json(bytes)?;
    let probe: Probe = serde_json::from_slice(bytes).map_err(malformed)?;
    if probe.bom_format.is_some() {
        Ok(Format::CYCLONEDX)
    } else if probe.spdx_version.is_some() {
        Ok(Format::SpdxJson)
    } else if probe.graph.is_some() {
        Ok(Format::Spdx3)
    } else if probe.generator.is_some() && probe.packages.is_some() {
        Ok(Format::Native)
    } else if probe.artifacts.is_some() && probe.schema.is_some() {
        Ok(Format::Syft)
    } else {
        Err(SbomError::Unknown)
    }
}

/// Returns true if the first line that is not blank or a comment is `SPDXVersion`.
fn is_tag_value(bytes: &[u8]) -> bool {
    let lines = bytes.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let first = lines.take(1000).find(|line| !line.is_empty() && !line.starts_with(b"#"));
    first.is_some_and(|line| line.starts_with(b"SPDXVersion:"))
}

/// Parses a document in any supported format, including its metadata, issues and losses.
pub fn read_document(bytes: &[u8]) -> Result<Document, SbomError> {
    let (format, bytes) = unwrap_document(bytes)?;
    let bytes = &*bytes;
    let mut document = match format {
        Format::Native => native::document(bytes),
        Format::CycloneDxJson(_) => cyclonedx::from_bytes(bytes),
        Format::CycloneDxXml(_) => cyclonedx::from_xml(bytes),
        Format::SpdxJson => spdx::from_bytes(bytes),
        Format::SpdxTagValue => spdx::from_tag_value(bytes),
        Format::Spdx3 => spdx3::from_bytes(bytes),
        Format::Syft => syft::from_bytes(bytes),
    }?;

    document.sbom.remove_credentials();
    Ok(document)
}

/// Parses a document in any supported format and returns only the SBOM.
pub fn read(bytes: &[u8]) -> Result<Sbom, SbomError> {
    Ok(read_document(bytes)?.sbom)
}

/// Like [`read`], for a document that represents a target in CI gates. A document without packages
/// gets a gap, because it usually comes from a tool that failed and rarely describes an empty
/// target.
pub fn import(bytes: &[u8]) -> Result<Sbom, SbomError> {
    let mut sbom = read(bytes)?;
    flag_if_empty(&mut sbom);
    Ok(sbom)
}

/// Adds the `sbom_empty` gap to an imported SBOM that has no package of a known type, unless it
/// describes a project without dependencies. Idempotent.
pub fn flag_if_empty(sbom: &mut Sbom) {
    let is_unknown = |package: &Package| {
        package.kind == PackageKind::Other
            && !matches!(&package.details, PackageDetails::Program { cpes, .. } if !cpes.is_empty())
    };
    let is_reported = sbom.problems.iter().any(|it| it.code == "package_not_identified");
    let has_no_dependencies = sbom.packages.is_empty() && !sbom.projects.is_empty();
    if has_no_dependencies {
        return;
    }

    if sbom.packages.is_empty() || (!is_reported && sbom.packages.iter().all(is_unknown)) {
        let what = match sbom.packages.is_empty() {
            true => "the SBOM lists no packages; check the step that generated it",
            false => "no package of the SBOM has a known package URL type or a CPE name",
        };
        sbom.problems.push(kedge_artifact::problem::Problem::degraded("sbom_empty", "", what));
        sbom.problems.sort();
        sbom.problems.dedup();
    }
}

/// Serializes an SBOM in the given format.
#[must_use]
pub fn write(sbom: &Sbom, format: Format, info: &DocumentInfo) -> Vec<u8> {
    match format {
        Format::Native => native::to_bytes(sbom),
        Format::CycloneDxJson(version) => cyclonedx::to_bytes(sbom, info, version),
        Format::CycloneDxXml(version) => cyclonedx::to_xml(sbom, info, version),
        Format::SpdxJson => spdx::to_bytes(sbom, info),
        Format::SpdxTagValue => spdx::to_tag_value(sbom, info),
        Format::Spdx3 => spdx3::to_bytes(sbom, info),
        Format::Syft => syft::to_bytes(sbom, info),
    }
}

fn check_size(bytes: &[u8]) -> Result<(), SbomError> {
    if bytes.len() > SBOM_DOCUMENT_BYTES_MAX {
        let max = SBOM_DOCUMENT_BYTES_MAX;
        return Err(SbomError::Limit { limit: "bytes", max });
    }
    Ok(())
}

fn check_packages(count: usize) -> Result<(), SbomError> {
    if count > SBOM_PACKAGES_MAX {
        return Err(SbomError::Limit { limit: "packages", max: SBOM_PACKAGES_MAX });
    }
    Ok(())
}

fn malformed(error: serde_json::Error) -> SbomError {
    SbomError::Malformed(error.to_string().chars().take(200).collect())
}

/// Returns the package's home page if it is a URI that the formats accept.
fn homepage(package: &Package) -> Option<&str> {
    let PackageDetails::Npm { homepage } = &package.details else { return None };
    (uri::web_address(homepage)? == homepage.as_str()).then_some(homepage)
}

/// Returns all hashes of a package. Go's `h1:` sum is the SHA-256 of the module's list of files.
fn hashes(package: &Package) -> Vec<Hash> {
    let of_ecosystem = match &package.details {
        PackageDetails::Java { sha1, .. } => Hash::new("SHA-1", sha1),
        PackageDetails::Go { sum, .. } => {
            sum.strip_prefix("h1:").and_then(|sum| Hash::of_base64("SHA-256", sum))
        }
        PackageDetails::None
        | PackageDetails::Rpm { .. }
        | PackageDetails::Python { .. }
        | PackageDetails::Npm { .. }
        | PackageDetails::Program { .. } => None,
    };

    let mut hashes = package.hashes.clone();
    hash::add(&mut hashes, of_ecosystem);
    hashes
}

/// Returns the hash of an image's manifest.
fn target_hash(sbom: &Sbom) -> Option<Hash> {
    Hash::new("SHA-256", &sbom.target.manifest?.hex())
}

/// Returns a package's copyright lines as one text.
fn copyright(package: &Package) -> Option<String> {
    let lines = &package.licensing.as_ref()?.copyrights;
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Returns who made the package. The origin of an OS package is its distributor.
fn producer(package: &Package) -> Option<&str> {
    package
        .author
        .as_deref()
        .or_else(|| package.origin.as_deref().filter(|_| !package.kind.is_os()))
}
