//! New documents, held in memory until they are written to a segment.

use crate::index::{Entry, Key};
use crate::postings::Postings;
use roaring::RoaringBitmap;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;

/// Approximate memory overhead per row.
const ROW_BYTES: usize = 100;

/// Documents and their rows by term.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    terms: BTreeMap<String, Part>,
    /// Sorted by document number.
    pub(crate) documents: Vec<(Key, u32)>,
    /// Approximate memory use.
    pub(crate) bytes: usize,
}

/// Document numbers arrive in ascending order, so a vector works as a set and uses less memory.
#[derive(Debug, Default)]
struct Part {
    rows: HashMap<Box<[u8]>, Vec<u32>>,
    see: BTreeSet<String>,
}

impl Tail {
    /// Adds a document. `number` must be higher than all previous numbers.
    pub(crate) fn add(&mut self, key: Key, number: u32, entries: Vec<Entry>) {
        self.documents.push((key, number));
        for Entry { term, row, also } in entries {
            for other in also.into_iter().filter(|other| *other != term) {
                let see = &mut self.part(other).see;
                if !see.contains(&term) {
                    see.insert(term.clone());
                    self.bytes += term.len() + ROW_BYTES;
                }
            }
            let length = row.len();
            let documents = self.part(term).rows.entry(row.into()).or_default();
            let is_new = documents.is_empty();
            if documents.last() != Some(&number) {
                documents.push(number);
            }
            self.bytes += 4 + if is_new { length + ROW_BYTES } else { 0 };
        }
    }

    fn part(&mut self, term: String) -> &mut Part {
        self.terms.entry(term).or_default()
    }

    pub(crate) fn get(&self, term: &str) -> Postings {
        self.terms.get(term).map(Part::postings).unwrap_or_default()
    }

    /// Returns the sorted terms that start with `prefix` and come after `after`.
    pub(crate) fn terms<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a str,
    ) -> impl Iterator<Item = &'a String> {
        let from = Bound::Included(if after < prefix { prefix } else { after });
        let terms = self.terms.range::<str, _>((from, Bound::Unbounded)).map(|(term, _)| term);
        terms.filter(move |term| term.as_str() > after).take_while(move |t| t.starts_with(prefix))
    }

    /// Returns all postings, sorted by term.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, Postings)> {
        self.terms.iter().map(|(term, part)| (term.as_str(), part.postings()))
    }
}

impl Part {
    fn postings(&self) -> Postings {
        let bitmap = |documents: &Vec<u32>| documents.iter().copied().collect::<RoaringBitmap>();
        let rows = self.rows.iter().map(|(row, documents)| (row.to_vec(), bitmap(documents)));
        Postings { rows: rows.collect(), see: self.see.clone() }
    }
}
