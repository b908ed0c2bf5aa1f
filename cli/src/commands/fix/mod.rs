//! `kedgectl fix`: makes the changes of a directory's fix plan in a temporary copy, and proves each with a scan.
//!
//! `upgrade` derives one project's change from a step of the plan. `methods` tries the ways to make it, smallest
//! first, with the package manager from `managers`. `proof` decides whether the result stands. `files` records and
//! undoes the changes, which `editors` and `ranges` compute, and `summary` describes the result.

mod editors;
mod files;
mod managers;
mod maven;
mod methods;
mod proof;
mod ranges;
mod requirements;
mod summary;
mod upgrade;

use super::scan::ScanArgs;
use super::scan::trial::{Scanner, Trial};
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::limits::FIX_STEPS_MAX;
use clap::{Arg, Args};
use files::Files;
use kedge_assess::GateResult;
use methods::{Bench, Outcome};
use std::collections::HashSet;
use std::path::PathBuf;
use summary::Summary;
use upgrade::Upgrade;

const NOTES: &str = "\
The other flags of 'kedgectl scan' work too. With a gate, only the changes that it requires are made.
This command runs the project's package manager, which reads the project's configuration.";

/// The flags of `scan` that the help of this command shows.
const SHOWN_FLAGS: [&str; 9] = [
    "target",
    "fail_on",
    "fail_on_kev",
    "policy",
    "dev",
    "fetch_poms",
    "apply",
    "allow_major",
    "summary",
];

/// Upgrade a project's vulnerable dependencies, and verify each change with a scan
#[derive(Debug, Args)]
#[command(after_help = NOTES, mut_args = adapt_flag)]
pub(crate) struct FixArgs {
    /// Write the changed files. Without this flag, only print the changes
    #[arg(long)]
    apply: bool,
    /// Allow major upgrades, and upgrades that need a later runtime
    #[arg(long)]
    allow_major: bool,
    /// Also write the Markdown summary to this file
    #[arg(long, value_name = "FILE")]
    summary: Option<PathBuf>,
    #[command(flatten)]
    scan: ScanArgs,
}

fn adapt_flag(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "target" => flag
            .required(false)
            .default_value(".")
            .value_name("DIRECTORY")
            .help("Directory of the project"),
        name if SHOWN_FLAGS.contains(&name) => flag,
        _ => flag.hide(true),
    }
}

pub(crate) async fn run(session: &Session, args: FixArgs) -> Result<Exit, Failure> {
    let scanner = Scanner::new(session, args.scan).await?;
    let files = Files::copy_of(&scanner.directory)?;
    let mut bench = Bench {
        files,
        scanner: &scanner,
        session: session.muted(),
        allows_major: args.allow_major,
    };

    let mut trial = scanner.scan(session, bench.files.root()).await?;
    if maven::resolve_first(session, &bench, &trial).await {
        trial = bench.scan().await?;
    }

    let mut summary = Summary::new(&trial);
    let mut tried = HashSet::new();
    while let Some(upgrade) = next_upgrade(&trial, &mut tried, args.allow_major) {
        let stage = session.ui.stage(&format!("Upgrading {}", upgrade.name));
        let (outcome, after) = bench.attempt(&upgrade, &trial).await?;
        stage.done(
            outcome.title(),
            &format!("{} {} in {}", upgrade.name, upgrade.from, upgrade.project),
        );

        summary.add(upgrade, outcome, &trial, after.as_ref());
        trial = after.unwrap_or(trial);
    }

    let changes = bench.files.changes()?;
    let markdown = summary.markdown(&trial, !changes.is_empty());
    if let Some(path) = &args.summary {
        std::fs::write(path, &markdown).map_err(|error| Failure::file(path, &error))?;
    }
    session.out.print(format!("{markdown}{}", files::diff(&changes)).as_bytes())?;

    if args.apply {
        files::apply(&scanner.directory, &changes)?;
    }
    if !changes.is_empty() {
        let count = crate::text::count(changes.len(), "file");
        let next = if args.apply {
            "changed; install the dependencies and run your tests"
        } else {
            "would change; add --apply to write them"
        };
        session.ui.note(&format!("{count} {next}"));
    }

    let has_failure =
        summary.open(&trial).any(|(_, outcome)| matches!(outcome, Outcome::Failed(_)));
    Ok(match trial.gate {
        Some(GateResult::Failed { .. }) => Exit::GateFailed,
        Some(GateResult::Incomplete { .. }) => Exit::Error,
        Some(GateResult::Passed) | None if has_failure => Exit::Error,
        Some(GateResult::Passed) | None => Exit::Ok,
    })
}

/// Returns the most important upgrade that has not been tried. Each accepted change gives a new plan.
fn next_upgrade(
    trial: &Trial,
    tried: &mut HashSet<[String; 3]>,
    allows_major: bool,
) -> Option<Upgrade> {
    if tried.len() >= FIX_STEPS_MAX {
        return None;
    }

    let upgrades = upgrade::all(trial, allows_major);
    upgrades
        .into_iter()
        .find(|it| tried.insert([it.project.clone(), it.name.clone(), it.from.clone()]))
}
