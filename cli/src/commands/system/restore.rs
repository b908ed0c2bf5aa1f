//! `kedgectl system restore`: runs `kedge restore` from the same directory as this binary.

use super::passphrase::{PassphraseArgs, VARIABLE};
use crate::Session;
use crate::exit::Failure;
use std::path::PathBuf;
use std::process::Command;

/// Restore backups into a new data directory on this machine
#[derive(Debug, clap::Args)]
pub(crate) struct RestoreArgs {
    /// Backup files: a full backup and any incremental backups based on it
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// New data directory; it must be empty or not exist
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Restore for a drill: the node never syncs feeds, contacts registries or sends notifications
    /// in the background
    #[arg(long)]
    drill: bool,
    #[command(flatten)]
    passphrase: PassphraseArgs,
}

pub(super) async fn run(session: &Session, args: RestoreArgs) -> Result<(), Failure> {
    let text = args.passphrase.read(session)?;
    let own = std::env::current_exe()
        .map_err(|error| Failure::error(format!("failed to locate the kedge binary: {error}")))?;
    let kedge = own.with_file_name("kedge");
    if !kedge.is_file() {
        let what = format!("{} not found", kedge.display());
        return Err(Failure::not_found(what).hint(
            "install kedge in the same directory as kedgectl, or run 'kedge restore' directly",
        ));
    }
    let run = move || {
        let mut command = Command::new(&kedge);
        command.arg("restore").args(args.drill.then_some("--drill"));
        command.arg("--data-dir").arg(&args.data_dir).arg("--").args(&args.files);
        // Pass the passphrase in the environment. Only the owner of a process can read its
        // environment, but any user can read its arguments.
        command.env(VARIABLE, text).status().map_err(|error| Failure::file(&kedge, &error))
    };
    let status = tokio::task::spawn_blocking(run).await.map_err(Failure::error)??;
    if status.success() {
        return Ok(());
    }
    // `kedge restore` has already printed the cause.
    Err(Failure::error("kedge restore failed"))
}
