//! Sums the findings that images inherit from each base image, and finds a newer base.
//!
//! All counts are set operations on the table. Unlike a fix plan, they do not match any image on the
//! newer base, so they cannot know the effect of an image's own layers.

use super::asset::Asset;
use super::cache::Cache;
use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::coverage::END_OF_LIFE;
use super::entry::Entry;
use super::record::State;
use super::table::Table;
use crate::limits::{BASE_ROWS_MAX, NEWER_BASES_MAX};
use kedge_artifact::advisory::SeverityRank;
use kedge_estate::Numbers;
use kedge_model::first_seen::FindingKey;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Returns true if an image with the second tag may replace one with the first.
pub type IsNewerTag = fn(&str, &str) -> bool;

/// The selected findings that come from one base image.
#[derive(Debug, Clone)]
pub struct BaseRow {
    pub base: Arc<Asset>,
    pub tally: Tally,
    pub image_count: u64,
    pub running_image_count: u64,
    /// In descending order of their number of images.
    pub teams: Vec<String>,
    pub newer: Option<NewerBase>,
}

#[derive(Debug, Clone)]
pub struct NewerBase {
    pub image: Arc<Asset>,
    pub name: String,
    /// The row's findings that this image does not have.
    pub removed: Tally,
    /// The sum of their risk scores, multiplied by 10.
    pub risk_removed: u64,
    /// Number of this image's findings that the current base does not have.
    pub introduced_count: u64,
    /// Whether a gap may hide findings that the image still has.
    pub is_estimate: bool,
}

/// The candidates that come from one base image, each with its number of findings.
type Inherited<'a> = Vec<(&'a Candidate<'a>, u64)>;

fn risk(findings: &[(&Candidate<'_>, u64)]) -> u64 {
    findings.iter().map(|(it, count)| u64::from(it.entry.record.risk) * count).sum()
}

fn tally(findings: &[(&Candidate<'_>, u64)]) -> Tally {
    let mut tally = Tally::default();
    findings.iter().for_each(|(it, count)| tally.add(&it.entry.rating, it.state, *count, true));
    tally
}

/// Returns the rows of the base images with the highest risk, and the number of all base images
/// with findings. The rows are sorted by the risk that a rebuild removes, exploited findings first.
pub(super) fn rows(
    selector: &Selector<'_>,
    candidates: &[Candidate<'_>],
    is_newer: IsNewerTag,
) -> (Vec<BaseRow>, u64) {
    let (cache, filter) = (selector.cache, &selector.query.assets);
    let visible = filter.visible(cache);
    let used = cache.details.bases_of(&selector.scope) & &visible;
    let mut by_base: HashMap<u32, Inherited<'_>> = HashMap::new();
    for candidate in candidates.iter().filter(|it| it.is_selected) {
        let Some(bases) = selector.origins.bases_with(candidate.entry.package) else { continue };
        let copies: Vec<Numbers> =
            candidate.entry.copies.iter().map(|set| set & &*candidate.within).collect();
        for base in bases & &used {
            let children = &cache.details.children[&base];
            let count: u64 = copies.iter().map(|set| set.intersection_len(children)).sum();
            if count > 0 {
                by_base.entry(base).or_default().push((candidate, count));
            }
        }
    }
    let mut ranked: Vec<_> = by_base.into_iter().collect();
    let base_count = ranked.len() as u64;
    ranked.sort_by_cached_key(|(base, it)| (Reverse(risk(it)), cache.table.asset(*base).digest));
    ranked.truncate(BASE_ROWS_MAX);

    let tags: Vec<_> = ranked
        .iter()
        .map(|(base, _)| newer_tags(&cache.table, *base, &visible, is_newer))
        .collect();
    let newer = tags.iter().flatten().map(|it| it.number);
    let contents = contents(&cache.table, &ranked.iter().map(|it| it.0).chain(newer).collect());
    let running = filter.running_assets(&cache.table);
    let row = |((base, inherited), tags): (&(u32, Inherited<'_>), &Vec<NewerTag<'_>>)| {
        let children = &cache.details.children[base] & &selector.scope;
        let with_findings =
            inherited.iter().map(|(it, _)| &children & &it.entry.copies[0] & &*it.within);
        let images = with_findings.fold(Numbers::new(), |all, set| all | set);
        BaseRow {
            base: Arc::clone(cache.table.asset(*base)),
            tally: tally(inherited),
            image_count: images.len(),
            running_image_count: images.intersection_len(&running),
            teams: cache.teams.ranked(&images),
            newer: choose(&cache.table, &contents, *base, tags, inherited),
        }
    };
    let mut rows: Vec<BaseRow> = ranked.iter().zip(&tags).map(row).collect();
    let effect = |NewerBase { removed, risk_removed, .. }: &NewerBase| {
        (removed.exploited > 0, removed.of_severity(SeverityRank::Critical) > 0, *risk_removed)
    };
    rows.sort_by_key(|row| Reverse(row.newer.as_ref().map(effect)));
    (rows, base_count)
}

/// Returns the tagged images in the repositories of these base images.
pub(super) fn siblings(cache: &Cache, bases: &Numbers) -> Numbers {
    let table = &cache.table;
    let names: HashSet<&String> =
        bases.iter().flat_map(|it| &table.asset(it).repositories).collect();
    let all: Numbers = names.into_iter().flat_map(|name| table.in_repository(name)).collect();
    all & &table.sets.latest & &table.sets.images
}

/// Returns the vulnerabilities and package names of an asset's findings.
pub(super) fn keys(table: &Table, asset: u32) -> HashSet<FindingKey> {
    let contents = contents(table, &Numbers::from([asset]));
    contents[&asset].iter().map(|entry| entry.key).collect()
}

/// Returns the entries of each asset. Those that were closed by triage are included, because that
/// does not apply to the images that are built on the asset.
fn contents<'a>(table: &'a Table, assets: &Numbers) -> HashMap<u32, Vec<&'a Entry>> {
    let mut contents: HashMap<_, _> = assets.iter().map(|number| (number, Vec::new())).collect();
    let is_present = |it: &&Entry| it.record.state != State::Suppressed && it.is_in_any(assets);
    for entry in table.entries.iter().filter(is_present) {
        for number in &entry.copies[0] & assets {
            contents.entry(number).or_default().push(entry);
        }
    }
    contents
}

/// An image that may replace a base image.
struct NewerTag<'a> {
    number: u32,
    name: &'a str,
    /// How many of the major and minor version it shares with the base.
    closeness: usize,
}

/// Returns the most recently added images that may replace a base image.
fn newer_tags<'a>(
    table: &'a Table,
    number: u32,
    visible: &Numbers,
    is_newer: IsNewerTag,
) -> Vec<NewerTag<'a>> {
    let base = table.asset(number);
    let Some((repository, current)) = base.exact_name().rsplit_once(':') else { return Vec::new() };
    let usable = comparable(table, number) & visible;
    let newer = |other: &u32| {
        let image = table.asset(*other);
        let names = image.tags().iter().filter_map(|name| {
            let (own, tag) = name.rsplit_once(':')?;
            let follows = base.has_name(name) || is_newer(current, tag);
            (own == repository && follows).then_some((name, tag))
        });
        let (name, tag) = names.max_by_key(|(name, _)| (name.len(), *name))?;
        let is_usable =
            *other != number && usable.contains(*other) && image.platform == base.platform;
        is_usable.then(|| NewerTag { number: *other, name, closeness: closeness(current, tag) })
    };
    let mut found: Vec<_> = table.in_repository(repository).iter().filter_map(newer).collect();
    found.sort_unstable_by_key(|it| (Reverse(table.asset(it.number).added_at), it.name));
    found.truncate(NEWER_BASES_MAX);
    found
}

/// Returns the checked assets that have no other kind of gap than the base. An image that was not
/// checked has few findings, and must not look like a good base.
fn comparable(table: &Table, base: u32) -> Numbers {
    let has_ended =
        table.gaps.iter().any(|(gap, set)| gap.starts_with(END_OF_LIFE) && set.contains(base));
    let gaps = table.gaps.iter().filter(|(gap, _)| !(has_ended && gap.starts_with(END_OF_LIFE)));
    let sets = gaps.map(|(_, set)| set).chain([&table.sets.with_unread_files]);
    sets.filter(|set| !set.contains(base)).fold(table.checked.clone(), |all, set| all - set)
}

/// A shorter tag such as `11` moves with its series, so it is as close to `11.0.12` as any tag.
fn closeness(current: &str, other: &str) -> usize {
    let parts = |tag: &str| -> Vec<String> {
        let mut words = tag.split(|c: char| !c.is_ascii_digit() && c != '.');
        let version = words.find(|word| !word.is_empty());
        version.into_iter().flat_map(|it| it.split('.')).take(2).map(str::to_owned).collect()
    };
    parts(current).into_iter().zip(parts(other)).position(|(a, b)| a != b).unwrap_or(2)
}

/// Chooses among the images that have a lower risk and remove a selected finding: the closest
/// version first, and then the lowest risk.
fn choose(
    table: &Table,
    contents: &HashMap<u32, Vec<&Entry>>,
    base: u32,
    tags: &[NewerTag<'_>],
    inherited: &Inherited<'_>,
) -> Option<NewerBase> {
    let own_risk =
        |number: u32| contents[&number].iter().map(|it| u64::from(it.record.risk)).sum::<u64>();
    let keys = |number: u32| contents[&number].iter().map(|it| it.key).collect::<HashSet<_>>();
    let mut better: Vec<_> =
        tags.iter().filter(|it| own_risk(it.number) < own_risk(base)).collect();
    better.sort_by_key(|it| (Reverse(it.closeness), own_risk(it.number)));
    let known = keys(base);
    better.into_iter().find_map(|NewerTag { number, name, .. }| {
        let (kept, own) = (keys(*number), Numbers::from([*number]));
        let mut removed = inherited.clone();
        removed.retain(|(it, _)| !kept.contains(&it.entry.key));
        let introduced = contents[number].iter().filter(|it| !known.contains(&it.key));
        (!removed.is_empty()).then(|| NewerBase {
            image: Arc::clone(table.asset(*number)),
            name: (*name).to_owned(),
            removed: tally(&removed),
            risk_removed: risk(&removed),
            introduced_count: introduced.map(|it| it.count_in(&own)).sum(),
            is_estimate: table.has_new_gap(true, *number, Some(base)),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_in_the_same_series_is_closest() {
        let tags = ["3.9.18-slim", "3-slim", "3.12-slim", "4.9-slim"];
        assert_eq!(tags.map(|tag| closeness("3.9.1-slim", tag)), [2, 2, 1, 0]);
    }
}
