//! A mock OpenID Connect provider, also used by the tests of `kedge-rest`.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;
use wiremock::matchers::{method, path};
use wiremock::{Mock, MockServer, Respond, ResponseTemplate};

/// The current time in all tests.
pub(crate) const NOW: i64 = 1_800_000_000;

/// Signs tokens with a P-256 key, optionally with a misleading header.
#[derive(Clone)]
pub(crate) struct Signer {
    pair: Arc<EcdsaKeyPair>,
    name: String,
    header: Value,
}

impl Signer {
    pub(crate) fn new(name: &str) -> Self {
        let (random, kind) = (SystemRandom::new(), &ECDSA_P256_SHA256_FIXED_SIGNING);
        let document = EcdsaKeyPair::generate_pkcs8(kind, &random).unwrap();
        let pair = EcdsaKeyPair::from_pkcs8(kind, document.as_ref(), &random).unwrap();
        let header = json!({ "alg": "ES256", "kid": name });
        Self { pair: Arc::new(pair), name: name.to_owned(), header }
    }

    /// The same key with another header.
    pub(crate) fn with_header(&self, algorithm: &str, name: Option<&str>) -> Self {
        let mut header = json!({ "alg": algorithm });
        if let Some(name) = name {
            header["kid"] = json!(name);
        }
        Self { header, ..self.clone() }
    }

    pub(crate) fn sign(&self, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", part(&self.header), part(claims));
        if self.header["alg"] == "none" {
            return format!("{signed}.");
        }
        let signature = self.pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    fn key(&self) -> Value {
        let point = self.pair.public_key().as_ref();
        let (x, y) = point[1..].split_at(32);
        let part = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        json!({ "kty": "EC", "crv": "P-256", "kid": self.name, "use": "sig", "x": part(x), "y": part(y) })
    }
}

pub(crate) struct Provider {
    server: MockServer,
    /// Decreases with each mock, so that the newest takes precedence.
    priority: AtomicU8,
}

impl Provider {
    /// Starts a provider that publishes one key, and returns that key's signer.
    pub(crate) async fn start() -> (Self, Signer) {
        let priority = AtomicU8::new(u8::MAX);
        let (provider, signer) =
            (Self { server: MockServer::start().await, priority }, Signer::new("one"));
        provider.answer_discovery(|_| {}).await;
        provider.publish(&[&signer]).await;
        (provider, signer)
    }

    pub(crate) fn issuer(&self) -> String {
        self.server.uri()
    }

    pub(crate) async fn answer(&self, verb: &str, place: &str, response: impl Respond + 'static) {
        let newest = self.priority.fetch_sub(1, Ordering::Relaxed);
        let mock = Mock::given(method(verb)).and(path(place)).respond_with(response);
        mock.with_priority(newest).mount(&self.server).await;
    }

    pub(crate) async fn publish(&self, signers: &[&Signer]) {
        let keys: Vec<Value> = signers.iter().map(|signer| signer.key()).collect();
        let keys = ResponseTemplate::new(200).set_body_json(json!({ "keys": keys }));
        self.answer("GET", "/keys", keys).await;
    }

    pub(crate) async fn answer_discovery(&self, change: impl FnOnce(&mut Value)) {
        let here = self.issuer();
        let mut document = json!({
            "issuer": here, "authorization_endpoint": format!("{here}/auth"),
            "token_endpoint": format!("{here}/token"), "jwks_uri": format!("{here}/keys"),
            "userinfo_endpoint": format!("{here}/me"),
        });
        change(&mut document);
        self.discovery(ResponseTemplate::new(200).set_body_json(document)).await;
    }

    async fn discovery(&self, response: ResponseTemplate) {
        self.answer("GET", "/.well-known/openid-configuration", response).await;
    }

    pub(crate) async fn answer_rubbish(&self, text: &str) {
        self.discovery(ResponseTemplate::new(200).set_body_string(text)).await;
    }

    pub(crate) async fn be_silent(&self) {
        self.discovery(ResponseTemplate::new(200).set_delay(Duration::from_secs(60))).await;
    }

    pub(crate) async fn be_broken(&self) {
        self.discovery(ResponseTemplate::new(502)).await;
    }

    pub(crate) async fn answer_tokens(&self, id_token: &str) {
        let tokens =
            json!({ "id_token": id_token, "access_token": "a", "refresh_token": "refresh 1" });
        self.answer("POST", "/token", ResponseTemplate::new(200).set_body_json(tokens)).await;
    }

    pub(crate) async fn refuse_tokens(&self, status: u16, error: &str) {
        let body = json!({ "error": error });
        self.answer("POST", "/token", ResponseTemplate::new(status).set_body_json(body)).await;
    }

    pub(crate) async fn answer_userinfo(&self, claims: &Value) {
        self.answer("GET", "/me", ResponseTemplate::new(200).set_body_json(claims)).await;
    }

    /// Returns the last token request.
    pub(crate) async fn token_request(&self) -> String {
        let requests = self.server.received_requests().await.unwrap();
        let found = requests.iter().rev().find(|request| request.url.path() == "/token").unwrap();
        String::from_utf8(found.body.clone()).unwrap()
    }
}
