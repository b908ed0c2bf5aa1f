//! Parses the archive of Chainguard's OSV v3 feed, which succeeds the secdb of Wolfi and Chainguard.
//!
//! Format: `docs/osv_v3_feed.md` in <https://github.com/chainguard-dev/vulnerability-scanner-support>.
//! A record is about one component of a package on one architecture, so over a hundred records can
//! share a package and a vulnerability. They are merged, and reported with the upstream ID as in
//! the secdb. The CVSS vectors are not read, so that a rating does not depend on the document.

use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{alpine, archive, limits, record, text};
use kedge_artifact::advisory::{Advisory, Affected, FixState, Level, Scope, Verdict};
use kedge_version::Scheme;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

#[derive(Deserialize)]
struct Record<'a> {
    id: &'a str,
    withdrawn: Option<IgnoredAny>,
    #[serde(borrow, default, deserialize_with = "null_default")]
    upstream: Vec<&'a str>,
    #[serde(borrow, default, deserialize_with = "null_default")]
    affected: Vec<Entry<'a>>,
}

#[derive(Deserialize)]
struct Entry<'a> {
    #[serde(borrow)]
    package: Package<'a>,
    ranges: [Range; 1],
    ecosystem_specific: Option<Components>,
}

#[derive(Deserialize)]
struct Package<'a> {
    ecosystem: &'a str,
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow, default)]
    purl: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Range {
    events: Vec<Event>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Event {
    /// Always `0`.
    Introduced(IgnoredAny),
    Fixed(String),
}

#[derive(Deserialize)]
struct Components {
    #[serde(default, deserialize_with = "null_default")]
    components: Vec<Component>,
}

#[derive(Deserialize)]
struct Component {
    #[serde(default)]
    latest_event_status: OpenStatus,
}

/// The reason why a component has no fix, from the least to the most urgent.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
enum OpenStatus {
    /// A scanner's match that Chainguard has not reviewed.
    #[serde(rename = "detection")]
    Detected,
    #[serde(rename = "fix_not_planned", alias = "analysis_not_planned")]
    NotPlanned,
    /// `true_positive_determination`, `pending_upstream_fix` and any future status.
    #[default]
    #[serde(other)]
    Confirmed,
}

#[derive(Clone, Copy)]
enum Status {
    FalsePositive,
    Fixed(WordId),
    Open(OpenStatus),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct WordId(u32);

/// Stores each name, ID and version once.
#[derive(Default)]
struct Words {
    ids: HashMap<Rc<str>, WordId>,
    texts: Vec<Rc<str>>,
}

impl Words {
    fn intern(&mut self, word: &str) -> WordId {
        if let Some(id) = self.ids.get(word) {
            return *id;
        }

        let id = WordId(u32::try_from(self.texts.len()).expect("the number of words is limited"));
        let word: Rc<str> = word.into();
        self.ids.insert(Rc::clone(&word), id);
        self.texts.push(word);
        id
    }

    fn text(&self, id: WordId) -> &str {
        &self.texts[id.0 as usize]
    }
}

/// The status of one component. All statements are in memory, because the archive is not sorted.
struct Statement {
    package: WordId,
    vulnerability: WordId,
    architecture: WordId,
    status: Status,
}

#[derive(Default)]
struct Table {
    words: Words,
    statements: Vec<Statement>,
    /// Pairs of a vulnerability and one of its aliases.
    aliases: BTreeSet<(WordId, WordId)>,
}

/// The merged statements for one architecture. The default stands for only false positives.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Outcome<'a> {
    highest_fix: Option<&'a str>,
    open: Option<OpenStatus>,
}

/// Parses the entries of the OSV ecosystem that has the feed's name.
pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let mut table = Table::default();
    archive::each_record_within(input, archive::CHAINGUARD, out, &mut |name, bytes, out| {
        if let Err(reason) = table.add_record(driver, bytes) {
            out.skip("osv_record_unusable", name, reason);
        }
    })?;

    table.check_size()?;
    if table.statements.is_empty() && out.skipped == 0 {
        return Err(ParseError::Format(format!("the archive has no advisories for {driver}")));
    }

    let scope = record::distro(driver, "rolling", "");
    table.statements.sort_unstable_by_key(|it| (it.vulnerability, it.package));

    for statements in
        table.statements.chunk_by(|left, right| left.vulnerability == right.vulnerability)
    {
        let id = statements[0].vulnerability;
        let mut vulnerability = record::vulnerability(driver, table.words.text(id));
        vulnerability.aliases = table.aliases_of(id);

        // The result must not depend on the order of the archive.
        let mut packages: Vec<_> =
            statements.chunk_by(|left, right| left.package == right.package).collect();
        packages.sort_unstable_by_key(|group| table.words.text(group[0].package));

        for groups in packages.chunks(limits::CHAINGUARD_RECORD_PACKAGES) {
            let affected = groups.iter().flat_map(|group| table.rows(&scope, group)).collect();
            out.advisory(Advisory { vulnerability: vulnerability.clone(), affected });
        }
    }
    Ok(())
}

impl Table {
    fn check_size(&self) -> Result<(), ParseError> {
        let name_count = self.words.texts.len() + self.aliases.len();
        for (name, count, limit) in [
            ("number of statements", self.statements.len(), limits::CHAINGUARD_STATEMENTS),
            ("number of distinct names and versions", name_count, limits::CHAINGUARD_NAMES),
        ] {
            if count > limit {
                return Err(ParseError::Limit { name, limit: limit as u64 });
            }
        }
        Ok(())
    }

    fn add_record(&mut self, driver: &str, bytes: &[u8]) -> Result<(), String> {
        let mut record: Record<'_> = json::record(bytes).map_err(|error| error.to_string())?;
        record.affected.retain(|entry| entry.package.ecosystem.eq_ignore_ascii_case(driver));
        if record.withdrawn.is_some() || record.affected.is_empty() {
            return Ok(());
        }

        if record.upstream.len() > limits::IDS {
            return Err(format!("number of upstream IDs exceeds the limit of {}", limits::IDS));
        }
        if record.upstream.is_empty() {
            record.upstream.push(record.id);
        }
        let (ids, aliases) = alpine::ids(&record.upstream.join(" "));
        if ids.is_empty() {
            return Err("the record has no valid vulnerability ID".into());
        }

        for id in &ids {
            self.check_size().map_err(|error| error.to_string())?;

            let vulnerability = self.words.intern(id);
            self.aliases.extend(aliases.iter().map(|it| (vulnerability, self.words.intern(it))));
            for entry in &record.affected {
                self.add_entry(vulnerability, entry)?;
            }
        }
        Ok(())
    }

    fn add_entry(&mut self, vulnerability: WordId, entry: &Entry<'_>) -> Result<(), &'static str> {
        let Package { name, purl, .. } = &entry.package;
        let architecture = purl.split(['?', '&']).find_map(|part| part.strip_prefix("arch="));
        let is_name = |word: &str| text::is_word(word, limits::NAME_CHARS);
        if !is_name(name) || !architecture.is_none_or(is_name) {
            return Err("package name or architecture is empty, too long or not printable");
        }

        let status = match entry.ranges[0].events.as_slice() {
            [Event::Introduced(_)] => {
                let components = entry.ecosystem_specific.iter().flat_map(|it| &it.components);
                Status::Open(components.map(|it| it.latest_event_status).max().unwrap_or_default())
            }
            [Event::Introduced(_), Event::Fixed(version)] if version == "0" => {
                Status::FalsePositive
            }
            [Event::Introduced(_), Event::Fixed(version)]
                if text::is_word(version, limits::VERSION_CHARS) =>
            {
                Status::Fixed(self.words.intern(version))
            }
            _ => return Err("the range is not one interval with a valid fixed version"),
        };

        let package = self.words.intern(name);
        let architecture = self.words.intern(architecture.unwrap_or("noarch"));
        self.statements.push(Statement { package, vulnerability, architecture, status });
        Ok(())
    }

    fn aliases_of(&self, id: WordId) -> Vec<String> {
        let pairs = self.aliases.range((id, WordId(0))..=(id, WordId(u32::MAX))).take(limits::IDS);
        let mut aliases: Vec<String> =
            pairs.map(|(_, alias)| self.words.text(*alias).to_owned()).collect();

        aliases.sort_unstable();
        aliases
    }

    /// Merges the statements about one package and vulnerability.
    fn rows(&self, scope: &Scope, group: &[Statement]) -> Vec<Affected> {
        let name = self.words.text(group[0].package);
        let mut outcomes: BTreeMap<&str, Outcome<'_>> = BTreeMap::new();
        for statement in group {
            let outcome = outcomes.entry(self.words.text(statement.architecture)).or_default();
            match statement.status {
                Status::FalsePositive => {}
                Status::Fixed(version) => outcome.add_fix(self.words.text(version)),
                Status::Open(status) => outcome.open = outcome.open.max(Some(status)),
            }
        }

        // Many vulnerabilities are recorded for one architecture only, although all builds have the
        // same source. Rows therefore name an architecture only if the outcomes differ.
        let first = outcomes.values().next().copied().unwrap_or_default();
        let is_uniform = outcomes.values().all(|outcome| *outcome == first);
        let mut rows = Vec::new();
        if is_uniform {
            rows.extend(first.rows(scope, name));
        } else {
            for (architecture, outcome) in outcomes {
                for mut row in outcome.rows(scope, name) {
                    row.qualifiers.architectures.push(architecture.to_owned());
                    rows.push(row);
                }
            }
        }

        // A false positive in an origin package must not suppress the findings of its subpackages.
        if rows.is_empty() {
            return vec![record::unaffected(scope, name, Level::Binary)];
        }

        // The name is that of a subpackage or of an origin, and the record does not state which.
        let with_origin = |row: Affected| [Affected { level: Level::Source, ..row.clone() }, row];
        rows.into_iter().flat_map(with_origin).collect()
    }
}

impl<'a> Outcome<'a> {
    fn add_fix(&mut self, version: &'a str) {
        // An invalid version is kept, so that matching reports it.
        let replaces = |known: &str| match Scheme::Apk.compare(version, known) {
            Ok(order) => order.is_gt(),
            Err(_) => Scheme::Apk.validate(known).is_ok(),
        };
        if self.highest_fix.is_none_or(|known| known != version && replaces(known)) {
            self.highest_fix = Some(version);
        }
    }

    /// A package is fixed when all of its components are. An unreviewed match does not hide a fix.
    fn rows(self, scope: &Scope, name: &str) -> Vec<Affected> {
        let open = |state| record::open(scope, name, Level::Binary, state);
        let undecided = match self.open {
            Some(OpenStatus::Confirmed) => return vec![open(FixState::NotFixed)],
            Some(OpenStatus::NotPlanned) => return vec![open(FixState::WontFix)],
            Some(OpenStatus::Detected) => {
                Some(Affected { verdict: Verdict::UnderInvestigation, ..open(FixState::Unknown) })
            }
            None => None,
        };

        let fixed = self.highest_fix.map(|it| record::fixed(scope, name, Level::Binary, it));
        fixed.into_iter().chain(undecided).collect()
    }
}
