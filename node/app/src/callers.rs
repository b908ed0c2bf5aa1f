//! Caches users, API keys and granted permissions until any user or account changes. Each request
//! looks up its caller several times.

use crate::identity::Scope;
use crate::limits::{CALLERS_CACHED_MAX, PERMISSIONS_CACHED_MAX};
use kedge_artifact::time::Timestamp;
use kedge_model::account::User;
use kedge_model::key::ApiKey;
use kedge_model::permission::Permission;
use kedge_model::provider::ExternalUser;
use kedge_model::tokens::AccountName;
use quick_cache::Equivalent;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// A user and the state of the user's account.
pub(crate) struct Login {
    pub(crate) user: User,
    pub(crate) is_enabled: bool,
    pub(crate) is_administrator: bool,
    /// The user's identity provider, or `None` for a local user.
    pub(crate) external: Option<ExternalUser>,
}

pub(crate) struct KeyLogin {
    pub(crate) key: ApiKey,
    /// The part of the user's permissions that the key has.
    pub(crate) scope: Scope,
    pub(crate) only_account: Option<AccountName>,
    pub(crate) login: Arc<Login>,
}

/// A permission that was granted to a user.
#[derive(Hash, PartialEq, Eq)]
struct Allowed {
    user: String,
    account: AccountName,
    permission: Permission,
}

/// A borrowed [`Allowed`] for lookups. Both must have the same hash.
#[derive(Hash)]
struct AllowedRef<'a> {
    user: &'a str,
    account: &'a AccountName,
    permission: Permission,
}

impl Equivalent<Allowed> for AllowedRef<'_> {
    fn equivalent(&self, known: &Allowed) -> bool {
        self.user == known.user
            && *self.account == known.account
            && self.permission == known.permission
    }
}

/// Each entry stores the value of `Handle::caller_changes` from before the entry was read. An entry
/// with an older value is ignored.
pub(crate) struct Callers {
    logins: Cache<String, (u64, Arc<Login>)>,
    keys: Cache<[u8; 32], (u64, Arc<KeyLogin>)>,
    allowed: Cache<Allowed, (u64, Timestamp)>,
}

impl Default for Callers {
    fn default() -> Self {
        Self {
            logins: Cache::new(CALLERS_CACHED_MAX),
            keys: Cache::new(CALLERS_CACHED_MAX),
            allowed: Cache::new(PERMISSIONS_CACHED_MAX),
        }
    }
}

impl Callers {
    pub(crate) fn login(&self, changes: u64, name: &str) -> Option<Arc<Login>> {
        let (known, login) = self.logins.get(name)?;
        (known >= changes).then_some(login)
    }

    pub(crate) fn insert_login(&self, changes: u64, login: &Arc<Login>) {
        self.logins.insert(login.user.name.clone(), (changes, Arc::clone(login)));
    }

    pub(crate) fn key_login(&self, changes: u64, hash: &[u8; 32]) -> Option<Arc<KeyLogin>> {
        let (known, login) = self.keys.get(hash)?;
        (known >= changes).then_some(login)
    }

    pub(crate) fn insert_key_login(&self, changes: u64, login: &Arc<KeyLogin>) {
        self.keys.insert(login.key.hash, (changes, Arc::clone(login)));
    }

    /// Returns the time at which a cached permission expires.
    pub(crate) fn allowed_until(
        &self,
        changes: u64,
        user: &str,
        account: &AccountName,
        permission: Permission,
    ) -> Option<Timestamp> {
        let (known, end) = self.allowed.get(&AllowedRef { user, account, permission })?;
        (known >= changes).then_some(end)
    }

    pub(crate) fn insert_allowed(
        &self,
        changes: u64,
        user: &str,
        account: &AccountName,
        permission: Permission,
        end: Timestamp,
    ) {
        let allowed = Allowed { user: user.to_owned(), account: account.clone(), permission };
        self.allowed.insert(allowed, (changes, end));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_invalidates_all_entries() {
        let callers = Callers::default();
        let account = AccountName::from("acme");
        let user = User {
            name: "ann".into(),
            account: account.clone(),
            password_hash: "hash".into(),
            roles: Vec::new(),
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
            password_updated_at: Timestamp(0),
        };
        let login =
            Arc::new(Login { user, is_enabled: true, is_administrator: false, external: None });
        callers.insert_login(1, &login);
        callers.insert_allowed(1, "ann", &account, Permission::GetImage, Timestamp(9));
        assert!(callers.login(1, "ann").is_some() && callers.login(1, "bob").is_none());
        let until = |changes, account: &str, permission| {
            callers.allowed_until(changes, "ann", &account.into(), permission)
        };
        assert_eq!(until(1, "acme", Permission::GetImage), Some(Timestamp(9)));
        assert_eq!(until(1, "acme", Permission::DeleteImage), None);
        assert_eq!(until(1, "other", Permission::GetImage), None);
        assert_eq!(until(2, "acme", Permission::GetImage), None);
        assert!(callers.login(2, "ann").is_none());
        callers.insert_login(1, &login);
        assert!(callers.login(2, "ann").is_none(), "read before the change");
    }
}
