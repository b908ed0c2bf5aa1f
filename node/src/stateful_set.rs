//! Makes the cluster's membership follow the replicas of its Kubernetes StatefulSet.
//!
//! Kubernetes stops all excess pods at once, and does not tell a pod why it stops. A stopping node therefore
//! reads the number of replicas from the API server, and leaves the cluster if its ordinal is beyond it. The
//! leader removes such a node if it has stopped without leaving. New pods join through `discovery`.

mod api_server;
mod isolation;

use crate::environment::{Environment, KUBERNETES_HOST, KUBERNETES_PORT, STATEFUL_SET};
use anyhow::{Result, anyhow};
use api_server::Refusal;
use kedge_actors::runtime::fault::Fault;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task, Work};
use kedge_cluster::Handle;
use kedge_model::limits::NODES_MAX;
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};
use url::Url;

/// How often the leader reads the number of replicas.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long a stopping or new node tries to read it. This delays every restart while the API server is down.
const QUERY_TIMEOUT: Duration = Duration::from_secs(15);
/// The interval between the steps of a departure.
const STEP_INTERVAL: Duration = Duration::from_millis(500);
/// Shorter than the chart's `terminationGracePeriodSeconds`, so that the node can close its store.
const DEPARTURE_TIMEOUT: Duration = Duration::from_secs(540);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatefulSet {
    name: String,
    scale_url: Url,
    /// The address of the ConfigMap that `isolation` uses.
    progress_url: Url,
    /// This node's peer address, such as `kedge-0.kedge-peers:8229`.
    own_address: String,
}

#[derive(Deserialize)]
struct Scale {
    spec: ScaleSpec,
}

#[derive(Deserialize)]
struct ScaleSpec {
    /// Kubernetes omits zero.
    #[serde(default)]
    replicas: u32,
}

impl StatefulSet {
    /// Returns `None` if the environment names no StatefulSet.
    pub(crate) fn read(
        environment: &Environment,
        own_address: &str,
    ) -> Result<Option<Self>, String> {
        let Some(value) = environment.get(STATEFUL_SET) else { return Ok(None) };
        let (namespace, name) = value.split_once('/').ok_or("must be NAMESPACE/NAME")?;

        let variable = |name| environment.get(name).ok_or(format!("{name} is not set"));
        let host = variable(KUBERNETES_HOST)?;
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        let port = variable(KUBERNETES_PORT)?;

        let url = |path: String| {
            Url::parse(&format!("https://{host}:{port}/{path}"))
                .map_err(|error| format!("invalid address of the API server: {error}"))
        };
        let stateful_set = Self {
            name: name.into(),
            scale_url: url(format!(
                "apis/apps/v1/namespaces/{namespace}/statefulsets/{name}/scale"
            ))?,
            progress_url: url(format!("api/v1/namespaces/{namespace}/configmaps/{name}-progress"))?,
            own_address: own_address.into(),
        };

        if stateful_set.ordinal(own_address).is_none() {
            return Err(format!("cluster.advertise must have the form {name}-N.SERVICE:PORT"));
        }
        Ok(Some(stateful_set))
    }

    /// Returns `None` for a node that is not a pod of this StatefulSet.
    fn ordinal(&self, address: &str) -> Option<u32> {
        let (pod, service) = address.split_once('.')?;
        let (_, own_service) = self.own_address.split_once('.')?;

        let ordinal = pod.strip_prefix(&self.name)?.strip_prefix('-')?.parse().ok();
        ordinal.filter(|_| service == own_service)
    }

    /// Returns the peer addresses of all pods, or `None` if their number is unknown. The configured seeds miss a
    /// `kubectl scale`, and a new node that knows too few of its peers would create a second cluster.
    pub(crate) async fn seeds(&self, is_new: bool) -> Option<Vec<String>> {
        let started = Instant::now();
        let mut attempts = tokio::time::interval(STEP_INTERVAL);

        loop {
            attempts.tick().await;
            match self.replicas().await {
                Ok(replicas) => return self.addresses(replicas),
                Err(error)
                    if is_new && !error.is::<Refusal>() && started.elapsed() < QUERY_TIMEOUT => {}
                Err(error) => {
                    tracing::warn!(error = format!("{error:#}"), "using the configured seeds");
                    return None;
                }
            }
        }
    }

    fn addresses(&self, replicas: u32) -> Option<Vec<String>> {
        let (_, service) = self.own_address.split_once('.')?;
        let address = |ordinal| format!("{}-{ordinal}.{service}", self.name);

        (replicas > 0).then(|| (0..replicas).take(NODES_MAX).map(address).collect())
    }

    /// Zero replicas pause the cluster, and remove no node.
    fn is_departing(&self, address: &str, replicas: u32) -> bool {
        replicas > 0 && self.ordinal(address).is_some_and(|ordinal| ordinal >= replicas)
    }

    /// Returns zero if the StatefulSet or the node's permission is gone, as after `helm uninstall`.
    async fn replicas_at_stop(&self) -> Result<u32> {
        let result = self.replicas().await;
        if let Some(refusal) =
            result.as_ref().err().and_then(|error| error.downcast_ref::<Refusal>())
        {
            tracing::warn!(error = %refusal, "stopping without leaving the cluster");
            return Ok(0);
        }
        result
    }

    async fn replicas(&self) -> Result<u32> {
        Ok(api_server::get::<Scale>(&self.scale_url).await?.spec.replicas)
    }

    pub(crate) fn tasks(&self, handle: &Handle, app: &kedge_app::Context) -> [Task; 2] {
        [self.follow_replicas(handle), isolation::task(&self.progress_url, handle, app)]
    }

    /// Returns the leader's task. It also runs while no node has stopped, so that `kedgectl doctor` reports a
    /// missing permission before anyone scales down.
    fn follow_replicas(&self, handle: &Handle) -> Task {
        Task {
            name: "follow_replicas",
            schedule: Schedule::NowAndEvery(CHECK_INTERVAL),
            runs_on: RunsOn::Leader,
            failure: "failed to follow the replicas of the StatefulSet",
            work: Work::single(&Arc::new((self.clone(), handle.clone())), |context| {
                Box::pin(async {
                    let (stateful_set, handle) = &**context;
                    let removed = stateful_set.remove_stopped(handle).await;

                    let failed = |error| Fault::transient("unavailable", 503, format!("{error:#}"));
                    removed.map(u64::from).map_err(failed)
                })
            }),
        }
    }

    async fn remove_stopped(&self, handle: &Handle) -> Result<bool> {
        let replicas = self.replicas().await?;
        Ok(handle.remove_stopped(&|address| self.is_departing(address, replicas)).await?)
    }

    /// Call this after the node has stopped its requests and jobs.
    pub(crate) async fn leave_if_scaled_down(&self, handle: &Handle) {
        let result = tokio::time::timeout(DEPARTURE_TIMEOUT, self.leave(handle)).await;
        let result = result.unwrap_or_else(|_| Err(anyhow!("the departure timed out")));

        if let Err(error) = result {
            tracing::error!(
                error = format!("{error:#}"),
                hint = "if you scaled down and the cluster has no quorum, scale up again",
                "stopping without leaving the cluster"
            );
        }
    }

    async fn leave(&self, handle: &Handle) -> Result<()> {
        let started = Instant::now();
        let mut steps = tokio::time::interval(STEP_INTERVAL);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let mut known_replicas = None;
        let mut last_reason = String::new();
        loop {
            steps.tick().await;

            // Read at every step, because scaling up again ends the departure.
            let replicas = match (self.replicas_at_stop().await, known_replicas) {
                (Ok(replicas), _) | (Err(_), Some(replicas)) => replicas,
                (Err(_), None) if started.elapsed() < QUERY_TIMEOUT => continue,
                (Err(error), None) => return Err(error),
            };
            known_replicas = Some(replicas);
            if !self.is_departing(&self.own_address, replicas) {
                return Ok(());
            }

            let result = handle.leave(&|address| self.is_departing(address, replicas)).await;
            let Err(reason) = result.map_err(|error| error.to_string()) else {
                tracing::info!(replicas, "left the cluster");
                return Ok(());
            };
            if reason != last_reason {
                tracing::info!(replicas, reason, "waiting to leave the cluster");
                last_reason = reason;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(host: &str, own_address: &str) -> Result<Option<StatefulSet>, String> {
        let variables =
            [(STATEFUL_SET, "security/kedge"), (KUBERNETES_HOST, host), (KUBERNETES_PORT, "443")];
        let environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        StatefulSet::read(&environment.into(), own_address)
    }

    #[test]
    fn only_pods_beyond_the_replicas_depart() {
        let stateful_set = read("10.0.0.1", "kedge-0.kedge-peers:8229").unwrap().unwrap();

        for (address, replicas, expected) in [
            ("kedge-3.kedge-peers:8229", 3, true),
            ("kedge-2.kedge-peers:8229", 3, false),
            ("kedge-2.kedge-peers:8229", 0, false),
            ("kedge-3.example.com:8229", 3, false),
            ("kedge-test-3.kedge-peers:8229", 3, false),
        ] {
            assert_eq!(stateful_set.is_departing(address, replicas), expected, "{address}");
        }
    }

    #[test]
    fn the_seeds_are_all_pods() {
        let stateful_set = read("10.0.0.1", "kedge-0.kedge-peers:8229").unwrap().unwrap();

        let expected = ["kedge-0.kedge-peers:8229", "kedge-1.kedge-peers:8229"];
        assert_eq!(stateful_set.addresses(2).unwrap(), expected);
        assert_eq!(stateful_set.addresses(0), None);
    }

    #[test]
    fn the_api_server_can_have_an_ipv6_address() {
        let stateful_set = read("fd00::1", "kedge-0.kedge-peers:8229").unwrap().unwrap();

        let expected =
            "https://[fd00::1]/apis/apps/v1/namespaces/security/statefulsets/kedge/scale";
        assert_eq!(stateful_set.scale_url.as_str(), expected);
    }

    #[test]
    fn a_node_without_an_ordinal_is_rejected() {
        let error = read("10.0.0.1", "10.1.2.3:8229").unwrap_err();

        assert_eq!(error, "cluster.advertise must have the form kedge-N.SERVICE:PORT");
    }
}
