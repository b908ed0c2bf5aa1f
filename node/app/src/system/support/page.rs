//! The index page of a support bundle. It needs no network, scripts or other files.

use super::subject::{LOG_FILE, RECORDS_FILE};
use super::{Files, NodeResponse};
use crate::system::diagnosis::{Finding, Level};
use kedge_artifact::text::escape_markup;
use kedge_artifact::time::Timestamp;
use std::fmt::Write as _;

/// The number of trailing lines that the page shows of each file. The archive has the full files.
const LOG_LINES: usize = 200;

const STYLE: &str = "body{font:15px/1.5 system-ui,sans-serif;margin:2rem auto;max-width:70rem;padding:0 1rem}\
    pre{background:#f4f4f4;padding:.8rem;overflow:auto;max-height:30rem;font-size:12px}\
    td,th{text-align:left;padding:.3rem .8rem .3rem 0;vertical-align:top}\
    .fail{color:#a40000;font-weight:600}.warn{color:#8a5a00;font-weight:600}.ok{color:#1b6e1b}";

/// Renders the page. `subject` contains the records of the bundle's scan or job, if any.
pub(super) fn write(
    at: Timestamp,
    subject: Option<&str>,
    findings: &[Finding],
    nodes: &[NodeResponse<Files>],
) -> String {
    let mut out = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>kedge support bundle</title>\
         <style>{STYLE}</style><h1>kedge support bundle</h1><p>Made {at} by kedge {}.</p><h2>Findings</h2>",
        env!("CARGO_PKG_VERSION")
    );
    out.push_str("<table>");
    for finding in findings {
        let _ = write!(
            out,
            "<tr><td class=\"{}\">{}</td><td>{}</td><td>{}<br><small>{}</small></td></tr>",
            finding.level.as_str(),
            finding.level.as_str(),
            escape_markup(finding.check),
            escape_markup(&finding.message),
            escape_markup(&finding.advice)
        );
    }
    if findings.iter().all(|finding| finding.level == Level::Ok) {
        out.push_str("<tr><td>No check found a problem.</td></tr>");
    }
    out.push_str(
        "</table><p>Other files in this bundle: <code>cluster.json</code>, \
         <code>feeds.json</code>, <code>failed-jobs.json</code>, and a directory for each \
         node.</p>",
    );
    if let Some(records) = subject {
        let _ = write!(out, "<h2>{RECORDS_FILE}</h2><pre>{}</pre>", escape_markup(records));
    }
    for node in nodes {
        let _ = write!(out, "<h2>{} {}</h2>", node.node, escape_markup(&node.name));
        match &node.result {
            Ok(files) => files.iter().for_each(|(name, text)| write_file(&mut out, name, text)),
            Err(error) => {
                let _ =
                    write!(out, "<p class=\"fail\">did not respond: {}</p>", escape_markup(error));
            }
        }
    }
    out
}

fn write_file(out: &mut String, name: &str, text: &str) {
    let lines: Vec<&str> = text.lines().collect();
    let last = &lines[lines.len().saturating_sub(LOG_LINES)..];
    let open = if name == "status.txt" || name == LOG_FILE { " open" } else { "" };
    let _ = write!(
        out,
        "<details{open}><summary>{}, {} lines</summary><pre>{}</pre></details>",
        escape_markup(name),
        lines.len(),
        escape_markup(&last.join("\n"))
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_cluster::NodeId;

    #[test]
    fn html_is_escaped() {
        let finding = Finding::new(Level::Warn, "feeds", "<script>alert(1)</script>", "a & b");
        let files = vec![("log.txt".to_owned(), "<img src=x>".to_owned())];
        let name = "<b>".to_owned();
        let node = NodeResponse { node: NodeId(1), name, result: Ok(files) };
        let page = write(Timestamp(0), Some("<i>"), &[finding], &[node]);
        for raw in ["<script", "<img", "<b>", "<i>", "http"] {
            assert!(!page.contains(raw), "{raw} in {page}");
        }
        assert!(page.contains("a &amp; b"));
    }
}
