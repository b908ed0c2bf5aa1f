//! Registry operations: manifests, blobs and tags.

use crate::blob::BlobStream;
use crate::budget::{Budget, quota_key};
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::limits::{MANIFEST_BYTES_MAX, MIRROR_COOLDOWN, MIRROR_TIMEOUT};
use crate::manifest::MediaType;
use crate::options::Options;
use crate::request::RegistryRequest;
use crate::session::{Session, Shared, is_html};
use bytes::Bytes;
use http::HeaderMap;
use http::header::{CONTENT_RANGE, CONTENT_TYPE};
use kedge_artifact::digest::Digest;
use kedge_artifact::problem::Problem;
use kedge_artifact::reference::{Reference, tag_is_valid};
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

/// A manifest's reference to a blob or another manifest (OCI image-spec, `descriptor.md`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Descriptor {
    pub digest: Digest,
    /// Size in bytes.
    pub size: u64,
    pub media_type: String,
}

/// A manifest or index as the registry served it.
#[derive(Debug, Clone)]
pub struct ResolvedManifest {
    /// The digest computed from `bytes`.
    pub digest: Digest,
    /// The type detected from `bytes`.
    pub media_type: MediaType,
    /// Size in bytes.
    pub size: u64,
    pub bytes: Bytes,
    /// Mismatches between the response headers and the content.
    pub problems: Vec<Problem>,
}

/// The registry client. Cheap to clone; clones share connections and tokens.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

impl Client {
    /// Builds the HTTP clients.
    ///
    /// # Errors
    /// [`Error::Setup`] when an additional root certificate cannot be read.
    pub fn new(options: Options) -> Result<Self, Error> {
        Ok(Self { shared: Arc::new(Shared::new(options)?) })
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// Checks the credentials with `GET /v2/`, authenticating if challenged. Success proves nothing
    /// about the credentials if the registry allows anonymous access.
    ///
    /// # Errors
    /// [`Error::AuthFailed`] for wrong credentials; [`Error::NotARegistry`] if the server is not a
    /// registry.
    pub async fn ping(&self, endpoint: &Endpoint) -> Result<(), Error> {
        let deadline = self.deadline();
        let session = Session::open(&self.shared, endpoint, deadline).await?;
        let request = RegistryRequest {
            url: session.url("/v2/"),
            scope: String::new(),
            accept: "application/json",
            offset: 0,
            end: None,
            may_leave_host: false,
            head: false,
            subject: "the registry API".into(),
        };
        let limit = (MANIFEST_BYTES_MAX, "bytes");
        let (headers, body) = match session.fetch_body(&request, limit, deadline).await {
            Err(Error::NotFound { host, .. }) => {
                let what = "status 404 for /v2/".into();
                return Err(Error::NotARegistry { host, what });
            }
            other => other?,
        };
        let declared = headers.contains_key("docker-distribution-api-version");
        let body = body.trim_ascii();
        if declared || body.is_empty() || body.starts_with(b"{") {
            return Ok(());
        }
        let what = "/v2/ did not return a registry API response".into();
        Err(Error::NotARegistry { host: session.host(), what })
    }

    /// Returns the last reported pull quota for these credentials, if any.
    #[must_use]
    pub fn budget(&self, endpoint: &Endpoint) -> Option<Budget> {
        self.shared.budgets.get(&quota_key(endpoint)).flatten()
    }

    /// Fetches the current pull quota, which includes other machines' pulls. Uses a `HEAD` request,
    /// which does not count as a pull. Skips the request if the registry has no limit or its
    /// mirrors have served every pull.
    ///
    /// # Errors
    /// Returns only [`Error::RateLimited`]. Other failures are ignored, because the pull may work
    /// even if `HEAD` does not.
    pub async fn budget_now(
        &self,
        endpoint: &Endpoint,
        reference: &Reference,
    ) -> Result<Option<Budget>, Error> {
        let known = self.shared.budgets.get(&quota_key(endpoint));
        if !known.map_or(endpoint.mirrors.is_empty(), |budget| budget.is_some()) {
            return Ok(None);
        }
        if let Err(error @ Error::RateLimited { .. }) = self.digest(endpoint, reference).await {
            return Err(error);
        }
        Ok(self.budget(endpoint))
    }

    /// Fetches the manifest or index for a reference, by digest if it has one.
    ///
    /// # Errors
    /// [`Error::DigestMismatch`] if the content does not match the digest.
    pub async fn resolve(
        &self,
        endpoint: &Endpoint,
        reference: &Reference,
    ) -> Result<ResolvedManifest, Error> {
        let name = name_of(reference)?;
        self.find_manifest(endpoint, &reference.repository, &name, reference.digest).await
    }

    /// Returns a reference's current digest with a `HEAD` request, which most registries do not
    /// count as a pull. `None` if the response has no digest.
    pub async fn digest(
        &self,
        endpoint: &Endpoint,
        reference: &Reference,
    ) -> Result<Option<Digest>, Error> {
        let (repository, name) = (&reference.repository, name_of(reference)?);
        check_repository(repository)?;
        let deadline = self.deadline();
        let session = Session::open(&self.shared, endpoint, deadline).await?;
        let request = RegistryRequest {
            head: true,
            ..RegistryRequest::manifest(&session, repository, &name)
        };
        let response = session.fetch(&request, deadline).await?;
        let digest = header(response.headers(), "docker-content-digest");
        Ok(digest.and_then(|text| text.parse().ok()))
    }

    /// Fetches a manifest or index by digest.
    pub async fn manifest(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: Digest,
    ) -> Result<ResolvedManifest, Error> {
        self.find_manifest(endpoint, repository, &digest.to_string(), Some(digest)).await
    }

    /// Opens a blob for streaming. Foreign-layer URLs are never followed. Errors after the first
    /// response are returned by the stream.
    pub async fn blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        descriptor: &Descriptor,
    ) -> Result<BlobStream, Error> {
        check_repository(repository)?;
        for (mirror, repository) in self.mirrors(endpoint, repository) {
            let found = self.open_blob(mirror, &repository, descriptor);
            if let Some(found) = self.try_mirror(mirror, found).await {
                return Ok(found);
            }
        }
        self.open_blob(endpoint, repository, descriptor).await
    }

    /// Fetches a range of a blob. The bytes are not verified, because the digest covers the whole
    /// blob.
    ///
    /// # Errors
    /// [`Error::NotARegistry`] if the registry does not support ranges.
    pub async fn blob_range(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: Digest,
        range: Range<u64>,
    ) -> Result<Bytes, Error> {
        check_repository(repository)?;
        let length = range.end.saturating_sub(range.start);
        if length == 0 {
            return Ok(Bytes::new());
        }
        let deadline = self.deadline();
        let session = Session::open(&self.shared, endpoint, deadline).await?;
        let request = RegistryRequest {
            offset: range.start,
            end: Some(range.end),
            ..RegistryRequest::blob(&session, repository, digest)
        };
        let (headers, bytes) = session.fetch_body(&request, (length, "bytes"), deadline).await?;
        let found = headers.get(CONTENT_RANGE).and_then(|value| value.to_str().ok());
        let start = format!("bytes {}-", range.start);
        if bytes.len() as u64 == length && found.is_some_and(|found| found.starts_with(&start)) {
            return Ok(bytes);
        }
        let what = "the blob range differs from the requested range".into();
        Err(Error::NotARegistry { host: session.host(), what })
    }

    /// Returns true if these credentials can access the blob in the repository. Sends `HEAD` to the
    /// registry and does not follow redirects to external storage. "Not found" and "access denied"
    /// return false.
    pub async fn has_blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: Digest,
    ) -> Result<bool, Error> {
        check_repository(repository)?;
        let deadline = self.deadline();
        let session = Session::open(&self.shared, endpoint, deadline).await?;
        let request = RegistryRequest {
            head: true,
            may_leave_host: false,
            ..RegistryRequest::blob(&session, repository, digest)
        };
        match session.fetch_once(&request, deadline).await {
            Ok(_) => Ok(true),
            Err(Error::NotFound { .. } | Error::AuthFailed { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Fetches a small blob, such as an image configuration, into memory.
    ///
    /// # Errors
    /// [`Error::TooLarge`], without a request, if the descriptor's size exceeds `bytes_max`.
    pub async fn blob_bytes(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        descriptor: &Descriptor,
        bytes_max: u64,
    ) -> Result<Bytes, Error> {
        if descriptor.size > bytes_max {
            return Err(Error::TooLarge {
                host: endpoint.host.clone(),
                what: format!("blob {}", descriptor.digest),
                limit: bytes_max,
                name: "bytes",
            });
        }
        let mut stream = self.blob(endpoint, repository, descriptor).await?;
        let mut bytes = Vec::new();
        while let Some(chunk) = stream.chunk().await? {
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes.into())
    }

    /// Lists all tags of a repository, in the registry's order.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if there are too many pages or tags.
    pub async fn tags(&self, endpoint: &Endpoint, repository: &str) -> Result<Vec<String>, Error> {
        check_repository(repository)?;
        let deadline = self.deadline();
        let session = Session::open(&self.shared, endpoint, deadline).await?;
        crate::tags::list(&session, repository, deadline).await
    }

    async fn open_blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        descriptor: &Descriptor,
    ) -> Result<BlobStream, Error> {
        let deadline = Instant::now() + self.shared.options.blob_deadline;
        let session = Session::open(&self.shared, endpoint, deadline).await?;
        BlobStream::open(session, repository, descriptor, deadline).await
    }

    /// Returns the mirrors that have not failed recently, each with its name for the repository.
    pub(crate) fn mirrors<'a>(
        &self,
        endpoint: &'a Endpoint,
        repository: &str,
    ) -> Vec<(&'a Endpoint, String)> {
        let is_up = |mirror: &&crate::Mirror| {
            let until = self.shared.failed_mirrors.get(&mirror.endpoint.host);
            until.is_none_or(|until| until <= Instant::now())
        };
        let named = endpoint.mirrors.iter().filter(is_up).map(|mirror| {
            let prefix = mirror.prefix.as_str();
            let separator = if prefix.is_empty() { "" } else { "/" };
            (&mirror.endpoint, format!("{prefix}{separator}{repository}"))
        });
        named.collect()
    }

    /// Returns a mirror's result, or `None` on failure or timeout so that the next source is tried.
    async fn try_mirror<T>(
        &self,
        mirror: &Endpoint,
        answer: impl Future<Output = Result<T, Error>>,
    ) -> Option<T> {
        let error = match tokio::time::timeout(MIRROR_TIMEOUT, answer).await {
            Ok(Ok(found)) => return Some(found),
            // The mirror is healthy but does not have this object.
            Ok(Err(Error::NotFound { .. })) => return None,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the request timed out".to_owned(),
        };
        tracing::warn!(mirror = mirror.host, error, "registry mirror failed");
        self.shared.failed_mirrors.insert(mirror.host.clone(), Instant::now() + MIRROR_COOLDOWN);
        None
    }

    async fn find_manifest(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        name: &str,
        digest: Option<Digest>,
    ) -> Result<ResolvedManifest, Error> {
        for (mirror, repository) in self.mirrors(endpoint, repository) {
            let found = self.fetch_manifest(mirror, &repository, name, digest);
            if let Some(found) = self.try_mirror(mirror, found).await {
                return Ok(found);
            }
        }
        self.fetch_manifest(endpoint, repository, name, digest).await
    }

    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.shared.options.operation_deadline
    }

    pub(crate) async fn fetch_manifest(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        name: &str,
        digest: Option<Digest>,
    ) -> Result<ResolvedManifest, Error> {
        check_repository(repository)?;
        let deadline = self.deadline();
        let session = Session::open(&self.shared, endpoint, deadline).await?;
        let request = RegistryRequest::manifest(&session, repository, name);
        let subject = request.subject.clone();
        let limit = (MANIFEST_BYTES_MAX, "bytes");
        let (headers, bytes) = session.fetch_body(&request, limit, deadline).await?;
        let actual = Digest::of(&bytes);
        if let Some(expected) = digest.filter(|expected| *expected != actual) {
            let what = format!("manifest {subject} from {}", session.host());
            return Err(Error::DigestMismatch { what, expected, actual });
        }
        let media_type = identify(&session, &headers, &bytes, subject)?;
        let problems = header_mismatches(&headers, actual, media_type, &request.subject);
        Ok(ResolvedManifest {
            digest: actual,
            media_type,
            size: bytes.len() as u64,
            bytes,
            problems,
        })
    }
}

/// Returns the reference's digest if it has one, and otherwise its tag.
pub(crate) fn name_of(reference: &Reference) -> Result<String, Error> {
    match (&reference.digest, &reference.tag) {
        (Some(digest), _) => Ok(digest.to_string()),
        // The tag becomes part of a URL path, and not every reference was validated by parsing.
        (None, Some(tag)) if tag_is_valid(tag) => Ok(tag.clone()),
        (None, Some(tag)) => Err(malformed(tag)),
        (None, None) => Ok("latest".to_owned()),
    }
}

fn malformed(name: &str) -> Error {
    Error::HostInvalid(name.chars().filter(|c| !c.is_control()).take(100).collect())
}

pub(crate) fn pull_scope(repository: &str) -> String {
    format!("repository:{repository}:pull")
}

/// Validates a repository name, because it becomes part of a URL path.
pub(crate) fn check_repository(repository: &str) -> Result<(), Error> {
    // The reference grammar is the only definition of a repository name.
    let parsed = format!("registry.invalid/{repository}").parse::<Reference>();
    match parsed {
        Ok(parsed) if parsed.repository == repository => Ok(()),
        Ok(_) | Err(_) => Err(malformed(repository)),
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}

fn identify(
    session: &Session,
    headers: &HeaderMap,
    bytes: &[u8],
    reference: String,
) -> Result<MediaType, Error> {
    let looks_html = is_html(headers) || bytes.trim_ascii_start().starts_with(b"<");
    MediaType::identify(bytes, header(headers, CONTENT_TYPE.as_str())).map_err(|what| {
        if looks_html {
            Error::NotARegistry { host: session.host(), what: "received an HTML page".into() }
        } else {
            Error::ManifestUnsupported { reference, what }
        }
    })
}

/// Reports headers that contradict the content. The content takes precedence.
fn header_mismatches(
    headers: &HeaderMap,
    actual: Digest,
    media_type: MediaType,
    subject: &str,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Some(claimed) = header(headers, "docker-content-digest")
        && claimed.parse() != Ok(actual)
    {
        let message =
            format!("the registry's digest header does not match the manifest's digest {actual}");
        problems.push(Problem::info("registry_digest_header_wrong", subject, message));
    }
    let claimed = header(headers, CONTENT_TYPE.as_str()).and_then(MediaType::parse);
    if let Some(claimed) = claimed.filter(|claimed| *claimed != media_type) {
        let message = format!(
            "the registry's Content-Type header is {claimed}, but the manifest has type \
             {media_type}"
        );
        problems.push(Problem::info("registry_media_type_wrong", subject, message));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repository_names_reach_a_path() {
        assert!(check_repository("library/alpine").is_ok());
        assert!(check_repository("a.b_c-d/e/f2").is_ok());
        for name in ["", "..", "a/../b", "a?x", "a b", "A", "a//b", "a:tag", "a#b", "/a", "a@b"] {
            assert!(check_repository(name).is_err(), "{name}");
        }
    }
}
