//! `--ignore-file`: vulnerabilities that somebody has looked at and accepted, one a line.
//!
//! ```text
//! CVE-2030-1 openssl until=2030-06-30  # not reachable, see ticket 12
//! ```

use super::grype;
use crate::exit::Failure;
use crate::{Session, input, text};
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::time::Timestamp;
use std::path::{Path, PathBuf};

/// Read without being named, when it is in the folder where the command runs.
const USUAL_FILE: &str = ".kedgeignore";

/// Lines of one file: thousands are a policy, and belong into one.
const LINES_MAX: usize = 10_000;

/// One line.
#[derive(Debug, PartialEq, Eq)]
struct Entry {
    line: usize,
    id: String,
    /// Only in the package of this name.
    package: Option<String>,
    until: Option<Timestamp>,
    reason: String,
}

/// The entries of a file, or its rules when it is Grype's.
#[derive(Debug)]
pub(super) struct IgnoreFile {
    name: String,
    entries: Vec<Entry>,
    rules: Vec<grype::Rule>,
}

/// A file of our own lines may have any name. YAML begins with a key and a colon, or with a sign that no id has.
fn is_of_grype(path: &Path, content: &str) -> bool {
    let first =
        content.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
    let word = first.and_then(|line| line.split_whitespace().next()).unwrap_or_default();
    let is_id = word.starts_with(char::is_alphanumeric) && !word.ends_with(':');
    !is_id && path.extension().is_some_and(|end| end == "yaml" || end == "yml")
}

impl IgnoreFile {
    /// Reads the named files, else the usual one if it is there.
    pub(super) fn read_all(session: &Session, named: &[PathBuf]) -> Result<Vec<Self>, Failure> {
        let usual = Path::new(USUAL_FILE);
        if named.is_empty() && usual.is_file() {
            return Ok(vec![Self::read(session, usual)?]);
        }
        named.iter().map(|path| Self::read(session, path)).collect()
    }

    fn read(session: &Session, path: &Path) -> Result<Self, Failure> {
        let name = path.display().to_string();
        let bytes = input::document(path)?;
        let content = String::from_utf8_lossy(&bytes);
        let content = content.trim_start_matches('\u{feff}');
        let invalid = |what: String| Failure::error(what).code("ignore_file_invalid");
        let (entries, rules) = if is_of_grype(path, content) {
            let read = grype::parse(content).map_err(|what| invalid(format!("{name}: {what}")))?;
            for warning in &read.warnings {
                session.ui.warn(&format!("{name}: {warning}"));
            }
            (Vec::new(), read.rules)
        } else {
            (parse(content).map_err(|what| invalid(format!("{name}:{what}")))?, Vec::new())
        };
        let count = text::count(entries.len() + rules.len(), "entry");
        session.ui.finished("Ignore file", &format!("{name}, {count}"));
        Ok(Self { name, entries, rules })
    }

    /// Moves what is ignored to the suppressed findings, and tells what an entry no longer does.
    pub(super) fn apply(&self, session: &Session, matches: &mut Matches) {
        let now = text::now();
        let (over, valid): (Vec<_>, Vec<_>) =
            self.entries.iter().partition(|entry| entry.until.is_some_and(|until| until <= now));
        for entry in over {
            let place = format!("{}:{}", self.name, entry.line);
            session.ui.warn(&format!("{place}: {} is past its date and not ignored", entry.id));
        }
        let mut kept = Vec::new();
        for finding in std::mem::take(&mut matches.findings) {
            let entry = valid.iter().find(|entry| entry.is_about(&finding));
            let rule = self.rules.iter().find(|rule| rule.is_about(&finding));
            let by_entry = entry.map(|it| format!("{}:{} {}", self.name, it.line, it.reason));
            let by_rule = rule.map(|it| format!("{}, rule {} {}", self.name, it.number, it.reason));
            match by_entry.or(by_rule) {
                None => kept.push(finding),
                Some(place) => {
                    let (rule, reason) = ("ignore_file".to_owned(), place.trim_end().to_owned());
                    matches.suppressed.push(Suppressed { finding, rule, reason });
                }
            }
        }
        matches.findings = kept;
    }
}

impl Entry {
    fn is_about(&self, finding: &Finding) -> bool {
        let named = self.package.as_ref().is_none_or(|name| *name == finding.package_name);
        named && finding.is_about(&self.id)
    }
}

/// All entries, or the number of the first line that is none and what is wrong with it.
fn parse(content: &str) -> Result<Vec<Entry>, String> {
    let mut entries = Vec::new();
    for (index, whole) in content.lines().enumerate() {
        let line = index + 1;
        if line > LINES_MAX {
            return Err(format!("{line}: more than {LINES_MAX} lines (LINES_MAX); use a policy"));
        }
        let (text, reason) = whole.split_once('#').unwrap_or((whole, ""));
        let mut words = text.split_whitespace();
        let Some(id) = words.next() else { continue };
        let mut entry = Entry {
            line,
            id: id.to_owned(),
            package: None,
            until: None,
            reason: reason.trim().to_owned(),
        };
        for word in words {
            // The second form is that of `.trivyignore`.
            match word.strip_prefix("until=").or_else(|| word.strip_prefix("exp:")) {
                Some(date) => {
                    let end = format!("{date}T00:00:00Z").parse();
                    let end =
                        end.map_err(|_| format!("{line}: '{date}' is no date like 2030-12-31"));
                    entry.until = Some(end?);
                }
                None if entry.package.is_none() => entry.package = Some(word.to_owned()),
                None => return Err(format!("{line}: '{word}' is too much; a reason follows a #")),
            }
        }
        entries.push(entry);
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines() {
        let text =
            "# accepted\r\n\r\nCVE-1  # why\r\nGHSA-2 a/b until=2030-01-02\r\nCVE-3 exp:2030-01-02";
        let found = parse(text).unwrap();
        let entry = |line, id: &str, package: Option<&str>, dated: bool, reason: &str| Entry {
            line,
            id: id.into(),
            package: package.map(str::to_owned),
            until: dated.then(|| "2030-01-02T00:00:00Z".parse().unwrap()),
            reason: reason.into(),
        };
        assert_eq!(
            found,
            [
                entry(3, "CVE-1", None, false, "why"),
                entry(4, "GHSA-2", Some("a/b"), true, ""),
                entry(5, "CVE-3", None, true, ""),
            ]
        );
        assert!(parse("CVE-1 until=tomorrow").unwrap_err().starts_with("1: 'tomorrow'"));
        assert!(parse("\nCVE-1 a b").unwrap_err().starts_with("2: 'b'"));
    }
}
