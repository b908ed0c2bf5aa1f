//! Records the verdicts of sources and uploaded SBOMs under the active policy.

use crate::checks::evaluator::{CompiledPolicy, Evaluator, action};
use crate::checks::sources::SourceVerdict;
use crate::checks::verdicts::has_aged;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::limits::{VERDICT_STOP_BYTES_MAX, VERDICT_STOPS_MAX};
use kedge_model::source::{Change, Outcome, RecordedVerdict, Source};
use kedge_model::tokens::AccountName;
use kedge_policy::Action;
use kedge_state::source;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};

/// The last evaluation of each source on this node, by account and source ID. Most evaluations are
/// not recorded, because their outcome is unchanged.
#[derive(Default)]
pub(super) struct EvaluatedSources(Mutex<HashMap<AccountName, HashMap<String, Evaluated>>>);

#[derive(Clone, Copy)]
struct Evaluated {
    /// Digest of the inputs and of the newest recorded verdict's time.
    key: Digest,
    at: Timestamp,
}

impl Evaluator {
    /// Evaluates the sources whose inputs have changed, and records the outcomes that differ.
    /// Returns the number of new entries. A source that fails does not stop the others.
    pub(crate) async fn record_source_verdicts(
        &self,
        account: &AccountName,
        sources: &[Source],
    ) -> Result<u64, Fault> {
        let mut known = self.evaluated_sources.0.lock().remove(account).unwrap_or_default();
        if sources.is_empty() {
            return Ok(0);
        }
        let applied = self.policy(account, None).await?;
        let (mut evaluated, mut count, mut failure) = (HashMap::new(), 0, None);
        for source in sources {
            match self.record_source_verdict(source, &applied, known.remove(&source.id)).await {
                Ok((last, is_recorded)) => {
                    evaluated.extend(last.map(|last| (source.id.clone(), last)));
                    count += u64::from(is_recorded);
                }
                Err(fault) => {
                    let message = format!("{}: {fault}", source.name);
                    failure = Some(Fault { message, ..fault });
                }
            }
        }
        self.evaluated_sources.0.lock().insert(account.clone(), evaluated);
        failure.map_or(Ok(count), Err)
    }

    /// Returns the last evaluation, and whether a verdict was recorded.
    async fn record_source_verdict(
        &self,
        source: &Source,
        applied: &CompiledPolicy,
        last: Option<Evaluated>,
    ) -> Result<(Option<Evaluated>, bool), Fault> {
        // A verdict from before the first feed sync would be a misleading start of the history.
        let Some(data) = self.matcher.dataset().await? else { return Ok((None, false)) };
        let (generation, image) = (data.manifest().generation.clone(), source.as_image());
        let mut engine = self.matcher.engine(&image).await?;
        if let Some(history) = self.finding_history(&image, applied.policy.required_context())? {
            let mark = Digest::of(history.key_line().as_bytes()).hex();
            engine = format!("{engine}+beside.{}", &mark[..16]);
        }
        let (account, id) = (source.account.clone(), source.id.clone());
        let newest = self.shared.handle.read(|it| source::verdicts(it, &account, &id, 1))?.pop();
        let (at, sbom_content) = (self.shared.now(), source.result.sbom_content);
        let CompiledPolicy { id: policy_id, document, policy } = applied;
        let inputs = format!("{policy_id} {document} {sbom_content} {generation} {engine}");
        // Another leader may have recorded a verdict since this node's last evaluation.
        let key = |recorded_at: Timestamp| Digest::of(format!("{inputs} {recorded_at}").as_bytes());
        if let (Some(last), Some(newest)) = (last, &newest)
            && last.key == key(newest.at)
            && !has_aged(policy, last.at, at)
        {
            return Ok((Some(last), false));
        }
        let outcome = outcome(&self.evaluate_source_with(source, applied).await?);
        if let Some(newest) = newest.filter(|newest| newest.outcome == outcome) {
            return Ok((Some(Evaluated { key: key(newest.at), at }), false));
        }
        let document = *document;
        let verdict = RecordedVerdict { outcome, at, document, sbom_content, generation, engine };
        let change = Change::RecordVerdict { account, id, verdict: Box::new(verdict) };
        self.shared.propose(change.into()).await?;
        Ok((Some(Evaluated { key: key(at), at }), true))
    }
}

fn outcome(SourceVerdict { policy_id, mapping, detail, .. }: &SourceVerdict) -> Outcome {
    let with = |action: Action| detail.findings.iter().filter(move |it| it.action == action);
    let count = |action: Action| u32::try_from(with(action).count()).unwrap_or(u32::MAX);
    // Sorted, so that a change in the order of findings is not a new outcome.
    let stops: BTreeSet<&str> = with(Action::Stop).map(|it| it.trigger_id.as_str()).collect();
    let cut = |id: &str| id[..id.floor_char_boundary(VERDICT_STOP_BYTES_MAX)].to_owned();
    let gaps: BTreeSet<String> = detail.not_checked().into_iter().map(|gap| gap.code).collect();
    Outcome {
        policy: policy_id.clone(),
        action: action(detail.final_action),
        is_mapped: mapping.is_some(),
        stop_count: count(Action::Stop),
        warn_count: count(Action::Warn),
        stops: stops.into_iter().take(VERDICT_STOPS_MAX).map(cut).collect(),
        gaps: gaps.into_iter().collect(),
    }
}
