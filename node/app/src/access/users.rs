//! Users and their passwords.

pub(crate) mod anchore;
pub(crate) mod kedge;
mod with_role;

use crate::Context;
use crate::access::accounts;
use crate::access::providers;
use crate::access::roles;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::repeat;
use crate::text::check_user_name;
use kedge_model::account::{NO_PASSWORD, User};
use kedge_model::command::{Command, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::Profile;
use kedge_model::tokens::AccountName;
use kedge_state::{role, user};

/// A user to be made.
pub(crate) struct NewUser {
    /// Its name.
    pub name: String,
    /// Its password; must be there.
    pub password: Option<String>,
    /// The identity provider that the user will log in through, without a password here.
    pub provider: Option<String>,
}

fn user_not_found() -> AppError {
    Rejection::new(RejectionCode::UserNotFound, "User not found").into()
}

fn user_of(response: Response) -> Result<User, AppError> {
    let Response::User(user) = response else { return Err(AppError::unexpected("a user")) };
    Ok(*user)
}

/// Whether the user has a password.
pub(crate) fn has_password(user: &User) -> bool {
    user.password_hash != NO_PASSWORD
}

/// The calling user.
///
/// # Errors
/// 401 when the user was deleted meanwhile.
pub(crate) async fn own_user(cx: &Context, caller: &Identity) -> Result<Profile, AppError> {
    let found = cx.handle().read(|view| user::user(view, &caller.user));
    roles::profile(cx, found?.ok_or(AppError::Unauthenticated)?, None)
}

/// Changes the caller's own password.
///
/// # Errors
/// 400 when it breaks the rules.
pub(crate) async fn set_own_password(
    cx: &Context,
    caller: &Identity,
    password: String,
) -> Result<Profile, AppError> {
    cx.authorize(caller, &Need::Own)?;
    let password_hash = cx.access.passwords.hash(password).await?;
    let command = Command::SetPassword { name: caller.user.clone(), password_hash };
    roles::profile(cx, user_of(cx.propose(caller.caller(), command).await?)?, None)
}

/// Users of all accounts, by name.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn list_all_users(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<Profile>, AppError> {
    cx.allow_system(caller, Permission::ListAllUsers)?;
    let now = cx.now();
    cx.read_blocking(move |handle| {
        handle.read(|view| role::show(view, user::all_users(view)?, None, now))
    })
    .await
}

/// Users of an account, by name.
///
/// # Errors
/// 403, 404 when there is no such account.
pub(crate) async fn list_users(
    cx: &Context,
    caller: &Identity,
    account: &str,
) -> Result<Vec<Profile>, AppError> {
    let account = AccountName(account.to_owned());
    cx.authorize(caller, &Need::In(account.clone(), Permission::ListUsers))?;
    accounts::existing_account(cx, &account).await?;
    let now = cx.now();
    cx.read_blocking(move |handle| {
        handle.read(|view| {
            // What somebody may do elsewhere is not this account's business.
            role::show(view, user::users(view, &account)?, Some(&account), now)
        })
    })
    .await
}

/// Users who hold a role in an account, by name.
///
/// # Errors
/// 403, 404 when there is no such account.
pub(crate) async fn list_users_with_roles(
    cx: &Context,
    caller: &Identity,
    account: &str,
) -> Result<Vec<Profile>, AppError> {
    let account = AccountName(account.to_owned());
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
}

pub(crate) async fn user_in(
    cx: &Context,
    account: &AccountName,
    name: &str,
) -> Result<User, AppError> {
    let found = cx.handle().read(|view| user::user(view, name));
    found?.filter(|user| user.account == *account).ok_or_else(user_not_found)
}

/// One user of an account.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_user(
    cx: &Context,
    caller: &Identity,
    account: &str,
    name: &str,
) -> Result<Profile, AppError> {
    let account = AccountName(account.to_owned());
    cx.authorize(caller, &Need::In(account.clone(), Permission::GetUser))?;
    roles::profile(cx, user_in(cx, &account, name).await?, Some(&account))
}

/// Makes a user, who then fully controls the account if the caller does, and else has no role yet.
///
/// # Errors
/// 400 for a bad name or password or an existing name, 403, 404 when there is no such account.
pub(crate) async fn create_user(
    cx: &Context,
    caller: &Identity,
    account: &str,
    user: NewUser,
) -> Result<Profile, AppError> {
    let account = AccountName(account.to_owned());
    cx.authorize(caller, &Need::In(account.clone(), Permission::CreateUser))?;
    check_user_name(&user.name)?;
    if let Some(provider) = user.provider {
        return providers::invite(cx, caller, account, user.name, provider).await;
    }
    let Some(password) = user.password else {
        return Err(AppError::invalid("'password' is a required property"));
    };
    // Asked first: hashing for a name that is taken would be wasted work.
    let taken = cx.handle().read(|view| user::user(view, &user.name))?;
    if taken.is_some() && !repeat::is_repeated() {
        accounts::existing_account(cx, &account).await?;
        return Err(Rejection::new(RejectionCode::UserExists, "User already exists").into());
    }
    let password_hash = cx.access.passwords.hash(password).await?;
    let command = Command::CreateUser { account, name: user.name, password_hash };
    roles::profile(cx, user_of(cx.propose(caller.caller(), command).await?)?, None)
}

/// Removes a user.
///
/// # Errors
/// 400 for oneself, 403, 404.
pub(crate) async fn delete_user(
    cx: &Context,
    caller: &Identity,
    account: &str,
    name: &str,
) -> Result<(), AppError> {
    let account = AccountName(account.to_owned());
    cx.authorize(caller, &Need::In(account.clone(), Permission::DeleteUser))?;
    let command = Command::DeleteUser { account, name: name.to_owned() };
    cx.propose(caller.caller(), command).await?;
    Ok(())
}

/// Sets a user's password.
///
/// # Errors
/// 400 when it breaks the rules, 403, 404.
pub(crate) async fn set_password(
    cx: &Context,
    caller: &Identity,
    account: &str,
    name: &str,
    password: String,
) -> Result<Profile, AppError> {
    let account = AccountName(account.to_owned());
    cx.authorize(caller, &Need::In(account.clone(), Permission::UpdateUser))?;
    if name == caller.user {
        cx.authorize(caller, &Need::Own)?;
    }
    user_in(cx, &account, name).await?;
    let password_hash = cx.access.passwords.hash(password).await?;
    let command = Command::SetPassword { name: name.to_owned(), password_hash };
    let user = user_of(cx.propose(caller.caller(), command).await?)?;
    roles::profile(cx, user, Some(&account))
}

/// Takes a user's password away; nobody can log in as that user until another is set.
///
/// # Errors
/// 400 for one's own, 403, 404.
pub(crate) async fn remove_password(
    cx: &Context,
    caller: &Identity,
    account: &str,
    name: &str,
) -> Result<(), AppError> {
    let account = AccountName(account.to_owned());
    cx.authorize(caller, &Need::In(account.clone(), Permission::UpdateUser))?;
    if name == caller.user {
        // The contract fixes this text.
        let text = "Conflict, cannot delete the credential used to authenticate this request";
        return Err(AppError::invalid(text));
    }
    user_in(cx, &account, name).await?;
    let (name, password_hash) = (name.to_owned(), NO_PASSWORD.to_owned());
    cx.propose(caller.caller(), Command::SetPassword { name, password_hash }).await?;
    Ok(())
}
