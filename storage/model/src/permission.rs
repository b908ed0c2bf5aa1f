//! Permissions, which roles grant and which routes and commands require.
//!
//! A permission is represented as a string only in the API, where it is the contract's action
//! (`x-anchore-authz-action`).

use crate::account::Role;
use std::fmt;

/// Determines a permission's scope and which broad roles have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    Read,
    Write,
    Users,
    /// System-wide; only for administrators.
    System,
}

macro_rules! permissions {
    ($($(#[doc = $doc:literal])+ $name:ident = $text:literal, $group:ident $(, $role:ident)*;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Permission {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Permission {
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// Returns the contract's action name.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)+ }
            }

            const fn group(self) -> Group {
                match self { $(Self::$name => Group::$group,)+ }
            }

            /// Returns the special-purpose roles that have this permission. The permission's group
            /// determines the broad roles.
            const fn roles(self) -> &'static [Role] {
                match self { $(Self::$name => &[$(Role::$role),*],)+ }
            }
        }
    };
}

permissions! {
    /// View the account's images.
    ListImages = "listImages", Read, PolicyEditor, ImageAnalyzer;
    /// View an image and its results.
    GetImage = "getImage", Read, PolicyEditor, ImageAnalyzer;
    /// View the account's policies.
    ListPolicies = "listPolicies", Read, PolicyEditor;
    /// View a policy.
    GetPolicy = "getPolicy", Read, PolicyEditor;
    /// View the account's subscriptions.
    ListSubscriptions = "listSubscriptions", Read, PolicyEditor, ImageAnalyzer;
    /// View a subscription.
    GetSubscription = "getSubscription", Read, ImageAnalyzer;
    /// View the account's registries, without passwords.
    ListRegistries = "listRegistries", Read;
    /// View a registry, without its password.
    GetRegistry = "getRegistry", Read;
    /// Evaluate an image against a policy.
    GetImageEvaluation = "getImageEvaluation", Read, PolicyEditor, ImageAnalyzer;
    /// View the vulnerability feeds.
    ListFeeds = "listFeeds", Read;
    /// View the nodes and their state.
    ListServices = "listServices", Read;
    /// View one node.
    GetService = "getService", Read;
    /// View the account's events.
    ListEvents = "listEvents", Read, ImageAnalyzer;
    /// View an event.
    GetEvent = "getEvent", Read, ImageAnalyzer;
    /// View an account.
    GetAccount = "getAccount", Read;
    /// View the account's jobs.
    ListJobs = "listJobs", Read, ImageAnalyzer;
    /// View a job.
    GetJob = "getJob", Read, ImageAnalyzer;
    /// View the runtime inventory.
    ListRuntimeInventories = "listRuntimeInventories", Read, ImageAnalyzer;
    /// View the containers of Kubernetes clusters.
    GetKubernetesContainers = "getKubernetesContainers", Read, ImageAnalyzer;
    /// View the namespaces of Kubernetes clusters.
    GetKubernetesNamespaces = "getKubernetesNamespaces", Read, ImageAnalyzer;
    /// View the nodes of Kubernetes clusters.
    GetKubernetesNodes = "getKubernetesNodes", Read, ImageAnalyzer;
    /// View the pods of Kubernetes clusters.
    GetKubernetesPods = "getKubernetesPods", Read, ImageAnalyzer;
    /// View the containers of ECS clusters.
    GetEcsContainers = "getECSContainers", Read, ImageAnalyzer;
    /// View the services of ECS clusters.
    GetEcsServices = "getECSServices", Read, ImageAnalyzer;
    /// View the tasks of ECS clusters.
    GetEcsTasks = "getECSTasks", Read, ImageAnalyzer;
    /// View the account's agents.
    ListIntegrations = "listIntegrations", Read, ImageAnalyzer;
    /// View an agent.
    GetIntegration = "getIntegration", Read, ImageAnalyzer;
    /// View the account's source repositories.
    ListSources = "listSources", Read, ImageAnalyzer;
    /// View a source repository and its results.
    GetSource = "getSource", Read, ImageAnalyzer;
    /// Evaluate a source repository against a policy.
    GetSourceEvaluation = "getSourceEvaluation", Read, ImageAnalyzer;
    /// View applications and their artifacts.
    GetApplication = "getApplication", Read;
    /// List annotations, exceptions and VEX documents.
    ListVulnAnnotations = "listVulnAnnotations", Read, VulnAnnotatorViewer, VulnAnnotatorEditor;
    /// View an annotation or VEX document.
    GetVulnAnnotation = "getVulnAnnotation", Read, VulnAnnotatorViewer, VulnAnnotatorEditor;
    /// List the enabled endpoint types.
    ListNotificationEndpoints = "listNotificationEndpoints", Read;
    /// List notification endpoints, without secrets, and their deliveries.
    ListNotificationEndpointConfigurations = "listNotificationEndpointConfigurations", Read;
    /// View a notification endpoint, without its secrets.
    GetNotificationEndpointConfiguration = "getNotificationEndpointConfiguration", Read;
    /// View the account's alerts.
    ListAlerts = "listAlerts", Read, PolicyEditor;
    /// View an alert.
    GetAlert = "getAlert", Read, PolicyEditor;
    /// View the account's action plans.
    GetActions = "getActions", Read;
    /// View the corrections of packages.
    GetCorrection = "getCorrection", Read;
    /// Run reports about the account's images, and see their results.
    ViewReports = "viewReports", Read;
    /// List artifact relationships.
    ListArtifactRelationships = "listArtifactRelationships", Read;
    /// View an artifact relationship.
    GetArtifactRelationship = "getArtifactRelationship", Read;
    /// View the package differences of a relationship.
    GetArtifactRelationshipDiff = "getArtifactRelationshipDiff", Read;

    /// View the archive summary.
    ListArchives = "listArchives", Read;
    /// View the archived images.
    ListArchivedImages = "listArchivedImageAnalysis", Read;
    /// View an archived image.
    GetArchivedImage = "getArchivedImageAnalysis", Read;
    /// View the rules that archive images.
    ListArchiveRules = "listArchiveTransitionRules", Read;
    /// View an archive rule.
    GetArchiveRule = "getArchiveTransitionRule", Read;

    /// Add an image, or analyze it again.
    CreateImage = "createImage", Write, ImageAnalyzer;
    /// Add a policy.
    CreatePolicy = "createPolicy", Write, PolicyEditor;
    /// Add a registry.
    CreateRegistry = "createRegistry", Write;
    /// Add a repository to watch.
    CreateRepository = "createRepository", Write;
    /// Add a subscription.
    CreateSubscription = "createSubscription", Write;
    /// Remove events.
    DeleteEvents = "deleteEvents", Write;
    /// Remove an image.
    DeleteImage = "deleteImage", Write;
    /// Remove a policy.
    DeletePolicy = "deletePolicy", Write, PolicyEditor;
    /// Remove a registry.
    DeleteRegistry = "deleteRegistry", Write;
    /// Remove a subscription.
    DeleteSubscription = "deleteSubscription", Write;
    /// Add an image that was analyzed elsewhere.
    ImportImage = "importImage", Write;
    /// Add a source repository that was analyzed elsewhere.
    ImportSource = "importSource", Write;
    /// Remove a source repository.
    DeleteSource = "deleteSource", Write;
    /// Add an application or a version of one.
    CreateApplication = "createApplication", Write;
    /// Change an application or the artifacts of a version.
    UpdateApplication = "updateApplication", Write;
    /// Remove an application, version or artifact.
    DeleteApplication = "deleteApplication", Write;
    /// Change or activate a policy.
    UpdatePolicy = "updatePolicy", Write, PolicyEditor;
    /// Change a registry.
    UpdateRegistry = "updateRegistry", Write;
    /// Change a subscription.
    UpdateSubscription = "updateSubscription", Write;
    /// Retry or cancel a job.
    UpdateJob = "updateJob", Write;
    /// Report the runtime inventory.
    SyncInventory = "syncInventory", Write, ImageAnalyzer;
    /// Delete runtime inventory.
    DeleteInventory = "deleteInventory", Write;
    /// Delete the inventory of Kubernetes namespaces.
    DeleteKubernetesNamespaces = "deleteKubernetesNamespaces", Write;
    /// Register an agent.
    RegisterIntegration = "registerIntegration", Write, ImageAnalyzer;
    /// Report an agent's health.
    ReportHealth = "reportHealth", Write, ImageAnalyzer;
    /// Delete an agent's registration.
    DeleteIntegration = "deleteIntegration", Write;
    /// Create annotations, exceptions and VEX documents.
    CreateVulnAnnotation = "createVulnAnnotation", Write, VulnAnnotatorEditor;
    /// Change an annotation.
    UpdateVulnAnnotation = "updateVulnAnnotation", Write, VulnAnnotatorEditor;
    /// Approve or reject another user's request to hide findings.
    ApproveVulnAnnotation = "approveVulnAnnotation", Write, VulnAnnotatorEditor;
    /// Delete annotations, exceptions and VEX documents.
    DeleteVulnAnnotation = "deleteVulnAnnotation", Write, VulnAnnotatorEditor;
    /// Add a notification endpoint, or test one.
    CreateNotificationEndpointConfiguration = "createNotificationEndpointConfiguration", Write;
    /// Change a notification endpoint, or send it a message again.
    UpdateNotificationEndpointConfiguration = "updateNotificationEndpointConfiguration", Write;
    /// Remove a notification endpoint.
    DeleteNotificationEndpointConfiguration = "deleteNotificationEndpointConfiguration", Write;
    /// Assign, snooze, close or open an alert.
    UpdateAlert = "updateAlert", Write;
    /// Send an action plan.
    AddAction = "addAction", Write;
    /// Add a correction of packages.
    AddCorrection = "addCorrection", Write;
    /// Change a correction.
    UpdateCorrection = "updateCorrection", Write;
    /// Delete a correction.
    DeleteCorrection = "deleteCorrection", Write;
    /// Save, schedule and delete reports.
    UpdateReports = "updateReports", Write;
    /// Create an artifact relationship.
    CreateArtifactRelationship = "createArtifactRelationship", Write;
    /// Delete artifact relationships.
    DeleteArtifactRelationships = "deleteArtifactRelationships", Write;
    /// Archive images.
    CreateArchivedImage = "createArchivedImageAnalysis", Write;
    /// Delete archived images.
    DeleteArchivedImage = "deleteArchivedImageAnalysis", Write;
    /// Create archive rules.
    CreateArchiveRule = "createArchiveTransitionRule", Write;
    /// Delete archive rules.
    DeleteArchiveRule = "deleteArchiveTransitionRule", Write;

    /// View the account's users.
    ListUsers = "listUsers", Users;
    /// View a user.
    GetUser = "getUser", Users;
    /// Add a user.
    CreateUser = "createUser", Users;
    /// Change a user's password.
    UpdateUser = "updateUser", Users;
    /// Remove a user.
    DeleteUser = "deleteUser", Users;
    /// View the roles.
    ListRoles = "listRoles", Users;
    /// View a role.
    GetRole = "getRole", Users;
    /// List the members of a role.
    ListRoleMembers = "listRoleMembers", Users;
    /// Grant a role.
    CreateRoleMember = "createRoleMember", Users;
    /// Revoke a role.
    DeleteRoleMember = "deleteRoleMember", Users;
    /// List all users with a role in the account.
    ListAccountUsersWithRoles = "listAccountUsersWithRoles", Users;
    /// View the API keys of the account's users, without their values.
    ListApiKeys = "listApiKeys", Users;
    /// View an API key.
    GetApiKey = "getApiKey", Users;
    /// Create an API key for a user.
    CreateApiKey = "createApiKey", Users;
    /// Rename or revoke an API key of a user.
    UpdateApiKey = "updateApiKey", Users;
    /// Remove an API key of a user.
    DeleteApiKey = "deleteApiKey", Users;

    /// View all accounts.
    ListAccounts = "listAccounts", System;
    /// Add an account.
    CreateAccount = "createAccount", System;
    /// Change, enable or disable an account.
    UpdateAccount = "updateAccount", System;
    /// Delete an account and its data.
    DeleteAccount = "deleteAccount", System;
    /// View the users of all accounts.
    ListAllUsers = "listAllUsers", System;
    /// Fetch, import, set or roll back vulnerability feeds.
    UpdateFeeds = "updateFeeds", System;
    /// View settings of the whole system.
    GetSystemConfig = "getSystemConfig", System;
    /// Change settings of the whole system.
    UpdateSystemConfig = "updateSystemConfig", System;
    /// Enable or disable endpoint types.
    UpdateNotificationEndpoint = "updateNotificationEndpoint", System;
    /// Create and change custom roles.
    ManageRoles = "manageRoles", System;
    /// View the user groups.
    ListUserGroups = "listUserGroups", System;
    /// View a user group.
    GetUserGroup = "getUserGroup", System;
    /// Add a user group.
    CreateUserGroup = "createUserGroup", System;
    /// Change a user group's description.
    UpdateUserGroup = "updateUserGroup", System;
    /// Remove a user group.
    DeleteUserGroup = "deleteUserGroup", System;
    /// View the roles of a user group.
    GetUserGroupRoles = "getUserGroupRoles", System;
    /// Give all members of a user group a role.
    AddUserGroupRole = "addUserGroupRole", System;
    /// Revoke a role from all members of a user group.
    DeleteUserGroupRole = "deleteUserGroupRole", System;
    /// View the members of a user group.
    GetUserGroupUsers = "getUserGroupUsers", System;
    /// Add a user to a user group.
    AddUserGroupUser = "addUserGroupUser", System;
    /// Remove a user from a user group.
    DeleteUserGroupUser = "deleteUserGroupUser", System;
    /// Delete a service record.
    DeleteService = "deleteService", System;
    /// View the audit log of all accounts.
    ListAuditRecords = "listAuditRecords", System;
    /// Change the log level.
    UpdateLoggingLevel = "updateLoggingLevel", System;
    /// Retry or cancel jobs in all accounts.
    ManageJobs = "manageJobs", System;
    /// View lifecycle policies.
    GetLifecyclePolicy = "getArtifactLifecyclePolicy", System;
    /// Create a lifecycle policy.
    CreateLifecyclePolicy = "createArtifactLifecyclePolicy", System;
    /// Change a lifecycle policy.
    UpdateLifecyclePolicy = "updateArtifactLifecyclePolicy", System;
    /// Delete a lifecycle policy.
    DeleteLifecyclePolicy = "deleteArtifactLifecyclePolicy", System;
    /// View the cluster status.
    GetClusterStatus = "getClusterStatus", System;
    /// Add, drain and remove nodes, upgrade the cluster and create backups.
    ManageCluster = "manageCluster", System;
}

impl Permission {
    #[must_use]
    pub fn named(action: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|permission| permission.as_str() == action)
    }

    #[must_use]
    pub fn is_read(self) -> bool {
        ["get", "list", "view"].iter().any(|word| self.as_str().starts_with(word))
    }

    /// Returns true if the permission concerns an account's users, roles or keys.
    #[must_use]
    pub const fn is_user_management(self) -> bool {
        matches!(self.group(), Group::Users)
    }

    /// Returns true if the permission can grant or extend access.
    #[must_use]
    pub const fn gives_access(self) -> bool {
        matches!(
            self,
            Self::CreateUser | Self::UpdateUser | Self::CreateRoleMember | Self::CreateApiKey
        )
    }

    /// Returns true for system-wide permissions, which only administrators have.
    #[must_use]
    pub const fn is_system_wide(self) -> bool {
        matches!(self.group(), Group::System)
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Role {
    /// Returns true if the role has this permission (api.md 1.3).
    #[must_use]
    pub fn permits(self, permission: Permission) -> bool {
        let group = permission.group();
        match self {
            Self::Administrator => true,
            Self::FullControl => group != Group::System,
            Self::AccountUserAdmin => group == Group::Users,
            Self::ReadWrite => matches!(group, Group::Read | Group::Write),
            Self::ReadOnly => group == Group::Read,
            Self::ReadAll => group == Group::Read || permission.is_read(),
            Self::PolicyEditor
            | Self::ImageAnalyzer
            | Self::VulnAnnotatorViewer
            | Self::VulnAnnotatorEditor => permission.roles().contains(&self),
        }
    }

    pub fn permissions(self) -> impl Iterator<Item = Permission> {
        Permission::ALL.iter().copied().filter(move |permission| self.permits(*permission))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn roles_hold_what_the_contract_says() {
        assert!(Role::ReadOnly.permits(Permission::GetImage));
        assert!(!Role::ReadOnly.permits(Permission::CreateImage));
        assert!(Role::ReadWrite.permits(Permission::DeleteRegistry));
        assert!(!Role::ReadWrite.permits(Permission::CreateUser));
        assert!(Role::AccountUserAdmin.permits(Permission::CreateUser));
        assert!(!Role::AccountUserAdmin.permits(Permission::GetImage));
        assert!(Role::ImageAnalyzer.permits(Permission::CreateImage));
        assert!(!Role::ImageAnalyzer.permits(Permission::DeleteImage));
        assert!(Role::PolicyEditor.permits(Permission::UpdatePolicy));
        assert!(!Role::PolicyEditor.permits(Permission::CreateRegistry));
        assert!(Role::VulnAnnotatorEditor.permits(Permission::DeleteVulnAnnotation));
        assert!(!Role::VulnAnnotatorViewer.permits(Permission::CreateVulnAnnotation));
        for role in Role::ALL.iter().filter(|role| **role != Role::Administrator) {
            for permission in
                Permission::ALL.iter().filter(|permission| permission.is_system_wide())
            {
                assert!(!role.permits(*permission), "{role:?} must not touch the system");
            }
        }
    }

    #[test]
    fn actions_are_unique() {
        let actions: BTreeSet<_> = Permission::ALL.iter().map(|it| it.as_str()).collect();
        assert_eq!(actions.len(), Permission::ALL.len());
    }
}
