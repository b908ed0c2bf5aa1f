//! The SBOM in CycloneDX with what was found in it, as its readers expect of a scanner.

use crate::commands::scan::render::Outcome;
use kedge_artifact::finding::Finding;
use kedge_sbom::{Told, found_to_json, found_to_xml};

const TOLD: Told = Told { texts: true, remarks: false };

/// The document in JSON.
pub(in crate::commands::scan) fn json(outcome: &Outcome<'_>) -> Vec<u8> {
    let findings: Vec<&Finding> = outcome.matches.findings.iter().collect();
    found_to_json(&outcome.content.sbom, &outcome.content.info, &findings, TOLD)
}

/// The document in XML.
pub(in crate::commands::scan) fn xml(outcome: &Outcome<'_>) -> Vec<u8> {
    let findings: Vec<&Finding> = outcome.matches.findings.iter().collect();
    found_to_xml(&outcome.content.sbom, &outcome.content.info, &findings, TOLD)
}
