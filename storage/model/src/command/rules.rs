//! The properties of a command that do not depend on the state.

use super::Command;
use crate::audit;
use crate::job::JobKind;
use crate::reach;
use crate::registry::RegistryKind;

impl Command {
    /// Returns true if the command frees space or ends work. Such commands are accepted while the
    /// disk is nearly full; otherwise the node could not recover and finished work would be lost.
    #[must_use]
    pub fn allowed_when_disk_full(&self) -> bool {
        match self {
            Self::DeleteImage { .. }
            | Self::DeleteRegistry { .. }
            | Self::DeletePolicy { .. }
            | Self::DeleteUser { .. }
            | Self::DeleteEvents { .. }
            | Self::RenewLease { .. }
            | Self::ExpireLeases
            | Self::FinishAnalysis { .. }
            | Self::FinishEvaluation { .. }
            | Self::FailJob { .. }
            | Self::FinishJob { .. }
            | Self::ReleaseJob { .. }
            | Self::CancelJob { .. }
            | Self::Prune
            | Self::ExpireHeld { .. }
            | Self::DeleteParameter { .. }
            | Self::RetireAuthority { .. }
            | Self::RevokeJoinToken { .. }
            | Self::UpdateNode { .. }
            | Self::DrainNode { .. }
            | Self::RemoveNode { .. }
            | Self::RecordChanges(_)
            | Self::SetPassword { .. }
            | Self::DeleteVex { .. } => true,
            Self::SetAccountState { state, .. } => *state != crate::account::AccountState::Enabled,
            Self::Bootstrap(_)
            | Self::CreateAccount(_)
            | Self::UpdateAccount { .. }
            | Self::CreateUser { .. }
            | Self::PutRegistry(_)
            | Self::AddImage(_)
            | Self::LeaseJob { .. }
            | Self::RetryJob { .. }
            | Self::PutPolicy(_)
            | Self::RecordEvaluation(_)
            | Self::SyncFeeds { .. }
            | Self::ActivateGeneration(_)
            | Self::LeaseNext { .. }
            | Self::PutParameter { .. }
            | Self::InstallAuthority(_)
            | Self::CreateJoinToken { .. }
            | Self::AdmitNode(_)
            | Self::ReadmitNode(_)
            | Self::SetNodeRole { .. }
            | Self::SetClusterLevel { .. }
            | Self::PutDriver(_)
            | Self::SyncDrivers { .. }
            | Self::FinishSync(_)
            | Self::RollBackFeeds { .. }
            | Self::ReleaseFeeds
            | Self::PutVex(_) => false,
            Self::Entity(change) => change.rules().allowed_when_disk_full(),
            Self::Audited(audited) | Self::AuditedWithKey(audited, _) => {
                audited.command.allowed_when_disk_full()
            }
        }
    }

    /// Returns the minimum cluster version. Older clusters reject the command.
    ///
    /// No cluster has version 2, 3 or 4, so a command with one of these numbers in effect requires
    /// version 5, the version of the first release. The numbers must not change, because rejections
    /// contain them and rejections are replicated state.
    #[must_use]
    pub fn level(&self) -> u32 {
        match self {
            Self::LeaseNext { kind: JobKind::Refresh, .. }
            | Self::PutDriver(_)
            | Self::SyncDrivers { .. }
            | Self::FinishSync(_)
            | Self::RollBackFeeds { .. }
            | Self::ReleaseFeeds
            | Self::RecordChanges(_)
            | Self::PutVex(_)
            | Self::DeleteVex { .. } => 3,
            Self::LeaseNext { .. }
            | Self::ExpireHeld { .. }
            | Self::PutParameter { .. }
            | Self::DeleteParameter { .. }
            | Self::InstallAuthority(_)
            | Self::RetireAuthority { .. }
            | Self::CreateJoinToken { .. }
            | Self::RevokeJoinToken { .. }
            | Self::AdmitNode(_)
            | Self::ReadmitNode(_)
            | Self::UpdateNode { .. }
            | Self::SetNodeRole { .. }
            | Self::DrainNode { .. }
            | Self::RemoveNode { .. }
            | Self::FinishEvaluation { .. } => 2,
            // Older nodes cannot read the other registry kinds.
            Self::PutRegistry(command) if command.kind != RegistryKind::DockerV2 => reach::LEVEL,
Self::FinishAnalysis { result, .. } if result.family.is_some() => crate::image::family::LEVEL,
            Self::Bootstrap(_)
            | Self::CreateAccount(_)
            | Self::UpdateAccount { .. }
            | Self::SetAccountState { .. }
            | Self::CreateUser { .. }
            | Self::SetPassword { .. }
            | Self::DeleteUser { .. }
            | Self::PutRegistry(_)
            | Self::DeleteRegistry { .. }
            | Self::AddImage(_)
            | Self::DeleteImage { .. }
            | Self::LeaseJob { .. }
            | Self::RenewLease { .. }
            | Self::ExpireLeases
            | Self::FinishAnalysis { .. }
            | Self::FailJob { .. }
            | Self::FinishJob { .. }
            | Self::ReleaseJob { .. }
            | Self::RetryJob { .. }
            | Self::CancelJob { .. }
            | Self::PutPolicy(_)
            | Self::DeletePolicy { .. }
            | Self::RecordEvaluation(_)
            | Self::SyncFeeds { .. }
            | Self::ActivateGeneration(_)
            | Self::DeleteEvents { .. }
            | Self::Prune
            // A cluster of any version must accept the command that raises the version.
            | Self::SetClusterLevel { .. } => 1,
            Self::Entity(change) => change.rules().level(),
            Self::Audited(audited) => audited.command.level().max(audit::LEVEL),
            Self::AuditedWithKey(audited, _) => audited.command.level().max(audit::CHANGES_LEVEL),
        }
    }
}
