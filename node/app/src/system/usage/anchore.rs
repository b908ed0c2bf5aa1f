//! How much there is of everything, which limits hold, and since when.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use crate::system::usage;
use crate::system::usage::{Installed, Usage};
use kedge_api::anchore::usage::{
    AnchorectlQuery, DeploymentHistory, DeploymentHistoryList, Feature, FeatureList, GetAnchorectl,
    GetDeploymentHistory, GetResourceLimits, GetStigEntitlement, GetSystemStatistics, Operations,
    SystemResourceLimit, SystemResourceLimitsList, SystemStatistics, SystemStatisticsList,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_system_statistics)
        .add(get_resource_limits)
        .add(get_deployment_history)
        .add(get_stig_entitlement)
        .add(get_anchorectl)
}

async fn get_system_statistics(
    cx: &Context,
    caller: &Identity,
    _: GetSystemStatistics,
) -> Result<SystemStatisticsList, AppError> {
    let Usage { accounts, users, images, analyzed_images, policies, sources, reports, containers } =
        usage::usage(cx, caller).await?;
    let items = [
        ("account_inventory", "Accounts", accounts),
        ("user_inventory", "Users", users),
        ("image_inventory", "Images", images),
        ("image_analysis", "Images with a finished analysis", analyzed_images),
        ("policy_inventory", "Policies", policies),
        ("source_inventory", "Source repositories", sources),
        ("report_inventory", "Saved reports", reports),
        ("kubernetes_container_inventory", "Running containers, including ECS", containers),
    ];
    let statistic = |(name, description, value): (&str, &str, u64)| SystemStatistics {
        name: name.to_owned(),
        description: description.to_owned(),
        value_type: "count".to_owned(),
        value,
    };
    Ok(SystemStatisticsList { items: items.into_iter().map(statistic).collect() })
}

async fn get_resource_limits(
    cx: &Context,
    caller: &Identity,
    _: GetResourceLimits,
) -> Result<SystemResourceLimitsList, AppError> {
    let usage = usage::limited_usage(cx, caller).await?;
    let items = [
        ("sbom_inventory", usage.images + usage.sources),
        ("report_inventory", usage.reports),
        ("account_inventory", usage.accounts),
        ("user_inventory", usage.users),
    ];
    let limit = |(name, current_value): (&str, u64)| SystemResourceLimit {
        name: name.to_owned(),
        current_value,
        limit_exceeded: false,
    };
    Ok(SystemResourceLimitsList { items: items.into_iter().map(limit).collect() })
}

async fn get_deployment_history(
    cx: &Context,
    caller: &Identity,
    _: GetDeploymentHistory,
) -> Result<DeploymentHistoryList, AppError> {
    let deployment = |installed: Installed| DeploymentHistory {
        deployment_id: format!("level-{}", installed.level),
        to_database_version: installed.level.to_string(),
        outcome: "success".to_owned(),
        created_at: installed.at,
    };
    let installed = usage::installations(cx, caller)?;
    Ok(DeploymentHistoryList { items: installed.into_iter().map(deployment).collect() })
}

async fn get_stig_entitlement(
    _: &Context,
    _: &Identity,
    _: GetStigEntitlement,
) -> Result<FeatureList, AppError> {
    // Evaluations are kept and judged; making them in a running container is the work of other tools.
    let items = [("static_stig", true), ("runtime_stig", false)];
    let feature = |(name, enabled): (&str, bool)| Feature { name: name.to_owned(), enabled };
    Ok(FeatureList { items: items.into_iter().map(feature).collect() })
}

async fn get_anchorectl(
    _: &Context,
    _: &Identity,
    GetAnchorectl { query }: GetAnchorectl,
) -> Result<Response, AppError> {
    let AnchorectlQuery { operating_system: _, architecture: _ } = query;
    let text = "anchorectl is not distributed with kedge; use kedgectl instead";
    Err(AppError::not_found("program_not_found", text))
}
