//! Fingerprints of the open findings of assets, which show whether their stored verdicts are
//! current.

use super::cache::Cache;
use super::record::State;
use super::{Asset, AssetFilter};
use crate::checks::decisions::ActiveDecisions;
use crate::estate::{Estate, off_thread};
use crate::limits::{MATCHING_TURN, NEW_SOURCE_MS};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::tokens::AccountName;
use kedge_policy::EpssConditions;
use std::sync::Arc;
use tokio::time::Instant;

/// An asset with its stored verdicts and the state of its findings, at one time.
#[derive(Debug, Clone)]
pub struct AssetSnapshot {
    pub asset: Arc<Asset>,
    /// See [`kedge_policy::fingerprint::fingerprint`]. `None` if the asset is not matched yet.
    pub(crate) fingerprint: Option<u64>,
}

/// The parts of the active policy that fingerprints depend on.
#[derive(Debug, Clone)]
pub struct FingerprintRules {
    pub(crate) document: Digest,
    pub(crate) epss: EpssConditions,
}

/// The analyzed assets whose verdicts are kept current.
pub(crate) struct Snapshots {
    pub(crate) assets: Vec<AssetSnapshot>,
    /// Whether some of them are not matched with the active generation yet.
    pub(crate) is_partial: bool,
    /// When the next exception, annotation or decision expires.
    pub(crate) next_expiry: Timestamp,
}

/// The fingerprints that were computed so far.
#[derive(Debug, Default)]
pub(super) struct Fingerprints {
    pub(super) known: Numbers,
    /// By asset number.
    values: Vec<u64>,
    document: Option<Digest>,
    decisions: Arc<ActiveDecisions>,
}

impl Cache {
    /// Blocks.
    pub(super) fn snapshots(
        &self,
        assets: &Numbers,
        rules: &FingerprintRules,
    ) -> Vec<AssetSnapshot> {
        let mut fingerprints = self.table.fingerprints.lock();
        let decisions = self.overlay.decisions();
        if fingerprints.document != Some(rules.document)
            || !Arc::ptr_eq(&fingerprints.decisions, decisions)
        {
            fingerprints.known.clear();
            fingerprints.document = Some(rules.document);
            fingerprints.decisions = Arc::clone(decisions);
        }

        let missing = (assets & &self.table.checked) - &fingerprints.known;
        self.compute(&mut fingerprints.values, &missing, &rules.epss);
        fingerprints.known |= missing;

        let snapshot = |number: u32| {
            let is_known = fingerprints.known.contains(number);
            let fingerprint = is_known.then(|| fingerprints.values[number as usize]);
            AssetSnapshot {
                asset: Arc::clone(self.table.asset(number)),
                // Without feed data, no asset has findings.
                fingerprint: if self.table.data.is_some() { fingerprint } else { Some(0) },
            }
        };
        assets.iter().map(snapshot).collect()
    }

    fn compute(&self, values: &mut Vec<u64>, assets: &Numbers, epss: &EpssConditions) {
        let Some(highest) = assets.max() else { return };
        values.resize(values.len().max(highest as usize + 1), 0);
        assets.iter().for_each(|number| values[number as usize] = 0);

        let assets = &self.table.padded(assets);
        let entries = self.table.entries.iter();
        for entry in entries.filter(|it| it.is_in_any(assets) && it.record.state == State::Open) {
            let open = self.overlay.undecided(entry, &entry.copies[0] & assets);
            let term = entry.record.rule_input().term(epss);

            let further = entry.copies[1..].iter().flat_map(|copies| copies & &open);
            open.iter().chain(further).for_each(|number| {
                let value = &mut values[number as usize];
                *value = value.wrapping_add(term);
            });
        }
    }
}

impl Estate {
    /// Returns the account's current assets, the `running` images and the newest sources. Matches
    /// assets for only a short time, so the caller must ask again while the result is partial.
    pub(crate) async fn snapshots(
        &self,
        account: &AccountName,
        running: impl Iterator<Item = &Digest> + Send,
        rules: FingerprintRules,
    ) -> Result<Snapshots, Fault> {
        let containers = Arc::new(running.map(|digest| (*digest, 1)).collect());
        let filter = AssetFilter { containers, ..AssetFilter::default() };

        self.indexer.prepare_query(Some(account)).await?;
        let (cache, data) = self.updated(account, &filter, Instant::now() + MATCHING_TURN).await?;

        off_thread(move || {
            let sets = &cache.table.sets;
            let current = filter.select(&cache) & &sets.analyzed;
            let is_pending = data.is_some() && !cache.pending(&current).is_empty();

            let since = cache.now.plus_ms(-NEW_SOURCE_MS);
            let new = cache.table.subset(&(&sets.all - &sets.images), |it| it.added_at > since);

            let next_expiry = cache.inputs.next_expiry().min(cache.overlay.decisions().valid.end);

            // Evaluations already use the next generation, so their findings cannot be compared.
            let is_updating = cache.feed_update.is_some();
            let mut assets = cache.snapshots(&(current | new), &rules);
            if is_updating {
                assets.iter_mut().for_each(|snapshot| snapshot.fingerprint = None);
            }
            Ok(Snapshots { assets, is_partial: is_pending || is_updating, next_expiry })
        })
        .await
    }
}
