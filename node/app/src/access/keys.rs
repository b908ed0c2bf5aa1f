//! API keys. A key is 256 random bits, so a single fast hash is enough to verify it.
//!
//! This module authenticates keys, tracks their last use, and contains the operations that both
//! APIs share. `anchore` and `kedge` contain the handlers, and `reach` is a `doctor` check.

pub(super) mod anchore;
pub(super) mod kedge;
pub(crate) mod reach;

use crate::Context;
use crate::access::authentication;
use crate::access::users;
use crate::callers::KeyLogin;
use crate::error::AppError;
use crate::identity::{Identity, Need, Scope};
use crate::limits::KEY_USAGE_REPORT_INTERVAL;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_api::anchore::keys::ApiKeyStatus;
use kedge_artifact::time::Timestamp;
use kedge_model::account::Role;
use kedge_model::key::{self, ApiKey};
use kedge_model::limits::KEYS_USED_MAX;
use kedge_model::permission::Permission;
use kedge_model::tokens::{AccountName, Caller};
use kedge_sha256::Sha256;
use kedge_state::key as state;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// The prefix of every key, by which people and secret scanners recognize it.
pub(super) const KEY_PREFIX: &str = "kedge_";

/// The user whose keys a request refers to.
#[derive(Debug, Clone, Copy)]
enum Owner<'a> {
    Caller,
    User { account: &'a str, user: &'a str },
}

struct NewKey {
    name: String,
    description: String,
    expires_at: Timestamp,
    /// Limits the key to those permissions of its user that this role also has.
    scope: Option<Role>,
    /// Whether the key is valid only in its user's own account. Requires `scope`.
    is_account_only: bool,
    /// The only account in which the key is valid.
    valid_in: Option<AccountName>,
}

fn status_at(key: &ApiKey, now: Timestamp) -> ApiKeyStatus {
    match (key.is_revoked, now < key.expires_at) {
        (true, _) => ApiKeyStatus::Revoked,
        (false, false) => ApiKeyStatus::Expired,
        (false, true) => ApiKeyStatus::Active,
    }
}

/// Returns `prefix` followed by 256 random bits in base64url.
pub(crate) fn generate_secret(prefix: &str) -> Result<String, AppError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    Ok(format!("{prefix}{}", URL_SAFE_NO_PAD.encode(bytes)))
}

pub(crate) fn hash(value: &str) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(value.as_bytes());
    hash.finalize()
}

/// Authenticates an API key.
///
/// # Errors
/// Returns [`AppError::Unauthenticated`] for an unknown, expired or revoked key, and a 403 error if
/// the user's account is disabled.
pub(super) fn authenticate_key(cx: &Context, value: &str) -> Result<Identity, AppError> {
    authenticate_key_hash(cx, &hash(value))
}

pub(super) fn authenticate_key_hash(cx: &Context, hash: &[u8; 32]) -> Result<Identity, AppError> {
    let found = key_login(cx, hash)?.ok_or(AppError::Unauthenticated)?;
    let now = cx.now();
    if status_at(&found.key, now) != ApiKeyStatus::Active {
        return Err(AppError::Unauthenticated);
    }
    let identity = found.login.identity()?;
    cx.access.key_usage.record(*hash, &found.key.user, &found.key.name, now);

    let only_account = found.only_account.clone();
    let account = only_account.clone().unwrap_or(identity.account);
    Ok(Identity { account, scope: found.scope, only_account, key_hash: Some(*hash), ..identity })
}

/// Records that a user was authenticated without a key.
pub(super) fn record_login(cx: &Context, user: &str) {
    cx.access.key_usage.record(hash(user), user, "", cx.now());
}

/// Returns the part of its user's permissions that a key has.
pub(super) fn scope_of(key: &ApiKey, only_account: Option<&AccountName>) -> Scope {
    match only_account {
        Some(_) => Scope::AccountRole(key.scope.unwrap_or(Role::FullControl)),
        None => key.scope.map_or(Scope::Key, Scope::Role),
    }
}

fn key_login(cx: &Context, hash: &[u8; 32]) -> Result<Option<Arc<KeyLogin>>, AppError> {
    let (callers, changes) = (&cx.callers, cx.handle().caller_changes());
    if let Some(cached) = callers.key_login(changes, hash) {
        return Ok(Some(cached));
    }
    let Some(key) = cx.handle().read(|view| state::by_hash(view, hash))? else { return Ok(None) };
    let Some(login) = authentication::login(cx, &key.user)? else { return Ok(None) };

    let only_account =
        cx.handle().read(|view| state::only_account(view, &key, &login.user.account))?;
    let scope = scope_of(&key, only_account.as_ref());
    let found = Arc::new(KeyLogin { key, scope, only_account, login });
    callers.insert_key_login(changes, &found);
    Ok(Some(found))
}

pub(super) fn key_status(cx: &Context, key: &ApiKey) -> ApiKeyStatus {
    status_at(key, cx.now())
}

/// Checks that the caller has `permission` for the owner's keys, and returns the owner's user name.
fn authorize_owner(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    permission: Permission,
) -> Result<String, AppError> {
    let is_read = permission.is_read();
    match owner {
        Owner::Caller => {
            cx.authorize(caller, if is_read { &Need::Any } else { &Need::Own })?;
            Ok(caller.user.clone())
        }
        Owner::User { account, user } => {
            let account = AccountName(account.to_owned());
            cx.authorize(caller, &Need::In(account.clone(), permission))?;
            // A leaked key must not extend its own access or lock its user out, on any route.
            if user == caller.user && !is_read {
                cx.authorize(caller, &Need::Own)?;
            }
            Ok(users::find_user(cx, &account, user)?.name)
        }
    }
}

/// Returns a user's keys, sorted by name, each with the time of its last use.
fn list_keys(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
) -> Result<Vec<(ApiKey, Option<Timestamp>)>, AppError> {
    let user = authorize_owner(cx, caller, owner, Permission::ListApiKeys)?;
    Ok(cx.handle().read(|view| state::of_user(view, &user))?)
}

/// Creates a key, and returns it with its value, which cannot be retrieved again.
///
/// # Errors
/// Returns a 403 error if the owner has more permissions than the caller.
async fn create_key(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    new: NewKey,
) -> Result<(ApiKey, String), AppError> {
    let user = authorize_owner(cx, caller, owner, Permission::CreateApiKey)?;
    let value = generate_secret(KEY_PREFIX)?;
    let hash = hash(&value);
    let NewKey { name, description, expires_at, scope, is_account_only, valid_in } = new;
    let change = match (valid_in, is_account_only, scope) {
        (Some(_), true, _) => {
            return Err(AppError::invalid("set either account_only or valid_in"));
        }
        (Some(account), false, _) => {
            authentication::switch_account(cx, caller.clone(), &account.0)?;
            key::Change::CreateInAccount {
                user,
                name,
                description,
                hash,
                scope,
                expires_at,
                account,
            }
        }
        (None, false, _) => {
            key::Change::Create { user, name, description, hash, scope, expires_at }
        }
        (None, true, Some(scope)) => {
            key::Change::CreateAccountOnly { user, name, description, hash, scope, expires_at }
        }
        (None, true, None) => {
            return Err(AppError::invalid("account_only requires scope; set scope to a role"));
        }
    };
    let key = change_key(cx, caller, change).await?;
    if key.hash != hash {
        // The request is a retry. Only the first response contained the value.
        let text = "an earlier attempt of this request created the API key, and its value is \
             returned only once; delete the key and create it again";
        return Err(AppError::refused(409, "api_key_value_lost", text));
    }
    Ok((key, value))
}

async fn change_key(
    cx: &Context,
    caller: &Identity,
    change: key::Change,
) -> Result<ApiKey, AppError> {
    match cx.change(caller.caller(), change).await? {
        key::Answer::Key(key) => Ok(key),
        key::Answer::Done => Err(AppError::unexpected("an API key")),
    }
}

/// Writes the last-use times that are due to the replicated state.
pub(super) async fn flush_usage(cx: &Context) {
    let used = cx.access.key_usage.take_due();
    let (logins, keys): (Vec<_>, Vec<_>) = used.into_iter().partition(|(_, key, _)| key.is_empty());

    let mut changes = Vec::new();
    if !keys.is_empty() {
        changes.push(key::Change::Used(keys));
    }
    // Older nodes could not decode this command.
    let level = cx.handle().read(kedge_state::version::level).unwrap_or_default();
    if !logins.is_empty() && level >= key::IN_ACCOUNT_LEVEL {
        let logins = logins.into_iter().map(|(user, _, at)| (user, at));
        changes.push(key::Change::LoggedIn(logins.collect()));
    }

    // Nothing depends on these times, so a failure is not retried. A later use is reported again.
    for change in changes {
        let node = Caller::Node(cx.system().node());
        if let Err(error) = cx.handle().propose(node, change.into()).await {
            tracing::debug!(%error, "failed to store usage times");
        }
    }
}

#[derive(Debug)]
struct LastUse {
    user: String,
    /// The key's name, or empty for a login without a key.
    name: String,
    at: Timestamp,
    reported_at: Option<Timestamp>,
}

/// The keys and users that this node authenticated recently, by the hash of the value or name.
#[derive(Debug, Default)]
pub(super) struct KeyUsage(Mutex<HashMap<[u8; 32], LastUse>>);

impl KeyUsage {
    fn record(&self, hash: [u8; 32], user: &str, name: &str, at: Timestamp) {
        let mut entries = self.0.lock();
        if let Some(used) = entries.get_mut(&hash) {
            used.at = at;
            name.clone_into(&mut used.name);
            return;
        }

        let used = LastUse { user: user.to_owned(), name: name.to_owned(), at, reported_at: None };
        entries.insert(hash, used);
    }

    /// Returns the uses to write, and marks them as reported. Each key is reported at most once in
    /// ten minutes.
    fn take_due(&self) -> Vec<(String, String, Timestamp)> {
        let mut entries = self.0.lock();
        let interval_ms = i64::try_from(KEY_USAGE_REPORT_INTERVAL.as_millis()).unwrap_or(i64::MAX);
        let is_due = |used: &LastUse| {
            used.reported_at.is_none_or(|reported_at| reported_at.plus_ms(interval_ms) < used.at)
        };
        let due = entries.values_mut().filter(|used| is_due(used)).take(KEYS_USED_MAX);
        let due = due.map(|used| {
            used.reported_at = Some(used.at);
            (used.user.clone(), used.name.clone(), used.at)
        });
        let due: Vec<_> = due.collect();
        // Idle keys are evicted to bound the size of the table.
        let newest = entries.values().map(|used| used.at).max().unwrap_or_default();
        entries.retain(|_, used| newest < used.at.plus_ms(2 * interval_ms));
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> ApiKey {
        ApiKey {
            user: "ann".into(),
            name: name.into(),
            description: String::new(),
            hash: hash(name),
            scope: None,
            created_at: Timestamp(0),
            updated_at: Timestamp(0),
            expires_at: Timestamp(100),
            is_revoked: false,
        }
    }

    #[test]
    fn values_are_long_and_differ() {
        let (one, other) =
            (generate_secret(KEY_PREFIX).unwrap(), generate_secret(KEY_PREFIX).unwrap());
        assert_ne!(one, other);
        assert_eq!(one.len(), KEY_PREFIX.len() + 43);
    }

    #[test]
    fn a_key_is_inactive_after_expiry_or_revocation() {
        assert_eq!(status_at(&key("a"), Timestamp(99)), ApiKeyStatus::Active);
        assert_eq!(status_at(&key("a"), Timestamp(100)), ApiKeyStatus::Expired);
        let revoked = ApiKey { is_revoked: true, ..key("a") };
        assert_eq!(status_at(&revoked, Timestamp(1)), ApiKeyStatus::Revoked);
    }

    #[test]
    fn usage_reports_are_rate_limited() {
        let usage = KeyUsage::default();
        let minute = |count: i64| Timestamp(count * 60_000);
        let record = |key: &ApiKey, at| usage.record(key.hash, &key.user, &key.name, at);
        record(&key("a"), minute(0));
        assert_eq!(usage.take_due(), [("ann".into(), "a".into(), minute(0))]);
        let renamed = ApiKey { name: "b".into(), ..key("a") };
        record(&renamed, minute(1));
        assert_eq!(usage.0.lock().values().next().unwrap().name, "b");
        record(&key("a"), minute(9));
        assert_eq!(usage.take_due(), []);
        record(&key("a"), minute(11));
        record(&key("b"), minute(11));
        assert_eq!(usage.take_due().len(), 2);
        record(&key("b"), minute(60));
        assert_eq!(usage.take_due().len(), 1);
        assert_eq!(usage.0.lock().len(), 1, "idle keys are evicted");
    }
}
