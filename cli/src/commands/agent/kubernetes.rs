//! `kedgectl agent kubernetes`.

use super::{ScopeArgs, access, agent_logger, client, connection, instance};
use crate::Session;
use crate::context::Connection;
use crate::exit::Failure;
use clap::Args;
use kedge_agent::admission::{AdmissionHandler, IsOpen, OutageOptions, Server};
use kedge_agent::kubernetes::{Options, Webhooks};
use kedge_agent::limits::CACHE_TTL_S;
use kedge_artifact::text::wildcard;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct KubernetesArgs {
    /// Cluster name to use in inventory reports
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// Path to a kubeconfig (default: the pod's service account)
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use (default: the current context)
    #[arg(long, value_name = "NAME", requires = "kubeconfig")]
    kube_context: Option<String>,
    /// Include pod labels in reports
    #[arg(long)]
    labels: bool,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Serve the admission webhook on this address, using cached decisions during a kedge outage
    #[arg(long, value_name = "ADDR:PORT", requires = "certificate", requires = "key")]
    admission: Option<SocketAddr>,
    /// TLS certificate for --admission (PEM)
    #[arg(long, value_name = "FILE", requires = "admission")]
    certificate: Option<PathBuf>,
    /// TLS private key for --admission (PEM)
    #[arg(long, value_name = "FILE", requires = "admission")]
    key: Option<PathBuf>,
    /// Namespaces that fail open during an outage if there is no cached decision (repeatable)
    #[arg(long = "open", value_name = "PATTERN", requires = "admission")]
    open: Vec<String>,
    /// How long a cached "allowed" decision stays valid during an outage; with 0, it is never
    /// reused
    #[arg(long, value_name = "SECONDS", default_value_t = CACHE_TTL_S)]
    cache_ttl: u64,
}

pub(super) async fn run(
    session: &Session,
    args: KubernetesArgs,
    stop: impl Future<Output = ()>,
) -> Result<(), Failure> {
    let voice = agent_logger(session.ui);
    let (access, namespace) = match &args.kubeconfig {
        Some(path) => (
            access::from_kubeconfig(session.ui, path, args.kube_context.as_deref())?,
            String::new(),
        ),
        None => access::from_pod()?,
    };
    let served = match (args.admission, args.certificate, args.key) {
        (Some(address), Some(certificate), Some(key)) => {
            let server = Server::open(address, certificate, key).await.map_err(Failure::error)?;
            // Each admission request carries its own webhook key, so this client needs no login.
            let anonymous =
                Connection { login: None, job_login: None, account: None, ..connection(session)? };
            let (has_open, open) = (!args.open.is_empty(), args.open);
            let is_open: IsOpen =
                Arc::new(move |name: &str| open.iter().any(|pattern| wildcard(pattern, name)));
            let cache_ttl = Duration::from_secs(args.cache_ttl);
            let outage = OutageOptions { is_open: has_open.then_some(is_open), cache_ttl };
            let webhooks = Webhooks::new(access.clone()).map_err(Failure::error)?;
            let desk = AdmissionHandler::new(client(session, anonymous)?, webhooks, outage, &voice);
            let address = server.address().map_err(Failure::error)?;
            session.ui.note(&match address.ip().is_unspecified() {
                true => format!("serving admission on port {}", address.port()),
                false => format!("serving admission at https://{address}"),
            });
            Some((server, desk))
        }
        (_, _, _) => None,
    };
    let options = Options {
        access,
        cluster: args.cluster,
        instance: instance(),
        namespace,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        labels: args.labels,
        interval: args.scope.interval(),
    };
    let nodes = args.scope.nodes(session)?;

    let Some((server, desk)) = served else {
        return tokio::select! {
            ended = kedge_agent::kubernetes::run(options, nodes, voice) => ended.map_err(Failure::error),
            () = stop => Ok(()),
        };
    };

    // Admission continues if the inventory has failed.
    let inventory = async {
        if let Err(error) = kedge_agent::kubernetes::run(options, nodes, voice.clone()).await {
            session.ui.warn(&format!("the inventory has stopped: {error}"));
        }
        std::future::pending().await
    };
    tokio::select! {
        never = inventory => never,
        () = server.run(desk, voice.clone(), stop) => Ok(()),
    }
}
