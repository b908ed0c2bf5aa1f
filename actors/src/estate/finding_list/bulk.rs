//! Fills a table from the package index, matching each distinct package once.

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
use kedge_model::exception::Scope;
use kedge_sbom::correct::Correction;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Number of packages matched per batch. It is small because a kernel has thousands of findings.
const ROWS_AT_A_TIME: usize = 32;

/// Adds the findings of indexed images to the table. Returns the images whose findings depend on
/// more than their packages, which must be matched individually. Blocks.
pub(super) fn fill(
    table: &mut Table,
    index: &Index,
    data: &Dataset,
    inputs: &MatchInputs,
    images: &Numbers,
) -> Result<Numbers, Fault> {
    index.flush(true).map_err(fault)?;
    let mut pass = Pass::new(table, data, inputs);
    let (losses, written) = (index.losses(), index.written());
    let mut by_document: HashMap<u32, Vec<u32>> = HashMap::new();
    for number in images {
        let asset = pass.table.asset(number);
        let has_own_rules = asset.inputs.extended_support.is_some()
            || inputs.annotations.contains_key(&asset.digest);
        let document = asset.inputs.content.and_then(|content| index.number(content.as_bytes()));
        match document.filter(|document| written.contains(*document) && !has_own_rules) {
            Some(document) => by_document.entry(document).or_default().push(number),
            None => drop(pass.individual.insert(number)),
        }
    }
    let visit = |row: &[u8], documents: Numbers| {
        // An empty row records a license.
        if !row.is_empty() {
            let assets = documents.iter().flat_map(|document| &by_document[&document]);
            pass.add(Row::decode(row).ok(), assets.copied().collect());
        }
    };
    let read = index.rows_of(&by_document.keys().copied().collect(), visit);
    pass.match_pending();
    // If the index dropped documents meanwhile, some of their packages may not have been read.
    let is_complete = read.is_ok() && index.losses() == losses;
    let individual = if is_complete { pass.individual } else { images.clone() };
    table.checked |= images;
    table.invalidate(&individual);
    Ok(individual)
}

struct Pass<'a> {
    table: &'a mut Table,
    data: &'a Dataset,
    inputs: &'a MatchInputs,
    corrections: Vec<Correction>,
    /// The scopes of the exceptions, by uppercase vulnerability ID.
    scopes: HashMap<String, Vec<&'a Scope>>,
    /// Whether a VEX document has a statement about an ID.
    has_statement: HashMap<String, bool>,
    /// Rows to match, with their assets. A problem applies to all packages of one kind in a system,
    /// so each kind is matched separately.
    pending: BTreeMap<PackageKind, (Vec<Row>, Vec<Numbers>)>,
    individual: Numbers,
}

impl<'a> Pass<'a> {
    fn new(table: &'a mut Table, data: &'a Dataset, inputs: &'a MatchInputs) -> Self {
        let corrections = inputs.corrections.iter().map(|it| corrections::rule(&it.rule)).collect();
        let mut scopes: HashMap<String, Vec<&Scope>> = HashMap::new();
        for subject in inputs.exceptions.values().map(|exception| &exception.subject) {
            let id = subject.vulnerability.to_ascii_uppercase();
            scopes.entry(id).or_default().push(&subject.scope);
        }
        let (has_statement, pending, individual) = Default::default();
        Self { table, data, inputs, corrections, scopes, has_statement, pending, individual }
    }

    fn add(&mut self, row: Option<Row>, assets: Numbers) {
        // The index stores packages as analyzed, without some fields that a correction may test.
        let is_uncorrected = |row: &Row| {
            let is_named = |name: &str| names_of(&row.package).any(|own| own == name);
            !self.corrections.iter().any(|correction| correction.name().is_none_or(is_named))
        };
        let Some(row) = row.filter(is_uncorrected) else {
            self.individual |= assets;
            return;
        };
        let (rows, sets) = self.pending.entry(row.package.kind).or_default();
        rows.push(row);
        sets.push(assets);
        if rows.len() >= ROWS_AT_A_TIME {
            self.match_pending();
        }
    }

    fn match_pending(&mut self) {
        for (rows, sets) in std::mem::take(&mut self.pending).into_values() {
            let mut gaps: BTreeMap<System, BTreeSet<String>> = BTreeMap::new();
            let mut on_problem = |system: &System, problem: &Problem| {
                gaps.entry(system.clone()).or_default().extend(gap_text(problem));
            };
            let source = Source { data: self.data, subject: None };
            let all = find_with_problems(&rows, &source, &mut on_problem);
            for ((row, matches), assets) in rows.iter().zip(all).zip(sets) {
                if !matches.is_complete {
                    self.individual |= &assets;
                }
                for gap in gaps.get(&row.system).into_iter().flatten() {
                    *self.table.gaps.entry(gap.clone()).or_default() |= &assets;
                }
                for finding in stated(&matches.findings, &matches.suppressed) {
                    self.insert(Record::new(finding), &assets);
                }
            }
        }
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
        self.table.insert(record, assets.clone());
    }

    fn has_statement(&mut self, id: &str) -> bool {
        let documents = &self.inputs.vex.options.vex;
        !documents.is_empty()
            && *self.has_statement.entry(id.to_owned()).or_insert_with(|| {
                !documents.iter().all(|it| it.about(id, &|_| true).is_ok_and(|all| all.is_empty()))
            })
    }
}
