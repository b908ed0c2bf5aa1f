//! Reports the containers that run in Amazon ECS, across regions and roles. ECS has no change
//! notifications without additional services, so the agent polls it through `amazon`. A cluster is
//! reported when it changes, and periodically otherwise.

mod amazon;

pub use amazon::{Addresses, Error, KeyProvider, MachineKeys};

use crate::health::{self, AgentInfo};
use crate::limits::{ECS_DESCRIBED_MAX, ECS_SERVICES_MAX};
use crate::nodes::{FailureLog, bytes};
use crate::{Logger, Nodes, now};
use amazon::{Account, Amazon};
use kedge_api::anchore::inventory::{
    EcsInventory, EcsInventoryContainer, EcsInventoryService, EcsInventoryTask, Labels,
    PostEcsInventory,
};
use serde::Deserialize;
use serde_json::json;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// Settings of the ECS agent.
#[derive(Debug, Clone)]
pub struct Options {
    /// The regions to poll.
    pub regions: Vec<String>,
    /// The roles to assume, each optionally followed by a semicolon and an external ID. If empty,
    /// the agent's own role is used.
    pub roles: Vec<String>,
    /// AWS endpoint overrides.
    pub addresses: Addresses,
    /// The polling interval.
    pub interval: Duration,
    /// How often an unchanged cluster is reported.
    pub report_interval: Duration,
    /// The name of this agent's task or machine.
    pub instance: String,
    pub version: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Service {
    service_arn: String,
    #[serde(default)]
    service_name: String,
    #[serde(default)]
    tags: Vec<Tag>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Task {
    task_arn: String,
    #[serde(default)]
    task_definition_arn: String,
    #[serde(default)]
    group: String,
    #[serde(default)]
    tags: Vec<Tag>,
    #[serde(default)]
    containers: Vec<Container>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Container {
    #[serde(default)]
    container_arn: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    image: String,
    #[serde(default)]
    image_digest: String,
    #[serde(default)]
    last_status: String,
}

fn labels(tags: Vec<Tag>) -> Labels {
    tags.into_iter().map(|tag| (tag.key, tag.value)).collect()
}

/// Fetches a cluster's inventory, in a stable order so that it can be compared.
async fn inventory(
    amazon: &Amazon,
    account: &Account,
    cluster: &str,
) -> Result<EcsInventory, Error> {
    let of_cluster = json!({ "cluster": cluster });
    let names = amazon.list(account, "ListServices", "serviceArns", &of_cluster).await?;
    let mut services: Vec<Service> = Vec::with_capacity(names.len());
    for names in names.chunks(ECS_SERVICES_MAX) {
        let about = json!({"cluster": cluster, "services": names, "include": ["TAGS"]});
        services.extend(amazon.describe(account, "DescribeServices", "services", &about).await?);
    }
    let names = amazon.list(account, "ListTasks", "taskArns", &of_cluster).await?;
    let mut tasks: Vec<Task> = Vec::with_capacity(names.len());
    for names in names.chunks(ECS_DESCRIBED_MAX) {
        let about = json!({"cluster": cluster, "tasks": names, "include": ["TAGS"]});
        tasks.extend(amazon.describe(account, "DescribeTasks", "tasks", &about).await?);
    }
    Ok(build_inventory(cluster, services, tasks))
}

fn build_inventory(cluster: &str, services: Vec<Service>, mut tasks: Vec<Task>) -> EcsInventory {
    let by_name: HashMap<String, String> =
        services.iter().map(|it| (it.service_name.clone(), it.service_arn.clone())).collect();
    tasks.sort_by(|a, b| a.task_arn.cmp(&b.task_arn));
    let mut containers = Vec::new();
    for task in &mut tasks {
        let running = std::mem::take(&mut task.containers).into_iter();
        let running = running.filter(|it| !it.image.is_empty() && it.last_status != "STOPPED");
        containers.extend(running.map(|it| EcsInventoryContainer {
            // Some containers have no ARN until they start.
            arn: match it.container_arn.as_str() {
                "" => format!("{}/{}", task.task_arn, it.name),
                _ => it.container_arn,
            },
            task_arn: task.task_arn.clone(),
            image_tag: it.image,
            image_digest: it.image_digest,
        }));
    }
    let tasks = tasks.into_iter().map(|task| EcsInventoryTask {
        service_arn: task
            .group
            .strip_prefix("service:")
            .and_then(|name| by_name.get(name).cloned())
            .unwrap_or_default(),
        arn: task.task_arn,
        task_definition_arn: task.task_definition_arn,
        tags: Some(labels(task.tags)),
    });
    let services = services
        .into_iter()
        .map(|it| EcsInventoryService { arn: it.service_arn, tags: Some(labels(it.tags)) });
    EcsInventory {
        cluster_arn: cluster.to_owned(),
        timestamp: String::new(),
        tasks: Some(tasks.collect()),
        containers,
        services: Some(services.collect()),
    }
}

/// The last report that was sent for a cluster.
struct LastReport {
    inventory: EcsInventory,
    at: Instant,
}

/// One region with one role.
struct PollTarget {
    account: Account,
    trouble: FailureLog,
}

/// Reports the inventory until dropped.
///
/// # Errors
/// The HTTP client cannot be created.
pub async fn run(
    options: Options,
    keys: KeyProvider,
    nodes: Nodes,
    logger: Logger,
) -> Result<(), Error> {
    let amazon = Amazon::new(options.addresses.clone(), keys)?;
    let about = AgentInfo {
        kind: "ecs_inventory_agent",
        cluster: options.regions.join(", "),
        instance: options.instance.clone(),
        version: options.version.clone(),
        namespace: String::new(),
    };
    tokio::join!(
        poll(&options, &amazon, &nodes, &logger),
        health::run(nodes.clone(), about, logger.clone())
    );
    Ok(())
}

async fn poll(options: &Options, amazon: &Amazon, nodes: &Nodes, logger: &Logger) {
    let roles: Vec<Option<&String>> = match options.roles.as_slice() {
        [] => vec![None],
        roles => roles.iter().map(Some).collect(),
    };
    let mut places = Vec::new();
    for role in roles {
        for region in &options.regions {
            let account = Account { region: region.clone(), role: role.cloned() };
            let trouble =
                FailureLog::new(logger, format!("reading the ECS inventory in {account}"));
            places.push(PollTarget { account, trouble });
        }
    }
    let mut reporting = FailureLog::new(logger, "inventory reporting");
    let mut known: HashMap<String, LastReport> = HashMap::new();
    let mut turns = tokio::time::interval(options.interval);
    turns.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        turns.tick().await;
        for place in &mut places {
            match poll_target(place, options, amazon, nodes, &mut known, &mut reporting).await {
                Ok(()) => place.trouble.record_success(),
                Err(error) => {
                    place.trouble.record_failure(&error.to_string());
                    nodes.note(0, format!("{}: {error}", place.account));
                }
            }
        }
    }
}

async fn poll_target(
    place: &PollTarget,
    options: &Options,
    amazon: &Amazon,
    nodes: &Nodes,
    known: &mut HashMap<String, LastReport>,
    reporting: &mut FailureLog,
) -> Result<(), Error> {
    let clusters = amazon.list(&place.account, "ListClusters", "clusterArns", &json!({})).await?;
    for cluster in clusters {
        // The cluster's name selects the kedge account, as a namespace does in Kubernetes.
        let name = cluster.rsplit('/').next().unwrap_or_default();
        let Some(to) = (nodes.route)(name) else { continue };
        let inventory = inventory(amazon, &place.account, &cluster).await?;
        let is_reported = known.get(&cluster).is_some_and(|sent| {
            sent.inventory == inventory && sent.at.elapsed() < options.report_interval
        });
        if is_reported {
            continue;
        }
        let report = EcsInventory { timestamp: now(), ..inventory.clone() };
        match nodes.report(to, PostEcsInventory {}, bytes(&report)).await {
            Ok(()) => {
                reporting.record_success();
                known.insert(cluster, LastReport { inventory, at: Instant::now() });
            }
            Err(error) => {
                reporting.record_failure(&error);
                nodes.note(to, error);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_belong_to_services_and_stopped_containers_do_not_run() {
        let services =
            json!([{"serviceArn": "arn:s", "serviceName": "web", "tags": [{"key": "a"}]}]);
        let container =
            |image: &str, status: &str| json!({"name": "c", "image": image, "lastStatus": status});
        let tasks = json!([
            {"taskArn": "arn:2", "group": "family:x", "containers": [container("b:1", "STOPPED")]},
            {"taskArn": "arn:1", "group": "service:web", "taskDefinitionArn": "arn:d",
                "containers": [container("a:1", "RUNNING")]},
        ]);
        let services = serde_json::from_value(services).unwrap();
        let found = build_inventory("arn:c", services, serde_json::from_value(tasks).unwrap());
        let tasks = found.tasks.unwrap();
        assert_eq!((tasks[0].arn.as_str(), tasks[0].service_arn.as_str()), ("arn:1", "arn:s"));
        assert_eq!(tasks[1].service_arn, "");
        assert_eq!(found.containers.len(), 1);
        assert_eq!(found.containers[0].arn, "arn:1/c");
    }
}
