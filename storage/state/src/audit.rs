//! The audit log: numbered records, each of which includes the hash of the previous record.
//!
//! A record's *origin* identifies the HTTP request, and its *subject* names the changed object if
//! the request path does not. `changes` lists the changed fields, `groups` builds the subjects of group
//! changes, and `retention` prunes old records.

mod changes;
mod groups;
mod retention;

pub use changes::within_limit;
pub(crate) use retention::prune;
pub use retention::{dropped_through, retention};

use crate::apply::{Result, Work, cut, reject};
use crate::row::{self, StateError, at, rows};
use kedge_artifact::attestation::SigningMethod;
use kedge_artifact::time::Timestamp;
use kedge_model::admission;
use kedge_model::application;
use kedge_model::approval;
use kedge_model::archive;
use kedge_model::audit::{
    Answer, Attempt, AuditRecord, AuditRecordV1, CHANGES_LEVEL, Change, FieldChange, Origin,
    RETENTION_SINCE, Retention,
};
use kedge_model::command::entities::Change as Entity;
use kedge_model::command::{Command, Outcome, Response};
use kedge_model::decision;
use kedge_model::exception;
use kedge_model::group;
use kedge_model::import;
use kedge_model::inventory;
use kedge_model::key;
use kedge_model::lifecycle;
use kedge_model::limits::{ATTEMPTS_MAX, AUDIT_TEXT_BYTES_MAX, PAGE_ROWS_MAX};
use kedge_model::loss;
use kedge_model::message;
use kedge_model::notification;
use kedge_model::own_role;
use kedge_model::provider;
use kedge_model::reach;
use kedge_model::rejection::RejectionCode;
use kedge_model::role;
use kedge_model::scan;
use kedge_model::source;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::{exposure, history, limited_user, trust};
use kedge_storage::kv::{View, prefix_end};

rows! {
    AuditRecord => Audit, 2, "audit record", [], earlier [1: AuditRecordV1 => CHANGES_LEVEL];
    Retention => System, 1, "retention", [];
}

fn newest(view: &dyn View) -> std::result::Result<Option<AuditRecord>, StateError> {
    Ok(latest(view, 1)?.pop())
}

/// Returns the newest `limit` records, oldest first.
pub fn latest(view: &dyn View, limit: usize) -> std::result::Result<Vec<AuditRecord>, StateError> {
    let prefix = at::audit().build();
    let mut found = view.range(&prefix, prefix_end(&prefix).as_deref(), true, limit)?;
    found.reverse();
    found.iter().map(|(_, bytes)| row::decode(bytes)).collect()
}

/// Returns the records after `number`, oldest first.
pub fn after(
    view: &dyn View,
    number: u64,
    limit: usize,
) -> std::result::Result<Vec<AuditRecord>, StateError> {
    let after = at::audit_record(number).build();
    let found = row::page::<AuditRecord>(view, at::audit(), Some(&after), limit)?;
    Ok(found.into_iter().map(|(_, record)| record).collect())
}

/// Returns the number of the first record after `number` whose time is selected. The search is linear,
/// because rejections are written late, with their own times.
pub fn first_after(
    view: &dyn View,
    mut number: u64,
    is_selected: impl Fn(Timestamp) -> bool,
) -> std::result::Result<Option<u64>, StateError> {
    loop {
        let page = after(view, number, PAGE_ROWS_MAX)?;
        if let Some(found) = page.iter().find(|record| is_selected(record.at)) {
            return Ok(Some(found.number));
        }

        let Some(last) = page.last() else { return Ok(None) };
        number = last.number;
    }
}

/// The content of a record to append.
struct RecordDraft<'a> {
    at: Timestamp,
    user: &'a str,
    account: &'a AccountName,
    origin: &'a Origin,
    subject: String,
    outcome: &'a str,
    changes: Vec<FieldChange>,
    api_key: &'a str,
}

fn append(work: &mut Work<'_, '_>, fact: RecordDraft<'_>) -> Result<()> {
    let previous = newest(&work.txn)?;
    let short = |text: &str| cut(text, AUDIT_TEXT_BYTES_MAX);
    let record = AuditRecord {
        number: previous.as_ref().map_or(1, |previous| previous.number + 1),
        at: fact.at,
        user: short(fact.user),
        account: AccountName(short(&fact.account.0)),
        origin: Origin {
            address: short(&fact.origin.address),
            request_id: short(&fact.origin.request_id),
            operation: short(&fact.origin.operation),
            path: short(&fact.origin.path),
        },
        subject: short(&fact.subject),
        outcome: short(fact.outcome),
        previous: previous.map_or([0; 32], |previous| *previous.hash().as_bytes()),
        changes: fact.changes,
        api_key: short(fact.api_key),
    };

    row::put(&mut work.txn, at::audit_record(record.number), &record)?;
    crate::notification::audit::forward(work, &record)
}

/// Records a change that the cluster made by itself.
pub(crate) fn record_own(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    operation: &str,
    subject: String,
) -> Result<()> {
    let origin = &Origin { operation: operation.to_owned(), ..Origin::default() };
    let draft = RecordDraft {
        at: work.at(),
        user: "",
        account,
        origin,
        subject,
        outcome: "done",
        changes: Vec::new(),
        api_key: "",
    };
    append(work, draft)
}

/// Records a command that has a request, or in which an identity provider changed a user. `work` has
/// the command's writes, and `before` is the state without them.
pub(crate) fn record(
    work: &mut Work<'_, '_>,
    before: &dyn View,
    request: Option<(&Origin, &str)>,
    command: &Command,
    outcome: &Outcome,
) -> Result<()> {
    let (origin, api_key) = request.map_or((None, ""), |(origin, key)| (Some(origin), key));
    let entity = if let Command::Entity(change) = command { Some(&**change) } else { None };
    let is_from_provider = matches!(
        entity,
        Some(Entity::Provider(provider::Change::LogIn(_) | provider::Change::Checked(_)))
    );

    let mut changes = Vec::new();
    if work.knows(CHANGES_LEVEL) && (origin.is_some() || is_from_provider) {
        let states = changes::States { before, after: &work.txn };
        let is_of_subscription = matches!(entity, Some(Entity::Subscription(_)));
        changes = changes::of(states, work.txn.batch(), is_of_subscription)?;
    }

    // Logins are routine records, but retention must keep new users and groups.
    let synced = (is_from_provider && !changes.is_empty()).then(|| Origin {
        operation: "sync_user".to_owned(),
        ..origin.cloned().unwrap_or_default()
    });
    let Some(origin) = synced.as_ref().or(origin) else { return Ok(()) };

    let mut subject = subject(before, work.level, command, outcome)?;
    if let Some(first) = changes.first().filter(|_| subject.is_empty()) {
        subject.clone_from(&first.object);
    }

    let entry = work.entry;
    let no_account = AccountName(String::new());
    let (user, account) = match &entry.caller {
        Caller::User { user, account } => (user.as_str(), account),
        Caller::Node(_) => ("", &no_account),
    };
    let outcome = match outcome {
        Ok(_) => "done",
        Err(rejection) => rejection.code.as_str(),
    };
    append(
        work,
        RecordDraft { at: entry.at, user, account, origin, subject, outcome, changes, api_key },
    )
}

/// The subject of a command's record.
fn subject(
    before: &dyn View,
    level: u32,
    command: &Command,
    outcome: &Outcome,
) -> std::result::Result<String, StateError> {
    if level >= RETENTION_SINCE
        && let Command::Entity(change) = command
    {
        if let Entity::Group(change) = &**change {
            return groups::subject(before, change);
        }
        if let Entity::TeamRole(change) = &**change {
            return groups::team_subject(before, change);
        }
        if let Entity::Audit(Change::SetRetention(update)) = &**change {
            return Ok(retention::subject(update));
        }
    }
    Ok(plain_subject(command, outcome))
}

/// Returns the subject of a change, unless the request path already identifies it.
fn plain_subject(command: &Command, outcome: &Outcome) -> String {
    if let Command::CreateAccount(command) = command {
        return command.name.0.clone();
    }
    if let Command::CreateUser { name, .. }
    | Command::SetPassword { name, .. }
    | Command::DeleteUser { name, .. } = command
    {
        return name.clone();
    }
    match (command, outcome) {
        (Command::Entity(change), _) => subject_of(change),
        (_, Ok(response)) => named(response),
        (_, Err(_)) => String::new(),
    }
}

fn of_provider(change: &provider::Change) -> String {
    match change {
        provider::Change::Invite { user, provider, .. }
        | provider::Change::LogIn(provider::AuthenticatedUser { user, provider, .. }) => {
            format!("{user} of {provider}")
        }
        provider::Change::Put(provider)
        | provider::Change::PutWithSignatures(provider, _)
        | provider::Change::PutWithDomains(provider, _) => provider.name.clone(),
        provider::Change::Delete { .. } | provider::Change::Checked(_) => String::new(),
    }
}

/// For other changes, the request path identifies the subject.
fn of_archive(change: &archive::Change) -> String {
    if let archive::Change::Archive { images, .. } = change {
        let digests: Vec<String> = images.iter().map(|(digest, _)| digest.to_string()).collect();
        return digests.join(" ");
    }
    let archive::Change::Restore { digest, .. } = change else { return String::new() };
    digest.to_string()
}

fn of_retention(change: &kedge_model::retention::Change) -> String {
    let kedge_model::retention::Change::Set(it) = change else { return String::new() };
    format!(
        "source_revisions={} application_versions={} expired_exception_days={}",
        it.source_revisions, it.application_versions, it.expired_exception_days
    )
}

/// Records the key or identity, because a later change replaces it.
fn of_signature(change: &kedge_model::signature::Change) -> String {
    use kedge_model::signature::Change;
    match change {
        Change::PutSigner { method, .. } => of_signing_method(method),
        Change::PutLimitedSigner { method, kinds, .. } => {
            let names: Vec<&str> = kinds.0.iter().map(|kind| kind.as_str()).collect();
            format!("only {}: {}", names.join(","), of_signing_method(method))
        }
        Change::DeleteSigner { .. } | Change::Record(_) => String::new(),
    }
}

fn of_signing_method(method: &SigningMethod) -> String {
    match method {
        SigningMethod::Key { public_key, .. } => {
            public_key.lines().filter(|line| !line.starts_with('-')).collect()
        }
        SigningMethod::Keyless { issuer, identity } => format!("{identity} of {issuer}"),
    }
}

fn of_inventory(change: &inventory::Change) -> String {
    match change {
        inventory::Change::Delete { cluster, .. } | inventory::Change::Amend { cluster, .. } => {
            cluster.clone()
        }
        inventory::Change::SetAnalysis { is_on, .. } => {
            format!("analysis of running images {}", if *is_on { "on" } else { "off" })
        }
        inventory::Change::Report { .. }
        | inventory::Change::Analyze(_)
        | inventory::Change::Unreadable(_) => String::new(),
    }
}

fn of_history(change: &history::Change) -> String {
    let history = match change {
        history::Change::Import(history) => history,
        history::Change::Hold { asset, .. } => {
            return asset.iter().map(ToString::to_string).collect();
        }
        history::Change::Release { .. } => return String::new(),
    };

    let mut subject = history.asset.to_string();
    subject.extend(history.added_at.map(|time| format!(" added_at={time}")));
    subject.extend(history.annotations.iter().map(|it| format!(" author={}", it.author)));
    subject
}

fn of_exposure(settings: &exposure::Settings) -> String {
    let mut subject = format!("preset={}", settings.preset.map_or("none", |_| "bod-26-04"));
    for rule in &settings.rules {
        subject.push_str(if rule.is_exposed { "; exposed:" } else { "; internal:" });

        let set = rule.conditions().into_iter().filter(|(_, pattern)| !pattern.is_empty());
        subject.extend(set.map(|(name, pattern)| format!(" {name}={pattern}")));
    }
    subject
}

fn of_admission(change: &admission::Change) -> String {
    match change {
        admission::Change::Put { name, .. }
        | admission::Change::Delete { name, .. }
        | admission::Change::PutRegistration { name, .. }
        | admission::Change::RotateKey { name, .. } => format!("admission webhook {name}"),
        admission::Change::Record(_)
        | admission::Change::Analyze(_)
        | admission::Change::MarkAdmitted(_) => String::new(),
    }
}

fn subject_of(change: &Entity) -> String {
    match change {
        Entity::Admission(change) => of_admission(change),
        Entity::Reach(reach::Change::Put { entry, .. }) => entry.registry.clone(),
        Entity::Scan(scan::Change::Begin(scan::Scan { digest, .. })) => digest.to_string(),
        Entity::Inventory(change) => of_inventory(change),
        Entity::Scan(scan::Change::End { .. }) | Entity::Integration(_) => String::new(),
        Entity::Role(
            role::Change::Grant { user, account, role, .. }
            | role::Change::Revoke { user, account, role },
        ) => format!("{user}: {} in {account}", role.as_str()),
        Entity::Key(change) => of_key(change),
        Entity::Exception(exception::Change::Put { subject, .. }) => {
            format!("{} {}", subject.vulnerability, subject.package)
        }
        Entity::Group(
            group::Change::AddUsers { users, .. } | group::Change::RemoveUsers { users, .. },
        ) => users.join(" "),
        Entity::Group(group::Change::Create { name, .. }) => name.clone(),
        Entity::Provider(change) => of_provider(change),
        Entity::LimitedUser(
            limited_user::Change::Create { name } | limited_user::Change::CreateIn { name, .. },
        )
        | Entity::Worker(kedge_model::worker::Change::CreateKey { name, .. }) => name.clone(),
        Entity::Trust(change) => of_trust(change),
        Entity::Archive(change) => of_archive(change),
        Entity::Retention(change) => of_retention(change),
        Entity::Signature(change) => of_signature(change),
        Entity::Lifecycle(lifecycle::Change::Put { settings, .. }) => settings.name.clone(),
        Entity::OwnRole(
            own_role::Change::Grant { user, account, role, .. }
            | own_role::Change::Revoke { user, account, role },
        ) => format!("{user}: {role} in {account}"),
        Entity::Notification(notification::Change::Put { endpoint, .. }) => {
            format!("{}: {}", endpoint.target.kind().as_str(), endpoint.description)
        }
        Entity::Import(import::Change::Image(import)) => import.add.digest.to_string(),
        Entity::Source(
            source::Change::Put(import) | source::Change::Replace { upload: import, .. },
        ) => import.name.to_string(),
        Entity::Application(
            application::Change::Create { name, .. }
            | application::Change::CreateVersion { name, .. },
        ) => name.clone(),
        Entity::Decision(decision::Change::Create(it)) => it.summary.vulnerabilities.join(" "),
        Entity::Approval(approval::Change::Review { waiver, is_approved, .. }) => {
            format!("{waiver} approved={is_approved}")
        }
        // The request path identifies the subject of the remaining changes.
        Entity::Import(_) | Entity::Source(_) | Entity::Application(_) => String::new(),
        Entity::OwnRole(_) | Entity::Group(_) | Entity::Reach(_) => String::new(),
        Entity::Lifecycle(lifecycle::Change::Delete { .. }) => String::new(),
        Entity::Notification(_) | Entity::Refresh(_) | Entity::Worker(_) => String::new(),
        Entity::Loss(loss::Change::Drop(digest) | loss::Change::Forget(digest)) => {
            digest.to_string()
        }
        Entity::Verdict(_) | Entity::Ledger(_) | Entity::Ticket(_) => String::new(),
        Entity::History(change) => of_history(change),
        Entity::Exposure(exposure::Change::SetSettings { settings, .. }) => of_exposure(settings),
        Entity::Usage(_) | Entity::Exposure(_) | Entity::Policy(_) => String::new(),
        Entity::Approval(_) | Entity::Build(_) | Entity::Waiver(_) => String::new(),
        Entity::Decision(_) | Entity::Triage(_) | Entity::FirstSeen(_) => String::new(),
        Entity::Report(_) | Entity::Team(_) | Entity::TeamRole(_) => String::new(),
        Entity::Alert(_)
        | Entity::ActionPlan(_)
        | Entity::Annotation(_)
        | Entity::Correction(_)
        | Entity::Stig(_)
        | Entity::Relationship(_)
        | Entity::Revocation(_)
        | Entity::Exception(exception::Change::Delete { .. } | exception::Change::End { .. })
        | Entity::Progress(_)
        | Entity::Subscription(_)
        | Entity::Session(_)
        | Entity::Audit(_)
        | Entity::Backup(_)
        | Entity::FeedSync(_)
        | Entity::Day(_) => String::new(),
    }
}

fn of_trust(change: &trust::Change) -> String {
    match change {
        trust::Change::Put { rule, .. } => rule.name.clone(),
        trust::Change::Delete { name } | trust::Change::RecordOwner { name, .. } => name.clone(),
    }
}

fn of_key(change: &key::Change) -> String {
    match change {
        key::Change::Create { user, name, .. }
        | key::Change::CreateAccountOnly { user, name, .. }
        | key::Change::Update { user, name, .. }
        | key::Change::Revoke { user, name }
        | key::Change::Delete { user, name } => format!("{user}: API key {name}"),
        key::Change::CreateInAccount { user, name, account, .. } => {
            format!("{user}: API key {name} for {account}")
        }
        key::Change::Used(_) | key::Change::LoggedIn(_) => String::new(),
    }
}

fn named(response: &Response) -> String {
    match response {
        Response::Account(row) => row.name.0.clone(),
        Response::User(row) => row.name.clone(),
        Response::Registry(row) => row.registry.clone(),
        Response::Image(row) => row.digest.to_string(),
        Response::Job(row) => row.id.to_string(),
        Response::Policy(row) => row.id.clone(),
        Response::Node(row) => row.name.clone(),
        Response::Parameter(row) => row.name.clone(),
        Response::Driver(row) => row.name.clone(),
        Response::Vex(row) => row.name.clone(),
        Response::Removed(ids) => ids.join(" "),
        Response::Done
        | Response::Feeds(_)
        | Response::Count(_)
        | Response::JoinToken(_)
        | Response::Entity(_) => String::new(),
    }
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Refused(attempts) => append_all(work, attempts.iter().map(|it| (it, ""))),
        Change::Record(actions) => {
            append_all(work, actions.iter().map(|(it, subject)| (it, subject.as_str())))
        }
        Change::SetRetention(update) => retention::set(work, update).map(Answer::Retention),
        Change::Describe(attempt, changes) => {
            let Attempt { at, user, account, origin, outcome } = &**attempt;
            let subject = changes.first().map(|it| it.object.clone()).unwrap_or_default();
            let changes = changes.clone();

            append(
                work,
                RecordDraft {
                    at: *at,
                    user,
                    account,
                    origin,
                    subject,
                    outcome,
                    changes,
                    api_key: "",
                },
            )?;
            Ok(Answer::Done)
        }
    }
}

fn append_all<'a>(
    work: &mut Work<'_, '_>,
    attempts: impl ExactSizeIterator<Item = (&'a Attempt, &'a str)>,
) -> Result<Answer> {
    if attempts.len() > ATTEMPTS_MAX {
        return reject(RejectionCode::Limit, message::attempt_batch_too_large(&ATTEMPTS_MAX));
    }
    for (Attempt { at, user, account, origin, outcome }, subject) in attempts {
        let subject = subject.to_owned();
        let changes = Vec::new();
        append(
            work,
            RecordDraft { at: *at, user, account, origin, subject, outcome, changes, api_key: "" },
        )?;
    }
    Ok(Answer::Done)
}
