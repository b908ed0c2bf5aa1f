//! Finds the decisions and exceptions that would cover an open finding, had its OS package not been
//! renamed. A waiver never follows a rename, so its author must decide again.

use super::cache::Cache;
use super::covered::is_within;
use super::entry::Entry;
use super::filter::AssetFilter;
use super::record::State;
use super::sightings::{Replacement, SightingChanges};
use super::waivers::ChangedRisk;
use crate::estate::{Estate, off_thread};
use crate::runtime::fault::Fault;
use kedge_artifact::package::PackageKind;
use kedge_artifact::purl;
use kedge_estate::Numbers;
use kedge_model::first_seen::FindingKey;
use kedge_model::limits::PACKAGE_NAME_BYTES_MAX;
use kedge_model::tokens::AccountName;
use kedge_model::waiver::{Cause, FactChange, WaiverId};
use std::collections::BTreeMap;

impl Estate {
    /// Returns the waivers whose effect has just ended in a repository because of a rename.
    pub async fn lost_waivers(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
        changes: &SightingChanges,
    ) -> Result<BTreeMap<WaiverId, ChangedRisk>, Fault> {
        if changes.replacements.is_empty() {
            return Ok(BTreeMap::new());
        }

        let replacements = changes.replacements.clone();
        let (cache, _) = self.completed(account, assets).await?;
        off_thread(move || {
            // The name becomes part of a command, whose size is limited.
            let is_eligible = |entry: &&Entry| {
                entry.record.state == State::Open
                    && entry.record.package.len() <= PACKAGE_NAME_BYTES_MAX
            };

            let mut risks = BTreeMap::new();
            for entry in cache.table.entries.iter().filter(is_eligible) {
                for replacement in replacements.get(&entry.key).into_iter().flatten() {
                    add_risks(&mut risks, &cache, entry, replacement);
                }
            }
            Ok(risks)
        })
        .await
    }
}

fn add_risks(
    risks: &mut BTreeMap<WaiverId, ChangedRisk>,
    cache: &Cache,
    entry: &Entry,
    replacement: &Replacement,
) {
    let table = &cache.table;
    let Some(present) = entry.copies.first() else { return };
    let assets: Numbers = replacement.assets.iter().filter_map(|it| table.number(it)).collect();

    for number in cache.overlay.undecided(entry, assets & present) {
        let replaced = replacement.replaced.iter();
        let replaced = replaced.filter(|key| table.has_replaced(entry, **key, number));

        for (waiver, from) in replaced.flat_map(|key| waivers_of(cache, entry, *key, number)) {
            let cause = Cause::Renamed { from, to: entry.record.package.clone() };

            let risk = risks.entry(waiver).or_default();
            risk.changes.insert(FactChange { cause, vulnerability: entry.record.id.clone() });
            risk.teams.insert(cache.teams.of(number).to_owned());
            risk.assets.insert(table.asset(number).digest);
        }
    }
}

/// Returns the waivers that would close the finding `predecessor` in an asset that has the entry, each
/// with the name of the predecessor's package.
fn waivers_of(
    cache: &Cache,
    entry: &Entry,
    predecessor: FindingKey,
    asset: u32,
) -> Vec<(WaiverId, String)> {
    let record = &entry.record;
    let decisions = cache.overlay.would_close(entry, predecessor, asset);
    let mut waivers: Vec<_> =
        decisions.map(|(id, package)| (WaiverId::Decision(id), package.to_owned())).collect();

    for position in cache.inputs.exceptions_for(record) {
        let exception = &cache.inputs.exceptions[position];
        let subject = &exception.subject;
        let Some((purl_type, package)) = purl::package(&subject.package) else { continue };

        // An exception for another version would have ended without the rename.
        let (_, version) = purl::namespace_and_version(&subject.package);
        if version.is_none_or(|version| version == record.version)
            && PackageKind::of_purl_type(&purl_type) == Some(record.kind)
            && FindingKey::new(&record.id, record.kind, &package) == predecessor
            && is_within(&subject.scope, cache.table.asset(asset))
        {
            waivers.push((WaiverId::Exception(exception.id.clone()), package));
        }
    }
    waivers
}
