//! Builds reports in Harbor's format.

use crate::error::AppError;
use crate::findings::vulnerabilities::{cvss2_scores, cvss3_scores};
use crate::limits::{HARBOR_FINDINGS_MAX, HARBOR_TEXT_CHARS_MAX, HARBOR_WORD_CHARS_MAX};
use crate::runtime::harbor::adapter::scanner;
use crate::runtime::harbor::rating::{Stop, message_id};
use crate::runtime::harbor::{ImageReport, ScanId};
use kedge_api::anchore::vulnerabilities::NOT_CHECKED;
use kedge_api::harbor::scans::{
    IMAGES, SbomReport, ScanArtifact, ScannerCvss, VulnerabilityItem, VulnerabilityReport,
};
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::time::Timestamp;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, HashMap};

/// Starts the ID of each item with which the policy blocks an image.
const POLICY_PREFIX: &str = "POLICY-";

fn artifact(id: &ScanId) -> ScanArtifact {
    ScanArtifact {
        repository: id.repository.clone(),
        digest: id.digest.to_string(),
        tag: id.tag.clone(),
        mime_type: IMAGES[0].to_owned(),
    }
}

/// Removes NUL characters and truncates the text, as Harbor's database requires.
fn sanitize(text: &str, chars_max: usize) -> String {
    text.chars().filter(|c| *c != '\0').take(chars_max).collect()
}

/// Builds one report for an image, or for all images of an index.
pub(super) fn vulnerability_report(
    id: &ScanId,
    generated_at: Timestamp,
    reports: &[ImageReport],
) -> VulnerabilityReport {
    let mut items: Vec<(SeverityRank, VulnerabilityItem)> = Vec::new();
    let mut positions = HashMap::new();
    for (rank, item) in reports.iter().flat_map(image_items) {
        // Harbor stores one item per key. If the images of an index differ, use the highest
        // severity.
        let key = (item.id.clone(), item.package.clone(), item.version.clone());
        let position = *positions.entry(key).or_insert(items.len());
        match items.get_mut(position) {
            Some(existing) if existing.0 < rank => *existing = (rank, item),
            Some(_) => {}
            None => items.push((rank, item)),
        }
    }
    items.sort_by_key(|(rank, _)| std::cmp::Reverse(*rank));
    let omitted = items.len().saturating_sub(HARBOR_FINDINGS_MAX);
    items.truncate(HARBOR_FINDINGS_MAX);
    if omitted > 0 {
        let subject = if omitted == 1 { "finding was" } else { "findings were" };
        let description = format!(
            "{omitted} less severe {subject} omitted to fit Harbor's report limit of \
             {HARBOR_FINDINGS_MAX} findings"
        );
        items.push((SeverityRank::Unknown, notice("KEDGE-LEFT-OUT", "report", &description)));
    }
    let worst = items.first().map_or(SeverityRank::Unknown, |(rank, _)| *rank);
    VulnerabilityReport {
        generated_at,
        artifact: artifact(id),
        scanner: scanner(),
        severity: worst.title().to_owned(),
        vulnerabilities: items.into_iter().map(|(_, item)| item).collect(),
    }
}

fn image_items(report: &ImageReport) -> Vec<(SeverityRank, VulnerabilityItem)> {
    let findings = &report.matches.findings;
    let mut items = Vec::new();
    for (finding, rank) in findings.iter().zip(&report.rating.severities) {
        let Some(rank) = *rank else { continue };
        items.extend(ids(finding).iter().map(|id| (rank, finding_item(finding, id, rank))));
    }

    let critical = SeverityRank::Critical;
    for finding in report.rating.stopped.iter().map(|index| &findings[*index]) {
        for id in ids(finding) {
            let mut item = finding_item(finding, &format!("{POLICY_PREFIX}{id}"), critical);
            item.description = format!("The kedge policy stops this image because of {id}.");
            items.push((critical, item));
        }
    }
    for Stop { gate, trigger, message } in &report.rating.stops {
        let item = notice(&format!("{POLICY_PREFIX}{trigger}"), gate, message);
        items.push((critical, VulnerabilityItem { severity: critical.title().to_owned(), ..item }));
    }

    if !report.not_checked.is_empty() {
        let lines: Vec<String> = report.not_checked.iter().map(NotChecked::to_string).collect();
        let package = report.not_checked[0].code.as_str();
        let description = format!("Not checked: {}", lines.join("; "));
        items.push((SeverityRank::Unknown, notice(NOT_CHECKED, package, &description)));
    }
    items
}

/// Returns an item that carries a message instead of a vulnerability.
fn notice(id: &str, package: &str, description: &str) -> VulnerabilityItem {
    VulnerabilityItem {
        id: sanitize(id, HARBOR_WORD_CHARS_MAX),
        package: sanitize(package, HARBOR_WORD_CHARS_MAX),
        version: message_id(description),
        severity: SeverityRank::Unknown.title().to_owned(),
        status: "affected".to_owned(),
        description: sanitize(description, HARBOR_TEXT_CHARS_MAX),
        ..VulnerabilityItem::default()
    }
}

/// Returns the IDs under which a finding is listed. Harbor's allowlist holds CVE IDs.
fn ids(finding: &Finding) -> &[String] {
    if finding.cves.is_empty() {
        std::slice::from_ref(&finding.vulnerability)
    } else {
        &finding.cves
    }
}

fn finding_item(finding: &Finding, id: &str, rank: SeverityRank) -> VulnerabilityItem {
    let description = if finding.details.is_empty() { &finding.summary } else { &finding.details };
    let field = |value: &str| sanitize(value, HARBOR_WORD_CHARS_MAX);
    let mut attributes = BTreeMap::new();
    if let Some(epss) = finding.epss {
        attributes.insert("epss".to_owned(), epss.score.into());
    }
    if finding.kev.is_some() {
        attributes.insert("known_exploited".to_owned(), true.into());
    }
    if rank != finding.severity {
        attributes.insert("advisory_severity".to_owned(), finding.severity.title().into());
    }
    if let Some(scores) = scores_by_source(finding) {
        attributes.insert("CVSS".to_owned(), scores);
    }
    if id != finding.vulnerability {
        attributes.insert("advisory".to_owned(), field(&finding.vulnerability).into());
    }
    attributes.insert("path".to_owned(), field(&finding.path).into());
    attributes.insert("purl".to_owned(), field(&finding.purl).into());
    VulnerabilityItem {
        id: field(id),
        package: field(&finding.package_name),
        version: field(&finding.package_version),
        fix_version: field(&finding.fix.versions.join(", ")),
        severity: rank.title().to_owned(),
        status: status(finding.fix.state).to_owned(),
        description: sanitize(description, HARBOR_TEXT_CHARS_MAX),
        links: finding.references.iter().map(|link| field(&link.url)).take(LINKS_MAX).collect(),
        preferred_cvss: cvss(finding),
        cwe_ids: Vec::new(),
        vendor_attributes: attributes,
    }
}

/// The maximum number of links per finding. Harbor shows them in one table cell.
const LINKS_MAX: usize = 10;

/// Returns Harbor's name for a fix state. Harbor stores a later fix only if this value changes.
const fn status(state: FixState) -> &'static str {
    match state {
        FixState::Fixed => "fixed",
        FixState::NotFixed | FixState::Unknown => "affected",
        FixState::WontFix => "will_not_fix",
        FixState::Deferred => "fix_deferred",
    }
}

fn cvss(finding: &Finding) -> ScannerCvss {
    let v3 = finding.severities.iter().find_map(|s| Some((cvss3_scores(s)?, &s.value)));
    let v2 = finding.severities.iter().find_map(|s| Some((cvss2_scores(s)?, &s.value)));
    let vector = |value: Option<&String>| {
        value.map_or_else(String::new, |value| sanitize(value, HARBOR_WORD_CHARS_MAX))
    };
    ScannerCvss {
        score_v3: v3.as_ref().map(|(scores, _)| scores.base),
        score_v2: v2.as_ref().map(|(scores, _)| scores.base),
        vector_v3: vector(v3.map(|(_, value)| value)),
        vector_v2: vector(v2.map(|(_, value)| value)),
    }
}

/// Returns the scores in the form that Harbor's CVSS column reads: `{"nvd": {"V3Score": 9.8}}`.
fn scores_by_source(finding: &Finding) -> Option<Value> {
    let mut sources = Map::new();
    for severity in &finding.severities {
        let v3 = cvss3_scores(severity).map(|scores| ("V3", scores));
        let Some((version, scores)) = v3.or_else(|| Some(("V2", cvss2_scores(severity)?))) else {
            continue;
        };

        let source = sources.entry(&severity.source).or_insert_with(|| Map::new().into());
        let score_key = format!("{version}Score");
        if source.get(&score_key).is_none() {
            source[score_key] = scores.base.into();
            source[format!("{version}Vector")] =
                sanitize(&severity.value, HARBOR_WORD_CHARS_MAX).into();
        }
    }
    (!sources.is_empty()).then(|| sources.into())
}

pub(super) fn sbom_report(
    id: &ScanId,
    generated_at: Timestamp,
    media: &str,
    document: &[u8],
) -> Result<SbomReport, AppError> {
    let sbom = serde_json::from_slice(document).map_err(|error| {
        AppError::internal(format!("failed to parse an SBOM document as JSON: {error}"))
    })?;
    Ok(SbomReport {
        generated_at,
        artifact: artifact(id),
        scanner: scanner(),
        vendor_attributes: BTreeMap::new(),
        media_type: media.to_owned(),
        sbom,
    })
}
