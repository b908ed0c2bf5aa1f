//! Compares the files with a node, and returns the changes in the order in which they are made.

use super::difference;
use super::kinds::{Kind, Settings, with_settings};
use super::node::{ADMIN, State};
use super::resource::{Key, Resource};
use kedge_api::anchore::users::Secret;
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Options<'a> {
    pub(crate) prune: bool,
    /// The objects that the files beside the applied ones declare.
    pub(crate) neighbors: &'a [Key],
    pub(crate) update_secrets: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
    Create,
    Update,
    UpdateSecrets,
    Delete,
}

impl Action {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::UpdateSecrets => "update-secrets",
            Self::Delete => "delete",
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Change {
    pub(crate) action: Action,
    #[serde(flatten)]
    pub(crate) key: Key,
    pub(crate) differences: Vec<String>,
    #[serde(skip)]
    pub(crate) desired: Option<Resource>,
    #[serde(skip)]
    pub(crate) current: Option<Resource>,
    #[serde(skip)]
    pub(crate) needs_secrets: bool,
    /// The resolved secrets.
    #[serde(skip)]
    pub(crate) secrets: BTreeMap<String, Secret>,
}

impl Change {
    fn new(action: Action, key: &Key, state: &State) -> Self {
        Self {
            action,
            key: key.clone(),
            differences: Vec::new(),
            desired: None,
            current: state.resources.get(key).cloned(),
            needs_secrets: false,
            secrets: BTreeMap::new(),
        }
    }
}

pub(crate) struct Plan {
    pub(crate) changes: Vec<Change>,
    /// The number of objects that only [`Options::prune`] would delete.
    pub(crate) undeclared_count: usize,
    /// The objects that only neighboring files declare.
    pub(crate) neighbor_count: usize,
}

pub(crate) fn plan(desired: &[Resource], state: &State, options: Options<'_>) -> Plan {
    let mut changes: Vec<Change> =
        desired.iter().filter_map(|it| change(it, state, options)).collect();

    // Activating a policy deactivates the previous one, which a request cannot do by itself.
    let is_inactive = |it: &Change| it.desired.as_ref().is_none_or(|it| it.spec["active"] != true);
    changes.sort_by_key(|it| (it.key.kind, is_inactive(it)));

    let mut undeclared = undeclared(desired, state);
    let neighbor_count = undeclared.extract_if(.., |key| options.neighbors.contains(key)).count();
    if !options.prune {
        return Plan { changes, undeclared_count: undeclared.len(), neighbor_count };
    }

    changes.extend(undeclared.into_iter().rev().map(|key| Change::new(Action::Delete, key, state)));
    Plan { changes, undeclared_count: 0, neighbor_count }
}

/// Returns the accounts that the files of a whole cluster lack. Their users can have roles in other accounts.
pub(super) fn undeclared_accounts<'s>(desired: &[Resource], state: &'s State) -> Vec<&'s str> {
    let is_declared = |key: &Key| desired.iter().any(|it| it.key == *key);
    let is_whole = desired.iter().any(|it| it.key.kind == Kind::ClusterSettings)
        && is_declared(&Key::new(Kind::Account, "", ADMIN));

    let accounts = state.resources.keys().filter(|key| is_whole && key.kind == Kind::Account);
    accounts.filter(|key| !is_declared(key)).map(|key| key.name.as_str()).collect()
}

fn change(desired: &Resource, state: &State, options: Options<'_>) -> Option<Change> {
    let current = state.resources.get(&desired.key);
    let mut differences = current.map(|current| differences(desired, current)).unwrap_or_default();

    let is_user = desired.key.kind == Kind::User;
    let lacks_password =
        is_user && !desired.secrets.is_empty() && current.is_some_and(|it| it.secrets.is_empty());
    if lacks_password {
        differences.push("password: the user has none".to_owned());
    }

    // Otherwise a change that was reverted in the files could still be approved.
    if current.is_some() && differences.is_empty() && state.requested.contains(&desired.key) {
        differences.push("withdraws a change that awaits approval".to_owned());
    }

    let action = if current.is_none() {
        Action::Create
    } else if !differences.is_empty() {
        Action::Update
    } else if options.update_secrets && !desired.secrets.is_empty() {
        Action::UpdateSecrets
    } else {
        return None;
    };

    // Users change their own passwords. Other secrets go with every change, because the node
    // requires them again when their destination changes.
    let needs_secrets = current.is_none() || options.update_secrets || !is_user || lacks_password;

    let change = Change::new(action, &desired.key, state);
    Some(Change { differences, desired: Some(desired.clone()), needs_secrets, ..change })
}

pub(crate) fn differences(desired: &Resource, current: &Resource) -> Vec<String> {
    let mut spec = desired.spec.clone();
    for field in with_settings!(desired.key.kind, S => S::KEPT_IF_OMITTED) {
        if let Some(map) = field.strip_suffix(".*") {
            for (key, value) in current.spec[map].as_object().into_iter().flatten() {
                keep(&mut spec[map][key], value);
            }
        } else if !current.spec[field].is_null() {
            keep(&mut spec[field], &current.spec[field]);
        }
    }

    difference::between(&current.spec, &spec)
}

fn keep(desired: &mut Value, current: &Value) {
    if desired.is_null() {
        *desired = current.clone();
    }
}

/// Returns the node's settings, without those that `desired` leaves to the node.
pub(crate) fn managed_spec(desired: &Resource, current: &Resource) -> Value {
    let kept = with_settings!(desired.key.kind, S => S::KEPT_IF_OMITTED);

    let mut fields = current.spec.as_object().cloned().unwrap_or_default();
    fields.retain(|field, _| !kept.contains(&field.as_str()) || !desired.spec[field].is_null());
    fields.into()
}

/// Returns the objects that the files lack, in the accounts that they declare. Roles and groups
/// count as objects of `admin`.
fn undeclared<'s>(desired: &[Resource], state: &'s State) -> Vec<&'s Key> {
    let declared: BTreeSet<&Key> = desired.iter().map(|it| &it.key).collect();

    let is_managed = |key: &Key| {
        let account = if key.kind.is_in_account() { &key.account } else { ADMIN };
        declared.contains(&Key::new(Kind::Account, "", account))
    };
    let is_replaced = |key: &Key| {
        let mut policies = desired.iter().filter(|it| it.key.kind == Kind::Policy);
        policies.any(|it| it.key.account == key.account && it.spec["active"] == true)
    };
    let is_deletable = |Resource { key, spec, .. }: &Resource| match key.kind {
        Kind::Account | Kind::AccountSettings | Kind::ClusterSettings => false,
        // Files without the cluster's settings are from a release that did not export these kinds.
        Kind::IdentityProvider | Kind::LifecyclePolicy => {
            desired.iter().any(|it| it.key.kind == Kind::ClusterSettings)
        }
        // Users of an identity provider appear at their first login, and teams with their assets.
        Kind::User => {
            let has_access =
                ["administrator", "roles", "groups"].iter().any(|field| !spec[field].is_null());
            let is_implicit = spec["provider"].is_string() && !has_access;
            key.name != ADMIN && key.name != state.caller && !is_implicit
        }
        Kind::Team => spec.as_object().is_some_and(|settings| !settings.is_empty()),
        Kind::Policy => spec["active"] != true || is_replaced(key),
        Kind::Role
        | Kind::Registry
        | Kind::Signer
        | Kind::NotificationEndpoint
        | Kind::TeamRules
        | Kind::Group
        | Kind::AdmissionWebhook
        | Kind::Watch => true,
    };

    let stored = state.resources.values().filter(|it| is_deletable(it)).map(|it| &it.key);
    let keys: BTreeSet<&Key> = stored.chain(&state.requested).collect();
    keys.into_iter().filter(|key| !declared.contains(key) && is_managed(key)).collect()
}
