//! `--ignore-file`: reviewed and accepted vulnerabilities, one per line. `accepted` parses the lines
//! about gaps.
//!
//! ```text
//! CVE-2030-1 openssl until=2030-06-30  # not reachable, see ticket 12
//! CVE-2030-2,CVE-2030-3 Jinja2,lodash@4.17.20
//! ```

use super::accepted::AcceptedGap;
use super::subject::{Copies, Subject};
use super::{grype, trivyignore};
use crate::exit::Failure;
use crate::{Session, input, text};
use kedge_artifact::finding::{Matches, Suppressed};
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_catalogers::yaml;
use kedge_matcher::is_same_name;
use std::path::{Path, PathBuf};

/// The rule of a finding that an ignore file suppresses.
pub(super) const RULE: &str = "ignore_file";

/// Read by default if it exists in the working directory.
const DEFAULT_FILE: &str = ".kedgeignore";

/// Maximum lines per file. Larger sets belong in a policy.
const LINES_MAX: usize = 10_000;

/// Maximum IDs and packages per line, because every ID is combined with every package.
const LINE_ITEMS_MAX: usize = 100;

/// Maximum unused entries that a warning lists. A file that many images share has hundreds of them.
const UNUSED_SHOWN_MAX: usize = 10;

/// One ID of a line.
#[derive(Debug, PartialEq, Eq)]
struct Entry {
    line: usize,
    id: String,
    /// Packages that the entry is limited to; empty for all.
    packages: Vec<String>,
    until: Option<Timestamp>,
    reason: String,
}

/// The entries of an ignore file, or the rules of a Grype configuration.
#[derive(Debug)]
pub(crate) struct IgnoreFile {
    pub(super) name: String,
    entries: Vec<Entry>,
    rules: Vec<grype::Rule>,
    gaps: Vec<AcceptedGap>,
}

/// Returns true for a YAML file. A native ignore file may have any name, so the content
/// is checked too. YAML starts with a key and a colon, or with a character that cannot start an ID.
fn is_yaml(path: &Path, content: &str) -> bool {
    let first =
        content.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
    let word = first.and_then(|line| line.split_whitespace().next()).unwrap_or_default();
    let is_id = word.starts_with(char::is_alphanumeric) && !word.ends_with(':');
    !is_id && path.extension().is_some_and(|end| end == "yaml" || end == "yml")
}

fn parse_yaml(content: &str) -> Result<grype::Configuration, String> {
    let document = yaml::document(content).map_err(|error| error.to_string())?;
    match (document.get(trivyignore::LIST), document.get("ignore")) {
        (Some(_), None) => trivyignore::parse(&document, text::now()),
        _ => grype::parse(&document),
    }
}

impl IgnoreFile {
    /// Reads the given files, or else `.kedgeignore` if it exists.
    pub(super) fn read_all(session: &Session, named: &[PathBuf]) -> Result<Vec<Self>, Failure> {
        let usual = Path::new(DEFAULT_FILE);
        if named.is_empty() && usual.is_file() {
            return Ok(vec![Self::read(session, usual)?]);
        }
        named.iter().map(|path| Self::read(session, path)).collect()
    }

    pub(crate) fn read(session: &Session, path: &Path) -> Result<Self, Failure> {
        let file = Self::parse(path, &input::text(path)?, &|warning| session.ui.warn(warning))?;

        let count = text::count(file.entries.len() + file.rules.len() + file.gaps.len(), "entry");
        session.ui.finished("Ignore file", &format!("{}, {count}", file.name));
        Ok(file)
    }

    pub(super) fn parse(path: &Path, bytes: &[u8], warn: &dyn Fn(&str)) -> Result<Self, Failure> {
        let name = path.display().to_string();
        let content = &*kedge_artifact::encoding::to_text(bytes);
        let invalid = |what: String| Failure::error(what).code("ignore_file_invalid");
        let mut gaps = Vec::new();
        let (entries, rules) = if is_yaml(path, content) {
            let read = parse_yaml(content).map_err(|what| invalid(format!("{name}: {what}")))?;
            for warning in &read.warnings {
                warn(&format!("{name}: {warning}"));
            }
            (Vec::new(), read.rules)
        } else {
            let is_trivy =
                path.file_name().is_some_and(|it| it.to_string_lossy().contains("trivyignore"));
            if !is_trivy && trivyignore::has_expiry_in_comment(content) {
                let advice =
                    "write until=DATE before the '#', or put 'trivyignore' in the file's name";
                warn(&format!("{name}: exp:DATE in a comment is ignored; {advice}"));
            }

            let entries =
                if is_trivy { parse(&trivyignore::to_native(content)) } else { parse(content) };
            gaps = parse_gaps(content).map_err(|what| invalid(format!("{name}:{what}")))?;
            (entries.map_err(|what| invalid(format!("{name}:{what}")))?, Vec::new())
        };
        Ok(Self { name, entries, rules, gaps })
    }

    pub(crate) fn uses_paths(&self) -> bool {
        self.rules.iter().flat_map(|rule| &rule.conditions).any(grype::Condition::uses_paths)
    }

    pub(super) fn reads_fix_states(&self) -> bool {
        let mut conditions = self.rules.iter().flat_map(|rule| &rule.conditions);
        conditions.any(|condition| matches!(condition, grype::Condition::FixState(_)))
    }

    /// Warns about expired and unused entries.
    pub(super) fn check_use(&self, session: &Session, sbom: &Sbom, matches: &Matches) {
        let copies = Copies::of(sbom);
        let findings: Vec<_> =
            matches.findings.iter().map(|it| Subject::local(it, &copies)).collect();
        let suppressed = matches.suppressed.iter().map(|it| Subject::local(&it.finding, &copies));
        self.warn(session, &findings, &suppressed.collect::<Vec<_>>());
    }

    /// Returns the place, expiry and reason of the entry that accepts a gap.
    pub(super) fn excuse(&self, gap: &Problem) -> Option<String> {
        let now = text::now();
        let entry = self.gaps.iter().find(|it| it.until > now && it.is_about(gap))?;

        let until = text::date(entry.until);
        Some(format!("accepted in {}:{} until {until}: {}", self.name, entry.line, entry.reason))
    }

    /// Warns about the entries for gaps that have expired or match no gap.
    pub(super) fn check_gap_use(&self, session: &Session, gaps: &[&Problem]) {
        for entry in &self.gaps {
            let start = format!("{}:{}: the entry for {}", self.name, entry.line, entry.code);
            if entry.until <= text::now() {
                session.ui.warn(&format!("{start} has expired and no longer applies"));
            } else if !gaps.iter().any(|gap| entry.is_about(gap)) {
                session.ui.warn(&format!("{start} matches no gap"));
            }
        }
    }

    /// Moves ignored findings to the suppressed list.
    pub(super) fn apply(&self, sbom: &Sbom, matches: &mut Matches) {
        let (now, copies) = (text::now(), Copies::of(sbom));
        for finding in std::mem::take(&mut matches.findings) {
            match self.reason(&Subject::local(&finding, &copies), now) {
                None => matches.findings.push(finding),
                Some(reason) => {
                    let rule = RULE.to_owned();
                    matches.suppressed.push(Suppressed { finding, rule, reason });
                }
            }
        }
    }

    /// Returns the location and reason of the entry that ignores each finding, or `None` if no
    /// entry does. Warns about expired and unused entries.
    pub(crate) fn reasons(
        &self,
        session: &Session,
        findings: &[Subject<'_>],
        suppressed: &[Subject<'_>],
    ) -> Vec<Option<String>> {
        self.warn(session, findings, suppressed);
        let now = text::now();
        findings.iter().map(|finding| self.reason(finding, now)).collect()
    }

    fn reason(&self, finding: &Subject<'_>, now: Timestamp) -> Option<String> {
        let entry = self.entries.iter().find(|it| !it.has_expired(now) && it.is_about(finding));
        let rule = self.rule(finding).filter(|_| self.uncovered_path(finding).is_none());
        let by_entry = entry.map(|it| format!("{}:{} {}", self.name, it.line, it.reason));
        let by_rule = rule.map(|it| format!("{}, rule {} {}", self.name, it.number, it.reason));
        by_entry.or(by_rule).map(|place| place.trim_end().to_owned())
    }

    fn rule(&self, copy: &Subject<'_>) -> Option<&grype::Rule> {
        self.rules.iter().find(|rule| rule.is_about(copy))
    }

    /// Returns the first copy of the finding's package that no rule matches.
    fn uncovered_path<'a>(&self, finding: &Subject<'a>) -> Option<&'a str> {
        finding.copies().find(|copy| self.rule(copy).is_none()).map(|copy| copy.path)
    }

    fn warn(&self, session: &Session, findings: &[Subject<'_>], suppressed: &[Subject<'_>]) {
        let now = text::now();
        let (over, valid): (Vec<_>, Vec<_>) =
            self.entries.iter().partition(|entry| entry.has_expired(now));
        for entry in over {
            let place = format!("{}:{}", self.name, entry.line);
            session.ui.warn(&format!(
                "{place}: the entry for {} has expired and no longer applies",
                entry.id
            ));
        }
        for finding in findings {
            if let Some(rule) = finding.copies().find_map(|copy| self.rule(&copy))
                && let Some(path) = self.uncovered_path(finding)
            {
                session.ui.warn(&format!(
                    "{}: rule {} does not suppress {}, because {} is also in {path}",
                    self.name, rule.number, finding.vulnerability, finding.package_name
                ));
            }
        }
        self.warn_unused(session, &valid, findings, suppressed);
    }

    /// Warns about unused entries. An entry counts as used even if VEX or another file suppresses
    /// its finding.
    fn warn_unused(
        &self,
        session: &Session,
        entries: &[&Entry],
        findings: &[Subject<'_>],
        suppressed: &[Subject<'_>],
    ) {
        let all = || findings.iter().chain(suppressed);
        let mut unused = Vec::new();
        for entry in entries.iter().filter(|entry| !all().any(|finding| entry.is_about(finding))) {
            let Entry { line, id, packages, .. } = entry;
            match findings.iter().find(|finding| finding.is_about(id)) {
                Some(finding) => session.ui.warn(&format!(
                    "{}:{line}: unused entry: {id} is reported for {} {}, not for {}",
                    self.name,
                    finding.package_name,
                    finding.package_version,
                    packages.join(", ")
                )),
                None => unused.push(format!("{id} (line {line})")),
            }
        }
        let copies = || all().flat_map(|finding| finding.copies());
        let rules = self.rules.iter().filter(|rule| !copies().any(|copy| rule.is_about(&copy)));
        unused.extend(rules.map(|rule| format!("rule {}", rule.number)));
        if !unused.is_empty() {
            let more = unused.len().saturating_sub(UNUSED_SHOWN_MAX);
            let more = if more == 0 { String::new() } else { format!(" and {more} more") };
            unused.truncate(UNUSED_SHOWN_MAX);
            let (name, unused) = (&self.name, unused.join(", "));
            session
                .ui
                .warn(&format!("{name}: unused entries, which match no finding: {unused}{more}"));
        }
    }
}

impl Entry {
    fn has_expired(&self, now: Timestamp) -> bool {
        self.until.is_some_and(|until| until <= now)
    }

    fn is_about(&self, finding: &Subject<'_>) -> bool {
        finding.is_about(&self.id)
            && (self.packages.is_empty() || self.packages.iter().any(|it| is_package(it, finding)))
    }
}

/// Returns true if `given` names the finding's package. These forms are accepted, each with an
/// optional `@VERSION`: the name in any spelling that its ecosystem allows, the source package, a
/// Maven artifact without its group, and a package URL.
fn is_package(given: &str, finding: &Subject<'_>) -> bool {
    if given.starts_with("pkg:") {
        return finding.has_purl(given);
    }
    let (kind, own) = (finding.package_kind, finding.package_name);
    let version = given.strip_suffix(finding.package_version);
    let name = version.and_then(|it| it.strip_suffix('@')).unwrap_or(given);
    let artifact = own.split_once(':').filter(|_| kind == PackageKind::Java).map(|(_, it)| it);
    let mut names = [own, finding.searched_name].into_iter().chain(artifact);
    names.any(|known| is_same_name(kind, known, name))
}

/// Returns true for `CVE-2030-1`, `GHSA-…`, `UBUNTU-CVE-…` and the like, and false for Perl's `DBD-SQLite`.
fn is_id(word: &str) -> bool {
    let Some((prefix, rest)) = word.split_once('-') else { return false };
    let is_numbered = rest.starts_with(|c: char| c.is_ascii_digit()) || rest.starts_with("CVE-");
    ["CVE", "GHSA"].iter().any(|known| known.eq_ignore_ascii_case(prefix))
        || is_numbered && prefix.len() > 1 && prefix.bytes().all(|byte| byte.is_ascii_uppercase())
}

/// Parses all entries. An error starts with the number of the first invalid line.
fn parse(content: &str) -> Result<Vec<Entry>, String> {
    let mut entries = Vec::new();
    for (index, text) in content.lines().enumerate() {
        let line = index + 1;
        if AcceptedGap::parse(line, text).is_none() {
            entries.extend(parse_line(line, text).map_err(|what| format!("{line}: {what}"))?);
        }
        if line.max(entries.len()) > LINES_MAX {
            return Err(format!(
                "{line}: more than {LINES_MAX} lines or IDs; use a policy instead"
            ));
        }
    }
    Ok(entries)
}

fn parse_gaps(content: &str) -> Result<Vec<AcceptedGap>, String> {
    let parse = |(text, line)| {
        Some(AcceptedGap::parse(line, text)?.map_err(|what| format!("{line}: {what}")))
    };
    content.lines().zip(1..=LINES_MAX).filter_map(parse).collect()
}

pub(super) fn expiry(date: &str) -> Result<Timestamp, String> {
    let start_of_day = format!("{date}T00:00:00Z").parse();
    start_of_day.map_err(|_| format!("'{date}' is not a date like 2030-12-31"))
}

fn parse_line(line: usize, whole: &str) -> Result<Vec<Entry>, String> {
    let (text, reason) = whole.split_once('#').unwrap_or((whole, ""));
    let (mut ids, mut packages, mut until) = (Vec::new(), Vec::new(), None);
    for item in text.split(',') {
        for (index, word) in item.split_whitespace().enumerate() {
            // `exp:` is the syntax of `.trivyignore`.
            if let Some(date) = word.strip_prefix("until=").or_else(|| word.strip_prefix("exp:")) {
                until = Some(expiry(date)?);
            } else if packages.is_empty() && (ids.is_empty() || is_id(word)) {
                ids.push(word);
            } else if is_id(word) {
                return Err(format!("'{word}' follows a package; put it on a line of its own"));
            } else if packages.is_empty() || index == 0 {
                packages.push(word.to_owned());
            } else {
                return Err(format!("unexpected '{word}'; start a reason with #"));
            }
        }
        if ids.len() + packages.len() > LINE_ITEMS_MAX {
            return Err(format!("more than {LINE_ITEMS_MAX} IDs and packages; split the line"));
        }
    }
    let entry = |id: &str| Entry {
        line,
        id: id.to_owned(),
        packages: packages.clone(),
        until,
        reason: reason.trim().to_owned(),
    };
    Ok(ids.into_iter().map(entry).collect())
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
            packages: package.map(str::to_owned).into_iter().collect(),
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
        assert!(parse("\nCVE-1 a b").unwrap_err().starts_with("2: unexpected 'b'"));
    }
}
