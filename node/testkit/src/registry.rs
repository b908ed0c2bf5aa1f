//! An image registry on loopback: the pull side of the OCI distribution specification.

use crate::image::{Blob, Image};
use axum::Router;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

const INDEX: &str = "application/vnd.oci.image.index.v1+json";

#[derive(Default)]
struct Content {
    /// `repository:tag` and `repository@digest` to manifest bytes.
    manifests: HashMap<String, Vec<u8>>,
    /// `repository@digest` to bytes.
    blobs: HashMap<String, Vec<u8>>,
    /// Number of blob downloads by digest. `HEAD` requests are not counted.
    served: HashMap<String, usize>,
    /// Blocks blob responses while set.
    gate: Option<Arc<Notify>>,
    /// Rate-limited blobs and their `Retry-After` seconds.
    limited: HashMap<String, u32>,
    /// Blobs whose requests never get a response.
    stalled: Vec<String>,
    /// Remaining pulls out of 100, reported with manifests as Docker Hub does.
    pulls_left: Option<u32>,
    /// Responds to every request with 403.
    is_denying: bool,
    request_count: usize,
}

struct Shared {
    content: Mutex<Content>,
    login: Option<(String, String)>,
}

/// A running fake registry. It stops with the test's runtime.
#[derive(Clone)]
pub struct FakeRegistry {
    address: SocketAddr,
    shared: Arc<Shared>,
}

impl FakeRegistry {
    /// Starts a registry that allows anonymous access.
    pub async fn open() -> Self {
        Self::start(None).await
    }

    /// Starts a registry that requires these credentials.
    pub async fn with_login(user: &str, password: &str) -> Self {
        Self::start(Some((user.to_owned(), password.to_owned()))).await
    }

    async fn start(login: Option<(String, String)>) -> Self {
        let shared = Arc::new(Shared { content: Mutex::default(), login });
        let router = Router::new()
            .route("/v2/", axum::routing::get(root))
            .route("/v2/{*rest}", axum::routing::get(serve))
            .with_state(Arc::clone(&shared));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { address, shared }
    }

    /// Returns `127.0.0.1:PORT`.
    #[must_use]
    pub fn host(&self) -> String {
        self.address.to_string()
    }

    /// Serves an image and returns `host/repository:tag`.
    pub fn push(&self, repository: &str, tag: &str, image: &Image) -> String {
        let mut content = self.shared.content.lock().unwrap();
        let manifest = image.manifest.bytes.clone();
        content.manifests.insert(format!("{repository}:{tag}"), manifest.clone());
        content.manifests.insert(format!("{repository}@{}", image.manifest.digest), manifest);
        for blob in &image.blobs {
            content.blobs.insert(format!("{repository}@{}", blob.digest), blob.bytes.clone());
        }
        format!("{}/{repository}:{tag}", self.host())
    }

    /// Serves an index of previously pushed images and returns its reference and digest.
    pub fn push_index(&self, repository: &str, tag: &str, images: &[&Image]) -> (String, String) {
        let platform = |image: &Image| json!({"os": "linux", "architecture": image.architecture});
        let children: Vec<(&Image, Value)> =
            images.iter().map(|image| (*image, json!({"platform": platform(image)}))).collect();
        self.push_children(repository, tag, &children)
    }

    /// Like [`FakeRegistry::push_index`], with explicit descriptor fields such as `platform` and
    /// `annotations`.
    pub fn push_children(
        &self,
        repository: &str,
        tag: &str,
        children: &[(&Image, Value)],
    ) -> (String, String) {
        let child = |(image, fields): &(&Image, Value)| {
            let mut descriptor = fields.clone();
            descriptor["mediaType"] = "application/vnd.oci.image.manifest.v1+json".into();
            descriptor["digest"] = image.manifest.digest.as_str().into();
            descriptor["size"] = image.manifest.bytes.len().into();
            descriptor
        };
        let index = json!({
            "schemaVersion": 2,
            "mediaType": INDEX,
            "manifests": children.iter().map(child).collect::<Vec<_>>(),
        });
        let index = Blob::new(serde_json::to_vec(&index).unwrap());
        let mut content = self.shared.content.lock().unwrap();
        content.manifests.insert(format!("{repository}:{tag}"), index.bytes.clone());
        content.manifests.insert(format!("{repository}@{}", index.digest), index.bytes);
        (format!("{}/{repository}:{tag}", self.host()), index.digest)
    }

    /// Attaches a Sigstore bundle to a digest through the referrers tag, as cosign 3 does if a
    /// registry has no referrers API.
    pub fn attach(&self, repository: &str, subject: &str, bundle: &[u8]) {
        const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
        const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
        let descriptor = |blob: &Blob, media_type: &str| json!({"mediaType": media_type, "digest": blob.digest, "size": blob.bytes.len()});
        let mut content = self.shared.content.lock().unwrap();
        let target = Blob::new(content.manifests[&format!("{repository}@{subject}")].clone());
        let parsed: Value = serde_json::from_slice(&target.bytes).unwrap();
        let (layer, config) = (Blob::new(bundle.to_vec()), Blob::new(b"{}".to_vec()));
        let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST, "artifactType": BUNDLE,
            "config": descriptor(&config, "application/vnd.oci.empty.v1+json"),
            "layers": [descriptor(&layer, BUNDLE)],
            "subject": descriptor(&target, parsed["mediaType"].as_str().unwrap())});
        let manifest = Blob::new(manifest.to_string().into_bytes());
        let tag = format!("{repository}:{}", subject.replace(':', "-"));
        let mut index = match content.manifests.get(&tag) {
            Some(bytes) => serde_json::from_slice(bytes).unwrap(),
            None => json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": []}),
        };
        let mut entry = descriptor(&manifest, MANIFEST);
        entry["artifactType"] = BUNDLE.into();
        index["manifests"].as_array_mut().unwrap().push(entry);
        let index = Blob::new(index.to_string().into_bytes());
        content.manifests.insert(tag, index.bytes.clone());
        let named = |blob: Blob| (format!("{repository}@{}", blob.digest), blob.bytes);
        content.manifests.extend([index, manifest].map(named));
        content.blobs.extend([layer, config].map(named));
    }

    /// Responds to all requests for content with 403, or stops doing so.
    pub fn deny(&self, is_denying: bool) {
        self.shared.content.lock().unwrap().is_denying = is_denying;
    }

    /// Returns the number of requests for content.
    #[must_use]
    pub fn request_count(&self) -> usize {
        self.shared.content.lock().unwrap().request_count
    }

    /// Removes a tag.
    pub fn untag(&self, repository: &str, tag: &str) {
        self.shared.content.lock().unwrap().manifests.remove(&format!("{repository}:{tag}"));
    }

    /// Serves bytes that do not match the digest.
    pub fn corrupt(&self, repository: &str, digest: &str, bytes: Vec<u8>) {
        let mut content = self.shared.content.lock().unwrap();
        content.blobs.insert(format!("{repository}@{digest}"), bytes);
    }

    /// Responds to requests for this blob with 429 and the given `Retry-After` seconds.
    pub fn limit(&self, digest: &str, seconds: u32) {
        self.shared.content.lock().unwrap().limited.insert(digest.to_owned(), seconds);
    }

    /// Reports this many of 100 remaining pulls with each manifest.
    pub fn set_pulls_left(&self, count: u32) {
        self.shared.content.lock().unwrap().pulls_left = Some(count);
    }

    /// Returns how often a blob was downloaded.
    #[must_use]
    pub fn served(&self, digest: &str) -> usize {
        self.shared.content.lock().unwrap().served.get(digest).copied().unwrap_or(0)
    }

    /// Blocks blob responses until all waiters of the returned `Notify` are notified.
    #[must_use]
    pub fn hold_blobs(&self) -> Arc<Notify> {
        let gate = Arc::new(Notify::new());
        self.shared.content.lock().unwrap().gate = Some(Arc::clone(&gate));
        gate
    }

    /// Never responds to requests for a blob.
    pub fn stall(&self, digest: &str) {
        self.shared.content.lock().unwrap().stalled.push(digest.to_owned());
    }

    /// Unblocks blob responses.
    pub fn release_blobs(&self) {
        if let Some(gate) = self.shared.content.lock().unwrap().gate.take() {
            gate.notify_waiters();
        }
    }
}

fn refused(shared: &Shared, headers: &HeaderMap) -> Option<Response> {
    let (user, password) = shared.login.as_ref()?;
    let expected = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
    let given = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    if given == Some(expected.as_str()) {
        return None;
    }
    let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"test\"")];
    let body = r#"{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}"#;
    Some((StatusCode::UNAUTHORIZED, challenge, body).into_response())
}

async fn root(State(shared): State<Arc<Shared>>, headers: HeaderMap) -> Response {
    refused(&shared, &headers).unwrap_or_else(|| {
        ([("docker-distribution-api-version", "registry/2.0")], "{}").into_response()
    })
}

async fn serve(
    State(shared): State<Arc<Shared>>,
    Path(rest): Path<String>,
    method: Method,
    headers: HeaderMap,
) -> Response {
    shared.content.lock().unwrap().request_count += 1;
    if shared.content.lock().unwrap().is_denying {
        return StatusCode::FORBIDDEN.into_response();
    }
    if let Some(refusal) = refused(&shared, &headers) {
        return refusal;
    }
    if let Some((repository, reference)) = rest.split_once("/manifests/") {
        let separator = if reference.starts_with("sha256:") { '@' } else { ':' };
        let name = format!("{repository}{separator}{reference}");
        let found = shared.content.lock().unwrap().manifests.get(&name).cloned();
        return match found {
            Some(bytes) => {
                let is_index = serde_json::from_slice::<Value>(&bytes)
                    .is_ok_and(|it| it["mediaType"] == INDEX);
                let media =
                    if is_index { INDEX } else { "application/vnd.oci.image.manifest.v1+json" };
                let left = shared.content.lock().unwrap().pulls_left;
                let budget =
                    left.map(|left| [("ratelimit-limit", 100_u32), ("ratelimit-remaining", left)]);
                (budget, [(header::CONTENT_TYPE, media)], bytes).into_response()
            }
            None => missing("MANIFEST_UNKNOWN"),
        };
    }
    if let Some((repository, digest)) = rest.split_once("/blobs/") {
        let (found, gate) = {
            let mut content = shared.content.lock().unwrap();
            if let Some(seconds) = content.limited.get(digest) {
                let again = [(header::RETRY_AFTER, seconds.to_string())];
                return (StatusCode::TOO_MANY_REQUESTS, again, "").into_response();
            }
            if method == Method::GET {
                *content.served.entry(digest.to_owned()).or_default() += 1;
            }
            let found = content.blobs.get(&format!("{repository}@{digest}")).cloned();
            let is_stalled = content.stalled.iter().any(|stalled| stalled == digest);
            (found, if is_stalled { Some(Arc::default()) } else { content.gate.clone() })
        };
        if let Some(gate) = gate.filter(|_| method == Method::GET) {
            gate.notified().await;
        }
        return match found {
            Some(bytes) => Body::from(bytes).into_response(),
            None => missing("BLOB_UNKNOWN"),
        };
    }
    // As in Harbor, only authenticated clients get a catalog.
    if rest == "_catalog" && shared.login.is_some() {
        let content = shared.content.lock().unwrap();
        let names = content.manifests.keys().filter_map(|name| name.split([':', '@']).next());
        return json!({"repositories": names.collect::<Vec<_>>()}).to_string().into_response();
    }
    if let Some(repository) = rest.strip_suffix("/tags/list") {
        let content = shared.content.lock().unwrap();
        let of_repository = |name: &String| {
            let (own, tag) = name.split_once(':').filter(|_| !name.contains('@'))?;
            (own == repository).then(|| tag.to_owned())
        };
        let mut tags: Vec<String> = content.manifests.keys().filter_map(of_repository).collect();
        tags.sort_unstable();
        if !tags.is_empty() {
            return json!({"name": repository, "tags": tags}).to_string().into_response();
        }
    }
    missing("NAME_UNKNOWN")
}

fn missing(code: &str) -> Response {
    let body = format!(r#"{{"errors":[{{"code":"{code}","message":"not here"}}]}}"#);
    (StatusCode::NOT_FOUND, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}
