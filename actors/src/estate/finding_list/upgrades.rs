//! The version that lists and messages advise for a package.
//!
//! The version that fixes one finding often has another. As in a fix plan, the advice is the highest
//! of the nearest fixes of all open findings in the package, whichever findings a filter selects.

use super::cache::Cache;
use super::record::State;
use super::row::FindingRow;
use kedge_estate::Numbers;
use std::collections::HashMap;

pub(super) fn add(cache: &Cache, rows: &mut [FindingRow]) {
    let mut by_package: HashMap<String, Vec<&mut FindingRow>> = HashMap::new();
    for row in rows.iter_mut().filter(|row| !row.fixed_in.is_empty()) {
        row.upgrade_to.clone_from(&row.fixed_in);
        by_package.entry(row.record.package.clone()).or_default().push(row);
    }
    if by_package.is_empty() {
        return;
    }

    for entry in cache.table.entries.iter().filter(|it| it.record.state == State::Open) {
        let record = &entry.record;
        for row in by_package.get_mut(&record.package).into_iter().flatten() {
            let is_same = row.record.version == record.version && row.record.kind == record.kind;
            if !is_same || !record.is_fixed_after(&row.upgrade_to) {
                continue;
            }

            let asset: Numbers = cache.table.number(&row.asset.digest).into_iter().collect();
            if entry.is_in_any(&asset) && !cache.overlay.undecided(entry, asset).is_empty() {
                row.upgrade_to.clone_from(&record.fixed_in);
            }
        }
    }
}
