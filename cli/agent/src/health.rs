//! Registers the agent with the nodes and sends periodic health reports, so that the nodes notice
//! when it stops.

use crate::limits::{HEALTH_INTERVAL_S, PAUSE};
use crate::nodes::FailureLog;
use crate::{Logger, Nodes, now};
use kedge_api::anchore::integrations::{
    HandleHealthReport, HealthData, HealthReport, IntegrationRegister, RegisterIntegration,
    SentBatch, SentInventory,
};
use kedge_client::Error;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The agent's registration data.
#[derive(Debug, Clone)]
pub(crate) struct AgentInfo {
    /// `k8s_inventory_agent` or `ecs_inventory_agent`.
    pub(crate) kind: &'static str,
    /// The monitored cluster, or the regions for ECS.
    pub(crate) cluster: String,
    /// The name of this agent's pod or machine.
    pub(crate) instance: String,
    pub(crate) version: String,
    /// The agent's own namespace. May be empty.
    pub(crate) namespace: String,
}

/// Reports health until dropped. Stops if the nodes deny permission; they still accept the agent's
/// inventory reports.
pub(crate) async fn run(nodes: Nodes, about: AgentInfo, logger: Logger) {
    let started = Instant::now();
    let started_at = now();
    let mut trouble = FailureLog::new(&logger, "health reporting");
    let (mut known, mut pause): (Option<String>, _) = (None, PAUSE.0);
    loop {
        let done = match &known {
            None => register(&nodes, &about, &started_at, started).await.map(Some),
            Some(uuid) => report(&nodes, &about, uuid, started).await,
        };
        let wait = match done {
            Ok(uuid) => {
                trouble.record_success();
                known = uuid;
                pause = PAUSE.0;
                Duration::from_secs(u64::from(HEALTH_INTERVAL_S))
            }
            Err(Error::Refused(refusal)) if matches!(refusal.status, 401 | 403) => {
                logger.warn(&format!("failed to register the agent: {}", refusal.message));
                return;
            }
            Err(error) => {
                trouble.record_failure(&error.to_string());
                pause = (pause * 2).min(PAUSE.1);
                pause
            }
        };
        tokio::time::sleep(wait).await;
    }
}

async fn register(
    nodes: &Nodes,
    about: &AgentInfo,
    started_at: &str,
    started: Instant,
) -> Result<String, Error> {
    let Some((account, client)) = nodes.clients.first() else { return Err(Error::NoNode) };
    let accounts = nodes.clients.iter().skip(1).map(|(name, _)| name.clone()).collect();
    let body = IntegrationRegister {
        registration_id: format!("kedge {} {}", about.kind, about.cluster),
        registration_instance_id: about.instance.clone(),
        kind: about.kind.to_owned(),
        name: about.instance.clone(),
        description: String::new(),
        version: about.version.clone(),
        started_at: Some(started_at.to_owned()),
        uptime: Some(started.elapsed().as_secs_f64()),
        username: account.clone(),
        explicitly_account_bound: Some(accounts),
        namespaces: None,
        configuration: None,
        cluster_name: about.cluster.clone(),
        namespace: about.namespace.clone(),
        health_report_interval: HEALTH_INTERVAL_S,
    };
    Ok(client.without_retries().call(RegisterIntegration { body }).await?.uuid)
}

/// Sends a health report. Returns the registration ID, or `None` if the nodes no longer have the
/// registration.
async fn report(
    nodes: &Nodes,
    about: &AgentInfo,
    uuid: &str,
    started: Instant,
) -> Result<Option<String>, Error> {
    let Some((_, client)) = nodes.clients.first() else { return Err(Error::NoNode) };
    let problems = nodes.take_problems();
    let mut sent: BTreeMap<String, SentInventory> = BTreeMap::new();
    for (index, (name, _)) in nodes.clients.iter().enumerate() {
        let own = problems.iter().filter(|(to, _)| *to == index);
        let batches: Vec<SentBatch> =
            own.map(|(_, problem)| SentBatch { error: problem.clone() }).collect();
        let has_errors = !batches.is_empty();
        sent.insert(name.clone(), SentInventory { has_errors, batches: Some(batches) });
    }
    let report = HealthReport {
        uuid: uuid.to_owned(),
        protocol_version: 1,
        timestamp: now(),
        uptime: started.elapsed().as_secs_f64(),
        health_report_interval: HEALTH_INTERVAL_S,
        health_data: HealthData {
            kind: about.kind.to_owned(),
            version: 1,
            errors: Some(problems.into_iter().map(|(_, problem)| problem).collect()),
            account_k8s_inventory_reports: Some(sent),
        },
    };
    let operation = HandleHealthReport { integration_uuid: uuid.to_owned(), body: report };
    match client.without_retries().send(operation).await {
        Ok(()) => Ok(Some(uuid.to_owned())),
        Err(Error::Refused(refusal)) if refusal.status == 404 => Ok(None),
        Err(error) => Err(error),
    }
}
