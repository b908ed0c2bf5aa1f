//! Describes a request to a registry.

use crate::client::pull_scope;
use crate::manifest::ACCEPT_MANIFESTS;
use crate::session::Session;
use kedge_artifact::digest::Digest;
use url::Url;

#[derive(Debug, Clone)]
pub(crate) struct RegistryRequest {
    pub(crate) url: Url,
    /// `repository:NAME:pull`, or empty for a login check.
    pub(crate) scope: String,
    /// `Accept` header.
    pub(crate) accept: &'static str,
    /// The offset of the first requested byte.
    pub(crate) offset: u64,
    /// The exclusive end of the range; `None` reads to the end.
    pub(crate) end: Option<u64>,
    /// Whether redirects may leave the registry's host.
    pub(crate) may_leave_host: bool,
    /// Whether to use `HEAD` instead of `GET`.
    pub(crate) head: bool,
    /// Repository with tag or digest, for messages.
    pub(crate) subject: String,
}

impl RegistryRequest {
    /// Builds a request for a manifest or index, by tag or digest.
    pub(crate) fn manifest(session: &Session, repository: &str, name: &str) -> Self {
        let separator = if name.contains(':') { '@' } else { ':' };
        Self {
            url: session.url(&format!("/v2/{repository}/manifests/{name}")),
            scope: pull_scope(repository),
            accept: ACCEPT_MANIFESTS,
            offset: 0,
            end: None,
            // `registry.k8s.io` and others redirect to the host that has the image.
            may_leave_host: true,
            head: false,
            subject: format!("{repository}{separator}{name}"),
        }
    }

    /// Builds a request for a whole blob.
    pub(crate) fn blob(session: &Session, repository: &str, digest: Digest) -> Self {
        Self {
            url: session.url(&format!("/v2/{repository}/blobs/{digest}")),
            scope: pull_scope(repository),
            accept: "application/octet-stream, */*",
            offset: 0,
            end: None,
            may_leave_host: true,
            head: false,
            subject: format!("{repository}@{digest}"),
        }
    }
}
