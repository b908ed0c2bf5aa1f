//! Identity providers: where users come from who have no password here.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::group::GroupId;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The cluster version that knows identity providers.
const LEVEL: u32 = 8;

/// The cluster version that stores [`RequiredSignatures`].
pub const SIGNATURES_LEVEL: u32 = 10;

/// An identity provider as it is set up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provider {
    /// Its name; part of addresses.
    pub name: String,
    /// What people read on the button.
    pub label: String,
    /// How it is spoken to.
    pub protocol: Protocol,
    /// Password or client secret, sealed; empty when there is none.
    pub secret: Vec<u8>,
    /// Certificates (PEM) to trust besides the public ones; may be empty.
    pub certificates: String,
    /// The account of users who are made at their first login; `None`: only known users get in.
    pub new_users: Option<AccountName>,
    /// Its groups that are known here; its other groups mean nothing.
    pub groups: Vec<GroupMapping>,
    /// When it was set up.
    pub created_at: Timestamp,
    /// When that last changed.
    pub last_updated: Timestamp,
}

/// A group of the provider and ours whose members its members are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMapping {
    /// As the provider names it.
    pub name: String,
    /// Ours.
    pub group: GroupId,
}

/// How a provider is spoken to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    /// OpenID Connect.
    OpenId(OpenId),
    /// LDAP.
    Ldap(Ldap),
    /// SAML 2.0.
    Saml(Saml),
}

impl Protocol {
    /// Who vouches for users: another one would mean other people by the same subject.
    #[must_use]
    pub fn authority(&self) -> &str {
        match self {
            Self::OpenId(open_id) => &open_id.issuer,
            Self::Ldap(ldap) => &ldap.base,
            Self::Saml(saml) => &saml.issuer,
        }
    }
}

/// Settings of an OpenID provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenId {
    /// Its URL, exactly as it names itself.
    pub issuer: String,
    /// Our name there.
    pub client_id: String,
    /// Where browsers reach the console (`https://kedge.example.com`): it sends them back there.
    pub console_url: String,
    /// What is asked for besides `openid`.
    pub scopes: Vec<String>,
    /// The claim that holds the user name.
    pub user_claim: String,
    /// The claim that holds the groups.
    pub groups_claim: String,
}

/// Settings of an LDAP server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ldap {
    /// `ldaps://host:port`, or `ldap://host:port` with StartTLS.
    pub url: String,
    /// Who searches; may be empty.
    pub bind_dn: String,
    /// Where users are.
    pub base: String,
    /// Which entries are users who may log in, such as `(objectClass=person)`.
    pub filter: String,
    /// The attribute that holds the user name.
    pub user_attribute: String,
    /// The attribute of a user that names groups; may be empty.
    pub groups_attribute: String,
    /// Where groups are that name their members; may be empty.
    pub group_base: String,
}

/// Settings of a SAML provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saml {
    /// Its name (`entityID`).
    pub issuer: String,
    /// Where it describes itself; empty when the next two say what is needed.
    pub metadata_url: String,
    /// Where browsers are sent to log in.
    pub sign_on_url: String,
    /// Certificates of the keys that it signs with (DER).
    pub certificates: Vec<Vec<u8>>,
    /// Our name there.
    pub entity_id: String,
    /// Where browsers reach the console (`https://kedge.example.com`): it sends them back there.
    pub console_url: String,
    /// The attribute that holds the user name; the subject when empty.
    pub user_attribute: String,
    /// The attribute that holds the groups; may be empty.
    pub groups_attribute: String,
}

/// The elements of a SAML login that must be signed. One of the two is always required.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequiredSignatures {
    /// The assertion needs its own signature.
    pub assertion: bool,
    /// The enclosing response needs its own signature.
    pub response: bool,
}

/// Where a user comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalUser {
    /// Who.
    pub user: String,
    /// The provider's name.
    pub provider: String,
    /// Who that is there; empty until the first login.
    pub subject: String,
    /// Last login.
    pub logged_in_at: Option<Timestamp>,
    /// Since when the provider knows the user no more: nobody gets in as them until they log in again.
    pub gone_at: Option<Timestamp>,
    /// Logins that ended a short time ago: an answer of the provider counts once.
    pub answered: Vec<Answered>,
}

/// A login that ended, where the provider itself would answer for it again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answered {
    /// What the provider was asked with.
    pub request: [u8; 16],
    /// When it ended.
    pub at: Timestamp,
}

/// What the provider is asked with whether it still knows a user: apart, because it changes often and
/// says nothing of who may do what.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// Whom.
    pub user: String,
    /// The refresh token, sealed; empty when none is needed.
    pub token: Vec<u8>,
    /// When the provider last knew the user.
    pub checked_at: Timestamp,
}

/// Somebody whom a provider vouched for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visitor {
    /// The provider.
    pub provider: String,
    /// Who that is there.
    pub subject: String,
    /// The name that they have there: ours at the first login.
    pub user: String,
    /// Our groups, by what the provider says.
    pub groups: Vec<GroupId>,
    /// See [`Watch::token`]; `None`: the provider cannot be asked.
    pub token: Option<Vec<u8>>,
    /// See [`Answered::request`]; `None` where the provider sees to it.
    pub request: Option<[u8; 16]>,
}

/// What the provider says of a user some time after the login.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// It knows them.
    Known {
        /// What the next question is asked with.
        token: Vec<u8>,
        /// Our groups, by what it says now; `None` when it does not say.
        groups: Option<Vec<GroupId>>,
    },
    /// It knows them no more, or has locked them out.
    Gone,
}

/// An answer to the question whether a provider still knows a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Whom it is about.
    pub user: String,
    /// [`Watch::checked_at`] of what the provider was asked with: after a new login the answer is void.
    pub asked_with: Timestamp,
    /// What it says.
    pub verdict: Verdict,
}

/// What can be done to identity providers and their users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Set one up, or change it.
    Put(Box<Provider>),
    /// Remove it with all users who come from it.
    Delete {
        /// Which.
        name: String,
    },
    /// Make a user who will log in through a provider.
    Invite {
        /// Whom.
        user: String,
        /// The account they will belong to.
        account: AccountName,
        /// The provider.
        provider: String,
    },
    /// Somebody logged in.
    LogIn(Visitor),
    /// What providers said of users; at most `CHECKS_MAX`.
    Checked(Vec<Check>),
    /// Like [`Change::Put`], which keeps the required signatures, but also replaces them.
    PutWithSignatures(Box<Provider>, RequiredSignatures),
}

/// What such a change answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The provider as it is now.
    Provider(Box<Provider>),
    /// The user who is meant.
    User(String),
    /// Done.
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put(_) | Self::PutWithSignatures(..) | Self::Delete { .. } => {
                Needs::System(Permission::UpdateSystemConfig)
            }
            Self::Invite { account, .. } => Needs::Account(account, Permission::CreateUser),
            // The node has seen the provider's signature or the server's answer.
            Self::LogIn(_) | Self::Checked(_) => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        if matches!(self, Self::PutWithSignatures(..)) { SIGNATURES_LEVEL } else { LEVEL }
    }

    fn is_relief(&self) -> bool {
        matches!(self, Self::Delete { .. } | Self::Checked(_))
    }
}
