//! Applies the files of a migration. Unlike `config apply`, it skips and reports the objects that
//! cannot be created yet, so that a missing password does not hold up the images. It also leaves the
//! objects that a user has created or changed on the node.

use super::anchore::text;
use super::journal::{Journal, STARTED, version_of};
use super::report::{Report, Section, object_of};
use super::roles;
use crate::commands::config::apply::{self, is_fatal};
use crate::commands::config::kinds::grant::SYSTEM;
use crate::commands::config::kinds::{Kind, policy};
use crate::commands::config::node::{Node, State};
use crate::commands::config::plan::{self, Action, Change, Options};
use crate::commands::config::resource::{Key, Problem, Resource};
use crate::commands::config::secrets::Secrets;
use crate::commands::config::{files, validate};
use crate::exit::Failure;
use crate::text::shell;
use crate::ui::Ui;
use kedge_api::anchore::roles::ListRoles;
use serde_json::json;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;

/// Returns the changes that can be made, with their secrets.
pub(super) async fn plan(
    node: &Node,
    directory: &Path,
    is_wanted: impl Fn(&Key) -> bool,
    secrets: &Secrets,
    journal: &Journal,
    report: &RefCell<Report>,
) -> Result<Vec<Change>, Failure> {
    let mut desired = files::read(directory)?;
    desired.retain(|it| is_wanted(&it.key));
    remove_unknown_roles(node, &mut desired, report).await?;

    let state = node.read_for(&desired).await?;
    let problems = validate::problems(node, &desired, &state).await?;
    desired.retain(|resource| problems.iter().all(|it| it.key.as_ref() != Some(&resource.key)));

    let mut report = report.borrow_mut();
    for Problem { key, text } in problems {
        match key {
            Some(key) => report.skip(&object_of(&key), Section::Failed, text),
            None => report.failed.push(text),
        }
    }

    let mut changes = plan::plan(&desired, &state, Options::default()).changes;
    for resource in desired.iter().filter(|it| changes.iter().all(|change| change.key != it.key)) {
        report.copied(&object_of(&resource.key), false);
        journal.record(&resource.key.to_string(), &version_of(&resource.spec))?;
    }

    changes.retain_mut(|change| respect_node(change, &state, journal, &mut report));
    resolve_secrets(&mut changes, secrets, &mut report);

    for change in &changes {
        journal.record(&change.key.to_string(), STARTED)?;
    }
    Ok(changes)
}

/// Roles and groups belong to every selection.
pub(super) fn is_selected(key: &Key, only: &[String]) -> bool {
    let account = if key.kind == Kind::Account { &key.name } else { &key.account };
    only.is_empty() || account.is_empty() || only.contains(account)
}

/// Returns false for a change that would undo a user's change on the node. For the same reason, a
/// policy may stay inactive.
fn respect_node(
    change: &mut Change,
    state: &State,
    journal: &Journal,
    report: &mut Report,
) -> bool {
    let Change { key, desired: Some(desired), current, .. } = change else { return false };
    if current.as_ref().is_some_and(|it| plan::differences(desired, it).is_empty()) {
        return true;
    }

    let is_replaceable = |it: &Resource| {
        let is_new_account = it.key.kind == Kind::Account && it.spec == json!({});
        let is_initial =
            policy::is_default(it) || is_new_account && desired.spec["disabled"] != true;
        is_initial || journal.version(&it.key.to_string()).is_some()
    };
    let fix = format!(
        "to replace it, run 'kedgectl config apply {}'",
        shell(&desired.origin.path.display().to_string())
    );

    let copied_version = journal.version(&key.to_string()).filter(|version| version != STARTED);
    let node_version = current.as_ref().map(|it| version_of(&plan::managed_spec(desired, it)));
    let is_changed_on_node = copied_version.is_some() && copied_version != node_version;

    if is_changed_on_node || current.as_ref().is_some_and(|it| !is_replaceable(it)) {
        let state =
            if current.is_some() { "kedge has other settings" } else { "it was deleted in kedge" };
        report.skip(&object_of(key), Section::Kept, format!("{key}: {state}; {fix}"));
        return false;
    }

    let mut policies = state.resources.values().filter(|it| it.key.kind == Kind::Policy);
    let active = policies.find(|it| it.key.account == key.account && it.spec["active"] == true);

    if let Some(active) = active.filter(|it| desired.spec["active"] == true && !is_replaceable(it))
    {
        report
            .kept
            .push(format!("{}: it stays active instead of '{}'; {fix}", active.key, key.name));
        desired.spec = json!({"document": desired.spec["document"]});
    }
    true
}

/// Removes the changes that have to wait for a secret.
fn resolve_secrets(changes: &mut Vec<Change>, secrets: &Secrets, report: &mut Report) {
    let mut waiting_registries: Vec<Key> = Vec::new();
    changes.retain_mut(|change| {
        let missing = secrets.resolve(change);
        let key = &change.key;

        if let Some(registry) = waiting_registries.iter().find(|it| is_watch_in(key, it)) {
            let line = format!("{key}: waits for the registry {}", registry.name);
            report.skip(&object_of(key), Section::NeedsSecret, line);
            return false;
        }

        for (_, cause) in &missing {
            let line = if key.kind == Kind::User {
                let command = format!("kedgectl user set-password {}", shell(&key.name));
                format!("{key}: cannot log in, because {cause}; or run '{command}'")
            } else {
                format!("{key}: not applied, because {cause}")
            };
            report.skip(&object_of(key), Section::NeedsSecret, line);
        }

        let is_waiting = !missing.is_empty() && key.kind != Kind::User;
        if is_waiting && key.kind == Kind::Registry && change.action == Action::Create {
            waiting_registries.push(key.clone());
        }

        // An existing user that only lacks its password has nothing to apply yet.
        let lacks_only_password =
            change.action == Action::Update && !missing.is_empty() && change.differences.len() == 1;
        if lacks_only_password {
            report.copied(&object_of(key), false);
        }
        !is_waiting && !lacks_only_password
    });
}

/// A user or group is still created if one of its roles has no equivalent.
async fn remove_unknown_roles(
    node: &Node,
    desired: &mut [Resource],
    report: &RefCell<Report>,
) -> Result<(), Failure> {
    let mut known: Vec<String> =
        node.client.call(ListRoles {}).await?.into_iter().map(|it| it.name).collect();
    known.extend(
        desired.iter().filter(|it| it.key.kind == Kind::Role).map(|it| it.key.name.clone()),
    );

    let accounts = desired.iter().filter(|it| it.key.kind == Kind::Account).map(|it| &it.key.name);
    let mut accounts: Vec<String> =
        accounts.chain(node.accounts.iter().map(|it| &it.name)).cloned().collect();
    accounts.push(SYSTEM.to_owned());

    for Resource { key, spec, origin, .. } in desired {
        let Some(roles) = spec.get_mut("roles").and_then(|it| it.as_array_mut()) else { continue };

        let object = |grant: &serde_json::Value| {
            roles::grant_object(key, &text(grant, "role"), &text(grant, "account"))
        };
        let is_unknown = |it: &mut serde_json::Value| {
            it["account"] == "*" || known.iter().all(|name| it["role"] != *name)
        };
        for grant in roles.extract_if(.., is_unknown) {
            let file = origin.path.display();
            let line = format!(
                "role {} in {} of {key}: kedge has no such role; edit {file}",
                grant["role"], grant["account"]
            );
            report.borrow_mut().skip(&object(&grant), Section::NotCopied, line);
        }

        // The run that copies such an account grants the role.
        for grant in roles.extract_if(.., |it| accounts.iter().all(|name| it["account"] != *name)) {
            report.borrow_mut().ledger.skipped(&object(&grant), roles::IN_OMITTED_ACCOUNT);
        }

        if roles.is_empty()
            && let Some(fields) = spec.as_object_mut()
        {
            fields.remove("roles");
        }
    }
    Ok(())
}

fn is_watch_in(watch: &Key, registry: &Key) -> bool {
    let host = registry.name.split('/').next().unwrap_or_default();
    watch.kind == Kind::Watch
        && watch.account == registry.account
        && watch.name.starts_with(&format!("{host}/"))
}

/// Returns true for a change that could announce or analyze the old images, so it follows them.
pub(super) fn is_late(change: &Change) -> bool {
    matches!(change.key.kind, Kind::NotificationEndpoint | Kind::Team | Kind::Watch)
}

pub(super) async fn apply(
    ui: Ui,
    node: &Node,
    changes: Vec<Change>,
    journal: &Journal,
    report: &RefCell<Report>,
) -> Result<(), Failure> {
    let resources = changes.iter().filter_map(|change| change.desired.as_ref());
    let versions: BTreeMap<Key, String> =
        resources.map(|it| (it.key.clone(), version_of(&it.spec))).collect();

    let outcome = apply::apply(ui, node, changes).await;
    let mut report = report.borrow_mut();

    for key in &outcome.applied {
        report.copied(&object_of(key), true);
        journal.record(&key.to_string(), &versions[key])?;
    }
    for (key, failure) in outcome.failed {
        if is_fatal(&failure) {
            return Err(failure);
        }
        report.skip(&object_of(&key), Section::Failed, format!("{key}: {}", failure.message));
    }
    Ok(())
}
