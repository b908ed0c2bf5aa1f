//! The identity provider service. It builds a client for each provider from the stored settings,
//! and `upkeep` periodically checks that users still exist at their provider.

pub(crate) mod upkeep;

use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use crate::runtime::vault::VaultError;
use kedge_artifact::time::Timestamp;
use kedge_egress::{Client, Network, Options, Reach, Rules, Trust, certificates};
use kedge_identity::ldap::{self, Directory, comparable};
use kedge_identity::openid::{self, OpenId};
use kedge_identity::saml::{self, Metadata, Saml};
use kedge_identity::workload::Issuer;
use kedge_identity::{Error, Secret};
use kedge_model::group::GroupId;
use kedge_model::provider::{self as model, Protocol, Provider};
use kedge_model::tokens::AccountName;
use kedge_model::trust::TrustRule;
use kedge_state::account;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// Kept short, because a user is waiting on a blank page.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A company has one issuer for each CI system and Kubernetes cluster.
const ISSUERS_CACHED_MAX: usize = 1_000;

/// A client for an identity provider.
#[derive(Clone)]
pub enum Source {
    OpenId(Arc<OpenId>),
    Ldap(Arc<Directory>),
    Saml(Arc<Saml>),
}

/// The identity provider service. Cheap to share.
pub struct Identities {
    shared: Arc<Shared>,
    /// Clients by provider name, with the time of their settings. They cache the provider's URLs
    /// and keys.
    known: Mutex<HashMap<String, (Timestamp, Source)>>,
    unsaved: Mutex<Vec<upkeep::UserCheck>>,
    /// The issuers of trust rules, by URL, CA certificates and fixed keys.
    issuers: Cache<[String; 3], Arc<Issuer>>,
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let text = error.to_string();
        match error {
            Error::Unreachable(_) => Self::transient("identity_provider_unreachable", 502, text),
            Error::Malformed(_) | Error::Settings(_) => {
                Self::permanent("identity_provider_unusable", 502, text)
            }
            Error::Refused(_)
            | Error::Token(_)
            | Error::Assertion(_)
            | Error::Groups(_)
            | Error::Domain(_) => Self::permanent("login_refused", 403, text),
            Error::WrongPassword => Self::permanent("unauthenticated", 401, text),
        }
    }
}

/// Returns the encryption context for a provider's secret.
fn secret_place(provider: &str) -> String {
    format!("identity provider\0{provider}")
}

/// Returns the encryption context for a provider's refresh tokens.
fn token_place(provider: &str) -> String {
    format!("refresh token\0{provider}")
}

fn sealed(error: &VaultError) -> Fault {
    Fault::permanent("secret_unreadable", 500, error.to_string())
}

fn unusable(text: String) -> Fault {
    Fault::permanent("identity_provider_unusable", 400, text)
}

/// Returns the provider's additional trusted CA certificates.
fn trusted(pem: &str) -> Result<Vec<Vec<u8>>, Fault> {
    let found = certificates(pem.as_bytes());
    found.map_err(|error| unusable(format!("certificates: {error}")))
}

fn saml_settings(
    stored: &model::Saml,
    provider: &str,
    required: model::RequiredSignatures,
) -> Result<saml::Settings, Fault> {
    let url = |name: &str, text: &str| {
        openid::check_url(text).map_err(|what| unusable(format!("{name}: {what}")))
    };
    let is_elsewhere = !stored.metadata_url.is_empty();
    let metadata_url =
        is_elsewhere.then(|| url("metadata_url", &stored.metadata_url)).transpose()?;
    let metadata = match metadata_url {
        Some(_) => None,
        None => Some(Metadata {
            entity_id: stored.issuer.clone(),
            sign_on_url: url("sign_on_url", &stored.sign_on_url)?,
            certificates: stored.certificates.clone(),
        }),
    };
    Ok(saml::Settings {
        issuer: stored.issuer.clone(),
        metadata_url,
        metadata,
        entity_id: stored.entity_id.clone(),
        redirect_url: redirect_url(&stored.console_url, provider),
        user_attribute: stored.user_attribute.clone(),
        groups_attribute: stored.groups_attribute.clone(),
        requires_signed_assertion: required.assertion,
        requires_signed_response: required.response,
    })
}

impl Identities {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            known: Mutex::default(),
            unsaved: Mutex::default(),
            issuers: Cache::new(ISSUERS_CACHED_MAX),
        }
    }

    /// Returns the wrapped key of the admin account, because providers belong to the whole cluster.
    fn key(&self) -> Result<Vec<u8>, Fault> {
        let admin = self.shared.handle.read(|view| account::get(view, AccountName::admin()))?;
        let missing =
            || Fault::permanent("state_unreadable", 500, "the admin account does not exist");
        Ok(admin.ok_or_else(missing)?.data_key)
    }

    fn seal(&self, place: &str, secret: &str) -> Result<Vec<u8>, Fault> {
        if secret.is_empty() {
            return Ok(Vec::new());
        }
        let (vault, key) = (&self.shared.vault, self.key()?);
        let bytes = vault.seal(AccountName::admin(), &key, place, secret.as_bytes());
        bytes.map_err(|error| sealed(&error))
    }

    fn open(&self, place: &str, bytes: &[u8]) -> Result<Option<Secret>, Fault> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let (vault, key) = (&self.shared.vault, self.key()?);
        let opened = vault.open(AccountName::admin(), &key, place, bytes);
        let opened = opened.map_err(|error| sealed(&error))?;
        let text = String::from_utf8_lossy(opened.expose()).into_owned();
        Ok(Some(Secret::new(text)))
    }

    /// Encrypts a provider's secret for storage.
    pub fn seal_secret(&self, provider: &str, secret: &str) -> Result<Vec<u8>, Fault> {
        self.seal(&secret_place(provider), secret)
    }

    /// Encrypts a user's refresh token for storage.
    pub fn seal_token(&self, provider: &str, token: &Secret) -> Result<Vec<u8>, Fault> {
        self.seal(&token_place(provider), token.expose())
    }

    /// Returns the cached client for a provider, or creates one.
    pub fn source(&self, provider: &Provider) -> Result<Source, Fault> {
        let known = self.known.lock().get(&provider.name).cloned();
        if let Some((_, source)) = known.filter(|(at, _)| *at == provider.last_updated) {
            return Ok(source);
        }
        let domains =
            self.shared.handle.read(|view| kedge_state::provider::domains(view, &provider.name))?;
        let source = self.connect(provider, domains)?;
        let known = (provider.last_updated, source.clone());
        self.known.lock().insert(provider.name.clone(), known);
        Ok(source)
    }

    /// Creates a client. The settings need not be stored yet.
    pub fn connect(&self, provider: &Provider, domains: Vec<String>) -> Result<Source, Fault> {
        let secret = self.open(&secret_place(&provider.name), &provider.secret)?;
        match &provider.protocol {
            Protocol::OpenId(settings) => {
                let settings = openid::Settings {
                    issuer: settings.issuer.clone(),
                    client_id: settings.client_id.clone(),
                    secret,
                    redirect_url: redirect_url(&settings.console_url, &provider.name),
                    scopes: settings.scopes.clone(),
                    user_claim: settings.user_claim.clone(),
                    groups_claim: settings.groups_claim.clone(),
                    mapped_groups: provider.groups.iter().map(|it| it.name.clone()).collect(),
                    domains,
                };
                Ok(Source::OpenId(Arc::new(OpenId::new(
                    self.client(&provider.certificates)?,
                    settings,
                ))))
            }
            Protocol::Ldap(settings) => {
                let settings = ldap::Settings {
                    url: settings.url.clone(),
                    bind_dn: settings.bind_dn.clone(),
                    secret,
                    base: settings.base.clone(),
                    filter: settings.filter.clone(),
                    user_attribute: settings.user_attribute.clone(),
                    groups_attribute: settings.groups_attribute.clone(),
                    group_base: settings.group_base.clone(),
                    certificates: trusted(&provider.certificates)?,
                };
                Ok(Source::Ldap(Arc::new(Directory::new(settings, self.rules())?)))
            }
            Protocol::Saml(settings) => {
                let name = &provider.name;
                let required = self
                    .shared
                    .handle
                    .read(|view| kedge_state::provider::required_signatures(view, name))?;
                let mut settings = saml_settings(settings, name, required)?;
                // Without mappings, missing groups must not prevent a login.
                if provider.groups.is_empty() {
                    settings.groups_attribute.clear();
                }
                Ok(Source::Saml(Arc::new(Saml::new(
                    self.client(&provider.certificates)?,
                    settings,
                ))))
            }
        }
    }

    /// Returns the egress rules. An administrator configured the provider, so private addresses are
    /// allowed.
    fn rules(&self) -> Rules {
        let networks = self.shared.options.allowed_networks.iter();
        let networks: Arc<[Network]> = networks.filter_map(|text| text.parse().ok()).collect();
        Rules { networks, explicit: true, is_for_tenant: false }
    }

    fn client(&self, certificates: &str) -> Result<Client, Fault> {
        let options = Options {
            user_agent: concat!("kedge/", env!("CARGO_PKG_VERSION")).to_owned(),
            reach: Reach::Guarded(self.rules()),
            trust: Trust::Roots(trusted(certificates)?),
            connect_timeout: CONNECT_TIMEOUT,
            read_timeout: kedge_identity::limits::ANSWER_TIMEOUT,
        };
        Client::new(&options).map_err(|error| unusable(error.to_string()))
    }

    /// Returns the issuer of a trust rule. Rules with the same issuer share its cached keys.
    pub fn issuer(&self, rule: &TrustRule) -> Result<Arc<Issuer>, Fault> {
        let TrustRule { issuer, certificates, keys, .. } = rule;
        let build = || {
            if !keys.is_empty() {
                return Issuer::with_keys(issuer.clone(), keys).map_err(unusable);
            }
            openid::check_url(issuer).map_err(|what| unusable(format!("issuer: {what}")))?;
            Ok(Issuer::new(issuer.clone(), self.client(certificates)?))
        };

        let key = [issuer, certificates, keys].map(String::clone);
        self.issuers.get_or_insert_with(&key, || build().map(Arc::new))
    }

    /// Fetches a SAML provider's metadata from a URL.
    pub async fn describe(&self, provider: &Provider, place: &str) -> Result<Metadata, Fault> {
        let place =
            openid::check_url(place).map_err(|what| unusable(format!("metadata_url: {what}")))?;
        Ok(saml::fetch(&self.client(&provider.certificates)?, &place).await?)
    }
}

/// Maps the group names from a provider to kedge groups.
#[must_use]
pub fn known_groups(provider: &Provider, named: &[String]) -> Vec<GroupId> {
    let is_same = |theirs: &String, name: &String| match provider.protocol {
        Protocol::OpenId(_) | Protocol::Saml(_) => theirs == name,
        Protocol::Ldap(_) => comparable(theirs) == comparable(name),
    };
    let known = provider.groups.iter();
    let known = known.filter(|it| named.iter().any(|group| is_same(group, &it.name)));
    known.map(|mapping| mapping.group).collect()
}

/// Returns the callback URL, which must be registered with the provider.
#[must_use]
pub fn redirect_url(console_url: &str, provider: &str) -> String {
    format!("{}/console/sign-in/{provider}/callback", console_url.trim_end_matches('/'))
}
