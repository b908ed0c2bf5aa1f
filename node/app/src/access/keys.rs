//! API keys: how programs log in. A key is 256 random bits, so checking one costs a single hash.

pub(crate) mod anchore;
pub(crate) mod kedge;
pub(crate) mod reach;

use crate::Context;
use crate::access::authentication;
use crate::access::users;
use crate::callers::KeyLogin;
use crate::error::AppError;
use crate::identity::{Identity, Need, Scope};
use crate::limits::KEY_USE_TOLD;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_artifact::time::Timestamp;
use kedge_model::account::Role;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::key::{self, ApiKey};
use kedge_model::limits::KEYS_USED_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::{AccountName, Caller};
use kedge_sha256::Sha256;
use kedge_state::key as state;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// How the value of a key begins, so that people and scanners for secrets know one when they see it.
pub(crate) const KEY_PREFIX: &str = "kedge_";

/// Whose keys.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Owner<'a> {
    /// The caller's own.
    Own,
    /// Those of a user of this account.
    Of(&'a str, &'a str),
}

/// A key to be made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewKey {
    /// Its name.
    pub name: String,
    /// For people; may be empty.
    pub description: String,
    /// When it ends by itself.
    pub expires_at: Timestamp,
    /// Only what this role permits, too.
    pub scope: Option<Role>,
    /// Whether the key is valid only in its user's own account. Requires `scope`.
    pub is_account_only: bool,
}

/// What shall change in a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KeyChange {
    /// Its name.
    Name(String),
    /// Its description.
    Description(String),
    /// It ends now.
    Revoke,
}

/// A key and when it was last used.
pub(crate) type KeyView = (ApiKey, Option<Timestamp>);

/// Where a key stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyStatus {
    /// It lets in.
    Active,
    /// It ended by itself.
    Expired,
    /// It was revoked.
    Revoked,
}

fn status_at(key: &ApiKey, now: Timestamp) -> KeyStatus {
    match (key.is_revoked, now < key.expires_at) {
        (true, _) => KeyStatus::Revoked,
        (false, false) => KeyStatus::Expired,
        (false, true) => KeyStatus::Active,
    }
}

/// 256 random bits as text, with the prefix `prefix`.
pub(crate) fn fresh_secret(prefix: &str) -> Result<String, AppError> {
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

/// Who has this API key.
///
/// # Errors
/// [`AppError::Unauthenticated`] for an unknown, ended or revoked one; a 403 when the user's own
/// account is not enabled.
pub(crate) fn authenticate_key(cx: &Context, value: &str) -> Result<Identity, AppError> {
    authenticate_key_hash(cx, &hash(value))
}

pub(crate) fn authenticate_key_hash(cx: &Context, hash: &[u8; 32]) -> Result<Identity, AppError> {
    let found = key_login(cx, hash)?.ok_or(AppError::Unauthenticated)?;
    let now = cx.now();
    if status_at(&found.key, now) != KeyStatus::Active {
        return Err(AppError::Unauthenticated);
    }
    let user = found.login.enabled_user()?;
    cx.access.key_uses.note(&found.key, now);
    Ok(Identity { scope: found.scope, ..Identity::of_user(user) })
}

fn key_login(cx: &Context, hash: &[u8; 32]) -> Result<Option<Arc<KeyLogin>>, AppError> {
    let (callers, changes) = (&cx.callers, cx.handle().caller_changes());
    if let Some(known) = callers.key_login(changes, hash) {
        return Ok(Some(known));
    }
    let Some((key, is_account_only)) = cx.handle().read(|view| {
        let Some(key) = state::by_hash(view, hash)? else { return Ok(None) };
        state::is_account_only(view, &key).map(|is_account_only| Some((key, is_account_only)))
    })?
    else {
        return Ok(None);
    };
    let limit = if is_account_only { Scope::AccountRole } else { Scope::Role };
    let scope = key.scope.map_or(Scope::Key, limit);
    let Some(login) = authentication::login(cx, &key.user)? else { return Ok(None) };
    let found = Arc::new(KeyLogin { key, scope, login });
    callers.insert_key_login(changes, &found);
    Ok(Some(found))
}

/// Where a key stands now.
pub(crate) fn key_status(cx: &Context, key: &ApiKey) -> KeyStatus {
    status_at(key, cx.now())
}

/// Returns true if the key is valid only in its user's own account.
///
/// # Errors
/// When the state cannot be read.
pub(crate) fn is_key_account_only(cx: &Context, key: &ApiKey) -> Result<bool, AppError> {
    Ok(cx.handle().read(|view| state::is_account_only(view, key))?)
}

/// The user whose keys are meant, if the caller may deal with them so.
async fn key_owner(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    permission: Permission,
) -> Result<String, AppError> {
    let is_read = permission.is_read();
    match owner {
        Owner::Own => {
            cx.authorize(caller, if is_read { &Need::Any } else { &Need::Own })?;
            Ok(caller.user.clone())
        }
        Owner::Of(account, user) => {
            let account = AccountName(account.to_owned());
            cx.authorize(caller, &Need::In(account.clone(), permission))?;
            // A leaked key must not extend its own access or lock its user out, on any route.
            if user == caller.user && !is_read {
                cx.authorize(caller, &Need::Own)?;
            }
            Ok(users::user_in(cx, &account, user).await?.name)
        }
    }
}

/// Keys of a user, by name.
///
/// # Errors
/// 403, 404.
pub(crate) async fn list_keys(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
) -> Result<Vec<KeyView>, AppError> {
    let user = key_owner(cx, caller, owner, Permission::ListApiKeys).await?;
    Ok(cx.handle().read(|view| state::of_user(view, &user))?)
}

/// One key of a user.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_key(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    name: &str,
) -> Result<KeyView, AppError> {
    let user = key_owner(cx, caller, owner, Permission::GetApiKey).await?;
    let found = cx.handle().read(|view| match state::get(view, &user, name)? {
        Some(key) => state::with_use(view, key).map(Some),
        None => Ok(None),
    })?;
    let missing = || Rejection::new(RejectionCode::KeyNotFound, "API key not found");
    Ok(found.ok_or_else(missing)?)
}

/// Makes a key; answers it with its value, which nobody can ask for again.
///
/// # Errors
/// 400 for a bad name or end, 403 also for a user who may do more than the caller, 404.
pub(crate) async fn create_key(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    new: NewKey,
) -> Result<(ApiKey, String), AppError> {
    let user = key_owner(cx, caller, owner, Permission::CreateApiKey).await?;
    let value = fresh_secret(KEY_PREFIX)?;
    let hash = hash(&value);
    let NewKey { name, description, expires_at, scope, is_account_only } = new;
    let change = match (is_account_only, scope) {
        (false, _) => key::Change::Create { user, name, description, hash, scope, expires_at },
        (true, Some(scope)) => {
            key::Change::CreateAccountOnly { user, name, description, hash, scope, expires_at }
        }
        (true, None) => {
            return Err(AppError::invalid("account_only requires scope; set scope to a role"));
        }
    };
    let key = change_key(cx, caller, change).await?;
    let key = key.ok_or_else(|| AppError::unexpected("an API key"))?;
    if key.hash != hash {
        // A repeated request: the first answer had the value, and it is nowhere else.
        let text = "an earlier attempt of this request created the API key, and its value is \
             returned only once; delete the key and create it again";
        return Err(AppError::refused(409, "api_key_value_lost", text));
    }
    Ok((key, value))
}

/// Changes a key.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn update_key(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    name: &str,
    change: KeyChange,
) -> Result<KeyView, AppError> {
    let user = key_owner(cx, caller, owner, Permission::UpdateApiKey).await?;
    let name = name.to_owned();
    let change = match change {
        KeyChange::Revoke => key::Change::Revoke { user, name },
        KeyChange::Name(new) => {
            key::Change::Update { user, name, new_name: Some(new), description: None }
        }
        KeyChange::Description(text) => {
            key::Change::Update { user, name, new_name: None, description: Some(text) }
        }
    };
    let key = change_key(cx, caller, change).await?;
    let key = key.ok_or_else(|| AppError::unexpected("an API key"))?;
    Ok(cx.handle().read(|view| state::with_use(view, key))?)
}

/// Removes a key.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_key(
    cx: &Context,
    caller: &Identity,
    owner: Owner<'_>,
    name: &str,
) -> Result<(), AppError> {
    let user = key_owner(cx, caller, owner, Permission::DeleteApiKey).await?;
    change_key(cx, caller, key::Change::Delete { user, name: name.to_owned() }).await?;
    Ok(())
}

async fn change_key(
    cx: &Context,
    caller: &Identity,
    change: key::Change,
) -> Result<Option<ApiKey>, AppError> {
    let command = Command::Entity(Box::new(Change::Key(change)));
    let response = cx.propose(caller.caller(), command).await?;
    let Response::Entity(answer) = response else {
        return Err(AppError::unexpected("an API key"));
    };
    let Answer::Key(answer) = *answer else {
        return Err(AppError::unexpected("an API key"));
    };
    match answer {
        key::Answer::Key(key) => Ok(Some(key)),
        key::Answer::Done => Ok(None),
    }
}

pub(super) async fn tell_key_uses(cx: &Context) {
    let used = cx.access.key_uses.due();
    if used.is_empty() {
        return;
    }
    let rows = used.iter().map(|(user, name, at)| (user.clone(), name.clone(), *at)).collect();
    let command = Command::Entity(Box::new(Change::Key(key::Change::Used(rows))));
    // Told again with the next use when it fails: nothing depends on it.
    if let Err(error) = cx.handle().propose(Caller::Node(cx.system().node()), command).await {
        tracing::debug!(%error, "failed to store API key usage times");
    }
}

/// A key that this node was shown.
#[derive(Debug)]
struct Used {
    user: String,
    name: String,
    at: Timestamp,
    told: Option<Timestamp>,
}

/// Which keys this node was shown lately, by their hashes.
#[derive(Debug, Default)]
pub(crate) struct KeyUses(Mutex<HashMap<[u8; 32], Used>>);

impl KeyUses {
    fn note(&self, key: &ApiKey, now: Timestamp) {
        let mut known = self.0.lock();
        if let Some(used) = known.get_mut(&key.hash) {
            used.at = now;
            if used.name != key.name {
                used.name.clone_from(&key.name);
            }
            return;
        }
        let used = Used { user: key.user.clone(), name: key.name.clone(), at: now, told: None };
        known.insert(key.hash, used);
    }

    /// Uses that the cluster should hear of: of one key not more than one in ten minutes.
    fn due(&self) -> Vec<(String, String, Timestamp)> {
        let mut known = self.0.lock();
        let told_ms = i64::try_from(KEY_USE_TOLD.as_millis()).unwrap_or(i64::MAX);
        let is_due = |used: &Used| used.told.is_none_or(|told| told.plus_ms(told_ms) < used.at);
        let due = known.values_mut().filter(|used| is_due(used)).take(KEYS_USED_MAX);
        let due = due.map(|used| {
            used.told = Some(used.at);
            (used.user.clone(), used.name.clone(), used.at)
        });
        let due: Vec<_> = due.collect();
        // Whatever is not used any more is forgotten, so that the table does not grow for ever.
        let newest = known.values().map(|used| used.at).max().unwrap_or_default();
        known.retain(|_, used| newest < used.at.plus_ms(2 * told_ms));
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
        let (one, other) = (fresh_secret(KEY_PREFIX).unwrap(), fresh_secret(KEY_PREFIX).unwrap());
        assert_ne!(one, other);
        assert_eq!(one.len(), KEY_PREFIX.len() + 43);
    }

    #[test]
    fn an_end_and_a_revocation_both_end_a_key() {
        assert_eq!(status_at(&key("a"), Timestamp(99)), KeyStatus::Active);
        assert_eq!(status_at(&key("a"), Timestamp(100)), KeyStatus::Expired);
        let revoked = ApiKey { is_revoked: true, ..key("a") };
        assert_eq!(status_at(&revoked, Timestamp(1)), KeyStatus::Revoked);
    }

    #[test]
    fn the_cluster_hears_of_a_use_once_in_a_while() {
        let uses = KeyUses::default();
        let minute = |count: i64| Timestamp(count * 60_000);
        uses.note(&key("a"), minute(0));
        assert_eq!(uses.due(), [("ann".into(), "a".into(), minute(0))]);
        let renamed = ApiKey { name: "b".into(), ..key("a") };
        uses.note(&renamed, minute(1));
        assert_eq!(uses.0.lock().values().next().unwrap().name, "b");
        uses.note(&key("a"), minute(9));
        assert_eq!(uses.due(), []);
        uses.note(&key("a"), minute(11));
        uses.note(&key("b"), minute(11));
        assert_eq!(uses.due().len(), 2);
        uses.note(&key("b"), minute(60));
        assert_eq!(uses.due().len(), 1);
        assert_eq!(uses.0.lock().len(), 1, "what is not used is forgotten");
    }
}
