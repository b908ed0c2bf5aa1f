//! Why a command was refused: a closed table of codes, part of the replicated answer.

use crate::message::{self, Message};
use serde::{Deserialize, Serialize};

/// A refusal.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Rejection {
    /// Stable code.
    pub code: RejectionCode,
    /// For people: lower case, no full stop, except where the contract fixes the text.
    pub message: String,
    /// What `message` was rendered from, until the rejection is stored.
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
        /// Every code with which a command can be refused.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum RejectionCode {
            $($(#[doc = $doc])+ $name,)+
        }

        impl RejectionCode {
            /// All codes, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// The code in answers and documents.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)+ }
            }

            /// The HTTP status it is answered with.
            #[must_use]
            pub const fn status(self) -> u16 {
                match self { $(Self::$name => $status,)+ }
            }

            /// What it means.
            #[must_use]
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => concat!($($doc),+),)+ }
            }
        }
    };
}

codes! {
    /// The caller may not do this.
    Forbidden = "forbidden", 403;
    /// The account is disabled or being deleted.
    AccountNotEnabled = "account_not_enabled", 403;
    /// No such account.
    AccountNotFound = "account_not_found", 404;
    /// An account of that name exists or existed.
    AccountExists = "account_exists", 409;
    /// The account cannot go to that state from its present one.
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
    /// The image is being analysed.
    ImageBusy = "image_busy", 409;
    /// The image exists and the request needs force.
    ImageExists = "image_exists", 400;
    /// No such policy.
    PolicyNotFound = "policy_not_found", 404;
    /// A policy of that id exists.
    PolicyExists = "policy_exists", 409;
    /// The active policy cannot be removed or deactivated.
    PolicyActive = "policy_active", 400;
    /// No such job.
    JobNotFound = "job_not_found", 404;
    /// The job is not in a state that allows this.
    JobState = "job_state", 409;
    /// The lease was lost: another worker holds the job or held it since.
    LeaseLost = "lease_lost", 409;
    /// No such event.
    EventNotFound = "event_not_found", 404;
    /// A feed sync is running already.
    FeedSyncRunning = "feed_sync_running", 409;
    /// A limit of the state was reached; the text names it.
    Limit = "limit", 400;
    /// A field of the command is malformed.
    Invalid = "invalid", 400;
    /// The cluster was initialised before.
    Initialised = "initialised", 409;
    /// No such node.
    NodeNotFound = "node_not_found", 404;
    /// The node's state or role does not allow this.
    NodeState = "node_state", 409;
    /// The join token is wrong, used or expired.
    JoinTokenRefused = "join_token_refused", 403;
    /// Without this node the voters that are left could not agree.
    QuorumAtRisk = "quorum_at_risk", 409;
    /// The cluster's version is too old for this command; finalize the upgrade first.
    ClusterVersion = "cluster_version", 409;
    /// No such parameter.
    ParameterNotFound = "parameter_not_found", 404;
    /// Somebody else changed it since.
    VersionConflict = "version_conflict", 409;
    /// No such authority, or it still signs.
    AuthorityState = "authority_state", 409;
    /// The generation is not there or not the one that was named.
    GenerationNotFound = "feed_generation_not_found", 404;
    /// No such VEX document.
    VexNotFound = "vex_not_found", 404;
    /// The user has not this role there.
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
    /// The identity provider vouches for somebody who may not log in here.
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
    /// There is such a subscription already.
    SubscriptionExists = "subscription_exists", 409;
    /// No such import.
    ImportNotFound = "import_not_found", 404;
    /// The import has ended or expired.
    ImportState = "import_state", 400;
    /// No such source repository.
    SourceNotFound = "source_not_found", 404;
    /// No such application, version, or part of one.
    ApplicationNotFound = "application_not_found", 404;
    /// An application, or a version of it, of that name exists.
    ApplicationExists = "application_exists", 409;
    /// No such archived image.
    ArchivedNotFound = "archived_image_not_found", 404;
    /// No such archive rule.
    ArchiveRuleNotFound = "archive_rule_not_found", 404;
    /// No such report, or no such run of one.
    ReportNotFound = "report_not_found", 404;
    /// The report runs already.
    ReportRunning = "report_running", 409;
    /// No such alert.
    AlertNotFound = "alert_not_found", 404;
    /// The alert is not in a state that allows this.
    AlertState = "alert_state", 409;
    /// No such vulnerability annotation.
    AnnotationNotFound = "vuln_annotation_not_found", 404;
    /// Something is said about this vulnerability in this package already.
    AnnotationExists = "vuln_annotation_exists", 409;
    /// No such correction.
    CorrectionNotFound = "correction_not_found", 404;
    /// No such notification endpoint, or no such selector of it.
    EndpointNotFound = "notification_endpoint_not_found", 404;
    /// Somebody else changed the notification endpoint meanwhile.
    EndpointChanged = "notification_endpoint_changed", 409;
    /// No such notification.
    DeliveryNotFound = "notification_not_found", 404;
    /// No such STIG evaluation.
    StigNotFound = "stig_evaluation_not_found", 404;
    /// No such relationship.
    RelationshipNotFound = "relationship_not_found", 404;
    /// No such lifecycle policy.
    LifecyclePolicyNotFound = "lifecycle_policy_not_found", 404;
}
