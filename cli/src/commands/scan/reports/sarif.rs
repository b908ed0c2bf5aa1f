//! SARIF 2.1.0 (OASIS) for GitHub code scanning and editors: one rule per vulnerability and one
//! result per finding and file, and likewise for violations. Gaps and the reasons of a gate are
//! notifications of the run.

use super::occurrences::{Occurrence, find_lines};
use super::{Entry, Report, VERSION, Violation, advice, fingerprint, package, web_page};
use crate::limits::SARIF_RESULTS_MAX;
use kedge_api::kedge::fix_plan::{FixStep, FixStepKind};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::display_id;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;

const SCHEMA: &str = "https://json.schemastore.org/sarif-2.1.0.json";

pub(crate) fn report(scan: &Report<'_>) -> Value {
    // A rule has one severity, which comes from its first finding.
    let mut occurrences = scan.occurrences();
    occurrences.sort_by_key(|it| Reverse(it.finding.severity));
    occurrences.truncate(SARIF_RESULTS_MAX);
    if let Some(directory) = scan.directory {
        find_lines(directory, &mut occurrences);
    }
    let mut hashes = LineHashes::default();
    let mut rules: Vec<Value> = Vec::new();
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    let mut results = Vec::new();
    let fixes = fixes(scan.steps);
    for occurrence in &occurrences {
        let finding = occurrence.finding;
        let index = *places.entry(&finding.vulnerability).or_insert_with(|| {
            // A plan names a finding by its CVE ID if it has exactly one.
            let id = display_id(&finding.vulnerability, &finding.cves);
            rules.push(rule(finding, fixes.get(id.as_str()).map_or("", String::as_str)));
            rules.len() - 1
        });
        results.push(result(scan, occurrence, index, &hashes.assign(scan.prefix, occurrence)));
    }

    for violation in scan.violations().iter().take(SARIF_RESULTS_MAX - results.len()) {
        let index = *places.entry(&violation.rule).or_insert_with(|| {
            rules.push(json!({"id": violation.rule, "shortDescription": {"text": violation.rule}}));
            rules.len() - 1
        });
        results.push(violation_result(scan, violation, index));
    }

    let warning = |id: &str, text: String| json!({"level": "warning", "descriptor": {"id": id}, "message": {"text": text}});
    let gaps = scan.gaps.iter().map(|gap| warning(&gap.code, format!("Not checked: {gap}")));
    let omitted = omission(scan.findings.len()).into_iter().chain(scan.omitted_copies());
    let omitted = omitted.map(|text| warning("results_omitted", text));
    let gate = scan.gate.and_then(|gate| gate.explanation.as_ref());
    let gate = gate.map(
        |text| json!({"level": "error", "descriptor": {"id": "gate"}, "message": {"text": text}}),
    );
    let notifications: Vec<Value> = gaps.chain(omitted).chain(gate).collect();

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

/// Returns a warning if a report cannot include all findings.
pub(crate) fn omission(total: usize) -> Option<String> {
    let omitted = total.saturating_sub(SARIF_RESULTS_MAX);
    (omitted > 0).then(|| {
        format!(
            "the SARIF report omits the {omitted} least severe of {total} findings, because GitHub \
             accepts at most {SARIF_RESULTS_MAX}; use -o json for all findings"
        )
    })
}

/// Assigns the `primaryLocationLineHash`, by which GitHub recognizes an alert. It excludes the
/// version, so that an upgrade that fixes nothing does not reopen a dismissed alert.
#[derive(Default)]
struct LineHashes(BTreeMap<Digest, u32>);

impl LineHashes {
    fn assign(&mut self, prefix: Option<&str>, occurrence: &Occurrence<'_>) -> String {
        let Entry { vulnerability, package_kind, package_name, .. } = occurrence.finding;
        let path = occurrence.path.trim_start_matches('/');
        let path = format!("/{}{path}", prefix.unwrap_or_default());
        let key = format!("{vulnerability}\0{package_kind}\0{package_name}\0{path}");
        let hash = Digest::of(key.as_bytes());
        let count = self.0.entry(hash).or_default();
        *count += 1;
        format!("{}:{count}", &hash.hex()[..16])
    }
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

/// Returns the `security-severity`, from which GitHub derives its severity. It is the CVSS score
/// only if that agrees with kedge's severity, because a vendor may rate its build differently.
fn weight(finding: &Entry) -> f64 {
    let (range, middle) = match finding.severity {
        SeverityRank::Critical => (9.1..=10.0, 9.5),
        SeverityRank::High => (7.0..=8.9, 8.0),
        SeverityRank::Medium => (4.0..=6.9, 5.5),
        SeverityRank::Low => (0.1..=3.9, 2.0),
        SeverityRank::Negligible => return 0.1,
        // GitHub treats 0 as unrated.
        SeverityRank::Unknown => return 0.0,
    };
    finding.score.filter(|score| range.contains(score)).unwrap_or(middle)
}

const fn level(rank: SeverityRank) -> &'static str {
    match rank {
        SeverityRank::Critical | SeverityRank::High => "error",
        SeverityRank::Medium => "warning",
        SeverityRank::Low | SeverityRank::Negligible | SeverityRank::Unknown => "note",
    }
}

fn result(scan: &Report<'_>, occurrence: &Occurrence<'_>, rule: usize, line_hash: &str) -> Value {
    let Occurrence { finding, path, line } = *occurrence;
    let target = scan.target;
    let id = display_id(&finding.vulnerability, &finding.cves);
    let mut text = format!("{} in {}", id, package(finding));
    if let Some(advice) = advice(finding) {
        text.push_str(&format!(". {advice}"));
    }
    let place = if path.is_empty() { target } else { path };
    json!({
        "ruleId": finding.vulnerability,
        "ruleIndex": rule,
        "level": level(finding.severity),
        "message": {"text": text},
        "partialFingerprints": {
            "primaryLocationLineHash": line_hash,
            "kedgeFinding/v1": fingerprint(occurrence).hex()
        },
        "locations": [{
            "physicalLocation": {
                "artifactLocation": {"uri": relative(&scan.file(path))},
                "region": {"startLine": line}
            },
            "message": {"text": format!("{target}: {place}")}
        }]
    })
}

fn violation_result(scan: &Report<'_>, violation: &Violation, rule: usize) -> Value {
    let hash = Digest::of(format!("{}\0{}", violation.rule, violation.message).as_bytes());
    json!({
        "ruleId": violation.rule,
        "ruleIndex": rule,
        "level": "error",
        "message": {"text": violation.message},
        "partialFingerprints": {"primaryLocationLineHash": format!("{}:1", &hash.hex()[..16])},
        "locations": [{
            "physicalLocation": {
                "artifactLocation": {"uri": relative(&scan.file(&violation.path))},
                "region": {"startLine": violation.line.max(1)}
            }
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
    use kedge_artifact::package::Location;

    fn run(findings: Vec<Entry>) -> Value {
        let (target, prefix) = ("dir:api", Some("api/"));
        let scan = Report { target, prefix, findings, ..Report::default() };
        report(&scan)["runs"][0].take()
    }

    fn rated(severity: SeverityRank) -> Entry {
        Entry { severity, score: Some(9.8), ..Entry::default() }
    }

    #[test]
    fn a_rule_has_the_highest_severity_of_its_findings_regardless_of_cvss() {
        for (highest, expected) in [(SeverityRank::Medium, "5.5"), (SeverityRank::Critical, "9.8")]
        {
            let run = run(vec![rated(SeverityRank::Low), rated(highest)]);
            let rule = &run["tool"]["driver"]["rules"][0];
            assert_eq!(rule["properties"]["security-severity"], expected);
        }
    }

    #[test]
    fn the_least_severe_findings_are_omitted_beyond_the_limit() {
        let low = (0..SARIF_RESULTS_MAX + 2).map(|_| rated(SeverityRank::Low));
        let run = run(low.chain([rated(SeverityRank::High)]).collect());
        assert_eq!(run["results"].as_array().unwrap().len(), SARIF_RESULTS_MAX);
        assert_eq!(run["results"][0]["level"], "error");
        assert!(run["invocations"].to_string().contains("omits the 3 least severe of 25003"));
        assert_eq!(omission(SARIF_RESULTS_MAX), None);
    }

    #[test]
    fn copies_stay_within_the_limit_and_displace_no_finding() {
        let copies = vec![Location { path: "/b".into(), layer: None }; SARIF_RESULTS_MAX];
        let findings = vec![rated(SeverityRank::Low), rated(SeverityRank::High)];
        let scan = Report { findings, copies: vec![&copies[..5], &copies], ..Report::default() };
        let run = report(&scan)["runs"][0].take();
        let results = run["results"].as_array().unwrap();
        assert_eq!(results.len(), SARIF_RESULTS_MAX);
        assert_eq!(results.iter().filter(|it| it["level"] == "note").count(), 1);
        assert!(run["invocations"].to_string().contains("omits 7 results"));
    }

    #[test]
    fn a_line_hash_survives_an_upgrade_and_differs_between_copies() {
        let version = |text: &str| Entry {
            package_version: text.into(),
            purl: text.into(),
            ..Entry::default()
        };
        let hash = |run: &Value, index: usize| {
            run["results"][index]["partialFingerprints"]["primaryLocationLineHash"].clone()
        };
        let (before, after) = (run(vec![version("1")]), run(vec![version("2"), version("3")]));
        assert_eq!(hash(&before, 0), hash(&after, 0));
        assert_ne!(hash(&after, 0), hash(&after, 1));
    }

    #[test]
    fn a_member_of_an_archive_is_located_at_the_archive() {
        let run = run(vec![Entry { path: "/a.war!lib/b.jar".into(), ..Entry::default() }]);
        let location = &run["results"][0]["locations"][0]["physicalLocation"];
        assert_eq!(location["artifactLocation"]["uri"], "api/a.war");
    }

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
