//! Lifecycle policies: which images of all accounts are deleted when they are old.

use crate::Context;
use crate::assets::lifecycle;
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
use kedge_model::lifecycle::{Conditions, LifecyclePolicy, Settings};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_artifact_lifecycle_policies)
        .add(create_artifact_lifecycle_policy)
        .add(get_artifact_lifecycle_policy)
        .add(get_artifact_lifecycle_policy_by_version)
        .add(update_artifact_lifecycle_policy)
        .add(delete_artifact_lifecycle_policy)
}

fn shown(policy: LifecyclePolicy) -> ArtifactLifecyclePolicyResponse {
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

/// What the conditions of a request mean.
pub(crate) fn conditions(body: &ArtifactLifecyclePolicyConditions) -> Conditions {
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
        // The contract ignores what is not positive.
        days: u32::try_from(days_since_analyzed.max(0)).unwrap_or(u32::MAX),
        includes_bases: include_base_images.unwrap_or_default(),
        includes_failed: include_failed_analysis.unwrap_or_default(),
    }
}

fn wanted(body: ArtifactLifecyclePolicy) -> (Settings, Conditions) {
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
    (settings, conditions(&policy_conditions))
}

async fn list_artifact_lifecycle_policies(
    cx: &Context,
    caller: &Identity,
    _: ListArtifactLifecyclePolicies,
) -> Result<ArtifactLifecyclePolicyList, AppError> {
    let items = lifecycle::list_lifecycle_policies(cx, caller)?.into_iter().map(shown).collect();
    Ok(ArtifactLifecyclePolicyList { items })
}

async fn create_artifact_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    CreateArtifactLifecyclePolicy { body }: CreateArtifactLifecyclePolicy,
) -> Result<ArtifactLifecyclePolicyResponse, AppError> {
    let made = lifecycle::put_lifecycle_policy(cx, caller, None, wanted(body)).await?;
    Ok(shown(made))
}

async fn get_artifact_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    GetArtifactLifecyclePolicy { policy_uuid: id }: GetArtifactLifecyclePolicy,
) -> Result<ArtifactLifecyclePolicyResponse, AppError> {
    Ok(shown(lifecycle::get_lifecycle_policy(cx, caller, &id)?))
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
    let mut policy = shown(lifecycle::get_lifecycle_policy(cx, caller, &id)?);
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
    Ok(shown(lifecycle::put_lifecycle_policy(cx, caller, Some(&id), wanted(body)).await?))
}

async fn delete_artifact_lifecycle_policy(
    cx: &Context,
    caller: &Identity,
    DeleteArtifactLifecyclePolicy { policy_uuid: id }: DeleteArtifactLifecyclePolicy,
) -> Result<(), AppError> {
    lifecycle::delete_lifecycle_policy(cx, caller, &id).await?;
    Ok(())
}
