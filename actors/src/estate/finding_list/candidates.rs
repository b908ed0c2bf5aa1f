//! Applies the filters and decisions of a query to a table.

use super::bases;
use super::cache::Cache;
use super::details::{Origin, Origins};
use super::query::{FindingQuery, Grouping};
use super::record::State;
use super::table::{Entry, Table};
use crate::checks::decisions::ActiveDecision;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::decision::{Action, UNASSIGNED};
use kedge_model::first_seen::FindingKey;
use kedge_model::triage::DAY_MS;
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The findings of one entry that pass the filters, except possibly the filter by state, and that
/// have the same state.
pub(super) struct Candidate<'a> {
    pub(super) entry: &'a Entry,
    /// May include assets that do not have the entry.
    pub(super) within: Cow<'a, Numbers>,
    pub(super) state: State,
    /// The decision that caused the state.
    pub(super) decision: Option<&'a Arc<ActiveDecision>>,
    pub(super) count: u64,
    pub(super) is_selected: bool,
}

impl Candidate<'_> {
    pub(super) fn assets(&self) -> Numbers {
        &self.entry.copies[0] & &*self.within
    }

    pub(super) fn is_in_any(&self, assets: &Numbers) -> bool {
        self.entry.is_in_any(assets) && !(&self.entry.copies[0] & assets).is_disjoint(&self.within)
    }
}

/// A query, with the assets that its conditions select.
pub(super) struct Selector<'a> {
    pub(super) cache: &'a Cache,
    pub(super) query: &'a FindingQuery,
    pub(super) scope: Numbers,
    pub(super) origins: Origins<'a>,
    /// The query's text in lowercase, and the assets in `scope` whose name contains it.
    text: Option<(String, Numbers)>,
    /// The vulnerabilities whose title contains the text.
    titled: HashSet<usize>,
    /// For selected rows of single findings: their assets, by the rest of the row's key.
    findings: HashMap<&'a str, Numbers>,
    /// The number of the image in the filter `base`.
    base: Option<u32>,
    /// The findings of the image in the filter `absent_from`.
    excluded: HashSet<FindingKey>,
    /// For fixed findings: the assets in whose repository a finding may still be current.
    unfixed: Option<(Numbers, HashMap<FindingKey, Numbers>)>,
}

impl<'a> Selector<'a> {
    pub(super) fn new(cache: &'a Cache, query: &'a FindingQuery, titled: HashSet<usize>) -> Self {
        let table = &cache.table;
        let (mut scope, mut findings) = (query.assets.select(cache), HashMap::new());
        match &query.rows {
            Some((Grouping::Asset, rows)) => {
                scope = table.subset(&scope, |asset| rows.contains(&asset.id()))
            }
            Some((Grouping::Team, rows)) => {
                scope &= cache.teams.assets(&rows.iter().cloned().collect::<Vec<_>>())
            }
            Some((Grouping::Finding, rows)) => {
                let ids: HashMap<String, u32> =
                    scope.iter().map(|number| (table.asset(number).id(), number)).collect();
                for (asset, rest) in rows.iter().filter_map(|key| key.split_once(' ')) {
                    findings.entry(rest).or_insert_with(Numbers::new).extend(ids.get(asset));
                }
            }
            Some((Grouping::Vulnerability | Grouping::Upgrade, _)) | None => {}
        }
        let text = query.findings.text.as_deref().map(|text| {
            let text = text.to_lowercase();
            let named = table.subset(&scope, |asset| asset.has_name_with(&text));
            (text, named)
        });
        let is_fixed = query.findings.selects(State::Fixed);
        let unfixed = is_fixed.then(|| unfixed(table, &query.assets.current(table)));
        let origins = Origins::new(table, &cache.details);
        let [base, compared] =
            [query.assets.base, query.assets.absent_from].map(|it| table.number(&it?));
        let excluded = compared.map(|image| bases::keys(table, image)).unwrap_or_default();
        Self { cache, query, scope, origins, text, titled, findings, base, excluded, unfixed }
    }

    pub(super) fn candidates(&self) -> Vec<Candidate<'_>> {
        let (filter, mut candidates) = (&self.query.findings, Vec::new());
        for entry in self.cache.table.entries.iter().filter(|entry| filter.matches(&entry.record)) {
            let Some(mut open) = self.within(entry).filter(|it| entry.is_in_any(it)) else {
                continue;
            };
            let state = if self.unfixed.is_some() { State::Fixed } else { entry.record.state };
            for (decision, assets) in self.cache.overlay.about(entry) {
                let decided = match decision.row.action {
                    _ if state != State::Open => break,
                    Action::Accept => State::Accepted,
                    Action::NotAffected(_) => State::NotAffected,
                    Action::Assign(_) | Action::Ticket(_) => continue,
                };
                let own = &entry.copies[0] & &*open;
                let part = Cow::Owned(&own & &*assets);
                candidates.extend(self.candidate(entry, part, decided, Some(decision)));
                open = Cow::Owned(own - &*assets);
            }
            candidates.extend(self.candidate(entry, open, state, None));
        }
        candidates
    }

    /// Returns the assets in which the entry passes the filters that do not depend on its state.
    fn within(&self, entry: &Entry) -> Option<Cow<'_, Numbers>> {
        let (record, filter) = (&entry.record, &self.query.findings);
        if self.excluded.contains(&entry.key) {
            return None;
        }
        let mut within = Cow::Borrowed(match &self.text {
            Some((text, named))
                if !entry.text.contains(text) && !self.titled.contains(&entry.vulnerability) =>
            {
                named
            }
            Some(_) | None => &self.scope,
        });
        match &self.query.rows {
            Some((Grouping::Vulnerability, rows)) => rows.contains(&record.id).then_some(())?,
            Some((Grouping::Upgrade, rows)) => rows.contains(&record.upgrade_key()).then_some(())?,
            Some((Grouping::Finding, _)) => {
                within = Cow::Owned(self.findings.get(&*record.finding_key())? & &*within);
            }
            Some((Grouping::Asset | Grouping::Team, _)) | None => {}
        }
        let own = |within: &Numbers| entry.copies.first().map(|set| set & within);
        if let Some(among) = &filter.among {
            let assets = among.get(&entry.key)?.iter().filter_map(|it| self.cache.table.number(it));
            within = Cow::Owned(assets.collect::<Numbers>() & &*within);
        }
        if let (Some(Origin::Base), Some(base)) = (filter.origin, self.base) {
            self.origins.bases_with(entry.package)?.contains(base).then_some(())?;
        } else if let Some(origin) = filter.origin {
            let assets = own(&within)?.into_iter();
            within = Cow::Owned(
                assets.filter(|it| self.origins.of(entry.package, *it) == origin).collect(),
            );
        }
        if filter.seen_after.is_some() || filter.seen_before.is_some() {
            within = Cow::Owned(seen(entry, &own(&within)?, |at| {
                filter.seen_after.is_none_or(|after| at >= after)
                    && filter.seen_before.is_none_or(|before| at < before)
            }));
        }
        if let Some(assignee) = &filter.assignee {
            within = Cow::Owned(self.assigned(entry, own(&within)?, assignee));
        }
        if let Some((unknown, by_key)) = &self.unfixed {
            let gone = own(&within).filter(|_| record.state != State::Suppressed)? - unknown;
            within =
                Cow::Owned(by_key.get(&entry.key).into_iter().fold(gone, |all, set| all - set));
        }
        Some(within)
    }

    /// Returns the assets in which the entry's latest assignee is `name`. [`UNASSIGNED`] also
    /// selects the findings that were never assigned.
    fn assigned(&self, entry: &Entry, mut unassigned: Numbers, name: &str) -> Numbers {
        let mut assigned = Numbers::new();
        for (decision, assets) in self.cache.overlay.about(entry) {
            if let Action::Assign(assignee) = &decision.row.action {
                if assignee.eq_ignore_ascii_case(name) {
                    assigned |= &unassigned & &*assets;
                }
                unassigned -= &*assets;
            }
        }
        if name.eq_ignore_ascii_case(UNASSIGNED) { assigned | unassigned } else { assigned }
    }

    /// Returns the time that an open finding may take to fix.
    pub(super) fn target_ms(&self, entry: &Entry, state: State) -> Option<i64> {
        let record = &entry.record;
        let days = self.cache.targets.days(record.ranked_severity(), record.is_attacked());
        days.filter(|_| state == State::Open).map(|days| i64::from(days) * DAY_MS)
    }

    /// Builds a candidate from the findings with one state. Returns `None` if there are none.
    fn candidate<'s>(
        &'s self,
        entry: &'s Entry,
        mut within: Cow<'s, Numbers>,
        state: State,
        decision: Option<&'s Arc<ActiveDecision>>,
    ) -> Option<Candidate<'s>> {
        let filter = &self.query.findings;
        if let Some(overdue) = filter.overdue {
            let limit = self.target_ms(entry, state).map(|target| self.cache.now.plus_ms(-target));
            let is_overdue = |at| limit.is_some_and(|limit| at < limit);
            let assets = &entry.copies[0] & &*within;
            within = Cow::Owned(seen(entry, &assets, |at| is_overdue(at) == overdue));
        }
        if filter.decision.is_some_and(|id| !self.is_covered(entry, &mut within, id)) {
            return None;
        }
        let (count, is_selected) = (entry.count_in(&within), filter.selects(state));
        (count > 0).then_some(Candidate { entry, within, state, decision, count, is_selected })
    }

    /// Narrows `within` to the assets in which an active decision covers the entry.
    fn is_covered(&self, entry: &Entry, within: &mut Cow<'_, Numbers>, id: u64) -> bool {
        *within = Cow::Owned(self.cache.overlay.covered_by(id, &entry.record) & &**within);
        !within.is_empty()
    }
}

/// Returns the assets in which the entry's first-seen time passes `accept`.
fn seen(entry: &Entry, assets: &Numbers, accept: impl Fn(Timestamp) -> bool) -> Numbers {
    let found = entry.dates.of(assets).filter(|(_, first)| accept(first.at.into()));
    Numbers::from_sorted_iter(found.map(|(asset, _)| asset)).expect("a set is iterated in order")
}

/// Returns the assets in which no finding counts as fixed, because they are current or a current
/// asset of their repository is unchecked. Also returns, for each finding, the older assets in
/// whose repository it is still current.
fn unfixed(table: &Table, current: &Numbers) -> (Numbers, HashMap<FindingKey, Numbers>) {
    let siblings = |assets: &Numbers| -> Numbers {
        let names: HashSet<&String> =
            assets.iter().flat_map(|number| &table.asset(number).repositories).collect();
        names.into_iter().flat_map(|name| table.in_repository(name)).collect()
    };
    let with_older = siblings(&(table.all() - current)) & current;
    let mut by_key: HashMap<FindingKey, Numbers> = HashMap::new();
    let is_present =
        |it: &&Entry| it.record.state != State::Suppressed && it.is_in_any(&with_older);
    for entry in table.entries.iter().filter(is_present) {
        *by_key.entry(entry.key).or_default() |= &entry.copies[0] & &with_older;
    }
    by_key.values_mut().for_each(|assets| *assets = siblings(assets));
    (siblings(&(current - &table.checked)) | current, by_key)
}
