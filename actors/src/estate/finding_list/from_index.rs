//! Matches the distinct packages of many assets once each, by reading them from the package index.
//! It needs no access to the table, so queries can run meanwhile.

use super::asset::Asset;
use super::batch::{MatchBatch, RowKey, RowMatch, SharedAsset, SharedAssets, to_set};
use super::coverage::{gap_text, package_gap_of};
use super::inputs::MatchInputs;
use super::record::stated;
use crate::estate::indexer::fault;
use crate::estate::lookup;
use crate::estate::row::{NAME, Row, Surroundings, System};
use crate::estate::vulnerable::{Source, find_with_problems};
use crate::runtime::fault::Fault;
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use kedge_assess::Finder;
use kedge_estate::{Index, Numbers};
use kedge_feeds::dataset::Dataset;
use kedge_matcher::AdvisoryCache;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// Number of packages matched per batch. It is small because a kernel has thousands of findings.
const ROWS_AT_A_TIME: usize = 32;

/// Number of package names read per batch. A thousand packages take a few megabytes.
const NAMES_AT_A_TIME: usize = 64;

/// All sets contain asset numbers.
#[derive(Default)]
pub(super) struct IndexMatches {
    pub(super) batch: MatchBatch,
    /// The assets for which the index cannot provide all matches.
    pub(super) incomplete: Numbers,
    /// The assets that have any of the rows that were read.
    pub(super) touched: Numbers,
    /// The Go modules that match by their version. The linked code decides, and the index lacks it.
    pub(super) go_rows: HashSet<RowKey>,
}

impl IndexMatches {
    /// Removes the matches in Go modules of the assets whose linked code is known, and returns these
    /// assets.
    pub(super) fn take_go_matches(&mut self, assets: &SharedAssets) -> Numbers {
        let with_code = assets.iter().filter(|(_, it)| it.surroundings.go_programs.is_some());
        let with_code = to_set(with_code.map(|(number, _)| *number).collect());

        let mut affected = Numbers::new();
        for row in &self.go_rows {
            let Some(all) = self.batch.rows.0.get_mut(row) else { continue };
            for (_, set) in all.iter_mut() {
                affected |= &*set & &with_code;
                *set -= &with_code;
            }
            all.retain(|(_, set)| !set.is_empty());
        }
        affected
    }
}

/// Matches the packages of the assets. All its methods block.
pub(super) struct IndexMatcher<'a> {
    index: &'a Index,
    source: Source<'a>,
    cache: AdvisoryCache,
    inputs: &'a MatchInputs,
    assets: &'a [(u32, Arc<Asset>)],
    documents: Numbers,
    assets_by_document: HashMap<u32, Vec<u32>>,
    /// A gap applies to all packages of one kind in a system, so each kind is matched separately.
    waiting: BTreeMap<PackageKind, Vec<(Row, Numbers)>>,
    /// Whether rows without matches are part of the result.
    keeps_empty_rows: bool,
    /// These three contain document numbers.
    gaps: BTreeMap<String, Numbers>,
    incomplete: Numbers,
    touched: Numbers,
    result: IndexMatches,
}

impl<'a> IndexMatcher<'a> {
    pub(super) fn new(
        index: &'a Index,
        data: &'a Dataset,
        inputs: &'a MatchInputs,
        assets: &'a [(u32, Arc<Asset>)],
    ) -> Self {
        let mut result = IndexMatches::default();
        let mut assets_by_document: HashMap<u32, Vec<u32>> = HashMap::new();
        for (number, asset) in assets {
            match asset.inputs.content.and_then(|content| index.number(content.as_bytes())) {
                Some(document) => assets_by_document.entry(document).or_default().push(*number),
                None => drop(result.incomplete.insert(*number)),
            }
        }

        Self {
            index,
            source: Source { data },
            cache: AdvisoryCache::default(),
            inputs,
            assets,
            documents: to_set(assets_by_document.keys().copied().collect()),
            assets_by_document,
            waiting: BTreeMap::new(),
            keeps_empty_rows: false,
            gaps: BTreeMap::new(),
            incomplete: Numbers::new(),
            touched: Numbers::new(),
            result,
        }
    }

    /// Matches all packages. The batch has the assets for which the index is complete.
    pub(super) fn match_all(mut self) -> Result<IndexMatches, Fault> {
        let index = self.index;
        let documents = self.documents.clone();
        index.flush(true).map_err(fault)?;
        self.incomplete = &documents - index.written();
        self.touched = documents.clone();

        let mut surroundings: HashMap<u32, Surroundings> = HashMap::new();
        let read = index.rows_of(&documents, |term, row, set| {
            if term.starts_with(NAME.as_bytes()) {
                match Row::decode(row) {
                    Ok(row) => self.add(row, set),
                    Err(_) => self.incomplete |= set,
                }
            } else if !row.is_empty() {
                set.iter().for_each(|it| surroundings.entry(it).or_default().add_row(term, row));
            }
        });
        if read.is_err() {
            self.incomplete |= &documents;
        }

        let mut by_asset = HashMap::new();
        for (document, numbers) in &self.assets_by_document {
            let own = Arc::new(surroundings.remove(document).unwrap_or_default());
            by_asset.extend(numbers.iter().map(|number| (*number, Arc::clone(&own))));
        }

        let assets = self.assets;
        let mut result = self.finish();
        for (number, asset) in assets.iter().filter(|(it, _)| !result.incomplete.contains(*it)) {
            let surroundings = by_asset.remove(number).unwrap_or_default();
            let shared = SharedAsset { asset: Arc::clone(asset), surroundings };
            result.batch.shared.insert(*number, shared);
        }
        Ok(result)
    }

    /// Matches the packages whose findings depend on advisories for these names. The batch has only
    /// their rows, including those without matches.
    pub(super) fn match_names(mut self, names: &BTreeSet<String>) -> Result<IndexMatches, Fault> {
        self.keeps_empty_rows = true;

        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        for names in names.chunks(NAMES_AT_A_TIME) {
            for (row, documents) in lookup::rows_about(self.index, names, Some(&self.documents))? {
                self.touched |= &documents;
                self.add(row, documents);
            }
        }
        Ok(self.finish())
    }

    fn add(&mut self, row: Row, documents: Numbers) {
        if self.inputs.may_correct(&row.package) {
            self.incomplete |= documents;
            return;
        }

        let batch = self.waiting.entry(row.package.kind).or_default();
        batch.push((row, documents));
        if batch.len() >= ROWS_AT_A_TIME {
            let batch = std::mem::take(batch);
            self.match_rows(batch);
        }
    }

    fn match_rows(&mut self, batch: Vec<(Row, Numbers)>) {
        let (rows, sets): (Vec<Row>, Vec<Numbers>) = batch.into_iter().unzip();
        let mut gaps: BTreeMap<System, BTreeSet<String>> = BTreeMap::new();
        let mut package_gaps: BTreeMap<System, BTreeMap<String, String>> = BTreeMap::new();
        let mut on_problem = |system: &System, problem: &Problem| {
            if let Some(gap) = package_gap_of(problem) {
                package_gaps.entry(system.clone()).or_default().insert(problem.place.clone(), gap);
            }
            gaps.entry(system.clone()).or_default().extend(gap_text(problem));
        };
        let finder = Finder { feeds: &self.source, cache: &self.cache };
        let all = find_with_problems(&rows, finder, &mut on_problem);

        for ((row, matches), documents) in rows.iter().zip(all).zip(sets) {
            if !matches.is_complete {
                self.incomplete |= &documents;
            }

            let by_place = package_gaps.get(&row.system);
            let package_gap = by_place.and_then(|all| all.get(&kedge_matcher::place(&row.package)));
            for gap in gaps.get(&row.system).into_iter().flatten().chain(package_gap) {
                *self.gaps.entry(gap.clone()).or_default() |= &documents;
            }

            if matches.findings.is_empty() && matches.suppressed.is_empty() {
                if self.keeps_empty_rows {
                    self.result.batch.rows.0.entry(row.encode().into()).or_default();
                }
                continue;
            }

            let key = RowKey::from(row.encode());
            let assets = self.assets_of(&documents);
            for stated in stated(&matches.findings, &matches.suppressed) {
                self.result.batch.rows.add(&key, RowMatch::of(stated), &assets);
            }
            if row.package.kind == PackageKind::Go {
                self.result.go_rows.insert(key);
            }
        }
    }

    fn assets_of(&self, documents: &Numbers) -> Numbers {
        let assets = documents.iter().filter_map(|document| self.assets_by_document.get(&document));
        to_set(assets.flatten().copied().collect())
    }

    fn finish(mut self) -> IndexMatches {
        for batch in std::mem::take(&mut self.waiting).into_values() {
            self.match_rows(batch);
        }

        // If the index dropped documents meanwhile, some of their packages may not have been read.
        let lost = &self.documents - self.index.numbers();
        let incomplete = self.assets_of(&(lost | &self.incomplete));
        self.result.incomplete |= incomplete;
        self.result.touched = self.assets_of(&self.touched);

        let gaps = self.gaps.iter().map(|(gap, set)| (gap.clone(), self.assets_of(set)));
        self.result.batch.gaps = gaps.collect();
        self.result
    }
}
