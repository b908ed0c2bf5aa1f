//! Users and their passwords.

use crate::Context;
use crate::access::users;
use crate::access::users::{NewUser, has_password};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::users::{
    AccessCredential, AddCredential, CreateUser, CreateUserCredential, CredentialKind,
    CredentialRequest, CredentialResponse, DeleteCredentialQuery, DeleteUser, DeleteUserCredential,
    GetAccountUser, GetCredentials, GetUser, GrantType, ListAllSystemUsers, ListUserCredentials,
    ListUsers, ListUsersWithRoles, MASKED, Operations, Secret, UnifiedRole, User,
    UserCreationRequest, UserKind, Users,
};
use kedge_model::role::{HeldRole, Profile, RoleOrigin};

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

fn role(held: HeldRole) -> UnifiedRole {
    let HeldRole { member, through } = held;
    let (granter, grant_type) = match through {
        RoleOrigin::Grant => (None, GrantType::Direct),
        RoleOrigin::Group { is_provided: false } => {
            (Some(member.granted_by), GrantType::GroupMembership)
        }
        RoleOrigin::Group { is_provided: true } => {
            (Some(member.granted_by), GrantType::SsoGroupMembership)
        }
    };
    UnifiedRole {
        role_name: member.role.as_str().to_owned(),
        domain_name: member.account.0,
        granter,
        grant_type,
        granted_at: member.granted_at,
    }
}

pub(crate) fn user(Profile { user: row, held, provider }: Profile) -> User {
    let with_password = has_password(&row);
    User {
        username: row.name,
        account_name: row.account.0,
        kind: if provider.is_some() { UserKind::Saml } else { UserKind::Native },
        source: provider.clone(),
        created_at: row.created_at,
        last_updated: row.last_updated,
        idp_name: provider,
        password_last_updated: with_password.then_some(row.password_updated_at),
        unified_roles: held.into_iter().map(role).collect(),
    }
}

fn users(rows: Vec<Profile>) -> Users {
    let items: Vec<User> = rows.into_iter().map(user).collect();
    Users { total_rows: items.len() as u64, items }
}

/// The password of a user, masked.
fn credential(Profile { user: row, .. }: &Profile) -> AccessCredential {
    AccessCredential {
        kind: CredentialKind::Password,
        value: MASKED.to_owned(),
        created_at: row.password_updated_at,
    }
}

fn credential_response(profile: Profile) -> CredentialResponse {
    let AccessCredential { kind, value, created_at } = credential(&profile);
    let User { username, account_name, last_updated, unified_roles, .. } = user(profile);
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
    has_password(&profile.user).then(|| credential(profile)).into_iter().collect()
}

async fn get_user(cx: &Context, caller: &Identity, _: GetUser) -> Result<User, AppError> {
    Ok(user(users::own_user(cx, caller).await?))
}

async fn get_credentials(
    cx: &Context,
    caller: &Identity,
    _: GetCredentials,
) -> Result<Vec<AccessCredential>, AppError> {
    Ok(credentials(&users::own_user(cx, caller).await?))
}

async fn add_credential(
    cx: &Context,
    caller: &Identity,
    AddCredential { body }: AddCredential,
) -> Result<CredentialResponse, AppError> {
    let CredentialRequest { kind: CredentialKind::Password, value, created_at: _ } = body;
    Ok(credential_response(users::set_own_password(cx, caller, value.into_text()).await?))
}

async fn list_all_system_users(
    cx: &Context,
    caller: &Identity,
    _: ListAllSystemUsers,
) -> Result<Users, AppError> {
    Ok(users(users::list_all_users(cx, caller).await?))
}

async fn list_users(
    cx: &Context,
    caller: &Identity,
    ListUsers { account_name: account }: ListUsers,
) -> Result<Vec<User>, AppError> {
    Ok(users(users::list_users(cx, caller, &account).await?).items)
}

async fn create_user(
    cx: &Context,
    caller: &Identity,
    CreateUser { account_name: account, body }: CreateUser,
) -> Result<User, AppError> {
    let UserCreationRequest { username, password, user_type, idp_name } = body;
    // Generated clients send what they have no value for as an empty text.
    let idp_name = idp_name.filter(|name| !name.is_empty());
    let provider = match (user_type, idp_name) {
        (Some(UserKind::Saml), None) => {
            let text = "'idp_name' is a required property of users of an identity provider";
            return Err(AppError::Malformed(text.to_owned()));
        }
        (_, name) => name,
    };
    let new = NewUser { name: username, password: password.map(Secret::into_text), provider };
    Ok(user(users::create_user(cx, caller, &account, new).await?))
}

async fn list_users_with_roles(
    cx: &Context,
    caller: &Identity,
    ListUsersWithRoles { account_name: account }: ListUsersWithRoles,
) -> Result<Users, AppError> {
    Ok(users(users::list_users_with_roles(cx, caller, &account).await?))
}

async fn get_account_user(
    cx: &Context,
    caller: &Identity,
    GetAccountUser { account_name: account, username: name }: GetAccountUser,
) -> Result<User, AppError> {
    Ok(user(users::get_user(cx, caller, &account, &name).await?))
}

async fn delete_user(
    cx: &Context,
    caller: &Identity,
    DeleteUser { account_name: account, username: name }: DeleteUser,
) -> Result<(), AppError> {
    users::delete_user(cx, caller, &account, &name).await?;
    Ok(())
}

async fn list_user_credentials(
    cx: &Context,
    caller: &Identity,
    ListUserCredentials { account_name: account, username: name }: ListUserCredentials,
) -> Result<Vec<AccessCredential>, AppError> {
    Ok(credentials(&users::get_user(cx, caller, &account, &name).await?))
}

async fn create_user_credential(
    cx: &Context,
    caller: &Identity,
    CreateUserCredential { account_name: account, username: name, body }: CreateUserCredential,
) -> Result<CredentialResponse, AppError> {
    let CredentialRequest { kind: CredentialKind::Password, value, created_at: _ } = body;
    let password = value.into_text();
    Ok(credential_response(users::set_password(cx, caller, &account, &name, password).await?))
}

async fn delete_user_credential(
    cx: &Context,
    caller: &Identity,
    DeleteUserCredential { account_name: account, username: name, query }: DeleteUserCredential,
) -> Result<(), AppError> {
    let DeleteCredentialQuery { credential_type: CredentialKind::Password } = query;
    users::remove_password(cx, caller, &account, &name).await?;
    Ok(())
}
