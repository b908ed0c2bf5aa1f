//! Whether images that run are analysed by themselves.

use super::change;
use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::inventory::Change;
use kedge_model::permission::Permission;

use kedge_actors::watches::ANALYZE_RUNNING;
pub(crate) use kedge_actors::watches::RunningAnalysis;

/// What holds for the account.
///
/// # Errors
/// 403.
pub(crate) fn running_analysis(
    cx: &Context,
    caller: &Identity,
) -> Result<RunningAnalysis, AppError> {
    cx.allow(caller, Permission::ListRuntimeInventories)?;
    Ok(cx.system().watches().running_analysis(&caller.account)?)
}

/// Changes it.
///
/// # Errors
/// 403.
pub(crate) async fn set_running_analysis(
    cx: &Context,
    caller: &Identity,
    RunningAnalysis { is_on, images_an_hour }: RunningAnalysis,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::UpdateSubscription)?;
    let account = caller.account.clone();
    let set = Change::SetAnalysis { account, is_on, images_an_hour };
    cx.propose(caller.caller(), change(set)).await?;
    look_at_running(cx);
    Ok(())
}

/// Has the leader look at once for images that run and were not added; another node leaves that to
/// its timer.
pub(super) fn look_at_running(cx: &Context) {
    cx.system().tasks().run_now(ANALYZE_RUNNING);
}
