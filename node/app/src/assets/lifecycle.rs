//! Lifecycle policies, which delete old images in all accounts.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::lifecycle::{
    ArtifactLifecyclePolicy, ArtifactLifecyclePolicyConditions, ArtifactLifecyclePolicyList,
    ArtifactLifecyclePolicyResponse, CreateArtifactLifecyclePolicy, DeleteArtifactLifecyclePolicy,
    GetArtifactLifecyclePolicy, GetArtifactLifecyclePolicyByVersion, LifecycleAction,
    LifecycleArtifactType, LifecycleVersionQuery, ListArtifactLifecyclePolicies, Operations,
    UpdateArtifactLifecyclePolicy,
};
use kedge_model::lifecycle::{Answer, Change, Conditions, LifecyclePolicy, Settings};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::lifecycle;

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_artifact_lifecycle_policies)
        .add(create_artifact_lifecycle_policy)
        .add(get_artifact_lifecycle_policy)
        .add(get_artifact_lifecycle_policy_by_version)
        .add(update_artifact_lifecycle_policy)
        .add(delete_artifact_lifecycle_policy)
}

fn to_api_policy(policy: LifecyclePolicy) -> ArtifactLifecyclePolicyResponse {
    let conditions = policy.versions.iter().rev().map(|it| ArtifactLifecyclePolicyConditions {
        version: Some(i64::from(it.version)),
        even_if_exists_in_runtime_inventory: it.includes_running,
        days_since_analyzed: i64::from(it.days),
        include_base_images: Some(it.includes_bases),
        include_failed_analysis: Some(it.includes_failed),
        artifact_type: LifecycleArtifactType::Image,
    });
    ArtifactLifecyclePolicyResponse {
        policy_conditions: conditions.collect(),
        uuid: policy.id,
        action: LifecycleAction::Delete,
        name: policy.settings.name,
        description: policy.settings.description,
        enabled: policy.settings.is_enabled,
        updated_at: policy.last_updated,
        created_at: policy.created_at,
    }
}

pub(super) fn parse_conditions(body: &ArtifactLifecyclePolicyConditions) -> Conditions {
    let ArtifactLifecyclePolicyConditions {
        version: _,
        even_if_exists_in_runtime_inventory,
        days_since_analyzed,
        include_base_images,
        include_failed_analysis,
        artifact_type: LifecycleArtifactType::Image,
    } = *body;
    Conditions {
        version: 0,
        includes_running: even_if_exists_in_runtime_inventory,
        // The API contract ignores values that are not positive.
        days: u32::try_from(days_since_analyzed.max(0)).unwrap_or(u32::MAX),
        includes_bases: include_base_images.unwrap_or_default(),
        includes_failed: include_failed_analysis.unwrap_or_default(),
    }
}

fn get_policy(cx: &Context, caller: &Identity, id: &str) -> Result<LifecyclePolicy, AppError> {
    cx.allow_system(caller, Permission::GetLifecyclePolicy)?;
    let found = cx.handle().read(|view| lifecycle::get(view, id))?;
    found.ok_or_else(|| {
        let code = RejectionCode::LifecyclePolicyNotFound;
        Rejection::new(code, "lifecycle policy not found").into()
    })
}

/// Creates a policy, or updates the policy `id`. The policy is applied within an hour.
async fn put_policy(
    cx: &Context,
    caller: &Identity,
    id: Option<String>,
    body: ArtifactLifecyclePolicy,
) -> Result<ArtifactLifecyclePolicyResponse, AppError> {
    cx.allow_system(
        caller,
        match id {
            None => Permission::CreateLifecyclePolicy,
            Some(_) => Permission::UpdateLifecyclePolicy,
        },
    )?;
    let ArtifactLifecyclePolicy {
        action: LifecycleAction::Delete,
        name,
        description,
        policy_conditions,
        enabled,
    } = body;
    let settings = Settings {
        name,
        description: description.unwrap_or_default(),
        is_enabled: enabled.unwrap_or_default(),
    };
    let change = Change::Put { id, settings, conditions: parse_conditions(&policy_conditions) };
    match cx.change(caller.caller(), change).await? {
        Answer::Policy(policy) => Ok(to_api_policy(*policy)),
        Answer::Done => Err(AppError::unexpected("a lifecycle policy")),
    }
}

async fn list_artifact_lifecycle_policies(
    cx: &Context,
    _: &Identity,
    _: ListArtifactLifecyclePolicies,
) -> Result<ArtifactLifecyclePolicyList, AppError> {
    let mut policies = cx.handle().read(lifecycle::list)?;
    policies.sort_by(|a, b| a.settings.name.cmp(&b.settings.name));
    Ok(ArtifactLifecyclePolicyList { items: policies.into_iter().map(to_api_policy).collect() })
}

async fn create_artifact_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    CreateArtifactLifecyclePolicy { body }: CreateArtifactLifecyclePolicy,
) -> Result<ArtifactLifecyclePolicyResponse, AppError> {
    put_policy(cx, caller, None, body).await
}

async fn get_artifact_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    GetArtifactLifecyclePolicy { policy_uuid: id }: GetArtifactLifecyclePolicy,
) -> Result<ArtifactLifecyclePolicyResponse, AppError> {
    get_policy(cx, caller, &id).map(to_api_policy)
}

async fn get_artifact_lifecycle_policy_by_version(
    cx: &Context,
    caller: &Identity,
    GetArtifactLifecyclePolicyByVersion {
        policy_uuid: id,
        query,
    }: GetArtifactLifecyclePolicyByVersion,
) -> Result<ArtifactLifecyclePolicyResponse, AppError> {
    let LifecycleVersionQuery { version, latest } = query;
    let mut policy = to_api_policy(get_policy(cx, caller, &id)?);
    if latest == Some(true) {
        policy.policy_conditions.truncate(1);
    }
    if let Some(version) = version {
        policy.policy_conditions.retain(|it| it.version == Some(version));
    }
    if policy.policy_conditions.is_empty() {
        let text = "lifecycle policy version not found";
        return Err(AppError::not_found("lifecycle_policy_not_found", text));
    }
    Ok(policy)
}

async fn update_artifact_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    UpdateArtifactLifecyclePolicy { policy_uuid: id, body }: UpdateArtifactLifecyclePolicy,
) -> Result<ArtifactLifecyclePolicyResponse, AppError> {
    put_policy(cx, caller, Some(id), body).await
}

async fn delete_artifact_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    DeleteArtifactLifecyclePolicy { policy_uuid: id }: DeleteArtifactLifecyclePolicy,
) -> Result<(), AppError> {
    cx.change(caller.caller(), Change::Delete { id }).await?;
    Ok(())
}
