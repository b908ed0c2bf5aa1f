//! `kedgectl cluster`: inspects and administers a Raft cluster of nodes.
//!
//! `status` reports health and quorum, `token` creates join tokens for new nodes, and `members`
//! changes existing nodes. `workers` covers remote workers, which are not nodes. `actors` shows
//! the background work of each node.

mod actors;
mod members;
mod status;
mod token;
mod workers;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::ListOutput;
use clap::{Subcommand, ValueEnum};
use kedge_api::kedge::cluster::NodeRole;

/// Manage the nodes of a cluster
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum ClusterCommand {
    Status(status::StatusArgs),
    Actors(actors::ActorsArgs),
    /// List cluster members, with removed nodes last
    Members(ListOutput),
    /// Show the current leader
    Leader(ListOutput),
    Token(token::TokenArgs),
    Replace(token::ReplaceArgs),
    /// Promote a learner to a voter; it starts voting once it has caught up
    Promote(members::NodeArgs),
    /// Demote a voter to a learner, which replicates data but does not vote
    Demote(members::NodeArgs),
    /// Stop giving a node new jobs or leadership, for maintenance
    Drain(members::NodeArgs),
    /// Return a drained node to service
    Undrain(members::NodeArgs),
    Remove(members::RemoveArgs),
    Transfer(members::TransferArgs),
    /// Raise the cluster version after all nodes are upgraded; this cannot be undone
    Finalize(ListOutput),
    /// Rotate the cluster CA; nodes renew their certificates automatically
    RotateCa,
    /// Take a snapshot of the connected node's state
    Snapshot(ListOutput),
    /// List the remote workers that were active in the last two minutes
    Workers(ListOutput),
    #[command(subcommand)]
    WorkerKey(workers::KeyCommand),
}

const NOTES: &str = "Refer to a node by its ID (3 or node-3) or by its name.";

/// Node role
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Role {
    /// Votes, replicates data and runs jobs
    Voter,
    /// Replicates data and runs jobs, but does not vote
    Learner,
    /// Only runs jobs
    Worker,
}

impl Role {
    const fn api(self) -> NodeRole {
        match self {
            Self::Voter => NodeRole::Voter,
            Self::Learner => NodeRole::Learner,
            Self::Worker => NodeRole::Worker,
        }
    }
}

pub(crate) const fn role_word(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Voter => "voter",
        NodeRole::Learner => "learner",
        NodeRole::Worker => "worker",
    }
}

pub(crate) async fn run(session: &Session, command: ClusterCommand) -> Result<Exit, Failure> {
    match command {
        ClusterCommand::Status(args) => return status::status(session, &args).await,
        ClusterCommand::Actors(args) => return actors::list(session, args).await,
        ClusterCommand::Leader(output) => status::leader(session, &output).await?,
        ClusterCommand::Members(output) => members::list(session, &output).await?,
        ClusterCommand::Token(command) => token::run(session, command).await?,
        ClusterCommand::Replace(args) => token::replace(session, &args).await?,
        ClusterCommand::Promote(args) => {
            members::set_role(session, &args, NodeRole::Voter).await?;
        }
        ClusterCommand::Demote(args) => {
            members::set_role(session, &args, NodeRole::Learner).await?;
        }
        ClusterCommand::Drain(args) => members::set_draining(session, &args, true).await?,
        ClusterCommand::Undrain(args) => members::set_draining(session, &args, false).await?,
        ClusterCommand::Remove(args) => members::remove(session, &args).await?,
        ClusterCommand::Transfer(args) => members::transfer(session, &args).await?,
        ClusterCommand::Finalize(output) => members::finalize(session, &output).await?,
        ClusterCommand::Workers(output) => workers::list(session, &output).await?,
        ClusterCommand::WorkerKey(command) => workers::key(session, command).await?,
        ClusterCommand::RotateCa => members::rotate(session).await?,
        ClusterCommand::Snapshot(output) => members::snapshot(session, &output).await?,
    }
    Ok(Exit::Ok)
}
