//! API keys.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at, people, rows};
use crate::{access, provider, role, triage};
use kedge_artifact::time::Timestamp;
use kedge_model::account::User;
use kedge_model::approval;
use kedge_model::key::{ACCOUNT_ONLY_LEVEL, Answer, ApiKey, Change, KeyCreator, KeyUse};
use kedge_model::limits::{
    KEY_MS_MAX, KEY_NAME_BYTES_MAX, KEYS_MAX, KEYS_USED_MAX, POLICY_TEXT_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::View;

rows! {
    ApiKey => ApiKeys, 1, "api key", [];
    KeyUse => ApiKeyUses, 1, "api key use", [];
    KeyCreator => ApiKeyCreators, 1, "api key creator", [];
}

pub fn get(
    view: &dyn View,
    user: &str,
    name: &str,
) -> std::result::Result<Option<ApiKey>, StateError> {
    row::get(view, people::api_key(user, name))
}

/// Returns a user's keys with their last use, sorted by name.
pub fn of_user(
    view: &dyn View,
    user: &str,
) -> std::result::Result<Vec<(ApiKey, Option<Timestamp>)>, StateError> {
    let keys = row::all::<ApiKey>(view, &people::api_keys(user))?;
    keys.into_iter().map(|key| with_use(view, key)).collect()
}

/// Pairs a key with the time of its last use.
pub fn with_use(
    view: &dyn View,
    key: ApiKey,
) -> std::result::Result<(ApiKey, Option<Timestamp>), StateError> {
    let used: Option<KeyUse> = row::get(view, people::api_key_use(&key.user, &key.name))?;
    Ok((key, used.map(|used| used.at)))
}

/// Returns the key whose value has this SHA-256 hash, even if it is expired or revoked.
pub fn by_hash(
    view: &dyn View,
    hash: &[u8; 32],
) -> std::result::Result<Option<ApiKey>, StateError> {
    let Some(place) = view.get(&people::api_key_by_hash(hash).build())? else { return Ok(None) };
    let found = KeyReader::new(Keyspace::ApiKeys, &place).and_then(|mut reader| {
        let user = reader.text()?;
        Some((user, reader.text()?))
    });
    match found {
        Some((user, name)) => get(view, &user, &name),
        None => Ok(None),
    }
}

/// Returns the only account in which a key of a user of `home` is valid, if it is limited to one.
pub fn only_account(
    view: &dyn View,
    key: &ApiKey,
    home: &AccountName,
) -> std::result::Result<Option<AccountName>, StateError> {
    let stored = view.get(&people::account_only_key(&key.hash).build())?;
    let name = stored.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());

    // `CreateAccountOnly` stores no name.
    Ok(name.map(|name| if name.is_empty() { home.clone() } else { AccountName(name) }))
}

/// Has the last use of a user without a key. No key has an empty name.
fn last_login_of(user: &str) -> Key {
    people::api_key_use(user, "")
}

/// Returns the last time at which a user was authenticated without a key.
pub fn last_login(
    view: &dyn View,
    user: &str,
) -> std::result::Result<Option<Timestamp>, StateError> {
    Ok(row::get::<KeyUse>(view, last_login_of(user))?.map(|used| used.at))
}

fn creator_of(hash: &[u8; 32]) -> Key {
    Key::new(Keyspace::ApiKeyCreators).fixed(hash)
}

/// Returns the user who created a key, if that was recorded.
pub fn creator(view: &dyn View, key: &ApiKey) -> std::result::Result<Option<String>, StateError> {
    Ok(row::get(view, creator_of(&key.hash))?.map(|KeyCreator(user)| user))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Create { user, name, description, hash, scope, expires_at } => {
            manage(work, user, Permission::CreateApiKey)?;
            check_lifetime(work, user, *expires_at)?;
            let key = ApiKey {
                user: user.clone(),
                name: name.clone(),
                description: description.clone(),
                hash: *hash,
                scope: *scope,
                created_at: work.at(),
                updated_at: work.at(),
                expires_at: *expires_at,
                is_revoked: false,
            };
            create(work, key)
        }
        Change::CreateAccountOnly { user, name, description, hash, scope, expires_at } => {
            let create = Change::Create {
                user: user.clone(),
                name: name.clone(),
                description: description.clone(),
                hash: *hash,
                scope: Some(*scope),
                expires_at: *expires_at,
            };
            let answer = apply(work, &create)?;
            row::mark(&mut work.txn, people::account_only_key(hash))?;
            Ok(answer)
        }
        Change::CreateInAccount { user, name, description, hash, scope, expires_at, account } => {
            let create = Change::Create {
                user: user.clone(),
                name: name.clone(),
                description: description.clone(),
                hash: *hash,
                scope: *scope,
                expires_at: *expires_at,
            };
            let answer = apply(work, &create)?;

            let place = people::account_only_key(hash).build();
            work.txn.put(place, account.0.clone().into_bytes()).map_err(StateError::from)?;
            Ok(answer)
        }
        Change::Update { user, name, new_name, description } => {
            manage(work, user, Permission::UpdateApiKey)?;
            let mut key = existing(work, user, name)?;
            if let Some(description) = description {
                description.clone_into(&mut key.description);
            }
            if let Some(new_name) = new_name.as_ref().filter(|new| *new != name) {
                check_free(work, user, new_name)?;
                let used: Option<KeyUse> = row::get(&work.txn, people::api_key_use(user, name))?;
                remove(work, &key)?;
                new_name.clone_into(&mut key.name);
                if let Some(used) = used {
                    row::put(&mut work.txn, people::api_key_use(user, new_name), &used)?;
                }
            }
            put(work, key)
        }
        Change::Revoke { user, name } => {
            manage(work, user, Permission::UpdateApiKey)?;
            let key = ApiKey { is_revoked: true, ..existing(work, user, name)? };
            put(work, key)
        }
        Change::Delete { user, name } => {
            manage(work, user, Permission::DeleteApiKey)?;
            let key = existing(work, user, name)?;
            delete(work, &key)?;
            Ok(Answer::Done)
        }
        Change::Used(used) => note_use(work, used),
        Change::LoggedIn(logins) => note_logins(work, logins),
    }
}

/// Rejects a caller that may not manage the user's keys. A key has its user's permissions, so
/// creating a key for another user requires at least those permissions.
fn manage(work: &Work<'_, '_>, name: &str, permission: Permission) -> Result<()> {
    let user: Option<User> = row::get(&work.txn, at::user(name))?;
    let Some(user) = user else {
        return reject(RejectionCode::UserNotFound, message::user_not_found());
    };
    if matches!(&work.entry.caller, Caller::User { user, .. } if user == name) {
        return Ok(());
    }
    work.allow(&user.account, permission)?;
    if permission != Permission::CreateApiKey {
        return Ok(());
    }
    // The permissions of an identity provider's user change with their groups at each login, so an
    // account administrator cannot predict what the key will allow.
    if provider::of_user(&work.txn, name)?.is_some() {
        work.allow(AccountName::admin(), Permission::ManageRoles)?;
    }
    role::may_impersonate(work, &user)
}

/// Rejects a key for another user if the key expires later than the caller's own permission to
/// create it. The caller knows the key's value, and the user may be granted more roles later.
fn check_lifetime(work: &Work<'_, '_>, name: &str, expires_at: Timestamp) -> Result<()> {
    let caller = &work.entry.caller;
    let is_own = matches!(caller, Caller::User { user, .. } if user == name);
    if is_own || !work.knows(access::STRICT_LEVEL) {
        return Ok(());
    }
    let Some(user) = row::get::<User>(&work.txn, at::user(name))? else {
        return reject(RejectionCode::UserNotFound, message::user_not_found());
    };
    let account = &user.account;
    let end = access::check(&work.txn, caller, account, Permission::CreateApiKey, work.at())??;
    if expires_at <= end {
        return Ok(());
    }
    reject(RejectionCode::Forbidden, message::key_outlives_role(&name, &account, &end))
}

fn existing(work: &Work<'_, '_>, user: &str, name: &str) -> Result<ApiKey> {
    match get(&work.txn, user, name)? {
        Some(key) => Ok(key),
        None => reject(RejectionCode::KeyNotFound, message::key_not_found()),
    }
}

fn check_free(work: &Work<'_, '_>, user: &str, name: &str) -> Result<()> {
    if !(1..=KEY_NAME_BYTES_MAX).contains(&name.len()) {
        return reject(RejectionCode::Limit, message::key_name_length(&KEY_NAME_BYTES_MAX));
    }
    if get(&work.txn, user, name)?.is_some() {
        return reject(RejectionCode::KeyExists, message::key_exists(&user, &name));
    }
    Ok(())
}

fn create(work: &mut Work<'_, '_>, key: ApiKey) -> Result<Answer> {
    crate::trust::check_may_have_secret(work, &key.user)?;
    check_free(work, &key.user, &key.name)?;
    if key.expires_at <= work.at() || key.expires_at > work.at().plus_ms(KEY_MS_MAX) {
        let days = KEY_MS_MAX / 86_400_000;
        return reject(RejectionCode::Invalid, message::key_expiry_invalid(&days));
    }
    let known = row::keys(&work.txn, &people::api_keys(&key.user), KEYS_MAX)?;
    if known.len() == KEYS_MAX {
        return reject(RejectionCode::Limit, message::too_many_keys(&key.user, &KEYS_MAX));
    }

    if work.knows(approval::LEVEL) {
        let creator = KeyCreator(triage::author(work));
        row::put(&mut work.txn, creator_of(&key.hash), &creator)?;
    }
    put(work, key)
}

fn put(work: &mut Work<'_, '_>, mut key: ApiKey) -> Result<Answer> {
    if key.description.len() > POLICY_TEXT_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::group_description_too_long(&POLICY_TEXT_BYTES_MAX),
        );
    }
    key.updated_at = work.at();
    let place = people::api_key(&key.user, &key.name);
    row::put(&mut work.txn, place.clone(), &key)?;
    let index = people::api_key_by_hash(&key.hash).build();
    work.txn.put(index, place.build()).map_err(StateError::from)?;
    Ok(Answer::Key(key))
}

fn delete(work: &mut Work<'_, '_>, key: &ApiKey) -> Result<()> {
    if work.knows(ACCOUNT_ONLY_LEVEL) {
        row::delete(&mut work.txn, people::account_only_key(&key.hash))?;
    }
    if work.knows(approval::LEVEL) {
        row::delete(&mut work.txn, creator_of(&key.hash))?;
    }
    remove(work, key)
}

/// Removes the rows that depend on the key's name. The marker that limits the key to one account is
/// kept, because it must survive a rename.
fn remove(work: &mut Work<'_, '_>, key: &ApiKey) -> Result<()> {
    row::delete(&mut work.txn, people::api_key(&key.user, &key.name))?;
    row::delete(&mut work.txn, people::api_key_use(&key.user, &key.name))?;
    row::delete(&mut work.txn, people::api_key_by_hash(&key.hash))?;
    Ok(())
}

/// Revokes all keys of a user.
pub(crate) fn revoke_all(work: &mut Work<'_, '_>, user: &str) -> Result<()> {
    for key in row::all::<ApiKey>(&work.txn, &people::api_keys(user))? {
        if !key.is_revoked {
            put(work, ApiKey { is_revoked: true, ..key })?;
        }
    }
    Ok(())
}

/// Removes all keys of a deleted user.
pub(crate) fn forget_user(work: &mut Work<'_, '_>, user: &str) -> Result<()> {
    for key in row::all::<ApiKey>(&work.txn, &people::api_keys(user))? {
        delete(work, &key)?;
    }
    if last_login(&work.txn, user)?.is_some() {
        row::delete(&mut work.txn, last_login_of(user))?;
    }
    Ok(())
}

fn note_use(work: &mut Work<'_, '_>, used: &[(String, String, Timestamp)]) -> Result<Answer> {
    if used.len() > KEYS_USED_MAX {
        return reject(RejectionCode::Limit, message::key_batch_too_large(&KEYS_USED_MAX));
    }
    for (user, name, time) in used {
        if get(&work.txn, user, name)?.is_some() {
            put_use(work, people::api_key_use(user, name), *time)?;
        }
    }
    Ok(Answer::Done)
}

fn put_use(work: &mut Work<'_, '_>, place: Key, at: Timestamp) -> Result<()> {
    let known: Option<KeyUse> = row::get(&work.txn, place.clone())?;
    if known.is_none_or(|known| known.at < at) {
        row::put(&mut work.txn, place, &KeyUse { at })?;
    }
    Ok(())
}

fn note_logins(work: &mut Work<'_, '_>, logins: &[(String, Timestamp)]) -> Result<Answer> {
    if logins.len() > KEYS_USED_MAX {
        return reject(RejectionCode::Limit, message::key_batch_too_large(&KEYS_USED_MAX));
    }
    for (name, time) in logins {
        // The name may have passed to a new user.
        if crate::user::user(&work.txn, name)?.is_some_and(|user| user.created_at <= *time) {
            put_use(work, last_login_of(name), *time)?;
        }
    }
    Ok(Answer::Done)
}
