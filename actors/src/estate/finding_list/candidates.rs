//! Applies the filters and decisions of a query to a table.

use super::bases;
use super::cache::Cache;
use super::dates::FirstSeen;
use super::deadlines::Deadlines;
use super::details::{Origin, Origins};
use super::entry::Entry;
use super::evidence::FixEvidence;
use super::query::{FindingQuery, Grouping};
use super::rating::Priority;
use super::record::State;
use crate::checks::decisions::ActiveDecision;
use kedge_estate::Numbers;
use kedge_model::deadline::Schedule;
use kedge_model::decision::{Action, UNASSIGNED};
use kedge_model::first_seen::FindingKey;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

/// An entry is filtered with a mask if at least one in this many of its findings is selected.
const MASKED_SHARE: u64 = 4;

/// The findings of one entry that pass the filters, except possibly the filter by state, and that
/// have the same state.
pub(super) struct Candidate<'a> {
    pub(super) entry: &'a Entry,
    /// May include assets that do not have the entry.
    pub(super) within: Cow<'a, Numbers>,
    pub(super) state: State,
    /// The decision that caused the state.
    pub(super) decision: Option<&'a Arc<ActiveDecision>>,
    /// Whether all assets in `within` are exposed, and that raises the priority.
    ranks_as_exposed: bool,
    pub(super) count: u64,
    /// Whether `within` includes all assets that have the entry.
    is_whole: bool,
    /// `within` by asset number, if filtering the entry with it is faster than an intersection.
    mask: Option<&'a [bool]>,
    pub(super) is_selected: bool,
}

impl Candidate<'_> {
    #[inline]
    pub(super) fn priority(&self, is_running: bool) -> Priority {
        self.entry.rating.priority(is_running).exposed_if(self.ranks_as_exposed)
    }

    /// Breaks ties between the candidates of one record.
    pub(super) fn part(&self) -> (Option<u64>, Reverse<bool>) {
        (self.decision.map(|it| it.row.id), Reverse(self.ranks_as_exposed))
    }

    pub(super) fn assets(&self) -> Numbers {
        self.assets_without_copy().into_owned()
    }

    pub(super) fn assets_without_copy(&self) -> Cow<'_, Numbers> {
        let all = &self.entry.copies[0];
        if self.is_whole { Cow::Borrowed(all) } else { Cow::Owned(all & &*self.within) }
    }

    pub(super) fn is_in_any(&self, assets: &Numbers) -> bool {
        self.entry.is_in_any(assets)
            && (self.is_whole || !self.assets_without_copy().is_disjoint(assets))
    }

    /// Calls `visit` with the asset and the first-seen time of each finding.
    #[inline]
    pub(super) fn for_each_finding(&self, mut visit: impl FnMut(u32, FirstSeen)) {
        let Entry { dates, copies, .. } = self.entry;
        let mut remaining = &copies[1..];
        if self.is_whole {
            for (asset, first_seen) in dates.all() {
                visit(*asset, *first_seen);
            }
        } else if let Some(mask) = self.mask {
            for (asset, first_seen) in dates.all().iter().filter(|(it, _)| mask[*it as usize]) {
                visit(*asset, *first_seen);
            }
        } else {
            remaining = copies;
        }

        for set in remaining {
            for (asset, first_seen) in dates.of(&(set & &*self.within)) {
                visit(asset, first_seen);
            }
        }
    }

    /// Like [`Self::for_each_finding`], for a few of the assets.
    pub(super) fn for_each_finding_in(
        &self,
        assets: &Numbers,
        mut visit: impl FnMut(u32, FirstSeen),
    ) {
        for set in &self.entry.copies {
            let present = set & assets;
            let selected =
                self.entry.dates.of(&present).filter(|(it, _)| self.within.contains(*it));
            selected.for_each(|(asset, first_seen)| visit(asset, first_seen));
        }
    }
}

/// The state of findings, and the decision that caused it.
type Outcome<'a> = (State, Option<&'a Arc<ActiveDecision>>);

/// Which of the assets with findings a scope has. An entry knows its count for the first two.
#[derive(Clone, Copy)]
enum Extent {
    All,
    Current,
    Other,
}

/// A query, with the assets that its conditions select.
pub(super) struct Selector<'a> {
    pub(super) cache: &'a Cache,
    pub(super) query: &'a FindingQuery,
    pub(super) scope: Numbers,
    /// See [`super::table::Table::padded`].
    padded_scope: Numbers,
    /// By asset number.
    is_in_scope: Vec<bool>,
    extent: Extent,
    /// The exposed assets in `scope` and the others, each with their mask.
    scope_by_exposure: OnceLock<[(Numbers, Vec<bool>); 2]>,
    pub(super) schedule: Schedule,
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
    /// Set if the query selects fixed findings.
    evidence: Option<FixEvidence<'a>>,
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
            (text, table.padded(&named))
        });
        let is_fixed = query.findings.selects(State::Fixed);
        let evidence = is_fixed.then(|| FixEvidence::new(table, &query.assets.current(table)));
        let [base, compared] =
            [query.assets.base, query.assets.absent_from].map(|it| table.number(&it?));
        let excluded = compared.map(|image| bases::keys(table, image)).unwrap_or_default();

        let selector = Self {
            cache,
            query,
            scope: Numbers::new(),
            padded_scope: Numbers::new(),
            is_in_scope: Vec::new(),
            extent: Extent::Other,
            scope_by_exposure: OnceLock::new(),
            schedule: query.preview.map_or(cache.schedule, |it| Schedule::new(cache.targets, it)),
            origins: Origins::new(table, &cache.details),
            text,
            titled,
            findings,
            base,
            excluded,
            evidence,
        };
        selector.with_scope(scope)
    }

    pub(super) fn with_scope(self, scope: Numbers) -> Self {
        let table = &self.cache.table;
        let extent = if table.checked.is_subset(&scope) {
            Extent::All
        } else if (&scope ^ &table.counted).is_disjoint(&table.checked) {
            Extent::Current
        } else {
            Extent::Other
        };

        let is_in_scope = table.mask(&scope);
        let padded_scope = table.padded(&scope);
        Self {
            padded_scope,
            is_in_scope,
            extent,
            scope,
            scope_by_exposure: OnceLock::new(),
            ..self
        }
    }

    pub(super) fn candidates(&self) -> Vec<Candidate<'_>> {
        let filter = &self.query.findings;
        let Cache { table, overlay, .. } = self.cache;

        let mut candidates = Vec::with_capacity(table.entries.len());
        for (position, entry) in table.entries.iter().enumerate() {
            if entry.count == 0 || !filter.matches(&entry.rating, &entry.record) {
                continue;
            }
            let Some(mut open) = self.within(entry) else { continue };

            let state = if self.evidence.is_some() { State::Fixed } else { entry.rating.state };
            if !overlay.may_be_about(table, position) {
                self.add(&mut candidates, entry, open, (state, None));
                continue;
            }

            for (decision, assets) in overlay.about(entry) {
                let decided = match decision.row.action {
                    _ if state != State::Open => break,
                    Action::Accept => State::Accepted,
                    Action::NotAffected(_) => State::NotAffected,
                    Action::Assign(_) | Action::Ticket(_) => continue,
                };
                let own = &entry.copies[0] & &*open;
                let part = Cow::Owned(&own & &*assets);
                self.add(&mut candidates, entry, part, (decided, Some(decision)));
                open = Cow::Owned(own - &*assets);
            }
            self.add(&mut candidates, entry, open, (state, None));
        }
        candidates
    }

    /// Returns the assets in which the entry passes the filters that do not depend on its state.
    fn within(&self, entry: &Entry) -> Option<Cow<'_, Numbers>> {
        let (record, filter) = (&entry.record, &self.query.findings);
        if !self.excluded.is_empty() && self.excluded.contains(&entry.key) {
            return None;
        }
        let mut within = Cow::Borrowed(match &self.text {
            Some((text, named))
                if !entry.text.contains(text) && !self.titled.contains(&entry.vulnerability) =>
            {
                named
            }
            Some(_) | None => &self.padded_scope,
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
            let start = filter.seen_after.map_or(FirstSeen::EARLIEST, FirstSeen::not_before);
            let end = filter.seen_before.map_or(FirstSeen::LATEST, FirstSeen::not_before);
            within = self.seen(entry, within, &[start..end, start..end, start..end]);
        }
        if let Some(assignee) = &filter.assignee {
            within = Cow::Owned(self.assigned(entry, own(&within)?, assignee));
        }
        if let Some(evidence) = &self.evidence {
            within = Cow::Owned(evidence.fixed(entry, own(&within)?));
        }
        Some(within)
    }

    /// Returns the assets in which the entry's latest assignee is `name`. [`UNASSIGNED`] also
    /// selects the findings that were never assigned.
    fn assigned(&self, entry: &Entry, mut unassigned: Numbers, name: &str) -> Numbers {
        let mut assigned = Numbers::new();
        for (decision, assets) in
            self.cache.overlay.follow_ups(&self.cache.table, entry, &unassigned)
        {
            if let Action::Assign(assignee) = &decision.row.action {
                if assignee.eq_ignore_ascii_case(name) {
                    assigned |= &unassigned & &assets;
                }
                unassigned -= assets;
            }
        }
        if name.eq_ignore_ascii_case(UNASSIGNED) { assigned | unassigned } else { assigned }
    }

    /// Only open findings are due.
    pub(super) fn deadlines(&self, entry: &Entry, state: State) -> Deadlines {
        if state != State::Open {
            return Deadlines::NONE;
        }
        Deadlines::new(entry, &self.schedule, self.cache.now)
    }

    /// Exposure ranks known attacks, and the findings of the vulnerabilities that a query names.
    fn ranks_by_exposure(&self, entry: &Entry) -> bool {
        entry.rating.is_attacked || !self.query.findings.vulnerabilities.is_empty()
    }

    /// Adds the findings with one state. The exposed ones are separate if they rank higher.
    fn add<'s>(
        &'s self,
        candidates: &mut Vec<Candidate<'s>>,
        entry: &'s Entry,
        within: Cow<'s, Numbers>,
        outcome: Outcome<'s>,
    ) {
        let Cache { table, exposures, .. } = self.cache;
        let is_scope = std::ptr::eq(&*within, &self.padded_scope);
        if !self.ranks_by_exposure(entry) || exposures.exposed.is_empty() {
            let mask = is_scope.then_some(&*self.is_in_scope);
            return candidates.extend(self.candidate(entry, (within, mask), outcome, false));
        }

        let parts = self.scope_by_exposure.get_or_init(|| {
            let parts = [&self.scope & &exposures.exposed, &self.scope - &exposures.exposed];
            parts.map(|assets| (table.padded(&assets), table.mask(&assets)))
        });
        for (is_exposed, (assets, mask)) in [true, false].into_iter().zip(parts) {
            let part = if is_scope {
                (Cow::Borrowed(assets), Some(&**mask))
            } else {
                (Cow::Owned(assets & &*within), None)
            };
            candidates.extend(self.candidate(entry, part, outcome, is_exposed));
        }
    }

    /// Returns `None` if there are no findings. `mask` is `within` by asset number.
    fn candidate<'s>(
        &'s self,
        entry: &'s Entry,
        (mut within, mask): (Cow<'s, Numbers>, Option<&'s [bool]>),
        (state, decision): Outcome<'s>,
        ranks_as_exposed: bool,
    ) -> Option<Candidate<'s>> {
        let filter = &self.query.findings;
        if let Some(overdue) = filter.overdue {
            let periods = self.deadlines(entry, state).overdue_before.map(|limit| {
                if overdue { FirstSeen::EARLIEST..limit } else { limit..FirstSeen::LATEST }
            });
            within = self.seen(entry, within, &periods);
        }
        if filter.decision.is_some_and(|id| !self.is_covered(entry, &mut within, id)) {
            return None;
        }

        let total = entry.count;
        let is_scope = std::ptr::eq(&*within, &self.padded_scope);
        let count = match self.extent {
            Extent::All if is_scope => total,
            Extent::Current if is_scope => entry.current_count,
            Extent::All | Extent::Current | Extent::Other => entry.count_in(&within),
        };
        debug_assert_eq!(count, entry.count_in(&within));

        let is_unfiltered = matches!(within, Cow::Borrowed(_));
        (count > 0).then_some(Candidate {
            entry,
            within,
            state,
            decision,
            ranks_as_exposed,
            count,
            is_whole: count == total,
            mask: mask.filter(|_| is_unfiltered && count * MASKED_SHARE >= total),
            is_selected: filter.selects(state),
        })
    }

    /// Narrows `within` to the assets in which an active decision covers the entry.
    fn is_covered(&self, entry: &Entry, within: &mut Cow<'_, Numbers>, id: u64) -> bool {
        *within =
            Cow::Owned(self.cache.overlay.covered_by(&self.cache.table, id, entry) & &**within);
        !within.is_empty()
    }

    /// Narrows `within` to the assets in which the entry was first seen during the period for their
    /// exposure.
    fn seen<'s>(
        &self,
        entry: &Entry,
        within: Cow<'s, Numbers>,
        periods: &[Range<FirstSeen>; 3],
    ) -> Cow<'s, Numbers> {
        let (earliest, latest) = entry.dates.bounds();
        if periods.iter().all(|period| period.contains(&earliest) && period.contains(&latest)) {
            return within;
        }
        if periods.iter().all(|period| latest < period.start || period.end <= earliest) {
            return Cow::Owned(Numbers::new());
        }

        let is_during = |(asset, first_seen): &&(u32, FirstSeen)| {
            periods[self.cache.exposures.of(*asset) as usize].contains(first_seen)
        };
        let all = entry.dates.all();
        let count = all.iter().filter(is_during).count();
        if count == all.len() {
            return within;
        }

        let during = all.iter().filter(is_during).take(count);
        let assets = Numbers::from_sorted_iter(during.map(|(asset, _)| *asset));
        Cow::Owned(assets.expect("the dates are sorted by asset") & &*within)
    }
}
