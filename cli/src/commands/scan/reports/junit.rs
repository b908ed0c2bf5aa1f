//! JUnit XML, which most CI systems display. A finding is a failed test and a gap is a skipped
//! test.

use super::{Entry, Report, advice, package, total};
use crate::output::table::plain;
use kedge_artifact::finding::display_id;
use kedge_artifact::text::escape_markup;
use kedge_policy::evaluation::with_cve;
use std::fmt::Write as _;

pub(crate) fn report(scan: &Report<'_>) -> String {
    let findings = &scan.findings;
    let mut cases = String::new();
    for finding in findings {
        cases.push_str(&failed(finding));
    }
    for gap in scan.gaps {
        let (code, text) = (escaped(&gap.code), escaped(&gap.to_string()));
        let _ = writeln!(
            cases,
            "    <testcase classname=\"not checked\" name=\"{code}\"><skipped message=\"{text}\"/></testcase>"
        );
    }
    if cases.is_empty() {
        cases.push_str("    <testcase classname=\"vulnerabilities\" name=\"none found\"/>\n");
    }
    let (name, failed, skipped) = (escaped(scan.target), findings.len(), scan.gaps.len());
    let tests = (failed + skipped).max(1);
    let counts =
        format!("tests=\"{tests}\" failures=\"{failed}\" skipped=\"{skipped}\" errors=\"0\"");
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
