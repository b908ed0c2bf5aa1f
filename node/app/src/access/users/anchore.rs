//! The Anchore API for users and their passwords.

use crate::Context;
use crate::access::roles::NewMember;
use crate::access::users::{change_user, find_user, has_password, to_api};
use crate::access::{accounts, providers, roles};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::{Identity, Need};
use crate::repeat;
use kedge_api::anchore::users::{
    AccessCredential, AddCredential, CreateUser, CreateUserCredential, CredentialKind,
    CredentialRequest, CredentialResponse, DeleteCredentialQuery, DeleteUser, DeleteUserCredential,
    GetAccountUser, GetCredentials, GetUser, ListAllSystemUsers, ListUserCredentials, ListUsers,
    ListUsersWithRoles, MASKED, Operations, User, UserCreationRequest, UserKind, Users,
};
use kedge_api::names::{check_external_user_name, check_user_name};
use kedge_model::account::{NO_PASSWORD, Role};
use kedge_model::command::Command;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::Profile;
use kedge_model::tokens::AccountName;
use kedge_state::{role, user};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_user)
        .add(get_credentials)
        .add(add_credential)
        .add(list_all_system_users)
        .add(list_users)
        .add(create_user)
        .add(list_users_with_roles)
        .add(get_account_user)
        .add(delete_user)
        .add(list_user_credentials)
        .add(create_user_credential)
        .add(delete_user_credential)
}

/// Returns the caller's profile. Fails with 401 if the user has been deleted.
fn caller_profile(cx: &Context, caller: &Identity) -> Result<Profile, AppError> {
    let found = cx.handle().read(|view| user::user(view, &caller.user));
    roles::profile(cx, found?.ok_or(AppError::Unauthenticated)?, None)
}

fn read_profile(
    cx: &Context,
    caller: &Identity,
    account: AccountName,
    name: &str,
) -> Result<Profile, AppError> {
    cx.authorize(caller, &Need::In(account.clone(), Permission::GetUser))?;
    roles::profile(cx, find_user(cx, &account, name)?, Some(&account))
}

fn users_to_api(rows: Vec<Profile>) -> Users {
    let items: Vec<User> = rows.into_iter().map(to_api).collect();
    Users { total_rows: items.len() as u64, items }
}

fn masked_credential(Profile { user: row, .. }: &Profile) -> AccessCredential {
    AccessCredential {
        kind: CredentialKind::Password,
        value: MASKED.to_owned(),
        created_at: row.password_updated_at,
    }
}

fn credential_response(profile: Profile) -> CredentialResponse {
    let AccessCredential { kind, value, created_at } = masked_credential(&profile);
    let User { username, account_name, last_updated, unified_roles, .. } = to_api(profile);
    CredentialResponse {
        kind,
        value,
        password_last_updated: created_at,
        created_at,
        username,
        account_name,
        last_updated,
        unified_roles,
    }
}

fn credentials(profile: &Profile) -> Vec<AccessCredential> {
    has_password(&profile.user).then(|| masked_credential(profile)).into_iter().collect()
}

async fn get_user(cx: &Context, caller: &Identity, _: GetUser) -> Result<User, AppError> {
    caller_profile(cx, caller).map(to_api)
}

async fn get_credentials(
    cx: &Context,
    caller: &Identity,
    _: GetCredentials,
) -> Result<Vec<AccessCredential>, AppError> {
    Ok(credentials(&caller_profile(cx, caller)?))
}

async fn add_credential(
    cx: &Context,
    caller: &Identity,
    AddCredential { body }: AddCredential,
) -> Result<CredentialResponse, AppError> {
    let CredentialRequest { kind: CredentialKind::Password, value, created_at: _ } = body;
    cx.authorize(caller, &Need::Own)?;
    let password_hash = cx.access.passwords.hash(value.into_text()).await?;
    let command = Command::SetPassword { name: caller.user.clone(), password_hash };
    let user = change_user(cx, caller, command).await?;
    roles::profile(cx, user, None).map(credential_response)
}

async fn list_all_system_users(
    cx: &Context,
    _: &Identity,
    _: ListAllSystemUsers,
) -> Result<Users, AppError> {
    let now = cx.now();
    cx.read_blocking(move |handle| {
        handle.read(|view| role::show(view, user::all_users(view)?, None, now))
    })
    .await
    .map(users_to_api)
}

async fn list_users(
    cx: &Context,
    caller: &Identity,
    ListUsers { account_name: account }: ListUsers,
) -> Result<Vec<User>, AppError> {
    let account = AccountName(account);
    cx.authorize(caller, &Need::In(account.clone(), Permission::ListUsers))?;
    accounts::existing_account(cx, &account).await?;
    let now = cx.now();
    let profiles = cx.read_blocking(move |handle| {
        handle.read(|view| {
            // The users' roles in other accounts must not be visible here.
            role::show(view, user::users(view, &account)?, Some(&account), now)
        })
    });
    Ok(profiles.await?.into_iter().map(to_api).collect())
}

/// Creates a user. The user gets full control of the account if the caller has it, and otherwise
/// no role. As in Anchore, a user of `admin` also becomes an administrator.
async fn create_user(
    cx: &Context,
    caller: &Identity,
    CreateUser { account_name: account, body }: CreateUser,
) -> Result<User, AppError> {
    let UserCreationRequest { username, password, user_type, idp_name } = body;
    // Generated clients send an empty string for an unset field.
    let idp_name = idp_name.filter(|name| !name.is_empty());
    let provider = match (user_type, idp_name) {
        (Some(UserKind::Saml), None) => {
            let text = "'idp_name' is a required property of users of an identity provider";
            return Err(AppError::Malformed(text.to_owned()));
        }
        (_, name) => name,
    };
    let account = AccountName(account);
    cx.authorize(caller, &Need::In(account.clone(), Permission::CreateUser))?;
    match provider {
        Some(_) => check_external_user_name(&username).map_err(AppError::invalid)?,
        None => check_user_name(&username).map_err(AppError::invalid)?,
    }
    if let Some(provider) = provider {
        let profile = providers::invite(cx, caller, account.clone(), username, provider).await?;
        if !account.is_admin() || profile.is_administrator {
            return Ok(to_api(profile));
        }

        let role = Role::Administrator.as_str().to_owned();
        let member = NewMember { user: profile.user.name.clone(), account, role, expires_at: None };
        roles::grant_role(cx, caller, member).await?;
        return roles::profile(cx, profile.user, None).map(to_api);
    }
    let Some(password) = password else {
        return Err(AppError::invalid("'password' is a required property"));
    };
    // Checking the name first avoids hashing a password for a user who cannot be created.
    let taken = cx.handle().read(|view| user::user(view, &username))?;
    if taken.is_some() && !repeat::is_repeated() {
        accounts::existing_account(cx, &account).await?;
        return Err(Rejection::new(RejectionCode::UserExists, "User already exists").into());
    }
    let password_hash = cx.access.passwords.hash(password.into_text()).await?;
    let command = Command::CreateUser { account, name: username, password_hash };
    let user = change_user(cx, caller, command).await?;
    roles::profile(cx, user, None).map(to_api)
}

async fn list_users_with_roles(
    cx: &Context,
    caller: &Identity,
    ListUsersWithRoles { account_name: account }: ListUsersWithRoles,
) -> Result<Users, AppError> {
    let account = AccountName(account);
    cx.authorize(caller, &Need::In(account.clone(), Permission::ListAccountUsersWithRoles))?;
    accounts::existing_account(cx, &account).await?;
    let now = cx.now();
    cx.read_blocking(move |handle| {
        handle.read(|view| {
            let members = role::of_account(view, &account, now)?;
            let mut names: Vec<String> = members.into_iter().map(|held| held.member.user).collect();
            names.dedup();
            let users = names.iter().map(|name| user::user(view, name));
            let users = users.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()?;
            role::show(view, users, Some(&account), now)
        })
    })
    .await
    .map(users_to_api)
}

async fn get_account_user(
    cx: &Context,
    caller: &Identity,
    GetAccountUser { account_name: account, username: name }: GetAccountUser,
) -> Result<User, AppError> {
    read_profile(cx, caller, AccountName(account), &name).map(to_api)
}

async fn delete_user(
    cx: &Context,
    caller: &Identity,
    DeleteUser { account_name: account, username: name }: DeleteUser,
) -> Result<(), AppError> {
    let account = AccountName(account);
    cx.authorize(caller, &Need::In(account.clone(), Permission::DeleteUser))?;
    cx.propose(caller.caller(), Command::DeleteUser { account, name }).await?;
    Ok(())
}

async fn list_user_credentials(
    cx: &Context,
    caller: &Identity,
    ListUserCredentials { account_name: account, username: name }: ListUserCredentials,
) -> Result<Vec<AccessCredential>, AppError> {
    Ok(credentials(&read_profile(cx, caller, AccountName(account), &name)?))
}

async fn create_user_credential(
    cx: &Context,
    caller: &Identity,
    CreateUserCredential { account_name: account, username: name, body }: CreateUserCredential,
) -> Result<CredentialResponse, AppError> {
    let CredentialRequest { kind: CredentialKind::Password, value, created_at: _ } = body;
    let account = AccountName(account);
    cx.authorize(caller, &Need::In(account.clone(), Permission::UpdateUser))?;
    if name == caller.user {
        cx.authorize(caller, &Need::Own)?;
    }
    find_user(cx, &account, &name)?;
    let password_hash = cx.access.passwords.hash(value.into_text()).await?;
    let user = change_user(cx, caller, Command::SetPassword { name, password_hash }).await?;
    roles::profile(cx, user, Some(&account)).map(credential_response)
}

async fn delete_user_credential(
    cx: &Context,
    caller: &Identity,
    DeleteUserCredential { account_name: account, username: name, query }: DeleteUserCredential,
) -> Result<(), AppError> {
    let DeleteCredentialQuery { credential_type: CredentialKind::Password } = query;
    let account = AccountName(account);
    cx.authorize(caller, &Need::In(account.clone(), Permission::UpdateUser))?;
    if name == caller.user {
        // The API contract fixes this text.
        let text = "Conflict, cannot delete the credential used to authenticate this request";
        return Err(AppError::invalid(text));
    }
    find_user(cx, &account, &name)?;
    let password_hash = NO_PASSWORD.to_owned();
    cx.propose(caller.caller(), Command::SetPassword { name, password_hash }).await?;
    Ok(())
}
