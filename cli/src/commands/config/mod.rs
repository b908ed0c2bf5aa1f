//! `kedgectl config`: a node's configuration as YAML files (`docs/reference/configuration.md`).
//!
//! A [`resource::Resource`] is one object, such as a user. `files` reads resources from a directory
//! and `export` writes them. `node` reads them from a node, with the operations in `kinds`.
//! `validate` checks the files, `plan` compares the two sides, and `apply` makes the changes.

pub(crate) mod apply;
mod dependents;
mod difference;
pub(crate) mod export;
pub(crate) mod files;
pub(crate) mod kinds;
pub(crate) mod node;
pub(crate) mod plan;
pub(crate) mod resource;
pub(crate) mod secrets;
pub(crate) mod validate;
mod yaml;

use self::kinds::{Kind, SETTINGS};
use self::node::Node;
use self::plan::{Action, Change, Options};
use self::resource::{Key, Resource};
use self::secrets::Secrets;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column};
use crate::output::table::plain;
use crate::{Session, text};
use clap::{Args, Subcommand};
use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};

/// Export the configuration as YAML files, and apply such files
///
/// The files have accounts, users, groups, roles, registries, policies, watches, teams, signers,
/// notification endpoints, admission webhooks, identity providers and settings. Both commands require an
/// administrator.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Write the configuration of all accounts to a directory
    ///
    /// Secrets are written as references to environment variables. In a directory that already has
    /// files, only those of changed objects are rewritten.
    Export {
        /// Directory to write to; it is created if needed
        directory: PathBuf,
        /// Remove the objects that the node lacks from the files
        #[arg(long)]
        prune: bool,
    },
    /// Change the node to match the files in a directory
    ///
    /// All files are validated before the first change. Run the command again to complete an
    /// interrupted run.
    Apply(ApplyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// Directory with YAML files, or one file
    directory: PathBuf,
    /// Show the differences without changing anything; exit with 2 if there are any
    #[arg(long)]
    dry_run: bool,
    /// Delete the objects that the files lack. Accounts and assets are never deleted
    #[arg(long)]
    prune: bool,
    /// Send all secrets that are available, also for unchanged objects
    #[arg(long, conflicts_with = "dry_run")]
    update_secrets: bool,
    #[command(flatten)]
    output: ListOutput,
}

const COLUMNS: [Column<Change>; 5] = [
    column("ACTION", |row| row.action.as_str().into()),
    column("KIND", |row| row.key.kind.noun().into()),
    column("ACCOUNT", |row| row.key.account.as_str().into()),
    column("NAME", |row| row.key.name.as_str().into()),
    column("DIFFERENCES", |row| row.differences.join("; ").into()),
];

pub(crate) async fn run(session: &Session, command: ConfigCommand) -> Result<Exit, Failure> {
    match command {
        ConfigCommand::Export { directory, prune } => export(session, &directory, prune).await,
        ConfigCommand::Apply(args) => apply(session, &args).await,
    }
}

async fn export(session: &Session, directory: &Path, prune: bool) -> Result<Exit, Failure> {
    let existing = if directory.exists() { files::read(directory)? } else { Vec::new() };

    let node = Node::connect(session).await?;
    let state = node.read(|_| true).await?;

    let changed = export::write(directory, &existing, &state.resources, prune)?;

    let known: BTreeSet<&PathBuf> = existing.iter().map(|it| &it.origin.path).collect();
    for path in changed.iter().filter(|path| known.contains(path)) {
        let shown = path.display();
        match std::fs::read(path) {
            Ok(text) if text.starts_with(b"#") => {
                session.ui.warn(&format!("rewrote {shown}; its comments are now at the top"))
            }
            Ok(_) => session.ui.note(&format!("rewrote {shown}")),
            Err(_) => session.ui.note(&format!("deleted {shown}")),
        }
    }
    for old in existing.iter().filter(|it| !prune && !state.resources.contains_key(&it.key)) {
        let path = old.origin.path.display();
        session.ui.warn(&format!("the node lacks the {} of {path}; --prune removes it", old.key));
    }

    let objects = text::count(state.resources.len(), "object");
    let files = text::count(changed.len(), "file");
    session.ui.note(&format!("exported {objects} to {}; {files} changed", directory.display()));
    Ok(Exit::Ok)
}

async fn apply(session: &Session, args: &ApplyArgs) -> Result<Exit, Failure> {
    let desired = files::read(&args.directory)?;
    if desired.is_empty() {
        let message = format!("{} has no objects in .yaml or .yml files", args.directory.display());
        return Err(Failure::error(message).hint("create them with 'kedgectl config export'"));
    }

    let neighbors =
        if args.prune { files::neighbors(&args.directory, &desired)? } else { Vec::new() };
    let options =
        Options { prune: args.prune, neighbors: &neighbors, update_secrets: args.update_secrets };

    let node = Node::connect(session).await?;
    let state = node.read_for(&desired).await?;
    let mut plan = plan::plan(&desired, &state, options);
    dependents::describe(&node, &desired, &mut plan.changes).await?;

    let mut problems = validate::problems(&node, &desired, &state).await?;
    problems.extend(validate::deletions(&desired, &plan.changes)?);
    validate::require_valid(problems)?;

    if plan.undeclared_count > 0 {
        let objects = text::count(plan.undeclared_count, "object");
        session.ui.note(&format!("the files lack {objects} of the node; --prune deletes them"));
    }

    if plan.neighbor_count > 0 {
        let objects = text::count(plan.neighbor_count, "object");
        session.ui.note(&format!("--prune keeps {objects} that neighboring files declare"));
    }

    let accounts = plan::undeclared_accounts(&desired, &state);
    for name in &accounts {
        session.ui.warn(&format!("the files lack the account '{name}'; export it, or delete it with 'kedgectl account delete'"));
    }

    let lacks_settings = |account: &Resource| {
        let key = Key::new(Kind::AccountSettings, &account.key.name, SETTINGS);
        state.resources.contains_key(&key) && desired.iter().all(|it| it.key != key)
    };
    if args.directory.is_dir()
        && desired.iter().filter(|it| it.key.kind == Kind::Account).any(lacks_settings)
    {
        session.ui.note("the files lack settings, such as approval, so these are not compared; an export adds them");
    }

    if args.dry_run {
        let lacks_account = args.prune && !accounts.is_empty();
        if !(lacks_account && plan.changes.is_empty() && args.output.is_plain()) {
            show(session, &args.output, &plan.changes)?;
        }
        return Ok(if plan.changes.is_empty() && !lacks_account {
            Exit::Ok
        } else {
            Exit::GateFailed
        });
    }

    let secrets = Secrets::default();
    secrets.prepare(&mut plan.changes, session.ui)?;
    show(session, &args.output, &plan.changes)?;
    if plan.changes.is_empty() {
        return Ok(Exit::Ok);
    }

    // The caller's new password ends the login, so it is set last.
    let is_own_password = |it: &mut Change| {
        it.action == Action::UpdateSecrets
            && it.key.kind == Kind::User
            && it.key.name == state.caller
    };
    let own_password: Vec<Change> = plan.changes.extract_if(.., is_own_password).collect();

    apply::apply(session.ui, &node, plan.changes).await.into_result()?;
    let exit = verify(session, &desired, Options { update_secrets: false, ..options }).await?;

    apply::apply(session.ui, &node, own_password).await.into_result()?;
    Ok(exit)
}

/// Compares again, because a change may await approval, and a new account has a default policy.
async fn verify(
    session: &Session,
    desired: &[Resource],
    options: Options<'_>,
) -> Result<Exit, Failure> {
    let node = Node::connect(session).await?;
    let state = node.read_for(desired).await?;

    let plan = plan::plan(desired, &state, options);
    let (deletions, remaining): (Vec<_>, Vec<_>) =
        plan.changes.into_iter().partition(|change| change.action == Action::Delete);

    if remaining.is_empty() {
        apply::apply(session.ui, &node, deletions).await.into_result()?;
        return Ok(Exit::Ok);
    }

    let message = format!("the node still differs from the files\n{}", describe(&remaining));
    let hint = "a change may await approval; see 'kedgectl waiver list'";
    Err(Failure::new(Exit::GateFailed, message).hint(hint))
}

fn show(session: &Session, output: &ListOutput, changes: &[Change]) -> Result<(), Failure> {
    if !output.is_plain() {
        return output.list(session.out, "ConfigChangeList", changes, &COLUMNS);
    }

    let text = if changes.is_empty() { "No differences.\n".to_owned() } else { describe(changes) };
    session.out.print(text.as_bytes())
}

fn describe(changes: &[Change]) -> String {
    let mut text = String::new();
    for change in changes {
        let _ = writeln!(text, "{} {}", change.action.as_str(), plain(&change.key.to_string()));
        for difference in &change.differences {
            let _ = writeln!(text, "    {}", plain(difference));
        }
    }
    text
}
