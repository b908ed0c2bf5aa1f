//! Stores and loads the verdicts of images.
//!
//! The history gets an entry only if the outcome has changed, so an entry can name inputs that are
//! long outdated. A gate reuses an entry only if a stored status, or an evaluation that this node
//! remembers, has *confirmed* it for exactly the current inputs.

use crate::checks::evaluator::{Evaluator, Verdict};
use crate::checks::inputs;
use crate::checks::memory::MemoryBudget;
use crate::checks::names::ImageNames;
use crate::images::results::attached::AttachedDocuments;
use crate::images::results::result;
use crate::limits::{CONFIRMED_VERDICTS_MAX, LARGE_VERDICT_BYTES};
use crate::runtime::fault::Fault;
use crate::runtime::shared::DocumentError;
use crate::usage::mark_replaced_images;
use futures::future::try_join_all;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_assess::Name;
use kedge_model::command::Command;
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::image::Image;
use kedge_model::job::Job;
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::refresh::{self, VerdictUpdate};
use kedge_model::tokens::AccountName;
use kedge_model::verdict::{self, VerdictStatus};
use kedge_policy::Outcome;
use kedge_state::evaluation::retention::{HistoryEntry, history_of};
use kedge_state::{image, version};
use quick_cache::sync::Cache;
use std::sync::Arc;

/// A verdict that is not stored yet.
pub(crate) struct NewVerdict {
    pub(super) row: Evaluation,
    /// The compressed details; empty if they are already stored.
    pub(super) packed: Vec<u8>,
    pub(crate) status: VerdictStatus,
    /// The stored verdict at the start of the evaluation.
    pub(super) latest: Option<Evaluation>,
    pub(super) analyzed_at: Option<Timestamp>,
}

impl NewVerdict {
    fn is_changed(&self) -> bool {
        self.latest.as_ref().is_none_or(|latest| !latest.has_same_outcome(&self.row))
    }

    fn into_update(self) -> (VerdictUpdate, VerdictStatus) {
        let Self { row, status, latest, analyzed_at, packed: _ } = self;
        let replaces = latest.map(|latest| latest.at);
        (VerdictUpdate { evaluation: row, replaces, analyzed_at }, status)
    }
}

/// The account, image, tag and policy.
type VerdictKey = (AccountName, Digest, String, String);

/// The latest evaluations on this node.
pub(super) struct ConfirmedVerdicts(Cache<VerdictKey, (Evaluation, VerdictStatus)>);

impl Default for ConfirmedVerdicts {
    fn default() -> Self {
        Self(Cache::new(CONFIRMED_VERDICTS_MAX))
    }
}

fn key(row: &Evaluation) -> VerdictKey {
    (row.account.clone(), row.digest, row.tag.clone(), row.policy.clone())
}

impl Evaluator {
    fn stored_status(&self, row: &Evaluation) -> Result<Option<VerdictStatus>, Fault> {
        let Evaluation { account, digest, policy, tag, .. } = row;
        let handle = &self.shared.handle;
        Ok(handle.read(|view| kedge_state::verdict::status(view, account, digest, policy, tag))?)
    }

    /// Stores the verdict that a gate computed. Waits for a write only if the outcome has changed.
    pub(super) async fn store_checked(&self, mut new: NewVerdict) -> Result<(), Fault> {
        let level = self.shared.handle.read(version::level)?;
        if new.is_changed() || self.shared.get_blob(new.row.details).await.is_err() {
            self.shared.put_blob(std::mem::take(&mut new.packed)).await?;
        }
        self.confirmed.0.insert(key(&new.row), (new.row.clone(), new.status.clone()));

        if level < verdict::LEVEL {
            // The verdict of a replaced analysis would look current, because it is newer.
            let Evaluation { account, digest, .. } = &new.row;
            let image = self.shared.handle.read(|view| image::brief(view, account, digest))?;
            if new.is_changed() && image.is_none_or(|it| it.analyzed_at == new.analyzed_at) {
                self.record(new.row).await?;
            }
            return Ok(());
        }
        if new.is_changed() {
            return self.commit(vec![new]).await;
        }

        // Nothing else renews the status of an older image, or under an inactive policy.
        let is_current = |stored: VerdictStatus| {
            stored.inputs == new.status.inputs && stored.is_valid_at(new.status.evaluated_at)
        };
        if !self.stored_status(&new.row)?.is_some_and(is_current) {
            let shared = Arc::clone(&self.shared);
            let change = verdict::Change::Store { verdicts: vec![new.into_update()], job: None };
            drop(kedge_task::spawn(async move {
                if let Err(error) = shared.propose(change.into()).await {
                    tracing::debug!(%error, "failed to store verdict status");
                }
            }));
        }
        Ok(())
    }

    async fn record(&self, evaluation: Evaluation) -> Result<(), Fault> {
        let action = evaluation.action;
        self.shared.propose(Command::RecordEvaluation(Box::new(evaluation))).await?;
        self.shared.metrics.evaluated(action.as_str());
        Ok(())
    }

    /// Stores the details of the verdicts that get a history entry, and the marks that their alerts depend on.
    async fn prepare(&self, verdicts: &mut [NewVerdict]) -> Result<(), Fault> {
        let is_new_pass =
            |verdict: &&NewVerdict| verdict.row.action != Action::Stop && verdict.is_changed();
        let passing: Vec<&Evaluation> =
            verdicts.iter().filter(is_new_pass).map(|verdict| &verdict.row).collect();
        mark_replaced_images(&self.shared, &passing).await?;

        let changed = verdicts.iter_mut().filter(|it| it.is_changed() && !it.packed.is_empty());
        let mut details: Vec<_> = changed.map(|it| std::mem::take(&mut it.packed)).collect();
        details.sort_unstable();
        details.dedup();
        Ok(self.shared.handle.put_blobs(details).await.map_err(DocumentError::from)?)
    }

    fn count(&self, verdicts: &[NewVerdict]) {
        for verdict in verdicts.iter().filter(|verdict| verdict.is_changed()) {
            self.shared.metrics.evaluated(verdict.row.action.as_str());
        }
    }

    /// Stores the verdicts of many images, with few disk syncs.
    pub(crate) async fn commit(&self, mut verdicts: Vec<NewVerdict>) -> Result<(), Fault> {
        let level = self.shared.handle.read(version::level)?;
        if level < refresh::LEVEL {
            // The details contain the time, so they always differ.
            let summary = |row: &Evaluation| (row.action, row.document);
            verdicts.retain(|it| it.latest.as_ref().map(summary) != Some(summary(&it.row)));
        } else if level < verdict::LEVEL {
            verdicts.retain(NewVerdict::is_changed);
        }
        self.prepare(&mut verdicts).await?;
        self.count(&verdicts);

        let updates: Vec<_> = verdicts.into_iter().map(NewVerdict::into_update).collect();
        let mut commands: Vec<Command> = Vec::new();
        for batch in updates.chunks(IMAGE_TAGS_MAX) {
            let without_status = batch.iter().map(|(update, _)| update.clone());
            if level >= verdict::LEVEL {
                commands
                    .push(verdict::Change::Store { verdicts: batch.to_vec(), job: None }.into());
            } else if level >= refresh::LEVEL {
                commands.push(refresh::Change::UpdateVerdicts(without_status.collect()).into());
            } else {
                let record = |it: VerdictUpdate| Command::RecordEvaluation(Box::new(it.evaluation));
                commands.extend(without_status.map(record));
            }
        }

        let proposals: Vec<_> = commands.into_iter().map(|it| self.shared.propose(it)).collect();
        try_join_all(proposals).await?;
        Ok(())
    }

    /// Returns the command that finishes an evaluation job with its verdicts.
    pub(super) async fn finish(
        &self,
        job: &Job,
        mut verdicts: Vec<NewVerdict>,
    ) -> Result<Command, Fault> {
        let level = self.shared.handle.read(version::level)?;
        if level < verdict::LEVEL {
            // Every verdict gets a history entry, and only this node knows its status.
            for verdict in &mut verdicts {
                let confirmed = (verdict.row.clone(), verdict.status.clone());
                self.confirmed.0.insert(key(&verdict.row), confirmed);
                verdict.latest = None;
            }
        }
        self.prepare(&mut verdicts).await?;
        self.count(&verdicts);

        let Job { id: job, epoch, .. } = *job;
        if level >= verdict::LEVEL {
            let verdicts = verdicts.into_iter().map(NewVerdict::into_update).collect();
            return Ok(verdict::Change::Store { verdicts, job: Some((job, epoch)) }.into());
        }

        let evaluations: Vec<_> = verdicts.into_iter().map(|verdict| verdict.row).collect();
        let finish = Command::FinishEvaluation { job, epoch, evaluations: evaluations.clone() };
        if level >= finish.level() {
            return Ok(finish);
        }

        // The cluster version is too old for that command. The cluster is then a single node, so no
        // other node writes verdicts.
        for evaluation in evaluations {
            self.shared.propose(Command::RecordEvaluation(Box::new(evaluation))).await?;
        }
        Ok(Command::FinishJob { job, epoch })
    }

    /// Loads a stored verdict with its details.
    pub async fn load_verdict(
        &self,
        stored: &Evaluation,
        memory: &MemoryBudget,
    ) -> Result<Verdict, Fault> {
        let policy = self.compiled(stored.document).await?;
        let packed = self.shared.get_blob(stored.details).await?;
        if packed.len() >= LARGE_VERDICT_BYTES {
            memory.reserve().await;
        }

        let detail = self.unpack(stored.details, packed).await?;
        let detail = kedge_policy::Evaluation { evaluated_at: stored.at, ..detail };
        Ok(Verdict { evaluation: stored.clone(), detail, policy, admitted_at: None })
    }

    /// Adds the CVE IDs that a stored verdict lacks.
    pub async fn add_cves(&self, image: &Image, verdict: &mut Verdict) -> Result<(), Fault> {
        let results = &verdict.detail.findings;
        if results.iter().any(|it| it.cve.is_some())
            || results.iter().all(|it| it.advisory().is_none())
        {
            return Ok(());
        }

        let name = Name::of_full_tag(&verdict.evaluation.tag);
        let sbom = self.results.sbom(image).await?;
        let matches = self.matcher.findings(image, Some(&name), sbom).await?;
        verdict.detail.add_cves(&matches.findings);
        Ok(())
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
            match self.load_verdict(&evaluation, memory).await {
                Ok(verdict) => verdicts.push(Verdict { admitted_at, ..verdict }),
                Err(error) if error.is_lost_document() => {
                    tracing::warn!(image = %evaluation.digest, %error, "omitting lost verdict from history");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(verdicts)
    }

    /// Returns the latest verdict if it was computed or confirmed with the current inputs. Loads no
    /// document of the image, which keeps admission fast.
    pub async fn current(
        &self,
        image: &Image,
        tag: &str,
        policy: &str,
    ) -> Result<Option<Evaluation>, Fault> {
        let Some(latest) = self.latest(image, tag, policy)? else { return Ok(None) };

        let now = self.shared.now();
        let exact_key = self.exact_key(image, tag, policy, now).await?;
        let is_current =
            |status: &VerdictStatus| status.exact_key == exact_key && status.is_valid_at(now);

        if let Some((row, status)) = self.confirmed.0.get(&key(&latest))
            && is_current(&status)
            && latest.has_same_outcome(&row)
        {
            return Ok(Some(row));
        }

        // A write may have replaced both rows since the first one was read.
        let status = self.stored_status(&latest)?.filter(|it| it.details == Some(latest.details));
        Ok(status.filter(is_current).map(|status| Evaluation { at: status.evaluated_at, ..latest }))
    }

    async fn exact_key(
        &self,
        image: &Image,
        tag: &str,
        policy: &str,
        now: Timestamp,
    ) -> Result<Digest, Fault> {
        let name = Name::of_full_tag(tag);
        let policy = self.policy(&image.account, Some(policy)).await?;
        let dataset = self.matcher.dataset().await?;
        let generation = dataset.as_ref().map_or("", |dataset| &dataset.manifest().generation);

        let content = AttachedDocuments::of(&self.shared, image)?.key(result(image)?.sbom_content);
        let lookups = self.matcher.lookups(image)?;
        let rules = self.rules_key(&policy, dataset.as_deref(), lookups.is_required, now);
        let analysis = inputs::analysis_key(image, content, lookups.has_succeeded);

        let context = self.context_rows(image, &name, &[&policy.policy]).await?;
        let engine = self.matcher.engine(image, Some(&name)).await? + &context.mark();
        Ok(inputs::exact_key(&policy, (rules, analysis), generation, &engine))
    }

    /// Returns the current verdict, and evaluates the image if necessary.
    pub async fn check(
        &self,
        image: &Image,
        tag: &str,
        policy: &str,
        memory: &MemoryBudget,
    ) -> Result<Verdict, Fault> {
        if let Some(current) = self.current(image, tag, policy).await? {
            match self.load_verdict(&current, memory).await {
                Err(error) if error.is_lost_document() => {}
                loaded => return loaded,
            }
        }
        self.evaluate(image, tag, Some(policy), true, memory).await
    }

    pub fn names(&self, image: &Image) -> Result<ImageNames, Fault> {
        Ok(self.shared.handle.read(|view| ImageNames::with_running(view, &self.shared, image))?)
    }

    /// Returns the tag with the worst verdict, or the first of several such tags.
    pub async fn worst_tag(
        &self,
        image: &Image,
        mut tags: Vec<String>,
        policy: &str,
    ) -> Result<Option<String>, Fault> {
        if tags.len() <= 1 {
            return Ok(tags.pop());
        }

        let mut worst: Option<(Outcome, String)> = None;
        for tag in self.tags_to_check(image, tags, policy).await? {
            let outcome =
                self.check(image, &tag, policy, &self.memory_budget()).await?.detail.outcome();
            if worst.as_ref().is_none_or(|(known, _)| outcome > *known) {
                worst = Some((outcome, tag));
            }
            if outcome == Outcome::Stop {
                break;
            }
        }
        Ok(worst.map(|(_, tag)| tag))
    }
}
