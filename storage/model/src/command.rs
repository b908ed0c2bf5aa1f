//! The commands that change the replicated state.
//!
//! Applying a command is deterministic: the time, random bytes and caller are part of its
//! [`Entry`]. Commands are at most a few KiB; documents are stored as blobs and referenced by
//! digest.
//!
//! `bodies` has the larger payloads, `needs` the required permissions, and `rules` the cluster
//! version and disk-full behavior of each command. Newer entities define their commands in their
//! own modules; see [`entities`].

mod bodies;
pub mod entities;
mod needs;
mod rules;

pub use bodies::{
    ActivateGeneration, AddImage, AdmitNode, Bootstrap, ChangedVulnerabilities, CreateAccount,
    FinishSync, ImageChange, InstallAuthority, PolicySeed, PutDriver, PutPolicy, PutRegistry,
    PutVex, ReadmitNode, RecordChanges,
};

pub use needs::Needs;

use crate::account::{Account, AccountState, User};
use crate::audit::Audited;
use crate::cluster::{JoinToken, Node, NodeRole, Parameter};
use crate::evaluation::Evaluation;
use crate::feed::{Driver, FeedState};
use crate::image::{AnalysisResult, Failure, Image};
use crate::job::{Job, JobKind};
use crate::policy::Policy;
use crate::registry::Registry;
use crate::rejection::Rejection;
use crate::tokens::{AccountName, Caller, Epoch, JobId, NodeId, RequestId};
use crate::vex::VexDocument;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// One entry of the replicated log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The proposer's clock.
    pub at: Timestamp,
    pub proposer: NodeId,
    /// Deduplicates retries: a repeated request returns the first response.
    pub request: RequestId,
    /// Fresh random bytes, for IDs.
    pub random: [u8; 16],
    pub caller: Caller,
    pub command: Command,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first command of a cluster. Creates the cluster ID, the admin account and its first
    /// user.
    Bootstrap(Box<Bootstrap>),
    /// Creates an account with the default policy.
    CreateAccount(Box<CreateAccount>),
    UpdateAccount {
        account: AccountName,
        email: String,
    },
    SetAccountState {
        account: AccountName,
        state: AccountState,
    },
    CreateUser {
        account: AccountName,
        name: String,
        /// argon2id PHC string.
        password_hash: String,
    },
    SetPassword {
        name: String,
        /// argon2id PHC string.
        password_hash: String,
    },
    DeleteUser {
        account: AccountName,
        name: String,
    },
    PutRegistry(Box<PutRegistry>),
    /// Deletes registry credentials. Images are kept.
    DeleteRegistry {
        account: AccountName,
        registry: String,
    },
    /// Adds or reanalyzes an image.
    AddImage(Box<AddImage>),
    DeleteImage {
        account: AccountName,
        digest: Digest,
        /// Deletes the image even if it is the newest image of a tag or is being analyzed.
        force: bool,
    },
    /// Leases a job to a worker. Rejected if another worker leased it first.
    LeaseJob {
        job: JobId,
        node: NodeId,
        until: Timestamp,
    },
    RenewLease {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
        until: Timestamp,
    },
    /// Revokes leases that have expired at the entry's time.
    ExpireLeases,
    /// Stores an analysis result and queues the evaluation.
    FinishAnalysis {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
        result: Box<AnalysisResult>,
    },
    FailJob {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
        failure: Failure,
        /// Whether a retry can succeed.
        transient: bool,
    },
    /// Completes a job that has no result to store.
    FinishJob {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
    },
    /// Puts a job back in the queue without counting the attempt, because the node is stopping.
    ReleaseJob {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
    },
    /// Retries a parked or canceled job from the first attempt.
    RetryJob {
        job: JobId,
    },
    CancelJob {
        job: JobId,
    },
    PutPolicy(Box<PutPolicy>),
    DeletePolicy {
        account: AccountName,
        id: String,
    },
    RecordEvaluation(Box<Evaluation>),
    SyncFeeds {
        /// Downloads everything again.
        force: bool,
    },
    /// Activates a generation on all nodes from this log index on.
    ActivateGeneration(Box<ActivateGeneration>),
    DeleteEvents {
        account: AccountName,
        /// At most `PAGE_ROWS_MAX`.
        ids: Vec<String>,
    },
    /// Deletes a bounded number of old events, finished jobs and stored responses.
    Prune,
    /// Leases the next job of a kind that is due at the entry's time. Returns [`Response::Done`] if
    /// there is none.
    LeaseNext {
        kind: JobKind,
        node: NodeId,
        until: Timestamp,
    },
    /// Revokes leases that were not renewed for a full lease period, as measured by the leader. A
    /// lease that was renewed after the measurement is kept.
    ExpireHeld {
        /// Job, epoch and expiry of each lease at the start of that period; at most
        /// `PAGE_ROWS_MAX`.
        held: Vec<(JobId, Epoch, Timestamp)>,
    },
    PutParameter {
        name: String,
        #[serde(with = "serde_bytes")]
        value: Vec<u8>,
        /// The required current version; 0 means that the parameter must not exist.
        expect: Option<u64>,
    },
    DeleteParameter {
        name: String,
        /// The required current version.
        expect: Option<u64>,
    },
    /// Installs a CA that signs all new certificates. Older CAs remain trusted.
    InstallAuthority(Box<InstallAuthority>),
    /// Stops trusting a CA. The newest CA cannot be retired.
    RetireAuthority {
        /// SHA-256 of the CA certificate.
        digest: [u8; 32],
    },
    CreateJoinToken {
        /// SHA-256 of the token's secret.
        hash: [u8; 32],
        role: NodeRole,
        replaces: Option<NodeId>,
        /// Lifetime from the entry's time; at most `JOIN_TOKEN_MS_MAX`.
        valid_ms: i64,
    },
    RevokeJoinToken {
        /// SHA-256 of the token's secret.
        hash: [u8; 32],
    },
    /// Consumes a join token and assigns a node ID.
    AdmitNode(Box<AdmitNode>),
    /// Replaces the ID of a node that lost its log with a new ID. The node proposes this command
    /// under its old ID.
    ReadmitNode(Box<ReadmitNode>),
    /// Updates a node's address and versions when it starts.
    UpdateNode {
        node: NodeId,
        address: String,
        /// The newest cluster version that the node supports.
        level: u32,
        version: String,
    },
    /// Sets a node's desired role; the leader changes the membership.
    SetNodeRole {
        node: NodeId,
        role: NodeRole,
    },
    /// Starts or stops draining. A draining node gets no new jobs and does not lead.
    DrainNode {
        node: NodeId,
        drain: bool,
    },
    /// Removes a node permanently.
    RemoveNode {
        node: NodeId,
        /// Removes the node even if only one voter remains.
        force: bool,
    },
    /// Finalizes an upgrade. Rejected while any node runs an older release.
    SetClusterLevel {
        /// Never lower than the current version.
        level: u32,
    },
    /// Stores verdicts and completes the job atomically, so a worker that lost its lease stores
    /// nothing.
    FinishEvaluation {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
        /// One for each tag; at most `IMAGE_TAGS_MAX`.
        evaluations: Vec<Evaluation>,
    },
    PutDriver(Box<PutDriver>),
    SyncDrivers {
        /// Empty for all enabled feeds.
        drivers: Vec<String>,
        /// Downloads everything again.
        force: bool,
    },
    /// Stores the result of a feed sync and activates its generation from this log index on.
    FinishSync(Box<FinishSync>),
    /// Rolls back to the previous generation until [`Command::ReleaseFeeds`].
    RollBackFeeds {
        /// The generation to deactivate. Makes the command idempotent.
        from: String,
    },
    /// Activates the newest generation and resumes automatic activation.
    ReleaseFeeds,
    /// Records images whose vulnerabilities changed with a new generation.
    RecordChanges(Box<RecordChanges>),
    PutVex(Box<PutVex>),
    DeleteVex {
        account: AccountName,
        name: String,
    },
    /// A command of an entity that has its own module.
    Entity(Box<entities::Change>),
    /// A command with its originating request; both are written to the audit log.
    Audited(Box<Audited>),
    /// Like `Audited`, with the name of the API key that made the request.
    AuditedWithKey(Box<Audited>, String),
}

/// The result of an accepted command. Rows are returned in their updated form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    Done,
    Account(Box<Account>),
    User(Box<User>),
    Registry(Box<Registry>),
    Image(Box<Image>),
    Job(Box<Job>),
    Policy(Box<Policy>),
    Feeds(Box<FeedState>),
    /// Number of changed rows.
    Count(u64),
    /// IDs of the deleted events.
    Removed(Vec<String>),
    Node(Box<Node>),
    JoinToken(Box<JoinToken>),
    /// Omits the parameter's value, because the caller already has it and a stored response would
    /// be a second copy.
    Parameter(Box<Parameter>),
    /// Omits the token.
    Driver(Box<Driver>),
    Vex(Box<VexDocument>),
    Entity(Box<entities::Answer>),
}

/// The result of applying an entry. It is replicated as part of the request table.
pub type Outcome = Result<Response, Rejection>;

/// The job kinds that a worker accepts.
pub type JobKinds = Vec<JobKind>;
