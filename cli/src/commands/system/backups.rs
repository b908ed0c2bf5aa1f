//! `kedgectl system backups`: the scheduled backups that nodes create.

use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, column, whole};
use crate::text;
use clap::Subcommand;
use kedge_api::kedge::backup::{ListBackups, RunBackup, ScheduledBackup, TestBackup};

/// List, run and test scheduled backups
#[derive(Debug, Subcommand)]
pub(crate) enum BackupsCommand {
    /// List stored backups, newest first
    #[command(visible_alias = "ls")]
    List(ListOutput),
    /// Run a backup now
    Run(ListOutput),
    /// Test that the newest backup can be restored, without affecting the cluster
    Test(ListOutput),
}

pub(super) async fn run(session: &Session, command: BackupsCommand) -> Result<(), Failure> {
    let client = session.client()?;
    let (found, output) = match command {
        BackupsCommand::List(output) => (client.call(ListBackups {}).await?, output),
        BackupsCommand::Run(output) => {
            let _stage = session.ui.stage("Backing up");
            (client.call(RunBackup {}).await?, output)
        }
        BackupsCommand::Test(output) => {
            let _stage = session.ui.stage("Test-restoring the newest backup");
            (client.call(TestBackup {}).await?, output)
        }
    };
    output.list_in(session.out, "ScheduledBackups", &found, &found.backups, &columns())?;
    match &found.to {
        None => session.ui.note(
            "scheduled backups are disabled; set work.backups.to and \
             work.backups.passphrase_file in the nodes' configuration",
        ),
        Some(to) => {
            let interval = text::count_u64(u64::from(found.interval_minutes), "minute");
            session.ui.note(&format!("backups are stored in {to} at an interval of {interval}"));
        }
    }
    if let Some(error) = &found.error {
        session.ui.note(&format!("the last backup failed: {error}"));
    }
    Ok(())
}

fn columns() -> [Column<ScheduledBackup>; 5] {
    [
        whole("BACKUP", |row| row.name.as_str().into()),
        column("CREATED", |row| row.created_at.to_string().into()),
        column("SIZE", |row| text::bytes(row.bytes).into()),
        column("RESTORE TESTED", |row| text::time_or(row.restored_at, "never").into()),
        column("TYPE", |row| match (&row.base, row.base_missing) {
            (None, _) if row.incomplete => "full, incomplete".into(),
            (Some(_), false) if row.incomplete => "incremental, incomplete".into(),
            (None, _) => "full".into(),
            (Some(_), false) => "incremental".into(),
            (Some(_), true) => "incremental, base missing".into(),
        }),
    ]
}
