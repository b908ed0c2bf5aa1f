//! Uploads blobs and manifests (OCI distribution-spec, "Push").

use crate::challenge;
use crate::client::{Client, check_repository, name_of};
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::retry::Backoff;
use crate::session::{Session, same_origin};
use crate::transport::failed;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, LOCATION, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use tokio::time::Instant;
use url::Url;

const OCTETS: &str = "application/octet-stream";

/// An upload session for one repository.
struct Push {
    session: Session,
    scope: String,
    deadline: Instant,
}

impl Client {
    /// Uploads a blob in one request.
    ///
    /// # Errors
    /// [`Error::AuthFailed`] without permission to push.
    pub async fn push_blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        bytes: Vec<u8>,
    ) -> Result<(), Error> {
        let push = self.push(endpoint, repository).await?;
        let start = push.session.url(&format!("/v2/{repository}/blobs/uploads/"));
        let digest = Digest::of(&bytes).to_string();
        let options = &self.shared().options;
        let mut backoff = Backoff::new(options, options.retries_max, push.deadline);
        loop {
            let upload = async {
                let headers = push.send(Method::POST, &start, OCTETS, &[]).await?;
                let mut url = push.upload_url(&start, &headers)?;
                url.query_pairs_mut().append_pair("digest", &digest);
                push.send(Method::PUT, &url, OCTETS, &bytes).await
            };
            match upload.await {
                Ok(_) => return Ok(()),
                Err(error) => backoff.wait(error).await?,
            }
        }
    }

    /// Uploads a manifest under the reference's digest or tag.
    ///
    /// # Errors
    /// As [`Client::push_blob`].
    pub async fn push_manifest(
        &self,
        endpoint: &Endpoint,
        reference: &Reference,
        media_type: &'static str,
        bytes: Vec<u8>,
    ) -> Result<(), Error> {
        let (repository, name) = (&reference.repository, name_of(reference)?);
        let push = self.push(endpoint, repository).await?;
        let url = push.session.url(&format!("/v2/{repository}/manifests/{name}"));
        push.send(Method::PUT, &url, media_type, &bytes).await.map(drop)
    }

    async fn push(&self, endpoint: &Endpoint, repository: &str) -> Result<Push, Error> {
        check_repository(repository)?;
        let deadline = self.deadline();
        let session = Session::open(self.shared(), endpoint, deadline).await?;
        Ok(Push { session, scope: format!("repository:{repository}:pull,push"), deadline })
    }
}

impl Push {
    fn upload_url(&self, start: &Url, headers: &HeaderMap) -> Result<Url, Error> {
        let location = headers.get(LOCATION).and_then(|value| value.to_str().ok());
        let url = location.and_then(|location| start.join(location).ok());
        url.filter(|url| url.scheme() == "https" || url.scheme() == start.scheme()).ok_or_else(
            || {
                let what = "the upload response has no valid Location header".into();
                Error::NotARegistry { host: self.session.host(), what }
            },
        )
    }

    /// Sends a request, and retries it once after a challenge. Only the registry itself receives
    /// the credentials.
    async fn send(
        &self,
        method: Method,
        url: &Url,
        media_type: &'static str,
        body: &[u8],
    ) -> Result<HeaderMap, Error> {
        let Self { session, scope, deadline } = self;
        let (shared, host, key) = (&session.shared, session.host(), session.token_key(scope));
        let is_registry = same_origin(url, &session.base) && session.endpoint.covers(url.path());
        let mut may_log_in = is_registry;
        loop {
            let mut headers = HeaderMap::new();
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
            headers.insert(CONTENT_LENGTH, body.len().into());
            headers.extend(
                shared.tokens.get(&key).filter(|_| is_registry).map(|it| (AUTHORIZATION, it)),
            );
            let request = (method.clone(), url);
            let sent = shared.transport.send(
                session.connection_profile(url),
                request,
                headers,
                body.to_vec(),
                *deadline,
            );
            let response = sent.await.map_err(|fault| failed(fault, url))?;
            let status = response.status();
            if status == StatusCode::UNAUTHORIZED && std::mem::take(&mut may_log_in) {
                let lines = response.headers().get_all(WWW_AUTHENTICATE);
                let challenges =
                    challenge::parse(lines.iter().filter_map(|line| line.to_str().ok()));
                let (header, until) = session.authorize(&challenges, scope, *deadline).await?;
                shared.tokens.remember(key.clone(), header, until);
                continue;
            }
            return match status.as_u16() {
                200..=299 => Ok(response.headers().clone()),
                401 | 403 => Err(Error::AuthFailed {
                    host,
                    what: format!("push failed: {}", session.rejection_message()),
                }),
                429 => Err(Error::RateLimited { host, retry_after: None }),
                status @ (408 | 500..=599) => {
                    Err(Error::Unavailable { host, status, retry_after: None })
                }
                status => Err(Error::NotARegistry {
                    host,
                    what: format!("status {status} for an upload"),
                }),
            };
        }
    }
}
