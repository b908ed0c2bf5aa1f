//! Streams a blob, verifies its length and digest, and resumes interrupted downloads.

use crate::client::Descriptor;
use crate::error::Error;
use crate::limits::BLOB_RESUMES_MAX;
use crate::request::RegistryRequest;
use crate::retry::Backoff;
use crate::session::Session;
use crate::transport::failed;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE};
use kedge_artifact::digest::Digest;
use kedge_egress::{Fault, label};
use kedge_sha256::Sha256;
use tokio::time::Instant;

/// The bytes of one blob, in order. The stream ends only after the digest is verified; bytes
/// returned before an error must not be trusted.
pub struct BlobStream {
    session: Session,
    request: RegistryRequest,
    descriptor: Descriptor,
    response: Option<reqwest::Response>,
    /// Bytes returned so far.
    offset: u64,
    /// Bytes to skip when the registry restarts from the beginning.
    skip: u64,
    /// `None` when the reader computes the digest.
    hasher: Option<Sha256>,
    backoff: Backoff,
    deadline: Instant,
}

impl BlobStream {
    pub(crate) async fn open(
        session: Session,
        repository: &str,
        descriptor: &Descriptor,
        deadline: Instant,
    ) -> Result<Self, Error> {
        let digest = descriptor.digest;
        let request = RegistryRequest::blob(&session, repository, digest);
        // Resumptions are counted for the whole blob, so a registry that sends one byte per
        // connection cannot prolong the download indefinitely.
        let backoff = Backoff::new(&session.shared.options, BLOB_RESUMES_MAX, deadline);
        let mut stream = Self {
            session,
            request,
            descriptor: descriptor.clone(),
            response: None,
            offset: 0,
            skip: 0,
            hasher: Some(Sha256::new()),
            backoff,
            deadline,
        };
        let first = stream.session.fetch(&stream.request, deadline).await?;
        stream.accept(first)?;
        Ok(stream)
    }

    #[must_use]
    pub fn descriptor(&self) -> &Descriptor {
        &self.descriptor
    }

    /// Disables digest verification. The caller must then hash every byte and compare the digest.
    /// The layer reader already does this, and hashing twice would add a tenth to the analysis
    /// time. The length is still checked here.
    #[must_use]
    pub fn digest_checked_by_reader(mut self) -> Self {
        self.hasher = None;
        self
    }

    /// Returns the next chunk, or `None` after the last one if the length and digest are correct.
    /// The stream is unusable after an error.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        while self.offset < self.descriptor.size {
            match self.receive().await {
                Ok(chunk) if chunk.is_empty() => {}
                Ok(chunk) => return Ok(Some(chunk)),
                Err(error) => {
                    self.response = None;
                    self.backoff.wait(error).await?;
                }
            }
        }
        // Bytes beyond the descriptor's size are not read.
        self.response = None;
        let Some(hasher) = self.hasher.clone() else { return Ok(None) };
        let actual = Digest::from_bytes(hasher.finalize());
        if actual == self.descriptor.digest {
            return Ok(None);
        }
        let what = format!("blob {} from {}", self.request.subject, self.session.host());
        Err(Error::DigestMismatch { what, expected: self.descriptor.digest, actual })
    }

    /// Returns the next bytes of the current response, which may be empty.
    async fn receive(&mut self) -> Result<Bytes, Error> {
        if self.response.is_none() {
            self.request.offset = self.offset;
            // A single attempt: `chunk` handles the retry count and backoff.
            let response = self.session.fetch_once(&self.request, self.deadline).await?;
            self.accept(response)?;
        }
        let Some(response) = &mut self.response else { return Ok(Bytes::new()) };
        let (host, url) = (label(response.url()), response.url().clone());
        let chunk = tokio::time::timeout_at(self.deadline, response.chunk()).await;
        let chunk = chunk.map_err(|_| Error::Timeout {
            host: host.clone(),
            what: "the blob download exceeded its deadline".into(),
        })?;
        let Some(mut chunk) = chunk.map_err(|error| failed(Fault::of(&error), &url))? else {
            let (got, size) = (self.offset, self.descriptor.size);
            let what = format!("the blob ended after {got} of {size} bytes");
            return Err(Error::Unreachable { host, what });
        };
        let skipped = usize::try_from(self.skip).unwrap_or(usize::MAX).min(chunk.len());
        self.skip -= skipped as u64;
        chunk = chunk.slice(skipped..);
        let left = usize::try_from(self.descriptor.size - self.offset).unwrap_or(usize::MAX);
        chunk.truncate(left);
        if let Some(hasher) = &mut self.hasher {
            hasher.update(&chunk);
        }
        self.offset += chunk.len() as u64;
        Ok(chunk)
    }

    /// Uses `response` as the source if it covers the requested range.
    fn accept(&mut self, response: reqwest::Response) -> Result<(), Error> {
        let number = |text: &str| text.trim().parse::<u64>().ok();
        let text = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        if response.status().as_u16() == 206 {
            let start = text(CONTENT_RANGE)
                .and_then(|range| range.trim().strip_prefix("bytes "))
                .and_then(|range| range.split('-').next())
                .and_then(number);
            if start != Some(self.offset) {
                let what = "the blob range differs from the requested range".into();
                return Err(Error::NotARegistry { host: label(response.url()), what });
            }
            self.skip = 0;
        } else {
            let announced = text(CONTENT_LENGTH).and_then(number);
            if let Some(actual) = announced.filter(|length| *length != self.descriptor.size) {
                let what = format!("blob {} from {}", self.request.subject, self.session.host());
                return Err(Error::SizeMismatch { what, expected: self.descriptor.size, actual });
            }
            self.skip = self.offset;
        }
        self.response = Some(response);
        Ok(())
    }
}
