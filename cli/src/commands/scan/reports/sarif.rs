//! SARIF 2.1.0 (OASIS) for GitHub code scanning and editors: one rule per vulnerability and one
//! result per finding. Gaps are reported as notifications of the run.

use super::{Entry, Report, VERSION, advice, fingerprint, package, web_page};
use kedge_api::kedge::fix_plan::{FixStep, FixStepKind};
use kedge_artifact::advisory::SeverityRank;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SCHEMA: &str = "https://json.schemastore.org/sarif-2.1.0.json";

pub(crate) fn report(scan: &Report<'_>) -> Value {
    let findings = &scan.findings;
    let mut rules: Vec<Value> = Vec::new();
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    let mut results = Vec::new();
    let fixes = fixes(scan.steps);
    for finding in findings {
        let index = *places.entry(&finding.vulnerability).or_insert_with(|| {
            // A plan names a finding by its CVE ID if it has exactly one.
            let id = if let [only] = &finding.cves[..] { only } else { &finding.vulnerability };
            rules.push(rule(finding, fixes.get(id.as_str()).map_or("", String::as_str)));
            rules.len() - 1
        });
        results.push(result(finding, index, scan.target));
    }
    let notifications: Vec<Value> = scan
        .gaps
        .iter()
        .map(|gap| {
            json!({
                "level": "warning",
                "descriptor": {"id": gap.code},
                "message": {"text": format!("Not checked: {gap}")}
            })
        })
        .collect();
    json!({
        "$schema": SCHEMA,
        "version": "2.1.0",
        "runs": [{
            "tool": {"driver": {
                "name": "kedgectl",
                "version": VERSION,
                "rules": rules
            }},
            "invocations": [{
                "executionSuccessful": true,
                "toolExecutionNotifications": notifications
            }],
            "results": results
        }]
    })
}

/// Returns the description of the steps that fix each vulnerability.
fn fixes(steps: &[FixStep]) -> BTreeMap<&str, String> {
    let mut fixes: BTreeMap<&str, String> = BTreeMap::new();
    for step in steps {
        let mut packages: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for finding in &step.fixed {
            packages.entry(&finding.vulnerability).or_default().push(&finding.package);
        }
        for (id, names) in packages {
            fixes.entry(id).or_default().push_str(&fix(step, &names));
        }
    }
    fixes
}

/// Describes a step for a vulnerability in the named packages.
fn fix(step: &FixStep, names: &[&str]) -> String {
    let mut text = format!("Fix: {}. {}\n", step.headline(), step.description);
    if step.kind == FixStepKind::OsPackages && step.to.is_empty() {
        for package in step.packages.iter().filter(|it| names.contains(&it.name.as_str())) {
            text.push_str(&format!("Target version of {}: {}\n", package.name, package.to));
        }
    }
    for instruction in &step.instructions {
        // Indent the text, so that it stays intact where the help is rendered as Markdown.
        let code = instruction.text.replace('\n', "\n    ");
        text.push_str(&format!("\n{}:\n\n    {code}\n", instruction.label));
    }
    text + "\n"
}

fn rule(finding: &Entry, fix: &str) -> Value {
    let title = match finding.summary.trim() {
        "" => format!("{} in {}", finding.vulnerability, finding.package_name),
        summary => summary.to_owned(),
    };
    let text = if finding.details.trim().is_empty() { &title } else { &finding.details };
    let mut rule = json!({
        "id": finding.vulnerability,
        "shortDescription": {"text": title},
        "fullDescription": {"text": title},
        "help": {"text": format!("{fix}{text}")},
        "properties": {
            "tags": ["security", "vulnerability", finding.severity.as_str()],
            "security-severity": format!("{:.1}", weight(finding))
        }
    });
    if let Some(page) = web_page(finding) {
        rule["helpUri"] = page.into();
    }
    rule
}

/// Returns the numeric `security-severity`. A finding without a CVSS score gets a value in the CVSS
/// range of its severity.
fn weight(finding: &Entry) -> f64 {
    finding.score.unwrap_or(match finding.severity {
        SeverityRank::Critical => 9.5,
        SeverityRank::High => 8.0,
        SeverityRank::Medium => 5.5,
        SeverityRank::Low => 2.0,
        SeverityRank::Negligible | SeverityRank::Unknown => 0.0,
    })
}

const fn level(rank: SeverityRank) -> &'static str {
    match rank {
        SeverityRank::Critical | SeverityRank::High => "error",
        SeverityRank::Medium => "warning",
        SeverityRank::Low | SeverityRank::Negligible | SeverityRank::Unknown => "note",
    }
}

fn result(finding: &Entry, rule: usize, target: &str) -> Value {
    let mut text = format!("{} in {}", finding.vulnerability, package(finding));
    if let Some(advice) = advice(finding) {
        text.push_str(&format!(". {advice}"));
    }
    let place = if finding.path.is_empty() { target } else { &finding.path };
    json!({
        "ruleId": finding.vulnerability,
        "ruleIndex": rule,
        "level": level(finding.severity),
        "message": {"text": text},
        "partialFingerprints": {"kedgeFinding/v1": fingerprint(finding).hex()},
        "locations": [{
            "physicalLocation": {
                "artifactLocation": {"uri": relative(place)},
                // Consumers require a line number, but a package has none.
                "region": {"startLine": 1}
            },
            "message": {"text": format!("{target}: {place}")}
        }]
    })
}

/// Encodes a path as a relative URI reference (RFC 3986, section 4.2), so that no part looks like a
/// scheme.
fn relative(path: &str) -> String {
    let mut uri = String::with_capacity(path.len());
    for byte in path.trim_start_matches('/').bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'/' | b'.' | b'_' | b'-' | b'~' | b'@' => {
                uri.push(char::from(byte));
            }
            byte => uri.push_str(&format!("%{byte:02X}")),
        }
    }
    if uri.is_empty() { ".".to_owned() } else { uri }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_relative_references() {
        for (path, uri) in [
            ("/usr/lib/a b", "usr/lib/a%20b"),
            ("127.0.0.1:5000/app:1", "127.0.0.1%3A5000/app%3A1"),
            ("ä?#", "%C3%A4%3F%23"),
            ("", "."),
        ] {
            assert_eq!(relative(path), uri);
        }
    }
}
