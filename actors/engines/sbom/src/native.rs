//! The native format: the [`Sbom`] as compact JSON.

use crate::census::check_json;
use crate::{Document, DocumentInfo, Format, SbomError, check_packages, check_size, malformed};
use crate::{compatibility, cpe};
use kedge_artifact::package::PackageKind;
use kedge_artifact::sbom::{SBOM_SCHEMA, Sbom, Target};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;

/// Serializes an SBOM. The output is deterministic: fields are in declaration order, and there are
/// no unordered maps.
///
/// # Panics
/// Never: plain data with string keys always serializes to JSON.
#[must_use]
pub fn to_bytes(sbom: &Sbom) -> Vec<u8> {
    serde_json::to_vec(&compatibility::with_gaps(sbom))
        .expect("plain data with string keys serializes to JSON")
}

#[derive(Deserialize)]
struct TargetField<'a> {
    #[serde(borrow)]
    target: &'a RawValue,
}

/// Replaces the target in a native document and copies the remaining bytes unchanged. The result
/// equals [`to_bytes`] of the same SBOM with the new target.
///
/// # Errors
/// `document` is not in the native format.
///
/// # Panics
/// Never, as for [`to_bytes`].
pub fn with_target(document: &[u8], target: &Target) -> Result<Vec<u8>, SbomError> {
    let TargetField { target: old } = serde_json::from_slice(document).map_err(malformed)?;
    // `old` borrows from `document`, so the address difference is its offset.
    let start = old.get().as_ptr().addr() - document.as_ptr().addr();
    let new = serde_json::to_vec(target).expect("plain data with string keys serializes to JSON");
    Ok([&document[..start], &new, &document[start + old.get().len()..]].concat())
}

/// The locations of the packages in a stored document. Reading them is much faster than
/// [`from_bytes`], because it validates nothing and skips all other fields.
#[derive(Deserialize)]
pub struct PackagePaths<'a> {
    #[serde(borrow)]
    packages: Vec<LocatedPackage<'a>>,
}

#[derive(Deserialize)]
struct LocatedPackage<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow)]
    version: Cow<'a, str>,
    kind: PackageKind,
    #[serde(borrow)]
    locations: Vec<PathField<'a>>,
}

#[derive(Deserialize)]
struct PathField<'a> {
    #[serde(borrow)]
    path: Cow<'a, str>,
}

impl<'a> PackagePaths<'a> {
    /// # Errors
    /// `document` is not in the native format.
    pub fn read(document: &'a [u8]) -> Result<Self, SbomError> {
        serde_json::from_slice(document).map_err(malformed)
    }

    /// Returns a package's first location, or `None` unless exactly one package matches.
    #[must_use]
    pub fn unique(&self, kind: PackageKind, name: &str, version: &str) -> Option<&str> {
        let all = self.packages.iter();
        let mut same = all.filter(|it| it.kind == kind && it.name == name && it.version == version);
        let only = same.next().filter(|_| same.next().is_none())?;
        Some(only.locations.first().map_or("", |location| &location.path))
    }
}

#[derive(Deserialize)]
struct Schema {
    schema: u32,
}

/// Parses a native document of the current or an older schema.
pub fn from_bytes(bytes: &[u8]) -> Result<Sbom, SbomError> {
    check_size(bytes)?;
    // Serde would also deserialize a struct from a JSON array.
    if bytes.trim_ascii_start().first() != Some(&b'{') {
        return Err(SbomError::Malformed("expected a JSON object".to_owned()));
    }
    check_json(bytes)?;
    let parsed = serde_json::from_slice::<Sbom>(bytes);
    let schema = match &parsed {
        Ok(sbom) => sbom.schema,
        // A newer schema is the more helpful explanation.
        Err(_) => serde_json::from_slice::<Schema>(bytes).map_err(malformed)?.schema,
    };
    if schema == 0 || schema > SBOM_SCHEMA {
        return Err(SbomError::Version(schema.to_string()));
    }
    let mut sbom = parsed.map_err(malformed)?;
    // An older schema is a subset of the current one.
    sbom.schema = SBOM_SCHEMA;
    check_packages(sbom.packages.len())?;

    compatibility::remove_gaps(&mut sbom);
    sbom.remove_credentials();
    Ok(sbom)
}

/// Parses a native document as a `Document`. The format has no metadata beyond the SBOM.
pub(super) fn document(bytes: &[u8]) -> Result<Document, SbomError> {
    let sbom = from_bytes(bytes)?;
    let named = sbom.packages.iter().filter(|package| !cpe::candidates(package).is_empty());
    let named = named.map(|package| package.id.clone());
    Ok(Document {
        format: Format::Native,
        authors: vec![sbom.generator.name.clone()],
        related: !sbom.packages.is_empty(),
        // Candidate CPE names count, because every export includes them.
        packages_with_cpe: named.collect(),
        sbom,
        info: DocumentInfo::default(),
        dated: false,
        signed: false,
        issues: Vec::new(),
        losses: Vec::new(),
    })
}
