//! Counts the findings of a table for the ledger. Blocks.

use super::causes;
use super::holdings::{Count, Fate, Group, Holdings};
use crate::estate::finding_list::cache::Cache;
use crate::estate::finding_list::details::prefix;
use crate::estate::finding_list::entry::Entry;
use crate::estate::finding_list::record::State;
use crate::estate::finding_list::table::Table;
use crate::estate::finding_list::teams::Teams;
use kedge_artifact::advisory::SeverityRank;
use kedge_estate::Numbers;
use kedge_model::build::Supersession;
use std::collections::{BTreeMap, HashMap, HashSet};

/// What the ledger reads of a cache. Counting a large account takes seconds, which queries must not wait for.
pub(super) struct Findings {
    pub(super) table: Table,
    teams: Teams,
    /// The assets in which decisions close an entry, by its position.
    decided: HashMap<usize, Numbers>,
}

impl Findings {
    pub(super) fn copy(Cache { table, overlay, teams, .. }: &Cache) -> Self {
        let mut decided = HashMap::new();
        for (position, entry) in table.entries.iter().enumerate() {
            if let Some(all) =
                entry.copies.first().filter(|_| overlay.may_be_about(table, position))
            {
                decided.insert(position, all - overlay.undecided(entry, all.clone()));
            }
        }

        Self { table: table.undated_copy(), teams: teams.clone(), decided }
    }
}

pub(super) fn holdings(
    findings: &Findings,
    current: &Numbers,
    earlier: &Holdings,
    marks: &[Supersession],
) -> Holdings {
    let table = &findings.table;
    let (mut groups, positions) = groups(findings, current);

    let known: HashSet<u64> = earlier.0.iter().flat_map(|group| group.assets.clone()).collect();
    let departed = marks.iter().filter(|mark| known.contains(&prefix(&mark.image)));
    let successors: HashSet<u64> = departed.map(|mark| prefix(&mark.by)).collect();

    // A build may have arrived long before the one that it replaces stopped running.
    let is_new = |number: &u32| {
        let asset = prefix(&table.asset(*number).digest);
        !known.contains(&asset) || successors.contains(&asset)
    };
    let arrivals: Numbers = current.iter().filter(is_new).collect();
    arrivals.iter().for_each(|number| groups[positions[number as usize]].has_new_build = true);

    let arrivals = table.padded(&arrivals);
    let padded = table.padded(current);

    let earlier_keys: HashSet<u32> = if arrivals.is_empty() {
        HashSet::new()
    } else {
        earlier.0.iter().flat_map(|group| &group.counts).map(|count| count.key).collect()
    };

    let mut entries: Vec<(usize, &Entry)> = table.entries.iter().enumerate().collect();
    entries.retain(|(_, it)| it.rating.state != State::Suppressed && !it.copies.is_empty());
    entries.sort_unstable_by_key(|(_, entry)| entry.key.short());

    // The loop reaches these much faster than the counts within the groups.
    let mut counts: Vec<Vec<Count>> = vec![Vec::new(); groups.len()];
    for (position, entry) in entries {
        let key = entry.key.short();
        if earlier_keys.contains(&key) {
            for number in &entry.copies[0] & &arrivals {
                groups[positions[number as usize]].arrived_keys.push(key);
            }
        }
        if entry.record.severity < SeverityRank::High {
            continue;
        }

        for copies in &entry.copies {
            let all = copies & &padded;
            let open = match entry.record.state {
                State::Open => {
                    findings.decided.get(&position).map_or_else(|| all.clone(), |it| &all - it)
                }
                State::Accepted | State::NotAffected | State::Suppressed | State::Fixed => {
                    Numbers::new()
                }
            };

            for number in &open {
                last(&mut counts[positions[number as usize]], key).open += 1;
            }
            for number in all - open {
                last(&mut counts[positions[number as usize]], key).accepted += 1;
            }
        }
    }
    groups.iter_mut().zip(counts).for_each(|(group, counts)| group.counts = counts);

    causes::add(table, &mut groups, &positions, current, &arrivals, earlier);
    Holdings(groups)
}

/// Returns the count of a key that is not lower than any other in the group.
fn last(counts: &mut Vec<Count>, key: u32) -> &mut Count {
    if counts.last().is_none_or(|count| count.key != key) {
        counts.push(Count { key, ..Count::default() });
    }
    counts.last_mut().expect("a count was just added if there was none")
}

/// Returns the groups without counts, and for each asset number the position of its group.
fn groups(Findings { table, teams, .. }: &Findings, current: &Numbers) -> (Vec<Group>, Vec<usize>) {
    let mut members: BTreeMap<(&str, &str), Vec<u32>> = BTreeMap::new();
    for number in current {
        let repository = table.asset(number).repository();
        members.entry((teams.of(number), repository)).or_default().push(number);
    }

    let mut groups = Vec::with_capacity(members.len());
    let mut positions = vec![0; table.number_limit()];
    for ((team, repository), numbers) in members {
        let mut group =
            Group { team: team.to_owned(), repository: repository.to_owned(), ..Group::default() };
        for number in numbers {
            let asset = table.asset(number);
            positions[number as usize] = groups.len();
            group.assets.push(prefix(&asset.digest));
            group.is_unchecked |= !table.checked.contains(number);
            group.is_waiting |= !asset.is_analyzed() && asset.failure.is_none();
        }

        group.assets.sort_unstable();
        groups.push(group);
    }
    (groups, positions)
}

pub(super) fn fates(table: &Table, current: &Numbers) -> impl Fn(u64) -> Fate + use<> {
    let fate = |number| if current.contains(number) { Fate::Moved } else { Fate::Older };
    let known: HashMap<u64, Fate> = table
        .sets
        .all
        .iter()
        .map(|number| (prefix(&table.asset(number).digest), fate(number)))
        .collect();
    move |asset| known.get(&asset).copied().unwrap_or(Fate::Deleted)
}
