//! `kedgectl audit`.

mod verify;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::output::list::{Column, ListOutput, column, wide, wraps};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::audit::{
    AccessEntry, AccessEntryKind, AccessRights, AuditChange, AuditExportPage, AuditExportQuery,
    AuditOutcome, AuditQuery, AuditRecord, ExportAuditRecords, GetAccessReview, GetAuditKey,
    GetRetention, ListAuditRecords, RetentionUpdate, UpdateRetention,
};
use kedge_client::Client;
use kedge_fetch::bundle::PublicKey;
use std::path::{Path, PathBuf};
use verify::{Line, Verifier};

/// View, export and verify the audit log
#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// List the newest records
    List(ListArgs),
    /// Export records and their signed checkpoints as JSON Lines
    Export(PeriodArgs),
    /// List every user, API key and trust rule with its effective rights and last use
    Access(ListOutput),
    /// Verify the signatures and check that no record was changed or removed
    Verify(VerifyArgs),
    /// Print the public key that verifies exports
    Key,
    /// Show or change the retention of audit records, events and admission decisions
    Retention(RetentionArgs),
}

#[derive(Debug, Default, Args)]
pub(crate) struct PeriodArgs {
    /// Include only records from this time on: a duration (30d), date (2027-01-01) or RFC 3339 time
    #[arg(long, value_name = "TIME", value_parser = text::since)]
    since: Option<String>,
    /// Include only records before this time
    #[arg(long, value_name = "TIME", value_parser = text::since)]
    until: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Maximum number of records (up to 1000)
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    limit: u32,
    /// Filter by user
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Filter by outcome
    #[arg(long, value_name = "OUTCOME", value_parser = ["done", "rejected"])]
    outcome: Option<String>,
    /// Show only records whose account, address, request ID, operation, path, subject or changes
    /// contain this text
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// Show only records before this record number
    #[arg(long, value_name = "NUMBER")]
    before: Option<u64>,
    #[command(flatten)]
    period: PeriodArgs,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// Exported log, or - for standard input (default: the node's log)
    file: Option<PathBuf>,
    /// Public key from 'kedgectl audit key' (default: request it from the node)
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Accept an export of a period, which lacks the start or the end of the log
    #[arg(long, requires = "file")]
    period: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RetentionArgs {
    /// Keep this many of the newest audit records
    #[arg(long, value_name = "COUNT")]
    audit_records: Option<u64>,
    /// Also keep this many older audit records of changes to accounts, users, roles, keys and the
    /// cluster
    #[arg(long, value_name = "COUNT")]
    access_changes: Option<u64>,
    /// Keep this many of the newest events per account
    #[arg(long, value_name = "COUNT")]
    events: Option<u64>,
    /// Also keep this many older admission decisions per account
    #[arg(long, value_name = "COUNT")]
    admission_decisions: Option<u64>,
    /// In addition to those admission decisions, keep this many older breakglass decisions per
    /// account
    #[arg(long, value_name = "COUNT")]
    breakglass_decisions: Option<u64>,
    #[command(flatten)]
    output: ListOutput,
}

/// Records per request.
const PAGE: u32 = 1_000;

async fn list(session: &Session, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { limit, username, outcome, text, before, period, output } = args;
    let PeriodArgs { since, until } = period;
    let outcome = outcome
        .map(|word| if word == "done" { AuditOutcome::Done } else { AuditOutcome::Rejected });
    let limit = limit.clamp(1, PAGE);
    let mut query = AuditQuery {
        after: None,
        limit: Some(limit),
        before,
        username,
        outcome,
        text,
        since,
        until,
    };
    let (client, mut records) = (session.client()?, Vec::new());
    while records.len() < limit as usize {
        let page = client.call(ListAuditRecords { query: query.clone() }).await?;
        records.extend(page.records.into_iter().rev());
        query.before = page.next_before;
        if query.before.is_none() {
            break;
        }
    }
    records.truncate(limit as usize);
    output.list(session.out, "AuditRecordList", &records, &columns())
}

pub(crate) async fn run(session: &Session, command: AuditCommand) -> Result<Exit, Failure> {
    match command {
        AuditCommand::List(args) => list(session, args).await?,
        AuditCommand::Export(period) => {
            let print = |line: Line| session.out.stream(&line.encode()?);
            each_signed(&session.client()?, period, print).await?;
        }
        AuditCommand::Access(output) => {
            let review = session.client()?.call(GetAccessReview {}).await?;
            let columns = access_columns();
            output.list_in(session.out, "AccessReview", &review, &review.entries, &columns)?;
        }
        AuditCommand::Verify(args) => verify(session, args).await?,
        AuditCommand::Key => session.out.print(node_key(session).await?.as_bytes())?,
        AuditCommand::Retention(args) => retention(session, args).await?,
    }
    Ok(Exit::Ok)
}

async fn verify(session: &Session, args: VerifyArgs) -> Result<(), Failure> {
    // Never take the key from the export: a forger would supply both the key and the signatures.
    let (pem, source) = match &args.key {
        Some(file) => (input::document(file)?, file.display().to_string()),
        None => {
            let hint =
                "pass the public key with --key, or log in to an upgraded node of the cluster";
            let key = node_key(session).await.map_err(|failure| failure.hint(hint))?;
            (key.into_bytes(), "the node".to_owned())
        }
    };
    let keys = PublicKey::all_from_pem(&pem)
        .map_err(|error| Failure::error(format!("public key from {source}: {error}")))?;
    let mut verifier = Verifier::new(keys, args.period);
    match &args.file {
        Some(file) => read(file, &mut verifier)?,
        None => {
            each_signed(&session.client()?, PeriodArgs::default(), |line| verifier.add(line))
                .await?
        }
    }
    if let Some(period) = verifier.period().filter(|_| args.period) {
        session.ui.note(&period);
    }
    session.ui.note(&match verifier.finish()? {
        (0, _) if args.file.is_some() => return Err(verify::empty()),
        (0, _) => "the audit log is empty".to_owned(),
        (1, end) => format!(
            "record {} is intact; cluster {} signed it at {} with key {} from {source}",
            end.last, end.cluster, end.at, end.key_id
        ),
        (count, end) => format!(
            "{count} records up to {} are intact; cluster {} signed them at {} with key {} from {source}",
            end.last, end.cluster, end.at, end.key_id
        ),
    });
    Ok(())
}

async fn node_key(session: &Session) -> Result<String, Failure> {
    Ok(session.client()?.call(GetAuditKey {}).await?.public_key)
}

async fn retention(session: &Session, args: RetentionArgs) -> Result<(), Failure> {
    let RetentionArgs {
        audit_records,
        access_changes,
        events,
        admission_decisions,
        breakglass_decisions,
        output,
    } = args;
    let update = RetentionUpdate {
        audit_records,
        access_changes,
        events,
        admission_decisions,
        breakglass_decisions,
    };
    let client = session.client()?;
    let kept = match update == RetentionUpdate::default() {
        true => client.call(GetRetention {}).await?,
        false => client.call(UpdateRetention { body: update }).await?,
    };
    let facts = [
        ("Audit records", kept.audit_records),
        ("Access changes", kept.access_changes),
        ("Events", kept.events),
        ("Admission decisions", kept.admission_decisions),
        ("Breakglass decisions", kept.breakglass_decisions),
    ];
    let facts = facts.map(|(name, count)| (name, count.to_string().into()));
    output.object(session.out, "Retention", &kept, facts.into())
}

/// Calls `take` with every record of the period, oldest first, and with the checkpoint of each page.
async fn each_signed(
    client: &Client,
    PeriodArgs { since, until }: PeriodArgs,
    mut take: impl FnMut(Line) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut after = 0;
    loop {
        let query =
            AuditExportQuery { after: Some(after), since: since.clone(), until: until.clone() };
        let AuditExportPage { records, checkpoint } =
            client.call(ExportAuditRecords { query }).await?;
        let last = checkpoint.last;
        let is_end = checkpoint.is_end || until.is_some() && records.len() < PAGE as usize;
        records.into_iter().map(Line::Record).try_for_each(&mut take)?;
        take(Line::Checkpoint { checkpoint })?;
        if is_end {
            return Ok(());
        }
        if last <= after {
            return Err(Failure::error(format!(
                "the node returned no audit records after record {after}"
            )));
        }
        after = last;
    }
}

fn read(file: &Path, verifier: &mut Verifier) -> Result<(), Failure> {
    let bytes = input::document(file)?;
    for (index, line) in bytes.split(|byte| *byte == b'\n').enumerate() {
        if line.trim_ascii().is_empty() {
            continue;
        }
        let line = Line::decode(line).ok_or_else(|| {
            let place = format!("{}, line {}", file.display(), index + 1);
            verify::broken(format!(
                "{place} is neither an audit record nor a checkpoint, or has added fields"
            ))
        })?;
        verifier.add(line)?;
    }
    Ok(())
}

/// Lists the changes, and names each object once.
fn describe_changes(record: &AuditRecord) -> String {
    let of_object = |changes: &[AuditChange]| {
        let describe =
            |AuditChange { field, before, after, .. }: &AuditChange| match (&**before, &**after) {
                ("", _) => format!("{field} = {after}"),
                (_, "") => format!("{field} was {before}"),
                (_, _) => format!("{field} {before} -> {after}"),
            };
        let fields: Vec<String> = changes.iter().map(describe).collect();
        format!("{}: {}", changes[0].object, fields.join(", "))
    };
    record
        .changes
        .chunk_by(|a, b| a.object == b.object)
        .map(of_object)
        .collect::<Vec<_>>()
        .join("; ")
}

fn describe_rights(entry: &AccessEntry) -> String {
    let describe = |rights: &AccessRights| {
        let team = rights.team.as_ref().map(|team| format!("/{team}")).unwrap_or_default();
        let scope =
            rights.scope.as_ref().map(|role| format!(" (scope {role})")).unwrap_or_default();
        format!("{}@{}{team}{scope}", rights.roles.join("+"), rights.account)
    };
    entry.rights.iter().map(describe).collect::<Vec<_>>().join(" ")
}

fn access_columns() -> [Column<AccessEntry>; 9] {
    [
        column("USER", |row| row.username.as_str().into()),
        column("KEY", |row| if row.kind == AccessEntryKind::Key { &*row.name } else { "" }.into()),
        column("LOGIN", |row| row.login.as_str().into()),
        column("STATUS", |row| row.status.as_str().into()),
        wraps("RIGHTS", |row| describe_rights(row).into()),
        column("LAST USED", |row| row.last_used_at.map(text::date).unwrap_or_default().into()),
        wide("ACCOUNT", |row| row.account.as_str().into()),
        wide("CREATED", |row| text::date(row.created_at).into()),
        wide("UNTIL", |row| row.expires_at.map(text::date).unwrap_or_default().into()),
    ]
}

fn columns() -> [Column<AuditRecord>; 11] {
    [
        column("WHEN", |row| text::ago_text(&row.at).into()),
        column("USER", |row| row.user.as_str().into()),
        wide("KEY", |row| row.api_key.as_str().into()),
        column("ACCOUNT", |row| row.account.as_str().into()),
        column("OPERATION", |row| row.operation.as_str().into()),
        column("SUBJECT", |row| row.subject.as_str().into()),
        column("OUTCOME", |row| row.outcome.as_str().into()),
        column("ADDRESS", |row| row.address.as_str().into()),
        wide("CHANGES", |row| describe_changes(row).into()),
        wide("REQUEST", |row| row.request_id.as_str().into()),
        wide("PATH", |row| row.path.as_str().into()),
    ]
}
