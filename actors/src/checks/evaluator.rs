//! Evaluates stored assets against policies.

use crate::checks::alerts::Reasons;
use crate::checks::facts::{Facts, Matched};
use crate::checks::inputs::{self, CoverageKeyCache};
use crate::checks::matcher::Matcher;
use crate::checks::memory::MemoryBudget;
use crate::checks::preview::Previews;
use crate::checks::stale_feeds::ScopeCache;
use crate::checks::verdicts::{ConfirmedVerdicts, NewVerdict};
use crate::images::results::{Results, result};
use crate::limits::{
    LARGE_VERDICT_BYTES, LARGE_VERDICTS_MIN, POLICIES_KEPT_BYTES_MAX, POLICIES_KEPT_MAX,
    REASONS_KEPT_MAX, REASONS_KEPT_STOPS_MAX,
};
use crate::runtime::fault::Fault;
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{Shared, blocking, free};
use crate::signatures::Signatures;
use futures::future::BoxFuture;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_assess::Name;
use kedge_model::asset::StoredAsset;
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::image::Image;
use kedge_model::limits::{IMAGE_TAGS_MAX, VERDICT_GAPS_MAX};
use kedge_model::tokens::AccountName;
use kedge_model::verdict::{Inputs, VerdictStatus};
use kedge_policy::fingerprint::fingerprint;
use kedge_policy::{ImageName, Outcome, Policy, Selection};
use kedge_state::{evaluation, policy};
use std::collections::HashSet;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// An image's verdict with its details.
#[derive(Debug, Clone)]
pub struct Verdict {
    /// The stored row.
    pub evaluation: Evaluation,
    /// The policy engine's result.
    pub detail: kedge_policy::Evaluation,
    pub policy: Arc<Policy>,
    /// When the verdict first admitted a workload. Set only in a history.
    pub admitted_at: Option<Timestamp>,
}

/// An account's policy, compiled for evaluation.
#[derive(Clone)]
pub(crate) struct CompiledPolicy {
    pub(crate) id: String,
    pub(crate) document: Digest,
    pub(crate) last_updated: Timestamp,
    pub(crate) policy: Arc<Policy>,
}

/// The verdict of any asset, with the keys of its inputs.
pub(super) struct Assessed {
    pub(super) verdict: kedge_assess::Verdict,
    pub(super) status: VerdictStatus,
    pub(super) generation: String,
    /// See [`Evaluation::engine`].
    pub(super) engine: String,
}

/// Evaluates assets. Cheap to share.
pub struct Evaluator {
    pub(crate) shared: Arc<Shared>,
    pub(super) results: Arc<Results>,
    pub(crate) matcher: Arc<Matcher>,
    pub(crate) signatures: Arc<Signatures>,
    /// Compiled policies, keyed by the digest of their immutable document.
    policies: RecentCache<Digest, Policy>,
    large: Arc<Semaphore>,
    pub(crate) processors: usize,
    pub(super) previews: Previews,
    /// Failure reasons, keyed by the digest of the verdict's details blob.
    pub(super) reasons: RecentCache<Digest, Reasons>,
    pub(super) confirmed: ConfirmedVerdicts,
    pub(super) coverage_key: CoverageKeyCache,
    pub(super) scopes: ScopeCache,
}

impl Evaluator {
    #[must_use]
    pub fn new(shared: Arc<Shared>, results: Arc<Results>, matcher: Arc<Matcher>) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            signatures: Arc::new(Signatures::new(Arc::clone(&shared), Arc::clone(&matcher))),
            shared,
            results,
            matcher,
            policies: RecentCache::new(POLICIES_KEPT_MAX, POLICIES_KEPT_BYTES_MAX),
            large: Arc::new(Semaphore::new(processors.max(LARGE_VERDICTS_MIN))),
            processors,
            previews: Previews::default(),
            reasons: RecentCache::new(REASONS_KEPT_MAX, REASONS_KEPT_STOPS_MAX),
            confirmed: ConfirmedVerdicts::default(),
            scopes: ScopeCache::default(),
            coverage_key: CoverageKeyCache::default(),
        }
    }

    /// Returns the memory budget for the verdicts of one request; see [`MemoryBudget`].
    #[must_use]
    pub fn memory_budget(&self) -> MemoryBudget {
        MemoryBudget::new(Arc::clone(&self.large))
    }

    /// Evaluates an image under a tag (`registry/repository:tag`) against a policy (default: the
    /// active one). Stores a changed verdict if `store` is set.
    ///
    /// # Errors
    /// Fails if the image is not analyzed, the policy does not exist, or a document cannot be read.
    pub fn evaluate<'a>(
        &'a self,
        image: &'a Image,
        tag: &'a str,
        policy: Option<&'a str>,
        store: bool,
        memory: &'a MemoryBudget,
    ) -> BoxFuture<'a, Result<Verdict, Fault>> {
        Box::pin(async move {
            let policy = self.policy(&image.account, policy).await?;
            let latest = self.latest(image, tag, &policy.id)?;
            let facts = Arc::new(self.facts(image).await?);
            let matched = self.matched(image, &Name::of_full_tag(tag)).await?;

            let inputs = (&facts, matched, latest);
            let (new, detail) = self.evaluate_tag(image, tag, inputs, &policy, memory).await?;
            let evaluation = new.row.clone();
            if store {
                match self.store_checked(new).await {
                    // Gates must keep working. The verdict is stored once there is space.
                    Err(error) if error.code == "disk_full" => {}
                    stored => stored?,
                }
            }
            Ok(Verdict { evaluation, detail, policy: policy.policy, admitted_at: None })
        })
    }

    /// Returns an account's policy by ID, or its active policy.
    pub(crate) async fn policy(
        &self,
        account: &AccountName,
        id: Option<&str>,
    ) -> Result<CompiledPolicy, Fault> {
        let row = self.shared.handle.read(|view| match id {
            Some(id) => policy::get(view, account, id),
            None => policy::active(view, account),
        })?;
        let row = row.ok_or_else(|| match id {
            Some(id) => Fault::permanent("policy_not_found", 404, format!("policy {id} not found")),
            None => Fault::permanent("policy_not_found", 404, "the account has no active policy"),
        })?;

        Ok(CompiledPolicy {
            policy: self.compiled(row.document).await?,
            id: row.id,
            document: row.document,
            last_updated: row.last_updated,
        })
    }

    /// Returns the policy in a document. It is validated and compiled once, then cached.
    pub async fn compiled(&self, blob: Digest) -> Result<Arc<Policy>, Fault> {
        if let Some(known) = self.policies.get(&blob) {
            return Ok(known);
        }

        let bytes = self.shared.get_blob(blob).await?;
        let text_bytes = bytes.len();
        let read = blocking(move || Ok(serde_json::from_slice(&bytes).map(Policy::new))).await?;
        let policy = Arc::new(read.map_err(|error| {
            Fault::permanent(
                "document_unreadable",
                500,
                format!("failed to parse policy document {blob}: {error}"),
            )
        })?);

        let weight = text_bytes + policy.expression_bytes_max(self.processors);
        free(self.policies.insert(blob, weight, &policy));
        Ok(policy)
    }

    /// Read the latest verdict before the other inputs, so that a verdict from newer inputs is never
    /// overwritten.
    pub(super) fn latest(
        &self,
        Image { account, digest, .. }: &Image,
        tag: &str,
        policy: &str,
    ) -> Result<Option<Evaluation>, Fault> {
        Ok(self
            .shared
            .handle
            .read(|view| evaluation::latest(view, account, digest, tag, policy))?)
    }

    /// Computes a verdict and its status. `stored_name` is the text of `name` in stored rows.
    pub(super) async fn assess(
        &self,
        asset: &dyn StoredAsset,
        (name, stored_name): (Name, String),
        facts: &Arc<Facts>,
        matched: Matched,
        policy: &CompiledPolicy,
    ) -> Result<Assessed, Fault> {
        let now = self.shared.now();
        let rows = self.context_rows(asset, &name, &[&policy.policy]).await?;
        let mark = rows.mark();
        let context = self.load_context(asset, rows).await?;

        let Matched { sbom, matches, engine, dataset, content, depends_on_name } = matched;
        let lookups = self.matcher.lookups(asset)?;
        let matches = lookups.add_gap(matches);

        let generation = matches.generation.clone();
        let named_key = depends_on_name.then(|| inputs::named_findings_key(&generation, &engine));
        let facts = Arc::clone(facts);
        let rules = Arc::clone(&policy.policy);
        let (verdict, findings) = blocking(move || {
            let assessment = facts.assessment(&name, &sbom, &matches, Some(&context));
            let shared_key = || fingerprint(&matches.findings, &rules.epss_conditions());
            Ok((assessment.verdict(&rules, now), named_key.unwrap_or_else(shared_key)))
        })
        .await?;

        let keys = Inputs {
            rules: self.rules_key(policy, dataset.as_deref(), lookups.is_required, now),
            analysis: inputs::analysis_key(asset, content, lookups.has_succeeded),
            findings,
            context: inputs::context_key(&policy.policy, &mark),
        };
        let engine = engine + &mark;
        let evaluation = &verdict.evaluation;
        let gaps = evaluation.not_checked().into_iter().take(VERDICT_GAPS_MAX);
        let status = VerdictStatus {
            name: stored_name,
            action: action(evaluation.final_action),
            gaps: gaps.map(|gap| gap.code).collect(),
            details: None,
            inputs: keys,
            exact_key: inputs::exact_key(policy, (keys.rules, keys.analysis), &generation, &engine),
            valid_from: evaluation.validity.from,
            valid_until: evaluation.validity.until,
            evaluated_at: now,
        };
        Ok(Assessed { verdict, status, generation, engine })
    }

    fn evaluate_tag<'a>(
        &'a self,
        image: &'a Image,
        tag: &'a str,
        (facts, matched, latest): (&'a Arc<Facts>, Matched, Option<Evaluation>),
        policy: &'a CompiledPolicy,
        memory: &'a MemoryBudget,
    ) -> BoxFuture<'a, Result<(NewVerdict, kedge_policy::Evaluation), Fault>> {
        Box::pin(async move {
            let is_new_share = memory.reserve().await;
            let name = (Name::of_full_tag(tag), tag.to_owned());
            let Assessed { verdict, mut status, generation, engine } =
                self.assess(image, name, facts, matched, policy).await?;

            let packer = self.packer(latest.as_ref()).await?;
            let mut detail = verdict.evaluation;
            let (packed, detail) = blocking(move || Ok((packer.pack(&mut detail), detail))).await?;
            let packed = packed?;
            if is_new_share && packed.len() < LARGE_VERDICT_BYTES {
                memory.release().await;
            }

            let details = Digest::of(&packed);
            status.details = Some(details);
            let row = Evaluation {
                account: image.account.clone(),
                digest: image.digest,
                tag: tag.to_owned(),
                policy: policy.id.clone(),
                document: policy.document,
                sbom: result(image)?.sbom_content,
                generation,
                engine,
                action: status.action,
                at: status.evaluated_at,
                details,
            };
            Ok((NewVerdict { row, packed, status, latest, analyzed_at: image.analyzed_at }, detail))
        })
    }

    /// Evaluates an image under several tags. Stores no verdict.
    pub(crate) async fn evaluate_tags(
        &self,
        image: &Image,
        tags: &[String],
        policy: &CompiledPolicy,
    ) -> Result<Vec<NewVerdict>, Fault> {
        let facts = Arc::new(self.cached_facts(image, policy.policy.reads_files()).await?);
        let mut verdicts = Vec::new();
        for tag in tags {
            let latest = self.latest(image, tag, &policy.id)?;
            let matched = self.matched(image, &Name::of_full_tag(tag)).await?;

            let memory = self.memory_budget();
            let (mut verdict, detail) =
                self.evaluate_tag(image, tag, (&facts, matched, latest), policy, &memory).await?;

            // A batch of large verdicts would take too much memory.
            if verdict.packed.len() >= LARGE_VERDICT_BYTES {
                free(detail);
                self.shared.put_blob(std::mem::take(&mut verdict.packed)).await?;
            }
            verdicts.push(verdict);
        }
        Ok(verdicts)
    }

    /// Drops an image's SBOM and findings from memory; see [`Results::evict`].
    pub(crate) fn evict(&self, image: &Image) {
        self.results.evict(image);
        self.matcher.evict(image);
    }

    /// Limits the tags to evaluate to `IMAGE_TAGS_MAX`. Other tags are evaluated on request.
    pub(crate) async fn representative(
        &self,
        image: &Image,
        tags: Vec<String>,
        policy: &CompiledPolicy,
    ) -> Result<Vec<String>, Fault> {
        if tags.len() <= IMAGE_TAGS_MAX {
            return Ok(tags);
        }

        let policy = Arc::clone(&policy.policy);
        let Image { digest, image_id, .. } = *image;
        let select = move |Name { registry, repository, tag }: &Name| {
            let image_id = image_id.as_ref();
            policy.select_name(&ImageName { registry, repository, tag, digest: &digest, image_id })
        };
        Ok(blocking(move || Ok(representative(tags, select))).await?)
    }

    /// Like `representative`, given a policy's ID.
    pub async fn tags_to_check(
        &self,
        image: &Image,
        tags: Vec<String>,
        policy: &str,
    ) -> Result<Vec<String>, Fault> {
        if tags.len() <= IMAGE_TAGS_MAX {
            return Ok(tags);
        }
        self.representative(image, tags, &self.policy(&image.account, Some(policy)).await?).await
    }
}

#[must_use]
pub const fn action(action: kedge_policy::Action) -> Action {
    match action {
        kedge_policy::Action::Go => Action::Go,
        kedge_policy::Action::Warn => Action::Warn,
        kedge_policy::Action::Stop => Action::Stop,
    }
}

/// Returns the outcome of a stored verdict.
#[must_use]
pub const fn outcome(action: Action, has_gaps: bool) -> Outcome {
    let action = match action {
        Action::Go => kedge_policy::Action::Go,
        Action::Warn => kedge_policy::Action::Warn,
        Action::Stop => kedge_policy::Action::Stop,
    };
    Outcome::of(action, has_gaps)
}

/// Takes one tag for each distinct policy selection, so that no mapping is missed. Next come one tag
/// for each repository with that selection, because waivers may differ, and then the first tags.
fn representative(tags: Vec<String>, select: impl Fn(&Name) -> Selection) -> Vec<String> {
    let mut selections = HashSet::new();
    let mut repositories = HashSet::new();
    let mut rank = |tag: &String| {
        let name = Name::of_full_tag(tag);
        let selection = select(&name);
        (!selections.insert(selection), !repositories.insert((selection, name.full_repository())))
    };

    let mut ranked: Vec<_> = tags.into_iter().map(|tag| (rank(&tag), tag)).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().take(IMAGE_TAGS_MAX).map(|(_, tag)| tag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn no_mapping_or_repository_is_left_out_of_an_image_with_many_tags() {
        let mapping = |id: &str, repository: &str| {
            json!({"id": id, "name": id, "registry": "*", "repository": repository,
                "image": {"type": "tag", "value": "*"}, "rule_set_ids": [], "allowlist_ids": []})
        };
        let denied = json!({"id": "d", "name": "d", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "bad"}});
        let policy = json!({"id": "p", "name": "p", "version": "2", "rule_sets": [],
            "mappings": [mapping("m1", "prod/*"), mapping("m2", "*")],
            "denylisted_images": [denied]});
        let policy = Policy::new(serde_json::from_value(policy).unwrap());

        let mut tags: Vec<String> =
            (0..1_000).rev().map(|number| format!("q.io/dev/app:{number}")).collect();
        tags.extend(["q.io/qa/app:1", "q.io/dev/app:bad", "q.io/prod/app:1"].map(String::from));
        let digest = &Digest::of(b"image");
        let chosen = representative(tags, |Name { registry, repository, tag }| {
            policy.select_name(&ImageName { registry, repository, tag, digest, image_id: None })
        });

        assert_eq!(chosen.len(), IMAGE_TAGS_MAX);
        let expected = ["dev/app:999", "dev/app:bad", "prod/app:1", "qa/app:1", "dev/app:998"];
        assert_eq!(chosen[..5], expected.map(|tag| format!("q.io/{tag}")));
    }
}
