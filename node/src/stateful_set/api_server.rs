//! Requests to the Kubernetes API server, with the service account of this node's pod.

use anyhow::{Context as _, Result, anyhow, bail};
use hyper::Method;
use hyper::header::CONTENT_TYPE;
use kedge_egress::{Client, Options, Reach, Trust};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use url::Url;

/// The directory with the pod's token and the API server's CA certificate.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The objects that a node reads have less than 2 KiB.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// A response that a retry would not change.
#[derive(Debug)]
pub(super) struct Refusal {
    status: u16,
    method: Method,
    path: String,
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { status, method, path } = self;
        write!(
            out,
            "the Kubernetes API server returned status {status} for {method} {path}; install the chart's \
             Role and ConfigMaps"
        )
    }
}

pub(super) async fn get<T: DeserializeOwned>(url: &Url) -> Result<T> {
    send(Method::GET, url, None).await
}

/// Applies a JSON merge patch.
pub(super) async fn patch(url: &Url, patch: &Value) -> Result<()> {
    send::<IgnoredAny>(Method::PATCH, url, Some(patch)).await.map(drop)
}

async fn send<T: DeserializeOwned>(method: Method, url: &Url, patch: Option<&Value>) -> Result<T> {
    // Kubernetes rotates both files.
    let read = |name: &str| {
        let path = Path::new(SERVICE_ACCOUNT).join(name);
        std::fs::read_to_string(&path).with_context(|| path.display().to_string())
    };
    let roots =
        kedge_egress::certificates(read("ca.crt")?.as_bytes()).map_err(anyhow::Error::msg)?;
    let token = read("token")?;

    let client = Client::new(&Options {
        user_agent: format!("kedge/{}", crate::VERSION),
        reach: Reach::Direct,
        trust: Trust::Only(roots),
        connect_timeout: REQUEST_TIMEOUT,
        read_timeout: REQUEST_TIMEOUT,
    })?;
    let request = client.request(method.clone(), url).await.map_err(|fault| anyhow!(fault.what))?;
    let mut request = request.bearer_auth(token.trim()).timeout(REQUEST_TIMEOUT);
    if let Some(patch) = patch {
        request =
            request.header(CONTENT_TYPE, "application/merge-patch+json").body(patch.to_string());
    }

    let mut response = request.send().await?;
    match response.status().as_u16() {
        200 => {}
        status @ (401 | 403 | 404) => bail!(Refusal { status, method, path: url.path().into() }),
        status => bail!("the Kubernetes API server returned status {status}"),
    }

    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            bail!("the response of {url} exceeds the limit of {RESPONSE_BYTES_MAX} bytes");
        }
    }
    Ok(serde_json::from_slice(&body)?)
}
