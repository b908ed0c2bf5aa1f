//! What policies said before, what is different now, and the way back.

use super::{PolicyView, policy_not_found};
use crate::Context;
use crate::error::AppError;
use crate::findings::policies;
use crate::identity::Identity;
use kedge_cluster::Handle;
use kedge_model::command::{PolicySeed, PutPolicy};
use kedge_model::permission::Permission;
use kedge_model::policy::{Policy, PolicyVersion};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_policy::PolicyDocument;
use kedge_policy::difference::difference;

pub(crate) use kedge_policy::difference::Difference;

fn read(version: &PolicyVersion, bytes: &[u8]) -> Result<PolicyDocument, AppError> {
    serde_json::from_slice(bytes).map_err(|error| {
        AppError::internal(format!("policy document {}: {error}", version.document))
    })
}

/// What a policy said, the newest first.
///
/// # Errors
/// 403, 404.
pub(crate) async fn list_policy_versions(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Vec<PolicyVersion>, AppError> {
    cx.allow(caller, Permission::GetPolicy)?;
    versions_of_policy(cx, caller, id).await.map(|(_, versions)| versions)
}

async fn versions_of_policy(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(Policy, Vec<PolicyVersion>), AppError> {
    let found = policies::stored_policy(cx, caller, id).await?;
    let policy = found.ok_or_else(|| policy_not_found("policy not found"))?;
    let list = move |handle: &Handle| {
        let versions = handle.read(|view| kedge_state::policy::versions(view, &policy))?;
        Ok::<_, kedge_state::row::StateError>((policy, versions))
    };
    cx.read_blocking(list).await
}

async fn one_version(
    cx: &Context,
    caller: &Identity,
    id: &str,
    number: u64,
) -> Result<(Policy, PolicyVersion), AppError> {
    let (policy, versions) = versions_of_policy(cx, caller, id).await?;
    let newest = versions.first().map_or(0, |version| version.number);
    let found = versions.into_iter().find(|version| version.number == number);
    let version = found.ok_or_else(|| {
        let text = format!("policy {id} has no version {number}; the newest is {newest}");
        Rejection::new(RejectionCode::PolicyNotFound, text)
    })?;
    Ok((policy, version))
}

/// A version of a policy with its document.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_policy_version(
    cx: &Context,
    caller: &Identity,
    id: &str,
    number: u64,
) -> Result<(PolicyVersion, Vec<u8>), AppError> {
    cx.allow(caller, Permission::GetPolicy)?;
    let (_, version) = one_version(cx, caller, id, number).await?;
    let document = cx.system().get_blob(version.document).await?;
    Ok((version, document))
}

/// What is different from one version of a policy to another, to the newest when none is named.
/// Answers the number of that one, too.
///
/// # Errors
/// 403, 404.
pub(crate) async fn compare_policy_versions(
    cx: &Context,
    caller: &Identity,
    id: &str,
    (from, to): (u64, Option<u64>),
) -> Result<(u64, Vec<Difference>), AppError> {
    let (older, before) = get_policy_version(cx, caller, id, from).await?;
    let newest = list_policy_versions(cx, caller, id).await?;
    let to = to.or(newest.first().map(|version| version.number)).unwrap_or(from);
    let (newer, after) = get_policy_version(cx, caller, id, to).await?;
    let (before, after) = (read(&older, &before)?, read(&newer, &after)?);
    Ok((to, difference(&before, &after)))
}

/// Has a policy say again what it said in an earlier version; that becomes its newest one. Whether
/// it is the active policy stays as it is.
///
/// # Errors
/// 403, 404.
pub(crate) async fn restore_policy_version(
    cx: &Context,
    caller: &Identity,
    id: &str,
    number: u64,
) -> Result<PolicyView, AppError> {
    cx.allow(caller, Permission::UpdatePolicy)?;
    let (policy, version) = one_version(cx, caller, id, number).await?;
    let document = read(&version, &cx.system().get_blob(version.document).await?)?;
    let seed = PolicySeed {
        id: policy.id,
        name: document.name,
        description: document.description.unwrap_or_default(),
        document: version.document,
    };
    let account = caller.account.clone();
    let put = PutPolicy { account, policy: seed, create: false, active: None };
    policies::put_policy(cx, caller, put).await
}
