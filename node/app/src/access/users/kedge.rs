//! Creates a user with a strong password or an identity provider, and with at most one role.
//!
//! This takes several commands. The password is set last, so an
//! interrupted request never leaves a usable login with more permissions than were requested.

use crate::Context;
use crate::access::roles::{self, NewMember};
use crate::access::users::{change_user, find_user, to_api};
use crate::access::{audit, providers};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::{Identity, Need};
use kedge_api::anchore::users::{Secret, User};
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest, Operations};
use kedge_api::names::{check_external_user_name, check_user_name};
use kedge_model::account::{NO_PASSWORD, Role};
use kedge_model::cluster::check_level;
use kedge_model::command::Command;
use kedge_model::limited_user;
use kedge_model::password::weakness;
use kedge_model::permission::Permission;
use kedge_model::role::ADMINISTRATOR_LEVEL;
use kedge_model::tokens::AccountName;
use kedge_state::version;

const FULL_CONTROL: &str = Role::FullControl.as_str();

/// A user who exists but cannot log in with a password yet.
struct PendingUser {
    name: String,
    account: AccountName,
    /// Whether creating the user granted the default role.
    has_full_control: bool,
    password_hash: Option<String>,
}

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(create_user_with_role)
}

async fn create_user_with_role(
    cx: &Context,
    caller: &Identity,
    CreateUserWithRole { account_name: account, body }: CreateUserWithRole,
) -> Result<User, AppError> {
    let NewUserRequest { username, password, idp_name, role } = body;
    let account = AccountName(account);
    cx.authorize(caller, &Need::In(account.clone(), Permission::CreateUser))?;
    match idp_name {
        Some(_) => check_external_user_name(&username).map_err(AppError::invalid)?,
        None => check_user_name(&username).map_err(AppError::invalid)?,
    }
    if let Some(role) = &role {
        cx.authorize(caller, &Need::In(account.clone(), Permission::CreateRoleMember))?;
        roles::provide_role(cx, role).await?;
    }
    let login = (password.map(Secret::into_text), idp_name);
    let pending = create_pending_user(cx, caller, account.clone(), username, login).await?;
    let name = pending.name.clone();
    if let Err(error) = complete_user(cx, caller, pending, role).await {
        let delete = Command::DeleteUser { account, name: name.clone() };
        if let Err(error) = cx.propose(caller.caller(), delete).await {
            tracing::warn!(user = name, %error, "failed to delete incomplete user");
        }
        return Err(error);
    }
    roles::profile(cx, find_user(cx, &account, &name)?, Some(&account)).map(to_api)
}

async fn create_pending_user(
    cx: &Context,
    caller: &Identity,
    account: AccountName,
    name: String,
    (password, provider): (Option<String>, Option<String>),
) -> Result<PendingUser, AppError> {
    match (password, provider) {
        (Some(password), None) => {
            cx.authorize(caller, &Need::In(account.clone(), Permission::UpdateUser))?;
            if let Some(reason) = weakness(&password, &name) {
                return Err(AppError::invalid(reason));
            }
            let password_hash = Some(cx.access.passwords.hash(password).await?);
            let create = if cx.handle().read(version::level)? >= ADMINISTRATOR_LEVEL {
                Some(limited_user::Change::CreateIn {
                    account: account.clone(),
                    name: name.clone(),
                })
            } else {
                account.is_admin().then(|| limited_user::Change::Create { name: name.clone() })
            };
            if let Some(create) = create {
                cx.change(caller.caller(), create).await?;
                return Ok(PendingUser { name, account, has_full_control: false, password_hash });
            }
            let create = Command::CreateUser {
                account: account.clone(),
                name: name.clone(),
                password_hash: NO_PASSWORD.to_owned(),
            };
            let created = change_user(cx, caller, create).await?;
            let has_full_control = !created.roles.is_empty();
            Ok(PendingUser { name, account, has_full_control, password_hash })
        }
        (None, Some(provider)) => {
            // Before that version, the user would be an administrator.
            if account.is_admin() {
                check_level(cx.handle().read(version::level)?, ADMINISTRATOR_LEVEL)?;
            }

            providers::invite(cx, caller, account.clone(), name.clone(), provider).await?;
            Ok(PendingUser { name, account, has_full_control: false, password_hash: None })
        }
        (Some(_), Some(_)) | (None, None) => {
            Err(AppError::invalid("set exactly one of password and idp_name"))
        }
    }
}

async fn complete_user(
    cx: &Context,
    caller: &Identity,
    PendingUser { name, account, has_full_control, password_hash }: PendingUser,
    role: Option<String>,
) -> Result<(), AppError> {
    if has_full_control && role.as_deref() != Some(FULL_CONTROL) {
        // Under the request's operation name, this audit record would look like a grant.
        let revoke = roles::revoke_role(cx, caller, &name, account.clone(), FULL_CONTROL);
        audit::as_operation("revoke_default_role", revoke).await?;
    }
    if let Some(role) = role {
        let member = NewMember { user: name.clone(), account, role, expires_at: None };
        roles::grant_role(cx, caller, member).await?;
    }
    if let Some(password_hash) = password_hash {
        cx.propose(caller.caller(), Command::SetPassword { name, password_hash }).await?;
    }
    Ok(())
}
