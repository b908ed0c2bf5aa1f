//! Stores and loads verdicts.
//!
//! A check or a refresh stores a verdict only if its outcome has changed, so a stored row can name
//! inputs that are long outdated. Such a row is never trusted: a node evaluates the image again,
//! and then remembers in memory that the outcome is *confirmed* for the newer inputs.

use crate::checks::cached_facts::CachedFacts;
use crate::checks::evaluator::{CompiledPolicy, Evaluator, Matched, Verdict, parts};
use crate::checks::memory::MemoryBudget;
use crate::images::results::result;
use crate::limits::{CONFIRMED_VERDICTS_MAX, LARGE_VERDICT_BYTES};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{DocumentError, blocking, decompress};
use futures::future::try_join_all;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Evaluation;
use kedge_model::image::Image;
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::refresh::{Change, VerdictUpdate};
use kedge_model::tokens::AccountName;
use kedge_policy::Policy;
use kedge_state::evaluation::retention::{HistoryEntry, history_of};
use kedge_state::{evaluation, policy};
use quick_cache::sync::Cache;
use std::collections::HashMap;
use std::sync::Arc;

/// A verdict whose details are not stored yet.
pub(super) struct NewVerdict {
    pub(super) row: Evaluation,
    /// The compressed details.
    pub(super) packed: Vec<u8>,
}

/// A verdict that differs from the stored one.
pub(crate) struct ChangedVerdict {
    update: VerdictUpdate,
    /// Empty if the details are already stored.
    packed: Vec<u8>,
}

/// The active policy and an image's latest verdicts, by tag. Read these before all other inputs, so
/// that a verdict from newer inputs is never overwritten.
pub(crate) struct Baseline {
    policy: CompiledPolicy,
    latest: HashMap<String, Evaluation>,
    /// Earlier verdicts are stored again, even if their outcome is unchanged.
    pub(crate) renew_before: Option<Timestamp>,
}

/// Identifies a stored row by account, image, tag, policy and time.
type RowKey = (AccountName, Digest, String, String, Timestamp);

/// For a stored row, the latest evaluation that had the same outcome.
pub(super) struct ConfirmedVerdicts(Cache<RowKey, Evaluation>);

impl Default for ConfirmedVerdicts {
    fn default() -> Self {
        Self(Cache::new(CONFIRMED_VERDICTS_MAX))
    }
}

fn key(row: &Evaluation) -> RowKey {
    (row.account.clone(), row.digest, row.tag.clone(), row.policy.clone(), row.at)
}

/// Returns true if time alone may have changed a verdict since it was computed at `then`.
pub(super) fn has_aged(policy: &Policy, then: Timestamp, now: Timestamp) -> bool {
    let day = |at: Timestamp| at.0.div_euclid(86_400_000);
    policy.has_expiry_between(then, now) || (day(then) != day(now) && policy.reads_date())
}

impl Evaluator {
    pub(super) async fn store_if_changed(&self, new: NewVerdict) -> Result<(), Fault> {
        let Evaluation { account, digest, tag, policy, details, .. } = &new.row;
        let stored = self
            .shared
            .handle
            .read(|view| evaluation::latest(view, account, digest, tag, policy))?;
        if let Some(stored) = stored.filter(|stored| stored.has_same_outcome(&new.row))
            && self.shared.get_blob(*details).await.is_ok()
        {
            self.confirmed.0.insert(key(&stored), new.row);
            return Ok(());
        }
        self.shared.put_blob(new.packed).await?;
        self.record(new.row).await
    }

    pub(super) async fn store_details(&self, mut details: Vec<Vec<u8>>) -> Result<(), Fault> {
        details.retain(|packed| !packed.is_empty());
        details.sort_unstable();
        details.dedup();
        Ok(self.shared.handle.put_blobs(details).await.map_err(DocumentError::from)?)
    }

    pub(crate) async fn baseline(&self, image: &Image) -> Result<Baseline, Fault> {
        let (Image { account, digest, .. }, handle) = (image, &self.shared.handle);
        let id = self.policy(account, None).await?.id;
        let mut latest = HashMap::new();
        for tag in image.tags.iter().map(kedge_model::image::ImageTag::full_tag) {
            let row = handle.read(|view| evaluation::latest(view, account, digest, &tag, &id))?;
            latest.extend(row.map(|row| (tag, row)));
        }
        Ok(Baseline { policy: self.policy(account, Some(&id)).await?, latest, renew_before: None })
    }

    /// Evaluates an image, and returns the verdicts that differ from the baseline.
    pub(crate) async fn reevaluate(
        &self,
        image: &Image,
        matched: Matched,
        Baseline { policy, latest, renew_before }: Baseline,
    ) -> Result<Vec<ChangedVerdict>, Fault> {
        let (cache, own) = (self.shared.cache.clone(), image.clone());
        let cached = match policy.policy.reads_files() {
            true => None,
            false => blocking(move || Ok(CachedFacts::read(&cache, &own, false))).await?,
        };
        let facts = Arc::new(self.gather_with(image, matched, cached).await?);
        self.cache_facts(image, &facts).await?;
        let mut changed = Vec::new();
        for NewVerdict { row, mut packed } in self.evaluate_tags(image, &facts, &policy).await? {
            let stored = latest.get(&row.tag);
            if stored.is_some_and(|it| it.has_same_outcome(&row) && Some(it.at) >= renew_before) {
                continue;
            }
            // A batch of large verdicts would take too much memory.
            if packed.len() >= LARGE_VERDICT_BYTES {
                self.shared.put_blob(std::mem::take(&mut packed)).await?;
            }
            let update = VerdictUpdate {
                replaces: stored.map(|it| it.at),
                evaluation: row,
                analyzed_at: image.analyzed_at,
            };
            changed.push(ChangedVerdict { update, packed });
        }
        Ok(changed)
    }

    /// Stores the verdicts of many images, with few disk syncs.
    pub(crate) async fn commit(&self, changed: Vec<ChangedVerdict>) -> Result<(), Fault> {
        let (updates, details): (Vec<VerdictUpdate>, _) =
            changed.into_iter().map(|it| (it.update, it.packed)).unzip();
        self.store_details(details).await?;
        let commands = updates.chunks(IMAGE_TAGS_MAX).map(|it| Change::UpdateVerdicts(it.to_vec()));
        try_join_all(commands.map(|it| self.shared.propose(it.into())).collect::<Vec<_>>()).await?;
        updates.iter().for_each(|it| self.shared.metrics.evaluated(it.evaluation.action.as_str()));
        Ok(())
    }

    /// Loads a stored verdict with its details.
    pub async fn load_verdict(
        &self,
        stored: &Evaluation,
        memory: &MemoryBudget,
    ) -> Result<Verdict, Fault> {
        let policy = self.compiled(stored.document).await?;
        let (name, packed) = (stored.details, self.shared.get_blob(stored.details).await?);
        if packed.len() >= LARGE_VERDICT_BYTES {
            memory.reserve().await;
        }
        let read =
            blocking(move || Ok(serde_json::from_slice(&decompress(name, &packed)?))).await?;
        let detail = read.map_err(|error| {
            let text = format!("failed to parse stored evaluation: {error}");
            Fault::permanent("document_unreadable", 500, text)
        })?;
        let detail = kedge_policy::Evaluation { evaluated_at: stored.at, ..detail };
        Ok(Verdict { evaluation: stored.clone(), detail, policy, admitted_at: None })
    }

    /// Returns the verdicts up to `current`, newest first. Each has the time at which its outcome
    /// was stored, not the time at which it was last confirmed.
    pub async fn history(
        &self,
        mut current: Verdict,
        memory: &MemoryBudget,
    ) -> Result<Vec<Verdict>, Fault> {
        let stored = self.shared.handle.read(|view| history_of(view, &current.evaluation))?;
        let mut stored = stored.into_iter().peekable();
        // This node may not have applied the newest row yet.
        if let Some(own) = stored.next_if(|it| it.evaluation.has_same_outcome(&current.evaluation))
        {
            (current.evaluation, current.admitted_at) = (own.evaluation, own.admitted_at);
        }
        let mut verdicts = vec![current];
        for HistoryEntry { evaluation, admitted_at, .. } in stored {
            verdicts.push(Verdict { admitted_at, ..self.load_verdict(&evaluation, memory).await? });
        }
        Ok(verdicts)
    }

    /// Returns the latest verdict if it was computed or confirmed with the current inputs.
    pub async fn current(
        &self,
        image: &Image,
        tag: &str,
        policy: &str,
    ) -> Result<Option<Evaluation>, Fault> {
        let Image { account, digest, .. } = image;
        let stored = self
            .shared
            .handle
            .read(|view| evaluation::latest(view, account, digest, tag, policy))?;
        let Some(stored) = stored else { return Ok(None) };
        let confirmed = self.confirmed.0.get(&key(&stored));
        let latest = confirmed.filter(|it| stored.has_same_outcome(it)).unwrap_or(stored);
        Ok(self.is_current(image, &latest).await?.then_some(latest))
    }

    /// Returns true if a verdict is based on the current analysis, policy document, generation, VEX
    /// documents and engine.
    async fn is_current(&self, image: &Image, stored: &Evaluation) -> Result<bool, Fault> {
        let dataset = self.matcher.dataset().await?;
        let generation = dataset.as_ref().map_or("", |dataset| &dataset.manifest().generation);
        let row =
            self.shared.handle.read(|view| policy::get(view, &stored.account, &stored.policy))?;
        // A reanalysis can produce the same SBOM but different analyzer results or a different
        // Dockerfile.
        let is_of_analysis = image.analyzed_at.is_none_or(|at| stored.at >= at);
        let (now, policy) = (self.shared.now(), self.compiled(stored.document).await?);
        let context = self.context_rows(image, &parts(image, &stored.tag), &[&*policy]).await?;
        Ok(is_of_analysis
            && !has_aged(&policy, stored.at, now)
            && stored.sbom == result(image)?.sbom_content
            && stored.generation == generation
            && stored.engine == self.matcher.engine(image).await? + &context.mark()
            && row.is_some_and(|row| row.document == stored.document))
    }

    /// Returns the current verdict, and evaluates the image if necessary.
    pub async fn check(
        &self,
        image: &Image,
        tag: &str,
        policy: &str,
        memory: &MemoryBudget,
    ) -> Result<Verdict, Fault> {
        match self.current(image, tag, policy).await? {
            Some(current) => self.load_verdict(&current, memory).await,
            None => self.evaluate(image, tag, Some(policy), true, memory).await,
        }
    }
}
