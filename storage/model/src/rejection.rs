//! Rejections of commands. The codes form a fixed table and are part of the replicated response.

use crate::message::{self, Message};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Rejection {
    /// Stable code.
    pub code: RejectionCode,
    /// Lowercase and without a final period, unless the contract fixes the text.
    pub message: String,
    /// The code and parameters from which `message` was rendered. Kept only until the rejection is
    /// stored.
    #[serde(skip)]
    template: Option<Box<Message>>,
}

impl Rejection {
    /// Creates a rejection that is never stored. The state machine uses [`Rejection::of`].
    #[must_use]
    pub fn new(code: RejectionCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), template: None }
    }

    /// Creates a rejection from the message catalog.
    #[must_use]
    pub fn of(code: RejectionCode, message: Message) -> Self {
        Self { code, message: message.to_string(), template: Some(Box::new(message)) }
    }

    /// Returns the form that a cluster of version `level` stores.
    #[must_use]
    pub fn stored(&self, level: u32) -> Self {
        let stored = self.template.as_ref().map(|message| message.stored(level));
        Self::new(self.code, stored.unwrap_or_else(|| self.message.clone()))
    }

    /// Reverses [`Rejection::stored`].
    #[must_use]
    pub fn rendered(self) -> Self {
        Self::new(self.code, message::render(&self.message))
    }
}

impl PartialEq for Rejection {
    fn eq(&self, other: &Self) -> bool {
        (self.code, &self.message) == (other.code, &other.message)
    }
}

impl Eq for Rejection {}

macro_rules! codes {
    ($($(#[doc = $doc:literal])+ $name:ident = $text:literal, $status:literal;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum RejectionCode {
            $($(#[doc = $doc])+ $name,)+
        }

        impl RejectionCode {
            /// All codes, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// Returns the code used in responses and documentation.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)+ }
            }

            #[must_use]
            pub const fn status(self) -> u16 {
                match self { $(Self::$name => $status,)+ }
            }

            /// Returns the code's description.
            #[must_use]
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => concat!($($doc),+),)+ }
            }
        }
    };
}

codes! {
    /// The caller is not authorized.
    Forbidden = "forbidden", 403;
    /// The account is disabled or being deleted.
    AccountNotEnabled = "account_not_enabled", 403;
    /// No such account.
    AccountNotFound = "account_not_found", 404;
    /// An account of that name exists or existed.
    AccountExists = "account_exists", 409;
    /// The account cannot change to that state from its current state.
    AccountState = "account_state", 400;
    /// No such user.
    UserNotFound = "user_not_found", 404;
    /// A user of that name exists in some account.
    UserExists = "user_exists", 400;
    /// Users cannot delete themselves.
    UserSelf = "user_self", 400;
    /// No such registry entry.
    RegistryNotFound = "registry_not_found", 404;
    /// That registry entry exists.
    RegistryExists = "registry_exists", 409;
    /// No such image.
    ImageNotFound = "image_not_found", 404;
    /// The image is being analyzed.
    ImageBusy = "image_busy", 409;
    /// The image exists and the request needs force.
    ImageExists = "image_exists", 400;
    /// No such policy.
    PolicyNotFound = "policy_not_found", 404;
    /// A policy of that ID exists.
    PolicyExists = "policy_exists", 409;
    /// The active policy cannot be removed or deactivated.
    PolicyActive = "policy_active", 400;
    /// No such job.
    JobNotFound = "job_not_found", 404;
    /// The job is not in a state that allows this.
    JobState = "job_state", 409;
    /// The lease was lost to another worker.
    LeaseLost = "lease_lost", 409;
    /// No such event.
    EventNotFound = "event_not_found", 404;
    /// A feed sync is already running.
    FeedSyncRunning = "feed_sync_running", 409;
    /// A limit was reached; the message states it.
    Limit = "limit", 400;
    /// A field of the command is malformed.
    Invalid = "invalid", 400;
    /// The cluster is already initialized.
    Initialised = "initialised", 409;
    /// No such node.
    NodeNotFound = "node_not_found", 404;
    /// The node's state or role does not allow this.
    NodeState = "node_state", 409;
    /// The join token is wrong, used or expired.
    JoinTokenRefused = "join_token_refused", 403;
    /// Without this node, the remaining voters would have no quorum.
    QuorumAtRisk = "quorum_at_risk", 409;
    /// The cluster's version is too old for this command; finalize the upgrade first.
    ClusterVersion = "cluster_version", 409;
    /// No such parameter.
    ParameterNotFound = "parameter_not_found", 404;
    /// Another request changed the value.
    VersionConflict = "version_conflict", 409;
    /// No such CA, or the CA still signs certificates.
    AuthorityState = "authority_state", 409;
    /// The generation does not exist or is not the specified one.
    GenerationNotFound = "feed_generation_not_found", 404;
    /// No such VEX document.
    VexNotFound = "vex_not_found", 404;
    /// The user does not have this role in the account.
    RoleMemberNotFound = "role_member_not_found", 404;
    /// No such API key.
    KeyNotFound = "api_key_not_found", 404;
    /// The user has an API key of that name.
    KeyExists = "api_key_exists", 400;
    /// No such session.
    SessionNotFound = "session_not_found", 404;
    /// No such role.
    RoleNotFound = "role_not_found", 404;
    /// No such user group.
    GroupNotFound = "user_group_not_found", 404;
    /// A user group of that name exists.
    GroupExists = "user_group_exists", 409;
    /// No such identity provider.
    ProviderNotFound = "identity_provider_not_found", 404;
    /// The identity provider authenticated a user who may not log in.
    LoginRefused = "login_refused", 403;
    /// No such admission webhook.
    WebhookNotFound = "admission_webhook_not_found", 404;
    /// No such integration.
    IntegrationNotFound = "integration_not_found", 404;
    /// The integration is registered by another user.
    IntegrationExists = "integration_exists", 409;
    /// No such exception.
    ExceptionNotFound = "exception_not_found", 404;
    /// No such subscription.
    SubscriptionNotFound = "subscription_not_found", 404;
    /// The subscription already exists.
    SubscriptionExists = "subscription_exists", 409;
    /// No such import.
    ImportNotFound = "import_not_found", 404;
    /// The import has ended or expired.
    ImportState = "import_state", 400;
    /// No such source repository.
    SourceNotFound = "source_not_found", 404;
    /// No such application, version or artifact.
    ApplicationNotFound = "application_not_found", 404;
    /// An application or application version with that name already exists.
    ApplicationExists = "application_exists", 409;
    /// No such archived image.
    ArchivedNotFound = "archived_image_not_found", 404;
    /// No such archive rule.
    ArchiveRuleNotFound = "archive_rule_not_found", 404;
    /// No such report or report run.
    ReportNotFound = "report_not_found", 404;
    /// The report is already running.
    ReportRunning = "report_running", 409;
    /// No such alert.
    AlertNotFound = "alert_not_found", 404;
    /// The alert is not in a state that allows this.
    AlertState = "alert_state", 409;
    /// No such vulnerability annotation.
    AnnotationNotFound = "vuln_annotation_not_found", 404;
    /// An annotation for this vulnerability and package already exists.
    AnnotationExists = "vuln_annotation_exists", 409;
    /// No such correction.
    CorrectionNotFound = "correction_not_found", 404;
    /// No such notification endpoint or selector.
    EndpointNotFound = "notification_endpoint_not_found", 404;
    /// Another request changed the notification endpoint.
    EndpointChanged = "notification_endpoint_changed", 409;
    /// No such notification.
    DeliveryNotFound = "notification_not_found", 404;
    /// No such STIG evaluation.
    StigNotFound = "stig_evaluation_not_found", 404;
    /// No such relationship.
    RelationshipNotFound = "relationship_not_found", 404;
    /// No such lifecycle policy.
    LifecyclePolicyNotFound = "lifecycle_policy_not_found", 404;
    /// No such decision.
    DecisionNotFound = "decision_not_found", 404;
    /// The decision's status does not allow this.
    DecisionState = "decision_state", 409;
    /// A request must be approved by a different user.
    OwnRequest = "own_request", 403;
    /// The account requires approval, so findings can be closed only by a decision.
    ApprovalRequired = "approval_required", 409;
    /// No such team.
    TeamNotFound = "team_not_found", 404;
    /// No such saved view.
    ViewNotFound = "view_not_found", 404;
    /// No such trusted signer.
    SignerNotFound = "signer_not_found", 404;
    /// No such waiver, or it has no request that awaits approval.
    WaiverNotFound = "waiver_not_found", 404;
}
