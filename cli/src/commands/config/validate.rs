//! Checks what a single file cannot show: references to other objects, and the settings that the
//! node can preview.

use super::kinds::{Kind, Reference, Settings, with_settings};
use super::node::{Node, State};
use super::plan::{self, Action, Change};
use super::resource::{Key, Problem, Resource};
use crate::exit::Failure;
use crate::limits::PROBLEMS_SHOWN;
use crate::text;
use kedge_api::anchore::roles::ListRoles;
use kedge_api::names;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// Fails with all problems, if there are any.
pub(super) fn require_valid(problems: Vec<Problem>) -> Result<(), Failure> {
    if problems.is_empty() {
        return Ok(());
    }

    let count = text::count(problems.len(), "problem");
    let mut message = format!("the configuration has {count}; no changes were made");
    for problem in problems.iter().take(PROBLEMS_SHOWN) {
        let _ = write!(message, "\n  {}", problem.text);
    }
    if problems.len() > PROBLEMS_SHOWN {
        let _ = write!(message, "\n  and {} more", problems.len() - PROBLEMS_SHOWN);
    }
    Err(Failure::error(message).code("config_invalid"))
}

pub(crate) async fn problems(
    node: &Node,
    desired: &[Resource],
    state: &State,
) -> Result<Vec<Problem>, Failure> {
    let roles = node.client.call(ListRoles {}).await?;
    let mut known: BTreeSet<Key> =
        roles.iter().map(|it| Key::new(Kind::Role, "", &it.name)).collect();
    known.extend(state.resources.keys().chain(desired.iter().map(|it| &it.key)).cloned());

    let mut problems = active_policies(desired, state);
    for resource in desired {
        let current = state.resources.get(&resource.key);
        let kind = resource.key.kind;

        if current.is_none() {
            if kind == Kind::Role && roles.iter().any(|it| it.name == resource.key.name) {
                problems.push(resource.problem("name", "a built-in role cannot be changed"));
            }
            problems.extend(check_name(resource).err().map(|it| resource.problem("name", it)));
            problems.extend(user_elsewhere(resource, &known));
        }

        // A grant creates its team.
        let mut references = references(resource)?;
        references.retain(|it| it.key.kind != Kind::Team);
        if kind.is_in_account() {
            let key = Key::new(Kind::Account, "", &resource.key.account);
            references.push(Reference { field: "account".to_owned(), key });
        }
        for Reference { field, key } in references {
            if !known.contains(&key) {
                problems.push(
                    resource
                        .problem(&field, format!("neither the files nor the node have the {key}")),
                );
            }
        }

        if current.is_none_or(|current| !plan::differences(resource, current).is_empty()) {
            if stays_disabled(&resource.key.account, desired, state) {
                let message = "a disabled account accepts no changes; enable it first";
                problems.push(resource.problem("account", message));
            }
            problems.extend(with_settings!(kind, S => check::<S>(node, resource, current).await)?);
        }
    }
    Ok(problems)
}

/// Returns the references to objects that the changes delete.
pub(super) fn deletions(desired: &[Resource], changes: &[Change]) -> Result<Vec<Problem>, Failure> {
    let deletions = changes.iter().filter(|change| change.action == Action::Delete);
    let deleted: BTreeSet<&Key> = deletions.map(|change| &change.key).collect();

    let mut problems = Vec::new();
    for resource in desired {
        for Reference { field, key } in references(resource)? {
            if deleted.contains(&key) {
                problems.push(resource.problem(&field, format!("--prune would delete the {key}")));
            }
        }
    }
    Ok(problems)
}

/// The name of a user is unique in the cluster.
fn user_elsewhere(new: &Resource, known: &BTreeSet<Key>) -> Option<Problem> {
    if new.key.kind != Kind::User {
        return None;
    }

    let mut users = known.iter().filter(|key| key.kind == Kind::User);
    let other = users.find(|key| key.name == new.key.name && key.account != new.key.account)?;

    let message =
        format!("the account '{}' has a user of that name; delete that user first", other.account);
    Some(new.problem("account", message))
}

fn references(resource: &Resource) -> Result<Vec<Reference>, Failure> {
    Ok(with_settings!(resource.key.kind, S => resource.settings::<S>()?.references(&resource.key)))
}

/// The other kinds check their names with their settings.
fn check_name(Resource { key, spec, .. }: &Resource) -> Result<(), &'static str> {
    match key.kind {
        Kind::Account => names::check_account_name(&key.name),
        Kind::User if spec["provider"].is_string() => names::check_external_user_name(&key.name),
        Kind::User | Kind::Group | Kind::Role => names::check_user_name(&key.name),
        Kind::Registry
        | Kind::Signer
        | Kind::Policy
        | Kind::NotificationEndpoint
        | Kind::Team
        | Kind::TeamRules
        | Kind::AdmissionWebhook
        | Kind::Watch
        | Kind::IdentityProvider
        | Kind::LifecyclePolicy
        | Kind::ClusterSettings
        | Kind::AccountSettings => Ok(()),
    }
}

async fn check<S: Settings>(
    node: &Node,
    resource: &Resource,
    current: Option<&Resource>,
) -> Result<Option<Problem>, Failure> {
    let current = current.map(Resource::settings::<S>).transpose()?;
    let mistake = resource.settings::<S>()?.check(&node.client, current.as_ref()).await?;

    Ok(mistake.map(|(field, message)| resource.problem(&field, message)))
}

fn stays_disabled(account: &str, desired: &[Resource], state: &State) -> bool {
    let key = Key::new(Kind::Account, "", account);
    let is_disabled = |account: &Resource| account.spec["disabled"] == true;

    state.resources.get(&key).is_some_and(is_disabled)
        && desired.iter().find(|it| it.key == key).is_none_or(is_disabled)
}

/// An account has exactly one active policy.
fn active_policies(desired: &[Resource], state: &State) -> Vec<Problem> {
    let is_active = |policy: &Resource| policy.spec["active"] == true;
    let policies = || desired.iter().filter(|it| it.key.kind == Kind::Policy);

    let mut problems = Vec::new();
    let mut active: BTreeMap<&str, &str> = BTreeMap::new();
    for policy in policies().filter(|it| is_active(it)) {
        if let Some(other) = active.insert(&policy.key.account, &policy.key.name) {
            problems
                .push(policy.problem("spec.active", format!("the policy '{other}' is active too")));
        }
    }

    for policy in policies().filter(|it| !active.contains_key(it.key.account.as_str())) {
        if state.resources.get(&policy.key).is_some_and(is_active) {
            let message =
                "this policy is active on the node; set 'active: true' here or in another policy";
            problems.push(policy.problem("spec.active", message));
        }
    }
    problems
}
