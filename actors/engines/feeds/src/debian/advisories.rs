//! Parses Debian's security advisory lists, from which the tracker is built.
//!
//! Format: `data/DSA/list` and `data/DLA/list` in
//! <https://salsa.debian.org/security-tracker-team/security-tracker>, newest first. An entry is a
//! line with a date, ID and title, followed by indented lines: the CVE IDs in braces, and for each
//! release a package with its fixed version or a status in angle brackets:
//!
//! ```text
//! [13 Mar 2030] DSA-9001-1 rails - security update
//!     {CVE-2030-1001 CVE-2030-1002}
//!     [bookworm] - rails 2:6.1.7+dfsg-3~deb12u1
//! ```
//!
//! The tracker's export drops unsupported releases, but these lists keep them. Each advisory
//! becomes a descriptive record without rows, and each of its CVEs becomes a record with the rows,
//! as in the tracker. For releases that the tracker covers, only the tracker's rows are used (see
//! `dataset/joined.rs`).

use crate::debian::release;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{json, limits, record, text};
use kedge_artifact::advisory::{Advisory, Affected, FixState, Level};
use kedge_artifact::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

struct Entry<'a> {
    id: &'a str,
    /// The ID without its revision number: `DSA-9001`.
    base: &'a str,
    date: Option<Timestamp>,
    title: &'a str,
    cves: Vec<String>,
    /// Release, package, and fixed version or status.
    fixes: Vec<(&'a str, &'a str, &'a str)>,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let bytes = json::read_all(input, limits::SMALL_DOCUMENT_BYTES, "document size in bytes")?;
    let document = String::from_utf8(bytes)
        .map_err(|_| ParseError::Format("advisory list is not valid UTF-8".into()))?;
    let mut entries = entries(&document, out);
    // Process the oldest first, so that an advisory precedes its revisions.
    entries.reverse();
    let mut first: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut fixed: BTreeSet<(&str, &str, &str)> = BTreeSet::new();
    for mut entry in entries {
        // A revision without CVE IDs corrects the original advisory and inherits its CVEs.
        let inherits = entry.cves.is_empty();
        if inherits {
            entry.cves = first.get(entry.base).cloned().unwrap_or_default();
        } else {
            first.entry(entry.base).or_insert_with(|| entry.cves.clone());
        }
        let mut rows: Vec<Affected> = Vec::new();
        for fix in &entry.fixes {
            // A corrective update does not make the originally fixed version vulnerable again.
            let news = fixed.insert((entry.base, fix.0, fix.1));
            if news || !inherits {
                rows.extend(row(&entry, fix));
            }
        }
        for cve in entry.cves.iter().filter(|_| !rows.is_empty()) {
            let vulnerability = record::vulnerability(driver, cve);
            out.advisory(Advisory { vulnerability, affected: rows.clone() });
        }
        out.advisory(notice(driver, entry));
    }
    Ok(())
}

/// Returns the record for the advisory itself.
fn notice(driver: &str, entry: Entry<'_>) -> Advisory {
    let mut vulnerability = record::vulnerability(driver, entry.id);
    let url = format!("https://security-tracker.debian.org/tracker/{}", entry.id);
    vulnerability.references = record::link(&url);
    vulnerability.upstream = entry.cves;
    vulnerability.published = entry.date;
    vulnerability.summary = text::line(entry.title, limits::SUMMARY_CHARS);
    Advisory { vulnerability, affected: Vec::new() }
}

fn row(entry: &Entry<'_>, &(release, package, version): &(&str, &str, &str)) -> Option<Affected> {
    let scope = record::distro("debian", release, "");
    let open = |state| Some(record::open(&scope, package, Level::Source, state));
    match version {
        "<not-affected>" => Some(record::unaffected(&scope, package, Level::Source)),
        "<end-of-life>" | "<ignored>" => open(FixState::WontFix),
        "<no-dsa>" | "<postponed>" => open(FixState::Deferred),
        "<unfixed>" => open(FixState::NotFixed),
        // `<undetermined>`, `<removed>` and unknown statuses carry no version information.
        word if word.starts_with('<') => None,
        version => {
            let mut row = record::fixed(&scope, package, Level::Source, version);
            row.fix.advisory = entry.id.to_owned();
            row.fix.available = entry.date;
            Some(row)
        }
    }
}

fn entries<'a>(document: &'a str, out: &mut Output<'_>) -> Vec<Entry<'a>> {
    let mut entries: Vec<Entry<'a>> = Vec::new();
    let mut usable = false;
    for (line, number) in document.lines().zip(1usize..) {
        if line.trim().is_empty() {
            continue;
        }
        if !line.starts_with([' ', '\t']) {
            let entry = head(line);
            usable = entry.is_some();
            if entry.is_none() {
                out.skip(
                    "debian_advisory_unusable",
                    &format!("line {number}"),
                    "expected a date and an advisory ID",
                );
            }
            entries.extend(entry);
            continue;
        }
        let Some(entry) = entries.last_mut().filter(|_| usable) else { continue };
        // Some of the oldest statuses are written as notes.
        let content = line.trim();
        let content = content.strip_prefix("NOTE: ").unwrap_or(content);
        if let Some(ids) = content.strip_prefix('{') {
            entry.cves.extend(record::cves(ids.trim_end_matches('}').split_whitespace()));
        } else if content.starts_with('[') {
            match fix(content) {
                Some(fix) => entry.fixes.push(fix),
                None => out.omit("unknown_line"),
            }
        }
    }
    entries
}

/// Parses a line such as `[13 Mar 2030] DSA-9001-1 rails - security update`.
fn head(line: &str) -> Option<Entry<'_>> {
    let (date, rest) = line.strip_prefix('[')?.split_once(']')?;
    let (id, title) = rest.trim_start().split_once(' ').unwrap_or((rest.trim_start(), ""));
    let known = id.starts_with("DSA-") || id.starts_with("DLA-");
    if !known || !text::is_id(id) {
        return None;
    }
    let base = match id.match_indices('-').nth(1) {
        Some((at, _)) => &id[..at],
        None => id,
    };
    let (cves, fixes) = (Vec::new(), Vec::new());
    Some(Entry { id, base, date: day(date), title, cves, fixes })
}

/// Parses a date such as `13 Mar 2030`.
fn day(text: &str) -> Option<Timestamp> {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let mut words = text.split_whitespace();
    let (day, month, year) = (words.next()?, words.next()?, words.next()?);
    let month = MONTHS.iter().position(|name| month.starts_with(name))? + 1;
    format!("{year}-{month:02}-{day:0>2}").parse().ok()
}

/// Parses a line such as `[bookworm] - rails 2:6.1.7-3 (medium)`.
fn fix(content: &str) -> Option<(&str, &str, &str)> {
    let (codename, rest) = content.strip_prefix('[')?.split_once(']')?;
    let mut words = rest.trim_start().strip_prefix('-')?.split_whitespace();
    let (package, version) = (words.next()?, words.next()?);
    let usable =
        text::is_word(package, limits::NAME_CHARS) && text::is_word(version, limits::VERSION_CHARS);
    usable.then_some((release(codename)?, package, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heads_and_fixes() {
        let entry = head("[3 Sep 2002] DSA-160 scrollkeeper - insecure file").unwrap();
        assert_eq!((entry.id, entry.base), ("DSA-160", "DSA-160"));
        assert_eq!(entry.date, "2002-09-03".parse().ok());
        assert_eq!(head("[03 Sep 2030] DLA-3380-2 x - y").unwrap().base, "DLA-3380");
        assert!(head("[03 Sep 2030] XSA-1 x").is_none() && head("<html>").is_none());
        assert_eq!(
            fix("[sarge] - perl 5.8.4-8 (bug #1; medium)"),
            Some(("3.1", "perl", "5.8.4-8"))
        );
        assert_eq!(fix("[etch] - clamav <end-of-life>"), Some(("4", "clamav", "<end-of-life>")));
        assert_eq!(fix("[newer] - a 1"), Some(("newer", "a", "1")));
    }
}
