//! Detects that the counts by verdict are too good, because passing verdicts await a re-evaluation.
//!
//! Comparing all verdicts would cost as much as the reconciler's scan. A sample finds a large change, and
//! only a large change takes long to evaluate.

use crate::limits::PASSING_VERDICTS_SAMPLED;
use kedge_actors::checks::evaluator::Evaluator;
use kedge_actors::estate::finding_list::{
    AssetReader, AssetSnapshot, AssetState, FingerprintRules, Progress,
};
use kedge_actors::reconcile::freshness::AccountInputs;
use kedge_policy::Outcome;

#[derive(Default)]
pub(crate) struct PassingSample(Vec<AssetSnapshot>);

impl PassingSample {
    /// `rules` is `None` without an active policy.
    pub(crate) fn take(
        reader: &AssetReader<'_>,
        states: &[AssetState<'_>],
        rules: Option<&FingerprintRules>,
    ) -> Self {
        let Some(rules) = rules else { return Self::default() };

        // An incomplete verdict can turn into a block too.
        let is_passing = |state: &&AssetState<'_>| {
            state.own_outcome() != Outcome::Stop && state.progress == Progress::Checked
        };
        let passing: Vec<&AssetState<'_>> = states.iter().filter(is_passing).collect();
        let step = passing.len().div_ceil(PASSING_VERDICTS_SAMPLED).max(1);

        // The verdicts of older assets are never renewed.
        let sample = passing.into_iter().step_by(step).filter(|state| state.asset.is_current());
        let sample: Vec<AssetState<'_>> = sample.copied().collect();
        Self(reader.snapshots(&sample, rules))
    }

    pub(crate) async fn is_outdated(&self, evaluator: &Evaluator, current: &AccountInputs) -> bool {
        for snapshot in &self.0 {
            if evaluator.is_outdated(current, snapshot, &snapshot.asset.verdict_names()).await {
                return true;
            }
        }
        false
    }
}
