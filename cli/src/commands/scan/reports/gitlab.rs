//! GitLab's security reports, schema 15: `gl-container-scanning-report.json` for images,
//! `gl-dependency-scanning-report.json` for everything else.

use super::occurrences::Occurrence;
use super::{Entry, Report, VERSION, advice, fingerprint, is_address};
use crate::environment;
use crate::text;
use kedge_artifact::advisory::SeverityRank;
use serde_json::{Value, json};

const SCHEMA_VERSION: &str = "15.2.5";

/// Maximum links per vulnerability; consumers show only a few.
const LINKS_MAX: usize = 20;

/// Maximum length of a name, set by the schema.
const NAME_CHARS_MAX: usize = 255;

pub(crate) fn report(scan: &Report<'_>) -> Value {
    let kind = if scan.is_image { "container_scanning" } else { "dependency_scanning" };
    let tool = json!({
        "id": "kedgectl",
        "name": "kedgectl",
        "version": VERSION,
        "vendor": {"name": "kedge"}
    });
    // RFC 3339 without the zone, in whole seconds.
    let now: String = text::now().to_string().chars().take(19).collect();
    let messages = scan
        .gaps
        .iter()
        .map(|gap| format!("Not checked: {gap}"))
        .chain(scan.omitted_copies())
        .chain(scan.gate.iter().flat_map(|gate| gate.lines()).cloned())
        .map(|text| json!({"level": "warn", "value": text}));
    let vulnerability = |occurrence: &Occurrence<'_>| vulnerability(occurrence, scan);
    json!({
        "version": SCHEMA_VERSION,
        "scan": {
            "analyzer": tool,
            "scanner": tool,
            "type": kind,
            "start_time": now,
            "end_time": now,
            "status": "success",
            "messages": messages.collect::<Vec<_>>()
        },
        "vulnerabilities": scan.occurrences().iter().map(vulnerability).collect::<Vec<_>>()
    })
}

fn vulnerability(occurrence: &Occurrence<'_>, scan: &Report<'_>) -> Value {
    let finding = occurrence.finding;
    let name = match finding.summary.trim() {
        "" => format!("{} in {}", finding.vulnerability, finding.package_name),
        summary => summary.to_owned(),
    };
    let dependency = json!({
        "package": {"name": finding.package_name},
        "version": finding.package_version
    });
    let mut location = match scan.is_image {
        true => json!({
            "dependency": dependency,
            "operating_system": scan.distro.as_deref().unwrap_or("unknown"),
            "image": scan.target
        }),
        false => json!({"file": scan.file(occurrence.path), "dependency": dependency}),
    };

    // GitLab uses it to recognize a finding of the default branch under another image name.
    if let Some(image) = environment::get("CS_DEFAULT_BRANCH_IMAGE").filter(|_| scan.is_image) {
        location["default_branch_image"] = image.into();
    }

    let links = finding.links.iter().filter(|url| is_address(url));
    let links: Vec<Value> = links.take(LINKS_MAX).map(|url| json!({"url": url})).collect();
    json!({
        "id": uuid(&fingerprint(occurrence).hex()),
        "name": name.chars().take(NAME_CHARS_MAX).collect::<String>(),
        "description": finding.details,
        "severity": severity(finding.severity),
        "solution": advice(finding).unwrap_or_default(),
        "identifiers": identifiers(finding),
        "links": links,
        "location": location
    })
}

const fn severity(rank: SeverityRank) -> &'static str {
    match rank {
        SeverityRank::Critical => "Critical",
        SeverityRank::High => "High",
        SeverityRank::Medium => "Medium",
        SeverityRank::Low => "Low",
        SeverityRank::Negligible => "Info",
        SeverityRank::Unknown => "Unknown",
    }
}

/// The reported ID comes first, because GitLab tracks a vulnerability by its first identifier.
fn identifiers(finding: &Entry) -> Vec<Value> {
    let others = finding.cves.iter().filter(|id| **id != finding.vulnerability);
    let identifier = |id: &String| {
        let kind = match id.split('-').next().unwrap_or("") {
            "CVE" => "cve",
            "GHSA" => "ghsa",
            _ => "kedge",
        };
        json!({"type": kind, "name": id, "value": id})
    };
    std::iter::once(&finding.vulnerability).chain(others).map(identifier).collect()
}

/// Hex digits in the form of a UUID.
fn uuid(hex: &str) -> String {
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..32])
}
