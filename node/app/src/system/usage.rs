//! Object counts, resource limits, deployment history and entitlements.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::{Identity, Need};
use kedge_api::anchore::usage::{
    DeploymentHistory, DeploymentHistoryList, Feature, FeatureList, GetDeploymentHistory,
    GetResourceLimits, GetStigEntitlement, GetSystemStatistics, Operations, SystemResourceLimit,
    SystemResourceLimitsList, SystemStatistics, SystemStatisticsList,
};
use kedge_artifact::time::Timestamp;
use kedge_model::image::AnalysisState;
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{account, image, inventory, policy, report, source, team_role, user, version};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_system_statistics)
        .add(get_resource_limits)
        .add(get_deployment_history)
        .add(get_stig_entitlement)
        .add_http(super::clients::get_anchorectl)
}

#[derive(Default)]
struct Usage {
    accounts: u64,
    users: u64,
    images: u64,
    analyzed_images: u64,
    policies: u64,
    sources: u64,
    reports: u64,
    /// Running containers, as reported by agents.
    containers: u64,
}

/// Counts all accounts' objects for members of `admin`, and otherwise the request's account only.
async fn count_usage(cx: &Context, caller: &Identity) -> Result<Usage, AppError> {
    cx.authorize(caller, &Need::Any)?;
    // A user who is limited to teams must not learn the account's totals.
    let (user, account, now) = (&caller.user, &caller.account, cx.now());
    if !cx.handle().read(|view| team_role::held(view, user, account, now))?.is_empty() {
        cx.allow(caller, Permission::ListImages)?;
    }
    let only = (!caller.reaches_all_accounts()).then(|| caller.account.clone());
    cx.read_blocking(move |handle| {
        handle.read(|view| {
            let accounts = match &only {
                Some(account) => vec![account.clone()],
                None => account::list(view)?.into_iter().map(|it| it.name).collect(),
            };
            let mut usage = Usage::default();
            for account in &accounts {
                usage.accounts += 1;
                usage.users += user::users(view, account)?.len() as u64;
                for image in image::list(view, account)? {
                    usage.images += 1;
                    usage.analyzed_images += u64::from(image.analysis == AnalysisState::Analyzed);
                }
                usage.policies += policy::list(view, account)?.len() as u64;
                usage.sources += source::list(view, account)?.len() as u64;
                usage.reports += report::list(view, account)?.len() as u64;
                let running = inventory::list(view, account)?;
                usage.containers +=
                    running.iter().map(|it| u64::from(it.container_count)).sum::<u64>();
            }
            Ok::<_, StateError>(usage)
        })
    })
    .await
}

async fn get_system_statistics(
    cx: &Context,
    caller: &Identity,
    _: GetSystemStatistics,
) -> Result<SystemStatisticsList, AppError> {
    let Usage { accounts, users, images, analyzed_images, policies, sources, reports, containers } =
        count_usage(cx, caller).await?;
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
    let usage = count_usage(cx, caller).await?;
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

/// Returns the latest change of the cluster version, followed by the creation of the cluster.
async fn get_deployment_history(
    cx: &Context,
    caller: &Identity,
    _: GetDeploymentHistory,
) -> Result<DeploymentHistoryList, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let (version, admin_account) = cx.handle().read(|view| {
        let first = account::get(view, AccountName::admin())?;
        Ok::<_, StateError>((version::version(view)?, first))
    })?;
    let deployment = |level: u32, created_at: Timestamp| DeploymentHistory {
        deployment_id: format!("level-{level}"),
        to_database_version: level.to_string(),
        outcome: "success".to_owned(),
        created_at,
    };
    let upgrade = version.map(|version| deployment(version.level, version.since));
    let creation = admin_account.map(|account| deployment(1, account.created_at));
    Ok(DeploymentHistoryList { items: upgrade.into_iter().chain(creation).collect() })
}

async fn get_stig_entitlement(
    _: &Context,
    _: &Identity,
    _: GetStigEntitlement,
) -> Result<FeatureList, AppError> {
    // kedge stores and evaluates STIG results. Other tools produce them in running containers.
    let items = [("static_stig", true), ("runtime_stig", false)];
    let feature = |(name, enabled): (&str, bool)| Feature { name: name.to_owned(), enabled };
    Ok(FeatureList { items: items.into_iter().map(feature).collect() })
}
