//! Applications: products whose versions group images and source repositories.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::{AccountName, uuid_of};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;

/// The first cluster version that stores the name under which an image was released.
pub const NAMED_IMAGE_LEVEL: u32 = 18;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Application {
    pub account: AccountName,
    /// A UUID.
    pub id: String,
    /// Unique in the account.
    pub name: String,
    pub description: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub account: AccountName,
    /// ID of the application.
    pub application: String,
    /// A UUID.
    pub id: String,
    /// Unique in the application.
    pub name: String,
    pub created_at: Timestamp,
    /// When the version or its artifacts last changed.
    pub last_updated: Timestamp,
}

/// Links an artifact to a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Association {
    /// A UUID derived from `artifact`.
    pub id: String,
    pub artifact: Artifact,
    pub created_at: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Artifact {
    Image(Digest),
    /// The image that a tag currently points to.
    Tag {
        /// Registry host, with its port if any.
        registry: String,
        repository: String,
        tag: String,
    },
    /// A source repository, by ID.
    Source(String),
    /// An image with the names that it was released under: `REGISTRY/REPOSITORY:TAG`.
    NamedImage {
        digest: Digest,
        names: Vec<String>,
    },
}

impl Artifact {
    /// Returns the ID of this artifact's association with a version.
    #[must_use]
    pub fn id(&self) -> String {
        uuid_of(&match self {
            Self::Image(digest) | Self::NamedImage { digest, .. } => format!("image\0{digest}"),
            Self::Tag { registry, repository, tag } => {
                format!("tag\0{registry}\0{repository}\0{tag}")
            }
            Self::Source(id) => format!("source\0{id}"),
        })
    }
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Create {
        account: AccountName,
        name: String,
        description: String,
    },
    Update {
        account: AccountName,
        id: String,
        name: String,
        description: String,
    },
    /// Deletes an application and its versions. The artifacts are kept.
    Delete {
        account: AccountName,
        id: String,
    },
    CreateVersion {
        account: AccountName,
        application: String,
        name: String,
    },
    RenameVersion {
        account: AccountName,
        application: String,
        id: String,
        name: String,
    },
    /// Deletes a version. The artifacts are kept.
    DeleteVersion {
        account: AccountName,
        application: String,
        id: String,
    },
    /// Adds and removes artifacts atomically.
    Compose {
        account: AccountName,
        application: String,
        id: String,
        /// Artifacts that are already associated are left unchanged.
        add: Vec<Artifact>,
        /// Association IDs.
        remove: Vec<String>,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Application(Box<Application>),
    Version(Box<Version>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        use Permission as P;
        match self {
            Self::Create { account, .. } | Self::CreateVersion { account, .. } => {
                Needs::Account(account, P::CreateApplication)
            }
            Self::Update { account, .. } | Self::RenameVersion { account, .. } => {
                Needs::Account(account, P::UpdateApplication)
            }
            Self::Delete { account, .. } | Self::DeleteVersion { account, .. } => {
                Needs::Account(account, P::DeleteApplication)
            }
            // The contract requires a separate permission for removal.
            Self::Compose { account, add, .. } => match add.is_empty() {
                true => Needs::Account(account, P::DeleteApplication),
                false => Needs::Account(account, P::UpdateApplication),
            },
        }
    }

    fn level(&self) -> u32 {
        let is_named = |artifact: &Artifact| matches!(artifact, Artifact::NamedImage { .. });
        match self {
            Self::Compose { add, .. } if add.iter().any(is_named) => NAMED_IMAGE_LEVEL,
            Self::Compose { .. }
            | Self::Create { .. }
            | Self::Update { .. }
            | Self::Delete { .. }
            | Self::CreateVersion { .. }
            | Self::RenameVersion { .. }
            | Self::DeleteVersion { .. } => LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. } | Self::DeleteVersion { .. })
    }
}
