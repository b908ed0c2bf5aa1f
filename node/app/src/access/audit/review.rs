//! The access review: every user, API key and trust rule, with its effective rights and last use.

use crate::access::{keys, users};
use crate::error::AppError;
use crate::identity::{Identity, Scope};
use crate::{Context, blocking};
use kedge_api::anchore::keys::ApiKeyStatus;
use kedge_api::kedge::audit::{
    AccessEntry, AccessEntryKind, AccessReview, AccessRights, GetAccessReview,
};
use kedge_artifact::time::Timestamp;
use kedge_model::account::Role;
use kedge_model::key::ApiKey;
use kedge_model::permission::Permission;
use kedge_model::role::Profile;
use kedge_model::team_role::TEAM_PERMISSIONS;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::row::StateError;
use kedge_state::{access, key, role, team_role, trust, user};
use kedge_storage::kv::View;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The account of an administrator's rights.
const ALL_ACCOUNTS: &str = "*";

/// What a user may do in one account or team.
#[derive(Clone)]
struct Rights {
    account: AccountName,
    team: Option<String>,
    roles: BTreeSet<String>,
    permissions: Vec<Permission>,
}

/// The permissions by all that they depend on: the user's own account, the account of the roles,
/// whether they are limited to a team, and the roles. Most users have the same ones.
type KnownPermissions =
    HashMap<(AccountName, AccountName, bool, BTreeSet<String>), Vec<Permission>>;

pub(super) async fn get_access_review(
    cx: &Context,
    _: &Identity,
    _: GetAccessReview,
) -> Result<AccessReview, AppError> {
    let cx = cx.clone();
    let at = cx.now();

    let review = move || {
        let mut entries = Vec::new();
        let mut known = KnownPermissions::new();
        for user in cx.handle().read(user::all_users)? {
            cx.handle().read(|view| {
                for profile in role::show(view, vec![user], None, at)? {
                    entries.extend(entries_of(&cx, view, &profile, &mut known)?);
                }
                Ok::<_, StateError>(())
            })?;
        }
        Ok(AccessReview { at, entries })
    };
    blocking(review).await?
}

/// Returns the entry of a user or trust rule, followed by those of the user's keys.
fn entries_of(
    cx: &Context,
    view: &dyn View,
    profile: &Profile,
    known: &mut KnownPermissions,
) -> Result<Vec<AccessEntry>, StateError> {
    let user = &profile.user;
    let is_enabled = access::enabled_user(view, &user.name)?.is_ok();
    let rights = if is_enabled { rights_of(view, profile, cx.now(), known)? } else { Vec::new() };

    let rule = trust::get(view, &user.name)?;
    let login = match (&rule, &profile.provider) {
        (Some(rule), _) => rule.issuer.clone(),
        (None, Some(provider)) => format!("sso:{provider}"),
        (None, None) => if users::has_password(user) { "password" } else { "none" }.to_owned(),
    };
    let own = AccessEntry {
        kind: if rule.is_some() { AccessEntryKind::TrustRule } else { AccessEntryKind::User },
        name: user.name.clone(),
        username: user.name.clone(),
        account: user.account.0.clone(),
        login,
        status: if is_enabled { "active" } else { "disabled" }.to_owned(),
        rights: rights.iter().filter_map(|it| to_api(it.clone(), Scope::User, None)).collect(),
        created_at: user.created_at,
        expires_at: None,
        last_used_at: key::last_login(view, &user.name)?,
    };

    let mut entries = vec![own.clone()];
    for (key, last_used_at) in key::of_user(view, &user.name)? {
        let only_account = key::only_account(view, &key, &user.account)?;
        let (status, rights) = match keys::key_status(cx, &key) {
            ApiKeyStatus::Active => (own.status.clone(), of_key(&rights, &key, only_account)),
            ApiKeyStatus::Expired => ("expired".to_owned(), Vec::new()),
            ApiKeyStatus::Revoked => ("revoked".to_owned(), Vec::new()),
        };

        entries.push(AccessEntry {
            kind: AccessEntryKind::Key,
            name: key.name,
            username: key.user,
            account: own.account.clone(),
            login: "key".to_owned(),
            status,
            rights,
            created_at: key.created_at,
            expires_at: Some(key.expires_at),
            last_used_at,
        });
    }
    Ok(entries)
}

fn rights_of(
    view: &dyn View,
    profile: &Profile,
    now: Timestamp,
    known: &mut KnownPermissions,
) -> Result<Vec<Rights>, StateError> {
    let user = &profile.user;
    if profile.is_administrator {
        let roles = [Role::Administrator.as_str().to_owned()].into();
        let permissions = Permission::ALL.to_vec();
        return Ok(vec![Rights { account: ALL_ACCOUNTS.into(), team: None, roles, permissions }]);
    }

    let mut places: BTreeMap<(&AccountName, Option<&String>), BTreeSet<String>> = BTreeMap::new();
    for member in profile.held.iter().map(|held| &held.member) {
        places.entry((&member.account, None)).or_default().insert(member.role.as_str().to_owned());
    }
    for held in &profile.team_roles {
        places.entry((&held.account, Some(&held.team))).or_default().insert(held.role.clone());
    }

    let mut rights = Vec::new();
    for ((account, team), roles) in places {
        let key = (user.account.clone(), account.clone(), team.is_some(), roles.clone());
        let permissions = match known.entry(key) {
            Entry::Occupied(entry) => entry.get().clone(),
            Entry::Vacant(entry) => {
                entry.insert(permissions_of(view, &user.name, account, team, now)?).clone()
            }
        };
        rights.push(Rights { account: account.clone(), team: team.cloned(), roles, permissions });
    }
    Ok(rights)
}

/// Asks the functions that authorize requests, so that the review cannot differ from them.
fn permissions_of(
    view: &dyn View,
    user: &str,
    account: &AccountName,
    team: Option<&String>,
    now: Timestamp,
) -> Result<Vec<Permission>, StateError> {
    let caller = Caller::User { user: user.to_owned(), account: account.clone() };

    let mut permissions = Vec::new();
    for &permission in if team.is_some() { &TEAM_PERMISSIONS } else { Permission::ALL } {
        let is_allowed = match team {
            Some(team) => team_role::teams(view, user, account, permission, now)?.contains(team),
            None => access::check(view, &caller, account, permission, now)?.is_ok(),
        };
        permissions.extend(is_allowed.then_some(permission));
    }
    Ok(permissions)
}

fn of_key(
    of_user: &[Rights],
    key: &ApiKey,
    only_account: Option<AccountName>,
) -> Vec<AccessRights> {
    let scope = keys::scope_of(key, only_account.as_ref());
    let mut rights = of_user.to_vec();

    if let Some(only) = only_account {
        rights.retain(|it| it.account == only || it.account.0 == ALL_ACCOUNTS);
        for Rights { account, permissions, .. } in &mut rights {
            permissions.retain(|permission| only.is_admin() || !permission.is_system_wide());
            account.clone_from(&only);
        }
    }
    rights.into_iter().filter_map(|rights| to_api(rights, scope, key.scope)).collect()
}

/// Returns `None` if no permission is within the scope.
fn to_api(rights: Rights, scope: Scope, limit: Option<Role>) -> Option<AccessRights> {
    let permissions = rights.permissions.into_iter().filter(|it| scope.permits(*it));
    let permissions: Vec<String> = permissions.map(|it| it.as_str().to_owned()).collect();

    (!permissions.is_empty()).then(|| AccessRights {
        account: rights.account.0,
        team: rights.team,
        roles: rights.roles.into_iter().collect(),
        scope: limit.map(|role| role.as_str().to_owned()),
        permissions,
    })
}
