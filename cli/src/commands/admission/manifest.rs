//! Prints the Kubernetes configuration for an admission webhook, and stores its options.

use super::changes::Setting;
use crate::Session;
use crate::exit::Failure;
use crate::input;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use kedge_api::kedge::admission::{AdmissionWebhook, ManifestOptions, PutAdmissionRegistration};
use kedge_artifact::digest::Digest;
use kedge_client::Client;
use std::path::{Path, PathBuf};

/// Hex digits by which messages distinguish CA files.
const CA_ID_CHARS: usize = 12;

#[derive(Debug, Args)]
pub(crate) struct ManifestArgs {
    /// URL at which Kubernetes reaches the nodes or their agent (default: the current node)
    #[arg(long, value_name = "URL")]
    node: Option<String>,
    /// Treat --node as an agent, so that the webhook URL does not contain the key (automatic for
    /// the Service kedge-agent)
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    agent: Option<bool>,
    /// PEM file with the CA certificate for --node; an empty file selects public CAs (default)
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Webhook timeout, which includes the time to analyze new images (default: 10)
    #[arg(long, value_name = "SECONDS")]
    timeout: Option<u32>,
    /// Allow all pods while the webhook is unreachable (default: reject them)
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    fail_open: Option<bool>,
    /// Namespaces to exempt in addition to kube-system: all that kedge needs in order to run
    /// (repeatable; default: kedge)
    #[arg(long, value_name = "NAMESPACE")]
    exempt: Option<Vec<String>>,
    /// Print a kubeconfig for the ImagePolicyWebhook admission plugin instead
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    image_policy: Option<bool>,
}

impl ManifestArgs {
    /// Changes the given options, and validates the result. Nothing that depends on the flags may
    /// fail after the key is replaced.
    pub(super) fn apply(self, mut options: ManifestOptions) -> Result<ManifestOptions, Failure> {
        let is_other =
            |url: &String| url.trim_end_matches('/') != options.url.trim_end_matches('/');
        if let Some(url) = self.node.filter(is_other) {
            // These options describe the previous address.
            options = ManifestOptions { url, is_agent: false, ca_base64: String::new(), ..options };
        }
        if let Some(path) = &self.ca {
            options.ca_base64 = read_ca(path)?;
        }

        options.is_agent = self.agent.unwrap_or(options.is_agent);
        options.timeout_s = self.timeout.unwrap_or(options.timeout_s);
        options.fail_open = self.fail_open.unwrap_or(options.fail_open);
        options.exempt = self.exempt.unwrap_or(options.exempt);
        options.is_image_policy = self.image_policy.unwrap_or(options.is_image_policy);

        options.check().map_err(Failure::usage)?;
        Ok(options)
    }
}

fn read_ca(path: &Path) -> Result<String, Failure> {
    let bytes = input::text(path)?;
    if bytes.is_empty() {
        return Ok(String::new());
    }

    let place = path.display();
    if String::from_utf8_lossy(&bytes).contains("PRIVATE KEY") {
        return Err(Failure::usage(format!(
            "{place} contains a private key; pass only the CA certificate"
        )));
    }
    if kedge_egress::certificates(&bytes).unwrap_or_default().is_empty() {
        return Err(Failure::usage(format!("{place} contains no PEM certificate")));
    }
    Ok(STANDARD.encode(bytes))
}

pub(super) fn settings(options: &ManifestOptions) -> [Setting; 7] {
    let ca = match options.ca_base64.as_str() {
        "" => "public".to_owned(),
        ca => format!("private ({})", &Digest::of(ca.as_bytes()).hex()[..CA_ID_CHARS]),
    };
    [
        ("node", options.url.clone()),
        ("agent", options.calls_agent().to_string()),
        ("ca", ca),
        ("timeout", options.timeout_s.to_string()),
        ("fail-open", options.fail_open.to_string()),
        ("exempt", options.exempt.join(" ")),
        ("image-policy", options.is_image_policy.to_string()),
    ]
}

pub(super) async fn print(
    session: &Session,
    client: &Client,
    webhook: &AdmissionWebhook,
    options: ManifestOptions,
) -> Result<(), Failure> {
    session.out.print(options.manifest(webhook).as_bytes())?;
    warn_about_address(session, &options);
    session.ui.note(
        "the output contains a key that is shown only once; run 'kedgectl admission renew' to \
         replace it",
    );

    // The output is valid either way, and older nodes store no options.
    let put = PutAdmissionRegistration { webhook: webhook.name.clone(), body: options };
    if let Err(error) = client.send(put).await {
        session.ui.warn(&format!(
            "failed to store the options, so pass them again to 'kedgectl admission renew': {error}"
        ));
    }
    Ok(())
}

/// Returns the reason why Kubernetes cannot call a webhook with these options.
fn address_problem(options: &ManifestOptions) -> Option<&'static str> {
    if !options.url.starts_with("https://") {
        return Some(
            "Kubernetes calls webhooks over HTTPS only; enable TLS on the node and pass its \
             https:// URL with --node",
        );
    }
    (options.is_image_policy && options.calls_service()).then_some(
        "ImagePolicyWebhook cannot call a Service; pass --node with a host name that the API \
         server can resolve",
    )
}

/// Refuses to replace a working registration with one that cannot work.
pub(super) fn check_change(
    session: &Session,
    before: &ManifestOptions,
    after: &ManifestOptions,
) -> Result<(), Failure> {
    if let Some(problem) = address_problem(after).filter(|_| address_problem(before).is_none()) {
        return Err(Failure::usage(problem));
    }

    for namespace in before.exempt.iter().filter(|name| !after.exempt.contains(name)) {
        session.ui.warn(&format!(
            "namespace {namespace} is no longer exempt; if kedge needs its pods, they cannot \
             restart during an outage"
        ));
    }
    Ok(())
}

fn warn_about_address(session: &Session, options: &ManifestOptions) {
    if let Some(problem) = address_problem(options) {
        session.ui.warn(problem);
    }
    if options.is_image_policy {
        return;
    }

    if !options.calls_service() && !options.fail_open {
        session.ui.note(
            "if this URL is an ingress of the same cluster, the ingress cannot restart once it is \
             down; pass a Service with --node https://NAME.NAMESPACE.svc instead",
        );
    }
    if !options.calls_agent() {
        session.ui.note(
            "if the nodes are unreachable, Kubernetes shows the webhook URL and its key to \
             kubectl users; use an agent (--agent) to prevent this",
        );
    }
}
