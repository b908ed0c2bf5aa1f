//! Policy evaluation for sources. It is cheap, so each request computes its verdict.

use crate::checks::evaluator::{CompiledPolicy, Evaluator};
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::time::Timestamp;
use kedge_model::source::Source;
use kedge_policy::document::SourceMappingRule;
use kedge_policy::facts::FindingHistory;
use kedge_policy::{ImageFacts, Policy, PolicyContext, RequiredContext};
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
    /// Evaluates a source against a policy (default: the active one).
    pub async fn evaluate_source(
        &self,
        source: &Source,
        policy: Option<&str>,
    ) -> Result<SourceVerdict, Fault> {
        let applied = self.policy(&source.account, policy).await?;
        self.evaluate_source_with(source, &applied).await
    }

    pub(super) async fn evaluate_source_with(
        &self,
        source: &Source,
        applied: &CompiledPolicy,
    ) -> Result<SourceVerdict, Fault> {
        let policy = Arc::clone(&applied.policy);
        let (detail, mapping) = self
            .with_source_facts(source, policy.required_context(), move |facts, now| {
                kedge_policy::evaluate_source(&policy, facts, now)
            })
            .await?;
        let (policy_id, policy) = (applied.id.clone(), Arc::clone(&applied.policy));
        Ok(SourceVerdict { policy_id, policy, mapping, detail })
    }

    /// Gathers the facts of a source, and calls `evaluate` on a blocking thread.
    pub(super) async fn with_source_facts<T: Send + 'static>(
        &self,
        source: &Source,
        required: RequiredContext,
        evaluate: impl FnOnce(&ImageFacts<'_>, Timestamp) -> T + Send + 'static,
    ) -> Result<T, Fault> {
        let mut image = source.as_image();
        let facts = self.gather(&image).await?;
        let now = self.shared.now();
        let history = self.finding_history(&image, required)?;
        let seen = image.tags.remove(0);
        let evaluate = move || {
            let history = history.as_ref().map(|it| it as &dyn FindingHistory);
            let facts = source_facts(history, facts.named(&seen));
            Ok(evaluate(&facts, now))
        };
        Ok(blocking(evaluate).await?)
    }
}

/// Removes the facts that a source does not have: a file list, analyzer results and a Dockerfile.
pub(super) fn source_facts<'a>(
    history: Option<&'a dyn FindingHistory>,
    facts: ImageFacts<'a>,
) -> ImageFacts<'a> {
    let context = PolicyContext { history, ..PolicyContext::default() };
    ImageFacts { files: None, extras: None, dockerfile: None, context, ..facts }
}
