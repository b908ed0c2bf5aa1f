//! Applies exceptions and VEX statements to shared matches.
//!
//! The assessment's own function decides the state. This module only calls it once for each group of
//! assets that have the same exceptions, and finds the assets for which a row is not enough.

use super::batch::{RowMatch, SharedAssets, to_set};
use super::inputs::{MatchInputs, VexNames};
use super::record::{Adjustment, Match, State};
use super::table::Table;
use crate::checks::exceptions;
use crate::estate::row::Row;
use crate::estate::vulnerable;
use kedge_assess::{NameBits, PlainMatch, Suppression};
use kedge_estate::Numbers;
use kedge_matcher::name_hashes;
use kedge_model::exception::Scope;
use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};

/// Stands for the digest of any asset in the statements that are made from exceptions.
const ANY_ASSET: &str = "asset";

/// The assets in which a match has the same state.
pub(super) struct Part {
    pub(super) adjustment: Adjustment,
    /// See [`super::entry::Entry::open_under`].
    pub(super) open_under: Option<NameBits>,
    pub(super) assets: Numbers,
}

pub(super) struct Adjuster<'a> {
    inputs: &'a MatchInputs,
    assets: &'a SharedAssets,
    /// The assets in which each name hash can stand for more than one package.
    products: OnceCell<HashMap<u64, Vec<u32>>>,
}

impl<'a> Adjuster<'a> {
    pub(super) const fn new(inputs: &'a MatchInputs, assets: &'a SharedAssets) -> Self {
        Self { inputs, assets, products: OnceCell::new() }
    }

    /// Returns the subset of `assets` in which a statement about the vulnerability may name the
    /// asset itself, an archive, a Go program or an application. Only their SBOMs show which packages
    /// such a statement covers.
    pub(super) fn needing_sbom(&self, matched: &Match, assets: &Numbers) -> Numbers {
        let mut hashes = Vec::new();
        for id in matched.ids() {
            match self.inputs.vex_names(id) {
                VexNames::NoStatement => {}
                VexNames::Hashes(own) => hashes.extend_from_slice(&own),
                VexNames::Unknown => return assets.clone(),
            }
        }

        for position in self.inputs.exceptions_for(matched) {
            let package = &self.inputs.exceptions[position].subject.package;
            hashes.extend(name_hashes(package).filter(|_| !package.is_empty()));
        }

        let named = hashes.iter().filter_map(|hash| self.products().get(hash));
        to_set(named.flatten().copied().collect()) & assets
    }

    fn products(&self) -> &HashMap<u64, Vec<u32>> {
        self.products.get_or_init(|| {
            let mut products: HashMap<u64, Vec<u32>> = HashMap::new();
            for (number, shared) in self.assets {
                let own = shared.asset.product_hashes();
                for hash in own.iter().chain(&shared.surroundings.products) {
                    products.entry(*hash).or_default().push(*number);
                }
            }
            products
        })
    }

    /// Divides the assets by the state of a match in the encoded `row`.
    pub(super) fn split(
        &self,
        table: &Table,
        row: &[u8],
        RowMatch { matched, suppression }: &RowMatch,
        assets: Numbers,
    ) -> Vec<Part> {
        let positions = self.inputs.exceptions_for(matched);
        let has_vex = |id: &String| !matches!(self.inputs.vex_names(id), VexNames::NoStatement);
        let is_stated = !positions.is_empty() || matched.ids().any(has_vex);
        let Some(row) = is_stated.then(|| Row::decode(row).ok()).flatten() else {
            let adjustment = Adjustment::new(None, borrowed(suppression.as_ref()));
            return vec![Part { adjustment, open_under: None, assets }];
        };

        let sbom = vulnerable::sbom(&row.system, std::iter::once((0, &row)));
        let package = vulnerable::package_of_row(&sbom, 0);
        let ids = matched.identifying_ids();
        let plain =
            PlainMatch { ids: &ids, cves: &matched.cves, suppression: suppression.as_ref() };

        let adjust = |positions: &Vec<usize>| {
            let own = positions.iter().map(|position| &self.inputs.exceptions[*position]);
            let statements: Vec<_> = own.map(|it| exceptions::statement(it, ANY_ASSET)).collect();
            let base = &self.inputs.vex.options;
            let options = exceptions::with_own_statements(base, statements, ANY_ASSET.to_owned());

            let (remark, suppression) = kedge_assess::adjust(&sbom, package, plain, &options);
            Adjustment::new(remark.as_ref(), borrowed(suppression.as_ref()))
        };
        let groups = self.groups(table, &positions, assets).into_iter();
        groups.map(|(names, assets)| part(names.iter().map(adjust).collect(), assets)).collect()
    }

    /// Groups assets by which of these exceptions apply in each of their repositories.
    fn groups(
        &self,
        table: &Table,
        positions: &[usize],
        mut assets: Numbers,
    ) -> BTreeMap<Vec<Vec<usize>>, Numbers> {
        let scope = |position: &usize| &self.inputs.exceptions[*position].subject.scope;
        let mut named = Numbers::new();
        for position in positions {
            match scope(position) {
                Scope::Account => {}
                Scope::Image(digest) => named.extend(table.number(digest)),
                Scope::Repository(name) => {
                    named.extend(table.in_repository(name.strip_prefix('/').unwrap_or(name)));
                }
            }
        }

        let mut groups: BTreeMap<Vec<Vec<usize>>, Numbers> = BTreeMap::new();
        for number in &named & &assets {
            let asset = table.asset(number);
            let in_repository = |name: &String| {
                let applies = |it: &&usize| exceptions::includes(scope(it), &asset.digest, name);
                positions.iter().filter(applies).copied().collect()
            };
            let key = asset.exception_names().iter().map(in_repository).collect();
            groups.entry(key).or_default().insert(number);
        }

        assets -= named;
        if !assets.is_empty() {
            let everywhere = positions.iter().filter(|it| *scope(it) == Scope::Account);
            *groups.entry(vec![everywhere.copied().collect()]).or_default() |= assets;
        }
        groups
    }
}

/// Combines the states in the repositories of some assets. A finding is open if it is open in any.
fn part(mut states: Vec<Adjustment>, assets: Numbers) -> Part {
    let open: Vec<usize> =
        (0..states.len()).filter(|it| states[*it].state == State::Open).collect();
    let is_partly_closed = !open.is_empty() && open.len() < states.len();

    Part {
        adjustment: states.swap_remove(open.first().copied().unwrap_or(0)),
        open_under: is_partly_closed.then(|| open.iter().map(|index| 1 << index).sum()),
        assets,
    }
}

fn borrowed(suppression: Option<&Suppression>) -> Option<(&str, &str)> {
    suppression.map(|(rule, reason)| (rule.as_str(), reason.as_str()))
}
