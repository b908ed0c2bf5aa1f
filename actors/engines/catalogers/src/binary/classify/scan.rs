//! Streaming search for versions in one file.
//!
//! Bytes are collected into overlapping windows at fixed file offsets, so the result does not
//! depend on the chunk sizes.

use super::super::limits::{
    CLASSIFIER_OVERLAP_BYTES, CLASSIFIER_VERSION_BYTES_MAX, CLASSIFIER_WINDOW_BYTES,
};
use super::rules::{Classifiers, Rule};
use crate::{blank, cpe};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use regex::bytes::Regex;
use std::sync::Arc;

/// Search state of the classifiers for one file.
pub(in super::super) struct ClassifierScan {
    set: Arc<Classifiers>,
    searches: Vec<RuleSearch>,
    window: Vec<u8>,
    /// The number in the file name, such as `3.11` of `python3.11`.
    number: String,
}

/// A rule and the version that each of its patterns has matched.
struct RuleSearch {
    rule: usize,
    found: Vec<Option<String>>,
}

impl ClassifierScan {
    /// Starts a search for a file name. Returns `None` if no classifier matches the name.
    pub(in super::super) fn of(set: &Arc<Classifiers>, file_name: &str) -> Option<Box<Self>> {
        let rules = set.of_name(file_name);
        if rules.is_empty() {
            return None;
        }
        let searches = rules.into_iter().filter_map(|rule| {
            let patterns = set.rule(rule)?.patterns.len();
            Some(RuleSearch { rule, found: vec![None; patterns] })
        });
        Some(Box::new(Self {
            searches: searches.collect(),
            set: Arc::clone(set),
            window: Vec::new(),
            number: number(file_name).to_owned(),
        }))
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
            hunt.found.first().is_some_and(Option::is_some) || self.is_shadowed(index)
        })
    }

    /// Returns true if an earlier rule of the same group has matched.
    fn is_shadowed(&self, index: usize) -> bool {
        let group =
            |hunt: &RuleSearch| self.set.rule(hunt.rule).map_or("", |rule| rule.group.as_str());
        let own = group(&self.searches[index]);
        let has = |hunt: &RuleSearch| group(hunt) == own && hunt.found.iter().any(Option::is_some);
        !own.is_empty() && self.searches[..index].iter().any(has)
    }

    fn search(&mut self, is_last: bool) {
        for index in 0..self.searches.len() {
            if self.is_shadowed(index) {
                continue;
            }
            let hunt = &mut self.searches[index];
            let Some(rule) = self.set.rule(hunt.rule) else { continue };
            let number = if rule.number_of_name { self.number.as_str() } else { "" };
            for (pattern, found) in rule.patterns.iter().zip(&mut hunt.found) {
                // This pattern has matched, so the patterns with lower priority are not needed.
                if found.is_some() {
                    break;
                }
                if let Ok(regex) = pattern.regex() {
                    *found = version(regex, &self.window, is_last, number);
                }
            }
        }
    }

    /// Returns the identified packages after the last chunk.
    pub(in super::super) fn finish(mut self) -> Vec<Package> {
        self.search(true);
        let found = (0..self.searches.len()).filter(|index| !self.is_shadowed(*index));
        let found = found.filter_map(|index| {
            let hunt = &self.searches[index];
            let version = hunt.found.iter().flatten().next()?;
            package(self.set.rule(hunt.rule)?, version)
        });
        found.collect()
    }
}

/// Returns the first valid version in the window. A match that reaches the end of the window may be
/// incomplete. Unless this is the last window, such a match is skipped here and found again in the
/// next window.
fn version(regex: &Regex, window: &[u8], is_last: bool, number: &str) -> Option<String> {
    let complete = |end: usize| is_last || end < window.len();
    regex.captures_iter(window).find_map(|captures| {
        let whole = captures.get(0).filter(|whole| complete(whole.end()))?;
        let version = captures.name("version").filter(|_| !whole.is_empty())?.as_bytes();
        let fits = (1..=CLASSIFIER_VERSION_BYTES_MAX).contains(&version.len());
        let version = std::str::from_utf8(version).ok().filter(|_| fits)?;
        is_in_series(version, number).then(|| version.to_owned())
    })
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
