//! Prints the Kubernetes configuration for an admission webhook.

use crate::Session;
use crate::exit::Failure;
use crate::input;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use kedge_api::kedge::admission::{AdmissionWebhook, ManifestOptions, TIMEOUT_S_MAX, is_namespace};
use kedge_client::Client;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct ManifestArgs {
    /// URL at which Kubernetes reaches the nodes or their agent (default: the current node)
    #[arg(long, value_name = "URL")]
    node: Option<String>,
    /// Treat --node as an agent, so that the webhook URL does not contain the key (automatic for
    /// the Service kedge-agent)
    #[arg(long)]
    agent: bool,
    /// PEM file with the CA certificate for the node (default: public CAs)
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Webhook timeout, which includes the time to analyze new images
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    timeout: u32,
    /// Allow all pods while the webhook is unreachable (default: reject them)
    #[arg(long)]
    fail_open: bool,
    /// Namespace to exempt in addition to kube-system, such as the one where kedge runs
    /// (repeatable)
    #[arg(long, value_name = "NAMESPACE", default_value = "kedge")]
    exempt: Vec<String>,
    /// Print a kubeconfig for the ImagePolicyWebhook admission plugin instead
    #[arg(long)]
    image_policy: bool,
}

impl ManifestArgs {
    pub(super) fn check(&self) -> Result<(), Failure> {
        if !(1..=TIMEOUT_S_MAX).contains(&self.timeout) {
            return Err(Failure::usage(format!("--timeout must be between 1 and {TIMEOUT_S_MAX}")));
        }
        if let Some(name) = self.exempt.iter().find(|name| !is_namespace(name)) {
            return Err(Failure::usage(format!(
                "--exempt: '{name}' is not a valid namespace name"
            )));
        }
        Ok(())
    }
}

pub(super) fn print(
    session: &Session,
    client: &Client,
    webhook: &AdmissionWebhook,
    args: &ManifestArgs,
) -> Result<(), Failure> {
    args.check()?;
    let base = args.node.as_deref().unwrap_or(client.node());
    let ca_base64 = match &args.ca {
        Some(path) => STANDARD.encode(input::document(path)?),
        None => String::new(),
    };
    let options = ManifestOptions {
        url: base.to_owned(),
        is_agent: args.agent,
        ca_base64,
        timeout_s: args.timeout,
        fail_open: args.fail_open,
        exempt: args.exempt.clone(),
    };
    let text = match args.image_policy {
        true => options.kubeconfig(webhook),
        false => options.manifest(webhook),
    };
    session.out.print(text.as_bytes())?;
    if !base.starts_with("https://") {
        session.ui.warn(
            "Kubernetes calls webhooks over HTTPS only; enable TLS on the node and pass its \
             https:// URL with --node",
        );
    }
    if args.image_policy && options.calls_service() {
        session.ui.warn(
            "ImagePolicyWebhook cannot call a Service; pass --node with a host name that the \
             API server can resolve",
        );
    }
    if !args.image_policy && !options.calls_agent() {
        session.ui.note(
            "if the nodes are unreachable, Kubernetes shows the webhook URL and its key to \
             kubectl users; use an agent (--agent) to prevent this",
        );
    }
    session.ui.note(
        "the output contains a key that is shown only once; run 'kedgectl admission renew' to \
         replace it",
    );
    Ok(())
}
