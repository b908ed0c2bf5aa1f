//! The results of matching assets, before they are added to a table.
//!
//! Most assets *share* matches: those of each distinct package, without statements. An asset is
//! *individual* if its findings depend on more than that, and its finished findings are then stored.

use super::asset::Asset;
use super::coverage::{gaps, package_gaps};
use super::inputs::MatchInputs;
use super::record::{Adjustment, Match, Stated, stated};
use super::table::unite;
use crate::estate::row::{Rows, Surroundings};
use kedge_artifact::finding::Matches;
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::sbom::Sbom;
use kedge_assess::{NameBits, PartlyClosed, Suppression};
use kedge_estate::Numbers;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// An encoded [`crate::estate::row::Row`].
pub(super) type RowKey = Arc<[u8]>;

/// A match of a row, before statements.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowMatch {
    pub(super) matched: Arc<Match>,
    pub(super) suppression: Option<Suppression>,
}

impl RowMatch {
    pub(super) fn of((finding, suppressed): Stated<'_>) -> Self {
        Self {
            matched: Arc::new(Match::of(finding)),
            suppression: suppressed.map(|it| (it.rule.clone(), it.reason.clone())),
        }
    }
}

/// The matches of one row with a value for each, sorted by match. A tree would take several times as
/// much memory for the many rows with one match.
pub(super) type ByMatch<T> = Vec<(RowMatch, T)>;

pub(super) fn value_of<T: Default>(all: &mut ByMatch<T>, key: RowMatch) -> &mut (RowMatch, T) {
    let position = all.binary_search_by(|(own, _)| own.cmp(&key)).unwrap_or_else(|position| {
        all.insert(position, (key, T::default()));
        position
    });
    &mut all[position]
}

/// The assets that have each match of each row. They differ between the matches of one row only if
/// Go programs link different code.
#[derive(Debug, Default)]
pub(super) struct RowMatches(pub(super) HashMap<RowKey, ByMatch<Numbers>>);

impl RowMatches {
    pub(super) fn add(&mut self, row: &RowKey, matched: RowMatch, assets: &Numbers) {
        let all = self.0.entry(Arc::clone(row)).or_default();
        unite(&mut value_of(all, matched).1, assets);
    }

    /// Groups the matches of an SBOM without statements by row, for the packages that pass `accept`.
    pub(super) fn of_sbom(
        sbom: &Sbom,
        matches: &Matches,
        assets: &Numbers,
        accept: fn(&Package) -> bool,
    ) -> Self {
        let mut by_package: HashMap<&PackageId, Vec<Stated<'_>>> = HashMap::new();
        for stated in stated(&matches.findings, &matches.suppressed) {
            by_package.entry(&stated.0.package).or_default().push(stated);
        }

        let rows = Rows::new(sbom);
        let mut all = Self::default();
        for package in sbom.packages.iter().filter(|it| accept(it)) {
            let Some(own) = by_package.get(&package.id) else { continue };
            let row = RowKey::from(rows.of(package).encode());
            own.iter().for_each(|stated| all.add(&row, RowMatch::of(*stated), assets));
        }
        all
    }

    pub(super) fn absorb(&mut self, other: Self) {
        for (row, all) in other.0 {
            all.into_iter().for_each(|(matched, assets)| self.add(&row, matched, &assets));
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<Match>, &Numbers)> {
        self.0.values().flatten().map(|(it, assets)| (&it.matched, assets))
    }
}

/// An asset that shares matches.
#[derive(Debug, Clone)]
pub(super) struct SharedAsset {
    pub(super) asset: Arc<Asset>,
    pub(super) surroundings: Arc<Surroundings>,
}

/// By asset number.
pub(super) type SharedAssets = HashMap<u32, SharedAsset>;

/// A finding of individual assets. The last value is [`super::entry::Entry::open_under`].
pub(super) type IndividualFinding = (Arc<Match>, Adjustment, Option<NameBits>);

/// All sets contain asset numbers.
#[derive(Debug, Default)]
pub(super) struct MatchBatch {
    pub(super) shared: SharedAssets,
    /// May include other assets than `shared`.
    pub(super) rows: RowMatches,
    pub(super) individual: Numbers,
    /// An asset is listed once for each package with the finding.
    pub(super) findings: HashMap<IndividualFinding, Vec<u32>>,
    pub(super) gaps: BTreeMap<String, Numbers>,
    /// The assets that could not be matched, with the error.
    pub(super) failed: BTreeMap<u32, String>,
}

impl MatchBatch {
    /// Converts the matches of an SBOM without statements.
    pub(super) fn shared(number: u32, asset: Arc<Asset>, sbom: &Sbom, matches: &Matches) -> Self {
        let own = Numbers::from([number]);
        let surroundings = Arc::new(Surroundings::of(sbom));
        Self {
            shared: HashMap::from([(number, SharedAsset { asset, surroundings })]),
            rows: RowMatches::of_sbom(sbom, matches, &own, |_| true),
            gaps: all_gaps(matches, &own),
            ..Self::default()
        }
    }

    /// Converts the findings of an individual asset.
    pub(super) fn individual(
        (number, asset): (u32, &Asset),
        matches: &Matches,
        partly_closed: &PartlyClosed,
        inputs: &MatchInputs,
    ) -> Self {
        let own = Numbers::from([number]);
        let mut findings: HashMap<IndividualFinding, Vec<u32>> = HashMap::new();

        for stated in stated(&matches.findings, &matches.suppressed) {
            let matched = Match::of(stated.0);
            let adjustment = Adjustment::of(stated);

            // An exception made during matching could be withdrawn before the next update notices
            // it. The asset therefore stays pending until the update has seen it.
            if !inputs.can_explain(asset, &matched, adjustment.state) {
                return Self::default();
            }

            let finding = (Arc::new(matched), adjustment, partly_closed.open_under(stated.0));
            findings.entry(finding).or_default().push(number);
        }

        let gaps = all_gaps(matches, &own);
        Self { individual: own, findings, gaps, ..Self::default() }
    }

    /// Drops the results for all other assets.
    pub(super) fn retain(&mut self, assets: &Numbers) {
        self.individual &= assets;
        self.shared.retain(|number, _| assets.contains(*number));
        self.failed.retain(|number, _| assets.contains(*number));
    }

    pub(super) fn absorb(&mut self, other: Self) {
        let Self { shared, rows, individual, findings, gaps, failed } = other;
        self.shared.extend(shared);
        self.rows.absorb(rows);
        self.individual |= individual;
        self.failed.extend(failed);

        for (finding, assets) in findings {
            self.findings.entry(finding).or_default().extend(assets);
        }
        for (gap, assets) in gaps {
            unite(self.gaps.entry(gap).or_default(), &assets);
        }
    }
}

fn all_gaps(matches: &Matches, assets: &Numbers) -> BTreeMap<String, Numbers> {
    gaps(matches).chain(package_gaps(matches)).map(|gap| (gap, assets.clone())).collect()
}

/// Collects numbers in any order. Inserting them one by one would move the others each time.
pub(super) fn to_set(mut numbers: Vec<u32>) -> Numbers {
    numbers.sort_unstable();
    numbers.dedup();
    Numbers::from_sorted_iter(numbers).expect("the numbers are sorted")
}
