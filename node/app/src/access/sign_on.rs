//! Single sign-on: browser logins with OpenID Connect or SAML, and password logins with LDAP.

use crate::Context;
use crate::access::authentication;
use crate::access::credentials::LoginAttempt;
use crate::access::logins;
use crate::access::providers;
use crate::access::providers::provider_not_found;
use crate::access::sessions;
use crate::access::throttle::network;
use crate::error::AppError;
use crate::handler::{Request, Response};
use crate::identity::Identity;
use crate::limits::SIGN_ON_TTL_MS;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_actors::identities::{Source, known_groups};
use kedge_api::anchore::users as api;
use kedge_api::kedge::providers::{
    BeginSignOn, FinishSignOn, ListSignOn, SignOn, SignOnBegun, SignOnList, SignOnReturned,
};
use kedge_api::names::check_external_user_name;
use kedge_artifact::time::Timestamp;
use kedge_identity::ldap::Directory;
use kedge_identity::{Error, Person, Secret, openid, saml};
use kedge_model::provider::{AuthenticatedUser, Change, Protocol, Provider};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::provider as state;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::sync::Arc;

/// The encryption context of pending logins.
const ENCRYPTION_CONTEXT: &str = "login at a provider";

/// A login in progress. The browser stores it in encrypted form, so that any node can finish it.
#[derive(Serialize, Deserialize)]
struct PendingLogin {
    provider: String,
    begun: ProtocolState,
    expires_at_ms: i64,
}

#[derive(Serialize, Deserialize)]
enum ProtocolState {
    OpenId(openid::PendingLogin),
    Saml(saml::PendingLogin),
}

/// A user whom a provider has authenticated.
struct VerifiedUser {
    person: Person,
    /// The token with which the user is rechecked at the provider later.
    token: Option<Secret>,
    /// The ID of the login request, if the provider's response could otherwise be replayed.
    request: Option<[u8; 16]>,
}

fn provider_error(error: Error) -> AppError {
    AppError::Fault(error.into())
}

fn invalid_login_state() -> AppError {
    let text = "this login expired or was started in another browser; log in again";
    Rejection::new(RejectionCode::LoginRefused, text).into()
}

pub(super) async fn list_sign_on(
    cx: &Context,
    _: Request,
    _: ListSignOn,
) -> Result<SignOnList, AppError> {
    let to_api = |provider: Provider| {
        let console_url = match provider.protocol {
            Protocol::OpenId(settings) => settings.console_url,
            Protocol::Saml(settings) => settings.console_url,
            // LDAP users log in with the password form.
            Protocol::Ldap(_) => return None,
        };
        // The login must start at the configured console URL, because its cookies belong to it.
        let url = console_url.trim_end_matches('/');
        let url = format!("{url}/console/sign-in/{}", provider.name);
        Some(SignOn { name: provider.name, label: provider.label, url })
    };
    let providers = cx.handle().read(state::list)?.into_iter().filter_map(to_api).collect();
    Ok(SignOnList { providers })
}

pub(super) async fn begin_sign_on(
    cx: &Context,
    _: Request,
    BeginSignOn { provider }: BeginSignOn,
) -> Result<SignOnBegun, AppError> {
    let provider = providers::find_provider(cx, &provider)?;
    // A SAML provider returns with a cross-site form, for which browsers withhold most cookies.
    let (url, begun, console_url, returns_with_form) =
        match cx.system().identities().source(&provider)? {
            Source::OpenId(client) => {
                let (url, begun) = client.begin().await.map_err(provider_error)?;
                (url, ProtocolState::OpenId(begun), client.settings().redirect_url.clone(), false)
            }
            Source::Saml(client) => {
                let (url, begun) =
                    client.begin(cx.now().0 / 1_000).await.map_err(provider_error)?;
                (url, ProtocolState::Saml(begun), client.settings().redirect_url.clone(), true)
            }
            Source::Ldap(_) => return Err(provider_not_found()),
        };
    let expires_at_ms = cx.now().plus_ms(SIGN_ON_TTL_MS).0;
    let pending = PendingLogin { provider: provider.name, begun, expires_at_ms };
    let plain = serde_json::to_vec(&pending)
        .map_err(|error| AppError::internal(format!("failed to encode login state: {error}")))?;
    let (vault, key) = (cx.system().vault(), logins::admin_data_key(cx)?);
    let sealed = vault
        .seal(AccountName::admin(), &key, ENCRYPTION_CONTEXT, &plain)
        .map_err(|error| AppError::internal(format!("failed to encrypt login state: {error}")))?;
    let pending = api::Secret::new(URL_SAFE_NO_PAD.encode(sealed));
    Ok(SignOnBegun { url: url.into(), console_url, pending, returns_with_form })
}

fn open_pending(cx: &Context, provider: &str, text: &str) -> Result<ProtocolState, AppError> {
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| invalid_login_state())?;
    let (vault, key) = (cx.system().vault(), logins::admin_data_key(cx)?);
    let opened = vault
        .open(AccountName::admin(), &key, ENCRYPTION_CONTEXT, &bytes)
        .map_err(|_| invalid_login_state())?;
    let pending: PendingLogin =
        serde_json::from_slice(opened.expose()).map_err(|_| invalid_login_state())?;
    let is_fresh = cx.now() < Timestamp(pending.expires_at_ms);
    if !is_fresh || pending.provider != provider {
        return Err(invalid_login_state());
    }
    Ok(pending.begun)
}

pub(super) async fn finish_sign_on(
    cx: &Context,
    request: Request,
    FinishSignOn { provider, body }: FinishSignOn,
) -> Result<Response, AppError> {
    let SignOnReturned { pending, state, code, issuer, error, saml_response } = body;
    (request.record_login)(LoginAttempt::Refused);
    let provider = providers::find_provider(cx, &provider)?;
    let begun = open_pending(cx, &provider.name, pending.expose())?;
    let now_s = cx.now().0 / 1_000;
    let verified = match (cx.system().identities().source(&provider)?, begun, saml_response) {
        (Source::OpenId(client), ProtocolState::OpenId(begun), None) => {
            let code = code.map(api::Secret::into_text);
            let callback = openid::CallbackParams { state, code, issuer, error };
            let finished = client.finish(&begun, &callback, now_s).await;
            let (person, token) = finished.map_err(provider_error)?;
            VerifiedUser { person, token, request: None }
        }
        (Source::Saml(client), ProtocolState::Saml(begun), Some(form)) => {
            let person =
                client.finish(&begun, form.expose(), now_s).await.map_err(provider_error)?;
            VerifiedUser { person, token: None, request: Some(begun.request()) }
        }
        _ => return Err(invalid_login_state()),
    };
    let identity = admit(cx, &provider, verified).await?;
    sessions::start_session(cx, request, identity).await
}

/// Logs in a user whom a provider has authenticated. Creates the user if the provider's settings
/// allow it, and updates the user's groups.
async fn admit(
    cx: &Context,
    provider: &Provider,
    VerifiedUser { person, token, request }: VerifiedUser,
) -> Result<Identity, AppError> {
    if let Err(error) = check_external_user_name(&person.name) {
        let text = format!("the user name from the identity provider is invalid: {error}");
        return Err(Rejection::new(RejectionCode::LoginRefused, text).into());
    }
    let groups = known_groups(provider, &person.groups);
    if groups.is_empty() && !provider.groups.is_empty() {
        // One group shows an administrator the format that mappings need.
        tracing::warn!(
            provider = provider.name,
            user = person.name,
            group_count = person.groups.len(),
            first_group = ?person.groups.first(),
            "user is in no mapped group"
        );
    }
    let identities = cx.system().identities();
    let token = match &provider.protocol {
        Protocol::OpenId(_) | Protocol::Saml(_) => {
            token.map(|token| identities.seal_token(&provider.name, &token)).transpose()?
        }
        // A directory is queried by user name, and needs no token.
        Protocol::Ldap(_) => Some(Vec::new()),
    };
    let Person { subject, name: user, .. } = person;
    let provider = provider.name.clone();
    let authenticated = AuthenticatedUser { provider, subject, user, groups, token, request };
    let node = Caller::Node(cx.system().node());
    let name = providers::change_external_user(cx, node, Change::LogIn(authenticated)).await?;
    // This node may apply the change later than the leader.
    cx.confirm().await?;
    let login = authentication::login(cx, &name)?.ok_or(AppError::Unauthenticated)?;
    login.identity()
}

/// Returns the LDAP directory of the named provider, or all directories if there is no name.
pub(super) fn ldap_directories(
    cx: &Context,
    provider_name: Option<&str>,
) -> Result<Vec<(Provider, Arc<Directory>)>, AppError> {
    let mut providers = cx.handle().read(state::list)?;
    providers.retain(|provider| provider_name.is_none_or(|name| provider.name == name));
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

/// Authenticates a user name and password against the first directory that accepts them.
pub(super) async fn authenticate_ldap(
    cx: &Context,
    directories: Vec<(Provider, Arc<Directory>)>,
    name: &str,
    password: &str,
    source: Option<IpAddr>,
) -> Result<Identity, AppError> {
    let secret = Secret::new(password.to_owned());
    let revisions = directories.iter().map(|(it, _)| format!("{}@{}", it.name, it.last_updated.0));
    let revision = revisions.collect::<Vec<_>>().join(" ");
    let mut last_error = None;
    let authenticate = async {
        let mut is_rejected = false;
        for (provider, directory) in directories {
            match directory.log_in(name, &secret).await {
                Ok(person) => {
                    let verified = VerifiedUser { person, token: None, request: None };
                    return admit(cx, &provider, verified).await.map(Some);
                }
                Err(Error::WrongPassword) => is_rejected = true,
                Err(error) => last_error = Some(provider_error(error)),
            }
        }
        // A rejected password counts toward the backoff, even if another directory is down.
        last_error.take_if(|_| !is_rejected).map_or(Ok(None), Err)
    };
    let source = source.map(network);
    let admitted =
        cx.access.passwords.check_external(name, password, &revision, source, authenticate).await;

    // The unavailable directory might have accepted the password.
    if let (Err(AppError::Unauthenticated), Some(outage)) = (&admitted, last_error) {
        return Err(outage);
    }
    if let Some(identity) = admitted? {
        return Ok(identity);
    }
    // The login was cached.
    let login = authentication::login(cx, name)?.ok_or(AppError::Unauthenticated)?;
    login.identity()
}
