//! Finds the earlier findings that have left a group without a fix: through a rename, a gap, an
//! omitted platform or an inactive build, or while an older build is in use. Blocks.

use super::holdings::{Group, Holdings};
use crate::estate::finding_list::details::prefix;
use crate::estate::finding_list::entry::Entry;
use crate::estate::finding_list::record::State;
use crate::estate::finding_list::table::Table;
use kedge_artifact::package::PackageKind;
use kedge_estate::Numbers;
use kedge_model::first_seen::FindingKey;
use std::collections::{BTreeSet, HashMap, HashSet};

/// The earlier keys in the repository of each group whose counts have changed, by its position.
type EarlierKeys = HashMap<usize, BTreeSet<u32>>;

/// `positions` has the position of each current asset's group.
pub(super) fn add(
    table: &Table,
    groups: &mut [Group],
    positions: &[usize],
    current: &Numbers,
    arrivals: &Numbers,
    earlier: &Holdings,
) {
    let mut by_repository: HashMap<&str, Vec<&Group>> = HashMap::new();
    for group in &earlier.0 {
        by_repository.entry(&group.repository).or_default().push(group);
    }

    let mut members = HashMap::new();
    let mut earlier_keys = EarlierKeys::new();
    for (position, group) in groups.iter_mut().enumerate() {
        let Some(before) = by_repository.get(&*group.repository) else { continue };
        if before.iter().any(|old| old.team == group.team && old.counts == group.counts) {
            continue;
        }

        let keys = before.iter().flat_map(|old| &old.counts).map(|count| count.key).collect();
        let earlier_assets = assets_of(table, before);
        let departed = &earlier_assets - current;
        group.inactive_keys = keys_in(table, &(&departed & &table.sets.inactive), &keys);

        let without_successor =
            table.on_missing_platforms(&(departed - &table.sets.inactive), current);
        group.unfixed_keys.extend(keys_in(table, &without_successor, &keys));

        members.insert(position, earlier_assets);
        earlier_keys.insert(position, keys);
    }

    let changed: Numbers = current
        .iter()
        .filter(|number| earlier_keys.contains_key(&positions[*number as usize]))
        .collect();
    add_renames(table, groups, positions, &changed, arrivals, &earlier_keys);
    add_hidden_keys(table, groups, positions, &changed, &earlier_keys, &members);

    // A build in use keeps the findings of its line unfixed.
    let is_left_behind = |number: &u32| {
        let asset = table.asset(*number);
        let departed = || &members[&positions[*number as usize]] - current;
        (asset.is_in_use || !asset.is_latest)
            && departed().iter().any(|old| table.share_line(*number, old))
    };
    let in_use = table.padded(&changed.iter().filter(is_left_behind).collect());
    for entry in table
        .entries
        .iter()
        .filter(|entry| entry.record.state != State::Suppressed && entry.is_in_any(&in_use))
    {
        for number in &entry.copies[0] & &in_use {
            groups[positions[number as usize]].unfixed_keys.insert(entry.key.short());
        }
    }
}

/// Returns the assets of earlier groups that still exist.
fn assets_of(table: &Table, groups: &[&Group]) -> Numbers {
    let mut assets = Numbers::new();
    for group in groups {
        let was_member = |number: &&u32| {
            group.assets.binary_search(&prefix(&table.asset(**number).digest)).is_ok()
        };
        assets.extend(table.in_repository(&group.repository).iter().filter(was_member));
    }
    assets
}

/// Returns those of `keys` that the builds `departed` may have.
fn keys_in(table: &Table, departed: &Numbers, keys: &BTreeSet<u32>) -> BTreeSet<u32> {
    if departed.is_empty() {
        return BTreeSet::new();
    }
    if !departed.is_subset(&table.checked) {
        return keys.clone();
    }

    let entries = table
        .entries
        .iter()
        .filter(|entry| keys.contains(&entry.key.short()) && entry.is_in_any(departed));
    entries.map(|entry| entry.key.short()).collect()
}

fn add_renames(
    table: &Table,
    groups: &mut [Group],
    positions: &[usize],
    changed: &Numbers,
    arrivals: &Numbers,
    earlier_keys: &EarlierKeys,
) {
    let known: HashSet<u32> = earlier_keys.values().flatten().copied().collect();
    let has_lost_keys = |position: &usize| {
        earlier_keys[position].iter().any(|key| groups[*position].count(*key).is_none())
    };
    let shrunk: HashSet<usize> = earlier_keys.keys().copied().filter(has_lost_keys).collect();
    let in_shrunk = changed.iter().filter(|number| shrunk.contains(&positions[*number as usize]));
    let in_shrunk = table.padded(&in_shrunk.collect());

    let changed = table.padded(changed);
    let is_present =
        |entry: &&Entry| entry.record.state != State::Suppressed && entry.is_in_any(&changed);

    for entry in table.entries.iter().filter(is_present) {
        let key = entry.key.short();

        // A group that still has all its earlier findings has an entry for each of them.
        let predecessors = if entry.is_in_any(&in_shrunk) {
            table.predecessors(entry)
        } else {
            table.known_predecessors(entry)
        };
        let former_keys = FindingKey::under_other_ids(entry.record.identity()).chain(predecessors);

        for former in former_keys.filter(|former| known.contains(&former.short())) {
            for number in table.having_replaced(entry, former, &changed) {
                let position = positions[number as usize];
                let group = &mut groups[position];
                let before = &earlier_keys[&position];

                // Under an earlier key, a finding continues only one that has just left another build.
                let is_new = !before.contains(&key);
                let is_candidate = before.contains(&former.short())
                    && (is_new
                        || group.count(former.short()).is_none()
                            && !group.renamed.contains_key(&former.short()));
                if !is_candidate
                    || !is_new && have_shared_a_build(table, entry, former, &group.repository)
                {
                    continue;
                }

                group.renamed.insert(former.short(), key);
                if arrivals.contains(number)
                    && let Err(index) = group.arrived_keys.binary_search(&key)
                {
                    group.arrived_keys.insert(index, key);
                }
            }
        }
    }
}

/// Returns true if an asset in the repository has both findings, in any versions.
fn have_shared_a_build(table: &Table, entry: &Entry, former: FindingKey, repository: &str) -> bool {
    let assets: Numbers = table.in_repository(repository).iter().collect();
    let mut earlier = table
        .in_other_packages(entry)
        .filter(|other| other.key == former && other.is_in_any(&assets));

    earlier.any(|other| {
        (&other.copies[0] & &assets)
            .iter()
            .any(|asset| !table.has_replaced(other, entry.key, asset))
    })
}

fn add_hidden_keys(
    table: &Table,
    groups: &mut [Group],
    positions: &[usize],
    changed: &Numbers,
    earlier_keys: &EarlierKeys,
    members: &HashMap<usize, Numbers>,
) {
    for entry in &table.entries {
        let record = &entry.record;
        let Some(unchecked) = table.with_unchecked_package(record.kind, &record.package) else {
            continue;
        };

        for number in unchecked & changed {
            let position = positions[number as usize];
            groups[position].unfixed_keys.extend(earlier_keys[&position].get(&entry.key.short()));
        }
    }

    let incomplete = table.with_gaps() & changed;
    if incomplete.is_empty() {
        return;
    }

    let kinds: HashMap<u32, PackageKind> =
        table.entries.iter().map(|entry| (entry.key.short(), entry.record.kind)).collect();
    let unchecked: HashMap<PackageKind, Numbers> = PackageKind::ALL
        .iter()
        .map(|kind| (*kind, table.unchecked_for(*kind, &incomplete)))
        .collect();

    for number in incomplete {
        let position = positions[number as usize];
        let [hides_other, hides_os] = [false, true].map(|is_os| {
            let mut predecessors = members[&position].iter().map(Some).chain([None]);
            predecessors.all(|old| table.has_new_gap(is_os, number, old))
        });
        let hides = |kind: &PackageKind| {
            unchecked[kind].contains(number) || if kind.is_os() { hides_os } else { hides_other }
        };

        // A key that no entry has anymore could be of any kind.
        let hides_any = PackageKind::ALL.iter().any(hides);
        let is_hidden = |key: &&u32| kinds.get(key).map_or(hides_any, hides);
        groups[position].unfixed_keys.extend(earlier_keys[&position].iter().filter(is_hidden));
    }
}
