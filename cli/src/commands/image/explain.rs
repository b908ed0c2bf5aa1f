//! `image explain`.

use super::names::repository_and_digest;
use crate::Session;
use crate::commands::explain::format_explanation;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, wraps};
use crate::output::table::plain;
use clap::Args;
use kedge_api::kedge::findings::{Absence, ExplainQuery, ExplainVulnerability, Explanation};
use std::fmt::Write;

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Image tag or digest
    image: String,
    /// CVE, GHSA or other advisory ID
    vulnerability: String,
    #[command(flatten)]
    output: ListOutput,
}

/// Explains why a vulnerability is reported, suppressed or absent.
pub(crate) async fn run(session: &Session, args: ExplainArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let (repository, image_digest) = repository_and_digest(session, &client, &args.image).await?;
    let vulnerability = args.vulnerability;
    let query = ExplainQuery { repository };
    let answer = client.call(ExplainVulnerability { image_digest, vulnerability, query }).await?;
    show(session, &args.output, &answer, "image")
}

/// `noun` is the kind of asset.
pub(crate) fn show(
    session: &Session,
    output: &ListOutput,
    answer: &Explanation,
    noun: &str,
) -> Result<Exit, Failure> {
    if output.is_plain() {
        session.out.print(text(answer, noun).as_bytes())?;
        return Ok(Exit::Ok);
    }
    let columns = [
        column("REASON", |row: &Absence| row.reason.as_str().into()),
        column("PACKAGE", |row: &Absence| row.package.as_str().into()),
        wraps("TEXT", |row: &Absence| row.text.as_str().into()),
        column("RECORD", |row: &Absence| row.record.as_str().into()),
    ];
    output.list_in(session.out, "Explanation", answer, &answer.absences, &columns)?;
    Ok(Exit::Ok)
}

fn text(answer: &Explanation, noun: &str) -> String {
    let mut text = String::new();
    for finding in &answer.findings {
        text.push_str(&format_explanation(finding));
    }
    for taken in &answer.suppressed {
        text.push_str(&format_explanation(&taken.finding));
        let _ = writeln!(text, "  suppressed    {}: {}\n", taken.rule, plain(&taken.reason));
    }
    if answer.findings.is_empty() && answer.suppressed.is_empty() {
        let _ = writeln!(text, "{} is not reported for this {noun}:", plain(&answer.vulnerability));
    } else if !answer.absences.is_empty() {
        text.push_str("not reported for:\n");
    }
    for absence in &answer.absences {
        let package = if absence.package.is_empty() { "" } else { &absence.package };
        let record = if absence.record.is_empty() {
            String::new()
        } else {
            format!(" [{}]", absence.record)
        };
        let separator = if package.is_empty() { "" } else { ": " };
        let line = format!("{package}{separator}{}{record}", absence.text);
        let _ = writeln!(text, "  {}", plain(&line));
    }
    for remark in &answer.remarks {
        let _ = writeln!(text, "note: {}", plain(remark));
    }
    text
}
