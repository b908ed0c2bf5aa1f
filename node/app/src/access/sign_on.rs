//! Logins of users whom an identity provider vouches for.

use crate::Context;
use crate::access::authentication;
use crate::access::logins;
use crate::access::providers;
use crate::access::providers::provider_not_found;
use crate::access::sessions;
use crate::access::throttle::network;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::SIGN_ON_LIFE_MS;
use crate::text::check_user_name;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_actors::identities::{Source, known_groups};
use kedge_artifact::time::Timestamp;
use kedge_identity::ldap::Directory;
pub(crate) use kedge_identity::openid;
use kedge_identity::saml;
use kedge_identity::{Error, Person, Secret};
use kedge_model::provider::{AuthenticatedUser, Change, Protocol, Provider};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::session::Session;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::provider as state;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::sync::Arc;

/// What the browser brings back from a provider.
pub(crate) enum Returned {
    /// By the address that it was sent to.
    OpenId(openid::CallbackParams),
    /// In a form.
    Saml(String),
}

/// Where a browser has to go to log in.
pub(crate) struct Departure {
    /// The provider's address.
    pub url: String,
    /// Where the provider sends it back to.
    pub back: String,
    /// What it must bring there.
    pub pending: String,
    /// Whether it comes back with a form: browsers send few cookies with one of another site.
    pub is_form: bool,
}

/// What begun logins are sealed for.
const PLACE: &str = "login at a provider";

/// A provider that people can log in through.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Choice {
    /// Its name.
    pub name: String,
    /// What people read on the button.
    pub label: String,
    /// Where the login begins: cookies are the console's own, so its own address counts.
    pub console_url: String,
}

/// A login that began. The browser keeps it, so that any node can end it.
#[derive(Serialize, Deserialize)]
struct Pending {
    provider: String,
    begun: Begun,
    expires_at_ms: i64,
}

#[derive(Serialize, Deserialize)]
enum Begun {
    OpenId(openid::PendingLogin),
    Saml(saml::PendingLogin),
}

/// Whom a provider vouches for, and what we keep of how it did.
struct Vouched {
    person: Person,
    /// What it is asked with later.
    token: Option<Secret>,
    /// What it was asked with, when its answer would count again.
    request: Option<[u8; 16]>,
}

fn failed(error: Error) -> AppError {
    AppError::Fault(error.into())
}

fn not_begun() -> AppError {
    let text = "this login expired or was started in another browser; log in again";
    Rejection::new(RejectionCode::LoginRefused, text).into()
}

/// Providers that a page to sign in has buttons for.
///
/// # Errors
/// When the state cannot be read.
pub(crate) fn login_choices(cx: &Context) -> Result<Vec<Choice>, AppError> {
    let choice = |provider: Provider| {
        let console_url = match provider.protocol {
            Protocol::OpenId(it) => it.console_url,
            Protocol::Saml(it) => it.console_url,
            // Its users type name and password, like all others.
            Protocol::Ldap(_) => return None,
        };
        Some(Choice { name: provider.name, label: provider.label, console_url })
    };
    Ok(cx.handle().read(state::list)?.into_iter().filter_map(choice).collect())
}

/// Begins a login.
///
/// # Errors
/// 404, 502 when the provider does not answer.
pub(crate) async fn begin_sign_on(cx: &Context, provider: &str) -> Result<Departure, AppError> {
    let provider = providers::provider(cx, provider)?;
    let (url, begun, back, is_form) = match cx.system().identities().source(&provider)? {
        Source::OpenId(client) => {
            let (url, begun) = client.begin().await.map_err(failed)?;
            (url, Begun::OpenId(begun), client.settings().redirect_url.clone(), false)
        }
        Source::Saml(client) => {
            let (url, begun) = client.begin(cx.now().0 / 1_000).await.map_err(failed)?;
            (url, Begun::Saml(begun), client.settings().redirect_url.clone(), true)
        }
        Source::Ldap(_) => return Err(provider_not_found()),
    };
    let expires_at_ms = cx.now().plus_ms(SIGN_ON_LIFE_MS).0;
    let pending = Pending { provider: provider.name, begun, expires_at_ms };
    let plain = serde_json::to_vec(&pending)
        .map_err(|error| AppError::internal(format!("failed to encode login state: {error}")))?;
    let (vault, key) = (cx.system().vault(), logins::token_key(cx)?);
    let sealed = vault
        .seal(AccountName::admin(), &key, PLACE, &plain)
        .map_err(|error| AppError::internal(format!("failed to encrypt login state: {error}")))?;
    let pending = URL_SAFE_NO_PAD.encode(sealed);
    Ok(Departure { url: url.into(), back, pending, is_form })
}

fn open_pending(cx: &Context, provider: &str, text: &str) -> Result<Begun, AppError> {
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| not_begun())?;
    let (vault, key) = (cx.system().vault(), logins::token_key(cx)?);
    let opened = vault.open(AccountName::admin(), &key, PLACE, &bytes).map_err(|_| not_begun())?;
    let pending: Pending = serde_json::from_slice(opened.expose()).map_err(|_| not_begun())?;
    let is_fresh = cx.now() < Timestamp(pending.expires_at_ms);
    if !is_fresh || pending.provider != provider {
        return Err(not_begun());
    }
    Ok(pending.begun)
}

/// Ends a login: answers the session, the user's account and the cookie's value.
///
/// # Errors
/// 403 when the provider or we refuse the user, 404, 502 when the provider does not answer.
pub(crate) async fn finish_sign_on(
    cx: &Context,
    provider: &str,
    pending: &str,
    returned: &Returned,
    (source, agent): (Option<IpAddr>, &str),
) -> Result<(Session, String, String), AppError> {
    let provider = providers::provider(cx, provider)?;
    let begun = open_pending(cx, &provider.name, pending)?;
    let now_s = cx.now().0 / 1_000;
    let vouched = match (cx.system().identities().source(&provider)?, begun, returned) {
        (Source::OpenId(client), Begun::OpenId(begun), Returned::OpenId(returned)) => {
            let finished = client.finish(&begun, returned, now_s).await;
            let (person, token) = finished.map_err(failed)?;
            Vouched { person, token, request: None }
        }
        (Source::Saml(client), Begun::Saml(begun), Returned::Saml(form)) => {
            let person = client.finish(&begun, form, now_s).await.map_err(failed)?;
            Vouched { person, token: None, request: Some(begun.request()) }
        }
        _ => return Err(not_begun()),
    };
    let identity = admit(cx, &provider, vouched).await?;
    sessions::begin_session_of(cx, identity, source, agent).await
}

/// Lets somebody in for whom a provider vouches: makes the user if that is wanted, and puts them
/// into their groups.
async fn admit(
    cx: &Context,
    provider: &Provider,
    Vouched { person, token, request }: Vouched,
) -> Result<Identity, AppError> {
    if let Err(error) = check_user_name(&person.name) {
        let text = format!("the user name from the identity provider is invalid: {error}");
        return Err(Rejection::new(RejectionCode::LoginRefused, text).into());
    }
    let groups = known_groups(provider, &person.groups);
    let identities = cx.system().identities();
    let token = match &provider.protocol {
        Protocol::OpenId(_) | Protocol::Saml(_) => {
            token.map(|token| identities.seal_token(&provider.name, &token)).transpose()?
        }
        // The directory is asked by name.
        Protocol::Ldap(_) => Some(Vec::new()),
    };
    let Person { subject, name: user, .. } = person;
    let provider = provider.name.clone();
    let visitor = AuthenticatedUser { provider, subject, user, groups, token, request };
    let node = Caller::Node(cx.system().node());
    let name = providers::external_user(cx, node, Change::LogIn(visitor)).await?;
    // This node may learn of it later than the leader.
    cx.confirm().await?;
    let login = authentication::login(cx, &name)?.ok_or(AppError::Unauthenticated)?;
    Ok(Identity::of_user(login.enabled_user()?))
}

/// Directories that may know this name: that of the user, or for an unknown name all of them.
pub(crate) fn directories(
    cx: &Context,
    user: Option<&str>,
) -> Result<Vec<(Provider, Arc<Directory>)>, AppError> {
    let mut providers = cx.handle().read(state::list)?;
    providers.retain(|provider| user.is_none_or(|name| provider.name == name));
    let mut found = Vec::new();
    for provider in providers {
        if let Protocol::Ldap(_) = provider.protocol
            && let Source::Ldap(directory) = cx.system().identities().source(&provider)?
        {
            found.push((provider, directory));
        }
    }
    Ok(found)
}

/// Who has this name and password in one of these directories.
pub(crate) async fn authenticate_in(
    cx: &Context,
    directories: Vec<(Provider, Arc<Directory>)>,
    name: &str,
    password: &str,
    source: Option<IpAddr>,
) -> Result<Identity, AppError> {
    let secret = Secret::new(password.to_owned());
    let ask = async {
        let mut trouble = None;
        for (provider, directory) in directories {
            match directory.log_in(name, &secret).await {
                Ok(person) => {
                    let vouched = Vouched { person, token: None, request: None };
                    return admit(cx, &provider, vouched).await.map(Some);
                }
                Err(Error::WrongPassword) => {}
                Err(error) => trouble = Some(failed(error)),
            }
        }
        trouble.map_or(Ok(None), Err)
    };
    let source = source.map(network);
    let admitted = cx.access.passwords.check_elsewhere(name, password, source, ask).await?;
    if let Some(identity) = admitted {
        return Ok(identity);
    }
    // Checked a moment ago.
    let login = authentication::login(cx, name)?.ok_or(AppError::Unauthenticated)?;
    Ok(Identity::of_user(login.enabled_user()?))
}
