//! Old feed data in a gate: first a warning, and then a gap. Neither is part of a stored verdict.

use crate::Context;
use crate::error::AppError;
use kedge_actors::feeds::age::FeedAge;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_model::asset::StoredAsset;
use kedge_model::usage::UseReason;
use kedge_policy::evaluation::EvaluationProblem;
use kedge_policy::{Evaluation, Policy};
use kedge_state::evaluation::retention;
use kedge_state::usage;

/// The assets that expired data does not stop, because their workloads could not restart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Spared {
    #[default]
    Nothing,
    /// Images that were admitted, or that an agent reports.
    Deployed,
    /// Also images that were added before the data expired. Harbor does not report what it has served.
    AddedInTime,
}

/// What old data adds to a verdict.
#[derive(Debug, Default)]
pub(crate) struct OldData {
    pub(crate) warning: Option<String>,
    pub(crate) gap: Option<Problem>,
}

impl OldData {
    pub(crate) async fn read(
        cx: &Context,
        asset: &dyn StoredAsset,
        policy: &Policy,
        spared: Spared,
    ) -> Result<Self, AppError> {
        let age = cx.system().evaluator().stale_feed(asset).await?;
        let Some(age) = age.filter(|_| policy.document().needs_advisories()) else {
            return Ok(Self::default());
        };

        let mut warning = format!(
            "the vulnerability data for {} was last fetched at {}, so findings may be missing",
            age.scope, age.fetched
        );
        warning.extend(age.expires_at.map(|at| format!("; it is a gap from {at}")));

        let gap = match gap(cx, &age) {
            Some(gap) if !is_spared(cx, asset, &age, spared)? => Some(gap),
            Some(_) | None => None,
        };
        Ok(Self { warning: Some(warning), gap })
    }

    pub(crate) fn add_to(self, evaluation: &mut Evaluation) {
        let warning = self.warning.map(|text| EvaluationProblem::warn("StaleFeedWarning", text));
        evaluation.problems.extend(warning);
        evaluation.add_gaps(self.gap);
    }
}

fn gap(cx: &Context, age: &FeedAge) -> Option<Problem> {
    age.gap(cx.now(), "run 'kedgectl feed sync', or import a newer bundle")
}

/// Returns the gap that a list of findings has if its data has expired.
pub(crate) fn gaps(cx: &Context, age: Option<&FeedAge>) -> Vec<NotChecked> {
    not_checked(&age.and_then(|age| gap(cx, age)))
}

fn is_spared(
    cx: &Context,
    asset: &dyn StoredAsset,
    age: &FeedAge,
    spared: Spared,
) -> Result<bool, AppError> {
    match spared {
        Spared::Nothing => Ok(false),
        Spared::Deployed => is_deployed(cx, asset),
        Spared::AddedInTime => {
            Ok(Some(asset.added_at()) <= age.expires_at || is_deployed(cx, asset)?)
        }
    }
}

fn is_deployed(cx: &Context, asset: &dyn StoredAsset) -> Result<bool, AppError> {
    let account = asset.account();
    let digest = asset.digest();

    let is_reported = match cx.handle().read(|view| usage::reason(view, account, &digest))? {
        Some(
            UseReason::Running
            | UseReason::LastReported
            | UseReason::Declared
            | UseReason::RanRecently
            | UseReason::Admitted,
        ) => true,
        Some(UseReason::Pinned | UseReason::Released(_)) | None => false,
    };

    let admitted = cx.handle().read(|view| retention::admitted_names(view, account, &digest))?;
    Ok(is_reported || !admitted.is_empty())
}
