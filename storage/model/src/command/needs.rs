//! Authorization requirements of commands.

use super::Command;
use crate::account::AccountState;
use crate::permission::Permission;
use crate::tokens::{AccountName, NodeId};

/// The authorization that a command requires. It is checked in one place before the command is
/// applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs<'a> {
    /// Cluster nodes only: leases, results and housekeeping.
    Node,
    /// Only the given node.
    Itself(NodeId),
    /// The given node, or a user with this system permission.
    ItselfOr(NodeId, Permission),
    /// This permission in this account. Nodes have every permission.
    Account(&'a AccountName, Permission),
    /// This permission for the whole system.
    System(Permission),
    /// Depends on the target row, so it is checked after the row is read.
    Row,
}

impl Command {
    #[must_use]
    pub fn needs(&self) -> Needs<'_> {
        use Permission as P;
        let either = |create, new, known| if create { new } else { known };
        match self {
            Self::Bootstrap(_)
            | Self::LeaseJob { .. }
            | Self::RenewLease { .. }
            | Self::ExpireLeases
            | Self::FinishAnalysis { .. }
            | Self::FailJob { .. }
            | Self::FinishJob { .. }
            | Self::ReleaseJob { .. }
            | Self::RecordEvaluation(_)
            | Self::Prune
            | Self::LeaseNext { .. }
            | Self::ExpireHeld { .. }
            | Self::InstallAuthority(_)
            | Self::AdmitNode(_)
            | Self::FinishEvaluation { .. }
            | Self::FinishSync(_)
            | Self::RecordChanges(_) => Needs::Node,
            Self::ReadmitNode(command) => Needs::Itself(command.old),
            Self::UpdateNode { node, .. } => Needs::Itself(*node),
            Self::DrainNode { node, .. } => Needs::ItselfOr(*node, P::ManageCluster),

            Self::CreateUser { account, .. } => Needs::Account(account, P::CreateUser),
            Self::DeleteUser { account, .. } => Needs::Account(account, P::DeleteUser),
            Self::PutRegistry(command) => {
                let permission = either(command.create, P::CreateRegistry, P::UpdateRegistry);
                Needs::Account(&command.account, permission)
            }
            Self::DeleteRegistry { account, .. } => Needs::Account(account, P::DeleteRegistry),
            Self::AddImage(command) => Needs::Account(&command.account, P::CreateImage),
            Self::DeleteImage { account, .. } => Needs::Account(account, P::DeleteImage),
            Self::PutPolicy(command) => {
                let permission = either(command.create, P::CreatePolicy, P::UpdatePolicy);
                Needs::Account(&command.account, permission)
            }
            Self::DeletePolicy { account, .. } => Needs::Account(account, P::DeletePolicy),
            Self::DeleteEvents { account, .. } => Needs::Account(account, P::DeleteEvents),
            Self::PutVex(command) => Needs::Account(&command.account, P::CreateVulnAnnotation),
            Self::DeleteVex { account, .. } => Needs::Account(account, P::DeleteVulnAnnotation),

            Self::CreateAccount(_) => Needs::System(P::CreateAccount),
            Self::UpdateAccount { .. } => Needs::System(P::UpdateAccount),
            Self::SetAccountState { state, .. } => Needs::System(match state {
                AccountState::Deleting => P::DeleteAccount,
                AccountState::Enabled | AccountState::Disabled => P::UpdateAccount,
            }),
            Self::ActivateGeneration(command) => match command.job {
                Some(_) => Needs::Node,
                None => Needs::System(P::UpdateFeeds),
            },
            Self::SyncFeeds { .. }
            | Self::PutDriver(_)
            | Self::SyncDrivers { .. }
            | Self::RollBackFeeds { .. }
            | Self::ReleaseFeeds => Needs::System(P::UpdateFeeds),
            Self::PutParameter { .. } | Self::DeleteParameter { .. } => {
                Needs::System(P::UpdateSystemConfig)
            }
            Self::RetireAuthority { .. }
            | Self::CreateJoinToken { .. }
            | Self::RevokeJoinToken { .. }
            | Self::SetNodeRole { .. }
            | Self::RemoveNode { .. }
            | Self::SetClusterLevel { .. } => Needs::System(P::ManageCluster),

            // Users may change their own password, and the owner of a job may retry it.
            Self::SetPassword { .. } | Self::RetryJob { .. } | Self::CancelJob { .. } => Needs::Row,
            Self::Entity(change) => change.rules().needs(),
            Self::Audited(audited) | Self::AuditedWithKey(audited, _) => audited.command.needs(),
        }
    }
}
