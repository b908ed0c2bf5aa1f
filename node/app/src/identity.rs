//! Who asks, in which account, and whether they may.

use crate::App;
use crate::callers::Login;
use crate::error::AppError;
use crate::limits::NAME_BYTES_MAX;
use crate::logins::{Credentials, KEY_USER};
use crate::throttle::network;
use kedge_model::account::{AccountState, Role, User};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::FOREVER;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::row::StateError;
use kedge_state::{access, account, provider, role, user};
use std::net::IpAddr;
use std::sync::Arc;

/// What a login leaves its user of what they may do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Scope {
    /// Everything: who logged in knows the password.
    #[default]
    User,
    /// Everything but the user's own credentials: a key must not make itself live longer.
    Key,
    /// Only what this role permits, too, and nothing that would give somebody access.
    Role(Role),
    /// Only this role's permissions, only in the user's own account, and no user management.
    AccountRole(Role),
}

impl Scope {
    /// Whether a permission that the user has is left.
    #[must_use]
    pub fn permits(self, permission: Permission) -> bool {
        match self {
            Self::User | Self::Key => true,
            Self::Role(role) => role.permits(permission) && !permission.gives_access(),
            Self::AccountRole(role) => role.permits(permission) && !permission.is_user_management(),
        }
    }
}

/// An authenticated user and the account the request acts in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// User name.
    pub user: String,
    /// The account the user belongs to.
    pub home: AccountName,
    /// The account the request acts in.
    pub account: AccountName,
    /// What the login is good for.
    pub scope: Scope,
}

impl Identity {
    /// A user in their own account, as after a login with the password.
    pub(crate) fn of_user(user: &User) -> Self {
        let account = user.account.clone();
        Self { user: user.name.clone(), home: account.clone(), account, scope: Scope::User }
    }

    /// Returns true if the login is valid in every account.
    pub(crate) fn reaches_all_accounts(&self) -> bool {
        self.home.is_admin() && !self.is_account_only()
    }

    fn is_account_only(&self) -> bool {
        matches!(self.scope, Scope::AccountRole(_))
    }

    pub(crate) fn caller(&self) -> Caller {
        Caller::User { user: self.user.clone(), account: self.account.clone() }
    }
}

/// The permission that something needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// Being somebody.
    Any,
    /// Being somebody who may change their own credentials.
    Own,
    /// The permission in this account.
    In(AccountName, Permission),
    /// The permission in the domain `system`.
    System(Permission),
}

fn forbidden(domain: &str, permission: Permission) -> AppError {
    // The contract fixes how this text begins; agents match it.
    let text = format!(
        "Not authorized. Requires permissions: domain={domain} action={permission} target=*"
    );
    Rejection::new(RejectionCode::Forbidden, text).into()
}

/// The user has it, and this login leaves it out.
fn out_of_scope(scope: Scope, domain: &str, permission: Permission) -> AppError {
    let limit = match scope {
        Scope::User | Scope::Key => String::new(),
        Scope::Role(role) => format!("; this API key is limited to the role {}", role.as_str()),
        Scope::AccountRole(role) => {
            format!("; this API key is limited to the role {} in its own account", role.as_str())
        }
    };
    let text = format!(
        "Not authorized. Requires permissions: domain={domain} action={permission} target=*{limit}"
    );
    Rejection::new(RejectionCode::Forbidden, text).into()
}

fn not_enabled(account: &AccountName) -> AppError {
    let text = format!("Not authorized. Account {account} not enabled.");
    Rejection::new(RejectionCode::AccountNotEnabled, text).into()
}

impl Login {
    /// The user, if their account is enabled and their provider knows them.
    pub(crate) fn enabled_user(&self) -> Result<&User, AppError> {
        if !self.is_enabled {
            return Err(not_enabled(&self.user.account));
        }
        if self.external.as_ref().is_some_and(|external| external.gone_at.is_some()) {
            return Err(Rejection::of(
                RejectionCode::Forbidden,
                kedge_model::message::unknown_to_provider(),
            )
            .into());
        }
        Ok(&self.user)
    }
}

impl App {
    /// Who has this name and password. `source` is where the request came from, when known: it
    /// keeps one who guesses from slowing down others.
    ///
    /// # Errors
    /// [`AppError::Unauthenticated`] for an unknown user and for a wrong password alike; a 403 when
    /// the user's own account is not enabled (told only to who knows the password).
    pub async fn authenticate(
        &self,
        user: &str,
        password: &str,
        source: Option<IpAddr>,
    ) -> Result<Identity, AppError> {
        // A longer name cannot exist; it is cut so that it costs the same and no memory.
        let end = user.char_indices().nth(NAME_BYTES_MAX + 1).map_or(user.len(), |(at, _)| at);
        let name = user[..end].to_owned();
        let found = self.login(&name)?;
        if found.as_ref().is_none_or(|login| login.external.is_some()) {
            let provider = found.as_ref().and_then(|login| login.external.as_ref());
            let directories =
                self.directories(provider.map(|external| external.provider.as_str()))?;
            if !directories.is_empty() {
                // In a place of its own: nearly all logins go on below, and would carry the room for it.
                return Box::pin(self.authenticate_in(directories, &name, password, source)).await;
            }
        }
        let stored = found.as_ref().map(|login| login.user.password_hash.as_str());
        self.inner.passwords.check(&name, password, stored, source.map(network)).await?;
        let login = found.ok_or(AppError::Unauthenticated)?;
        Ok(Identity::of_user(login.enabled_user()?))
    }

    /// Who stands for callers without credentials on a route that lets them in, when a setting says so.
    ///
    /// # Errors
    /// [`AppError::Unauthenticated`] when none does.
    pub fn guest(&self) -> Result<Identity, AppError> {
        match self.options().harbor.guest_key {
            Some(_) => Err(AppError::Unauthenticated),
            None => self.guest_user(),
        }
    }

    /// The same for who shows the secret that a setting has for them; `None` when it is another.
    ///
    /// # Errors
    /// [`AppError::Unauthenticated`] when nobody stands for them.
    pub fn guest_with_key(&self, shown: &Credentials) -> Result<Option<Identity>, AppError> {
        let value = match shown {
            Credentials::Bearer(value) => value,
            Credentials::Basic(user, value) if user == KEY_USER => value,
            Credentials::Basic(..) | Credentials::Session(_) => return Ok(None),
        };
        self.options().harbor.is_guest_key(value).then(|| self.guest_user()).transpose()
    }

    fn guest_user(&self) -> Result<Identity, AppError> {
        let name = &self.options().harbor.guest;
        let login = if name.is_empty() { None } else { self.login(name)? };
        Ok(Identity::of_user(login.ok_or(AppError::Unauthenticated)?.enabled_user()?))
    }

    pub(crate) fn login(&self, name: &str) -> Result<Option<Arc<Login>>, AppError> {
        let (callers, changes) = (&self.inner.callers, self.handle().caller_changes());
        if let Some(known) = callers.login(changes, name) {
            return Ok(Some(known));
        }
        let Some(user) = self.handle().read(|view| user::user(view, name))? else {
            return Ok(None);
        };
        let account = self.handle().read(|view| account::get(view, &user.account))?;
        let is_enabled = account.is_some_and(|account| account.state == AccountState::Enabled);
        let external = self.handle().read(|view| provider::of_user(view, name))?;
        let login = Arc::new(Login { user, is_enabled, external });
        callers.insert_login(changes, &login);
        Ok(Some(login))
    }

    /// The same user acting in another account (`x-anchore-account`). Members of the account
    /// `admin` may act in any account; others where they hold a role, and are not told whether
    /// another account exists.
    ///
    /// # Errors
    /// 404 "User account not found" for members of `admin`, 403 for others.
    pub fn switch_account(&self, identity: Identity, account: &str) -> Result<Identity, AppError> {
        let account = AccountName(account.to_owned());
        if account == identity.home {
            return Ok(Identity { account, ..identity });
        }
        if identity.is_account_only() {
            let shown: String = account.0.chars().take(NAME_BYTES_MAX).collect();
            return Err(out_of_scope(identity.scope, &shown, Permission::GetAccount));
        }
        if identity.home.is_admin() {
            let exists = self.handle().read(|view| account::get(view, &account))?;
            if exists.is_none() {
                return Err(AppError::not_found("account_not_found", "User account not found"));
            }
            return Ok(Identity { account, ..identity });
        }
        let now = self.now();
        let held = self.handle().read(|view| match user::user(view, &identity.user)? {
            Some(user) => role::of_user(view, &user, Some(&account), now),
            None => Ok(Vec::new()),
        })?;
        if held.is_empty() {
            let shown: String = account.0.chars().take(NAME_BYTES_MAX).collect();
            return Err(forbidden(&shown, Permission::GetAccount));
        }
        Ok(Identity { account, ..identity })
    }

    /// Whether `identity` may do what needs this permission.
    ///
    /// # Errors
    /// 403 when not.
    pub fn authorize(&self, identity: &Identity, need: &Need) -> Result<(), AppError> {
        match need {
            Need::Any => self.check_enabled(identity),
            Need::Own if identity.scope == Scope::User => self.check_enabled(identity),
            Need::Own => {
                let text = "Not authorized. An API key cannot change the credentials of its user; log \
                            in with the password";
                Err(Rejection::new(RejectionCode::Forbidden, text).into())
            }
            Need::In(account, permission) => self.check_in(identity, account, *permission),
            Need::System(permission) if permission.is_system_wide() => {
                self.check_in(identity, AccountName::admin(), *permission)
            }
            Need::System(permission)
                if identity.reaches_all_accounts() && identity.scope.permits(*permission) =>
            {
                self.check_enabled(identity)
            }
            Need::System(permission) => Err(forbidden("system", *permission)),
        }
    }

    /// The usual case: a permission in the account that the request acts in.
    pub(crate) fn allow(
        &self,
        identity: &Identity,
        permission: Permission,
    ) -> Result<(), AppError> {
        self.check_in(identity, &identity.account, permission)
    }

    pub(crate) fn allow_system(
        &self,
        identity: &Identity,
        permission: Permission,
    ) -> Result<(), AppError> {
        self.authorize(identity, &Need::System(permission))
    }

    fn check_in(
        &self,
        identity: &Identity,
        account: &AccountName,
        permission: Permission,
    ) -> Result<(), AppError> {
        let is_outside = identity.is_account_only() && *account != identity.home;
        if is_outside || !identity.scope.permits(permission) {
            let domain = if permission.is_system_wide() { "system" } else { account.0.as_str() };
            return Err(out_of_scope(identity.scope, domain, permission));
        }
        let (callers, changes) = (&self.inner.callers, self.handle().caller_changes());
        let known = callers.allowed_until(changes, &identity.user, account, permission);
        if known.is_some_and(|end| end == FOREVER || self.now() < end) {
            return Ok(());
        }
        let (caller, now) = (identity.caller(), self.now());
        let checked = self.handle().read(|view| {
            let allowed = access::check(view, &caller, account, permission, now)?;
            let open = access::check_open(view, &caller, account, permission)?;
            Ok::<_, StateError>(allowed.and_then(|end| open.map(|()| end)))
        });
        match checked? {
            Ok(end) => {
                callers.insert_allowed(changes, &identity.user, account, permission, end);
                Ok(())
            }
            Err(rejection) if rejection.code == RejectionCode::UserNotFound => {
                Err(AppError::Unauthenticated)
            }
            Err(rejection) => Err(rejection.into()),
        }
    }

    fn check_enabled(&self, identity: &Identity) -> Result<(), AppError> {
        let accounts = [&identity.home, &identity.account];
        for account in accounts {
            if identity.home.is_admin() && account != &identity.home {
                continue;
            }
            let row = self.handle().read(|view| account::get(view, account))?;
            if row.is_none_or(|row| row.state != AccountState::Enabled) {
                return Err(not_enabled(account));
            }
        }
        Ok(())
    }
}
