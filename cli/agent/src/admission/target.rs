//! Decides which webhook a request is for and whether the caller may use it, before the body is read.

use super::{AdmissionHandler, NodeReply, Reply};
use http::StatusCode;
use kedge_api::kedge::admission::{AGENT_ROOT, ROOT, WebhookAddress};
use percent_encoding::percent_decode_str;
use tokio::time::{Instant, timeout_at};

/// A review without an object. The nodes check the key, allow the review and record nothing.
const KEY_CHECK: &[u8] =
    br#"{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"key-check"}}"#;

/// The webhook that a request is for.
pub(super) struct Target {
    pub(super) address: WebhookAddress,
    /// Whether the mutating webhook is called.
    pub(super) is_pinning: bool,
    /// Why the key could not be checked. Such a request can only be allowed in an open namespace.
    pub(super) unverified: Option<String>,
}

fn not_found() -> Reply {
    (StatusCode::NOT_FOUND, "there is no such admission webhook".to_owned())
}

/// Returns the `N` decoded segments after `root`, and whether `pin` follows them.
fn split<const N: usize>(path: &str, root: [&str; 3]) -> Option<([String; N], bool)> {
    let mut segments = path.trim_start_matches('/').split('/');
    if !segments.by_ref().take(root.len()).eq(root) {
        return None;
    }
    let decode = |segment| percent_decode_str(segment).decode_utf8_lossy().into_owned();
    let named: Vec<String> = segments.by_ref().take(N).map(decode).collect();
    let is_pinning = match (segments.next(), segments.next()) {
        (None, _) => false,
        (Some("pin"), None) => true,
        (Some(_), _) => return None,
    };
    Some((named.try_into().ok()?, is_pinning))
}

fn parse(path: &str, authorization: Option<&str>) -> Option<Target> {
    let (segments, is_pinning) = split::<3>(path, ROOT)?;
    let address = WebhookAddress::read(segments.each_ref().map(String::as_str), authorization)?;
    Some(Target { address, is_pinning, unverified: None })
}

impl AdmissionHandler {
    /// Checks the token or key of a request.
    pub(super) async fn authorize(
        &self,
        path: &str,
        authorization: Option<&str>,
        deadline: Instant,
    ) -> Result<Target, Reply> {
        if let Some(([token], is_pinning)) = split::<1>(path, AGENT_ROOT) {
            let node_path = self.node_path(&token, deadline).await?;
            return Ok(Target { is_pinning, ..parse(&node_path, None).ok_or_else(not_found)? });
        }
        let target = parse(path, authorization).ok_or_else(not_found)?;
        if self.0.accepted.get(&target.address).is_some() {
            return Ok(target);
        }
        // Half of the time is left for the review itself.
        let halfway = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        match self.forward(&target, KEY_CHECK, halfway).await {
            NodeReply::Answer(_) | NodeReply::Unconfirmed(_) => Ok(target),
            NodeReply::Rejected(reply) => Err(reply),
            NodeReply::Unavailable(why) if self.0.options.is_open.is_some() => {
                Ok(Target { unverified: Some(why), ..target })
            }
            NodeReply::Unavailable(why) => Err(super::unavailable(&why)),
        }
    }

    async fn node_path(&self, token: &str, deadline: Instant) -> Result<String, Reply> {
        let why = match timeout_at(deadline, self.0.webhooks.find(token)).await {
            Ok(Ok(found)) => return found.ok_or_else(not_found),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the request timed out".to_owned(),
        };
        let text = format!(
            "the kedge agent cannot list validatingwebhookconfigurations: {why}; check its ClusterRole \
             against the output of 'kedgectl install agent'"
        );
        Err((StatusCode::SERVICE_UNAVAILABLE, text))
    }
}
