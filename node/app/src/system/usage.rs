//! Object counts, for one account or for all.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use kedge_artifact::time::Timestamp;
use kedge_model::image::AnalysisState;
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{account, image, inventory, policy, report, source, user, version};

/// How much there is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Accounts.
    pub accounts: u64,
    /// Users.
    pub users: u64,
    /// Images.
    pub images: u64,
    /// Images with a result.
    pub analyzed_images: u64,
    /// Policies.
    pub policies: u64,
    /// Source repositories.
    pub sources: u64,
    /// Saved reports.
    pub reports: u64,
    /// Containers that run, by the reports of agents.
    pub containers: u64,
}

/// When a version of the cluster began to hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Installed {
    /// The version.
    pub level: u32,
    /// Since when.
    pub at: Timestamp,
}

/// Counts all accounts for members of `admin`, and the account of the request for other callers.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) async fn usage(cx: &Context, caller: &Identity) -> Result<Usage, AppError> {
    cx.authorize(caller, &Need::Any)?;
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

/// The same, for who decides about limits.
///
/// # Errors
/// 403.
pub(crate) async fn limited_usage(cx: &Context, caller: &Identity) -> Result<Usage, AppError> {
    cx.allow_system(caller, Permission::GetSystemConfig)?;
    usage(cx, caller).await
}

/// When the cluster was founded, and when its version was last raised; the newest first.
///
/// # Errors
/// 403 when the account is not enabled.
pub(crate) fn installations(cx: &Context, caller: &Identity) -> Result<Vec<Installed>, AppError> {
    cx.authorize(caller, &Need::Any)?;
    let (version, founded) = cx.handle().read(|view| {
        let first = account::get(view, AccountName::admin())?;
        Ok::<_, StateError>((version::version(view)?, first))
    })?;
    let raised = version.map(|version| Installed { level: version.level, at: version.since });
    let founded = founded.map(|account| Installed { level: 1, at: account.created_at });
    Ok(raised.into_iter().chain(founded).collect())
}
