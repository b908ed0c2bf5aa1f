//! Tells a node without a quorum whether the other nodes continue without it.
//!
//! While a node stalls, the leader writes its applied index to a ConfigMap. A node without a quorum reads that
//! index. If it lacks entries, it must not admit images, because the policy may have changed.

use super::api_server;
use anyhow::Result;
use kedge_actors::runtime::fault::Fault;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task, Work};
use kedge_app::Context;
use kedge_app::system::probes::{self, Majority};
use kedge_cluster::Handle;
use serde::Deserialize;
use serde_json::json;
use std::time::Duration;
use url::Url;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// After this many failed reads in a row, a node assumes that it is isolated.
const FAILED_READS_MAX: u32 = 3;

#[derive(Default, Deserialize)]
struct ConfigMap {
    #[serde(default)]
    data: Announcement,
}

/// The values of a ConfigMap are strings.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Announcement {
    cluster: String,
    index: String,
}

impl Announcement {
    /// A recovery and a restore create a new cluster, whose index may be lower.
    fn is_ahead_of(&self, cluster: &str, applied_index: u64) -> bool {
        self.cluster == cluster
            && self.index.parse().ok().is_none_or(|index: u64| index > applied_index)
    }
}

#[derive(Clone)]
struct Detector {
    url: Url,
    handle: Handle,
    app: Context,
}

#[derive(Default)]
struct History {
    /// This node's applied index at its last check.
    applied_index: u64,
    failed_read_count: u32,
}

/// `url` is the address of the ConfigMap.
pub(super) fn task(url: &Url, handle: &Handle, app: &Context) -> Task {
    let detector = Detector { url: url.clone(), handle: handle.clone(), app: app.clone() };

    Task {
        name: "detect_isolation",
        schedule: Schedule::Every(CHECK_INTERVAL),
        runs_on: RunsOn::AllNodes,
        failure: "failed to exchange the log index through Kubernetes",
        work: Work::per_subject(
            &detector,
            1,
            |_| Ok(vec![""]),
            |detector, _, history: &mut History| {
                Box::pin(async {
                    let failed = |error| Fault::transient("unavailable", 503, format!("{error:#}"));
                    detector.check(history).await.map(|()| 0).map_err(failed)
                })
            },
        ),
    }
}

impl Detector {
    async fn check(&self, history: &mut History) -> Result<()> {
        let applied_index = self.handle.metrics().applied_index.unwrap_or(0);
        let earlier_index = std::mem::replace(&mut history.applied_index, applied_index);

        if !self.handle.quorum().is_working() {
            return self.read(history).await;
        }
        history.failed_read_count = 0;
        probes::set_majority(&self.app, Majority::Unknown);

        let nodes = self.handle.cluster_status().nodes;
        let has_stalled_node = nodes.iter().any(|node| node.applied_index < earlier_index);
        if self.handle.is_leader() && has_stalled_node {
            let cluster = self.handle.identity().cluster.to_string();
            let data = json!({"cluster": cluster, "index": applied_index.to_string()});
            api_server::patch(&self.url, &json!({"data": data})).await?;
        }
        Ok(())
    }

    async fn read(&self, history: &mut History) -> Result<()> {
        let result = api_server::get::<ConfigMap>(&self.url).await;

        if let Ok(ConfigMap { data }) = &result {
            history.failed_read_count = 0;
            let cluster = self.handle.identity().cluster.to_string();
            let is_ahead = data.is_ahead_of(&cluster, history.applied_index);
            probes::set_majority(
                &self.app,
                if is_ahead { Majority::Continues } else { Majority::Stalled },
            );
        } else {
            history.failed_read_count += 1;
            if history.failed_read_count >= FAILED_READS_MAX {
                probes::set_majority(&self.app, Majority::Continues);
            }
        }
        result.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_higher_index_of_the_same_cluster_is_ahead() {
        for (text, expected) in [
            (r#"{"kind":"ConfigMap"}"#, false),
            (r#"{"data":{"cluster":"a1","index":"100"}}"#, false),
            (r#"{"data":{"cluster":"a1","index":"101"}}"#, true),
            (r#"{"data":{"cluster":"a1","index":"edited"}}"#, true),
            (r#"{"data":{"cluster":"b2","index":"101"}}"#, false),
        ] {
            let ConfigMap { data } = serde_json::from_str(text).unwrap();
            assert_eq!(data.is_ahead_of("a1", 100), expected, "{text}");
        }
    }
}
