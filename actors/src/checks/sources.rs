//! Evaluates sources and uploaded SBOMs, and records their verdicts under the active policy.

use crate::checks::evaluator::{Assessed, CompiledPolicy, Evaluator, action};
use crate::checks::names;
use crate::runtime::fault::Fault;
use kedge_model::limits::{VERDICT_STOP_BYTES_MAX, VERDICT_STOPS_MAX};
use kedge_model::source::{self, Outcome, RecordedVerdict, Source};
use kedge_model::verdict::{self, VerdictStatus};
use kedge_policy::document::SourceMappingRule;
use kedge_policy::{Action, Policy};
use kedge_state::version;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The verdict for a source.
#[derive(Debug, Clone)]
pub struct SourceVerdict {
    pub policy_id: String,
    pub policy: Arc<Policy>,
    /// The mapping that selected the rules.
    pub mapping: Option<SourceMappingRule>,
    /// The policy engine's result.
    pub detail: kedge_policy::Evaluation,
}

impl Evaluator {
    /// Evaluates a source against a policy (default: the active one). That is cheap, so no stored
    /// verdict is reused.
    pub async fn evaluate_source(
        &self,
        source: &Source,
        policy: Option<&str>,
    ) -> Result<SourceVerdict, Fault> {
        let policy = self.policy(&source.account, policy).await?;
        let verdict = self.assess_source(source, &policy).await?.verdict;

        Ok(SourceVerdict {
            policy_id: policy.id,
            policy: policy.policy,
            mapping: verdict.source_mapping,
            detail: verdict.evaluation,
        })
    }

    async fn assess_source(
        &self,
        source: &Source,
        policy: &CompiledPolicy,
    ) -> Result<Assessed, Fault> {
        let name = names::of_source(source);
        let facts = Arc::new(self.facts(source).await?);
        let matched = self.matched(source, &name).await?;
        self.assess(source, (name, source.name.to_string()), &facts, matched, policy).await
    }

    /// Evaluates a source and stores the verdict. The history gets an entry if the outcome differs.
    pub(crate) async fn record_source_verdict(
        &self,
        source: &Source,
        policy: &CompiledPolicy,
    ) -> Result<VerdictStatus, Fault> {
        let Assessed { verdict, status, generation, engine } =
            self.assess_source(source, policy).await?;
        let recorded = RecordedVerdict {
            outcome: outcome(&policy.id, &verdict),
            at: status.evaluated_at,
            document: policy.document,
            sbom_content: source.result.sbom_content,
            generation,
            engine,
        };

        let handle = &self.shared.handle;
        let account = source.account.clone();
        let id = source.id.clone();
        if handle.read(version::level)? >= verdict::LEVEL {
            let verdict = Box::new((recorded, status.clone()));
            let change = verdict::Change::StoreForSource { account, id, verdict };
            self.shared.propose(change.into()).await?;
            return Ok(status);
        }

        let newest = handle.read(|view| kedge_state::source::verdicts(view, &account, &id, 1))?;
        if newest.first().is_none_or(|newest| newest.outcome != recorded.outcome) {
            let change = source::Change::RecordVerdict { account, id, verdict: Box::new(recorded) };
            self.shared.propose(change.into()).await?;
        }
        Ok(status)
    }
}

fn outcome(policy_id: &str, verdict: &kedge_assess::Verdict) -> Outcome {
    let detail = &verdict.evaluation;
    let with = |action: Action| detail.findings.iter().filter(move |it| it.action == action);
    let count = |action: Action| u32::try_from(with(action).count()).unwrap_or(u32::MAX);

    // Sorted, so that a change in the order of findings is not a new outcome.
    let stops: BTreeSet<&str> = with(Action::Stop).map(|it| it.trigger_id.as_str()).collect();
    let cut = |id: &str| id[..id.floor_char_boundary(VERDICT_STOP_BYTES_MAX)].to_owned();
    let gaps: BTreeSet<String> = detail.not_checked().into_iter().map(|gap| gap.code).collect();

    Outcome {
        policy: policy_id.to_owned(),
        action: action(detail.final_action),
        is_mapped: verdict.source_mapping.is_some(),
        stop_count: count(Action::Stop),
        warn_count: count(Action::Warn),
        stops: stops.into_iter().take(VERDICT_STOPS_MAX).map(cut).collect(),
        gaps: gaps.into_iter().collect(),
    }
}
