//! `kedgectl agent`: a long-running process that reports running images to the nodes.
//!
//! The `kedge-agent` crate does the work. `kubernetes` and `ecs` turn flags into its options, and
//! `access` and `login` find the credentials for the Kubernetes API server.

mod access;
mod ecs;
mod kubeconfig_types;
mod kubernetes;
mod login;

use crate::context::{Config, Connection};
use crate::exit::{Exit, Failure};
use crate::ui::Ui;
use crate::{Session, environment, node};
use clap::{Args, Subcommand};
use kedge_agent::{LogLevel, Logger, Nodes};
use kedge_artifact::text::wildcard;
use kedge_client::Client;
use std::time::Duration;
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};

const NOTES: &str = "\
To deploy the agent in Kubernetes, apply the manifest that 'kedgectl install agent' prints.";

/// Run an agent that reports the images running in Kubernetes or Amazon ECS
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum AgentCommand {
    /// Watch a Kubernetes cluster, and optionally serve the admission webhook, even during a kedge
    /// outage
    #[command(after_help = NOTES)]
    Kubernetes(Box<kubernetes::KubernetesArgs>),
    /// Poll Amazon ECS for running images
    #[command(after_help = NOTES)]
    Ecs(Box<ecs::EcsArgs>),
}

/// Filters and account routing for the inventory
#[derive(Debug, Args)]
pub(crate) struct ScopeArgs {
    /// Report only these namespaces or ECS clusters (repeatable)
    #[arg(long = "include", value_name = "PATTERN")]
    include: Vec<String>,
    /// Skip these namespaces or ECS clusters (repeatable)
    #[arg(long = "exclude", value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Report matching namespaces or ECS clusters to another account; first match wins (repeatable)
    #[arg(long = "for", value_name = "PATTERN=ACCOUNT", value_parser = owner)]
    owners: Vec<(String, String)>,
    /// Interval at which an unchanged inventory is reported again
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u64).range(30..=1200))]
    interval: u64,
}

fn owner(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((pattern, account)) if !pattern.is_empty() && !account.is_empty() => {
            Ok((pattern.to_owned(), account.to_owned()))
        }
        Some(_) | None => Err("expected PATTERN=ACCOUNT".to_owned()),
    }
}

/// Returns the index of the client that reports a namespace, or `None` if the namespace is filtered
/// out. Index 0 is the logged-in user's account. The other indexes come from `owners`.
fn route(
    include: &[String],
    exclude: &[String],
    owners: &[(String, usize)],
    name: &str,
) -> Option<usize> {
    let matches = |patterns: &[String]| patterns.iter().any(|pattern| wildcard(pattern, name));
    if (!include.is_empty() && !matches(include)) || matches(exclude) {
        return None;
    }
    let owner = owners.iter().find(|(pattern, _)| wildcard(pattern, name));
    Some(owner.map_or(0, |(_, place)| *place))
}

impl ScopeArgs {
    fn interval(&self) -> Duration {
        Duration::from_secs(self.interval)
    }

    /// Builds one client per account.
    fn nodes(self, session: &Session) -> Result<Nodes, Failure> {
        let own = connection(session)?;
        let name = own.account.clone().or_else(|| own.login.as_ref().map(|(user, _)| user.clone()));
        let mut clients = vec![(name.unwrap_or_default(), client(session, own.clone())?)];
        let mut owners = Vec::new();
        for (pattern, account) in self.owners {
            let known = clients.iter().skip(1).position(|(name, _)| *name == account);
            let place = match known {
                Some(place) => place + 1,
                None => {
                    let own = Connection { account: Some(account.clone()), ..own.clone() };
                    clients.push((account, client(session, own)?));
                    clients.len() - 1
                }
            };
            owners.push((pattern, place));
        }
        let (include, exclude) = (self.include, self.exclude);
        Ok(Nodes::new(clients, move |name| route(&include, &exclude, &owners, name)))
    }
}

fn connection(session: &Session) -> Result<Connection, Failure> {
    Connection::resolve(session.overrides(), &Config::load()?)
}

fn client(session: &Session, connection: Connection) -> Result<Client, Failure> {
    node::client(connection, session.reliability())
}

/// Forwards the agent's log messages to stderr.
fn agent_logger(ui: Ui) -> Logger {
    Logger::new(move |tone, text| match tone {
        LogLevel::Note => ui.note(text),
        LogLevel::Warning => ui.warn(text),
    })
}

/// Returns the host name of the pod or machine, which identifies this agent.
fn instance() -> String {
    environment::get("HOSTNAME")
        .or_else(|| std::fs::read_to_string("/etc/hostname").ok())
        .map_or_else(|| "agent".to_owned(), |name| name.trim().to_owned())
}

/// Runs the agent. Kubernetes and ECS stop containers with SIGTERM, so that is a successful exit.
pub(crate) async fn run(session: &Session, command: AgentCommand) -> Result<Exit, Failure> {
    #[cfg(windows)]
    let mut stop = tokio::signal::windows::ctrl_shutdown().map_err(Failure::error)?;
    #[cfg(unix)]
    let mut stop = signal(SignalKind::terminate()).map_err(Failure::error)?;
    let stop = async move {
        stop.recv().await;
    };

    match command {
        AgentCommand::Kubernetes(args) => kubernetes::run(session, *args, stop).await?,
        AgentCommand::Ecs(args) => tokio::select! {
            ended = ecs::run(session, *args) => ended?,
            () = stop => {}
        },
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_one_account_or_is_left_out() {
        let (include, exclude) = (["team-*".to_owned()], ["*-test".to_owned()]);
        let owners = [("team-a-*".to_owned(), 1), ("*".to_owned(), 2)];
        let of = |name: &str| route(&include, &exclude, &owners, name);
        assert_eq!(of("team-a-web"), Some(1));
        assert_eq!(of("team-b"), Some(2));
        assert_eq!((of("team-a-test"), of("kube-system")), (None, None));
        assert_eq!(route(&[], &[], &[], "any"), Some(0));
        assert_eq!(owner("a-*=b").unwrap(), ("a-*".to_owned(), "b".to_owned()));
        assert!(owner("a").is_err() && owner("=b").is_err() && owner("a=").is_err());
    }
}
