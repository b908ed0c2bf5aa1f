//! Warnings about a source whose data is still usable.

use crate::limits::CLOCK_MS;
use crate::outcome::{DocumentResult, DocumentState};
use kedge_artifact::time::Timestamp;
use kedge_feeds::Source;
use kedge_feeds::source::{AMAZON_EXTRAS, GO_ADVISORIES, is_alpine_community};

/// Returns a warning if the source's clock differs greatly from the local clock. The sync does not
/// depend on the source's clock, but the source's own timestamps do.
pub(crate) fn wrong_clock(source: Timestamp, now: Timestamp) -> Option<String> {
    let off = source.0 - now.0;
    let way = if off > 0 { "ahead of" } else { "behind" };
    (off.abs() > CLOCK_MS).then(|| {
        let days = off.abs() / CLOCK_MS;
        let unit = if days == 1 { "day" } else { "days" };
        format!("the source's clock is {days} {unit} {way} the local clock")
    })
}

/// Returns a warning if a mirror has only fixed vulnerabilities although upstream also publishes
/// unfixed ones.
pub(crate) fn only_fixed(source: &Source, documents: &[DocumentResult]) -> Option<String> {
    let lacks = |document: &&DocumentResult| {
        let is_read = matches!(document.state, DocumentState::Updated | DocumentState::Unchanged);
        source.omitted_variant(&document.document, &document.location).filter(|_| is_read)
    };
    let missing: Vec<String> = documents.iter().filter_map(|document| lacks(&document)).collect();
    let first = missing.first()?;
    Some(format!(
        "unfixed vulnerabilities are not reported: the mirror lacks {first}{}",
        match missing.len() {
            1 => String::new(),
            count => format!(" and {} more", count - 1),
        }
    ))
}

/// Returns a warning if the source lacks a document that has further findings.
pub(crate) fn fewer_findings(result: &DocumentResult) -> Option<String> {
    let effect = match (result.document.as_str(), &result.state) {
        (GO_ADVISORIES, DocumentState::Absent) => "GitHub's advisories and malware for Go",
        (AMAZON_EXTRAS, DocumentState::Absent) => "vulnerabilities in Amazon Linux 2 extras",
        (document, DocumentState::Absent) if is_alpine_community(document) => {
            "vulnerabilities in Alpine's community packages"
        }
        (_, DocumentState::Updated) if result.location.contains("/vex-feed/") => {
            let text =
                "vex/ is missing or outdated, and vex-feed/ omits some packages of RPM modules";
            return Some(text.to_owned());
        }
        _ => return None,
    };
    Some(format!("{effect} are not reported: the mirror lacks {}", result.document))
}
