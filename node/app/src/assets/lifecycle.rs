//! Lifecycle policies: which images of all accounts are deleted when they are old.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::account::AccountState;
use kedge_model::command::{Command, Response, entities};
use kedge_model::image::Image;
use kedge_model::lifecycle::{Answer, Change, Conditions, LifecyclePolicy, Settings};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::{account, lifecycle};

/// The lifecycle policies, by name.
///
/// # Errors
/// 403 without the permission.
pub(crate) fn list_lifecycle_policies(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<LifecyclePolicy>, AppError> {
    cx.allow_system(caller, Permission::GetLifecyclePolicy)?;
    let mut policies = cx.handle().read(lifecycle::list)?;
    policies.sort_by(|a, b| a.settings.name.cmp(&b.settings.name));
    Ok(policies)
}

/// One lifecycle policy.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<LifecyclePolicy, AppError> {
    cx.allow_system(caller, Permission::GetLifecyclePolicy)?;
    let found = cx.handle().read(|view| lifecycle::get(view, id))?;
    found.ok_or_else(|| {
        let code = RejectionCode::LifecyclePolicyNotFound;
        Rejection::new(code, "lifecycle policy not found").into()
    })
}

/// Adds a lifecycle policy, or changes the one with this id. It is applied within the hour.
///
/// # Errors
/// 400 for a name that is taken, 403, 404.
pub(crate) async fn put_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    id: Option<&str>,
    (settings, conditions): (Settings, Conditions),
) -> Result<LifecyclePolicy, AppError> {
    cx.allow_system(
        caller,
        match id {
            None => Permission::CreateLifecyclePolicy,
            Some(_) => Permission::UpdateLifecyclePolicy,
        },
    )?;
    let change = Change::Put { id: id.map(str::to_owned), settings, conditions };
    match change_lifecycle(cx, caller, change).await? {
        Answer::Policy(policy) => Ok(*policy),
        Answer::Done => Err(AppError::unexpected("a lifecycle policy")),
    }
}

/// Deletes a lifecycle policy.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::DeleteLifecyclePolicy)?;
    change_lifecycle(cx, caller, Change::Delete { id: id.to_owned() }).await.map(drop)
}

/// The images of all accounts that a policy with these conditions would delete now.
///
/// # Errors
/// 403, or when it cannot be read what runs.
pub(crate) async fn preview_lifecycle(
    cx: &Context,
    caller: &Identity,
    conditions: Conditions,
) -> Result<Vec<Image>, AppError> {
    cx.allow_system(caller, Permission::GetLifecyclePolicy)?;
    let accounts = cx.handle().read(account::list)?;
    let mut found = Vec::new();
    for account in accounts.iter().filter(|it| it.state == AccountState::Enabled) {
        let archives = cx.system().archives();
        found.extend(archives.expired(&account.name, &[conditions]).await?);
    }
    Ok(found)
}

async fn change_lifecycle(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Answer, AppError> {
    let command = Command::Entity(Box::new(entities::Change::Lifecycle(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let entities::Answer::Lifecycle(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a lifecycle policy result"))
}
