//! Caches advisory rows and findings across packages and SBOMs.
//!
//! The images of a fleet share most of their packages, and reading rows costs far more than
//! comparing versions.

use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use kedge_artifact::advisory::{
    AdvisorySource, Affected, Candidate, Level, Link, Scope, SourceError, Verdict, Vulnerability,
    VulnerabilityStatus,
};
use kedge_artifact::problem::Problem;
use kedge_version::{Options, Scheme};

use crate::limits::{
    CVES_CACHED_MAX, DETAILS_BYTES, FINDINGS_CACHED_MAX, NAMES_CACHED_MAX, RESULTS_CACHED_MAX,
    ROWS_CACHED_MAX, ROWS_PER_NAME_MAX, VERSIONS_CACHED_MAX,
};
use crate::matchers::{Lookup, Role};
use crate::rating::Assessment;
use crate::reuse::{KeyHashers, PackageResult, ResultKey};
use crate::row::{self, BoundIds, ComparisonError, Place, VersionComparer, Versions};
use crate::shared::RatedDrafts;

/// A cache for one generation of advisory data. It can be shared between threads, and is cleared
/// when the generation changes.
#[derive(Debug, Default)]
pub struct AdvisoryCache {
    held: Mutex<CacheState>,
    pub(crate) hashers: KeyHashers,
}

#[derive(Debug, Default)]
struct CacheState {
    generation: String,
    rows: TwoGenerationCache<Scope, Arc<Rows>>,
    exploited_rows: TwoGenerationCache<Scope, Arc<Rows>>,
    ratings: TwoGenerationCache<(), Arc<Assessment>>,
    drafts: TwoGenerationCache<(), Arc<RatedDrafts>>,
    results: TwoGenerationCache<(), PackageResult, ResultKey>,
}

impl CacheState {
    fn rows_for(&mut self, role: Role) -> &mut TwoGenerationCache<Scope, Arc<Rows>> {
        if role == Role::Exploited { &mut self.exploited_rows } else { &mut self.rows }
    }
}

/// The active rows for one name, and any problem from reading them.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    all: Arc<[Candidate]>,
    /// Rows that are not withdrawn or rejected, sorted by level.
    entries: Vec<Entry>,
    /// Number of rows read, including withdrawn and rejected rows.
    pub(crate) read: usize,
    /// Number of distinct range bounds.
    bound_count: usize,
    pub(crate) problem: Option<Problem>,
    placed: Mutex<Vec<VersionPositions>>,
}

/// Cached comparison of one version with the rows of a level. A fleet has few versions of each
/// package.
#[derive(Debug)]
struct VersionPositions {
    version: String,
    how: (Level, Scheme, Options),
    places: Arc<Places>,
}

/// Omits the rows for which the version is `Outside`.
type Places = Vec<RowPlace>;

/// The position of a version relative to one row.
#[derive(Debug)]
pub(crate) struct RowPlace {
    pub(crate) number: usize,
    pub(crate) place: Result<Place, ComparisonError>,
    /// Copied from the row, because most rows are long fixed and need not be read again.
    pub(crate) verdict: Verdict,
    pub(crate) always_fits: bool,
}

/// A row prepared for comparison.
#[derive(Debug)]
struct Entry {
    /// Index in `Rows::all`.
    index: usize,
    level: Level,
    versions: Versions,
    /// The record's texts, loaded on first use.
    texts: OnceLock<Texts>,
}

/// The human-readable texts of a record.
#[derive(Debug, Clone, Default)]
pub(crate) struct Texts {
    pub(crate) summary: String,
    /// The description, truncated because thousands of findings may repeat it.
    pub(crate) details: String,
    pub(crate) references: Vec<Link>,
}

impl Texts {
    /// Adds new links and moves the advisory link to the front.
    pub(crate) fn add_links(&mut self, links: &[Link]) {
        for link in links {
            if !self.references.iter().any(|known| known.url == link.url) {
                self.references.push(link.clone());
            }
        }
        self.references.sort_by_key(|link| !link.kind.eq_ignore_ascii_case("advisory"));
    }
}

/// A shared handle to one row.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    rows: Arc<Rows>,
    pub(crate) number: usize,
}

impl Row {
    pub(crate) fn vulnerability(&self) -> &Arc<Vulnerability> {
        &self.rows.candidate(self.number).vulnerability
    }

    pub(crate) fn affected(&self) -> &Affected {
        &self.rows.candidate(self.number).affected
    }

    /// Returns the record's texts, loading them on first use.
    pub(crate) fn texts(&self, source: &dyn AdvisorySource) -> Result<&Texts, SourceError> {
        let texts = &self.rows.entries[self.number].texts;
        if let Some(known) = texts.get() {
            return Ok(known);
        }
        let whole = source.described(self.vulnerability())?;
        Ok(texts.get_or_init(|| {
            let (summary, details) = (whole.summary.clone(), cut(&whole.details));
            let mut texts = Texts { summary, details, references: Vec::new() };
            texts.add_links(&whole.references);
            texts
        }))
    }
}

fn cut(text: &str) -> String {
    const MARK: char = '…';
    if text.len() <= DETAILS_BYTES {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(DETAILS_BYTES - MARK.len_utf8());
    format!("{}{MARK}", &text[..end])
}

impl AdvisoryCache {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Clears the cache if it holds another generation.
    pub(crate) fn open(&self, generation: &str) {
        self.with(|held| {
            if held.generation != generation {
                *held = CacheState { generation: generation.to_owned(), ..CacheState::default() };
            }
        });
    }

    /// Returns the rows for a lookup, reading them on a cache miss.
    pub(crate) fn rows(&self, source: &dyn AdvisorySource, lookup: &Lookup<'_>) -> Arc<Rows> {
        let Lookup { scope, name, role, .. } = lookup;
        if let Some(rows) = self.with(|held| held.rows_for(*role).get(scope, &**name)) {
            return rows;
        }

        let rows = Arc::new(Rows::read(source, lookup));
        let kept = WeightedValue { value: Arc::clone(&rows), weight: rows.entries.len() };
        let most = (NAMES_CACHED_MAX, ROWS_CACHED_MAX);
        self.with(|held| held.rows_for(*role).put(scope, name.to_string(), kept, most));
        rows
    }

    /// Returns the ratings of a CVE, calling `load` on a cache miss.
    pub(crate) fn ratings(
        &self,
        cve: &str,
        load: impl FnOnce() -> (Assessment, bool),
    ) -> Arc<Assessment> {
        if let Some(known) = self.with(|held| held.ratings.get(&(), cve)) {
            return known;
        }
        let (found, is_whole) = load();
        let found = Arc::new(found);
        // Do not cache a failed read.
        if is_whole {
            let kept = WeightedValue { value: Arc::clone(&found), weight: 0 };
            let most = (CVES_CACHED_MAX, usize::MAX);
            self.with(|held| held.ratings.put(&(), cve.to_owned(), kept, most));
        }
        found
    }

    pub(crate) fn drafts(&self, key: &str) -> Option<Arc<RatedDrafts>> {
        self.with(|held| held.drafts.get(&(), key))
    }

    pub(crate) fn share_drafts(&self, key: String, rated: &Arc<RatedDrafts>) {
        let kept = WeightedValue { value: Arc::clone(rated), weight: rated.drafts.len() };
        self.with(|held| held.drafts.put(&(), key, kept, (usize::MAX, FINDINGS_CACHED_MAX)));
    }

    pub(crate) fn result(&self, key: &ResultKey) -> Option<PackageResult> {
        self.with(|held| held.results.get(&(), key))
    }

    pub(crate) fn share_result(&self, key: ResultKey, result: PackageResult) {
        let weight = result.matches.as_ref().map_or(0, |matches| matches.suppressions.len());
        let kept = WeightedValue { value: result, weight };

        let most = (RESULTS_CACHED_MAX, FINDINGS_CACHED_MAX);
        self.with(|held| held.results.put(&(), key, kept, most));
    }

    fn with<T>(&self, change: impl FnOnce(&mut CacheState) -> T) -> T {
        change(&mut self.held.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// An approximate LRU cache with two halves. When the young half is full, it replaces the old half.
#[derive(Debug)]
struct TwoGenerationCache<K, V, N = String> {
    young: BTreeMap<K, HashMap<N, WeightedValue<V>>>,
    old: BTreeMap<K, HashMap<N, WeightedValue<V>>>,
    names: usize,
    weight: usize,
}

#[derive(Debug, Clone)]
struct WeightedValue<V> {
    value: V,
    weight: usize,
}

impl<K, V, N> Default for TwoGenerationCache<K, V, N> {
    fn default() -> Self {
        Self { young: BTreeMap::new(), old: BTreeMap::new(), names: 0, weight: 0 }
    }
}

impl<K: Clone + Ord, V: Clone, N: Eq + Hash> TwoGenerationCache<K, V, N> {
    fn get<Q: Eq + Hash + ?Sized>(&mut self, key: &K, name: &Q) -> Option<V>
    where
        N: Borrow<Q>,
    {
        if let Some(known) = self.young.get(key).and_then(|names| names.get(name)) {
            return Some(known.value.clone());
        }
        let (name, known) = self.old.get_mut(key)?.remove_entry(name)?;
        let value = known.value.clone();
        self.keep(key, name, known);
        Some(value)
    }

    /// `most` holds the young half's limits: the number of names and the total weight. An entry
    /// with zero weight never triggers eviction by weight.
    fn put(&mut self, key: &K, name: N, known: WeightedValue<V>, most: (usize, usize)) {
        let is_heavy = known.weight > 0 && self.weight.saturating_add(known.weight) > most.1;
        if self.names >= most.0 || is_heavy {
            self.old = std::mem::take(&mut self.young);
            (self.names, self.weight) = (0, 0);
        }
        self.keep(key, name, known);
    }

    fn keep(&mut self, key: &K, name: N, known: WeightedValue<V>) {
        self.names += 1;
        self.weight = self.weight.saturating_add(known.weight);
        if let Some(names) = self.young.get_mut(key) {
            names.insert(name, known);
        } else {
            self.young.insert(key.clone(), HashMap::from([(name, known)]));
        }
    }
}

impl Rows {
    fn read(source: &dyn AdvisorySource, lookup: &Lookup<'_>) -> Self {
        let place = || format!("{} {}", lookup.scope.label(), lookup.name);
        let all = match lookup.rows(source) {
            Ok(rows) => rows,
            Err(error) => {
                let code = "advisory_data_unreadable";
                let problem = Some(Problem::error(code, place(), error.to_string()));
                return Self { problem, ..Self::default() };
            }
        };
        let problem = (all.len() > ROWS_PER_NAME_MAX).then(|| {
            let message = format!(
                "{} advisory rows exceed the limit of {ROWS_PER_NAME_MAX} per package",
                all.len()
            );
            Problem::error("advisory_rows_truncated", place(), message)
        });
        let mut numbers = BoundIds::default();
        let rows = all.iter().take(ROWS_PER_NAME_MAX).enumerate();
        let rows = rows.filter(|(_, row)| is_active(&row.vulnerability));
        let mut entries: Vec<Entry> = rows
            .map(|(index, row)| Entry {
                index,
                level: row.affected.level,
                versions: Versions::of(&row.affected, &mut numbers),
                texts: OnceLock::new(),
            })
            .collect();
        entries.sort_by_key(|entry| entry.level);
        Self {
            read: all.len().min(ROWS_PER_NAME_MAX),
            all,
            entries,
            bound_count: numbers.count(),
            problem,
            placed: Mutex::default(),
        }
    }

    /// Returns the rows of a level with their numbers and versions.
    pub(crate) fn of(&self, level: Level) -> impl Iterator<Item = (usize, &Candidate, &Versions)> {
        let start = self.entries.partition_point(|entry| entry.level < level);
        let end = self.entries.partition_point(|entry| entry.level <= level);
        (start..end).map(|number| {
            let (candidate, versions) = self.entry(number);
            (number, candidate, versions)
        })
    }

    /// Compares a lookup's version with the rows.
    pub(crate) fn places(&self, lookup: &Lookup<'_>, options: Options) -> Arc<Places> {
        let how = (lookup.level, lookup.scheme, options);
        let placed = || self.placed.lock().unwrap_or_else(PoisonError::into_inner);
        let same = |known: &&VersionPositions| known.how == how && known.version == lookup.version;
        if let Some(known) = placed().iter().find(same) {
            return Arc::clone(&known.places);
        }
        let mut reading = VersionComparer::new(lookup, self.bound_count, options);
        let rows = self.of(lookup.level);
        let places = rows.map(|(number, Candidate { affected, .. }, versions)| RowPlace {
            number,
            place: reading.place(affected, versions),
            verdict: affected.verdict,
            always_fits: row::always_fits(affected),
        });
        let places = places.filter(|it| !matches!(it.place, Ok(Place::Outside)));
        let places = Arc::new(places.collect::<Places>());
        let mut placed = placed();
        if placed.len() == VERSIONS_CACHED_MAX {
            placed.remove(0);
        }
        let version = lookup.version.as_ref().to_owned();
        placed.push(VersionPositions { version, how, places: Arc::clone(&places) });
        places
    }

    pub(crate) fn has(&self, level: Level) -> bool {
        self.of(level).next().is_some()
    }

    pub(crate) fn candidate(&self, number: usize) -> &Candidate {
        self.entry(number).0
    }

    fn entry(&self, number: usize) -> (&Candidate, &Versions) {
        let entry = &self.entries[number];
        (&self.all[entry.index], &entry.versions)
    }

    /// Returns an owned handle to a row.
    pub(crate) fn row(self: &Arc<Self>, number: usize) -> Row {
        Row { rows: Arc::clone(self), number }
    }
}

/// Returns false for withdrawn and rejected records, which never match.
pub(crate) fn is_active(record: &Vulnerability) -> bool {
    record.withdrawn.is_none() && record.status != VulnerabilityStatus::Rejected
}
