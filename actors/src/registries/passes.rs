//! Short-lived registry tokens (*passes*). Each is obtained once for the cluster, stored encrypted
//! in the state, and renewed long before it expires.

use crate::limits::PASS_LEEWAY_MS;
use crate::registries::credentials::{CredentialError, StoredRegistry};
use crate::runtime::keyed::KeyedSemaphore;
use crate::runtime::shared::Shared;
use crate::runtime::vault::pass_place;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, entities};
use kedge_model::reach::{self, RegistryToken};
use kedge_model::registry::{Registry, RegistryKind};
use kedge_registry::login::{self, Kind, LoginRequest};
use kedge_registry::{Credential, Endpoint, Password};
use kedge_state::row::StateError;
use kedge_state::{account, clock};
use std::sync::LazyLock;

/// Serializes token requests per registry within this process, so that waiting callers reuse the
/// new token.
static MAKING: LazyLock<KeyedSemaphore<(String, String)>> =
    LazyLock::new(|| KeyedSemaphore::new(1));

/// Converts a registry kind to the client's type.
#[must_use]
pub const fn kind_of(kind: RegistryKind) -> Kind {
    match kind {
        RegistryKind::DockerV2 => Kind::DockerV2,
        RegistryKind::AwsEcr => Kind::AwsEcr,
        RegistryKind::Acr => Kind::Acr,
        RegistryKind::Gcr => Kind::Gcr,
    }
}

/// Infers the registry kind from the host. If the user supplies an ECR token instead of an access
/// key, no exchange is needed, and the registry counts as a plain Docker registry.
#[must_use]
pub fn guess(host: &str, user: &str) -> RegistryKind {
    match Kind::of_host(host).filter(|kind| *kind != Kind::AwsEcr || kind.requires_exchange(user)) {
        // Without credentials there is nothing to exchange, and the ECR Public Gallery needs no
        // credentials.
        Some(Kind::AwsEcr) if user.is_empty() => RegistryKind::DockerV2,
        Some(Kind::AwsEcr) => RegistryKind::AwsEcr,
        Some(Kind::Acr) => RegistryKind::Acr,
        Some(Kind::Gcr) => RegistryKind::Gcr,
        Some(Kind::DockerV2) | None => RegistryKind::DockerV2,
    }
}

/// Returns true if the credentials must be exchanged for a token.
fn needs_exchange(kind: Kind, credential: &Credential) -> bool {
    match credential {
        Credential::Basic { username, .. } => kind.requires_exchange(username),
        Credential::Anonymous | Credential::Identity { .. } | Credential::Token { .. } => false,
    }
}

/// Returns true if the registry uses short-lived tokens.
#[must_use]
pub fn is_renewed(registry: &Registry) -> bool {
    kind_of(registry.kind).requires_exchange(&registry.user) && !registry.user.is_empty()
}

/// Returns true if the credentials refer to this machine's identity.
#[must_use]
pub fn takes_identity(kind: RegistryKind, user: &str, password: &str) -> bool {
    kind_of(kind).uses_machine_identity(user, &Password::new(password.to_owned()))
}

/// Fails if the credentials refer to this machine's identity and the account may not use it.
pub(super) fn check_identity(
    shared: &Shared,
    account: &str,
    kind: Kind,
    credential: &Credential,
) -> Result<(), CredentialError> {
    let Credential::Basic { username, password } = credential else { return Ok(()) };
    if !kind.uses_machine_identity(username, password) {
        return Ok(());
    }
    let options = &shared.options.registries;
    let (is_allowed, name, setting) = match kind {
        Kind::AwsEcr => (options.allow_awsecr_iam_auto, "awsauto", "allow_awsecr_iam_auto"),
        Kind::Acr => (options.allow_azure_identity, username.as_str(), "allow_azure_identity"),
        Kind::Gcr => (options.allow_google_identity, username.as_str(), "allow_google_identity"),
        Kind::DockerV2 => return Ok(()),
    };
    if !is_allowed {
        // Anchore's contract fixes the start of this message.
        let text = format!("'{name}' is not enabled in service configuration ({setting})");
        return Err(CredentialError::Closed(text));
    }
    if !options.identity_accounts.iter().any(|allowed| allowed == account) {
        let text = format!(
            "'{name}' is not enabled for account {account} in service configuration (identity_accounts)"
        );
        return Err(CredentialError::Closed(text));
    }
    Ok(())
}

/// Obtains a new token, or returns `None` if the registry accepts the credentials directly.
pub async fn make(
    shared: &Shared,
    account: &str,
    kind: RegistryKind,
    endpoint: &Endpoint,
) -> Result<Option<login::TemporaryCredentials>, CredentialError> {
    let kind = kind_of(kind);
    if !needs_exchange(kind, &endpoint.credential) {
        return Ok(None);
    }
    check_identity(shared, account, kind, &endpoint.credential)?;
    let order = LoginRequest { kind, endpoint: endpoint.clone(), now: shared.now() };
    Ok(Some(shared.registry.exchange_credentials(&order).await?))
}

/// Returns the cluster's token for a stored registry while it is valid, or else obtains a new
/// token.
pub(crate) async fn for_stored(
    shared: &Shared,
    stored: &StoredRegistry,
    endpoint: &Endpoint,
    is_renewal: bool,
) -> Result<Option<Credential>, CredentialError> {
    let entry = &stored.entry;
    let kind = kind_of(entry.kind);
    if !needs_exchange(kind, &endpoint.credential) {
        return Ok(None);
    }
    // The setting may have changed since the token was obtained.
    check_identity(shared, &entry.account.0, kind, &endpoint.credential)?;
    let known = |at: Option<&RegistryToken>| -> Result<Option<Credential>, CredentialError> {
        let good = at.filter(|pass| is_good(shared.now(), pass));
        good.map(|pass| open(shared, stored, pass)).transpose()
    };
    if let Some(credential) = known(stored.pass.as_ref())?.filter(|_| !is_renewal) {
        return Ok(Some(credential));
    }
    let _alone = MAKING.acquire((entry.account.0.clone(), entry.registry.clone())).await;
    let newer = shared.handle.read(|view| kedge_state::reach::pass(view, entry))?;
    if newer.as_ref().map(|pass| pass.made_at) != stored.pass.as_ref().map(|pass| pass.made_at)
        && let Some(credential) = known(newer.as_ref())?
    {
        return Ok(Some(credential));
    }
    let order = LoginRequest { kind, endpoint: endpoint.clone(), now: shared.now() };
    let pass = shared.registry.exchange_credentials(&order).await?;
    store(shared, entry, &stored.data_key, &pass).await;
    Ok(Some(Credential::Basic { username: pass.username, password: pass.password }))
}

fn open(
    shared: &Shared,
    stored: &StoredRegistry,
    pass: &RegistryToken,
) -> Result<Credential, CredentialError> {
    let entry = &stored.entry;
    let place = pass_place(&entry.registry);
    let opened = shared.vault.open(&entry.account, &stored.data_key, &place, &pass.sealed_password);
    let failed = |source| CredentialError::Vault { registry: entry.registry.clone(), source };
    let secret = opened.map_err(failed)?;
    let password = Password::new(secret.expose_text().unwrap_or_default().to_owned());
    Ok(Credential::Basic { username: pass.user.clone(), password })
}

/// Stores a token for all nodes. The token is usable on this node even if that fails.
pub(crate) async fn store(
    shared: &Shared,
    entry: &Registry,
    data_key: &[u8],
    pass: &login::TemporaryCredentials,
) {
    let place = pass_place(&entry.registry);
    let password = pass.password.expose().as_bytes();
    let sealed = match shared.vault.seal(&entry.account, data_key, &place, password) {
        Ok(sealed) => sealed,
        Err(error) => {
            tracing::warn!(registry = entry.registry, %error, "failed to encrypt registry token");
            return;
        }
    };
    let pass = RegistryToken {
        of: entry.last_updated,
        user: pass.username.clone(),
        sealed_password: sealed,
        made_at: shared.now(),
        expires_at: pass.expires_at,
    };
    let (account, registry) = (entry.account.clone(), entry.registry.clone());
    let change = entities::Change::Reach(reach::Change::Made { account, registry, pass });
    if let Err(error) = shared.propose(Command::Entity(Box::new(change))).await {
        tracing::debug!(registry = entry.registry, %error, "failed to store registry token");
    }
}

/// Returns true once half of a token's lifetime has passed, which leaves the other half to fix a
/// failing renewal.
fn is_half_over(now: Timestamp, pass: Option<&RegistryToken>) -> bool {
    pass.is_none_or(|pass| {
        let life = pass.expires_at.0.saturating_sub(pass.made_at.0);
        now >= pass.made_at.plus_ms(life / 2) || clock::is_future(pass.made_at, now)
    })
}

/// Returns true if a token is valid long enough to pull an image.
fn is_good(now: Timestamp, pass: &RegistryToken) -> bool {
    pass.expires_at > now.plus_ms(PASS_LEEWAY_MS) && !clock::is_future(pass.made_at, now)
}

/// Returns true if the token is in the first half of its lifetime.
pub(crate) fn is_fresh(shared: &Shared, entry: &Registry) -> Result<bool, StateError> {
    let pass = shared.handle.read(|view| kedge_state::reach::pass(view, entry))?;
    Ok(!is_half_over(shared.now(), pass.as_ref()))
}

/// Renews a registry's token when it is due, or immediately if the registry rejected it. Returns
/// true if it was renewed.
pub(crate) async fn renew(
    shared: &Shared,
    entry: &Registry,
    is_refused: bool,
) -> Result<bool, CredentialError> {
    if !is_renewed(entry) || (is_fresh(shared, entry)? && !is_refused) {
        return Ok(false);
    }
    let owner = shared.handle.read(|view| account::get(view, &entry.account))?;
    let Some(owner) = owner else { return Ok(false) };
    let stored = StoredRegistry::read(shared, entry.clone(), owner.data_key)?;
    let endpoint = stored.endpoint(shared)?;
    for_stored(shared, &stored, &endpoint, true).await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_guessed_from_the_address_and_the_login() {
        let ecr = "123456789012.dkr.ecr.us-east-1.amazonaws.com";
        assert_eq!(guess(ecr, "AKIDEXAMPLE"), RegistryKind::AwsEcr);
        assert_eq!(guess(ecr, "AWS"), RegistryKind::DockerV2, "the password of twelve hours");
        assert_eq!(guess("public.ecr.aws", ""), RegistryKind::DockerV2);
        assert_eq!(guess(&format!("{ecr}.example"), "AKIDEXAMPLE"), RegistryKind::DockerV2);
        assert_eq!(guess("shop.azurecr.io", "app"), RegistryKind::Acr);
        assert_eq!(guess("europe-west4-docker.pkg.dev", "_json_key"), RegistryKind::Gcr);
        assert_eq!(guess("core.harbor.domain", "robot$x+y"), RegistryKind::DockerV2);
    }

    /// Simulates 30 days of checks every five minutes, with the provider unreachable for five of
    /// every fifteen hours. Every pull must find a valid token.
    #[test]
    fn tokens_are_renewed_long_before_they_expire() {
        let hour = 3_600_000;
        let pass = |now: Timestamp| RegistryToken {
            of: Timestamp(0),
            user: "AWS".into(),
            sealed_password: Vec::new(),
            made_at: now,
            expires_at: now.plus_ms(12 * hour),
        };
        let (mut current, mut made) = (pass(Timestamp(0)), 1);
        for minute in (0..30 * 24 * 60).step_by(5) {
            let now = Timestamp(minute * 60_000);
            let is_reachable = now.0 % (15 * hour) >= 5 * hour;
            if is_half_over(now, Some(&current)) && is_reachable {
                (current, made) = (pass(now), made + 1);
            }
            assert!(is_good(now, &current), "minute {minute}");
        }
        assert!(made <= 30 * 4, "{made}");
    }

    #[test]
    fn a_token_dated_in_the_future_is_renewed() {
        let made_at = Timestamp(3_650 * 86_400_000);
        let pass = RegistryToken {
            of: Timestamp(0),
            user: "AWS".into(),
            sealed_password: Vec::new(),
            made_at,
            expires_at: made_at.plus_ms(12 * 3_600_000),
        };
        assert!(is_half_over(Timestamp(0), Some(&pass)) && !is_good(Timestamp(0), &pass));
    }
}
