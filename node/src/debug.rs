//! `kedge debug`: read-only inspection of a stopped node's data directory. Never prints secrets.

use crate::environment::Environment;
use crate::offline::{resolve_data_dir, time};
use anyhow::{Result, bail};
use kedge_cluster::offline::inspect::{InspectedState, Inspection, LogLine};
use serde_json::json;
use std::io::{self, Write};
use std::path::PathBuf;

/// Subcommands of `kedge debug`.
#[derive(Debug, clap::Subcommand)]
pub enum DebugCommand {
    /// List log entries with their index, term, leader, size, time, type and caller
    Log {
        #[command(flatten)]
        at: InspectArgs,
        /// Index of the first entry
        #[arg(long, value_name = "INDEX", default_value_t = 0)]
        from: u64,
        /// Index of the last entry
        #[arg(long, value_name = "INDEX", default_value_t = u64::MAX, hide_default_value = true)]
        to: u64,
    },
    /// Show the size of each keyspace, or the rows of one keyspace
    Store {
        #[command(flatten)]
        at: InspectArgs,
        /// Keyspace whose rows to list
        keyspace: Option<String>,
        /// Maximum number of rows
        #[arg(long, value_name = "COUNT", default_value_t = 100)]
        limit: usize,
    },
    /// List all jobs
    Jobs {
        #[command(flatten)]
        at: InspectArgs,
    },
}

/// The data directory and output format.
#[derive(Debug, clap::Args)]
pub struct InspectArgs {
    /// Data directory of the node
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(
    verb: DebugCommand,
    environment: &Environment,
    out: &mut dyn Write,
) -> Result<()> {
    match verb {
        DebugCommand::Log { at, from, to } => {
            let inspection = Inspection::open(&resolve_data_dir(at.data_dir, environment)?)?;
            log(&inspection, from, to, at.json, out)
        }
        DebugCommand::Store { at, keyspace, limit } => {
            let inspection = Inspection::open(&resolve_data_dir(at.data_dir, environment)?)?;
            let state = inspection.state()?;
            match keyspace {
                None => keyspaces(&state, at.json, out),
                Some(name) => rows(&state, &name, limit, at.json, out),
            }
        }
        DebugCommand::Jobs { at } => {
            let inspection = Inspection::open(&resolve_data_dir(at.data_dir, environment)?)?;
            jobs(&inspection.state()?, at.json, out)
        }
    }
}

fn log(
    inspection: &Inspection,
    from: u64,
    to: u64,
    as_json: bool,
    out: &mut dyn Write,
) -> Result<()> {
    if !as_json {
        let facts = inspection.facts();
        let identity = facts.identity;
        writeln!(out, "cluster {}, {}", identity.cluster, identity.node)?;
        for (index, bytes) in facts.snapshots {
            writeln!(out, "snapshot up to {index}, {bytes} bytes")?;
        }
        let purged =
            facts.purged_index.map_or_else(|| "none".to_owned(), |index| index.to_string());
        writeln!(out, "log of {} bytes, purged up to: {purged}", facts.log_bytes)?;
        writeln!(out, "{}", log_row(["INDEX", "TERM", "LEADER", "BYTES", "AT", "KIND", "BY"]))?;
    }
    // After a write error, such as a pipe closed by `head`, printing stops but reading continues.
    let mut written: io::Result<()> = Ok(());
    inspection.log(from, to, |line| {
        if written.is_ok() {
            written = write_line(&line, as_json, out);
        }
    })?;
    Ok(written?)
}

fn write_line(line: &LogLine, as_json: bool, out: &mut dyn Write) -> io::Result<()> {
    let at = line.at_ms.map(time);
    if as_json {
        let object = json!({
            "index": line.index, "term": line.term, "leader": line.leader.to_string(),
            "kind": line.kind, "bytes": line.bytes, "at": at, "by": line.by,
        });
        return writeln!(out, "{object}");
    }
    let row = log_row([
        &line.index.to_string(),
        &line.term.to_string(),
        &line.leader.to_string(),
        &line.bytes.to_string(),
        at.as_deref().unwrap_or("-"),
        &line.kind,
        line.by.as_deref().unwrap_or("-"),
    ]);
    writeln!(out, "{row}")
}

fn log_row([index, term, leader, bytes, at, kind, by]: [&str; 7]) -> String {
    format!("{index:>10} {term:>6} {leader:<10} {bytes:>8} {at:<24} {kind:<20} {by}")
}

fn keyspaces(state: &InspectedState, as_json: bool, out: &mut dyn Write) -> Result<()> {
    let lines = state.keyspaces()?;
    if as_json {
        for line in lines {
            let object = json!({
                "keyspace": line.name, "keys_count": line.keys_count, "bytes": line.bytes,
            });
            writeln!(out, "{object}")?;
        }
        return Ok(());
    }
    writeln!(out, "state up to log index {}", state.index)?;
    writeln!(out, "{:<18} {:>10} {:>14}", "KEYSPACE", "KEYS", "BYTES")?;
    for line in lines {
        writeln!(out, "{:<18} {:>10} {:>14}", line.name, line.keys_count, line.bytes)?;
    }
    Ok(())
}

fn rows(
    state: &InspectedState,
    name: &str,
    limit: usize,
    as_json: bool,
    out: &mut dyn Write,
) -> Result<()> {
    let Some(rows) = state.rows(name, limit)? else {
        bail!("unknown keyspace {name}; run 'kedge debug store' to list keyspaces");
    };
    for (key, row) in rows {
        if as_json {
            writeln!(out, "{}", json!({ "key": key, "row": row }))?;
        } else {
            writeln!(out, "{key}  {row}")?;
        }
    }
    Ok(())
}

fn jobs(state: &InspectedState, as_json: bool, out: &mut dyn Write) -> Result<()> {
    if !as_json {
        let header =
            ["JOB", "KIND", "STATE", "TRIES", "HOLDER", "ACCOUNT", "UPDATED", "LAST ERROR"];
        writeln!(out, "{}", job_row(header))?;
    }
    for job in state.jobs()? {
        let holder = job.lease.as_ref().map(|lease| lease.node.to_string());
        let failure = job.failure.as_ref().map(|failure| &failure.message);
        let (kind, state) = (job.task.kind().as_str(), job.state.as_str());
        let updated = time(job.last_updated.0);
        if as_json {
            let object = json!({
                "job": job.id.0, "kind": kind, "state": state, "attempts": job.attempts,
                "epoch": job.epoch.0, "holder": holder, "account": job.account.0,
                "updated": updated, "last_error": failure,
            });
            writeln!(out, "{object}")?;
            continue;
        }
        let row = job_row([
            &job.id.to_string(),
            kind,
            state,
            &job.attempts.to_string(),
            holder.as_deref().unwrap_or("-"),
            &job.account.0,
            &updated,
            failure.map_or("-", String::as_str),
        ]);
        writeln!(out, "{row}")?;
    }
    Ok(())
}

fn job_row([job, kind, state, tries, holder, account, updated, error]: [&str; 8]) -> String {
    format!(
        "{job:>12} {kind:<11} {state:<9} {tries:>5} {holder:<10} {account:<16} {updated:<24} {error}"
    )
}
