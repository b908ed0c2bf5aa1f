//! The built-in kinds that have a pod template. Unlike pods, they are optional: a report names the
//! kinds that the agent cannot read.

use super::api::Api;
use super::cluster::Cluster;
use super::follow::{Kind, follow};
use super::objects::{Metadata, PodSpec};
use crate::Logger;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use kedge_api::anchore::inventory::Labels;
use parking_lot::Mutex;
use serde::Deserialize;

/// The name, the plural and the API path of each kind.
pub(super) const KINDS: [(&str, &str, &str); 8] = [
    ("CronJob", "cronjobs", "apis/batch/v1/cronjobs"),
    ("DaemonSet", "daemonsets", "apis/apps/v1/daemonsets"),
    ("Deployment", "deployments", "apis/apps/v1/deployments"),
    ("Job", "jobs", "apis/batch/v1/jobs"),
    ("PodTemplate", "podtemplates", "api/v1/podtemplates"),
    ("ReplicaSet", "replicasets", "apis/apps/v1/replicasets"),
    ("ReplicationController", "replicationcontrollers", "api/v1/replicationcontrollers"),
    ("StatefulSet", "statefulsets", "apis/apps/v1/statefulsets"),
];

/// An object of any of the [`KINDS`].
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Controller {
    pub(super) metadata: Metadata,
    spec: ControllerSpec,
    status: ControllerStatus,
    /// Only a `PodTemplate` has its template here.
    template: Option<Template<PodSpec>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ControllerSpec {
    replicas: Option<i32>,
    template: Option<Template<PodSpec>>,
    job_template: Option<Box<Template<ControllerSpec>>>,
}

#[derive(Debug, Deserialize)]
struct Template<T> {
    #[serde(default)]
    metadata: Option<Metadata>,
    spec: Option<T>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ControllerStatus {
    conditions: Option<Vec<Condition>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
}

impl Controller {
    /// Returns `None` for a finished Job, and for a revision that its owner represents or has retired.
    pub(super) fn active_template(&self, kind: &str) -> Option<(&PodSpec, Option<&Labels>)> {
        let is_inactive = match kind {
            "Job" => self.status.conditions.iter().flatten().any(|condition| {
                condition.status == "True" && matches!(&*condition.r#type, "Complete" | "Failed")
            }),
            "ReplicaSet" | "ReplicationController" => self
                .metadata
                .controller()
                .is_some_and(|owner| owner.kind == "Deployment" || self.spec.replicas == Some(0)),
            _ => false,
        };
        if is_inactive {
            return None;
        }

        let job = self.spec.job_template.as_ref().and_then(|job| job.spec.as_ref());
        let template = job.unwrap_or(&self.spec).template.as_ref().or(self.template.as_ref())?;
        let labels = template.metadata.as_ref().and_then(|metadata| metadata.labels.as_ref());
        Some((template.spec.as_ref()?, labels))
    }
}

/// A controller of the kind at this index of [`KINDS`].
#[derive(Deserialize)]
#[serde(transparent)]
struct OfKind<const INDEX: usize>(Controller);

impl<const INDEX: usize> Kind for OfKind<INDEX> {
    const PATH: &'static str = KINDS[INDEX].2;
    const NAME: &'static str = KINDS[INDEX].1;

    fn put(self, cluster: &mut Cluster, round: u32) {
        cluster.put_controller(KINDS[INDEX].0, &self.0, round);
    }

    fn delete(self, cluster: &mut Cluster) {
        cluster.delete_controller(KINDS[INDEX].0, &self.0.metadata);
    }

    fn listed(cluster: &mut Cluster, round: u32) {
        cluster.keep_controllers(KINDS[INDEX].0, round);
    }

    fn set_current(cluster: &mut Cluster, is_current: bool) {
        cluster.set_readable(KINDS[INDEX].0, is_current);
    }
}

/// Never returns.
pub(super) async fn follow_all(api: &Api, cluster: &Mutex<Cluster>, logger: &Logger) {
    let followers: [BoxFuture<'_, ()>; KINDS.len()] = [
        follow::<OfKind<0>>(api, cluster, logger).boxed(),
        follow::<OfKind<1>>(api, cluster, logger).boxed(),
        follow::<OfKind<2>>(api, cluster, logger).boxed(),
        follow::<OfKind<3>>(api, cluster, logger).boxed(),
        follow::<OfKind<4>>(api, cluster, logger).boxed(),
        follow::<OfKind<5>>(api, cluster, logger).boxed(),
        follow::<OfKind<6>>(api, cluster, logger).boxed(),
        follow::<OfKind<7>>(api, cluster, logger).boxed(),
    ];
    join_all(followers).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn old_revisions_and_finished_jobs_declare_nothing() {
        let template = json!({"spec": {"containers": [{"name": "c", "image": "a:1"}]}});
        let owned = |kind: &str, replicas: u32| {
            json!({"metadata": {"ownerReferences": [{"kind": kind, "name": "a", "controller": true}]},
                "spec": {"replicas": replicas, "template": template}})
        };
        let job = |condition: &str, status: &str| {
            json!({"spec": {"template": template},
                "status": {"conditions": [{"type": condition, "status": status}]}})
        };

        for (kind, object, is_active) in [
            ("CronJob", json!({"spec": {"jobTemplate": {"spec": {"template": template}}}}), true),
            ("PodTemplate", json!({"template": template}), true),
            ("Deployment", owned("Revision", 0), true),
            ("ReplicaSet", json!({"spec": {"replicas": 0, "template": template}}), true),
            ("ReplicaSet", owned("Deployment", 1), false),
            ("ReplicaSet", owned("Rollout", 1), true),
            ("ReplicaSet", owned("Rollout", 0), false),
            ("ReplicationController", owned("DeploymentConfig", 0), false),
            ("Job", job("Suspended", "True"), true),
            ("Job", job("Failed", "False"), true),
            ("Job", job("Failed", "True"), false),
            ("Job", job("Complete", "True"), false),
        ] {
            let controller = Controller::deserialize(&object).unwrap();
            assert_eq!(controller.active_template(kind).is_some(), is_active, "{kind} {object}");
        }
    }
}
