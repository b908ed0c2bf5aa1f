//! Reports in Harbor's words.

use crate::error::AppError;
use crate::findings::vulnerabilities::{cvss2_scores, cvss3_scores};
use crate::limits::{HARBOR_FINDINGS_MAX, HARBOR_TEXT_CHARS_MAX, HARBOR_WORD_CHARS_MAX};
use crate::runtime::harbor::adapter::scanner;
use crate::runtime::harbor::{ScanId, ScanReport, Stop};
use kedge_api::anchore::vulnerabilities::NOT_CHECKED;
use kedge_api::harbor::scans::{
    IMAGES, SbomReport, ScanArtifact, ScannerCvss, VulnerabilityItem, VulnerabilityReport,
};
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::time::Timestamp;
use std::collections::{BTreeMap, HashMap};

/// When a report is made, and of which scan.
pub(crate) struct Made {
    pub(crate) at: Timestamp,
    pub(crate) id: ScanId,
}

fn artifact(id: &ScanId) -> ScanArtifact {
    ScanArtifact {
        repository: id.repository.clone(),
        digest: id.digest.to_string(),
        tag: id.tag.clone(),
        mime_type: IMAGES[0].to_owned(),
    }
}

/// Text as Harbor's database takes it: without NUL, and not longer than it has room for.
fn text(text: &str, chars_max: usize) -> String {
    text.chars().filter(|c| *c != '\0').take(chars_max).collect()
}

/// The report on a scan: of one image, or of all images of an index.
pub(crate) fn vulnerability_report(made: &Made, reports: &[ScanReport]) -> VulnerabilityReport {
    let mut found: Vec<(SeverityRank, VulnerabilityItem)> = Vec::new();
    let mut positions = HashMap::new();
    for (rank, item) in reports.iter().flat_map(items) {
        // Harbor keeps one of these. Images of an index may rate it differently: the worst counts.
        let key = (item.id.clone(), item.package.clone(), item.version.clone());
        let position = *positions.entry(key).or_insert(found.len());
        match found.get_mut(position) {
            Some(known) if known.0 < rank => *known = (rank, item),
            Some(_) => {}
            None => found.push((rank, item)),
        }
    }
    found.sort_by_key(|(rank, _)| std::cmp::Reverse(*rank));
    let left_out = found.len().saturating_sub(HARBOR_FINDINGS_MAX);
    found.truncate(HARBOR_FINDINGS_MAX);
    if left_out > 0 {
        let subject = if left_out == 1 { "finding was" } else { "findings were" };
        let what = format!(
            "{left_out} less severe {subject} omitted to fit Harbor's report limit of \
             {HARBOR_FINDINGS_MAX} findings"
        );
        found.push((SeverityRank::Unknown, notice("KEDGE-LEFT-OUT", "report", &what)));
    }
    let worst = found.first().map_or(SeverityRank::Unknown, |(rank, _)| *rank);
    VulnerabilityReport {
        generated_at: made.at,
        artifact: artifact(&made.id),
        scanner: scanner(),
        severity: worst.title().to_owned(),
        vulnerabilities: found.into_iter().map(|(_, item)| item).collect(),
    }
}

fn items(report: &ScanReport) -> Vec<(SeverityRank, VulnerabilityItem)> {
    let rated = report.matches.findings.iter().zip(&report.rating.severities);
    let told = rated.filter_map(|(finding, rank)| Some((finding, (*rank)?)));
    let mut items: Vec<_> = told.map(|(finding, rank)| (rank, item(finding, rank))).collect();
    // What the policy stops for other reasons must be seen, too, or Harbor would let it pass.
    for Stop { gate, trigger, message } in &report.rating.stops {
        let told = notice(&format!("POLICY-{trigger}"), gate, message);
        let severity = SeverityRank::Critical.title().to_owned();
        items.push((SeverityRank::Critical, VulnerabilityItem { severity, ..told }));
    }
    if !report.not_checked.is_empty() {
        let lines: Vec<String> = report.not_checked.iter().map(NotChecked::to_string).collect();
        let place = report.not_checked[0].code.as_str();
        let what = format!("Not checked: {}", lines.join("; "));
        items.push((SeverityRank::Unknown, notice(NOT_CHECKED, place, &what)));
    }
    items
}

/// Something to be told that is no vulnerability.
fn notice(id: &str, place: &str, what: &str) -> VulnerabilityItem {
    VulnerabilityItem {
        id: text(id, HARBOR_WORD_CHARS_MAX),
        package: text(place, HARBOR_WORD_CHARS_MAX),
        severity: SeverityRank::Unknown.title().to_owned(),
        status: "affected".to_owned(),
        description: text(what, HARBOR_TEXT_CHARS_MAX),
        ..VulnerabilityItem::default()
    }
}

fn item(finding: &Finding, rank: SeverityRank) -> VulnerabilityItem {
    let described = if finding.details.is_empty() { &finding.summary } else { &finding.details };
    let word = |value: &str| text(value, HARBOR_WORD_CHARS_MAX);
    let mut more = BTreeMap::new();
    if let Some(epss) = finding.epss {
        more.insert("epss".to_owned(), epss.score.into());
    }
    if finding.kev.is_some() {
        more.insert("known_exploited".to_owned(), true.into());
    }
    if rank != finding.severity {
        more.insert("advisory_severity".to_owned(), finding.severity.title().into());
    }
    more.insert("path".to_owned(), word(&finding.path).into());
    more.insert("purl".to_owned(), word(&finding.purl).into());
    VulnerabilityItem {
        id: word(&finding.vulnerability),
        package: word(&finding.package_name),
        version: word(&finding.package_version),
        fix_version: word(&finding.fix.versions.join(", ")),
        severity: rank.title().to_owned(),
        status: status(finding.fix.state).to_owned(),
        description: text(described, HARBOR_TEXT_CHARS_MAX),
        links: finding.references.iter().map(|link| word(&link.url)).take(LINKS_MAX).collect(),
        preferred_cvss: cvss(finding),
        cwe_ids: Vec::new(),
        vendor_attributes: more,
    }
}

/// Links of a finding that Harbor is told: it shows them in one cell.
const LINKS_MAX: usize = 10;

/// The words that Harbor shows. A fix that appears later is stored there only when this changes.
const fn status(state: FixState) -> &'static str {
    match state {
        FixState::Fixed => "fixed",
        FixState::NotFixed | FixState::Unknown => "affected",
        FixState::WontFix => "will_not_fix",
        FixState::Deferred => "fix_deferred",
    }
}

fn cvss(finding: &Finding) -> ScannerCvss {
    let third = finding.severities.iter().find_map(|s| Some((cvss3_scores(s)?, &s.value)));
    let second = finding.severities.iter().find_map(|s| Some((cvss2_scores(s)?, &s.value)));
    let vector = |value: Option<&String>| {
        value.map_or_else(String::new, |value| text(value, HARBOR_WORD_CHARS_MAX))
    };
    ScannerCvss {
        score_v3: third.as_ref().map(|(scores, _)| scores.base),
        score_v2: second.as_ref().map(|(scores, _)| scores.base),
        vector_v3: vector(third.map(|(_, value)| value)),
        vector_v2: vector(second.map(|(_, value)| value)),
    }
}

/// The report with an SBOM.
pub(crate) fn sbom_report(
    made: &Made,
    media: &str,
    document: &[u8],
) -> Result<SbomReport, AppError> {
    let sbom = serde_json::from_slice(document).map_err(|error| {
        AppError::internal(format!("failed to parse an SBOM document as JSON: {error}"))
    })?;
    Ok(SbomReport {
        generated_at: made.at,
        artifact: artifact(&made.id),
        scanner: scanner(),
        vendor_attributes: BTreeMap::new(),
        media_type: media.to_owned(),
        sbom,
    })
}
