//! Accounts. They are created with their default policy and deleted with all their data.

use crate::apply::{Result, Work, reject};
use crate::job::{self, queue};
use crate::row::{self, StateError, at};
use crate::{
    administrator, annotation, event, group, key, limited_user, notification, own_role, provider,
    role, session, team_role, trust, user,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::account::{Account, AccountKind, AccountState, User};
use kedge_model::command::{Bootstrap, CreateAccount, PolicySeed, Response};
use kedge_model::event::{Event, EventLevel};
use kedge_model::limits::EMAIL_BYTES_MAX;
use kedge_model::message;
use kedge_model::policy::{Policy, PolicySource};
use kedge_model::rejection::RejectionCode;
use kedge_model::team_role::Holder;
use kedge_model::tokens::{AccountName, JobId};
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace, Owner};
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// Names that a request can never create (api.md 2.3).
const RESERVED: [&str; 3] = ["admin", "anchore-system", "system"];

fn write_new(
    work: &mut Work<'_, '_>,
    name: &AccountName,
    kind: AccountKind,
    email: &str,
    data_key: &[u8],
) -> Result<Account> {
    let account = Account {
        name: name.clone(),
        kind,
        state: AccountState::Enabled,
        email: email.to_owned(),
        created_at: work.at(),
        last_updated: work.at(),
        data_key: data_key.to_vec(),
    };
    row::put(&mut work.txn, at::account(name), &account)?;
    Ok(account)
}

fn install_policy(work: &mut Work<'_, '_>, account: &AccountName, seed: &PolicySeed) -> Result<()> {
    let policy = Policy {
        account: account.clone(),
        id: seed.id.clone(),
        name: seed.name.clone(),
        description: seed.description.clone(),
        active: true,
        source: PolicySource::Default,
        document: seed.document,
        created_at: work.at(),
        last_updated: work.at(),
    };
    row::put(&mut work.txn, at::policy(account, &seed.id), &policy)?;
    let active = at::policy_active(account).build();
    work.txn.put(active, seed.id.as_bytes().to_vec()).map_err(row::StateError::from)?;
    Ok(())
}

pub(crate) fn bootstrap(work: &mut Work<'_, '_>, command: &Bootstrap) -> Result<Response> {
    let admin = AccountName::from(AccountName::ADMIN);
    if row::get::<Account>(&work.txn, at::account(&admin))?.is_some() {
        return reject(RejectionCode::Initialised, message::cluster_already_initialized());
    }
    write_new(work, &admin, AccountKind::Admin, "", &command.data_key)?;
    install_policy(work, &admin, &command.policy)?;
    user::write_new(work, &admin, &command.user, &command.password_hash)?;
    Ok(Response::Done)
}

pub(crate) fn create(work: &mut Work<'_, '_>, command: &CreateAccount) -> Result<Response> {
    if RESERVED.contains(&command.name.0.as_str()) {
        return reject(RejectionCode::Invalid, message::account_name_reserved());
    }
    check_email(&command.email)?;
    if row::get::<Account>(&work.txn, at::account(&command.name))?.is_some() {
        return reject(RejectionCode::AccountExists, message::account_exists());
    }
    let account =
        write_new(work, &command.name, AccountKind::User, &command.email, &command.data_key)?;
    install_policy(work, &command.name, &command.policy)?;
    Ok(Response::Account(Box::new(account)))
}

fn check_email(email: &str) -> Result<()> {
    if email.len() > EMAIL_BYTES_MAX {
        return reject(RejectionCode::Limit, message::email_too_long(&EMAIL_BYTES_MAX));
    }
    Ok(())
}

fn existing(work: &Work<'_, '_>, name: &AccountName) -> Result<Account> {
    match row::get::<Account>(&work.txn, at::account(name))? {
        Some(account) => Ok(account),
        None => reject(RejectionCode::AccountNotFound, message::account_not_found()),
    }
}

pub(crate) fn update(work: &mut Work<'_, '_>, name: &AccountName, email: &str) -> Result<Response> {
    check_email(email)?;
    let mut account = existing(work, name)?;
    email.clone_into(&mut account.email);
    account.last_updated = work.at();
    row::put(&mut work.txn, at::account(name), &account)?;
    Ok(Response::Account(Box::new(account)))
}

const fn state_word(state: AccountState) -> &'static str {
    match state {
        AccountState::Enabled => "enabled",
        AccountState::Disabled => "disabled",
        AccountState::Deleting => "deleting",
    }
}

pub(crate) fn set_state(
    work: &mut Work<'_, '_>,
    name: &AccountName,
    state: AccountState,
) -> Result<Response> {
    let deleting = state == AccountState::Deleting;
    let mut account = existing(work, name)?;
    let allowed = match (account.state, state) {
        (AccountState::Enabled | AccountState::Disabled, AccountState::Enabled)
        | (AccountState::Enabled | AccountState::Disabled, AccountState::Disabled)
        | (AccountState::Disabled, AccountState::Deleting) => account.kind == AccountKind::User,
        (AccountState::Enabled, AccountState::Deleting) | (AccountState::Deleting, _) => false,
    };
    if !allowed {
        // The contract fixes this text.
        return reject(
            RejectionCode::AccountState,
            message::account_state_change_invalid(&state_word(account.state), &state_word(state)),
        );
    }
    account.state = state;
    account.last_updated = work.at();
    row::put(&mut work.txn, at::account(name), &account)?;
    // Only enabled accounts have their subscriptions watched.
    if work.knows(kedge_model::subscription::LEVEL) {
        crate::subscription::touch(work)?;
    }
    if deleting {
        event::record_for(
            work,
            AccountName::admin(),
            event::Draft {
                kind: "system.account.deleting",
                level: EventLevel::Info,
                resource: ("account", &name.0),
                message: message::account_deleting(),
                details: Vec::new(),
                service: "catalog",
            },
        )?;
    }
    Ok(Response::Account(Box::new(account)))
}

/// The first cluster version in which a deleted account's name can be reused. From this version on,
/// an account that is not enabled also rejects changes.
pub(crate) const RELEASED_SINCE: u32 = 8;

/// Removes the row of a deleted, empty account, which frees its name.
pub(crate) fn release(work: &mut Work<'_, '_>, name: &AccountName) -> Result<u64> {
    if !work.knows(RELEASED_SINCE) {
        return Ok(0);
    }
    // A new account with the same name must not inherit these counters.
    for key in row::keys(&work.txn, &Key::new(Keyspace::Counters), usize::MAX)? {
        let mut reader = KeyReader::new(Keyspace::Counters, &key);
        let owner = reader.as_mut().and_then(|reader| {
            reader.text()?;
            reader.text()
        });
        if owner.is_some_and(|owner| owner == name.0) {
            work.txn.delete(key).map_err(row::StateError::from)?;
        }
    }
    row::delete(&mut work.txn, at::account(name))?;
    Ok(1)
}

/// Removes up to `limit` rows of a deleted account from each keyspace and returns the count.
/// Keyspaces whose keys do not start with the account name are handled explicitly
/// ([`Owner::AccountExplicit`]). The account's own row remains; see [`release`].
pub(crate) fn sweep(work: &mut Work<'_, '_>, name: &AccountName, limit: usize) -> Result<u64> {
    let mut removed = withdraw_jobs(work, name, limit)?;
    removed += queue::forget(work, name)?;
    removed += role::forget_account(work, name, limit)?;
    removed += own_role::forget_account(work, name)?;
    removed += notification::forget_account(work, name, limit)?;
    removed += group::forget_account(work, name)?;
    removed += provider::forget_account(work, name)?;
    removed += annotation::forget_account(work, name, limit)?;
    for user in user::users(&work.txn, name)? {
        remove_user(work, &user)?;
        removed += 1;
    }
    let owned = Keyspace::ALL.iter().filter(|keyspace| keyspace.owner() == Owner::Account);
    let prefixes = owned.map(|keyspace| Key::new(*keyspace).text(&name.0));
    for prefix in prefixes.chain([at::older_tag_counts(name)]) {
        for key in row::keys(&work.txn, &prefix, limit)? {
            announce_image_removed(work, name, &key);
            work.txn.delete(key).map_err(row::StateError::from)?;
            removed += 1;
        }
    }
    Ok(removed)
}

/// Announces that an image was removed, so that nodes drop their cached data for the image.
/// Otherwise a later account with the same name could see that data.
fn announce_image_removed(work: &mut Work<'_, '_>, account: &AccountName, key: &[u8]) {
    let digest = KeyReader::new(Keyspace::Images, key).and_then(|mut reader| {
        reader.text()?;
        reader.fixed::<32>()
    });
    if let Some(digest) = digest {
        let digest = Digest::from_bytes(digest);
        work.announce(Event::ImageChanged { account: account.clone(), digest });
    }
}

/// Cancels a deleted account's jobs so that its credentials are not used for further pulls.
fn withdraw_jobs(work: &mut Work<'_, '_>, name: &AccountName, limit: usize) -> Result<u64> {
    let mut count = 0;
    for key in row::keys(&work.txn, &Key::new(Keyspace::JobsByImage).text(&name.0), limit)? {
        let mut reader = KeyReader::new(Keyspace::JobsByImage, &key);
        let id = reader.as_mut().and_then(|r| {
            r.text()?;
            r.fixed::<32>()?;
            r.number()
        });
        let Some(id) = id else { continue };
        if let Some(job) = job::get(&work.txn, JobId(id))?
            && !job.state.is_final()
        {
            job::withdraw(work, job)?;
            count += 1;
        }
    }
    Ok(count)
}

/// Removes a user with all their credentials and grants.
pub(crate) fn remove_user(work: &mut Work<'_, '_>, user: &User) -> Result<()> {
    administrator::check_not_last(work, user)?;

    row::delete(&mut work.txn, at::user(&user.name))?;
    row::delete(&mut work.txn, at::users_of(&user.account).text(&user.name))?;
    key::forget_user(work, &user.name)?;
    session::forget_user(work, &user.name)?;
    own_role::forget_user(work, &user.name)?;
    group::forget_user(work, &user.name)?;
    provider::forget_user(work, &user.name)?;
    limited_user::forget_user(work, &user.name)?;
    trust::forget_user(work, &user.name)?;
    team_role::forget_holder(work, &Holder::User(user.name.clone()))?;
    role::forget_user(work, &user.name)
}

pub fn get(view: &dyn View, name: &AccountName) -> Read<Option<Account>> {
    row::get(view, at::account(name))
}

/// Identifies an account in a node's caches. The name alone is not enough, because it can be reused
/// after a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AccountKey {
    pub name: AccountName,
    /// Creation time; `None` if no account has this name.
    pub created_at: Option<Timestamp>,
}

/// Returns the key of the account that currently has this name.
pub fn key(view: &dyn View, name: &AccountName) -> Read<AccountKey> {
    let created_at = get(view, name)?.map(|account| account.created_at);
    Ok(AccountKey { name: name.clone(), created_at })
}

/// Returns all accounts, sorted by name.
pub fn list(view: &dyn View) -> Read<Vec<Account>> {
    row::all(view, &Key::new(Keyspace::Accounts))
}
