//! Streaming search for versions in one file.
//!
//! Bytes are collected into overlapping windows at fixed file offsets, so the result does not
//! depend on the chunk sizes.

use super::super::golang::set_go_release;
use super::super::limits::{
    CLASSIFIER_OVERLAP_BYTES, CLASSIFIER_VERSION_BYTES_MAX, CLASSIFIER_WINDOW_BYTES,
};
use super::rules::{Classifiers, Role, Rule};
use crate::binary::PROGRAM_VERSION_UNKNOWN;
use crate::places::file_name;
use crate::{CatalogResult, blank, cpe};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::purl::{PurlParts, build};
use regex::bytes::Regex;
use std::sync::Arc;

/// Search state of the classifiers for one file.
pub(in super::super) struct ClassifierScan {
    set: Arc<Classifiers>,
    searches: Vec<RuleSearch>,
    window: Vec<u8>,
    path: String,
}

/// A rule and the result of each of its patterns.
struct RuleSearch {
    rule: usize,
    matches: Vec<Match>,
}

#[derive(Clone, PartialEq, Eq)]
enum Match {
    None,
    Version(String),
    Marker,
    /// A version that counts only together with a marker.
    Candidate(String),
    /// The pattern matched different candidates.
    Ambiguous,
}

impl Match {
    fn first<'a>(mut versions: impl Iterator<Item = &'a str>) -> Self {
        versions.next().map_or(Self::None, |version| Self::Version(version.to_owned()))
    }

    fn add_candidate(&mut self, version: &str) {
        if *self == Self::None {
            *self = Self::Candidate(version.to_owned());
        } else if matches!(self, Self::Candidate(earlier) if earlier != version) {
            *self = Self::Ambiguous;
        }
    }
}

impl RuleSearch {
    fn search(&mut self, rule: &Rule, path: &str, window: &[u8], is_last: bool) {
        let series = if rule.number_of_name { number(file_name(path)) } else { "" };

        for (pattern, result) in rule.patterns.iter().zip(&mut self.matches) {
            let is_open = matches!(result, Match::None | Match::Candidate(_));
            if is_open && let Ok(regex) = pattern.regex() {
                let in_window = versions(regex, window, is_last, series);
                match pattern.role {
                    Role::Version => *result = Match::first(in_window),
                    Role::Marker if regex.is_match(window) => *result = Match::Marker,
                    Role::PathVersion if is_last => {
                        *result = Match::first(versions(regex, path.as_bytes(), true, series));
                    }
                    Role::BareVersion => {
                        in_window.for_each(|version| result.add_candidate(version))
                    }
                    Role::Marker | Role::PathVersion => {}
                }
            }

            // The patterns with lower priority are not needed.
            if matches!(result, Match::Version(_)) {
                break;
            }
        }
    }

    /// Returns true if the file is the rule's product, with or without a version.
    fn is_identified(&self) -> bool {
        self.matches.iter().any(|result| matches!(result, Match::Version(_) | Match::Marker))
    }

    /// Returns the version of an identified product.
    fn version(&self) -> Option<&str> {
        self.matches.iter().find_map(|result| match result {
            Match::Version(version) | Match::Candidate(version) => Some(version.as_str()),
            Match::None | Match::Marker | Match::Ambiguous => None,
        })
    }
}

impl ClassifierScan {
    /// Starts a search for a file. Returns `None` if no classifier matches the path.
    pub(in super::super) fn of(set: &Arc<Classifiers>, path: &str) -> Option<Box<Self>> {
        let searches = set.of_name(file_name(path)).into_iter().filter_map(|index| {
            let rule = set.rule(index).filter(|rule| rule.accepts_directory(path))?;
            Some(RuleSearch { rule: index, matches: vec![Match::None; rule.patterns.len()] })
        });
        let searches: Vec<RuleSearch> = searches.collect();
        if searches.is_empty() {
            return None;
        }

        let set = Arc::clone(set);
        Some(Box::new(Self { set, searches, window: Vec::new(), path: path.to_owned() }))
    }

    /// Keeps only the rules for scripts, and returns true if any remain.
    pub(in super::super) fn is_text(&mut self) -> bool {
        let set = &self.set;
        self.searches.retain(|hunt| set.rule(hunt.rule).is_some_and(|rule| rule.text));
        !self.searches.is_empty()
    }

    pub(in super::super) fn feed(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.is_settled() {
            let room = CLASSIFIER_WINDOW_BYTES - self.window.len();
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.window.extend_from_slice(now);
            bytes = later;
            if self.window.len() == CLASSIFIER_WINDOW_BYTES {
                self.search(false);
                self.window.drain(..CLASSIFIER_WINDOW_BYTES - CLASSIFIER_OVERLAP_BYTES);
            }
        }
    }

    /// Returns true if every rule has matched its first pattern or is shadowed by an earlier rule.
    fn is_settled(&self) -> bool {
        self.searches.iter().enumerate().all(|(index, hunt)| {
            matches!(hunt.matches.first(), Some(Match::Version(_))) || self.is_shadowed(index)
        })
    }

    /// Returns true if an earlier rule of the same group has matched.
    fn is_shadowed(&self, index: usize) -> bool {
        let group =
            |hunt: &RuleSearch| self.set.rule(hunt.rule).map_or("", |rule| rule.group.as_str());
        let own = group(&self.searches[index]);
        let has = |hunt: &RuleSearch| group(hunt) == own && hunt.is_identified();
        !own.is_empty() && self.searches[..index].iter().any(has)
    }

    fn search(&mut self, is_last: bool) {
        for index in 0..self.searches.len() {
            if self.is_shadowed(index) {
                continue;
            }
            let hunt = &mut self.searches[index];
            let Some(rule) = self.set.rule(hunt.rule) else { continue };
            hunt.search(rule, &self.path, &self.window, is_last);
        }
    }

    /// Adds a package or a gap for each identified product, after the last chunk. `result` has the
    /// packages from the binary's own metadata.
    pub(in super::super) fn finish(mut self, result: &mut CatalogResult) {
        self.search(true);

        for (index, search) in self.searches.iter().enumerate() {
            let Some(rule) = self.set.rule(search.rule) else { continue };
            if !search.is_identified() || self.is_shadowed(index) {
                continue;
            }

            if let Some(package) = search.version().and_then(|version| package(rule, version)) {
                add(package, rule, &mut result.packages);
            } else if search.matches.contains(&Match::Marker)
                && !result.packages.iter().any(|package| has_version_of(package, rule))
            {
                let message = format!(
                    "{} was recognized, but its version could not be read, so it was not matched",
                    rule.package
                );
                let place = format!("/{}", self.path);
                result.problems.push(Problem::degraded(PROGRAM_VERSION_UNKNOWN, place, message));
            }
        }
    }
}

/// A rule without CPEs that names the file's main Go module only supplies that module's release.
fn add(package: Package, rule: &Rule, packages: &mut Vec<Package>) {
    let (kind, namespace, name) = &rule.purl;
    let module = format!("{namespace}/{name}");
    let main = packages.iter_mut().find(|it| kind == "golang" && it.name == module);

    match main.filter(|_| rule.cpes.is_empty()) {
        Some(main) => set_go_release(main, &package.version),
        None => packages.push(package),
    }
}

/// Returns true if another package in the same file gives the version of the rule's product.
fn has_version_of(package: &Package, rule: &Rule) -> bool {
    // The product is a dependency if a generated main module wraps it, as in Caddy's releases.
    let is_major = |part: &str| part.strip_prefix('v').is_some_and(|it| it.parse::<u32>().is_ok());
    let name = package.name.rsplit('/').find(|part| !is_major(part));
    let is_main = matches!(package.details, PackageDetails::Go { main: true, .. });

    let has_version = package.version.contains(|c: char| c.is_ascii_digit());
    has_version
        && (is_main || package.kind == PackageKind::Binary || name == Some(rule.package.as_str()))
}

/// Returns the valid versions in the window. A match that reaches the end of the window may be
/// incomplete. Unless this is the last window, such a match is skipped here and found again in the
/// next window.
fn versions<'a>(
    regex: &'a Regex,
    window: &'a [u8],
    is_last: bool,
    series: &'a str,
) -> impl Iterator<Item = &'a str> {
    let mut start = 0;
    let matches = std::iter::from_fn(move || {
        let captures = (start < window.len()).then(|| regex.captures_at(window, start))??;
        let whole = captures.get(0)?;

        // One zero byte both ends a C string and precedes the next.
        let shared_bytes = usize::from(whole.as_bytes().ends_with(b"\0"));
        start = (whole.end() - shared_bytes).max(whole.start() + 1);
        Some(captures.name("version").filter(|_| is_last || whole.end() < window.len()))
    });

    matches
        .flatten()
        .filter(|version| (1..=CLASSIFIER_VERSION_BYTES_MAX).contains(&version.len()))
        .filter_map(|version| std::str::from_utf8(version.as_bytes()).ok())
        .filter(move |version| is_in_series(version, series))
}

/// Returns true if a version belongs to the series `number`: 3.11.2 belongs to 3.11, but not to
/// 3.1.
fn is_in_series(version: &str, number: &str) -> bool {
    let rest = version.strip_prefix(number);
    rest.is_some_and(|rest| number.is_empty() || !rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// Returns the first number in a name: `3.11` for `libpython3.11.so.1.0`.
fn number(name: &str) -> &str {
    let rest = name.find(|c: char| c.is_ascii_digit()).map_or("", |start| &name[start..]);
    let end = rest.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(rest.len());
    rest[..end].trim_end_matches('.')
}

fn package(rule: &Rule, version: &str) -> Option<Package> {
    let mut package = blank::package(PackageKind::Binary, &rule.package, version)?;
    let (kind, namespace, name) = &rule.purl;
    package.purl = build(&PurlParts { kind, namespace, name, version, ..PurlParts::default() })?;
    let cpes = rule.cpes.iter();
    let cpes = cpes.map(|(vendor, product)| cpe::name('a', vendor, product, version, ""));
    let evidence = format!("classifier:{}", rule.name);
    package.details = PackageDetails::Program { evidence, cpes: cpes.collect() };
    Some(package)
}
