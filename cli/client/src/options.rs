//! Client settings.

use crate::{Error, JobLogin};
use kedge_api::anchore::users::Secret;
use rustls_pki_types::CertificateDer;
use std::sync::Arc;
use url::Url;

/// Returns the proxy URL, with its credentials, for the URL of a node. `None` connects directly.
pub type ProxySelector = fn(&Url) -> Option<Url>;

/// The nodes, credentials and retry settings of a client.
#[derive(Debug, Clone)]
pub struct Options {
    /// Name and version of the program, for the node's log.
    pub user_agent: String,
    /// Nodes of one cluster, the preferred one first.
    pub urls: Vec<Url>,
    /// Username and password.
    pub login: Option<(String, Secret)>,
    /// Is used if there is no `login`.
    pub job_login: Option<JobLogin>,
    /// The account to act in (default: the user's own).
    pub account: Option<String>,
    /// CA certificates (DER) trusted in addition to the public roots.
    pub certificates: Vec<Vec<u8>>,
    /// Do not verify the nodes' certificates.
    pub insecure: bool,
    /// The number of retries when no node is available.
    pub retries: u32,
    /// Whether reads may lag behind the cluster; they need no quorum.
    pub stale: bool,
    /// Selects the proxy for a node.
    pub proxy: ProxySelector,
}

impl Options {
    /// Returns the defaults: no credentials, public roots, no stale reads and four retries.
    #[must_use]
    pub fn new(user_agent: impl Into<String>, urls: Vec<Url>) -> Self {
        Self {
            user_agent: user_agent.into(),
            urls,
            login: None,
            job_login: None,
            account: None,
            certificates: Vec::new(),
            insecure: false,
            retries: 4,
            stale: false,
            proxy: |_| None,
        }
    }

    /// Builds the TLS configuration with the built-in roots and the caller's certificates.
    pub(crate) fn tls(&self) -> Result<rustls::ClientConfig, Error> {
        let mut roots = rustls::RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
        for certificate in &self.certificates {
            roots
                .add(CertificateDer::from(certificate.as_slice()))
                .map_err(|source| Error::Certificate { source })?;
        }
        #[expect(deprecated, reason = "ring has no post-quantum algorithms; see SECURITY.md")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        Ok(rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|source| Error::Tls { source })?
            .with_root_certificates(roots)
            .with_no_client_auth())
    }
}
