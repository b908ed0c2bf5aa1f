//! The JSON encoding.

use crate::census::census;
use crate::spdx::model::document;
use crate::spdx::read::{DocumentIn, descend, gather};
use crate::{Document, DocumentInfo, Format, SbomError, malformed};
use kedge_artifact::sbom::Sbom;

pub(crate) fn to_bytes(sbom: &Sbom, info: &DocumentInfo) -> Vec<u8> {
    let document = document(sbom, info);
    serde_json::to_vec(&document).expect("plain data with string keys serializes to JSON")
}

pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Document, SbomError> {
    let mut document: DocumentIn = serde_json::from_slice(bytes).map_err(malformed)?;
    document.census = census(bytes, descend);
    gather(document, Format::SpdxJson)
}
