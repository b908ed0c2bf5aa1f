//! The authenticated caller, and authorization.

use crate::Context;
use crate::callers::Login;
use crate::error::AppError;
use kedge_api::kedge::teams::LIMITED_TO_TEAMS;
use kedge_api::routes::{Access, Route};
use kedge_model::account::{AccountState, Role, User};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::FOREVER;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::row::StateError;
use kedge_state::{access, account, team_role};

/// The part of a user's permissions that a login grants.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Scope {
    /// All permissions. The user logged in with a password.
    #[default]
    User,
    /// Everything except changing the user's credentials, so that a key cannot extend its lifetime.
    Key,
    /// Only permissions that this role also has, and none that grant access to others.
    Role(Role),
    /// Only this role's permissions, only in [`Identity::only_account`], and no user management.
    AccountRole(Role),
}

impl Scope {
    /// Returns true if the scope includes `permission`.
    #[must_use]
    pub fn permits(self, permission: Permission) -> bool {
        match self {
            Self::User | Self::Key => true,
            Self::Role(role) => role.permits(permission) && !permission.gives_access(),
            Self::AccountRole(role) => role.permits(permission) && !permission.is_user_management(),
        }
    }
}

/// An authenticated user, and the account in which the request acts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub user: String,
    /// The account the user belongs to.
    pub home: AccountName,
    /// The account the request acts in.
    pub account: AccountName,
    pub scope: Scope,
    /// The only account in which the API key is valid.
    pub only_account: Option<AccountName>,
    /// Identifies the API key with which the user logged in.
    pub key_hash: Option<[u8; 32]>,
    /// Whether the user has every permission in every account. The scope still applies.
    pub is_administrator: bool,
    /// The permission of the request's route, if a role that is limited to teams can give it.
    pub team_route: Option<Permission>,
}

impl Identity {
    /// Returns true if the login's scope includes the permission in this account.
    pub(crate) fn is_in_scope(&self, account: &AccountName, permission: Permission) -> bool {
        self.scope.permits(permission)
            && self.only_account.as_ref().is_none_or(|only| only == account)
    }

    /// Returns true if the login is valid in every account.
    pub(crate) fn reaches_all_accounts(&self) -> bool {
        self.is_administrator && self.only_account.is_none()
    }

    pub(crate) fn caller(&self) -> Caller {
        Caller::User { user: self.user.clone(), account: self.account.clone() }
    }
}

/// An authorization requirement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// Any authenticated user.
    Any,
    /// A user who may change their own credentials.
    Own,
    /// The permission in this account.
    In(AccountName, Permission),
    /// The permission in the current account or in one of its teams.
    InTeam(Permission),
    /// The permission in the domain `system`.
    System(Permission),
}

pub(crate) fn forbidden(domain: &str, permission: Permission) -> AppError {
    // The contract fixes how this text begins; agents match it.
    let text = format!(
        "Not authorized. Requires permissions: domain={domain} action={permission} target=*"
    );
    Rejection::new(RejectionCode::Forbidden, text).into()
}

/// The user has the permission, but the login's scope excludes it.
pub(crate) fn out_of_scope(scope: Scope, domain: &str, permission: Permission) -> AppError {
    let limit = match scope {
        Scope::User | Scope::Key => String::new(),
        Scope::Role(role) => format!("; this API key is limited to the role {}", role.as_str()),
        Scope::AccountRole(Role::FullControl) => "; this API key is limited to one account".into(),
        Scope::AccountRole(role) => {
            format!("; this API key is limited to the role {} in one account", role.as_str())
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
    /// Returns the user, unless the account is disabled or the identity provider has removed the user.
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

    /// Returns the enabled user in their own account, with the full scope.
    pub(crate) fn identity(&self) -> Result<Identity, AppError> {
        let user = self.enabled_user()?;
        Ok(Identity {
            user: user.name.clone(),
            home: user.account.clone(),
            account: user.account.clone(),
            scope: Scope::User,
            only_account: None,
            key_hash: None,
            is_administrator: self.is_administrator,
            team_route: None,
        })
    }
}

impl Context {
    /// Fails with 403 unless `identity` meets the requirement.
    pub fn authorize(&self, identity: &Identity, need: &Need) -> Result<(), AppError> {
        match need {
            Need::Any => self.check_enabled(identity),
            Need::Own if identity.scope == Scope::User => self.check_enabled(identity),
            Need::Own => {
                let text = "Not authorized. An API key cannot change the credentials of its user; log \
                            in with the password";
                Err(Rejection::new(RejectionCode::Forbidden, text).into())
            }
            Need::In(account, permission) => self.check_whole(identity, account, *permission),
            Need::InTeam(permission) => self.team_limit(identity, *permission).map(drop),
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

    /// Checks the permission that a route declares for the current account or the system.
    pub(crate) fn allow_route(&self, caller: &Identity, route: &Route) -> Result<(), AppError> {
        match route.access {
            Access::InAccount(permission) => self.team_limit(caller, permission).map(drop),
            Access::InSystem(permission) => self.allow_system(caller, permission),
            // The handler knows the account, and checks the permission itself.
            Access::InPathAccount(_) | Access::InNamedAccount(_) => Ok(()),
            Access::Open | Access::AnyUser => Ok(()),
        }
    }

    /// Requires a permission in the account in which the request acts.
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

    /// Like [`Self::check_in`], but explains why a role in a team is not enough.
    fn check_whole(
        &self,
        identity: &Identity,
        account: &AccountName,
        permission: Permission,
    ) -> Result<(), AppError> {
        let rejection = match self.check_in(identity, account, permission) {
            Err(AppError::Rejected(rejection))
                if rejection.code == RejectionCode::Forbidden
                    && identity.is_in_scope(account, permission) =>
            {
                rejection
            }
            result => return result,
        };

        let now = self.now();
        let teams = self
            .handle()
            .read(|view| team_role::teams(view, &identity.user, account, permission, now))?;
        if teams.is_empty() {
            return Err(rejection.into());
        }

        let text = format!("{}; {LIMITED_TO_TEAMS}", rejection.message);
        Err(Rejection::new(RejectionCode::Forbidden, text).into())
    }

    fn check_in(
        &self,
        identity: &Identity,
        account: &AccountName,
        permission: Permission,
    ) -> Result<(), AppError> {
        if !identity.is_in_scope(account, permission) {
            let domain = if permission.is_system_wide() { "system" } else { account.0.as_str() };
            return Err(out_of_scope(identity.scope, domain, permission));
        }
        let (callers, changes) = (&self.callers, self.handle().caller_changes());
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
            if identity.is_administrator && account != &identity.home {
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
