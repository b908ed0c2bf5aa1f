//! The version history of a policy: listing, comparing and restoring versions.

use super::anchore::{respond, to_raw_json};
use super::{existing_policy, put_policy};
use crate::Context;
use crate::error::AppError;
use crate::handler::Response;
use crate::identity::Identity;
use kedge_api::kedge::policies::{
    self as api, ComparePolicyVersions, GetPolicyVersion, ListPolicyVersions, PolicyChange,
    PolicyChanges, PolicyChangesQuery, PolicyVersionDocument, PolicyVersionList,
    RestorePolicyVersion,
};
use kedge_cluster::Handle;
use kedge_model::command::{PolicySeed, PutPolicy};
use kedge_model::permission::Permission;
use kedge_model::policy::{Policy, PolicyVersion};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_policy::PolicyDocument;
use kedge_policy::difference::{Difference, difference};

pub(super) async fn list_policy_versions(
    cx: &Context,
    caller: &Identity,
    ListPolicyVersions { policy_id: id }: ListPolicyVersions,
) -> Result<PolicyVersionList, AppError> {
    let versions = list_versions(cx, caller, &id).await?;
    Ok(PolicyVersionList { versions: versions.into_iter().map(to_api).collect() })
}

pub(super) async fn get_policy_version(
    cx: &Context,
    caller: &Identity,
    GetPolicyVersion { policy_id: id, version: number }: GetPolicyVersion,
) -> Result<PolicyVersionDocument, AppError> {
    let (version, document) = load_version(cx, caller, &id, number).await?;
    Ok(PolicyVersionDocument { version: to_api(version), policy: to_raw_json(&document)? })
}

pub(super) async fn compare_policy_versions(
    cx: &Context,
    caller: &Identity,
    ComparePolicyVersions { policy_id: id, version: from, query }: ComparePolicyVersions,
) -> Result<PolicyChanges, AppError> {
    let PolicyChangesQuery { to } = query;
    let (older, before) = load_version(cx, caller, &id, from).await?;
    let versions = list_versions(cx, caller, &id).await?;
    let to = to.or(versions.first().map(|version| version.number)).unwrap_or(from);
    let (newer, after) = load_version(cx, caller, &id, to).await?;
    let (before, after) = (parse_stored(&older, &before)?, parse_stored(&newer, &after)?);
    let change = |it: Difference| PolicyChange {
        change: it.change.to_owned(),
        part: it.part.to_owned(),
        id: it.id,
        text: it.text,
    };
    let changes = difference(&before, &after).into_iter().map(change).collect();
    Ok(PolicyChanges { from, to, changes })
}

/// Stores the document of an earlier version as the newest version. Does not change which policy is
/// active.
pub(super) async fn restore_policy_version(
    cx: &Context,
    caller: &Identity,
    RestorePolicyVersion { policy_id: id, version: number }: RestorePolicyVersion,
) -> Result<Response, AppError> {
    let (policy, version) = find_version(cx, caller, &id, number).await?;
    let document = parse_stored(&version, &cx.system().get_blob(version.document).await?)?;
    let seed = PolicySeed {
        id: policy.id,
        name: document.name,
        description: document.description.unwrap_or_default(),
        document: version.document,
    };
    let account = caller.account.clone();
    let put = PutPolicy { account, policy: seed, create: false, active: None };
    respond(put_policy(cx, caller, put).await?)
}

fn to_api(version: PolicyVersion) -> api::PolicyVersion {
    api::PolicyVersion {
        version: version.number,
        name: version.name,
        changed_at: version.at,
        changed_by: Some(version.by).filter(|user| !user.is_empty()),
    }
}

fn parse_stored(version: &PolicyVersion, bytes: &[u8]) -> Result<PolicyDocument, AppError> {
    serde_json::from_slice(bytes).map_err(|error| {
        AppError::internal(format!("policy document {}: {error}", version.document))
    })
}

/// Returns the versions of a policy, newest first.
async fn list_versions(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Vec<PolicyVersion>, AppError> {
    cx.allow(caller, Permission::GetPolicy)?;
    policy_with_versions(cx, caller, id).await.map(|(_, versions)| versions)
}

async fn policy_with_versions(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(Policy, Vec<PolicyVersion>), AppError> {
    let policy = existing_policy(cx, caller, id)?;
    let list = move |handle: &Handle| {
        let versions = handle.read(|view| kedge_state::policy::versions(view, &policy))?;
        Ok::<_, kedge_state::row::StateError>((policy, versions))
    };
    cx.read_blocking(list).await
}

async fn find_version(
    cx: &Context,
    caller: &Identity,
    id: &str,
    number: u64,
) -> Result<(Policy, PolicyVersion), AppError> {
    let (policy, versions) = policy_with_versions(cx, caller, id).await?;
    let newest = versions.first().map_or(0, |version| version.number);
    let found = versions.into_iter().find(|version| version.number == number);
    let version = found.ok_or_else(|| {
        let text = format!("policy {id} has no version {number}; the newest is {newest}");
        Rejection::new(RejectionCode::PolicyNotFound, text)
    })?;
    Ok((policy, version))
}

/// Returns a version of a policy and the JSON of its document.
async fn load_version(
    cx: &Context,
    caller: &Identity,
    id: &str,
    number: u64,
) -> Result<(PolicyVersion, Vec<u8>), AppError> {
    cx.allow(caller, Permission::GetPolicy)?;
    let (_, version) = find_version(cx, caller, id, number).await?;
    let document = cx.system().get_blob(version.document).await?;
    Ok((version, document))
}
