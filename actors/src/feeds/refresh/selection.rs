//! Selects and orders the images that a new generation can affect.

use super::{ImageKey, RefreshImages};
use crate::checks::corrections;
use crate::estate::AffectedDocuments;
use crate::images::results::attached::AttachedDocuments;
use crate::limits::IMAGES_AT_A_TIME;
use crate::notifications::running::Running;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Dataset, touched};
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_policy::{EpssConditions, Policy};
use kedge_state::{account, image, listing};
use kedge_storage::kv::View;
use std::collections::BTreeSet;
use std::sync::Arc;

const DAY_MS: i64 = 86_400_000;

/// The change between two generations, as far as the active policies and users can observe it.
pub(super) struct Update {
    pub(super) before: Option<Arc<Dataset>>,
    pub(super) after: Arc<Dataset>,
    pub(super) epss: Arc<EpssConditions>,
    /// Days since 1970.
    pub(super) day: i64,
    /// Accounts whose verdicts can change although their findings do not.
    pub(super) aged: BTreeSet<AccountName>,
    /// Accounts with corrections. The index covers only uncorrected packages.
    corrected: BTreeSet<AccountName>,
    /// `None` if any document may be affected.
    affected: Option<AffectedDocuments>,
}

/// The selected images. Each list is sorted.
#[derive(Default)]
pub(super) struct Selection {
    /// These images are also in one of the other lists.
    pub(super) running: Vec<ImageKey>,
    /// Images that a tag points to.
    pub(super) current: Vec<ImageKey>,
    pub(super) older: Vec<ImageKey>,
}

impl Update {
    fn may_affect(&self, view: &dyn View, image: &Image) -> bool {
        let Some(result) = &image.result else { return false };
        let Ok(attached) = AttachedDocuments::read(view, image) else { return true };
        let content = attached.key(result.sbom_content);
        self.aged.contains(&image.account)
            || self.corrected.contains(&image.account)
            || self.affected.as_ref().and_then(|it| it.has(&content)) != Some(false)
    }

    /// Returns true if a rule about stale feed data has started or stopped to fire.
    fn changes_staleness(&self, policy: &Policy, now: Timestamp) -> bool {
        let Some(before) = &self.before else { return false };
        policy.feed_age_limits().into_iter().any(|days| {
            let stale = |data: &Dataset, at: Timestamp| -> Vec<bool> {
                let ages = data.coverage_all().values().map(|it| at.0.saturating_sub(it.0));
                ages.map(|age| age > days.saturating_mul(DAY_MS)).collect()
            };
            let current = stale(&self.after, now);
            stale(before, before.manifest().built) != current || stale(before, now) != current
        })
    }
}

impl RefreshImages {
    pub(super) async fn compare_generations(
        &self,
        before: Option<Arc<Dataset>>,
        after: Arc<Dataset>,
    ) -> Result<Update, Fault> {
        let now = self.shared.now();
        let day = now.0.div_euclid(DAY_MS);
        let is_new_day = *self.last_day.lock() != Some(day);
        let (epss, aged, corrected) = Default::default();
        let mut update = Update { before, after, epss, day, aged, corrected, affected: None };
        for account in self.shared.handle.read(account::list)?.into_iter().map(|it| it.name) {
            if !corrections::of_account(&self.shared, &account)?.is_empty() {
                update.corrected.insert(account.clone());
            }
            // An unreadable policy must not block the other accounts. It may read anything.
            let Ok(active) = self.evaluator.policy(&account, None).await else {
                update.aged.insert(account);
                continue;
            };
            let policy = &active.policy;
            policy.add_epss_conditions(Arc::make_mut(&mut update.epss));
            let context = policy.required_context();
            let is_daily = policy.has_deadlines() || context.published;
            if (is_new_day && is_daily) || update.changes_staleness(policy, now) {
                update.aged.insert(account);
            }
        }
        update.affected = self.affected(&update).await?;
        Ok(update)
    }

    async fn affected(&self, update: &Update) -> Result<Option<AffectedDocuments>, Fault> {
        // If only one generation has KEV or EPSS data, every finding is affected.
        let is_comparable = |it: &Arc<Dataset>| {
            use kedge_artifact::advisory::AdvisorySource;
            it.enrichment() == update.after.enrichment()
        };
        let Some(before) = update.before.clone().filter(is_comparable) else { return Ok(None) };
        let (after, epss) = (Arc::clone(&update.after), Arc::clone(&update.epss));
        let (old, new, conditions) = (Arc::clone(&before), Arc::clone(&after), Arc::clone(&epss));
        let compare = move || Ok(touched(&old, &new, &|was, is| conditions.distinguish(was, is)));
        let names = blocking(compare).await?.map_err(|error| {
            Fault::permanent("feed_generation_unreadable", 500, error.to_string())
        })?;
        let Some(names) = names else { return Ok(None) };
        let found = self.estate.affected_documents(before, after, names, epss).await;
        let warn = |error: &Fault| tracing::warn!(%error, "index failed, refreshing all images");
        Ok(found.inspect_err(warn).ok())
    }

    /// Omits the images analyzed at or after `since`, which never had the older generation.
    pub(super) async fn select(
        &self,
        update: &Arc<Update>,
        since: Timestamp,
    ) -> Result<Selection, Fault> {
        let (mut selection, mut running) = (Selection::default(), Running::default());
        let mut after: Option<ImageKey> = None;
        loop {
            let (handle, update) = (self.shared.handle.clone(), Arc::clone(update));
            let read = move || {
                Ok(handle.read(|view| {
                    let mut images = image::page(view, after.as_ref(), IMAGES_AT_A_TIME)?;
                    let last = images.last().map(|it| (it.account.clone(), it.digest));
                    images.retain(|it| it.analyzed_at < Some(since) && update.may_affect(view, it));
                    listing::with_current_tags(view, images).map(|listed| (listed, last))
                }))
            };
            let (page, last) = blocking(read).await??;
            for listed in page {
                let key = (listed.image.account.clone(), listed.image.digest);
                if running.has(&self.shared, &listed.image).await {
                    selection.running.push(key.clone());
                }
                match listed.tags.is_empty() && listed.more_tags == 0 {
                    true => selection.older.push(key),
                    false => selection.current.push(key),
                }
            }
            if last.is_none() {
                return Ok(selection);
            }
            after = last;
        }
    }
}
