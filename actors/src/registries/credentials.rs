//! Selects an account's best-matching registry credentials and decrypts them for one use.

use crate::registries::passes;
use crate::runtime::shared::Shared;
use crate::runtime::vault::{VaultError, registry_place};
use futures::future::BoxFuture;
use kedge_model::reach::{Reach, RegistryToken};
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::tokens::AccountName;
use kedge_registry::{Credential, EgressRule, Endpoint, Mirror, Password, PlainHttp, Proxy};
use kedge_state::row::StateError;
use kedge_state::{account, reach, registry};

/// Why registry credentials are unavailable.
#[derive(Debug, thiserror::Error)]
pub enum CredentialError {
    #[error(transparent)]
    State(#[from] StateError),
    #[error("failed to decrypt the stored password for {registry}: {source}")]
    Vault { registry: String, source: VaultError },
    #[error("account {0} not found")]
    NoAccount(AccountName),
    /// The account may not use this machine's identity, or the registry's proxy is invalid.
    #[error("{0}")]
    Closed(String),
    /// A short-lived token could not be obtained.
    #[error(transparent)]
    Registry(#[from] kedge_registry::Error),
}

/// A registry entry that is not stored yet, with its password in plaintext.
pub struct Candidate<'a> {
    pub account: &'a AccountName,
    /// `host[:port][/path][/*]`.
    pub registry: &'a str,
    pub kind: RegistryKind,
    /// Empty for anonymous access.
    pub user: &'a str,
    pub password: Password,
    pub verify_tls: bool,
    /// Additional connection settings.
    pub reach: &'a Reach,
}

impl Candidate<'_> {
    /// Returns the endpoint with these credentials, before any token exchange.
    pub(crate) fn endpoint(&self, shared: &Shared) -> Result<Endpoint, CredentialError> {
        let login = (self.user, self.password.clone());
        let proxy = proxy(shared, self.account, Some(self.reach))?;
        Ok(Endpoint {
            proxy,
            ..build(self.account, self.registry, login, self.verify_tls, Some(self.reach))
        })
    }
}

/// Returns the registry's configured proxy, with its stored credentials.
fn proxy(
    shared: &Shared,
    account: &AccountName,
    reach: Option<&Reach>,
) -> Result<Option<Proxy>, CredentialError> {
    let Some(named) = reach.map(|reach| reach.proxy.as_str()).filter(|named| !named.is_empty())
    else {
        return Ok(None);
    };
    // Fail instead of bypassing the proxy.
    let unusable = |what| CredentialError::Closed(format!("invalid proxy {named}: {what}"));
    let proxy = Proxy::parse(named).map_err(unusable)?;
    let stored = find(shared, account, &proxy.host(), "")?;
    let Some(stored) = stored.filter(|stored| !stored.entry.user.is_empty()) else {
        return Ok(Some(proxy));
    };
    let password = stored.password(shared)?;
    Ok(Some(proxy.with_login(&stored.entry.user, password.expose())))
}

/// Returns the rule for a host that an authorized user added, and that may therefore be private.
pub(super) fn egress(account: &AccountName, host: &str) -> EgressRule {
    if account.is_admin() {
        EgressRule::ExplicitHost(host.to_owned())
    } else {
        EgressRule::TenantHost(host.to_owned())
    }
}

/// Strips the port from a host.
fn name_of(host: &str) -> &str {
    host.rsplit_once(':').map_or(host, |(name, _)| name)
}

/// `reach` is `None` for a registry stored by an older release, whose token server may be on any
/// port of its host.
fn build(
    account: &AccountName,
    registry: &str,
    (user, password): (&str, Password),
    verify: bool,
    reach: Option<&Reach>,
) -> Endpoint {
    let (host, repositories) = registry.split_once('/').unwrap_or((registry, ""));
    let credential = if user.is_empty() {
        Credential::Anonymous
    } else {
        Credential::Basic { username: user.to_owned(), password }
    };
    let certificates = reach.map(|reach| reach.certificates.as_str()).unwrap_or_default();
    // The certificates were validated when they were stored.
    let roots = kedge_egress::certificates(certificates.as_bytes()).unwrap_or_default();
    Endpoint {
        host: host.to_owned(),
        credential,
        tls_verify: verify,
        egress: egress(account, host),
        plain_http: PlainHttp::WhenInsecure,
        roots: roots.into(),
        token_hosts: reach.map_or_else(
            || vec![format!("{}:*", name_of(host))],
            |reach| reach.token_hosts.clone(),
        ),
        repositories: repositories.to_owned(),
        mirrors: Vec::new(),
        proxy: None,
    }
}

/// A stored registry with its key, connection settings and token.
pub(crate) struct StoredRegistry {
    pub(crate) entry: Registry,
    pub(crate) data_key: Vec<u8>,
    pub(crate) reach: Option<Reach>,
    pub(crate) pass: Option<RegistryToken>,
}

impl StoredRegistry {
    pub(crate) fn read(
        shared: &Shared,
        entry: Registry,
        data_key: Vec<u8>,
    ) -> Result<Self, StateError> {
        let (reach, pass) = shared.handle.read(|view| {
            let known = reach::get(view, &entry.account, &entry.registry)?;
            Ok::<_, StateError>((known, reach::pass(view, &entry)?))
        })?;
        Ok(Self { entry, data_key, reach, pass })
    }

    fn password(&self, shared: &Shared) -> Result<Password, CredentialError> {
        let entry = &self.entry;
        if entry.sealed_password.is_empty() {
            return Ok(Password::new(String::new()));
        }
        let place = registry_place(&entry.registry);
        let (account, sealed) = (&entry.account, &entry.sealed_password);
        let opened = shared.vault.open(account, &self.data_key, &place, sealed);
        let failed = |source| CredentialError::Vault { registry: entry.registry.clone(), source };
        Ok(Password::new(opened.map_err(failed)?.expose_text().unwrap_or_default().to_owned()))
    }

    /// Returns the endpoint with the decrypted password, before any token exchange.
    pub(crate) fn endpoint(&self, shared: &Shared) -> Result<Endpoint, CredentialError> {
        let (entry, reach) = (&self.entry, self.reach.as_ref());
        let login = (entry.user.as_str(), self.password(shared)?);
        let proxy = proxy(shared, &entry.account, reach)?;
        Ok(Endpoint {
            proxy,
            ..build(&entry.account, &entry.registry, login, entry.verify_tls, reach)
        })
    }

    /// Returns the endpoint, with a short-lived token if the registry needs one.
    pub(crate) fn open<'a>(
        &'a self,
        shared: &'a Shared,
    ) -> BoxFuture<'a, Result<Endpoint, CredentialError>> {
        Box::pin(async move {
            let endpoint = self.endpoint(shared)?;
            match passes::for_stored(shared, self, &endpoint, false).await? {
                Some(credential) => Ok(Endpoint { credential, ..endpoint }),
                None => Ok(endpoint),
            }
        })
    }
}

/// Returns the account's entry that best matches `host/repository`.
fn find(
    shared: &Shared,
    account: &AccountName,
    host: &str,
    repository: &str,
) -> Result<Option<StoredRegistry>, CredentialError> {
    let found = shared.handle.read(|view| {
        let entry = registry::fitting(view, account, host, repository)?;
        Ok::<_, StateError>((entry, account::get(view, account)?))
    })?;
    match found {
        (_, None) => Err(CredentialError::NoAccount(account.clone())),
        (None, Some(_)) => Ok(None),
        (Some(entry), Some(owner)) => {
            Ok(Some(StoredRegistry::read(shared, entry, owner.data_key)?))
        }
    }
}

/// Returns the endpoint through which an account accesses `host/repository`. Unusable credentials
/// are an error; there is no fallback to anonymous access.
pub async fn for_repository(
    shared: &Shared,
    account: &AccountName,
    host: &str,
    repository: &str,
) -> Result<Endpoint, CredentialError> {
    let Some(stored) = find(shared, account, host, repository)? else {
        return Ok(Endpoint::anonymous(host));
    };
    let mut endpoint = stored.open(shared).await?;
    for mirror in stored.reach.iter().flat_map(|reach| &reach.mirrors) {
        let (host, prefix) = mirror.split_once('/').unwrap_or((mirror, ""));
        let at = if prefix.is_empty() {
            repository.to_owned()
        } else {
            format!("{prefix}/{repository}")
        };
        // Each mirror has its own credentials, or none.
        let reached = match find(shared, account, host, &at)? {
            Some(stored) => stored.open(shared).await,
            None => Ok(Endpoint { egress: egress(account, host), ..Endpoint::anonymous(host) }),
        };
        match reached {
            Ok(endpoint_of_mirror) => {
                let prefix = prefix.to_owned();
                endpoint.mirrors.push(Mirror { endpoint: endpoint_of_mirror, prefix });
            }
            Err(error) => {
                tracing::warn!(mirror, %error, "failed to get credentials for registry mirror")
            }
        }
    }
    Ok(endpoint)
}

/// Returns the endpoint for a stored entry, with a short-lived token if the registry needs one.
pub async fn of_entry(
    shared: &Shared,
    entry: &Registry,
    data_key: &[u8],
) -> Result<Endpoint, CredentialError> {
    StoredRegistry::read(shared, entry.clone(), data_key.to_vec())?.open(shared).await
}
