//! The `doctor` checks for integration keys that can do more than their integration needs.

use crate::Context;
use crate::access::keys;
use crate::error::AppError;
use crate::limits::KEYS_NAMED_MAX;
use crate::system::diagnosis::{Finding, Level};
use kedge_api::anchore::keys::ApiKeyStatus;
use kedge_model::key::ApiKey;
use kedge_model::permission::Permission;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::row::StateError;
use kedge_state::{access, account, administrator, key, user};

const CHECK: &str = "integration-keys";

/// Returns true if the key has the name or the description that `kedgectl integration create` sets.
/// A user may have edited either field.
pub(crate) fn is_integration_key(key: &ApiKey) -> bool {
    key.name == "integration" || key.description == "made by kedgectl integration create"
}

/// Warns about active integration keys of users in the account `admin` that are not limited to
/// that account.
pub(crate) fn check_integration_keys(cx: &Context) -> Result<Finding, AppError> {
    let mut names = Vec::new();
    cx.handle().read(|view| {
        for user in user::users(view, AccountName::admin())? {
            if !administrator::is_administrator(view, &user)? {
                continue;
            }
            for (key, _) in key::of_user(view, &user.name)? {
                let is_active = keys::key_status(cx, &key) == ApiKeyStatus::Active;
                let is_unlimited = key::only_account(view, &key, &user.account)?.is_none();
                if is_active && is_integration_key(&key) && is_unlimited {
                    names.push(format!("{}/{}", key.user, key.name));
                }
            }
        }
        Ok::<_, StateError>(())
    })?;
    if names.is_empty() {
        return Ok(Finding::new(
            Level::Ok,
            CHECK,
            "no integration key is valid in every account",
            "",
        ));
    }
    let message = format!("these integration keys are valid in every account: {}", first(names));
    let advice = "create a replacement with 'kedgectl integration add KIND --account admin', deploy \
                  it, then run 'kedgectl user delete USER --account admin' for the old user";
    Ok(Finding::new(Level::Warn, CHECK, message, advice))
}

/// Warns about active integration keys that can change policies, and so can turn admission off.
pub(crate) fn check_policy_access(cx: &Context) -> Result<Option<Finding>, AppError> {
    let permission = Permission::UpdatePolicy;
    let is_affected = |key: &ApiKey| {
        is_integration_key(key)
            && keys::key_status(cx, key) == ApiKeyStatus::Active
            && key.scope.is_none_or(|role| role.permits(permission))
    };

    let mut names = Vec::new();
    cx.handle().read(|view| {
        for account in account::list(view)? {
            for user in user::users(view, &account.name)? {
                let mut user_keys = key::of_user(view, &user.name)?;
                user_keys.retain(|(key, _)| is_affected(key));

                let caller = Caller::User { user: user.name, account: user.account };
                if !user_keys.is_empty()
                    && access::check(view, &caller, &account.name, permission, cx.now())?.is_ok()
                {
                    let name =
                        |key: &ApiKey| format!("{}/{} in {}", key.user, key.name, account.name);
                    names.extend(user_keys.iter().map(|(key, _)| name(key)));
                }
            }
        }
        Ok::<_, StateError>(())
    })?;
    if names.is_empty() {
        return Ok(None);
    }

    let message =
        format!("these integration keys can change policies and admission rules: {}", first(names));
    let advice = "create a replacement with 'kedgectl integration add KIND --account ACCOUNT', deploy \
                  it, then run 'kedgectl user delete USER --account ACCOUNT' for the old user";
    Ok(Some(Finding::new(Level::Warn, CHECK, message, advice)))
}

/// Joins the first names and counts the rest.
fn first(mut names: Vec<String>) -> String {
    let more = match names.len().saturating_sub(KEYS_NAMED_MAX) {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    names.truncate(KEYS_NAMED_MAX);
    format!("{}{more}", names.join(", "))
}
