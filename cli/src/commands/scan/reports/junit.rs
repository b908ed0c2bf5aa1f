//! JUnit XML, which most CI systems display. A finding or a violation is a failed test, a gap is a
//! skipped test, and an incomplete gate is a test with an error.

use super::{Entry, Report, advice, package, total};
use crate::output::table::plain;
use kedge_artifact::finding::display_id;
use kedge_artifact::text::escape_markup;
use kedge_assess::GateResult;
use kedge_policy::evaluation::with_cve;
use std::fmt::Write as _;

pub(crate) fn report(scan: &Report<'_>) -> String {
    let findings = &scan.findings;
    let mut cases = String::new();
    for finding in findings {
        cases.push_str(&failed(finding));
    }
    for violation in scan.violations() {
        let rule = escaped(&violation.rule);
        let text = escaped(&violation.message);
        let _ = writeln!(
            cases,
            "    <testcase classname=\"{rule}\" name=\"{text}\"><failure type=\"gate\" message=\"{text}\"/></testcase>"
        );
    }
    for gap in scan.gaps {
        let (code, text) = (escaped(&gap.code), escaped(&gap.to_string()));
        let _ = writeln!(
            cases,
            "    <testcase classname=\"not checked\" name=\"{code}\"><skipped message=\"{text}\"/></testcase>"
        );
    }

    let explanation = scan.gate.and_then(|gate| gate.explanation.as_deref()).map(escaped);
    let is_incomplete =
        scan.gate.is_some_and(|it| matches!(it.result, GateResult::Incomplete { .. }));
    if let Some(text) = explanation.as_ref().filter(|_| is_incomplete) {
        let _ = writeln!(
            cases,
            "    <testcase classname=\"gate\" name=\"incomplete\"><error message=\"{text}\"/></testcase>"
        );
    }
    if cases.is_empty() {
        cases.push_str("    <testcase classname=\"vulnerabilities\" name=\"none found\"/>\n");
    }
    cases.extend(explanation.map(|text| format!("    <system-out>{text}</system-out>\n")));

    let name = escaped(scan.target);
    let failed = findings.len() + scan.violations().len();
    let skipped = scan.gaps.len();
    let errors = usize::from(is_incomplete);
    let tests = (failed + skipped + errors).max(1);
    let counts = format!(
        "tests=\"{tests}\" failures=\"{failed}\" skipped=\"{skipped}\" errors=\"{errors}\""
    );
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <testsuites name=\"kedgectl scan: {}\">\n  \
         <testsuite name=\"{name}\" {counts}>\n{cases}  </testsuite>\n</testsuites>\n",
        total(findings)
    )
}

fn failed(finding: &Entry) -> String {
    let title = format!("{} {}", finding.vulnerability, finding.severity.title());
    let cve = Some(display_id(&finding.vulnerability, &finding.cves));
    let cve = cve.filter(|id| **id != finding.vulnerability).map(String::as_str);
    let mut text = with_cve(cve, &finding.summary);
    for line in [advice(finding).unwrap_or_default(), finding.path.clone()] {
        if !line.is_empty() {
            text.push('\n');
            text.push_str(&line);
        }
    }
    let text: Vec<String> = text.lines().map(escaped).collect();
    format!(
        "    <testcase classname=\"{}\" name=\"{}\"><failure type=\"{}\" message=\"{}\">{}</failure></testcase>\n",
        escaped(&package(finding)),
        escaped(&title),
        finding.severity,
        escaped(&format!("{title}: {}", package(finding))),
        text.join("\n")
    )
}

/// Escapes text for an attribute or element, replacing characters that XML does not allow.
fn escaped(text: &str) -> String {
    escape_markup(&plain(text)).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text() {
        assert_eq!(
            escaped("<a b=\"&\">\u{0}\u{ffff}\n"),
            "&lt;a b=&quot;&amp;&quot;&gt;\u{fffd}\u{fffd} "
        );
    }
}
