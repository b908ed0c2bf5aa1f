//! Taking findings back.

use crate::document::Allowlist;
use crate::evaluation::AllowlistMatch;
use crate::ids::{older_ids, vulnerability_id};
use crate::items::{is_separator, is_vulnerability_id};
use crate::limits::ALLOWANCES_KNOWN_MAX;
use crate::pattern::{Expressions, Overrun, Pattern};
use kedge_artifact::finding::Finding;
use kedge_artifact::time::Timestamp;
use std::collections::HashMap;

/// The items of the allowlists of one mapping that have not expired.
#[derive(Default)]
pub(crate) struct Allowances<'a> {
    items: Vec<Item<'a>>,
    /// By gate, in lower case.
    gates: HashMap<String, OfGate<'a>>,
    /// What the items say of vulnerabilities, by the address of the finding: many rules find the same.
    vulnerabilities: HashMap<usize, Option<usize>>,
}

struct Item<'a> {
    list: &'a Allowlist,
    id: &'a str,
}

/// The items for one gate.
#[derive(Default)]
struct OfGate<'a> {
    /// First item for exactly this trigger id.
    exact: HashMap<&'a str, usize>,
    /// First item for this vulnerability in any package.
    any_package: HashMap<&'a str, usize>,
    /// Items whose trigger id is another pattern, in order.
    patterns: Vec<(usize, Pattern<'a>)>,
    /// What the patterns say of ids: many rules find the same things.
    known: HashMap<String, Option<usize>>,
    overrun: Overrun,
}

impl<'a> Allowances<'a> {
    /// Collects the items of `lists` that are in force at `now`. Items whose expiry or pattern
    /// cannot be read are not in force: an allowance must be understood to be granted.
    pub(crate) fn new(
        lists: &[&'a Allowlist],
        expressions: &'a Expressions,
        now: Timestamp,
    ) -> Self {
        let mut allowances = Self::default();
        for list in lists {
            for item in &list.items {
                let in_force = item
                    .expires_on
                    .as_deref()
                    .filter(|text| !text.trim().is_empty())
                    .is_none_or(|text| text.parse::<Timestamp>().is_ok_and(|at| at > now));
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

    /// The first item that takes a finding back, by its id or by one that `older` releases gave it. `gate`
    /// is in lower case.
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

    /// The same for a vulnerability in a package.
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

    /// Whether a pattern reached the backtracking limit. It did not accept that finding.
    pub(crate) fn has_overrun(&self) -> bool {
        self.gates.values().any(|gate| gate.overrun.occurred())
    }

    /// How a finding names an item.
    pub(crate) fn named(&self, index: usize) -> AllowlistMatch {
        let item = &self.items[index];
        AllowlistMatch {
            id: item.list.id.clone(),
            name: item.list.name.clone(),
            matched_rule_id: item.id.to_owned(),
        }
    }
}

impl OfGate<'_> {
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

/// The trigger ids of an item. It has one, but people paste several: they are taken apart when each
/// of them is an id beyond doubt, because names of packages may have blanks.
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

/// Whether a trigger id of an item is a pattern.
pub(crate) fn is_pattern(trigger_id: &str) -> bool {
    trigger_id.contains('*') || trigger_id.starts_with("regexp:")
}

/// The vulnerability of `VULNERABILITY+*`. Lists have thousands of these, so they are looked up.
fn in_any_package(trigger_id: &str) -> Option<&str> {
    trigger_id.strip_suffix("+*").filter(|id| !is_pattern(id) && !id.contains('+'))
}

/// Whether a trigger id of an item is tried on every finding.
pub(crate) fn is_tried(trigger_id: &str) -> bool {
    is_pattern(trigger_id) && in_any_package(trigger_id).is_none()
}
