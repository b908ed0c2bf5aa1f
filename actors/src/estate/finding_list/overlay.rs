//! Resolves triage decisions to sets of assets.
//!
//! The table holds findings as they are before decisions. A query splits an entry by these sets, so
//! a decision changes the counts without any matching.

use super::record::Record;
use super::table::Table;
use crate::checks::decisions::{ActiveDecision, ActiveDecisions, CoverageIndex};
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_model::decision::Scope;
use std::collections::HashMap;
use std::sync::Arc;

/// A coverage, with its sets of places replaced by sets of assets.
pub(super) struct Resolved {
    coverage: Arc<CoverageIndex>,
    sets: Vec<Numbers>,
}

impl Resolved {
    pub(super) fn new(table: &Table, scope: Scope, coverage: Arc<CoverageIndex>) -> Self {
        let mut assets: Vec<Vec<u32>> = vec![Vec::new(); coverage.places.len()];
        for (name, place) in &coverage.places {
            let Some(own) = assets.get_mut(*place as usize) else { continue };
            match scope {
                Scope::Asset => {
                    own.extend(name.parse::<Digest>().ok().and_then(|it| table.number(&it)))
                }
                Scope::Repository | Scope::Team | Scope::Account => {
                    own.extend(table.in_repository(name));
                }
            }
        }
        let resolve = |set: &Vec<u32>| match scope {
            Scope::Account => table.all(),
            Scope::Asset | Scope::Repository | Scope::Team => {
                set.iter().filter_map(|place| assets.get(*place as usize)).flatten().collect()
            }
        };
        Self { sets: coverage.sets.iter().map(resolve).collect(), coverage }
    }

    pub(super) fn reaches(&self, assets: &Numbers) -> bool {
        self.sets.iter().any(|set| !set.is_disjoint(assets))
    }

    /// Returns the sets of assets in which the record is covered.
    pub(super) fn sets_for<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = &'a Numbers> {
        let subjects = ids(record).filter_map(|id| self.coverage.subjects.get(id)).flatten();
        let own = subjects.filter(|it| it.is_in(record.kind, &record.package, &record.version));
        own.filter_map(|subject| self.sets.get(subject.set))
    }
}

fn ids(record: &Record) -> impl Iterator<Item = &String> {
    std::iter::once(&record.id).chain(Some(&record.advisory).filter(|it| **it != record.id))
}

#[derive(Default)]
pub(super) struct Overlay {
    decisions: Arc<ActiveDecisions>,
    /// In the order of `decisions`.
    resolved: Vec<Resolved>,
    /// Positions in `resolved`, by vulnerability ID.
    positions: HashMap<String, Vec<usize>>,
}

impl Overlay {
    pub(super) fn update(
        &mut self,
        table: &Table,
        decisions: Arc<ActiveDecisions>,
        have_assets_changed: bool,
    ) {
        let is_same = Arc::ptr_eq(&self.decisions, &decisions);
        if !is_same {
            self.positions.clear();
            for (position, decision) in decisions.all.iter().enumerate() {
                for id in decision.coverage.vulnerabilities() {
                    self.positions.entry(id.clone()).or_default().push(position);
                }
            }
        }
        if !is_same || have_assets_changed {
            let resolve = |it: &Arc<ActiveDecision>| {
                Resolved::new(table, it.row.scope, Arc::clone(&it.coverage))
            };
            self.resolved = decisions.all.iter().map(resolve).collect();
        }
        self.decisions = decisions;
    }

    /// Returns the decisions about a record, newest first, each with a set of assets that it covers.
    pub(super) fn about<'a>(
        &'a self,
        record: &'a Record,
    ) -> impl Iterator<Item = (&'a Arc<ActiveDecision>, &'a Numbers)> {
        let mut positions: Vec<usize> =
            ids(record).filter_map(|id| self.positions.get(id)).flatten().copied().collect();
        positions.sort_unstable();
        positions.dedup();
        positions.into_iter().flat_map(move |position| {
            let decision = &self.decisions.all[position];
            self.resolved[position].sets_for(record).map(move |set| (decision, set))
        })
    }
}
