//! Fills a table from the package index, matching each distinct package once.
//!
//! Matching takes most of the time and needs no access to the table, so it is a separate step.

use super::coverage::gap_text;
use super::inputs::MatchInputs;
use super::record::{Record, stated};
use super::table::Table;
use crate::checks::corrections;
use crate::estate::indexer::fault;
use crate::estate::row::{Row, System, names_of};
use crate::estate::vulnerable::{Source, find_with_problems};
use crate::runtime::fault::Fault;
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use kedge_estate::{Index, Numbers};
use kedge_feeds::dataset::Dataset;
use kedge_model::correction::Correction;
use kedge_model::exception::Scope;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Number of packages matched per batch. It is small because a kernel has thousands of findings.
const ROWS_AT_A_TIME: usize = 32;

/// The findings of indexed documents. All sets contain document numbers.
#[derive(Default)]
pub(super) struct IndexMatches {
    /// The documents that were requested.
    documents: Numbers,
    /// Those for which the index cannot provide all findings.
    incomplete: Numbers,
    /// The findings of each vulnerable package.
    records: Vec<(Vec<Record>, Numbers)>,
    gaps: BTreeMap<String, Numbers>,
}

/// Returns the documents of the images that are indexed.
pub(super) fn documents(table: &Table, index: &Index, images: &Numbers) -> Numbers {
    images.iter().filter_map(|image| document(table, index, image)).collect()
}

fn document(table: &Table, index: &Index, image: u32) -> Option<u32> {
    index.number(table.asset(image).inputs.content?.as_bytes())
}

impl IndexMatches {
    /// Matches the packages of the documents. Blocks.
    pub(super) fn find(
        index: &Index,
        data: &Dataset,
        corrections: &[Correction],
        documents: Numbers,
    ) -> Result<Self, Fault> {
        index.flush(true).map_err(fault)?;
        let losses = index.losses();
        let mut found = Self { incomplete: &documents - index.written(), ..Self::default() };
        let rules: Vec<_> = corrections.iter().map(|it| corrections::rule(&it.rule)).collect();
        // The index stores packages as analyzed, without some fields that a correction may test.
        let is_uncorrected = |row: &Row| {
            let is_named = |name: &str| names_of(&row.package).any(|own| own == name);
            !rules.iter().any(|correction| correction.name().is_none_or(is_named))
        };
        // A problem applies to all packages of one kind in a system, so each kind is matched
        // separately.
        let mut pending: BTreeMap<PackageKind, Vec<(Row, Numbers)>> = BTreeMap::new();
        let read = index.rows_of(&documents, |row, set| {
            // An empty row records a license.
            if row.is_empty() {
                return;
            }
            let Some(row) = Row::decode(row).ok().filter(is_uncorrected) else {
                found.incomplete |= set;
                return;
            };
            let batch = pending.entry(row.package.kind).or_default();
            batch.push((row, set));
            if batch.len() >= ROWS_AT_A_TIME {
                found.match_rows(std::mem::take(batch), data);
            }
        });
        pending.into_values().for_each(|batch| found.match_rows(batch, data));
        // If the index dropped documents meanwhile, some of their packages may not have been read.
        if read.is_err() || index.losses() != losses {
            found.incomplete |= &documents;
        }
        Ok(Self { documents, ..found })
    }

    fn match_rows(&mut self, batch: Vec<(Row, Numbers)>, data: &Dataset) {
        let (rows, sets): (Vec<Row>, Vec<Numbers>) = batch.into_iter().unzip();
        let mut gaps: BTreeMap<System, BTreeSet<String>> = BTreeMap::new();
        let mut on_problem = |system: &System, problem: &Problem| {
            gaps.entry(system.clone()).or_default().extend(gap_text(problem));
        };
        let all = find_with_problems(&rows, &Source { data, subject: None }, &mut on_problem);
        for ((row, matches), set) in rows.iter().zip(all).zip(sets) {
            if !matches.is_complete {
                self.incomplete |= &set;
            }
            for gap in gaps.get(&row.system).into_iter().flatten() {
                *self.gaps.entry(gap.clone()).or_default() |= &set;
            }
            let records = stated(&matches.findings, &matches.suppressed).map(Record::new);
            let records: Vec<Record> = records.collect();
            if !records.is_empty() {
                self.records.push((records, set));
            }
        }
    }

    /// Adds the findings to those unchecked `images` that have one of the documents. Returns the
    /// images whose findings depend on more than their packages, which must be matched
    /// individually. Blocks.
    pub(super) fn insert_into(
        self,
        table: &mut Table,
        index: &Index,
        inputs: &MatchInputs,
        images: &Numbers,
    ) -> Numbers {
        let mut pass = Insertion::new(table, inputs);
        let mut by_document: HashMap<u32, Vec<u32>> = HashMap::new();
        for image in images {
            let document = document(pass.table, index, image);
            let Some(document) = document.filter(|it| self.documents.contains(*it)) else {
                continue;
            };
            let asset = pass.table.asset(image);
            let has_own_rules = asset.inputs.extended_support.is_some()
                || asset.inputs.has_documents
                || inputs.annotations.contains_key(&asset.digest);
            if has_own_rules || self.incomplete.contains(document) {
                pass.individual.insert(image);
            } else {
                by_document.entry(document).or_default().push(image);
                pass.table.checked.insert(image);
            }
        }
        let assets = |documents: Numbers| -> Option<Numbers> {
            let assets = documents.iter().filter_map(|document| by_document.get(&document));
            Some(assets.flatten().collect::<Numbers>()).filter(|assets| !assets.is_empty())
        };
        for (gap, documents) in self.gaps {
            let Some(assets) = assets(documents) else { continue };
            *pass.table.gaps.entry(gap).or_default() |= assets;
        }
        for (records, documents) in self.records {
            let Some(assets) = assets(documents) else { continue };
            records.into_iter().for_each(|record| pass.insert(record, &assets));
        }
        pass.table.invalidate(&pass.individual);
        pass.individual
    }
}

struct Insertion<'a> {
    table: &'a mut Table,
    inputs: &'a MatchInputs,
    /// The scopes of the exceptions, by uppercase vulnerability ID.
    scopes: HashMap<String, Vec<&'a Scope>>,
    /// Whether a VEX document has a statement about an ID.
    has_statement: HashMap<String, bool>,
    individual: Numbers,
}

impl<'a> Insertion<'a> {
    fn new(table: &'a mut Table, inputs: &'a MatchInputs) -> Self {
        let mut scopes: HashMap<String, Vec<&Scope>> = HashMap::new();
        for subject in inputs.exceptions.values().map(|exception| &exception.subject) {
            let id = subject.vulnerability.to_ascii_uppercase();
            scopes.entry(id).or_default().push(&subject.scope);
        }
        Self { table, inputs, scopes, has_statement: HashMap::new(), individual: Numbers::new() }
    }

    fn insert(&mut self, record: Record, assets: &Numbers) {
        // The index has neither the functions in Go binaries nor the products that VEX names.
        if record.kind == PackageKind::Go || record.ids().any(|id| self.has_statement(id)) {
            self.individual |= assets;
            return;
        }
        for scopes in record.ids().filter_map(|id| self.scopes.get(&id.to_ascii_uppercase())) {
            self.individual |=
                self.table.subset(assets, |asset| scopes.iter().any(|it| asset.may_be_in(it)));
        }
        self.table.insert(record, assets.clone(), None);
    }

    fn has_statement(&mut self, id: &str) -> bool {
        let documents = &self.inputs.vex.options.vex;
        !documents.is_empty()
            && *self.has_statement.entry(id.to_owned()).or_insert_with(|| {
                !documents.iter().all(|it| it.about(id, &|_| true).is_ok_and(|all| all.is_empty()))
            })
    }
}
