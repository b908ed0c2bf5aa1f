//! Applies log entries to the state. Every function here must be deterministic.
//!
//! `Applier` first looks for a stored response, so that a retried request is not applied twice.
//! `dispatch` then checks the cluster version (the *level*) and the caller's permissions, and calls
//! the module for the command's entity. That function collects its writes and events in a
//! `Work`; both are discarded if the command is rejected.

pub(crate) mod entities;

use crate::access::{self, Allowed};
use crate::image::analysis;
use crate::refresh::Verdicts;
use crate::row::StateError;
use crate::{account, audit, authority, driver, evaluation, event, feed, image, job, node};
use crate::{parameter, policy, prune, refresh, registry, request, token, user, version, vex};
use kedge_artifact::time::Timestamp;
use kedge_model::audit::{CHANGES_LEVEL, LEVEL as LEVEL_AUDIT, Origin};
use kedge_model::cluster::{ClusterVersion, LEVEL_FIRST};
use kedge_model::command::entities::Change;
use kedge_model::command::{Command, Entry, Needs, Outcome, Response};
use kedge_model::event::Event;
use kedge_model::job::{JobKind, Task};
use kedge_model::message::{self, Message};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::team_role::{OWN_WORK_LEVEL, is_for_own_work};
use kedge_model::tokens::{AccountName, Caller, JobId, NodeId};
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::{Batch, KvError, Txn, View};

/// The result of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The response for the proposer.
    pub response: Outcome,
    /// Hints for local watchers; empty for a rejected or repeated entry.
    pub events: Vec<Event>,
    pub writes: Batch,
    /// Data to append to rows that many entries share. [`Applier::settle`] writes those rows.
    pub added: Vec<u8>,
    /// The cluster version before the entry.
    pub level: u32,
}

/// The reason that a command failed.
pub(crate) enum Refusal {
    /// The command was rejected. This is a normal response.
    Rejected(Rejection),
    /// The store has failed. The node must stop.
    Broken(StateError),
}

impl From<StateError> for Refusal {
    fn from(error: StateError) -> Self {
        Self::Broken(error)
    }
}

impl From<Rejection> for Refusal {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

pub(crate) type Result<T> = std::result::Result<T, Refusal>;

pub(crate) fn reject<T>(code: RejectionCode, message: Message) -> Result<T> {
    Err(Refusal::Rejected(Rejection::of(code, message)))
}

/// An entry being applied, with its pending writes and events.
pub(crate) struct Work<'e, 'v> {
    pub(crate) txn: Txn<'v>,
    pub(crate) entry: &'e Entry,
    pub(crate) index: u64,
    /// The cluster version before the entry, or the new version if the entry has raised it.
    pub(crate) level: u32,
    events: Vec<Event>,
    ordinal: u16,
    allowed: &'e Allowed,
}

impl Work<'_, '_> {
    /// Returns true if the cluster has a version; see [`LEVEL_FIRST`].
    pub(crate) const fn has_version(&self) -> bool {
        self.level >= LEVEL_FIRST
    }

    /// Returns true if the cluster version is at least `level`. Below that version, existing
    /// commands must write exactly what older binaries write. Even deleting a missing row changes
    /// the digest that peers compare.
    pub(crate) const fn knows(&self, level: u32) -> bool {
        self.level >= level
    }

    /// Returns the entry's timestamp, the only clock available here.
    pub(crate) fn at(&self) -> Timestamp {
        self.entry.at
    }

    /// Returns a cluster-wide unique number, built from the log index and a counter within the
    /// entry.
    pub(crate) fn fresh(&mut self) -> u64 {
        self.ordinal += 1;
        (self.index << 12) | u64::from(self.ordinal)
    }

    pub(crate) fn fresh_job(&mut self) -> JobId {
        JobId(self.fresh())
    }

    pub(crate) fn announce(&mut self, event: Event) {
        if !self.events.contains(&event) {
            self.events.push(event);
        }
    }

    pub(crate) fn announce_ready(&mut self, kind: JobKind) {
        self.announce(Event::JobReady(kind));
    }

    pub(crate) fn allow(&self, account: &AccountName, permission: Permission) -> Result<()> {
        let caller = &self.entry.caller;
        self.allowed.check(&self.txn, caller, account, permission, self.entry.at)??;
        if self.knows(account::RELEASED_SINCE) {
            access::check_open(&self.txn, caller, account, permission)??;
        }
        Ok(())
    }

    pub(crate) fn only(&self, node: NodeId) -> Result<()> {
        if self.entry.caller == Caller::Node(node) {
            return Ok(());
        }
        reject(RejectionCode::Forbidden, message::only_that_node(&node))
    }

    /// Rejects a command that the caller is not allowed to propose.
    fn authorize(&self, command: &Command) -> Result<()> {
        let is_node = matches!(self.entry.caller, Caller::Node(_));
        match command.needs() {
            Needs::Node if is_node => Ok(()),
            Needs::Node => reject(RejectionCode::Forbidden, message::only_nodes()),
            Needs::Itself(node) => self.only(node),
            Needs::ItselfOr(node, _) if is_node => self.only(node),
            Needs::ItselfOr(_, permission) | Needs::System(permission) => {
                self.allow(AccountName::admin(), permission)
            }
            Needs::Account(account, permission)
                if self.knows(OWN_WORK_LEVEL) && is_for_own_work(permission) =>
            {
                crate::team_role::allow(self, account, permission).map(drop)
            }
            Needs::Account(account, permission) => self.allow(account, permission),
            Needs::Row => Ok(()),
        }
    }
}

/// Applies entries in order and caches the lookups that they share. Use with one state only.
#[derive(Debug, Default)]
pub struct Applier {
    allowed: Allowed,
    /// The cluster version, cached until it changes.
    version: Option<ClusterVersion>,
    answers: request::AnswerCache,
}

/// Applies one committed entry and adds all of its writes to `txn`. See [`Applier::apply`], also
/// for errors.
pub fn apply(
    txn: &mut Txn<'_>,
    entry: &Entry,
    index: u64,
) -> std::result::Result<Applied, StateError> {
    let mut applier = Applier::default();
    let applied = applier.apply(txn, entry, index)?;
    txn.add(applied.writes.clone())?;
    applier.settle(txn)?;
    Ok(applied)
}

impl Applier {
    /// Applies one committed entry. The same preceding log always gives the same response. The
    /// caller must add the writes to the transaction before applying the next entry, and call
    /// `settle` after the last entry.
    ///
    /// A rejected command leaves no writes. A repeated request gets its original response.
    ///
    /// # Errors
    ///
    /// Fails if the store or a row is corrupt. The caller must stop, or peers could diverge.
    pub fn apply(
        &mut self,
        txn: &mut Txn<'_>,
        entry: &Entry,
        index: u64,
    ) -> std::result::Result<Applied, StateError> {
        if matches!(entry.command, Command::Prune) {
            // Pruning reads the stored responses.
            self.settle(txn)?;
        }
        let version = match self.version {
            Some(version) => version,
            None => *self.version.insert(version::now(txn)?),
        };
        let level = version.level;
        let (origin, command) = if let Command::Audited(audited) = &entry.command
            && level >= LEVEL_AUDIT
        {
            (Some((&audited.origin, "")), &audited.command)
        } else if let Command::AuditedWithKey(audited, key) = &entry.command
            && level >= CHANGES_LEVEL
        {
            (Some((&audited.origin, key.as_str())), &audited.command)
        } else {
            (None, &entry.command)
        };
        let mut remembered = is_remembered(command);
        if remembered && let Some(response) = self.answers.find(txn, version, entry)? {
            let response = response.map_err(Rejection::rendered);
            let (events, writes, added) = Default::default();
            return Ok(Applied { response, events, writes, added, level });
        }
        let request = EntryCommand { entry, command, origin, index };
        let (response, mut writes, events) = run(txn, &request, level, &self.allowed)?;
        self.forget(&writes);
        // Idle workers poll repeatedly, so empty results are not stored. A granted lease is stored
        // so that the job is not handed out twice.
        remembered &= !matches!(
            (command, &response),
            (Command::LeaseNext { .. }, Ok(Response::Done) | Err(_))
        );
        let mut added = Vec::new();
        if remembered {
            let mut own = Txn::over(txn, writes);
            added = self.answers.keep(&mut own, level, entry, &response)?;
            writes = own.into_batch();
        }
        Ok(Applied { response, events, writes, added, level })
    }

    /// Writes the shared rows that the applied entries appended to.
    pub fn settle(&mut self, txn: &mut Txn<'_>) -> std::result::Result<(), StateError> {
        self.answers.settle(txn)
    }

    /// Invalidates cached values that these writes may have changed.
    fn forget(&mut self, writes: &Batch) {
        for (key, _) in writes.iter() {
            if access::is_of_callers(key) {
                self.allowed.forget();
            }
            if key.first() == Some(&(Keyspace::System as u8)) {
                self.version = None;
            }
        }
    }
}

type RunOutput = (Outcome, Batch, Vec<Event>);

/// An entry and the command that it requests.
struct EntryCommand<'e> {
    entry: &'e Entry,
    command: &'e Command,
    /// The request and the name of its API key, if the command is audited.
    origin: Option<(&'e Origin, &'e str)>,
    index: u64,
}

fn run(
    txn: &Txn<'_>,
    &EntryCommand { entry, command, origin, index }: &EntryCommand<'_>,
    level: u32,
    allowed: &Allowed,
) -> std::result::Result<RunOutput, StateError> {
    let base: &dyn View = txn;
    let events = Vec::new();
    let txn = Txn::new(base);
    let mut work = Work { txn, entry, index, level, events, ordinal: 0, allowed };
    let response = match dispatch(&mut work, command) {
        Ok(response) => Ok(response),
        Err(Refusal::Rejected(rejection)) => Err(rejection),
        // The entity's own limits should have rejected an oversized row earlier. The command causes it,
        // so it is a rejection and must never stop a node.
        Err(Refusal::Broken(error)) => Err(too_large(&error).ok_or(error)?),
    };
    if response.is_err() {
        work.txn = Txn::new(base);
        work.events.clear();
    }

    // The audit record is written together with the change, and also if nothing changed. It follows the
    // cluster version in which the command was proposed.
    work.level = level;
    if let Err(Refusal::Broken(error)) = audit::record(&mut work, base, origin, command, &response)
    {
        return Err(error);
    }
    Ok((response, work.txn.into_batch(), work.events))
}

fn reject_nested_audit() -> Result<Response> {
    reject(RejectionCode::Invalid, message::nested_audit())
}

pub(crate) fn too_large(error: &StateError) -> Option<Rejection> {
    let message = match error {
        StateError::Store(KvError::ValueTooLarge { bytes, limit }) => {
            message::row_too_large(bytes, limit)
        }
        StateError::Store(KvError::KeyTooLarge { bytes, limit }) => {
            message::row_key_too_large(bytes, limit)
        }
        StateError::Store(_) | StateError::Row { .. } => return None,
    };
    Some(Rejection::of(RejectionCode::Limit, message))
}

/// Returns true if the command's response is stored under its request ID, so that a retry gets the
/// same response. Responses to commands that are safe to repeat are not stored, because these
/// commands are the most frequent.
#[must_use]
pub fn is_remembered(command: &Command) -> bool {
    if let Command::Entity(change) = command
        && let Change::Progress(_) = **change
    {
        return false;
    }
    !matches!(
        command,
        Command::RenewLease { .. }
            | Command::ExpireLeases
            | Command::Prune
            | Command::LeaseJob { .. }
            | Command::FinishJob { .. }
            | Command::ReleaseJob { .. }
            | Command::ExpireHeld { .. }
            | Command::UpdateNode { .. }
    )
}

fn dispatch(work: &mut Work<'_, '_>, command: &Command) -> Result<Response> {
    version::gate(work, command)?;
    version::fence(work, command)?;
    work.authorize(command)?;
    match command {
        Command::Bootstrap(command) => account::bootstrap(work, command),
        Command::CreateAccount(command) => account::create(work, command),
        Command::UpdateAccount { account, email } => account::update(work, account, email),
        Command::SetAccountState { account, state } => account::set_state(work, account, *state),
        Command::CreateUser { account, name, password_hash } => {
            user::create(work, account, name, password_hash)
        }
        Command::SetPassword { name, password_hash } => {
            user::set_password(work, name, password_hash)
        }
        Command::DeleteUser { account, name } => user::delete(work, account, name),
        Command::PutRegistry(command) => registry::put(work, command),
        Command::DeleteRegistry { account, registry } => registry::delete(work, account, registry),
        Command::AddImage(command) => image::add(work, command),
        Command::DeleteImage { account, digest, force } => {
            image::delete(work, account, digest, *force)
        }
        Command::LeaseJob { job, node, until } => job::lease(work, *job, *node, *until),
        Command::RenewLease { job, epoch, until } => job::renew(work, *job, *epoch, *until),
        Command::ExpireLeases => job::expire(work),
        Command::FinishAnalysis { job, epoch, result } => {
            analysis::finish(work, *job, *epoch, result)
        }
        Command::FailJob { job, epoch, failure, transient } => {
            job::fail(work, *job, *epoch, failure, *transient)
        }
        Command::FinishJob { job, epoch } => job::finish(work, *job, *epoch),
        Command::ReleaseJob { job, epoch } => job::release(work, *job, *epoch),
        Command::RetryJob { job } => job::retry(work, *job),
        Command::CancelJob { job } => job::cancel(work, *job),
        Command::PutPolicy(command) => policy::put(work, command),
        Command::DeletePolicy { account, id } => policy::delete(work, account, id),
        Command::RecordEvaluation(evaluation) => evaluation::record(work, evaluation),
        Command::SyncFeeds { force } => feed::sync(work, Task::SyncFeeds { force: *force }),
        Command::ActivateGeneration(command) => feed::activate(work, command),
        Command::DeleteEvents { account, ids } => event::delete(work, account, ids),
        Command::Prune => prune::prune(work),
        Command::LeaseNext { kind, node, until } => job::lease_next(work, *kind, *node, *until),
        Command::ExpireHeld { held } => job::expire_held(work, held),
        Command::PutParameter { name, value, expect } => parameter::put(work, name, value, *expect),
        Command::DeleteParameter { name, expect } => parameter::delete(work, name, *expect),
        Command::InstallAuthority(command) => authority::install(work, command),
        Command::RetireAuthority { digest } => authority::retire(work, digest),
        Command::CreateJoinToken { hash, role, replaces, valid_ms } => {
            let (hash, role, replaces, valid_ms) = (*hash, *role, *replaces, *valid_ms);
            token::create(work, &token::TokenRequest { hash, role, replaces, valid_ms })
        }
        Command::RevokeJoinToken { hash } => token::revoke(work, hash),
        Command::AdmitNode(command) => node::admit(work, command),
        Command::ReadmitNode(command) => node::readmit(work, command),
        Command::UpdateNode { node, address, level, version } => {
            node::update(work, *node, &node::NodeReport { address, level: *level, version })
        }
        Command::SetNodeRole { node, role } => node::set_role(work, *node, *role),
        Command::DrainNode { node, drain } => node::drain(work, *node, *drain),
        Command::RemoveNode { node, force } => node::remove(work, *node, *force),
        Command::SetClusterLevel { level } => version::set(work, *level),
        Command::FinishEvaluation { job, epoch, evaluations } => {
            evaluation::finish(work, *job, *epoch, evaluations)
        }
        Command::PutDriver(command) => driver::put(work, command),
        Command::SyncDrivers { drivers, force } => {
            feed::sync(work, Task::SyncDrivers { drivers: drivers.clone(), force: *force })
        }
        Command::FinishSync(command) => feed::finish(work, command),
        Command::RollBackFeeds { from } => feed::roll_back(work, from),
        Command::ReleaseFeeds => feed::release(work),
        Command::RecordChanges(command) => refresh::record(work, command, &[], Verdicts::Outdated),
        Command::PutVex(command) => vex::put(work, command),
        Command::DeleteVex { account, name } => vex::delete(work, account, name),
        Command::Entity(change) => entities::apply(work, change),
        Command::Audited(_) | Command::AuditedWithKey(..) => reject_nested_audit(),
    }
}

/// Truncates external text to at most `bytes_max` bytes, at a character boundary.
pub(crate) fn cut(text: &str, bytes_max: usize) -> String {
    let end = (0..=bytes_max.min(text.len())).rev().find(|&end| text.is_char_boundary(end));
    text[..end.unwrap_or(0)].to_owned()
}
