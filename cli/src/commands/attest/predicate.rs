//! Checks that a document is of the predicate type that it is signed as.

use crate::commands::scan::document::ScanDocument;
use kedge_api::anchore::checks::{PolicyAction, PolicyEvaluation};
use kedge_artifact::attestation::{
    CYCLONEDX, OPENVEX, SLSA_V1, SLSA_V02, SPDX, VERDICT, is_of_type,
};
use kedge_artifact::digest::Digest;
use kedge_feeds::vex::{Index, Links};
use kedge_sbom::Format;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// Returns the digests by which a document from kedge names its image. Other tools record digests
/// that a registry may not have, so the result is empty for their documents.
pub(super) fn validate(
    predicate_type: &str,
    bytes: &[u8],
    warn: impl Fn(&str),
) -> Result<Vec<Digest>, String> {
    let fields: BTreeMap<String, IgnoredAny> = serde_json::from_slice(bytes)
        .map_err(|it| format!("not a JSON object (line {}, column {})", it.line(), it.column()))?;
    if ["predicateType", "payloadType", "dsseEnvelope"].iter().any(|it| fields.contains_key(*it)) {
        return Err("the document is already an attestation; pass only its predicate".into());
    }
    let require =
        |format: &str, names: [&str; 2]| match names.iter().find(|it| !fields.contains_key(**it)) {
            Some(name) => Err(format!("not {format}: the field '{name}' is missing; check --type")),
            None => Ok(Vec::new()),
        };
    let is = |wanted| is_of_type(predicate_type, wanted);
    if is(CYCLONEDX) {
        sbom(bytes, "CycloneDX", |format| matches!(format, Format::CycloneDxJson(_)))
    } else if is(SPDX) {
        sbom(bytes, "SPDX", |format| matches!(format, Format::SpdxJson | Format::Spdx3))
    } else if is(VERDICT) {
        verdict(bytes)
    } else if is(OPENVEX) {
        require("OpenVEX", ["@context", "statements"])?;
        // A statement without a product is about the image, so any digest can stand in for it.
        let subjects = [Digest::of(b"").to_string()];
        let index = Index::build_attested([(OPENVEX, &subjects[..], bytes)], &Links::default());
        let index = index.map_err(|error| error.to_string())?;
        // Other scanners may match these products.
        for group in &index.summary().unusable {
            warn(&format!("VEX statements that kedge cannot apply: {}", group.text()));
        }
        Ok(Vec::new())
    } else if is(SLSA_V1) {
        require("SLSA v1 provenance", ["buildDefinition", "runDetails"])
    } else if is(SLSA_V02) {
        require("SLSA v0.2 provenance", ["builder", "buildType"])
    } else {
        Ok(Vec::new())
    }
}

fn sbom(bytes: &[u8], name: &str, is_format: fn(Format) -> bool) -> Result<Vec<Digest>, String> {
    if !kedge_sbom::detect(bytes).is_ok_and(is_format) {
        return Err(format!("not {name} JSON; check --type, or use 'kedgectl sbom convert'"));
    }
    let document = kedge_sbom::read_document(bytes).map_err(|error| error.to_string())?;
    let mut authors = document.authors.iter();
    if !authors.any(|author| author.split([' ', '-']).any(|word| word == "kedge")) {
        return Ok(Vec::new());
    }
    Ok(document.sbom.target.manifest.into_iter().chain(document.sbom.target.config).collect())
}

pub(super) fn is_failed_verdict(predicate_type: &str, bytes: &[u8]) -> bool {
    if !is_of_type(predicate_type, VERDICT) {
        return false;
    }
    if let Ok(check) = serde_json::from_slice::<PolicyEvaluation>(bytes) {
        return check.evaluations.first().is_some_and(|it| it.final_action == PolicyAction::Stop);
    }
    let verdict = ScanDocument::read(bytes).ok().and_then(|scan| scan.policy);
    verdict.is_some_and(|it| it.final_action == kedge_policy::Action::Stop)
}

fn verdict(bytes: &[u8]) -> Result<Vec<Digest>, String> {
    if let Ok(check) = serde_json::from_slice::<PolicyEvaluation>(bytes) {
        return Ok(vec![check.image_digest]);
    }
    let scan = ScanDocument::read(bytes).ok().filter(|scan| scan.policy.is_some()).ok_or(
        "not a verdict; use the output of 'kedgectl scan --policy FILE -o json' or \
         'kedgectl image check -o json-raw'",
    )?;
    let digests = scan.target.image_digest.iter().chain(&scan.target.image_id);
    let digests: Vec<Digest> = digests.filter_map(|digest| digest.parse().ok()).collect();
    match digests.is_empty() {
        true => Err("the verdict has no image digest; scan the image itself".into()),
        false => Ok(digests),
    }
}
