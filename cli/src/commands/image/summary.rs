//! `kedgectl image summary`.

use crate::Session;
use crate::commands::package::report_index_coverage;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column};
use crate::output::table::{Cell, Tone};
use kedge_api::kedge::summary::{GetSummary, Summary};
use kedge_artifact::enrichment::KEV_MISSING_TEXT;
use serde::Serialize;

#[derive(Debug, Serialize)]
struct Row {
    subject: &'static str,
    kind: &'static str,
    /// Null if unknown.
    count: Option<u64>,
}

fn rows(summary: &Summary) -> Vec<Row> {
    let (analysis, verdicts, findings) = (summary.analysis, summary.verdicts, summary.findings);
    let images = [
        ("not analyzed", Some(analysis.not_analyzed)),
        ("analyzing", Some(analysis.analyzing)),
        ("analyzed", Some(analysis.analyzed)),
        ("analysis failed", Some(analysis.analysis_failed)),
        ("go", Some(verdicts.go)),
        ("warn", Some(verdicts.warn)),
        ("stop", Some(verdicts.stop)),
        ("without a verdict", Some(verdicts.none)),
        ("known exploited", summary.known_exploited_images),
    ];
    let findings = [
        ("critical", Some(findings.critical)),
        ("high", Some(findings.high)),
        ("medium", Some(findings.medium)),
        ("low", Some(findings.low)),
        ("negligible", Some(findings.negligible)),
        ("unknown", Some(findings.unknown)),
        ("fixable", Some(findings.fixable)),
        ("known exploited", findings.known_exploited),
    ];
    let row = |subject| move |(kind, count)| Row { subject, kind, count };
    let incomplete = summary.incomplete_assets.map(|count| ("incomplete verdict", Some(count)));

    let rows = images.map(row("images")).into_iter().chain(findings.map(row("findings")));
    rows.chain(incomplete.map(row("assets"))).collect()
}

pub(super) async fn run(session: &Session, output: &ListOutput) -> Result<Exit, Failure> {
    let summary = session.client()?.call(GetSummary {}).await?;
    let columns = [
        column("SUBJECT", |row: &Row| row.subject.into()),
        column("KIND", |row| row.kind.into()),
        column("COUNT", |row| match row.count {
            Some(count) => count.to_string().into(),
            None => Cell::toned("unknown", Tone::Warn),
        }),
    ];
    output.list_in(session.out, "Summary", &summary, &rows(&summary), &columns)?;
    report_index_coverage(session, summary.looked_at);
    if summary.incomplete_assets.is_some_and(|count| count > 0) {
        session.ui.note(
            "to list the incomplete verdicts, run 'kedgectl asset list --verdict incomplete'",
        );
    }
    if summary.known_exploited_images.is_none() {
        session.ui.warn(KEV_MISSING_TEXT);
    }
    Ok(Exit::Ok)
}
