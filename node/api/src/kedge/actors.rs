//! The supervision tree of each node.

use crate::routes::Access::InSystem;
use crate::routes::{ApiFamily, ConcurrencyLimit, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List each node's actors with their restarts and last errors; does not require a quorum
    ListActors: GET "/kedge/v1/cluster/actors", InSystem(Permission::GetClusterStatus),
        query: ActorQuery => ActorList,
        .reads(Reads::Node).limit(ConcurrencyLimit::Cluster);
}

/// Query of `GET /kedge/v1/cluster/actors`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ActorQuery {
    /// ID or name of a node (default: all nodes).
    pub node: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ActorList {
    pub nodes: Vec<NodeActors>,
}

/// The actors of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NodeActors {
    /// Node ID, as `node-N`.
    pub node: String,
    /// Display name.
    pub name: String,
    /// Why the node's actors are unknown. Omitted if the node responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Each actor precedes its children.
    pub actors: Vec<Actor>,
}

/// A supervised unit of background work.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Actor {
    /// The names from the top-level supervisor down to the actor.
    pub path: Vec<String>,
    /// `supervisor`, `pool`, `monitor`, `task` or `worker`. A worker runs its task for one account or
    /// registry.
    pub kind: String,
    /// `running`, `idle`, `standby` (another node runs the task), `failing` (the last run failed) or
    /// `restarting`.
    pub state: String,
    /// Restarts since the node started. A task's count includes its workers.
    pub restarts: u64,
    /// Restarts in the last hour.
    pub recent_restarts: u64,
    /// The cause of the last restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_restart: Option<ActorError>,
    /// The cause of the last restart or failed run. It remains after the actor has recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<ActorError>,
    /// Number of a task's workers. The list has the first 50, starting with those that have a problem.
    pub workers: u64,
}

impl Actor {
    #[must_use]
    pub fn is_worker(&self) -> bool {
        self.kind == "worker"
    }

    /// Returns true if the actor's work is currently not being done.
    #[must_use]
    pub fn is_down(&self) -> bool {
        matches!(self.state.as_str(), "failing" | "restarting")
    }

    /// Returns true if a short view of the tree shows the actor. It omits healthy workers.
    #[must_use]
    pub fn is_notable(&self) -> bool {
        !self.is_worker() || self.is_down() || self.restarts > 0
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ActorError {
    /// By the node's own clock.
    pub at: Timestamp,
    pub message: String,
}
