//! Makes the changes of a plan. Each change is complete in itself, so a second run continues where
//! the first one failed.

use super::kinds::{Settings, Update, account, with_settings};
use super::node::Node;
use super::plan::{Action, Change};
use super::resource::Key;
use crate::exit::{Exit, Failure};
use crate::ui::Ui;
use std::fmt::Write;

#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) applied: Vec<Key>,
    pub(crate) failed: Vec<(Key, Failure)>,
    /// The changes that were not tried.
    pub(crate) skipped: Vec<Key>,
}

pub(crate) async fn apply(ui: Ui, node: &Node, changes: Vec<Change>) -> Outcome {
    let mut outcome = Outcome::default();

    // A disabled account accepts no changes, so it is disabled last.
    let disabling = changes.iter().filter(|change| account::is_disabled_by(change));
    let disabling: Vec<Key> = disabling.map(|change| change.key.clone()).collect();

    for change in changes {
        // The files may have replaced an object with one that could not be created.
        let is_unsafe = change.action == Action::Delete && !outcome.failed.is_empty();
        if is_unsafe || outcome.failed.iter().any(|(_, failure)| is_fatal(failure)) {
            outcome.skipped.push(change.key);
            continue;
        }

        match with_settings!(change.key.kind, S => make::<S>(ui, node, &change).await) {
            Ok(()) => {
                ui.note(&format!("done: {} {}", change.action.as_str(), change.key));
                outcome.applied.push(change.key);
            }
            Err(failure) => outcome.failed.push((change.key.clone(), locate(&change, failure))),
        }
    }

    for key in disabling {
        let is_incomplete = outcome.failed.iter().any(|(failed, _)| failed.account == key.name);
        if is_incomplete {
            outcome.applied.retain(|applied| *applied != key);
            outcome.skipped.push(key);
        } else if outcome.applied.contains(&key)
            && let Err(failure) = account::disable(&node.client, &key.name).await
        {
            outcome.applied.retain(|applied| *applied != key);
            outcome.failed.push((key, failure));
        }
    }
    outcome
}

/// Returns true if every further request would fail too.
pub(crate) fn is_fatal(failure: &Failure) -> bool {
    failure.exit == Exit::Auth || matches!(failure.code.as_deref(), Some("unreachable" | "timeout"))
}

async fn make<S: Settings>(ui: Ui, node: &Node, change: &Change) -> Result<(), Failure> {
    let client = node.client.in_account(&change.key.account);
    let current = change.current.as_ref();

    let update = Update {
        ui,
        client: &client,
        key: &change.key,
        id: current.map_or("", |it| &it.id),
        current: current.map(|it| it.settings::<S>()).transpose()?,
        secrets: &change.secrets,
    };
    match &change.desired {
        Some(desired) => desired.settings::<S>()?.put(update).await,
        None => S::delete(update).await,
    }
}

fn locate(change: &Change, failure: Failure) -> Failure {
    let message = match &change.desired {
        Some(desired) => desired.problem("", &failure.message).text,
        None => failure.message,
    };
    Failure { message, ..failure }
}

impl Outcome {
    pub(super) fn into_result(self) -> Result<(), Failure> {
        let Some((_, first)) = self.failed.first() else { return Ok(()) };

        let mut message = format!(
            "the configuration is incomplete: {} applied, {} failed, {} not tried",
            self.applied.len(),
            self.failed.len(),
            self.skipped.len()
        );
        for (key, failure) in &self.failed {
            let _ = write!(message, "\n  failed: {key}: {}", failure.message);
        }
        for key in &self.skipped {
            let _ = write!(message, "\n  not tried: {key}");
        }

        let exit = if is_fatal(first) { first.exit } else { Exit::Error };
        Err(Failure::new(exit, message).hint("fix the cause and run the command again"))
    }
}
