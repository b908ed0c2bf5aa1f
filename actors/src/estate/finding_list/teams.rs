//! Assigns assets to teams by the account's ordered rules.

use super::asset::Asset;
use super::details::{Details, select_label};
use super::table::Table;
use kedge_artifact::digest::Digest;
use kedge_artifact::text::wildcard;
use kedge_estate::Numbers;
use kedge_model::team::{NO_TEAM, TeamRule, team_name_from};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// A Kubernetes namespace, or an ECS cluster, whose name is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Namespace {
    pub cluster: String,
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// False if the image is only declared here, or if the cluster has stopped reporting.
    pub is_running: bool,
}

/// Where each image is used, sorted by cluster and name.
pub type Namespaces = HashMap<Digest, Vec<Arc<Namespace>>>;

/// The assets of each team.
#[derive(Clone, Default)]
pub(super) struct Teams {
    /// With the repository patterns in lowercase.
    rules: Vec<TeamRule>,
    pub(super) namespaces: Arc<Namespaces>,
    /// Has no empty sets. The assets without a team are under [`NO_TEAM`].
    pub(super) sets: BTreeMap<Arc<str>, Numbers>,
    /// By asset number: the team, and the position of the rule.
    assigned: Vec<Option<(Arc<str>, Option<usize>)>>,
    /// By asset number: the position of the team in `sets`.
    positions: Vec<u32>,
}

impl Teams {
    pub(super) fn needs_labels(&self) -> bool {
        self.rules.iter().any(|rule| !rule.label.is_empty())
    }

    pub(super) fn of(&self, asset: u32) -> &str {
        self.assigned.get(asset as usize).and_then(Option::as_ref).map_or(NO_TEAM, |(team, _)| team)
    }

    /// Returns the teams of these assets, in descending order of their number of assets.
    pub(super) fn ranked(&self, assets: &Numbers) -> Vec<String> {
        let mut counts = vec![0_u64; self.sets.len()];
        assets.iter().for_each(|number| counts[self.positions[number as usize] as usize] += 1);

        let counts = counts.into_iter().map(Reverse).zip(self.sets.keys());
        let mut teams: Vec<_> = counts.filter(|(Reverse(count), _)| *count > 0).collect();
        teams.sort_unstable();
        teams.into_iter().map(|(_, team)| team.to_string()).collect()
    }

    /// Returns the assets of these teams.
    pub(super) fn assets(&self, names: &[String]) -> Numbers {
        let sets = names.iter().filter_map(|name| self.sets.get(name.as_str()));
        sets.fold(Numbers::new(), |all, set| all | set)
    }

    /// Assigns the changed assets, and all others that new rules or namespaces affect. Without
    /// `namespaces`, the last known ones are used.
    pub(super) fn update(
        &mut self,
        (table, details): (&Table, &Details),
        mut rules: Vec<TeamRule>,
        namespaces: Option<&Arc<Namespaces>>,
        mut changed: Numbers,
    ) {
        rules.iter_mut().for_each(|rule| rule.repository = rule.repository.to_lowercase());
        if rules != self.rules {
            self.rules = rules;
            changed |= table.all();
        }
        if let Some(new) = namespaces.filter(|new| !Arc::ptr_eq(new, &self.namespaces)) {
            let old = std::mem::replace(&mut self.namespaces, Arc::clone(new));
            if self.rules.iter().any(TeamRule::needs_workload) {
                let moved = old.keys().chain(new.keys()).filter(|it| old.get(it) != new.get(it));
                changed.extend(moved.filter_map(|digest| table.number(digest)));
            }
        }
        if changed.is_empty() {
            return;
        }
        self.sets.values_mut().for_each(|set| *set -= &changed);
        let size = changed.max().map_or(0, |highest| highest as usize + 1);
        self.assigned.resize(size.max(self.assigned.len()), None);
        for number in changed & table.all() {
            let (team, rule) = self.owner(table.asset(number), details).unzip();
            let name = Arc::from(team.as_deref().unwrap_or(NO_TEAM));
            let set = self.sets.entry(name);
            self.assigned[number as usize] = Some((Arc::clone(set.key()), rule));
            set.or_default().insert(number);
        }
        self.sets.retain(|_, set| !set.is_empty());

        self.positions.resize(self.assigned.len(), 0);
        for (position, set) in (0..).zip(self.sets.values()) {
            set.iter().for_each(|number| self.positions[number as usize] = position);
        }
    }

    /// Returns the team that an asset would have if it were in only one of its repositories.
    pub(super) fn in_repository(
        &self,
        asset: &Asset,
        repository: &str,
        details: &Details,
    ) -> String {
        let team = self.first_match(&asset.only_in(repository), details);
        team.map_or_else(|| NO_TEAM.to_owned(), |(team, _)| team)
    }

    /// An image stays with the team of its first repository, so that a copy does not move it.
    fn owner(&self, asset: &Asset, details: &Details) -> Option<(String, usize)> {
        if asset.repositories.len() < 2 || self.rules.is_empty() {
            return self.first_match(asset, details);
        }

        // Unread labels may be the reason why the first repository has no team.
        let repositories = asset.repositories_by_claim().into_iter();
        let is_known = !self.needs_labels() || details.has_labels_of(asset);
        let mut candidates = repositories.take(if is_known { usize::MAX } else { 1 });
        candidates.find_map(|repository| self.first_match(&asset.only_in(repository), details))
    }

    fn first_match(&self, asset: &Asset, details: &Details) -> Option<(String, usize)> {
        let namespaces = self.namespaces.get(&asset.digest).map_or(&[][..], Vec::as_slice);
        for (position, rule) in self.rules.iter().enumerate() {
            if !rule.repository.is_empty() && !asset.is_in_repository(&rule.repository) {
                continue;
            }
            // A later rule must not give the asset to a team that it may not belong to.
            if !rule.label.is_empty() && !details.has_labels_of(asset) {
                return None;
            }
            if let Some(team) = team_by(rule, details.label(asset, &rule.label), namespaces) {
                return Some((team, position));
            }
        }
        None
    }
}

/// Applies the conditions other than the repository. `label` is the value that the rule selects.
fn team_by(rule: &TeamRule, label: Option<&str>, namespaces: &[Arc<Namespace>]) -> Option<String> {
    if !rule.label.is_empty() && label.is_none() {
        return None;
    }
    let team = |value: Option<&str>| match rule.team.is_empty() {
        true => team_name_from(value?),
        false => Some(rule.team.clone()),
    };
    if !rule.needs_workload() {
        return team(label);
    }
    let fits = |pattern: &str, name: &str| pattern.is_empty() || wildcard(pattern, name);
    let is_named =
        |it: &&Arc<Namespace>| fits(&rule.cluster, &it.cluster) && fits(&rule.namespace, &it.name);
    namespaces.iter().filter(is_named).find_map(|namespace| {
        if rule.namespace_label.is_empty() {
            return team(label);
        }
        let labels = namespace.labels.iter().map(|(key, value)| (&**key, &**value));
        team(Some(select_label(labels, &rule.namespace_label)?))
    })
}

/// How a list of rules assigns the selected assets.
#[derive(Debug, Clone, Default)]
pub struct TeamReport {
    /// The number of assets of each team, including [`NO_TEAM`].
    pub teams: BTreeMap<String, u64>,
    /// The number of assets that each rule assigns.
    pub rule_counts: Vec<u64>,
    /// The assets that the stored rules assign differently, with the old and the new team, sorted
    /// by name.
    pub moves: Vec<(Arc<Asset>, String, String)>,
    /// Number of images whose labels are needed but not known.
    pub unknown_count: u64,
}

impl TeamReport {
    pub(super) fn new(table: &Table, stored: &Teams, new: &Teams, scope: &Numbers) -> Self {
        let mut report = Self { rule_counts: vec![0; new.rules.len()], ..Self::default() };
        let counts = new.sets.iter().map(|(team, set)| (team, set.intersection_len(scope)));
        let counts = counts.filter(|(_, count)| *count > 0);
        report.teams = counts.map(|(team, count)| (team.to_string(), count)).collect();
        for number in scope {
            if let Some(Some((_, Some(rule)))) = new.assigned.get(number as usize) {
                report.rule_counts[*rule] += 1;
            }
            let (from, to) = (stored.of(number), new.of(number));
            if from != to {
                report.moves.push((Arc::clone(table.asset(number)), from.into(), to.into()));
            }
        }
        report.moves.sort_by(|(a, ..), (b, ..)| (a.name(), a.digest).cmp(&(b.name(), b.digest)));
        report
    }
}
