//! Selects the digests or repositories that a new decision is recorded for.
//!
//! An image can be in several repositories. A decision for one of them must not spread to the
//! others, where it would also cover all later builds.

use super::asset::Asset;
use super::cache::Cache;
use super::candidates::Candidate;
use super::open_name::open_name;
use super::query::{FindingQuery, Grouping};
use crate::checks::names::repository_part;
use kedge_estate::Numbers;
use kedge_model::decision::Scope;
use kedge_model::team::NO_TEAM;
use std::collections::{BTreeSet, HashMap};

/// Numbers the places of a coverage.
pub(super) struct Places<'a> {
    cache: &'a Cache,
    query: &'a FindingQuery,
    scope: Scope,
    /// The findings of the selected rows, if these rows name an asset each.
    row_findings: Option<Vec<&'a Candidate<'a>>>,
    pub(super) indexes: HashMap<String, u32>,
    of_teams: HashMap<&'a str, Numbers>,
    /// The repositories that are in the name of a selected asset.
    displayed: BTreeSet<&'a str>,
    /// All repositories of the selected images that are in several.
    shared: BTreeSet<&'a str>,
    /// The teams that these images would have if they were in only one of the repositories.
    pub(super) shared_teams: BTreeSet<String>,
}

impl<'a> Places<'a> {
    pub(super) fn new(
        cache: &'a Cache,
        query: &'a FindingQuery,
        scope: Scope,
        selected: impl Iterator<Item = &'a Candidate<'a>>,
    ) -> Self {
        let selects_rows = matches!(query.rows, Some((Grouping::Asset | Grouping::Finding, _)));
        Self {
            cache,
            query,
            scope,
            row_findings: selects_rows.then(|| selected.collect()),
            indexes: HashMap::new(),
            of_teams: HashMap::new(),
            displayed: BTreeSet::new(),
            shared: BTreeSet::new(),
            shared_teams: BTreeSet::new(),
        }
    }

    pub(super) fn of(&mut self, assets: &Numbers) -> Numbers {
        match self.scope {
            Scope::Account => Numbers::new(),
            Scope::Asset | Scope::Repository => self.own(assets),
            Scope::Team => self.of_teams(assets),
        }
    }

    /// Returns the other repositories of the selected images that are covered, and those that are
    /// not.
    pub(super) fn other_repositories(&self) -> (BTreeSet<String>, BTreeSet<String>) {
        let shared = self.shared.iter().map(|name| (*name).to_owned());
        if self.scope == Scope::Asset {
            return (shared.collect(), BTreeSet::new());
        }

        let (mut covered, omitted): (BTreeSet<_>, _) =
            shared.partition(|name| self.indexes.contains_key(name));

        let is_requested = self.query.assets.repository.is_some();
        covered.retain(|name| !is_requested && !self.displayed.contains(name.as_str()));
        (covered, omitted)
    }

    fn of_teams(&mut self, assets: &Numbers) -> Numbers {
        let mut places = Numbers::new();
        for (team, set) in self.cache.teams.sets.iter().filter(|(_, set)| !set.is_disjoint(assets))
        {
            places |= self.own(&(set & assets));
            if &**team == NO_TEAM {
                continue;
            }

            if !self.of_teams.contains_key(&**team) {
                // An old image must not add a repository that now belongs to another team.
                let latest = self.cache.table.subset(set, |asset| asset.is_latest);
                let all = self.own(&latest);
                self.of_teams.insert(team, all);
            }
            places |= &self.of_teams[&**team];
        }
        places
    }

    /// Returns the digests or the repositories of these assets.
    fn own(&mut self, assets: &Numbers) -> Numbers {
        let mut places = Numbers::new();
        for number in assets {
            let asset = self.cache.table.asset(number);
            if let several @ [_, _, ..] = asset.waiver_repositories() {
                let Cache { teams, details, .. } = self.cache;
                self.shared.extend(several.iter().map(String::as_str));
                self.shared_teams
                    .extend(several.iter().map(|it| teams.in_repository(asset, it, details)));
            }

            let names = if self.scope == Scope::Asset {
                vec![asset.digest.to_string()]
            } else {
                let displayed = self.displayed_repository(number);
                self.displayed.insert(displayed);
                self.repositories(number, asset, displayed)
            };

            for name in names {
                let next = u32::try_from(self.indexes.len()).expect("assets have 32-bit numbers");
                places.insert(*self.indexes.entry(name).or_insert(next));
            }
        }
        places
    }

    /// Only a selected row follows the name in the list. Otherwise a repeated command with a digest
    /// would cover one more repository each time.
    fn displayed_repository(&self, number: u32) -> &'a str {
        let findings = self.row_findings.iter().flatten().copied();
        repository_part(open_name(self.cache, number, findings))
    }

    /// Returns the repositories of an asset that the selection refers to.
    fn repositories(&self, number: u32, asset: &Asset, displayed: &str) -> Vec<String> {
        let filter = &self.query.assets;
        let mut names = asset.waiver_repositories().to_vec();
        if asset.repositories.len() == 1 {
            return names;
        }

        let has_team_filter = !filter.teams.is_empty() || filter.visible_teams.is_some();
        if self.scope == Scope::Team || has_team_filter {
            let Cache { teams, details, .. } = self.cache;
            narrow(&mut names, |name| {
                teams.in_repository(asset, name, details) == teams.of(number)
            });
        }
        if self.scope == Scope::Team {
            return names;
        }

        let selects_assets = !filter.ids.is_empty() || self.row_findings.is_some();
        if let Some(pattern) = filter.repository.as_ref().map(|pattern| pattern.to_lowercase()) {
            let matches = |name: &str| asset.only_in(name).is_in_repository(&pattern);
            // The filter may select the image by a former name.
            if !names.iter().any(|name| matches(name)) {
                names.clone_from(&asset.repositories);
            }
            narrow(&mut names, matches);
        } else if selects_assets {
            narrow(&mut names, |name| name == displayed);
        }
        names
    }
}

/// Keeps the names that pass `accept`, unless none does.
fn narrow(names: &mut Vec<String>, accept: impl Fn(&str) -> bool) {
    if names.iter().any(|name| accept(name)) {
        names.retain(|name| accept(name));
    }
}

/// Returns the keys in the order of their values.
pub(super) fn in_order<K, V: Ord>(indexes: HashMap<K, V>) -> Vec<K> {
    let mut all: Vec<(K, V)> = indexes.into_iter().collect();
    all.sort_unstable_by(|(_, a), (_, b)| a.cmp(b));
    all.into_iter().map(|(key, _)| key).collect()
}
