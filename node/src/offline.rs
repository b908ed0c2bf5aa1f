//! `kedge restore` and `kedge recover`, which write a data directory while no node is using it.

use crate::backup_files::{BackupFiles, STANDARD_INPUT};
use crate::config::{self, Config, Flags};
use crate::debug;
use crate::environment::{self, Environment};
use anyhow::{Context, Result, anyhow, bail};
use kedge_cluster::offline::OfflineError;
use kedge_cluster::offline::backup::Passphrase;
use kedge_cluster::offline::recover::{self, RecoverOptions};
use kedge_cluster::offline::restore::{Restore, restore};
use std::fs::File;
use std::io::{BufRead as _, Read as _, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Maximum number of bytes read from a passphrase file.
const PASSPHRASE_FILE_BYTES_MAX: u64 = 4 * 1024;

const NOT_RESTORED: &str = "failed to restore the backup; nothing was restored";

/// Shown by the restore command, at each start and in the console of a drill node.
pub const DRILL_NOTICE: &str = "this is a restore drill: feed syncs, analyses, registry checks, \
                                notifications, reports and backups are disabled";

/// Commands that run without a node.
#[derive(Debug, clap::Subcommand)]
pub enum OfflineCommand {
    /// Restore a backup into a new data directory, as the first node of a new cluster
    ///
    /// Pass a full backup and any of its incremental backups, in any order. For a directory or
    /// s3://BUCKET/PREFIX, the newest scheduled backup is restored. The passphrase is read from
    /// --passphrase-file, KEDGE_BACKUP_PASSPHRASE or the file in work.backups.passphrase_file. Then
    /// start the node with 'kedge up' and add further nodes.
    Restore {
        /// Backup file, directory, s3://BUCKET/PREFIX[/FILE], or '-' for standard input
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// New data directory; must be empty or not exist [default: KEDGE_DATA_DIR]
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
        /// Configuration file with the settings in work.backups [default: KEDGE_CONFIG]
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// File with the passphrase, or '-' for standard input; if the backup is there too, the
        /// passphrase is the first line
        #[arg(long, value_name = "FILE")]
        passphrase_file: Option<PathBuf>,
        /// Restore for a drill: the node never syncs feeds, contacts registries or sends
        /// notifications in the background
        #[arg(long)]
        drill: bool,
    },
    /// Turn a stopped node into the first node of a new cluster after a permanent loss of quorum
    ///
    /// Without --unsafe-single, the command only shows what would be kept. Writes that other nodes
    /// acknowledged but this node never received are lost. See docs/guides/lost-quorum.md.
    Recover {
        /// Data directory of the node
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
        /// Perform the recovery instead of a dry run
        #[arg(long)]
        unsafe_single: bool,
    },
    /// Inspect the data directory of a stopped node
    #[command(subcommand)]
    Debug(debug::DebugCommand),
}

/// Runs a command and writes its output to `out`. On failure, data directories are left unchanged.
pub fn run(verb: OfflineCommand, environment: &mut Environment, out: &mut dyn Write) -> Result<()> {
    match verb {
        OfflineCommand::Restore { files, data_dir, config, passphrase_file, drill } => {
            // Remove the secret immediately, so that no other code can read or print it.
            let variable = environment.remove(environment::BACKUP_PASSPHRASE);
            let data_dir = resolve_data_dir(data_dir, environment)?;
            let flags = Flags { config, ..Flags::default() };
            let load_config = || Ok(config::for_this_process(config::load(&flags, environment)?));

            let passphrase_file = match (passphrase_file, &variable) {
                (None, None) => configured_passphrase_file(load_config()?),
                (file, _) => file,
            };
            let shares_input = files.iter().any(|file| file == Path::new(STANDARD_INPUT));
            let passphrase = passphrase(passphrase_file.as_deref(), variable, shares_input)?;

            // Refuse before a long download.
            if let Ok(Some(_)) = kedge_cluster::identity_of(&data_dir) {
                return Err(OfflineError::NotEmpty { path: data_dir }).context(NOT_RESTORED);
            }
            let files =
                BackupFiles::collect(&files, &data_dir, &load_config).context(NOT_RESTORED)?;
            run_restore(&files.paths, &data_dir, &passphrase, drill, out)
        }
        OfflineCommand::Recover { data_dir, unsafe_single } => {
            run_recover(&resolve_data_dir(data_dir, environment)?, unsafe_single, out)
        }
        OfflineCommand::Debug(verb) => debug::run(verb, environment, out),
    }
}

/// Returns the data directory from the flag or the environment. There is no default, because
/// running these commands on the wrong directory would be harmful.
pub(crate) fn resolve_data_dir(
    flag: Option<PathBuf>,
    environment: &Environment,
) -> Result<PathBuf> {
    let variable = || environment.get(environment::DATA_DIR).map(PathBuf::from);
    flag.or_else(variable).context("no data directory specified; pass --data-dir DIR")
}

fn configured_passphrase_file(config: Config) -> Option<PathBuf> {
    Some(config.work.backups.passphrase_file).filter(|path| !path.as_os_str().is_empty())
}

/// If `shares_input` is set, the backup follows the first line of standard input.
fn passphrase(
    file: Option<&Path>,
    variable: Option<String>,
    shares_input: bool,
) -> Result<Passphrase> {
    let bytes = match (file, variable) {
        (Some(path), _) => {
            let mut bytes = Vec::new();
            let limit = PASSPHRASE_FILE_BYTES_MAX;
            let read = if path != Path::new(STANDARD_INPUT) {
                File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes))
            } else if shares_input {
                std::io::stdin().lock().take(limit).read_until(b'\n', &mut bytes)
            } else {
                std::io::stdin().lock().take(limit).read_to_end(&mut bytes)
            };
            read.with_context(|| format!("passphrase file {}", path.display()))?;

            if shares_input && path == Path::new(STANDARD_INPUT) {
                return Passphrase::new(bytes)
                    .context("the first line of standard input must be the passphrase");
            }
            bytes
        }
        (None, Some(text)) => text.into_bytes(),
        (None, None) => bail!(
            "no passphrase specified; pass --passphrase-file or set {}",
            environment::BACKUP_PASSPHRASE
        ),
    };
    Ok(Passphrase::new(bytes)?)
}

pub(crate) fn now_ms() -> i64 {
    kedge_cluster::options::system_clock()()
}

/// Describes the user who runs this process, for the new cluster's first event.
fn operator() -> String {
    match std::fs::metadata("/proc/self") {
        Ok(process) => format!("user id {} of the machine", process.uid()),
        Err(_) => "a user of the machine".to_owned(),
    }
}

fn run_restore(
    files: &[PathBuf],
    data_dir: &Path,
    passphrase: &Passphrase,
    is_drill: bool,
    out: &mut dyn Write,
) -> Result<()> {
    let (now_ms, by) = (now_ms(), operator());

    // The error's text already includes its cause.
    let restored = restore(&Restore { files, data_dir, passphrase, now_ms, by: &by })
        .map_err(|error| anyhow!("{NOT_RESTORED}: {error}"))?;
    if is_drill {
        kedge_cluster::mark_drill(data_dir).context(
            "the backup was restored, but the directory could not be marked as a drill; \
                 delete it and retry",
        )?;
    }
    let age = age(now_ms - restored.backup_created_ms);
    writeln!(out, "restored      backup {}", restored.backup)?;
    writeln!(out, "              created {} ({age} ago)", time(restored.backup_created_ms))?;
    writeln!(out, "              of cluster {}", restored.backup_cluster)?;
    writeln!(out, "              at log index {}", restored.backup_index)?;
    let (count, bytes) = (restored.blobs_count, restored.blob_bytes);
    writeln!(out, "blobs         {count}, {bytes} bytes, all verified")?;
    if restored.lost_count > 0 {
        writeln!(out, "incomplete    lost before the backup: {} blobs", restored.lost_count)?;
        writeln!(out, "              after the start, run: kedgectl system repair")?;
    }
    writeln!(out, "jobs          {} requeued", restored.jobs_released_count)?;
    if restored.messages_held_count > 0 {
        writeln!(
            out,
            "notifications {} held, because they may have been",
            restored.messages_held_count
        )?;
        writeln!(
            out,
            "              sent after the backup: kedgectl notification list --state held"
        )?;
    }
    writeln!(out, "new cluster   {}", restored.cluster)?;
    writeln!(out, "review        passwords and credentials are as of the backup; any that were")?;
    writeln!(out, "              changed or revoked since are valid again until you change them")?;
    for user in &restored.users {
        writeln!(out, "  user        {user}")?;
    }
    for registry in &restored.registries {
        writeln!(out, "  registry    {registry}")?;
    }
    for key in &restored.api_keys {
        writeln!(out, "  API key     {key}")?;
    }
    for key in &restored.worker_keys {
        writeln!(out, "  worker key  {key}")?;
    }
    for signer in &restored.signers {
        writeln!(out, "  signer      {signer}")?;
    }
    if is_drill {
        writeln!(out, "drill         {DRILL_NOTICE}")?;
    }
    writeln!(out, "next          kedge up --data-dir {}", data_dir.display())?;
    Ok(())
}

fn run_recover(data_dir: &Path, unsafe_single: bool, out: &mut dyn Write) -> Result<()> {
    if let Some(aside) = recover::resume(data_dir)? {
        writeln!(out, "finished      an interrupted recovery")?;
        writeln!(out, "old files     {}", aside.display())?;
        writeln!(out, "next          kedge up --data-dir {}", data_dir.display())?;
        return Ok(());
    }
    let survey = recover::preview(data_dir)?;
    // Zero means that a damaged identity file did not provide the value.
    let known = |is_known: bool, text: String| if is_known { text } else { "unknown".to_owned() };
    let cluster = known(survey.cluster.0 != [0; 16], survey.cluster.to_string());
    writeln!(out, "cluster       {cluster}")?;
    writeln!(out, "this node     {}", known(survey.node.0 != 0, survey.node.to_string()))?;
    writeln!(out, "agreed        up to log index {}", survey.agreed_index)?;
    if survey.last_index > survey.agreed_index {
        let first = survey.agreed_index + 1;
        writeln!(out, "also kept     {first} to {}, whether committed or not", survey.last_index)?;
    }
    if let Some(at_ms) = survey.last_at_ms {
        writeln!(out, "last command  {} ({} ago)", time(at_ms), age(now_ms() - at_ms))?;
    }
    writeln!(
        out,
        "lost          any writes that other nodes acknowledged after {}",
        survey.last_index
    )?;
    if !unsafe_single {
        writeln!(out, "dry run       nothing was changed")?;
        writeln!(
            out,
            "next          if a quorum can never return, run again with --unsafe-single"
        )?;
        return Ok(());
    }
    let (now_ms, by) = (now_ms(), operator());
    let recovered = recover::recover(&RecoverOptions { data_dir, now_ms, by: &by })
        .context("failed to recover the node")?;
    writeln!(out, "new cluster   {}", recovered.cluster)?;
    writeln!(out, "jobs          {} requeued", recovered.jobs_released_count)?;
    writeln!(out, "old files     {}", recovered.aside.display())?;
    writeln!(
        out,
        "              never start the other old nodes where the new cluster's clients can \
         reach them;"
    )?;
    writeln!(out, "              erase their data and add them again with join tokens")?;
    writeln!(out, "next          kedge up --data-dir {}", data_dir.display())?;
    Ok(())
}

/// Formats Unix milliseconds as RFC 3339 in UTC.
pub(crate) fn time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms)
        .map_or_else(|_| format!("{ms} ms"), |time| time.to_string())
}

/// Formats a duration in its two largest units.
fn age(ms: i64) -> String {
    let seconds = ms.max(0) / 1_000;
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min"),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_human_readable() {
        assert_eq!(time(1_800_000_000_000), "2027-01-15T08:00:00Z");
        assert_eq!(age(-5), "0 s");
        assert_eq!(age(59_999), "59 s");
        assert_eq!(age(3_599_000), "59 min");
        assert_eq!(age(7_260_000), "2 h 1 min");
        assert_eq!(age(90_000_000), "1 d 1 h");
    }

    #[test]
    fn a_passphrase_comes_from_a_file_or_the_environment() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("p");
        std::fs::write(&path, "from the file, long\n").unwrap();
        let variable = || Some("from the environment".to_owned());
        let read = |file, variable| passphrase(file, variable, false).map(|p| p.expose().to_vec());
        assert_eq!(read(Some(path.as_path()), variable()).unwrap(), b"from the file, long");
        assert_eq!(read(None, variable()).unwrap(), b"from the environment");
        let missing = read(None, None).unwrap_err().to_string();
        assert!(missing.contains("KEDGE_BACKUP_PASSPHRASE"), "{missing}");
        let absent = dir.path().join("absent");
        assert!(format!("{:#}", read(Some(&absent), None).unwrap_err()).contains("absent"));
    }

    #[test]
    fn a_dry_recovery_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let mut out = Vec::new();
        let error = run_recover(dir.path(), true, &mut out).unwrap_err().to_string();
        assert!(error.contains("not a node's data directory"), "{error}");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
