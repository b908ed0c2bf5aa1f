//! The warning of every gate about old feed data. It is not part of a stored verdict.

use crate::Context;
use crate::error::AppError;
use kedge_model::asset::StoredAsset;
use kedge_policy::evaluation::EvaluationProblem;

pub(crate) async fn warning(
    cx: &Context,
    asset: &dyn StoredAsset,
) -> Result<Option<EvaluationProblem>, AppError> {
    let Some(age) = cx.system().evaluator().stale_feed(asset).await? else { return Ok(None) };

    let text = format!(
        "the vulnerability data for {} was last fetched at {}, so findings may be missing",
        age.scope, age.fetched
    );
    Ok(Some(EvaluationProblem::warn("StaleFeedWarning", text)))
}
