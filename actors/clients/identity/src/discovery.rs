//! Discovers a provider's endpoints and signing keys (OpenID Connect Discovery 1.0).

use crate::Error;
use crate::exchange::{Request, send};
use crate::keys::KeySet;
use kedge_egress::{Client, label};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use url::{Host, Url};

/// The fields of the discovery document that kedge uses.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Document {
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    #[serde(default)]
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
    #[serde(default)]
    msgraph_host: Option<String>,
}

/// A provider's validated endpoints, keys and capabilities.
#[derive(Debug, Clone)]
pub(crate) struct Provider {
    pub(crate) authorization: Url,
    pub(crate) token: Url,
    pub(crate) userinfo: Option<Url>,
    pub(crate) keys_at: Url,
    pub(crate) keys: KeySet,
    /// True if the provider supports the `offline_access` scope for refresh tokens.
    pub(crate) supports_offline_access: bool,
    /// True if the provider accepts the client secret only in the form body.
    pub(crate) secret_in_form: bool,
    /// The Microsoft Graph host of the tenant's cloud. Only Entra ID publishes it.
    pub(crate) graph_host: Option<String>,
}

/// Parses a provider URL. HTTPS is required except on loopback, because an attacker on the network
/// could otherwise impersonate any user.
pub fn check_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("invalid URL: {error}"))?;
    let is_here = match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        Some(Host::Domain(name)) => name == "localhost",
        None => false,
    };
    match url.scheme() {
        _ if !url.username().is_empty() || url.password().is_some() => {
            Err("must not contain credentials".to_owned())
        }
        "https" => Ok(url),
        "http" if is_here => Ok(url),
        _ => Err("must start with https://".to_owned()),
    }
}

fn service(name: &str, text: &str) -> Result<Url, Error> {
    check_url(text).map_err(|what| Error::Malformed(format!("{name}: {what}")))
}

/// The fields that every discovery document has, also that of an issuer without logins.
#[derive(Deserialize)]
struct IssuerDocument {
    issuer: String,
    jwks_uri: String,
}

/// Fetches a discovery document, and checks that it is the issuer's own.
async fn document<T: DeserializeOwned>(client: &Client, issuer: &str) -> Result<T, Error> {
    let place = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let place = service("issuer", &place)?;
    let answer = send(client, Request::get(&place)).await?;
    if answer.status == http::StatusCode::NOT_FOUND {
        let fix = if issuer.contains("/auth/realms/") {
            "check the realm, or remove /auth from the issuer for Keycloak 17 and later"
        } else {
            "check the issuer URL"
        };
        let host = label(&place);
        let path = place.path();
        return Err(Error::Malformed(format!(
            "{host} has no discovery document at {path} (status 404); {fix}"
        )));
    }

    let stated = answer.read::<IssuerDocument>(&label(&place))?.issuer;
    if stated != issuer {
        let stated = crate::plain(&stated);
        let text = format!("the provider's issuer is {stated}; set issuer to exactly this value");
        return Err(Error::Malformed(text));
    }
    answer.read(&label(&place))
}

/// Fetches the keys of an issuer that need not have endpoints for logins.
pub(crate) async fn issuer_keys(client: &Client, issuer: &str) -> Result<KeySet, Error> {
    let document: IssuerDocument = document(client, issuer).await?;
    keys(client, &service("jwks_uri", &document.jwks_uri)?).await
}

impl Provider {
    /// Fetches a provider's discovery document and keys.
    pub(crate) async fn discover(client: &Client, issuer: &str) -> Result<Self, Error> {
        let document: Document = document(client, issuer).await?;
        let keys_at = service("jwks_uri", &document.jwks_uri)?;
        let userinfo = document.userinfo_endpoint.as_deref();
        let methods = &document.token_endpoint_auth_methods_supported;
        let takes = |name: &str| methods.iter().any(|method| method == name);
        Ok(Self {
            authorization: service("authorization_endpoint", &document.authorization_endpoint)?,
            token: service("token_endpoint", &document.token_endpoint)?,
            userinfo: userinfo.map(|text| service("userinfo_endpoint", text)).transpose()?,
            keys: keys(client, &keys_at).await?,
            keys_at,
            supports_offline_access: document
                .scopes_supported
                .iter()
                .any(|it| it == "offline_access"),
            secret_in_form: takes("client_secret_post") && !takes("client_secret_basic"),
            graph_host: document.msgraph_host.clone(),
        })
    }

    /// Returns true if users log in at Google.
    pub(crate) fn is_google(&self) -> bool {
        self.authorization.host_str() == Some("accounts.google.com")
    }
}

/// Fetches the provider's current keys.
pub(crate) async fn keys(client: &Client, place: &Url) -> Result<KeySet, Error> {
    let answer = send(client, Request::get(place)).await?;
    let document: Box<serde_json::value::RawValue> = answer.read(&label(place))?;
    KeySet::read(document.get().as_bytes()).map_err(Error::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_may_use_plain_http() {
        for good in ["https://id.example.com/realms/a", "http://127.0.0.1:9/", "http://localhost"] {
            assert!(check_url(good).is_ok(), "{good}");
        }
        for bad in [
            "http://id.example.com",
            "http://localhost.example.com",
            "http://10.0.0.1",
            "file:///etc/passwd",
            "https://me:secret@id.example.com",
            "id.example.com",
        ] {
            assert!(check_url(bad).is_err(), "{bad}");
        }
    }
}
