//! The version that lists and messages advise for a package.
//!
//! The version that fixes one finding often has another. As in a fix plan, the advice is the highest
//! of the nearest fixes of all open findings in the package, whichever findings a filter selects.

use super::cache::Cache;
use super::record::State;
use super::row::FindingRow;
use kedge_estate::Numbers;
use std::collections::BTreeMap;

pub(super) fn add(cache: &Cache, rows: &mut [FindingRow]) {
    let table = &cache.table;
    let mut by_package: BTreeMap<usize, Vec<&mut FindingRow>> = BTreeMap::new();
    for row in rows.iter_mut().filter(|row| !row.fixed_in.is_empty()) {
        row.upgrade_to.clone_from(&row.fixed_in);
        by_package.entry(row.package_number).or_default().push(row);
    }
    if by_package.is_empty() {
        return;
    }

    for entry in &table.entries {
        let record = &entry.record;
        for row in by_package.get_mut(&entry.package).into_iter().flatten() {
            let asset: Numbers = table.number(&row.asset.digest).into_iter().collect();
            if record.state == State::Open
                && entry.is_in_any(&asset)
                && record.is_fixed_after(&row.upgrade_to)
                && !cache.overlay.undecided(entry, asset).is_empty()
            {
                row.upgrade_to.clone_from(&record.fixed_in);
            }
        }
    }
}
