//! Client operations. Add an operation here for each new kind of replicated data.

use std::sync::{Arc, Mutex, PoisonError};

use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_cluster::errors::ProposeError;
use kedge_cluster::handle::Handle;
use kedge_model::cluster::LEVEL;
use kedge_model::command::{AddImage, Bootstrap, Command, PolicySeed};
use kedge_model::tokens::{AccountName, Caller, NodeId, RequestId};

use crate::events::Ended;
use crate::random::Random;

/// Number of parameters. Kept small to cause contention.
const PARAMETERS: u64 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Writes a parameter, optionally with a version check.
    Put {
        key: u64,
        /// Unique across all writes.
        value: Vec<u8>,
        /// Write only if the parameter has this version.
        expect: Option<u64>,
    },
    /// Read a parameter, linearizably.
    Read { key: u64 },
    /// Adds an image, which creates a job.
    AddImage {
        /// Makes the image unique.
        number: u64,
    },
}

/// Returns the initial administrator.
#[must_use]
pub fn administrator() -> Caller {
    Caller::User { user: "admin".into(), account: AccountName::from(AccountName::ADMIN) }
}

/// Returns the commands to apply before clients start.
#[must_use]
pub fn preparations() -> Vec<(Caller, Command)> {
    let policy = PolicySeed {
        id: "default".into(),
        name: "Default".into(),
        description: String::new(),
        document: Digest::of(b"policy"),
    };
    let bootstrap = Bootstrap {
        user: "admin".into(),
        password_hash: "not a hash".into(),
        data_key: vec![1],
        policy,
    };
    let bootstrap = Command::Bootstrap(Box::new(bootstrap));
    let finalize = Command::SetClusterLevel { level: LEVEL };
    // The simulation has no node rows, so only the version of the proposing node's binary counts.
    vec![(Caller::Node(NodeId(1)), bootstrap), (Caller::Node(NodeId(1)), finalize)]
}

fn name(key: u64) -> String {
    format!("parameter-{key}")
}

impl Operation {
    /// Picks a random operation. `number` identifies it, and `version` returns the version of a
    /// parameter that the client last saw.
    pub fn choose(random: &mut Random, number: u64, version: impl Fn(u64) -> Option<u64>) -> Self {
        let key = random.below(PARAMETERS);
        match random.below(100) {
            0..45 => {
                let expect = version(key).filter(|_| random.chance(800));
                Self::Put { key, value: number.to_le_bytes().to_vec(), expect }
            }
            45..82 => Self::Read { key },
            _ => Self::AddImage { number },
        }
    }

    /// The command of a write.
    #[must_use]
    pub fn command(&self) -> Option<Command> {
        match self {
            Self::Put { key, value, expect } => Some(Command::PutParameter {
                name: name(*key),
                value: value.clone(),
                expect: *expect,
            }),
            Self::AddImage { number } => {
                let digest = Digest::of(&number.to_le_bytes());
                Some(Command::AddImage(Box::new(AddImage {
                    account: AccountName::from(AccountName::ADMIN),
                    digest,
                    parent_digest: digest,
                    image_id: None,
                    registry: "registry.example".into(),
                    repository: format!("team/app-{}", number % 5),
                    tag: (number % 7).to_string(),
                    platform: Platform::default(),
                    annotations: Vec::new(),
                    dockerfile: None,
                    force: false,
                    created_at: None,
                })))
            }
            Self::Read { .. } => None,
        }
    }

    /// Sends the operation to a node.
    pub async fn execute(self, handle: Handle, request: RequestId) -> Ended {
        match (&self, self.command()) {
            (Self::Read { key }, _) => {
                let name = name(*key);
                let read =
                    handle.read_linearizable(|view| kedge_state::parameter::parameter(view, &name));
                match read.await {
                    Ok(Ok(Some(found))) => Ended::Read(found.version, found.value),
                    Ok(Ok(None)) => Ended::Read(0, Vec::new()),
                    Ok(Err(error)) => Ended::Failed(error.to_string()),
                    // Reads have no side effects.
                    Err(error) => Ended::Failed(error.to_string()),
                }
            }
            (Self::Put { .. } | Self::AddImage { .. }, Some(command)) => {
                classify_result(handle.propose_with(request, administrator(), command).await)
            }
            (Self::Put { .. } | Self::AddImage { .. }, None) => {
                Ended::Failed("a write without a command".into())
            }
        }
    }
}

/// Classifies the result of a proposal from the client's point of view.
pub fn classify_result(answer: Result<kedge_model::command::Response, ProposeError>) -> Ended {
    match answer {
        Ok(response) => Ended::Applied(Ok(response)),
        Err(ProposeError::Rejected(rejection)) => Ended::Applied(Err(rejection)),
        Err(ProposeError::Unavailable { reason, .. }) if !reason.is_outcome_unknown() => {
            Ended::Failed(reason.to_string())
        }
        Err(
            error @ (ProposeError::TooLarge { .. }
            | ProposeError::Encode(_)
            | ProposeError::Random(_)),
        ) => Ended::Failed(error.to_string()),
        // A stopping node may already have forwarded the command.
        Err(error @ (ProposeError::Unavailable { .. } | ProposeError::Stopped(_))) => {
            Ended::Unknown(error.to_string())
        }
    }
}

/// Passes a result from a node's task to the simulation.
#[derive(Debug, Clone, Default)]
pub struct Slot(Arc<Mutex<Option<Ended>>>);

impl Slot {
    pub fn put(&self, ended: Ended) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(ended);
    }

    #[must_use]
    pub fn take(&self) -> Option<Ended> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
