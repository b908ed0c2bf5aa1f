//! Matches policy findings against allowlists.

use crate::clock::Clock;
use crate::document::Allowlist;
use crate::evaluation::AllowlistMatch;
use crate::ids::{older_ids, vulnerability_id};
use crate::items::{is_separator, is_vulnerability_id};
use crate::limits::ALLOWANCES_KNOWN_MAX;
use crate::pattern::{Expressions, Overrun, Pattern};
use kedge_artifact::finding::Finding;
use kedge_artifact::time::Timestamp;
use std::collections::HashMap;

/// The unexpired items of one mapping's allowlists.
#[derive(Default)]
pub(crate) struct ActiveAllowlists<'a> {
    items: Vec<Item<'a>>,
    /// Keyed by lowercase gate name.
    gates: HashMap<String, GateItems<'a>>,
    /// Cached matches, keyed by the finding's address. Many rules report the same vulnerability.
    vulnerabilities: HashMap<usize, Option<usize>>,
}

struct Item<'a> {
    list: &'a Allowlist,
    id: &'a str,
}

#[derive(Default)]
struct GateItems<'a> {
    /// Index of the first item for each exact trigger ID.
    exact: HashMap<&'a str, usize>,
    /// Index of the first `VULNERABILITY+*` item for each vulnerability.
    any_package: HashMap<&'a str, usize>,
    /// Items with any other pattern, in order.
    patterns: Vec<(usize, Pattern<'a>)>,
    /// Cached pattern matches by trigger ID. Many rules report the same IDs.
    known: HashMap<String, Option<usize>>,
    overrun: Overrun,
}

impl<'a> ActiveAllowlists<'a> {
    /// Collects the items of `lists` that are in effect. An item with an invalid expiry or
    /// pattern waives nothing.
    pub(crate) fn new(
        lists: &[&'a Allowlist],
        expressions: &'a Expressions,
        clock: &Clock,
    ) -> Self {
        let mut allowances = Self::default();
        for list in lists {
            for item in &list.items {
                let in_force =
                    item.expires_on.as_deref().filter(|text| !text.trim().is_empty()).is_none_or(
                        |text| text.parse::<Timestamp>().is_ok_and(|at| !clock.has_reached(at)),
                    );
                if !in_force {
                    continue;
                }
                let index = allowances.items.len();
                let gate = allowances.gates.entry(item.gate.to_ascii_lowercase()).or_default();
                for id in trigger_ids(&item.trigger_id) {
                    if !is_pattern(id) {
                        gate.exact.entry(id).or_insert(index);
                    } else if let Some(vulnerability) = in_any_package(id) {
                        gate.any_package.entry(vulnerability).or_insert(index);
                    } else if let Ok(pattern) = expressions.pattern(id) {
                        gate.patterns.push((index, pattern));
                    }
                }
                allowances.items.push(Item { list, id: &item.id });
            }
        }
        allowances
    }

    /// Returns the first item that waives a finding. An item may match the current trigger ID, or
    /// one of the IDs from earlier releases that `older` returns. `gate` must be lowercase.
    pub(crate) fn find(
        &mut self,
        gate: &str,
        trigger_id: &str,
        older: impl FnOnce() -> Vec<String>,
    ) -> Option<usize> {
        let gate = self.gates.get_mut(gate)?;
        let newest = gate.find(trigger_id);
        newest.into_iter().chain(older().iter().filter_map(|id| gate.find(id))).min()
    }

    /// Returns the first item that waives a vulnerability finding.
    pub(crate) fn find_vulnerability(&mut self, gate: &str, finding: &Finding) -> Option<usize> {
        if !self.gates.contains_key(gate) {
            return None;
        }
        let address = std::ptr::from_ref(finding).addr();
        if let Some(known) = self.vulnerabilities.get(&address) {
            return *known;
        }
        let found = self.find(gate, &vulnerability_id(finding), || older_ids(finding));
        self.vulnerabilities.insert(address, found);
        found
    }

    /// Returns true if a pattern reached the backtracking limit, in which case it did not waive the
    /// finding.
    pub(crate) fn has_overrun(&self) -> bool {
        self.gates.values().any(|gate| gate.overrun.occurred())
    }

    pub(crate) fn named(&self, index: usize) -> AllowlistMatch {
        let item = &self.items[index];
        AllowlistMatch {
            id: item.list.id.clone(),
            name: item.list.name.clone(),
            matched_rule_id: item.id.to_owned(),
        }
    }
}

impl GateItems<'_> {
    fn find(&mut self, trigger_id: &str) -> Option<usize> {
        let exact = self.exact.get(trigger_id).copied();
        let vulnerability = trigger_id.split_once('+').map(|(vulnerability, _)| vulnerability);
        let any_package = vulnerability.and_then(|id| self.any_package.get(id).copied());
        self.by_pattern(trigger_id).into_iter().chain(exact).chain(any_package).min()
    }

    fn by_pattern(&mut self, trigger_id: &str) -> Option<usize> {
        if self.patterns.is_empty() {
            return None;
        }
        if let Some(known) = self.known.get(trigger_id) {
            return *known;
        }
        let found =
            self.patterns.iter().find(|(_, pattern)| pattern.matches(trigger_id, &self.overrun));
        let found = found.map(|(index, _)| *index);
        if self.known.len() >= ALLOWANCES_KNOWN_MAX {
            self.known.clear();
        }
        self.known.insert(trigger_id.to_owned(), found);
        found
    }
}

/// Returns the trigger IDs of an item. Users sometimes paste several IDs into one item. Package
/// names may contain spaces, so the text is split only if every part is clearly an ID.
pub(crate) fn trigger_ids(text: &str) -> Vec<&str> {
    if text.starts_with("regexp:") {
        return vec![text];
    }
    let parts: Vec<&str> = text.split(is_separator).filter(|part| !part.is_empty()).collect();
    let is_hash = |id: &str| id.len() == 32 && id.bytes().all(|b| b.is_ascii_hexdigit());
    let is_finding = |id: &str| {
        let vulnerability = id.split('+').next().unwrap_or_default();
        vulnerability.starts_with(|c: char| c.is_ascii_uppercase())
            && is_vulnerability_id(vulnerability)
    };
    match parts.len() {
        2.. if parts.iter().all(|id| is_hash(id) || is_finding(id)) => parts,
        _ => vec![text.trim()],
    }
}

pub(crate) fn is_pattern(trigger_id: &str) -> bool {
    trigger_id.contains('*') || trigger_id.starts_with("regexp:")
}

/// Returns the vulnerability ID of a `VULNERABILITY+*` pattern. Allowlists contain thousands of
/// these, so they go into a hash map.
fn in_any_package(trigger_id: &str) -> Option<&str> {
    trigger_id.strip_suffix("+*").filter(|id| !is_pattern(id) && !id.contains('+'))
}

/// Returns true if the pattern has to be tested against every finding.
pub(crate) fn needs_pattern_match(trigger_id: &str) -> bool {
    is_pattern(trigger_id) && in_any_package(trigger_id).is_none()
}
