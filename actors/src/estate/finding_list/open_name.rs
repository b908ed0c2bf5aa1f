//! Names an image that is in several repositories.
//!
//! A waiver can close a finding in only some of them. The finding is then open, and must not be
//! listed under a name for which it is closed.

use super::asset::Asset;
use super::cache::Cache;
use super::candidates::Candidate;
use super::record::State;
use crate::checks::names::{Names, repository_part};
use crate::limits::WAIVER_REPOSITORIES_MAX;
use kedge_assess::NameBits;
use std::sync::Arc;

/// Returns a name under which one of the asset's findings among `candidates` is open. Prefers
/// [`Asset::name`], which is also the result if none is open.
pub(super) fn open_name<'a, 'c: 'r, 'r>(
    cache: &'a Cache,
    number: u32,
    candidates: impl IntoIterator<Item = &'r Candidate<'c>>,
) -> &'a str {
    let asset = cache.table.asset(number);
    let repositories = asset.waiver_repositories();
    if !(2..=WAIVER_REPOSITORIES_MAX).contains(&repositories.len()) {
        return asset.name();
    }

    let is_among = |name: &str, bits: NameBits| {
        let position = repositories.iter().position(|own| own == repository_part(name));
        position.is_some_and(|position| bits & (1 << position) != 0)
    };

    let mut open: NameBits = 0;
    for candidate in candidates {
        let is_open = candidate.state == State::Open
            && candidate.within.contains(number)
            && candidate.entry.copies[0].contains(number);
        if !is_open {
            continue;
        }

        open |= cache.overlay.open_under(candidate.entry, number);
        if is_among(asset.name(), open) {
            return asset.name();
        }
    }

    let own = asset.names().own();
    let open_names: Vec<String> =
        own.iter().copied().filter(|name| is_among(name, open)).map(str::to_owned).collect();
    let displayed = Names { current: &open_names, ..Names::default() }.display();
    own.into_iter().find(|name| Some(*name) == displayed).unwrap_or_else(|| asset.name())
}

/// Returns the asset under its [`open_name`].
pub(super) fn under_open_name<'c: 'r, 'r>(
    cache: &Cache,
    number: u32,
    candidates: impl IntoIterator<Item = &'r Candidate<'c>>,
) -> Arc<Asset> {
    let asset = cache.table.asset(number);
    let name = open_name(cache, number, candidates);
    if name == asset.name() { Arc::clone(asset) } else { Arc::new(asset.displayed_as(name)) }
}
