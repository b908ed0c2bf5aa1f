//! Where the rows of API keys, sessions, user groups, roles of one's own and identity providers are.

use kedge_storage::keyspaces::{Key, Keyspace};

/// All user groups.
#[must_use]
pub fn user_groups() -> Key {
    Key::new(Keyspace::UserGroups)
}

/// A user group.
#[must_use]
pub fn user_group(id: &[u8; 16]) -> Key {
    user_groups().fixed(id)
}

/// Who is in which user groups.
#[must_use]
pub fn memberships() -> Key {
    Key::new(Keyspace::Memberships)
}

/// In which user groups somebody is.
#[must_use]
pub fn membership(user: &str) -> Key {
    memberships().text(user)
}

/// All roles that operators made.
#[must_use]
pub fn own_roles() -> Key {
    Key::new(Keyspace::OwnRoles)
}

/// A role that an operator made.
#[must_use]
pub fn own_role(name: &str) -> Key {
    own_roles().text(name)
}

/// Who has which of them.
#[must_use]
pub fn all_own_grants() -> Key {
    Key::new(Keyspace::OwnGrants)
}

/// Which of them a user has.
#[must_use]
pub fn own_grants(user: &str) -> Key {
    all_own_grants().text(user)
}

/// All identity providers.
#[must_use]
pub fn providers() -> Key {
    Key::new(Keyspace::Providers)
}

/// An identity provider.
#[must_use]
pub fn provider(name: &str) -> Key {
    providers().text(name)
}

/// Marker: a SAML provider must sign this element, `assertion` or `response`.
#[must_use]
pub fn required_signature(provider: &str, element: &str) -> Key {
    Key::new(Keyspace::RequiredSignatures).text(provider).text(element)
}

/// All users who come from identity providers.
#[must_use]
pub fn external_users() -> Key {
    Key::new(Keyspace::ExternalUsers)
}

/// Where a user comes from.
#[must_use]
pub fn external_user(user: &str) -> Key {
    external_users().text(user)
}

/// Index: who somebody is here whom a provider knows so.
#[must_use]
pub fn external_subject(provider: &str, subject: &str) -> Key {
    Key::new(Keyspace::ExternalSubjects).text(provider).text(subject)
}

/// What providers are asked with about their users.
#[must_use]
pub fn external_watches() -> Key {
    Key::new(Keyspace::ExternalWatches)
}

/// What a provider is asked with about a user.
#[must_use]
pub fn external_watch(user: &str) -> Key {
    external_watches().text(user)
}

/// API keys of a user.
#[must_use]
pub fn api_keys(user: &str) -> Key {
    Key::new(Keyspace::ApiKeys).text(user)
}

/// An API key.
#[must_use]
pub fn api_key(user: &str, name: &str) -> Key {
    api_keys(user).text(name)
}

/// Index: where the API key is whose value has this hash.
#[must_use]
pub fn api_key_by_hash(hash: &[u8; 32]) -> Key {
    Key::new(Keyspace::ApiKeysByHash).fixed(hash)
}

/// Marker: the API key with this hash is valid only in its user's account.
#[must_use]
pub fn account_only_key(hash: &[u8; 32]) -> Key {
    Key::new(Keyspace::AccountOnlyKeys).fixed(hash)
}

/// When an API key was last used.
#[must_use]
pub fn api_key_use(user: &str, name: &str) -> Key {
    Key::new(Keyspace::ApiKeyUses).text(user).text(name)
}

/// A session.
#[must_use]
pub fn session(hash: &[u8; 32]) -> Key {
    Key::new(Keyspace::Sessions).fixed(hash)
}

/// Index: sessions of a user.
#[must_use]
pub fn sessions_of(user: &str) -> Key {
    Key::new(Keyspace::SessionsByUser).text(user)
}
