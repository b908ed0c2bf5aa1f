//! A *probe* is a small set of assets that is intersected with every entry of a table.

use super::entry::Entry;
use super::table::{FEW_ASSETS, Table};
use kedge_estate::Numbers;
use std::ops::RangeInclusive;

/// A set is dense if it has at least one in this many of the numbers between its first and its last.
const DENSE_SHARE: u64 = 8;

pub(super) enum Probe {
    Few(Vec<u32>),
    /// As in each turn of a pass over all assets. The range contains the set.
    Dense(Numbers, RangeInclusive<u32>),
    /// See [`Table::padded`].
    Scattered(Numbers),
}

impl Probe {
    pub(super) fn new(table: &Table, assets: &Numbers) -> Self {
        let bounds = assets.min().zip(assets.max()).filter(|_| assets.len() > FEW_ASSETS);
        let Some((first, last)) = bounds else { return Self::Few(assets.iter().collect()) };

        if u64::from(last - first) < DENSE_SHARE * assets.len() {
            Self::Dense(table.padded(assets), first..=last)
        } else {
            Self::Scattered(table.padded(assets))
        }
    }

    /// Returns the assets that have the entry, in order. A plain intersection would read all of the entry's
    /// assets, and so all findings of the account in each turn.
    pub(super) fn assets_with(&self, entry: &Entry) -> Vec<u32> {
        entry.copies.first().map(|own| self.among(own)).unwrap_or_default()
    }

    fn among(&self, others: &Numbers) -> Vec<u32> {
        match self {
            Self::Few(assets) => {
                assets.iter().copied().filter(|asset| others.contains(*asset)).collect()
            }
            Self::Dense(assets, span) => {
                others.range(span.clone()).filter(|asset| assets.contains(*asset)).collect()
            }
            Self::Scattered(assets) if others.is_disjoint(assets) => Vec::new(),
            Self::Scattered(assets) => (others & assets).into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_probe_returns_the_intersection() {
        let assets = Numbers::from([3, 4, 6, 9]);
        let probes = [
            Probe::Few(assets.iter().collect()),
            Probe::Dense(assets.clone(), 3..=9),
            Probe::Scattered(assets),
        ];

        for probe in probes {
            assert_eq!(probe.among(&Numbers::from([2, 3, 5, 9, 10])), [3, 9]);
            assert!(probe.among(&Numbers::from([5])).is_empty());
        }
    }
}
