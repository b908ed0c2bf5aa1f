//! The Kubernetes API client: paginated lists and watches.

use super::credentials::Login;
use super::discovery::{self, ApiGroup};
use super::impersonation::Impersonation;
use crate::limits::{
    CHANGE_BYTES_MAX, CONNECT_TIMEOUT, ERROR_BYTES_MAX, PAGE_BYTES_MAX, PAGE_ITEMS, READ_TIMEOUT,
    REASON_CHARS_MAX, WATCH_S,
};
use http::header::{ACCEPT, AUTHORIZATION};
use http::{HeaderMap, Method, StatusCode};
use kedge_client::Response;
use kedge_egress::{Client, ClientIdentity, Fault, Options, Proxy, Reach, Trust, label};
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use url::Url;

/// Connection settings for an API server.
#[derive(Debug, Clone)]
pub struct Access {
    pub server: Url,
    pub login: Login,
    /// CA certificates (DER) trusted in addition to the public roots.
    pub certificates: Vec<Vec<u8>>,
    /// Disables certificate verification.
    pub insecure: bool,
    /// Overrides the proxy variables.
    pub proxy: Option<Proxy>,
    pub impersonation: Option<Impersonation>,
}

impl Access {
    #[must_use]
    pub const fn new(server: Url, login: Login) -> Self {
        Self {
            server,
            login,
            certificates: Vec::new(),
            insecure: false,
            proxy: None,
            impersonation: None,
        }
    }
}

/// A failed API server request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Setup(String),
    #[error("failed to read the {kind} file {path}: {what}")]
    File { kind: &'static str, path: String, what: String },
    #[error("the kubeconfig's credential plugin {program} failed: {what}")]
    Plugin { program: String, what: String },
    /// The connection failed or was interrupted.
    #[error("the API server {server} cannot be reached: {what}")]
    Unreachable { server: String, what: String },
    /// The API server returned an error status.
    #[error("the API server {server} returned status {status}: {what}")]
    Refused { server: String, status: u16, what: String },
    /// The resource version is too old to resume a watch from.
    #[error("the resource version is too old")]
    ResourceVersionExpired,
    /// The response is invalid or too large.
    #[error("invalid response from the API server {server}: {what}")]
    Malformed { server: String, what: String },
}

/// The status of a watch whose resource version has expired.
const GONE: u16 = 410;

pub(super) struct Api {
    /// The client and the certificate that its connections use.
    http: Mutex<(Client, Option<ClientIdentity>)>,
    options: Options,
    access: Access,
    headers: HeaderMap,
}

/// The version metadata of an object or list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct VersionMetadata {
    pub(super) resource_version: String,
    r#continue: String,
}

#[derive(Deserialize)]
struct Page<T> {
    metadata: VersionMetadata,
    // An empty list may be null.
    items: Option<Vec<T>>,
}

#[derive(Deserialize)]
struct Change<'a> {
    r#type: &'a str,
    #[serde(borrow)]
    object: &'a RawValue,
}

#[derive(Deserialize)]
struct VersionedObject {
    metadata: VersionMetadata,
}

/// A Kubernetes error body.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Status {
    code: u16,
    message: String,
}

/// The type of a watch event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// The object was added or modified.
    Put,
    Delete,
}

impl Api {
    pub(super) fn new(access: Access) -> Result<Self, Error> {
        let trust = if access.insecure {
            Trust::AnyCertificate
        } else if access.certificates.is_empty() {
            Trust::Roots(Vec::new())
        } else {
            Trust::Only(access.certificates.clone())
        };
        let proxy = access.proxy.as_ref().map(|proxy| proxy.url_with_login().into());
        let headers = access.impersonation.as_ref().map(Impersonation::headers).transpose()?;
        let options = Options {
            user_agent: concat!("kedge-agent/", env!("CARGO_PKG_VERSION")).to_owned(),
            // Any address is allowed, because the operator configures the server.
            reach: Reach::Anywhere { proxy },
            trust,
            connect_timeout: CONNECT_TIMEOUT,
            read_timeout: READ_TIMEOUT,
        };
        let http = Client::new(&options).map_err(|error| Error::Setup(error.to_string()))?;
        Ok(Self {
            http: Mutex::new((http, None)),
            options,
            access,
            headers: headers.unwrap_or_default(),
        })
    }

    fn server(&self) -> String {
        label(&self.access.server)
    }

    fn malformed(&self, what: impl Into<String>) -> Error {
        Error::Malformed { server: self.server(), what: what.into() }
    }

    fn unreachable(&self, fault: Fault) -> Error {
        Error::Unreachable { server: self.server(), what: fault.what }
    }

    /// Replaces the client when the certificate changes, because open connections keep the old one.
    fn client(&self, identity: Option<&ClientIdentity>) -> Result<Client, Error> {
        let mut http = self.http.lock();
        if http.1.as_ref() != identity {
            let client = Client::with_identity(&self.options, identity);
            *http = (client.map_err(|error| Error::Setup(error.to_string()))?, identity.cloned());
        }
        Ok(http.0.clone())
    }

    async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Response, Error> {
        self.get_as("application/json", path, query).await
    }

    async fn get_as(
        &self,
        media_types: &str,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Response, Error> {
        let mut url = self.access.server.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path.split('/'));
        }
        url.query_pairs_mut().extend_pairs(query);
        let credentials = self.access.login.credentials().await?;
        let http = self.client(credentials.identity.as_ref())?;
        let request =
            http.request(Method::GET, &url).await.map_err(|fault| self.unreachable(fault))?;
        let mut request = request.headers(self.headers.clone()).header(ACCEPT, media_types);
        if let Some(token) = &credentials.token {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token.as_str()));
        }
        let sent = request.send().await;
        let response = sent.map_err(|error| self.unreachable(http.fault(&url, &error)))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        if status == StatusCode::UNAUTHORIZED
            && let Login::Plugin(plugin) = &self.access.login
        {
            plugin.discard(&credentials).await;
        }
        if status.as_u16() == GONE {
            return Err(Error::ResourceVersionExpired);
        }
        let body = self.body(response, ERROR_BYTES_MAX).await.unwrap_or_default();
        let message = serde_json::from_slice::<Status>(&body).unwrap_or_default().message;
        Err(self.refused(status.as_u16(), &message))
    }

    fn refused(&self, status: u16, message: &str) -> Error {
        let what: String = message.chars().take(REASON_CHARS_MAX).collect();
        Error::Refused { server: self.server(), status, what }
    }

    async fn body(&self, mut response: Response, limit: usize) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        while let Some(chunk) =
            response.chunk().await.map_err(|error| self.unreachable(Fault::of(&error)))?
        {
            if bytes.len() + chunk.len() > limit {
                return Err(self.malformed(format!("the body exceeds the limit of {limit} bytes")));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    pub(super) async fn groups(&self) -> Result<Vec<ApiGroup>, Error> {
        let response = self.get_as(discovery::MEDIA_TYPES, "apis", &[]).await?;
        let bytes = self.body(response, PAGE_BYTES_MAX).await?;
        discovery::parse(&bytes)
            .map_err(|error| self.malformed(format!("failed to parse the API groups: {error}")))
    }

    /// Reads a list page by page. Returns the resource version to watch from.
    pub(super) async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        mut take: impl FnMut(Vec<T>) + Send,
    ) -> Result<String, Error> {
        let limit = PAGE_ITEMS.to_string();
        let mut next = String::new();
        loop {
            let mut query = vec![("limit", limit.as_str())];
            if !next.is_empty() {
                query.push(("continue", &next));
            }
            let response = self.get(path, &query).await?;
            let bytes = self.body(response, PAGE_BYTES_MAX).await?;
            let page: Page<T> = serde_json::from_slice(&bytes)
                .map_err(|error| self.malformed(format!("failed to parse a list: {error}")))?;
            drop(bytes);
            take(page.items.unwrap_or_default());
            next = page.metadata.r#continue;
            if next.is_empty() {
                return Ok(page.metadata.resource_version);
            }
        }
    }

    /// Starts a watch from the resource version `since`.
    pub(super) async fn watch(&self, path: &str, since: &str) -> Result<Response, Error> {
        let seconds = WATCH_S.to_string();
        let query = [
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("timeoutSeconds", seconds.as_str()),
            ("resourceVersion", since),
        ];
        self.get(path, &query).await
    }

    /// Processes watch events and advances `since`, until the API server ends the watch.
    pub(super) async fn changes<T: DeserializeOwned>(
        &self,
        mut response: Response,
        since: &mut String,
        mut take: impl FnMut(Event, T) + Send,
    ) -> Result<(), Error> {
        let mut line = Vec::new();
        while let Some(chunk) =
            response.chunk().await.map_err(|error| self.unreachable(Fault::of(&error)))?
        {
            let mut rest = &chunk[..];
            while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                line.extend_from_slice(&rest[..end]);
                self.change(&line, since, &mut take)?;
                line.clear();
                rest = &rest[end + 1..];
            }
            line.extend_from_slice(rest);
            if line.len() > CHANGE_BYTES_MAX {
                let what = format!("a watch event exceeds the limit of {CHANGE_BYTES_MAX} bytes");
                return Err(self.malformed(what));
            }
        }
        Ok(())
    }

    fn change<T: DeserializeOwned>(
        &self,
        line: &[u8],
        since: &mut String,
        take: &mut (impl FnMut(Event, T) + Send),
    ) -> Result<(), Error> {
        let bad = |error| self.malformed(format!("failed to parse a watch event: {error}"));
        let change: Change<'_> = serde_json::from_slice(line).map_err(bad)?;
        let text = change.object.get();
        let event = match change.r#type {
            "ADDED" | "MODIFIED" => Some(Event::Put),
            "DELETED" => Some(Event::Delete),
            "ERROR" => {
                let status: Status = serde_json::from_str(text).unwrap_or_default();
                let is_old = status.code == GONE;
                return Err(if is_old {
                    Error::ResourceVersionExpired
                } else {
                    self.refused(status.code, &status.message)
                });
            }
            // Bookmarks and unknown event types only advance the resource version.
            _ => None,
        };
        let mark: VersionedObject = serde_json::from_str(text).map_err(bad)?;
        if let Some(event) = event {
            take(event, serde_json::from_str(text).map_err(bad)?);
        }
        *since = mark.metadata.resource_version;
        Ok(())
    }
}
