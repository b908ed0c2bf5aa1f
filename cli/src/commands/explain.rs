//! `kedgectl explain`: shows why a finding was reported or suppressed.

use crate::Session;
use crate::commands::db::{DatabaseFlags, advisory_rows};
use crate::commands::scan::document::ScanDocument;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::limits::LINKS_SHOWN;
use crate::output::table::plain;
use crate::text;
use clap::Args;
use kedge_api::kedge::findings::Finding;
use kedge_artifact::vex::ATTACHED_VEX_NOT_APPLIED;
use kedge_matcher::{KERNEL_HEADERS, KERNEL_HEADERS_SUPPRESSED};
use std::fmt::Write;
use std::path::PathBuf;

/// Explain why a scan reported or suppressed a vulnerability
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// CVE, GHSA or other advisory ID
    id: String,
    /// Output of 'scan -o json', or - for standard input
    #[arg(long = "in", value_name = "FILE")]
    input: PathBuf,
    #[command(flatten)]
    database: DatabaseFlags,
}

pub(crate) fn run(session: &Session, args: &ExplainArgs) -> Result<Exit, Failure> {
    let document = ScanDocument::read(&input::text(&args.input)?)?;
    let about = |finding: &&Finding| {
        let ids = finding.aliases.iter().chain(&finding.cves).chain([&finding.vulnerability]);
        ids.into_iter().any(|id| id.eq_ignore_ascii_case(&args.id))
    };
    let mut text = String::new();
    for finding in document.findings.iter().filter(about) {
        text.push_str(&format_explanation(finding));
    }
    for suppressed in document.suppressed.iter().filter(|s| about(&&s.finding)) {
        text.push_str(&format_explanation(&suppressed.finding));
        let _ =
            writeln!(text, "  suppressed    {}: {}\n", suppressed.rule, plain(&suppressed.reason));
    }
    for remark in document.problems.iter().filter(|it| it.code == ATTACHED_VEX_NOT_APPLIED) {
        if document.findings.iter().filter(about).any(|it| it.vulnerability == remark.place) {
            let _ = writeln!(text, "note: {}", plain(&remark.message));
        }
    }
    if !text.is_empty() {
        session.out.print(text.as_bytes())?;
        return Ok(Exit::Ok);
    }
    let failure = Failure::not_found(format!("'{}' not found in the scan result", args.id));
    // The database may have the advisory for packages or versions that are not in the target.
    let known = args.database.open().and_then(|dataset| advisory_rows(&dataset, &args.id));
    let omits_headers = document.problems.iter().any(|it| it.code == KERNEL_HEADERS_SUPPRESSED)
        && document.suppressed.iter().all(|it| it.rule != KERNEL_HEADERS);
    Err(match known {
        Ok(rows) if !rows.is_empty() && omits_headers => failure.hint(
            "the result omits matches in kernel headers; include them with 'kedgectl scan \
             TARGET --show-suppressed -o json'",
        ),
        Ok(rows) if !rows.is_empty() && document.development_not_judged > 0 => {
            let packages = text::count(document.development_not_judged, "development package");
            failure
                .hint(format!("{packages} not checked; run 'kedgectl scan TARGET --dev -o json'"))
        }
        Ok(rows) if !rows.is_empty() => failure.hint(format!(
            "the database has {} for this ID, but no row matches a package in the target; \
             see 'kedgectl db search {}'",
            text::count(rows.len(), "row"),
            args.id
        )),
        Ok(_) | Err(_) => failure,
    })
}

/// Formats a finding and the details of its match as text.
pub(crate) fn format_explanation(finding: &Finding) -> String {
    let why = &finding.why;
    let package = &finding.package;
    let mut text = String::new();
    let mut line = |name: &str, value: String| {
        if !value.is_empty() {
            let _ = writeln!(text, "  {name:<13} {}", plain(&value));
        }
    };
    line("package", format!("{} {} ({})", package.name, package.version, package.kind));
    line("found at", package.path.clone());
    line("purl", package.purl.clone());
    let rule = match why.rule.as_str() {
        "distro" => "the package's own name in its distribution's feed",
        "distro_source" => "the source package's name in its distribution's feed",
        "cpe" => "the package's CPE, because no more specific data is available",
        _ => "the package's name in its ecosystem's feed",
    };
    line("looked up", format!("{} in {}: {rule}", why.searched_name, why.scope));
    line("assumed", why.assumed.clone().unwrap_or_default());
    line("record", format!("{} (read by {})", why.record, why.driver));
    line(
        "compared",
        format!("{} by {} rules with {}", why.compared_version, why.scheme, why.range),
    );
    line("also matched", why.related.join(", "));
    line("severity", finding.severity.clone());
    for statement in &finding.severities {
        let score = statement.score.map_or_else(String::new, |score| format!(" ({score})"));
        line("", format!("{}{score} by {}", statement.value, statement.source));
    }
    let fix = match finding.fix.versions.as_slice() {
        [] => finding.fix.state.replace('_', " "),
        versions => format!("{} {}", versions.join(", "), finding.fix.advisory),
    };
    line("fix", fix);
    if let Some(epss) = &finding.epss {
        line(
            "epss",
            format!(
                "{:.2}% probability in 30 days, higher than {:.0}% of all vulnerabilities",
                epss.score * 100.0,
                epss.percentile * 100.0
            ),
        );
    }
    if let Some(kev) = &finding.kev {
        line("exploited", format!("known since {}: {}", kev.added, kev.action));
    }
    for reference in finding.references.iter().take(LINKS_SHOWN) {
        line("see", reference.clone());
    }
    if let Some(more) = finding.references.len().checked_sub(LINKS_SHOWN + 1) {
        line("see", format!("{} more with -o json", more + 1));
    }

    let id = finding.cve.as_ref().unwrap_or(&finding.vulnerability);
    let others = [&finding.vulnerability].into_iter().chain(&finding.aliases);
    let others: Vec<&str> = others.filter(|other| *other != id).map(String::as_str).collect();
    let aliases =
        if others.is_empty() { String::new() } else { format!(" ({})", others.join(", ")) };
    let separator = if finding.summary.is_empty() { "" } else { ": " };
    format!("{}{}{separator}{}\n{text}\n", plain(id), plain(&aliases), plain(&finding.summary))
}
