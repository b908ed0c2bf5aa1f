//! SAML 2.0 browser login (Web Browser SSO Profile 4.1), with the HTTP-Redirect binding for
//! requests and HTTP-POST for responses.
//!
//! `metadata` parses the provider's endpoints and certificates, `signature` verifies signed
//! elements, and `response` checks the assertion. `document` has the shared XML helpers.

mod document;
mod metadata;
mod response;
mod signature;

pub use metadata::Metadata;

use crate::exchange::{Request, send};
use crate::limits::{ANSWER_BYTES_MAX, DISCOVERY_TTL};
use crate::{Error, Person};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use document::{ASSERTION, METADATA, PROTOCOL, escape};
use flate2::Compression;
use flate2::write::DeflateEncoder;
use kedge_egress::{Client, label};
use parking_lot::Mutex;
use response::ExpectedAssertion;
use serde::{Deserialize, Serialize};
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::Arc;
use tokio::time::Instant;
use url::Url;

/// SAML service provider settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The identity provider's entity ID.
    pub issuer: String,
    /// URL of the provider's metadata. It is fetched periodically because keys change.
    pub metadata_url: Option<Url>,
    /// Static metadata, used instead of a URL.
    pub metadata: Option<Metadata>,
    /// kedge's entity ID.
    pub entity_id: String,
    /// The assertion consumer service URL.
    pub redirect_url: String,
    /// The attribute with the user name. If empty, the subject is used.
    pub user_attribute: String,
    /// The attribute with the groups; may be empty.
    pub groups_attribute: String,
    /// Whether the assertion needs its own signature, even inside a signed response.
    pub requires_signed_assertion: bool,
    /// Whether the response needs its own signature, even if it contains a signed assertion.
    pub requires_signed_response: bool,
}

/// A login in progress. Only a response to its request completes it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingLogin {
    request: [u8; 16],
}

impl std::fmt::Debug for PendingLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Begun(…)")
    }
}

impl PendingLogin {
    /// Returns the unique request ID, which the caller can store to reject replays.
    #[must_use]
    pub const fn request(&self) -> [u8; 16] {
        self.request
    }

    /// Formats the request ID for XML, where an ID cannot start with a digit.
    fn id(&self) -> String {
        self.request.iter().fold("_".to_owned(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
    }
}

/// A SAML client with cached provider metadata.
#[derive(Debug)]
pub struct Saml {
    client: Client,
    settings: Settings,
    known: Mutex<Option<(Arc<Metadata>, Instant)>>,
}

impl Saml {
    #[must_use]
    pub fn new(client: Client, settings: Settings) -> Self {
        Self { client, settings, known: Mutex::default() }
    }

    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    async fn provider(&self) -> Result<Arc<Metadata>, Error> {
        let known = self.known.lock().clone();
        if let Some((provider, _)) = known.filter(|(_, since)| since.elapsed() < DISCOVERY_TTL) {
            return Ok(provider);
        }
        let found = match (&self.settings.metadata, &self.settings.metadata_url) {
            (Some(given), _) => given.clone(),
            (None, Some(place)) => fetch(&self.client, place).await?,
            (None, None) => return Err(Error::Malformed("no metadata is configured".to_owned())),
        };
        if found.entity_id != self.settings.issuer {
            return Err(Error::Malformed(
                "the entity ID in the metadata no longer matches the configured issuer".to_owned(),
            ));
        }
        let found = Arc::new(found);
        *self.known.lock() = Some((Arc::clone(&found), Instant::now()));
        Ok(found)
    }

    /// Starts a login. Returns the sign-on URL and the state needed to complete it.
    ///
    /// # Errors
    /// Fails if the provider's metadata is unavailable.
    pub async fn begin(&self, now_s: i64) -> Result<(Url, PendingLogin), Error> {
        let provider = self.provider().await?;
        let mut request = [0; 16];
        getrandom::fill(&mut request).map_err(|error| {
            Error::Unreachable(format!("failed to generate random bytes: {error}"))
        })?;
        let begun = PendingLogin { request };
        let mut url = provider.sign_on_url.clone();
        let document = self.request(&begun, &url, now_s);
        // SAML Bindings 3.4.4.1.
        let mut packed = DeflateEncoder::new(Vec::new(), Compression::default());
        let packed = packed.write_all(document.as_bytes()).and_then(|()| packed.finish());
        let packed = packed.map_err(|error| {
            Error::Malformed(format!("failed to compress the request: {error}"))
        })?;
        url.query_pairs_mut().append_pair("SAMLRequest", &STANDARD.encode(packed));
        Ok((url, begun))
    }

    fn request(&self, begun: &PendingLogin, to: &Url, now_s: i64) -> String {
        let at = jiff::Timestamp::from_second(now_s).unwrap_or_default();
        let Settings { entity_id, redirect_url, .. } = &self.settings;
        format!(
            "<p:AuthnRequest xmlns:p=\"{PROTOCOL}\" xmlns:a=\"{ASSERTION}\" ID=\"{}\" Version=\"2.0\" \
             IssueInstant=\"{at}\" Destination=\"{}\" AssertionConsumerServiceURL=\"{}\" \
             ProtocolBinding=\"{POST}\"><a:Issuer>{}</a:Issuer></p:AuthnRequest>",
            begun.id(),
            escape(to.as_str()),
            escape(redirect_url),
            escape(entity_id),
        )
    }

    /// Completes a login by verifying the Base64 response that the browser posted.
    pub async fn finish(
        &self,
        begun: &PendingLogin,
        form: &str,
        now_s: i64,
    ) -> Result<Person, Error> {
        let text: String = form.split_ascii_whitespace().collect();
        let invalid = |what: &str| Error::Assertion(what.to_owned());
        if text.len() > ANSWER_BYTES_MAX {
            return Err(invalid("the response exceeds the limit of 256 KiB"));
        }
        let bytes =
            STANDARD.decode(text).map_err(|_| invalid("the response is not valid Base64"))?;
        let text =
            String::from_utf8(bytes).map_err(|_| invalid("the response is not valid UTF-8"))?;
        let provider = self.provider().await?;
        let keys = provider.certificates.iter().filter_map(|it| metadata::public_key(it));
        let keys: Vec<Vec<u8>> = keys.collect();
        let expected = ExpectedAssertion {
            issuer: &self.settings.issuer,
            audience: &self.settings.entity_id,
            recipient: &self.settings.redirect_url,
            request: &begun.id(),
            now_s,
            user_attribute: &self.settings.user_attribute,
            groups_attribute: &self.settings.groups_attribute,
            requires_signed_assertion: self.settings.requires_signed_assertion,
            requires_signed_response: self.settings.requires_signed_response,
        };
        response::read(&text, &keys, &expected)
    }
}

const POST: &str = "urn:oasis:names:tc:SAML:2.0:bindings:HTTP-POST";

/// Returns kedge's service provider metadata, for the identity provider's administrators.
#[must_use]
pub fn own_metadata(entity_id: &str, redirect_url: &str) -> String {
    format!(
        "<md:EntityDescriptor xmlns:md=\"{METADATA}\" entityID=\"{}\"><md:SPSSODescriptor \
         AuthnRequestsSigned=\"false\" WantAssertionsSigned=\"true\" \
         protocolSupportEnumeration=\"{PROTOCOL}\"><md:AssertionConsumerService Binding=\"{POST}\" \
         Location=\"{}\" index=\"0\" isDefault=\"true\"/></md:SPSSODescriptor></md:EntityDescriptor>\n",
        escape(entity_id),
        escape(redirect_url)
    )
}

/// Fetches and parses a provider's metadata.
pub async fn fetch(client: &Client, place: &Url) -> Result<Metadata, Error> {
    let answer = send(client, Request::get(place)).await?;
    let host = label(place);
    if !answer.status.is_success() {
        return Err(Error::Unreachable(format!("{host}: status {}", answer.status.as_u16())));
    }
    let text = String::from_utf8_lossy(&answer.body);
    Metadata::read(&text).map_err(|what| Error::Malformed(format!("{host}: {what}")))
}
