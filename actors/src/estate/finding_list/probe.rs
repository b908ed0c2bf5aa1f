//! A *probe* is a small set of assets that is intersected with every entry of a table.

use super::entry::Entry;
use super::table::{FEW_ASSETS, Table};
use kedge_estate::Numbers;
use std::ops::RangeInclusive;

/// A set is dense if it has at least one in this many of the numbers between its first and its last.
const DENSE_SHARE: u64 = 8;

pub(super) struct Probe {
    padded: Numbers,
    /// Set if the assets are dense, as in each turn of a pass over all of them.
    span: Option<RangeInclusive<u32>>,
}

impl Probe {
    pub(super) fn new(table: &Table, assets: &Numbers) -> Self {
        let bounds = assets.min().zip(assets.max());
        let dense =
            bounds.filter(|(first, last)| u64::from(last - first) < DENSE_SHARE * assets.len());

        Self { padded: table.padded(assets), span: dense.map(|(first, last)| first..=last) }
    }

    /// Returns the assets that have the entry, in order. A plain intersection would read all of the entry's
    /// assets, and so all findings of the account in each turn.
    pub(super) fn assets_with(&self, entry: &Entry) -> Vec<u32> {
        let Some(own) = entry.copies.first() else { return Vec::new() };
        if self.padded.len() <= FEW_ASSETS {
            return self.padded.iter().filter(|asset| own.contains(*asset)).collect();
        }

        match self.span.clone() {
            Some(span) => own.range(span).filter(|asset| self.padded.contains(*asset)).collect(),
            None if own.is_disjoint(&self.padded) => Vec::new(),
            None => (own & &self.padded).into_iter().collect(),
        }
    }
}
