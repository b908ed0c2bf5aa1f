//! Users and their passwords.

mod with_role;

use crate::App;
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
pub struct NewUser {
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
#[must_use]
pub fn has_password(user: &User) -> bool {
    user.password_hash != NO_PASSWORD
}

impl App {
    /// The calling user.
    ///
    /// # Errors
    /// 401 when the user was deleted meanwhile.
    pub async fn own_user(&self, identity: &Identity) -> Result<Profile, AppError> {
        let found = self.handle().read(|view| user::user(view, &identity.user));
        self.profile(found?.ok_or(AppError::Unauthenticated)?, None)
    }

    /// Changes the caller's own password.
    ///
    /// # Errors
    /// 400 when it breaks the rules.
    pub async fn set_own_password(
        &self,
        identity: &Identity,
        password: String,
    ) -> Result<Profile, AppError> {
        self.authorize(identity, &Need::Own)?;
        let password_hash = self.inner.passwords.hash(password).await?;
        let command = Command::SetPassword { name: identity.user.clone(), password_hash };
        self.profile(user_of(self.propose(identity.caller(), command).await?)?, None)
    }

    /// Users of all accounts, by name.
    ///
    /// # Errors
    /// 403 without the permission.
    pub async fn list_all_users(&self, identity: &Identity) -> Result<Vec<Profile>, AppError> {
        self.allow_system(identity, Permission::ListAllUsers)?;
        let now = self.now();
        self.read_blocking(move |handle| {
            handle.read(|view| role::show(view, user::all_users(view)?, None, now))
        })
        .await
    }

    /// Users of an account, by name.
    ///
    /// # Errors
    /// 403, 404 when there is no such account.
    pub async fn list_users(
        &self,
        identity: &Identity,
        account: &str,
    ) -> Result<Vec<Profile>, AppError> {
        let account = AccountName(account.to_owned());
        self.authorize(identity, &Need::In(account.clone(), Permission::ListUsers))?;
        self.existing_account(&account).await?;
        let now = self.now();
        self.read_blocking(move |handle| {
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
    pub async fn list_users_with_roles(
        &self,
        identity: &Identity,
        account: &str,
    ) -> Result<Vec<Profile>, AppError> {
        let account = AccountName(account.to_owned());
        self.authorize(
            identity,
            &Need::In(account.clone(), Permission::ListAccountUsersWithRoles),
        )?;
        self.existing_account(&account).await?;
        let now = self.now();
        self.read_blocking(move |handle| {
            handle.read(|view| {
                let members = role::of_account(view, &account, now)?;
                let mut names: Vec<String> =
                    members.into_iter().map(|held| held.member.user).collect();
                names.dedup();
                let users = names.iter().map(|name| user::user(view, name));
                let users = users.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()?;
                role::show(view, users, Some(&account), now)
            })
        })
        .await
    }

    pub(crate) async fn user_in(
        &self,
        account: &AccountName,
        name: &str,
    ) -> Result<User, AppError> {
        let found = self.handle().read(|view| user::user(view, name));
        found?.filter(|user| user.account == *account).ok_or_else(user_not_found)
    }

    /// One user of an account.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn get_user(
        &self,
        identity: &Identity,
        account: &str,
        name: &str,
    ) -> Result<Profile, AppError> {
        let account = AccountName(account.to_owned());
        self.authorize(identity, &Need::In(account.clone(), Permission::GetUser))?;
        self.profile(self.user_in(&account, name).await?, Some(&account))
    }

    /// Makes a user, who then fully controls the account if the caller does, and else has no role yet.
    ///
    /// # Errors
    /// 400 for a bad name or password or an existing name, 403, 404 when there is no such account.
    pub async fn create_user(
        &self,
        identity: &Identity,
        account: &str,
        user: NewUser,
    ) -> Result<Profile, AppError> {
        let account = AccountName(account.to_owned());
        self.authorize(identity, &Need::In(account.clone(), Permission::CreateUser))?;
        check_user_name(&user.name)?;
        if let Some(provider) = user.provider {
            return self.invite(identity, account, user.name, provider).await;
        }
        let Some(password) = user.password else {
            return Err(AppError::invalid("'password' is a required property"));
        };
        // Asked first: hashing for a name that is taken would be wasted work.
        let taken = self.handle().read(|view| user::user(view, &user.name))?;
        if taken.is_some() && !repeat::is_repeated() {
            self.existing_account(&account).await?;
            return Err(Rejection::new(RejectionCode::UserExists, "User already exists").into());
        }
        let password_hash = self.inner.passwords.hash(password).await?;
        let command = Command::CreateUser { account, name: user.name, password_hash };
        self.profile(user_of(self.propose(identity.caller(), command).await?)?, None)
    }

    /// Removes a user.
    ///
    /// # Errors
    /// 400 for oneself, 403, 404.
    pub async fn delete_user(
        &self,
        identity: &Identity,
        account: &str,
        name: &str,
    ) -> Result<(), AppError> {
        let account = AccountName(account.to_owned());
        self.authorize(identity, &Need::In(account.clone(), Permission::DeleteUser))?;
        let command = Command::DeleteUser { account, name: name.to_owned() };
        self.propose(identity.caller(), command).await?;
        Ok(())
    }

    /// Sets a user's password.
    ///
    /// # Errors
    /// 400 when it breaks the rules, 403, 404.
    pub async fn set_password(
        &self,
        identity: &Identity,
        account: &str,
        name: &str,
        password: String,
    ) -> Result<Profile, AppError> {
        let account = AccountName(account.to_owned());
        self.authorize(identity, &Need::In(account.clone(), Permission::UpdateUser))?;
        if name == identity.user {
            self.authorize(identity, &Need::Own)?;
        }
        self.user_in(&account, name).await?;
        let password_hash = self.inner.passwords.hash(password).await?;
        let command = Command::SetPassword { name: name.to_owned(), password_hash };
        let user = user_of(self.propose(identity.caller(), command).await?)?;
        self.profile(user, Some(&account))
    }

    /// Takes a user's password away; nobody can log in as that user until another is set.
    ///
    /// # Errors
    /// 400 for one's own, 403, 404.
    pub async fn remove_password(
        &self,
        identity: &Identity,
        account: &str,
        name: &str,
    ) -> Result<(), AppError> {
        let account = AccountName(account.to_owned());
        self.authorize(identity, &Need::In(account.clone(), Permission::UpdateUser))?;
        if name == identity.user {
            // The contract fixes this text.
            let text = "Conflict, cannot delete the credential used to authenticate this request";
            return Err(AppError::invalid(text));
        }
        self.user_in(&account, name).await?;
        let (name, password_hash) = (name.to_owned(), NO_PASSWORD.to_owned());
        self.propose(identity.caller(), Command::SetPassword { name, password_hash }).await?;
        Ok(())
    }
}
