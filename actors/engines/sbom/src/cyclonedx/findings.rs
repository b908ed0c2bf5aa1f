//! Writes a CycloneDX document that includes findings, as consumers expect from a scanner.

use crate::DocumentInfo;
use crate::format::CycloneDx;
use crate::xml::XmlWriter;
use kedge_artifact::advisory::{Severity, SeverityRank, SeverityScheme};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::vex::{Remark, Status};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Selects the optional details to include with each finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FindingDetails {
    /// Include vulnerability descriptions.
    pub texts: bool,
    /// Include VEX statements.
    pub remarks: bool,
}

/// Serializes an SBOM and its findings as CycloneDX JSON.
#[must_use]
pub fn findings_to_json(
    sbom: &Sbom,
    info: &DocumentInfo,
    findings: &[&Finding],
    details: FindingDetails,
) -> Vec<u8> {
    let (bytes, found, serial) = parts(sbom, info, findings, details);
    let mut document: Map<String, Value> = serde_json::from_slice(&bytes).unwrap_or_default();
    document.insert("serialNumber".into(), serial.into());
    document.insert("vulnerabilities".into(), found.into());
    Value::Object(document).to_string().into_bytes()
}

/// Serializes an SBOM and its findings as CycloneDX XML.
#[must_use]
pub fn findings_to_xml(
    sbom: &Sbom,
    info: &DocumentInfo,
    findings: &[&Finding],
    details: FindingDetails,
) -> Vec<u8> {
    let (_, found, serial) = parts(sbom, info, findings, details);
    let document = super::to_xml(sbom, info, CycloneDx::V1_6);
    let document = String::from_utf8_lossy(&document);
    let mut xml = XmlWriter::default();
    xml.open("vulnerabilities", &[]);
    for vulnerability in &found {
        to_xml(&mut xml, vulnerability);
    }
    xml.close("vulnerabilities");
    let found = String::from_utf8_lossy(&xml.finish()).into_owned();
    // The schema places the vulnerability list after all other elements that kedge writes.
    let body = document.strip_suffix("</bom>").unwrap_or(&document);
    let written = match body.split_once("serialNumber=\"") {
        Some((before, rest)) => {
            let rest = rest.split_once('"').map_or("", |(_, rest)| rest);
            format!("{before}serialNumber=\"{serial}\"{rest}{found}</bom>")
        }
        None => format!("{body}{found}</bom>"),
    };
    written.into_bytes()
}

/// Returns the serialized SBOM, the vulnerabilities and a serial number derived from both. The
/// serial number must differ from that of the SBOM alone.
fn parts(
    sbom: &Sbom,
    info: &DocumentInfo,
    findings: &[&Finding],
    details: FindingDetails,
) -> (Vec<u8>, Vec<Value>, String) {
    let bytes = super::to_bytes(sbom, info, CycloneDx::V1_6);
    let mut by_id: BTreeMap<&str, Vec<&Finding>> = BTreeMap::new();
    for finding in findings {
        by_id.entry(&finding.vulnerability).or_default().push(finding);
    }
    let found: Vec<Value> = by_id.values().map(|all| vulnerability(all, details)).collect();
    let digest =
        Digest::of(&[&bytes[..], Value::from(found.clone()).to_string().as_bytes()].concat());
    (bytes, found, serial(&digest))
}

/// Formats a digest as a version 8 UUID (RFC 9562, section 5.8).
fn serial(digest: &Digest) -> String {
    let hex = digest.hex();
    format!(
        "urn:uuid:{}-{}-8{}-a{}-{}",
        &hex[..8],
        &hex[8..12],
        &hex[12..15],
        &hex[15..18],
        &hex[18..30]
    )
}

/// Builds one vulnerability with all affected packages.
fn vulnerability(findings: &[&Finding], details: FindingDetails) -> Value {
    let first = findings[0];
    let mut found = json!({
        "id": first.vulnerability,
        "source": {"name": first.driver},
        "ratings": first.severities.iter().map(rating).collect::<Vec<_>>(),
        "affects": findings.iter().map(|finding| json!({
            "ref": finding.package.0,
            "versions": [{"version": finding.package_version, "status": "affected"}]
        })).collect::<Vec<_>>()
    });
    if details.texts {
        found["description"] = first.summary.as_str().into();
        if !first.details.is_empty() {
            found["detail"] = first.details.as_str().into();
        }
    }
    let advice: Vec<String> = findings.iter().filter_map(|finding| advice(finding)).collect();
    if !advice.is_empty() {
        found["recommendation"] = advice.join("; ").into();
    }
    let links = first.references.iter().filter_map(|link| crate::uri::web_address(&link.url));
    let links: Vec<Value> = links.map(|url| json!({"url": url})).collect();
    if !links.is_empty() {
        found["advisories"] = links.into();
    }
    let others = first.cves.iter().filter(|id| **id != first.vulnerability);
    let others: Vec<Value> =
        others.map(|id| json!({"id": id, "source": {"name": "CVE"}})).collect();
    if !others.is_empty() {
        found["references"] = others.into();
    }
    if let Some(published) = first.published {
        found["published"] = published.to_string().into();
    }
    if let Some(remark) = first.vex.as_ref().filter(|_| details.remarks) {
        found["analysis"] = analysis(remark);
    }
    found
}

/// Returns the upgrade recommendation, if a fix exists.
fn advice(finding: &Finding) -> Option<String> {
    let versions = &finding.fix.versions;
    let first = versions.first()?;
    let others = match versions.len() {
        1 => String::new(),
        _ => format!(" (or {})", versions[1..].join(", ")),
    };
    Some(format!("Update {} to {first}{others}", finding.package_name))
}

fn rating(severity: &Severity) -> Value {
    let mut rating = json!({"source": {"name": severity.source}});
    let method = match severity.scheme {
        SeverityScheme::Word => {
            let rank = SeverityRank::parse(&severity.value).unwrap_or(SeverityRank::Unknown);
            rating["severity"] = word(rank).into();
            return rating;
        }
        SeverityScheme::Cvss2 => "CVSSv2",
        SeverityScheme::Cvss30 => "CVSSv3",
        SeverityScheme::Cvss31 => "CVSSv31",
        SeverityScheme::Cvss40 => "CVSSv4",
    };
    rating["method"] = method.into();
    rating["vector"] = severity.value.as_str().into();
    if let Some(score) = severity.score {
        rating["score"] = json!(score);
    }
    rating
}

const fn word(rank: SeverityRank) -> &'static str {
    match rank {
        SeverityRank::Critical => "critical",
        SeverityRank::High => "high",
        SeverityRank::Medium => "medium",
        SeverityRank::Low => "low",
        SeverityRank::Negligible => "info",
        SeverityRank::Unknown => "unknown",
    }
}

fn analysis(remark: &Remark) -> Value {
    let state = match remark.status {
        Status::NotAffected => "not_affected",
        Status::Affected | Status::Accepted => "exploitable",
        Status::Fixed => "resolved",
        Status::UnderInvestigation => "in_triage",
    };
    match remark.text.as_str() {
        "" => json!({"state": state}),
        text => json!({"state": state, "detail": text}),
    }
}

fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

fn items<'a>(value: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> {
    value[name].as_array().into_iter().flatten()
}

fn source(xml: &mut XmlWriter, value: &Value) {
    xml.open("source", &[]);
    xml.text("name", &[], text(&value["source"], "name"));
    xml.close("source");
}

/// Writes a vulnerability with its elements in schema order.
fn to_xml(xml: &mut XmlWriter, found: &Value) {
    let optional = |xml: &mut XmlWriter, name: &str| {
        if let Some(text) = found[name].as_str() {
            xml.text(name, &[], text);
        }
    };
    xml.open("vulnerability", &[]);
    xml.text("id", &[], text(found, "id"));
    source(xml, found);
    if found.get("references").is_some() {
        xml.open("references", &[]);
        for reference in items(found, "references") {
            xml.open("reference", &[]);
            xml.text("id", &[], text(reference, "id"));
            source(xml, reference);
            xml.close("reference");
        }
        xml.close("references");
    }
    ratings(xml, found);
    for name in ["description", "detail", "recommendation"] {
        optional(xml, name);
    }
    if found.get("advisories").is_some() {
        xml.open("advisories", &[]);
        for advisory in items(found, "advisories") {
            xml.open("advisory", &[]);
            xml.text("url", &[], text(advisory, "url"));
            xml.close("advisory");
        }
        xml.close("advisories");
    }
    optional(xml, "published");
    if let Some(analysis) = found.get("analysis") {
        xml.open("analysis", &[]);
        xml.text("state", &[], text(analysis, "state"));
        if let Some(detail) = analysis["detail"].as_str() {
            xml.text("detail", &[], detail);
        }
        xml.close("analysis");
    }
    affects(xml, found);
    xml.close("vulnerability");
}

fn ratings(xml: &mut XmlWriter, found: &Value) {
    xml.open("ratings", &[]);
    for rating in items(found, "ratings") {
        xml.open("rating", &[]);
        source(xml, rating);
        if let Some(score) = rating.get("score") {
            xml.text("score", &[], &score.to_string());
        }
        for name in ["severity", "method", "vector"] {
            if let Some(text) = rating[name].as_str() {
                xml.text(name, &[], text);
            }
        }
        xml.close("rating");
    }
    xml.close("ratings");
}

fn affects(xml: &mut XmlWriter, found: &Value) {
    xml.open("affects", &[]);
    for target in items(found, "affects") {
        xml.open("target", &[]);
        xml.text("ref", &[], text(target, "ref"));
        xml.open("versions", &[]);
        for version in items(target, "versions") {
            xml.open("version", &[]);
            xml.text("version", &[], text(version, "version"));
            xml.text("status", &[], text(version, "status"));
            xml.close("version");
        }
        xml.close("versions");
        xml.close("target");
    }
    xml.close("affects");
}
