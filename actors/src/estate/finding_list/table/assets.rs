//! Adds, changes and removes the assets of a table.

use super::Table;
use crate::estate::finding_list::asset::{Asset, AssetKind};
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_policy::Outcome;
use kedge_policy::fingerprint::short_hash;
use std::collections::HashSet;
use std::sync::Arc;

/// The fields by which a list counts all assets. The table has a copy of them, because following the pointers
/// of each asset would take most of the list's time.
#[derive(Debug, Clone, Copy)]
pub struct AssetBrief {
    pub kind: AssetKind,
    pub is_retired: bool,
    /// A hash of [`Asset::repository`].
    pub repository: u64,
    /// The outcome of [`Asset::verdict`] without and with unchecked packages.
    pub(in crate::estate) outcomes: Option<[Outcome; 2]>,
}

impl AssetBrief {
    fn of(asset: &Asset) -> Self {
        Self {
            kind: asset.kind,
            is_retired: asset.is_retired(),
            repository: short_hash(asset.repository()),
            outcomes: asset.verdict().map(|it| [it.outcome(false), it.outcome(true)]),
        }
    }
}

impl Table {
    /// Replaces all assets. See [`Self::change_assets`].
    pub(in crate::estate) fn set_assets<'a>(
        &mut self,
        assets: impl Iterator<Item = &'a Arc<Asset>>,
    ) {
        let mut changes: Vec<_> = assets.map(|asset| (asset.digest, Some(asset))).collect();
        let present: HashSet<Digest> = changes.iter().map(|(digest, _)| *digest).collect();

        let deleted = self.numbers.keys().filter(|digest| !present.contains(digest));
        changes.extend(deleted.map(|digest| (*digest, None)));
        self.change_assets(changes);
    }

    /// Adds, replaces or deletes distinct assets, and drops the findings that this outdates.
    pub(in crate::estate) fn change_assets<'a>(
        &mut self,
        changes: impl IntoIterator<Item = (Digest, Option<&'a Arc<Asset>>)>,
    ) {
        let mut outdated = Numbers::new();
        let mut added = Vec::new();

        for (digest, asset) in changes {
            match (self.number(&digest), asset) {
                (None, asset) => added.extend(asset.cloned()),
                (Some(number), Some(asset)) => {
                    outdated.extend(self.replace_asset(number, asset).then_some(number));
                }
                (Some(number), None) => {
                    self.take(number);
                    self.free.push(number);
                    outdated.insert(number);
                }
            }
        }

        self.invalidate(&outdated);
        added.into_iter().for_each(|asset| self.add_asset(asset));
        self.count_current();
    }

    /// Returns true if the asset's findings may differ.
    fn replace_asset(&mut self, number: u32, asset: &Arc<Asset>) -> bool {
        let known = self.asset(number);
        if Arc::ptr_eq(known, asset) {
            return false;
        }

        let has_same_inputs = known.inputs == asset.inputs;
        if has_same_inputs && known.annotations == asset.annotations {
            self.store(number, Arc::clone(asset));
        } else {
            self.take(number);
            self.put(number, Arc::clone(asset));
        }
        !has_same_inputs
    }

    /// Updates the counts of the entries for the assets that have become current, or no longer are.
    fn count_current(&mut self) {
        let changed = (&self.counted ^ &self.sets.current) & &self.checked;
        let entering = self.padded(&(&changed - &self.counted));
        let leaving = self.padded(&(&changed & &self.counted));
        self.counted.clone_from(&self.sets.current);
        if changed.is_empty() {
            return;
        }

        for entry in &mut self.entries {
            entry.current_count += entry.count_in(&entering);
            entry.current_count -= entry.count_in(&leaving);
        }
    }

    fn add_asset(&mut self, asset: Arc<Asset>) {
        let number = self.free.pop().unwrap_or_else(|| {
            self.assets.push(None);
            self.briefs.push(AssetBrief::of(&asset));
            u32::try_from(self.assets.len() - 1).expect("the assets would not fit in memory")
        });
        self.put(number, asset);
    }

    fn put(&mut self, number: u32, asset: Arc<Asset>) {
        for name in &asset.repositories {
            self.repositories.entry(name.clone()).or_default().push(number);
        }
        self.changed.insert(number);
        self.unread.reset(number, asset.gap_count);
        self.numbers.insert(asset.digest, number);
        self.resolved.get_mut().clear();
        self.store(number, asset);
    }

    fn store(&mut self, number: u32, asset: Arc<Asset>) {
        self.sets.set(number, Some(&asset));
        self.briefs[number as usize] = AssetBrief::of(&asset);
        self.assets[number as usize] = Some(asset);
    }

    fn take(&mut self, number: u32) -> Option<Arc<Asset>> {
        let asset = self.assets[number as usize].take()?;
        for name in &asset.repositories {
            let Some(others) = self.repositories.get_mut(name) else { continue };
            others.retain(|other| *other != number);
            if others.is_empty() {
                self.repositories.remove(name);
            }
        }
        self.changed.insert(number);
        self.sets.set(number, None);
        self.unread.reset(number, 0);
        self.numbers.remove(&asset.digest);
        self.resolved.get_mut().clear();
        Some(asset)
    }
}
