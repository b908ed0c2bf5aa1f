//! Identity providers, and the external users who log in through them.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::group::GroupId;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;

/// The cluster version that stores [`RequiredSignatures`].
pub const SIGNATURES_LEVEL: u32 = 10;

/// The cluster version that stores allowed domains.
pub const DOMAINS_LEVEL: u32 = 15;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provider {
    /// Used in URLs.
    pub name: String,
    /// Text of the login button.
    pub label: String,
    pub protocol: Protocol,
    /// Encrypted password or client secret; empty for none.
    pub secret: Vec<u8>,
    /// Additional trusted CA certificates (PEM); may be empty.
    pub certificates: String,
    /// The account for users created at first login; `None` admits only existing users.
    pub new_users: Option<AccountName>,
    /// Unmapped provider groups are ignored.
    pub groups: Vec<GroupMapping>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Maps a provider's group to a kedge user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMapping {
    pub name: String,
    pub group: GroupId,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    OpenId(OpenId),
    Ldap(Ldap),
    Saml(Saml),
}

impl Protocol {
    /// Returns the issuer of identities. Under another issuer, the same subject could be a
    /// different person.
    #[must_use]
    pub fn authority(&self) -> &str {
        match self {
            Self::OpenId(open_id) => &open_id.issuer,
            Self::Ldap(ldap) => &ldap.base,
            Self::Saml(saml) => &saml.issuer,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenId {
    /// Exactly as the provider states it.
    pub issuer: String,
    pub client_id: String,
    /// The console URL to which browsers are redirected, such as `https://kedge.example.com`.
    pub console_url: String,
    /// Scopes requested in addition to `openid`.
    pub scopes: Vec<String>,
    pub user_claim: String,
    pub groups_claim: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ldap {
    /// `ldaps://host:port`, or `ldap://host:port` with StartTLS.
    pub url: String,
    /// The DN used for searches; may be empty.
    pub bind_dn: String,
    /// Search base for users.
    pub base: String,
    /// Selects the users who may log in, such as `(objectClass=person)`.
    pub filter: String,
    pub user_attribute: String,
    /// The attribute that lists a user's groups; may be empty.
    pub groups_attribute: String,
    /// Search base for groups that list their members; may be empty.
    pub group_base: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saml {
    /// The provider's `entityID`.
    pub issuer: String,
    /// Empty if `sign_on_url` and `certificates` are set directly.
    pub metadata_url: String,
    pub sign_on_url: String,
    /// Signing certificates (DER).
    pub certificates: Vec<Vec<u8>>,
    /// kedge's entity ID at the provider.
    pub entity_id: String,
    /// The console URL to which browsers are redirected, such as `https://kedge.example.com`.
    pub console_url: String,
    /// The attribute with the user name; if empty, the subject is used.
    pub user_attribute: String,
    /// The attribute that lists a user's groups; may be empty.
    pub groups_attribute: String,
}

/// The elements of a SAML login that must be signed. At least one of the two elements must be
/// signed in any case.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequiredSignatures {
    /// The assertion needs its own signature.
    pub assertion: bool,
    /// The enclosing response needs its own signature.
    pub response: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalUser {
    pub user: String,
    pub provider: String,
    /// The user's ID at the provider; empty until the first login.
    pub subject: String,
    pub logged_in_at: Option<Timestamp>,
    /// When the provider stopped recognizing the user. Access is denied until the next login.
    pub gone_at: Option<Timestamp>,
    /// Recently completed logins, for replay protection.
    pub answered: Vec<CompletedLogin>,
}

/// A completed login, for providers that do not prevent replay themselves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompletedLogin {
    /// The ID of the login request.
    pub request: [u8; 16],
    pub at: Timestamp,
}

/// State for checking that a provider still recognizes a user. It has its own row because it
/// changes often and does not affect permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    pub user: String,
    /// The encrypted refresh token; empty if none is needed.
    pub token: Vec<u8>,
    /// When the provider last confirmed the user.
    pub checked_at: Timestamp,
}

/// A user whom a provider has authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthenticatedUser {
    pub provider: String,
    pub subject: String,
    /// The name at the provider, which becomes the kedge user name at first login.
    pub user: String,
    pub groups: Vec<GroupId>,
    /// See [`Watch::token`]; `None` if the provider cannot be queried.
    pub token: Option<Vec<u8>>,
    /// See [`CompletedLogin::request`]; `None` if the provider prevents replay.
    pub request: Option<[u8; 16]>,
}

/// The result of rechecking a user at the provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Known {
        /// The token for the next check.
        token: Vec<u8>,
        /// The current mapped groups; `None` if the provider reported none.
        groups: Option<Vec<GroupId>>,
    },
    /// The user was deleted or locked.
    Gone,
}

/// The result of checking whether a provider still recognizes a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub user: String,
    /// The [`Watch::checked_at`] value when the check began. The result is ignored if the user has
    /// logged in since then.
    pub asked_with: Timestamp,
    pub verdict: Verdict,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Put(Box<Provider>),
    /// Deletes a provider and all its users.
    Delete {
        name: String,
    },
    /// Creates a user who will log in through a provider.
    Invite {
        user: String,
        account: AccountName,
        provider: String,
    },
    LogIn(AuthenticatedUser),
    /// Records user checks; at most `CHECKS_MAX`.
    Checked(Vec<Check>),
    /// Like [`Change::Put`], but also replaces the required signatures. `Put` leaves them
    /// unchanged.
    PutWithSignatures(Box<Provider>, RequiredSignatures),
    /// Like [`Change::Put`], but also replaces the domains whose users may log in. `Put` leaves
    /// them unchanged.
    PutWithDomains(Box<Provider>, Vec<String>),
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Provider(Box<Provider>),
    User(String),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put(_)
            | Self::PutWithSignatures(..)
            | Self::PutWithDomains(..)
            | Self::Delete { .. } => Needs::System(Permission::UpdateSystemConfig),
            Self::Invite { account, .. } => Needs::Account(account, Permission::CreateUser),
            // The node has verified the provider's signature or response.
            Self::LogIn(_) | Self::Checked(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        match self {
            Self::PutWithDomains(..) => DOMAINS_LEVEL,
            Self::PutWithSignatures(..) => SIGNATURES_LEVEL,
            Self::Put(_)
            | Self::Delete { .. }
            | Self::Invite { .. }
            | Self::LogIn(_)
            | Self::Checked(_) => LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. } | Self::Checked(_) | Self::LogIn(_))
    }
}
